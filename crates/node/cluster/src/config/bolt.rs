//! Settings of the Bolt port.

use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use super::{ConfigError, PortZero, check_address, invalid};

const DATABASE_DEFAULT: &str = "neo4j";
/// Drivers before version 6 refuse a server whose name begins otherwise.
const AGENT_DEFAULT: &str = "Neo4j/5.26.0 compatible (Engram)";
const CONNECTIONS_DEFAULT: u32 = 1_024;
/// Drivers use a pooled connection for an hour without testing it: they should close it first.
const IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(3_900);

/// Options of the Bolt port; `[bolt]` in the file.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct BoltArgs {
    /// Listen address for Bolt, the protocol of Neo4j's drivers, such as 127.0.0.1:7687. [default: off]
    #[arg(long, env = "ENGRAM_BOLT_LISTEN", value_name = "HOST:PORT")]
    pub bolt_listen: Option<String>,
    /// Address of the Bolt port in the routing tables of neo4j:// clients. [default: the advertised host and
    /// the listening port]
    #[arg(long, env = "ENGRAM_BOLT_ADVERTISE", value_name = "HOST:PORT")]
    pub bolt_advertise: Option<String>,
    /// Space of the Bolt clients that name no database; an admin's first use creates it. [default: neo4j]
    #[arg(long, env = "ENGRAM_BOLT_DATABASE", value_name = "SPACE")]
    pub bolt_database: Option<String>,
    /// What the node calls itself to Bolt clients; drivers before version 6 need the prefix "Neo4j/".
    /// [default: Neo4j/5.26.0 compatible (Engram)]
    #[arg(long, env = "ENGRAM_BOLT_AGENT", value_name = "TEXT")]
    pub bolt_agent: Option<String>,
    /// Open connections on the Bolt port; lowered to fit the open-file limit. [default: 1024]
    #[arg(long, env = "ENGRAM_BOLT_CONNECTIONS_MAX", value_name = "N")]
    pub bolt_connections_max: Option<u32>,
    /// Time after which a Bolt connection without a request is closed, in milliseconds. [default: 3900000]
    #[arg(long, env = "ENGRAM_BOLT_IDLE_TIMEOUT_MILLIS", value_name = "MILLIS")]
    pub bolt_idle_timeout_millis: Option<u64>,
    /// Origin of a web page that may use Bolt over WebSocket, such as http://localhost:8080. Repeatable.
    /// [default: none]
    #[arg(
        long,
        env = "ENGRAM_BOLT_ORIGINS",
        value_name = "ORIGIN",
        value_delimiter = ','
    )]
    pub bolt_origins: Vec<String>,
}

/// The settings of a node that serves Bolt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BoltConfig {
    pub listen: String,
    pub advertise: Option<String>,
    pub database: String,
    pub agent: String,
    pub idle_timeout: Duration,
    /// In lower case, as browsers send them.
    pub origins: Vec<String>,
    /// As asked for. The bound in force is among the `ConnectionLimits`.
    pub(super) connections_max: usize,
}

impl BoltArgs {
    /// `None` if Bolt is off.
    pub(super) fn over(self, file: Self) -> Result<Option<BoltConfig>, ConfigError> {
        let Some(listen) = self.bolt_listen.or(file.bolt_listen) else {
            return Ok(None);
        };
        check_address("--bolt-listen", &listen, PortZero::Allowed)?;
        let advertise = self.bolt_advertise.or(file.bolt_advertise);
        if let Some(address) = &advertise {
            check_address("--bolt-advertise", address, PortZero::Refused)?;
        }
        let text = |option, given: Option<String>, default: &str| match given {
            Some(text) if text.is_empty() => Err(invalid(option, text, "must not be empty")),
            given => Ok(given.unwrap_or_else(|| default.to_owned())),
        };
        let connections = self.bolt_connections_max.or(file.bolt_connections_max);
        let idle = (self.bolt_idle_timeout_millis).or(file.bolt_idle_timeout_millis);
        for (option, given) in [
            ("--bolt-connections-max", connections.map(u64::from)),
            ("--bolt-idle-timeout-millis", idle),
        ] {
            if given == Some(0) {
                return Err(invalid(option, "0", "at least 1 is needed"));
            }
        }
        let origins = match self.bolt_origins.is_empty() {
            true => file.bolt_origins,
            false => self.bolt_origins,
        };
        let database = self.bolt_database.or(file.bolt_database);
        let agent = self.bolt_agent.or(file.bolt_agent);
        Ok(Some(BoltConfig {
            listen,
            advertise,
            database: text("--bolt-database", database, DATABASE_DEFAULT)?,
            agent: text("--bolt-agent", agent, AGENT_DEFAULT)?,
            idle_timeout: idle.map_or(IDLE_TIMEOUT_DEFAULT, Duration::from_millis),
            origins: origins.into_iter().map(origin).collect::<Result<_, _>>()?,
            connections_max: connections.unwrap_or(CONNECTIONS_DEFAULT) as usize,
        }))
    }
}

fn origin(given: String) -> Result<String, ConfigError> {
    let text = given.trim().trim_end_matches('/').to_ascii_lowercase();
    let Some((scheme, host)) = text
        .split_once("://")
        .filter(|(_, host)| !host.is_empty() && !host.contains(['/', '*', '?', '#', '@']))
    else {
        let rule = "give a scheme, a host and its port, such as http://localhost:8080";
        return Err(invalid("--bolt-origins", given, rule));
    };
    let default_port = if scheme == "https" { ":443" } else { ":80" };
    let host = host.strip_suffix(default_port).unwrap_or(host);
    Ok(format!("{scheme}://{host}"))
}
