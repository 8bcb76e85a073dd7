//! Which turns of a transcript its session has, has forgotten, or lacks (ADR 0049). No I/O.

mod pairs;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use engram_core::scope::split_id;
use engram_core::time::DAY_MILLIS;

use self::pairs::{Pair, cost_of};
use super::view::{Cursor, Slot};
use crate::api::memories::turns::turn::{Gist, Kind, Turn};

/// Turns whose times are this close were stamped when they were sent.
const STAMPED_WITHIN_MILLIS: u64 = 1_000;
/// Different texts by which a transcript is recognised although its times have changed.
const RESTAMPED_TEXTS: usize = 8;
/// Two texts are enough if the transcript follows them this soon. Later, they may be a routine that is said again.
const RESTAMPED_SOON_MILLIS: u64 = 10 * 60 * 1_000;
/// A turn is said before it is stored, but a local time without its zone can seem this much later.
const ZONE_AHEAD_MILLIS: i64 = 14 * 60 * 60 * 1_000;
/// New spoken turns at the end of a part that count as an edit within the transcript.
const EDITED_TURNS: usize = 16;

#[derive(Clone, Debug)]
pub(super) struct Sent {
    /// The id that the caller gave it, as it is stored.
    pub id: Option<String>,
    /// A memory has that id.
    pub is_stored: bool,
    pub millis: Option<i64>,
    pub gist: Gist,
}

/// What one request has of one session.
#[derive(Clone, Debug)]
pub(super) struct Transcript {
    pub turns: Vec<Sent>,
    /// A digest of the request's id.
    pub request: String,
    pub cursor: Option<Cursor>,
    /// The request is so large that another may follow.
    pub is_cut: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Without a position, it goes before the next turn that has one, or else to the end.
    New(Option<u32>),
    Stored(String, u32),
    Forgotten(u32),
}

pub(super) struct Alignment {
    pub places: Vec<Place>,
    /// The index of the first turn after the system prompts.
    pub head: usize,
    /// A turn that seems new may be in an unread part of the session.
    pub wants_more: bool,
}

impl Place {
    pub fn position(&self) -> Option<u32> {
        match self {
            Self::New(position) => *position,
            Self::Stored(_, position) | Self::Forgotten(position) => Some(*position),
        }
    }

    fn of(slot: &Slot) -> Self {
        match slot {
            Slot::Turn(turn) => match &turn.id {
                Some(id) => Self::Stored(id.clone(), turn.position),
                None => Self::Forgotten(turn.position),
            },
            Slot::Forgotten(position) => Self::Forgotten(*position),
            Slot::Awaited | Slot::Unread => Self::New(None),
        }
    }
}

impl Sent {
    /// Two ids name two turns, so a message with a new id can only repeat a turn that is forgotten or came without one.
    fn says_the_same_as(&self, turn: &Turn) -> bool {
        let (digest, stored) = (self.gist.digest, &turn.gist);
        (digest == stored.digest || stored.kind == Kind::Tool && digest == stored.core)
            && (self.id.is_none() || (turn.id.is_none() || turn.is_id_derived) && !self.is_stored)
    }

    fn has_the_time_of(&self, turn: &Turn) -> bool {
        self.millis.is_none_or(|time| match turn.is_time_assumed {
            // A trace keeps no assumed time.
            true => turn.id.is_none() || time <= turn.millis.saturating_add(ZONE_AHEAD_MILLIS),
            false => time == turn.millis,
        })
    }

    fn names(&self, turn: &Turn) -> bool {
        let is_alias = |id| !self.is_stored && turn.alias.as_deref() == Some(split_id(id).1);
        (self.id.as_deref()).is_some_and(|id| self.id == turn.id || is_alias(id))
    }
}

fn turn_in(slot: &Slot) -> Option<&Turn> {
    match slot {
        Slot::Turn(turn) => Some(turn),
        _ => None,
    }
}

fn spoken_among(slots: &[Slot]) -> usize {
    slots.iter().filter(|it| cost_of(it) > 0).count()
}

