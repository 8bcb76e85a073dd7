//! The parts of a session that a call has read, as the row of turns with which a list is aligned. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use engram_proto::v1;

use crate::memories::turns::turn::{Kind, Shift, Turn};

/// The turn with which the previous request of a list ended.
#[derive(Clone, Debug)]
pub struct Cursor {
    /// Empty if it is forgotten.
    pub id: String,
    pub position: u32,
}

/// The turns after the cursor and the traces of forgotten ones, in the order spoken. An index is a *slot*.
#[derive(Default)]
pub struct Row {
    pub turns: Vec<Turn>,
    /// The one before each turn, and the one after the last.
    pub gaps: Vec<Gap>,
    /// The turns up to the cursor, by id.
    pub passed: BTreeMap<String, Turn>,
    /// The last of those, and a trace for the cursor if it is forgotten.
    behind: Vec<Turn>,
    /// No spoken turn follows this slot.
    last_spoken: usize,
}

/// Positions without a turn or a trace.
#[derive(Clone, Debug, Default)]
pub struct Gap {
    pub is_unread: bool,
    /// Those that no turn has had. The others, on either side, are of forgotten turns.
    pub free: Range<u32>,
    start: u32,
    end: u32,
}

impl Gap {
    /// The first or the last position of a forgotten turn that is left.
    pub fn take(&mut self, is_from_front: bool) -> Option<u32> {
        if is_from_front {
            let position = (self.start..self.free.start).next()?;
            self.start += 1;
            return Some(position);
        }
        if self.free.is_empty() && self.free.end == self.end && self.start < self.end {
            self.free = self.end - 1..self.end - 1;
        }
        self.end = (self.free.end..self.end).next_back()?;
        Some(self.end)
    }
}

impl Row {
    /// Whether no spoken turn follows the slot.
    pub fn ends_at(&self, slot: usize) -> bool {
        slot >= self.last_spoken
    }

    /// The spoken turns that are not forgotten.
    pub fn spoken(&self, slots: Range<usize>) -> impl Iterator<Item = &Turn> {
        self.turns[slots].iter().filter(|it| is_spoken(it))
    }

    /// The turns before a slot, the nearest first.
    pub fn before(&self, slot: usize) -> impl Iterator<Item = &Turn> {
        self.behind.iter().chain(&self.turns[..slot]).rev()
    }
}

fn is_spoken(turn: &Turn) -> bool {
    turn.id.is_some() && turn.gist.kind == Kind::Spoken
}

#[derive(Default)]
pub struct View {
    turns: BTreeMap<String, Turn>,
    traces: BTreeMap<(u32, u64), Turn>,
    /// Sorted and apart. All turns at these positions are known.
    read: Vec<RangeInclusive<u32>>,
}

impl View {
    pub fn insert(&mut self, memory: &v1::Memory) {
        let turn = Turn::of(memory).map(|it| (memory.id.clone(), it));
        self.turns.extend(turn);
        let traces = Turn::traced_by(memory).into_iter();
        (self.traces).extend(traces.map(|it| ((it.position, it.gist.digest), it)));
    }

    pub(crate) fn mark_read(&mut self, positions: RangeInclusive<u32>) {
        let (mut start, mut end) = positions.into_inner();
        self.read.retain(|it| {
            let is_apart =
                it.end().saturating_add(1) < start || end.saturating_add(1) < *it.start();
            if !is_apart {
                (start, end) = (start.min(*it.start()), end.max(*it.end()));
            }
            is_apart
        });
        self.read.push(start..=end);
        self.read.sort_by_key(|it| *it.start());
    }

    /// The last stretch of these positions that is not read.
    pub fn unread(&self, wanted: &RangeInclusive<u32>) -> Option<RangeInclusive<u32>> {
        let last = match self.read.iter().find(|it| it.contains(wanted.end())) {
            Some(read) => read.start().checked_sub(1)?,
            None => *wanted.end(),
        };
        let below = self.read.iter().rfind(|it| *it.end() < last);
        let first = below.map_or(0, |it| it.end() + 1).max(*wanted.start());
        (first <= last).then_some(first..=last)
    }

    fn is_read(&self, position: u32) -> bool {
        self.read.iter().any(|it| it.contains(&position))
    }

