//! A part of the graph as arrays, for algorithms. Where it can, it copies the engine's columns and makes no handles for edges.

use engram_core::transaction::Heading;
use engram_cypher::store::{Projection, Topology, gather_topology};
use engram_cypher::{NodeId, Result};
use rustc_hash::FxHashMap;

use super::EngineStore;
use super::caches::WEIGHT_TOKEN;
use super::columns::Direct;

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
        let reads_edges = projection.with_relationships
            || projection.weight.is_some_and(|key| key != WEIGHT_TOKEN)
            || projection.weight.is_some() && self.observed.is_some();
        if reads_edges || !self.snapshot().is_local() {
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
                    (topology.weights).extend(projection.weight.map(|_| edge.weight.to_decimal()));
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
                    (topology.weights)
                        .extend(projection.weight.map(|_| view.weight(edge).to_decimal()));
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
}
