//! Writes of associations that report, or refuse, an end that has no memory.
//!
//! The two ends may be in different partitions, so the check is a linearizable read beside the
//! write, not part of it: a memory can still be forgotten between the two.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_proto::v1;
use engram_types::model::MemoryId;

use crate::call::{Call, Route, send};
use crate::error::{Error, ErrorKind};
use crate::lookup::lookup;
use crate::memories::SpaceClient;

/// Ids in one `Lookup.Missing` request.
const IDS_PER_LOOKUP: usize = 4_096;
/// Longest check after a write that a majority acknowledged.
const CHECK_AFTER_MAJORITY: Duration = Duration::from_secs(2);
/// Longest check after a write that one replica accepted: a majority may be out of reach.
const CHECK_AFTER_LOCAL: Duration = Duration::from_millis(500);

/// What to do about an end that has no memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum EndsPolicy {
    /// Write, then check. The write succeeds even if the check cannot be made.
    #[default]
    Report,
    /// Check first, and write nothing unless every end exists.
    Require,
}

/// The result of checking the ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ends {
    /// Every end exists.
    Present,
    /// These ids have no memory. Reads skip the association until they do.
    Missing(Vec<String>),
    /// The check failed with this error; nothing is known about the ends.
    NotChecked(Error),
}

/// The answer to a write, with the state of its ends.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Checked<T> {
    pub answer: T,
    pub ends: Ends,
}

impl SpaceClient {
    /// Runs `write`, such as [`Self::associate`], with a check that both ends of `edge` exist.
    ///
    /// # Errors
    /// See [`Error`]. With [`EndsPolicy::Require`], `MISSING_END` or the error of the check.
    pub async fn check_ends(
        &self,
        edge: v1::EdgeRef,
        policy: EndsPolicy,
        write: impl Future<Output = Result<v1::EdgeChangeResponse, Error>>,
    ) -> Result<Checked<v1::EdgeChangeResponse>, Error> {
        self.checked(&[edge.from, edge.to], policy, write, check_limit)
            .await
    }

    /// [`Self::remember_with`], with a check that the targets of its edges exist. A refusal stores
    /// neither the memory nor any edge.
    ///
    /// # Errors
    /// As [`Self::check_ends`].
    pub async fn remember_checked(
        &self,
        request: v1::RememberRequest,
        policy: EndsPolicy,
    ) -> Result<Checked<v1::RememberResponse>, Error> {
        let own = request.memory.as_ref().map(|memory| &memory.id);
        let targets = request.edges.iter().map(|edge| &edge.to);
        let ends: Vec<String> = targets.filter(|to| Some(*to) != own).cloned().collect();
        let write = Box::pin(self.remember_with(request));
        self.checked(&ends, policy, write, |_| CHECK_AFTER_MAJORITY)
            .await
    }

    /// The ids that have no memory, sorted and without duplicates. Transfers no content.
    ///
    /// # Errors
    /// See [`Error`]. The deadline applies to each batch of 4,096 ids.
    pub async fn missing(
        &self,
        ids: &[String],
        consistency: v1::Consistency,
    ) -> Result<Vec<String>, Error> {
        let distinct: BTreeSet<&String> = ids.iter().collect();
        let distinct: Vec<String> = distinct.into_iter().cloned().collect();
        let mut missing = Vec::new();
        for ids in distinct.chunks(IDS_PER_LOOKUP) {
            missing.extend(Box::pin(self.look_up(ids, consistency)).await?);
        }
        Ok(missing)
    }

    async fn look_up(
        &self,
        ids: &[String],
        consistency: v1::Consistency,
    ) -> Result<Vec<String>, Error> {
        let request = v1::MissingRequest {
            space: self.name.clone(),
            ids: ids.to_vec(),
            consistency: consistency.into(),
            token: self.session_for(None, consistency.into()),
        };
        let call = Call::read("look up ids", Route::Space(&self.name));
        let answer = send!(self.client, request, call, lookup.missing).await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer.missing)
    }

    /// `write` has not been polled yet. `limit` gives the time for a check that follows it.
    async fn checked<T>(
        &self,
        ends: &[String],
        policy: EndsPolicy,
        write: impl Future<Output = Result<T, Error>>,
        limit: impl FnOnce(&T) -> Duration,
    ) -> Result<Checked<T>, Error> {
        let linearizable = v1::Consistency::Linearizable;
        // The write rejects an invalid id with the right message.
        let is_valid = ends.iter().all(|id| MemoryId::check(id).is_ok());
        if policy == EndsPolicy::Require && is_valid {
            let missing = self.missing(ends, linearizable).await?;
            if !missing.is_empty() {
                return Err(missing_end(&missing));
            }
            let (answer, ends) = (write.await?, Ends::Present);
            return Ok(Checked { answer, ends });
        }
        let answer = write.await?;
        let limit = limit(&answer).min(self.client.settings.deadline);
        let hurried = self.client.with_deadline(limit).space(&self.name);
        let ends = match hurried.missing(ends, linearizable).await {
            Ok(missing) if missing.is_empty() => Ends::Present,
            Ok(missing) => Ends::Missing(missing),
            Err(error) => Ends::NotChecked(error),
        };
        Ok(Checked { answer, ends })
    }
}

fn check_limit(answer: &v1::EdgeChangeResponse) -> Duration {
    match answer.durability() {
        v1::Durability::Local => CHECK_AFTER_LOCAL,
        v1::Durability::Majority | v1::Durability::Unspecified => CHECK_AFTER_MAJORITY,
    }
}

fn missing_end(missing: &[String]) -> Error {
    let ids: Vec<String> = missing.iter().map(|id| format!("{id:?}")).collect();
    let message = format!(
        "an end of an association is missing: no memory has the id {}; nothing was stored",
        ids.join(" or ")
    );
    Error::new(ErrorKind::NotFound, "MISSING_END", message)
        .with_hint("check the id, or store the memory first with engram remember")
}
