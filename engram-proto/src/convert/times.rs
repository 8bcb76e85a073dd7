//! The times that a stored memory states (ADR 0049).

use engram_types::conversation::MessageMarks;
use engram_types::text::document::PROPERTY;
use engram_types::time::{DAY_MILLIS, Validity, shown};

use crate::v1;

impl v1::Memory {
    #[must_use]
    pub fn validity(&self) -> Validity {
        Validity::of(|key| self.exact_property(key))
    }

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

    /// For people: the days on which a note was stored and changed. A note states no time, has no title and is not
    /// from a file. The day on which a file was added says nothing about the age of its text.
    #[must_use]
    pub fn storage_notes(&self) -> Vec<String> {
        let marks = self.exact_property(PROPERTY);
        let marks = marks.as_ref().and_then(|it| it.as_object());
        let is_work = marks.is_some_and(|it| it.contains_key("title") || it.contains_key("origin"));
        if is_work || self.created_millis == 0 || self.stated_millis().is_some() {
            return Vec::new();
        }
        let day = |millis: i64| shown(millis - millis.rem_euclid(DAY_MILLIS));
        let (stored, changed) = (day(self.created_millis), day(self.updated_millis));
        let changed = (changed > stored).then(|| format!("changed {changed}"));
        let stored = format!("stored {stored}");
        [stored].into_iter().chain(changed).collect()
    }
}
