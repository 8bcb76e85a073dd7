//! The messages that a partition has of one session, by their positions. The cost does not grow with the session.

use engram_cluster::routing::Refusal;
use engram_core::conversation::{MessageMarks, TurnKey};
use engram_core::partition::{Partition, ReadError};
use engram_proto::convert::memory_to_api;
use engram_proto::v1;

use super::slice::{Key, Slice, Span};
use crate::text::conversations::chat_message;

/// Positions that are read at once.
const WINDOW_POSITIONS: u32 = 32;

pub type Message = (MessageMarks, v1::Memory);

fn position((marks, _): &Message) -> u32 {
    marks.turn.position
}

pub(super) fn key_of((marks, memory): &Message) -> Key {
    Key {
        name: marks.turn.at(marks.turn.position),
        millis: marks.millis,
        id: memory.id.clone(),
    }
}

pub(super) struct Turns<'a> {
    pub partition: &'a Partition,
    /// As a [`TurnKey`] names it.
    pub session: &'a str,
}

impl Turns<'_> {
    pub fn key(&self, position: u32) -> TurnKey {
        let session = self.session.to_owned();
        TurnKey { session, position }
    }

    /// The messages between two positions, with those that have expired and are still stored.
    pub fn stored(&self, from: u32, to: u32) -> Result<usize, ReadError> {
        let key = self.key(0);
        let (low, high) = (key.at(from), key.at(to));
        Ok(self.partition.messages_within(&[(&low, &high)])?.len())
    }

    /// At least the last `count` messages up to a position, in the order spoken.
    fn up_to(&self, to: u32, count: usize) -> Result<Vec<Message>, ReadError> {
        let found = self.partition.last_messages(&self.key(to), count)?;
        let memories = found.iter().map(|it| memory_to_api(it, None));
        let mut messages =
            Vec::from_iter(memories.filter_map(|it| Some((it.message_marks()?, it))));
        messages.sort_by_cached_key(|it| (position(it), it.0.millis, it.1.id.clone()));
        Ok(messages)
    }

    /// The messages at the last position from `from` to `to` that has any.
    pub fn latest(&self, from: u32, to: u32) -> Result<Vec<Message>, ReadError> {
        let mut messages = self.up_to(to, 1)?;
        let last = messages.last().map_or(0, position).max(from);
        messages.retain(|it| position(it) == last);
        Ok(messages)
    }

    /// The messages at the first such position. The index is only read backwards, so this bisects.
    pub fn earliest(&self, mut from: u32, to: u32) -> Result<Vec<Message>, ReadError> {
        let at_start = self.latest(from, from)?;
        if !at_start.is_empty() {
            return Ok(at_start);
        }
        let mut best = self.latest(from, to)?;
        while let Some(known) = best.first().map(position).filter(|it| from < *it) {
            let middle = from.midpoint(known);
            let earlier = self.latest(from, middle)?;
            match earlier.is_empty() {
                true => from = middle + 1,
                false => best = earlier,
            }
        }
        Ok(best)
    }

    fn between(&self, from: u32, to: u32) -> Result<Vec<Message>, ReadError> {
        let mut count = self.stored(from, to)?;
        while count > 0 {
            // The further message shows that no write has added to the window since it was counted.
            let mut messages = self.up_to(to, count + 1)?;
            if messages.len() <= count || messages.iter().any(|it| position(it) < from) {
                messages.retain(|it| position(it) >= from);
                return Ok(messages);
            }
            count *= 2;
        }
        Ok(Vec::new())
    }
}

pub(super) fn slice(
    partition: &Partition,
    span: &Span,
    session: &str,
    (from, to): (u32, u32),
) -> Result<Slice, Refusal> {
    let (turns, scope) = (Turns { partition, session }, span.scope()?);
    let begun = span.after.as_ref().and_then(|it| TurnKey::parse(&it.name));
    let mut next = Some(begun.map_or(0, |it| it.position).max(from));
    let (mut found, mut bytes) = (Vec::new(), 0);
    while let Some(from) = next.filter(|it| *it <= to) {
        if found.len() >= span.limit as usize || bytes >= span.bytes_max as usize {
            break;
        }
        let last = from.saturating_add(WINDOW_POSITIONS - 1).min(to);
        let window = turns.between(from, last)?;
        next = last.checked_add(1).filter(|it| *it <= to);
        // Forgetting and expiry leave gaps of any length.
        if let Some(from) = next.filter(|_| window.is_empty()) {
            next = turns.earliest(from, to)?.first().map(position);
        }
        for message in window {
            let key = key_of(&message);
            if span.is_behind(&key) && scope.as_ref().is_none_or(|it| it.contains(&key.id)) {
                bytes += prost::Message::encoded_len(&message.1);
                found.push(chat_message(message).map(|it| (key, Some(it))));
            }
        }
    }
    Ok(Slice::of(span, found, next.is_some_and(|it| it <= to))?)
}
