//! Commits a transaction across partitions: lock the writes, check the reads, decide (ADR 0064).
//!
//! What must hold: the check begins after every part is prepared, and its unique values are entered. The coordinator aborts parts by itself only if no
//! request to commit can reach the home's log. It stores nothing, so recovery can end whatever it leaves.

use std::time::Duration;

use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::transactions::lock_patience;
use engram_cluster::routing::{Deadline, WriteError};
use engram_core::backoff::Backoff;
use engram_core::command::{Applied, InternalCommand, Op, OpOutcome, PartitionCommand, Rejection};
use engram_core::limits::LOCK_BYTES_MAX;
use engram_core::planted;
use engram_core::transaction::{EdgeEdit, Prepare, ReadKeys, TransactionId, Verdict, WriteKeys};
use engram_core::types::{EdgeKey, HashSlot, Sequence};
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::oneshot;

use super::commit::{check_size, committed_at};
use super::link::Link;
use crate::api::WAIT_DEFAULT;
use crate::api::base::directory::{Entry, digests_in};
use crate::api::base::failure::{Failure, InputError, QueryFailure};
use crate::api::base::token::Positions;
use crate::api::base::views::Pin;
use crate::api::base::writes::write_of;
use crate::api::memories::update::over_limit;

/// How long the check of a transaction waits for the locks of younger ones.
const YOUNGER_LOCK_WAIT_MAX: Duration = Duration::from_millis(500);
const LOCK_POLL: Backoff =
    Backoff::doubling(Duration::from_millis(1)).up_to(Duration::from_millis(32));
/// With less time left, a transaction aborts, because its outcome would probably stay unknown.
const DECIDE_TIME: Duration = Duration::from_millis(20);
/// How long an answer waits until the transaction's locks are gone, so that its client does not meet them.
const RESOLVE_WAIT_MAX: Duration = Duration::from_millis(500);

/// What a transaction writes in one partition.
pub struct Share {
    pub place: PartitionRecord,
    pub edges: Vec<(EdgeKey, EdgeEdit)>,
    pub ops: Vec<(u32, Op)>,
}

struct Coordinator {
    link: Link,
    age: u64,
    /// The written partitions, of which the first is the home.
    places: Vec<PartitionRecord>,
    /// One for each place.
    prepares: Vec<PartitionCommand>,
    reads: Vec<(Pin, ReadKeys)>,
    /// Of the latest attempt.
    entries: Vec<Entry>,
}

/// A partition's answer to `Prepare`.
enum Vote {
    /// With what has to be entered in the directory of unique values.
    Prepared(Sequence, Vec<Entry>),
    /// A hold or a split has turned it away, which is no conflict.
    Deferred,
    Failed(Failure),
}

/// Any failure but [`QueryFailure::CommitUnknown`] means that nothing is applied. `bytes` is about the size of all shares.
pub async fn commit_across(
    link: &Link,
    (mut shares, bytes): (Vec<Share>, usize),
    mut reads: Vec<(Pin, ReadKeys)>,
) -> Result<Positions, Failure> {
    let here = link.services.router().here();
    // A home that this node leads saves a hop.
    shares.sort_by_cached_key(|it| !here.leads(it.place.group));
    reads.retain(|it| !it.1.is_empty());
    let places = Vec::from_iter(shares.iter().map(|it| it.place));
    let slots = Vec::from_iter(places.iter().map(|it| HashSlot(it.slots.start)));
    let (requester, age, mut prepares) = (link.next_requester()?, link.age(), Vec::new());
    for share in shares {
        let prepare = PartitionCommand::from(InternalCommand::Prepare(Box::new(Prepare {
            age,
            home: slots[0],
            others: slots[1..].to_vec(),
            reserved: WriteKeys::default(),
            edges: share.edges,
            write: write_of(requester, share.ops),
        })));
        check_size(&prepare, bytes)?;
        prepares.push(prepare);
    }
    let id = TransactionId {
        client: requester.client,
        counter: requester.counter,
    };
    let coordinator = Coordinator {
        link: link.clone(),
        age,
        places,
        prepares,
        reads,
        entries: Vec::new(),
    };
    // In a task, because a client that goes away would otherwise leave its locks to recovery.
    let (done, outcome) = oneshot::channel();
    link.seams().spawn("transaction-commit", async move {
        drop(done.send(Box::pin(coordinator.run(id)).await));
    });
    let stopped = |_| QueryFailure::CommitUnknown("the node is stopping".into());
    outcome.await.map_err(stopped)?
}

