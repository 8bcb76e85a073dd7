//! The id and the position of each message of a list. No I/O.

use std::collections::BTreeSet;

use engram_core::time::DAY_MILLIS;

use super::align::Alignment;
use super::batch::Message;
use super::view::Gap;
use crate::memories::turns::turn::{Kind, Shift, Turn, derived_id};

/// Closer times do not order turns: they may differ only by the milliseconds that keep an export's minute in order.
pub(super) const SAME_TIME_MILLIS: i64 = 1_000;
/// New turns in a row that share the position of the turn before them. For more, the later turns move.
const SHARING_TURNS: usize = 32;

#[derive(Clone, Debug, Default)]
pub struct Place {
    /// As it is stored. Empty if the turn is forgotten.
    pub id: String,
    pub position: u32,
    pub new: Option<New>,
}

#[derive(Clone, Debug)]
pub struct New {
    pub millis: i64,
    /// The ids of the turns that it is linked with.
    pub previous: Option<String>,
    pub next: Option<String>,
}

/// The ids that no new turn may get, and the present time.
pub(super) struct Placing<'a> {
    pub alignment: &'a Alignment<'a>,
    pub taken: BTreeSet<String>,
    pub now: i64,
}

impl Message {
    /// Whether both have stated times, and this was said first.
    pub fn precedes(&self, turn: &Turn) -> bool {
        let margin = self.time_of_day().map_or(DAY_MILLIS, |_| SAME_TIME_MILLIS);
        !turn.is_time_assumed && self.millis().is_some_and(|it| it + margin <= turn.millis)
    }
}

