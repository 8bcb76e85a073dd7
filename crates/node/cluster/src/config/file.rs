//! The configuration file.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{ConfigError, LimitArgs, LogFormat, LogMarks};

/// What the file may say; everything is optional, nothing else is allowed.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct FileConfig {
    pub data_dir: Option<PathBuf>,
    pub listen: Option<String>,
    pub peer_listen: Option<String>,
    pub http_listen: Option<String>,
    pub join: Option<Vec<String>>,
    pub initial_members: Option<Vec<String>>,
    pub advertise_host: Option<String>,
    pub peer_routes: Option<Vec<String>>,
    pub zone: Option<String>,
    pub insecure: Option<bool>,
    pub tls_dir: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
    pub cluster_key_file: Option<PathBuf>,
    pub log_format: Option<LogFormat>,
    pub log_level: Option<String>,
    pub replace_after_seconds: Option<u64>,
    pub fold_after_seconds: Option<u64>,
    pub snapshot_bytes_per_second: Option<u64>,
    pub log_marks: Option<LogMarks>,
    pub index_tail_max: Option<u32>,
    pub memory_limit_bytes: Option<u64>,
    pub store_memory_bytes: Option<u64>,
    pub copy_memory_bytes: Option<u64>,
    pub model_dir: Option<PathBuf>,
    pub model_cache_dir: Option<PathBuf>,
    pub embed_threads: Option<NonZeroU16>,
    pub allowed_models: Vec<String>,
    pub load_csv_from: Vec<String>,
    pub embedders: BTreeMap<String, super::EmbedderConfig>,
    pub limits: LimitArgs,
    pub connections: super::ConnectionArgs,
    pub verification: super::VerificationArgs,
    pub telemetry: super::TelemetryArgs,
    pub audit: super::AuditArgs,
    pub bolt: super::BoltArgs,
}

pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Result<T, ConfigError> {
    let name = path.display().to_string();
    let text = engram_seams::settings::read(path)
        .and_then(|bytes| std::io::read_to_string(bytes.as_slice()));
    let text = text.map_err(|error| ConfigError::Read {
        path: name.clone(),
        reason: error.to_string(),
    })?;
    parse(&name, &text)
}

pub(super) fn parse<T: DeserializeOwned>(name: &str, text: &str) -> Result<T, ConfigError> {
    toml::from_str(text).map_err(|error| ConfigError::File {
        path: name.to_owned(),
        reason: describe(&error, text),
    })
}

/// The parser quotes the faulty line, which must not happen if a provider's key was put there.
fn describe(error: &toml::de::Error, text: &str) -> String {
    let before = error.span().and_then(|span| text.get(..span.start));
    match before.filter(|_| text.contains("embedders")) {
        Some(before) => format!("line {}: {}", before.split('\n').count(), error.message()),
        None => error.to_string().trim().to_owned(),
    }
}
