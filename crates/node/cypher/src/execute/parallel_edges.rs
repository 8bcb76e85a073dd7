//! Finds a relationship by its properties among many between the same two nodes, as `MERGE` does for each row.
//!
//! What must hold: it yields, in the order of the list, every relationship that has those properties.

use std::hash::{Hash as _, Hasher as _};

use engram_types::planted;
use rustc_hash::{FxHashMap, FxHasher};

use super::Executor;
use super::table::ENTRY_BYTES;
use crate::error::Result;
use crate::plan::operator::Hop;
use crate::store::{Neighbor, Store as _};
use crate::transaction::Entity;
use crate::value::NodeId;

/// Fewer relationships between two nodes are only filtered.
const HASHED_EDGES_MIN: planted::Limit = planted::limit(16, 2);
/// A relationship with a list of its own.
const EDGE_BYTES: usize = ENTRY_BYTES + 4 * size_of::<Neighbor>();

/// The address of a hop, and its ends.
pub(super) type Pair = (usize, [NodeId; 2]);

/// It follows creations and deletions, and lasts until a batch ends or one of its keys is set.
#[derive(Default)]
pub(super) struct EdgeTable {
    by_hash: FxHashMap<u64, Vec<Neighbor>>,
    len: usize,
    /// How many of the created relationships between its ends it has seen.
    created: usize,
    rewrites: u64,
}

impl Executor<'_> {
    /// Fills the empty `found` with the candidates for a hop that has properties.
    pub(super) fn parallel_edges(
        &mut self,
        hop: &Hop,
        ends: [NodeId; 2],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let (batch, pair) = (
            self.graph.buffer.batch,
            (std::ptr::from_ref(hop).addr(), ends),
        );
        let rewrites = (hop.properties.iter())
            .filter_map(|it| self.graph.buffer.rewrites.get(&it.0))
            .sum();
        let known = self.edge_tables.take(batch, || pair);
        let mut kept = match known.filter(|it| it.value.rewrites == rewrites) {
            Some(kept) => {
                let new = &self.graph.created_between(ends)[kept.value.created..];
                self.graph
                    .overlay(new, (hop.direction, &hop.types), found, 0);
                kept
            }
            None => {
                (self.graph).relationships_between(
                    ends[0],
                    ends[1],
                    hop.direction,
                    &hop.types,
                    found,
                )?;
                if found.len() < HASHED_EDGES_MIN.get()
                    || found.len() * EDGE_BYTES > self.edge_tables.bytes_max()
                {
                    return Ok(());
                }
                self.edge_tables.keep(EdgeTable::default())
            }
        };
        let table = &mut kept.value;
        (table.created, table.rewrites) = (self.graph.created_between(ends).len(), rewrites);
        for edge in found.drain(..) {
            let mut hasher = FxHasher::default();
            for (key, _) in &hop.properties {
                let value = self
                    .graph
                    .get(Entity::Relationship(edge.relationship), *key)?;
                self.weigh(&value)?;
                value.hash(&mut hasher);
            }
            table.by_hash.entry(hasher.finish()).or_default().push(edge);
            table.len += 1;
        }
        let Some(hash) = self.demanded_hash(hop)? else {
            return (self.graph).relationships_between(
                ends[0],
                ends[1],
                hop.direction,
                &hop.types,
                found,
            );
        };
        let equal = table.by_hash.get(&hash).map_or(&[][..], |it| it);
        self.budget.work(1 + equal.len())?;
        found.extend(
            equal
                .iter()
                .filter(|it| !self.graph.is_deleted(Entity::Relationship(it.relationship))),
        );
        let bytes = table.len * EDGE_BYTES;
        self.edge_tables.put(batch, pair, kept, bytes);
        Ok(())
    }

    /// `None` if a value fails. Only the filter can tell whether that counts.
    fn demanded_hash(&mut self, hop: &Hop) -> Result<Option<u64>> {
        let mut hasher = FxHasher::default();
        for (_, expr) in &hop.properties {
            match self.evaluate(expr) {
                Ok(value) => self.weigh(&value).map(|()| value.hash(&mut hasher))?,
                Err(error) if error.is_due_to_values() => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(hasher.finish()))
    }
}
