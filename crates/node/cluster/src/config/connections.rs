//! Bounds on the connections that a node accepts.

use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use super::{ConfigError, invalid};
use crate::seams::descriptors::{connections_within, descriptors_for};

/// Options that bound connections; `[connections]` in the file.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ConnectionArgs {
    /// Open connections on the client port; lowered to fit the open-file limit. [default: 10000]
    #[arg(long, env = "ENGRAM_CLIENT_CONNECTIONS_MAX", value_name = "N")]
    pub client_connections_max: Option<u32>,
    /// Open connections on the peer port; lowered to fit the open-file limit. [default: 1024]
    #[arg(long, env = "ENGRAM_PEER_CONNECTIONS_MAX", value_name = "N")]
    pub peer_connections_max: Option<u32>,
    /// Open connections on the HTTP port; lowered to fit the open-file limit. [default: 256]
    #[arg(long, env = "ENGRAM_HTTP_CONNECTIONS_MAX", value_name = "N")]
    pub http_connections_max: Option<u32>,
    /// Time that a new connection has to send its first request, in milliseconds. [default: 10000]
    #[arg(long, env = "ENGRAM_HANDSHAKE_TIMEOUT_MILLIS", value_name = "MILLIS")]
    pub handshake_timeout_millis: Option<u64>,
    /// Time after which a connection without a request or an open stream is closed, in milliseconds.
    /// [default: 75000]
    #[arg(long, env = "ENGRAM_IDLE_TIMEOUT_MILLIS", value_name = "MILLIS")]
    pub idle_timeout_millis: Option<u64>,
}

/// The bounds that a node runs with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionLimits {
    pub client_max: usize,
    pub peer_max: usize,
    pub http_max: usize,
    /// 0 while Bolt is off.
    pub bolt_max: usize,
    pub handshake_timeout: Duration,
    pub idle_timeout: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            client_max: 10_000,
            peer_max: 1_024,
            http_max: 256,
            bolt_max: 0,
            handshake_timeout: Duration::from_secs(10),
            // Proxies and scrapers often reuse a connection for 60 s: they should close it first.
            idle_timeout: Duration::from_secs(75),
        }
    }
}

impl ConnectionArgs {
    pub(super) fn over(&self, file: &Self) -> Result<ConnectionLimits, ConfigError> {
        let default = ConnectionLimits::default();
        let zero = |option| invalid(option, "0", "at least 1 is needed");
        let count = |option, given: Option<u32>, default: usize| match given {
            Some(0) => Err(zero(option)),
            given => Ok(given.map_or(default, |count| count as usize)),
        };
        let time = |option, given: Option<u64>, default: Duration| match given {
            Some(0) => Err(zero(option)),
            given => Ok(given.map_or(default, Duration::from_millis)),
        };
        Ok(ConnectionLimits {
            client_max: count(
                "--client-connections-max",
                self.client_connections_max.or(file.client_connections_max),
                default.client_max,
            )?,
            peer_max: count(
                "--peer-connections-max",
                self.peer_connections_max.or(file.peer_connections_max),
                default.peer_max,
            )?,
            http_max: count(
                "--http-connections-max",
                self.http_connections_max.or(file.http_connections_max),
                default.http_max,
            )?,
            bolt_max: default.bolt_max,
            handshake_timeout: time(
                "--handshake-timeout-millis",
                self.handshake_timeout_millis
                    .or(file.handshake_timeout_millis),
                default.handshake_timeout,
            )?,
            idle_timeout: time(
                "--idle-timeout-millis",
                self.idle_timeout_millis.or(file.idle_timeout_millis),
                default.idle_timeout,
            )?,
        })
    }
}

impl ConnectionLimits {
    /// Lowers the bounds until all ports together need at most `descriptors`. Each port keeps a share
    /// of its own, so that clients cannot crowd out peers or probes.
    #[must_use]
    pub fn within(self, descriptors: usize) -> Self {
        let bounds = [self.client_max, self.peer_max, self.http_max];
        let for_bolt = |max| if max > 0 { descriptors_for(max) } else { 0 };
        if bounds.map(descriptors_for).iter().sum::<usize>() + for_bolt(self.bolt_max)
            <= descriptors
        {
            return self;
        }
        let bolt_max = self.bolt_max.min(connections_within(descriptors / 3));
        let peer_max = self.peer_max.min(connections_within(descriptors / 6));
        let http_max = self.http_max.min(connections_within(descriptors / 12));
        let left = descriptors.saturating_sub(
            descriptors_for(peer_max) + descriptors_for(http_max) + for_bolt(bolt_max),
        );
        let client_max = self.client_max.min(connections_within(left));
        tracing::warn!(
            client_max,
            peer_max,
            http_max,
            bolt_max,
            "the open-file limit lowers the connection limits; raise it with 'ulimit -Hn' or LimitNOFILE"
        );
        Self {
            client_max,
            peer_max,
            http_max,
            bolt_max,
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ports_together_fit_their_descriptors() {
        let wanted = ConnectionLimits::default();
        for descriptors in 48..13_000 {
            let fitted = wanted.within(descriptors);
            let bounds = [fitted.client_max, fitted.peer_max, fitted.http_max];
            assert!(bounds.map(descriptors_for).iter().sum::<usize>() <= descriptors);
            assert!(!bounds.contains(&0));
        }
        assert_eq!(wanted.within(13_000), wanted);
        let with_bolt = ConnectionLimits {
            bolt_max: 1_024,
            ..wanted
        };
        for descriptors in 48..15_000 {
            let it = with_bolt.within(descriptors);
            let bounds = [it.client_max, it.peer_max, it.http_max, it.bolt_max];
            assert!(bounds.map(descriptors_for).iter().sum::<usize>() <= descriptors);
            assert!(!bounds.contains(&0));
        }
    }
}
