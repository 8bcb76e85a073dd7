//! What each operation does with each kind of state. The text of an answer is its cell in the reference.

use super::StateKind::{self, *};

macro_rules! answers {
    ($($(#[$doc:meta])* $name:ident { $($answer:ident: $text:literal,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
                pub enum $name {
            $(#[doc = $text] $answer,)*
        }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$answer),*];

            #[must_use]
            pub fn text(self) -> &'static str {
                match self {
                    $(Self::$answer => $text,)*
                }
            }
        }
    )*};
}

answers! {
    /// Where it is stored. A snapshot carries exactly what is in the partition.
    Home {
        Partition: "Partition",
        Replica: "Each replica",
        Map: "Cluster map",
        Node: "Each node",
    }
    /// What `forget --purge` does to it.
    OnPurge {
        Erased: "Erased",
        FollowsSource: "Erased or rebuilt with its source",
        Tombstone: "Erased but for a tombstone",
        Rewritten: "Rewritten without it",
        NoContent: "Holds no content",
    }
    /// The parts of what a space uses. Their texts are part of the API.
    UsagePart {
        Memories: "memories",
        Embeddings: "embeddings",
        Associations: "associations",
        Indexes: "indexes",
        History: "history",
        Sync: "sync",
        Branches: "branches",
    }
    /// What a backup and its restore do with it.
    OnBackup {
        Restored: "Restored",
        Rebuilt: "Rebuilt",
        LeftOut: "Left out",
    }
    /// What an export writes of it.
    OnExport {
        Written: "Written",
        LeftOut: "Left out",
    }
    /// What the children of a split get.
    OnSplit {
        Divided: "Divided by memory",
        Copied: "Copied to each child",
        FirstChild: "Moved to the first child",
        Recomputed: "Recomputed for each child",
        Awaited: "Finished before the split",
        Unaffected: "Unaffected",
    }
    /// What a new branch has of it, and what a merge brings back.
    OnBranch {
        Merged: "Inherited, and merged",
        Inherited: "Inherited",
        Own: "The branch has its own",
        Shared: "Shared with the space",
        Absent: "Not inherited",
    }
    /// What passes between a device and its hub.
    OnSync {
        Sent: "Sent",
        Compared: "Compared at registration",
        Own: "Each side has its own",
    }
    /// What dropping its space does to it.
    OnDrop {
        Deleted: "Deleted",
        Kept: "Kept",
    }
}

impl OnPurge {
    /// Whether the text, vector or terms of a memory can be in it.
    #[must_use]
    pub fn holds_content(self) -> bool {
        self != Self::NoContent
    }
}

impl StateKind {
    #[must_use]
    pub fn home(self) -> Home {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | StagedVector | Association
            | HistoryRecord | MergeRecord | SyncVersion | Device | RequestRecord
            | PartitionState | Schema | Transaction => Home::Partition,
            LocalChange | IndexFile | LogEntry | StagedTable => Home::Replica,
            SpaceSettings | Tag | Branch | Schedule | Key | Quota => Home::Map,
            AuditRecord => Home::Node,
        }
    }

    #[must_use]
    pub fn on_purge(self) -> OnPurge {
        match self {
            Memory | Vector | StagedVector | Association | LocalChange | HistoryRecord
            | Transaction => OnPurge::Erased,
            Chunk | Name | SemanticMemory => OnPurge::FollowsSource,
            SyncVersion => OnPurge::Tombstone,
            IndexFile | LogEntry | StagedTable => OnPurge::Rewritten,
            MergeRecord | Device | RequestRecord | PartitionState | SpaceSettings | Tag
            | Branch | Schedule | Key | Quota | AuditRecord | Schema => OnPurge::NoContent,
        }
    }

    /// Under which part it counts towards a quota. `None` is only for what a limit of its own keeps small.
    #[must_use]
    pub fn usage_part(self) -> Option<UsagePart> {
        match self {
            Memory | Chunk | Name | SemanticMemory | Schema => Some(UsagePart::Memories),
            Vector | StagedVector => Some(UsagePart::Embeddings),
            Association => Some(UsagePart::Associations),
            IndexFile => Some(UsagePart::Indexes),
            HistoryRecord | MergeRecord | Tag => Some(UsagePart::History),
            SyncVersion | Device => Some(UsagePart::Sync),
            Branch => Some(UsagePart::Branches),
            LocalChange | RequestRecord | PartitionState | LogEntry | StagedTable
            | SpaceSettings | Schedule | Key | Quota | AuditRecord | Transaction => None,
        }
    }

    #[must_use]
    pub fn on_backup(self) -> OnBackup {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | Association | LocalChange
            | MergeRecord | SyncVersion | Device | SpaceSettings | Tag | Branch | Schedule
            | Key | Quota | Schema => OnBackup::Restored,
            PartitionState | IndexFile => OnBackup::Rebuilt,
            StagedVector | HistoryRecord | RequestRecord | LogEntry | StagedTable | AuditRecord
            | Transaction => OnBackup::LeftOut,
        }
    }

    #[must_use]
    pub fn on_export(self) -> OnExport {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | Association | LocalChange
            | SpaceSettings | Schema => OnExport::Written,
            StagedVector | HistoryRecord | MergeRecord | SyncVersion | Device | RequestRecord
            | PartitionState | IndexFile | LogEntry | StagedTable | Tag | Branch | Schedule
            | Key | Quota | AuditRecord | Transaction => OnExport::LeftOut,
        }
    }

    #[must_use]
    pub fn on_split(self) -> OnSplit {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | Association | HistoryRecord
            | MergeRecord | SyncVersion | Tag | Branch | Schema => OnSplit::Divided,
            RequestRecord => OnSplit::Copied,
            Device => OnSplit::FirstChild,
            PartitionState | IndexFile | LogEntry => OnSplit::Recomputed,
            StagedVector | LocalChange | StagedTable | Transaction => OnSplit::Awaited,
            SpaceSettings | Schedule | Key | Quota | AuditRecord => OnSplit::Unaffected,
        }
    }

    #[must_use]
    pub fn on_branch(self) -> OnBranch {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | Association | Schema => {
                OnBranch::Merged
            }
            IndexFile | SpaceSettings => OnBranch::Inherited,
            LocalChange | HistoryRecord | MergeRecord | RequestRecord | PartitionState | Tag
            | Branch | SyncVersion | Device | Transaction => OnBranch::Own,
            LogEntry | Key | Quota | AuditRecord => OnBranch::Shared,
            StagedVector | StagedTable | Schedule => OnBranch::Absent,
        }
    }

    #[must_use]
    pub fn on_sync(self) -> OnSync {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | Association | SyncVersion
            | Schema => OnSync::Sent,
            SpaceSettings => OnSync::Compared,
            StagedVector | LocalChange | HistoryRecord | MergeRecord | Device | RequestRecord
            | PartitionState | IndexFile | LogEntry | StagedTable | Tag | Branch | Schedule
            | Key | Quota | AuditRecord | Transaction => OnSync::Own,
        }
    }

    #[must_use]
    pub fn on_drop(self) -> OnDrop {
        match self {
            Memory | Chunk | Name | SemanticMemory | Vector | StagedVector | Association
            | LocalChange | HistoryRecord | MergeRecord | SyncVersion | Device | RequestRecord
            | PartitionState | IndexFile | LogEntry | StagedTable | SpaceSettings | Tag
            | Branch | Schedule | Schema | Transaction => OnDrop::Deleted,
            Key | Quota | AuditRecord => OnDrop::Kept,
        }
    }
}
