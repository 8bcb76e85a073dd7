//! The lists that are refused, because they can be read in two ways. No I/O.

use engram_core::types::Value;
use engram_proto::v1;

use super::align::{Alignment, Pair, Stretch};
use super::batch::{Batch, Message, Session, refusal};
use super::place::SAME_TIME_MILLIS;
use crate::base::failure::InputError;
use crate::memories::turns::turn::{Kind, SOURCE, fields_of};

/// People repeat exchanges of so many turns. A longer passage is taken for a copy.
const EXCHANGE_TURNS: usize = 2;
/// A shorter id may be a counter, which other conversations have too.
const UNIQUE_ID_BYTES: usize = 20;
/// Characters of a message that a refusal quotes.
const QUOTED_CHARACTERS: usize = 60;

impl Message {
    fn refusal(&self, why: impl std::fmt::Display) -> InputError {
        let text = self.marks.text(&self.content).chars();
        let (text, session) = (
            String::from_iter(text.take(QUOTED_CHARACTERS)),
            &self.marks.session,
        );
        let why = format!("{text:?}, for the session {session:?}, {why}");
        refusal(self.place, why)
    }

    fn of_another_chat(&self, finding: &str, hint: &str) -> InputError {
        self.refusal(format!(
            "seems to be of another conversation, because {finding}; give each conversation a scope, or a session \
             and ids of its own, or {hint}"
        ))
    }

    fn of_another_file(&self) -> InputError {
        let hint = "name the session if this file belongs to it";
        self.of_another_chat("the session came from another file", hint)
    }
}

impl Alignment<'_> {
    pub fn check(&self) -> Result<(), InputError> {
        self.check_file()?;
        if self.anchors.is_empty() && self.session.after.is_none() {
            self.check_times()?;
        } else {
            (self.stretches().into_iter()).try_for_each(|it| self.check_changes(it))?;
        }
        self.check_repetition()
    }

    /// Files in different directories may have one name. Only a copy that is equal or longer shares the session.
    fn check_file(&self) -> Result<(), InputError> {
        let (messages, row) = (&self.session.messages, self.row);
        let stored = Vec::from_iter(row.turns.iter().filter(|it| it.id.is_some()));
        let first = &messages[self.head];
        if first.source.is_none()
            || self.session.after.is_some()
            || stored.is_empty()
            || stored.iter().any(|it| it.source == first.source)
        {
            return Ok(());
        }
        let last = self.anchors.last().ok_or_else(|| first.of_another_file())?;
        let is_kept = |at: usize| match self.slots[at] {
            Some(slot) => row.turns[slot].gist.core == messages[at].gist.core,
            None => false,
        };
        let goes_on = last.0 + 1 < messages.len();
        let is_copy = (0..=last.0).all(is_kept) && (!goes_on || row.ends_at(last.1));
        // Releases before 0.5 did not store the file of a message without an id.
        let is_known = stored.iter().any(|it| it.source.is_some());
        let is_proven =
            self.is_certain || self.anchors.len() > 1 || row.spoken(0..last.1).count() == 0;
        match is_proven && (is_copy || !is_known) {
            true => Ok(()),
            false => Err(first.of_another_file()),
        }
    }

    /// A new text in the place of a stored one may be a correction, another version, or another conversation.
    fn check_changes(&self, stretch: Stretch) -> Result<(), InputError> {
        let (messages, row) = (&self.session.messages, self.row);
        let (is_first, is_last) = (
            stretch.slots.start == 0 && self.session.after.is_none(),
            stretch.slots.end == row.turns.len(),
        );
        // Forgotten turns have left their positions vacant.
        let mut gap = row.gaps[if is_first {
            stretch.slots.end
        } else {
            stretch.slots.start
        }]
        .clone();
        let mut new = Vec::from_iter(stretch.messages.filter(|at| self.is_new(*at)));
        let mut lacking = Vec::from_iter(row.spoken(stretch.slots));
        if is_first {
            new.reverse();
            lacking.reverse();
        }
        let new = new
            .into_iter()
            .skip_while(|_| gap.take(!is_first).is_some());
        let new = new.map(|at| &messages[at]);
        let new = Vec::from_iter(new.filter(|it| it.gist.kind == Kind::Spoken));
        let is_summary = !is_last && lacking.len() >= 2 * new.len();
        for (message, turn) in new.into_iter().zip(lacking) {
            let is_in_its_place = message.time_of_day() == Some(turn.millis)
                || !is_summary && message.fits_time_of(turn);
            if is_in_its_place && message.id.is_none() && message.gist.voice == turn.gist.voice {
                let id = self.batch.plain_id(turn.id.as_deref().unwrap_or_default());
                return Err(message.refusal(format!(
                    "differs from the stored turn {id:?} in its place; to correct that turn, give the message its \
                     id or forget it; to keep both, give the message a new id"
                )));
            }
        }
        Ok(())
    }

    /// Some applications give all turns the time at which they send them. But a routine is also said again.
    fn check_times(&self) -> Result<(), InputError> {
        let messages = &self.session.messages[self.head..];
        let Some(stamp) = messages[0].time_of_day() else {
            return Ok(());
        };
        let is_near = |time: i64| (time - stamp).abs() <= SAME_TIME_MILLIS;
        if !messages.iter().all(|it| it.millis().is_some_and(is_near)) {
            return Ok(());
        }
        let pairs = self.equal_texts(self.stretches(), false)?;
        let reaches_end = pairs.last().is_some_and(|it| self.row.ends_at(it.1));
        match reaches_end && pairs.len() > 1 && messages.len() > EXCHANGE_TURNS {
            true => Err(messages[0].refusal(
                "begins a list that repeats stored turns, but has one new time for all; send the time at which each \
                 was said or none, or pass append if they were said again",
            )),
            false => Ok(()),
        }
    }

    /// A few words that the session has may be a repeated call, or said again.
    fn check_repetition(&self) -> Result<(), InputError> {
        let (session, row) = (self.session, self.row);
        if self.is_certain || self.batch.more || session.after.is_some() {
            return Ok(());
        }
        let at = session.messages.len() - 1;
        let message = &session.messages[at];
        let is_doubtful = match self.slots[at] {
            Some(slot) if row.turns[slot].id.is_none() => false,
            Some(_) if session.is_alone => {
                message.gist.kind == Kind::Spoken && row.spoken(0..row.turns.len()).count() > 1
            }
            Some(slot) => {
                let is_adjacent =
                    |two: &&[Pair]| row.spoken(two[0].1 + 1..two[1].1).next().is_none();
                let passage = self.anchors.windows(2).rev().take_while(is_adjacent);
                !row.ends_at(slot) && passage.count() < EXCHANGE_TURNS
            }
            None if session.is_alone && message.id.is_none() => row.turns.iter().any(|it| {
                message.millis() == Some(it.millis) && it.id.is_some() && message.repeats(it)
            }),
            None => false,
        };
        match is_doubtful {
            true => Err(message.refusal(
                "repeats a stored turn, and may have been sent twice or said again; pass append to store it again, \
                 or give it an id or a time of day",
            )),
            false => Ok(()),
        }
    }
}

