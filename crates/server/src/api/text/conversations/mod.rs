//! AddMessages and ListMessages (ADR 0049).
//!
//! A call finds which of its messages their sessions have ([`locate`], [`align`]), gives the new ones their places
//! ([`plan`]), and writes their links and then the messages. Each write is conditional, and the call starts again if
//! another has come first. It keeps no state, so any repetition finishes the work.

mod align;
mod batch;
mod locate;
mod plan;
mod view;

use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::conversation::{MESSAGE_LABEL, MessageMarks};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::text::document::PROPERTY;
use engram_core::types::Release;
use engram_core::value::join_properties;
use engram_proto::convert::{properties_from_api, values_to_api};
use engram_proto::v1;
use futures::future::try_join_all;

use self::batch::Batch;
use self::plan::Plan;
use super::TextRoom;
use crate::api::base::failure::{Failure, HistoryFailure, InputError};
use crate::api::base::input;
use crate::api::base::reads::Reading;
use crate::api::base::token::{Freshness, Positions};
use crate::api::memories::turns::{
    LastMessages, MESSAGE_ATTEMPTS_MAX, SESSIONS_PER_ROUND, contended,
};
use crate::api::memories::update::over_limit;

/// Messages that one call adds.
const MESSAGES_PER_ADD_MAX: usize = 1_024;
/// Messages of a listing that names no limit.
const MESSAGES_LISTED_DEFAULT: u32 = 100;

/// What the attempts of one call have done.
struct Progress {
    plan: Plan,
    positions: Positions,
    has_written: bool,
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
        let space = self.text_space(&request.space, freshness, deadline).await?;
        if space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(request.space).into());
        }
        self.require_nodes_of(Release::THIRD, "a message")?;
        let reading = Reading::new(&space, freshness, deadline);
        let mut progress = Progress {
            plan: Plan::new(request.messages.len()),
            positions: Positions::default(),
            has_written: false,
        };
        let (requester, scope) = (
            self.requester(request.request.as_ref())?,
            space.scope().cloned(),
        );
        let read = move || Batch::read(request, requester, scope);
        let batch = self.router().seams().blocking(read).await?;
        let mut is_done = Ok(false);
        for _ in 0..MESSAGE_ATTEMPTS_MAX {
            is_done = Box::pin(self.try_to_add(&reading, &batch, &mut progress)).await;
            if !matches!(is_done, Ok(false)) {
                break;
            }
        }
        let cause = match is_done {
            Ok(true) => {
                progress.plan.response.token = Some(progress.positions.token());
                return Ok(progress.plan.response);
            }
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
        batch: &Batch,
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        let (plan, positions) = (&mut progress.plan, &mut progress.positions);
        let named = self.stored(reading, &batch.ids(), false, positions).await?;
        for sessions in batch.sessions.chunks(SESSIONS_PER_ROUND) {
            let mut asked = Vec::new();
            for session in sessions {
                asked.push(Box::pin(self.locate_messages(
                    reading,
                    (batch, session),
                    &named,
                )));
            }
            let found = try_join_all(asked).await?;
            let now = self.router().seams().clock.wall_millis() as i64;
            for (session, located) in sessions.iter().zip(found) {
                positions.join(&located.positions);
                plan.add((batch, session), (&located, &named), now)?;
            }
        }
        let (space, deadline) = (reading.space, reading.deadline);
        // One partition applies its writes in order.
        let closing = match space.partitions.len() {
            1 => 0,
            _ => plan.closing_writes.len(),
        };
        let writes = plan.writes.drain(..).chain(plan.closing_writes.drain(..));
        let (places, writes): (Vec<usize>, Vec<Op>) = writes.unzip();
        if space.embedder().is_some() && !writes.is_empty() {
            self.inner.room.admit_embeddings().await?;
        }
        let mut prepared = Box::pin(self.prepare(space, writes, deadline)).await?;
        plan.response.embedded += prepared.embedded;
        plan.response.cache_hits += prepared.cache_hits;
        progress.has_written = true;
        // A stored message vouches for its link.
        let links = std::mem::take(&mut plan.links);
        self.write_or_fail(reading, links, positions).await?;
        let closing = prepared.ops.split_off(places.len() - closing);
        let mut places = places.into_iter();
        for ops in [prepared.ops, closing] {
            let mut is_done = true;
            let outcomes = self.write_all(space, ops, deadline, positions).await?;
            for outcome in outcomes {
                let place = places.next();
                match outcome {
                    OpOutcome::Remembered { .. } => plan.written.extend(place),
                    OpOutcome::OverLimit => return Err(over_limit().into()),
                    OpOutcome::NoSuchMemory
                    | OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => is_done = false,
                    OpOutcome::Rejected(rejection) => return Err(rejection.into()),
                    other => return Err(crate::api::base::writes::unfit(&other)),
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
        let space = self.space_for(&request.space, &freshness, deadline).await?;
        self.require_nodes_of(Release::THIRD, "a message")?;
        let (reading, mut positions) = (
            Reading::new(&space, &freshness, deadline),
            Positions::default(),
        );
        let limit = input::or_default(request.limit, MESSAGES_LISTED_DEFAULT);
        let mut found = Vec::new();
        if let Some(last) = request.before.unwrap_or(u32::MAX).checked_sub(1) {
            let query = LastMessages::of(&reading, &request.session, last, limit);
            found = self.gather(&reading, query, &mut positions).await?.messages;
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
    let (simple, exact) = properties_from_api(memory.properties, memory.values)?;
    let mut properties = join_properties(simple, exact);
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
