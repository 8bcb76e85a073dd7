//! Collects the rows of a result, and replaces their handles with the nodes and relationships that they stand for.
//!
//! With a [`RowSink`] it does so while the statement runs, and holds only the rows that the sink has not taken.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::Executor;
use super::batch::{Consumer, Partial, Task};
use super::nested::PREFETCH_ROWS_MAX;
use super::table::{BYTES_PER_WORK, ENTRY_BYTES, Table};
use crate::budget::{Budget, Reservation};
use crate::error::{Error, ErrorKind, Result};
use crate::options::RowSink;
use crate::outcome::{Node, Outcome, Output, Path, Relationship};
use crate::plan::expression::Slot;
use crate::store::{CONTENT_FIELD, Store};
use crate::transaction::{Entity, Graph};
use crate::value::{NodeId, RelationshipId, Value};

/// A node or a relationship, apart from its properties.
const ENTITY_BYTES: usize = 192;
/// The first node of a `BTreeMap`, which has room for eleven entries.
const MAP_BYTES: usize = 640;
/// A part ends with the row that makes it take so much memory.
const PART_BYTES: usize = 256 << 10;

pub(super) struct Results<'a, 'v> {
    slots: &'v [Slot],
    /// The rows that still have handles, and their bytes.
    table: Table<'a>,
    table_bytes: usize,
    loaded: Loaded<'a>,
    /// The full parts that are held back, and the rows after them.
    parts: Vec<Vec<Vec<Output>>>,
    rows: Vec<Vec<Output>>,
    /// What was loaded before `rows`.
    parts_bytes: usize,
    sink: Option<&'v dyn RowSink>,
    has_delivered: bool,
    /// The sink wants no more rows, and an error is unwinding the operators.
    is_stopped: bool,
}

impl<'a, 'v> Results<'a, 'v> {
    pub fn new(budget: &'a Budget<'a>, slots: &'v [Slot], sink: Option<&'v dyn RowSink>) -> Self {
        Self {
            slots,
            table: Table::new(budget, slots.len()),
            table_bytes: 0,
            loaded: Loaded::new(budget),
            parts: Vec::new(),
            rows: Vec::new(),
            parts_bytes: 0,
            sink,
            has_delivered: false,
            is_stopped: false,
        }
    }

    /// Returns the rows that the sink has not taken. `ran` is how the plan ended.
    pub fn finish(mut self, executor: &Executor<'a>, ran: Result<()>) -> Result<Vec<Vec<Output>>> {
        match ran.and_then(|()| self.load(executor)) {
            Err(_) if self.is_stopped => Ok(Vec::new()),
            Err(error) => Err(error),
            Ok(()) if self.parts.is_empty() => Ok(self.rows),
            Ok(()) => Ok(self.parts.into_iter().flatten().chain(self.rows).collect()),
        }
    }

    #[inline]
    fn push<'r>(
        &mut self,
        executor: &Executor<'a>,
        row: impl Iterator<Item = &'r Value>,
    ) -> Result<()> {
        let left = executor.budget.bytes_left();
        self.table.push(row)?;
        self.table_bytes += left - executor.budget.bytes_left();
        let is_full = self.table.len() >= PREFETCH_ROWS_MAX.get() || self.table_bytes >= PART_BYTES;
        match is_full && self.sink.is_some() {
            true => self.load(executor),
            false => Ok(()),
        }
    }

    /// Moves the rows of the table to `rows`.
    fn load(&mut self, executor: &Executor<'a>) -> Result<()> {
        let graph = &executor.graph;
        for at in 0..self.table.len() {
            if at % PREFETCH_ROWS_MAX.get() == 0 && graph.wants_prefetch() {
                let batch = (at..self.table.len()).take(PREFETCH_ROWS_MAX.get());
                prefetch(graph, batch.flat_map(|it| self.table.row(it)))?;
            }
            let loaded = &mut self.loaded;
            loaded.grow(size_of::<Vec<Output>>())?;
            let row = Loader { graph, loaded }.outputs(self.table.row(at))?;
            self.rows.push(row);
            if let Some(sink) = self.sink
                && self.loaded.bytes - self.parts_bytes >= PART_BYTES
            {
                self.end_part(executor, sink)?;
            }
        }
        self.table.clear();
        self.table_bytes = 0;
        Ok(())
    }

    fn end_part(&mut self, executor: &Executor<'a>, sink: &dyn RowSink) -> Result<()> {
        self.parts.push(std::mem::take(&mut self.rows));
        self.parts_bytes = self.loaded.bytes;
        if !self.has_delivered && self.parts_bytes < sink.held_bytes() {
            return Ok(());
        }
        self.has_delivered = true;
        for rows in std::mem::take(&mut self.parts) {
            let columns = executor.program.columns.iter().map(|it| it.0.clone());
            let part = Outcome {
                columns: columns.collect(),
                rows,
                ..Outcome::default()
            };
            if sink.take(part)?.is_break() {
                self.is_stopped = true;
                let message = "the reader wants no more rows";
                return Err(Error::new(ErrorKind::Interrupted, "Stopped", message));
            }
        }
        (self.loaded, self.parts_bytes) = (Loaded::new(executor.budget), 0);
        Ok(())
    }
}

