//! Replaces the handles in a result with the nodes and relationships that they stand for.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::nested::PREFETCH_ROWS_MAX;
use super::table::{BYTES_PER_WORK, ENTRY_BYTES, Table};
use crate::budget::Reservation;
use crate::error::Result;
use crate::outcome::{Node, Output, Path, Relationship};
use crate::store::{CONTENT_FIELD, Store};
use crate::transaction::{Entity, Graph};
use crate::value::{NodeId, RelationshipId, Value};

/// A node or a relationship, apart from its properties.
const ENTITY_BYTES: usize = 192;
/// The first node of a `BTreeMap`, which has room for eleven entries.
const MAP_BYTES: usize = 640;

pub(super) fn materialize(graph: &Graph<'_>, table: &Table<'_>) -> Result<Vec<Vec<Output>>> {
    let mut loader = Loader {
        graph,
        nodes: FxHashMap::default(),
        relationships: FxHashMap::default(),
        held: graph.budget.reserve(),
    };
    let mut rows = Vec::new();
    for at in 0..table.len() {
        if at % PREFETCH_ROWS_MAX == 0 && graph.wants_prefetch() {
            let batch = (at..table.len()).take(PREFETCH_ROWS_MAX);
            prefetch(graph, batch.flat_map(|it| table.row(it)))?;
        }
        loader.held.grow(size_of::<Vec<Output>>())?;
        rows.push(loader.outputs(table.row(at))?);
    }
    Ok(rows)
}

fn prefetch<'v>(graph: &Graph<'_>, values: impl Iterator<Item = &'v Value>) -> Result<()> {
    let (mut nodes, mut pending) = (Vec::new(), Vec::from_iter(values));
    while let Some(value) = pending.pop() {
        graph.budget.work(1)?;
        match value {
            Value::Node(node) => nodes.push(*node),
            Value::Path(path) => nodes.extend(&path.nodes),
            Value::List(items) => pending.extend(items),
            Value::Map(map) => pending.extend(map.values()),
            _ => {}
        }
        if nodes.len() >= PREFETCH_ROWS_MAX || (pending.is_empty() && !nodes.is_empty()) {
            nodes.sort_unstable();
            nodes.dedup();
            graph.prefetch_nodes(&std::mem::take(&mut nodes))?;
        }
    }
    Ok(())
}

/// Loads each entity once, and keeps it with its size.
struct Loader<'g, 'a> {
    graph: &'g Graph<'a>,
    nodes: FxHashMap<NodeId, (Arc<Node>, usize)>,
    relationships: FxHashMap<RelationshipId, (Arc<Relationship>, usize)>,
    /// Shared values count every time, because the caller encodes them every time.
    held: Reservation<'a>,
}

impl Loader<'_, '_> {
    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.graph.budget.work(1 + bytes / BYTES_PER_WORK)?;
        self.held.grow(bytes)
    }

    /// Without spare capacity, which would not be counted.
    fn outputs(&mut self, values: &[Value]) -> Result<Vec<Output>> {
        let mut outputs = Vec::with_capacity(values.len());
        for value in values {
            outputs.push(self.output(value)?);
        }
        Ok(outputs)
    }

    fn output(&mut self, value: &Value) -> Result<Output> {
        if !value.holds_entity() {
            self.charge(value.size_bytes())?;
            return Ok(Output::Value(value.clone()));
        }
        Ok(match value {
            Value::Node(node) => Output::Node(self.node(*node)?),
            Value::Relationship(it) => Output::Relationship(self.relationship(*it)?),
            Value::Path(path) => Output::Path(Arc::new(Path {
                nodes: path
                    .nodes
                    .iter()
                    .map(|&it| self.node(it))
                    .collect::<Result<_>>()?,
                relationships: (path.relationships.iter().map(|&it| self.relationship(it)))
                    .collect::<Result<_>>()?,
            })),
            Value::List(items) => Output::List(self.outputs(items)?),
            Value::Map(map) => {
                self.charge(MAP_BYTES + map.len() * ENTRY_BYTES)?;
                let entries = map
                    .iter()
                    .map(|(key, it)| Ok((key.clone(), self.output(it)?)));
                Output::Map(entries.collect::<Result<_>>()?)
            }
            other => Output::Value(other.clone()),
        })
    }

    fn properties(&mut self, entity: Entity) -> Result<(BTreeMap<Arc<str>, Value>, usize)> {
        let properties = match self.graph.is_deleted(entity) {
            true => BTreeMap::new(),
            false => self.graph.named_entries(entity)?,
        };
        if !properties.is_empty() {
            self.held.grow(MAP_BYTES)?;
        }
        let bytes: usize = properties
            .values()
            .map(|it| ENTRY_BYTES + it.size_bytes())
            .sum();
        Ok((properties, ENTITY_BYTES + bytes))
    }

    fn node(&mut self, handle: NodeId) -> Result<Arc<Node>> {
        if !self.nodes.contains_key(&handle) {
            let entity = Entity::Node(handle);
            let (properties, bytes) = self.properties(entity)?;
            let (labels, content) = match self.graph.is_deleted(entity) {
                true => (Vec::new(), Value::Null),
                false => (
                    self.graph.label_names(handle)?,
                    self.graph.get(entity, self.graph.token(CONTENT_FIELD)?)?,
                ),
            };
            let bytes = bytes + content.size_bytes();
            let node = Node {
                identity: self.graph.identity(entity)?,
                labels,
                content: match content {
                    Value::String(text) if !text.is_empty() => Some(text),
                    _ => None,
                },
                properties,
            };
            self.nodes.insert(handle, (Arc::new(node), bytes));
        }
        let (node, bytes) = self.nodes[&handle].clone();
        self.charge(bytes).map(|()| node)
    }

    fn relationship(&mut self, handle: RelationshipId) -> Result<Arc<Relationship>> {
        if !self.relationships.contains_key(&handle) {
            let (entity, ends) = (Entity::Relationship(handle), self.graph.ends(handle)?);
            let (properties, bytes) = self.properties(entity)?;
            let relationship = Relationship {
                identity: self.graph.identity(entity)?,
                start: self.graph.identity(Entity::Node(ends.start))?,
                kind: self.graph.name(ends.kind)?,
                end: self.graph.identity(Entity::Node(ends.end))?,
                properties,
            };
            self.relationships
                .insert(handle, (Arc::new(relationship), bytes));
        }
        let (relationship, bytes) = self.relationships[&handle].clone();
        self.charge(bytes).map(|()| relationship)
    }
}
