//! From the messages of a request and their places to the writes. No I/O.

use std::collections::BTreeSet;

use engram_core::command::{Expected, Op, OutEdge, PutEdge, Remember, Update};
use engram_core::conversation::MessageMarks;
use engram_core::scope::split_id;
use engram_core::text::document::PROPERTY;
use engram_core::text::next_link;
use engram_core::types::{MemoryId, Unit, Value, Values};
use engram_core::value::split_properties;
use engram_proto::v1::{self, MessageOutcome};

use super::align::Place;
use super::batch::{Batch, Message, Session, refusal};
use super::locate::{Located, Stored};
use super::view::Cursor;
use crate::api::base::failure::InputError;
use crate::api::base::input;
use crate::api::memories::turns::turn::{
    ALIAS, FORGOTTEN, Gist, ID_DERIVED, Kind, RUN, Run, SOURCE, TIME_ASSUMED, fields_of,
    is_derived_id,
};

/// A shorter id may be a counter, which other conversations have too.
const UNIQUE_ID_BYTES: usize = 20;

/// The message that is stored under an id.
type Known<'a> = Option<(&'a v1::Memory, MessageMarks)>;

/// What the attempts of a call have decided, and what the present one has to write.
#[derive(Default)]
pub(super) struct Plan {
    pub response: v1::AddMessagesResponse,
    /// The messages that an attempt has written, by their indexes in the request.
    pub written: BTreeSet<usize>,
    pub links: Vec<Op>,
    /// Each with the index of its message.
    pub writes: Vec<(usize, Op)>,
    /// The last turn of each [`Run`] with several.
    pub closing_writes: Vec<(usize, Op)>,
}

impl Plan {
    pub fn new(messages: usize) -> Self {
        let skipped = v1::AddedMessage {
            id: String::new(),
            outcome: MessageOutcome::Skipped.into(),
        };
        let mut plan = Self::default();
        plan.response.messages = vec![skipped; messages];
        plan
    }

    pub fn add(
        &mut self,
        (batch, session): (&Batch, &Session),
        (located, named): (&Located, &Stored),
        now: i64,
    ) -> Result<(), InputError> {
        let mut known = Vec::new();
        for (at, (message, id)) in session.messages.iter().zip(&located.ids).enumerate() {
            let memory = located.stored.get(id).or_else(|| named.get(id));
            let memory = memory.filter(|_| !matches!(located.places[at], Place::Forgotten(_)));
            known.push(message.known(memory)?);
        }
        check_replacements((batch, session), &known)?;
        let positions = positions(&located.places, located.cursor.as_ref(), located.view.end());
        let is_new = |at: &usize| matches!(located.places[*at], Place::New(_));
        let new = Vec::from_iter((0..positions.len()).filter(is_new));
        let run = new.first().zip(new.last()).map(|(first, last)| Run {
            first: positions[*first],
            last: positions[*last],
            request: batch.request.clone(),
        });
        let run = run.filter(|_| !session.is_alone());
        self.add_links(located, named, &positions)?;
        let mut delay = 0;
        for (at, (message, known)) in session.messages.iter().zip(known).enumerate() {
            if self.written.contains(&message.place) {
                continue;
            }
            // Turns that share a position are ordered by their times.
            let is_shared = at > 0 && positions[at - 1] == positions[at];
            delay = if is_shared { delay + 1 } else { 0 };
            let mut marks = message.marks.clone();
            marks.turn.position = positions[at];
            if !message.has_time {
                marks.millis = known.as_ref().map_or(now + delay, |it| it.1.millis);
            } else if let Some((memory, stored)) = &known
                && message.id.as_ref() != Some(&memory.id)
                && !fields_of(memory).contains_key(TIME_ASSUMED)
            {
                // Only an id is proof enough to correct a time.
                marks.millis = stored.millis;
            }
            let id = input::memory_id("the id", &located.ids[at])?;
            let (outcome, write) = match known {
                None if !is_new(&at) => (MessageOutcome::Skipped, None),
                None => (
                    MessageOutcome::Added,
                    Some(message.remember(id, &marks, run.as_ref())),
                ),
                Some((memory, stored)) if message.is_stored_as(&marks, memory, &stored) => {
                    (MessageOutcome::Unchanged, None)
                }
                Some((memory, _)) => (
                    MessageOutcome::Changed,
                    Some(message.update(id, &marks, memory)),
                ),
            };
            self.response.messages[message.place] = v1::AddedMessage {
                id: match outcome {
                    MessageOutcome::Skipped => String::new(),
                    _ => located.ids[at].clone(),
                },
                outcome: outcome.into(),
            };
            let writes = match new.len() > 1 && new.last() == Some(&at) {
                true => &mut self.closing_writes,
                false => &mut self.writes,
            };
            writes.extend(write.map(|it| (message.place, it)));
        }
        let last = positions.len() - 1;
        let id = batch.plain_id(&located.ids[last]);
        // A node of 0.3 understands a derived id, and may get the next request.
        let continuation = match located.places[last] {
            Place::New(_) | Place::Stored(..) if is_derived_id(id) => id.to_owned(),
            _ => format!("{}:{id}", positions[last]),
        };
        (self.response.continuation).insert(session.name.clone(), continuation);
        Ok(())
    }

