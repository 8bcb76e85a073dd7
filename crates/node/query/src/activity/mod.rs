//! The transactions and statements that a node is running: who runs them, what they cost, and how they are ended.
//!
//! ```text
//! work         one transaction, or one statement outside any
//! statistics   what the statements of each shape have cost
//! cluster      the operations, which ask all nodes and check the caller
//! procedures   SHOW TRANSACTIONS and TERMINATE TRANSACTIONS
//! ```
//!
//! What must hold: work that was reported as terminated begins no commit.

mod cluster;
mod procedures;
mod statistics;
mod work;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::access::{AccessFailure, Principal};
use engram_api::base::failure::{Failure, QueryFailure};
use engram_core::types::NodeId;
use engram_proto::v1;
use parking_lot::Mutex;

pub use self::cluster::NodeActivityService;
pub use self::procedures::{TransactionProcedures, signatures};
use self::statistics::Statistics;
pub use self::work::{Phase, Work};
use super::QueryRoom;

/// How often the keys of running work are checked.
const REVOCATION_SWEEP_EVERY: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct Activity {
    open: Mutex<Open>,
    statistics: Mutex<Statistics>,
}

#[derive(Default)]
struct Open {
    works: BTreeMap<u64, Arc<Work>>,
    last_number: u64,
    is_swept: bool,
}

/// Lists its work until it is dropped.
pub struct Listed {
    activity: Arc<Activity>,
    pub work: Arc<Work>,
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.activity.open.lock().works.remove(&self.work.number());
    }
}

fn id_of(node: NodeId, number: u64) -> String {
    format!("transaction-{node}-{number}")
}

fn parse_id(id: &str) -> Option<(NodeId, u64)> {
    let (node, number) = id.strip_prefix("transaction-")?.split_once('-')?;
    Some((NodeId(node.parse().ok()?), number.parse().ok()?))
}

impl QueryRoom {
    pub(super) fn list_work(&self, space: &str, caller: &Principal) -> Listed {
        let (activity, clock) = (&self.queries.activity, &self.base.seams().clock);
        let mut open = activity.open.lock();
        // By the clock, so that an id from before a restart names no later work.
        open.last_number = (open.last_number + 1).max(clock.wall_millis() * 1_000);
        let work = Arc::new(Work::new(open.last_number, space, caller, clock));
        open.works.insert(work.number(), Arc::clone(&work));
        if caller.is_revocable() && !std::mem::replace(&mut open.is_swept, true) {
            let (job, services) = (self.base.job("revocation-sweep"), self.clone());
            job.sweep(REVOCATION_SWEEP_EVERY, move |_| services.end_revoked_work());
        }
        Listed {
            activity: Arc::clone(activity),
            work,
        }
    }

    fn works(&self) -> Vec<Arc<Work>> {
        let open = self.queries.activity.open.lock();
        open.works.values().cloned().collect()
    }

    /// Returns whether a key still has work.
    fn end_revoked_work(&self) -> bool {
        for work in self.works() {
            // A node that cannot confirm its keys refuses new calls. That is no reason to end what it has admitted.
            if work.caller.is_revocable()
                && let Err(failure) = self.base.recheck(&work.caller)
                && failure != AccessFailure::Unconfirmed
            {
                self.end_work(&work, failure.into());
            }
        }
        let mut open = self.queries.activity.open.lock();
        open.is_swept = open.works.values().any(|it| it.caller.is_revocable());
        open.is_swept
    }

    fn end_work(&self, work: &Work, cause: Failure) -> v1::TerminationOutcome {
        let was_committing = work.end(cause) == Phase::Committing;
        self.release_ended_transactions();
        match was_committing {
            true => v1::TerminationOutcome::Committing,
            false => v1::TerminationOutcome::Terminated,
        }
    }

    fn own_transactions(&self) -> Vec<v1::RunningTransaction> {
        let (works, node) = (self.works(), self.base.router().local());
        works.iter().map(|it| it.describe(node)).collect()
    }

    fn terminate_own(&self, id: String) -> v1::Termination {
        let number = parse_id(&id).filter(|it| it.0 == self.base.router().local());
        let open = &self.queries.activity.open;
        let work = number.and_then(|it| open.lock().works.get(&it.1).cloned());
        let outcome = work
            .as_ref()
            .map_or(v1::TerminationOutcome::NotFound, |work| {
                self.end_work(work, QueryFailure::Terminated.into())
            });
        v1::Termination {
            id,
            caller: work.map(|it| it.caller.label()).unwrap_or_default(),
            outcome: outcome.into(),
        }
    }
}
