//! Settings of the audit log.

use clap::{Args, ValueEnum};
use serde::Deserialize;

use super::{ConfigError, invalid};

const FILE_BYTES_DEFAULT: u64 = 16 << 20;
const FILE_BYTES_MIN: u64 = 4 << 10;

/// What the audit log records. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum AuditLevel {
    /// Nothing
    Off,
    /// Refusals and administrative changes
    Admin,
    /// Also writes
    Writes,
}

/// Options of the audit log; `[audit]` in the file.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct AuditArgs {
    /// What to record in audit/ of the data directory. [default: admin with a token file, else off]
    #[arg(long, env = "ENGRAM_AUDIT_LOG", value_enum, value_name = "LEVEL")]
    pub audit_log: Option<AuditLevel>,
    /// Size at which a file of the audit log is rotated. [default: 16777216]
    #[arg(long, env = "ENGRAM_AUDIT_FILE_BYTES", value_name = "BYTES")]
    pub audit_file_bytes: Option<u64>,
}

/// The settings that a node runs with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuditConfig {
    pub level: AuditLevel,
    pub file_bytes: u64,
}

impl Default for AuditConfig {
    fn default() -> Self {
        Self {
            level: AuditLevel::Off,
            file_bytes: FILE_BYTES_DEFAULT,
        }
    }
}

impl AuditArgs {
    pub(super) fn over(&self, file: &Self, has_tokens: bool) -> Result<AuditConfig, ConfigError> {
        let file_bytes = self.audit_file_bytes.or(file.audit_file_bytes);
        let file_bytes = file_bytes.unwrap_or(FILE_BYTES_DEFAULT);
        if file_bytes < FILE_BYTES_MIN {
            let reason = "must be at least 4096; --audit-log off turns the log off";
            return Err(invalid(
                "--audit-file-bytes",
                file_bytes.to_string(),
                reason,
            ));
        }
        let level = self
            .audit_log
            .or(file.audit_log)
            .unwrap_or(match has_tokens {
                true => AuditLevel::Admin,
                false => AuditLevel::Off,
            });
        Ok(AuditConfig { level, file_bytes })
    }
}