impl Placing<'_> {
    /// Or the move that has to make room first.
    pub fn places(mut self) -> Result<Vec<Place>, Shift> {
        let all = self.alignment;
        let known = |(message, slot): (&Message, &Option<usize>)| {
            let passed = || all.row.passed.get(message.id.as_ref()?);
            let turn = slot.map(|it| &all.row.turns[it]).or_else(passed)?;
            Some(Place {
                id: turn.id.clone().unwrap_or_default(),
                position: turn.position,
                new: None,
            })
        };
        let mut places = Vec::from_iter(all.session.messages.iter().zip(&all.slots).map(known));
        let mut gaps = all.row.gaps.clone();
        let new = self.slots_of_new(&mut places, &mut gaps);
        for group in new.chunk_by(|one, next| one.1 == next.1) {
            let (slot, messages) = (group[0].1, Vec::from_iter(group.iter().map(|it| it.0)));
            self.insert(&messages, (slot, &gaps[slot]), &mut places)?;
        }
        Ok(places.into_iter().flatten().collect())
    }

    /// Gives the vacant positions to the messages that were forgotten there. Each other new message comes with the slot
    /// before which it goes: the last one that the list and the times allow.
    fn slots_of_new(&self, places: &mut [Option<Place>], gaps: &mut [Gap]) -> Vec<(usize, usize)> {
        let all = self.alignment;
        let (session, turns, mut slots) = (all.session, &all.row.turns, Vec::new());
        let mut forget = |at: usize, (slot, is_open): (usize, bool), is_from_front: bool| {
            let (message, next) = (&session.messages[at], turns.get(slot));
            let is_later =
                next.is_some_and(|it| !it.is_time_assumed && message.millis() > Some(it.millis));
            // Where the list has the place, the time does not matter: a reply follows its thread.
            let may_be = !(session.is_alone || is_later && is_open);
            let position = may_be.then(|| gaps[slot].take(is_from_front)).flatten();
            places[at] = position.map(|position| Place {
                position,
                ..Place::default()
            });
            position.is_some()
        };
        for (number, stretch) in all.stretches().into_iter().enumerate() {
            let first = if number == 0 {
                0
            } else {
                stretch.messages.start
            };
            let mut new =
                Vec::from_iter((first..stretch.messages.end).filter(|it| all.is_new(*it)));
            let (start, mut slot) = (stretch.slots.start, stretch.slots.end);
            let is_open = slot == turns.len();
            if number > 0 || session.after.is_some() {
                let forgotten = new
                    .iter()
                    .take_while(|at| forget(**at, (start, is_open), true))
                    .count();
                new.drain(..forgotten);
                // The next request may go on with the stored turns that follow.
                if is_open && all.batch.is_cut_in(session) && new.len() < slot - start {
                    slot = start;
                }
            }
            let mut placed = Vec::new();
            for at in new.into_iter().rev() {
                while slot > start && session.messages[at].precedes(&turns[slot - 1]) {
                    slot -= 1;
                }
                if !forget(at, (slot, is_open), false) {
                    placed.push((at, slot));
                }
            }
            slots.extend(placed.into_iter().rev());
        }
        slots
    }

    /// Puts new messages before a slot.
    fn insert(
        &mut self,
        group: &[usize],
        (slot, gap): (usize, &Gap),
        places: &mut [Option<Place>],
    ) -> Result<(), Shift> {
        let all = self.alignment;
        let (messages, row) = (&all.session.messages, all.row);
        let earlier = || row.before(slot).filter(|it| it.id.is_some());
        let next = row.turns[slot..].iter().find(|it| it.id.is_some());
        let mut times = Vec::from_iter(
            group
                .iter()
                .map(|at| messages[*at].millis().unwrap_or(self.now)),
        );
        let mut positions = Vec::from_iter(gap.free.clone().take(group.len()));
        if let Some(next) = next.filter(|_| all.session.is_alone && slot == 0) {
            positions = vec![self.before_all(gap, next)?];
        } else if positions.len() < group.len() {
            // Turns that share a position are ordered by their times.
            let before = row.before(slot).next();
            let mut last = before.map_or(i64::MIN, |it| it.millis);
            for (time, at) in times.iter_mut().zip(group) {
                *time = messages[*at].millis().unwrap_or((*time).max(last + 1));
                last = *time;
            }
            let fits = group.len() <= SHARING_TURNS
                && before.is_some_and(|it| it.id.is_none() || it.millis < times[0])
                && times.is_sorted_by(|one, next| one < next);
            let shared = before.map(|it| it.position);
            let is_movable = |it: &&Turn| !fits && Some(it.position) > shared;
            if let Some(next) = next.filter(is_movable) {
                return Err(self.shift(group.len() - positions.len(), gap, next));
            }
            positions = vec![shared.unwrap_or(0); group.len()];
        }
        let mut previous = earlier().next().and_then(|it| it.id.clone());
        // Callers that begin one chat with different prompts must agree on the ids of its turns.
        let said = earlier().find(|it| it.gist.kind != Kind::System);
        let mut said = said.and_then(|it| it.id.clone()).unwrap_or_default();
        for ((at, position), millis) in group.iter().copied().zip(positions).zip(times) {
            let id = self.id_of(at, &said);
            if messages[at].gist.kind != Kind::System {
                said.clone_from(&id);
            }
            let goes_on = all.batch.more && at + 1 == messages.len();
            let next = next.filter(|_| group.last() == Some(&at) && !goes_on);
            let new = Some(New {
                millis,
                previous: previous.replace(id.clone()),
                next: next.and_then(|it| it.id.clone()),
            });
            places[at] = Some(Place { id, position, new });
        }
        Ok(())
    }

    /// The position of a single message that precedes its session. A chat may be added backwards, one turn at a time.
    fn before_all(&self, gap: &Gap, first: &Turn) -> Result<u32, Shift> {
        let turns = &self.alignment.row.turns;
        let sharing = turns.iter().take_while(|it| it.position == first.position);
        match gap.free.clone().next_back() {
            Some(position) => Ok(position),
            None if sharing.count() < SHARING_TURNS => Ok(first.position),
            None => Err(self.shift(turns.len(), gap, first)),
        }
    }

    /// If further requests follow, as much room is made as turns move, so that they do not move for each request.
    fn shift(&self, lacking: usize, gap: &Gap, first: &Turn) -> Shift {
        let all = self.alignment;
        let end = all.row.turns.last().map_or(0, |it| it.position);
        let moved = end.saturating_sub(gap.free.end);
        Shift {
            room: gap.free.clone(),
            by: (lacking as u32).max(if all.batch.more { moved } else { 0 }),
            first: first.id.clone().unwrap_or_default(),
            version: first.version,
        }
    }

    /// All callers that send this turn after that one give it the same id, so it is stored once.
    fn id_of(&mut self, at: usize, previous: &str) -> String {
        let all = self.alignment;
        let (batch, message) = (all.batch, &all.session.messages[at]);
        if let Some(id) = message.id.as_ref() {
            return id.clone();
        }
        let mut id = match at < all.head {
            true => derived_id([all.session.name.as_str(), &at.to_string()]),
            false => message.id_after(batch.plain_id(previous)),
        };
        while !self.taken.insert(batch.stored_id(&id)) {
            id = derived_id([id.as_str()]);
        }
        batch.stored_id(&id)
    }
}
