//! What a store says about the disk under it: how much room is left, and whether deleted records are gone.

use super::{Family, prefix_end};

/// The keys `start <= key < end` of one family.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredRange {
    pub family: Family,
    pub start: Vec<u8>,
    pub end: Vec<u8>,
}

impl StoredRange {
    pub fn new(family: Family, start: impl Into<Vec<u8>>, end: impl Into<Vec<u8>>) -> Self {
        Self {
            family,
            start: start.into(),
            end: end.into(),
        }
    }

    #[must_use]
    pub fn whole(family: Family) -> Self {
        Self::new(family, Vec::new(), prefix_end(&[]))
    }
}

/// A point in the order of a store's writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WritePosition(pub u64);

/// The outcome of [`Storage::reclaim`](super::Storage::reclaim).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reclaimed {
    Done,
    /// An open view or scan may still need the old records. Repeat the call with the same position.
    Pinned,
    /// The disk has no room to rewrite the files.
    NoRoom,
    /// This store cannot remove records from its files on demand.
    Unsupported,
}

/// How near a disk is to being full. Later variants are worse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fullness {
    #[default]
    Roomy,
    /// Only the reserve is left. New data is refused; writes that are under way still fit.
    Full,
    /// Most of the reserve is used too. The rest is for removals.
    Exhausted,
}

/// The room on a store's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskRoom {
    pub fullness: Fullness,
    /// Free bytes beyond the reserve; 0 unless the disk is [`Fullness::Roomy`].
    pub spare_bytes: u64,
    /// Free bytes with all of the reserve.
    pub available_bytes: u64,
    /// A write failed for lack of space, and there is now enough to open the store again.
    pub wants_reopening: bool,
}
