//! What a statement does when it lacks memory: it waits, or it gives way and runs again in its turn (ADR 0071).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_api::base::access::Tenant;
use engram_api::base::failure::{Failure, QueryFailure};
use engram_cypher::Error;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::Grant;
use super::pool::Rank;
use crate::activity::Phase;
use crate::link::Link;

/// How long a statement waits while no memory becomes free for it. Its own client may hold that, in unread results.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(30);
/// Before a statement that has given way runs again, so that the other one gets the memory first.
const RERUN_PAUSE: Duration = Duration::from_millis(20);

/// The statements of a caller that have given way run again one at a time.
#[derive(Default)]
pub struct Reruns(Mutex<BTreeMap<Tenant, Weak<Semaphore>>>);

impl Reruns {
    fn queue_of(&self, tenant: Tenant) -> Arc<Semaphore> {
        let mut queues = self.0.lock();
        queues.retain(|_, it| it.strong_count() > 0);
        let known = queues.get(&tenant).and_then(Weak::upgrade);
        let queue = known.unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        queues.insert(tenant, Arc::downgrade(&queue));
        queue
    }
}

fn is_shortage(failure: &QueryFailure) -> bool {
    matches!(
        failure,
        QueryFailure::MemoryFull { .. } | QueryFailure::MemoryShareFull
    )
}

impl Link {
    /// Makes a grant of this statement cover so many bytes. May block.
    pub fn cover(&self, grant: &Grant, bytes: usize) -> Result<(), Error> {
        while let Err(full) = grant.cover(bytes) {
            let Some(work) = self.call.work.as_ref().filter(|_| is_shortage(&full)) else {
                return Err(self.fail(full));
            };
            let rank = Rank {
                ease_of_repeating: u8::from(!self.has_committed()) + u8::from(self.may_run_again()),
                arrival: work.number(),
            };
            let (more, _phase) = (grant.lack(bytes), self.enter(Phase::WaitingForMemory));
            metrics::counter!("engram_query_memory_waits_total").increment(1);
            self.wait(|link| async move {
                let wait = link.work_left().min(MEMORY_WAIT_MAX);
                let room = link.call.account.wait_for(more, rank);
                let waited = link.seams().timeout(wait, room).await;
                Ok(waited.unwrap_or_else(|_| {
                    link.forbid_running_again();
                    Err(full)
                })?)
            })?;
        }
        Ok(())
    }

    /// After an attempt has given way, waits until the statement may run again. Returns any other failure.
    pub(crate) async fn await_rerun(&self, failure: Failure) -> Result<(), Failure> {
        if !matches!(&failure, Failure::Query(it) if is_shortage(it)) || !self.may_run_again() {
            return Err(failure);
        }
        metrics::counter!("engram_query_memory_reruns_total").increment(1);
        let _phase = self.enter(Phase::WaitingForMemory);
        let turn = Box::pin(async {
            if self.call.rerun_turn.lock().is_none() {
                let queue = self.queries().reruns.queue_of(self.call.tenant);
                let turn = queue.acquire_owned().await.ok();
                *self.call.rerun_turn.lock() = turn;
            }
            self.seams().clock.sleep(RERUN_PAUSE).await;
        });
        self.while_running(turn).await?.ok_or(failure)
    }
}