impl<'a: 'v, 'v> Consumer<'a, 'v> for Results<'a, 'v> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        let (executor, slots) = (&*executor, self.slots);
        self.push(executor, slots.iter().map(|&it| &executor.row[it]))
    }

    fn task(&self) -> Option<Task<'v>> {
        Some(Task::Collect(self.slots))
    }

    fn take_partial(&mut self) -> Partial {
        unreachable!("the pieces of a scan have their own consumers")
    }

    fn merge(&mut self, executor: &mut Executor<'a>, partial: Partial) -> Result<()> {
        let mut rows = partial.values.chunks(self.slots.len());
        rows.try_for_each(|row| self.push(executor, row.iter()))
    }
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
        if nodes.len() >= PREFETCH_ROWS_MAX.get() || (pending.is_empty() && !nodes.is_empty()) {
            nodes.sort_unstable();
            nodes.dedup();
            graph.prefetch_nodes(&std::mem::take(&mut nodes))?;
        }
    }
    Ok(())
}

/// The entities of the rows that are held, with their sizes.
struct Loaded<'a> {
    nodes: FxHashMap<NodeId, (Arc<Node>, usize)>,
    relationships: FxHashMap<RelationshipId, (Arc<Relationship>, usize)>,
    /// Shared values count every time, because the caller encodes them every time.
    held: Reservation<'a>,
    bytes: usize,
}

impl<'a> Loaded<'a> {
    fn new(budget: &'a Budget<'a>) -> Self {
        Self {
            nodes: FxHashMap::default(),
            relationships: FxHashMap::default(),
            held: budget.reserve(),
            bytes: 0,
        }
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        self.held.grow(bytes).map(|()| self.bytes += bytes)
    }
}

/// Loads each entity once.
struct Loader<'g, 'a> {
    graph: &'g Graph<'a>,
    loaded: &'g mut Loaded<'a>,
}

impl Loader<'_, '_> {
    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.graph.budget.work(1 + bytes / BYTES_PER_WORK)?;
        self.loaded.grow(bytes)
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
            if let Some(entities) = self.graph.virtuals.output(value) {
                return Ok(entities);
            }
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
            self.loaded.grow(MAP_BYTES)?;
        }
        let bytes: usize = properties
            .values()
            .map(|it| ENTRY_BYTES + it.size_bytes())
            .sum();
        Ok((properties, ENTITY_BYTES + bytes))
    }

    fn node(&mut self, handle: NodeId) -> Result<Arc<Node>> {
        if !self.loaded.nodes.contains_key(&handle) {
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
            self.loaded.nodes.insert(handle, (Arc::new(node), bytes));
        }
        let (node, bytes) = self.loaded.nodes[&handle].clone();
        self.charge(bytes).map(|()| node)
    }

    fn relationship(&mut self, handle: RelationshipId) -> Result<Arc<Relationship>> {
        if !self.loaded.relationships.contains_key(&handle) {
            let (entity, ends) = (Entity::Relationship(handle), self.graph.ends(handle)?);
            let (properties, bytes) = self.properties(entity)?;
            let relationship = Relationship {
                identity: self.graph.identity(entity)?,
                start: self.graph.identity(Entity::Node(ends.start))?,
                kind: self.graph.name(ends.kind)?,
                end: self.graph.identity(Entity::Node(ends.end))?,
                properties,
            };
            self.loaded
                .relationships
                .insert(handle, (Arc::new(relationship), bytes));
        }
        let (relationship, bytes) = self.loaded.relationships[&handle].clone();
        self.charge(bytes).map(|()| relationship)
    }
}
