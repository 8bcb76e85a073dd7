//! The graph as a transaction sees it: its buffer over the store.

use std::cell::Cell;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::batches::Committed;
use super::records::{Record, Records, is_created, remainder_bit};
use super::virtuals::Virtuals;
use crate::budget::Budget;
use crate::error::{Error, ErrorKind, Result};
use crate::limits::Limits;
use crate::outcome::Counters;
use crate::procedures::Written;
use crate::schema::{EntityKind, Schema, SchemaChange};
use crate::store::{
    Direction, GIVEN_ID_MARK, ID_FIELD, Identity, Neighbor, Nodes, Selection, Store, Test, Token,
};
use crate::value::{NodeId, RelationshipId, Value};

/// The writes of a transaction.
#[derive(Default)]
pub(crate) struct Buffer {
    pub(super) nodes: Records,
    pub(super) relationships: Records,
    /// Created relationships at each of their ends, with their direction from there. A self-loop has `Both`.
    pub(super) adjacency: FxHashMap<NodeId, Vec<(Direction, Neighbor)>>,
    /// The same by both ends, so that a `MERGE` at a hub does not read all of the hub's relationships.
    pub(super) pairs: FxHashMap<(NodeId, NodeId), Vec<(Direction, Neighbor)>>,
    pub(super) created_nodes: FxHashMap<Arc<str>, NodeId>,
    pub(super) created_relationships: FxHashMap<Arc<str>, RelationshipId>,
    /// The tokens of `NODE_FIELDS` and `RELATIONSHIP_FIELDS`, from the first write on.
    pub(super) node_fields: Vec<Token>,
    pub(super) relationship_fields: Vec<Token>,
    pub(super) embedding_field: Option<Token>,
    /// The store's schema with `schema_changes`, if there are any.
    pub(super) schema: Option<Arc<Schema>>,
    pub(super) schema_changes: Vec<SchemaChange>,
    pub(super) deletes_stored_nodes: bool,
    pub(super) bytes: Cell<usize>,
    /// Grows with every write, and at the end of every batch.
    pub version: u64,
    /// The batches that have ended.
    pub batch: u64,
    /// By key: how often a relationship's property was set after its creation.
    pub rewrites: FxHashMap<Token, u64>,
}

impl Buffer {
    pub fn is_empty(&self) -> bool {
        !self.has_entities() && self.schema_changes.is_empty()
    }

    pub fn has_nodes(&self) -> bool {
        !self.nodes.all().is_empty()
    }

    pub fn deletes_nodes(&self) -> bool {
        self.nodes.has_deletions()
    }

    pub fn has_entities(&self) -> bool {
        self.has_nodes() || !self.relationships.all().is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entity {
    Node(NodeId),
    Relationship(RelationshipId),
}

impl Entity {
    #[inline]
    pub fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Node(node) => Some(Self::Node(*node)),
            Value::Relationship(relationship) => Some(Self::Relationship(*relationship)),
            _ => None,
        }
    }

    pub(super) fn handle(self) -> u64 {
        match self {
            Self::Node(NodeId(handle)) | Self::Relationship(RelationshipId(handle)) => handle,
        }
    }

    pub fn is_created(self) -> bool {
        is_created(self.handle())
    }
}

/// One statement's access to the graph. It is a [`Store`] itself, which shows the transaction's writes.
pub(crate) struct Graph<'a> {
    pub(crate) store: &'a dyn Store,
    pub(crate) buffer: &'a mut Buffer,
    pub(crate) budget: &'a Budget<'a>,
    pub(crate) counters: Counters,
    pub(super) limits: Limits,
    pub(super) batches: Committed,
    pub(crate) virtuals: Virtuals,
    /// The row of `LOAD CSV` that is being written.
    pub(crate) line: Option<(Arc<str>, i64)>,
}

/// What a [`Graph`] gathers during a statement.
pub(crate) struct GraphState(Counters, Committed, Virtuals);

#[cold]
pub(super) fn deleted_error() -> Error {
    Error::new(
        ErrorKind::EntityNotFound,
        "DeletedEntityAccess",
        "the node or relationship was deleted by this statement or its transaction; use it before the DELETE",
    )
}

impl<'a> Graph<'a> {
    pub fn new(
        store: &'a dyn Store,
        buffer: &'a mut Buffer,
        budget: &'a Budget<'a>,
        limits: Limits,
    ) -> Result<Self> {
        budget.charge(buffer.bytes.get())?;
        Ok(Self {
            store,
            buffer,
            budget,
            counters: Counters::default(),
            limits,
            batches: Committed::default(),
            virtuals: Virtuals::default(),
            line: None,
        })
    }