impl Coordinator {
    async fn run(mut self, mut id: TransactionId) -> Result<Positions, Failure> {
        if planted!("check-before-prepare") {
            self.check(id).await?;
            self.reads.clear();
        }
        let prepared = loop {
            match self.prepare(id).await? {
                Some(prepared) => break prepared,
                None => id = self.await_admission().await?,
            }
        };
        let entries = std::mem::take(&mut self.entries);
        let entered =
            (self.link.services).enter_gains(self.places[0], entries, self.link.deadline());
        let checked = match entered.await {
            Ok(()) => self.check(id).await,
            Err(_) => Err(QueryFailure::Conflict.into()),
        };
        if let Err(conflict) = checked {
            self.resolve(id, false, &self.places).await;
            return Err(conflict);
        }
        if self.link.deadline().left(self.link.seams()) < DECIDE_TIME {
            self.resolve(id, false, &self.places).await;
            return Err(QueryFailure::Timeout.into());
        }
        self.reads.clear();
        self.prepares.clear();
        self.decide(id, &prepared).await
    }

    /// Returns the sequence of each lock, or `None` if the attempt is to be repeated. It releases its locks as soon as a
    /// partition refuses or is late, because recovery cannot end them while the home is down.
    async fn prepare(&mut self, id: TransactionId) -> Result<Option<Vec<Sequence>>, Failure> {
        let mut prepares = std::mem::take(&mut self.prepares);
        let (link, seams, mut votes) = (&self.link, self.link.seams(), FuturesUnordered::new());
        for (at, command) in prepares.iter_mut().enumerate() {
            let voted = Box::pin(vote(link, self.places[at], command));
            votes.push(async move { (at, voted.await) });
        }
        let mut prepared = vec![Sequence(0); self.places.len()];
        let (mut locked, mut releases, mut entries) = (Vec::new(), Vec::new(), Vec::new());
        let (mut until, mut is_aborted, mut failure) = (None, false, None);
        while !votes.is_empty() {
            let next = if locked.is_empty() {
                votes.next().await
            } else {
                let patience = lock_patience(self.age, seams.clock.wall_millis());
                let wait = until
                    .get_or_insert(Deadline::after(seams, patience))
                    .left(seams);
                seams.timeout(wait, votes.next()).await.ok().flatten()
            };
            is_aborted |= !matches!(next, Some((_, (Vote::Prepared(..), _))));
            if let Some((at, (vote, may_be_locked))) = next {
                locked.extend(may_be_locked.then_some(self.places[at]));
                match vote {
                    Vote::Prepared(sequence, own) => {
                        prepared[at] = sequence;
                        entries.extend(own);
                    }
                    Vote::Deferred => {}
                    Vote::Failed(cause) => failure = failure.or(Some(cause)),
                }
            }
            if is_aborted && !locked.is_empty() {
                releases.push(self.spawn_resolve(id, false, &locked));
                locked.clear();
            }
        }
        drop(votes);
        (self.prepares, self.entries) = (prepares, entries);
        if !is_aborted {
            return Ok(Some(prepared));
        }
        let wait = link.deadline().left(seams).min(RESOLVE_WAIT_MAX);
        drop(seams.timeout(wait, join_all(releases)).await);
        // An operation may be invalid only because it was computed from a state that never existed.
        if matches!(failure, Some(Failure::Rejected(_) | Failure::Input(_))) {
            self.check(id).await?;
        }
        failure.map_or(Ok(None), Err)
    }

    /// Waits until the partitions take a `Prepare` again, and returns the id of the next attempt.
    async fn await_admission(&mut self) -> Result<TransactionId, Failure> {
        let (router, deadline) = (self.link.services.router(), self.link.deadline());
        Box::pin(router.await_admission(&self.places, deadline)).await;
        if deadline.has_passed(router.seams()) {
            return Err(QueryFailure::Conflict.into());
        }
        let next = self.link.next_requester()?;
        let (client, counter) = (next.client, next.counter);
        for write in (self.prepares.iter_mut()).filter_map(PartitionCommand::write_mut) {
            (write.client, write.counter, write.retried) = (client, counter, false);
        }
        Ok(TransactionId { client, counter })
    }

