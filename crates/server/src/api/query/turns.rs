//! Turns for explicit transactions. The node cannot repeat one that conflicts, and a client waits a second or more before it
//! does. So those that begin like one that has just conflicted run one at a time.
//!
//! What must hold: turns only make conflicts rarer. Nobody waits for one, or keeps one, beyond a fixed time.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::types::PartitionId;
use engram_cypher::Prepared;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{QueryRoom, TURN_WAIT, TURNS};

/// How long a conflict is remembered.
const CONTENDED_FOR: Duration = Duration::from_secs(30);
/// The conflicts that are remembered.
const CONTENDED_MAX: usize = 1_024;
/// How long a transaction waits to run alone.
const TRANSACTION_TURN_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long it keeps its turn. Its client may have vanished.
const TRANSACTION_TURN_MAX: Duration = Duration::from_millis(500);

/// Stands for the transactions that begin with one text in one space.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Opening(u64);

impl Opening {
    pub fn of(space: &str, text: &str) -> Self {
        Self(rustc_hash::FxBuildHasher.hash_one((space, text)))
    }

    /// Stands for all transactions of a partition.
    pub fn of_partition(partition: PartitionId) -> Self {
        Self(partition.0)
    }
}

/// The times of the latest conflicts.
#[derive(Default)]
pub struct Contended(Mutex<BTreeMap<Opening, Duration>>);

/// Ends when it is dropped, at the latest.
pub struct Turn {
    _ends: oneshot::Sender<()>,
}

impl QueryRoom {
    pub(super) fn note_conflict(&self, opening: Opening) {
        let now = self.router().seams().clock.monotonic();
        let mut contended = self.queries.contended.0.lock();
        contended.retain(|_, at| now.saturating_sub(*at) < CONTENDED_FOR);
        if contended.len() < CONTENDED_MAX {
            contended.insert(opening, now);
        }
    }

    pub(super) fn is_contended(&self, opening: Opening) -> bool {
        let conflict = self.queries.contended.0.lock().get(&opening).copied();
        conflict.is_some_and(|at| self.router().seams().clock.monotonic() < at + CONTENDED_FOR)
    }

    /// Transactions whose first statement writes share a turn, so that they overtake none that runs alone. Changes of
    /// the schema all conflict with each other, and clients send many at once, so each runs alone.
    pub(super) async fn take_turn(
        &self,
        space: &SpaceRecord,
        (opening, first): (Opening, &Prepared),
        deadline: Deadline,
    ) -> Option<Turn> {
        let (queries, seams) = (&self.queries, self.router().seams());
        let turn = Arc::clone(&queries.turns[space.partitions.first()?.id.0 as usize % TURNS]);
        let wait = |most| (deadline.left(seams) / 2).min(most);
        let guard: Box<dyn Send> = if first.changes_schema() || self.is_contended(opening) {
            let alone = seams.timeout(wait(TRANSACTION_TURN_WAIT_MAX), turn.write_owned());
            Box::new(alone.await.ok()?)
        } else if first.writes() {
            let shared = seams.timeout(wait(TURN_WAIT), turn.read_owned());
            Box::new(shared.await.ok()?)
        } else {
            return None;
        };
        let ((ends, ended), timer) = (oneshot::channel(), seams.clone());
        seams.spawn("transaction-turn", async move {
            drop(timer.timeout(TRANSACTION_TURN_MAX, ended).await);
            drop(guard);
        });
        Some(Turn { _ends: ends })
    }
}
