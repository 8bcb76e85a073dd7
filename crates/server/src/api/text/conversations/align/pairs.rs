//! The best way to pair sent turns with slots, in order: a sequence alignment with costs for gaps.
//!
//! A transcript that continues its session pays for one gap, and so does one that is all new. So any overlap with the
//! session's beginning or end counts, whereas a match elsewhere must outweigh a second gap. A lone "ok" does not.

use engram_core::time::DAY_MILLIS;

use super::{Sent, Transcript, spoken_among, turn_in};
use crate::api::memories::turns::turn::{Kind, Turn};
use crate::api::text::conversations::view::Slot;

/// A vacancy weighs 1, so all vacancies of a request weigh less than this unit.
const POINT: i64 = 2_048;
/// The cost of leaving out any number of spoken turns of the session.
const GAP: i64 = 40 * POINT;
/// The cost of leaving out one of them between two matches, if that is less.
const STEP: i64 = 4 * POINT;
/// The cost of new spoken turns before a match.
const INSERTION: i64 = 40 * POINT;
/// The weight of a spoken turn, which gains a point for each of its first bytes.
const SPOKEN: i64 = 16 * POINT;
const WEIGHED_BYTES: usize = 32;
/// The weight of a turn of a tool or the system. Those repeat often.
const ASIDE: i64 = 4 * POINT;
/// What an equal date adds.
const SAME_DATE: i64 = 8 * POINT;
/// The weight of a turn that its id, its time or its request identifies.
const CERTAIN: i64 = 200 * POINT;

/// A short exchange has at most so many spoken turns, and repeats fewer than so many bytes.
const EXCHANGE_TURNS: usize = 2;
const EXCHANGE_BYTES: usize = 128;
/// The turns at the end of a session that an edit or a regenerated reply leaves behind.
const ABANDONED_TURNS: usize = 2;

/// The index of a sent turn, and that of its slot.
pub(super) type Pair = (usize, usize);

/// An alignment of the turns so far.
#[derive(Clone, Copy)]
struct Chain {
    score: i64,
    /// The index of its last link.
    last: Option<u32>,
}

struct Link {
    sent: u32,
    slot: u32,
    previous: Option<u32>,
}

/// The first wins a tie.
fn better(one: Option<Chain>, other: Option<Chain>) -> Option<Chain> {
    match (one, other) {
        (Some(first), Some(second)) if second.score > first.score => other,
        _ => one.or(other),
    }
}

fn less(chain: Option<Chain>, cost: i64) -> Option<Chain> {
    chain.map(|Chain { score, last }| Chain {
        score: score - cost,
        last,
    })
}

/// What it costs to leave a slot out between two matches.
pub(super) fn cost_of(slot: &Slot) -> i64 {
    match slot {
        Slot::Turn(turn) if turn.id.is_some() && turn.gist.kind == Kind::Spoken => STEP,
        Slot::Unread => GAP,
        _ => 0,
    }
}

impl Transcript {
    pub(super) fn weight(&self, sent: &Sent, turn: &Turn, heeds_time: bool) -> Option<i64> {
        if sent.names(turn) {
            return Some(CERTAIN);
        }
        let is_alone = self.turns.len() == 1;
        let time = sent.millis.filter(|_| heeds_time);
        let is_other_time =
            time.is_some_and(|it| it != turn.millis && (is_alone || !sent.has_the_time_of(turn)));
        if !sent.says_the_same_as(turn) || is_other_time {
            return None;
        }
        let is_repeated = (turn.run.as_ref()).is_some_and(|it| it.request == self.request);
        let time = time.filter(|it| *it == turn.millis);
        if is_repeated || time.is_some_and(|it| is_alone || it % DAY_MILLIS != 0) {
            return Some(CERTAIN);
        }
        let text = match sent.gist.kind {
            Kind::Spoken => SPOKEN + sent.gist.bytes.min(WEIGHED_BYTES) as i64 * POINT,
            Kind::Tool | Kind::System => ASIDE,
        };
        Some(text + time.map_or(0, |_| SAME_DATE))
    }

    /// Drops the pairs after the last gap, if they are too weak to stand alone and the session goes on. Those are new turns
    /// that repeat old ones.
    pub(super) fn drop_weak_end(&self, slots: &[Slot], pairs: &mut Vec<Pair>) {
        let is_gap = |slots: &[Slot]| slots.iter().any(|it| cost_of(it) > 0);
        let gap = (pairs.windows(2)).rposition(|two| is_gap(&slots[two[0].1 + 1..two[1].1]));
        let Some((gap, last)) = gap.zip(pairs.last()).filter(|_| !self.is_part()) else {
            return;
        };
        let weight = |(at, slot): &Pair| match &slots[*slot] {
            Slot::Turn(turn) => self.weight(&self.turns[*at], turn, true),
            _ => None,
        };
        let evidence: i64 = pairs[gap + 1..].iter().filter_map(weight).sum();
        if evidence <= GAP && is_gap(&slots[last.1 + 1..]) {
            pairs.truncate(gap + 1);
        }
    }

