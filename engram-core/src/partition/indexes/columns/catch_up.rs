//! Brings a version up to a later state, by reading again each memory and edge that may have changed.
//!
//! What must hold: reading a subject that has not changed changes no answer.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Source;
use super::names::{Name, Namespace};
use super::row::{LiveEdge, Row};
use super::sparse::Sparse;
use super::version::{Delta, NewEdge, Patch, Version, bucket};
use crate::edges::EdgeValue;
use crate::history::Subject;
use crate::partition::PartitionView;
use crate::partition::overlay::OverlayView;
use crate::partition::records::{MemoryRecord, StateRecord};
use crate::storage::StorageError;
use crate::transaction::{Heading, SCHEMA_LABEL};
use crate::types::{EdgeKey, MemoryHash, MemoryId, Relation, Sequence, SlotRange, Value, Values};

const HEADINGS: [Heading; 2] = [Heading::Out, Heading::In];
/// About what a change takes in the trees and patches of a delta, beside its row.
pub const CHANGE_BYTES: usize = 256;
/// The ends of so many edges are looked up together.
pub const FETCHED_EDGES: usize = 128;

/// Which state a version shows. Time and the overlay change the graph without an entry in the change log.
#[derive(Clone)]
pub struct Progress {
    pub position: usize,
    /// Ascending.
    expired: Arc<[MemoryHash]>,
    /// `None` if it is empty. Any command may change what its entries mean.
    overlay: Option<(OverlayView, Sequence)>,
}

impl Progress {
    pub fn at(position: usize) -> Self {
        Self {
            position,
            expired: Arc::default(),
            overlay: None,
        }
    }

    pub fn of(source: Source<'_>, position: usize) -> Self {
        let Source {
            view, attributes, ..
        } = source;
        let mut expired = Vec::from_iter(
            attributes
                .expired(view.now_millis)
                .map(|row| attributes.hash(row)),
        );
        expired.sort_unstable();
        Self {
            position,
            expired: expired.into(),
            overlay: (source.overlay_changes > 0).then(|| (view.overlay.clone(), view.sequence())),
        }
    }

    pub(crate) fn has_overlay(&self) -> bool {
        self.overlay.is_some()
    }

    /// Whether neither time nor the overlay makes the graph differ from the records.
    pub(crate) fn is_logged(&self) -> bool {
        self.expired.is_empty() && self.overlay.is_none()
    }

    pub fn has_expired(&self, memory: MemoryHash) -> bool {
        self.expired.binary_search(&memory).is_ok()
    }

    /// The subjects outside the change log that may differ between two states.
    pub(crate) fn unlogged_changes(&self, other: &Self) -> Vec<Subject> {
        let mut changed = Vec::new();
        if self.expired != other.expired {
            let [own, others] =
                [self, other].map(|it| BTreeSet::from_iter(it.expired.iter().copied()));
            changed.extend(
                own.symmetric_difference(&others)
                    .copied()
                    .map(Subject::Memory),
            );
        }
        let both = self.overlay.as_ref().zip(other.overlay.as_ref());
        let is_log_same = self.position == other.position && both.is_some_and(|(a, b)| a.1 == b.1);
        let both = both.filter(|_| is_log_same).map(|(a, b)| (&a.0, &b.0));
        if !both.is_some_and(|(a, b)| a.is_same(b)) {
            let edges = self
                .overlay
                .iter()
                .chain(&other.overlay)
                .flat_map(|it| it.0.edges());
            let edges =
                edges.filter(|key| both.is_none_or(|(a, b)| a.of_edge(key) != b.of_edge(key)));
            changed.extend(edges.cloned().map(Subject::Edge));
        }
        changed
    }
}

impl Patch {
    /// Adds an item that the list lacks, or removes one that it has. `place` is the result of a search in `added`.
    fn set(&mut self, item: u32, place: Result<usize, usize>, is_present: bool) {
        match (place, self.removed.binary_search(&item)) {
            (Ok(at), _) => drop(self.added.remove(at)),
            (_, Ok(at)) => drop(self.removed.remove(at)),
            (Err(at), _) if is_present => self.added.insert(at, item),
            (_, Err(at)) => self.removed.insert(at, item),
        }
    }
}

impl Delta {
    /// Replaces the row of a node or an edge, in place unless another version has it too.
    fn put(&mut self, rows: fn(&mut Self) -> &mut Sparse<Arc<Row>>, number: u32, row: &Row) {
        let slot = rows(self).entry(number);
        let replaced = slot.as_ref().map(|it| CHANGE_BYTES + it.bytes());
        // With another size, it would keep room that nobody counts.
        match slot.as_mut().and_then(Arc::get_mut) {
            Some(old) if old.bytes() == row.bytes() => old.assign(row),
            _ => *slot = Some(Arc::new(row.clone())),
        }
        self.rewrites += usize::from(replaced.is_some());
        self.bytes = self.bytes + CHANGE_BYTES + row.bytes() - replaced.unwrap_or(0);
    }
}

