//! The tables of the in-memory store, and how changes apply to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::error::{Error, ErrorKind, Result};
use crate::schema::Schema;
use crate::store::{
    Direction, Ends, ID_FIELD, Identity, NODE_FIELDS, Neighbor, RELATIONSHIP_FIELDS, Selection,
    Token,
};
use crate::transaction::{Changes, NodeChange, RelationshipChange};
use crate::value::{Map, NodeId, RelationshipId, Value};

/// Properties and fields.
pub(super) type Properties = Vec<(Token, Value)>;
type Postings = BTreeSet<NodeId>;

pub(super) struct Node {
    pub identity: Identity,
    pub labels: Vec<Token>,
    pub properties: Properties,
    groups: Vec<Group>,
}

/// A node's relationships of one direction and type, sorted by their other end.
pub(super) struct Group {
    pub direction: Direction,
    kind: Token,
    pub neighbors: Vec<Neighbor>,
}

impl Node {
    pub fn groups<'a>(
        &'a self,
        direction: Direction,
        types: &'a [Token],
    ) -> impl Iterator<Item = &'a Group> {
        self.groups.iter().filter(move |it| {
            (types.is_empty() || types.contains(&it.kind)) && it.direction != direction.reversed()
        })
    }
}

pub(super) struct Relationship {
    pub identity: Identity,
    pub ends: Ends,
    pub properties: Properties,
}

/// A handle is a position in `nodes` or `relationships`. A deleted entity stays there, empty and unreachable.
#[derive(Default)]
pub(super) struct Data {
    pub names: Vec<Arc<str>>,
    tokens: FxHashMap<Arc<str>, Token>,
    nodes: Vec<Node>,
    relationships: Vec<Relationship>,
    pub node_handles: FxHashMap<Arc<str>, NodeId>,
    pub node_ids: FxHashMap<i64, NodeId>,
    pub relationship_handles: FxHashMap<Arc<str>, RelationshipId>,
    live_nodes: Postings,
    by_label: FxHashMap<Token, Postings>,
    by_value: FxHashMap<(Token, Value), Postings>,
    pub type_counts: FxHashMap<Token, u64>,
    /// Counted when a relationship is created, and never reduced: they are only estimates.
    pub incident_counts: FxHashMap<(Token, Direction, Token), u64>,
    pub schema: Arc<Schema>,
}

#[cold]
pub(super) fn missing() -> Error {
    let message = "the store does not have this node, relationship or name";
    Error::new(ErrorKind::Store, "UnknownHandle", message)
}

impl Data {
    pub fn token(&mut self, name: &str) -> Token {
        if let Some(&token) = self.tokens.get(name) {
            return token;
        }
        let (token, name) = (Token(self.names.len() as u32), Arc::<str>::from(name));
        self.names.push(name.clone());
        self.tokens.insert(name, token);
        token
    }

    #[inline]
    pub fn node(&self, node: NodeId) -> Result<&Node> {
        self.nodes.get(node.0 as usize).ok_or_else(missing)
    }

    pub fn relationship(&self, it: RelationshipId) -> Result<&Relationship> {
        self.relationships.get(it.0 as usize).ok_or_else(missing)
    }

    /// The smallest union of index entries that covers the selection.
    pub fn postings(&self, selection: &Selection) -> Vec<&Postings> {
        let labels = selection.labels.iter();
        let of_labels = labels.map(|it| self.by_label.get(it).into_iter().collect());
        let of_values = selection.predicates.iter().filter_map(|predicate| {
            let keys = predicate.test.values()?.iter();
            let keys = keys.map(|it| (predicate.key, it.clone()));
            Some(keys.filter_map(|it| self.by_value.get(&it)).collect())
        });
        let size = |postings: &Vec<&Postings>| postings.iter().map(|it| it.len()).sum::<usize>();
        let best = of_labels.chain(of_values).min_by_key(size);
        best.unwrap_or_else(|| vec![&self.live_nodes])
    }

    pub fn apply(&mut self, changes: Changes) -> Result<()> {
        for change in &changes.schema {
            self.schema = self.schema.after(change);
        }
        // A batch may delete what another transaction has deleted since an earlier batch.
        let deleted = changes.deleted_relationships.iter();
        let deleted: FxHashSet<_> = deleted
            .filter_map(|it| self.relationship_handles.remove(&it.identity.element_id))
            .collect();
        self.delete_relationships(&deleted);
        for identity in &changes.deleted_nodes {
            if let Some(node) = self.node_handles.remove(&identity.element_id) {
                self.node_ids.remove(&identity.id);
                self.live_nodes.remove(&node);
                self.clear_node(node);
            }
        }
        for change in &changes.created_nodes {
            self.add_node(change.identity.clone());
        }
        for change in changes
            .created_nodes
            .into_iter()
            .chain(changes.changed_nodes)
        {
            self.write_node(&change)?;
        }
        self.add_relationships(&changes.created_relationships)?;
        let created = changes.created_relationships.into_iter();
        created
            .chain(changes.changed_relationships)
            .try_for_each(|it| self.write_relationship(&it))
    }

