//! Reads from the engine's columns.
//!
//! Where the only partition is on this node, handles are positions in its columns, and the executor reads in batches.
//! Otherwise a handle leads to a hash, and that to the columns of its partition if this node has them.

use std::cell::{Ref, RefCell};

use engram_core::partition::{ColumnView, Name};
use engram_core::text::document::PROPERTY;
use engram_core::transaction::Heading;
use engram_core::value::Cell;
use engram_cypher::store::{Columns, Direction, Expansion, NO_HANDLE, Neighbor, Token, Way};
use engram_cypher::{NodeId, RelationshipId, Result, Value};

use super::EngineStore;
use super::caches::{
    CONFIDENCE_TOKEN, CONTENT_TOKEN, EMBEDDING_TOKEN, EXPIRES_AT_TOKEN, ID_TOKEN, WEIGHT_TOKEN,
    is_node_field,
};
use super::observed::Read;
use super::relationships::headings;

/// The columns whose positions are the handles of a transaction.
pub struct Direct {
    pub view: ColumnView,
    /// By token.
    names: RefCell<Vec<Name>>,
    /// Buffers for one call.
    types: RefCell<Vec<Name>>,
    edges: RefCell<Vec<u32>>,
}

impl Direct {
    pub fn new(view: ColumnView) -> Self {
        Self {
            view,
            names: RefCell::default(),
            types: RefCell::default(),
            edges: RefCell::default(),
        }
    }
}

/// The value of a key that a node has no stored property under.
fn node_field(view: &ColumnView, node: u32, key: Token) -> Cell<'_> {
    match key {
        _ if node == NO_HANDLE => Cell::Null,
        ID_TOKEN | EMBEDDING_TOKEN => Cell::Omitted,
        CONTENT_TOKEN => view.node_cell(node, Name::CONTENT),
        EXPIRES_AT_TOKEN => view.node_cell(node, Name::EXPIRES_AT),
        CONFIDENCE_TOKEN => match view.node_cell(node, Name::CONFIDENCE) {
            Cell::Null => Cell::Float(1.0),
            stored => stored,
        },
        _ => Cell::Null,
    }
}

/// As [`node_field`], for a relationship.
fn edge_field(view: &ColumnView, edge: u32, key: Token) -> Cell<'_> {
    match key {
        WEIGHT_TOKEN if edge != NO_HANDLE => Cell::Float(view.weight(edge).to_decimal()),
        _ => Cell::Null,
    }
}

