//! What a context says about a passage beside its id, and the order of the turns of a conversation.

use std::collections::BTreeMap;

use engram_core::conversation::TurnKey;
use engram_proto::v1;

use super::versions::Versions;
use crate::memories::documents::page_of;

pub(super) struct Citation {
    /// Empty, or a space and the date, the role and the like.
    pub note: String,
    /// Empty, or a line with the day of storage. Programs written for 0.3 expect a note's text right after its `[ID]`.
    pub footer: String,
    /// The time that the memory states.
    pub millis: Option<i64>,
    turn: Option<TurnKey>,
}

impl Citation {
    pub fn of(memory: &v1::Memory, versions: &Versions, is_dated: bool) -> Self {
        let mut notes = Vec::from_iter(page_of(memory).map(|page| format!("page {page}")));
        let stored = memory.storage_notes();
        notes.extend(memory.time_notes());
        notes.extend(versions.notes(memory.validity().is_superseded));
        Self {
            note: match notes.is_empty() {
                true => String::new(),
                false => format!(" {}", notes.join(", ")),
            },
            footer: match is_dated && !stored.is_empty() {
                true => format!("\n({})", stored.join(", ")),
                false => String::new(),
            },
            millis: memory.stated_millis(),
            turn: memory.message_marks().map(|it| it.turn),
        }
    }
}

/// Escapes, as Markdown does, each further line that could be taken for the header of another passage.
pub(super) fn with_one_header(passage: &str) -> String {
    let mut escaped = String::with_capacity(passage.len());
    let line_ends = ['\n', '\r', '\x0b', '\x0c', '\u{85}', '\u{2028}', '\u{2029}'];
    let may_be_blank = |it: char| !it.is_ascii_graphic() && !it.is_alphanumeric();
    for (number, line) in passage.split_inclusive(line_ends).enumerate() {
        let (indent, text) =
            line.split_at(line.len() - line.trim_start_matches(may_be_blank).len());
        let ends_id = |(at, _): (usize, &str)| text[at + 1..].chars().take(1).all(may_be_blank);
        let is_header = text.starts_with('[') && text.match_indices(']').any(ends_id);
        escaped.extend([
            indent,
            if number > 0 && is_header { "\\" } else { "" },
            text,
        ]);
    }
    escaped
}

/// The indexes of passages that are listed best first, with all messages where the best of them is, as they were spoken.
pub(super) fn in_spoken_order(passages: &[&Citation]) -> Vec<usize> {
    let mut starts = BTreeMap::new();
    for (turn, millis) in passages
        .iter()
        .filter_map(|it| it.turn.as_ref().zip(it.millis))
    {
        let start = starts.entry(&turn.session).or_insert(millis);
        *start = millis.min(*start);
    }
    let first = passages.iter().position(|it| it.turn.is_some());
    let mut order = Vec::from_iter(0..passages.len());
    order.sort_by_key(|at| match &passages[*at].turn {
        None => (Some(*at), None),
        Some(turn) => (
            first,
            Some((starts.get(&turn.session), turn, passages[*at].millis)),
        ),
    });
    order
}
