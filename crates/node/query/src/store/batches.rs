//! The store as the executor reads it in batches. Handles are then positions in columns.

use engram_core::transaction::Heading;
use engram_core::value::Cell;
use engram_cypher::store::{Columns, Direction, Expansion, NO_HANDLE, Piece, Token, Way};

use super::batch_reads::Kind;
use super::caches::{EMBEDDING_TOKEN, WEIGHT_TOKEN, is_node_field};
use super::columns::{Direct, edge_field, node_field};
use super::lookups::FIRST_PAGE_NODES;
use super::relationships::headings;
use super::{EngineStore, Region};

/// A smaller batch starts no column of embeddings.
const KEPT_EMBEDDINGS_MIN: usize = 64;

impl EngineStore {
    /// The store lends itself as [`Columns`] only if it has them.
    pub(super) fn lent(&self) -> &Direct {
        self.direct
            .as_ref()
            .unwrap_or_else(|| unreachable!("the store has no columns"))
    }

    fn are_universal(&self, labels: &[Token]) -> bool {
        let direct = self.lent();
        (labels.iter()).all(|it| direct.view.is_universal(&self.name_in(direct, *it)))
    }

    /// Whether a shortcut may replace a scan of so many nodes. A scan that can list its reads conflicts with fewer writes.
    pub(super) fn may_skip_scan(&self, nodes: u64) -> bool {
        !self.can_observe(nodes)
    }
}

