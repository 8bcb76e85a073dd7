//! Joins on property values. A scan that looks up nodes by equality for many rows hashes its label once instead.
//! Its other conditions, such as ranges, are left to the filter that follows every scan.
//!
//! What must hold: the table yields every stored node that passes the scan's filter, in the order of the index.

use std::rc::Rc;

use engram_types::planted;
use engram_types::value::Cell;

use super::Executor;
use super::table::{key_hash_step, spread};
use crate::error::Result;
use crate::plan::expression::Name;
use crate::plan::operator::{Relation, Scan, Seek};
use crate::store::{Columns, NO_HANDLE, Nodes, Selection, Test, Token};
use crate::value::cell::group_hash;
use crate::value::{NodeId, Value};

/// A scan considers a table after so many lookups, and whenever they have doubled.
const LOOKUPS_MIN: planted::Limit = planted::limit(64, 4);
/// A lookup in the index is taken to cost as much as hashing so many nodes.
const HASHED_PER_LOOKUP: usize = 32;
/// If more nodes are equal, the index may find fewer by another condition of the scan, which is worth a lookup.
const FILTERED_NODES_MAX: usize = 64;
const NODES_PER_READ: usize = 512;
/// An entry, and up to two buckets.
const NODE_BYTES: usize = size_of::<Entry>() + 2 * size_of::<u32>();
/// A table only saves time, so it takes at most this share of the memory that is left.
const MEMORY_SHARE: usize = 8;

/// How one scan finds its nodes.
pub(super) enum ValueJoin {
    /// In the index, so many times so far.
    Lookups(usize),
    Hashed(Rc<NodeTable>),
    /// In the index, because the columns lack a value.
    Unhashable,
}

#[derive(Clone, Copy)]
struct Entry {
    hash: u64,
    node: u32,
    /// The next entry of its bucket, or [`NO_HANDLE`].
    next: u32,
}

pub(super) struct NodeTable {
    /// The first entry of each bucket. Their number is a power of two.
    buckets: Vec<u32>,
    entries: Vec<Entry>,
}

fn bucket_of(hash: u64, buckets: usize) -> usize {
    (spread(hash ^ (hash >> u32::BITS)) >> u32::BITS) as usize & (buckets - 1)
}

impl NodeTable {
    fn new(mut entries: Vec<Entry>) -> Self {
        let mut buckets = vec![NO_HANDLE; entries.len().next_power_of_two()];
        for (at, entry) in entries.iter_mut().enumerate().rev() {
            let bucket = bucket_of(entry.hash, buckets.len());
            entry.next = std::mem::replace(&mut buckets[bucket], at as u32);
        }
        Self { buckets, entries }
    }

    fn nodes(self: Rc<Self>, hash: u64) -> impl Iterator<Item = NodeId> + Clone {
        let mut next = self.buckets[bucket_of(hash, self.buckets.len())];
        std::iter::from_fn(move || {
            loop {
                let entry = *self.entries.get(next as usize)?;
                next = entry.next;
                if entry.hash == hash {
                    return Some(NodeId(entry.node.into()));
                }
            }
        })
    }

    /// `None` if the index may find far fewer.
    fn candidates<'a>(self: Rc<Self>, scan: &Scan, hash: u64) -> Option<Nodes<'a>> {
        let nodes = self.nodes(hash);
        let has_others = equalities(scan).count() < scan.seeks.len();
        if has_others && nodes.clone().nth(FILTERED_NODES_MAX).is_some() {
            return None;
        }
        Some(Box::new(nodes.map(Ok)))
    }
}

fn equalities(scan: &Scan) -> impl Iterator<Item = &Seek> {
    scan.seeks
        .iter()
        .filter(|it| it.relation == Relation::Equals)
}

fn is_scalar(value: &Value) -> bool {
    matches!(
        value,
        Value::Bool(_) | Value::Int(_) | Value::Float(_) | Value::String(_)
    )
}

fn is_join(scan: &Scan) -> bool {
    equalities(scan).any(|it| !it.value.is_constant())
        && scan.labels.iter().all(|it| matches!(it, Name::Static(_)))
}

