//! What recent commands have changed, kept in the memory of one replica for those who follow it: the copy of a split
//! (ADR 0029) and declared indexes (ADR 0060). Nothing is kept while nobody follows.
//!
//! What must hold: an answer lacks no change. Where that is not certain there is none, and the follower starts again.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::ChangeSet;
use super::ring::ChangeRing;
use crate::limits::{CHANGES_FOLLOWED_MAX, SPLIT_CHANGED_KEYS_MAX};
use crate::storage::{Batch, BatchOp, Family};
use crate::types::{EdgeKey, MemoryHash, Sequence};

/// Keys in the store, because a split also copies the records of history, sync and requests. `None` once they are too
/// many, or a command has changed records that it does not name.
pub type ChangedKeys = Mutex<Option<BTreeSet<(Family, Vec<u8>)>>>;

#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    NewMemory(MemoryHash),
    Memory(MemoryHash),
    EdgeProperties(EdgeKey),
}

#[derive(Default)]
pub struct ChangeTracker {
    keys: Mutex<Weak<ChangedKeys>>,
    ring: Mutex<Ring>,
    pub conflicts: Arc<ChangeRing>,
}

/// It notes nothing until somebody asks, and stops when nobody has asked for a whole round.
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

    fn note(&mut self, run: &[&ChangeSet], [before, after]: [Sequence; 2]) {
        if std::mem::replace(&mut self.upto, after) != before || self.from.is_none() {
            return self.stop();
        }
        for it in run.iter().flat_map(|it| &it.indexed.attributes) {
            self.push(match it.before {
                None => Change::NewMemory(it.hash),
                Some(_) => Change::Memory(it.hash),
            });
        }
        for key in run
            .iter()
            .flat_map(|it| it.edge_keys(|it| it.properties.is_changed()))
        {
            self.push(Change::EdgeProperties(key.clone()));
        }
        if self.from > Some(self.asked) {
            self.stop();
        }
    }
}

impl ChangeTracker {
    /// Takes a run that leads from one sequence to another, and the batch that is about to write it.
    pub fn note(&self, run: &[&ChangeSet], sequences: [Sequence; 2], batch: &Batch) {
        let (follower, mut ring) = (self.keys.lock().upgrade(), self.ring.lock());
        ring.note(run, sequences);
        if follower.is_none() && ring.from.is_none() {
            return;
        }
        let mut followed = follower.as_deref().map(Mutex::lock);
        let mut unfollowed = None;
        let keys = followed.as_deref_mut().unwrap_or(&mut unfollowed);
        if run.iter().any(|it| it.load.is_some()) {
            *keys = None;
            return ring.stop();
        }
        for op in batch.ops() {
            match op {
                BatchOp::Put { family, key, .. } | BatchOp::Delete { family, key } => {
                    if let Some(keys) = keys {
                        keys.insert((*family, key.clone()));
                    }
                }
                BatchOp::DeleteRange { family, .. } => {
                    *keys = None;
                    if *family == Family::Edges {
                        ring.stop();
                    }
                }
            }
        }
        keys.take_if(|it| it.len() > SPLIT_CHANGED_KEYS_MAX);
    }

    /// Keys are noted while the result is held, and until the next call.
    pub fn follow_keys(&self) -> Arc<ChangedKeys> {
        let changed = Arc::new(Mutex::new(Some(BTreeSet::new())));
        let earlier = std::mem::replace(&mut *self.keys.lock(), Arc::downgrade(&changed));
        earlier.upgrade().inspect(|it| *it.lock() = None);
        changed
    }

    /// At least the changes between the state of a view and another one, which may be earlier or later.
    pub fn between(&self, view: Sequence, other: Sequence) -> Option<Vec<Change>> {
        let mut ring = self.ring.lock();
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
