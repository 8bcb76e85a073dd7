//! The keys of a partition's records (ADR 0001), and the version byte before every value. No other
//! module knows a key's bytes.
//!
//! ```text
//! family    key                                   value
//! metadata  00 name                              the program's own records
//! metadata  02 p 00                               partition state, without its configuration
//! metadata  02 p 01 generation(8)                 index generation
//! metadata  02 p 02 v                             death of a vector
//! metadata  02 p 03 client(16)                    client of the request table
//! metadata  02 p 04 client(16) counter(8)         outcomes of an applied request
//! metadata  02 p 05 mark(8)                       digests at a verification mark
//! metadata  02 p 06                               overlay dots that the log has adopted
//! metadata  02 p 07                               a snapshot is being installed
//! metadata  02 p 08 number(8)                     conflict that folding left undecided
//! metadata  02 p 09                               purges that the log has asked for
//! metadata  02 p 0a                               the load that the partition began with
//! metadata  02 p 0b                               change of model (since 0.2)
//! metadata  02 p 0c h                             staged vector of a change of model (since 0.2)
//! metadata  02 p 0d                               settings of history (since 0.2)
//! metadata  02 p 0e                               totals of history (since 0.2)
//! metadata  02 p 0f                               stage of a split (since 0.2)
//! metadata  02 p 10                               this replica's overlay is closed (since 0.2)
//! metadata  02 p 11                               the command from which the index has stand-ins (since 0.3)
//! metadata  02 p 12                               which links are stored (since 0.3)
//! metadata  02 p 12 sequence(8) part(8)           a part of the stored links (since 0.3)
//! metadata  02 p 13 sequence(8)                   what commands changed since the checkpoint (since 0.3)
//! metadata  02 p 14 client(16) counter(8)         lock of a prepared transaction (since 0.4)
//! metadata  02 p 15 client(16) counter(8)         its writes (since 0.4)
//! metadata  either of these, piece(4)             the same for a further piece (since 0.5)
//! metadata  02 p 16 client(16) counter(8)         decision to commit a transaction (since 0.4)
//! metadata  02 p 17                               announcement of properties named `_id` (since 0.4)
//! metadata  02 p 1a                               configuration and slots (since 0.5)
//! memories  p h                                   memory record
//! vectors   p v                                   embedding
//! edges     p 00 h(from) h(to) relation           edge state and properties
//! edges     p 01 h(to) h(from) relation           reverse index, empty
//! edges     p 02 actor(16) n(8)                   overlay delta
//! edges     p 03 h(from)                          removals of all out-edges that still wait
//! edges     p 04 h(from) h(to) relation           properties of an edge (0.2 to 0.4)
//! edges     p 05 to p 0a                          history (since 0.2): see `history.rs`
//! edges     p 0b to p 13                          device sync (since 0.2): see `device_sync.rs`
//! ```
//!
//! `p` is the partition id, `h` a memory's hash, `v` a vector id; integers are big-endian, so that
//! the order of bytes is the order of numbers. Tags and widths are frozen. Each tag is a `Section`
//! of one kind of state.

pub(crate) mod device_sync;
pub(crate) mod history;
mod sections;
pub(crate) mod split;

use crate::storage::prefix_end;
use crate::transaction::TransactionId;
use crate::types::{
    ActorId, ClientId, EdgeKey, MarkId, MemoryHash, OverlayDot, PartitionId, Relation,
};

pub(crate) use self::sections::Section;
pub use self::sections::{partition_ranges, ranges_of};
pub use engram_types::record::{
    BadRecord, Undecodable, decode, decode_as, encode, encode_as, encoded_bytes,
};

/// First byte of every key of the program itself in the metadata family; 01 is a group's.
const PROGRAM: u8 = 0x00;
/// First byte of every partition key in the metadata family.
const PARTITION: u8 = 0x02;