    /// The graph for an inner statement. Its state must come back through [`Self::restore`].
    pub fn lend(&mut self) -> Graph<'_> {
        let GraphState(counters, batches, virtuals) = self.take_state();
        Graph {
            store: self.store,
            buffer: self.buffer,
            budget: self.budget,
            counters,
            limits: self.limits,
            batches,
            virtuals,
            line: self.line.clone(),
        }
    }

    pub(crate) fn take_state(&mut self) -> GraphState {
        GraphState(
            self.counters,
            std::mem::take(&mut self.batches),
            std::mem::take(&mut self.virtuals),
        )
    }

    pub fn restore(&mut self, state: GraphState) {
        GraphState(self.counters, self.batches, self.virtuals) = state;
    }

    #[inline]
    pub(super) fn records(&self, entity: Entity) -> &Records {
        match entity {
            Entity::Node(_) => &self.buffer.nodes,
            Entity::Relationship(_) => &self.buffer.relationships,
        }
    }

    #[inline]
    fn record(&self, entity: Entity) -> Option<&Record> {
        self.records(entity).get(entity.handle())
    }

    /// The entity's record if it was written, or an error if it was deleted.
    #[inline]
    pub(super) fn live_record(&self, entity: Entity) -> Result<Option<&Record>> {
        match self.record(entity) {
            Some(record) if record.deleted => Err(deleted_error()),
            None if self.batches.has_deleted(entity) => Err(deleted_error()),
            record => Ok(record),
        }
    }

    #[inline]
    pub fn is_deleted(&self, entity: Entity) -> bool {
        self.records(entity).is_deleted(entity.handle()) || self.batches.has_deleted(entity)
    }

    pub fn is_written(&self, entity: Entity) -> bool {
        self.record(entity).is_some()
    }

    pub fn written(&self, kind: EntityKind, labels: &[Token]) -> Vec<Written> {
        let records = match kind {
            EntityKind::Node => &self.buffer.nodes,
            EntityKind::Relationship => &self.buffer.relationships,
        };
        let written = records.all().iter().map(|it| Written {
            entity: match kind {
                EntityKind::Node => NodeId(it.handle).into(),
                EntityKind::Relationship => RelationshipId(it.handle).into(),
            },
            is_created: is_created(it.handle),
            has_label: labels.iter().any(|label| it.labels.contains(label)),
        });
        written.collect()
    }

    pub(super) fn is_field(&self, entity: Entity, key: Token) -> bool {
        match entity {
            Entity::Node(_) => self.buffer.node_fields.contains(&key),
            Entity::Relationship(_) => self.buffer.relationship_fields.contains(&key),
        }
    }

    /// The buffer holds a node's embedding as it was written, and readers get what the store makes of it.
    #[inline]
    pub(super) fn is_embedding(&self, key: Token) -> bool {
        self.buffer.embedding_field == Some(key)
    }

    /// A property or a field.
    #[inline]
    pub fn get(&self, entity: Entity, key: Token) -> Result<Value> {
        if let Some(record) = self.live_record(entity)? {
            if let Some(value) = record.properties.get(key) {
                return match entity {
                    Entity::Node(node) if self.is_embedding(key) => self
                        .store
                        .stored_embedding(record.identity.is_none().then_some(node), value),
                    _ => Ok(value.clone()),
                };
            } else if record.identity.is_some() {
                return Ok(match self.is_field(entity, key) {
                    true => self.store.initial_field(&self.store.name(key)?),
                    false => Value::Null,
                });
            }
        }
        match entity {
            Entity::Node(node) => self.store.property(node, key),
            Entity::Relationship(it) => self.store.relationship_property(it, key),
        }
    }

    /// The properties as they are stored, without fields, in no particular order.
    pub(super) fn stored_entries(&self, entity: Entity) -> Result<Vec<(Token, Value)>> {
        let record = self.live_record(entity)?;
        let mut entries = match entity {
            _ if record.is_some_and(|it| it.identity.is_some()) => Vec::new(),
            Entity::Node(node) => self.store.properties(node)?,
            Entity::Relationship(it) => self.store.relationship_properties(it)?,
        };
        if let Some(Record { properties, .. }) = record {
            entries.retain(|it| properties.get(it.0).is_none());
            for (key, value) in properties.as_slice().iter().filter(|it| !it.1.is_null()) {
                if !self.is_field(entity, *key) || self.is_id_as_data(entity, *key, value)? {
                    entries.push((*key, value.clone()));
                }
            }
        }
        Ok(entries)
    }

    /// The same as a statement sees them, with an `_id` that was given.
    pub fn entries(&self, entity: Entity) -> Result<Vec<(Token, Value)>> {
        let mut entries = self.stored_entries(entity)?;
        if let Entity::Node(node) = entity
            && let Some(at) = self.position_of_id_mark(&entries)?
        {
            let id_field = self.store.token(ID_FIELD)?;
            entries.swap_remove(at);
            if entries.iter().all(|it| it.0 != id_field) {
                entries.push((id_field, self.element_id(node)?.into()));
            }
        }
        Ok(entries)
    }

    fn position_of_id_mark(&self, entries: &[(Token, Value)]) -> Result<Option<usize>> {
        for (at, (key, value)) in entries.iter().enumerate() {
            if matches!(value, Value::Bool(true)) && *self.name(*key)? == *GIVEN_ID_MARK {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Whether this is an `_id` that differs from the node's element id, and so is an ordinary property.
    pub(super) fn is_id_as_data(&self, entity: Entity, key: Token, value: &Value) -> Result<bool> {
        match entity {
            Entity::Node(node) if Some(key) == self.id_field() => {
                Ok(value.as_str() != Some(&self.element_id(node)?))
            }
            _ => Ok(false),
        }
    }

    /// The properties by name.
    pub(crate) fn named_entries<T: FromIterator<(Arc<str>, Value)>>(
        &self,
        entity: Entity,
    ) -> Result<T> {
        let entries = self.entries(entity)?.into_iter();
        entries
            .map(|(key, value)| Ok((self.name(key)?, value)))
            .collect()
    }

    pub fn names(&self, tokens: &[Token]) -> Result<Vec<Arc<str>>> {
        tokens.iter().map(|&it| self.name(it)).collect()
    }

    /// In alphabetical order, which is the same before and after a commit.
    pub fn label_names(&self, node: NodeId) -> Result<Vec<Arc<str>>> {
        let mut names = self.names(&self.labels(node)?)?;
        names.sort_unstable();
        Ok(names)
    }

    pub(super) fn created_identity(&self, entity: Entity) -> Option<&Identity> {
        self.record(entity)?.identity.as_ref()
    }

    pub fn identity(&self, entity: Entity) -> Result<Identity> {
        match (self.created_identity(entity), entity) {
            (Some(identity), _) => Ok(identity.clone()),
            (None, Entity::Node(node)) => Ok(Identity {
                element_id: self.element_id(node)?,
                id: self.id(node)?,
            }),
            (None, Entity::Relationship(it)) => self.store.relationship_identity(it),
        }
    }

    /// Like [`Store::nodes`], but it may include deleted nodes, and does not borrow the buffer.
    pub fn candidates(&self, selection: &Selection) -> Result<Nodes<'a>> {
        self.with_written(self.store.nodes(selection)?, selection)
    }

    /// Corrects the store's candidates of a selection. The written ones come last.
    pub(crate) fn with_written(
        &self,
        stored: Nodes<'a>,
        selection: &Selection,
    ) -> Result<Nodes<'a>> {
        if !self.buffer.has_nodes() {
            return Ok(stored);
        }
        let mut tests = Vec::new();
        for predicate in &selection.predicates {
            if !self.is_embedding(predicate.key)
                && !self.matches_initial_field(predicate.key, &predicate.test)?
            {
                tests.push((predicate.key, &predicate.test));
            }
        }
        let unwritten = |node, key| self.value_to_index(Entity::Node(NodeId(node)), key);
        let written =
            (self.buffer.nodes).candidates(&selection.labels, tests.into_iter(), &unwritten)?;
        if written.is_empty() {
            return Ok(stored);
        }
        self.budget.work(written.len())?;
        let changed = written.iter().copied().filter(|&it| !is_created(it));
        let changed: FxHashSet<u64> = changed.collect();
        let remainders = changed.iter().fold(0, |bits, it| bits | remainder_bit(*it));
        let is_changed =
            move |it: u64| remainders & remainder_bit(it) != 0 && changed.contains(&it);
        let others = stored.filter(move |it| !matches!(it, Ok(node) if is_changed(node.0)));
        let written = written.into_iter().map(|it| Ok(NodeId(it)));
        Ok(Box::new(others.chain(written)))
    }

    /// The buffer's index lacks the fields that a created node has not written.
    fn matches_initial_field(&self, key: Token, test: &Test) -> Result<bool> {
        if !self.buffer.node_fields.contains(&key) {
            return Ok(false);
        }
        let initial = self.store.initial_field(&self.store.name(key)?);
        Ok(test.values().is_some_and(|it| it.contains(&initial)))
    }
}
