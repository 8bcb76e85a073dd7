//! The store's columns, corrected by the buffer: batches show a transaction its own writes.

use std::borrow::Cow;

use engram_types::planted;
use engram_types::value::Cell;

use super::graph::Graph;
use super::records::{Record, Records, is_created};
use crate::error::Result;
use crate::store::{Columns, Direction, Ends, Expansion, NO_HANDLE, Store, Token, Way};
use crate::value::{NodeId, RelationshipId};

/// Marks a created entity in a batch, as the top bit of its handle does in a row.
const CREATED: u32 = 1 << 31;
/// How far one call looks ahead for a node with created relationships.
const LOOKAHEAD_ROWS: usize = 256;
/// Searching a batch for so many handles takes a few vector instructions, which is less than a lookup for each row.
const SEARCHED_HANDLES_MAX: planted::Limit = planted::limit(8, 2);
/// So many records are cheap to go through for each batch.
const FEW_RECORDS_MAX: planted::Limit = planted::limit(32, 2);

/// A handle as a batch holds it.
#[inline(always)]
pub(crate) fn narrow(handle: u64) -> u32 {
    (handle | (handle >> u32::BITS)) as u32
}

/// The reverse of [`narrow`].
#[inline(always)]
pub(crate) fn widen(handle: u32) -> u64 {
    u64::from(handle & !CREATED) | (u64::from(handle & CREATED) << u32::BITS)
}

/// Has no branch, so that it becomes vector instructions.
#[inline(always)]
fn any_handle(handles: &[u32], test: impl Fn(u32) -> bool) -> bool {
    handles.iter().fold(false, |any, it| any | test(*it))
}

fn has_created(handles: &[u32]) -> bool {
    any_handle(handles, |it| (CREATED..NO_HANDLE).contains(&it))
}

/// False only if a batch has none of the wanted handles.
fn may_have(handles: &[u32], mut wanted: impl ExactSizeIterator<Item = u64>) -> bool {
    wanted.len() > SEARCHED_HANDLES_MAX.get()
        || wanted.any(|wanted| any_handle(handles, |it| it == narrow(wanted)))
}

impl Records {
    /// The handles with null in place of those that the store does not know.
    fn for_store<'h>(&self, handles: &'h [u32]) -> Cow<'h, [u32]> {
        match self.has_creations() && has_created(handles) {
            false => handles.into(),
            true => handles
                .iter()
                .map(|&it| if it < CREATED { it } else { NO_HANDLE })
                .collect(),
        }
    }

    fn may_be_among(&self, handles: &[u32]) -> bool {
        may_have(handles, self.all().iter().map(|it| it.handle))
    }

    /// The records of these handles, each with its position among them.
    fn among(&self, handles: &[u32]) -> impl Iterator<Item = (usize, &Record)> {
        let handles = if self.may_be_among(handles) {
            handles
        } else {
            &[]
        };
        (handles.iter().enumerate()).filter_map(|(at, it)| Some((at, self.get(widen(*it))?)))
    }

    /// The buffer cannot lend a text, so a new one is left to the evaluator, like the error of a deleted entity.
    fn correct<'c>(
        &self,
        handles: &[u32],
        (key, fields): (Token, &[Token]),
        mut cells: Vec<Cell<'c>>,
    ) -> Vec<Cell<'c>> {
        for (at, record) in self.among(handles) {
            cells[at] = match record.properties.get(key) {
                _ if record.deleted => Cell::Omitted,
                Some(value) if let Some(cell) = value.owned_cell() => cell,
                Some(value) if value.cell() == Some(cells[at]) => continue,
                None if record.identity.is_none() => continue,
                None if !fields.contains(&key) => Cell::Null,
                _ => Cell::Omitted,
            };
        }
        cells
    }
}

/// Each method answers as the one of [`Columns`] with its name.
#[derive(Clone, Copy)]
pub(crate) struct GraphColumns<'g, 'a> {
    pub graph: &'g Graph<'a>,
    pub stored: &'a dyn Columns,
}

