//! Reads from the engine's columns.
//!
//! Where this node has all partitions, or copies of their columns, handles are positions in their columns, and the executor reads in batches.
//! Otherwise a handle leads to a hash, and that to the columns of its partition if this node has them.

use std::cell::{Ref, RefCell, RefMut};
use std::sync::Arc;

use engram_core::partition::{ColumnView, JoinedColumns, Name};
use engram_core::text::document::PROPERTY;
use engram_core::transaction::Heading;
use engram_core::types::Value as Stored;
use engram_core::value::Cell;
use engram_cypher::store::{Neighbor, Token, Way};
use engram_cypher::{NodeId, RelationshipId, Result, Value};

use super::EngineStore;
use super::caches::{
    CONFIDENCE_TOKEN, CONTENT_TOKEN, EMBEDDING_TOKEN, EXPIRES_AT_TOKEN, ID_TOKEN, WEIGHT_TOKEN,
    is_node_field,
};
use super::observed::Read;
use super::pair_filter::PairFilters;
use super::pushdown::Copied;
use super::relationships::headings;

/// The columns whose positions are the handles of a transaction.
pub struct Direct {
    pub view: Arc<JoinedColumns>,
    pub(super) pair_filters: RefCell<PairFilters>,
    /// By token, then by part.
    names: RefCell<Vec<Name>>,
    /// Buffers for one call.
    list: RefCell<Vec<Name>>,
    edges: RefCell<[Vec<u32>; 3]>,
}

impl Direct {
    pub fn new(view: Arc<JoinedColumns>) -> Self {
        Self {
            view,
            pair_filters: RefCell::default(),
            names: RefCell::default(),
            list: RefCell::default(),
            edges: RefCell::default(),
        }
    }
}