    /// Links each new turn with the one before and the one after.
    fn add_links(
        &mut self,
        located: &Located,
        named: &Stored,
        positions: &[u32],
    ) -> Result<(), InputError> {
        let cursor = located.cursor.as_ref();
        let cursor = cursor.filter(|it| named.contains_key(&it.id));
        let mut previous = cursor.map(|it| (it.id.as_str(), it.position));
        let end = located.view.before(u32::MAX);
        let end = end.and_then(|it| Some((it.id.as_deref()?, it.position)));
        let mut is_previous_new = false;
        for ((id, place), position) in located.ids.iter().zip(&located.places).zip(positions) {
            let is_new = match place {
                Place::New(_) => true,
                Place::Stored(..) => false,
                Place::Forgotten(_) => continue,
            };
            let is_between = |end: &(&str, u32)| {
                end.1 < *position && previous.is_none_or(|previous| previous.1 < end.1)
            };
            let from = end.filter(is_between).or(previous);
            if let Some((from, _)) = from.filter(|_| is_new || is_previous_new) {
                let [from, to] = [from, id.as_str()].map(|it| input::memory_id("the id", it));
                self.links.push(link(from?, to?));
            }
            (previous, is_previous_new) = (Some((id.as_str(), *position)), is_new);
        }
        Ok(())
    }
}

