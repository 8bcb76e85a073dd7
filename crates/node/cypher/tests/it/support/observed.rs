//! A store that counts the calls to another, and can pretend to be remote or to have other statistics.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use engram_cypher::schema::Schema;
use engram_cypher::store::{Direction, Ends, Identity, Neighbor, Nodes, Selection, Token};
use engram_cypher::{MemoryStore, NodeId, RelationshipId, Result, Store, Value};

use super::Random;

pub struct Observed<'s> {
    store: &'s MemoryStore,
    /// Whether it asks for prefetching.
    pub is_remote: bool,
    /// Whether it answers [`Store::estimate_incident`].
    pub knows_incidence: bool,
    /// The source of arbitrary estimates, which lead to arbitrary plans.
    pub guesses: Option<Random>,
    /// The calls of each kind. `candidates` counts the nodes that scans took, and `rounds` the trips that a remote
    /// store would have made for nodes and their relationships.
    pub calls: RefCell<BTreeMap<&'static str, usize>>,
    /// A node's record, or with a direction its relationships.
    fetched: RefCell<HashSet<(NodeId, Option<Direction>)>>,
}

impl<'s> Observed<'s> {
    pub fn new(store: &'s MemoryStore) -> Self {
        Self {
            store,
            is_remote: false,
            knows_incidence: true,
            guesses: None,
            calls: RefCell::default(),
            fetched: RefCell::default(),
        }
    }

    pub fn calls(&self, kind: &str) -> usize {
        self.calls.borrow().get(kind).copied().unwrap_or(0)
    }

    fn count(&self, kind: &'static str) -> &MemoryStore {
        *self.calls.borrow_mut().entry(kind).or_default() += 1;
        self.store
    }

    fn fetch(&self, nodes: &[NodeId], part: Option<Direction>) {
        let mut fetched = self.fetched.borrow_mut();
        if self.is_remote
            && nodes
                .iter()
                .filter(|&&it| fetched.insert((it, part)))
                .count()
                > 0
        {
            self.count("rounds");
        }
    }

    fn guess(&self, truth: Result<u64>) -> Result<u64> {
        self.count("estimate");
        let guess = |it: &Random| Ok(it.pick(&[0, 1, 60, 1000, 1_000_000]));
        self.guesses.as_ref().map_or(truth, guess)
    }
}

impl Store for Observed<'_> {
    fn token(&self, name: &str) -> Result<Token> {
        self.count("token").token(name)
    }

    fn name(&self, token: Token) -> Result<Arc<str>> {
        self.store.name(token)
    }

    fn nodes(&self, selection: &Selection) -> Result<Nodes<'_>> {
        let nodes = self.count("nodes").nodes(selection)?;
        Ok(Box::new(nodes.inspect(|_| _ = self.count("candidates"))))
    }

    fn node_by_element_id(&self, element_id: &str) -> Result<Option<NodeId>> {
        self.store.node_by_element_id(element_id)
    }

    fn node_by_id(&self, id: i64) -> Result<Option<NodeId>> {
        self.store.node_by_id(id)
    }

    fn count_nodes(&self, label: Option<Token>) -> Result<Option<u64>> {
        self.store.count_nodes(label)
    }

    fn estimate(&self, selection: &Selection) -> Result<u64> {
        self.guess(self.store.estimate(selection))
    }

    fn estimate_relationships(&self, kind: Option<Token>) -> Result<u64> {
        self.guess(
            self.count("estimate_relationships")
                .estimate_relationships(kind),
        )
    }

    fn estimate_incident(
        &self,
        label: Token,
        direction: Direction,
        kind: Token,
    ) -> Result<Option<u64>> {
        let count = self.store.estimate_incident(label, direction, kind)?;
        count
            .filter(|_| self.knows_incidence)
            .map(|it| self.guess(Ok(it)))
            .transpose()
    }

    fn has_label(&self, node: NodeId, label: Token) -> Result<bool> {
        self.fetch(&[node], None);
        self.count("has_label").has_label(node, label)
    }

    fn labels(&self, node: NodeId) -> Result<Vec<Token>> {
        self.fetch(&[node], None);
        self.store.labels(node)
    }

    fn property(&self, node: NodeId, key: Token) -> Result<Value> {
        self.fetch(&[node], None);
        self.count("property").property(node, key)
    }

    fn properties(&self, node: NodeId) -> Result<Vec<(Token, Value)>> {
        self.fetch(&[node], None);
        self.store.properties(node)
    }

    fn element_id(&self, node: NodeId) -> Result<Arc<str>> {
        self.store.element_id(node)
    }

    fn id(&self, node: NodeId) -> Result<i64> {
        self.store.id(node)
    }

    fn relationships(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        self.fetch(&[node], Some(direction));
        self.count("relationships")
            .relationships(node, direction, types, found)
    }

    fn relationships_between(
        &self,
        node: NodeId,
        other: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        self.fetch(&[node], Some(direction));
        self.count("between")
            .relationships_between(node, other, direction, types, found)
    }

    fn relationship_by_element_id(&self, element_id: &str) -> Result<Option<RelationshipId>> {
        self.store.relationship_by_element_id(element_id)
    }

    fn ends(&self, relationship: RelationshipId) -> Result<Ends> {
        self.store.ends(relationship)
    }

    fn relationship_property(&self, relationship: RelationshipId, key: Token) -> Result<Value> {
        self.count("relationship_property")
            .relationship_property(relationship, key)
    }

    fn relationship_properties(&self, relationship: RelationshipId) -> Result<Vec<(Token, Value)>> {
        self.store.relationship_properties(relationship)
    }

    fn relationship_element_id(&self, relationship: RelationshipId) -> Result<Arc<str>> {
        self.store.relationship_element_id(relationship)
    }

    fn relationship_id(&self, relationship: RelationshipId) -> Result<i64> {
        self.store.relationship_id(relationship)
    }

    fn wants_prefetch(&self) -> bool {
        self.is_remote
    }

    fn prefetch_nodes(&self, nodes: &[NodeId]) -> Result<()> {
        self.fetch(nodes, None);
        Ok(())
    }

    fn prefetch_relationships(
        &self,
        nodes: &[NodeId],
        direction: Direction,
        _: &[Token],
    ) -> Result<()> {
        self.fetch(nodes, Some(direction));
        Ok(())
    }

    fn new_node(&self, element_id: Option<&str>) -> Result<Identity> {
        self.store.new_node(element_id)
    }

    fn new_relationship(&self, start: &str, kind: &str, end: &str) -> Result<Identity> {
        self.store.new_relationship(start, kind, end)
    }

    fn schema(&self) -> Result<Arc<Schema>> {
        self.store.schema()
    }
}
