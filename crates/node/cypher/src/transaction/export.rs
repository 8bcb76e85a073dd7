//! Turns the buffer into [`Changes`].

use super::changes::{
    Changes, NodeChange, RelationshipChange, RelationshipKey, StoredNode, StoredRelationship,
};
use super::graph::{Buffer, Entity, Graph};
use super::records::Record;
use crate::error::Result;
use crate::store::Store;
use crate::value::{Map, NodeId, Path, RelationshipId, Value};

/// The values of a batch whose nodes are looked up together after its commit.
const VALUES_AHEAD: usize = 4_096;

impl Graph<'_> {
    pub fn changes(&self) -> Result<Changes> {
        let mut changes = Changes {
            schema: self.buffer.schema_changes.clone(),
            ..Changes::default()
        };
        for record in self.buffer.nodes.all() {
            let handle = NodeId(record.handle);
            if record.identity.is_none() && !record.deleted && self.store.commits_handles() {
                changes.stored_nodes.push(StoredNode {
                    handle,
                    labels: record.is_relabelled.then(|| record.labels.clone()),
                    properties: record.properties.as_slice().to_vec(),
                });
                continue;
            }
            let identity = self.identity(Entity::Node(handle))?;
            let list = match (record.identity.is_some(), record.deleted) {
                (true, true) => continue,
                (false, true) => {
                    changes.deleted_nodes.push(identity);
                    continue;
                }
                (true, false) => &mut changes.created_nodes,
                (false, false) => &mut changes.changed_nodes,
            };
            list.push(NodeChange {
                identity,
                labels: self.names(&record.labels)?,
                properties: self.exported_properties(Entity::Node(handle), record)?,
            });
        }
        for record in self.buffer.relationships.all() {
            let handle = RelationshipId(record.handle);
            if record.identity.is_none() && self.store.commits_handles() {
                changes.stored_relationships.push(StoredRelationship {
                    handle,
                    properties: (!record.deleted).then(|| record.properties.as_slice().to_vec()),
                });
                continue;
            }
            let key = self.relationship_key(record)?;
            let list = match (record.identity.is_some(), record.deleted) {
                (true, true) => continue,
                (false, true) => {
                    changes.deleted_relationships.push(key);
                    continue;
                }
                (true, false) => &mut changes.created_relationships,
                (false, false) => &mut changes.changed_relationships,
            };
            let properties = self.exported_properties(Entity::Relationship(handle), record)?;
            list.push(RelationshipChange { key, properties });
        }
        Ok(changes)
    }

    fn relationship_key(&self, record: &Record) -> Result<RelationshipKey> {
        let relationship = RelationshipId(record.handle);
        let ends = self.ends(relationship)?;
        let [start, end] = match record.end_ids.as_deref() {
            Some(ids) => ids.clone(),
            None => [self.element_id(ends.start)?, self.element_id(ends.end)?],
        };
        Ok(RelationshipKey {
            identity: self.identity(Entity::Relationship(relationship))?,
            start,
            kind: self.name(ends.kind)?,
            end,
        })
    }

    fn exported_properties(&self, entity: Entity, record: &Record) -> Result<Map> {
        let mut exported = match entity.is_created() {
            true => Vec::with_capacity(record.properties.as_slice().len()),
            false => (self.stored_entries(entity)?.into_iter())
                .map(|(key, value)| Ok((self.name(key)?, value)))
                .collect::<Result<_>>()?,
        };
        for &(key, ref value) in record.properties.as_slice() {
            let is_element_id = matches!(entity, Entity::Node(_))
                && Some(key) == self.id_field()
                && !self.is_id_as_data(entity, key, value)?;
            let is_exported = match entity.is_created() {
                true => !is_element_id,
                false => self.is_field(entity, key),
            };
            if is_exported {
                exported.push((self.name(key)?, value.clone()));
            }
        }
        Ok(Map::from_iter(exported))
    }

    /// Commits the buffer through `commit` and empties it. The handles of created entities in `values` become those
    /// that the store has for them now.
    pub(super) fn commit_batch(
        &mut self,
        commit: &dyn Fn(Changes) -> Result<()>,
        values: &mut [Value],
    ) -> Result<()> {
        self.check_writes()?;
        let changes = self.changes()?;
        if !changes.is_empty() || self.store.checks_empty_batches() {
            let deleted = self.deleted_nodes()?;
            commit(changes)?;
            self.note_commit(deleted)?;
        }
        for values in values.chunks_mut(VALUES_AHEAD) {
            self.announce_created(values)?;
            for value in values.iter_mut().filter(|it| it.holds_entity()) {
                *value = self.committed(value)?;
            }
        }
        self.discard_writes();
        Ok(())
    }

    /// Lets a remote store find the created nodes and relationships among these values together.
    fn announce_created(&self, values: &[Value]) -> Result<()> {
        let Some(key) = self.id_field().filter(|_| self.store.wants_prefetch()) else {
            return Ok(());
        };
        let (mut ids, mut pairs) = (Vec::new(), Vec::new());
        for value in values {
            match value {
                Value::Node(node) if Entity::Node(*node).is_created() => {
                    ids.push(self.element_id(*node)?.into());
                }
                Value::Relationship(it) => {
                    let record = self.buffer.relationships.get(it.0);
                    let ends = record.and_then(|it| it.end_ids.as_deref());
                    pairs.extend(ends.map(|it| it.clone().map(Value::String)));
                }
                _ => {}
            }
        }
        ids.extend_from_slice(pairs.as_flattened());
        self.store.prefetch_lookups(&[], &[(key, ids)])?;
        self.store.prefetch_pairs(&pairs)
    }

    pub(crate) fn discard_writes(&mut self) {
        self.budget.release(self.buffer.bytes.get());
        *self.buffer = Buffer {
            version: self.buffer.version + 1,
            batch: self.buffer.batch + 1,
            ..Buffer::default()
        };
    }

    /// An entity that was created and deleted becomes null.
    fn committed(&self, value: &Value) -> Result<Value> {
        Ok(match value {
            Value::Node(node) => self.committed_node(*node)?.into(),
            Value::Relationship(it) => self.committed_relationship(*it)?.into(),
            Value::Path(path) => {
                let nodes = path.nodes.iter().map(|&it| self.committed_node(it));
                let relationships = path.relationships.iter();
                let relationships = relationships.map(|&it| self.committed_relationship(it));
                let nodes: Option<_> = nodes.collect::<Result<_>>()?;
                let parts = nodes.zip(relationships.collect::<Result<Option<_>>>()?);
                parts.map(|it| Path::new(it.0, it.1)).into()
            }
            Value::List(items) => {
                let items = items.iter().map(|it| self.committed(it));
                Value::List(items.collect::<Result<_>>()?)
            }
            Value::Map(map) => {
                let entries = map
                    .iter()
                    .map(|(key, it)| Ok((key.clone(), self.committed(it)?)));
                Value::Map(entries.collect::<Result<_>>()?)
            }
            other => other.clone(),
        })
    }

    fn committed_node(&self, node: NodeId) -> Result<Option<NodeId>> {
        if !Entity::Node(node).is_created() {
            return Ok(Some(node));
        }
        self.store.node_by_element_id(&self.element_id(node)?)
    }

    fn committed_relationship(&self, it: RelationshipId) -> Result<Option<RelationshipId>> {
        if !Entity::Relationship(it).is_created() {
            return Ok(Some(it));
        }
        (self.store).relationship_by_element_id(&self.relationship_element_id(it)?)
    }
}
