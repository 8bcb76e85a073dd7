//! The checked messages of a request, by session. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::conversation::{MESSAGE_LABEL, MessageMarks, TurnKey};
use engram_core::derivation::{is_name_id, is_semantic_id};
use engram_core::limits::INDEXED_TEXT_BYTES_MAX;
use engram_core::scope::Scope;
use engram_core::text::NAME_LABEL;
use engram_core::text::document::{PROPERTY, is_blank};
use engram_core::time::normalise_validity;
use engram_core::types::{Values, check_parts};
use engram_proto::convert::values_from_api;
use engram_proto::v1;

use super::view::Cursor;
use crate::base::failure::InputError;
use crate::base::input::{self, Requester};
use crate::memories::turns::turn::{Gist, derived_id};

/// The key under which the command line names a message's file. It is stored in the property `engram`.
const SOURCE_KEY: &str = "engram_source";
/// Digits of the digest of a request's id.
const REQUEST_DIGITS: usize = 12;

pub struct Message {
    /// Its index in the request.
    pub place: usize,
    /// The id that the caller gave it, as it is stored.
    pub id: Option<String>,
    /// Without the position, and without the time unless `has_time`.
    pub marks: MessageMarks,
    pub has_time: bool,
    pub content: String,
    pub gist: Gist,
    pub source: Option<String>,
    pub labels: BTreeSet<String>,
    pub properties: Values,
}

pub struct Session {
    pub name: String,
    /// At least one.
    pub messages: Vec<Message>,
    pub after: Option<Cursor>,
    /// The list has no other message, in any request or session.
    pub is_alone: bool,
    /// With `append`: for each message, the id that it has unless it keeps its own.
    pub appended_ids: Vec<String>,
}

pub(super) struct Batch {
    pub sessions: Vec<Session>,
    pub append: bool,
    /// Another request goes on with the list.
    pub more: bool,
    /// Messages of the request, with those that have no text.
    pub count: usize,
    /// A digest of the request's id.
    pub request: String,
    scope: Option<Scope>,
}

pub(super) fn refusal(place: usize, why: impl std::fmt::Display) -> InputError {
    InputError::Invalid(format!("message {} of the request: {why}", place + 1))
}

fn stored_id(scope: Option<&Scope>, id: &str) -> String {
    scope.map_or(id.to_owned(), |it| it.stored_id(id))
}

impl Batch {
    pub fn read(
        mut request: v1::AddMessagesRequest,
        requester: Requester,
        scope: Option<Scope>,
    ) -> Result<Self, InputError> {
        let count = request.messages.len();
        let (mut sessions, mut seen) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        for (place, given) in request.messages.into_iter().enumerate() {
            let given = v1::ChatMessage::from_json(given.to_json());
            let mut given = given.map_err(|why| refusal(place, why))?;
            if given.session.is_empty() {
                given.session.clone_from(&request.session);
            }
            if is_blank(&given.text) {
                continue;
            }
            if !given.id.is_empty() && !seen.insert(given.id.clone()) {
                if !request.append {
                    let why = format!("an earlier message has its id, {:?}", given.id);
                    return Err(refusal(place, why));
                }
                given.id.clear();
            }
            let message = Message::checked(place, given, scope.as_ref());
            let message = message.map_err(|why| refusal(place, why))?;
            let session = sessions.entry(message.marks.session.clone());
            session.or_default().push(message);
        }
        let client = u128::from_be_bytes(requester.client.0);
        let seed = format!("{client:x}-{}", requester.counter);
        let is_alone = !request.more && sessions.values().map(Vec::len).sum::<usize>() == 1;
        let session = |(name, messages): (String, Vec<Message>)| {
            let mut chain = request.continuation.remove(&name).unwrap_or_default();
            let after = chain.split_once(':').and_then(|(position, id)| {
                let id = stored_id(scope.as_ref().filter(|_| !id.is_empty()), id);
                let position = position.parse().ok()?;
                Some(Cursor { id, position })
            });
            let mut appended_ids = Vec::new();
            for message in messages.iter().filter(|_| request.append) {
                chain = derived_id(message.id_parts(&chain, &seed));
                appended_ids.push(stored_id(scope.as_ref(), &chain));
            }
            Session {
                name,
                messages,
                is_alone: is_alone && after.is_none(),
                after: after.filter(|_| !request.append),
                appended_ids,
            }
        };
        Ok(Self {
            sessions: sessions.into_iter().map(session).collect(),
            append: request.append,
            more: request.more,
            count,
            request: derived_id([seed.as_str()])[..REQUEST_DIGITS].to_owned(),
            scope,
        })
    }

