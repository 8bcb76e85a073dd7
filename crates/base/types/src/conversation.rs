//! How a message is stored: as a memory whose property `engram` says where in a conversation it is (ADR 0049).

use serde::{Deserialize, Serialize};

use crate::model::{Value, Values};
use crate::scope::Scope;
use crate::text::Term;

/// The label of messages.
pub const MESSAGE_LABEL: &str = "engram:message";
/// The field with the [`TurnKey`]. In a scope it is stored with the scope's tag, like an id.
pub const TURN: &str = "turn";
pub const TURN_PATH: &str = "engram.turn";
const SESSION: &str = "session";
const POSITION: &str = "position";
const SPEAKER: &str = "speaker";
const ROLE: &str = "role";
const TIME: &str = "time";
pub const USER: &str = "user";
/// Digits of a position in a [`TurnKey`].
const POSITION_DIGITS: usize = 10;

/// Terms that no text has. In the statistics of a search, a partition gives them a frequency of 1 if it has
/// messages, or memories with a validity. So a search learns that without a further round.
pub const HAS_MESSAGES: Term = Term(1);
pub const HAS_VALIDITY: Term = Term(2);

/// A place in a session. Its text sorts by position, so the attribute index finds neighbours and the last turn.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TurnKey {
    /// A digest of the session's name, after the tag of its scope.
    pub session: String,
    pub position: u32,
}

impl TurnKey {
    #[must_use]
    pub fn new(scope: Option<&Scope>, session: &str, position: u32) -> Self {
        let digest = &blake3::hash(session.as_bytes()).to_hex()[..20];
        let session = scope.map_or(digest.to_owned(), |it| it.stored_id(digest));
        Self { session, position }
    }

    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (session, position) = text.rsplit_once(':')?;
        Some(Self {
            session: session.to_owned(),
            position: position.parse().ok()?,
        })
    }

    /// The text of the key at another position of the session.
    #[must_use]
    pub fn at(&self, position: u32) -> String {
        format!("{}:{position:0POSITION_DIGITS$}", self.session)
    }
}

/// The property `engram` of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageMarks {
    pub turn: TurnKey,
    pub session: String,
    /// Either of these may be empty.
    pub speaker: String,
    pub role: String,
    pub millis: i64,
}

impl MessageMarks {
    /// `None` if the property is not that of a message.
    #[must_use]
    pub fn of(property: Option<&Value>) -> Option<Self> {
        let fields = property?.as_object()?;
        let text = |field| fields.get(field).and_then(Value::as_text).unwrap_or("");
        Some(Self {
            turn: TurnKey::parse(text(TURN))?,
            session: text(SESSION).to_owned(),
            speaker: text(SPEAKER).to_owned(),
            role: text(ROLE).to_owned(),
            millis: crate::time::of_value(fields.get(TIME)?).ok()?,
        })
    }

    #[must_use]
    pub fn to_value(&self) -> Value {
        let text = |text: &str| Value::Text(text.to_owned());
        let names = [(SPEAKER, &self.speaker), (ROLE, &self.role)].into_iter();
        let names = names.filter(|(_, name)| !name.is_empty());
        let fields = [
            (TURN, text(&self.turn.at(self.turn.position))),
            (SESSION, text(&self.session)),
            (POSITION, Value::Integer(self.turn.position.into())),
            (TIME, Value::Integer(self.millis.into())),
        ];
        let fields = (fields.into_iter()).chain(names.map(|(field, name)| (field, text(name))));
        Value::Object(Values::from_iter(
            fields.map(|(key, it)| (key.to_owned(), it)),
        ))
    }

    /// The speaker, unless that is only the role again.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        let speaker = self.speaker.as_str();
        (!speaker.is_empty() && !speaker.eq_ignore_ascii_case(&self.role)).then_some(speaker)
    }

    /// A person said it, not an assistant, a tool or the system.
    #[must_use]
    pub fn is_human(&self) -> bool {
        matches!(self.role.as_str(), "" | USER)
    }

    /// What is stored and searched. The name begins it, because questions name people who speak of themselves as "I".
    #[must_use]
    pub fn content(&self, text: &str) -> String {
        (self.name()).map_or(text.to_owned(), |name| format!("{name}: {text}"))
    }

    /// The inverse of [`Self::content`].
    #[must_use]
    pub fn text<'a>(&self, content: &'a str) -> &'a str {
        let rest = self.name().and_then(|name| content.strip_prefix(name));
        rest.and_then(|it| it.strip_prefix(": ")).unwrap_or(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_text_come_back_as_they_were_stored() {
        let marks = MessageMarks {
            turn: TurnKey::new(Scope::new("a:b").ok().as_ref(), "s1", 9),
            session: "s1".into(),
            speaker: "Ann".into(),
            role: String::new(),
            millis: -5,
        };
        assert_eq!(
            MessageMarks::of(Some(&marks.to_value())),
            Some(marks.clone())
        );
        assert_eq!(marks.text(&marks.content("Ann: hi")), "Ann: hi");
        assert!(marks.turn.at(9) < marks.turn.at(10));
        assert!(crate::time::MESSAGE_TIME.ends_with(TIME) && TURN_PATH.ends_with(TURN));
    }
}