impl<'a> GraphColumns<'_, 'a> {
    pub fn node_cells(self, nodes: &[u32], key: Token) -> Vec<Cell<'a>> {
        let (records, fields) = (&self.graph.buffer.nodes, &self.graph.buffer.node_fields);
        records.correct(
            nodes,
            (key, fields),
            self.stored.node_cells(&records.for_store(nodes), key),
        )
    }

    pub fn relationship_cells(self, handles: &[u32], key: Token) -> Vec<Cell<'a>> {
        let (records, fields) = (
            &self.graph.buffer.relationships,
            &self.graph.buffer.relationship_fields,
        );
        records.correct(
            handles,
            (key, fields),
            self.stored
                .relationship_cells(&records.for_store(handles), key),
        )
    }

    pub fn embeddings(
        self,
        nodes: &[u32],
        key: Token,
        visit: &mut dyn FnMut(usize, &[f32]) -> Option<()>,
    ) -> Option<()> {
        let are_stored = self.graph.buffer.nodes.among(nodes).next().is_none();
        are_stored.then(|| self.stored.embeddings(nodes, key, visit))?
    }

    pub fn label_sets(self, nodes: &[u32]) -> Option<Vec<usize>> {
        let are_stored = self.graph.buffer.nodes.among(nodes).next().is_none();
        are_stored.then(|| self.stored.label_sets(nodes))?
    }

    pub fn have_label(self, nodes: &[u32], label: Token) -> Vec<bool> {
        let records = &self.graph.buffer.nodes;
        let mut answers = self.stored.have_label(&records.for_store(nodes), label);
        for (at, record) in records.among(nodes) {
            answers[at] = record.labels.contains(&label);
        }
        answers
    }

    /// With `others`, it is [`Columns::expand_into`]. It may stop before it has found `enough`.
    pub fn expand(
        self,
        (nodes, others): (&[u32], Option<&[u32]>),
        first: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> Result<usize> {
        let (buffer, start, mut end) = (&*self.graph.buffer, found.nodes.len(), nodes.len());
        if buffer.nodes.has_creations() || buffer.relationships.has_creations() {
            let is_written = |at: &usize| match nodes[*at].max(others.map_or(0, |it| it[*at])) {
                NO_HANDLE => false,
                highest => {
                    highest >= CREATED || buffer.adjacency.contains_key(&NodeId(nodes[*at].into()))
                }
            };
            end = end.min(first + LOOKAHEAD_ROWS);
            if has_created(&nodes[first..end])
                || others.is_some_and(|it| has_created(&it[first..end]))
                || may_have(&nodes[first..end], buffer.adjacency.keys().map(|it| it.0))
            {
                end = (first..end).find(is_written).unwrap_or(end);
            }
        }
        if end == first {
            let (node, mut neighbors) = (NodeId(widen(nodes[first])), Vec::new());
            match others.map(|it| NodeId(widen(it[first]))) {
                Some(other) => self.graph.relationships_between(
                    node,
                    other,
                    way.direction,
                    way.types,
                    &mut neighbors,
                ),
                None => self
                    .graph
                    .relationships(node, way.direction, way.types, &mut neighbors),
            }?;
            found.append(first, &neighbors);
            return Ok(first + 1);
        }
        let next = match others {
            Some(others) => {
                self.stored
                    .expand_into([&nodes[..end], others], first, way, enough, found)
            }
            None => self.stored.expand(&nodes[..end], first, way, enough, found),
        };
        if buffer.relationships.has_deletions()
            && buffer
                .relationships
                .may_be_among(&found.relationships[start..])
        {
            found.remove(start, |_, it| buffer.relationships.is_deleted(it.into()));
        }
        Ok(next)
    }

    /// Whether the labels, if every stored node has them, are still on every node.
    fn keeps_universal(self, labels: &[Token]) -> bool {
        let nodes = &self.graph.buffer.nodes;
        (labels.iter()).all(|it| nodes.count_with_label(*it) == nodes.all().len())
    }

    /// The record of a relationship that was only deleted lacks its ends.
    fn ends_of(self, record: &Record) -> Option<Ends> {
        let stored = || self.graph.store.ends(RelationshipId(record.handle)).ok();
        record.ends.or_else(stored)
    }

    fn with_created(self, nodes: &[u32], way: Way<'_>, mut degrees: Vec<u32>) -> Vec<u32> {
        let adjacency = &self.graph.buffer.adjacency;
        if !may_have(nodes, adjacency.keys().map(|it| it.0)) {
            return degrees;
        }
        for (degree, node) in degrees.iter_mut().zip(nodes) {
            for (side, neighbor) in adjacency.get(&NodeId(widen(*node))).into_iter().flatten() {
                let has_direction = *side != way.direction.reversed() || *side == Direction::Both;
                *degree += u32::from(
                    has_direction && (way.types.is_empty() || way.types.contains(&neighbor.kind)),
                );
                self.graph.budget.note_work(1);
            }
        }
        degrees
    }

    pub fn degrees(self, nodes: &[u32], way: Way<'_>, labels: &[Token]) -> Option<Vec<u32>> {
        let records = &self.graph.buffer.relationships;
        if records.has_deletions() && records.all().len() > FEW_RECORDS_MAX.get()
            || !self.keeps_universal(labels)
        {
            return None;
        }
        let stored = self
            .stored
            .degrees(&self.graph.buffer.nodes.for_store(nodes), way, labels)?;
        let mut degrees = self.with_created(nodes, way, stored);
        for record in records
            .all()
            .iter()
            .take(FEW_RECORDS_MAX.get())
            .filter(|it| it.deleted)
        {
            let ends = self.ends_of(record)?;
            let [start, end] = [ends.start, ends.end].map(|it| narrow(it.0));
            let counted = match way.direction {
                _ if !way.types.is_empty() && !way.types.contains(&ends.kind) => continue,
                Direction::Outgoing => [start; 2],
                Direction::Incoming => [end; 2],
                Direction::Both => [start, end],
            };
            if !may_have(nodes, counted.into_iter().map(widen)) {
                continue;
            }
            for (degree, node) in degrees.iter_mut().zip(nodes) {
                *degree = degree.checked_sub(counted.contains(node).into())?;
            }
        }
        Some(degrees)
    }

    pub fn degree_bounds(self, nodes: &[u32], way: Way<'_>) -> Vec<u32> {
        let (buffer, adjacency) = (&self.graph.buffer, &self.graph.buffer.adjacency);
        let mut bounds = (self.stored).degree_bounds(&buffer.nodes.for_store(nodes), way);
        if may_have(nodes, adjacency.keys().map(|it| it.0)) {
            // Testing the type of each created relationship would take a pass over a hub for each of its rows.
            for (bound, node) in bounds.iter_mut().zip(nodes) {
                *bound += adjacency
                    .get(&NodeId(widen(*node)))
                    .map_or(0, |it| it.len() as u32);
            }
        }
        bounds
    }

    pub fn count_relationships(self, types: &[Token], labels: &[Token]) -> Option<u64> {
        // A statement may delete a node before its relationships.
        if self.graph.buffer.nodes.has_deletions() || !self.keeps_universal(labels) {
            return None;
        }
        let mut count = self.stored.count_relationships(types, labels)?;
        for record in self.graph.buffer.relationships.all() {
            self.graph.budget.note_work(1);
            if types.is_empty() || types.contains(&self.ends_of(record)?.kind) {
                count = count + u64::from(is_created(record.handle)) - u64::from(record.deleted);
            }
        }
        Some(count)
    }

    /// The first of the nodes that were not written, and the written ones, which a scan yields last.
    pub fn first_nodes(
        self,
        labels: &[Token],
        order: (Token, bool),
        count: usize,
    ) -> Option<[Vec<u32>; 2]> {
        let records = &self.graph.buffer.nodes;
        let mut first = self.stored.first_nodes(labels, order, count)?;
        first.retain(|it| records.get((*it).into()).is_none());
        let written = records.labelled(labels);
        Some([first, written.into_iter().map(narrow).collect()])
    }
}
