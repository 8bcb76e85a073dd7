//! AddMessages and ListMessages (ADR 0049).
//!
//! A call reads which of its messages are stored and where their sessions end, gives the new ones their places
//! ([`plan`]), and writes their links and then the messages. It keeps no state, so any repetition finishes the work.

mod plan;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use engram_cluster::routing::{Deadline, Refusal};
use engram_core::command::{OpOutcome, Rejection};
use engram_core::conversation::{MESSAGE_LABEL, MessageMarks, TurnKey};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::partition::Partition;
use engram_core::text::document::PROPERTY;
use engram_core::types::Release;
use engram_proto::convert::{memory_to_api, properties_from_api, values_to_api};
use engram_proto::{peer, v1};
use futures::future::try_join_all;
use prost::Message as _;

use self::plan::{Batch, End};
use super::failure::{Failure, InputError};
use super::history::HistoryFailure;
use super::partition_read::{FanOut, Named, Part, PartitionRead, check_size};
use super::reads::Reading;
use super::token::{Freshness, Positions};
use super::update::over_limit;
use super::{Services, input};

/// Messages that one call adds.
const MESSAGES_PER_ADD_MAX: usize = 1_024;
/// Messages of a listing that names no limit.
const MESSAGES_LISTED_DEFAULT: u32 = 100;
/// Sessions whose ends are read at once.
const SESSIONS_PER_ROUND: usize = 16;

impl Services {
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
        let (reading, mut positions) = (
            Reading::new(&space, freshness, deadline),
            Positions::default(),
        );
        let (requester, scope) = (
            self.requester(request.request.as_ref())?,
            space.scope().cloned(),
        );
        let read = move || Batch::read(request, requester, scope.as_ref());
        let batch = self.router().seams().blocking(read).await?;
        let stored = self
            .stored(&reading, &batch.ids(), false, &mut positions)
            .await?;
        let sessions = batch.growing_sessions(&stored);
        let ends = Box::pin(self.ends(&reading, &sessions)).await?;
        let now = self.router().seams().clock.wall_millis() as i64;
        let (mut response, links, writes) = batch.plan(&stored, ends, now)?;
        if space.embedder().is_some() && !writes.is_empty() {
            self.inner.room.admit_embeddings().await?;
        }
        let prepared = Box::pin(self.prepare(&space, writes, deadline)).await?;
        (response.embedded, response.cache_hits) = (prepared.embedded, prepared.cache_hits);
        let writing = async {
            // A stored message vouches for its link.
            self.write_or_fail(&reading, links, &mut positions).await?;
            let outcomes = self.write_all(&space, prepared.ops, deadline, &mut positions);
            outcomes
                .await?
                .into_iter()
                .try_for_each(|outcome| match outcome {
                    OpOutcome::Remembered { .. } => Ok(()),
                    OpOutcome::OverLimit => Err(over_limit().into()),
                    OpOutcome::NoSuchMemory
                    | OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => {
                        let why = "another call has written one of them meanwhile";
                        Err(InputError::Invalid(why.into()).into())
                    }
                    OpOutcome::Rejected(rejection) => Err(Failure::from(rejection)),
                    other => Err(super::writes::unfit(&other)),
                })
        };
        Box::pin(writing)
            .await
            .map_err(|cause| Failure::Incomplete {
                what: "the messages may have been stored in part",
                cause: cause.to_string(),
            })?;
        response.token = Some(positions.token());
        Ok(response)
    }

    /// For each of the sessions, the message that its new ones follow.
    async fn ends(
        &self,
        reading: &Reading<'_>,
        sessions: &[(String, Option<RangeInclusive<u32>>)],
    ) -> Result<BTreeMap<String, End>, Failure> {
        let mut ends = BTreeMap::new();
        for part in sessions.chunks(SESSIONS_PER_ROUND) {
            let mut asked = Vec::new();
            for (session, wanted) in part {
                asked.push(self.end(reading, session, wanted.clone()));
            }
            let found = part.iter().zip(try_join_all(asked).await?);
            ends.extend(found.filter_map(|((session, _), end)| Some((session.clone(), end?))));
        }
        Ok(ends)
    }

    /// The last message before the wanted positions if those are free, or else the last of all.
    async fn end(
        &self,
        reading: &Reading<'_>,
        session: &str,
        wanted: Option<RangeInclusive<u32>>,
    ) -> Result<Option<End>, Failure> {
        let mut end = None;
        for last in wanted.iter().map(|it| *it.end()).chain([u32::MAX]) {
            let query = LastMessages::of(reading, session, last, 1);
            let found = self
                .gather(reading, query, &mut Positions::default())
                .await?
                .pop();
            end = found.map(|(marks, memory)| (memory.id, marks.turn.position));
            if end
                .as_ref()
                .zip(wanted.as_ref())
                .is_some_and(|(end, wanted)| end.1 < *wanted.start())
            {
                break;
            }
        }
        Ok(end)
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
        let limit = match request.limit {
            0 => MESSAGES_LISTED_DEFAULT,
            limit => limit,
        };
        let mut found = Vec::new();
        if let Some(last) = request.before.unwrap_or(u32::MAX).checked_sub(1) {
            let query = LastMessages::of(&reading, &request.session, last, limit);
            found = self.gather(&reading, query, &mut positions).await?;
        }
        Ok(v1::ListMessagesResponse {
            messages: found
                .into_iter()
                .map(chat_message)
                .collect::<Result<_, _>>()?,
            token: Some(positions.token()),
        })
    }
}

fn chat_message(
    (marks, mut memory): (MessageMarks, v1::Memory),
) -> Result<v1::ChatMessage, InputError> {
    let (simple, mut properties) = properties_from_api(memory.properties, memory.values)?;
    properties.extend(simple.into_iter().map(|(key, it)| (key, it.into())));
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

/// The last messages of a session, up to a turn.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct LastMessages {
    #[prost(string, tag = "1")]
    pub last_turn: String,
    #[prost(uint32, tag = "2")]
    limit: u32,
}

impl LastMessages {
    fn of(reading: &Reading<'_>, session: &str, last: u32, limit: u32) -> Self {
        let last_turn = TurnKey::new(reading.space.scope(), session, last).at(last);
        Self { last_turn, limit }
    }
}

impl Named for LastMessages {
    const NAME: &'static str = "last-messages";
    type Reply = peer::GetAnswer;
}

impl PartitionRead for LastMessages {
    fn answer(&self, partition: &Partition) -> Result<peer::GetAnswer, Refusal> {
        let last = TurnKey::parse(&self.last_turn).ok_or(InputError::Missing("the turn"))?;
        let found = partition.last_messages(&last, self.limit as usize)?;
        let answer = peer::GetAnswer {
            memories: found.iter().map(|it| memory_to_api(it, None)).collect(),
        };
        check_size(answer.encoded_len())?;
        Ok(answer)
    }
}

impl FanOut for LastMessages {
    /// The earliest first.
    type Merged = Vec<(MessageMarks, v1::Memory)>;

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Self::Merged, Failure> {
        let memories = parts.into_iter().flat_map(|part| part.answer.memories);
        let mut all = Vec::from_iter(memories.filter_map(|it| Some((it.message_marks()?, it))));
        all.sort_by_cached_key(|(marks, it)| (marks.turn.position, marks.millis, it.id.clone()));
        let first = all.get(all.len().saturating_sub(self.limit as usize));
        let first = first.map_or(0, |(marks, _)| marks.turn.position);
        all.retain(|(marks, _)| marks.turn.position >= first);
        Ok(all)
    }
}