    async fn check(&self, id: TransactionId) -> Result<(), Failure> {
        let (services, seams, deadline) =
            (&self.link.services, self.link.seams(), self.link.deadline());
        if self.reads.is_empty() || planted!("check-skipped") {
            return Ok(());
        }
        let verdicts = services.check_reads(&self.reads, id, deadline).await;
        let own = (self.age, id);
        if verdicts.iter().any(|it| step_after(it, own) == Step::Abort) {
            return Err(QueryFailure::Conflict.into());
        }
        let (until, mut polls) = (Deadline::after(seams, YOUNGER_LOCK_WAIT_MAX), 0);
        for (reads, mut verdict) in self.reads.iter().zip(verdicts) {
            while step_after(&verdict, own) == Step::Wait && !until.has_passed(seams) {
                seams.clock.sleep(LOCK_POLL.pause(polls)).await;
                polls += 1;
                verdict = services.check_applied(reads, Some(id), deadline).await;
            }
            if step_after(&verdict, own) != Step::Proceed {
                return Err(QueryFailure::Conflict.into());
            }
        }
        Ok(())
    }

    async fn decide(&self, id: TransactionId, prepared: &[Sequence]) -> Result<Positions, Failure> {
        let (router, home, others) = (
            self.link.services.router(),
            self.places[0],
            &self.places[1..],
        );
        let decide = InternalCommand::Decide { id, commit: true };
        let answer = Box::pin(router.command(home, decide.into(), self.link.deadline())).await;
        let mut positions = match (outcome_of(&answer).cloned(), answer) {
            (Some(OpOutcome::DONE), Ok(applied)) => Positions::written(home.id, applied.sequence),
            (Some(OpOutcome::CONFLICT), _) => {
                self.resolve(id, false, others).await;
                return Err(QueryFailure::Conflict.into());
            }
            // Without the home's decision, the locks are left to recovery.
            (_, Ok(_)) => {
                let cause = format!("partition {} no longer knows its decision", home.id);
                return Err(QueryFailure::CommitUnknown(cause).into());
            }
            (_, Err(unknown @ WriteError::Unknown { .. })) => {
                return Err(QueryFailure::CommitUnknown(unknown.to_string()).into());
            }
            (_, Err(refused)) => {
                self.resolve(id, false, &self.places).await;
                return Err(refused.into());
            }
        };
        let resolved = self.resolve(id, true, others).await;
        for (at, place) in others.iter().enumerate() {
            // A session that has reached the lock waits for it.
            let sequence = resolved
                .get(at)
                .copied()
                .flatten()
                .unwrap_or(prepared[at + 1]);
            positions.join(&Positions::written(place.id, sequence));
        }
        Ok(positions)
    }

    /// Ends the transaction in some partitions. Returns the sequences of that if all answer soon; else a task goes on.
    async fn resolve(
        &self,
        id: TransactionId,
        commit: bool,
        places: &[PartitionRecord],
    ) -> Vec<Option<Sequence>> {
        if places.is_empty() {
            return Vec::new();
        }
        let (seams, resolved) = (self.link.seams(), self.spawn_resolve(id, commit, places));
        let mut wait = self.link.deadline().left(seams);
        if !(commit && self.link.awaits_all_parts()) {
            wait = wait.min(RESOLVE_WAIT_MAX);
        }
        let resolved = seams.timeout(wait, resolved).await;
        resolved.ok().and_then(Result::ok).unwrap_or_default()
    }

    fn spawn_resolve(
        &self,
        id: TransactionId,
        commit: bool,
        places: &[PartitionRecord],
    ) -> oneshot::Receiver<Vec<Option<Sequence>>> {
        let mut asked = Vec::new();
        for &place in places {
            let command = match place == self.places[0] {
                true => InternalCommand::Decide { id, commit },
                false => InternalCommand::Resolve { id, commit },
            };
            let router = self.link.services.router().clone();
            asked.push(async move {
                let answer = router.command(place, command.into(), router.deadline(WAIT_DEFAULT));
                Box::pin(answer).await.ok().map(|it| it.sequence)
            });
        }
        let (done, resolved) = oneshot::channel();
        self.link.seams().spawn("transaction-resolve", async move {
            drop(done.send(join_all(asked).await));
        });
        resolved
    }
}

fn outcome_of(answer: &Result<Applied, WriteError>) -> Option<&OpOutcome> {
    answer.as_ref().ok()?.outcomes.first().map(|it| &it.1)
}

