//! Which keys of a partition each kind of state has. Snapshots, splits, scrubs, drops and usage take their
//! ranges from here.

use std::sync::LazyLock;

use super::{KeyRange, device_sync, history, split};
use crate::state::{OnDrop, StateKind};
use crate::storage::Family;
use crate::types::PartitionId;

/// The keys of a partition that have one family and one tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    State,
    Generations,
    Deaths,
    Clients,
    Requests,
    Marks,
    Adopted,
    Installing,
    FoldConflicts,
    Purges,
    Loaded,
    Reembed,
    StagedVectors,
    HistorySettings,
    HistoryTotals,
    SplitState,
    OverlayClosed,
    StandIns,
    StoredLinks,
    Journal,
    Memories,
    Vectors,
    Edges,
    ReverseEdges,
    Overlay,
    SourceRemovals,
    EdgeProperties,
    ChangeLog,
    MemoryUndos,
    EdgeUndos,
    EdgeRemovals,
    FormerVectors,
    Merged,
    SyncSettings,
    MemoryVersions,
    EdgeVersions,
    SyncQueue,
    PendingEdgeOps,
    Watermarks,
    SyncConflicts,
    Devices,
    DeviceLink,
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
    fn of_kind(kind: StateKind) -> &'static [Self] {
        match kind {
            StateKind::Memory => &[Self::Memories],
            // They are stored as memories.
            StateKind::Chunk | StateKind::Name | StateKind::SemanticMemory | StateKind::Schema => {
                &[]
            }
            StateKind::Vector => &[
                Self::Vectors,
                Self::Generations,
                Self::Deaths,
                Self::StandIns,
                Self::StoredLinks,
            ],
            StateKind::StagedVector => &[Self::StagedVectors],
            StateKind::Association => &[
                Self::Edges,
                Self::ReverseEdges,
                Self::SourceRemovals,
                Self::EdgeProperties,
            ],
            StateKind::LocalChange => &[Self::Overlay, Self::OverlayClosed],
            StateKind::HistoryRecord => &[
                Self::ChangeLog,
                Self::MemoryUndos,
                Self::EdgeUndos,
                Self::EdgeRemovals,
                Self::FormerVectors,
            ],
            StateKind::MergeRecord => &[Self::Merged],
            StateKind::SyncVersion => &[
                Self::SyncSettings,
                Self::MemoryVersions,
                Self::EdgeVersions,
                Self::SyncQueue,
                Self::PendingEdgeOps,
                Self::Watermarks,
                Self::SyncConflicts,
            ],
            StateKind::Device => &[Self::Devices, Self::DeviceLink],
            StateKind::RequestRecord => &[Self::Clients, Self::Requests],
            StateKind::PartitionState => &[
                Self::State,
                Self::Marks,
                Self::Adopted,
                Self::FoldConflicts,
                Self::Purges,
                Self::Loaded,
                Self::Reembed,
                Self::HistorySettings,
                Self::HistoryTotals,
                Self::SplitState,
            ],
            StateKind::LogEntry => &[Self::Installing],
            StateKind::IndexFile => &[Self::Journal],
            // Files, and parts of the cluster map.
            StateKind::StagedTable
            | StateKind::SpaceSettings
            | StateKind::Tag
            | StateKind::Branch
            | StateKind::Schedule
            | StateKind::Key
            | StateKind::Quota
            | StateKind::AuditRecord => &[],
        }
    }

    /// Its family, and its tag unless it has the family to itself.
    fn place(self) -> (Family, Option<u8>) {
        let metadata = |tag| (Family::Metadata, Some(tag));
        let edges = |tag| (Family::Edges, Some(tag));
        match self {
            Self::State => metadata(super::STATE),
            Self::Generations => metadata(super::GENERATION),
            Self::Deaths => metadata(super::DEATH),
            Self::Clients => metadata(super::CLIENT),
            Self::Requests => metadata(super::REQUEST),
            Self::Marks => metadata(super::MARK),
            Self::Adopted => metadata(super::ADOPTED),
            Self::Installing => metadata(super::INSTALLING),
            Self::FoldConflicts => metadata(super::CONFLICT),
            Self::Purges => metadata(super::PURGES),
            Self::Loaded => metadata(super::LOADED),
            Self::Reembed => metadata(super::REEMBED),
            Self::StagedVectors => metadata(super::STAGED),
            Self::HistorySettings => metadata(history::SETTINGS),
            Self::HistoryTotals => metadata(history::TOTALS),
            Self::SplitState => metadata(split::STATE),
            Self::OverlayClosed => metadata(split::OVERLAY_CLOSED),
            Self::StandIns => metadata(super::STAND_INS),
            Self::StoredLinks => metadata(super::LINKS),
            Self::Journal => metadata(super::JOURNAL),
            Self::Memories => (Family::Memories, None),
            Self::Vectors => (Family::Vectors, None),
            Self::Edges => edges(super::EDGE),
            Self::ReverseEdges => edges(super::REVERSE),
            Self::Overlay => edges(super::OVERLAY),
            Self::SourceRemovals => edges(super::SOURCE_REMOVALS),
            Self::EdgeProperties => edges(super::EDGE_PROPERTIES),
            Self::ChangeLog => edges(history::LOG),
            Self::MemoryUndos => edges(history::MEMORY_UNDO),
            Self::EdgeUndos => edges(history::EDGE_UNDO),
            Self::EdgeRemovals => edges(history::REMOVAL),
            Self::FormerVectors => edges(history::VECTOR),
            Self::Merged => edges(history::MERGED),
            Self::SyncSettings => edges(device_sync::SETTINGS),
            Self::MemoryVersions => edges(device_sync::MEMORY),
            Self::EdgeVersions => edges(device_sync::EDGE),
            Self::SyncQueue => edges(device_sync::QUEUE),
            Self::PendingEdgeOps => edges(device_sync::EDGE_OP),
            Self::Watermarks => edges(device_sync::WATERMARK),
            Self::SyncConflicts => edges(device_sync::CONFLICT),
            Self::Devices => edges(device_sync::DEVICE),
            Self::DeviceLink => edges(device_sync::LINK),
        }
    }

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
