//! Leaves traces of messages that are about to be forgotten on a turn that stays (ADR 0049).
//!
//! A vacant position shows that a turn is forgotten only while a later turn exists, and does not show which text it had.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::conversation::{MessageMarks, TurnKey};
use engram_core::scope::split_id;
use engram_core::types::Value;
use engram_proto::v1;
use futures::future::try_join_all;

use super::turn::{FORGOTTEN, RUN, Turn, fields_of, is_derived_id, with_fields};
use super::{MESSAGE_ATTEMPTS_MAX, SESSIONS_PER_ROUND};
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::update::over_limit;

/// Traces that one message holds. It keeps the first and the last, and the positions between those are vacant.
const TRACES_MAX: usize = 32;
/// A turn this near to the end of its session also leaves traces of the last turns. Those may be forgotten at the same
/// moment, and leave their traces on it.
const NEAR_END_TURNS: u32 = 128;
/// Turns that are read at first to find one that stays.
const NEIGHBOURS: u32 = 4;

/// Whether a transcript may bring the message again. One that came alone under its id, without a session, a role or a
/// speaker, is a note. Its trace would only make a neighbour conflict with other branches.
fn needs_trace(memory: &v1::Memory, marks: &MessageMarks) -> bool {
    let fields = fields_of(memory);
    !(marks.session.is_empty() && marks.role.is_empty() && marks.speaker.is_empty())
        || fields.contains_key(RUN)
        || fields.contains_key(FORGOTTEN)
        || is_derived_id(split_id(&memory.id).1)
}

impl MemoriesRoom {
    /// Forgetting must work on a full disk and while other partitions are down, so a failure is only logged.
    pub(crate) async fn trace_messages(&self, reading: &Reading<'_>, leaving: &[v1::Memory]) {
        let mut sessions = BTreeMap::<String, Vec<&v1::Memory>>::new();
        for memory in leaving {
            if let Some(marks) = memory.message_marks().filter(|it| needs_trace(memory, it)) {
                sessions.entry(marks.turn.session).or_default().push(memory);
            }
        }
        let share = reading.deadline.left(self.base.seams()) / 4;
        let reading = Reading {
            deadline: self.base.router().deadline(share),
            ..*reading
        };
        let ids = BTreeSet::from_iter(leaving.iter().map(|it| it.id.as_str()));
        for part in Vec::from_iter(sessions).chunks(SESSIONS_PER_ROUND) {
            let mut asked = Vec::new();
            for (session, messages) in part {
                asked.push(Box::pin(
                    self.trace_session(&reading, session, messages, &ids),
                ));
            }
            if let Err(error) = try_join_all(asked).await {
                tracing::warn!(%error, "a forgotten message left no trace, so a transcript may bring it back");
                return;
            }
        }
    }

    async fn trace_session(
        &self,
        reading: &Reading<'_>,
        session: &str,
        messages: &[&v1::Memory],
        leaving: &BTreeSet<&str>,
    ) -> Result<(), Failure> {
        let mut turns = Vec::from_iter(messages.iter().copied().filter_map(Turn::of));
        let key = TurnKey {
            session: session.to_owned(),
            position: turns.iter().map(|it| it.position).max().unwrap_or(0),
        };
        turns.extend(messages.iter().copied().flat_map(Turn::traced_by));
        for _ in 0..MESSAGE_ATTEMPTS_MAX {
            let holder = self
                .trace_holder(reading, &key, leaving, &mut turns)
                .await?;
            let Some(holder) = holder else {
                return Ok(());
            };
            let (ops, mut positions) = (vec![with_traces(&holder, &turns)?], Positions::default());
            let outcomes = self.write_all(reading.space, ops, reading.deadline, &mut positions);
            match outcomes.await?.pop() {
                Some(
                    OpOutcome::NoSuchMemory
                    | OpOutcome::Rejected(Rejection::VersionMismatch { .. }),
                ) => {}
                Some(OpOutcome::Rejected(rejection)) => return Err(rejection.into()),
                Some(OpOutcome::OverLimit) => return Err(over_limit().into()),
                _ => return Ok(()),
            }
        }
        Err(super::contended())
    }

    /// The nearest message before `key` that stays, or else one after it. Adds the turns whose traces it has to take over.
    async fn trace_holder(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        leaving: &BTreeSet<&str>,
        turns: &mut Vec<Turn>,
    ) -> Result<Option<v1::Memory>, Failure> {
        // The end is read first: a turn that is gone from there has left its trace by now.
        let end = self
            .page_of_turns(reading, key, u32::MAX, 2)
            .await?
            .messages;
        let near = key.position.saturating_add(1)..=key.position.saturating_add(NEAR_END_TURNS);
        let last_two = end.iter().rev().take(2).map(|it| &it.1);
        let later = last_two.flat_map(|it| Turn::traced_by(it).into_iter().chain(Turn::of(it)));
        let later = Vec::from_iter(later.filter(|it| near.contains(&it.position)));
        turns.extend(later);
        let (mut last, mut count) = (Some(key.position), NEIGHBOURS);
        while let Some(position) = last {
            let page = self.page_of_turns(reading, key, position, count).await?;
            for (_, memory) in page.messages.into_iter().rev() {
                if !leaving.contains(memory.id.as_str()) {
                    return Ok(Some(memory));
                }
                turns.extend(Turn::traced_by(&memory));
            }
            (last, count) = (page.from.checked_sub(1), count.saturating_mul(4));
        }
        let after = key.position.saturating_add(NEIGHBOURS);
        let after = self.page_of_turns(reading, key, after, NEIGHBOURS).await?;
        let mut others = after.messages.into_iter().chain(end).map(|it| it.1);
        Ok(others.find(|it| !leaving.contains(it.id.as_str())))
    }
}

fn with_traces(holder: &v1::Memory, turns: &[Turn]) -> Result<Op, Failure> {
    let held = Turn::traced_by(holder);
    let all = held.iter().chain(turns);
    let all = BTreeMap::from_iter(all.map(|it| ((it.position, it.gist.digest), it)));
    let mut traces = Vec::from_iter(all.into_values().map(Turn::trace));
    if traces.len() > TRACES_MAX {
        traces.drain(TRACES_MAX / 2..traces.len() - TRACES_MAX / 2);
    }
    let mut fields = fields_of(holder);
    fields.insert(FORGOTTEN.to_owned(), Value::List(traces));
    Ok(with_fields(holder, fields)?)
}
