//! What every command that talks to a cluster needs: where it is, who asks, and how to print.

mod local;
mod waiting;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use engram_client::{Client, ClientBuilder, TlsOptions};

pub use self::local::{ConsoleFiles, Database, DatabaseUse, Open};
use crate::terminal::failure::Failure;
use crate::terminal::output::Output;
use crate::terminal::text::escape;

// Options of every command that talks to a cluster. No doc comment, for the same reason as below.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Cluster", arg = local::pack_arg())]
pub struct ClientArgs {
    /// Client address of a node; separate several with commas for failover
    #[arg(
        long,
        env = "ENGRAM_ENDPOINT",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        default_value = "127.0.0.1:7400",
        global = true
    )]
    pub endpoint: Vec<String>,
    /// Use the database in this directory instead of a cluster; no server is needed
    #[arg(long, env = "ENGRAM_LOCAL", value_name = "DIR", global = true)]
    pub local: Option<PathBuf>,
    /// Set by the program that has opened `local`.
    #[arg(skip)]
    pub connector: Option<Connector>,
    /// Set by the program that has parsed the command line.
    #[arg(skip)]
    pub has_endpoint_flag: bool,
    /// Bearer token
    #[arg(
        long,
        env = "ENGRAM_TOKEN",
        hide_env_values = true,
        conflicts_with = "token_file",
        global = true
    )]
    pub token: Option<String>,
    /// File containing the bearer token
    #[arg(
        long,
        env = "ENGRAM_CLIENT_TOKEN_FILE",
        value_name = "FILE",
        global = true
    )]
    pub token_file: Option<PathBuf>,
    /// Send the token without TLS to hosts other than loopback, for nodes started with --insecure
    #[arg(long, env = "ENGRAM_ALLOW_PLAINTEXT_TOKEN", value_parser = clap::builder::BoolishValueParser::new(), global = true)]
    pub allow_plaintext_token: bool,
    /// Call only the given endpoints, as behind a proxy, and not the other nodes that they name
    #[arg(long, env = "ENGRAM_NO_ROUTING", value_parser = clap::builder::BoolishValueParser::new(), global = true)]
    pub no_routing: bool,
    /// CA certificate (PEM) used to verify the nodes; enables TLS
    #[arg(long, env = "ENGRAM_CA", value_name = "FILE", global = true)]
    pub ca: Option<PathBuf>,
    /// Client certificate (PEM)
    #[arg(
        long,
        env = "ENGRAM_CERT",
        value_name = "FILE",
        requires = "key",
        global = true
    )]
    pub cert: Option<PathBuf>,
    /// Client private key (PEM)
    #[arg(
        long,
        env = "ENGRAM_KEY",
        value_name = "FILE",
        requires = "cert",
        global = true
    )]
    pub key: Option<PathBuf>,
    /// Time limit for each request, including retries, for example 500ms, 10s or 2m
    #[arg(long, env = "ENGRAM_DEADLINE", value_name = "TIME", default_value = "10s",
          value_parser = parse_duration, global = true)]
    pub deadline: Duration,
    /// Output format
    #[arg(
        long,
        short,
        env = "ENGRAM_OUTPUT",
        value_enum,
        default_value_t,
        global = true
    )]
    pub output: Output,
}

/// Makes the clients of an open directory, or of one scope.
#[derive(Clone, Default)]
pub struct Connector {
    builder: Option<Box<ClientBuilder>>,
    scope: Option<String>,
    /// The directory, if this crate has opened it.
    database: Option<Arc<dyn Database>>,
    is_pack: bool,
}

impl Connector {
    #[must_use]
    pub fn new(builder: ClientBuilder) -> Self {
        Self {
            builder: Some(Box::new(builder)),
            ..Self::default()
        }
    }
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

// A command's arguments together with `ClientArgs`. No doc comment: clap would show it as the help
// of every command.
#[derive(Clone, Debug, Args)]
pub struct WithClient<T: Args> {
    #[command(flatten)]
    pub args: T,
    #[command(flatten)]
    pub client: ClientArgs,
}

impl ClientArgs {
    /// The client, without a word on the network yet.
    pub fn connect(&self) -> Result<Client, Failure> {
        let client = self.connect_to_spaces()?;
        Ok(self
            .scope()
            .map_or(client.clone(), |it| client.with_scope(it)))
    }

    /// The value of `--scope`.
    pub(crate) fn scope(&self) -> Option<&str> {
        self.connector.as_ref()?.scope.as_deref()
    }

