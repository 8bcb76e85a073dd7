//! From the messages of a request and what is stored to the writes. No I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;

use engram_core::command::{Expected, Op, OutEdge, PutEdge, Remember, Update};
use engram_core::conversation::{MESSAGE_LABEL, MessageMarks, TurnKey};
use engram_core::derivation::{is_name_id, is_semantic_id};
use engram_core::limits::INDEXED_TEXT_BYTES_MAX;
use engram_core::scope::Scope;
use engram_core::text::document::{PROPERTY, is_blank};
use engram_core::text::{NAME_LABEL, next_link};
use engram_core::time::normalise_validity;
use engram_core::types::{MemoryId, Unit, Values, check_parts_with_values, set_property};
use engram_proto::convert::values_from_api;
use engram_proto::v1::{self, MessageOutcome};

use crate::api::failure::InputError;
use crate::api::input::{self, Requester};

/// The id and the position of a message that another one follows.
pub(super) type End = (String, u32);
type Stored = HashMap<String, v1::Memory>;

/// A checked message.
struct Message {
    /// Its index in the request.
    place: usize,
    id: MemoryId,
    /// Without the position, and without the time unless `has_time`.
    marks: MessageMarks,
    has_time: bool,
    content: String,
    labels: BTreeSet<String>,
    properties: Values,
}

pub(super) struct Batch {
    sessions: BTreeMap<String, Vec<Message>>,
    /// With the continuations, and every message as skipped.
    response: v1::AddMessagesResponse,
}

fn digest(parts: &[&str]) -> String {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher
            .update(&(part.len() as u64).to_le_bytes())
            .update(part.as_bytes());
    }
    hasher.finalize().to_hex()[..24].to_owned()
}

fn refusal(place: usize, why: impl std::fmt::Display) -> InputError {
    InputError::Invalid(format!("message {} of the request: {why}", place + 1))
}

impl Batch {
    pub fn read(
        mut request: v1::AddMessagesRequest,
        requester: Requester,
        scope: Option<&Scope>,
    ) -> Result<Self, InputError> {
        let mut response = v1::AddMessagesResponse::default();
        let (mut sessions, mut seen) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        let seed = match request.append {
            true => format!(
                "{:x}-{}",
                u128::from_be_bytes(requester.client.0),
                requester.counter
            ),
            false => String::new(),
        };
        for (place, given) in request.messages.into_iter().enumerate() {
            response.messages.push(v1::AddedMessage {
                id: String::new(),
                outcome: MessageOutcome::Skipped.into(),
            });
            let given = v1::ChatMessage::from_json(given.to_json());
            let mut given = given.map_err(|why| refusal(place, why))?;
            if given.session.is_empty() {
                given.session.clone_from(&request.session);
            }
            if is_blank(&given.text) {
                continue;
            }
            // Each digest covers the one before, so a text that is said twice has two ids.
            let chain = response.continuation.entry(given.session.clone());
            let chain =
                chain.or_insert_with_key(|it| request.continuation.remove(it).unwrap_or_default());
            *chain = digest(&[
                chain,
                &seed,
                &given.session,
                &given.role,
                &given.speaker,
                &given.text,
            ]);
            if given.id.is_empty() {
                given.id.clone_from(chain);
            }
            if !seen.insert(given.id.clone()) {
                return Err(refusal(
                    place,
                    format!("an earlier message has its id, {:?}", given.id),
                ));
            }
            let message = Message::checked(place, given, scope);
            let message = message.map_err(|why| refusal(place, why))?;
            sessions
                .entry(message.marks.session.clone())
                .or_default()
                .push(message);
        }
        Ok(Self { sessions, response })
    }

    pub fn ids(&self) -> Vec<String> {
        self.sessions
            .values()
            .flatten()
            .map(|it| it.id.to_string())
            .collect()
    }