/// Transcripts often number their turns alike. So a known id replaces a text only if the request looks like a correction.
fn check_replacements(
    (batch, session): (&Batch, &Session),
    known: &[Known<'_>],
) -> Result<(), InputError> {
    let (mut replaced, mut kept, mut has_opening) = (Vec::new(), 0, false);
    for (message, known) in session.messages.iter().zip(known) {
        let (Some(id), Some((memory, marks))) = (&message.id, known) else {
            continue;
        };
        has_opening |= marks.turn.position <= 1;
        let is_prompt = message.gist.kind == Kind::System;
        // Alignment has found a turn without an id by its text.
        if message.late_id(memory).is_some()
            || marks.text(&memory.content).trim() == message.marks.text(&message.content).trim()
        {
            kept += usize::from(!is_prompt);
            continue;
        }
        let fields = fields_of(memory);
        let is_short = batch.plain_id(id).len() < UNIQUE_ID_BYTES;
        let finding = match (fields.get(SOURCE).and_then(Value::as_text), &message.source) {
            (Some(stored), Some(sent)) if stored != sent.as_str() => Some("came from another file"),
            (None, Some(_)) if is_short => Some("has another text and an unknown origin"),
            _ => None,
        };
        if let Some(finding) = finding {
            let hint = "name the session if this file corrects that one";
            return Err(clash(batch, message, finding, hint));
        }
        if is_short {
            if (&marks.role, marks.name()) != (&message.marks.role, message.marks.name()) {
                let hint = "forget that message to replace it";
                return Err(clash(batch, message, "has another speaker and text", hint));
            }
            replaced.extend((!is_prompt).then_some(message));
        }
    }
    match replaced[..] {
        [first, _, ..] if has_opening && replaced.len() >= kept => {
            let hint = "send each correction alone";
            Err(clash(
                batch,
                first,
                "has another text, as do most others",
                hint,
            ))
        }
        _ => Ok(()),
    }
}

fn clash(batch: &Batch, message: &Message, finding: &str, hint: &str) -> InputError {
    let id = batch.plain_id(message.id.as_deref().unwrap_or_default());
    let session = &message.marks.session;
    let why = format!(
        "the stored message {id:?} of the session {session:?} {finding}, so this seems to be another \
         conversation; give each conversation a scope, or a session and ids of its own, or {hint}"
    );
    refusal(message.place, why)
}

/// The positions of a session's messages, of which the placed ones keep theirs. A new one goes after `last`, unless a
/// placed one follows it: then it fills the gap before that, or shares the position of the turn before.
pub(in crate::api) fn positions(
    places: &[Place],
    cursor: Option<&Cursor>,
    mut last: Option<u32>,
) -> Vec<u32> {
    let mut following = vec![None; places.len() + 1];
    for (at, place) in places.iter().enumerate().rev() {
        following[at] = place.position().map(|it| (at, it)).or(following[at + 1]);
    }
    let (mut positions, mut previous) = (Vec::new(), cursor.map(|it| it.position));
    for (at, following) in following[..places.len()].iter().enumerate() {
        let position = match *following {
            Some((placed_at, position)) if placed_at == at => position,
            Some((placed_at, position)) => {
                let before = position.saturating_sub(1);
                let earliest = previous.map_or(0, |it| it.saturating_add(1).min(before).max(it));
                (position.saturating_sub((placed_at - at) as u32)).max(earliest.min(position))
            }
            None => last.map_or(0, |it| it.saturating_add(1)),
        };
        (last, previous) = (last.max(Some(position)), Some(position));
        positions.push(position);
    }
    positions
}

fn link(from: MemoryId, to: MemoryId) -> Op {
    let (relation, weight) = next_link();
    let edge = OutEdge {
        to,
        relation,
        weight,
        confidence: Unit::ONE,
    };
    Op::PutEdge(PutEdge {
        from,
        edge,
        properties: Values::new(),
        replace: true,
    })
}

impl Message {
    /// Only a message of the same session is ever replaced.
    fn known<'a>(&self, memory: Option<&'a v1::Memory>) -> Result<Known<'a>, InputError> {
        let Some(memory) = memory else {
            return Ok(None);
        };
        let holder = match memory.message_marks() {
            Some(marks) if marks.session == self.marks.session => return Ok(Some((memory, marks))),
            Some(marks) => format!("a message of the session {:?}", marks.session),
            None => "a memory that is no message".to_owned(),
        };
        let why = format!("{holder} has its id; use other ids, or a scope for each conversation");
        Err(refusal(self.place, why))
    }

    /// The message's id, if its turn was stored without one and has no alias yet.
    fn late_id(&self, memory: &v1::Memory) -> Option<&str> {
        let id = self.id.as_ref().filter(|it| **it != memory.id)?;
        fields_of(memory)
            .contains_key(ID_DERIVED)
            .then(|| split_id(id).1)
    }

    fn is_stored_as(
        &self,
        marks: &MessageMarks,
        memory: &v1::Memory,
        stored: &MessageMarks,
    ) -> bool {
        let has = |(key, value): (&String, _)| memory.exact_property(key).as_ref() == Some(value);
        if memory.content != self.content {
            // The application has dropped the calls of tools from this turn.
            let stored = Gist::of(stored, stored.text(&memory.content));
            return stored.core != stored.digest && stored.core == self.gist.digest;
        }
        marks == stored
            && self.late_id(memory).is_none()
            && self.labels.iter().all(|it| memory.labels.contains(it))
            && self.properties.iter().all(has)
    }

    /// The property `engram`, with the other fields that it has.
    fn marks_beside(&self, marks: &MessageMarks, mut others: Values) -> Value {
        let source = self.source.clone().map(Value::Text);
        others.extend(source.map(|it| (SOURCE.to_owned(), it)));
        if let Value::Object(fields) = marks.to_value() {
            others.extend(fields);
        }
        Value::Object(others)
    }

    fn remember(&self, id: MemoryId, marks: &MessageMarks, run: Option<&Run>) -> Op {
        let (properties, mut values) = split_properties(self.properties.clone());
        let mut others = Values::from_iter(run.map(|it| (RUN.to_owned(), it.to_value())));
        if !self.has_time {
            others.insert(TIME_ASSUMED.to_owned(), Value::Boolean(true));
        }
        if self.id.is_none() {
            others.insert(ID_DERIVED.to_owned(), Value::Boolean(true));
        }
        values.insert(PROPERTY.to_owned(), self.marks_beside(marks, others));
        Op::Remember(Remember {
            id,
            content: self.content.clone(),
            embedding: None,
            embedding_model: String::new(),
            labels: self.labels.clone(),
            properties,
            confidence: Unit::ONE,
            edges: Vec::new(),
            expected: Expected::Absent,
            values,
            expires_at_millis: None,
        })
    }

    /// Keeps what others have added to the memory, such as the end of its validity.
    fn update(&self, id: MemoryId, marks: &MessageMarks, stored: &v1::Memory) -> Op {
        let mut others = fields_of(stored);
        others.retain(|key, _| {
            [RUN, SOURCE, FORGOTTEN, ID_DERIVED, ALIAS].contains(&key.as_str())
                || key == TIME_ASSUMED && !self.has_time
        });
        if let Some(alias) = self.late_id(stored) {
            others.remove(ID_DERIVED);
            others.insert(ALIAS.to_owned(), Value::Text(alias.to_owned()));
        }
        let mut update = Update::new(id);
        update.expected = input::expected(Some(stored.version));
        update.content = Some(self.content.clone());
        update.add_labels.clone_from(&self.labels);
        update.set_properties.clone_from(&self.properties);
        (update.set_properties).insert(PROPERTY.to_owned(), self.marks_beside(marks, others));
        Op::Update(update)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_messages_fill_gaps_or_go_to_the_end() {
        let of = |kept: &[Option<u32>], last| {
            positions(
                &Vec::from_iter(kept.iter().copied().map(Place::New)),
                None,
                last,
            )
        };
        assert_eq!(of(&[None, None], None), [0, 1]);
        assert_eq!(of(&[Some(3), None, None], Some(9)), [3, 10, 11]);
        assert_eq!(of(&[None, Some(5), None, Some(7)], None), [4, 5, 6, 7]);
        assert_eq!(
            of(&[Some(0), None, None, Some(1), None], Some(1)),
            [0, 0, 0, 1, 2]
        );
    }
}
