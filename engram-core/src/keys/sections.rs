//! Which keys of a partition each kind of state has. Snapshots, splits, scrubs, drops and usage take their
//! ranges from here.

use std::sync::LazyLock;

use super::{KeyRange, device_sync, history, split};
use crate::state::{OnDrop, StateKind};
use crate::storage::Family;
use crate::types::PartitionId;

/// Declares the sections of each kind of state, with their places. A kind that is missing does not compile.
macro_rules! sections {
    ($($($kind:ident)|+ { $($section:ident: $place:expr,)* })*) => {
        /// The keys of a partition that have one family and one tag.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Section {
            $($($section,)*)*
        }

        impl Section {
            fn of_kind(kind: StateKind) -> &'static [Self] {
                match kind {
                    $($(StateKind::$kind)|+ => &[$(Self::$section),*],)*
                }
            }

            /// Its family, and its tag unless it has the family to itself.
            fn place(self) -> (Family, Option<u8>) {
                match self {
                    $($(Self::$section => $place,)*)*
                }
            }
        }
    };
}

sections! {
    Memory {
        Memories: (Family::Memories, None),
    }
    // They are stored as memories.
    Chunk | Name | SemanticMemory | Schema {}
    Vector {
        Vectors: (Family::Vectors, None),
        Generations: metadata(super::GENERATION),
        Deaths: metadata(super::DEATH),
        StandIns: metadata(super::STAND_INS),
        StoredLinks: metadata(super::LINKS),
    }
    StagedVector {
        StagedVectors: metadata(super::STAGED),
    }
    Association {
        Edges: edges(super::EDGE),
        ReverseEdges: edges(super::REVERSE),
        SourceRemovals: edges(super::SOURCE_REMOVALS),
        // Only the snapshots and log entries of earlier releases have them.
        EdgeProperties: edges(super::EDGE_PROPERTIES),
    }
    LocalChange {
        Overlay: edges(super::OVERLAY),
        OverlayClosed: metadata(split::OVERLAY_CLOSED),
    }
    HistoryRecord {
        ChangeLog: edges(history::LOG),
        MemoryUndos: edges(history::MEMORY_UNDO),
        EdgeUndos: edges(history::EDGE_UNDO),
        EdgeRemovals: edges(history::REMOVAL),
        FormerVectors: edges(history::VECTOR),
    }
    MergeRecord {
        Merged: edges(history::MERGED),
    }
    SyncVersion {
        SyncSettings: edges(device_sync::SETTINGS),
        MemoryVersions: edges(device_sync::MEMORY),
        EdgeVersions: edges(device_sync::EDGE),
        SyncQueue: edges(device_sync::QUEUE),
        PendingEdgeOps: edges(device_sync::EDGE_OP),
        Watermarks: edges(device_sync::WATERMARK),
        SyncConflicts: edges(device_sync::CONFLICT),
    }
    Device {
        Devices: edges(device_sync::DEVICE),
        DeviceLink: edges(device_sync::LINK),
    }
    RequestRecord {
        Clients: metadata(super::CLIENT),
        Requests: metadata(super::REQUEST),
    }
    Transaction {
        Locks: metadata(super::LOCK),
        PreparedWrites: metadata(super::PREPARED),
        Decisions: metadata(super::DECISION),
    }
    PartitionState {
        State: metadata(super::STATE),
        Config: metadata(super::CONFIG),
        Marks: metadata(super::MARK),
        Adopted: metadata(super::ADOPTED),
        FoldConflicts: metadata(super::CONFLICT),
        Purges: metadata(super::PURGES),
        Loaded: metadata(super::LOADED),
        Reembed: metadata(super::REEMBED),
        HistorySettings: metadata(history::SETTINGS),
        HistoryTotals: metadata(history::TOTALS),
        SplitState: metadata(split::STATE),
        IdProperties: metadata(super::ID_PROPERTIES),
        Directory: metadata(super::DIRECTORY),
        DirectoryEntries: metadata(super::DIRECTORY_ENTRY),
    }
    LogEntry {
        Installing: metadata(super::INSTALLING),
    }
    IndexFile {
        Journal: metadata(super::JOURNAL),
    }
    // Files, and parts of the cluster map.
    StagedTable | SpaceSettings | Tag | Branch | Schedule | Key | Quota | AuditRecord {}
}