/// The slot of each sent turn, while it is being found.
struct Matching<'a> {
    transcript: &'a Transcript,
    slots: &'a [Slot],
    /// In order, whereas `chosen` may not be.
    pairs: Vec<Pair>,
    chosen: Vec<Option<usize>>,
    is_taken: Vec<bool>,
}

impl Transcript {
    fn is_part(&self) -> bool {
        self.is_cut || self.cursor.is_some()
    }

    pub fn align(&self, slots: &[Slot]) -> Alignment {
        let is_prompt = |it: &Sent| it.gist.kind == Kind::System && it.id.is_none();
        let head = self.turns.iter().position(|it| !is_prompt(it));
        let head = head.filter(|_| self.cursor.is_none()).unwrap_or(0);
        let timely = self.pairs(head, slots, true);
        let restamped = self.restamped_pairs(head, slots, timely.len());
        let mut pairs = restamped.unwrap_or(timely);
        self.prefer_overlap(head, slots, &mut pairs);
        self.drop_weak_end(slots, &mut pairs);
        if self.is_said_again(slots, &pairs) {
            pairs.clear();
        }
        let mut matching = Matching {
            transcript: self,
            slots,
            pairs: Vec::new(),
            chosen: vec![None; self.turns.len()],
            is_taken: vec![false; slots.len()],
        };
        for (at, slot) in &pairs {
            matching.choose(*at, Some(*slot));
        }
        matching.pairs = pairs;
        matching.add_stragglers(head);
        matching.add_prompts(head);
        Alignment {
            places: matching.places(head),
            head,
            wants_more: matching.wants_more(head),
        }
    }

    /// Prefers the overlap of a window with the session's end, if the pairs are more only by repeating its texts. Those
    /// repetitions are new turns, although an earlier part of the session has the like.
    fn prefer_overlap(&self, head: usize, slots: &[Slot], pairs: &mut Vec<Pair>) {
        if self.is_part() {
            return;
        }
        let is_opening = |(count, pair): &(usize, &Pair)| spoken_among(&slots[..pair.1]) <= *count;
        let opening = pairs.iter().enumerate().take_while(is_opening).count();
        if opening == pairs.len() {
            return;
        }
        // A window may follow the first turns of its chat.
        for kept in [0, opening] {
            let (first, rest) = (
                pairs[..kept].last().map_or(head, |it| it.0 + 1),
                &pairs[kept..],
            );
            let overlap = |length: usize| (first..).zip(slots.len() - length..slots.len());
            let is_match = |(at, slot): Pair| {
                let weigh = |turn| self.weight(&self.turns[at], turn, true);
                turn_in(&slots[slot]).and_then(weigh).is_some()
            };
            let length = (1..=rest.len()).rfind(|it| overlap(*it).all(is_match));
            let overlap = Vec::from_iter(overlap(length.unwrap_or(0)));
            let digest = |pair: &Pair| self.turns[pair.0].gist.digest;
            let texts = BTreeSet::from_iter(overlap.iter().map(digest));
            if rest.iter().all(|it| texts.contains(&digest(it))) {
                pairs.truncate(kept);
                pairs.extend(overlap);
                return;
            }
        }
    }

    /// Some applications give all turns the time at which they send them. A mere date is no such time.
    fn stamp(&self, head: usize) -> Option<i64> {
        let stamp = self.turns[head].millis.filter(|it| it % DAY_MILLIS != 0)?;
        let is_near = |time: i64| time.abs_diff(stamp) <= STAMPED_WITHIN_MILLIS;
        let mut turns = self.turns[head..].iter();
        (turns.all(|it| it.millis.is_some_and(is_near))).then_some(stamp)
    }

