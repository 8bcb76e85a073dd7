//! Joins on computed values, such as `toLower(n.name)`. A scan that repeats hashes its nodes by that value.
//!
//! What must hold: it yields, in the order of the scan, every node for which the filter after it would pass or fail.

use std::hash::BuildHasher as _;

use engram_types::planted;
use rustc_hash::FxBuildHasher;

use super::Executor;
use crate::error::Result;
use crate::plan::expression::Expr;
use crate::plan::operator::Scan;
use crate::store::{Nodes, Store as _};
use crate::value::{NodeId, Value};

/// A scan builds its table when it has run so often without a write in between.
const SCANS_BEFORE_HASHING: planted::Limit = planted::limit(2, 1);

pub(super) enum ComputedJoin {
    /// So many scans so far.
    Scans(usize),
    /// Ascending.
    Hashed(Vec<Entry>),
    TooLarge,
}

/// A node's key, its position in the scan, and the node.
type Entry = (Key, usize, NodeId);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// Only the filter can tell whether the error counts, since another condition may come first.
    Fails,
    Hash(u64),
}

impl<'a> Executor<'a> {
    /// The candidates of a scan for the current row. `None` if it has to run.
    pub(super) fn nodes_by_key(&mut self, scan: &Scan) -> Result<Option<Nodes<'a>>> {
        let Some([own, wanted]) = scan.key.as_deref() else {
            return Ok(None);
        };
        let (version, address) = (self.graph.buffer.version, std::ptr::from_ref(scan).addr());
        let known = self.computed_joins.take(version, || address);
        let mut join = known.unwrap_or_else(|| self.computed_joins.keep(ComputedJoin::Scans(0)));
        match &mut join.value {
            ComputedJoin::Scans(count) if *count < SCANS_BEFORE_HASHING.get() => *count += 1,
            ComputedJoin::Scans(_) => join.value = self.hash_scan(scan, own)?,
            ComputedJoin::Hashed(_) | ComputedJoin::TooLarge => {}
        }
        let (nodes, bytes) = match &join.value {
            ComputedJoin::Hashed(entries) => {
                (self.probe(entries, wanted)?, size_of_val(&**entries))
            }
            ComputedJoin::Scans(_) | ComputedJoin::TooLarge => (None, 0),
        };
        self.computed_joins.put(version, address, join, bytes);
        Ok(nodes)
    }

    /// `None` for null, which equals nothing.
    fn key_of(&mut self, expr: &Expr) -> Result<Option<Key>> {
        match self.evaluate(expr) {
            Ok(Value::Null) => Ok(None),
            Ok(value) => {
                (self.weigh(&value)).map(|()| Some(Key::Hash(FxBuildHasher.hash_one(&value))))
            }
            Err(error) if error.is_due_to_values() => Ok(Some(Key::Fails)),
            Err(error) => Err(error),
        }
    }

    fn probe(&mut self, entries: &[Entry], wanted: &Expr) -> Result<Option<Nodes<'a>>> {
        let key = self.key_of(wanted)?;
        if key == Some(Key::Fails) {
            return Ok(None);
        }
        let of = |key: Key| {
            let rest = &entries[entries.partition_point(|it| it.0 < key)..];
            rest.iter().take_while(move |it| it.0 == key)
        };
        let mut found = Vec::from_iter([Key::Fails].into_iter().chain(key).flat_map(of).copied());
        found.sort_by_key(|it| it.1);
        Ok(Some(Box::new(found.into_iter().map(|it| Ok(it.2)))))
    }

    fn hash_scan(&mut self, scan: &Scan, own: &Expr) -> Result<ComputedJoin> {
        let (mut entries, mut held) = (Vec::new(), self.budget.reserve());
        // The cache has less to give once the table takes its bytes.
        let bytes_max = self.computed_joins.bytes_max() / 2;
        let mut nodes = self.selected(scan)?;
        loop {
            let batch = nodes.by_ref().take(self.prefetch_rows_max());
            let batch: Vec<NodeId> = batch.collect::<Result<_>>()?;
            if batch.is_empty() {
                entries.sort_unstable();
                entries.shrink_to_fit();
                return Ok(ComputedJoin::Hashed(entries));
            }
            let bytes = (entries.len() + batch.len()) * size_of::<Entry>();
            if bytes > bytes_max || held.cover(bytes).is_err() {
                return Ok(ComputedJoin::TooLarge);
            }
            if self.graph.wants_prefetch() {
                self.graph.prefetch_nodes(&batch)?;
            }
            self.budget.work(batch.len())?;
            for node in batch {
                self.row[scan.slot] = Value::Node(node);
                entries.extend(self.key_of(own)?.map(|key| (key, entries.len(), node)));
            }
        }
    }
}
