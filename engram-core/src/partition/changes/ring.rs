//! The changes since the oldest pinned view, in the memory of one replica. Apply never reads them.
//!
//! Most views are never checked. So the ring takes over the change sets that apply would free, and computes their
//! conflict keys only when it is asked, or when they take too much room.
//!
//! What must hold: pins, runs and questions come under the lock of the published state, and an answer lacks no run.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::ChangeSet;
use crate::checkpoint::scaled;
use crate::partition::records::StateRecord;
use crate::planted::Limit;
use crate::transaction::WriteKeys;

/// The change sets that a partition keeps whole, beside the last run.
const WHOLE_BYTES: Limit = scaled(2 << 20, 16 << 10);
/// The conflict keys that a partition keeps for open views. A view from before them fails its check.
const RING_KEYS_MAX: Limit = scaled(2 << 20, 512);
/// Roughly what a change set takes when it is empty, and for each edge beside its properties.
const CHANGE_SET_BYTES: usize = 4 << 10;
const EDGE_BYTES: usize = 512;
/// What a list of keys takes beside them, in keys.
const LIST_KEYS: usize = 8;

/// The changes of commands that are published together.
pub struct Run {
    pub changes: Vec<ChangeSet>,
    batch_bytes: usize,
    keys: OnceLock<Arc<WriteKeys>>,
}

impl Run {
    pub fn new(changes: Vec<ChangeSet>, batch_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            changes,
            batch_bytes,
            keys: OnceLock::new(),
        })
    }

    fn bytes(&self) -> usize {
        let sets = self
            .changes
            .iter()
            .map(|it| CHANGE_SET_BYTES + it.edges.len() * EDGE_BYTES);
        2 * self.batch_bytes + sets.sum::<usize>()
    }

    fn keys(&self) -> &Arc<WriteKeys> {
        self.keys.get_or_init(|| {
            let each = Vec::from_iter(self.changes.iter().map(ChangeSet::conflict_keys));
            Arc::new(WriteKeys::union(&each))
        })
    }
}

/// Consecutive runs: first those of which only the keys are left.
#[derive(Default)]
pub struct Runs {
    keyed: VecDeque<Arc<WriteKeys>>,
    whole: VecDeque<Arc<Run>>,
}

impl Runs {
    /// May take long, so the caller should hold no lock.
    pub fn keys(&self) -> impl Iterator<Item = &WriteKeys> {
        let whole = self.whole.iter().map(|it| it.keys());
        self.keyed.iter().chain(whole).map(|it| &**it)
    }
}

#[derive(Default)]
pub struct ChangeRing(Mutex<State>);

#[derive(Default)]
struct State {
    runs: Runs,
    /// The number of the first of `runs`.
    first: u64,
    /// How many pins need the runs from each number on. Those before `first` are lost.
    pins: BTreeMap<u64, usize>,
    key_count: usize,
    whole_bytes: usize,
}

impl State {
    fn end(&self) -> u64 {
        self.first + (self.runs.keyed.len() + self.runs.whole.len()) as u64
    }

    fn first_pin(&self, from: u64) -> Option<u64> {
        self.pins.range(from..).next().map(|it| *it.0)
    }

    /// Keeps what the pins from this number on need. Returns the large runs, to be freed outside the lock.
    fn trim(&mut self, from: u64) -> Vec<Arc<Run>> {
        let first = self.first_pin(from).unwrap_or(self.end().max(from));
        let mut freed = Vec::new();
        for _ in std::mem::replace(&mut self.first, first)..first {
            if let Some(keys) = self.runs.keyed.pop_front() {
                self.key_count -= LIST_KEYS + keys.len();
            } else if let Some(run) = self.runs.whole.pop_front() {
                self.whole_bytes -= run.bytes();
                freed.push(run);
            }
        }
        freed
    }
}

/// Keeps the changes after a view known, without holding the view's indexes. The default one knows none.
#[derive(Clone, Default)]
pub struct ChangePin(Option<Arc<Pinned>>);

struct Pinned {
    ring: Arc<ChangeRing>,
    number: u64,
    state: Arc<StateRecord>,
}

impl ChangePin {
    pub(in crate::partition) fn state(&self) -> Option<&StateRecord> {
        self.0.as_ref().map(|it| &*it.state)
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let mut state = self.ring.0.lock();
        if let Some(count @ 2..) = state.pins.remove(&self.number) {
            state.pins.insert(self.number, count - 1);
        }
        let first = state.first;
        let _freed = state.trim(first);
        drop(state);
    }
}

impl ChangeRing {
    pub fn pin(self: &Arc<Self>, published: &Arc<StateRecord>) -> ChangePin {
        let mut state = self.0.lock();
        let number = state.end();
        *state.pins.entry(number).or_default() += 1;
        ChangePin(Some(Arc::new(Pinned {
            ring: Arc::clone(self),
            number,
            state: Arc::clone(published),
        })))
    }

    pub fn has_pins(&self) -> bool {
        !self.0.lock().pins.is_empty()
    }

    /// To be followed by [`Self::compact`], once readers no longer wait.
    pub fn push(&self, run: &Arc<Run>) {
        let mut state = self.0.lock();
        if state.first_pin(state.first).is_some()
            && run.changes.iter().any(ChangeSet::may_have_keys)
        {
            state.whole_bytes += run.bytes();
            state.runs.whole.push_back(Arc::clone(run));
        }
    }

    /// Brings the ring within its limits. The last run stays whole, since its own transaction may hold the only pin.
    pub fn compact(&self) {
        loop {
            let state = self.0.lock();
            if state.whole_bytes <= WHOLE_BYTES.get() || state.runs.whole.len() < 2 {
                return;
            }
            let run = Arc::clone(&state.runs.whole[0]);
            drop(state);
            let keys = Arc::clone(run.keys());
            let mut state = self.0.lock();
            // A pin may have been dropped meanwhile.
            if state
                .runs
                .whole
                .front()
                .is_some_and(|it| Arc::ptr_eq(it, &run))
            {
                state.runs.whole.pop_front();
                state.whole_bytes -= run.bytes();
                state.key_count += LIST_KEYS + keys.len();
                state.runs.keyed.push_back(keys);
            }
            while state.key_count > RING_KEYS_MAX.get() {
                let second = state.first + 1;
                state.trim(second);
            }
        }
    }

    /// Loses all pins, after a change that no run describes.
    pub fn reset(&self) {
        let mut state = self.0.lock();
        let next = state.end() + 1;
        state.trim(next);
    }

    /// `None` if the pin is lost, or belongs to another ring.
    pub fn since(self: &Arc<Self>, pin: &ChangePin) -> Option<Runs> {
        let pinned = pin.0.as_ref().filter(|it| Arc::ptr_eq(&it.ring, self))?;
        let state = self.0.lock();
        let (runs, skipped) = (
            &state.runs,
            pinned.number.checked_sub(state.first)? as usize,
        );
        let keyed = skipped.min(runs.keyed.len());
        Some(Runs {
            keyed: runs.keyed.range(keyed..).cloned().collect(),
            whole: runs.whole.range(skipped - keyed..).cloned().collect(),
        })
    }

    #[cfg(test)]
    pub fn kept_runs(&self) -> u64 {
        let state = self.0.lock();
        state.end() - state.first
    }
}