    /// The pairs of a transcript with a [stamp](Self::stamp), if they are more than the `timely` ones with equal times.
    fn restamped_pairs(&self, head: usize, slots: &[Slot], timely: usize) -> Option<Vec<Pair>> {
        let stamp = (self.stamp(head)).filter(|_| head + timely < self.turns.len())?;
        let pairs = self.pairs(head, slots, false);
        let restamped = Vec::from_iter(pairs.iter().filter_map(|(at, slot)| {
            let turn = turn_in(&slots[*slot])?;
            (!self.turns[*at].has_the_time_of(turn)).then_some((*at, turn))
        }));
        let ((at, latest), (_, slot)) = (*restamped.last()?, *pairs.last()?);
        let texts = BTreeSet::from_iter(restamped.iter().map(|it| it.1.gist.digest)).len();
        let goes_on = at + 1 < self.turns.len() && spoken_among(&slots[slot + 1..]) == 0;
        let is_soon = stamp.abs_diff(latest.millis) <= RESTAMPED_SOON_MILLIS;
        let is_recognised = match texts >= RESTAMPED_TEXTS {
            true => goes_on || self.is_part(),
            false => goes_on && is_soon && texts > 1,
        };
        (is_recognised && pairs.len() > timely).then_some(pairs)
    }
}