impl Version {
    pub fn refresh(&mut self, view: &PartitionView, subject: &Subject) -> Result<(), StorageError> {
        match subject {
            Subject::Memory(hash) => self.set_memories(&[(*hash, view.unexpired(*hash)?.as_ref())]),
            Subject::Edge(key) => match view.live_edge(key)? {
                Some((target, value)) => self.set_edge(
                    key,
                    (&target, &value),
                    &mut view.properties_of(key)?.iter(),
                    (&view.state, &mut Row::default()),
                ),
                None => self.remove_edges(&[key]),
            },
        }
        Ok(())
    }

    /// The hashes ascend.
    pub(crate) fn set_memories(&mut self, memories: &[(MemoryHash, Option<&MemoryRecord>)]) {
        // Copies of one row take their exact size at once.
        let (mut row, mut joining) = (Row::default(), Vec::new());
        for (hash, record) in memories {
            match record.filter(|it| !it.memory.labels.contains(SCHEMA_LABEL)) {
                Some(record) => row.set_memory(&record.memory, &mut self.base.names.write()),
                None => row = Row::default(),
            }
            self.put_node(*hash, &row, &mut joining);
        }
        self.join_labels(joining);
    }

    /// Takes what [`Self::put_node`] has left, for ascending hashes. One by one, each would move half of its label's new
    /// members.
    pub(crate) fn join_labels(&mut self, mut joining: Vec<(u32, u32)>) {
        joining.sort_by_key(|it| it.0);
        for run in joining.chunk_by(|a, b| a.0 == b.0) {
            let mut added = std::mem::take(&mut self.delta.members.edit(run[0].0).added);
            let mut end = added.len();
            added.resize(end + run.len(), 0);
            for (earlier, &(_, vertex)) in run.iter().enumerate().rev() {
                let hash = self.hash(vertex);
                let at = added[..end].partition_point(|it| self.hash(*it) < hash);
                added.copy_within(at..end, at + earlier + 1);
                added[at + earlier] = vertex;
                end = at;
            }
            self.delta.members.edit(run[0].0).added = added;
        }
    }

    /// An empty row removes the node. The labels that a vertex outside the base gains go to `joining`, each with that
    /// vertex. Returns the vertex, if there is one.
    pub(crate) fn put_node(
        &mut self,
        hash: MemoryHash,
        row: &Row,
        joining: &mut Vec<(u32, u32)>,
    ) -> Option<u32> {
        if row.labels.is_empty() {
            self.vertex(hash)?;
        }
        let vertex = self.vertex_or_new(hash);
        if self.labels(vertex) != row.labels {
            self.relabel(vertex, &row.labels, joining);
        }
        self.delta.put(|it| &mut it.nodes, vertex, row);
        Some(vertex)
    }

    pub(crate) fn vertex_or_new(&mut self, hash: MemoryHash) -> u32 {
        self.vertex(hash).unwrap_or_else(|| {
            let delta = &mut self.delta;
            let vertex = self.base.vertices() + delta.new_vertex_count;
            *delta.new_vertices.entry(delta.new_vertex_count) = Some(hash);
            delta
                .new_vertices_by_hash
                .edit(bucket(hash))
                .push((hash, vertex));
            delta.new_vertex_count += 1;
            vertex
        })
    }

    fn relabel(&mut self, vertex: u32, after: &[u32], joining: &mut Vec<(u32, u32)>) {
        let before = &self.labels(vertex).to_vec()[..];
        for (labels, others, is_present) in [(before, after, false), (after, before, true)] {
            self.samples.touch(self.hash(vertex), labels);
            for label in labels.iter().filter(|it| !others.contains(it)) {
                if is_present && vertex >= self.base.vertices() {
                    joining.push((*label, vertex));
                    continue;
                }
                let place = self
                    .members(Name(*label))
                    .added
                    .binary_search_by(|it| self.order(*it, vertex));
                self.delta
                    .members
                    .edit(*label)
                    .set(vertex, place, is_present);
            }
        }
        self.samples.drop_joined();
        if before.is_empty() || after.is_empty() {
            self.count_scoped_node(vertex, before, -1);
            self.count_scoped_node(vertex, after, 1);
            self.count_dangling(vertex, if after.is_empty() { 1 } else { -1 });
        }
    }

    /// A node comes or goes, and with it each edge whose other end exists.
    fn count_dangling(&mut self, vertex: u32, step: i32) {
        for heading in HEADINGS {
            let mut edges = Vec::new();
            self.edges(vertex, heading).append_to(&mut edges);
            for edge in edges {
                let other = self.other_end(edge, heading);
                let counts = match other == vertex {
                    true => heading == Heading::Out,
                    false => self.has_label(other, Name::NODE),
                };
                if counts {
                    self.samples.touch(self.hash(other), self.labels(other));
                    self.count(self.kind(edge), 0, step);
                }
            }
        }
    }

