//! Configuration of a server: flag, else environment (`ENGRAM_...`), else file (TOML), else
//! default.
//!
//! [`StartArgs`] holds what the command line and the environment say, [`file`] what the file says,
//! [`Config`] what is decided. What must hold: a name that is not known is an error, never ignored.

mod allowed_keys;
mod audit;
mod bolt;
mod connections;
mod embedding;
mod file;
mod telemetry;
mod verification;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Deserialize;

use crate::memory::MemoryOptions;
use crate::seams::routes::Routes;

pub use allowed_keys::AllowedKeys;
pub(crate) use audit::AuditArgs;
pub use audit::{AuditConfig, AuditLevel};
pub(crate) use bolt::BoltArgs;
pub use bolt::BoltConfig;
pub(crate) use connections::ConnectionArgs;
pub use connections::ConnectionLimits;
pub(crate) use embedding::EmbeddingArgs;
pub use embedding::{EmbedderConfig, EmbeddingConfig, LOCAL_CONFIG_FILE, Pooling};
pub(crate) use telemetry::{TelemetryArgs, TelemetryConfig};
pub use verification::{VerificationArgs, VerificationConfig};

/// Embeddings that may wait for their links in one partition, when no option says otherwise: a
/// search that scans so many of 384 dimensions takes about a millisecond.
pub const INDEX_TAIL_MAX_DEFAULT: u32 = 16_384;
/// Least bound.
pub const INDEX_TAIL_MAX_LEAST: u32 = 4 * engram_core::index::WINDOW_SLOTS_MAX;

pub(crate) const DEFAULT_LISTEN: &str = "127.0.0.1:7400";
pub(crate) const DEFAULT_PEER_LISTEN: &str = "127.0.0.1:7401";
pub(crate) const DEFAULT_HTTP_LISTEN: &str = "127.0.0.1:7402";
const DEFAULT_LOG_LEVEL: &str = "info,openraft=warn";
const DEFAULT_REPLACE_AFTER: Duration = Duration::from_secs(600);
/// Longer than the client library tries by default. Until then each change of an edge rewrites all
/// evidence since, so that longer is dear where one edge changes all the time.
const DEFAULT_FOLD_AFTER: Duration = Duration::from_secs(15);
/// As much as leaves a node of two cores to those who use it (docs/reference/benchmarks).
pub const DEFAULT_SNAPSHOT_BYTES_PER_SECOND: u64 = 16 << 20;
/// Longest zone name, in bytes.
const ZONE_BYTES_MAX: usize = 128;
/// As many as a cluster can have nodes.
const INITIAL_MEMBERS_MAX: usize = 1_024;

