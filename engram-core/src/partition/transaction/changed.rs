//! What recent commands have changed, so that an index outside the partition can follow it (ADR 0052).
//!
//! What must hold: an answer lacks no change. Where that is not certain there is none, and the index reads everything again.

use std::collections::{BTreeSet, VecDeque};

use parking_lot::Mutex;

use super::GraphView;
use crate::keys::KeyRange;
use crate::keys::history::{Table, edge_name, parse_edge_name};
use crate::limits::CHANGES_FOLLOWED_MAX;
use crate::partition::indexes::attributes::MemoryChange;
use crate::partition::records::read;
use crate::scope::Scope;
use crate::storage::{Batch, BatchOp, Family, StorageError};
use crate::types::{EdgeKey, MemoryHash, PartitionId, Sequence};

#[derive(Clone)]
enum Change {
    NewMemory(MemoryHash),
    Memory(MemoryHash),
    EdgeProperties(EdgeKey),
}

/// It notes nothing until somebody asks, and stops when nobody has asked for a whole round.
#[derive(Default)]
pub struct ChangeRing(Mutex<Ring>);

#[derive(Default)]
struct Ring {
    /// Each with the last command of its run.
    changes: VecDeque<(Sequence, Change)>,
    /// It has all changes after this command. `None` while it notes nothing.
    from: Option<Sequence>,
    upto: Sequence,
    /// What `upto` was at the last question.
    asked: Sequence,
}

impl Ring {
    fn stop(&mut self) {
        (self.from, self.changes) = Default::default();
    }

    fn push(&mut self, change: Change) {
        if self.changes.len() >= CHANGES_FOLLOWED_MAX {
            self.from = self.changes.pop_front().map(|(sequence, _)| sequence);
        }
        self.changes.push_back((self.upto, change));
    }
}

impl ChangeRing {
    /// Takes a run that leads from one sequence to another. `memories` is `None` if it does not name them.
    pub fn note<'a>(
        &self,
        (partition, [before, after]): (PartitionId, [Sequence; 2]),
        memories: Option<impl Iterator<Item = &'a MemoryChange>>,
        batch: &Batch,
    ) {
        let mut ring = self.0.lock();
        let follows = std::mem::replace(&mut ring.upto, after) == before;
        let Some(memories) = memories.filter(|_| follows && ring.from.is_some()) else {
            return ring.stop();
        };
        for it in memories {
            ring.push(match it.before {
                None => Change::NewMemory(it.hash),
                Some(_) => Change::Memory(it.hash),
            });
        }
        for op in batch.ops() {
            match op {
                BatchOp::Put { family, key, .. } | BatchOp::Delete { family, key } => {
                    if let Some((table @ Table::EdgeProperties, name)) =
                        Table::of(partition, *family, key)
                        && let Some(edge) = parse_edge_name(table, name)
                    {
                        ring.push(Change::EdgeProperties(edge));
                    }
                }
                BatchOp::DeleteRange { family, .. } if *family == Family::Edges => {
                    return ring.stop();
                }
                BatchOp::DeleteRange { .. } => {}
            }
        }
        if ring.from > Some(ring.asked) {
            ring.stop();
        }
    }

    /// At least the changes between the state of a view and another one, which may be earlier or later.
    fn between(&self, view: Sequence, other: Sequence) -> Option<Vec<Change>> {
        let mut ring = self.0.lock();
        if view > ring.upto {
            ring.stop();
            ring.upto = view;
        }
        ring.asked = ring.upto;
        let from = ring.from.unwrap_or(ring.upto);
        ring.from = Some(from);
        let (first, last) = (view.min(other), view.max(other));
        if first == last {
            return Some(Vec::new());
        } else if first < from || last > ring.upto {
            return None;
        }
        // Replicas cut the log into runs differently, so `last` may lie within one.
        let changes = &ring.changes;
        let last_run = changes.get(changes.partition_point(|it| it.0 < last));
        let last = last_run.map_or(last, |it| it.0);
        let [start, end] = [first, last].map(|at| changes.partition_point(|it| it.0 <= at));
        Some(changes.range(start..end).map(|it| it.1.clone()).collect())
    }
}

