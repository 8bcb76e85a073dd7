//! A partition as a spread query sees it: one pinned state, weights after decay, memories after the
//! query's filter. Read from the arrays where there are any (see `graph`), else from the store.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::view::{PartitionView, ReadError};
use crate::checkpoint::Health;
use crate::edges::EdgeRecord;
use crate::filter::Filter;
use crate::keys;
use crate::partition::indexes::attributes::Attributes;
use crate::partition::indexes::graph::{GraphVersion, InEdge, SourceChoice};
use crate::partition::indexes::names::Names;
use crate::partition::records::read;
use crate::partition::{Partition, Selection};
use crate::spread::{Adjacency, OutEdge, Projected, Projection};
use crate::storage::StorageError;
use crate::types::{
    Decay, EdgeContext, EdgeKey, HashSlot, MemoryHash, MemoryId, Relation, SlotRange,
};

/// One pinned state of a partition for one query.
pub struct PartitionAdjacency {
    view: PartitionView,
    graph: GraphVersion,
    projected: Option<Arc<Projected>>,
    /// Tells which memories exist, where no arrays do.
    attributes: Option<(Arc<Attributes>, Health)>,
    /// Has the ids of the memories, until a write changes it. Holding it would make that write copy.
    ids: Weak<Attributes>,
    /// `None` when the query sees every memory.
    selection: Option<Arc<Selection>>,
    /// `None` follows all.
    relations: Option<BTreeSet<Relation>>,
    ages: EdgeAges,
    names: Arc<Names>,
    /// Memories looked at so far: the id of those that the query sees.
    resolved: Mutex<BTreeMap<MemoryHash, Option<MemoryId>>>,
    /// See [`PartitionAdjacency::until`].
    called_off: Arc<AtomicBool>,
}

/// How a query reads the age of edges.
#[derive(Clone, Copy, Debug)]
pub struct EdgeAges {
    pub now_millis: u64,
    /// The query's own law; `None`: the space's.
    pub decay: Option<Decay>,
}

impl From<u64> for EdgeAges {
    /// The space's law at this time.
    fn from(now_millis: u64) -> Self {
        let decay = None;
        Self { now_millis, decay }
    }
}

impl Partition {
    /// The partition as it is now, for a spread that reads decay like this.
    #[must_use]
    pub fn adjacency(
        &self,
        filter: Option<Filter>,
        relations: Option<BTreeSet<Relation>>,
        ages: impl Into<EdgeAges>,
    ) -> PartitionAdjacency {
        let ages: EdgeAges = ages.into();
        let (selection, view, graph, attributes, ids) = {
            let published = self.published.read();
            let view = self.view_of(&published);
            let selection = published.selection(&view, filter).map(Arc::new);
            let decay = ages.decay.unwrap_or(view.state.config.decay);
            // The arrays of a space without decay know no ages: such a query reads records.
            let knows_ages = |arrays: &Arc<_>| decay == Decay::None || has_ages(arrays);
            let reads_records = !published.graph.arrays().is_some_and(knows_ages);
            // Only then: writes copy parts of an index that a reader holds.
            let attributes =
                reads_records.then(|| (Arc::clone(&published.attributes), self.health.clone()));
            let ids = Arc::downgrade(&published.attributes);
            (selection, view, published.graph.clone(), attributes, ids)
        };
        let decay = ages.decay.unwrap_or(view.state.config.decay);
        if graph.arrays().is_none() {
            self.graph_wanted.store(true, Ordering::Relaxed);
        }
        let arrays = graph.arrays().filter(|_| attributes.is_none());
        let projected = arrays.map(|arrays| {
            Arc::new(Projected {
                graph: Arc::clone(arrays),
                changed: graph.changed().clone(),
                decay,
                now_millis: ages.now_millis,
                filtered: selection.is_some(),
            })
        });
        let resolved = Mutex::default();
        PartitionAdjacency {
            view,
            names: Arc::clone(&self.names),
            graph,
            projected,
            attributes,
            ids,
            selection,
            relations,
            ages,
            resolved,
            called_off: Arc::default(),
        }
    }
}

fn has_ages(arrays: &Projection) -> bool {
    arrays.edges() == 0 || arrays.has_stamps()
}

impl PartitionAdjacency {
    /// Reads no more records from when `called_off` is set: without arrays, a step over a large graph takes
    /// long after nobody waits for it any more.
    #[must_use]
    pub fn until(self, called_off: Arc<AtomicBool>) -> Self {
        Self { called_off, ..self }
    }

    fn check(&self) -> Result<(), ReadError> {
        match self.called_off.load(Ordering::Relaxed) {
            true => Err(ReadError::CalledOff),
            false => Ok(()),
        }
    }

