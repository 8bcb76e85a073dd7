//! The read-only view of a graph that statements run on.
//!
//! A [`Store`] is one snapshot, used by one transaction on one thread at a time. Handles and tokens are valid for that
//! transaction alone, and handles are below 2^31. The executor reads no more than a statement needs, so a store may record its reads and validate
//! them at commit.

mod columns;
pub mod pushdown;
mod selection;
mod topology;

use std::sync::Arc;

pub use crate::value::index_key::KeyRange;
pub use columns::{Columns, Expansion, NO_HANDLE, Piece, Way};
pub use selection::Relevant;
pub use selection::{Predicate, Selection, Test};
pub(crate) use topology::too_many_nodes;
pub use topology::{Projection, Topology, Weight, Weights, gather_topology, scan_names};

use crate::error::{Error, ErrorKind, Result};
use crate::schema::{Schema, UsableSchema};
use crate::value::{NodeId, RelationshipId, Value};

/// The node field that holds the element id. It can be given at creation only. A later value, or one that is no string,
/// is an ordinary property, which hides the field.
pub const ID_FIELD: &str = "_id";

/// The stored property of a node whose element id was given as `_id`. Its properties list that `_id` in place of this.
/// Storing `_id` itself would make every lookup by id search all partitions.
pub(crate) const GIVEN_ID_MARK: &str = "_id_is_given";

pub(crate) const CONTENT_FIELD: &str = "_content";

/// Keys that name fields of the engine on a node. They are read and written one by one like properties, but `keys()`,
/// `properties()` and `SET n = map` leave them alone, except for an `_id` that Cypher was given.
pub const NODE_FIELDS: [&str; 5] = [
    ID_FIELD,
    CONTENT_FIELD,
    "_embedding",
    "_confidence",
    "_expires_at",
];

/// The same for relationships.
pub const RELATIONSHIP_FIELDS: [&str; 1] = ["_weight"];

/// What [`Store::new_node`] fails with if a node has the element id.
#[must_use]
pub fn id_taken(id: &str) -> Error {
    let message = format!(
        "a node with the {ID_FIELD} {id:?} exists already; use MERGE with nothing but the {ID_FIELD}, and SET the rest"
    );
    Error::new(
        ErrorKind::ConstraintVerificationFailed,
        "UniquenessViolated",
        message,
    )
}

/// An interned name. Labels, relationship types and property keys share one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Token(pub u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    Outgoing,
    Incoming,
    Both,
}

impl Direction {
    /// The direction as seen from the other end.
    pub fn reversed(self) -> Self {
        match self {
            Self::Outgoing => Self::Incoming,
            Self::Incoming => Self::Outgoing,
            Self::Both => Self::Both,
        }
    }
}

/// A relationship as seen from one of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Neighbor {
    /// The same handle from both ends.
    pub relationship: RelationshipId,
    /// The other end.
    pub node: NodeId,
    pub kind: Token,
}

/// The ends and the type of a relationship.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ends {
    pub start: NodeId,
    pub kind: Token,
    pub end: NodeId,
}

/// What `elementId()` and `id()` return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub element_id: Arc<str>,
    pub id: i64,
}

/// Candidates of a [`Selection`]. The executor calls other methods of the store while it holds them.
pub type Nodes<'a> = Box<dyn Iterator<Item = Result<NodeId>> + 'a>;

/// One snapshot of a graph. No handle that it gives out has the top bit set.
///
/// Every sequence comes in an order that depends on the data alone, not on its layout or on the values of handles.
pub trait Store {
    /// Interns a name, whether or not the graph uses it.
    fn token(&self, name: &str) -> Result<Token>;

    fn name(&self, token: Token) -> Result<Arc<str>>;

    /// The nodes of `selection`, each once. The answer may hold others too: the executor checks every candidate.
    fn nodes(&self, selection: &Selection) -> Result<Nodes<'_>>;

    /// Visits at least the nodes with these labels, in bounded memory: the handles that a visit gets end with it.
    fn visit_nodes(
        &self,
        labels: &[Token],
        visit: &mut dyn FnMut(NodeId) -> Result<()>,
    ) -> Result<()> {
        let mut nodes = self.nodes(&Selection::new(labels.to_vec(), Vec::new()))?;
        nodes.try_for_each(|node| visit(node?))
    }

    fn node_by_element_id(&self, element_id: &str) -> Result<Option<NodeId>>;

    fn node_by_id(&self, id: i64) -> Result<Option<NodeId>>;

    /// The exact number of nodes, or of those with a label, if the store knows it without a scan. This is a read.
    fn count_nodes(&self, _label: Option<Token>) -> Result<Option<u64>> {
        Ok(None)
    }

    /// About how many nodes `selection` has. The planner asks a few times for each pattern, so it must be cheap. No
    /// answer depends on it, so it is not a read.
    fn estimate(&self, selection: &Selection) -> Result<u64>;

    /// True only if [`Store::estimate`] is above `count`, where the store can tell that at less cost.
    fn surely_exceeds(&self, _selection: &Selection, _count: usize) -> Result<bool> {
        Ok(false)
    }

