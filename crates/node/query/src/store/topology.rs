//! A part of the graph as arrays or as shards, for algorithms. Where it can, it copies the engine's columns and makes no
//! handles for edges.

use engram_core::transaction::Heading;
use engram_core::types::{MemoryHash, Relation};
use engram_cypher::algorithms::Meter;
use engram_cypher::algorithms::sharded::{InProcess, Key, Ordered, Sharded, Shards};
use engram_cypher::store::{Projection, Topology, Weight, gather_topology};
use engram_cypher::{NodeId, RelationshipId, Result};
use rustc_hash::FxHashMap;

use super::EngineStore;
use super::caches::WEIGHT_TOKEN;
use super::columns::Direct;
use crate::algorithms::{NamedWeight, OnNodes, Plan, load};

/// A node's share of the arrays and of the table of numbers.
const NODE_BYTES: usize = 56;
const EDGE_BYTES: usize = 12;

type Progress<'a> = &'a mut dyn FnMut(usize) -> Result<()>;

impl EngineStore {
    pub(super) fn gather_topology(
        &self,
        projection: &Projection,
        progress: Progress<'_>,
    ) -> Result<Topology> {
        let weights = &projection.weights.0;
        let is_weighted = !weights.is_empty();
        let reads_edges = projection.with_relationships
            || (weights.iter()).any(|it| it.key != WEIGHT_TOKEN || it.kind.is_some())
            || is_weighted && self.observed.is_some();
        if reads_edges || self.is_remote() {
            return gather_topology(self, projection, progress);
        }
        let mut topology = Topology::default();
        topology.nodes = self.projected_nodes(projection, progress)?;
        if let Some(direct) = &self.direct {
            return self.add_direct_edges(direct, topology, projection, progress);
        }
        let (handles, snapshot) = (self.handles.borrow(), self.snapshot());
        let hashes = topology.nodes.iter().map(|it| handles.place(*it).1);
        let numbers = FxHashMap::from_iter(hashes.map(|it| u128::from_le_bytes(it.0)).zip(0_u32..));
        let types = handles.names(&projection.types);
        topology.offsets.push(0);
        for node in &topology.nodes {
            let ((part, hash), before) = (handles.place(*node), topology.targets.len());
            let part = &snapshot.parts[part];
            let view = part.view().ok_or_else(|| self.unfit())?;
            let read = view.edges((hash, Heading::Out), &types, &mut |edge| {
                if let Some(target) = numbers.get(&u128::from_le_bytes(edge.memory.0)) {
                    topology.targets.push(*target);
                    (topology.weights).extend(is_weighted.then(|| edge.weight.to_decimal()));
                }
            });
            read.map_err(|it| self.link.fail(part.unreadable(&it)))?;
            topology.offsets.push(topology.targets.len());
            self.observe_edges(
                (*node, Heading::Out),
                &projection.types,
                topology.targets.len() - before,
            );
            progress((topology.targets.len() - before) * EDGE_BYTES)?;
        }
        Ok(topology)
    }

    fn add_direct_edges(
        &self,
        direct: &Direct,
        mut topology: Topology,
        projection: &Projection,
        progress: Progress<'_>,
    ) -> Result<Topology> {
        let numbers =
            FxHashMap::from_iter(topology.nodes.iter().map(|it| it.0 as u32).zip(0_u32..));
        let is_weighted = !projection.weights.0.is_empty();
        let mut types = projection.types.clone();
        types.sort_unstable_by_key(|it| it.0);
        types.dedup();
        let types = self.names_in(direct, &types).clone();
        let (view, mut edges, mut targets) = (&direct.view, Vec::new(), Vec::new());
        topology.offsets.push(0);
        for node in &topology.nodes {
            let before = topology.targets.len();
            view.edges(
                (node.0 as u32, Heading::Out),
                &types,
                [&mut edges, &mut targets],
            );
            self.observe_edges((*node, Heading::Out), &projection.types, edges.len());
            for (edge, target) in edges.drain(..).zip(targets.drain(..)) {
                if let Some(target) = numbers.get(&target) {
                    let (_, view, edge) = view.locate(edge);
                    topology.targets.push(*target);
                    (topology.weights).extend(is_weighted.then(|| view.weight(edge).to_decimal()));
                }
            }
            topology.offsets.push(topology.targets.len());
            progress((topology.targets.len() - before) * EDGE_BYTES)?;
        }
        Ok(topology)
    }

