//! The nodes that come first by a property, from the rankings of the columns.

use std::cmp::Ordering;

use engram_core::partition::CellOrder;
use engram_core::value::Cell;
use engram_cypher::Value;
use engram_cypher::store::Token;

use super::EngineStore;
use super::caches::is_node_field;
use super::decoded::decoded;
use super::lookups::FIRST_PAGE_NODES;

/// A scan is as fast unless it has so many times the nodes that are wanted.
const SCANNED_PER_WANTED: usize = 4;

impl CellOrder for EngineStore {
    type Key = Value;

    #[inline]
    fn key(&self, cell: Cell<'_>) -> Option<Value> {
        decoded(cell)
    }

    #[inline]
    fn compare(&self, a: &Value, b: &Value) -> Ordering {
        a.order_plain(b)
    }

    fn is_interrupted(&self) -> bool {
        self.link.check_interrupt().is_err()
    }
}

impl EngineStore {
    pub(super) fn ranked_nodes(
        &self,
        labels: &[Token],
        (key, descends): (Token, bool),
        count: usize,
    ) -> Option<Vec<u32>> {
        let (direct, nodes) = (self.lent(), self.count(self.lookup_of(labels)).ok()?);
        // A short scan is not in the order of hashes.
        let is_long = nodes as usize
            >= FIRST_PAGE_NODES
                .get()
                .max(count.saturating_mul(SCANNED_PER_WANTED));
        if !is_long || is_node_field(key) || self.is_translated(key) || !self.may_skip_scan(nodes) {
            return None;
        }
        let names = self.names_in(direct, labels);
        let found =
            direct
                .view
                .first_nodes(&names, (&self.name_in(direct, key), descends), count, self)?;
        self.stop_listing();
        self.observe_lookup(None, &self.lookup_of(labels));
        Some(found)
    }
}
