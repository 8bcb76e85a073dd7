//! Makes the arrays of a projection in one pass over the store.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::{Edge, PROJECTION_MAX, Projection, ProjectionError, Reciprocal, SLOT_UNKNOWN, Source};
use crate::by_hash::{buckets_of, find_in_buckets};
use crate::planted;
use crate::spread::dictionary::{Dictionaries, Numbering};
use crate::types::{HashSlot, MemoryHash, Relation, Unit};

/// Builds a [`Projection`] from vertices and then edges, both in the order of hashes: that in
/// which a store has them.
pub struct ProjectionBuilder {
    arrays: Arrays,
    with_stamps: bool,
    relation_numbers: BTreeMap<Relation, u32>,
    /// Vertex whose edges are being added, and the sum of their weights.
    current: Option<u32>,
    sum: u64,
}

impl ProjectionBuilder {
    #[must_use]
    pub fn new(with_stamps: bool) -> Self {
        Self {
            arrays: Arrays::default(),
            with_stamps,
            relation_numbers: BTreeMap::new(),
            current: None,
            sum: 0,
        }
    }

    /// The next vertex; `is_here` when the partition holds this memory.
    ///
    /// # Errors
    /// When there are too many, or their order is not that of hashes.
    pub fn vertex(&mut self, memory: MemoryHash, is_here: bool) -> Result<(), ProjectionError> {
        let arrays = &mut self.arrays;
        if arrays.names.last().is_some_and(|last| *last >= memory.0) {
            return Err(ProjectionError::OutOfOrder { what: "vertices" });
        }
        if arrays.names.len() >= PROJECTION_MAX {
            return Err(ProjectionError::TooMany { what: "vertices" });
        }
        let vertex = arrays.names.len();
        arrays.here.resize(vertex / 64 + 1, 0);
        arrays.here[vertex / 64] |= u64::from(is_here) << (vertex % 64);
        arrays.names.push(memory.0);
        Ok(())
    }

    /// Ends the vertices; edges follow.
    pub fn seal_vertices(&mut self) {
        let arrays = &mut self.arrays;
        let len = arrays.names.len();
        arrays.names.shrink_to_fit();
        arrays.slots = vec![SLOT_UNKNOWN; len];
        arrays.sources = vec![Source::default(); len + 1];
        arrays.buckets = buckets_of(&arrays.names);
    }

    /// The next edge, by source and, where lookups shall be quick, by target. One of weight 0 is
    /// left out. `slot` is the target's.
    ///
    /// # Errors
    /// When an end was not declared, there are too many, or their order is not that of sources.
    pub fn edge(
        &mut self,
        from: MemoryHash,
        to: MemoryHash,
        slot: impl FnOnce() -> HashSlot,
        relation: &Relation,
        weight: Unit,
        stamp_millis: u64,
    ) -> Result<(), ProjectionError> {
        let Some(weight_less_one) = weight.bits().checked_sub(1) else {
            return Ok(());
        };
        let from = match self.current {
            Some(current) if self.arrays.names[current as usize] == from.0 => current,
            _ => self.open(from)?,
        };
        let target = self.arrays.find(to).ok_or(ProjectionError::UnknownVertex)?;
        let number = self.relation_number(relation);
        let arrays = &mut self.arrays;
        if arrays.edges.len() >= PROJECTION_MAX {
            return Err(ProjectionError::TooMany { what: "edges" });
        }
        debug_assert_eq!(self.current, Some(from), "edges go to the open source");
        arrays.slots[target as usize] = slot().0;
        arrays.edges.push(Edge {
            to: target,
            weight_less_one: weight_less_one as u32,
        });
        arrays.relations.push(number);
        if self.with_stamps {
            let bytes = stamp_millis.to_le_bytes();
            let mut narrow = [0; 6];
            let kept = match planted!("arrays-cut-times-short") {
                true => 4,
                false => narrow.len(),
            };
            narrow[..kept].copy_from_slice(&bytes[..kept]);
            arrays.stamps.push(narrow);
        }
        self.sum += weight.bits();
        Ok(())
    }

