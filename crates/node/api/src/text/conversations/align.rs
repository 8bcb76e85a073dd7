//! Which messages of a list its session has, or had (ADR 0049). No I/O.
//!
//! Ids and times of day decide first. Between those, the other messages are compared by text, as in a diff.

use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::Range;

use engram_core::scope::split_id;
use engram_core::time::DAY_MILLIS;

use super::batch::{Batch, Message, Session};
use super::view::Row;
use crate::base::failure::InputError;
use crate::memories::turns::turn::{Kind, Turn};

/// Pairs of equal texts that are compared to match one request with one session.
const COMPARED_TEXTS_MAX: usize = 64 << 20;
/// A turn is said before it is stored, but a local time without its zone can seem this much later.
const ZONE_AHEAD_MILLIS: i64 = 14 * 60 * 60 * 1_000;
/// The weight of a spoken turn in a passage. The others weigh 1, because applications drop and repeat them freely.
const SPOKEN_WEIGHT: u64 = 1 << 16;

/// The index of a message, and that of its turn in the [`Row`].
pub(super) type Pair = (usize, usize);

/// Of two passages, the one with the greater rank is paired first.
type Rank = (u64, usize);

pub(super) struct Alignment<'a> {
    pub batch: &'a Batch,
    pub session: &'a Session,
    pub row: &'a Row,
    /// The index of the first message after the system prompts.
    pub head: usize,
    /// The turn of each message.
    pub slots: Vec<Option<usize>>,
    /// Those of the pairs that are in the same order on both sides, without the prompts.
    pub anchors: Vec<Pair>,
    /// An id, a time or the request's id has identified a turn.
    pub is_certain: bool,
}

/// The messages and the turns between two anchors.
pub(super) struct Stretch {
    pub messages: Range<usize>,
    pub slots: Range<usize>,
}

impl Message {
    /// A mere date tells no turns of its day apart.
    pub(crate) fn time_of_day(&self) -> Option<i64> {
        self.millis().filter(|it| it % DAY_MILLIS != 0)
    }

    /// Two ids name two turns, so a message with a new id can only repeat a turn that is forgotten or came without one.
    pub fn repeats(&self, turn: &Turn) -> bool {
        let is_without_calls = turn.gist.kind != Kind::System && self.gist.digest == turn.gist.core;
        (self.gist.digest == turn.gist.digest || is_without_calls)
            && (self.id.is_none() || turn.id.is_none() || turn.is_id_derived)
    }

    pub(crate) fn fits_time_of(&self, turn: &Turn) -> bool {
        self.millis().is_none_or(|time| match turn.is_time_assumed {
            // A trace keeps no assumed time.
            true => turn.id.is_none() || time <= turn.millis.saturating_add(ZONE_AHEAD_MILLIS),
            false => time == turn.millis,
        })
    }
}

impl<'a> Alignment<'a> {
    pub fn of(batch: &'a Batch, session: &'a Session, row: &'a Row) -> Result<Self, InputError> {
        let is_prompt = |it: &Message| it.gist.kind == Kind::System && it.id.is_none();
        let head = session.messages.iter().position(|it| !is_prompt(it));
        let mut all = Self {
            batch,
            session,
            row,
            head: head.filter(|_| session.after.is_none()).unwrap_or(0),
            slots: vec![None; session.messages.len()],
            anchors: Vec::new(),
            is_certain: false,
        };
        all.identify();
        let mut pairs = all.equal_texts(all.stretches(), true)?;
        if !all.is_certain && !all.is_resent(&pairs) {
            pairs.clear();
        }
        for (at, slot) in &pairs {
            all.slots[*at] = Some(*slot);
        }
        all.anchors.extend(pairs);
        all.anchors.sort_unstable();
        all.match_prompts();
        Ok(all)
    }

    /// Whether the message is neither in the row nor stored elsewhere under its id.
    pub fn is_new(&self, at: usize) -> bool {
        let id = self.session.messages[at].id.as_ref();
        self.slots[at].is_none() && !id.is_some_and(|it| self.row.passed.contains_key(it))
    }

    pub fn stretches(&self) -> Vec<Stretch> {
        let (mut at, mut slot, mut all) = (self.head, 0, Vec::new());
        let end = (self.slots.len(), self.row.turns.len());
        for next in self.anchors.iter().copied().chain([end]) {
            all.push(Stretch {
                messages: at..next.0,
                slots: slot..next.1,
            });
            (at, slot) = (next.0 + 1, next.1 + 1);
        }
        all
    }

