//! What a partition's records use, for quotas (ADR 0032).
//!
//! The records are counted once, when the usage is first asked for, and from then on each batch adds what it
//! changes. The figure is in memory only, so no digest and no stored format knows it, and a partition that nobody
//! asks pays nothing.
//!
//! What must hold: the kept figure equals a count of the records, on every replica. So every counted record is
//! written by an applied command.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::keys::history::Table;
use crate::keys::{self, KeyRange, Section};
use crate::partition::records::{MemoryRecord, read};
use crate::partition::{Applier, Partition};
use crate::state::{StateKind, UsagePart};
use crate::storage::{Batch, BatchOp, Family, Reader, StorageError};
use crate::types::PartitionId;

/// What the indexes count for a memory, and for each of its labels and properties. The sizes of indexes are
/// estimates, because the real ones differ from replica to replica.
const ATTRIBUTE_BYTES: usize = 32;
/// For each distinct term of a text.
const POSTING_BYTES: usize = 8;
/// For each of the links that a vector has on the lowest level.
const LINK_BYTES: usize = 4;
/// For an association in the graph arrays.
const ARRAY_BYTES: usize = 16;

/// Bytes of one replica by part, before compression.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage([u64; UsagePart::ALL.len()]);

impl Usage {
    #[must_use]
    pub fn of(&self, part: UsagePart) -> u64 {
        self.0[part as usize]
    }

    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The operations wrap, so a difference is a `Usage` too.
    fn combine(&mut self, other: Self, operation: fn(u64, u64) -> u64) {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            *own = operation(*own, other);
        }
    }
}

#[derive(Clone, Copy, Default)]
enum Figure {
    #[default]
    Unknown,
    /// What batches have changed since the view that is being counted.
    Counting(Usage),
    Known(Usage),
}

#[derive(Default)]
pub(in crate::partition) struct UsageCounter {
    /// Held for the length of a count.
    counting: Mutex<()>,
    figure: Mutex<Figure>,
}

/// Gives the records of one partition their sizes.
struct Scale {
    partition: PartitionId,
    is_branch: bool,
    embedding_bytes: usize,
    link_bytes: usize,
}

/// Whether a kind counts by its own records. A vector counts with its memory, because each replica deletes dead
/// ones at its own time. So do the indexes.
fn is_weighed(kind: StateKind) -> bool {
    kind.usage_part().is_some() && !matches!(kind, StateKind::Vector | StateKind::IndexFile)
}

impl Scale {
    fn ranges(&self) -> Vec<(Family, KeyRange)> {
        keys::ranges_of(self.partition, is_weighed)
    }

    /// `None` for a record that does not count, or is not the partition's.
    fn section_of(&self, family: Family, key: &[u8]) -> Option<(Section, StateKind)> {
        let name = key.strip_prefix(keys::split::prefix(self.partition, family).as_slice())?;
        Section::of(family, name).filter(|(_, kind)| is_weighed(*kind))
    }

    fn weigh(&self, family: Family, key: &[u8], value: &[u8]) -> Result<Usage, StorageError> {
        let mut usage = Usage::default();
        let Some((section, kind)) = self.section_of(family, key) else {
            return Ok(usage);
        };
        let mut add = |kind: StateKind, bytes: usize| {
            let kind = if self.is_branch {
                StateKind::Branch
            } else {
                kind
            };
            if let Some(part) = kind.usage_part() {
                usage.0[part as usize] += bytes as u64;
            }
        };
        add(kind, key.len() + value.len());
        // An empty value is a branch's tombstone.
        if section == Section::Edges && !value.is_empty() {
            add(StateKind::IndexFile, ARRAY_BYTES);
        } else if section == Section::Memories && !value.is_empty() {
            let record = MemoryRecord::decode(value)?;
            let memory = &record.memory;
            let attributes = memory.labels.len() + memory.properties.len() + memory.values.len();
            let terms = record.text.map_or(0, |text| text.terms.iter().count());
            add(StateKind::IndexFile, (1 + attributes) * ATTRIBUTE_BYTES);
            add(StateKind::IndexFile, terms * POSTING_BYTES);
            if record.vector.is_some() {
                add(StateKind::Vector, self.embedding_bytes);
                add(StateKind::IndexFile, self.link_bytes);
            }
        }
        Ok(usage)
    }

    fn count(&self, store: &dyn Reader) -> Result<Usage, StorageError> {
        let mut usage = Usage::default();
        for (family, range) in self.ranges() {
            read::visit(store, family, &[range], |_, key, value| {
                usage.combine(self.weigh(family, key, value)?, u64::wrapping_add);
                Ok::<_, StorageError>(())
            })?;
        }
        Ok(usage)
    }