    /// The same state, read from the store alone.
    #[cfg(test)]
    pub(in crate::partition) fn without_arrays(&self) -> Self {
        Self {
            view: self.view.clone(),
            names: Arc::default(),
            graph: GraphVersion::default(),
            projected: None,
            attributes: None,
            ids: Weak::new(),
            selection: self.selection.clone(),
            relations: self.relations.clone(),
            ages: self.ages,
            resolved: Mutex::default(),
            called_off: Arc::clone(&self.called_off),
        }
    }

    fn look_up(&self, memory: MemoryHash) -> Result<Option<MemoryId>, StorageError> {
        if let Some(known) = self.resolved.lock().get(&memory) {
            return Ok(known.clone());
        }
        let id = match &self.selection {
            Some(selection) if !selection.has_memory(memory)? => None,
            _ => self.view.id_of(memory)?,
        };
        self.resolved.lock().insert(memory, id.clone());
        Ok(id)
    }

    fn decay(&self) -> Decay {
        self.ages.decay.unwrap_or(self.view.state.config.decay)
    }

    fn follows(&self, relation: &Relation) -> bool {
        let followed = |relations: &BTreeSet<_>| relation.is_among(relations);
        self.relations.as_ref().is_none_or(followed)
    }

    #[cfg(test)]
    pub(in crate::partition) fn in_edges(
        &self,
        memory: MemoryHash,
        push: impl FnMut(InEdge),
    ) -> Result<(), ReadError> {
        self.selected_in_edges(memory, |_| Ok(ControlFlow::Continue(true)), push)
    }

    /// The live edges of followed relations into a memory, from those sources of this partition that `select` chooses.
    pub(super) fn selected_in_edges(
        &self,
        memory: MemoryHash,
        mut select: impl FnMut(MemoryHash) -> SourceChoice,
        mut push: impl FnMut(InEdge),
    ) -> Result<(), ReadError> {
        let view = &self.view;
        let mut select = |source| match self.is_foreign(source) {
            true => Ok(ControlFlow::Continue(false)),
            false => select(source),
        };
        let mut push = |edge: InEdge| {
            if self.follows(&edge.relation) {
                push(edge);
            }
        };
        let only_in_log = view.overlay.in_edges(memory).next().is_none();
        let (decay, now_millis) = (self.decay(), self.ages.now_millis);
        // Without arrays that know the ages that this query reads, the records do.
        if only_in_log
            && self.projected.is_some()
            && self
                .graph
                .in_edges(view, memory, (&decay, now_millis), &mut select, &mut push)?
        {
            return Ok(());
        }
        let beside: BTreeSet<EdgeKey> = view.overlay.in_edges(memory).cloned().collect();
        let stored = read::in_edges(&*view.reader, view.partition, memory)
            .filter(|key| !key.as_ref().is_ok_and(|key| beside.contains(key)));
        for key in stored.chain(beside.iter().cloned().map(Ok)) {
            let key = key?;
            match select(key.from)? {
                ControlFlow::Break(()) => break,
                ControlFlow::Continue(false) => continue,
                ControlFlow::Continue(true) => {}
            }
            let record = read::edge(&*view.reader, view.partition, &key)?;
            let removals = read::source_removals(&*view.reader, view.partition, key.from)?;
            let value = view.value(&key, record.as_ref(), removals.as_ref())?;
            if value.is_live() {
                push(InEdge {
                    from: key.from,
                    weight: value.weight(&decay, now_millis),
                    relation: key.relation,
                });
            }
        }
        Ok(())
    }