const STATE: u8 = 0x00;
const GENERATION: u8 = 0x01;
const DEATH: u8 = 0x02;
const CLIENT: u8 = 0x03;
const REQUEST: u8 = 0x04;
const MARK: u8 = 0x05;
const ADOPTED: u8 = 0x06;
const INSTALLING: u8 = 0x07;
const CONFLICT: u8 = 0x08;
const PURGES: u8 = 0x09;
const LOADED: u8 = 0x0a;
const REEMBED: u8 = 0x0b;
const STAGED: u8 = 0x0c;
const STAND_INS: u8 = 0x11;
const LINKS: u8 = 0x12;
const JOURNAL: u8 = 0x13;
const LOCK: u8 = 0x14;
const PREPARED: u8 = 0x15;
const DECISION: u8 = 0x16;
const ID_PROPERTIES: u8 = 0x17;
const DIRECTORY: u8 = 0x18;
const DIRECTORY_ENTRY: u8 = 0x19;
const CONFIG: u8 = 0x1a;

const EDGE: u8 = 0x00;
const REVERSE: u8 = 0x01;
const OVERLAY: u8 = 0x02;
const SOURCE_REMOVALS: u8 = 0x03;
const EDGE_PROPERTIES: u8 = 0x04;

/// A half-open range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub start: Vec<u8>,
    pub end: Vec<u8>,
}

impl KeyRange {
    #[must_use]
    pub(crate) fn of_prefix(prefix: Vec<u8>) -> Self {
        Self {
            end: prefix_end(&prefix),
            start: prefix,
        }
    }

    /// The part of the range behind `key`.
    #[must_use]
    pub fn after(self, key: &[u8]) -> Self {
        let mut start = key.to_vec();
        start.push(0);
        Self {
            start: start.max(self.start),
            end: self.end,
        }
    }

    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.start.as_slice() <= key && key < self.end.as_slice()
    }
}

fn join(parts: &[&[u8]]) -> Vec<u8> {
    parts.concat()
}

/// In one allocation: every write makes several keys.
fn join_both(head: &[&[u8]], rest: &[&[u8]]) -> Vec<u8> {
    let parts = head.iter().chain(rest);
    let mut key = Vec::with_capacity(parts.clone().map(|part| part.len()).sum());
    parts.for_each(|part| key.extend_from_slice(part));
    key
}

fn metadata(partition: PartitionId, tag: u8, rest: &[&[u8]]) -> Vec<u8> {
    join_both(&[&[PARTITION], &partition.0.to_be_bytes(), &[tag]], rest)
}

fn edges(partition: PartitionId, tag: u8, rest: &[&[u8]]) -> Vec<u8> {
    join_both(&[&partition.0.to_be_bytes(), &[tag]], rest)
}

/// A record of the program itself.
#[must_use]
pub fn program(name: &str) -> Vec<u8> {
    join(&[&[PROGRAM], name.as_bytes()])
}

/// The program's records whose names begin with `prefix`.
#[must_use]
pub fn programs(prefix: &str) -> KeyRange {
    KeyRange::of_prefix(program(prefix))
}

/// The partition's state record.
#[must_use]
pub fn state(partition: PartitionId) -> Vec<u8> {
    metadata(partition, STATE, &[])
}

/// The configuration of the partition's space, and its slots.
#[must_use]
pub fn config(partition: PartitionId) -> Vec<u8> {
    metadata(partition, CONFIG, &[])
}

pub(crate) fn id_properties(partition: PartitionId) -> Vec<u8> {
    metadata(partition, ID_PROPERTIES, &[])
}

pub(crate) fn directory(partition: PartitionId) -> Vec<u8> {
    metadata(partition, DIRECTORY, &[])
}

pub(crate) fn directory_entry(partition: PartitionId, digest: u128) -> Vec<u8> {
    metadata(partition, DIRECTORY_ENTRY, &[&digest.to_be_bytes()])
}

/// All metadata of all partitions of a store.
#[must_use]
pub(crate) fn all_partitions() -> KeyRange {
    KeyRange::of_prefix(vec![PARTITION])
}

/// The partition that a metadata key belongs to, if it belongs to one.
#[must_use]
pub fn parse_partition(key: &[u8]) -> Option<PartitionId> {
    let (id, _) = key.strip_prefix(&[PARTITION])?.split_first_chunk::<8>()?;
    Some(PartitionId(u64::from_be_bytes(*id)))
}

/// All metadata of one partition.
#[must_use]
pub fn partition_metadata(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(join(&[&[PARTITION], &partition.0.to_be_bytes()]))
}

#[must_use]
pub fn generation(partition: PartitionId, number: u64) -> Vec<u8> {
    metadata(partition, GENERATION, &[&number.to_be_bytes()])
}

#[must_use]
pub fn generations(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, GENERATION, &[]))
}

