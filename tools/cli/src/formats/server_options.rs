//! The options of `engram import --from URL`. They are part of `ReadOptions`, because the released `ImportArgs` can gain
//! no field.

use std::path::PathBuf;

use clap::Args;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ServerOptions {
    /// User at the server of --from URL. The password is read from NEO4J_PASSWORD, or asked for
    /// [default: NEO4J_USERNAME, or neo4j]
    #[arg(long, value_name = "NAME")]
    pub from_user: Option<String>,
    /// Database to copy from that server [default: NEO4J_DATABASE, or the user's home database]
    #[arg(long, value_name = "NAME")]
    pub from_database: Option<String>,
    /// CA certificate (PEM) used to verify that server, with bolt+s or neo4j+s [default: those of
    /// the system]
    #[arg(long, value_name = "FILE")]
    pub from_ca: Option<PathBuf>,
}