    fn projected_nodes(
        &self,
        projection: &Projection,
        progress: Progress<'_>,
    ) -> Result<Vec<NodeId>> {
        let mut nodes = Vec::new();
        for at in 0..projection.labels.len().max(1) {
            let label = Vec::from_iter(projection.labels.get(at).copied());
            for node in self.scan(self.lookup_of(&label), label) {
                progress(NODE_BYTES)?;
                nodes.push(node?);
            }
        }
        if !nodes.is_sorted_by_key(|node| self.place_of(*node).1) {
            nodes.sort_by_cached_key(|node| self.place_of(*node).1);
        }
        nodes.dedup();
        Ok(nodes)
    }

    /// Observes a projection by its labels and types. Returns `false` instead if the transaction can still list its
    /// reads one by one, which conflicts with fewer writes.
    fn observe_whole(&self, projection: &Projection) -> Result<bool> {
        let labels =
            (0..projection.labels.len().max(1)).map(|at| projection.labels.get(at).copied());
        let lookups = Vec::from_iter(labels.map(|it| self.lookup_of(it.as_slice())));
        if self.is_observing() {
            let mut largest = 0;
            for lookup in &lookups {
                largest = largest.max(self.count(lookup.clone())?);
            }
            if self.can_observe(largest) {
                return Ok(false);
            }
            self.stop_listing();
        }
        lookups.iter().for_each(|it| self.observe_lookup(None, it));
        self.observe_types(&projection.types);
        // A conflict would otherwise show only after the algorithm has run.
        if !self.link.has_committed() {
            self.check_settled()?;
        }
        Ok(true)
    }

    fn load_here(&self, plan: &Plan, meter: &mut dyn Meter) -> Result<Option<InProcess>> {
        let mut columns = Vec::new();
        for part in 0..plan.homes.len() {
            columns.extend(self.columns_of(part)?);
        }
        if columns.len() < plan.homes.len() {
            return Ok(None);
        }
        let views = Vec::from_iter((0..).zip(columns.iter().map(|it| &**it)));
        Ok(load(plan, &views, meter)?.map(|it| InProcess::new(vec![it])))
    }
}

impl Sharded for EngineStore {
    fn is_spread(&self) -> bool {
        !self.snapshot().is_local()
    }

    fn load(
        &self,
        projection: &Projection,
        ordered: Ordered,
        meter: &mut dyn Meter,
    ) -> Result<Option<Box<dyn Shards + '_>>> {
        let is_spread = self.is_spread();
        let has_tasks = || self.snapshot().views().next().is_some();
        if is_spread && !has_tasks() || !self.observe_whole(projection)? {
            return Ok(None);
        }
        let (handles, snapshot) = (self.handles.borrow(), self.snapshot());
        let named = |it: &Weight| NamedWeight {
            kind: it.kind.map(|it| handles.name(it).to_string()),
            key: handles.name(it.key).to_string(),
            default: it.default,
        };
        let plan = Plan {
            labels: handles.names(&projection.labels),
            types: handles.names(&projection.types),
            weights: projection.weights.0.iter().map(named).collect(),
            is_ordered: ordered == Ordered::Always,
            orders_weighted: ordered == Ordered::IfWeighted,
            with_relations: projection.with_relationships,
            homes: snapshot
                .parts
                .iter()
                .map(|it| (it.place.slots.start, 0))
                .collect(),
        };
        Ok(match is_spread {
            true => OnNodes::open(&self.link, &snapshot, plan, &self.pushdown.traffic)?
                .map(|it| Box::new(it) as _),
            false => self.load_here(&plan, meter)?.map(|it| Box::new(it) as _),
        })
    }

    fn key(&self, node: NodeId) -> Key {
        Key::from_be_bytes(self.place_of(node).1.0)
    }

    fn handles(&self, nodes: &mut dyn Iterator<Item = (u16, Key)>) -> Result<Vec<NodeId>> {
        let mut handles = self.handles.borrow_mut();
        let found =
            nodes.map(|(part, key)| handles.node(part.into(), MemoryHash(key.to_be_bytes())));
        let found = Vec::from_iter(found);
        drop(handles);
        self.account().map(|()| found)
    }

    fn relationship(&self, [start, end]: [NodeId; 2], relation: &str) -> Result<RelationshipId> {
        let relation = Relation::new(relation).ok_or_else(|| self.unfit())?;
        let neighbor = (self.handles.borrow_mut()).neighbor((start, Heading::Out), end, &relation);
        self.account().map(|()| neighbor.relationship)
    }
}
