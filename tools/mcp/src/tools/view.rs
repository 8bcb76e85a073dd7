//! Memories as Engram's own tools show them, and lists of them in pages.

use engram_client::types::Memory;
use engram_types::scope::split_id;
use engram_types::text::Excerpts;
use engram_types::time::shown;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use super::json_bytes;
use crate::error::Error;
use crate::graph::ORDER;
use crate::limits::ITEMS_MAX;

/// Bookkeeping that would only cost the model tokens.
const HIDDEN_PROPERTIES: [&str; 3] = ["engram", "engram_directory", ORDER];

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct View {
    /// The id to pass to related or forget.
    id: String,
    content: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    labels: Vec<String>,
    #[serde(skip_serializing_if = "Map::is_empty")]
    properties: Map<String, Value>,
    #[serde(flatten)]
    said: Said,
    /// When it was last stored or changed, in milliseconds since 1970. This is not when it was said.
    updated_millis: i64,
    /// The memory is too large: its content has only some parts, or its labels and properties are left out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

// Who said a message and when. Other memories have only a time.
#[derive(Debug, Default, Serialize, JsonSchema)]
struct Said {
    /// When it was said, or else the start of its validity, or else when it was first stored.
    #[serde(skip_serializing_if = "String::is_empty")]
    time: String,
    /// Who said it, if it is a message.
    #[serde(skip_serializing_if = "String::is_empty")]
    speaker: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    role: String,
    /// The conversation of a message, to pass to read_session with its scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scope: Option<String>,
    /// The place of a message in its session.
    #[serde(skip_serializing_if = "Option::is_none")]
    position: Option<u32>,
}

impl Said {
    fn of(memory: &Memory) -> Self {
        let stored = Some(memory.created_millis).filter(|it| *it > 0);
        let time = memory.stated_millis().or(stored).map(shown);
        let mut said = Self {
            time: time.unwrap_or_default(),
            ..Self::default()
        };
        if let Some(marks) = memory.message_marks() {
            said.scope = split_id(&marks.turn.session).0.map(str::to_owned);
            (said.speaker, said.role) = (marks.speaker, marks.role);
            (said.session, said.position) = (Some(marks.session), Some(marks.turn.position));
        }
        said
    }
}

impl View {
    /// At most a third of a page, so that a page always has room for a memory and a neighbour.
    /// A content that is too long keeps what matches the query.
    pub fn new(id: String, memory: &Memory, query: &str, page_bytes: usize) -> Self {
        let bytes = page_bytes / 3;
        let mut properties = memory.json_properties();
        properties.retain(|key, _| !HIDDEN_PROPERTIES.contains(&key.as_str()));
        let mut view = Self {
            id,
            content: memory.content.clone(),
            labels: memory.labels.clone(),
            properties,
            said: Said::of(memory),
            updated_millis: memory.updated_millis,
            truncated: false,
        };
        if json_bytes(&view) <= bytes {
            return view;
        }
        view.truncated = true;
        view.content.clear();
        if json_bytes(&view) > bytes / 2 {
            (view.labels, view.properties) = Default::default();
        }
        if json_bytes(&view) > bytes {
            let time = std::mem::take(&mut view.said.time);
            view.said = Said {
                time,
                ..Said::default()
            };
        }
        let room = bytes.saturating_sub(json_bytes(&view));
        let fits = |excerpt: &str| json_bytes(&excerpt) <= room + json_bytes(&"");
        view.content = Excerpts::new(&memory.content, query).fitting(room, fits);
        view
    }
}

/// The part of a ranked list that a call asks for.
#[derive(Clone, Copy)]
pub(super) struct Window {
    offset: usize,
    limit: usize,
}

impl Window {
    pub fn new(cursor: &str, limit: usize) -> Result<Self, Error> {
        if !(1..=ITEMS_MAX).contains(&limit) {
            return Err(Error::Invalid(format!(
                "the limit must be from 1 to {ITEMS_MAX}; use the cursor to get more"
            )));
        }
        let offset = match cursor {
            "" => 0,
            _ => cursor.parse().map_err(|_| Error::bad_cursor())?,
        };
        Ok(Self { offset, limit })
    }

    pub fn of<T>(self, list: &[T]) -> &[T] {
        let rest = list.get(self.offset..).unwrap_or_default();
        &rest[..rest.len().min(self.limit)]
    }

    /// Keeps as many of the window's `items` as fit into `bytes`, and at least one. Returns the
    /// cursor of the rest, if the list of `total` items has any.
    pub fn fit<T: Serialize>(
        self,
        items: &mut Vec<T>,
        bytes: usize,
        total: usize,
    ) -> Option<String> {
        let mut used = 0;
        let fitting = items.iter().take_while(|item| {
            used += json_bytes(item) + 1;
            used <= bytes
        });
        let kept = fitting.count().max(1);
        items.truncate(kept);
        let next = self.offset.saturating_add(items.len());
        (next < total).then(|| next.to_string())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_view_fits_and_says_when_it_is_cut(
            content in "[a\"\n\\x01é😀]{0,900}",
            property in "a{0,1500}",
        ) {
            let mut memory = Memory { content, ..Default::default() };
            memory.set_property("p", property);
            let view = View::new("id".into(), &memory, "", 4_096);
            prop_assert!(json_bytes(&view) <= 4_096 / 3);
            prop_assert!(memory.content.trim_start().starts_with(view.content.trim_end_matches('…').trim()));
            let is_whole = view.content == memory.content && !view.properties.is_empty();
            prop_assert!(view.truncated || is_whole);
        }
    }

    #[test]
    fn a_window_ends_at_its_limit_or_its_size() {
        let list = ["aaaa", "bbbb", "cccc", "dddd"];
        let page = |cursor: &str, limit: usize, bytes: usize| {
            let window = Window::new(cursor, limit).unwrap();
            let mut items = window.of(&list).to_vec();
            let next = window.fit(&mut items, bytes, list.len());
            (items.concat(), next)
        };
        assert_eq!(page("", 2, 100), ("aaaabbbb".into(), Some("2".into())));
        assert_eq!(page("2", 2, 100), ("ccccdddd".into(), None));
        assert_eq!(page("1", 3, 1), ("bbbb".into(), Some("2".into())));
        assert_eq!(page("9", 3, 100), (String::new(), None));
        for (cursor, limit) in [("x", 1), ("-1", 1), ("", 0), ("", ITEMS_MAX + 1)] {
            assert!(Window::new(cursor, limit).is_err());
        }
    }
}
