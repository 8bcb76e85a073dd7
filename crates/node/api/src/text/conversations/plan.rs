//! From the messages of a request and their places to the writes. No I/O.

use std::collections::BTreeMap;

use engram_core::command::{Expected, Op, OutEdge, PutEdge, Remember, Update};
use engram_core::conversation::MessageMarks;
use engram_core::scope::split_id;
use engram_core::text::document::PROPERTY;
use engram_core::text::next_link;
use engram_core::types::{MemoryId, Unit, Value, Values};
use engram_core::value::split_properties;
use engram_proto::v1::{self, MessageOutcome};

use super::batch::{Batch, Message, refusal};
use super::doubts::check_replacements;
use super::locate::Stored;
use super::place::Place;
use crate::base::failure::InputError;
use crate::base::input;
use crate::memories::content::long_turns::parts_in;
use crate::memories::turns::turn::{
    ALIAS, Gist, ID_DERIVED, RUN, Run, SOURCE, TIME_ASSUMED, fields_of,
};

/// What becomes of one message.
pub struct Step {
    /// Its index in the request, and that of its session in the batch.
    pub index: usize,
    pub session: usize,
    pub place: Place,
    pub outcome: MessageOutcome,
    pub write: Option<Op>,
    pub links: Vec<Op>,
    /// About the texts that the embedder gets for it.
    pub parts: usize,
}

pub(super) fn steps(
    (batch, number): (&Batch, usize),
    places: Vec<Place>,
    stored: &Stored,
) -> Result<Vec<Step>, InputError> {
    let session = &batch.sessions[number];
    let known = session.messages.iter().zip(&places);
    let known = known.map(|(message, place)| message.known(stored.get(&place.id)));
    let known: Vec<_> = known.collect::<Result<_, _>>()?;
    check_replacements((batch, session), &known)?;
    let (mut steps, id) = (Vec::new(), |id: &str| input::memory_id("the id", id));
    for ((message, mut place), known) in session.messages.iter().zip(places).zip(known) {
        let (mut marks, mut links) = (message.marks.clone(), Vec::new());
        marks.turn.position = place.position;
        let (outcome, write) = if let Some(new) = &place.new {
            marks.millis = new.millis;
            let previous = new.previous.as_ref().map(|it| (it, &place.id));
            let next = new.next.as_ref().map(|it| (&place.id, it));
            for (from, to) in previous.into_iter().chain(next) {
                links.push(link(id(from)?, id(to)?));
            }
            let write = message.remember(id(&place.id)?, &marks);
            (MessageOutcome::Added, Some(write))
        } else if let Some((memory, stored)) = known.and_then(|it| Some((it, it.message_marks()?)))
        {
            // Only an id is proof enough to correct a stated time.
            let is_named = message.id.as_ref() == Some(&memory.id);
            if !(message.has_time && (is_named || fields_of(memory).contains_key(TIME_ASSUMED))) {
                marks.millis = stored.millis;
            }
            marks.turn.position = stored.turn.position;
            match message.is_stored_as(&marks, memory, &stored) {
                true => (MessageOutcome::Unchanged, None),
                false => {
                    let write = message.update(id(&place.id)?, &marks, memory);
                    (MessageOutcome::Changed, Some(write))
                }
            }
        } else {
            place.id.clear();
            (MessageOutcome::Skipped, None)
        };
        steps.push(Step {
            index: message.place,
            session: number,
            place,
            outcome,
            parts: write
                .as_ref()
                .map_or(0, |_| parts_in(message.content.len())),
            write,
            links,
        });
    }
    Ok(steps)
}

/// Gives the new turns of steps that are written together their [`Run`]s. Returns the indexes of the messages that end a
/// run of several.
pub(super) fn mark_runs(batch: &Batch, steps: &mut [Step]) -> Vec<usize> {
    let mut sessions = BTreeMap::<usize, Vec<&mut Step>>::new();
    for step in steps.iter_mut().filter(|it| it.place.new.is_some()) {
        sessions.entry(step.session).or_default().push(step);
    }
    sessions.retain(|number, _| !batch.sessions[*number].is_restored());
    let mut closing = Vec::new();
    for mut new in sessions.into_values() {
        new.sort_by_key(|it| it.place.position);
        let last = &new[new.len() - 1];
        closing.extend((new.len() > 1).then_some(last.index));
        let run = Run {
            first: new[0].place.position,
            last: last.place.position,
            request: batch.request.clone(),
        };
        for step in new {
            if let Some(Op::Remember(memory)) = &mut step.write
                && let Some(Value::Object(fields)) = memory.values.get_mut(PROPERTY)
            {
                fields.insert(RUN.to_owned(), run.to_value());
            }
        }
    }
    closing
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
    fn known<'a>(
        &self,
        memory: Option<&'a v1::Memory>,
    ) -> Result<Option<&'a v1::Memory>, InputError> {
        let Some(memory) = memory else {
            return Ok(None);
        };
        let holder = match memory.message_marks() {
            Some(marks) if marks.session == self.marks.session => return Ok(Some(memory)),
            Some(marks) => format!("a message of the session {:?}", marks.session),
            None => "a memory that is no message".to_owned(),
        };
        let why = format!("{holder} has its id; use other ids, or a scope for each conversation");
        Err(refusal(self.place, why))
    }

    /// The message's id, if its turn was stored without one and has no alias yet.
    pub(crate) fn late_id(&self, memory: &v1::Memory) -> Option<&str> {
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

    fn remember(&self, id: MemoryId, marks: &MessageMarks) -> Op {
        let (properties, mut values) = split_properties(self.properties.clone());
        let mut others = Values::new();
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
        // The marks have no field for an empty speaker or role.
        others.retain(|key, _| {
            !["speaker", "role"].contains(&key.as_str()) && (key != TIME_ASSUMED || !self.has_time)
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
