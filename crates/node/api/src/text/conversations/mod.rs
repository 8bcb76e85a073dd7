//! AddMessages and ListMessages (ADR 0049).
//!
//! A call finds which of its messages their sessions have ([`locate`], [`align`]), refuses what is ambiguous ([`doubts`]),
//! gives the new ones their places ([`place`], [`shift`]), and writes their links and then the messages ([`plan`]). Each
//! write is conditional, and the call starts again if another has come first. Any repetition finishes the work.

mod align;
mod batch;
mod doubts;
mod locate;
mod place;
mod plan;
mod shift;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::routing::Deadline;
use engram_core::command::{OpOutcome, Rejection};
use engram_core::conversation::{MESSAGE_LABEL, MessageMarks};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::text::document::PROPERTY;
use engram_proto::convert::{values_from_api, values_to_api};
use engram_proto::v1::{self, MessageOutcome};
use futures::future::try_join_all;

use self::batch::Batch;
use self::locate::{Attempt, Located, Stored};
use self::plan::Step;
use super::TextRoom;
use crate::base::access::rules::stored_bytes;
use crate::base::access::{Additions, Reservation};
use crate::base::failure::{Failure, HistoryFailure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::memories::turns::turn::Shift;
use crate::memories::turns::{LastMessages, MESSAGE_ATTEMPTS_MAX, SESSIONS_PER_ROUND, contended};
use crate::memories::update::over_limit;

/// Messages that one call adds.
const MESSAGES_PER_ADD_MAX: usize = 4_096;
/// Parts of turns that are embedded and written first. While the embedder is fast, each round takes twice as many.
const FIRST_ROUND_PARTS: usize = 64;
const LARGEST_ROUND_PARTS: usize = 512;
const FAST_ROUND: Duration = Duration::from_secs(2);
/// A call that allows a partial answer begins no round after this time, or after a quarter of its own.
const PARTIAL_ANSWER_AFTER: Duration = Duration::from_secs(10);
/// Stored messages that are read at once.
const MESSAGES_PER_READ: usize = 512;
/// Messages of a listing that names no limit.
const MESSAGES_LISTED_DEFAULT: u32 = 100;

/// What the attempts of one call have done.
#[derive(Default)]
struct Progress {
    response: v1::AddMessagesResponse,
    /// The outcomes of the messages that were written, by their indexes in the request.
    written: BTreeMap<usize, MessageOutcome>,
    /// The ids that new turns could not get.
    taken: BTreeSet<String>,
    positions: Positions,
    has_written: bool,
    /// No round begins after this, except the first.
    last_start: Option<Deadline>,
}

impl Progress {
    /// Answers for the messages before the index `end`.
    fn answer(&mut self, batch: &Batch, steps: &[Step], end: usize) {
        let skipped = v1::AddedMessage {
            id: String::new(),
            outcome: MessageOutcome::Skipped.into(),
        };
        self.response.messages = vec![skipped; end];
        for step in steps.iter().take_while(|it| it.index < end) {
            let (id, position) = (step.place.id.clone(), step.place.position);
            let continuation = format!("{position}:{}", batch.plain_id(&id));
            let session = batch.sessions[step.session].name.clone();
            self.response.continuation.insert(session, continuation);
            let outcome = (*self.written.get(&step.index).unwrap_or(&step.outcome)).into();
            self.response.messages[step.index] = v1::AddedMessage { id, outcome };
        }
        self.response.token = Some(self.positions.token());
    }
}

impl TextRoom {
    pub(crate) async fn add_messages(
        &self,
        request: v1::AddMessagesRequest,
        deadline: Deadline,
    ) -> Result<v1::AddMessagesResponse, Failure> {
        input::at_most(
            "messages",
            "messages",
            request.messages.len(),
            MESSAGES_PER_ADD_MAX,
        )?;
        let freshness = &Freshness::Linearizable;
        let space = self
            .memories
            .text_space(&request.space, freshness, deadline)
            .await?;
        if space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(request.space).into());
        }
        let (reading, seams) = (Reading::new(&space, freshness, deadline), self.base.seams());
        let time = PARTIAL_ANSWER_AFTER.min(deadline.left(seams) / 4);
        let mut progress = Progress {
            last_start: request
                .allow_partial
                .then(|| self.base.router().deadline(time)),
            ..Progress::default()
        };
        let (requester, scope) = (
            self.base.requester(request.request.as_ref())?,
            space.scope().cloned(),
        );
        let read = move || Batch::read(request, requester, scope);
        let batch = Arc::new(seams.blocking(read).await?);
        let mut is_done = Ok(false);
        for _ in 0..MESSAGE_ATTEMPTS_MAX {
            is_done = Box::pin(self.try_to_add(&reading, &batch, &mut progress)).await;
            if !matches!(is_done, Ok(false)) {
                break;
            }
        }
        let cause = match is_done {
            Ok(true) => return Ok(progress.response),
            Ok(false) => contended(),
            Err(failure) if !progress.has_written => return Err(failure),
            Err(failure) => failure,
        };
        Err(Failure::Incomplete {
            what: "the messages may have been stored in part",
            cause: cause.to_string(),
        })
    }

    /// False if another call has written one of the messages meanwhile.
    async fn try_to_add(
        &self,
        reading: &Reading<'_>,
        batch: &Arc<Batch>,
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        let mut steps = loop {
            let (steps, shifts) = Box::pin(self.plan_messages(reading, batch, progress)).await?;
            if shifts.is_empty() {
                break steps;
            }
            for (number, shift) in shifts {
                let key = &batch.sessions[number].messages[0].marks.turn;
                Box::pin(self.shift_turns(reading, key, &shift)).await?;
            }
        };
        steps.sort_by_key(|it| it.index);
        let _room = Box::pin(self.reserve_turns(reading, &steps)).await?;
        let (seams, mut done) = (self.base.seams(), 0);
        let mut size = reading
            .space
            .embedder()
            .map_or(usize::MAX, |_| FIRST_ROUND_PARTS);
        while let Some(next) = steps[done..].iter().position(|it| it.write.is_some()) {
            let (first, began) = (done + next, seams.clock.monotonic());
            if done > 0 && progress.last_start.is_some_and(|it| it.has_passed(seams)) {
                progress.answer(batch, &steps, steps[first].index);
                return Ok(true);
            }
            let mut parts = 0;
            let fits = |it: &&Step| {
                parts += it.parts;
                parts <= size
            };
            done = first + steps[first..].iter().take_while(fits).count().max(1);
            let round = self.write_turns(reading, batch, &mut steps[first..done], progress);
            if !Box::pin(round).await? {
                return Ok(false);
            }
            if size < LARGEST_ROUND_PARTS
                && seams.clock.monotonic().saturating_sub(began) < FAST_ROUND
            {
                size *= 2;
            }
        }
        progress.answer(batch, &steps, batch.count);
        Ok(true)
    }

    /// Also returns the moves that sessions need first, each with the index of its session.
    async fn plan_messages(
        &self,
        reading: &Reading<'_>,
        batch: &Arc<Batch>,
        progress: &mut Progress,
    ) -> Result<(Vec<Step>, Vec<(usize, Shift)>), Failure> {
        let (mut stored, positions) = (Stored::new(), &mut progress.positions);
        for ids in batch.ids().chunks(MESSAGES_PER_READ) {
            stored.extend(self.memories.stored(reading, ids, false, positions).await?);
        }
        let attempt = Attempt {
            batch,
            named: &stored,
            taken: &progress.taken,
            now: self.base.seams().clock.wall_millis() as i64,
        };
        let (mut placed, mut shifts) = (Vec::new(), Vec::new());
        for numbers in Vec::from_iter(0..batch.sessions.len()).chunks(SESSIONS_PER_ROUND) {
            let mut asked = Vec::new();
            for number in numbers {
                asked.push(Box::pin(self.locate_messages(reading, attempt, *number)));
            }
            for (number, located) in numbers.iter().zip(try_join_all(asked).await?) {
                match located {
                    Located::Places(places) => placed.push((*number, places)),
                    Located::Blocked(shift) => shifts.push((*number, shift)),
                }
            }
        }
        let mut unread = Vec::new();
        for place in placed.iter().flat_map(|it| &it.1) {
            if place.new.is_none() && !place.id.is_empty() && !stored.contains_key(&place.id) {
                unread.push(place.id.clone());
            }
        }
        for ids in unread.chunks(MESSAGES_PER_READ) {
            stored.extend(self.memories.stored(reading, ids, false, positions).await?);
        }
        let mut steps = Vec::new();
        for (number, places) in placed {
            steps.extend(plan::steps((batch, number), places, &stored)?);
        }
        Ok((steps, shifts))
    }

    /// Holds room in the quota for the new turns alone, so that a full space can still be sent its own list.
    async fn reserve_turns(
        &self,
        reading: &Reading<'_>,
        steps: &[Step],
    ) -> Result<Option<Reservation>, Failure> {
        let (space, mut added) = (reading.space, Additions::default());
        if !self.base.has_quota(space) {
            return Ok(None);
        }
        let vector = space
            .embedder()
            .map_or(0, |_| space.config.dimension as usize * size_of::<f32>());
        for step in steps {
            if let Some(op) = &step.write {
                let is_new = step.place.new.is_some();
                let bytes = stored_bytes(is_new.into(), op.estimated_bytes() + vector);
                let id = op.memory_or_slot().map_or("", |id| id.as_str());
                added.add(id, is_new.into(), bytes);
            }
        }
        self.base.reserve_planned(space, &added).await
    }

    /// False if another call has written one of the messages meanwhile.
    async fn write_turns(
        &self,
        reading: &Reading<'_>,
        batch: &Batch,
        steps: &mut [Step],
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        let (space, deadline) = (reading.space, reading.deadline);
        let mut closing = BTreeSet::from_iter(plan::mark_runs(batch, steps));
        // One partition applies its writes in order.
        closing.retain(|_| space.partitions.len() > 1);
        let (mut links, mut writes) = (Vec::new(), Vec::new());
        for (at, step) in steps.iter_mut().enumerate() {
            links.append(&mut step.links);
            writes.extend(step.write.take().map(|it| (at, it)));
        }
        writes.sort_by_key(|it| closing.contains(&steps[it.0].index));
        let (order, writes): (Vec<usize>, Vec<_>) = writes.into_iter().unzip();
        if space.embedder().is_some() {
            self.base.inner.room.admit_embeddings().await?;
        }
        let mut prepared = Box::pin(self.memories.prepare(space, writes, deadline)).await?;
        progress.response.embedded += prepared.embedded;
        progress.response.cache_hits += prepared.cache_hits;
        progress.has_written = true;
        // A stored message vouches for its link.
        let positions = &mut progress.positions;
        self.memories
            .write_or_fail(reading, links, positions)
            .await?;
        let closing = prepared.ops.split_off(order.len() - closing.len());
        let mut order = order.into_iter();
        for ops in [prepared.ops, closing] {
            let mut is_done = true;
            let outcomes = self
                .memories
                .write_all(space, ops, deadline, positions)
                .await?;
            for (outcome, at) in outcomes.into_iter().zip(order.by_ref()) {
                let step = &steps[at];
                match outcome {
                    OpOutcome::Remembered { .. } => {
                        progress.written.insert(step.index, step.outcome);
                    }
                    OpOutcome::OverLimit => return Err(over_limit().into()),
                    OpOutcome::NoSuchMemory
                    | OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => {
                        progress.taken.insert(step.place.id.clone());
                        is_done = false;
                    }
                    OpOutcome::Rejected(rejection) => return Err(rejection.into()),
                    other => return Err(crate::base::writes::unfit(&other)),
                }
            }
            if !is_done {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) async fn list_messages(
        &self,
        request: v1::ListMessagesRequest,
        deadline: Deadline,
    ) -> Result<v1::ListMessagesResponse, Failure> {
        input::at_most("limit", "messages", request.limit as usize, LIST_LIMIT_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let (reading, mut positions) = (
            Reading::new(&space, &freshness, deadline),
            Positions::default(),
        );
        let limit = input::or_default(request.limit, MESSAGES_LISTED_DEFAULT);
        let mut found = Vec::new();
        if let Some(last) = request.before.unwrap_or(u32::MAX).checked_sub(1) {
            let query = LastMessages::of(&reading, &request.session, last, limit);
            found = self
                .base
                .gather(&reading, query, &mut positions)
                .await?
                .messages;
        }
        let first = found.get(found.len().saturating_sub(limit as usize));
        let first = first.map_or(0, |(marks, _)| marks.turn.position);
        found.retain(|(marks, _)| marks.turn.position >= first);
        Ok(v1::ListMessagesResponse {
            messages: found
                .into_iter()
                .map(chat_message)
                .collect::<Result<_, _>>()?,
            token: Some(positions.token()),
        })
    }
}

pub(super) fn chat_message(
    (marks, mut memory): (MessageMarks, v1::Memory),
) -> Result<v1::ChatMessage, InputError> {
    let mut properties = values_from_api(memory.properties)?;
    properties.remove(PROPERTY);
    memory.labels.retain(|label| label != MESSAGE_LABEL);
    Ok(v1::ChatMessage {
        id: memory.id,
        text: marks.text(&memory.content).to_owned(),
        session: marks.session,
        position: marks.turn.position,
        time_millis: Some(marks.millis),
        speaker: marks.speaker,
        role: marks.role,
        labels: memory.labels,
        properties: values_to_api(&properties),
    })
}
