//! What a node has learnt of each space: the constraints that its directory serves, and whether ids are plain.
//!
//! Old knowledge costs a question in vain, because each partition confirms it with its answer. A node looks only after
//! statements have missed it.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::routing::Deadline;
use engram_core::backoff::Backoff;
use engram_core::partition::Sought;
use engram_core::planted;
use engram_core::transaction::UniqueKey;
use engram_core::types::SpaceId;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::JOB;
use super::filling::Looked;
use crate::base::Base;
use crate::base::failure::Failure;

/// A node first looks after so many statements in one space.
const STATEMENTS_BEFORE_LOOK: planted::Limit = planted::limit(32, 1);
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// While a directory serves, a look can only find a further constraint.
const SERVED_PAUSE: planted::Limit<Duration> = planted::limit(Duration::from_secs(10), LOOK_PAUSE);
/// A leader that had not heard of the upgrade may have stored a property `_id` unannounced, so a node keeps looking.
const PLAIN_IDS_PAUSE: Duration = Duration::from_secs(60);
/// Between two attempts to fill one directory, since syncs or merges may keep closing it.
const FILL_PAUSES: Backoff = Backoff::doubling(Duration::from_secs(1)).up_to(FILL_PAUSE_MAX);
const FILL_PAUSE_MAX: Duration = Duration::from_secs(600);
/// How long `CREATE CONSTRAINT` waits for the directory. That of a larger space is completed in the background.
const FILL_WAIT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Known(Mutex<BTreeMap<SpaceId, OfSpace>>);

#[derive(Default)]
struct OfSpace {
    keys: Vec<UniqueKey>,
    has_plain_ids: bool,
    for_keys: Demand,
    for_ids: Demand,
    fills: u32,
    next_fill: Duration,
}

#[derive(Default)]
struct Demand {
    statements: usize,
    /// `Duration::MAX` during a look.
    next_look: Duration,
}

impl Demand {
    /// Counts a statement, and returns whether its caller is to look.
    fn begins_look(&mut self, now: Duration) -> bool {
        self.statements = self.statements.saturating_add(1);
        let is_due = self.statements >= STATEMENTS_BEFORE_LOOK.get() && now >= self.next_look;
        if is_due {
            self.next_look = Duration::MAX;
        }
        is_due
    }
}

impl OfSpace {
    fn note_fill(&mut self, now: Duration) {
        if now >= self.next_fill + FILL_PAUSE_MAX {
            self.fills = 0;
        }
        self.next_fill = now + FILL_PAUSES.pause(self.fills);
        self.fills += 1;
    }
}

impl Base {
    fn with_known<T>(&self, space: SpaceId, change: impl FnOnce(&mut OfSpace, Duration) -> T) -> T {
        let now = self.router().seams().clock.monotonic();
        change(self.state.known.0.lock().entry(space).or_default(), now)
    }

    /// The first result for a constraint that the space's directory probably serves.
    pub fn find_listed<T>(
        &self,
        space: SpaceId,
        find: impl FnMut(&UniqueKey) -> Option<T>,
    ) -> Option<T> {
        let (found, looks) = self.with_known(space, |known, now| {
            let found = known.keys.iter().find_map(find);
            let looks = found.is_none() && known.for_keys.begins_look(now);
            (found, looks)
        });
        if looks {
            (self.job(JOB)).spawn(Box::pin(self.clone().look_for_keys(space)));
        }
        found
    }

    /// Whether no memory had a property `_id` that was not announced, so that the partition of an id can answer alone.
    pub fn has_plain_ids(&self, space: SpaceId) -> bool {
        let (is_plain, looks) = self.with_known(space, |known, now| {
            (known.has_plain_ids, known.for_ids.begins_look(now))
        });
        if looks {
            (self.job(JOB)).spawn(Box::pin(self.clone().look_at_ids(space)));
        }
        is_plain
    }

