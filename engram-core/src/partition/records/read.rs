//! Typed reads of a partition's records, from the newest state or from a view.

use std::ops::ControlFlow;

use serde::de::DeserializeOwned;

use super::{MemoryRecord, RequestRecord, SourceRemovals, VectorRecord};
use crate::command::OpOutcome;
use crate::edges::{EdgeRecord, EdgeValue, RecordError, StoredEdge, ValueReader, has_state};
use crate::history::{EdgeImage, MemoryImage};
use crate::index::{Generation, SourceError, StoredVector, VectorId};
use crate::keys::{self, KeyRange};
use crate::split::SplitState;
use crate::storage::{Family, Order, Reader, Records, StorageError};
use crate::types::{EdgeKey, MemoryHash, PartitionId, Relation, RequestId, Sequence};

/// The record under a key.
pub fn record<T: DeserializeOwned>(
    reader: &dyn Reader,
    family: Family,
    key: &[u8],
    what: &str,
) -> Result<Option<T>, StorageError> {
    let bytes = reader.get(family, key)?;
    bytes
        .map(|bytes| keys::decode(&bytes).map_err(|error| error.at(what)))
        .transpose()
}

pub fn memory(
    reader: &dyn Reader,
    partition: PartitionId,
    hash: MemoryHash,
) -> Result<Option<MemoryRecord>, StorageError> {
    let bytes = reader.get(Family::Memories, &keys::memory(partition, hash))?;
    bytes.map(|bytes| MemoryRecord::decode(&bytes)).transpose()
}

pub fn vector(
    reader: &dyn Reader,
    partition: PartitionId,
    id: VectorId,
) -> Result<Option<VectorRecord>, StorageError> {
    let bytes = reader.get(Family::Vectors, &keys::vector(partition, id.0))?;
    bytes.map(|bytes| VectorRecord::decode(&bytes)).transpose()
}

/// The components of a memory's vector, if it has one and that is stored.
pub fn embedding(
    reader: &dyn Reader,
    partition: PartitionId,
    id: Option<VectorId>,
) -> Result<Option<Vec<f32>>, StorageError> {
    let record = id.map(|id| vector(reader, partition, id)).transpose()?;
    Ok(record.flatten().map(|record| record.components))
}

/// A stored memory with its embedding.
pub fn image_of(
    reader: &dyn Reader,
    partition: PartitionId,
    record: Option<MemoryRecord>,
) -> Result<Option<MemoryImage>, StorageError> {
    let Some(record) = record else {
        return Ok(None);
    };
    Ok(Some(MemoryImage {
        embedding: embedding(reader, partition, record.vector)?,
        memory: record.memory,
        text: record.text,
    }))
}

pub fn edge(
    reader: &dyn Reader,
    partition: PartitionId,
    key: &EdgeKey,
) -> Result<Option<EdgeRecord>, StorageError> {
    let bytes = reader.get(Family::Edges, &keys::edge(partition, key))?;
    let bytes = bytes.filter(|it| has_state(it));
    bytes.map(|bytes| decode_edge(&bytes)).transpose()
}

/// An edge with its properties.
pub fn stored_edge(
    reader: &dyn Reader,
    partition: PartitionId,
    key: &EdgeKey,
) -> Result<StoredEdge, StorageError> {
    let bytes = reader.get(Family::Edges, &keys::edge(partition, key))?;
    decode_stored_edge(bytes.as_deref())
}

pub fn decode_stored_edge(bytes: Option<&[u8]>) -> Result<StoredEdge, StorageError> {
    let decoded = bytes.map_or_else(|| Ok(StoredEdge::default()), StoredEdge::decode);
    decoded.map_err(|error| bad_edge(&error))
}

/// A parsed key and its encoded value.
pub type Keyed<K> = Result<(K, Box<[u8]>), StorageError>;

/// The memories behind `after`, in the order of their hashes.
pub fn memories(
    reader: &dyn Reader,
    partition: PartitionId,
    after: Option<MemoryHash>,
) -> impl Iterator<Item = Keyed<MemoryHash>> + '_ {
    let rest = keys::memories_after(partition, after);
    range(reader, Family::Memories, &rest).map(|entry| {
        let (key, value) = entry?;
        let hash = keys::parse_hash(&key).ok_or_else(|| bad_key("a memory"))?;
        Ok((hash, value))
    })
}

/// The edges of a range, in canonical order.
pub fn edges<'a>(
    reader: &'a dyn Reader,
    within: &KeyRange,
) -> impl Iterator<Item = Keyed<EdgeKey>> + use<'a> {
    edge_records(reader, within).filter(|it| it.as_ref().map_or(true, |it| has_state(&it.1)))
}

