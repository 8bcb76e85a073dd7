//! How much memory a node may use, and how that is divided.
//!
//! ```text
//! limit = store (cache, memtables) + reserve (program, requests, logs) + data (vector indexes, a bulk load)
//! ```

mod limit;

use clap::Args;

pub use limit::detect_limit;

/// The smallest limit that an option may set, in bytes.
pub(crate) const LIMIT_BYTES_MIN: u64 = 128 << 20;
/// The store's largest share unless an option sets it, and the smallest that an option may set, in bytes.
const STORE_BYTES_DEFAULT_MAX: u64 = 896 << 20;
const STORE_BYTES_MIN: u64 = 16 << 20;
/// The reserve is this many bytes plus a sixteenth of the limit, and at most five eighths of the limit.
const RESERVE_BYTES_BASE: u64 = 192 << 20;
/// What the rows of a bulk load may take when the limit is unknown, in bytes.
const LOAD_BYTES_DEFAULT: u64 = 12 << 30;
/// Unless an option is set, copies take this share of the memory for data, or so many bytes when the limit is unknown.
const COPY_SHARE: u64 = 8;
const COPY_BYTES_DEFAULT: u64 = 1 << 30;

/// The memory options of a node. In the configuration file they are top-level keys.
#[derive(Args, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemoryOptions {
    /// Memory that the node plans with; loads that do not fit are refused. [default: the cgroup
    /// limit or the physical memory, whichever is smaller]
    #[arg(long, env = "ENGRAM_MEMORY_LIMIT_BYTES", value_name = "BYTES")]
    pub memory_limit_bytes: Option<u64>,
    /// Memory for the store's cache and write buffers. [default: a quarter of the memory limit, at
    /// most 896 MiB]
    #[arg(long, env = "ENGRAM_STORE_MEMORY_BYTES", value_name = "BYTES")]
    pub store_memory_bytes: Option<u64>,
    /// Memory for copies of other nodes' columns, which speed up Cypher; 0 keeps none. [default: an
    /// eighth of the memory for data]
    #[arg(long, env = "ENGRAM_COPY_MEMORY_BYTES", value_name = "BYTES")]
    pub copy_memory_bytes: Option<u64>,
}

/// A node's memory, divided. All in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    store: u64,
    /// `None` if the limit is unknown.
    data: Option<u64>,
    files: Option<u64>,
    copies: u64,
}

impl MemoryOptions {
    /// The option that is out of range, its value, and the reason.
    pub(crate) fn invalid(&self) -> Option<(&'static str, u64, String)> {
        let at_least = |option, value: Option<u64>, min| {
            let value = value.filter(|value| *value < min)?;
            Some((option, value, format!("it must be at least {min}")))
        };
        at_least(
            "--memory-limit-bytes",
            self.memory_limit_bytes,
            LIMIT_BYTES_MIN,
        )
        .or_else(|| {
            at_least(
                "--store-memory-bytes",
                self.store_memory_bytes,
                STORE_BYTES_MIN,
            )
        })
        .or_else(|| self.above_half("--store-memory-bytes", self.store_memory_bytes?))
        .or_else(|| self.above_half("--copy-memory-bytes", self.copy_memory_bytes?))
    }

    fn above_half(&self, option: &'static str, value: u64) -> Option<(&'static str, u64, String)> {
        let limit = self.memory_limit_bytes?;
        let reason = format!("it must be at most half of the memory limit of {limit} bytes");
        (value > limit / 2).then_some((option, value, reason))
    }

    #[must_use]
    pub fn budget(&self) -> MemoryBudget {
        let limit = self.memory_limit_bytes;
        let share = limit.map_or(u64::MAX, |limit| limit / 4);
        let store = self
            .store_memory_bytes
            .unwrap_or(share.min(STORE_BYTES_DEFAULT_MAX));
        let data = limit.map(|limit| {
            let reserve = (RESERVE_BYTES_BASE + limit / 16).min(limit / 8 * 5);
            (limit - reserve).saturating_sub(store)
        });
        let files = limit.map(|limit| (limit - limit / 16).saturating_sub(store));
        let copies = self.copy_memory_bytes.or(data.map(|it| it / COPY_SHARE));
        MemoryBudget {
            store,
            data,
            files,
            copies: copies.unwrap_or(COPY_BYTES_DEFAULT),
        }
    }
}

impl MemoryBudget {
    /// For the store's cache and memtables.
    #[must_use]
    pub fn store_bytes(&self) -> u64 {
        self.store
    }

    /// For the vector indexes and a bulk load together; `None` if there is no limit.
    #[must_use]
    pub fn data_bytes(&self) -> Option<u64> {
        self.data
    }

    /// For the copies of other nodes' columns.
    #[must_use]
    pub fn copy_bytes(&self) -> u64 {
        self.copies
    }

    /// The most that the page cache can hold of the indexes' files; `None` if there is no limit.
    #[must_use]
    pub fn file_bytes(&self) -> Option<u64> {
        self.files
    }

    /// For the rows of a bulk load, beside indexes of `index_bytes`. Growing and sorting the rows takes up
    /// to half as much again.
    #[must_use]
    pub fn load_bytes(&self, index_bytes: u64) -> u64 {
        let free = self.data.map(|data| data.saturating_sub(index_bytes));
        free.map_or(LOAD_BYTES_DEFAULT, |free| free / 3 * 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(limit: Option<u64>, store: Option<u64>) -> MemoryOptions {
        MemoryOptions {
            memory_limit_bytes: limit,
            store_memory_bytes: store,
            copy_memory_bytes: None,
        }
    }

    #[test]
    fn the_shares_fit_into_the_limit() {
        for limit in [LIMIT_BYTES_MIN, 512 << 20, 4 << 30, 1 << 40, u64::MAX] {
            let budget = options(Some(limit), None).budget();
            let (store, data) = (budget.store_bytes(), budget.data_bytes().unwrap());
            assert!(store >= STORE_BYTES_MIN && store + data < limit);
            assert!((1..data).contains(&budget.load_bytes(0)));
            assert_eq!(budget.load_bytes(data), 0);
        }
    }

    #[test]
    fn options_out_of_range_are_named() {
        let named = |limit, store| options(limit, store).invalid().map(|(option, ..)| option);
        assert_eq!(named(Some(512), None), Some("--memory-limit-bytes"));
        assert_eq!(
            named(Some(1 << 30), Some(1 << 30)),
            Some("--store-memory-bytes")
        );
        assert_eq!(named(Some(1 << 30), Some(1 << 29)), None);
        let copies = MemoryOptions {
            copy_memory_bytes: Some((1 << 29) + 1),
            ..options(Some(1 << 30), None)
        };
        assert_eq!(copies.invalid().unwrap().0, "--copy-memory-bytes");
    }
}