    /// About how many relationships there are, in all or of one type. Like [`Store::estimate`], not a read.
    fn estimate_relationships(&self, kind: Option<Token>) -> Result<u64>;

    /// About how many relationships of a type start at nodes with `label` ([`Direction::Outgoing`]) or end at them
    /// ([`Direction::Incoming`]), if the store knows. It improves plans where one type joins several kinds of node.
    fn estimate_incident(
        &self,
        _label: Token,
        _direction: Direction,
        _kind: Token,
    ) -> Result<Option<u64>> {
        Ok(None)
    }

    /// Called for most nodes that a pattern visits, so it should not load the node's record.
    fn has_label(&self, node: NodeId, label: Token) -> Result<bool>;

    fn labels(&self, node: NodeId) -> Result<Vec<Token>>;

    /// A property or one of [`NODE_FIELDS`]; null if it is absent.
    fn property(&self, node: NodeId, key: Token) -> Result<Value>;

    /// The properties that are not null, without fields.
    fn properties(&self, node: NodeId) -> Result<Vec<(Token, Value)>>;

    fn element_id(&self, node: NodeId) -> Result<Arc<str>>;

    /// Also the order of nodes in `ORDER BY`.
    fn id(&self, node: NodeId) -> Result<i64>;

    /// Appends the relationships of `node` that have one of `types`, or any type if there is none. `types` has no
    /// duplicates. With [`Direction::Both`], a self-loop appears once.
    fn relationships(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()>;

    /// Appends all relationships of a node that is deleted. The caller reads nothing of them or of their other ends.
    fn attached(&self, node: NodeId, found: &mut Vec<Neighbor>) -> Result<()> {
        self.relationships(node, Direction::Both, &[], found)
    }

    /// Like [`Store::relationships`], but only those whose other end is `other`. `MERGE` and cyclic patterns call it
    /// for each row, so a store should override it to cost less than the degree of `node`.
    fn relationships_between(
        &self,
        node: NodeId,
        other: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let start = found.len();
        self.relationships(node, direction, types, found)?;
        found
            .extract_if(start.., |it| it.node != other)
            .for_each(drop);
        Ok(())
    }

    /// Candidates for the relationships of a type whose property `key` passes `test`, each once. Called only where the
    /// schema declares an index or a constraint on that key. The default returns all of the type.
    fn relationships_with(
        &self,
        kind: Token,
        _key: Token,
        _test: &Test,
    ) -> Result<Vec<RelationshipId>> {
        let mut found = Vec::new();
        for node in self.nodes(&Selection::default())? {
            self.relationships(node?, Direction::Outgoing, &[kind], &mut found)?;
        }
        Ok(found.iter().map(|it| it.relationship).collect())
    }

    /// Whether so few relationships pass a test that their index beats a scan. Like [`Store::estimate`], not a read.
    fn few_relationships_pass(&self, _kind: Token, _key: Token, _test: &Test) -> Result<bool> {
        Ok(false)
    }

    /// Asks whether [`Self::relationships_with`] may also be called for a key without an index. A statement that writes
    /// prefers that to a scan of all nodes, which would conflict with every new node.
    fn accept_unindexed_lookup(&self, _kind: Token, _key: Token) -> bool {
        false
    }

    fn relationship_by_element_id(&self, element_id: &str) -> Result<Option<RelationshipId>>;

    /// Whether [`Self::relationship_by_id`] may be called. Otherwise the statement scans.
    fn finds_relationship_ids(&self) -> bool {
        false
    }

    fn relationship_by_id(&self, _id: i64) -> Result<Option<RelationshipId>> {
        unreachable!("the store finds no relationship by its id")
    }

    fn ends(&self, relationship: RelationshipId) -> Result<Ends>;

    /// A property or one of [`RELATIONSHIP_FIELDS`]; null if it is absent.
    fn relationship_property(&self, relationship: RelationshipId, key: Token) -> Result<Value>;

    /// The properties that are not null, without fields.
    fn relationship_properties(&self, relationship: RelationshipId) -> Result<Vec<(Token, Value)>>;

    fn relationship_element_id(&self, relationship: RelationshipId) -> Result<Arc<str>>;

    fn relationship_id(&self, relationship: RelationshipId) -> Result<i64>;

    /// Both ids, for a store that derives one from the other.
    fn relationship_identity(&self, relationship: RelationshipId) -> Result<Identity> {
        Ok(Identity {
            element_id: self.relationship_element_id(relationship)?,
            id: self.relationship_id(relationship)?,
        })
    }

    /// Whether it takes the writes of stored entities by their handles, as in `Changes::stored_relationships`.
    fn commits_handles(&self) -> bool {
        false
    }

    /// What a written embedding will read as after the commit. `node` is `None` if the node is new.
    fn stored_embedding(&self, _node: Option<NodeId>, written: &Value) -> Result<Value> {
        Ok(written.clone())
    }

    /// The same graph for reading in batches, if the store has it in columns.
    fn columns(&self) -> Option<&dyn Columns> {
        None
    }

    /// Set if other nodes have parts of the graph, and run fragments of plans on them.
    fn partitions(&self) -> Option<&dyn pushdown::Partitions> {
        None
    }

    /// Whether the statement's store has [`Self::partitions`]. The store of a part says so too.
    fn runs_fragments(&self) -> bool {
        self.partitions().is_some()
    }

    /// Whether reads cost a round trip. Only then does the executor gather rows into batches and send the hints
    /// below.
    fn wants_prefetch(&self) -> bool {
        false
    }

    /// The labels or properties of these nodes are about to be read.
    fn prefetch_nodes(&self, _nodes: &[NodeId]) -> Result<()> {
        Ok(())
    }

    /// For each of some rows, the nodes with these labels are about to be looked up by a value of each key.
    fn prefetch_lookups(&self, _labels: &[Token], _keys: &[(Token, Vec<Value>)]) -> Result<()> {
        Ok(())
    }

    /// [`Store::nodes`] is about to be called for each of these selections, which have one range each.
    fn prefetch_ranges(&self, _selections: &[Selection]) -> Result<()> {
        Ok(())
    }

    /// [`Store::relationships`] is about to be called for these nodes.
    fn prefetch_relationships(
        &self,
        _nodes: &[NodeId],
        _direction: Direction,
        _types: &[Token],
    ) -> Result<()> {
        Ok(())
    }

    /// [`Store::relationships_between`] is about to be called for these pairs.
    fn prefetch_between(&self, pairs: &[[NodeId; 2]], way: Way<'_>) -> Result<()> {
        let mut nodes = Vec::from_iter(pairs.iter().map(|it| it[0]));
        nodes.sort_unstable();
        nodes.dedup();
        self.prefetch_relationships(&nodes, way.direction, way.types)
    }

    /// Relationships from the first to the second node of each pair are about to be named, or found by their element
    /// ids. A node is given as a value, or as its element id.
    fn prefetch_pairs(&self, _pairs: &[[Value; 2]]) -> Result<()> {
        Ok(())
    }

    /// Names a node that the transaction creates: with the given element id, which must be free in the snapshot, or
    /// with a new one.
    fn new_node(&self, element_id: Option<&str>) -> Result<Identity>;

    /// Names a relationship that the transaction creates, given the element ids of its ends. The name differs from
    /// those in the snapshot and from those of earlier calls.
    fn new_relationship(&self, start: &str, kind: &str, end: &str) -> Result<Identity>;

    /// The value of a field on a new node or relationship until it is written.
    fn initial_field(&self, _field: &str) -> Value {
        Value::Null
    }

    /// The declared indexes and constraints.
    fn schema(&self) -> Result<Arc<Schema>>;

    /// If the store shows one scope of a larger graph, the definitions of that graph that apply in it.
    fn inherited_schema(&self) -> Result<Option<Arc<Schema>>> {
        Ok(None)
    }

    fn usable_schema(&self) -> Result<UsableSchema> {
        let (own, inherited) = (self.schema()?, self.inherited_schema()?);
        Ok(UsableSchema { own, inherited })
    }

    /// The schemas whose constraints cover a written node and its outgoing relationships: the store's own, and one that
    /// holds within the node's scope. `stored` is `None` for a new node.
    fn schemas_at(
        &self,
        _stored: Option<NodeId>,
        _element_id: &dyn Fn() -> Result<Arc<str>>,
    ) -> Result<(Arc<Schema>, Option<Arc<Schema>>)> {
        Ok((self.schema()?, self.inherited_schema()?))
    }

    /// Whether a batch that changes nothing is passed to the commit too, which then checks its reads.
    fn checks_empty_batches(&self) -> bool {
        false
    }

    /// Follows a batch after which the statement holds no handle. The store may give them to other entities.
    fn forget_handles(&self) -> Result<()> {
        Ok(())
    }

    /// Follows the last batch of a statement that returns rows. No commit may check the further reads.
    fn end_batches(&self) -> Result<()> {
        Ok(())
    }

    /// The scope of a node, if the store shows several.
    fn scope_of(&self, _element_id: &str) -> Option<Arc<str>> {
        None
    }

    /// The labels, relationship types or property keys in use, in any order. The default reads the whole graph.
    /// `progress` is as in [`Store::topology`].
    fn names_in_use(
        &self,
        kind: NameKind,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Vec<Token>> {
        scan_names(self, kind, progress)
    }

    /// A part of the graph as arrays, for algorithms. `progress` takes the bytes about to be allocated, and fails if
    /// the statement is out of memory or interrupted.
    fn topology(
        &self,
        projection: &Projection,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Topology> {
        gather_topology(self, projection, progress)
    }

    /// The same graph for algorithms that run where its parts are.
    fn sharded(&self) -> Option<&dyn crate::algorithms::sharded::Sharded> {
        None
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameKind {
    Label,
    RelationshipType,
    PropertyKey,
}