    /// The sessions whose last message is new, each with the positions that the new ones would take after the last stored
    /// one of the request.
    pub fn growing_sessions(&self, stored: &Stored) -> Vec<(String, Option<RangeInclusive<u32>>)> {
        let growth = |(session, messages): (&String, &Vec<Message>)| {
            let mut backwards = (0_u32..).zip(messages.iter().rev());
            let known = backwards.find_map(|(new, it)| {
                Some((
                    new,
                    stored.get(it.id.as_str())?.message_marks()?.turn.position,
                ))
            });
            let wanted = known.map(|(new, last)| last.saturating_add(1)..=last.saturating_add(new));
            known
                .is_none_or(|(new, _)| new > 0)
                .then(|| (session.clone(), wanted))
        };
        self.sessions.iter().filter_map(growth).collect()
    }

    /// The response, the links, and the writes of the messages.
    pub fn plan(
        mut self,
        stored: &Stored,
        mut ends: BTreeMap<String, End>,
        now: i64,
    ) -> Result<(v1::AddMessagesResponse, Vec<Op>, Vec<Op>), InputError> {
        let (mut links, mut writes) = (Vec::new(), Vec::new());
        for (session, messages) in self.sessions {
            let known = messages.iter().map(|it| it.known(stored));
            let known: Vec<_> = known.collect::<Result<_, _>>()?;
            let position =
                |it: &Option<(&v1::Memory, MessageMarks)>| Some(it.as_ref()?.1.turn.position);
            let end = ends.remove(&session);
            let kept = Vec::from_iter(known.iter().map(position));
            let positions = positions(&kept, end.as_ref().map(|it| it.1));
            let first_appended = kept
                .iter()
                .rposition(Option::is_some)
                .map_or(0, |at| at + 1);
            let (mut previous, mut is_previous_new) = (None, false);
            for (at, (mut message, known)) in messages.into_iter().zip(known).enumerate() {
                if let Some((id, _)) = end.as_ref().filter(|_| at == first_appended) {
                    previous = Some(input::memory_id("id", id)?);
                }
                let from = previous.replace(message.id.clone());
                let is_linked =
                    !std::mem::replace(&mut is_previous_new, known.is_none()) && known.is_some();
                links.extend(
                    from.filter(|_| !is_linked)
                        .map(|from| link(from, &message.id)),
                );
                message.marks.turn.position = positions[at];
                if !message.has_time {
                    message.marks.millis = known.as_ref().map_or(now, |it| it.1.millis);
                }
                let added = &mut self.response.messages[message.place];
                added.id = message.id.to_string();
                let (outcome, write) = match known {
                    None => (MessageOutcome::Added, Some(message.remember())),
                    Some((memory, marks)) if message.is_stored_as(memory, &marks) => {
                        (MessageOutcome::Unchanged, None)
                    }
                    Some((memory, _)) => (MessageOutcome::Changed, Some(message.update(memory))),
                };
                added.set_outcome(outcome);
                writes.extend(write);
            }
        }
        Ok((self.response, links, writes))
    }
}

/// The positions of a session's messages, of which the stored ones keep theirs. A new one goes to the end of the session,
/// unless a stored one follows it: then it fills the gap that a removal or a failed call has left.
fn positions(kept: &[Option<u32>], mut last: Option<u32>) -> Vec<u32> {
    let mut following = vec![None; kept.len() + 1];
    for (at, position) in kept.iter().enumerate().rev() {
        following[at] = position.map(|it| (at, it)).or(following[at + 1]);
    }
    let mut positions: Vec<u32> = Vec::new();
    for (at, following) in following[..kept.len()].iter().enumerate() {
        let position = match *following {
            Some((stored_at, position)) if stored_at == at => position,
            Some((stored_at, position)) => {
                let earliest = positions.last().map_or(0, |it| it.saturating_add(1));
                (position.saturating_sub((stored_at - at) as u32)).max(earliest.min(position))
            }
            None => last.map_or(0, |it| it.saturating_add(1)),
        };
        last = last.max(Some(position));
        positions.push(position);
    }
    positions
}

