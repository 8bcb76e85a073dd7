//! The edges of a load, their reverse keys and their properties.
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
        self.property_rows += u64::from(!properties.0.is_empty());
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
}

impl Edges {
    pub fn new(partition: PartitionId, stamp: Hlc, rows: Merge) -> Self {
        Self {
            partition,
            stamp,
            rows,
            sums: None,
            state: Vec::new(),
        }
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
        let is_found = self.rows.next_group(&mut record.group, |row| {
            let row = Observation::decode(row)?;
            row.to.clone_into(to);
            if sums.count == 0 || !planted!("load-forgets-evidence") {
                let [wc, c] = row.deficits.map(|it| u128::from(Unit::ONE.bits() - it));
                sums.sum_wc += wc;
                sums.sum_c += c;
                sums.count += 1;
            }
            Ok(())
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

pub struct Properties {
    rows: Merge,
    key_prefix: Vec<u8>,
    /// A record without properties, whose last byte is their number.
    empty: Vec<u8>,
}

const _: () = assert!(
    crate::limits::EDGE_PROPERTIES_MAX < 0x80,
    "the number fits one byte"
);

impl Properties {
    pub fn new(partition: PartitionId, rows: Merge) -> Self {
        Self {
            rows,
            key_prefix: keys::all_edge_properties(partition).start,
            empty: keys::encode(&edges::Properties::written(
                LOAD_SEQUENCE,
                Default::default(),
            )),
        }
    }
}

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

impl Source for Properties {
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool> {
        let packed = &mut record.buffer;
        packed.clear();
        while packed.is_empty() {
            // An observation starts with the length of its properties.
            while matches!(self.rows.peek(), Some((_, [0, ..]))) {
                self.rows.advance()?;
            }
            let add = |row: &[u8]| merge(packed, Observation::decode(row)?.properties);
            if !self.rows.next_group(&mut record.group, add)? {
                return Ok(false);
            }
        }
        record.key.clone_from(&self.key_prefix);
        record.key.extend_from_slice(&record.group);
        // The encoding of `edges::Properties`, without building its map.
        record.value.clone_from(&self.empty);
        for entry in PackedProperties(packed).entries() {
            let (key, value) = entry.map_err(io::Error::other)?;
            append(&mut record.value, &(key, LOAD_SEQUENCE, value));
            record.value[self.empty.len() - 1] += 1;
        }
        let digest = record_digest(&record.key, &record.value, &[]);
        part.edge_digest = part.edge_digest.wrapping_add(digest);
        Ok(true)
    }
}
