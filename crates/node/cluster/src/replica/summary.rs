//! What a node knows of a partition that is closed (ADR 0043): enough for surveys, comparisons and snapshots, and when to
//! open it again. It is stored in the program's record `closed/GROUP/PARTITION` until the partition opens.

use engram_core::keys::{self, KeyRange};
use engram_core::storage::{Batch, Family, Order, Reader, StorageError};
use engram_core::types::{EdgeContext, GroupId, PartitionId};
use serde::{Deserialize, Serialize};

const PREFIX: &str = "closed/";

/// When a closed partition has work to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wake {
    /// Milliseconds since the Unix epoch.
    pub at_millis: Option<u64>,
    /// When its first memory expires.
    pub expiry_millis: Option<u64>,
    /// Stands for the settings of its space under which that was planned.
    pub settings: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summary {
    pub wake: Wake,
    pub(crate) context: EdgeContext,
    pub(crate) parent: Option<PartitionId>,
    /// Its vectors are so few that another replica can link them anew.
    pub(crate) is_small: bool,
    pub(crate) bytes: u64,
    pub index_bytes: u64,
    /// The tail, the waiting jobs and the generations of its vector index.
    pub index_counts: [u64; 3],
    /// Its answers to a survey and to a comparison, as protobuf.
    pub(crate) status: Box<[u8]>,
    pub(crate) digests: Option<Box<[u8]>>,
}

impl Summary {
    pub(super) fn key(group: GroupId, id: PartitionId) -> Vec<u8> {
        keys::program(&format!("{PREFIX}{:016x}/{:016x}", group.0, id.0))
    }

    fn keys_of(group: GroupId) -> KeyRange {
        keys::programs(&format!("{PREFIX}{:016x}/", group.0))
    }

    pub(super) fn delete_all(group: GroupId, batch: &mut Batch) {
        let range = Self::keys_of(group);
        batch.delete_range(Family::Metadata, range.start, range.end);
    }

    #[cfg(feature = "rocksdb")]
    pub(crate) fn all_keys() -> KeyRange {
        keys::programs(PREFIX)
    }

    /// The stored summaries of a group. A partition whose summary does not decode is left out, and so is opened.
    pub(super) fn read_all(
        reader: &dyn Reader,
        group: GroupId,
    ) -> Result<Vec<(PartitionId, Self)>, StorageError> {
        let (range, mut found) = (Self::keys_of(group), Vec::new());
        for record in reader.scan(Family::Metadata, &range.start, &range.end, Order::Ascending) {
            let (key, value) = record?;
            let digits = str::from_utf8(&key[range.start.len()..]).unwrap_or_default();
            let id = u64::from_str_radix(digits, 16).ok().map(PartitionId);
            found.extend(id.zip(keys::decode(&value).ok()));
        }
        Ok(found)
    }
}
