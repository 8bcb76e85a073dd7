//! Sends each notice once, whichever clone or watcher finds it.
//!
//! The root space remembers what each notifier was told (`ledger`). A check takes a short lease on an
//! entry by compare-and-set, sends, and then records what arrived. If it dies in between, the lease runs
//! out and the notice is sent again: twice is better than never.

mod deliver;
mod ledger;
mod message;
#[cfg(test)]
mod tests;

use engram_client::ErrorKind;
use engram_client::types::{ForgetRequest, RememberRequest};
use serde::Serialize;

use self::deliver::{DELIVERY_TIME_MAX, Target};
pub use self::deliver::{Post, Refusal};
pub(super) use self::ledger::Ledger;
use self::ledger::{Entry, LABEL, Update};
use super::policy::{Notifier, Policy};
use super::{Check, Team, TeamError};
use crate::schema::to_memory;

/// For each notifier. The next check goes on.
const UPDATES_PER_CHECK_MAX: usize = 50;
/// Longer than the two notices of an update can take.
const LEASE_MILLIS: u64 = 90_000;
const _: () = assert!(2 * DELIVERY_TIME_MAX.as_secs() * 1_000 < LEASE_MILLIS);

/// What a check has sent.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Announced {
    pub sent: u64,
    /// The next check tries these again.
    pub failures: Vec<String>,
    /// The notifiers that this machine cannot use, and so leaves to others.
    pub skipped: Vec<String>,
}

impl Team {
    /// False if another check has changed an entry since the ledger was read, or is changing one.
    pub(super) async fn announce(
        &self,
        check: &Check,
        policy: &Policy,
        ledger: &Ledger,
        post: &dyn Post,
        announced: &mut Announced,
    ) -> Result<bool, TeamError> {
        let mut is_done = true;
        announced.skipped.clear();
        for notifier in &policy.notifiers {
            let mut updates = ledger.updates(&notifier.key(), check, &policy.kinds());
            updates.truncate(UPDATES_PER_CHECK_MAX);
            for update in updates {
                let target = match Target::of(notifier, &policy.digest, post) {
                    Ok(target) => target,
                    Err(reason) => {
                        announced
                            .skipped
                            .push(format!("{}: {reason}", notifier.describe()));
                        break;
                    }
                };
                let failures = announced.failures.len();
                is_done &=
                    Box::pin(self.apply(update, check, notifier, &target, announced)).await?;
                if announced.failures.len() > failures {
                    break;
                }
            }
        }
        Ok(is_done)
    }

    async fn apply(
        &self,
        update: Update,
        check: &Check,
        notifier: &Notifier,
        target: &Target<'_>,
        announced: &mut Announced,
    ) -> Result<bool, TeamError> {
        let Update {
            mut entry,
            version,
            notices,
        } = update;
        let now = self.seams.clock.wall_millis();
        // A lease from a clock that is far ahead does not count.
        if (now..now + 2 * LEASE_MILLIS).contains(&entry.leased_until_millis) {
            return Ok(false);
        }
        entry.leased_until_millis = now + LEASE_MILLIS;
        let Some(version) = self.store(&entry, version).await? else {
            return Ok(false);
        };
        for notice in notices {
            if notifier
                .topics
                .as_ref()
                .is_none_or(|it| it.contains(&notice.topic()))
            {
                let body = notice.body(&self.home, &entry.branches, check).to_string();
                if let Err(error) = Box::pin(self.deliver(target, body)).await {
                    announced
                        .failures
                        .push(format!("cannot notify {}: {error}", notifier.describe()));
                    break;
                }
                announced.sent += 1;
            }
            entry.record(&notice);
        }
        entry.leased_until_millis = 0;
        Ok(self.store(&entry, version).await?.is_some())
    }

    /// Returns the new version, or `None` if the entry no longer has `version`.
    async fn store(&self, entry: &Entry, version: u64) -> Result<Option<u64>, TeamError> {
        let space = self.home.client.space(&self.home.space);
        let written = if entry.announced.is_empty() && entry.leased_until_millis == 0 {
            let request = ForgetRequest {
                id: entry.id(),
                expected_version: Some(version),
                ..Default::default()
            };
            Box::pin(space.forget_with(request)).await.map(|_| 0)
        } else {
            let request = RememberRequest {
                memory: Some(to_memory(entry.id(), LABEL, entry)),
                expected_version: Some(version),
                ..Default::default()
            };
            Box::pin(space.remember_with(request))
                .await
                .map(|it| it.version)
        };
        match written {
            Err(error) if error.kind == ErrorKind::Conflict => Ok(None),
            written => Ok(Some(written?)),
        }
    }
}
