//! Settings of background verification and repair.

use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use super::{ConfigError, RaftOptions, invalid};

/// The longest interval: a year.
const INTERVAL_SECONDS_MAX: u64 = 365 * 24 * 3_600;

/// Options of background verification; `[verification]` in the file.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct VerificationArgs {
    /// Seconds between two comparisons of a replica with the others; 0 turns off all background
    /// verification on this node. [default: 600]
    #[arg(long, env = "ENGRAM_VERIFY_INTERVAL_SECONDS", value_name = "SECONDS")]
    pub verify_interval_seconds: Option<u64>,
    /// Seconds between two scrubs of a replica's records and index; 0 turns them off. [default: 86400]
    #[arg(long, env = "ENGRAM_SCRUB_INTERVAL_SECONDS", value_name = "SECONDS")]
    pub scrub_interval_seconds: Option<u64>,
    /// Total rate limit for this node's periodic scrubs, in bytes per second. [default: 1048576]
    #[arg(long, env = "ENGRAM_SCRUB_BYTES_PER_SECOND", value_name = "BYTES")]
    pub scrub_bytes_per_second: Option<u64>,
    /// Raft groups below this size keep a second copy of their data, from which `engram repair` can rebuild
    /// damaged records. Larger ones rely on their other replicas and on backups. [default: 268435456]
    #[arg(long, env = "ENGRAM_KEPT_SNAPSHOT_BYTES", value_name = "BYTES")]
    pub kept_snapshot_bytes: Option<u64>,
    /// Log entries after which a Raft group takes a snapshot and shortens its log to a quarter of that. With
    /// fewer, logs take less disk, and a replica that lags needs a snapshot sooner. [default: 20000]
    #[arg(long, env = "ENGRAM_SNAPSHOT_EVERY_ENTRIES", value_name = "ENTRIES")]
    pub snapshot_every_entries: Option<u64>,
}

/// The settings that a node runs with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VerificationConfig {
    /// `None` turns off comparisons and periodic scrubs. The node still answers the others.
    pub interval: Option<Duration>,
    pub scrub_interval: Option<Duration>,
    pub scrub_bytes_per_second: u64,
    /// Groups below this size keep a snapshot file.
    pub kept_snapshot_bytes: u64,
}

impl Default for VerificationConfig {
    fn default() -> Self {
        Self {
            interval: Some(Duration::from_secs(600)),
            scrub_interval: Some(Duration::from_hours(24)),
            scrub_bytes_per_second: 1 << 20,
            kept_snapshot_bytes: 256 << 20,
        }
    }
}

impl VerificationArgs {
    /// For local mode, which takes only the size of kept snapshots from the environment.
    ///
    /// # Errors
    /// When that is not a number.
    pub fn of_local_mode() -> Result<Self, ConfigError> {
        const VARIABLE: &str = "ENGRAM_KEPT_SNAPSHOT_BYTES";
        let text = std::env::var(VARIABLE).ok().filter(|it| !it.is_empty());
        let parse = |text: String| {
            (text.parse()).map_err(|_| invalid(VARIABLE, text, "expected a number of bytes"))
        };
        Ok(Self {
            kept_snapshot_bytes: text.map(parse).transpose()?,
            ..Self::default()
        })
    }

    pub(super) fn raft_over(&self, file: &Self) -> Result<RaftOptions, ConfigError> {
        match self.snapshot_every_entries.or(file.snapshot_every_entries) {
            None => Ok(RaftOptions::default()),
            Some(entries @ 100..=1_000_000) => Ok(RaftOptions {
                snapshot_every_entries: entries,
                keep_entries: entries / 4,
                ..RaftOptions::default()
            }),
            Some(entries) => Err(invalid(
                "--snapshot-every-entries",
                entries.to_string(),
                "must be from 100 to 1000000",
            )),
        }
    }

    pub(super) fn over(&self, file: &Self) -> Result<VerificationConfig, ConfigError> {
        let default = VerificationConfig::default();
        let interval = |option, given: Option<u64>, default| match given {
            None => Ok(default),
            Some(0) => Ok(None),
            Some(seconds @ ..=INTERVAL_SECONDS_MAX) => Ok(Some(Duration::from_secs(seconds))),
            Some(seconds) => Err(invalid(
                option,
                seconds.to_string(),
                "must be at most 31536000 (a year); 0 turns it off",
            )),
        };
        let rate = self.scrub_bytes_per_second.or(file.scrub_bytes_per_second);
        if rate == Some(0) {
            let reason = "must be at least 1; --scrub-interval-seconds 0 turns scrubs off";
            return Err(invalid("--scrub-bytes-per-second", "0", reason));
        }
        Ok(VerificationConfig {
            interval: interval(
                "--verify-interval-seconds",
                self.verify_interval_seconds
                    .or(file.verify_interval_seconds),
                default.interval,
            )?,
            scrub_interval: interval(
                "--scrub-interval-seconds",
                self.scrub_interval_seconds.or(file.scrub_interval_seconds),
                default.scrub_interval,
            )?,
            scrub_bytes_per_second: rate.unwrap_or(default.scrub_bytes_per_second),
            kept_snapshot_bytes: (self.kept_snapshot_bytes.or(file.kept_snapshot_bytes))
                .unwrap_or(default.kept_snapshot_bytes),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_keeps_a_quarter_of_the_entries_between_snapshots() {
        let kept = |snapshot_every_entries| {
            let file = VerificationArgs {
                snapshot_every_entries,
                ..VerificationArgs::default()
            };
            VerificationArgs::default()
                .raft_over(&file)
                .ok()
                .map(|it| it.keep_entries)
        };
        assert_eq!(
            [None, Some(1_000), Some(0)].map(kept),
            [Some(5_000), Some(250), None]
        );
    }

    #[test]
    fn zero_turns_an_interval_off_and_is_refused_as_a_rate() {
        let given = |interval, rate| VerificationArgs {
            verify_interval_seconds: interval,
            scrub_interval_seconds: None,
            scrub_bytes_per_second: rate,
            ..VerificationArgs::default()
        };
        let file = given(Some(7), None);
        let interval = |flag| given(flag, None).over(&file).map(|it| it.interval);
        assert_eq!(interval(None), Ok(Some(Duration::from_secs(7))));
        assert_eq!(interval(Some(0)), Ok(None));
        assert!(interval(Some(u64::MAX)).is_err());
        assert!(given(None, Some(0)).over(&file).is_err());
    }
}
