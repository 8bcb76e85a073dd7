//! `--local DIR` and `--pack FILE`: a directory or a pack instead of a cluster. The program that has the server opens it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use clap::ArgMatches;
use clap::parser::ValueSource;
use engram_client::ClientBuilder;
use engram_seams::{BoxFuture, Stream};

use super::ClientArgs;
use crate::terminal::failure::Failure;

/// What a command needs of the directory that `--local` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseUse {
    None,
    Existing,
    /// The command creates a space, so it may create the database too.
    Create,
    /// The path is that of a pack, or its URL.
    Pack,
}

/// Opens a directory, and waits this long for another process that holds it.
pub type Open = fn(PathBuf, DatabaseUse, Duration) -> BoxFuture<Result<Arc<dyn Database>, Failure>>;

/// The answer to a request for a file of the web console, or `None` for any other request.
pub type ConsoleFiles = fn(&http::Method, &str) -> Option<http::Response<tonic::body::Body>>;

/// An open directory: all that the commands need of the server.
pub trait Database: Send + Sync {
    fn client_builder(&self) -> ClientBuilder;
    /// A new connection to the node's client port.
    fn connect(&self) -> BoxFuture<io::Result<Box<dyn Stream>>>;
    /// Whether opening it has converted the directory of an earlier release.
    fn has_upgraded(&self) -> bool;
    fn console_files(&self) -> ConsoleFiles;
    fn close(&self) -> BoxFuture<()>;
}

impl fmt::Debug for dyn Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Database")
    }
}

impl ClientArgs {
    /// Chooses between `--pack`, `--local` and `--endpoint`: a flag beats the environment, which beats the default.
    pub(crate) fn choose_target(&mut self, matches: &ArgMatches) -> Result<(), Failure> {
        let (local, endpoint) = (
            matches.value_source("local"),
            matches.value_source("endpoint"),
        );
        self.has_default_deadline =
            matches.value_source("deadline") == Some(ValueSource::DefaultValue);
        let both = |message| {
            Err(Failure::usage(
                message,
                "the same command with only one of them",
            ))
        };
        if let Some(pack) = &self.pack {
            if local.max(endpoint) == Some(ValueSource::CommandLine) {
                return both("--pack replaces --local and --endpoint");
            }
            self.local = Some(pack.clone());
        } else if local.is_some() && local == endpoint {
            return both("--local (ENGRAM_LOCAL) and --endpoint (ENGRAM_ENDPOINT) are both set");
        } else if local < endpoint {
            self.local = None;
        }
        Ok(())
    }

    /// Opens the directory of `--local`, if there is one, for [`Self::connect`].
    pub(crate) async fn open_local(
        &mut self,
        usage: DatabaseUse,
        open: Open,
    ) -> Result<(), Failure> {
        if let Some(path) = self.local.clone().filter(|_| usage != DatabaseUse::None) {
            let usage = self.pack.as_ref().map_or(usage, |_| DatabaseUse::Pack);
            let database = open(path, usage, self.deadline).await?;
            if database.has_upgraded() {
                (self.output)
                    .warn("the data directory is upgraded; earlier releases no longer open it");
            }
            self.database = Some(database);
        }
        Ok(())
    }

    pub(crate) async fn close_local(&self) {
        if let Some(database) = &self.database {
            database.close().await;
        }
    }
}