    /// What a batch that `store` does not have yet will change. `None` if it deletes records without naming them.
    fn change(&self, store: &dyn Reader, batch: &Batch) -> Result<Option<Usage>, StorageError> {
        let (mut change, mut seen) = (Usage::default(), BTreeSet::new());
        // The last write of a key wins.
        for op in batch.ops().iter().rev() {
            let (family, key, after) = match op {
                BatchOp::Put { family, key, value } => (*family, key, Some(value.as_slice())),
                BatchOp::Delete { family, key } => {
                    let leaves_tombstone =
                        self.is_branch && Table::of(self.partition, *family, key).is_some();
                    (*family, key, leaves_tombstone.then_some([].as_slice()))
                }
                BatchOp::DeleteRange { family, start, end } => {
                    let overlaps = |(of, range): &(Family, KeyRange)| {
                        of == family && *start < range.end && range.start < *end
                    };
                    if self.ranges().iter().any(overlaps) {
                        return Ok(None);
                    }
                    continue;
                }
            };
            if self.section_of(family, key).is_none() || !seen.insert((family, key)) {
                continue;
            }
            if let Some(before) = store.get(family, key)? {
                change.combine(self.weigh(family, key, &before)?, u64::wrapping_sub);
            }
            if let Some(after) = after {
                change.combine(self.weigh(family, key, after)?, u64::wrapping_add);
            }
        }
        Ok(Some(change))
    }
}

impl Partition {
    /// The usage, if it can be told without reading the records.
    #[must_use]
    pub(crate) fn known_usage(&self) -> Option<Usage> {
        match *self.usage.figure.lock() {
            Figure::Known(usage) => Some(usage),
            Figure::Unknown | Figure::Counting(_) => None,
        }
    }

    /// What the partition uses. All that a branch has written counts as [`UsagePart::Branches`], and what it
    /// inherits does not count. The first call reads all records, while commands go on.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn usage(&self) -> Result<Usage, StorageError> {
        self.observed_usage(&|| {})
    }

    /// As [`Self::usage`]. Calls `on_scan` if this caller reads the records, but not if it waits for one that does.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn observed_usage(&self, on_scan: &dyn Fn()) -> Result<Usage, StorageError> {
        let _counting = self.usage.counting.lock();
        if let Some(usage) = self.known_usage() {
            return Ok(usage);
        }
        on_scan();
        let (scale, store) = {
            // No batch is between being noted and being written.
            let applier = self.applier.lock();
            *self.usage.figure.lock() = Figure::Counting(Usage::default());
            (self.scale(&applier), self.store.view())
        };
        let counted = scale.count(&*store);
        let mut figure = self.usage.figure.lock();
        let since = std::mem::take(&mut *figure);
        let mut usage = counted?;
        if let Figure::Counting(change) = since {
            usage.combine(change, u64::wrapping_add);
            *figure = Figure::Known(usage);
        }
        Ok(usage)
    }

    /// To be called with each batch of commands, before it is written. Where the change cannot be told, the next
    /// caller counts again, and meets any error of the store itself.
    pub(in crate::partition) fn note_usage(&self, applier: &Applier, batch: &Batch, is_load: bool) {
        if matches!(*self.usage.figure.lock(), Figure::Unknown) {
            return;
        }
        let change = self.scale(applier).change(&*self.store, batch);
        let change = change.ok().flatten().filter(|_| !is_load);
        let mut figure = self.usage.figure.lock();
        match (&mut *figure, change) {
            (Figure::Counting(usage) | Figure::Known(usage), Some(change)) => {
                usage.combine(change, u64::wrapping_add);
            }
            (figure, _) => *figure = Figure::Unknown,
        }
    }

    fn scale(&self, applier: &Applier) -> Scale {
        let config = &self.published.read().state.config;
        Scale {
            partition: self.id,
            is_branch: applier.history.settings.fork.is_some(),
            embedding_bytes: config.dimension as usize * size_of::<f32>(),
            link_bytes: 2 * config.index.m as usize * LINK_BYTES,
        }
    }

    /// Counts the records, and asserts that the kept figure is the same.
    #[cfg(test)]
    pub(in crate::partition) fn assert_usage_is_kept(&self) {
        let scale = self.scale(&self.applier.lock());
        let counted = scale.count(&*self.store.view()).expect("counts");
        assert_eq!(self.usage().expect("counts"), counted);
    }
}
