//! The [`Store`] that a transaction's statements read: the snapshot, corrected by the buffer.

use std::sync::Arc;

use super::graph::{Entity, Graph};
use super::records::is_created;
use crate::error::Result;
use crate::schema::Schema;
use crate::store::{
    self, Direction, Ends, Identity, NameKind, Neighbor, Nodes, Projection, Selection, Store, Test,
    Token, Topology, Way,
};
use crate::value::{NodeId, RelationshipId, Value};

impl Graph<'_> {
    /// Brings the store's answer, `found[start..]`, up to date.
    pub(crate) fn overlay(
        &self,
        created: &[(Direction, Neighbor)],
        (direction, types): (Direction, &[Token]),
        found: &mut Vec<Neighbor>,
        start: usize,
    ) {
        for &(side, neighbor) in created {
            if side != direction.reversed() || side == Direction::Both {
                found.extend(
                    Some(neighbor).filter(|it| types.is_empty() || types.contains(&it.kind)),
                );
            }
        }
        let records = &self.buffer.relationships;
        if records.has_deletions() {
            found
                .extract_if(start.., |it| records.is_deleted(it.relationship.0))
                .for_each(drop);
        }
    }

    /// In the order of their creation, with those that were deleted since.
    pub(crate) fn created_between(&self, [node, other]: [NodeId; 2]) -> &[(Direction, Neighbor)] {
        self.buffer.pairs.get(&(node, other)).map_or(&[], |it| it)
    }

    /// As [`Self::overlay`], for all relationships of a node.
    #[inline]
    fn overlay_list(
        &self,
        node: NodeId,
        way: (Direction, &[Token]),
        found: &mut Vec<Neighbor>,
        start: usize,
    ) -> Result<()> {
        if !self.buffer.relationships.all().is_empty() {
            let created = self.buffer.adjacency.get(&node).map_or(&[][..], |it| it);
            self.budget.work(created.len())?;
            self.overlay(created, way, found, start);
        }
        self.budget.work(1 + found.len() - start)
    }

    #[inline]
    fn is_stored(&self, node: NodeId) -> bool {
        !is_created(node.0) && !self.batches.has_deleted(Entity::Node(node))
    }

    fn stored_only(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let stored = nodes.iter().filter(|it| self.is_stored(**it));
        stored.copied().collect()
    }

    fn live_node(&self, node: Option<NodeId>) -> Option<NodeId> {
        node.filter(|it| !self.buffer.nodes.is_deleted(it.0))
    }
}