/// Options of `engram start`.
#[derive(Args, Clone, Debug, Default)]
pub struct StartArgs {
    /// Data directory of this node; created if missing.
    #[arg(long, env = "ENGRAM_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Listen address for clients; port 0 picks a free port. [default: 127.0.0.1:7400]
    #[arg(long, env = "ENGRAM_LISTEN", value_name = "HOST:PORT")]
    pub listen: Option<String>,
    /// Listen address for other nodes; TCP and UDP use the same port. [default: 127.0.0.1:7401]
    #[arg(long, env = "ENGRAM_PEER_LISTEN", value_name = "HOST:PORT")]
    pub peer_listen: Option<String>,
    /// Listen address for /livez, /readyz and /metrics. [default: 127.0.0.1:7402]
    #[arg(long, env = "ENGRAM_HTTP_LISTEN", value_name = "HOST:PORT")]
    pub http_listen: Option<String>,
    /// Peer addresses of the cluster to join; without it, an empty node creates a new cluster.
    #[arg(
        long,
        env = "ENGRAM_JOIN",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    pub join: Option<Vec<String>>,
    /// Advertised peer addresses of all nodes, the same list on each; replaces --join. An empty node
    /// joins their cluster. The first creates it, but only once all others confirm that they are empty.
    #[arg(
        long,
        env = "ENGRAM_INITIAL_MEMBERS",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    pub initial_members: Option<Vec<String>>,
    /// Host name or address that this node advertises. [default: the host of each listen address]
    #[arg(long, env = "ENGRAM_ADVERTISE_HOST", value_name = "HOST")]
    pub advertise_host: Option<String>,
    /// Connect to DIALLED instead of the peer address ADVERTISED; repeatable.
    #[arg(
        long = "peer-route",
        env = "ENGRAM_PEER_ROUTES",
        value_name = "ADVERTISED=DIALLED",
        value_delimiter = ','
    )]
    pub peer_routes: Option<Vec<String>>,
    /// Failure domain; replicas of a partition are spread over zones.
    #[arg(long, env = "ENGRAM_ZONE", value_name = "NAME")]
    pub zone: Option<String>,
    /// TOML configuration file; its keys are these options with underscores for dashes.
    #[arg(long, env = "ENGRAM_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Allow listening on non-loopback addresses without TLS and tokens.
    #[arg(
        long,
        env = "ENGRAM_INSECURE",
        num_args = 0..=1,
        default_missing_value = "true",
        require_equals = true,
        value_name = "BOOL"
    )]
    pub insecure: Option<bool>,
    /// Directory with ca.crt, node.crt, node.key and client-ca.crt.
    #[arg(long, env = "ENGRAM_TLS_DIR", value_name = "DIR")]
    pub tls_dir: Option<PathBuf>,
    /// File containing the hashes of accepted client tokens.
    #[arg(long, env = "ENGRAM_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// File containing the secret that authenticates membership gossip.
    #[arg(long, env = "ENGRAM_CLUSTER_KEY_FILE", value_name = "FILE")]
    pub cluster_key_file: Option<PathBuf>,
    /// Format of the log written to standard error. [default: text]
    #[arg(long, env = "ENGRAM_LOG_FORMAT", value_enum)]
    pub log_format: Option<LogFormat>,
    /// Log level, or filter directives such as `info,engram_node=debug`. [default: info]
    #[arg(long, env = "ENGRAM_LOG_LEVEL", value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Seconds that a node may be down before its replicas are recreated on other nodes.
    /// [default: 600]
    #[arg(long, env = "ENGRAM_REPLACE_AFTER_SECONDS", value_name = "SECONDS")]
    pub replace_after_seconds: Option<u64>,
    /// Deduplication window for retried edge writes, in seconds: a write that is retried within it
    /// counts once. [default: 15]
    #[arg(long, env = "ENGRAM_FOLD_AFTER_SECONDS", value_name = "SECONDS")]
    pub fold_after_seconds: Option<u64>,
    /// Total rate limit for the snapshots that this node sends, in bytes per second.
    /// [default: 16777216]
    #[arg(long, env = "ENGRAM_SNAPSHOT_BYTES_PER_SECOND", value_name = "BYTES")]
    pub snapshot_bytes_per_second: Option<u64>,
    /// When to persist the log's durable watermark: shortly after a write, or before acknowledging
    /// it (one extra fsync per write). [default: lazy]
    #[arg(long, env = "ENGRAM_LOG_MARKS", value_enum)]
    pub log_marks: Option<LogMarks>,
    /// Unindexed embeddings allowed per partition before writes are throttled.
    /// [default: 16384]
    #[arg(long, env = "ENGRAM_INDEX_TAIL_MAX", value_name = "N")]
    pub index_tail_max: Option<u32>,
    #[command(flatten)]
    pub memory: MemoryOptions,
    #[command(flatten)]
    pub limits: LimitArgs,
    #[command(flatten)]
    pub connections: ConnectionArgs,
    #[command(flatten)]
    pub bolt: BoltArgs,
    /// Directory, or prefix of http(s) URLs, from which LOAD CSV may read. Repeatable. [default: none]
    #[arg(
        long,
        env = "ENGRAM_LOAD_CSV_FROM",
        value_name = "DIR|URL",
        value_delimiter = ','
    )]
    pub load_csv_from: Option<Vec<String>>,
    #[command(flatten)]
    pub verification: VerificationArgs,
    #[command(flatten)]
    pub telemetry: TelemetryArgs,
    #[command(flatten)]
    pub audit: AuditArgs,
    #[command(flatten)]
    pub embedding: EmbeddingArgs,
}