    /// Whether more than `edges_max` edges from visible memories certainly lead to a memory, as far as
    /// the first `scan_max` sources in the arrays tell. Ignores the query's relations.
    pub(super) fn has_more_in_edges(
        &self,
        memory: MemoryHash,
        edges_max: usize,
        scan_max: usize,
    ) -> Result<bool, StorageError> {
        let mut count = 0;
        for source in self.graph.unchanged_sources(memory).take(scan_max) {
            count += usize::from(self.selection.is_none() || !self.hides(source)?);
            if count > edges_max {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the query's filter, or its expiry, hides a memory that exists.
    pub(in crate::partition) fn hides(&self, memory: MemoryHash) -> Result<bool, StorageError> {
        let hides = |selection: &Arc<Selection>| Ok(!selection.has_memory(memory)?);
        self.selection.as_ref().map_or(Ok(false), hides)
    }

    /// Whether the query has a scope, and the memory is not in it.
    pub(super) fn is_foreign(&self, memory: MemoryHash) -> bool {
        (self.selection.as_ref()).is_some_and(|it| it.is_foreign(memory))
    }

    /// The id of a memory that exists and passes the query's filter.
    pub(in crate::partition) fn name(
        &self,
        memory: MemoryHash,
    ) -> Result<Option<MemoryId>, ReadError> {
        Ok(self.look_up(memory)?)
    }

    /// Without the overlay; `false` when the arrays cannot tell.
    fn out_edges_of_log(
        &self,
        memory: MemoryHash,
        sink: &mut Vec<OutEdge>,
    ) -> Result<bool, ReadError> {
        if self.projected.is_none() {
            return Ok(false);
        }
        let push = |edge: OutEdge| {
            if self.follows(&edge.relation) {
                sink.push(edge);
            }
        };
        let (decay, now_millis) = (self.decay(), self.ages.now_millis);
        self.graph
            .out_edges(&self.view, memory, (&decay, now_millis), push)
    }
}

impl Adjacency for PartitionAdjacency {
    type Error = ReadError;

    fn resolve(&self, memory: MemoryHash) -> Result<bool, ReadError> {
        if let Some(selection) = &self.selection {
            self.check()?;
            return Ok(selection.has_memory(memory)?);
        }
        if let Some((attributes, health)) = &self.attributes {
            let row = attributes.row_of(memory);
            let exists = row.is_some_and(|row| !attributes.is_schema(row));
            health.check()?;
            return Ok(exists);
        }
        match self.graph.exists(&self.view, memory)? {
            Some(exists) => Ok(exists),
            None => {
                self.check()?;
                Ok(self.look_up(memory)?.is_some())
            }
        }
    }

    fn out_edges(&self, memory: MemoryHash, sink: &mut Vec<OutEdge>) -> Result<(), ReadError> {
        let view = &self.view;
        let only_in_log = view.overlay.out_edges(memory).next().is_none();
        if only_in_log && self.out_edges_of_log(memory, sink)? {
            return Ok(());
        }
        self.check()?;
        let removals = read::source_removals(&*view.reader, view.partition, memory)?;
        let mut beside: BTreeSet<_> = view.overlay.out_edges(memory).collect();
        let range = keys::out_edges(view.partition, memory);
        let mut push = |key: &EdgeKey, record: Option<&EdgeRecord>| -> Result<(), StorageError> {
            if !self.follows(&key.relation) {
                return Ok(());
            }
            let value = view.value(key, record, removals.as_ref())?;
            let overlay = view.overlay.of_edge(key);
            let to = record
                .map(|record| &record.to)
                .or_else(|| Some(&overlay.first()?.to));
            if let (true, Some(to)) = (value.is_live(), to) {
                sink.push(OutEdge {
                    to: key.to,
                    slot: to.hash_slot(),
                    relation: key.relation.clone(),
                    weight: value.weight(&self.decay(), self.ages.now_millis),
                });
            }
            Ok(())
        };
        for entry in read::edges(&*view.reader, &range) {
            let (key, value) = entry?;
            let record = read::decode_edge(&value)?;
            beside.remove(&key);
            push(&key, Some(&record))?;
        }
        for key in beside {
            push(key, None)?;
        }
        Ok(())
    }

    /// Without arrays, one cursor reads the edges of all sources that the overlay has none of.
    fn visit_out_edges(
        &self,
        sources: &[MemoryHash],
        visit: &mut dyn FnMut(usize, OutEdge<&Relation>),
    ) -> Result<(), ReadError> {
        self.check()?;
        let view = &self.view;
        let (mut edges, mut positions, mut ranges) = (Vec::new(), Vec::new(), Vec::new());
        for (position, source) in sources.iter().enumerate() {
            if self.projected.is_some() || view.overlay.out_edges(*source).next().is_some() {
                self.out_edges(*source, &mut edges)?;
                edges.drain(..).for_each(|it| visit(position, it.lend()));
            } else {
                positions.push(position);
                ranges.push(keys::out_edges(view.partition, *source));
            }
        }
        if ranges.is_empty() {
            return Ok(());
        }
        let (decay, is_whole) = (self.decay(), view.state.slots == SlotRange::ALL);
        read::visit_edges(&*view.reader, &ranges, |number, edge| {
            if edge.value.is_live() && self.follows(edge.relation) {
                let edge = OutEdge {
                    to: edge.to,
                    // Any slot leads to a space's only partition.
                    slot: match is_whole {
                        true => HashSlot(0),
                        false => HashSlot::of(edge.to_id),
                    },
                    relation: edge.relation,
                    weight: edge.value.weight(&decay, self.ages.now_millis),
                };
                visit(positions[number], edge);
            }
            Ok(())
        })
    }

    fn id(&self, memory: MemoryHash) -> Result<MemoryId, ReadError> {
        if let Some(id) = self.names.get(memory) {
            return Ok(id);
        }
        let id = match self.ids.upgrade().and_then(|it| it.id(memory)) {
            None => self.look_up(memory)?,
            indexed => indexed,
        };
        let id = id.ok_or_else(|| StorageError::Corrupt {
            what: format!("memory {memory:?}"),
            reason: "a query resolved it, but it is not in the query's view".into(),
        })?;
        self.names.keep(memory, id.clone());
        Ok(id)
    }

    fn ids_at_hand(&self, memories: &[MemoryHash]) -> Option<Vec<MemoryId>> {
        self.names.get_all(memories)
    }

    fn pinned(&self) -> EdgeContext {
        self.view.context()
    }

    fn projected(&self) -> Option<&Arc<Projected>> {
        self.projected.as_ref()
    }
}