pub(crate) fn stand_ins(partition: PartitionId) -> Vec<u8> {
    metadata(partition, STAND_INS, &[])
}

/// The head of the stored links, which is the first key, and their parts.
pub(crate) fn stored_links(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, LINKS, &[]))
}

/// The entry of the journal for the run of commands that ends at `sequence`.
pub(crate) fn journal_entry(partition: PartitionId, sequence: u64) -> Vec<u8> {
    metadata(partition, JOURNAL, &[&sequence.to_be_bytes()])
}

pub(crate) fn journal(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, JOURNAL, &[]))
}

pub(crate) fn links_part(partition: PartitionId, upto: u64, part: u64) -> Vec<u8> {
    metadata(
        partition,
        LINKS,
        &[&upto.to_be_bytes(), &part.to_be_bytes()],
    )
}

/// The purges that the log has asked for.
#[must_use]
pub fn purges(partition: PartitionId) -> Vec<u8> {
    metadata(partition, PURGES, &[])
}

/// The load that the partition began with.
#[must_use]
pub fn loaded(partition: PartitionId) -> Vec<u8> {
    metadata(partition, LOADED, &[])
}

/// How far the partition is in a change of model.
#[must_use]
pub fn reembed(partition: PartitionId) -> Vec<u8> {
    metadata(partition, REEMBED, &[])
}

/// The vector that a memory gets when the partition switches to another model.
#[must_use]
pub fn staged(partition: PartitionId, hash: MemoryHash) -> Vec<u8> {
    metadata(partition, STAGED, &[&hash.0])
}

/// Present while memories lack the vectors that a switch has given them. It is among [`all_staged`].
pub(crate) fn unfinished_switch(partition: PartitionId) -> Vec<u8> {
    metadata(partition, STAGED, &[])
}

#[must_use]
pub fn all_staged(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, STAGED, &[]))
}

fn of_piece(partition: PartitionId, tag: u8, id: TransactionId, piece: u32) -> Vec<u8> {
    let number = piece.to_be_bytes();
    let number = if piece == 0 { &[][..] } else { &number };
    metadata(
        partition,
        tag,
        &[&id.client.0, &id.counter.to_be_bytes(), number],
    )
}

pub(crate) fn lock(partition: PartitionId, id: TransactionId, piece: u32) -> Vec<u8> {
    of_piece(partition, LOCK, id, piece)
}

pub(crate) fn prepared(partition: PartitionId, id: TransactionId, piece: u32) -> Vec<u8> {
    of_piece(partition, PREPARED, id, piece)
}

pub(crate) fn decision(partition: PartitionId, id: TransactionId) -> Vec<u8> {
    metadata(
        partition,
        DECISION,
        &[&id.client.0, &id.counter.to_be_bytes()],
    )
}

#[must_use]
pub fn death(partition: PartitionId, vector: u64) -> Vec<u8> {
    metadata(partition, DEATH, &[&vector.to_be_bytes()])
}

#[must_use]
pub fn deaths(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, DEATH, &[]))
}

#[must_use]
pub fn client(partition: PartitionId, client: ClientId) -> Vec<u8> {
    metadata(partition, CLIENT, &[&client.0])
}

#[must_use]
pub fn clients(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, CLIENT, &[]))
}

#[must_use]
pub fn request(partition: PartitionId, client: ClientId, counter: u64) -> Vec<u8> {
    metadata(partition, REQUEST, &[&client.0, &counter.to_be_bytes()])
}

#[must_use]
pub fn requests(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, REQUEST, &[]))
}

#[must_use]
pub(crate) fn requests_of(partition: PartitionId, client: ClientId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, REQUEST, &[&client.0]))
}

#[must_use]
pub fn mark(partition: PartitionId, mark: MarkId) -> Vec<u8> {
    metadata(partition, MARK, &[&mark.0.to_be_bytes()])
}

#[must_use]
pub fn marks(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, MARK, &[]))
}

/// The overlay dots that the log has adopted.
#[must_use]
pub fn adopted(partition: PartitionId) -> Vec<u8> {
    metadata(partition, ADOPTED, &[])
}

/// Present while a snapshot is being installed.
#[must_use]
pub fn installing(partition: PartitionId) -> Vec<u8> {
    metadata(partition, INSTALLING, &[])
}

