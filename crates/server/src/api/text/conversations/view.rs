//! The parts of a session that a call has read, as the row of slots with which a transcript is aligned. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use engram_proto::v1;

use crate::api::memories::turns::turn::Turn;

/// Vacant positions that one alignment considers, beyond two for each gap.
const VACANCIES_MAX: usize = 4_096;

#[derive(Clone, Debug)]
pub(super) enum Slot {
    Turn(Turn),
    /// Its turn was removed without a trace.
    Forgotten(u32),
    /// A call that has failed, or is still running, has yet to store its turn.
    Awaited,
    Unread,
}

/// The turn with which the previous request of a transcript ended.
#[derive(Clone, Debug)]
pub(super) struct Cursor {
    pub id: String,
    pub position: u32,
}

#[derive(Default)]
pub(super) struct View {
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

    pub fn mark_read(&mut self, positions: RangeInclusive<u32>) {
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

    pub fn has(&self, id: &str) -> bool {
        self.turns.contains_key(id)
    }

    /// The last turn that exists before a position.
    pub fn before(&self, position: u32) -> Option<&Turn> {
        let earlier = self.turns.values().filter(|it| it.position < position);
        earlier.max_by_key(|it| (it.position, it.millis))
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

    /// The slots after the cursor, for a transcript with `sent` turns.
    pub fn slots(&self, cursor: Option<&Cursor>, sent: usize) -> Vec<Slot> {
        let all = self.ordered();
        let skipped = cursor.map_or(0, |cursor| {
            let own = all.iter().position(|it| it.id.as_ref() == Some(&cursor.id));
            let passed = || all.partition_point(|it| it.position <= cursor.position);
            own.map_or_else(passed, |at| at + 1)
        });
        let is_gap = |pair: &&[&Turn]| pair[1].position - pair[0].position > 1;
        let gaps = 1 + all.windows(2).filter(is_gap).count();
        let kept = (VACANCIES_MAX / 2 / gaps).min(sent).max(1) as u32;
        let mut next = cursor.map_or(0, |it| it.position.saturating_add(1));
        let mut slots = Vec::new();
        for turn in &all[skipped..] {
            if next < turn.position {
                let awaited = self.awaited_from(turn, &all).unwrap_or(u32::MAX);
                self.add_gap(next..turn.position, awaited, kept, &mut slots);
            }
            next = turn.position.saturating_add(1);
            slots.push(Slot::Turn((*turn).clone()));
        }
        slots
    }

    /// Where the run of a turn begins, if its last turn is not stored.
    fn awaited_from(&self, turn: &Turn, all: &[&Turn]) -> Option<u32> {
        let run = turn.run.as_ref()?;
        let from_last = &all[all.partition_point(|it| it.position < run.last)..];
        let mut at_last = from_last.iter().take_while(|it| it.position == run.last);
        let is_complete = at_last.any(|it| {
            let bounds = it.run.as_ref().map(|it| (it.first, it.last));
            it.id.is_none() || bounds == Some((run.first, run.last))
        });
        (!is_complete && self.is_read(run.last)).then_some(run.first)
    }

    /// Of each stretch of vacant positions, only `kept` at either end get a slot.
    fn add_gap(&self, gap: Range<u32>, awaited: u32, kept: u32, slots: &mut Vec<Slot>) {
        let mut next = gap.start;
        for read in &self.read {
            let start = next.max(*read.start());
            let end = gap.end.min(read.end().saturating_add(1));
            if start >= end {
                continue;
            }
            slots.extend((next < start).then_some(Slot::Unread));
            let middle = end.min(start.saturating_add(kept));
            let vacant = (start..middle).chain(middle.max(end.saturating_sub(kept))..end);
            slots.extend(vacant.map(|position| match position >= awaited {
                true => Slot::Awaited,
                false => Slot::Forgotten(position),
            }));
            next = end;
        }
        slots.extend((next < gap.end).then_some(Slot::Unread));
    }
}