    pub fn stored_id(&self, id: &str) -> String {
        stored_id(self.scope.as_ref(), id)
    }

    pub fn plain_id<'a>(&self, id: &'a str) -> &'a str {
        let plain = self.scope.as_ref().and_then(|it| it.plain_id(id));
        plain.unwrap_or(id)
    }

    /// The ids that are known before any session is read.
    pub fn ids(&self) -> Vec<String> {
        let mut ids = Vec::new();
        for session in &self.sessions {
            ids.extend(session.messages.iter().filter_map(|it| it.id.clone()));
            ids.extend_from_slice(&session.appended_ids);
            let after = session.after.as_ref().map(|it| it.id.clone());
            ids.extend(after.filter(|it| input::memory_id("the continuation", it).is_ok()));
        }
        ids
    }

    /// Whether the request ends with a message of the session, and another request follows.
    pub fn is_cut_in(&self, session: &Session) -> bool {
        self.more
            && session
                .messages
                .last()
                .is_some_and(|it| it.place + 1 == self.count)
    }
}

impl Session {
    /// A message that is sent alone under its id is no transcript, so it may bring a forgotten turn back.
    pub fn is_restored(&self) -> bool {
        self.is_alone && self.messages[0].id.is_some()
    }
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
        let source = properties.remove(SOURCE_KEY);
        let source = source.and_then(|it| Some(derived_id([it.as_text()?])));
        normalise_validity(&mut Default::default(), &mut properties)
            .map_err(InputError::Invalid)?;
        input::check_values(&properties)?;
        let labels =
            BTreeSet::from_iter(given.labels.into_iter().chain([MESSAGE_LABEL.to_owned()]));
        if properties.contains_key(PROPERTY) {
            return Err(InputError::Reserved(format!("the property {PROPERTY:?}")));
        }
        crate::base::schemas::check_unreserved(&given.id, &labels)?;
        if labels.contains(NAME_LABEL) {
            return Err(InputError::Reserved(format!("the label {NAME_LABEL:?}")));
        }
        if is_name_id(&given.id) || is_semantic_id(&given.id) {
            return Err(InputError::Reserved(format!("the id {:?}", given.id)));
        }
        let id = (!given.id.is_empty()).then(|| stored_id(scope, &given.id));
        if let Some(id) = &id {
            input::memory_id("the id", id)?;
        }
        let marks = MessageMarks {
            turn: TurnKey::new(scope, &given.session, 0),
            session: given.session,
            speaker: given.speaker,
            role: given.role,
            millis: given.time_millis.unwrap_or_default(),
        };
        let (content, mut all) = (marks.content(&given.text), properties.clone());
        all.insert(PROPERTY.to_owned(), marks.to_value());
        check_parts(&content, &labels, &Default::default(), &all)?;
        Ok(Self {
            place,
            id,
            gist: Gist::of(&marks, &given.text),
            marks,
            has_time: given.time_millis.is_some(),
            content,
            source,
            labels,
            properties,
        })
    }

    pub fn millis(&self) -> Option<i64> {
        self.has_time.then_some(self.marks.millis)
    }

    /// Each id covers the one before, so a text that is said twice has two ids.
    fn id_parts<'a>(&'a self, previous: &'a str, seed: &'a str) -> [&'a str; 6] {
        let marks = &self.marks;
        let text = marks.text(&self.content);
        [
            previous,
            seed,
            &marks.session,
            &marks.role,
            &marks.speaker,
            text,
        ]
    }

    pub fn id_after(&self, previous: &str) -> String {
        let time = self.millis().map(|it| it.to_string()).unwrap_or_default();
        derived_id(self.id_parts(previous, &time))
    }
}