/// Conflicts are numbered from 1 in the order of the log.
#[must_use]
pub fn conflict(partition: PartitionId, number: u64) -> Vec<u8> {
    metadata(partition, CONFLICT, &[&number.to_be_bytes()])
}

#[must_use]
pub fn conflicts(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(metadata(partition, CONFLICT, &[]))
}

#[must_use]
pub fn memory(partition: PartitionId, hash: MemoryHash) -> Vec<u8> {
    join(&[&partition.0.to_be_bytes(), &hash.0])
}

/// All memories, or all vectors, or all edge records of a partition: one range in each family.
#[must_use]
pub fn partition_records(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(partition.0.to_be_bytes().to_vec())
}

pub(crate) fn memories_after(partition: PartitionId, after: Option<MemoryHash>) -> KeyRange {
    let all = partition_records(partition);
    match after {
        Some(hash) => all.after(&memory(partition, hash)),
        None => all,
    }
}

#[must_use]
pub fn vector(partition: PartitionId, vector: u64) -> Vec<u8> {
    join(&[&partition.0.to_be_bytes(), &vector.to_be_bytes()])
}

#[must_use]
pub fn edge(partition: PartitionId, key: &EdgeKey) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_edge(
        &mut bytes,
        partition,
        (key.from, key.to),
        key.relation.as_str(),
    );
    bytes
}

/// As [`edge`], of its parts, in the place of what `key` holds.
pub fn put_edge(
    key: &mut Vec<u8>,
    partition: PartitionId,
    (from, to): (MemoryHash, MemoryHash),
    relation: &str,
) {
    put_pair(key, partition, EDGE, [from, to], relation);
}

fn put_pair(
    key: &mut Vec<u8>,
    partition: PartitionId,
    tag: u8,
    pair: [MemoryHash; 2],
    relation: &str,
) {
    key.clear();
    key.reserve(size_of::<PartitionId>() + 1 + size_of_val(&pair) + relation.len());
    key.extend_from_slice(&partition.0.to_be_bytes());
    key.push(tag);
    pair.iter().for_each(|hash| key.extend_from_slice(&hash.0));
    key.extend_from_slice(relation.as_bytes());
}

#[must_use]
pub fn all_edges(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(edges(partition, EDGE, &[]))
}

/// As [`all_edges`], but a branch's reader shows only what the branch has stored, with its tombstones: the range
/// begins before the table.
pub(crate) fn own_edges(partition: PartitionId) -> KeyRange {
    KeyRange {
        start: partition_records(partition).start,
        end: all_edges(partition).end,
    }
}

pub(crate) fn edges_after(partition: PartitionId, after: Option<&EdgeKey>) -> KeyRange {
    let all = all_edges(partition);
    match after {
        Some(key) => all.after(&edge(partition, key)),
        None => all,
    }
}

#[must_use]
pub fn out_edges(partition: PartitionId, from: MemoryHash) -> KeyRange {
    KeyRange::of_prefix(edges(partition, EDGE, &[&from.0]))
}

#[must_use]
pub(crate) fn reverse_edge(partition: PartitionId, key: &EdgeKey) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_reverse_edge(
        &mut bytes,
        partition,
        (key.from, key.to),
        key.relation.as_str(),
    );
    bytes
}

/// As [`reverse_edge`], of its parts, in the place of what `key` holds.
pub(crate) fn put_reverse_edge(
    key: &mut Vec<u8>,
    partition: PartitionId,
    (from, to): (MemoryHash, MemoryHash),
    relation: &str,
) {
    put_pair(key, partition, REVERSE, [to, from], relation);
}

#[must_use]
pub fn in_edges(partition: PartitionId, to: MemoryHash) -> KeyRange {
    KeyRange::of_prefix(edges(partition, REVERSE, &[&to.0]))
}

#[must_use]
pub(crate) fn all_reverse_edges(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(edges(partition, REVERSE, &[]))
}

#[must_use]
pub fn overlay(partition: PartitionId, dot: OverlayDot) -> Vec<u8> {
    edges(partition, OVERLAY, &[&dot.actor.0, &dot.n.to_be_bytes()])
}

#[must_use]
pub fn overlays(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(edges(partition, OVERLAY, &[]))
}

/// Removals of all out-edges of a memory that name overlay dots which the log has not yet.
#[must_use]
pub fn source_removals(partition: PartitionId, from: MemoryHash) -> Vec<u8> {
    edges(partition, SOURCE_REMOVALS, &[&from.0])
}

