//! The rules by which the log entries of earlier releases replay (ADR 0015). The old formats of a node's directory are
//! in `engram_cluster::migrate`, above the engine.
//!
//! What must hold: a replica that applies an old entry now reaches the digests of one that applied it back then.
//! No other module of the engine or of the control plane compares releases.

use crate::types::Release;

/// A change of what a command does. It holds for the entries of the release that made it, and of later ones.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    /// A device keeps the associations of a forgotten memory until the hub has decided about it.
    DeferredRemovals,
    /// A hub applies only the part of a device's operation on an association that it has not seen.
    PartialEdgeOps,
    /// Sync knows which memories were derived from others.
    DerivedMemories,
    /// A device purges a memory that it cannot name to the hub only locally.
    LocalPurges,
    /// Sync sends the lost properties of an association apart from its evidence.
    LostProperties,
    /// A merge that brings a memory back also brings back its associations.
    RevivedEdges,
    /// A merge takes the properties of an association whose evidence has not changed.
    EdgePropertyMerges,
    /// An association that was created anew has no base in a merge.
    FreshEdgeBases,
    /// A purge in a large vector index leaves stand-ins, and begins no generation.
    StandIns,
    /// Plain writes keep unique constraints.
    UniqueKeys,
    /// Removing an association removes its parallel ones.
    ParallelRemovals,
    /// A new keyword index has the second analyser.
    SecondAnalyser,
    /// A cluster holds more than 16,384 spaces and 65,536 partitions.
    MoreSpaces,
    /// `-0.0` and `0.0` are different values of an association's property.
    SignedZeros,
    /// A device keeps the associations that point to a forgotten memory until the hub has decided about it.
    IncomingEdges,
    /// Sync and merges combine two schemas, and do not count them as memories.
    SchemaMerges,
    /// A property `_id` is stored only after all partitions have been told.
    IdAnnouncements,
    /// Constraints hold in spaces of several partitions and in scopes, and include required properties.
    ConstraintsEverywhere,
    /// A branch writes the reverse key of an association again when it gets new evidence.
    RevivedReverseKeys,
    /// A new space gives Cypher's `id()` 53 bits.
    ShortIds,
    /// Sync and merges compare each property of an association with its common version.
    EdgeBases,
    /// Sync lets no standing rule choose between schemas without a common version.
    SchemaAncestors,
    /// A broken constraint has a rejection of its own, and is no mismatch of versions.
    ConstraintRejections,
    /// History notes a part of a transaction that was applied much later than it began.
    CommitDelays,
    /// A prepared transaction waits for the announcement of `_id`, too.
    AnnouncedPrepares,
    /// Constraints hold for restores and associations too, and each constraint of a space in every scope.
    AllConstraints,
    /// A purge also erases the properties of a memory's associations that have outlasted their evidence.
    PurgedProperties,
}

impl Rule {
    /// Whether an entry that `release` has logged follows this rule.
    #[must_use]
    pub fn holds_in(self, release: Release) -> bool {
        release >= self.since()
    }

    /// The release that made it.
    #[must_use]
    pub fn since(self) -> Release {
        match self {
            Self::DeferredRemovals
            | Self::PartialEdgeOps
            | Self::DerivedMemories
            | Self::LocalPurges
            | Self::LostProperties
            | Self::RevivedEdges
            | Self::EdgePropertyMerges
            | Self::FreshEdgeBases
            | Self::StandIns
            | Self::UniqueKeys
            | Self::ParallelRemovals
            | Self::SecondAnalyser
            | Self::MoreSpaces => Release::THIRD,
            Self::SignedZeros
            | Self::IncomingEdges
            | Self::SchemaMerges
            | Self::IdAnnouncements
            | Self::ConstraintsEverywhere
            | Self::RevivedReverseKeys
            | Self::ShortIds => Release::FOURTH,
            Self::EdgeBases
            | Self::SchemaAncestors
            | Self::ConstraintRejections
            | Self::CommitDelays
            | Self::AnnouncedPrepares
            | Self::AllConstraints
            | Self::PurgedProperties => Release::FIFTH,
        }
    }
}
