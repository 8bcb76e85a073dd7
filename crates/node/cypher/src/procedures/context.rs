//! What a running procedure can reach.

use crate::algorithms::sharded::{NodeRows, Sharded, Top};
use crate::budget::Reservation;
use crate::error::{Error, ErrorKind, Result};
use crate::execute::Caller;
use crate::schema::EntityKind;
use crate::store::{Ends, GIVEN_ID_MARK, ID_FIELD, NameKind, Projection, Store, Token, Topology};
use crate::transaction::{Commit, Entity, Graph};
use crate::value::{NodeId, RelationshipId, Value};

/// A node or a relationship that the transaction has created, changed or deleted.
#[non_exhaustive]
pub struct Written {
    pub entity: Value,
    pub is_created: bool,
    /// Whether it has one of the labels or types that were asked for. A deleted one has none.
    pub has_label: bool,
}

pub struct Context<'c, 'a> {
    pub(super) graph: &'c mut Graph<'a>,
    pub(super) caller: Caller<'a>,
    /// Set if the procedure may commit as it goes.
    pub(crate) commit: Option<Commit<'a>>,
    held: Reservation<'a>,
    writes: bool,
    /// The rows that the statement can use, if it sorts them by their second column and takes the first.
    pub(crate) top: Option<Top>,
    /// Rows that are read as the statement takes them, in place of those that the procedure returns.
    pub(super) stream: Option<NodeRows<'a>>,
}

impl<'c, 'a> Context<'c, 'a> {
    pub(crate) fn new(graph: &'c mut Graph<'a>, caller: Caller<'a>, writes: bool) -> Self {
        let held = graph.budget.reserve();
        Self {
            graph,
            caller,
            commit: None,
            held,
            writes,
            top: None,
            stream: None,
        }
    }

    /// With the procedure's memory, which lasts as long as the rows.
    pub(crate) fn into_stream(self) -> Option<(NodeRows<'a>, Reservation<'a>)> {
        let Self { stream, held, .. } = self;
        stream.map(|it| (it, held))
    }

    /// `None` if the transaction has writes, which no shard shows.
    pub(super) fn sharded(&self) -> Option<&'a dyn Sharded> {
        let store = self.graph.store;
        store.sharded().filter(|_| !self.has_pending_writes())
    }

    /// The graph with the transaction's writes.
    pub fn graph(&self) -> &dyn Store {
        self.graph
    }

    /// Whether the transaction has written nodes or relationships, which the store's own indexes lack.
    pub(crate) fn has_pending_writes(&self) -> bool {
        self.graph.buffer.has_entities()
    }

    /// Whether the transaction deleted this node or relationship.
    pub fn is_deleted(&self, entity: &Value) -> bool {
        Entity::of(entity).is_some_and(|it| self.graph.is_deleted(it))
    }

    /// All nodes, or all relationships, that the transaction has written.
    pub fn written(&self, kind: EntityKind, labels: &[Token]) -> Result<Vec<Written>> {
        let written = self.graph.written(kind, labels);
        self.work(written.len()).map(|()| written)
    }

    /// A property or a field of a node or a relationship.
    pub fn property(&self, entity: &Value, key: Token) -> Result<Value> {
        self.graph.get(entity_of(entity)?, key)
    }

    /// Asks the caller whether to go on.
    pub fn check_interrupt(&self) -> Result<()> {
        self.graph.budget.check_interrupt()
    }

    /// Counts units of work, such as visited relationships, and checks for an interrupt every few thousand.
    pub fn work(&self, units: usize) -> Result<()> {
        self.graph.budget.work(units)
    }

    /// Counts memory against the statement's limit until the procedure returns.
    pub fn charge(&mut self, bytes: usize) -> Result<()> {
        self.held.grow(bytes)
    }

    /// [`Store::topology`], within the statement's limits.
    pub fn topology(&mut self, projection: &Projection) -> Result<Topology> {
        let Self { graph, held, .. } = self;
        graph.topology(projection, &mut |bytes| {
            held.grow(bytes)?;
            graph.budget.work(1 + bytes / 64)
        })
    }

    /// [`Store::names_in_use`], within the statement's limits.
    pub fn names_in_use(&self, kind: NameKind) -> Result<Vec<Token>> {
        let mut names = self.graph.names_in_use(kind, &mut |_| self.work(1))?;
        let [mark, id] = [
            self.graph.token(GIVEN_ID_MARK)?,
            self.graph.token(ID_FIELD)?,
        ];
        if kind == NameKind::PropertyKey && names.contains(&mark) {
            names.retain(|it| ![mark, id].contains(it));
            names.push(id);
        }
        Ok(names)
    }

    pub fn create_node(
        &mut self,
        labels: &[Token],
        properties: Vec<(Token, Value)>,
    ) -> Result<NodeId> {
        self.writer()?.create_node(labels, properties)
    }

    pub(crate) fn create_relationship(
        &mut self,
        ends: Ends,
        properties: Vec<(Token, Value)>,
    ) -> Result<RelationshipId> {
        self.writer()?.create_relationship(ends, properties)
    }

    /// Sets a property of a node or a relationship. Null removes it.
    pub fn set_property(&mut self, entity: &Value, key: Token, value: Value) -> Result<()> {
        self.writer()?.set_property(entity_of(entity)?, key, value)
    }

    /// Callers grant access by [`Signature::writes`](super::Signature::writes), so the flag is enforced.
    pub(super) fn writer(&mut self) -> Result<&mut Graph<'a>> {
        if !self.writes {
            let message = "a procedure that is declared to read tried to write";
            return Err(Error::new(ErrorKind::Procedure, "ProcedureWrites", message));
        }
        Ok(self.graph)
    }
}

pub(super) fn entity_of(value: &Value) -> Result<Entity> {
    Entity::of(value).ok_or_else(|| {
        let message = format!(
            "expected a node or a relationship, not {}",
            value.type_name()
        );
        Error::new(ErrorKind::Type, "InvalidArgumentType", message)
    })
}
