//! How recently the control plane has confirmed this node's list of keys.
//!
//! A confirmation is a linearizable read of the control group: the map then shows every revocation that
//! was acknowledged before the confirmation began. The lease counts from that beginning, on this
//! node's monotonic clock, and a node starts without one. It is renewed only while keys are in use.

use std::time::Duration;

use engram_core::planted;
use tokio::sync::{Notify, watch};

use super::AccessFailure;
use crate::base::Base;
use crate::jobs::Job;

/// How long a confirmation lets a node accept keys.
pub const KEY_LEASE: Duration = Duration::from_millis(1_500);
/// A key that is used when the lease is older than this starts a renewal.
const RENEW_AFTER: Duration = Duration::from_millis(400);
/// A call waits for a renewal if less than this is left, since it is checked again with its message.
const LEASE_MARGIN: Duration = Duration::from_millis(250);
/// How long a call waits for a confirmation.
const CONFIRM_WAIT: Duration = Duration::from_secs(2);
const ATTEMPT_WAIT: Duration = Duration::from_millis(750);
/// Between two attempts. It bounds the work that unknown keys can cause.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(25);

#[derive(Default)]
pub(super) struct Lease {
    /// When the last successful confirmation began.
    confirmed: watch::Sender<Option<Duration>>,
    wanted: Notify,
}

impl Base {
    fn lease_age(&self) -> Duration {
        let confirmed = *self.state.access.lease.confirmed.borrow();
        let now = self.router().seams().clock.monotonic();
        confirmed.map_or(Duration::MAX, |began| now.saturating_sub(began))
    }

    /// Whether keys may be accepted now. Starts a renewal when one is due.
    pub(super) fn has_lease(&self) -> bool {
        let age = self.lease_age();
        if age > RENEW_AFTER {
            self.state.access.lease.wanted.notify_one();
        }
        age < KEY_LEASE
    }

    /// Gives a lease that has run out, or is about to, time to be renewed.
    pub async fn wait_for_lease(&self) {
        if self.lease_age() >= KEY_LEASE - LEASE_MARGIN {
            drop(self.confirm_keys().await);
        }
    }

    /// Waits until the map shows every change that was acknowledged before the call.
    pub(super) async fn confirm_keys(&self) -> Result<(), AccessFailure> {
        let (lease, seams) = (&self.state.access.lease, self.router().seams());
        let since = Some(seams.clock.monotonic());
        let mut confirmed = lease.confirmed.subscribe();
        let waiting = async {
            // Each attempt, successful or not, wakes those who wait.
            while *confirmed.borrow_and_update() < since {
                lease.wanted.notify_one();
                if confirmed.changed().await.is_err() {
                    return false;
                }
            }
            true
        };
        match seams.timeout(CONFIRM_WAIT, waiting).await {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(AccessFailure::Unconfirmed),
        }
    }

    pub(super) fn start_lease(&self) {
        Job::new("key-lease", self.router().seams()).whenever(
            self.clone(),
            |base, _| Box::pin(base.state.access.lease.wanted.notified()),
            |base, job| Box::pin(base.renew_lease(job)),
        );
    }

    async fn renew_lease(&self, job: &Job) {
        let (lease, clock) = (&self.state.access.lease, &self.router().seams().clock);
        let began = clock.monotonic();
        let is_confirmed = Box::pin(self.router().confirm_map(ATTEMPT_WAIT)).await;
        if !is_confirmed {
            job.record_failure();
        }
        lease.confirmed.send_modify(|confirmed| {
            if is_confirmed || planted!("revocation-by-old-map") {
                *confirmed = Some(began);
            }
        });
        clock.sleep(ATTEMPT_PAUSE).await;
    }
}