/// The value of a key that a node has no stored property under.
pub fn node_field(view: &ColumnView, node: u32, key: Token) -> Cell<'_> {
    match key {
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
pub fn edge_field(view: &ColumnView, edge: u32, key: Token) -> Cell<'_> {
    match key {
        WEIGHT_TOKEN => Cell::Float(view.weight(edge).to_decimal()),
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

    /// `None` unless this node has the columns of every part, or a copy.
    pub(super) fn joined_columns(&self, copied: Option<&Copied>) -> Result<Option<JoinedColumns>> {
        let first_slots =
            Vec::from_iter(self.snapshot().parts.iter().map(|it| it.place.slots.start));
        let mut parts = Vec::with_capacity(first_slots.len());
        // Asking for missing columns has them built, so every part is asked.
        for part in 0..first_slots.len() {
            let own = self.columns_of(part)?.as_deref().cloned();
            parts.extend(own.or_else(|| copied?.view(self, part)));
        }
        Ok((parts.len() == first_slots.len())
            .then(|| JoinedColumns::new(parts, first_slots))
            .flatten())
    }

    /// The name of a token in each part. The result must be dropped before the next call.
    #[inline]
    pub(super) fn name_in<'d>(&self, direct: &'d Direct, token: Token) -> RefMut<'d, [Name]> {
        let (mut names, parts) = (direct.names.borrow_mut(), direct.view.parts());
        let start = token.0 as usize * parts.len();
        while names.len() <= start {
            let (next, handles) = (
                Token((names.len() / parts.len()) as u32),
                self.handles.borrow(),
            );
            names.extend(parts.iter().map(|it| it.name(handles.name(next))));
        }
        RefMut::map(names, |it| &mut it[start..start + parts.len()])
    }

    /// As [`Self::name_in`], for a list of types or labels.
    #[inline]
    pub(super) fn names_in<'d>(
        &self,
        direct: &'d Direct,
        tokens: &[Token],
    ) -> RefMut<'d, Vec<Name>> {
        let mut names = direct.list.borrow_mut();
        names.clear();
        for part in 0..direct.view.parts().len() {
            names.extend(tokens.iter().map(|it| self.name_in(direct, *it)[part]));
        }
        names
    }

    /// A node's property or field. `None` if its record has to be read.
    #[inline]
    pub(super) fn node_value(&self, node: NodeId, key: Token) -> Result<Option<Value>> {
        self.observe_read(Read::Node(node));
        let read = |view: &ColumnView, vertex, name| match view.node_cell(vertex, name) {
            Cell::Null if key == EMBEDDING_TOKEN => self.indexed_embedding(node),
            Cell::Null if key == ID_TOKEN => self.indexed_element_id(node).map(Value::from),
            Cell::Null => self
                .decoded
                .borrow_mut()
                .value_of(node_field(view, vertex, key)),
            Cell::Encoded(_) if self.is_translated(key) => None,
            cell => self.decoded.borrow_mut().value_of(cell),
        };
        if let Some(direct) = &self.direct {
            let (part, view, vertex) = direct.view.locate(node.0 as u32);
            return Ok(read(view, vertex, self.name_in(direct, key)[part]));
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
            let (part, view, edge) = direct.view.locate(relationship.0 as u32);
            return Ok(read(view, edge, self.name_in(direct, key)[part]));
        }
        let start = self.handles.borrow_mut().ends(relationship).start;
        let Some(columns) = self.columns_of(self.place_of(start).0)? else {
            return Ok(None);
        };
        let edge = columns.find_edge(&self.key_of(relationship)?.1);
        Ok(edge.and_then(|it| read(&columns, it, columns.name(self.handles.borrow().name(key)))))
    }

    /// A scope sees other ids in the marks of a document than are stored.
    pub(super) fn is_translated(&self, key: Token) -> bool {
        **self.handles.borrow().name(key) == *PROPERTY && self.scope().is_some()
    }

    pub(super) fn direct_labels(&self, node: NodeId) -> Option<Vec<Token>> {
        let (part, view, vertex) = self.direct.as_ref()?.view.locate(node.0 as u32);
        let labels = view.labels(vertex);
        self.observe_read(Read::Node(node));
        Some(
            labels
                .into_iter()
                .map(|it| self.handles.borrow_mut().token_of((part, it)))
                .collect(),
        )
    }

    /// The properties of a node or a relationship, in the order of their keys. `None` if its record has to be read.
    pub(super) fn direct_properties(&self, entity: Read) -> Option<Vec<(Token, Value)>> {
        let (Read::Node(NodeId(handle)) | Read::Relationship(RelationshipId(handle))) = entity
        else {
            return None;
        };
        let (part, view, row) = self.direct.as_ref()?.view.locate(handle as u32);
        let (cells, is_field): (_, fn(Token) -> bool) = match entity {
            Read::Node(_) => (view.node_properties(row)?, is_node_field),
            _ => (view.edge_properties(row)?, |key| key == WEIGHT_TOKEN),
        };
        let mut properties = Vec::with_capacity(cells.len());
        for (name, cell) in cells {
            let key = self.handles.borrow_mut().token_of((part, name));
            let value = self
                .decoded
                .borrow_mut()
                .value_of(cell)
                .filter(|_| !self.is_translated(key))?;
            properties.extend((key == ID_TOKEN || !is_field(key)).then_some((key, value)));
        }
        let handles = self.handles.borrow();
        properties.sort_unstable_by_key(|it| handles.name(it.0));
        self.observe_read(entity);
        Some(properties)
    }

    /// Observes a relationship, and returns its stored properties in any order. `None` unless its cells show that it has
    /// only scalars, which have one stored form, and none that Cypher hides.
    pub(crate) fn stored_scalars(
        &self,
        relationship: RelationshipId,
    ) -> Option<Vec<(String, Stored)>> {
        self.observe_read(Read::Relationship(relationship));
        let (part, view, edge) = self.direct.as_ref()?.view.locate(relationship.0 as u32);
        let (cells, mut handles) = (view.edge_properties(edge)?, self.handles.borrow_mut());
        let mut scalars = Vec::with_capacity(cells.len());
        for (name, cell) in cells {
            let key = Some(handles.token_of((part, name))).filter(|it| *it != WEIGHT_TOKEN)?;
            let value = match cell {
                Cell::Boolean(it) => Stored::Boolean(it),
                Cell::Integer(it) => Stored::Integer(it.into()),
                Cell::Float(it) => Stored::Float(it),
                Cell::Text(it) => Stored::Text(str::from_utf8(it).ok()?.to_owned()),
                _ => return None,
            };
            scalars.push((String::from(&**handles.name(key)), value));
        }
        (view.edge_cell(edge, Name::HAS_NULL) == Cell::Null).then_some(scalars)
    }

    /// Appends the relationships of a node, or only those whose other end is `other`.
    pub(super) fn direct_neighbors(
        &self,
        direct: &Direct,
        (node, other): (NodeId, Option<NodeId>),
        way: Way<'_>,
        found: &mut Vec<Neighbor>,
    ) {
        let (view, types) = (&direct.view, self.names_in(direct, way.types));
        let [origins, edges, others] = &mut *direct.edges.borrow_mut();
        for (turn, &heading) in headings(way.direction).iter().enumerate() {
            origins.clear();
            edges.clear();
            others.clear();
            if let Some(other) = other {
                let ends = if heading == Heading::Out {
                    [node, other]
                } else {
                    [other, node]
                };
                self.observe_read(Read::Between(ends));
                view.edges_between(ends.map(|it| it.0 as u32), &types, edges);
                others.resize(edges.len(), other.0 as u32);
            } else {
                view.expand(
                    (&[node.0 as u32], 0),
                    (&[heading], &types),
                    usize::MAX,
                    [origins, edges, others],
                );
                self.observe_edges((node, heading), way.types, edges.len());
            }
            let neighbors = edges.iter().zip(&*others).map(|(&edge, &other)| Neighbor {
                relationship: RelationshipId(edge.into()),
                node: NodeId(other.into()),
                kind: match way.types {
                    [only] => *only,
                    _ => {
                        let (part, view, edge) = view.locate(edge);
                        self.handles.borrow_mut().token_of((part, view.kind(edge)))
                    }
                },
            });
            // The first heading has found the loops.
            found.extend(neighbors.filter(|it| turn == 0 || it.node != node));
        }
    }
}
