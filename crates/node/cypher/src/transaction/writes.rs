//! Creates, changes and deletes entities in the buffer.

use std::sync::Arc;

use super::entries::Entries;
use super::graph::{Entity, Graph, deleted_error};
use super::records::{Record, Records};
use crate::error::{Error, ErrorKind, Result};
use crate::limits::DEFINITIONS_MAX;
use crate::schema::{Definition, SchemaChange};
use crate::store::{
    Direction, Ends, GIVEN_ID_MARK, ID_FIELD, Identity, NODE_FIELDS, Neighbor, RELATIONSHIP_FIELDS,
    Store, Token, id_taken,
};
use crate::value::{NodeId, RelationshipId, Value};

/// A record with its entries in the tables of identities and neighbours, or in the index of one value.
const RECORD_BYTES: usize = 384;
/// A property apart from its value, or a label with its entry in the index.
const ENTRY_BYTES: usize = 32;

fn entry_bytes(value: Option<&Value>) -> usize {
    value.map_or(0, |it| ENTRY_BYTES + it.size_bytes())
}

impl Graph<'_> {
    fn records_mut(&mut self, entity: Entity) -> &mut Records {
        self.buffer.version += 1;
        match entity {
            Entity::Node(_) => &mut self.buffer.nodes,
            Entity::Relationship(_) => &mut self.buffer.relationships,
        }
    }

    fn account(&self, added_bytes: usize, freed_bytes: usize) -> Result<()> {
        self.budget.release(freed_bytes);
        self.budget.charge(added_bytes)?;
        let bytes = &self.buffer.bytes;
        bytes.set(bytes.get() + added_bytes - freed_bytes);
        self.budget.work(1)
    }

    /// A stored value of a written entity, which gets an entry in the buffer's index.
    pub(super) fn value_to_index(&self, entity: Entity, key: Token) -> Result<Value> {
        let value = self.get(entity, key)?;
        self.account(if value.is_null() { 0 } else { ENTRY_BYTES }, 0)?;
        Ok(value)
    }

    fn intern_fields(&mut self) -> Result<()> {
        if self.buffer.node_fields.is_empty() {
            let intern = |names: &[&str]| -> Result<Vec<Token>> {
                names.iter().map(|it| self.store.token(it)).collect()
            };
            self.buffer.relationship_fields = intern(&RELATIONSHIP_FIELDS)?;
            self.buffer.node_fields = intern(&NODE_FIELDS)?;
            self.buffer.embedding_field = Some(self.store.token("_embedding")?);
        }
        Ok(())
    }

    /// The token of [`ID_FIELD`], once the fields are interned.
    pub(super) fn id_field(&self) -> Option<Token> {
        self.buffer.node_fields.first().copied()
    }

    fn add_record(&mut self, entity: Entity, record: Record) -> Result<usize> {
        self.intern_fields()?;
        let written = self.buffer.nodes.all().len() + self.buffer.relationships.all().len();
        if written >= self.limits.entities_written_max {
            let message = format!(
                "the transaction writes more than {} nodes and relationships; write in batches with \
                 CALL {{ ... }} IN TRANSACTIONS",
                self.limits.entities_written_max
            );
            return Err(Error::new(ErrorKind::Limit, "TooManyWrites", message));
        }
        self.account(RECORD_BYTES + ENTRY_BYTES * record.labels.len(), 0)?;
        let handle = entity.handle();
        let line = self.line.clone();
        Ok(self.records_mut(entity).push(Record {
            handle,
            line,
            ..record
        }))
    }

    fn put(&mut self, entity: Entity, at: usize, key: Token, value: Option<Value>) -> Result<()> {
        let added_bytes = entry_bytes(value.as_ref());
        let old = self.records_mut(entity).put(at, key, value);
        self.account(added_bytes, entry_bytes(old.as_ref()))
    }

    /// The position of the entity's record. The first write to a stored entity copies only its labels.
    fn load(&mut self, entity: Entity) -> Result<usize> {
        if self.is_deleted(entity) {
            return Err(deleted_error());
        }
        if let Some(at) = self.records(entity).position(entity.handle()) {
            if let Some(line) = self.line.clone() {
                self.records_mut(entity).set_line(at, line);
            }
            return Ok(at);
        }
        let mut record = Record::default();
        match entity {
            Entity::Node(node) => record.labels = self.labels(node)?,
            Entity::Relationship(relationship) => {
                let ends = self.ends(relationship)?;
                (record.labels, record.ends) = (vec![ends.kind], Some(ends));
            }
        }
        self.add_record(entity, record)
    }

    /// Null properties are left out. Of two entries with one key, the later wins.
    pub fn create_node(
        &mut self,
        labels: &[Token],
        properties: Vec<(Token, Value)>,
    ) -> Result<NodeId> {
        self.intern_fields()?;
        let id_field = self.buffer.node_fields[0];
        let given = properties.iter().rev().find(|it| it.0 == id_field);
        let given = given.and_then(|it| it.1.as_str());
        let identity = match (given, self.new_identity(given)) {
            (Some(id), Err(taken)) if taken.kind() == ErrorKind::ConstraintVerificationFailed => {
                let label = self.label_that_holder_lacks(id, labels)?.ok_or(taken)?;
                self.new_identity(Some(&format!("{label}:{id}")))?
            }
            (_, identity) => identity?,
        };
        let node = NodeId(self.buffer.nodes.next_handle());
        let entity = Entity::Node(node);
        let record = Record {
            identity: Some(identity.clone()),
            properties: Entries::with_capacity(
                1 + properties.iter().filter(|it| !it.1.is_null()).count(),
            ),
            ..Record::default()
        };
        let at = self.add_record(entity, record)?;
        let element_id = Value::String(identity.element_id.clone());
        self.put(entity, at, id_field, Some(element_id))?;
        self.buffer.created_nodes.insert(identity.element_id, node);
        self.counters.nodes_created += 1;
        for &label in labels {
            self.set_label(node, label, true)?;
        }
        for (key, value) in properties {
            if key == id_field && value.as_str() == Some(&self.element_id(node)?) {
                self.put(
                    entity,
                    at,
                    self.store.token(GIVEN_ID_MARK)?,
                    Some(true.into()),
                )?;
            } else if !value.is_null() {
                self.set_property(entity, key, value)?;
            }
        }
        Ok(node)
    }

    /// Nodes with different labels may share an `_id`, as the collections of MongoDB do. A node without labels may be
    /// the one that is meant, so it shares its id with none.
    fn label_that_holder_lacks(&self, id: &str, labels: &[Token]) -> Result<Option<Arc<str>>> {
        let holder = match self.created_node(id) {
            None => self.store.node_by_element_id(id)?,
            created => created,
        };
        let held = holder.map_or(Ok(Vec::new()), |it| self.labels(it))?;
        let lacking = labels
            .iter()
            .filter(|it| !held.is_empty() && !held.contains(it));
        Ok(self
            .names(&Vec::from_iter(lacking.copied()))?
            .into_iter()
            .min())
    }

    fn created_node(&self, element_id: &str) -> Option<NodeId> {
        let node = self.buffer.created_nodes.get(element_id).copied();
        node.filter(|it| !self.is_deleted(Entity::Node(*it)))
    }

    /// The id of a stored node is free again once the transaction has deleted that node.
    fn new_identity(&self, element_id: Option<&str>) -> Result<Identity> {
        if let Some(id) = element_id.filter(|it| self.created_node(it).is_some()) {
            return Err(id_taken(id));
        }
        if let Some(element_id) = element_id.filter(|_| self.buffer.deletes_stored_nodes)
            && let Some(old) = self.store.node_by_element_id(element_id)?
            && self.is_deleted(Entity::Node(old))
        {
            return self.identity(Entity::Node(old));
        }
        self.store.new_node(element_id)
    }

    pub(crate) fn create_relationship(
        &mut self,
        ends: Ends,
        properties: Vec<(Token, Value)>,
    ) -> Result<RelationshipId> {
        let Ends { start, kind, end } = ends;
        if self.is_deleted(Entity::Node(start)) || self.is_deleted(Entity::Node(end)) {
            return Err(deleted_error());
        }
        let (start_id, end_id) = (self.element_id(start)?, self.element_id(end)?);
        let identity = (self.store).new_relationship(&start_id, &self.name(kind)?, &end_id)?;
        let id_bytes = identity.element_id.len() + start_id.len() + end_id.len();
        let relationship = RelationshipId(self.buffer.relationships.next_handle());
        let entity = Entity::Relationship(relationship);
        let record = Record {
            identity: Some(identity.clone()),
            labels: vec![kind],
            ends: Some(ends),
            end_ids: Some(Box::new([start_id, end_id])),
            ..Record::default()
        };
        self.add_record(entity, record)?;
        self.account(id_bytes, 0)?;
        (self.buffer.created_relationships).insert(identity.element_id, relationship);
        let mut link = |from: NodeId, direction: Direction, node: NodeId| {
            let neighbor = Neighbor {
                relationship,
                node,
                kind,
            };
            let entry = (direction, neighbor);
            self.buffer.adjacency.entry(from).or_default().push(entry);
            (self.buffer.pairs.entry((from, node)).or_default()).push(entry);
        };
        if start == end {
            link(start, Direction::Both, end);
        } else {
            link(start, Direction::Outgoing, end);
            link(end, Direction::Incoming, start);
        }
        self.counters.relationships_created += 1;
        for (key, value) in properties {
            if !value.is_null() {
                self.write_property(entity, key, value)?;
            }
        }
        Ok(relationship)
    }

    /// Null removes the property.
    pub fn set_property(&mut self, entity: Entity, key: Token, value: Value) -> Result<()> {
        if let Entity::Relationship(_) = entity {
            *self.buffer.rewrites.entry(key).or_default() += 1;
        }
        self.write_property(entity, key, value)
    }

    fn write_property(&mut self, entity: Entity, key: Token, value: Value) -> Result<()> {
        check_storable(&value)?;
        self.intern_fields()?;
        if let Entity::Node(node) = entity
            && Some(key) == self.id_field()
        {
            return self.set_id_property(node, key, value);
        }
        if value.is_null() && self.get(entity, key)?.is_null() {
            return Ok(());
        }
        let at = self.load(entity)?;
        self.counters.properties_set += 1;
        let is_kept = !value.is_null() || !entity.is_created() || self.is_field(entity, key);
        self.put(entity, at, key, is_kept.then_some(value))
    }

    /// A node keeps its element id. Any other `_id`, as in data from MongoDB, is an ordinary property, which hides it.
    fn set_id_property(&mut self, node: NodeId, key: Token, value: Value) -> Result<()> {
        let (entity, element_id) = (Entity::Node(node), Value::String(self.element_id(node)?));
        let old = self.get(entity, key)?;
        if old == value {
            return Ok(());
        }
        let mark = self.store.token(GIVEN_ID_MARK)?;
        let was_listed = !self.get(entity, mark)?.is_null();
        self.set_property(entity, mark, Value::Null)?;
        if value.is_null() && old == element_id {
            if was_listed {
                return Ok(());
            }
            let message =
                format!("{ID_FIELD} is the element id of this node, and cannot be removed");
            return Err(Error::new(ErrorKind::Semantic, "ImmutableField", message));
        }
        let at = self.load(entity)?;
        self.counters.properties_set += 1;
        self.put(
            entity,
            at,
            key,
            Some(if value.is_null() { element_id } else { value }),
        )
    }

    pub(crate) fn set_label(&mut self, node: NodeId, label: Token, present: bool) -> Result<()> {
        if self.is_deleted(Entity::Node(node)) {
            return Err(deleted_error());
        }
        if self.has_label(node, label)? == present {
            return Ok(());
        }
        let at = self.load(Entity::Node(node))?;
        self.records_mut(Entity::Node(node))
            .set_label(at, label, present);
        if present {
            self.counters.labels_added += 1;
            self.account(ENTRY_BYTES, 0)
        } else {
            self.counters.labels_removed += 1;
            self.account(0, ENTRY_BYTES)
        }
    }

    /// Deleting twice does nothing. A node may keep its relationships until the end of the statement.
    pub fn delete(&mut self, entity: Entity) -> Result<()> {
        if self.is_deleted(entity) || self.has_vanished(entity)? {
            return Ok(());
        }
        let at = match self.records(entity).position(entity.handle()) {
            Some(at) => at,
            None => self.add_record(entity, Record::default())?,
        };
        let keys = self.records(entity).all()[at].properties.as_slice();
        for key in Vec::from_iter(keys.iter().rev().map(|it| it.0)) {
            self.put(entity, at, key, None)?;
        }
        self.records_mut(entity).delete(at);
        match entity {
            Entity::Node(_) => {
                self.counters.nodes_deleted += 1;
                self.buffer.deletes_stored_nodes |= !entity.is_created();
            }
            Entity::Relationship(_) => self.counters.relationships_deleted += 1,
        }
        Ok(())
    }

    /// Deletes the relationships of a node.
    pub fn detach(&mut self, node: NodeId) -> Result<()> {
        let mut found = Vec::new();
        self.attached(node, &mut found)?;
        found
            .iter()
            .try_for_each(|it| self.delete(Entity::Relationship(it.relationship)))
    }

    /// Defines it unless its name is taken, or an equivalent definition exists. The messages have the words by which
    /// Neo4j's clients tell these cases apart.
    pub(crate) fn define_if_free(
        &mut self,
        new: Definition,
        (is_named, if_not_exists): (bool, bool),
    ) -> Result<()> {
        let schema = self.schema()?;
        let mut definitions = schema.iter();
        let Some(old) = definitions.find(|it| it.name == new.name || it.is_equivalent(&new)) else {
            return self.define(new);
        };
        let (noun, name) = (old.noun(), &old.name);
        let is_alike = old.constraint_kind() == new.constraint_kind()
            && old.declared_type() == new.declared_type();
        let (code, found) = match (old.is_equivalent(&new), old.is_constraint()) {
            // It would otherwise seem that the stricter or different constraint holds.
            (true, _) if !is_alike => {
                let message = format!(
                    "Conflicting constraint already exists: `{name}` demands something else of these properties; drop it first"
                );
                return Err(Error::new(
                    ErrorKind::Schema,
                    "ConstraintAlreadyExists",
                    message,
                ));
            }
            _ if if_not_exists => return Ok(()),
            (true, _) if !is_named || *name == new.name => (
                "EquivalentSchemaRuleAlreadyExists",
                format!("An equivalent {noun} already exists, `{name}`"),
            ),
            (true, true) => (
                "EquivalentSchemaRuleAlreadyExists",
                format!("Constraint already exists: `{name}` is equivalent"),
            ),
            (true, false) => (
                "EquivalentSchemaRuleAlreadyExists",
                format!("There already exists an index, `{name}`, that is equivalent"),
            ),
            (false, true) => (
                "SchemaNameTaken",
                format!("There already exists a constraint called `{name}`"),
            ),
            (false, false) => (
                "SchemaNameTaken",
                format!("There already exists an index called `{name}`"),
            ),
        };
        Err(Error::new(
            ErrorKind::Schema,
            code,
            format!("{found}; drop it, or add IF NOT EXISTS"),
        ))
    }

    /// Its name must be free.
    pub fn define(&mut self, new: Definition) -> Result<()> {
        if self.schema()?.iter().len() >= DEFINITIONS_MAX {
            let message =
                format!("there are already {DEFINITIONS_MAX} indexes and constraints; drop some");
            return Err(Error::new(ErrorKind::Limit, "TooManyDefinitions", message));
        }
        new.check_settings()?;
        if new.is_constraint() {
            self.check_new_constraint(&new)?;
            self.counters.constraints_added += 1;
        } else {
            self.counters.indexes_added += u64::from(new.is_index());
        }
        self.change_schema(SchemaChange::Create(new))
    }

    pub(crate) fn undefine(&mut self, old: &Definition) -> Result<()> {
        match old.is_constraint() {
            true => self.counters.constraints_removed += 1,
            false => self.counters.indexes_removed += u64::from(old.is_index()),
        }
        self.change_schema(SchemaChange::Drop(Arc::clone(&old.name)))
    }

    fn change_schema(&mut self, change: SchemaChange) -> Result<()> {
        self.buffer.schema = Some(self.schema()?.after(&change));
        self.buffer.schema_changes.push(change);
        self.account(RECORD_BYTES, 0)
    }
}

/// Engram stores maps too, but the specification forbids a list of maps.
fn check_storable(value: &Value) -> Result<()> {
    let is_map = |it: &Value| matches!(it, Value::Map(_));
    let refused = if value.holds_entity() {
        "a node, a relationship or a path; store its element id"
    } else if value.as_list().is_some_and(|it| it.iter().any(is_map)) {
        "a list of maps; store a map of lists, or create a node for each map"
    } else {
        return Ok(());
    };
    let message = format!("a property cannot hold {refused}");
    Err(Error::new(ErrorKind::Type, "InvalidPropertyType", message))
}