impl GraphView {
    /// Ascending: at least the memories that differ between this state and another. In a scope, those that are gone may
    /// be of any.
    pub(super) fn changed_memories(&self, other: Sequence) -> Option<Vec<MemoryHash>> {
        let changes = self.changes.between(self.view.sequence(), other)?;
        let memories = changes.into_iter().filter_map(|it| match it {
            Change::NewMemory(hash) | Change::Memory(hash) => Some(hash),
            Change::EdgeProperties(_) => None,
        });
        let memories = memories.filter(|it| self.is_member(*it) != Some(false));
        Some(BTreeSet::from_iter(memories).into_iter().collect())
    }

    /// The same for the properties of edges, each with whether [`Self::edges_with_properties`] would take it.
    pub(super) fn changed_edges(
        &self,
        other: Sequence,
    ) -> Result<Option<Vec<(EdgeKey, bool)>>, StorageError> {
        let Some(changes) = self.changes.between(self.view.sequence(), other) else {
            return Ok(None);
        };
        let mut edges = BTreeSet::new();
        for change in changes {
            match change {
                Change::EdgeProperties(key) if self.is_member(key.from) != Some(false) => {
                    edges.insert(key);
                }
                // An edge belongs to a scope only while its source exists.
                Change::NewMemory(hash) if self.is_member(hash) == Some(true) => {
                    let keys = self.keys_in(&self.properties_from(hash));
                    edges.extend(keys.collect::<Result<Vec<_>, _>>()?);
                }
                _ => {}
            }
        }
        let is_taken = |key: &EdgeKey| self.scope.is_none() || self.is_member(key.from).is_some();
        let edges = edges.into_iter().map(|key| (is_taken(&key), key));
        let edges = Vec::from_iter(edges.map(|(is_taken, key)| (key, is_taken)));
        Ok((edges.len() <= CHANGES_FOLLOWED_MAX).then_some(edges))
    }

    /// Whether a memory is in the view's scope. `None` without a scope, or if the memory is not stored.
    fn is_member(&self, memory: MemoryHash) -> Option<bool> {
        let name = self.scope.as_ref()?;
        let row = self.attributes.row_of(memory)?;
        Some(self.attributes.is_in_scope(name, row))
    }

    fn properties_from(&self, source: MemoryHash) -> KeyRange {
        KeyRange::of_prefix(Table::EdgeProperties.key(self.view.partition, &source.0))
    }

    fn keys_in(
        &self,
        range: &KeyRange,
    ) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + use<'_> {
        read::range(&*self.view.reader, Family::Edges, range).map(|entry| {
            let key = entry?.0;
            let named = Table::of(self.view.partition, Family::Edges, &key);
            let edge = named.and_then(|(table, name)| parse_edge_name(table, name));
            edge.ok_or_else(|| read::bad_key("the properties of an edge"))
        })
    }

    /// The first `limit` edges behind `after` that have properties, whatever has become of their evidence and targets.
    pub(super) fn edges_with_properties(
        &self,
        after: Option<&EdgeKey>,
        limit: usize,
    ) -> Result<Vec<EdgeKey>, StorageError> {
        let (table, partition) = (Table::EdgeProperties, self.view.partition);
        let Some(name) = &self.scope else {
            let mut range = table.range(partition, (&[], None));
            if let Some(after) = after {
                range.start = table.key(partition, &edge_name(after));
            }
            return behind(self.keys_in(&range), after, limit);
        };
        let scope = Scope::new(name).ok();
        let mut sources = Vec::from_iter(scope.iter().flat_map(|it| self.attributes.members(it)));
        sources.retain(|source| after.is_none_or(|after| *source >= after.from));
        sources.sort_unstable();
        let ranges = sources.into_iter().map(|it| self.properties_from(it));
        behind(ranges.flat_map(|it| self.keys_in(&it)), after, limit)
    }
}

fn behind(
    keys: impl Iterator<Item = Result<EdgeKey, StorageError>>,
    after: Option<&EdgeKey>,
    limit: usize,
) -> Result<Vec<EdgeKey>, StorageError> {
    let keys = keys.filter(|it| !matches!(it, Ok(key) if Some(key) <= after));
    keys.take(limit).collect()
}
