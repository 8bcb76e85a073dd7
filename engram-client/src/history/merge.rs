//! Merge and revert. The cluster applies both as a job, and the client asks until that has ended.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use engram_proto::v1::{self, merge_response::State};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::history;
use crate::call::{Call, Patience, Route};
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::machine::{self, Deadline};

/// Between two questions about a running job.
const PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for a job that the cluster reports as running.
const MERGE_WAIT_MAX: Duration = Duration::from_secs(3_600);

impl Client {
    /// Merges a branch into its parent, or a parent into its branch, and waits until the cluster
    /// has applied it. Open conflicts and a blocked merge are answers, not errors: check `state`.
    /// After a node failure, `memories` and `edges` may count less than was applied.
    ///
    /// # Errors
    /// See [`Error`]. After an unknown outcome, call it again: no change is applied twice.
    pub async fn merge(&self, request: v1::MergeRequest) -> Result<v1::MergeResponse, Error> {
        self.run_job(
            job_call("merge", request.dry_run),
            |id| v1::MergeRequest {
                request: Some(id),
                ..request.clone()
            },
            |channel, request| async move { history(channel).merge(request).await },
        )
        .await
    }

    /// Undoes all changes since a point, as new changes. Waits and counts as [`Self::merge`] does.
    ///
    /// # Errors
    /// See [`Error`]. After an unknown outcome, call it again.
    pub async fn revert(&self, request: v1::RevertRequest) -> Result<v1::MergeResponse, Error> {
        self.run_job(
            job_call("revert", request.dry_run),
            |id| v1::RevertRequest {
                request: Some(id),
                ..request.clone()
            },
            |channel, request| async move { history(channel).revert(request).await },
        )
        .await
    }

    async fn run_job<Q, F>(
        &self,
        call: Call<'_>,
        request: impl Fn(v1::RequestId) -> Q + Sync,
        send: impl Fn(Channel, Request<Q>) -> F + Sync,
    ) -> Result<v1::MergeResponse, Error>
    where
        F: Future<Output = Result<Response<v1::MergeResponse>, Status>> + Send,
    {
        // The id only names the writer. Holding its ticket for long would stall other writes.
        let id = self.ticket(call.what).await?.id(false);
        let (limit, mut earlier) = (Deadline::after(MERGE_WAIT_MAX), None);
        while !limit.passed() {
            let answer = self.call(call, |_| request(id.clone()), &send).await;
            let answer = answer.map_err(|mut error| {
                if earlier.is_some() {
                    error.outcome = Outcome::Unknown;
                }
                error
            })?;
            self.absorb(answer.token.as_ref());
            let total = combined(earlier.take().unwrap_or_default(), answer);
            if total.state() != State::Running {
                return Ok(total);
            }
            earlier = Some(total);
            machine::sleep(PAUSE).await;
        }
        Err(Error::timed_out(call.what, MERGE_WAIT_MAX))
    }
}

fn job_call(what: &'static str, dry_run: bool) -> Call<'static> {
    let call = match dry_run {
        true => Call::read(what, Route::Any),
        false => Call::write(what, Route::Any),
    };
    Call {
        patience: Patience::All,
        ..call
    }
}

/// A repetition counts only its own writes, and no longer sees the conflicts that are settled.
fn combined(earlier: v1::MergeResponse, mut later: v1::MergeResponse) -> v1::MergeResponse {
    later.memories += earlier.memories;
    later.edges += earlier.edges;
    later.conflict_count = joined(
        (&mut later.conflicts, later.conflict_count),
        (earlier.conflicts, earlier.conflict_count),
        |it| it.id.clone(),
    );
    later.dropped_edge_count = joined(
        (&mut later.dropped_edges, later.dropped_edge_count),
        (earlier.dropped_edges, earlier.dropped_edge_count),
        |it| (it.from.clone(), it.to.clone(), it.relation.clone()),
    );
    if let Some(token) = earlier.token {
        let positions = &mut later.token.get_or_insert_default().positions;
        let known = BTreeSet::from_iter(positions.iter().map(|it| it.partition));
        let others = token.positions.into_iter();
        positions.extend(others.filter(|it| !known.contains(&it.partition)));
    }
    later
}

/// Adds the earlier items that the later list lacks, and returns the count of both. Either list may
/// be shorter than its count.
fn joined<T, K: Ord>(
    (later, later_count): (&mut Vec<T>, u64),
    (earlier, earlier_count): (Vec<T>, u64),
    key: impl Fn(&T) -> K,
) -> u64 {
    let known = BTreeSet::from_iter(later.iter().map(&key));
    later.extend(earlier.into_iter().filter(|it| !known.contains(&key(it))));
    later_count.max(earlier_count).max(later.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitions_add_their_writes_and_count_a_conflict_once() {
        let answer = |state: State, memories, ids: &[&str]| v1::MergeResponse {
            state: state.into(),
            memories,
            conflict_count: ids.len() as u64,
            conflicts: Vec::from_iter(ids.iter().map(|id| v1::MergeConflict {
                id: (*id).to_owned(),
                ..Default::default()
            })),
            ..Default::default()
        };
        let total = combined(
            answer(State::Running, 5, &["a", "b"]),
            answer(State::Merged, 2, &["b", "c"]),
        );
        assert_eq!(total, answer(State::Merged, 7, &["b", "c", "a"]));
    }
}