impl Columns for EngineStore {
    fn node_cells(&self, nodes: &[u32], key: Token) -> Vec<Cell<'_>> {
        self.observe_batch(Kind::Node, nodes);
        let direct = self.lent();
        let mut cells = direct.view.node_cells(nodes, &self.name_in(direct, key));
        if is_node_field(key) {
            for (cell, node) in cells
                .iter_mut()
                .zip(nodes)
                .filter(|it| *it.0 == Cell::Null && *it.1 != NO_HANDLE)
            {
                let (_, view, vertex) = direct.view.locate(*node);
                *cell = node_field(view, vertex, key);
            }
        }
        cells
    }

    fn relationship_cells(&self, edges: &[u32], key: Token) -> Vec<Cell<'_>> {
        self.observe_batch(Kind::Relationship, edges);
        let direct = self.lent();
        let mut cells = direct.view.edge_cells(edges, &self.name_in(direct, key));
        if key == WEIGHT_TOKEN {
            for (cell, edge) in cells
                .iter_mut()
                .zip(edges)
                .filter(|it| *it.0 == Cell::Null && *it.1 != NO_HANDLE)
            {
                let (_, view, edge) = direct.view.locate(*edge);
                *cell = edge_field(view, edge, key);
            }
        }
        cells
    }

    fn embeddings(
        &self,
        nodes: &[u32],
        key: Token,
        visit: &mut dyn FnMut(usize, &[f32]) -> Option<()>,
    ) -> Option<()> {
        let (direct, snapshot) = (self.lent(), self.snapshot());
        // A stored property with the name of the field takes its place.
        let stored = (key == EMBEDDING_TOKEN)
            .then(|| direct.view.node_cells(nodes, &self.name_in(direct, key)))?;
        if stored.iter().any(|it| *it != Cell::Null) {
            return None;
        }
        self.observe_batch(Kind::Node, nodes);
        if nodes.len() >= KEPT_EMBEDDINGS_MIN {
            self.expect_many_rounds();
        }
        let mut by_part = vec![Vec::new(); direct.view.parts().len()];
        for (at, node) in nodes.iter().enumerate().filter(|it| *it.1 != NO_HANDLE) {
            let (part, _, vertex) = direct.view.locate(*node);
            by_part[part].push((at, vertex));
        }
        let bytes_max = match nodes.len() >= KEPT_EMBEDDINGS_MIN {
            true => self.memory.cache_bytes_max() / 2,
            false => 0,
        };
        for ((part, columns), nodes) in snapshot.parts.iter().zip(direct.view.parts()).zip(by_part)
        {
            part.view()?
                .scan_embeddings((columns, &nodes[..]), bytes_max, visit)?;
        }
        Some(())
    }

    fn types(&self, edges: &[u32]) -> Option<Vec<Token>> {
        let mut handles = self.handles.borrow_mut();
        let types = edges.iter().map(|&edge| {
            let (part, view, position) = self.lent().view.locate(edge);
            (edge.leading_ones() == 0).then(|| handles.token_of((part, view.kind(position))))
        });
        types.collect()
    }

    fn far_ends(&self, edges: &[u32], direction: Direction) -> Option<Vec<u32>> {
        let (view, [heading]) = (&self.lent().view, headings(direction)) else {
            return None;
        };
        let end = |edge: &u32| view.other_end(*edge, *heading).unwrap_or(NO_HANDLE);
        (edges.iter().all(|it| it.leading_ones() == 0)).then(|| edges.iter().map(end).collect())
    }

    fn label_sets(&self, nodes: &[u32]) -> Option<Vec<usize>> {
        if nodes.iter().any(|it| it.leading_ones() > 0) {
            return None;
        }
        self.observe_batch(Kind::Node, nodes);
        let places = nodes.iter().map(|it| self.lent().view.locate(*it));
        Some(places.map(|(_, view, node)| view.label_set(node)).collect())
    }

    fn have_label(&self, nodes: &[u32], label: Token) -> Vec<bool> {
        self.observe_batch(Kind::Label(label), nodes);
        let (view, name) = (&self.lent().view, self.name_in(self.lent(), label));
        match view.is_universal(&name) {
            true => nodes.iter().map(|it| *it != NO_HANDLE).collect(),
            false => view.have_label(nodes, &name),
        }
    }

    fn expand(
        &self,
        nodes: &[u32],
        first: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize {
        let (view, types) = (&self.lent().view, self.names_in(self.lent(), way.types));
        let next = view.expand(
            (nodes, first),
            (headings(way.direction), &types),
            enough,
            [
                &mut found.origins,
                &mut found.relationships,
                &mut found.nodes,
            ],
        );
        self.observe_expansions(&nodes[first..next], way);
        next
    }

    fn expand_into(
        &self,
        [nodes, others]: [&[u32]; 2],
        mut next: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize {
        let (view, types) = (&self.lent().view, self.names_in(self.lent(), way.types));
        let mut filters = self.lent().pair_filters.borrow_mut();
        let [at_node, at_other] = filters.of(way.direction, &types);
        let is_observed = self.observed.is_some();
        while next < nodes.len() && found.nodes.len() < enough {
            let (node, other) = (nodes[next], others[next]);
            let is_null = node.max(other) == NO_HANDLE;
            let may_be_joined =
                !is_null && at_node.passes(view, node, other) && at_other.passes(view, other, node);
            let turns = match may_be_joined || is_observed && !is_null {
                true => 1 + usize::from(node != other),
                false => 0,
            };
            for heading in headings(way.direction).iter().take(turns) {
                let ends = if *heading == Heading::Out {
                    [node, other]
                } else {
                    [other, node]
                };
                self.observe_pair(ends);
                if may_be_joined {
                    view.edges_between(ends, &types, &mut found.relationships);
                }
            }
            for _ in found.nodes.len()..found.relationships.len() {
                found.origins.push(next as u32);
                found.nodes.push(other);
            }
            next += 1;
        }
        next
    }

    fn degrees(&self, nodes: &[u32], way: Way<'_>, labels: &[Token]) -> Option<Vec<u32>> {
        // A transaction that lists its reads has to list each test of a label.
        if !labels.is_empty() && (self.is_observing() || !self.are_universal(labels)) {
            return None;
        }
        let (view, types) = (&self.lent().view, self.names_in(self.lent(), way.types));
        let mut degrees = view.degrees(nodes, headings(way.direction)[0], &types)?;
        if way.direction == Direction::Both {
            let (incoming, mut loops) = (view.degrees(nodes, Heading::In, &types)?, Vec::new());
            for ((degree, incoming), node) in degrees.iter_mut().zip(incoming).zip(nodes) {
                if incoming.min(*degree) > 0 {
                    view.edges_between([*node; 2], &types, &mut loops);
                }
                *degree += incoming - loops.drain(..).len() as u32;
            }
        }
        self.observe_expansions(nodes, way);
        Some(degrees)
    }

    fn degree_bounds(&self, nodes: &[u32], way: Way<'_>) -> Vec<u32> {
        let (view, types) = (&self.lent().view, self.names_in(self.lent(), way.types));
        let bounds =
            (headings(way.direction).iter()).map(|it| view.degree_bounds(nodes, *it, &types));
        let add =
            |all: Vec<u32>, more| all.iter().zip(more).map(|(a, b): (_, u32)| a + b).collect();
        bounds.reduce(add).unwrap_or_default()
    }

    fn count_relationships(&self, types: &[Token], labels: &[Token]) -> Option<u64> {
        let direct = self.lent();
        if labels.is_empty() {
            let count = direct.view.count_edges(&self.names_in(direct, types))?;
            self.observe_search(|| Region::Counted(types.to_vec()));
            return Some(count);
        }
        let nodes = direct
            .view
            .parts()
            .iter()
            .map(|it| it.count_nodes(&[]) as u64);
        if !self.are_universal(labels) || !self.may_skip_scan(nodes.sum()) {
            return None;
        }
        self.stop_listing();
        self.observe_types(types);
        direct.view.count_edges(&self.names_in(direct, types))
    }

    fn first_nodes(
        &self,
        labels: &[Token],
        order: (Token, bool),
        count: usize,
    ) -> Option<Vec<u32>> {
        self.ranked_nodes(labels, order, count)
    }

    fn count_for_join(&self, labels: &[Token], keys: &[Token]) -> Option<usize> {
        let is_stored = |key: &Token| !is_node_field(*key) && !self.is_translated(*key);
        if self.is_observing() || !keys.iter().all(is_stored) {
            return None;
        }
        let nodes = self.count(self.lookup_of(labels)).ok()? as usize;
        // A short scan is not in the order of hashes.
        (nodes >= FIRST_PAGE_NODES.get()).then_some(nodes)
    }

    fn threads(&self) -> usize {
        self.idle_threads()
    }

    fn share(&self, pieces: usize, work: &(dyn Fn(Piece<'_>) + Sync)) {
        self.run_pieces(pieces, work);
    }
}