    /// Finds the turns that an id or a time names, and those that an earlier attempt of this request has stored.
    fn identify(&mut self) {
        let (session, turns) = (self.session, &self.row.turns);
        let (mut ids, mut aliases) = (HashMap::new(), HashMap::new());
        for (slot, turn) in turns.iter().enumerate() {
            ids.extend(turn.id.as_deref().map(|it| (it, slot)));
            aliases.extend(turn.alias.as_deref().map(|it| (it, slot)));
        }
        let mut is_taken = vec![false; turns.len()];
        for (at, message) in session.messages.iter().enumerate() {
            let named = |id: &str| ids.get(id).or_else(|| aliases.get(split_id(id).1)).copied();
            let slot = message.id.as_deref().and_then(named);
            self.slots[at] = slot.filter(|it| !std::mem::replace(&mut is_taken[*it], true));
        }
        let mut said = HashMap::<_, VecDeque<usize>>::new();
        let sent = session
            .messages
            .iter()
            .map(|it| (it.time_of_day(), it.gist.digest));
        let sent: HashSet<_> = sent.collect();
        // Forgotten turns that the list lacks under their speaker's name, which may have changed.
        let mut renamed = HashMap::new();
        for (slot, turn) in turns.iter().enumerate().filter(|it| !is_taken[it.0]) {
            let is_own = (turn.run.as_ref()).is_some_and(|it| it.request == self.batch.request);
            let time = Some(turn.millis).filter(|it| !turn.is_time_assumed && it % DAY_MILLIS != 0);
            if is_own || time.is_some() {
                let equal = said.entry((time, turn.gist.digest)).or_default();
                equal.push_back(slot);
            }
            if turn.id.is_none() && !sent.contains(&(time, turn.gist.digest)) {
                renamed.extend(time.zip(turn.gist.nameless).map(|it| (it, slot)));
            }
        }
        for (at, message) in session.messages.iter().enumerate().skip(self.head) {
            let equal = said.get_mut(&(message.time_of_day(), message.gist.digest));
            if let Some(equal) = equal.filter(|_| self.is_new(at) && !session.is_restored()) {
                self.slots[at] = equal.pop_front().filter(|it| message.repeats(&turns[*it]));
            }
            if self.is_new(at) && !session.is_restored() {
                let key = message.time_of_day().zip(message.gist.nameless);
                self.slots[at] = key.and_then(|it| renamed.remove(&it));
            }
            let is_onward = |slot: &usize| self.anchors.last().is_none_or(|it| it.1 < *slot);
            let slot = self.slots[at].filter(is_onward);
            self.anchors.extend(slot.map(|it| (at, it)));
        }
        self.is_certain = !self.anchors.is_empty();
    }

    /// Pairs the heaviest common passage of each stretch, and then those on either side of it.
    pub fn equal_texts(
        &self,
        mut stretches: Vec<Stretch>,
        heeds_time: bool,
    ) -> Result<Vec<Pair>, InputError> {
        let (messages, turns) = (&self.session.messages, &self.row.turns);
        let mut index = HashMap::<u64, Vec<usize>>::new();
        for (slot, turn) in turns.iter().enumerate() {
            index.entry(turn.gist.digest).or_default().push(slot);
            if turn.gist.core != turn.gist.digest {
                index.entry(turn.gist.core).or_default().push(slot);
            }
        }
        let (mut pairs, mut compared) = (Vec::new(), 0);
        while let Some(Stretch {
            messages: within,
            slots,
        }) = stretches.pop()
        {
            let mut best = None::<(Rank, usize, usize, usize)>;
            let mut before = Vec::<(usize, usize, u64)>::new();
            for at in within.clone() {
                let message = &messages[at];
                let equal = index.get(&message.gist.digest).filter(|_| self.is_new(at));
                let equal = equal.map_or(&[][..], Vec::as_slice);
                let [first, end] =
                    [slots.start, slots.end].map(|edge| equal.partition_point(|it| *it < edge));
                compared += end - first;
                let fits = |slot: &&usize| {
                    let turn = &turns[**slot];
                    message.repeats(turn) && (!heeds_time || message.fits_time_of(turn))
                };
                let weight = match message.gist.kind {
                    Kind::Spoken => SPOKEN_WEIGHT,
                    Kind::Tool | Kind::System => 1,
                };
                // The slot, the length and the weight of each passage that ends with this message.
                let mut ending = Vec::new();
                for slot in equal[first..end].iter().filter(fits).copied() {
                    let earlier = before.binary_search_by_key(&slot, |it| it.0 + 1).ok();
                    let earlier = earlier.filter(|_| !self.row.gaps[slot].is_unread);
                    let (_, length, sum) = earlier.map_or((0, 0, 0), |it| before[it]);
                    ending.push((slot, length + 1, sum + weight));
                    let rank = self.rank(slot, sum + weight);
                    if best.is_none_or(|(known, ..)| known < rank) {
                        best = Some((rank, at - length, slot - length, length + 1));
                    }
                }
                before = ending;
            }
            if compared > COMPARED_TEXTS_MAX {
                let why =
                    "too many messages have equal texts to match them; give them ids or times";
                return Err(InputError::OverLimit(why.into()));
            }
            if let Some((_, at, slot, length)) = best {
                pairs.extend((at..at + length).zip(slot..));
                stretches.push(Stretch {
                    messages: within.start..at,
                    slots: slots.start..slot,
                });
                stretches.push(Stretch {
                    messages: at + length..within.end,
                    slots: slot + length..slots.end,
                });
            }
        }
        pairs.sort_unstable();
        Ok(pairs)
    }