/// Transcripts often number their turns alike. So a known id replaces a text only if the request looks like a correction.
pub(super) fn check_replacements(
    (batch, session): (&Batch, &Session),
    known: &[Option<&v1::Memory>],
) -> Result<(), InputError> {
    let (mut replaced, mut kept, mut has_opening) = (Vec::new(), 0, false);
    for (message, memory) in session.messages.iter().zip(known) {
        let stored = memory.and_then(|it| Some((it, it.message_marks()?)));
        let (Some(id), Some((memory, marks))) = (&message.id, stored) else {
            continue;
        };
        has_opening |= marks.turn.position <= 1;
        let is_prompt = message.gist.kind == Kind::System;
        if message.late_id(memory).is_some()
            || marks.text(&memory.content).trim() == message.marks.text(&message.content).trim()
        {
            kept += usize::from(!is_prompt);
            continue;
        }
        if batch.plain_id(id).len() >= UNIQUE_ID_BYTES {
            continue;
        }
        let fields = fields_of(memory);
        let source = fields.get(SOURCE).and_then(Value::as_text);
        if message.source.is_some() && source != message.source.as_deref() {
            return Err(message.of_another_file());
        }
        if (&marks.role, marks.name()) != (&message.marks.role, message.marks.name()) {
            let finding = "the stored message with its id has another speaker and text";
            return Err(message.of_another_chat(finding, "forget that message to replace it"));
        }
        replaced.extend((!is_prompt).then_some(message));
    }
    match replaced[..] {
        [first, _, ..] if has_opening && replaced.len() >= kept => Err(first.of_another_chat(
            "most stored messages with these ids have other texts",
            "send each correction alone",
        )),
        _ => Ok(()),
    }
}
