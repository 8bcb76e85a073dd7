//! Decides how much of the write-ahead log (WAL) a store replays after a crash (ADR 0018).
//!
//! The store replays the longest prefix of valid, consecutive records. The rest is a torn tail if no sync
//! covered it, and damage otherwise. There are two kinds of evidence for a sync: the store's watermark file,
//! and the sync stamp of any valid record, including records after the gap. Both can lag, but neither runs ahead.
//!
//! This module only looks at the bytes that it is given. The RocksDB store and the simulated disk both run it.

mod frames;
mod record;

use std::io::{self, Read};

pub use self::frames::{BLOCK_BYTES, append_record};
pub(crate) use self::frames::{Item, read as read_frames};
#[cfg(feature = "rocksdb")]
pub(crate) use self::record::sync_stamp;
pub use self::record::{RecordHeader, decode_batch};
use crate::planted;

/// The state in which a WAL was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Intact,
    /// Writes that were never synced are incomplete. Dropping them loses nothing that was acknowledged.
    Torn,
    /// The log ends before the last synced write. What is left of it is valid.
    Truncated,
    /// Synced writes are unreadable.
    Damaged,
}

/// The first byte that is not replayed. Later files are not replayed either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cut {
    pub file: u64,
    pub offset: u64,
}

/// The outcome of a [`Scan`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verdict {
    pub condition: Condition,
    pub cut: Option<Cut>,
    /// The last sequence number of the replayed prefix.
    pub recovered: u64,
    /// The last sequence number that is known to have been synced.
    pub synced: u64,
}

impl Verdict {
    /// Whether replaying the prefix would lose acknowledged writes.
    #[must_use]
    pub fn loses_writes(&self) -> bool {
        matches!(self.condition, Condition::Truncated | Condition::Damaged)
    }
}

/// Where a valid record lies in relation to the first gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Prefix,
    AfterGap,
}

/// One pass over the files of a WAL, oldest first.
#[derive(Debug, Default)]
pub struct Scan {
    in_tables: u64,
    synced: u64,
    first_file: Option<u64>,
    /// The oldest file is missing or has no valid first record, so the tables cannot stand in for it.
    lost_start: bool,
    /// The last sequence number of the prefix, once it has a record.
    end: Option<u64>,
    cut: Option<Cut>,
    has_invalid_bytes: bool,
    has_stamps: bool,
    has_later_records: bool,
}

impl Scan {
    /// `in_tables` is the last sequence number in any table file, `watermark` the last one known to be synced.
    #[must_use]
    pub fn new(in_tables: u64, watermark: u64) -> Self {
        Self {
            in_tables,
            synced: watermark,
            ..Self::default()
        }
    }

    /// Names the file that the WAL must start with.
    pub(crate) fn expect_first_file(&mut self, file: u64) {
        self.first_file = Some(file);
    }

    /// Reads the next file, and passes its valid records to `visit`.
    ///
    /// # Errors
    /// When `source` fails.
    pub fn read_file(
        &mut self,
        file: u64,
        source: &mut dyn Read,
        visit: &mut dyn FnMut(Side, &[u8]),
    ) -> io::Result<()> {
        self.lost_start |= self.end.is_none() && self.cut.is_some();
        let mut offset = 0;
        read_frames(source, &mut |item| {
            let here = Cut { file, offset };
            let is_invalid = match item {
                Item::Record { bytes, end } => match RecordHeader::read(bytes) {
                    Some((header, _)) => {
                        if let Some(side) = self.record(header, here) {
                            visit(side, bytes);
                        }
                        offset = end;
                        return;
                    }
                    None => true,
                },
                Item::Invalid => true,
                Item::Truncated => false,
            };
            self.has_invalid_bytes |= is_invalid;
            self.cut.get_or_insert(here);
        })
    }

    /// Returns `None` for a stale copy of a record that the prefix already has.
    fn record(&mut self, header: RecordHeader, here: Cut) -> Option<Side> {
        if let Some(synced) = header.synced {
            self.has_stamps = true;
            if !planted!("wal-damage-taken-for-torn") {
                self.synced = self.synced.max(synced);
            }
        }
        let is_stale = self.end.is_some_and(|end| header.previous < end);
        let skips = match self.end {
            // A log without stamps does not show where tables were ingested.
            _ if header.synced.is_none() => false,
            None => {
                self.lost_start |= self.first_file.is_some_and(|first| here.file > first);
                self.lost_start || header.previous > self.in_tables
            }
            // Ingestion uses sequence numbers without a record, and is followed by an empty one.
            Some(end) if header.operations == 0 => header.previous > end.max(self.in_tables),
            Some(end) => header.previous > end,
        };
        if is_stale || (skips && !planted!("wal-replayed-across-gap")) {
            self.cut.get_or_insert(here);
        }
        if is_stale {
            None
        } else if self.cut.is_some() {
            self.has_later_records = true;
            Some(Side::AfterGap)
        } else {
            self.end = Some(header.last());
            Some(Side::Prefix)
        }
    }

    #[must_use]
    pub fn verdict(&self) -> Verdict {
        if self.lost_start {
            return Verdict {
                condition: Condition::Damaged,
                cut: self.cut,
                recovered: 0,
                synced: self.synced,
            };
        }
        let recovered = self.end.unwrap_or(self.in_tables);
        // Without stamps, any record after the gap may have been synced.
        let may_be_synced = self.has_later_records && !self.has_stamps;
        let condition = if self.synced <= recovered && !may_be_synced {
            match self.cut {
                None => Condition::Intact,
                Some(_) => Condition::Torn,
            }
        } else if self.has_invalid_bytes || self.has_later_records {
            Condition::Damaged
        } else {
            Condition::Truncated
        };
        Verdict {
            condition,
            cut: self.cut,
            recovered,
            synced: self.synced,
        }
    }
}