#[must_use]
#[cfg(test)]
pub(crate) fn all_source_removals(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(edges(partition, SOURCE_REMOVALS, &[]))
}

/// The name under which the properties of an edge enter the digest. Releases before 0.5 stored them there.
#[must_use]
pub fn edge_properties(partition: PartitionId, key: &EdgeKey) -> Vec<u8> {
    let relation = key.relation.as_str().as_bytes();
    edges(
        partition,
        EDGE_PROPERTIES,
        &[&key.from.0, &key.to.0, relation],
    )
}

/// As [`edge_properties`], of an edge's name, in the place of what `key` holds.
pub(crate) fn put_edge_properties(key: &mut Vec<u8>, partition: PartitionId, name: &[u8]) {
    key.clear();
    key.extend_from_slice(&partition.0.to_be_bytes());
    key.push(EDGE_PROPERTIES);
    key.extend_from_slice(name);
}

#[must_use]
pub(crate) fn all_edge_properties(partition: PartitionId) -> KeyRange {
    KeyRange::of_prefix(edges(partition, EDGE_PROPERTIES, &[]))
}

/// The last eight bytes of a key as a number: a vector id, a generation, a mark, a counter, a conflict.
#[must_use]
pub(crate) fn parse_number(key: &[u8]) -> Option<u64> {
    key.last_chunk::<8>()
        .map(|bytes| u64::from_be_bytes(*bytes))
}

/// The memory hash that ends a memory's key, or that of waiting removals.
#[must_use]
pub(crate) fn parse_hash(key: &[u8]) -> Option<MemoryHash> {
    key.last_chunk::<16>().map(|bytes| MemoryHash(*bytes))
}

#[must_use]
pub(crate) fn parse_client(key: &[u8]) -> Option<ClientId> {
    key.last_chunk::<16>().map(|bytes| ClientId(*bytes))
}

/// The client of a request's key.
#[must_use]
pub(crate) fn parse_request(key: &[u8]) -> Option<ClientId> {
    let (rest, _counter) = key.split_last_chunk::<8>()?;
    rest.last_chunk::<16>().map(|bytes| ClientId(*bytes))
}

#[must_use]
pub(crate) fn parse_overlay(key: &[u8]) -> Option<OverlayDot> {
    let (rest, n) = key.split_last_chunk::<8>()?;
    let actor = ActorId(*rest.last_chunk::<16>()?);
    Some(OverlayDot {
        actor,
        n: u64::from_be_bytes(*n),
    })
}

fn parse_pair(key: &[u8], tag: u8) -> Option<(MemoryHash, MemoryHash, Relation)> {
    let (first, second, relation) = split_pair(key, tag)?;
    Some((first, second, parse_relation(relation)?))
}

pub(crate) fn parse_relation(name: &[u8]) -> Option<Relation> {
    Relation::new(std::str::from_utf8(name).ok()?)
}

/// Source, target and the unchecked name of the relation.
pub(crate) fn split_edge(key: &[u8]) -> Option<(MemoryHash, MemoryHash, &[u8])> {
    split_pair(key, EDGE)
}

pub(crate) fn reverse_edge_target(key: &[u8]) -> Option<MemoryHash> {
    split_pair(key, REVERSE).map(|(to, ..)| to)
}

fn split_pair(key: &[u8], tag: u8) -> Option<(MemoryHash, MemoryHash, &[u8])> {
    let (_, rest) = key.split_first_chunk::<8>()?;
    let rest = rest.strip_prefix(&[tag])?;
    let (first, rest) = rest.split_first_chunk::<16>()?;
    let (second, relation) = rest.split_first_chunk::<16>()?;
    Some((MemoryHash(*first), MemoryHash(*second), relation))
}

#[must_use]
pub fn parse_edge(key: &[u8]) -> Option<EdgeKey> {
    let (from, to, relation) = parse_pair(key, EDGE)?;
    Some(EdgeKey { from, to, relation })
}

#[must_use]
pub(crate) fn parse_reverse_edge(key: &[u8]) -> Option<EdgeKey> {
    let (to, from, relation) = parse_pair(key, REVERSE)?;
    Some(EdgeKey { from, to, relation })
}

#[cfg(test)]
mod tests;