/// The edges of a range that have properties, whatever has become of their evidence.
pub fn edges_with_properties<'a>(
    reader: &'a dyn Reader,
    within: &KeyRange,
) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + use<'a> {
    let chosen = |entry: Keyed<EdgeKey>| {
        let (key, value) = entry?;
        let has_any = crate::edges::has_properties(&value).map_err(|error| bad_edge(&error))?;
        Ok(has_any.then_some(key))
    };
    edge_records(reader, within).filter_map(move |it| chosen(it).transpose())
}

fn edge_records<'a>(
    reader: &'a dyn Reader,
    within: &KeyRange,
) -> impl Iterator<Item = Keyed<EdgeKey>> + use<'a> {
    range(reader, Family::Edges, within).map(|entry| {
        let (key, value) = entry?;
        let edge = keys::parse_edge(&key).ok_or_else(|| bad_key("an edge"))?;
        Ok((edge, value))
    })
}

pub fn out_edges(
    reader: &dyn Reader,
    partition: PartitionId,
    from: MemoryHash,
) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + '_ {
    edges(reader, &keys::out_edges(partition, from)).map(|entry| entry.map(|(key, _)| key))
}

pub fn in_edges(
    reader: &dyn Reader,
    partition: PartitionId,
    to: MemoryHash,
) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + '_ {
    range(reader, Family::Edges, &keys::in_edges(partition, to))
        .map(|entry| keys::parse_reverse_edge(&entry?.0).ok_or_else(|| bad_key("an edge")))
}

/// The edges that a branch has written or removed itself.
pub fn own_edges(
    reader: &dyn Reader,
    partition: PartitionId,
) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + '_ {
    edge_records(reader, &keys::own_edges(partition)).map(|entry| entry.map(|(key, _)| key))
}

/// The further edges that are stored with the ends and the type of this one.
pub fn parallel_edges(
    reader: &dyn Reader,
    partition: PartitionId,
    first: &EdgeKey,
) -> Result<Vec<EdgeKey>, StorageError> {
    let (mut prefix, start) = (Vec::new(), first.relation.parallel_prefix());
    keys::put_edge(&mut prefix, partition, (first.from, first.to), &start);
    let mut found = Vec::new();
    for entry in edges(reader, &KeyRange::of_prefix(prefix)) {
        let (key, _) = entry?;
        found.extend(key.relation.is_of(&first.relation).then_some(key));
    }
    Ok(found)
}

pub fn decode_edge(bytes: &[u8]) -> Result<EdgeRecord, StorageError> {
    EdgeRecord::decode(bytes).map_err(|error| bad_edge(&error))
}

fn bad_edge(error: &RecordError) -> StorageError {
    StorageError::Corrupt {
        what: "an edge record".into(),
        reason: error.to_string(),
    }
}

/// An edge record as the log has it, borrowed from the store.
pub struct LoggedEdge<'a> {
    pub from: MemoryHash,
    pub to: MemoryHash,
    pub to_id: &'a str,
    pub relation: &'a Relation,
    pub value: EdgeValue,
    /// In postcard.
    pub properties: &'a [u8],
}