impl EngineStore {
    /// `None` if another node has the part, or its columns are being built.
    pub(super) fn columns_of(&self, part: usize) -> Result<Option<Ref<'_, ColumnView>>> {
        let mut outcome = Ok(());
        let columns = Ref::filter_map(self.snapshot(), |snapshot| {
            let part = &snapshot.parts[part];
            let columns = part.view()?.columns();
            columns
                .map_err(|it| outcome = Err(self.link.fail(part.unreadable(&it))))
                .ok()?
        });
        outcome.map(|()| columns.ok())
    }

    #[inline]
    pub(super) fn name_in(&self, direct: &Direct, token: Token) -> Name {
        let mut names = direct.names.borrow_mut();
        while names.len() <= token.0 as usize {
            let next = Token(names.len() as u32);
            names.push(direct.view.name(self.handles.borrow().name(next)));
        }
        names[token.0 as usize]
    }

    #[inline]
    fn types_in<'d>(
        &self,
        direct: &'d Direct,
        types: &[Token],
    ) -> std::cell::RefMut<'d, Vec<Name>> {
        let mut names = direct.types.borrow_mut();
        names.clear();
        types
            .iter()
            .for_each(|it| names.push(self.name_in(direct, *it)));
        names
    }

    /// A node's property or field. `None` if its record has to be read.
    #[inline]
    pub(super) fn node_value(&self, node: NodeId, key: Token) -> Result<Option<Value>> {
        self.observe_read(Read::Node(node));
        let read = |view: &ColumnView, vertex, name| match view.node_cell(vertex, name) {
            Cell::Null if key == ID_TOKEN => self.indexed_element_id(node).map(Value::from),
            Cell::Null => self
                .decoded
                .borrow_mut()
                .value_of(node_field(view, vertex, key)),
            Cell::Encoded(_) if self.is_translated(key) => None,
            cell => self.decoded.borrow_mut().value_of(cell),
        };
        if let Some(direct) = &self.direct {
            return Ok(read(&direct.view, node.0 as u32, self.name_in(direct, key)));
        }
        let (part, hash) = self.place_of(node);
        let columns = self.columns_of(part)?;
        Ok(columns.and_then(|it| {
            read(
                &it,
                it.node(hash)?,
                it.name(self.handles.borrow().name(key)),
            )
        }))
    }

    /// As [`Self::node_value`], for a relationship.
    #[inline]
    pub(super) fn edge_value(
        &self,
        relationship: RelationshipId,
        key: Token,
    ) -> Result<Option<Value>> {
        self.observe_read(Read::Relationship(relationship));
        let read = |view: &ColumnView, edge, name| match view.edge_cell(edge, name) {
            Cell::Null => self
                .decoded
                .borrow_mut()
                .value_of(edge_field(view, edge, key)),
            cell => self.decoded.borrow_mut().value_of(cell),
        };
        if let Some(direct) = &self.direct {
            return Ok(read(
                &direct.view,
                relationship.0 as u32,
                self.name_in(direct, key),
            ));
        }
        let start = self.handles.borrow_mut().ends(relationship).start;
        let Some(columns) = self.columns_of(self.place_of(start).0)? else {
            return Ok(None);
        };
        let edge = columns.find_edge(&self.key_of(relationship)?.1);
        Ok(edge.and_then(|it| read(&columns, it, columns.name(self.handles.borrow().name(key)))))
    }

    /// A scope sees other ids in the marks of a document than are stored.
    fn is_translated(&self, key: Token) -> bool {
        **self.handles.borrow().name(key) == *PROPERTY && self.scope().is_some()
    }

    pub(super) fn direct_labels(&self, node: NodeId) -> Option<Vec<Token>> {
        let labels = self.direct.as_ref()?.view.labels(node.0 as u32);
        self.observe_read(Read::Node(node));
        Some(
            labels
                .into_iter()
                .map(|it| self.handles.borrow_mut().token_of(it))
                .collect(),
        )
    }

    /// The properties of a node or a relationship, in the order of their keys. `None` if its record has to be read.
    pub(super) fn direct_properties(&self, entity: Read) -> Option<Vec<(Token, Value)>> {
        let view = &self.direct.as_ref()?.view;
        let (cells, is_field): (_, fn(Token) -> bool) = match entity {
            Read::Node(it) => (view.node_properties(it.0 as u32)?, is_node_field),
            Read::Relationship(it) => (view.edge_properties(it.0 as u32)?, |key| {
                key == WEIGHT_TOKEN
            }),
            Read::Edges(..) | Read::Between(_) => return None,
        };
        let mut properties = Vec::with_capacity(cells.len());
        for (name, cell) in cells {
            let key = self.handles.borrow_mut().token_of(name);
            let value = self
                .decoded
                .borrow_mut()
                .value_of(cell)
                .filter(|_| !self.is_translated(key))?;
            properties.extend((!is_field(key)).then_some((key, value)));
        }
        let handles = self.handles.borrow();
        properties.sort_unstable_by_key(|it| handles.name(it.0));
        self.observe_read(entity);
        Some(properties)
    }

    /// Appends the relationships of a node, or only those whose other end is `other`.
    pub(super) fn direct_neighbors(
        &self,
        direct: &Direct,
        (node, other): (NodeId, Option<NodeId>),
        way: Way<'_>,
        found: &mut Vec<Neighbor>,
    ) {
        let (view, types, mut edges) = (
            &direct.view,
            self.types_in(direct, way.types),
            direct.edges.borrow_mut(),
        );
        for (turn, &heading) in headings(way.direction).iter().enumerate() {
            edges.clear();
            if let Some(other) = other {
                let ends = if heading == Heading::Out {
                    [node, other]
                } else {
                    [other, node]
                };
                self.observe_read(Read::Between(ends));
                view.edges_between(ends.map(|it| it.0 as u32), &types, &mut edges);
            } else {
                view.edges((node.0 as u32, heading), &types, &mut edges);
                self.observe_edges((node, heading), way.types, edges.len());
            }
            let neighbors = edges.iter().map(|&edge| Neighbor {
                relationship: RelationshipId(edge.into()),
                node: NodeId(view.other_end(edge, heading).into()),
                kind: match way.types {
                    [only] => *only,
                    _ => self.handles.borrow_mut().token_of(view.kind(edge)),
                },
            });
            // The first heading has found the loops.
            found.extend(neighbors.filter(|it| turn == 0 || it.node != node));
        }
    }

    /// The store lends itself as [`Columns`] only if it has them.
    fn lent(&self) -> &Direct {
        self.direct
            .as_ref()
            .unwrap_or_else(|| unreachable!("the store has no columns"))
    }

    fn observe_each(&self, handles: &[u32], read: fn(u64) -> Read) {
        if self.is_observing() {
            (handles.iter().filter(|it| **it != NO_HANDLE))
                .for_each(|it| self.observe_read(read((*it).into())));
        }
    }

    /// Whether a test of these labels can be left out. A transaction that lists its reads has to list each test.
    fn are_universal(&self, labels: &[Token]) -> bool {
        (labels.iter()).all(|it| {
            !self.is_observing()
                && self
                    .lent()
                    .view
                    .is_universal(self.name_in(self.lent(), *it))
        })
    }
}

