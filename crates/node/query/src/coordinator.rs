//! Commits a transaction across partitions, or in pieces: lock the writes, check the reads, decide (ADRs 0064, 0075).
//!
//! What must hold: the check begins after every part is prepared, and its unique values are entered. The coordinator aborts parts by itself only if no
//! request to commit can reach the home's log. It stores nothing, so recovery can end whatever it leaves.

use std::cmp::Reverse;
use std::time::Duration;

use engram_api::WAIT_DEFAULT;
use engram_api::base::directory::{Entry, digests_in};
use engram_api::base::failure::{Failure, InputError, QueryFailure};
use engram_api::base::input::Requester;
use engram_api::base::token::Positions;
use engram_api::base::views::Pin;
use engram_api::base::writes::write_of;
use engram_api::memories::update::over_limit;
use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::transactions::lock_patience;
use engram_cluster::routing::{Deadline, WriteError};
use engram_core::backoff::Backoff;
use engram_core::command::{Applied, InternalCommand, Op, OpOutcome, PartitionCommand, Rejection};
use engram_core::limits::{LOCK_BYTES_MAX, TRANSACTION_BYTES_MAX};
use engram_core::planted;
use engram_core::transaction::{Piece, Prepare, ReadKeys, TransactionId, Verdict, WriteKeys};
use engram_core::types::{HashSlot, Sequence};
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::oneshot;

use super::commit::committed_at;
use super::link::Link;
use super::pieces::{Pieces, Share};

/// How long the check of a transaction waits for the locks of younger ones.
const YOUNGER_LOCK_WAIT_MAX: Duration = Duration::from_millis(500);
const LOCK_POLL: Backoff =
    Backoff::doubling(Duration::from_millis(1)).up_to(Duration::from_millis(32));
/// With less time left, a transaction aborts, because its outcome would probably stay unknown.
const DECIDE_TIME: Duration = Duration::from_millis(20);
/// How long an answer waits until the transaction's locks are gone, so that its client does not meet them.
const RESOLVE_WAIT_MAX: Duration = Duration::from_millis(500);

struct Coordinator {
    link: Link,
    age: u64,
    /// The written partitions, of which the first is the home.
    places: Vec<PartitionRecord>,
    /// The first command of each place, and the writes that follow it.
    prepares: Vec<PartitionCommand>,
    pieces: Vec<Pieces>,
    /// The next piece, unless each place gets only one command.
    piece: Option<Piece>,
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

/// Any failure but [`QueryFailure::CommitUnknown`] means that nothing is applied.
pub async fn commit_across(
    link: &Link,
    shares: Vec<Share>,
    mut reads: Vec<(Pin, ReadKeys)>,
) -> Result<Positions, Failure> {
    let mut pieces = Vec::from_iter(shares.into_iter().map(Pieces::from));
    let bytes = pieces.iter().map(|it| it.bytes).sum();
    if bytes > TRANSACTION_BYTES_MAX {
        return Err(QueryFailure::TooLarge { bytes }.into());
    }
    let here = link.base().router().here();
    // Recovery waits as long as the home gets pieces. A home that this node leads saves a hop.
    pieces.sort_by_cached_key(|it| (Reverse(it.left()), !here.leads(it.place.group)));
    reads.retain(|it| !it.1.is_empty());
    let total = pieces.iter().map(|it| it.left() as u32).sum();
    if pieces[0].left() > 1 {
        // A conflict that is known already saves preparing all pieces.
        for reads in &reads {
            if link
                .base()
                .check_applied(reads, None, link.deadline())
                .await
                == Verdict::Changed
            {
                return Err(QueryFailure::Conflict.into());
            }
        }
    }
    let requester = link.next_requester()?;
    let mut coordinator = Coordinator {
        link: link.clone(),
        age: link.age(),
        places: pieces.iter().map(|it| it.place).collect(),
        prepares: Vec::new(),
        piece: (pieces[0].left() > 1).then_some(Piece {
            number: 0,
            is_last: false,
            total,
        }),
        pieces,
        reads,
        entries: Vec::new(),
    };
    coordinator.prepares = coordinator.next_round(requester);
    // In a task, because a client that goes away would otherwise leave its locks to recovery.
    let (done, outcome) = oneshot::channel();
    link.seams().spawn("transaction-commit", async move {
        drop(done.send(Box::pin(coordinator.run(requester)).await));
    });
    let stopped = |_| QueryFailure::CommitUnknown("the node is stopping".into());
    outcome.await.map_err(stopped)?
}

impl Coordinator {
    async fn run(mut self, mut requester: Requester) -> Result<Positions, Failure> {
        if planted!("check-before-prepare") {
            self.check(id_of(requester)).await?;
            self.reads.clear();
        }
        let mut prepared = loop {
            match self.prepare(id_of(requester)).await? {
                Some(prepared) => break prepared,
                None => requester = self.await_admission().await?,
            }
        };
        let id = id_of(requester);
        let checked = match Box::pin(self.complete(requester, &mut prepared)).await {
            Err(_) if self.piece.is_some() && self.is_late() => Err(QueryFailure::Timeout.into()),
            Err(failure) if !is_due_to_values(&failure) => Err(failure),
            completed => self.check(id).await.and(completed),
        };
        if let Err(conflict) = checked {
            self.resolve(id, false, &self.places).await;
            return Err(conflict);
        }
        if self.is_late() {
            self.resolve(id, false, &self.places).await;
            return Err(QueryFailure::Timeout.into());
        }
        self.reads.clear();
        self.prepares.clear();
        self.decide(id, &prepared).await
    }

