//! One record of the write-ahead log: a RocksDB write batch.
//!
//! ```text
//! first sequence u64 | operations u32 | 03 0c "SYNC" synced sequence u64 | operations...   (little-endian)
//! ```
//!
//! The sync stamp is a "log data" entry, which RocksDB ignores on replay. Release 0.1 wrote none.

use crate::storage::{Batch, Family};

const STAMP_MAGIC: &[u8; 4] = b"SYNC";
const STAMP_BYTES: usize = 12;
const LOG_DATA: u8 = 0x03;
const DELETE: u8 = 0x04;
const PUT: u8 = 0x05;
const DELETE_RANGE: u8 = 0x0e;

/// The start of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// Sequence number of the last operation before this record.
    pub previous: u64,
    pub operations: u32,
    /// The last sequence number that was synced when this record was written.
    pub synced: Option<u64>,
}

/// The log data that says how far the log was synced.
pub(crate) fn sync_stamp(synced: u64) -> [u8; STAMP_BYTES] {
    let mut stamp = [0; STAMP_BYTES];
    stamp[..4].copy_from_slice(STAMP_MAGIC);
    stamp[4..].copy_from_slice(&synced.to_le_bytes());
    stamp
}

impl RecordHeader {
    /// The header and the bytes of the operations.
    pub(crate) fn read(record: &[u8]) -> Option<(Self, &[u8])> {
        let (first, rest) = record.split_first_chunk::<8>()?;
        let (operations, rest) = rest.split_first_chunk::<4>()?;
        let stamp = rest
            .strip_prefix(&[LOG_DATA, STAMP_BYTES as u8])
            .and_then(|rest| rest.strip_prefix(STAMP_MAGIC))
            .and_then(<[u8]>::split_first_chunk::<8>);
        let header = Self {
            previous: u64::from_le_bytes(*first).checked_sub(1)?,
            operations: u32::from_le_bytes(*operations),
            synced: stamp.map(|(synced, _)| u64::from_le_bytes(*synced)),
        };
        Some((header, stamp.map_or(rest, |(_, rest)| rest)))
    }

    /// The bytes that a record with this header starts with.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = (self.previous + 1).to_le_bytes().to_vec();
        bytes.extend(self.operations.to_le_bytes());
        if let Some(synced) = self.synced {
            bytes.extend([LOG_DATA, STAMP_BYTES as u8]);
            bytes.extend(sync_stamp(synced));
        }
        bytes
    }

    /// Sequence number of the record's last operation.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.previous.saturating_add(self.operations.into())
    }
}

/// The operations of a record; `None` if Engram did not write it.
#[must_use]
pub fn decode_batch(record: &[u8]) -> Option<Batch> {
    let (_, mut rest) = RecordHeader::read(record)?;
    let mut batch = Batch::new();
    while let Some((&tag, after)) = rest.split_first() {
        rest = after;
        // RocksDB merges concurrent batches into one record, each with its stamp.
        if tag == LOG_DATA {
            slice(&mut rest)?;
            continue;
        }
        // RocksDB numbers families in the order of their creation, after its own default family.
        let family = *Family::ALL.get(varint(&mut rest)?.checked_sub(1)?)?;
        let key = slice(&mut rest)?;
        match tag {
            PUT => batch.put(family, key, slice(&mut rest)?),
            DELETE => batch.delete(family, key),
            DELETE_RANGE => batch.delete_range(family, key, slice(&mut rest)?),
            _ => return None,
        }
    }
    Some(batch)
}

fn varint(rest: &mut &[u8]) -> Option<usize> {
    let (value, after) = postcard::take_from_bytes::<u32>(rest).ok()?;
    *rest = after;
    Some(value as usize)
}

fn slice<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = varint(rest)?;
    let (bytes, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(bytes)
}