/// Proposes a `Prepare`. Also returns whether the partition may hold its lock, now or later.
async fn vote(link: &Link, place: PartitionRecord, command: &mut PartitionCommand) -> (Vote, bool) {
    let router = link.services.router();
    let answer = router.pursue(place, command, link.deadline()).await;
    // Without a decision to commit, an unknown outcome of this command is an abort of the transaction.
    let answer = answer.map_err(|error| match error {
        WriteError::Unknown {
            partition,
            cause,
            leader,
            ..
        } => WriteError::NotApplied {
            partition,
            cause,
            leader,
        },
        other => other,
    });
    let vote = match outcome_of(&answer) {
        Some(outcome) if outcome.lock_holder().is_some() => Vote::Deferred,
        Some(OpOutcome::Rejected(Rejection::RequestTooOld)) => {
            Vote::Failed(QueryFailure::Conflict.into())
        }
        Some(OpOutcome::OverLimit) => {
            let ops = command.write().map_or(&[][..], |it| &it.ops[..]);
            Vote::Failed(exceeded_limit(ops).into())
        }
        _ => {
            let digests = answer.as_ref().map_or(Ok(None), digests_in);
            match (committed_at(router, place, answer), digests) {
                (Ok(sequence), Ok(digests)) => {
                    let entries = digests.into_iter().flatten().map(|it| (it, place.id));
                    Vote::Prepared(sequence, entries.collect())
                }
                (Ok(_), Err(unreadable)) => {
                    return (
                        Vote::Failed(Failure::Internal(unreadable.to_string())),
                        true,
                    );
                }
                (Err(failure), _) => Vote::Failed(failure),
            }
        }
    };
    let may_be_locked =
        matches!(vote, Vote::Prepared(..)) || command.write().is_some_and(|it| it.retried);
    (vote, may_be_locked)
}

/// Explains a `Prepare` that is over a limit. Only a deletion can make its lock too large, since it locks all edges of its
/// memory, also those that lack an end.
fn exceeded_limit(ops: &[(u32, Op)]) -> InputError {
    if !ops.iter().any(|it| matches!(it.1, Op::Forget(_))) {
        return over_limit();
    }
    let lock = format!(
        "the deleted nodes have so many associations that their lock exceeds {LOCK_BYTES_MAX} bytes in one partition; delete fewer nodes at once, or use `forget`"
    );
    InputError::OverLimit(match ops.iter().any(|it| matches!(it.1, Op::Update(_))) {
        true => format!("either {}, or {lock}", over_limit()),
        false => lock,
    })
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Proceed,
    Wait,
    Abort,
}

/// A transaction waits only for younger ones, so waits form no cycle.
fn step_after(verdict: &Verdict, own: (u64, TransactionId)) -> Step {
    match *verdict {
        Verdict::Clear { .. } => Step::Proceed,
        Verdict::Locked { age, id } if own < (age, id) => Step::Wait,
        Verdict::Locked { .. } | Verdict::Changed | Verdict::CannotTell => Step::Abort,
    }
}

#[cfg(test)]
mod tests {
    use engram_core::command::{Expected, Forget, Update};
    use engram_core::types::{EdgeContext, MemoryId};

    use super::*;

    #[test]
    fn only_a_deletion_is_told_that_its_lock_is_too_large() {
        let id = MemoryId::new("a").unwrap();
        let update = Op::Update(Update::new(id.clone()));
        let forget = Op::Forget(Forget {
            id,
            expected: Expected::Anything,
            context: EdgeContext::default(),
            purge: false,
        });
        let ops = [(0, update), (1, forget)];
        let named = [&ops[..1], &ops[1..], &ops[..]].map(|ops| {
            let message = exceeded_limit(ops).to_string();
            ["labels", "lock"].map(|it| message.contains(it))
        });
        assert_eq!(named, [[true, false], [false, true], [true, true]]);
    }

    #[test]
    fn of_two_transactions_that_meet_only_the_older_waits() {
        let id = |counter| TransactionId {
            counter,
            ..TransactionId::default()
        };
        let meets = |own, (age, id)| step_after(&Verdict::Locked { age, id }, own);
        for (older, younger) in [((1, id(9)), (2, id(1))), ((1, id(1)), (1, id(2)))] {
            assert_eq!(meets(older, younger), Step::Wait);
            assert_eq!(meets(younger, older), Step::Abort);
        }
        assert_eq!(step_after(&Verdict::CannotTell, (0, id(0))), Step::Abort);
    }
}