    fn is_late(&self) -> bool {
        self.link.deadline().left(self.link.seams()) < DECIDE_TIME
    }

    /// The next command for each of the first places, as far as they have writes left.
    fn next_round(&mut self, requester: Requester) -> Vec<PartitionCommand> {
        let slots = Vec::from_iter(self.places.iter().map(|it| HashSlot(it.slots.start)));
        let (age, piece) = (self.age, self.piece);
        self.piece.iter_mut().for_each(|it| it.number += 1);
        let writes =
            (self.pieces.iter_mut()).map_while(|it| Some((it.take_next()?, it.left() == 0)));
        let commands = writes.map(|((edges, ops), is_last)| {
            let prepare = Box::new(Prepare {
                age,
                home: slots[0],
                others: slots[1..].to_vec(),
                reserved: WriteKeys::default(),
                edges,
                write: write_of(requester, ops),
            });
            match piece {
                Some(piece) => {
                    InternalCommand::PreparePiece(prepare, Piece { is_last, ..piece }).into()
                }
                None => InternalCommand::Prepare(prepare).into(),
            }
        });
        commands.collect()
    }

    /// Enters the unique values of the first round, and does the same with all further pieces.
    async fn complete(
        &mut self,
        requester: Requester,
        prepared: &mut [Sequence],
    ) -> Result<(), Failure> {
        loop {
            let (mut round, link) = (self.next_round(requester), &self.link);
            let entries = std::mem::take(&mut self.entries);
            let entered = link
                .base()
                .enter_gains(self.places[0], entries, link.deadline());
            entered.await.map_err(|_| QueryFailure::Conflict)?;
            if round.is_empty() {
                return Ok(());
            }
            self.reads.iter().for_each(|it| it.0.renew());
            let mut votes = Vec::with_capacity(round.len());
            for (place, command) in self.places.iter().zip(&mut round) {
                votes.push(Box::pin(vote(link, *place, command)));
            }
            for (at, (vote, _)) in join_all(votes).await.into_iter().enumerate() {
                match vote {
                    Vote::Prepared(sequence, own) => {
                        prepared[at] = sequence;
                        self.entries.extend(own);
                    }
                    Vote::Deferred => return Err(QueryFailure::Conflict.into()),
                    Vote::Failed(failure) => return Err(failure),
                }
            }
        }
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
        if failure.as_ref().is_some_and(is_due_to_values) {
            self.check(id).await?;
        }
        failure.map_or(Ok(None), Err)
    }