impl Columns for EngineStore {
    fn node_cells(&self, nodes: &[u32], key: Token) -> Vec<Cell<'_>> {
        self.observe_each(nodes, |it| Read::Node(NodeId(it)));
        let direct = self.lent();
        let mut cells = direct.view.node_cells(nodes, self.name_in(direct, key));
        if is_node_field(key) {
            for (cell, node) in cells.iter_mut().zip(nodes).filter(|it| *it.0 == Cell::Null) {
                *cell = node_field(&direct.view, *node, key);
            }
        }
        cells
    }

    fn relationship_cells(&self, edges: &[u32], key: Token) -> Vec<Cell<'_>> {
        self.observe_each(edges, |it| Read::Relationship(RelationshipId(it)));
        let direct = self.lent();
        let mut cells = direct.view.edge_cells(edges, self.name_in(direct, key));
        if key == WEIGHT_TOKEN {
            for (cell, edge) in cells.iter_mut().zip(edges).filter(|it| *it.0 == Cell::Null) {
                *cell = edge_field(&direct.view, *edge, key);
            }
        }
        cells
    }

    fn have_label(&self, nodes: &[u32], label: Token) -> Vec<bool> {
        if self.is_observing() {
            (nodes.iter().filter(|it| **it != NO_HANDLE))
                .for_each(|it| self.observe_label(NodeId((*it).into()), label));
        }
        let (view, name) = (&self.lent().view, self.name_in(self.lent(), label));
        match view.is_universal(name) {
            true => nodes.iter().map(|it| *it != NO_HANDLE).collect(),
            false => nodes.iter().map(|it| view.has_label(*it, name)).collect(),
        }
    }

    fn expand(
        &self,
        nodes: &[u32],
        mut next: usize,
        way: Way<'_>,
        enough: usize,
        found: &mut Expansion,
    ) -> usize {
        let (view, types) = (&self.lent().view, self.types_in(self.lent(), way.types));
        let (edges, is_observing) = (&mut found.relationships, self.is_observing());
        if let ([heading], false) = (headings(way.direction), is_observing) {
            next = view.expand(
                (nodes, next),
                (*heading, &types),
                enough,
                [&mut found.origins, edges],
            );
            let new = edges[found.nodes.len()..].iter();
            found
                .nodes
                .extend(new.map(|it| view.other_end(*it, *heading)));
            return next;
        }
        while next < nodes.len() && edges.len() < enough {
            let node = nodes[next];
            for (turn, &heading) in headings(way.direction).iter().enumerate() {
                let start = edges.len();
                view.edges((node, heading), &types, edges);
                if is_observing && node != NO_HANDLE {
                    self.observe_edges(
                        (NodeId(node.into()), heading),
                        way.types,
                        edges.len() - start,
                    );
                }
                if turn > 0 {
                    edges
                        .extract_if(start.., |it| view.other_end(*it, heading) == node)
                        .for_each(drop);
                }
                for edge in &edges[start..] {
                    found.origins.push(next as u32);
                    found.nodes.push(view.other_end(*edge, heading));
                }
            }
            next += 1;
        }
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
        let (view, types) = (&self.lent().view, self.types_in(self.lent(), way.types));
        while next < nodes.len() && found.nodes.len() < enough {
            let (node, other) = (nodes[next], others[next]);
            let turns = if node.max(other) == NO_HANDLE {
                0
            } else {
                1 + usize::from(node != other)
            };
            for heading in headings(way.direction).iter().take(turns) {
                let ends = if *heading == Heading::Out {
                    [node, other]
                } else {
                    [other, node]
                };
                self.observe_read(Read::Between(ends.map(|it| NodeId(it.into()))));
                view.edges_between(ends, &types, &mut found.relationships);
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
        if !self.are_universal(labels) {
            return None;
        }
        let (view, types) = (&self.lent().view, self.types_in(self.lent(), way.types));
        if let ([heading], false) = (headings(way.direction), self.is_observing()) {
            return view.degrees(nodes, *heading, &types);
        }
        let (mut degrees, mut loops) = (vec![0; nodes.len()], Vec::new());
        for (total, &node) in degrees
            .iter_mut()
            .zip(nodes)
            .filter(|it| *it.1 != NO_HANDLE)
        {
            for &heading in headings(way.direction) {
                let degree = view.degree((node, heading), &types)?;
                self.observe_edges((NodeId(node.into()), heading), way.types, degree);
                *total += degree as u32;
            }
            if way.direction == Direction::Both {
                view.edges_between([node; 2], &types, &mut loops);
                *total -= loops.drain(..).len() as u32;
            }
        }
        Some(degrees)
    }

    fn count_relationships(&self, types: &[Token], labels: &[Token]) -> Option<u64> {
        let direct = self.lent();
        let are_universal = labels
            .iter()
            .all(|it| direct.view.is_universal(self.name_in(direct, *it)));
        // A scan lists its reads, and so conflicts with fewer writes.
        if !are_universal || self.can_observe(direct.view.count_nodes(&[]) as u64) {
            return None;
        }
        self.observe_everything();
        direct.view.count_edges(&self.types_in(direct, types))
    }
}
