//! The turns of conversations as they are stored (ADR 0049).

mod traces;
pub(crate) mod turn;

use engram_cluster::routing::Refusal;
use engram_core::conversation::{MessageMarks, TurnKey};
use engram_core::partition::Partition;
use engram_proto::convert::memory_to_api;
use engram_proto::{peer, v1};
use prost::Message as _;

use super::MemoriesRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::partition_read::{FanOut, Part, PartitionRead, check_size};
use crate::base::reads::Reading;
use crate::base::token::Positions;

/// Sessions that are read at once.
pub(crate) const SESSIONS_PER_ROUND: usize = 16;

/// Turns that one read of a session asks a partition for.
const TURNS_PER_READ: u32 = 256;

/// How often a call starts again because others have written the same messages.
pub(crate) const MESSAGE_ATTEMPTS_MAX: usize = 32;

pub(crate) fn contended() -> Failure {
    let why = "other calls keep writing the same messages; repeat the call";
    InputError::Invalid(why.into()).into()
}

impl MemoriesRoom {
    /// About `count` turns of the session of `key` up to a position, and fewer if they are large.
    pub(crate) async fn page_of_turns(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        last: u32,
        count: u32,
    ) -> Result<Page, Failure> {
        let partitions = reading.space.partitions.len() as u32;
        let share = count.div_ceil(partitions).saturating_mul(2);
        let mut query = LastMessages {
            last_turn: key.at(last),
            limit: share.min(count).min(TURNS_PER_READ),
        };
        let mut positions = Positions::default();
        loop {
            match self
                .base
                .gather(reading, query.clone(), &mut positions)
                .await
            {
                Err(Failure::ReplyTooLarge { .. }) if query.limit > 1 => query.limit /= 2,
                page => return page,
            }
        }
    }
}

/// The last messages of a session, up to a turn.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct LastMessages {
    #[prost(string, tag = "1")]
    pub last_turn: String,
    #[prost(uint32, tag = "2")]
    limit: u32,
}

impl LastMessages {
    pub fn of(reading: &Reading<'_>, session: &str, last: u32, limit: u32) -> Self {
        let last_turn = TurnKey::new(reading.space.scope(), session, last).at(last);
        Self { last_turn, limit }
    }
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

/// All messages of a session from a position up to the one that was asked for.
pub(crate) struct Page {
    pub from: u32,
    /// The earliest first.
    pub messages: Vec<(MessageMarks, v1::Memory)>,
}

impl FanOut for LastMessages {
    type Merged = Page;

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Page, Failure> {
        let (mut from, mut messages) = (0, Vec::new());
        for part in parts {
            let memories = part.answer.memories.into_iter();
            let mut own = Vec::from_iter(memories.filter_map(|it| Some((it.message_marks()?, it))));
            own.sort_by_key(|(marks, _)| marks.turn.position);
            // A partition that has reached the limit may have earlier ones.
            let first = own.len().checked_sub(self.limit as usize);
            let first = first.and_then(|at| own.get(at));
            from = from.max(first.map_or(0, |(marks, _)| marks.turn.position));
            messages.append(&mut own);
        }
        messages.retain(|(marks, _)| marks.turn.position >= from);
        messages
            .sort_by_cached_key(|(marks, it)| (marks.turn.position, marks.millis, it.id.clone()));
        Ok(Page { from, messages })
    }
}