/// Bounds of the client port.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitArgs {
    /// Maximum number of concurrent requests per client connection. [default: 1024]
    #[arg(long, env = "ENGRAM_REQUESTS_PER_CONNECTION_MAX", value_name = "N")]
    pub requests_per_connection_max: Option<u32>,
    /// Server-side time limit for a request, in milliseconds. [default: 60000]
    #[arg(long, env = "ENGRAM_REQUEST_TIMEOUT_MILLIS", value_name = "MILLIS")]
    pub request_timeout_millis: Option<u64>,
    /// Time allowed for requests in flight to finish at shutdown, in milliseconds. [default: 5000]
    #[arg(long, env = "ENGRAM_SHUTDOWN_GRACE_MILLIS", value_name = "MILLIS")]
    pub shutdown_grace_millis: Option<u64>,
}

/// Form of the log.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

/// When the marks of the logs are written.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogMarks {
    #[default]
    Lazy,
    BeforeAck,
}

/// See [`Config::spread_attempt_wait`].
pub const SPREAD_ATTEMPT_WAIT: Duration = Duration::from_millis(1_000);

/// What a server runs with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub data_dir: PathBuf,
    pub listen: String,
    pub peer_listen: String,
    pub http_listen: String,
    pub join: Vec<String>,
    pub initial_members: Vec<String>,
    pub advertise_host: Option<String>,
    pub peer_routes: Routes,
    pub zone: String,
    pub insecure: bool,
    pub tls_dir: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
    pub cluster_key_file: Option<PathBuf>,
    pub log_format: LogFormat,
    pub log_level: String,
    /// How long a node may be down before its replicas are created elsewhere.
    pub replace_after: Duration,
    /// How long evidence keeps the name of its call.
    pub fold_after: Duration,
    pub snapshot_bytes_per_second: u64,
    pub log_marks: LogMarks,
    /// Embeddings of one partition that may wait for their links before writers wait, too.
    pub index_tail_max: u32,
    pub memory: MemoryOptions,
    pub limits: Limits,
    pub connections: ConnectionLimits,
    /// `None` while Bolt is off.
    pub bolt: Option<BoltConfig>,
    /// The directories and URL prefixes from which `LOAD CSV` may read.
    pub load_csv_from: Vec<String>,
    pub verification: VerificationConfig,
    pub telemetry: TelemetryConfig,
    pub audit: AuditConfig,
    pub embedding: EmbeddingConfig,
    pub raft: RaftOptions,
    /// How long one offer of a spread's message to another node may take before it is offered
    /// again. No option sets it: it is for tests, in which messages shall come twice.
    pub spread_attempt_wait: Duration,
    pub backup_cuts: BackupCuts,
}

/// Where backups are cut, in bytes. No option sets it: it is for tests, in which few records shall
/// make many chunks and pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupCuts {
    /// Size that chunks have on average.
    pub chunk_bytes_mean: usize,
    /// Data in one page, at which it ends with the chunk at hand. Of chunks that are known, four
    /// times as much is read.
    pub page_bytes: usize,
}

impl Default for BackupCuts {
    fn default() -> Self {
        Self {
            chunk_bytes_mean: 1 << 20,
            page_bytes: 4 << 20,
        }
    }
}

