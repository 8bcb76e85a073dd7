//! The times that a stored memory states (ADR 0049).

use engram_types::conversation::MessageMarks;
use engram_types::text::document::PROPERTY;
use engram_types::time::{Validity, shown};

use crate::v1;

impl v1::Memory {
    #[doc(hidden)]
    #[must_use]
    pub fn validity(&self) -> Validity {
        Validity::of(|key| self.exact_property(key))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn message_marks(&self) -> Option<MessageMarks> {
        MessageMarks::of(self.exact_property(PROPERTY).as_ref())
    }

    /// When it was said if it is a message, or else the start of its validity, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn stated_millis(&self) -> Option<i64> {
        (self.message_marks().map(|it| it.millis)).or_else(|| self.validity().from)
    }

    /// For people: when a message was said and in which role, and when the memory is valid.
    #[must_use]
    pub fn time_notes(&self) -> Vec<String> {
        let (message, validity, mut notes) = (self.message_marks(), self.validity(), Vec::new());
        if let Some(marks) = &message {
            // A speaker's name begins the content.
            let role = Vec::from_iter(marks.role.split_whitespace()).join(" ");
            notes.push(shown(marks.millis));
            notes.extend((!role.is_empty()).then_some(role));
        }
        let from = validity
            .from
            .filter(|it| Some(*it) != message.map(|it| it.millis));
        notes.extend(from.map(|it| format!("valid from {}", shown(it))));
        notes.extend(validity.to.map(|it| match validity.is_superseded {
            true => format!("superseded on {}", shown(it)),
            false => format!("valid until {}", shown(it)),
        }));
        notes
    }
}