    /// Whether the transcript is a short exchange that matches the middle of its session. People repeat such exchanges,
    /// and a doubled turn does less harm than a lost one.
    pub(super) fn is_said_again(&self, slots: &[Slot], pairs: &[Pair]) -> bool {
        let Some((first, last)) = pairs.first().zip(pairs.last()).filter(|_| !self.is_part())
        else {
            return false;
        };
        let abandoned = match last.0 + 1 < self.turns.len() {
            true => ABANDONED_TURNS,
            false => 0,
        };
        let matches_by_text_alone = |(at, slot): &Pair| {
            let sent = &self.turns[*at];
            turn_in(&slots[*slot]).is_some_and(|turn| {
                turn.id.is_some()
                    && sent.millis != Some(turn.millis)
                    && self.weight(sent, turn, true) != Some(CERTAIN)
            })
        };
        // A window that slides turn by turn matches the turns of different requests.
        let run = |pair: &Pair| turn_in(&slots[pair.1]).map(|it| &it.run);
        let gists = pairs.iter().map(|it| &self.turns[it.0].gist);
        let spoken = gists.filter(|it| it.kind == Kind::Spoken);
        spoken_among(&slots[..first.1]) > 0
            && spoken_among(&slots[last.1 + 1..]) > abandoned
            && self
                .turns
                .iter()
                .filter(|it| it.gist.kind == Kind::Spoken)
                .count()
                <= EXCHANGE_TURNS
            && spoken.map(|it| it.bytes).sum::<usize>() < EXCHANGE_BYTES
            && run(first) == run(last)
            && pairs.iter().all(matches_by_text_alone)
    }

    /// Pairs the turns from `first` on. It takes one step for each turn and slot.
    pub(super) fn pairs(&self, first: usize, slots: &[Slot], heeds_time: bool) -> Vec<Pair> {
        let costs = Vec::from_iter(slots.iter().map(cost_of));
        let last_costly = costs.iter().rposition(|it| *it > 0);
        let start = Some(Chain {
            score: 0,
            last: None,
        });
        // Of equal alignments, one that reaches the session's end is better if new turns follow.
        let mut best = less(start, last_costly.map_or(0, |_| GAP + POINT));
        // The chains that end just before each slot. Since its last link, an `interrupted` one has had new spoken turns.
        // A `loose` one ends in vacancies that follow no match, so a match must follow them directly.
        let mut adjacent = vec![None; slots.len() + 1];
        let (mut interrupted, mut loose) = (adjacent.clone(), adjacent.clone());
        adjacent[0] = start;
        let mut links = Vec::new();
        for (at, sent) in self.turns.iter().enumerate().skip(first) {
            let is_last = at + 1 == self.turns.len();
            // The best chains that reach this slot for free, and those that have paid for what they leave out.
            let (mut held, mut touching, mut sliding) = (None, None, None);
            let (mut stepping, mut jumping) = (None, None);
            let (mut now_adjacent, mut now_loose) = (Vec::new(), Vec::new());
            for (slot, content) in slots.iter().enumerate() {
                touching = better(touching, better(adjacent[slot], interrupted[slot]));
                sliding = better(sliding, loose[slot].take());
                if slot > 0 || self.cursor.is_some() {
                    held = better(held, adjacent[slot]);
                    stepping = better(stepping, adjacent[slot]);
                }
                let any = better(better(touching, sliding), better(stepping, jumping));
                let mut extend = |chain: Option<Chain>, weight: i64| {
                    let Chain { score, last } = chain?;
                    links.push(Link {
                        sent: at as u32,
                        slot: slot as u32,
                        previous: last,
                    });
                    Some(Chain {
                        score: score + weight,
                        last: Some(links.len() as u32 - 1),
                    })
                };
                let rest = match last_costly > Some(slot) {
                    true => GAP + i64::from(!is_last) * POINT,
                    false => 0,
                };
                match content {
                    Slot::Turn(turn) => {
                        if let Some(weight) = self.weight(sent, turn, heeds_time) {
                            let chain = extend(any, weight);
                            best = better(best, less(chain, rest));
                            now_adjacent.push((slot + 1, chain));
                        }
                    }
                    Slot::Forgotten(_) | Slot::Awaited if !sent.is_stored => {
                        let chain = extend(held, 1);
                        // The turn that follows the vacancies may be in the next request.
                        if is_last && self.is_part() && matches!(content, Slot::Forgotten(_)) {
                            best = better(best, less(chain, rest));
                        }
                        now_adjacent.push((slot + 1, chain));
                        now_loose.push((slot + 1, extend(any, 1)));
                    }
                    _ => {}
                }
                if costs[slot] > 0 {
                    jumping = better(jumping, less(touching, GAP));
                    stepping = less(stepping, costs[slot]);
                    (held, touching, sliding) = (None, None, None);
                }
            }
            if sent.gist.kind == Kind::Spoken {
                for (old, new) in interrupted.iter_mut().zip(&mut adjacent) {
                    *old = better(*old, less(new.take(), INSERTION));
                }
            }
            for (slot, chain) in now_adjacent {
                adjacent[slot] = better(adjacent[slot], chain);
            }
            for (slot, chain) in now_loose {
                loose[slot] = chain;
            }
        }
        let link = |index: Option<u32>| index.map(|it| &links[it as usize]);
        let chain =
            std::iter::successors(link(best.and_then(|it| it.last)), |it| link(it.previous));
        let mut pairs = Vec::from_iter(chain.map(|it| (it.sent as usize, it.slot as usize)));
        pairs.reverse();
        pairs
    }
}
