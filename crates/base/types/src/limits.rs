//! Every bound of the engine, with its unit. Servers may configure lower ones, never higher.

/// Longest memory id, in bytes of UTF-8.
pub const MEMORY_ID_BYTES_MAX: usize = 512;
/// Longest relation name, in bytes of UTF-8.
pub const RELATION_BYTES_MAX: usize = 128;
/// Longest space name, in bytes of UTF-8.
pub const SPACE_NAME_BYTES_MAX: usize = 128;
/// Longest name of a scope, in bytes of UTF-8.
pub(crate) const SCOPE_BYTES_MAX: usize = 128;
/// Longest content of one memory, in bytes.
pub const CONTENT_BYTES_MAX: usize = 1 << 20;
/// Labels on one memory.
pub const LABELS_MAX: usize = 64;
/// Longest label, in bytes of UTF-8.
pub const LABEL_BYTES_MAX: usize = 256;
/// Properties on one memory.
pub const PROPERTIES_MAX: usize = 256;
/// All property keys and values of one memory, in bytes.
pub const PROPERTIES_BYTES_MAX: usize = 256 << 10;
/// The names, labels, keys and options of a schema's indexes and constraints beyond the first 64, in bytes.
pub const SCHEMA_BYTES_MAX: usize = 3 << 20;
/// Nodes and relationships of one space that were given another `id()`, because an older one has theirs.
pub const MOVED_IDS_MAX: usize = 1_024;
/// Levels of lists and objects in one property value.
pub const VALUE_DEPTH_MAX: usize = 16;
/// Memories in one page of a listing.
pub const LIST_LIMIT_MAX: usize = 1_000;
/// Memory for the property values in the attribute index of one partition, in bytes, beside those in
/// its checkpoint. Filters read the memories beyond it from storage.
pub const INDEXED_BYTES_MAX: usize = 1 << 30;
/// Distinct property paths in the attribute index of one partition. Filters read further ones from storage.
pub const INDEXED_PATHS_MAX: usize = 4_096;
/// Indexed values within one property of one memory. Filters read a larger property from storage.
pub const INDEXED_VALUES_MAX: usize = 256;
/// Longest indexed text and property path, in bytes. Filters read longer ones from storage.
pub const INDEXED_TEXT_BYTES_MAX: usize = 256;
/// Smallest and greatest dimension of a space's embeddings.
pub(crate) const DIMENSION_MIN: u32 = 1;
pub const DIMENSION_MAX: u32 = 4096;
/// Out-edges that one `remember` may carry.
pub const EDGES_PER_REMEMBER_MAX: usize = 1024;
/// Properties on one association.
pub const EDGE_PROPERTIES_MAX: usize = 64;
/// All property keys and values of one association, in bytes.
pub const EDGE_PROPERTIES_BYTES_MAX: usize = 16 << 10;
/// The packed vectors among the properties of one association, in bytes. They do not count towards the other limit.
pub(crate) const EDGE_VECTORS_BYTES_MAX: usize = 64 << 10;
/// Out-edges that one replacement by source may carry.
pub const EDGES_PER_REPLACE_MAX: usize = 4096;
/// Incoming edges that one log entry removes when memories are detached.
pub const EDGES_PER_DETACH_MAX: usize = 1024;
/// Operations in one log entry of one partition.
pub const OPS_PER_COMMAND_MAX: usize = 4096;
/// Encoded size of one log entry, in bytes.
pub const COMMAND_BYTES_MAX: usize = 8 << 20;
/// Hash slots of a space; a partition owns a range of them.
pub const HASH_SLOTS: u16 = 16_384;
/// Partitions of one space.
pub const PARTITIONS_MAX: u32 = 256;
/// Replicas of one partition.
pub const REPLICAS_MAX: u32 = 7;
/// Results of one recall.
pub const RECALL_LIMIT_MAX: usize = 1_000;
/// Greatest search effort (`ef`) of one recall.
pub const SEARCH_EFFORT_MAX: usize = 4_096;
/// Hops of one spread.
pub const HOPS_MAX: u32 = 16;
/// Seeds of one spread.
pub const SEEDS_MAX: usize = 1_024;
/// Memories that one spread may activate, in all partitions together, before it ends with an error.
pub const ACTIVATED_MAX: usize = 1_000_000;
/// Distinct memories to which one participant of a spread may send in one hop.
pub const SPREAD_TARGETS_MAX: usize = 4_000_000;
/// Memories that one spread in direction `in` or `both` may reach.
pub const DIRECTED_MEMORIES_MAX: usize = 250_000;
/// Associations that one spread in direction `in` or `both` may read.
pub const DIRECTED_EDGES_MAX: usize = 1_000_000;
/// Associations of one memory that a spread in direction `in` or `both` may read.
pub const DIRECTED_DEGREE_MAX: usize = 250_000;
/// Relations that one spread may list, and those it may give factors.
pub const SPREAD_RELATIONS_MAX: usize = 1_024;
/// Encoded size of the start of a spread, and of one of its frames or reports, in bytes.
pub const SPREAD_START_BYTES_MAX: usize = 4 << 20;
pub const SPREAD_FRAME_BYTES_MAX: usize = 256 << 20;
/// Applied request ids remembered per client and partition.
pub const REQUESTS_PER_CLIENT: usize = 1_024;
/// Clients remembered per partition.
pub const CLIENTS_PER_PARTITION: usize = 65_536;
/// Verification marks whose digests a partition keeps.
pub const MARKS_KEPT: usize = 64;
/// Conflicts of edges that a partition keeps for its report.
pub const CONFLICTS_KEPT: u64 = 1_024;
/// Edges that one log entry folds.
pub const EDGES_PER_FOLD_MAX: usize = 1_024;
/// Estimated size of the edge changes that a replica holds beside the log of one partition, in bytes.
pub const OVERLAY_BYTES_MAX: usize = 256 << 20;
/// Keys and values of one table of a bulk load, in bytes, before they are packed; one record more may
/// be in it.
pub const TABLE_BYTES_MAX: usize = 128 << 20;
/// Longest filter expression, in bytes, and its deepest nesting.
pub const FILTER_BYTES_MAX: usize = 4_096;
pub const FILTER_DEPTH_MAX: usize = 32;
/// Distinct terms of one memory in the keyword index. Later ones are left out, and the write says so.
pub(crate) const TERMS_PER_MEMORY_MAX: usize = 32_768;
/// Hashes of chunks that the caller of a backup may name as known.
pub const KNOWN_CHUNKS_MAX: usize = 131_072;
/// Records in one chunk of a backup.
pub const CHUNK_RECORDS_MAX: usize = 16_384;
/// Tags and branches of one space, together.
pub const PINS_PER_SPACE_MAX: usize = 1_024;
/// Branches between a branch and its root space, itself included.
pub const BRANCH_DEPTH_MAX: usize = 8;
/// Longest name of a tag or a branch, in bytes.
pub const REVISION_NAME_BYTES_MAX: usize = 64;
/// Past states that one replica keeps indexed for reads.
pub const PAST_STATES_KEPT: usize = 8;
/// Memories and associations, together, of one reachability index. A larger graph is walked.
pub const REACH_ITEMS_MAX: usize = 8_000_000;
/// Memory for the reachability indexes of one node, in bytes, beside the one that was used last.
pub const REACH_BYTES_MAX: usize = 256 << 20;
/// Devices that one space has registered, retired ones included.
pub const DEVICES_MAX: usize = 4_096;
/// Longest name of a device, in bytes of UTF-8.
pub const DEVICE_NAME_BYTES_MAX: usize = 128;
/// Memories and associations in one page of a sync.
pub const SYNC_PAGE_ITEMS_MAX: usize = 1_024;