/// How groups keep time and logs, decided. No option sets it: it is for tests, which must see
/// snapshots soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftOptions {
    /// Entries after which a group's state is written to a snapshot.
    pub snapshot_every_entries: u64,
    /// After a snapshot of more than so many bytes, the next is put off until the log has outgrown it.
    pub small_snapshot_bytes: u64,
    /// Entries that stay in the log although a snapshot has them.
    pub keep_entries: u64,
    /// Entries in one replication message.
    pub payload_entries_max: u64,
    /// Decoded entries of one group kept in memory, in bytes.
    pub cache_bytes_max: usize,
    /// Between two heartbeats of a leader. A follower that hears none for three to five of them
    /// stands for election.
    pub heartbeat: Duration,
    /// A group to which nobody has written for so long rests: longer than folding waits.
    pub rest_after: Duration,
}

impl Default for RaftOptions {
    fn default() -> Self {
        Self {
            snapshot_every_entries: 20_000,
            small_snapshot_bytes: 1 << 20,
            keep_entries: 5_000,
            payload_entries_max: 512,
            cache_bytes_max: 1 << 20,
            heartbeat: Duration::from_millis(250),
            rest_after: Duration::from_secs(20),
        }
    }
}

/// Bounds of the client port, decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub requests_per_connection_max: u32,
    pub request_timeout: Duration,
    pub shutdown_grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests_per_connection_max: 1_024,
            request_timeout: Duration::from_secs(60),
            shutdown_grace: Duration::from_secs(5),
        }
    }
}

/// Why a configuration is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read the configuration file {path}: {reason}")]
    Read { path: String, reason: String },
    #[error("configuration file {path}: {reason}")]
    File { path: String, reason: String },
    #[error("no data directory is set: use --data-dir DIR")]
    NoDataDir,
    #[error("{option} {value:?}: {reason}")]
    Invalid {
        option: &'static str,
        value: String,
        reason: String,
    },
}

fn invalid(option: &'static str, value: impl Into<String>, reason: &str) -> ConfigError {
    ConfigError::Invalid {
        option,
        value: value.into(),
        reason: reason.to_owned(),
    }
}

impl StartArgs {
    /// Reads the file, if one is named, fills in defaults and checks all.
    ///
    /// # Errors
    /// When the file is unreadable or something is missing or out of range.
    pub fn resolve(self) -> Result<Config, ConfigError> {
        let file = match &self.config {
            Some(path) => file::read(path)?,
            None => file::FileConfig::default(),
        };
        self.over(file)
    }