impl Matching<'_> {
    fn choose(&mut self, at: usize, slot: Option<usize>) {
        if let Some(slot) = slot {
            (self.chosen[at], self.is_taken[slot]) = (Some(slot), true);
        }
    }

    fn free_turn(&self, slot: usize) -> Option<&Turn> {
        turn_in(self.slots.get(slot)?).filter(|_| !self.is_taken[slot])
    }

    fn position(&self, slot: usize) -> Option<u32> {
        Place::of(&self.slots[slot]).position()
    }

    /// The slots of the pairs on either side of a turn that has none.
    fn around(&self, at: usize) -> (Option<usize>, Option<usize>) {
        let (before, after) = (self.pairs).split_at(self.pairs.partition_point(|it| it.0 < at));
        (before.last().map(|it| it.1), after.first().map(|it| it.1))
    }

    /// Finds the turns that were inserted earlier, are stored in another order, or end a restamped transcript.
    fn add_stragglers(&mut self, head: usize) {
        let transcript = self.transcript;
        let is_restamped = transcript.cursor.is_some() && transcript.stamp(head).is_some();
        for (at, sent) in transcript.turns.iter().enumerate().skip(head) {
            if self.chosen[at].is_some() {
                continue;
            }
            let (before, after) = self.around(at);
            let [low, high] = [before, after].map(|it| it.and_then(|slot| self.position(slot)));
            let is_exact = |turn: &Turn| {
                let has_its_time = sent.millis == Some(turn.millis);
                has_its_time && turn.millis % DAY_MILLIS != 0
            };
            let fits = |turn: &Turn| {
                let is_between = low <= Some(turn.position) && Some(turn.position) <= high;
                sent.says_the_same_as(turn)
                    && (is_between && sent.has_the_time_of(turn) || is_exact(turn))
            };
            let equal = (0..self.slots.len()).rfind(|it| self.free_turn(*it).is_some_and(fits));
            let next = match at.checked_sub(1) {
                Some(previous) => self.chosen[previous].map(|it| it + 1),
                None => transcript.cursor.as_ref().map(|_| 0),
            };
            let is_same = |turn: &Turn| {
                sent.says_the_same_as(turn) && (is_restamped || sent.has_the_time_of(turn))
            };
            let found = equal.or(next.filter(|it| self.free_turn(*it).is_some_and(is_same)));
            self.choose(at, found);
        }
    }

    /// The system's turns at the start of the session, and those just before the first match.
    fn prompt_slots(&self) -> Vec<usize> {
        let spoken = self.slots.iter().position(|it| cost_of(it) > 0);
        let shared = spoken.and_then(|it| self.position(it));
        let is_opening = |slot: &usize| {
            spoken.is_none_or(|it| *slot < it) || shared.is_some() && self.position(*slot) == shared
        };
        let first = self.pairs.first().map_or(0, |it| it.1);
        let near = (0..first).rev();
        let near = near.take_while(|it| cost_of(&self.slots[*it]) == 0);
        let opening = (0..self.slots.len()).take_while(is_opening);
        let is_prompt = |slot: &usize| match &self.slots[*slot] {
            Slot::Turn(turn) => turn.gist.kind == Kind::System,
            Slot::Forgotten(position) => *position == 0,
            Slot::Awaited | Slot::Unread => false,
        };
        opening.chain(near).filter(is_prompt).collect()
    }

    /// A changed prompt takes the place of the stored one. The less they are alike, the more of the chat must match.
    fn add_prompts(&mut self, head: usize) {
        let prompts = &self.transcript.turns[..head];
        let has_matches = !self.pairs.is_empty();
        // Chats often open alike, so a transcript that parts from its session may be that of another user.
        let is_same_chat = self.pairs.last().is_some_and(|last| {
            self.transcript.is_cut && self.pairs.len() * 2 > self.transcript.turns.len()
                || spoken_among(&self.slots[last.1 + 1..]) == 0
        });
        let first = self.pairs.first().map_or(0, |it| it.1);
        let is_whole = is_same_chat && spoken_among(&self.slots[..first]) == 0;
        let (all, usual) = (Vec::from_iter(0..self.slots.len()), self.prompt_slots());
        for round in 0..4 {
            for (at, sent) in prompts.iter().enumerate() {
                let is_timely = |turn: &Turn| has_matches || sent.has_the_time_of(turn);
                let fits = |slot: &usize| match (round, self.free_turn(*slot)) {
                    (0, Some(turn)) => turn.gist.digest == sent.gist.digest && is_timely(turn),
                    (1, Some(turn)) => turn.gist.core == sent.gist.core && is_timely(turn),
                    (2, Some(turn)) => is_same_chat && turn.gist.resembles(&sent.gist),
                    (3, _) => is_whole && !self.is_taken[*slot],
                    _ => false,
                };
                if self.chosen[at].is_none() {
                    let among = if round == 0 { &all } else { &usual };
                    let found = among.iter().copied().find(fits);
                    self.choose(at, found);
                }
            }
        }
    }

    fn places(&self, head: usize) -> Vec<Place> {
        let place =
            |slot: &Option<usize>| slot.map_or(Place::New(None), |it| Place::of(&self.slots[it]));
        let mut places = Vec::from_iter(self.chosen.iter().map(place));
        if !self.pairs.is_empty() {
            // The next transcript looks for its prompts at the start, wherever its turns are.
            let opening = self.slots.iter().map_while(turn_in);
            let opening = opening.take_while(|it| it.gist.kind == Kind::System).last();
            for place in places[..head]
                .iter_mut()
                .filter(|it| it.position().is_none())
            {
                *place = Place::New(Some(opening.map_or(0, |it| it.position)));
            }
        }
        // An edit at the end of a part stays in its place, so that the next part goes on from there.
        if let Some(last) = self.chosen.iter().rposition(Option::is_some)
            && let Some(slot) = self.chosen[last]
            && self.transcript.is_cut
            && last >= head
        {
            let new = &self.transcript.turns[last + 1..];
            let spoken = new.iter().filter(|it| it.gist.kind == Kind::Spoken).count();
            if spoken <= EDITED_TURNS && self.slots.len() - slot - 1 > new.len() {
                places[last + 1..].fill(Place::New(self.position(slot)));
            }
        }
        places
    }

    fn wants_more(&self, head: usize) -> bool {
        let transcript = self.transcript;
        let is_unread = |it: &Slot| matches!(it, Slot::Unread);
        let near = transcript.turns.len();
        let may_be_unread = |at: usize| {
            let (before, after) = self.around(at);
            let between = before.map_or(0, |it| it + 1)..after.unwrap_or(self.slots.len());
            let between = &self.slots[between];
            let is_anchored = before.is_some() || transcript.cursor.is_some();
            let mut costly = between.iter().filter(|it| cost_of(it) > 0);
            match after {
                None => (is_anchored || transcript.is_cut) && costly.any(is_unread),
                Some(_) => {
                    is_anchored && costly.clone().take(near).any(is_unread)
                        || costly.rev().take(near).any(is_unread)
                }
            }
        };
        let is_new = |at: usize| self.chosen[at].is_none() && !transcript.turns[at].is_stored;
        let begins_run = |at: &usize| is_new(*at) && (*at == head || !is_new(*at - 1));
        (head..transcript.turns.len())
            .filter(begins_run)
            .any(may_be_unread)
    }
}
