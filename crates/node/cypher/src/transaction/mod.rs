//! A transaction: writes buffered over a store, across statements.

mod batches;
mod changes;
mod columns;
mod constraints;
mod entries;
mod export;
mod graph;
mod records;
mod requirements;
mod view;
mod virtuals;
mod writes;

pub(crate) use batches::{BatchEnd, Commit};
pub(crate) use changes::RelationshipChange;
pub use changes::StoredNode;
pub use changes::{Changes, NodeChange};
pub(crate) use columns::{GraphColumns, narrow, widen};
pub(crate) use graph::{Buffer, Entity, Graph};

use crate::budget::Budget;
use crate::error::{Error, ErrorKind, Result};
use crate::options::Options;
use crate::outcome::Outcome;
use crate::statement::Prepared;
use crate::store::Store;
use crate::value::{NodeId, RelationshipId};

/// Buffers the writes of its statements, and shows them to later ones. Dropping it rolls it back.
///
/// Every call must get the same store, since the buffer holds its handles and tokens.
#[derive(Default)]
pub struct Transaction {
    buffer: Buffer,
    failed: bool,
}

impl Transaction {
    pub fn new() -> Self {
        Self::default()
    }

    /// Runs a statement to its end. After an error the transaction can only be dropped.
    pub fn execute(
        &mut self,
        store: &dyn Store,
        statement: &Prepared,
        options: &Options<'_>,
    ) -> Result<Outcome> {
        self.check_usable()?;
        self.failed = true;
        let budget = Budget::new(options);
        budget.check_interrupt()?;
        let graph = Graph::new(store, &mut self.buffer, &budget, options.limits)?;
        let outcome = statement.run(graph, options)?;
        self.failed = false;
        Ok(outcome)
    }

    /// Whether any statement has written so far.
    pub fn has_writes(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// The stored nodes and relationships that it changes or deletes, unless they are more than `most`.
    pub fn overwritten(&self, most: usize) -> Option<(Vec<NodeId>, Vec<RelationshipId>)> {
        let nodes = self.buffer.nodes.stored_handles();
        let edges = self.buffer.relationships.stored_handles();
        if nodes.len() + edges.len() > most {
            return None;
        }
        Some((
            nodes.map(NodeId).collect(),
            edges.map(RelationshipId).collect(),
        ))
    }

    /// Ends the transaction. The caller commits what it returns.
    pub fn finish(mut self, store: &dyn Store) -> Result<Changes> {
        self.check_usable()?;
        let mut options = Options::new(0, &|| 0);
        options.limits.memory_bytes_max = usize::MAX;
        let budget = Budget::new(&options);
        Graph::new(store, &mut self.buffer, &budget, options.limits)?.changes()
    }

    fn check_usable(&self) -> Result<()> {
        if self.failed {
            let message = "an earlier statement of the transaction failed; roll it back";
            return Err(Error::new(
                ErrorKind::Semantic,
                "TransactionFailed",
                message,
            ));
        }
        Ok(())
    }
}