    /// Waits until the partitions take a `Prepare` again, and returns the id of the next attempt.
    async fn await_admission(&mut self) -> Result<Requester, Failure> {
        let (router, deadline) = (self.link.base().router(), self.link.deadline());
        Box::pin(router.await_admission(&self.places, deadline)).await;
        if deadline.has_passed(router.seams()) {
            return Err(QueryFailure::Conflict.into());
        }
        let next = self.link.next_requester()?;
        let (client, counter) = (next.client, next.counter);
        for write in (self.prepares.iter_mut()).filter_map(PartitionCommand::write_mut) {
            (write.client, write.counter, write.retried) = (client, counter, false);
        }
        Ok(next)
    }

    async fn check(&self, id: TransactionId) -> Result<(), Failure> {
        let (services, seams, deadline) = (
            &self.link.call.services,
            self.link.seams(),
            self.link.deadline(),
        );
        if self.reads.is_empty() || planted!("check-skipped") {
            return Ok(());
        }
        let verdicts = services.base.check_reads(&self.reads, id, deadline).await;
        let own = (self.age, id);
        if verdicts.iter().any(|it| step_after(it, own) == Step::Abort) {
            return Err(QueryFailure::Conflict.into());
        }
        let (until, mut polls) = (Deadline::after(seams, YOUNGER_LOCK_WAIT_MAX), 0);
        for (reads, mut verdict) in self.reads.iter().zip(verdicts) {
            while step_after(&verdict, own) == Step::Wait && !until.has_passed(seams) {
                seams.clock.sleep(LOCK_POLL.pause(polls)).await;
                polls += 1;
                verdict = services.base.check_applied(reads, Some(id), deadline).await;
            }
            if step_after(&verdict, own) != Step::Proceed {
                return Err(QueryFailure::Conflict.into());
            }
        }
        Ok(())
    }

    async fn decide(&self, id: TransactionId, prepared: &[Sequence]) -> Result<Positions, Failure> {
        let (router, home, others) = (self.link.base().router(), self.places[0], &self.places[1..]);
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
        let first = usize::from(self.piece.is_none());
        let resolved = self.resolve(id, true, &self.places[first..]).await;
        for (at, place) in self.places[first..].iter().enumerate() {
            // A session that has reached the lock waits for it.
            let sequence = resolved.get(at).copied().flatten();
            let sequence = sequence.unwrap_or(prepared[first + at]);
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
        if !(commit && self.link.awaits_all_parts() || self.piece.is_some()) {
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
            let router = self.link.base().router().clone();
            asked.push(async move {
                let answer = router.repeat_for_pieces(place, command, WAIT_DEFAULT);
                answer.await.ok().map(|it| it.sequence)
            });
        }
        let (done, resolved) = oneshot::channel();
        self.link.seams().spawn("transaction-resolve", async move {
            drop(done.send(join_all(asked).await));
        });
        resolved
    }
}

fn id_of(
    Requester {
        client, counter, ..
    }: Requester,
) -> TransactionId {
    TransactionId { client, counter }
}

/// Such an operation may be invalid only because it was computed from a state that never existed.
fn is_due_to_values(failure: &Failure) -> bool {
    matches!(failure, Failure::Rejected(_) | Failure::Input(_))
}

fn outcome_of(answer: &Result<Applied, WriteError>) -> Option<&OpOutcome> {
    answer.as_ref().ok()?.outcomes.first().map(|it| &it.1)
}

/// Proposes a `Prepare`. Also returns whether the partition may hold its lock, now or later.
async fn vote(link: &Link, place: PartitionRecord, command: &mut PartitionCommand) -> (Vote, bool) {
    let router = link.base().router();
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