    pub fn note_unserved(&self, space: SpaceId, sought: &Sought) {
        self.with_known(space, |known, now| match sought {
            Sought::Unique(_) => {
                known.keys.clear();
                if known.for_keys.next_look != Duration::MAX {
                    known.for_keys.next_look = now;
                }
            }
            Sought::Id(_) => known.has_plain_ids = false,
        });
    }

    /// Fills the directory if it lacks a constraint. Attempts become rarer, since a scope may forbid it.
    pub(super) async fn fill_directory(&self, space: SpaceId) {
        let looks = self.with_known(space, |known, now| {
            let is_due = known.for_keys.next_look != Duration::MAX && now >= known.next_fill;
            if is_due {
                (known.keys, known.for_keys.next_look) = (Vec::new(), Duration::MAX);
            }
            is_due
        });
        if looks {
            Box::pin(self.clone().look_for_keys(space)).await;
            self.with_known(space, |known, now| {
                if known.keys.is_empty() && now >= known.next_fill {
                    known.note_fill(now);
                }
            });
        }
    }

    /// Fills the directory without the usual pause, and waits a little for it.
    pub fn list_new_constraint(&self, space: SpaceId, deadline: Deadline) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.with_known(space, |known, now| {
                (known.fills, known.next_fill) = (0, now)
            });
            let (base, (done, filled)) = (self.clone(), oneshot::channel());
            self.job(JOB).spawn(Box::pin(async move {
                base.fill_directory(space).await;
                _ = done.send(());
            }));
            let seams = self.router().seams();
            let wait = FILL_WAIT.min(deadline.left(seams) / 2);
            _ = seams.timeout(wait, filled).await;
        })
    }

    async fn look_for_keys(self, space: SpaceId) {
        let job = self.job(JOB);
        let _run = job.begin_run();
        let (served, may_fill) = self.with_known(space, |known, now| {
            (known.keys.clone(), now >= known.next_fill)
        });
        let looked = self.look_at_directory(space, &served, may_fill).await;
        let looked = self
            .unless_failed(looked)
            .unwrap_or(Looked::Filled(Vec::new()));
        self.with_known(space, |known, now| {
            match looked {
                Looked::Serves(keys) if keys == served => {}
                Looked::Serves(keys) => known.keys = keys,
                Looked::Filled(keys) => {
                    known.note_fill(now);
                    known.keys = keys;
                }
            }
            known.for_keys.next_look = match known.keys.is_empty() {
                true => now + LOOK_PAUSE,
                false => now + SERVED_PAUSE.get(),
            };
        });
        self.forget_dropped_spaces();
    }

    async fn look_at_ids(self, space: SpaceId) {
        let job = self.job(JOB);
        let _run = job.begin_run();
        let is_plain = self.unless_failed(self.are_ids_plain(space).await);
        self.with_known(space, |known, now| {
            known.has_plain_ids = is_plain.unwrap_or(known.has_plain_ids);
            known.for_ids.next_look = match known.has_plain_ids {
                true => now + PLAIN_IDS_PAUSE,
                false => now + LOOK_PAUSE,
            };
        });
        self.forget_dropped_spaces();
    }

    pub(super) fn unless_failed<T>(&self, result: Result<T, Failure>) -> Option<T> {
        let failed = |error: &Failure| {
            tracing::debug!(%error, "lookups by a key go on asking every partition");
            self.job(JOB).record_failure();
        };
        result.inspect_err(failed).ok()
    }

    fn forget_dropped_spaces(&self) {
        let map = self.router().map();
        (self.state.known.0.lock()).retain(|id, _| map.spaces.contains_key(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_keeps_closing_is_filled_ever_more_rarely() {
        let (mut known, mut pauses) = (OfSpace::default(), Vec::new());
        for quiet in [0, 0, 0, FILL_PAUSE_MAX.as_secs()] {
            let now = known.next_fill + Duration::from_secs(quiet);
            known.note_fill(now);
            pauses.push((known.next_fill - now).as_secs());
        }
        assert_eq!(pauses, [1, 2, 4, 1]);
    }
}
