//! The edges of a load, and their reverse keys.
//!
//! Each observation is sorted twice, under the hashes of its ends in either order and then its relation.

use std::io;

use engram_types::rows::{PackedProperties, append};
use serde::Deserialize;

use engram_sort::Merge;

use super::jobs::{LoadPart, Record, Source};
use super::{LOAD_SEQUENCE, LoadEdge, Loader};
use crate::command::EvidenceSums;
use crate::edges::{self, EdgeState, FoldMark, check_properties};
use crate::partition::record_digest;
use crate::types::{Hlc, MemoryHash, PartitionId, Unit};
use crate::{keys, planted};

/// The value that [`Loader::push_edge`] sorts by source.
#[derive(Deserialize)]
pub struct Observation<'a> {
    properties: &'a [u8],
    pub from: &'a [u8],
    to: &'a [u8],
    /// How far weight x confidence and confidence are below 1, which is usually 0 and so takes one byte.
    deficits: [u64; 2],
}

impl<'a> Observation<'a> {
    pub fn decode(value: &'a [u8]) -> io::Result<Self> {
        postcard::from_bytes(value).map_err(io::Error::other)
    }
}

impl Loader {
    pub(super) fn push_edge(&mut self, edge: LoadEdge<'_>, properties: PackedProperties<'_>) {
        let [from, to] = [edge.from, edge.to].map(MemoryHash::of);
        let evidence = [edge.weight.times(edge.confidence), edge.confidence];
        let deficits = evidence.map(|it| Unit::ONE.bits() - it.bits());
        let buffer = &mut self.buffer;
        buffer.clear();
        buffer.extend_from_slice([from.0, to.0].as_flattened());
        buffer.extend_from_slice(edge.relation.as_bytes());
        let key_bytes = buffer.len();
        append(buffer, &(properties, edge.from, edge.to, deficits));
        let (key, value) = buffer.split_at_mut(key_bytes);
        self.edges.push(key, value);
        key[..2 * size_of::<MemoryHash>()].copy_from_slice([to.0, from.0].as_flattened());
        self.reverse_edges.push(key, &[]);
    }
}

/// The hashes and the relation in a sorted key.
fn split_key(key: &[u8]) -> io::Result<((MemoryHash, MemoryHash), &str)> {
    let (first, rest) = key.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
    let (second, relation) = rest.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
    let relation = std::str::from_utf8(relation).map_err(io::Error::other)?;
    Ok(((MemoryHash(*first), MemoryHash(*second)), relation))
}

pub struct Edges {
    partition: PartitionId,
    stamp: Hlc,
    rows: Merge,
    /// The evidence of the last edge and its encoded state. Most edges have the same.
    sums: Option<EvidenceSums>,
    state: Vec<u8>,
    /// The packed properties of the current edge, and the name under which they are hashed.
    properties: Vec<u8>,
    properties_key: Vec<u8>,
}

impl Edges {
    pub fn new(partition: PartitionId, stamp: Hlc, rows: Merge) -> Self {
        Self {
            partition,
            stamp,
            rows,
            sums: None,
            state: Vec::new(),
            properties: Vec::new(),
            properties_key: Vec::new(),
        }
    }

    /// Appends the encoding of `edges::Properties` without building its map, and returns their digest.
    fn put_properties(&mut self, record: &mut Record) -> io::Result<u128> {
        let encoded = &mut record.buffer;
        encoded.clear();
        encoded.extend(EMPTY_PROPERTIES);
        for entry in PackedProperties(&self.properties).entries() {
            let (key, value) = entry.map_err(io::Error::other)?;
            append(encoded, &(key, LOAD_SEQUENCE, value));
            encoded[1] += 1;
        }
        record.value.extend_from_slice(&encoded[1..]);
        if encoded[..] == EMPTY_PROPERTIES {
            return Ok(0);
        }
        keys::put_edge_properties(&mut self.properties_key, self.partition, &record.group);
        Ok(record_digest(&self.properties_key, encoded, &[]))
    }
}

impl Source for Edges {
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool> {
        let mut sums = EvidenceSums {
            sum_wc: 0,
            sum_c: 0,
            count: 0,
            newest: self.stamp,
        };
        let to = &mut record.buffer;
        self.properties.clear();
        let is_found = self.rows.next_group(&mut record.group, |row| {
            let row = Observation::decode(row)?;
            row.to.clone_into(to);
            if sums.count == 0 || !planted!("load-forgets-evidence") {
                let [wc, c] = row.deficits.map(|it| u128::from(Unit::ONE.bits() - it));
                sums.sum_wc += wc;
                sums.sum_c += c;
                sums.count += 1;
            }
            merge(&mut self.properties, row.properties)
        })?;
        if !is_found {
            return Ok(false);
        }
        if self.sums.replace(sums) != Some(sums) {
            let mark = FoldMark {
                partition: self.partition,
                sequence: LOAD_SEQUENCE,
            };
            let mut state = EdgeState::default();
            state.restore(mark, &sums);
            self.state.clear();
            append(&mut self.state, &state);
        }
        let (ends, relation) = split_key(&record.group)?;
        keys::put_edge(&mut record.key, self.partition, ends, relation);
        let digest =
            edges::put_encoded_record(&mut record.value, ends, (&to[..], relation), &self.state);
        let digest = digest.wrapping_add(self.put_properties(record)?);
        part.edge_digest = part.edge_digest.wrapping_add(digest);
        part.edges += 1;
        Ok(true)
    }
}

pub struct ReverseEdges {
    pub partition: PartitionId,
    pub rows: Merge,
}

impl Source for ReverseEdges {
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool> {
        if !self.rows.next_group(&mut record.group, |_| Ok(()))? {
            return Ok(false);
        }
        let ((to, from), relation) = split_key(&record.group)?;
        keys::put_reverse_edge(&mut record.key, self.partition, (from, to), relation);
        // All records have the same value.
        if record.value.is_empty() {
            record.value = keys::encode(&());
        }
        part.edges_in += 1;
        Ok(true)
    }
}

/// The version of a record, and the number of its properties.
const EMPTY_PROPERTIES: [u8; 2] = [1, 0];
const _: () = assert!(
    crate::limits::EDGE_PROPERTIES_MAX < 0x80,
    "the number fits one byte"
);

/// Adds the packed properties of a later observation, which win.
fn merge(properties: &mut Vec<u8>, later: &[u8]) -> io::Result<()> {
    if properties.is_empty() {
        properties.extend_from_slice(later);
    } else if !later.is_empty() && !planted!("load-keeps-first-properties") {
        let unpack = |bytes: &[u8]| {
            PackedProperties(bytes)
                .to_values()
                .map_err(io::Error::other)
        };
        let mut values = unpack(properties)?;
        values.extend(unpack(later)?);
        check_properties(&values).map_err(io::Error::other)?;
        *properties = PackedProperties::pack(&values);
    }
    Ok(())
}