impl Store for Graph<'_> {
    fn token(&self, name: &str) -> Result<Token> {
        self.store.token(name)
    }

    fn name(&self, token: Token) -> Result<Arc<str>> {
        self.store.name(token)
    }

    fn nodes(&self, selection: &Selection) -> Result<Nodes<'_>> {
        let is_deleted =
            |it: &Result<NodeId>| matches!(it, Ok(it) if self.buffer.nodes.is_deleted(it.0));
        let candidates = self.candidates(selection)?;
        Ok(Box::new(candidates.filter(move |it| !is_deleted(it))))
    }

    fn node_by_element_id(&self, element_id: &str) -> Result<Option<NodeId>> {
        Ok(
            self.live_node(match self.buffer.created_nodes.get(element_id) {
                Some(&node) => Some(node),
                None => self.store.node_by_element_id(element_id)?,
            }),
        )
    }

    fn node_by_id(&self, id: i64) -> Result<Option<NodeId>> {
        Ok(self.live_node(match self.buffer.nodes.created_with(id) {
            Some(node) => Some(NodeId(node)),
            None => self.store.node_by_id(id)?,
        }))
    }

    fn count_nodes(&self, label: Option<Token>) -> Result<Option<u64>> {
        // After a batch, the buffer may hold a node that the store has lost.
        if self.batches.has_batches && self.buffer.has_entities() {
            return Ok(None);
        }
        // A scan of fewer nodes than were written is the cheaper way.
        let written = self.buffer.nodes.all();
        let Some(mut count) = self
            .store
            .count_nodes(label)?
            .filter(|it| *it >= written.len() as u64)
        else {
            return Ok(None);
        };
        self.budget.work(written.len())?;
        for record in written {
            let counted = !is_created(record.handle)
                && label.map_or(Ok(true), |it| {
                    self.store.has_label(NodeId(record.handle), it)
                })?;
            let counts = !record.deleted && label.is_none_or(|it| record.labels.contains(&it));
            count = count + u64::from(counts) - u64::from(counted);
        }
        Ok(Some(count))
    }

    fn estimate(&self, selection: &Selection) -> Result<u64> {
        let nodes = &self.buffer.nodes;
        let written = if selection.predicates.is_empty() {
            let counts = selection.labels.iter();
            let smallest = counts.map(|&it| nodes.count_with_label(it)).min();
            smallest.unwrap_or(nodes.all().len())
        } else {
            0
        };
        Ok(self.store.estimate(selection)? + written as u64)
    }

    fn estimate_relationships(&self, kind: Option<Token>) -> Result<u64> {
        let records = &self.buffer.relationships;
        let written = kind.map_or(records.all().len(), |it| records.count_with_label(it));
        Ok(self.store.estimate_relationships(kind)? + written as u64)
    }

    fn estimate_incident(
        &self,
        label: Token,
        direction: Direction,
        kind: Token,
    ) -> Result<Option<u64>> {
        let written = self.buffer.relationships.count_with_label(kind) as u64;
        let stored = self.store.estimate_incident(label, direction, kind)?;
        Ok(stored.map(|it| it + written))
    }

    #[inline]
    fn has_label(&self, node: NodeId, label: Token) -> Result<bool> {
        match self.buffer.nodes.get(node.0) {
            Some(record) => Ok(record.labels.contains(&label)),
            None if self.batches.has_deleted(Entity::Node(node)) => Ok(false),
            None => self.store.has_label(node, label),
        }
    }

    fn labels(&self, node: NodeId) -> Result<Vec<Token>> {
        match self.live_record(Entity::Node(node))? {
            Some(record) => Ok(record.labels.clone()),
            None => self.store.labels(node),
        }
    }

    fn property(&self, node: NodeId, key: Token) -> Result<Value> {
        self.get(Entity::Node(node), key)
    }

    fn properties(&self, node: NodeId) -> Result<Vec<(Token, Value)>> {
        self.entries(Entity::Node(node))
    }

    fn element_id(&self, node: NodeId) -> Result<Arc<str>> {
        match self.created_identity(Entity::Node(node)) {
            Some(identity) => Ok(identity.element_id.clone()),
            None => match self.batches.element_id(node) {
                Some(element_id) => Ok(element_id.clone()),
                None => self.store.element_id(node),
            },
        }
    }

    fn id(&self, node: NodeId) -> Result<i64> {
        match self.created_identity(Entity::Node(node)) {
            Some(identity) => Ok(identity.id),
            None => self.store.id(node),
        }
    }

    #[inline]
    fn relationships(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let start = found.len();
        if self.is_stored(node) {
            self.store.relationships(node, direction, types, found)?;
        }
        self.overlay_list(node, (direction, types), found, start)
    }

    fn attached(&self, node: NodeId, found: &mut Vec<Neighbor>) -> Result<()> {
        let start = found.len();
        if self.is_stored(node) {
            self.store.attached(node, found)?;
        }
        self.overlay_list(node, (Direction::Both, &[]), found, start)
    }

    fn relationships_between(
        &self,
        node: NodeId,
        other: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let start = found.len();
        if self.is_stored(node) && self.is_stored(other) {
            (self.store).relationships_between(node, other, direction, types, found)?;
        }
        if !self.buffer.relationships.all().is_empty() {
            self.overlay(
                self.created_between([node, other]),
                (direction, types),
                found,
                start,
            );
        }
        self.budget.work(1 + found.len() - start)
    }

    fn relationships_with(
        &self,
        kind: Token,
        key: Token,
        test: &Test,
    ) -> Result<Vec<RelationshipId>> {
        let records = &self.buffer.relationships;
        let indexed = (!self.buffer.relationship_fields.contains(&key)).then_some((key, test));
        let mut found = self.store.relationships_with(kind, key, test)?;
        found.retain(|it| records.get(it.0).is_none());
        let unwritten =
            |it, key| self.value_to_index(Entity::Relationship(RelationshipId(it)), key);
        let written = records.candidates(&[kind], indexed.into_iter(), &unwritten)?;
        found.extend(written.into_iter().map(RelationshipId));
        self.budget.work(1 + found.len())?;
        Ok(found)
    }

    fn few_relationships_pass(&self, kind: Token, key: Token, test: &Test) -> Result<bool> {
        self.store.few_relationships_pass(kind, key, test)
    }

    fn accept_unindexed_lookup(&self, kind: Token, key: Token) -> bool {
        self.store.accept_unindexed_lookup(kind, key)
    }

    fn relationship_by_element_id(&self, element_id: &str) -> Result<Option<RelationshipId>> {
        let found = match self.buffer.created_relationships.get(element_id) {
            Some(&relationship) => Some(relationship),
            None => self.store.relationship_by_element_id(element_id)?,
        };
        Ok(found.filter(|it| !self.buffer.relationships.is_deleted(it.0)))
    }

    fn finds_relationship_ids(&self) -> bool {
        self.store.finds_relationship_ids()
    }

    fn relationship_by_id(&self, id: i64) -> Result<Option<RelationshipId>> {
        let found = match self.buffer.relationships.created_with(id) {
            Some(relationship) => Some(RelationshipId(relationship)),
            None => self.store.relationship_by_id(id)?,
        };
        Ok(found.filter(|it| !self.buffer.relationships.is_deleted(it.0)))
    }

    fn ends(&self, relationship: RelationshipId) -> Result<Ends> {
        let record = self.buffer.relationships.get(relationship.0);
        match record.and_then(|it| it.ends) {
            Some(ends) => Ok(ends),
            None => self.store.ends(relationship),
        }
    }

    fn relationship_property(&self, relationship: RelationshipId, key: Token) -> Result<Value> {
        self.get(Entity::Relationship(relationship), key)
    }

    fn relationship_properties(&self, relationship: RelationshipId) -> Result<Vec<(Token, Value)>> {
        self.entries(Entity::Relationship(relationship))
    }

    fn relationship_element_id(&self, relationship: RelationshipId) -> Result<Arc<str>> {
        match self.created_identity(Entity::Relationship(relationship)) {
            Some(identity) => Ok(identity.element_id.clone()),
            None => self.store.relationship_element_id(relationship),
        }
    }

    fn relationship_id(&self, relationship: RelationshipId) -> Result<i64> {
        match self.created_identity(Entity::Relationship(relationship)) {
            Some(identity) => Ok(identity.id),
            None => self.store.relationship_id(relationship),
        }
    }

    fn runs_fragments(&self) -> bool {
        self.store.runs_fragments()
    }

    fn wants_prefetch(&self) -> bool {
        self.store.wants_prefetch()
    }

    fn prefetch_nodes(&self, nodes: &[NodeId]) -> Result<()> {
        self.store.prefetch_nodes(&self.stored_only(nodes))
    }

    fn prefetch_relationships(
        &self,
        nodes: &[NodeId],
        direction: Direction,
        types: &[Token],
    ) -> Result<()> {
        (self.store).prefetch_relationships(&self.stored_only(nodes), direction, types)
    }

    fn prefetch_between(&self, pairs: &[[NodeId; 2]], way: Way<'_>) -> Result<()> {
        let stored = (pairs.iter()).filter(|pair| pair.iter().all(|it| self.is_stored(*it)));
        (self.store).prefetch_between(&Vec::from_iter(stored.copied()), way)
    }

    fn prefetch_pairs(&self, pairs: &[[Value; 2]]) -> Result<()> {
        // The store has no handle for a node that the transaction has created.
        let named = |end: &Value| match end {
            Value::Node(node) if !self.is_stored(*node) => {
                let identity = self.created_identity(Entity::Node(*node));
                identity.map(|it| it.element_id.clone()).into()
            }
            other => other.clone(),
        };
        let pairs = pairs.iter().map(|it| it.each_ref().map(named));
        self.store.prefetch_pairs(&Vec::from_iter(pairs))
    }

    fn new_node(&self, element_id: Option<&str>) -> Result<Identity> {
        self.store.new_node(element_id)
    }

    fn new_relationship(&self, start: &str, kind: &str, end: &str) -> Result<Identity> {
        self.store.new_relationship(start, kind, end)
    }

    fn initial_field(&self, field: &str) -> Value {
        self.store.initial_field(field)
    }

    fn schema(&self) -> Result<Arc<Schema>> {
        match &self.buffer.schema {
            Some(schema) => Ok(schema.clone()),
            None => self.store.schema(),
        }
    }

    fn inherited_schema(&self) -> Result<Option<Arc<Schema>>> {
        self.store.inherited_schema()
    }

    fn names_in_use(
        &self,
        kind: NameKind,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Vec<Token>> {
        if self.buffer.has_entities() {
            store::scan_names(self, kind, progress)
        } else {
            self.store.names_in_use(kind, progress)
        }
    }

    fn topology(
        &self,
        projection: &Projection,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Topology> {
        if self.buffer.has_entities() {
            store::gather_topology(self, projection, progress)
        } else {
            self.store.topology(projection, progress)
        }
    }
}
