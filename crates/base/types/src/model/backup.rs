//! The order of the records in a backup.

use serde::{Deserialize, Serialize};

use super::{EdgeKey, MemoryHash};

/// The place of a record in the order of a backup: all memories, then all edges.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BackupKey {
    Memory(MemoryHash),
    Edge(EdgeKey),
}

impl BackupKey {
    /// A number that is evenly spread over keys and is a function of the key alone, for cutting a
    /// run of records where another run with the same records would be cut, too.
    #[must_use]
    pub fn spread(&self) -> u32 {
        let tail = |hash: &MemoryHash| {
            let mut four = [0; 4];
            four.copy_from_slice(&hash.0[12..]);
            u32::from_le_bytes(four)
        };
        match self {
            Self::Memory(hash) => tail(hash),
            Self::Edge(key) => tail(&key.from) ^ tail(&key.to).rotate_left(7),
        }
    }
}
