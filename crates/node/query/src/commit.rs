//! Commits a transaction: quota and embedder, then one command for the log, or the commit across partitions.

use engram_api::base::access::rules;
use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::reads::Reading;
use engram_api::base::status::is_not_applied;
use engram_api::base::token::{Freshness, Positions};
use engram_api::base::views::Pin;
use engram_api::base::writes::{only_outcome, unfit, write_of};
use engram_api::memories::documents::Forgotten;
use engram_api::memories::pipeline::{Chunks, Door, forgotten_by};
use engram_api::memories::update::over_limit;
use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::{Router, WriteError};
use engram_core::command::{Applied, Op, OpOutcome, PartitionCommand, Rejection};
use engram_core::limits::COMMAND_BYTES_MAX;
use engram_core::transaction::{Commit, Premises, ReadKeys, Verdict};
use engram_core::types::{PropertyValue, Sequence};
use engram_proto::log;
use futures::future::BoxFuture;
use prost::Message as _;

use super::QueryRoom;
use super::changes::Draft;
use super::coordinator::commit_across;
use super::link::Link;
use super::pieces::{PIECE_RECORDS, Share};
use super::shares::{Shares, Validation};
use super::turns::Opening;

/// What the leader adds to a command: its envelope, and a context for each removal.
const LEADER_BYTES: usize = 64 << 10;

impl Link {
    pub fn commit(&self, mut draft: Draft) -> BoxFuture<'_, Result<Positions, Failure>> {
        Box::pin(async move {
            self.call
                .work
                .as_ref()
                .map_or(Ok(()), |it| it.begin_commit())?;
            let is_divided = draft.space.partitions.len() > 1;
            let constrained =
                (is_divided && draft.catch_up.is_some()).then_some(draft.space.config.space);
            let committed = match (draft.catch_up.take(), self.commit_once(draft).await) {
                (Some(catch_up), Err(Failure::Query(QueryFailure::Conflict))) => {
                    Box::pin(catch_up.commit(self)).await
                }
                (_, committed) => committed,
            };
            let failure = committed.as_ref().err();
            if let Some(work) = self
                .call
                .work
                .as_ref()
                .filter(|_| failure.is_some_and(is_not_applied))
            {
                work.resume();
            }
            self.audit_schema_changes(failure);
            if let Some(space) = constrained.filter(|_| committed.is_ok()) {
                self.base()
                    .list_new_constraint(space, self.deadline())
                    .await;
            }
            committed
        })
    }

    pub(crate) async fn commit_once(&self, mut draft: Draft) -> Result<Positions, Failure> {
        let services = &self.call.services;
        let need = rules::commits(&self.call.space, std::mem::take(&mut draft.size));
        let receipt = services
            .base
            .authorize_step(&self.call.caller, need)
            .await?;
        let committed = Box::pin(services.commit_draft(draft, self)).await;
        if matches!(committed, Err(Failure::Query(QueryFailure::Conflict))) {
            self.set_first_attempt(false);
        }
        receipt.finish(
            committed
                .as_ref()
                .err()
                .map(|it| services.base.status(it))
                .as_ref(),
        );
        committed
    }
}

impl QueryRoom {
    async fn commit_draft(&self, mut draft: Draft, link: &Link) -> Result<Positions, Failure> {
        let (space, deadline) = (draft.space.clone(), link.deadline());
        if draft.embeds {
            self.base.inner.room.admit_embeddings().await?;
        }
        let reading = Reading::new(&space, &Freshness::Linearizable, deadline);
        let mut shares = Shares::new(&space.partitions, &mut draft);
        let (mut bytes, mut forgotten) = (draft.edge_bytes, Vec::new());
        let first_revised = draft.ops.len() as u32;
        let (mut ops, mut rest) = std::mem::take(&mut draft.ops).split();
        let mut touched = None;
        // Only the revised operations, which come last, can need a repair.
        let (mut repair, touched) = loop {
            let (door, is_last) = (Door::Atomic { exempt: ops.len() }, rest.len() == 0);
            if is_last {
                ops.extend((first_revised..).zip(draft.revised.drain(..)));
            }
            let staged = self.memories.stage(&space, ops, door, deadline).await?;
            let mut all = self.memories.before_commit(&reading, &staged.ops).await?;
            touched.take().into_iter().for_each(|it| all.join(it));
            // The operations now have their terms and vectors.
            bytes += (staged.ops.iter().map(|it| guessed_bytes(&it.1))).sum::<usize>();
            forgotten.extend(staged.ops.iter().filter_map(|it| forgotten_by(&it.1)));
            shares.add(staged.ops);
            if is_last {
                break (staged.repair, all);
            }
            let decode = move || {
                (
                    Vec::from_iter(rest.by_ref().take(PIECE_RECORDS.get())),
                    rest,
                )
            };
            (touched, (ops, rest)) = (Some(all), link.seams().blocking(decode).await);
        };
        for id in &draft.orphans.documents {
            let mut first = Forgotten::detached(id.to_string());
            first.newest_millis = self
                .memories
                .newest_chunk_millis(&reading, &first.id)
                .await?;
            repair.chunks.push(Chunks::Forgotten(first));
        }
        repair.unlinked.extend(&draft.orphans.names);
        let departure = self
            .memories
            .departure_of(&reading, forgotten.into_iter())
            .await?;
        let mut intent = self.memories.intend(&space, &repair).await;
        let committed = propose(link, draft.validation, (shares.finish(), bytes)).await;
        self.memories
            .discard_if_refused(&mut intent, committed.as_ref().err())
            .await;
        let mut positions = committed?;
        // Only now: a write to the turns beside the deleted ones would conflict with the transaction.
        let departed = self
            .memories
            .settle_departure(&reading, departure, false)
            .await;
        let repaired = self
            .memories
            .fulfil(&reading, (repair, intent), &mut positions)
            .await
            .and(departed);
        let followed = self
            .memories
            .follow(&reading, touched, &mut positions)
            .await;
        repaired.and(followed).map(|()| positions).map_err(|cause| {
            let what = "the transaction was committed, but the chunks, names and semantic memories that derive from it are not up to date";
            let cause = cause.to_string();
            QueryFailure::PartlyCommitted { what, cause }.into()
        })
    }
}

