//! A store that keeps its graph in memory, for tests and as a model of the [`Store`] trait.

mod data;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use self::data::{Data, Properties, missing};
use crate::error::Result;
use crate::options::Options;
use crate::outcome::Outcome;
use crate::schema::Schema;
use crate::statement::Prepared;
use crate::store::{
    Direction, Ends, ID_FIELD, Identity, NODE_FIELDS, Neighbor, Nodes, RELATIONSHIP_FIELDS,
    Selection, Store, Token,
};
use crate::transaction::{Changes, Transaction};
use crate::value::{NodeId, RelationshipId, Value};

/// A graph with indexes on labels and on the values of node properties. It has no snapshots: run one transaction at a
/// time.
#[derive(Default)]
pub struct MemoryStore {
    data: RefCell<Data>,
    next_id: Cell<i64>,
}

impl MemoryStore {
    pub fn new() -> Self {
        Self::default()
    }

    /// Commits the changes of a transaction that ran on this store.
    pub fn apply(&self, changes: Changes) -> Result<()> {
        self.data.borrow_mut().apply(changes)
    }

    /// Runs a statement in a transaction of its own, and commits it.
    pub fn run(&self, statement: &Prepared, options: &Options<'_>) -> Result<Outcome> {
        let commit = |changes| self.apply(changes);
        let mut options = options.clone();
        options.commit_batch = Some(&commit);
        let mut transaction = Transaction::new();
        let outcome = transaction.execute(self, statement, &options)?;
        self.apply(transaction.finish(self)?)?;
        Ok(outcome)
    }

    fn identity(&self, name: impl FnOnce(i64) -> Arc<str>) -> Identity {
        let id = self.next_id.replace(self.next_id.get() + 1);
        Identity {
            element_id: name(id),
            id,
        }
    }
}

fn lookup(properties: &Properties, key: Token) -> Value {
    let entry = properties.iter().find(|it| it.0 == key);
    entry.map_or(Value::Null, |it| it.1.clone())
}

fn without(data: &Data, properties: &Properties, fields: &[&str]) -> Properties {
    let is_field = |key: Token| fields.contains(&&*data.names[key.0 as usize]);
    let kept = properties.iter().filter(|it| !is_field(it.0));
    kept.cloned().collect()
}

impl Store for MemoryStore {
    fn token(&self, name: &str) -> Result<Token> {
        Ok(self.data.borrow_mut().token(name))
    }

    fn name(&self, token: Token) -> Result<Arc<str>> {
        let name = self.data.borrow().names.get(token.0 as usize).cloned();
        name.ok_or_else(missing)
    }