/// [`SYNC_PAGE_ITEMS_MAX`], which the simulation shrinks.
#[must_use]
pub fn sync_page_items_max() -> usize {
    crate::planted::limit(SYNC_PAGE_ITEMS_MAX, 5).get()
}
/// A page of a sync ends with the item that brings it to this size, in bytes.
pub const SYNC_PAGE_BYTES: usize = 2 << 20;
/// Episodes that one semantic memory stands for.
pub const SEMANTIC_EPISODES_MAX: usize = 250;
/// Longest content of a memory that is consolidated, in bytes.
pub const EPISODE_BYTES_MAX: usize = 64 << 10;
/// Estimated memory for the episodes and semantic memories of one consolidation, in bytes.
pub const CONSOLIDATION_BYTES_MAX: usize = 1 << 30;
/// Firing times that one node keeps for refractory periods, in all spaces together.
pub const FIRINGS_MAX: usize = 500_000;
/// Warnings start this many milliseconds before a certificate expires: 30 days.
pub const CERTIFICATE_WARNING_MILLIS: u64 = 30 * 24 * 60 * 60 * 1_000;
/// Recent changes that a replica lists for a new constraint. With more, its check reads the partition again.
pub const CHANGES_FOLLOWED_MAX: usize = 65_536;
/// Prepared transactions in one partition. A further one conflicts, and is repeated.
pub const LOCKS_PER_PARTITION_MAX: usize = 1_024;
/// The changes of one transaction as the log stores them, in bytes.
pub const TRANSACTION_BYTES_MAX: usize = 512 << 20;
/// The record of one lock, in bytes. It has to fit into a chunk of a snapshot.
pub const LOCK_BYTES_MAX: usize = 48 << 20;
/// Commit decisions that one partition keeps for others. A further transaction with this home conflicts.
pub const DECISIONS_PER_PARTITION_MAX: usize = 65_536;
/// Records that a split reads for one page, in bytes.
pub const SPLIT_PAGE_BYTES: usize = 1 << 20;
/// Records that can change during one round of a split's copy. With more, the copy starts again.
pub const SPLIT_CHANGED_KEYS_MAX: usize = 4_000_000;

const _: () = assert!(HASH_SLOTS.is_power_of_two());
const _: () = assert!(DIMENSION_MIN <= DIMENSION_MAX);

/// Slots of the greatest window.
pub const WINDOW_SLOTS_MAX: u32 = 256;

/// Ids of one get.
pub const GET_IDS_MAX: usize = 1_024;
/// Edges of one answer about neighbours.
pub const NEIGHBORS_MAX: usize = 10_000;
/// Hits of a search.
pub const SEARCH_LIMIT_MAX: usize = 200;
/// Chunks that a search ranks in order to find enough distinct documents.
pub const SEARCH_CHUNKS_MAX: usize = 1_000;
/// Bytes of the question of a search.
pub const QUESTION_BYTES_MAX: usize = 16 << 10;
/// Memories that one walk meets.
pub const WALK_MEMORIES_MAX: usize = 100_000;
/// Edges that one walk reads.
pub const WALK_EDGES_MAX: usize = 1_000_000;
/// Greatest activation of a seed and greatest threshold, in the unit of the seeds.
pub const ACTIVATION_MAX: f64 = 1_048_576.0;
