//! The one list of what Engram stores (ADR 0039), from which `docs/reference/state.md` is generated.
//!
//! Every operation that must not miss anything takes its list from here: `operations` has its answer for each kind,
//! and the engine's `keys` has the records of each.
//!
//! What must hold: no `match` on [`StateKind`] has a wildcard, so that a new kind does not compile until every
//! operation answers for it.

mod operations;

pub use operations::{Home, OnBackup, OnBranch, OnDrop, OnSplit, UsagePart};

macro_rules! kinds {
    ($($kind:ident: $name:literal, $description:literal;)*) => {
        /// A kind of stored state.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
                pub enum StateKind {
            $(#[doc = $description] $kind,)*
        }

        impl StateKind {
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// In the plural, as users read it.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            #[must_use]
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$kind => $description,)*
                }
            }
        }
    };
}

kinds! {
    Memory: "memories", "Content, labels, properties and keyword terms";
    Chunk: "chunks", "Memories that hold the later parts of a document";
    Name: "names", "Memories for the names that texts mention";
    SemanticMemory: "semantic memories", "Memories that consolidation makes from episodes";
    Vector: "embeddings", "The vectors of memories, and which of them the index still needs";
    StagedVector: "staged embeddings", "The new vectors during a change of model";
    Association: "associations", "Evidence and properties, with an entry for each direction";
    LocalChange: "local changes", "Changes of associations that the log has not adopted yet";
    HistoryRecord: "history", "The change log, and earlier versions of memories and associations";
    MergeRecord: "merge records", "How far each memory and association of a branch is merged";
    SyncVersion: "sync records", "Versions, tombstones, pending changes and conflicts";
    Device: "devices", "The devices of a hub, and a device's own registration";
    RequestRecord: "request ids", "The outcomes of recent writes, by which a retry applies once";
    PartitionState: "partition state", "Counts, digests, pins, and the progress of loads, splits and purges";
    IndexFile: "indexes", "The vector, keyword and attribute indexes and the graph arrays, with their files";
    LogEntry: "logs", "The Raft log, the store's write-ahead log, and snapshots in transit";
    StagedTable: "staged tables", "The files of a bulk load, until its partitions take them in";
    SpaceSettings: "space settings", "Dimension, metric, embedder, retention and the like";
    Tag: "tags", "Named points in history";
    Branch: "branches", "The name and the fork of each branch";
    Schedule: "schedules", "When and how a space is consolidated";
    Key: "keys", "API keys, as hashes";
    Quota: "quotas", "The limits of a space, by its name";
    AuditRecord: "audit log", "The calls that a node has recorded";
    Schema: "schemas", "The constraints and declared indexes of a space, or of a scope";
    Transaction: "unfinished transactions", "The locks, prepared writes and commit decisions of transactions across partitions";
}
