//! The stores behind [`Storage`]: `rocks` is the real one; `memory` serves tests and the simulation, and can lose
//! what was not synced.

mod draft;
mod memory;
#[cfg(feature = "rocksdb")]
mod rocks;
pub mod wal;

pub use draft::Draft;
pub(crate) use draft::overlaid;
pub use engram_types::storage::*;
pub use memory::{Damage, MemoryStorage};
#[cfg(feature = "rocksdb")]
pub use rocks::{RocksOptions, RocksStorage, Salvage, StoreLock};

/// The reason of a [`StorageError::Table`] when only the disk's reserve is left.
pub const NO_ROOM: &str = "the disk is too full for it";

#[cfg(test)]
mod tests;
