//! The process's limit on open files, and how a node divides it.

use engram_platform::process::claim_open_files;

/// The soft limit is raised to this at most. The hard limit may be infinite, which no kernel grants.
const RAISED_MAX: u64 = 1 << 20;

/// File descriptors by use. An eighth of the limit is left for listeners, connections to other nodes, snapshots
/// and index files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Budget {
    pub limit: usize,
    pub store: usize,
    /// For accepted connections on all ports together.
    pub connections: usize,
}

impl Budget {
    /// Raises the soft limit towards the hard limit, and divides the result.
    #[must_use]
    pub fn claim() -> Self {
        let limit = claim_open_files(RAISED_MAX) as usize;
        Self {
            limit,
            store: limit / 2,
            connections: limit / 8 * 3,
        }
    }
}

/// Connections that may be closing in addition to `max` open ones, so that an eviction need not wait for the
/// evicted client's reply.
#[must_use]
pub(crate) fn closing_max(max: usize) -> usize {
    max.div_ceil(8)
}

/// Descriptors that a port with at most `max` open connections can hold, with the one that awaits admission.
#[must_use]
pub(crate) fn descriptors_for(max: usize) -> usize {
    max + closing_max(max) + 1
}

/// The inverse of [`descriptors_for`]; at least 1.
#[must_use]
pub(crate) fn connections_within(descriptors: usize) -> usize {
    (descriptors.saturating_sub(1) * 8 / 9).max(1)
}