    fn open(&mut self, from: MemoryHash) -> Result<u32, ProjectionError> {
        let vertex = self
            .arrays
            .find(from)
            .ok_or(ProjectionError::UnknownVertex)?;
        if self.current.is_some_and(|current| current >= vertex) {
            return Err(ProjectionError::OutOfOrder { what: "edges" });
        }
        self.close();
        let before = self.current.map_or(0, |current| current as usize + 1);
        let first = self.arrays.edges.len() as u32;
        for source in &mut self.arrays.sources[before..=vertex as usize] {
            source.first = first;
        }
        self.current = Some(vertex);
        Ok(vertex)
    }

    fn close(&mut self) {
        let sum = std::mem::take(&mut self.sum);
        if let Some(current) = self.current
            && sum > 0
        {
            self.arrays.sources[current as usize].reciprocal = Reciprocal::of(sum);
        }
    }

    fn relation_number(&mut self, relation: &Relation) -> u32 {
        let names = &mut self.arrays.relation_names;
        // Runs of the same one are common.
        if let Some(last) = self.arrays.relations.last()
            && names[*last as usize] == *relation
        {
            return *last;
        }
        if let Some(number) = self.relation_numbers.get(relation) {
            return *number;
        }
        let number = names.len() as u32;
        names.push(relation.clone());
        self.relation_numbers.insert(relation.clone(), number);
        number
    }

    #[must_use]
    pub fn finish(mut self) -> Projection {
        self.close();
        let before = self.current.map_or(0, |current| current as usize + 1);
        let mut arrays = self.arrays;
        let end = arrays.edges.len() as u32;
        for source in &mut arrays.sources[before..] {
            source.first = end;
        }
        let (reverse_starts, reverse) = arrays.reverse();
        Projection {
            numbering: Numbering::of(&arrays.names),
            dictionaries: Dictionaries::default(),
            names: arrays.names.into(),
            buckets: arrays.buckets.into(),
            slots: arrays.slots.into(),
            here: arrays.here.into(),
            sources: arrays.sources.into(),
            edges: arrays.edges.into(),
            relations: arrays.relations.into(),
            relation_names: arrays.relation_names,
            stamps: arrays.stamps.into(),
            reverse_starts: reverse_starts.into(),
            reverse: reverse.into(),
            scratch: Mutex::default(),
        }
    }
}

/// The fields of a [`Projection`] while they grow.
#[derive(Default)]
struct Arrays {
    names: Vec<[u8; 16]>,
    buckets: Vec<u32>,
    slots: Vec<u16>,
    here: Vec<u64>,
    sources: Vec<Source>,
    edges: Vec<Edge>,
    relations: Vec<u32>,
    relation_names: Vec<Relation>,
    stamps: Vec<[u8; 6]>,
}

impl Arrays {
    fn find(&self, memory: MemoryHash) -> Option<u32> {
        find_in_buckets(&self.names, &self.buckets, memory)
    }

    /// Sources by target, and where those of each target begin: a counting sort, stable, so that they ascend.
    fn reverse(&self) -> (Vec<u32>, Vec<u32>) {
        let vertices = self.names.len();
        let mut starts = vec![0_u32; vertices + 1];
        for edge in &self.edges {
            starts[edge.to as usize + 1] += 1;
        }
        for vertex in 0..vertices {
            starts[vertex + 1] += starts[vertex];
        }
        let mut next = starts.clone();
        let mut sources = vec![0; self.edges.len()];
        for (vertex, ends) in (0..).zip(self.sources.windows(2)) {
            for edge in &self.edges[ends[0].first as usize..ends[1].first as usize] {
                let place = &mut next[edge.to as usize];
                sources[*place as usize] = vertex;
                *place += 1;
            }
        }
        (starts, sources)
    }
}