    fn over(self, file: file::FileConfig) -> Result<Config, ConfigError> {
        let address = |ours: Option<String>, file: Option<String>, default: &str| {
            ours.or(file).unwrap_or_else(|| default.to_owned())
        };
        let embedding = embedding::EmbeddingFile {
            model_dir: file.model_dir,
            model_cache_dir: file.model_cache_dir,
            embed_threads: file.embed_threads,
            allowed_models: file.allowed_models,
            embedders: file.embedders,
        };
        let bolt = self.bolt.over(file.bolt)?;
        let has_tokens = self.token_file.is_some() || file.token_file.is_some();
        let config = Config {
            data_dir: self
                .data_dir
                .or(file.data_dir)
                .ok_or(ConfigError::NoDataDir)?,
            listen: address(self.listen, file.listen, DEFAULT_LISTEN),
            peer_listen: address(self.peer_listen, file.peer_listen, DEFAULT_PEER_LISTEN),
            http_listen: address(self.http_listen, file.http_listen, DEFAULT_HTTP_LISTEN),
            join: self.join.or(file.join).unwrap_or_default(),
            initial_members: self
                .initial_members
                .or(file.initial_members)
                .unwrap_or_default(),
            advertise_host: self.advertise_host.or(file.advertise_host),
            peer_routes: parse_routes(self.peer_routes.or(file.peer_routes))?,
            zone: self.zone.or(file.zone).unwrap_or_default(),
            insecure: self.insecure.or(file.insecure).unwrap_or(false),
            tls_dir: self.tls_dir.or(file.tls_dir),
            token_file: self.token_file.or(file.token_file),
            cluster_key_file: self.cluster_key_file.or(file.cluster_key_file),
            log_format: self.log_format.or(file.log_format).unwrap_or_default(),
            log_level: address(self.log_level, file.log_level, DEFAULT_LOG_LEVEL),
            replace_after: self
                .replace_after_seconds
                .or(file.replace_after_seconds)
                .map_or(DEFAULT_REPLACE_AFTER, Duration::from_secs),
            fold_after: self
                .fold_after_seconds
                .or(file.fold_after_seconds)
                .map_or(DEFAULT_FOLD_AFTER, Duration::from_secs),
            log_marks: self.log_marks.or(file.log_marks).unwrap_or_default(),
            snapshot_bytes_per_second: self
                .snapshot_bytes_per_second
                .or(file.snapshot_bytes_per_second)
                .unwrap_or(DEFAULT_SNAPSHOT_BYTES_PER_SECOND),
            index_tail_max: self
                .index_tail_max
                .or(file.index_tail_max)
                .unwrap_or(INDEX_TAIL_MAX_DEFAULT),
            memory: MemoryOptions {
                memory_limit_bytes: self.memory.memory_limit_bytes.or(file.memory_limit_bytes),
                store_memory_bytes: self.memory.store_memory_bytes.or(file.store_memory_bytes),
                copy_memory_bytes: self.memory.copy_memory_bytes.or(file.copy_memory_bytes),
            },
            limits: self.limits.over(&file.limits),
            connections: ConnectionLimits {
                bolt_max: bolt.as_ref().map_or(0, |it| it.connections_max),
                ..self.connections.over(&file.connections)?
            },
            bolt,
            load_csv_from: self.load_csv_from.unwrap_or(file.load_csv_from),
            verification: self.verification.over(&file.verification)?,
            telemetry: self.telemetry.over(&file.telemetry)?,
            audit: self.audit.over(&file.audit, has_tokens)?,
            embedding: self
                .embedding
                .over(embedding, &self.config.unwrap_or_default())?,
            raft: self.verification.raft_over(&file.verification)?,
            spread_attempt_wait: SPREAD_ATTEMPT_WAIT,
            backup_cuts: BackupCuts::default(),
        };
        config.check()?;
        Ok(config)
    }
}

impl LimitArgs {
    fn over(&self, file: &Self) -> Limits {
        let default = Limits::default();
        let millis = |ours: Option<u64>, file: Option<u64>, default| {
            ours.or(file).map_or(default, Duration::from_millis)
        };
        Limits {
            requests_per_connection_max: self
                .requests_per_connection_max
                .or(file.requests_per_connection_max)
                .unwrap_or(default.requests_per_connection_max),
            request_timeout: millis(
                self.request_timeout_millis,
                file.request_timeout_millis,
                default.request_timeout,
            ),
            shutdown_grace: millis(
                self.shutdown_grace_millis,
                file.shutdown_grace_millis,
                default.shutdown_grace,
            ),
        }
    }
}

fn refuse_zero(option: &'static str, is_zero: bool) -> Result<(), ConfigError> {
    match is_zero {
        true => Err(invalid(option, "0", "must be at least 1")),
        false => Ok(()),
    }
}