    pub fn ids(&self) -> impl Iterator<Item = &String> {
        self.turns.keys()
    }

    pub fn position_of(&self, id: &str) -> Option<u32> {
        Some(self.turns.get(id)?.position)
    }

    /// A move that another call has begun.
    pub(crate) fn unfinished_shift(&self) -> Option<Shift> {
        self.turns.values().find_map(|it| it.moving.clone())
    }

    /// The last position that a turn has or had.
    pub fn end(&self) -> Option<u32> {
        let all = self.turns.values().chain(self.traces.values());
        all.map(|it| it.position).max()
    }

    /// The turns in the order spoken. A trace counts only where its turn is known to be missing.
    fn ordered(&self) -> Vec<&Turn> {
        let key = |it: &Turn| (it.position, it.gist.digest);
        let present = BTreeSet::from_iter(self.turns.values().map(key));
        let is_missing = |it: &&Turn| self.is_read(it.position) && !present.contains(&key(it));
        let traces = self.traces.values().filter(is_missing);
        let mut all = Vec::from_iter(self.turns.values().chain(traces));
        all.sort_by_key(|it| (it.position, it.id.is_none(), it.millis));
        all
    }

    pub fn row(&self, cursor: Option<&Cursor>) -> Row {
        let (all, mut row) = (self.ordered(), Row::default());
        let own = cursor.and_then(|own| all.iter().position(|it| it.id.as_ref() == Some(&own.id)));
        let lost = cursor.filter(|_| own.is_none()).map(|it| it.position);
        let passed = || all.partition_point(|it| Some(it.position) <= lost);
        let (passed, turns) = all.split_at(own.map_or_else(passed, |at| at + 1));
        let with_id = |it: &&Turn| Some((it.id.clone()?, (*it).clone()));
        row.passed.extend(passed.iter().filter_map(with_id));
        let last = passed.iter().rfind(|it| it.id.is_some());
        row.behind.extend(last.map(|it| (*it).clone()));
        row.behind.extend(lost.map(|position| Turn {
            position,
            ..Turn::default()
        }));
        let rooms = all.iter().filter_map(|it| it.room.as_ref());
        let rooms = BTreeMap::from_iter(rooms.map(|it| (it.end, it.start)));
        let mut next = (row.behind.last()).map_or(0, |it| it.position.saturating_add(1));
        for (slot, turn) in turns.iter().enumerate() {
            let (start, end) = (next.min(turn.position), turn.position);
            let is_whole = |it: &RangeInclusive<u32>| {
                *it.start() <= start && end <= it.end().saturating_add(1)
            };
            let is_unread = start < end && !self.read.iter().any(is_whole);
            let start = if is_unread { end } else { start };
            let room = rooms.range(..=end).next_back().filter(|it| *it.0 > start);
            let free = match room {
                Some((room_end, room_start)) => start.max(*room_start)..*room_end,
                None if start == end => end..end,
                None => {
                    self.awaited_from(turn, &all, &rooms)
                        .map_or(end, |it| it.clamp(start, end))..end
                }
            };
            if is_spoken(turn) || is_unread {
                row.last_spoken = slot;
            }
            row.gaps.push(Gap {
                is_unread,
                free,
                start,
                end,
            });
            row.turns.push((*turn).clone());
            next = turn.position.saturating_add(1);
        }
        row.gaps.push(Gap {
            is_unread: false,
            free: next..u32::MAX,
            start: next,
            end: u32::MAX,
        });
        row
    }

    /// Where the run of a turn begins, if its last turn is not stored: that call has failed, or is still running.
    fn awaited_from(&self, turn: &Turn, all: &[&Turn], rooms: &BTreeMap<u32, u32>) -> Option<u32> {
        let run = turn.run.as_ref()?;
        let from_last = &all[all.partition_point(|it| it.position < run.last)..];
        let mut at_last = from_last.iter().take_while(|it| it.position == run.last);
        let is_complete = at_last.any(|it| {
            let bounds = it.run.as_ref().map(|it| (it.first, it.last));
            it.id.is_none() || bounds == Some((run.first, run.last))
        });
        let has_moved = rooms
            .values()
            .any(|start| run.first < *start && *start <= run.last);
        (!is_complete && !has_moved && self.is_read(run.last)).then_some(run.first)
    }
}