    fn count(&mut self, kind: Name, all: i32, dangling: i32) {
        for kind in [kind, Name::NODE] {
            let mut counts = self.counts(kind);
            counts.all = counts.all.strict_add_signed(all);
            counts.dangling = counts.dangling.strict_add_signed(dangling);
            *self.delta.counts.entry(kind.0) = Some(counts);
        }
    }

    /// Makes finding the ends of these edges faster.
    pub(crate) fn fetch_ends<'k>(&self, keys: impl Iterator<Item = &'k EdgeKey>) {
        let ends = Vec::from_iter(keys.flat_map(|it| [it.from, it.to]));
        self.base.nodes.fetch(&ends);
    }

    pub(crate) fn remove_edges(&mut self, keys: &[&EdgeKey]) {
        let mut edges = Vec::with_capacity(keys.len());
        for keys in keys.chunks(FETCHED_EDGES) {
            self.fetch_ends(keys.iter().copied());
            for run in keys.chunk_by(|a, b| a.relation == b.relation) {
                let kind = self.name(run[0].relation.type_name());
                edges.extend(run.iter().filter_map(|key| {
                    let ends = [self.vertex(key.from)?, self.vertex(key.to)?];
                    self.find_between(ends, kind, &key.relation)
                }));
            }
        }
        // In the order of keys, each removal at a hub would move those of its later types.
        edges.sort_unstable();
        edges.dedup();
        for run in Vec::from_iter(edges.chunk_by(|a, b| self.kind(*a) == self.kind(*b))) {
            self.link(run, false);
        }
        self.delta.bytes += CHANGE_BYTES * edges.len();
    }

    /// `row` is a buffer.
    pub(crate) fn set_edge(
        &mut self,
        key: &EdgeKey,
        (target, value): (&MemoryId, &EdgeValue),
        properties: &mut dyn Iterator<Item = (&String, &Value)>,
        (state, row): (&StateRecord, &mut Row),
    ) {
        let live = LiveEdge {
            relation: &key.relation,
            target: target.as_str(),
            value,
            properties: &Values::new(),
        };
        let ends = [key.from, key.to].map(|it| self.vertex_or_new(it));
        let is_local = state.slots == SlotRange::ALL || self.has_label(ends[1], Name::NODE);
        let mut names = self.base.names.write();
        let kind = row.set_edge(&live, is_local, state, &mut names);
        for (key, value) in properties {
            row.push_value(names.intern(Namespace::Graph, key), value.view());
        }
        drop(names);
        self.put_edge((ends, kind, &key.relation), row);
    }

    pub(crate) fn put_edge(
        &mut self,
        (ends, kind, relation): ([u32; 2], Name, &Relation),
        row: &Row,
    ) {
        let known = self.find_between(ends, kind, relation);
        let delta = &mut self.delta;
        let edge = known.unwrap_or(self.base.edges() + delta.new_edge_count);
        delta.put(|it| &mut it.edges, edge, row);
        if known.is_none() {
            *delta.new_edges.entry(delta.new_edge_count) = Some(NewEdge { ends, kind });
            delta.new_edge_count += 1;
            self.link(&[edge], true);
        }
    }

    /// Adds ascending edges of one type to the lists of their ends, or removes them.
    fn link(&mut self, edges: &[u32], is_present: bool) {
        let (kind, step) = (self.kind(edges[0]), if is_present { 1 } else { -1 });
        let has_scopes = self.base.names.read().has_scopes();
        let may_dangle = is_present || self.counts(kind).dangling > 0;
        let mut dangling = 0;
        for &edge in edges {
            let ends = [Heading::In, Heading::Out].map(|it| self.other_end(edge, it));
            for (vertex, heading) in ends.into_iter().zip(HEADINGS) {
                self.link_at((vertex, heading), (edge, kind), is_present);
            }
            if may_dangle && !ends.iter().all(|it| self.has_label(*it, Name::NODE)) {
                dangling += step;
            }
            if has_scopes {
                self.count_scoped_edge(ends, kind, step.into());
            }
        }
        self.count(kind, step * edges.len() as i32, dangling);
    }

    fn link_at(
        &mut self,
        (vertex, heading): (u32, Heading),
        (edge, kind): (u32, Name),
        is_present: bool,
    ) {
        let hash = self.hash(vertex);
        if self.samples.may_hold(hash) {
            self.samples.touch(hash, self.labels(vertex));
        }
        let order = |it: &u32| {
            (self.kind(*it).cmp(&kind)).then_with(|| self.order_edges([*it, edge], heading))
        };
        // An edge of the base is never among the added ones.
        let patch = self.delta.adjacency[heading as usize].get(vertex);
        let patch = patch.filter(|_| edge >= self.base.edges());
        let place = patch.map_or(Err(0), |it| it.added.binary_search_by(order));
        self.delta.adjacency[heading as usize]
            .edit(vertex)
            .set(edge, place, is_present);
    }
}