    fn handle(&self, element_id: &str) -> Result<NodeId> {
        let node = self.node_handles.get(element_id);
        node.copied().ok_or_else(missing)
    }

    fn add_node(&mut self, identity: Identity) {
        let node = NodeId(self.nodes.len() as u64);
        self.node_handles.insert(identity.element_id.clone(), node);
        self.node_ids.insert(identity.id, node);
        self.live_nodes.insert(node);
        let id_field = (self.token(ID_FIELD), identity.element_id.clone().into());
        self.nodes.push(Node {
            identity,
            labels: Vec::new(),
            properties: vec![id_field],
            groups: Vec::new(),
        });
    }

    /// Takes the labels and properties from a node and from the indexes, and returns the properties.
    fn clear_node(&mut self, node: NodeId) -> Properties {
        let record = &mut self.nodes[node.0 as usize];
        for label in record.labels.drain(..) {
            self.by_label.entry(label).or_default().remove(&node);
        }
        for entry in &record.properties {
            if let Some(postings) = self.by_value.get_mut(entry)
                && postings.remove(&node)
                && postings.is_empty()
            {
                self.by_value.remove(entry);
            }
        }
        std::mem::take(&mut record.properties)
    }

    fn write_node(&mut self, change: &NodeChange) -> Result<()> {
        let node = self.handle(&change.identity.element_id)?;
        let old = self.clear_node(node);
        let properties = self.merge(old, &change.properties, &NODE_FIELDS);
        let labels: Vec<Token> = change.labels.iter().map(|it| self.token(it)).collect();
        for &label in &labels {
            self.by_label.entry(label).or_default().insert(node);
        }
        for entry in &properties {
            self.by_value.entry(entry.clone()).or_default().insert(node);
        }
        let record = &mut self.nodes[node.0 as usize];
        (record.labels, record.properties) = (labels, properties);
        Ok(())
    }

    /// The new properties, and the old fields that were not written.
    fn merge(&mut self, mut kept: Properties, new: &Map, fields: &[&str]) -> Properties {
        kept.retain(|(key, _)| {
            let name = &*self.names[key.0 as usize];
            fields.contains(&name) && !new.contains_key(name)
        });
        let new = new.iter().filter(|it| !it.1.is_null());
        kept.extend(new.map(|(name, value)| (self.token(name), value.clone())));
        kept
    }

    fn write_relationship(&mut self, change: &RelationshipChange) -> Result<()> {
        let handle = self
            .relationship_handles
            .get(&change.key.identity.element_id);
        let at = handle.ok_or_else(missing)?.0 as usize;
        let old = std::mem::take(&mut self.relationships[at].properties);
        self.relationships[at].properties =
            self.merge(old, &change.properties, &RELATIONSHIP_FIELDS);
        Ok(())
    }

    fn add_relationships(&mut self, changes: &[RelationshipChange]) -> Result<()> {
        let mut touched = FxHashSet::default();
        for RelationshipChange { key, .. } in changes {
            let (start, end) = (self.handle(&key.start)?, self.handle(&key.end)?);
            let kind = self.token(&key.kind);
            let relationship = RelationshipId(self.relationships.len() as u64);
            self.relationships.push(Relationship {
                identity: key.identity.clone(),
                ends: Ends { start, kind, end },
                properties: Vec::new(),
            });
            (self.relationship_handles).insert(key.identity.element_id.clone(), relationship);
            *self.type_counts.entry(kind).or_default() += 1;
            for (from, direction, node) in [
                (start, Direction::Outgoing, end),
                (end, Direction::Incoming, start),
            ] {
                let neighbor = Neighbor {
                    relationship,
                    node,
                    kind,
                };
                touched.insert((from, self.link(from, direction, neighbor)));
            }
        }
        for (node, group) in touched {
            let group = &mut self.nodes[node.0 as usize].groups[group];
            group.neighbors.sort_by_key(|it| it.node);
        }
        Ok(())
    }

    /// Appends to a group, and returns its position.
    fn link(&mut self, from: NodeId, direction: Direction, neighbor: Neighbor) -> usize {
        let Node { labels, groups, .. } = &mut self.nodes[from.0 as usize];
        let kind = neighbor.kind;
        for &label in labels.iter() {
            *(self.incident_counts.entry((label, direction, kind))).or_default() += 1;
        }
        let is_group = |it: &Group| it.direction == direction && it.kind == kind;
        let at = groups.iter().position(is_group).unwrap_or(groups.len());
        if at == groups.len() {
            groups.push(Group {
                direction,
                kind,
                neighbors: Vec::new(),
            });
        }
        groups[at].neighbors.push(neighbor);
        at
    }

    fn delete_relationships(&mut self, deleted: &FxHashSet<RelationshipId>) {
        let mut touched = FxHashSet::default();
        for handle in deleted {
            let relationship = &mut self.relationships[handle.0 as usize];
            relationship.properties = Vec::new();
            touched.extend([relationship.ends.start, relationship.ends.end]);
            *self.type_counts.entry(relationship.ends.kind).or_default() -= 1;
        }
        for node in touched {
            for group in &mut self.nodes[node.0 as usize].groups {
                (group.neighbors).retain(|it| !deleted.contains(&it.relationship));
            }
        }
    }
}
