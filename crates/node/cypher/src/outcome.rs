//! The result of a statement. It holds no handles, so it outlives the transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::store::Identity;
use crate::value::Value;

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// Empty if the statement has no `RETURN`.
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Output>>,
    pub counters: Counters,
    /// Present after `EXPLAIN` and `PROFILE`.
    pub plan: Option<Plan>,
}

/// One value of a result.
#[derive(Clone, Debug)]
pub enum Output {
    /// Any value without a node, relationship or path in it, lists and maps included.
    Value(Value),
    /// A list with a node, relationship or path in it.
    List(Vec<Output>),
    /// A map with a node, relationship or path in it.
    Map(BTreeMap<Arc<str>, Output>),
    Node(Arc<Node>),
    Relationship(Arc<Relationship>),
    Path(Arc<Path>),
}

/// A node as it is at the end of the statement. A deleted one has no labels or properties.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Node {
    pub identity: Identity,
    pub labels: Vec<Arc<str>>,
    /// The field `_content`, unless it is empty.
    pub content: Option<Arc<str>>,
    pub properties: BTreeMap<Arc<str>, Value>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Relationship {
    pub identity: Identity,
    pub start: Identity,
    pub kind: Arc<str>,
    pub end: Identity,
    pub properties: BTreeMap<Arc<str>, Value>,
}

/// Relationship `i` joins nodes `i` and `i + 1`, in either direction.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Path {
    pub nodes: Vec<Arc<Node>>,
    pub relationships: Vec<Arc<Relationship>>,
}

/// The writes of one statement, counted as they happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    pub nodes_created: u64,
    pub nodes_deleted: u64,
    pub relationships_created: u64,
    pub relationships_deleted: u64,
    /// Properties written or removed.
    pub properties_set: u64,
    pub labels_added: u64,
    pub labels_removed: u64,
    pub indexes_added: u64,
    pub indexes_removed: u64,
    pub constraints_added: u64,
    pub constraints_removed: u64,
}

impl Counters {
    /// Each counter with its name in replies.
    pub fn named(self) -> impl Iterator<Item = (&'static str, u64)> + Clone {
        [
            ("nodes_created", self.nodes_created),
            ("nodes_deleted", self.nodes_deleted),
            ("relationships_created", self.relationships_created),
            ("relationships_deleted", self.relationships_deleted),
            ("properties_set", self.properties_set),
            ("labels_added", self.labels_added),
            ("labels_removed", self.labels_removed),
            ("indexes_added", self.indexes_added),
            ("indexes_removed", self.indexes_removed),
            ("constraints_added", self.constraints_added),
            ("constraints_removed", self.constraints_removed),
        ]
        .into_iter()
    }
}

/// The operators of a plan, in the order in which rows pass through them.
pub type Plan = Vec<PlanNode>;

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PlanNode {
    pub operator: &'static str,
    /// The pattern, the index used, the predicate or the columns.
    pub details: String,
    pub estimated_rows: f64,
    /// The rows that the operator produced; present after `PROFILE`.
    pub rows: Option<u64>,
    /// The plans that the operator runs itself: a subquery, the sides of a union, the build side of a join.
    pub children: Vec<Plan>,
}