    pub(crate) fn set_scope(&mut self, scope: &str) {
        self.connector.get_or_insert_default().scope = Some(scope.to_owned());
    }

    fn connect_to_spaces(&self) -> Result<Client, Failure> {
        let local = self.connector.as_ref().and_then(|it| it.builder.as_deref());
        let builder = match (local, &self.local) {
            (Some(builder), _) => builder.clone(),
            (None, None) => Client::builder()
                .endpoints(self.endpoint.iter().cloned())
                .routing(!self.no_routing),
            (None, Some(_)) => return Err(local::unsupported()),
        };
        let mut builder = builder.deadline(self.deadline);
        if let Some(token) = self.token()? {
            builder = builder
                .token(token)
                .allow_plaintext_token(self.allow_plaintext_token);
        }
        if local.is_some() {
            return Ok(builder.build()?);
        }
        if let Some(tls) = self.tls()? {
            builder = builder.tls(tls);
        }
        let client = builder.build()?;
        waiting::watch(&client, self);
        Ok(client)
    }

    /// The bearer token, from its option or its file.
    pub fn token(&self) -> Result<Option<String>, Failure> {
        if let Some(path) = &self.token_file {
            let bytes = read(path)?;
            let text = String::from_utf8(bytes).map_err(|_| {
                Failure::usage(format!("{}: the file is not valid UTF-8", shown(path)), "")
            })?;
            return Ok(Some(text.trim().to_owned()));
        }
        Ok(self.token.clone())
    }

    fn tls(&self) -> Result<Option<TlsOptions>, Failure> {
        let Some(ca) = &self.ca else {
            if self.cert.is_some() {
                return Err(Failure::usage("--cert requires --ca", "--ca FILE"));
            }
            return Ok(None);
        };
        let identity_pem = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => Some((read(cert)?, read(key)?)),
            _ => None,
        };
        Ok(Some(TlsOptions {
            ca_pem: read(ca)?,
            identity_pem,
            domain: None,
        }))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    engram_seams::settings::read(path)
        .map_err(|error| Failure::usage(format!("{}: {error}", shown(path)), ""))
}

fn shown(path: &Path) -> String {
    escape(&path.to_string_lossy()).into_owned()
}

/// A number with a unit: ms, s, m or h.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let millis: u64 = match &text[digits.len()..] {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => {
            return Err(
                "expected a whole number with a unit (ms, s, m or h), for example 10s".to_owned(),
            );
        }
    };
    let count: u64 = digits
        .parse()
        .map_err(|_| format!("{digits:?} is not a whole number"))?;
    match count
        .checked_mul(millis)
        .filter(|total| (1..=86_400_000).contains(total))
    {
        Some(total) => Ok(Duration::from_millis(total)),
        None => Err("the duration must be between 1ms and 24h".to_owned()),
    }
}

/// Longest half-life, in days.
const HALF_LIFE_DAYS_MAX: u64 = 36_500;

/// How fast associations fade; zero when they do not.
pub fn parse_half_life(text: &str) -> Result<Duration, String> {
    if text == "none" {
        return Ok(Duration::ZERO);
    }
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let seconds: u64 = match &text[digits.len()..] {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        _ => {
            return Err(
                "expected a whole number with a unit (s, m, h or d), for example 24h, or none"
                    .into(),
            );
        }
    };
    let count: u64 = digits
        .parse()
        .map_err(|_| format!("{digits:?} is not a whole number"))?;
    count
        .checked_mul(seconds)
        .filter(|total| (1..=HALF_LIFE_DAYS_MAX * 86_400).contains(total))
        .map(Duration::from_secs)
        .ok_or_else(|| format!("the half-life must be between 1s and {HALF_LIFE_DAYS_MAX}d"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units_and_bounds() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(parse_half_life("30d"), Ok(Duration::from_secs(2_592_000)));
        assert_eq!(parse_half_life("none"), Ok(Duration::ZERO));
        for bad in [
            "",
            "0s",
            "7",
            "1y",
            "36501d",
            "-1s",
            "99999999999999999999d",
        ] {
            assert!(parse_half_life(bad).is_err(), "{bad:?}");
        }
        for bad in [
            "",
            "10",
            "s",
            "0s",
            "-1s",
            "1.5s",
            "25h",
            "1d",
            "99999999999999999999h",
        ] {
            assert!(parse_duration(bad).is_err(), "{bad:?}");
        }
    }
}