fn metadata(tag: u8) -> (Family, Option<u8>) {
    (Family::Metadata, Some(tag))
}

fn edges(tag: u8) -> (Family, Option<u8>) {
    (Family::Edges, Some(tag))
}

/// All sections with their kinds, in the order of a snapshot.
static ALL: LazyLock<Vec<(Section, StateKind)>> = LazyLock::new(|| {
    let of_kind =
        |kind: &'static StateKind| Section::of_kind(*kind).iter().map(move |it| (*it, *kind));
    let mut all = Vec::from_iter(StateKind::ALL.iter().flat_map(of_kind));
    all.sort_by_key(|(section, _)| (section.place().0 != Family::Metadata, section.place()));
    all
});

impl Section {
    pub fn all() -> impl Iterator<Item = (Self, StateKind)> {
        ALL.iter().copied()
    }

    /// Of a record's name, which is its key without [`split::prefix`].
    pub fn of(family: Family, name: &[u8]) -> Option<(Self, StateKind)> {
        Self::all().find(|(section, _)| {
            let (own, tag) = section.place();
            own == family && (tag.is_none() || tag.as_ref() == name.first())
        })
    }

    pub fn range(self, partition: PartitionId) -> (Family, KeyRange) {
        let (family, tag) = self.place();
        let mut prefix = split::prefix(partition, family);
        prefix.extend(tag);
        (family, KeyRange::of_prefix(prefix))
    }
}

/// The keys that a partition has of the chosen kinds. Ranges that touch are joined. Chunks, names and semantic
/// memories are in the range of [`StateKind::Memory`].
pub fn ranges_of(
    partition: PartitionId,
    is_chosen: impl Fn(StateKind) -> bool,
) -> Vec<(Family, KeyRange)> {
    let mut ranges: Vec<(Family, KeyRange)> = Vec::new();
    for (section, _) in Section::all().filter(|(_, kind)| is_chosen(*kind)) {
        let (family, range) = section.range(partition);
        match ranges.last_mut() {
            Some((of, last)) if *of == family && last.end == range.start => last.end = range.end,
            _ => ranges.push((family, range)),
        }
    }
    ranges
}

/// All that a drop deletes of a partition, as one range for each family.
#[must_use]
pub fn partition_ranges(partition: PartitionId) -> Vec<(Family, KeyRange)> {
    let deleted = Section::all().filter(|(_, kind)| kind.on_drop() == OnDrop::Deleted);
    let mut families = Vec::from_iter(deleted.map(|(section, _)| section.place().0));
    families.dedup();
    let whole = |family| (family, split::all(partition, family));
    families.into_iter().map(whole).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Home, OnBranch};

    const P: PartitionId = PartitionId(7);

    #[test]
    fn sections_do_not_overlap_and_a_drop_deletes_them_all() {
        let dropped = partition_ranges(P);
        for (section, kind) in Section::all() {
            let (family, range) = section.range(P);
            let name = &range.start[split::prefix(P, family).len()..];
            assert_eq!(Section::of(family, name), Some((section, kind)));
            let covers =
                |(of, all): &(Family, KeyRange)| *of == family && all.contains(&range.start);
            assert!(dropped.iter().any(covers), "{section:?}");
            assert_eq!(kind.on_drop(), OnDrop::Deleted);
            assert!(matches!(kind.home(), Home::Partition | Home::Replica));
        }
    }

    #[test]
    fn a_branch_reads_from_its_parent_only_the_kinds_that_it_inherits() {
        for (section, kind) in Section::all() {
            let (family, range) = section.range(P);
            if history::Table::of(P, family, &range.start).is_some() {
                assert_eq!(kind.on_branch(), OnBranch::Merged, "{section:?}");
            }
        }
    }

    #[test]
    fn a_split_has_a_route_for_every_section() {
        for (section, _) in Section::all() {
            let (family, tag) = section.place();
            let name = Vec::from_iter(tag.into_iter().chain([0; 48]));
            assert!(split::Kind::of(family, &name).is_some(), "{section:?}");
        }
    }
}