    fn nodes(&self, selection: &Selection) -> Result<Nodes<'_>> {
        let data = self.data.borrow();
        let postings = data.postings(selection).into_iter();
        let mut nodes: Vec<NodeId> = postings.flatten().copied().collect();
        // Handles are given out in the order of creation.
        nodes.sort_unstable();
        nodes.dedup();
        Ok(Box::new(nodes.into_iter().map(Ok)))
    }

    fn node_by_element_id(&self, element_id: &str) -> Result<Option<NodeId>> {
        Ok(self.data.borrow().node_handles.get(element_id).copied())
    }

    fn node_by_id(&self, id: i64) -> Result<Option<NodeId>> {
        Ok(self.data.borrow().node_ids.get(&id).copied())
    }

    fn count_nodes(&self, label: Option<Token>) -> Result<Option<u64>> {
        let selection = Selection::new(label.into_iter().collect(), Vec::new());
        self.estimate(&selection).map(Some)
    }

    fn estimate(&self, selection: &Selection) -> Result<u64> {
        let data = self.data.borrow();
        let postings = data.postings(selection).into_iter();
        Ok(postings.map(|it| it.len() as u64).sum())
    }

    fn estimate_relationships(&self, kind: Option<Token>) -> Result<u64> {
        let data = self.data.borrow();
        Ok(match kind {
            Some(kind) => data.type_counts.get(&kind).copied().unwrap_or(0),
            None => data.relationship_handles.len() as u64,
        })
    }

    fn estimate_incident(
        &self,
        label: Token,
        direction: Direction,
        kind: Token,
    ) -> Result<Option<u64>> {
        let counts = &self.data.borrow().incident_counts;
        Ok(Some(
            counts.get(&(label, direction, kind)).copied().unwrap_or(0),
        ))
    }

    fn has_label(&self, node: NodeId, label: Token) -> Result<bool> {
        Ok(self.data.borrow().node(node)?.labels.contains(&label))
    }

    fn labels(&self, node: NodeId) -> Result<Vec<Token>> {
        Ok(self.data.borrow().node(node)?.labels.clone())
    }

    fn property(&self, node: NodeId, key: Token) -> Result<Value> {
        Ok(lookup(&self.data.borrow().node(node)?.properties, key))
    }

    fn properties(&self, node: NodeId) -> Result<Vec<(Token, Value)>> {
        let data = self.data.borrow();
        let node = data.node(node)?;
        let is_data = |it: &&(Token, Value)| {
            *data.names[it.0.0 as usize] == *ID_FIELD
                && it.1.as_str() != Some(&node.identity.element_id)
        };
        let mut properties = without(&data, &node.properties, &NODE_FIELDS);
        properties.extend(node.properties.iter().find(is_data).cloned());
        Ok(properties)
    }

    fn element_id(&self, node: NodeId) -> Result<Arc<str>> {
        Ok(self.data.borrow().node(node)?.identity.element_id.clone())
    }

    fn id(&self, node: NodeId) -> Result<i64> {
        Ok(self.data.borrow().node(node)?.identity.id)
    }

    fn relationships(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        for group in self.data.borrow().node(node)?.groups(direction, types) {
            // A self-loop is in an outgoing and in an incoming group.
            if direction == Direction::Both && group.direction == Direction::Incoming {
                found.extend(group.neighbors.iter().filter(|it| it.node != node));
            } else {
                found.extend_from_slice(&group.neighbors);
            }
        }
        Ok(())
    }

    fn relationships_between(
        &self,
        node: NodeId,
        other: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let direction = if node == other {
            Direction::Outgoing
        } else {
            direction
        };
        for group in self.data.borrow().node(node)?.groups(direction, types) {
            let start = group.neighbors.partition_point(|it| it.node < other);
            let rest = group.neighbors[start..].iter();
            found.extend(rest.take_while(|it| it.node == other));
        }
        Ok(())
    }

    fn relationship_by_element_id(&self, element_id: &str) -> Result<Option<RelationshipId>> {
        let data = self.data.borrow();
        Ok(data.relationship_handles.get(element_id).copied())
    }

    fn ends(&self, relationship: RelationshipId) -> Result<Ends> {
        Ok(self.data.borrow().relationship(relationship)?.ends)
    }

    fn relationship_property(&self, relationship: RelationshipId, key: Token) -> Result<Value> {
        let data = self.data.borrow();
        Ok(lookup(&data.relationship(relationship)?.properties, key))
    }

    fn relationship_properties(&self, relationship: RelationshipId) -> Result<Vec<(Token, Value)>> {
        let data = self.data.borrow();
        let properties = &data.relationship(relationship)?.properties;
        Ok(without(&data, properties, &RELATIONSHIP_FIELDS))
    }

    fn relationship_element_id(&self, relationship: RelationshipId) -> Result<Arc<str>> {
        let data = self.data.borrow();
        Ok(data.relationship(relationship)?.identity.element_id.clone())
    }

    fn relationship_id(&self, relationship: RelationshipId) -> Result<i64> {
        Ok(self.data.borrow().relationship(relationship)?.identity.id)
    }

    fn new_node(&self, element_id: Option<&str>) -> Result<Identity> {
        let is_taken = |name: &str| self.data.borrow().node_handles.contains_key(name);
        match element_id {
            Some(name) if is_taken(name) => Err(crate::store::id_taken(name)),
            Some(name) => Ok(self.identity(|_| name.into())),
            None => loop {
                let identity = self.identity(|id| format!("node:{id}").into());
                if !is_taken(&identity.element_id) {
                    return Ok(identity);
                }
            },
        }
    }

    fn new_relationship(&self, _start: &str, _kind: &str, _end: &str) -> Result<Identity> {
        Ok(self.identity(|id| format!("relationship:{id}").into()))
    }

    fn schema(&self) -> Result<Arc<Schema>> {
        Ok(self.data.borrow().schema.clone())
    }
}