    /// A list usually goes on at the session's end, but a part of a longer one where the part before has ended.
    fn rank(&self, last_slot: usize, weight: u64) -> Rank {
        match self.batch.more || self.session.after.is_some() {
            true => (weight, usize::MAX - last_slot),
            false if self.row.ends_at(last_slot) => (2 * weight, last_slot),
            false => (weight, last_slot),
        }
    }

    /// Whether equal texts show that the list repeats its session. One "ok" somewhere does not.
    fn is_resent(&self, pairs: &[Pair]) -> bool {
        let (session, row) = (self.session, self.row);
        let is_spoken = |it: &Message| it.gist.kind == Kind::Spoken;
        let spoken = pairs.iter().filter(|it| is_spoken(&session.messages[it.0]));
        let spoken = Vec::from_iter(spoken.copied());
        let Some(first) = spoken.first().or(pairs.first()) else {
            return false;
        };
        let continues = pairs[0].0 == self.head && row.ends_at(first.1);
        if session.is_alone {
            return continues && !session.is_restored();
        }
        let is_in_step = |two: &[Pair]| {
            let sent = session.messages[two[0].0 + 1..two[1].0].iter();
            let sent = sent.filter(|it| is_spoken(it)).count();
            sent == row.spoken(two[0].1 + 1..two[1].1).count()
                || row.turns[two[1].1].position - row.turns[two[0].1].position
                    == (two[1].0 - two[0].0) as u32
        };
        let end = row.turns.last().map_or(0, |it| it.position as usize);
        let is_whole = self.batch.more || end < session.messages.len();
        let has_its_place = |(at, slot): &Pair| {
            [*at, at - self.head].contains(&(row.turns[*slot].position as usize))
        };
        continues
            || session.after.is_some()
            || spoken.windows(2).any(is_in_step)
            || is_whole && pairs.iter().any(has_its_place)
    }

    /// A changed prompt takes the place of the stored one. The less they are alike, the more of the chat must match.
    fn match_prompts(&mut self) {
        let (session, row) = (self.session, self.row);
        let first = self.anchors.first().map(|it| it.1);
        let is_whole = first.is_some_and(|it| row.spoken(0..it).next().is_none());
        let is_free = |slot: &usize| !self.slots.contains(&Some(*slot));
        let free = (0..row.turns.len()).filter(|it| row.turns[*it].gist.kind == Kind::System);
        let mut free = Vec::from_iter(free.filter(|_| self.head > 0).filter(is_free));
        for round in 0..4 {
            for (at, prompt) in session.messages[..self.head].iter().enumerate() {
                let fits = |slot: &usize| {
                    let turn = &row.turns[*slot];
                    let is_timely = first.is_some() || prompt.fits_time_of(turn);
                    match round {
                        0 => is_timely && turn.gist.digest == prompt.gist.digest,
                        1 => is_timely && turn.gist.core == prompt.gist.core,
                        2 => Some(*slot) < first && turn.gist.resembles(&prompt.gist),
                        _ => Some(*slot) < first && is_whole,
                    }
                };
                if self.slots[at].is_none() {
                    self.slots[at] = free.iter().position(fits).map(|it| free.remove(it));
                }
            }
        }
    }

    /// Whether a message that seems new may be, or belong, in a part of the session that was not read.
    pub fn wants_more(&self) -> bool {
        let (messages, row) = (&self.session.messages, self.row);
        self.stretches().into_iter().any(|stretch| {
            let (start, end) = (stretch.slots.start, stretch.slots.end);
            let mut unread = (start..=end).filter(|it| row.gaps[*it].is_unread);
            let Some(first) = unread.next() else {
                return false;
            };
            let before = row.turns[start..first].last();
            let after = row.turns.get(unread.next_back().unwrap_or(first));
            let may_be_there = |message: &Message| match message.millis() {
                Some(time) => {
                    before.is_none_or(|it| !message.precedes(it))
                        && after.is_none_or(|it| time <= it.millis)
                }
                None => end == row.turns.len() && message.id.is_none() && !self.session.is_alone,
            };
            let mut new = stretch.messages.filter(|at| self.is_new(*at));
            new.any(|at| may_be_there(&messages[at]))
        })
    }
}
