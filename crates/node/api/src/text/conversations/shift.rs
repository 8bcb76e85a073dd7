//! Moves the later turns of a session, to make room before them.
//!
//! The first of them notes the move and moves last, and each other turn notes that it has moved. So any call that
//! meets the note can finish the move.

use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::conversation::TurnKey;
use engram_core::types::Value;
use engram_proto::v1;

use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::turns::turn::{
    FORGOTTEN, MOVED, MOVING, ROOM, RUN, Shift, Turn, fields_of, with_fields,
};
use crate::memories::update::over_limit;
use crate::text::TextRoom;

/// Turns that move in one write.
const TURNS_PER_STEP: u32 = 512;

impl TextRoom {
    pub(super) async fn shift_turns(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        shift: &Shift,
    ) -> Result<(), Failure> {
        let (id, positions) = ([shift.first.clone()], &mut Positions::default());
        let first = self.memories.stored(reading, &id, false, positions).await?;
        if let Some(first) = first.values().find(|it| it.version == shift.version) {
            let mut fields = fields_of(first);
            fields.insert(MOVING.to_owned(), shift.to_value());
            self.try_to_write(reading, vec![with_fields(first, fields)?])
                .await?;
        }
        let mut last = Some(u32::MAX);
        loop {
            let first = self.memories.stored(reading, &id, false, positions).await?;
            let is_moving = |it: &&v1::Memory| fields_of(it).get(MOVING) == Some(&shift.to_value());
            let Some(first) = first.values().find(is_moving) else {
                return Ok(());
            };
            let Some(position) = last else {
                let ops = Vec::from_iter(moved(first, shift)?);
                self.try_to_write(reading, ops).await?;
                continue;
            };
            let page = self
                .memories
                .page_of_turns(reading, key, position, TURNS_PER_STEP);
            let (page, mut ops) = (page.await?, Vec::new());
            for (_, memory) in page.messages.iter().filter(|it| it.1.id != first.id) {
                ops.extend(moved(memory, shift)?);
            }
            if self.try_to_write(reading, ops).await? {
                // The turn before the room may hold traces of those after it.
                let is_before = |position: u32| position < shift.room.end;
                let is_done = page.messages.iter().any(|it| is_before(it.0.turn.position));
                last = page.from.checked_sub(1).filter(|_| !is_done);
            }
        }
    }

    /// False if another call has changed one of the turns.
    async fn try_to_write(&self, reading: &Reading<'_>, ops: Vec<Op>) -> Result<bool, Failure> {
        let (mut is_done, positions) = (true, &mut Positions::default());
        let outcomes = self
            .memories
            .write_all(reading.space, ops, reading.deadline, positions);
        for outcome in outcomes.await? {
            match outcome {
                OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => is_done = false,
                OpOutcome::Rejected(rejection) => return Err(rejection.into()),
                OpOutcome::OverLimit => return Err(over_limit().into()),
                _ => {}
            }
        }
        Ok(is_done)
    }
}

/// The write that moves a turn and its traces, unless they have moved or stay.
fn moved(memory: &v1::Memory, shift: &Shift) -> Result<Option<Op>, Failure> {
    let (mut fields, note) = (fields_of(memory), Value::Text(shift.digest()));
    let (Some(mut marks), Some(turn)) = (memory.message_marks(), Turn::of(memory)) else {
        return Ok(None);
    };
    let (mut traces, from) = (Turn::traced_by(memory), shift.room.end);
    let stays = turn.position < from && traces.iter().all(|it| it.position < from);
    if stays || fields.get(MOVED) == Some(&note) {
        return Ok(None);
    }
    let step = |it: u32| it.saturating_add(if it < from { 0 } else { shift.by });
    marks.turn.position = step(turn.position);
    if let Value::Object(own) = marks.to_value() {
        fields.extend(own);
    }
    for trace in &mut traces {
        trace.position = step(trace.position);
    }
    if let Some(held) = fields.get_mut(FORGOTTEN) {
        *held = Value::List(traces.iter().map(Turn::trace).collect());
    }
    let mut room = turn.room.map(|it| step(it.start)..step(it.end));
    if memory.id == shift.first {
        room = Some(shift.room.start..step(from));
        fields.remove(MOVING);
    }
    let room = room.map(|it| Value::Text(format!("{} {}", it.start, it.end)));
    fields.extend(room.map(|it| (ROOM.to_owned(), it)));
    if turn.position >= from {
        fields.remove(RUN);
    }
    fields.insert(MOVED.to_owned(), note);
    Ok(Some(with_fields(memory, fields)?))
}
