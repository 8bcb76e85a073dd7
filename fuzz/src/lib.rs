//! Checks of the parsers that Engram wrote itself, shared by the fuzzer and the property tests.
//!
//! A check takes any bytes. It panics if the parser panics, if one allocation exceeds
//! [`ALLOCATION_BYTES_MAX`], or if an accepted value changes when it is written and read again.
//! Formats with checksums are parsed twice: as they are, and with recomputed checksums, so that
//! mutations reach the code behind them.

mod allocation;
mod backup;
mod cypher;
mod filter;
mod log_record;
mod npy;
mod packstream;
mod samples;
pub mod snapshot;
mod wal;

/// Largest single allocation that an input may cause. Inputs have at most a few KiB.
pub const ALLOCATION_BYTES_MAX: usize = 8 << 20;

/// A parser under test.
pub struct Target {
    pub name: &'static str,
    /// Builds valid inputs, from which mutation starts.
    pub seeds: fn() -> Vec<Vec<u8>>,
    check: fn(&[u8]) -> bool,
}

pub const TARGETS: [Target; 8] = [
    Target {
        name: "npy",
        seeds: npy::seeds,
        check: npy::check,
    },
    Target {
        name: "filter",
        seeds: filter::seeds,
        check: filter::check,
    },
    Target {
        name: "cypher",
        seeds: cypher::seeds,
        check: cypher::check,
    },
    Target {
        name: "packstream",
        seeds: packstream::seeds,
        check: packstream::check,
    },
    Target {
        name: "snapshot",
        seeds: snapshot::seeds,
        check: snapshot::check,
    },
    Target {
        name: "backup",
        seeds: backup::seeds,
        check: backup::check,
    },
    Target {
        name: "log-record",
        seeds: log_record::seeds,
        check: log_record::check,
    },
    Target {
        name: "wal",
        seeds: wal::seeds,
        check: wal::check,
    },
];

impl Target {
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        TARGETS.iter().find(|target| target.name == name)
    }

    /// Returns whether the parser accepts the input.
    ///
    /// # Panics
    /// On a finding.
    #[must_use]
    pub fn run(&self, input: &[u8]) -> bool {
        let (accepted, largest) = allocation::largest_during(|| (self.check)(input));
        assert!(
            largest <= ALLOCATION_BYTES_MAX,
            "an input of {} bytes caused an allocation of {largest} bytes",
            input.len()
        );
        accepted
    }
}

/// Prefixes an input with the byte that selects one of a target's formats.
fn tagged(format: u8, bytes: &[u8]) -> Vec<u8> {
    [&[format][..], bytes].concat()
}