fn link(from: MemoryId, to: &MemoryId) -> Op {
    let (relation, weight) = next_link();
    let edge = OutEdge {
        to: to.clone(),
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
    fn checked(
        place: usize,
        given: v1::ChatMessage,
        scope: Option<&Scope>,
    ) -> Result<Self, InputError> {
        for (what, name) in [
            ("the session", &given.session),
            ("the speaker", &given.speaker),
            ("the role", &given.role),
        ] {
            input::at_most(what, "bytes", name.len(), INDEXED_TEXT_BYTES_MAX)?;
        }
        let mut properties = values_from_api(given.properties)?;
        normalise_validity(&mut BTreeMap::new(), &mut properties).map_err(InputError::Invalid)?;
        input::check_values(&properties)?;
        let labels =
            BTreeSet::from_iter(given.labels.into_iter().chain([MESSAGE_LABEL.to_owned()]));
        if properties.contains_key(PROPERTY) {
            return Err(InputError::Reserved(format!("the property {PROPERTY:?}")));
        }
        if labels.contains(NAME_LABEL) {
            return Err(InputError::Reserved(format!("the label {NAME_LABEL:?}")));
        }
        if is_name_id(&given.id) || is_semantic_id(&given.id) {
            return Err(InputError::Reserved(format!("the id {:?}", given.id)));
        }
        let id = scope.map_or(given.id.clone(), |it| it.stored_id(&given.id));
        let id = input::memory_id("the id", &id)?;
        let marks = MessageMarks {
            turn: TurnKey::new(scope, &given.session, 0),
            session: given.session,
            speaker: given.speaker,
            role: given.role,
            millis: given.time_millis.unwrap_or_default(),
        };
        let (content, mut all) = (marks.content(&given.text), properties.clone());
        all.insert(PROPERTY.to_owned(), marks.to_value());
        check_parts_with_values(&content, &labels, &BTreeMap::new(), &all)?;
        Ok(Self {
            place,
            id,
            marks,
            has_time: given.time_millis.is_some(),
            content,
            labels,
            properties,
        })
    }

    /// The message that is stored under its id. Transcripts often number their turns alike, so nothing else is replaced.
    fn known<'a>(
        &self,
        stored: &'a Stored,
    ) -> Result<Option<(&'a v1::Memory, MessageMarks)>, InputError> {
        let Some(memory) = stored.get(self.id.as_str()) else {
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

    fn is_stored_as(&self, memory: &v1::Memory, marks: &MessageMarks) -> bool {
        let has = |(key, value): (&String, _)| memory.exact_property(key).as_ref() == Some(value);
        memory.content == self.content
            && *marks == self.marks
            && self.labels.iter().all(|it| memory.labels.contains(it))
            && self.properties.iter().all(has)
    }

    fn remember(self) -> Op {
        let (mut properties, mut values) = (BTreeMap::new(), Values::new());
        for (key, value) in self.properties {
            set_property(&mut properties, &mut values, key, value);
        }
        values.insert(PROPERTY.to_owned(), self.marks.to_value());
        Op::Remember(Remember {
            id: self.id,
            content: self.content,
            embedding: None,
            embedding_model: String::new(),
            labels: self.labels,
            properties,
            confidence: Unit::ONE,
            edges: Vec::new(),
            expected: Expected::Anything,
            values,
            expires_at_millis: None,
        })
    }

    /// Keeps what others have added to the memory, such as the end of its validity.
    fn update(mut self, stored: &v1::Memory) -> Op {
        self.properties
            .insert(PROPERTY.to_owned(), self.marks.to_value());
        let mut update = Update::new(self.id);
        update.expected = input::expected(Some(stored.version));
        update.content = Some(self.content);
        update.add_labels = self.labels;
        update.set_properties = self.properties;
        Op::Update(update)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_messages_fill_gaps_or_go_to_the_end() {
        assert_eq!(positions(&[None, None], None), [0, 1]);
        assert_eq!(positions(&[Some(3), None, None], Some(9)), [3, 10, 11]);
        assert_eq!(
            positions(&[None, Some(5), None, Some(7)], None),
            [4, 5, 6, 7]
        );
        assert_eq!(
            positions(&[Some(0), None, None, Some(1), None], Some(1)),
            [0, 1, 1, 1, 2]
        );
    }
}