impl<'a> Executor<'a> {
    /// The candidates of a scan for the current row. `None` if the store has to look them up.
    pub(super) fn joined_nodes(&mut self, scan: &Scan) -> Result<Option<Nodes<'a>>> {
        let Some(table) = self.node_table(scan)? else {
            return Ok(None);
        };
        if self.graph.buffer.has_nodes() {
            return self.joined_with_written(scan, table);
        }
        let mut hash = 0;
        for seek in &scan.seeks {
            // Every operand is evaluated, so that it fails as it would in a lookup.
            let value = self.evaluate(&seek.value)?;
            match seek.relation {
                Relation::Equals if is_scalar(&value) => {
                    self.weigh(&value)?;
                    hash = key_hash_step(hash, value.group_hash());
                }
                Relation::Equals => return Ok(None),
                // The test of a list would copy it.
                Relation::In if value.as_list().is_some() => {}
                other => {
                    if other.test(value)?.is_none() {
                        return Ok(None);
                    }
                }
            }
        }
        Ok(table.candidates(scan, hash))
    }

    /// The table has the stored values, so the buffer corrects its answer as it does the store's.
    fn joined_with_written(
        &mut self,
        scan: &Scan,
        table: Rc<NodeTable>,
    ) -> Result<Option<Nodes<'a>>> {
        let Some(selection) = self.selection(scan)? else {
            return Ok(Some(Box::new(std::iter::empty())));
        };
        let hash = (selection.predicates.iter()).try_fold(0, |hash, it| match &it.test {
            Test::Equals(value) => {
                is_scalar(value).then(|| key_hash_step(hash, value.group_hash()))
            }
            _ => Some(hash),
        });
        let stored = match hash.and_then(|it| table.candidates(scan, it)) {
            Some(stored) => stored,
            None => self.graph.store.nodes(&selection)?,
        };
        self.graph.with_written(stored, &selection).map(Some)
    }

    /// Counts a lookup, and builds the table once the lookups have cost about as much.
    fn node_table(&mut self, scan: &Scan) -> Result<Option<Rc<NodeTable>>> {
        let applies = !self.is_piece && is_join(scan);
        let Some(columns) = self.columns.filter(|_| applies) else {
            return Ok(None);
        };
        let address = std::ptr::from_ref(scan).addr();
        let lookups = match self.joins.entry(address).or_insert(ValueJoin::Lookups(0)) {
            ValueJoin::Hashed(table) => return Ok(Some(Rc::clone(table))),
            ValueJoin::Unhashable => return Ok(None),
            ValueJoin::Lookups(count) => {
                *count += 1;
                *count
            }
        };
        if lookups < LOOKUPS_MIN.get() || !lookups.is_power_of_two() {
            return Ok(None);
        }
        let labels = self.tokens(&scan.labels)?;
        let keys = Vec::from_iter(equalities(scan).map(|it| it.key));
        let room = self.budget.bytes_left() / MEMORY_SHARE / NODE_BYTES;
        let most = room.min(lookups.saturating_mul(HASHED_PER_LOOKUP));
        let Some(count) = columns.count_for_join(&labels, &keys) else {
            return Ok(None);
        };
        if count > most || self.budget.charge(count * NODE_BYTES).is_err() {
            return Ok(None);
        }
        let table = self
            .hash_nodes(columns, (labels, count), &keys)?
            .map(Rc::new);
        if table.is_none() {
            self.budget.release(count * NODE_BYTES);
        }
        let join = table
            .clone()
            .map_or(ValueJoin::Unhashable, ValueJoin::Hashed);
        self.joins.insert(address, join);
        Ok(table)
    }

    /// `None` at a value that is costly to read.
    fn hash_nodes(
        &self,
        columns: &dyn Columns,
        (labels, count): (Vec<Token>, usize),
        keys: &[Token],
    ) -> Result<Option<NodeTable>> {
        let mut scanned = self
            .graph
            .store
            .nodes(&Selection::new(labels, Vec::new()))?;
        let mut entries = Vec::with_capacity(count);
        loop {
            let nodes = self.next_nodes(&mut scanned, NODES_PER_READ)?;
            if nodes.is_empty() {
                return Ok(Some(NodeTable::new(entries)));
            }
            self.budget.work(nodes.len() * keys.len())?;
            let mut hashes = vec![Some(0_u64); nodes.len()];
            for &key in keys {
                for (at, cell) in columns.node_cells(&nodes, key).iter().enumerate() {
                    let part = match cell {
                        // No scalar equals these.
                        Cell::Null | Cell::Vector { .. } => None,
                        Cell::Omitted => return Ok(None),
                        Cell::Encoded(_) => {
                            let node = NodeId(nodes[at].into());
                            Some(self.graph.store.property(node, key)?.group_hash())
                        }
                        _ => Some(group_hash(cell)),
                    };
                    hashes[at] = hashes[at].zip(part).map(|it| key_hash_step(it.0, it.1));
                }
            }
            for (node, hash) in nodes.into_iter().zip(hashes) {
                let next = NO_HANDLE;
                entries.extend(hash.map(|hash| Entry { hash, node, next }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::expression::Expr;

    fn scan(relations: &[Relation]) -> Scan {
        let seeks = relations.iter().map(|&relation| Seek {
            key: Token(0),
            relation,
            value: Expr::Slot(0),
        });
        Scan {
            slot: 1,
            labels: Vec::new(),
            seeks: seeks.collect(),
            relevant: None,
            key: None,
        }
    }

    #[test]
    fn a_join_with_other_conditions_is_hashed_unless_many_nodes_are_equal() {
        let found = |scan: &Scan, equal: usize| {
            let entries = (0..equal as u32).map(|node| Entry {
                hash: 7,
                node,
                next: NO_HANDLE,
            });
            let table = Rc::new(NodeTable::new(entries.collect()));
            table.candidates(scan, 7).map(Iterator::count)
        };
        let (few, many) = (FILTERED_NODES_MAX, FILTERED_NODES_MAX + 1);
        assert_eq!(found(&scan(&[Relation::Equals]), many), Some(many));
        for other in [Relation::Less, Relation::In, Relation::IsNotNull] {
            let join = scan(&[other, Relation::Equals]);
            assert!(is_join(&join));
            assert!(!is_join(&scan(&[other])));
            assert_eq!(found(&join, few), Some(few));
            assert_eq!(found(&join, many), None);
        }
    }
}
