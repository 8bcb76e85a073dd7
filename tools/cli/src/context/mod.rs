//! What every command that talks to a cluster needs: where it is, who asks, and how to print.

mod local;
mod waiting;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use engram_client::{Client, TlsOptions};
use engram_types::scope::Scope;

pub use self::local::{ConsoleFiles, Database, DatabaseUse, Open};
use crate::terminal::failure::Failure;
use crate::terminal::output::Output;
use crate::terminal::text::escape;

// Options of every command that talks to a cluster. No doc comment, for the same reason as below.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Cluster")]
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
    /// Read from a file that `engram pack` wrote, without a node
    #[arg(long, value_name = "FILE|URL", global = true)]
    pub pack: Option<PathBuf>,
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
    #[arg(skip)]
    pub scope: Option<Scope>,
    /// What [`Self::open_local`] has opened.
    #[arg(skip)]
    pub database: Option<Arc<dyn Database>>,
    #[arg(skip)]
    pub has_endpoint_flag: bool,
    #[arg(skip)]
    pub has_default_deadline: bool,
}

// A command's arguments together with `ClientArgs`. No doc comment: clap would show it as the help
// of every command.
#[derive(Clone, Debug, Args)]
pub struct WithClient<T: Args, S: Args = ()> {
    #[command(flatten)]
    pub args: T,
    #[command(flatten)]
    pub shared: S,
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
        self.scope.as_ref().map(Scope::name)
    }

    fn connect_to_spaces(&self) -> Result<Client, Failure> {
        let builder = match (&self.database, &self.local) {
            (Some(database), _) => database.client_builder(),
            (None, None) => Client::builder()
                .endpoints(self.endpoint.iter().cloned())
                .routing(!self.no_routing),
            (None, Some(_)) => return Err(Failure::usage("the directory is not open", "")),
        };
        let mut builder = builder.deadline(self.deadline);
        if let Some(token) = self.token()? {
            builder = builder
                .token(token)
                .allow_plaintext_token(self.allow_plaintext_token);
        }
        if self.database.is_some() {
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
        match &self.token_file {
            Some(path) => read_token(path).map(Some),
            None => Ok(self.token.clone()),
        }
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

fn read_token(path: &Path) -> Result<String, Failure> {
    let unusable = |why, next| Failure::usage(format!("{}: {why}", shown(path)), next);
    let text =
        String::from_utf8(read(path)?).map_err(|_| unusable("the file is not valid UTF-8", ""))?;
    // `engram start` has a flag of the same name for the file of hashes, whose lines have several words.
    if text.trim().contains(char::is_whitespace) {
        let next = "the file with what engram token create printed, not the nodes' file of hashes";
        return Err(unusable("the file holds more than a token", next));
    }
    Ok(text.trim().to_owned())
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    engram_seams::settings::read(path)
        .map_err(|error| Failure::usage(format!("{}: {error}", shown(path)), ""))
}

fn shown(path: &Path) -> String {
    escape(&path.to_string_lossy()).into_owned()
}

/// Longest half-life, in days.
const HALF_LIFE_DAYS_MAX: u64 = 36_500;
const DAY_SECONDS: u64 = 86_400;

/// A time to wait.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_millis(1)..=Duration::from_secs(DAY_SECONDS);
    let time = humantime::parse_duration(text).ok();
    time.filter(|it| allowed.contains(it))
        .ok_or_else(|| "expected a duration from 1ms to 24h with its unit, such as 10s".into())
}

/// How fast associations fade; zero when they do not.
pub(crate) fn parse_half_life(text: &str) -> Result<Duration, String> {
    let allowed = 1..=HALF_LIFE_DAYS_MAX * DAY_SECONDS;
    match humantime::parse_duration(text) {
        _ if text == "none" => Ok(Duration::ZERO),
        Ok(time) if allowed.contains(&time.as_secs()) => Ok(time),
        _ => Err(format!(
            "expected a duration from 1s to {HALF_LIFE_DAYS_MAX}d with its unit, such as 24h, or none"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_of_hashes_is_no_token() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "dummy\n").unwrap();
        assert_eq!(read_token(file.path()).unwrap(), "dummy");
        std::fs::write(&file, "app write 00ff\n").unwrap();
        assert!(read_token(file.path()).unwrap_err().next.contains("hashes"));
    }

    #[test]
    fn durations_have_units_and_bounds() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(parse_duration("1h 30m"), Ok(Duration::from_secs(5_400)));
        assert_eq!(parse_half_life("30d"), Ok(Duration::from_secs(2_592_000)));
        assert_eq!(parse_half_life("none"), Ok(Duration::ZERO));
        for bad in ["", "0s", "7", "36501d", "-1s", "99999999999999999999d"] {
            assert!(parse_half_life(bad).is_err(), "{bad:?}");
        }
        for bad in ["", "10", "s", "0s", "-1s", "25h", "99999999999999999999h"] {
            assert!(parse_duration(bad).is_err(), "{bad:?}");
        }
    }
}