async fn propose(
    link: &Link,
    validation: Validation,
    (mut shares, bytes): (Vec<Share>, usize),
) -> Result<Positions, Failure> {
    let first = shares[0].place.id;
    let committed = match validation {
        Validation::Within(premises, reads) => {
            commit_within(link, (shares.swap_remove(0), bytes), premises, reads).await
        }
        Validation::Across(reads) => Box::pin(commit_across(link, shares, reads)).await,
    };
    if matches!(committed, Err(Failure::Query(QueryFailure::Conflict))) {
        metrics::counter!("engram_transaction_conflicts_total").increment(1);
        link.call
            .services
            .note_conflict(Opening::of_partition(first));
    }
    committed
}

/// The share of an operation in the estimate that [`fits_entry`] trusts up to a quarter of the limit. That of a new
/// memory without a vector or a list is an upper bound already. The others leave out names, contexts and lengths.
fn guessed_bytes(op: &Op) -> usize {
    let is_list = |it: &PropertyValue| matches!(it, PropertyValue::List(_));
    match op {
        Op::Remember(it) if it.embedding.is_none() && !it.properties.values().any(is_list) => {
            op.estimated_bytes() / 2
        }
        _ => 2 * op.estimated_bytes(),
    }
}

/// Commits with one log entry. Premises that list no reads hold only for one state: `reads` carry them to the newest, and
/// if that is overtaken too, or the entry is too large, the transaction takes a lock instead.
async fn commit_within(
    link: &Link,
    (share, bytes): (Share, usize),
    mut premises: Premises,
    mut reads: Option<Box<(Pin, ReadKeys)>>,
) -> Result<Positions, Failure> {
    let (router, place, deadline) = (link.base().router(), share.place, link.deadline());
    if let Some(known) = reads.take() {
        let verdict = Box::pin(link.base().check_applied(&known, None, deadline)).await;
        match verdict {
            Verdict::Clear {
                state,
                has_locks: false,
            } => (premises.state, reads) = (state, Some(known)),
            Verdict::Clear { .. } | Verdict::Locked { .. } => {
                return Box::pin(commit_across(link, vec![share], vec![*known])).await;
            }
            Verdict::Changed => return Err(QueryFailure::Conflict.into()),
            Verdict::CannotTell => {}
        }
    }
    let mut command = PartitionCommand::Commit(Box::new(Commit {
        premises,
        edges: share.edges,
        write: write_of(link.next_requester()?, share.ops.into_vec()),
    }));
    let committed = match fits_entry(&command, bytes) {
        true => committed_at(
            router,
            place,
            router.pursue(place, &mut command, deadline).await,
        ),
        false => Err(QueryFailure::Conflict.into()),
    };
    match (committed, reads) {
        (Err(Failure::Query(QueryFailure::Conflict)), Some(reads)) => {
            let ops = command.write_mut().map(|it| std::mem::take(&mut it.ops));
            let share = Share {
                place,
                edges: command.edge_edits().to_vec(),
                ops: ops.unwrap_or_default().into(),
            };
            Box::pin(commit_across(link, vec![share], vec![*reads])).await
        }
        (sequence, _) => Ok(Positions::written(place.id, sequence?)),
    }
}

/// Measures a command only if the estimate of its size is near the limit.
fn fits_entry(command: &PartitionCommand, estimate: usize) -> bool {
    estimate <= COMMAND_BYTES_MAX / 4
        || log::PartitionCommand::from(command).encoded_len() + LEADER_BYTES <= COMMAND_BYTES_MAX
}

/// The sequence at which a partition has accepted a transaction's command, or why it has not.
pub fn committed_at(
    router: &Router,
    place: PartitionRecord,
    answer: Result<Applied, WriteError>,
) -> Result<Sequence, Failure> {
    let applied = match answer {
        Ok(applied) => applied,
        Err(unknown @ WriteError::Unknown { .. }) => {
            return Err(QueryFailure::CommitUnknown(unknown.to_string()).into());
        }
        Err(WriteError::NotApplied { .. }) if router.successors(place.id).is_some() => {
            return Err(QueryFailure::Conflict.into());
        }
        Err(error) => return Err(error.into()),
    };
    match only_outcome(place.id, applied.outcomes) {
        Ok(OpOutcome::DONE) => Ok(applied.sequence),
        Ok(OpOutcome::CONFLICT) => Err(QueryFailure::Conflict.into()),
        Ok(OpOutcome::OverLimit) => Err(over_limit().into()),
        Ok(other) => Err(unfit(&other)),
        Err(old @ Failure::Rejected(Rejection::RequestTooOld)) => {
            Err(QueryFailure::CommitUnknown(old.to_string()).into())
        }
        Err(failure) => Err(failure),
    }
}