/// As [`visit`], for ranges of edge records.
pub fn visit_edges<E: From<StorageError>>(
    reader: &dyn Reader,
    ranges: &[KeyRange],
    mut each: impl FnMut(usize, LoggedEdge<'_>) -> Result<(), E>,
) -> Result<(), E> {
    // Most graphs have few relations, and the length and two letters tell most apart.
    let mut recent: [Option<Relation>; 32] = Default::default();
    let mut values = ValueReader::default();
    visit(reader, Family::Edges, ranges, |number, key, value| {
        if !has_state(value) {
            return Ok(());
        }
        let (from, to, name) = keys::split_edge(key).ok_or_else(|| bad_key("an edge"))?;
        let letter = |at: usize| usize::from(name.get(at).copied().unwrap_or(0));
        let place = (name.len() + 3 * letter(0) + letter(name.len() / 2)) % recent.len();
        let last = &mut recent[place];
        if last.as_ref().map(|last| last.as_str().as_bytes()) != Some(name) {
            *last = keys::parse_relation(name);
        }
        let relation = last.as_ref().ok_or_else(|| bad_key("an edge"))?;
        let (to_id, value, properties) = values.read(value).map_err(|error| bad_edge(&error))?;
        let edge = LoggedEdge {
            from,
            to,
            to_id,
            relation,
            value,
            properties,
        };
        each(number, edge)
    })
}

/// Lends each record of ascending, disjoint ranges, with the number of its range, until one fails.
pub fn visit<E: From<StorageError>>(
    reader: &dyn Reader,
    family: Family,
    ranges: &[KeyRange],
    mut each: impl FnMut(usize, &[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let ranges: Vec<_> = ranges.iter().map(|it| &*it.start..&*it.end).collect();
    let mut outcome = Ok(());
    reader.visit(family, &ranges, &mut |number, key, value| {
        let Err(error) = each(number, key, value) else {
            return ControlFlow::Continue(());
        };
        outcome = Err(error);
        ControlFlow::Break(())
    })?;
    outcome
}

/// An edge with its properties, as a reader's current state has it.
pub fn edge_image(
    reader: &dyn Reader,
    partition: PartitionId,
    key: &EdgeKey,
) -> Result<Option<EdgeImage>, StorageError> {
    let StoredEdge {
        record, properties, ..
    } = stored_edge(reader, partition, key)?;
    let Some((evidence, to)) = record.and_then(|it| Some((it.state.value().sums()?, it.to))) else {
        return Ok(None);
    };
    Ok(Some(EdgeImage {
        to,
        evidence,
        properties: properties.unwrap_or_default().into_values(),
    }))
}

pub fn decode_generation(bytes: &[u8]) -> Result<Generation, StorageError> {
    Generation::decode(bytes).map_err(|error| StorageError::Corrupt {
        what: "an index generation".into(),
        reason: error.to_string(),
    })
}

pub fn deaths(
    reader: &dyn Reader,
    id: PartitionId,
) -> impl Iterator<Item = Result<(VectorId, Sequence), StorageError>> + '_ {
    range(reader, Family::Metadata, &keys::deaths(id)).map(|entry| {
        let (key, value) = entry?;
        let vector = keys::parse_number(&key).ok_or_else(|| bad_key("an index tombstone"))?;
        let at = keys::decode(&value).map_err(|error| error.at("an index tombstone"))?;
        Ok((VectorId(vector), at))
    })
}

pub fn vectors(
    reader: &dyn Reader,
    id: PartitionId,
    first: VectorId,
) -> impl Iterator<Item = Result<(VectorId, StoredVector), SourceError>> + '_ {
    let mut rest = keys::partition_records(id);
    rest.start = keys::vector(id, first.0);
    let decode = |entry: Result<_, StorageError>| {
        let (key, value): (Box<[u8]>, Box<[u8]>) = entry?;
        let vector = keys::parse_number(&key).ok_or_else(|| bad_key("a vector"))?;
        let VectorRecord {
            inserted: sequence,
            owner,
            components,
        } = VectorRecord::decode(&value)?;
        Ok((
            VectorId(vector),
            StoredVector {
                owner,
                sequence,
                components,
            },
        ))
    };
    range(reader, Family::Vectors, &rest)
        .map(move |entry| decode(entry).map_err(|error: StorageError| SourceError::new(error)))
}

pub fn split_state(reader: &dyn Reader, id: PartitionId) -> Result<SplitState, StorageError> {
    let key = keys::split::state(id);
    Ok(record(reader, Family::Metadata, &key, "the stage of a split")?.unwrap_or_default())
}

pub fn source_removals(
    reader: &dyn Reader,
    partition: PartitionId,
    from: MemoryHash,
) -> Result<Option<SourceRemovals>, StorageError> {
    let key = keys::source_removals(partition, from);
    record(
        reader,
        Family::Edges,
        &key,
        "the pending removals of a memory",
    )
}

/// Whether the log has applied this request, a change of an edge, as far as the table of requests
/// remembers. What was accepted beside the log for it then is the same change once more, also when
/// what the log had of it was removed since.
pub fn is_applied(
    reader: &dyn Reader,
    partition: PartitionId,
    request: RequestId,
) -> Result<bool, StorageError> {
    let key = keys::request(partition, request.client, request.counter);
    let known: Option<RequestRecord> =
        record(reader, Family::Metadata, &key, "the outcomes of a request")?;
    Ok(known.is_some_and(|known| known.outcome(request.index) == Some(&OpOutcome::EdgeChanged)))
}

/// All records of a range, in key order.
pub fn range<'a>(reader: &'a dyn Reader, family: Family, range: &KeyRange) -> Records<'a> {
    reader.scan(family, &range.start, &range.end, Order::Ascending)
}

/// All records of a range, the last one first.
pub fn reversed<'a>(reader: &'a dyn Reader, family: Family, range: &KeyRange) -> Records<'a> {
    reader.scan(family, &range.start, &range.end, Order::Descending)
}

/// A key that no part of this program writes.
pub fn bad_key(what: &str) -> StorageError {
    StorageError::Corrupt {
        what: what.to_owned(),
        reason: "its key is malformed".into(),
    }
}