impl Config {
    fn check(&self) -> Result<(), ConfigError> {
        check_address("--listen", &self.listen, PortZero::Allowed)?;
        check_address("--peer-listen", &self.peer_listen, PortZero::Allowed)?;
        check_address("--http-listen", &self.http_listen, PortZero::Allowed)?;
        for address in &self.join {
            check_address("--join", address, PortZero::Refused)?;
        }
        self.check_initial_members()?;
        if let Some(host) = &self.advertise_host
            && (host.is_empty() || host.contains(['/', ' ']))
        {
            return Err(invalid(
                "--advertise-host",
                host,
                "expected a host name or address",
            ));
        }
        if self.zone.len() > ZONE_BYTES_MAX {
            return Err(invalid(
                "--zone",
                &self.zone,
                "must be at most 128 bytes long",
            ));
        }
        if self.index_tail_max < INDEX_TAIL_MAX_LEAST {
            return Err(invalid(
                "--index-tail-max",
                self.index_tail_max.to_string(),
                "must be at least 1024 (four index windows)",
            ));
        }
        refuse_zero(
            "--snapshot-bytes-per-second",
            self.snapshot_bytes_per_second == 0,
        )?;
        if let Err(error) = tracing_subscriber::EnvFilter::try_new(&self.log_level) {
            return Err(invalid("--log-level", &self.log_level, &error.to_string()));
        }
        if let Some((option, value, reason)) = self.memory.invalid() {
            return Err(invalid(option, value.to_string(), &reason));
        }
        self.limits.check()
    }

    fn check_initial_members(&self) -> Result<(), ConfigError> {
        const OPTION: &str = "--initial-members";
        let members = &self.initial_members;
        if members.len() > INITIAL_MEMBERS_MAX {
            let reason = format!("a cluster can have at most {INITIAL_MEMBERS_MAX} nodes");
            return Err(invalid(OPTION, &members[INITIAL_MEMBERS_MAX], &reason));
        }
        for (at, address) in members.iter().enumerate() {
            check_address(OPTION, address, PortZero::Refused)?;
            if members[..at].contains(address) {
                return Err(invalid(OPTION, address, "this address is listed twice"));
            }
        }
        match members.first() {
            Some(first) if !self.join.is_empty() => Err(invalid(
                OPTION,
                first,
                "cannot be combined with --join; list all nodes here and remove --join",
            )),
            _ => Ok(()),
        }
    }
}

impl Limits {
    fn check(&self) -> Result<(), ConfigError> {
        refuse_zero(
            "--requests-per-connection-max",
            self.requests_per_connection_max == 0,
        )?;
        refuse_zero("--request-timeout-millis", self.request_timeout.is_zero())?;
        Ok(())
    }
}

fn parse_routes(given: Option<Vec<String>>) -> Result<Routes, ConfigError> {
    const OPTION: &str = "--peer-route";
    let mut routes = Routes::new();
    for route in given.unwrap_or_default() {
        let Some((advertised, dialled)) = route.split_once('=') else {
            return Err(invalid(OPTION, route, "expected ADVERTISED=DIALLED"));
        };
        check_address(OPTION, advertised, PortZero::Refused)?;
        check_address(OPTION, dialled, PortZero::Refused)?;
        let before = routes.insert(advertised.to_owned(), dialled.to_owned());
        if before.is_some() {
            return Err(invalid(OPTION, route, "this address already has a route"));
        }
    }
    Ok(routes)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PortZero {
    /// The system chooses a port.
    Allowed,
    Refused,
}

fn check_address(
    option: &'static str,
    address: &str,
    port_zero: PortZero,
) -> Result<(), ConfigError> {
    let Some((host, port)) = address.rsplit_once(':') else {
        return Err(invalid(option, address, "expected HOST:PORT"));
    };
    let is_v6 = host.starts_with('[') && host.ends_with(']');
    if host.is_empty() || host.contains(['/', ' ']) || (host.contains(':') && !is_v6) {
        return Err(invalid(
            option,
            address,
            "expected HOST:PORT, with an IPv6 host in brackets",
        ));
    }
    match port.parse::<u16>() {
        Ok(0) if port_zero == PortZero::Refused => Err(invalid(
            option,
            address,
            "the port of another node must not be 0",
        )),
        Ok(_) => Ok(()),
        Err(_) => Err(invalid(option, address, "the port must be 0 to 65535")),
    }
}

#[cfg(test)]
mod tests;
