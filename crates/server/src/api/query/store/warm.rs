//! What finished statements have read. Later ones that only read go on with it, as long as the space is unchanged.
//!
//! It serves only statements whose handles are not positions in columns: on several partitions, another node or a pack.

use std::time::Duration;

use engram_core::types::SpaceId;
use parking_lot::Mutex;

use super::caches::{Caches, Handles};
use crate::api::query::QueryRoom;
use crate::api::query::memory::Grant;
use crate::api::query::snapshot::Snapshot;

/// Each serves one statement at a time.
const WARM_CACHES_MAX: usize = 16;
/// One that nobody uses is freed after one to two such periods.
const SWEEP_EVERY: Duration = Duration::from_secs(15);

/// The handles and caches of one transaction, and the memory that they hold.
pub struct Warm {
    pub handles: Handles,
    pub caches: Caches,
    pub memory: Grant,
}

/// A space or a scope in one state.
#[derive(PartialEq)]
pub struct Key {
    subject: (SpaceId, Option<String>),
    fingerprints: Vec<u128>,
}

impl Key {
    /// `None` if what the snapshot shows may change while its fingerprints do not.
    pub fn of(snapshot: &Snapshot) -> Option<Self> {
        let space = Some(&snapshot.space).filter(|it| it.as_of.is_none())?;
        let fingerprints = snapshot.parts.iter().map(|it| it.summary.fingerprint);
        Some(Self {
            subject: (
                space.config.space,
                space.scope().map(|it| it.name().to_owned()),
            ),
            fingerprints: fingerprints.collect::<Option<_>>()?,
        })
    }
}

#[derive(Default)]
pub struct WarmCaches(Mutex<State>);

#[derive(Default)]
struct State {
    /// The last used is last.
    entries: Vec<Entry>,
    is_swept: bool,
}

struct Entry {
    key: Key,
    warm: Warm,
    is_recent: bool,
}

impl Entry {
    fn bytes(&self) -> usize {
        self.warm.handles.bytes() + self.warm.caches.bytes
    }
}

impl WarmCaches {
    pub fn take(&self, key: &Key) -> Option<Warm> {
        let entries = &mut self.0.lock().entries;
        let place = entries.iter().rposition(|it| it.key == *key)?;
        Some(entries.remove(place).warm)
    }

    /// Gives their memory back to the pool.
    pub fn clear(&self) {
        let entries = std::mem::take(&mut self.0.lock().entries);
        drop(entries);
    }
}

impl QueryRoom {
    /// May block, to free what it displaces.
    pub(super) fn keep_warm(&self, key: Key, warm: Warm) {
        let room = warm.memory.cache_bytes_max();
        let mut state = self.queries.warm.0.lock();
        let is_outdated = |it: &mut Entry| it.key.subject == key.subject && it.key != key;
        let mut displaced = Vec::from_iter(state.entries.extract_if(.., is_outdated));
        let is_recent = true;
        state.entries.push(Entry {
            key,
            warm,
            is_recent,
        });
        while state.entries.len() > WARM_CACHES_MAX
            || state.entries.iter().map(Entry::bytes).sum::<usize>() > room
        {
            displaced.push(state.entries.remove(0));
        }
        let was_swept = std::mem::replace(&mut state.is_swept, true);
        drop(state);
        if !was_swept {
            let (job, services) = (self.job("query-cache-sweep"), self.clone());
            job.sweep(SWEEP_EVERY, move |stops| services.sweep_warm(stops));
        }
    }

    /// Frees unused caches, and returns whether any is left.
    fn sweep_warm(&self, stops: bool) -> bool {
        let seams = self.router().seams();
        let mut state = self.queries.warm.0.lock();
        let is_unused = |it: &mut Entry| stops || !std::mem::take(&mut it.is_recent);
        let unused = Vec::from_iter(state.entries.extract_if(.., is_unused));
        if !unused.is_empty() {
            seams.tasks.spawn_blocking(Box::new(move || drop(unused)));
        }
        state.is_swept = !state.entries.is_empty();
        state.is_swept
    }
}
