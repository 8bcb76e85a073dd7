//! Ranks the turns of conversations by a weighted sum of signals (ADR 0049).
//!
//! An answer often shares no word with the question, but follows a turn that does. So the caller reads the [`candidates`]
//! of the legs, then the turns around the best of them ([`neighbourhoods`]), and passes all to [`Question::rank`].

mod form;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use self::form::{Form, asks_when};
use super::fusion::{self, DEPTH};
use super::{Hit, Scored, rounded};
use crate::conversation::{MessageMarks, USER};
use crate::text::{Term, Terms, tokens};
use crate::time::{DAY_MILLIS, NamedPeriod};
use crate::types::MemoryHash;

/// The least results of each leg.
pub const LEG_DEPTH: usize = 48;
/// The best candidates, whose neighbours are read.
const SEEDS: usize = 24;
/// Turns on each side that count as neighbours.
const REACH: u32 = 2;
/// The constant of the reciprocal ranks by which seeds are chosen.
const RANK_OFFSET: f64 = 10.0;
/// People report events afterwards, so this long after a period counts as inside. It is also how fast the signal fades.
pub const REPORTED_WITHIN_MILLIS: i64 = 7 * DAY_MILLIS;

/// Each signal, with its weight between people and with an assistant.
const SIGNALS: [(&str, f64, f64); 17] = [
    ("vector", 1.6, 2.3),
    ("keyword", 3.1, 1.6),
    ("speaker", 2.3, 0.0),
    ("previous turn", 0.8, -0.2),
    ("previous turn asks", 1.8, 0.2),
    ("two turns back", 1.5, 0.3),
    ("next turn", 0.9, 1.4),
    ("two turns ahead", 0.5, -0.1),
    ("best of session", 2.9, 2.4),
    ("words of session", 1.1, 0.7),
    ("date", 4.9, 1.2),
    ("when", 2.3, 0.0),
    ("length", 1.0, -0.35),
    ("question", -0.4, -0.1),
    ("first person", 0.4, 0.8),
    ("opening", 1.0, 1.3),
    ("role", 0.0, 0.3),
];

/// A message that was read, and how it matches the question.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Turn {
    /// Without the name of the session.
    pub marks: MessageMarks,
    pub form: Form,
    pub vector: Option<f64>,
    /// Its BM25 score for each of [`Question::terms`].
    pub terms: Vec<f64>,
}

pub type Turns = BTreeMap<MemoryHash, Turn>;

/// The results of all legs, each down to its depth, by their reciprocal ranks.
#[must_use]
pub fn candidates(legs: &[(&[Scored], usize)]) -> Vec<MemoryHash> {
    let mut all = BTreeMap::<MemoryHash, f64>::new();
    for (leg, depth) in legs {
        for (rank, found) in fusion::best(leg.to_vec(), *depth).into_iter().enumerate() {
            *all.entry(found.memory).or_default() += 1.0 / (RANK_OFFSET + rank as f64);
        }
    }
    let all = all
        .into_iter()
        .map(|(memory, score)| Scored { memory, score });
    let best = fusion::best(all.collect(), usize::MAX).into_iter();
    best.map(|it| it.memory).collect()
}

/// The bounds of the turn keys around the best candidates.
#[must_use]
pub fn neighbourhoods(candidates: &[MemoryHash], turns: &Turns) -> Vec<(String, String)> {
    let seeds = candidates.iter().filter_map(|it| turns.get(it)).take(SEEDS);
    let around = seeds.map(|it| &it.marks.turn).map(|key| {
        (
            key.at(key.position.saturating_sub(REACH)),
            key.at(key.position.saturating_add(REACH)),
        )
    });
    around.collect()
}

/// What ranking needs of a question.
pub struct Question<'a> {
    pub text: &'a str,
    pub terms: Vec<Term>,
    pub period: Option<NamedPeriod>,
}

/// Divides by the greatest, after negative values became 0.
fn relative(mut values: Vec<f64>) -> Vec<f64> {
    let top = values.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    values.iter_mut().for_each(|it| *it = it.max(0.0) / top);
    values
}

impl Question<'_> {
    /// All turns, best first, with scores from 1 down to 0.
    #[must_use]
    pub fn rank(&self, turns: &Turns) -> Vec<Hit> {
        let is_person = |it: &&Turn| it.marks.is_human() && it.marks.name().is_some();
        let is_between_people = turns.values().filter(is_person).count() * 4 > turns.len() * 3;
        let weights = SIGNALS.map(|(name, people, assistant)| {
            (name, if is_between_people { people } else { assistant })
        });
        let signals = self.signals(&Vec::from_iter(turns.values()), is_between_people);
        let hit = |((memory, turn), values): ((&MemoryHash, &Turn), [f64; SIGNALS.len()])| {
            let weighted = weights
                .iter()
                .zip(values)
                .map(|((name, weight), it)| (*name, weight * it));
            let signals = Vec::from_iter(weighted.filter(|(_, it)| *it != 0.0));
            Hit {
                memory: *memory,
                score: signals.iter().map(|(_, it)| it).sum(),
                vector: turn.vector,
                keyword: (!turn.terms.is_empty()).then(|| turn.terms.iter().sum()),
                relevance: 0.0,
                activation: 0.0,
                path: None,
                signals,
            }
        };
        let mut hits = Vec::from_iter(turns.iter().zip(signals).map(hit));
        hits.sort_by(|one, other| other.score.total_cmp(&one.score));
        let top = hits.first().map_or(0.0, |it| it.score);
        let floor = hits
            .iter()
            .take(DEPTH)
            .next_back()
            .map_or(0.0, |it| it.score);
        for hit in &mut hits {
            hit.score = if hit.score >= top {
                1.0
            } else {
                ((hit.score - floor) / (top - floor)).max(0.0)
            };
            hit.relevance = hit.score;
        }
        hits
    }

    /// The values of [`SIGNALS`] for each turn.
    fn signals(&self, turns: &[&Turn], is_between_people: bool) -> Vec<[f64; SIGNALS.len()]> {
        let (speaker, is_name) = self.speakers(turns);
        let terms = |turn: &Turn| {
            let scores = turn.terms.iter().zip(&is_name);
            Vec::from_iter(scores.map(|(score, is_name)| if *is_name { 0.0 } else { *score }))
        };
        let terms = Vec::from_iter(turns.iter().copied().map(terms));
        // The lower quartile of what was read is near the median of the whole conversation.
        let mut similarities = Vec::from_iter(turns.iter().filter_map(|it| it.vector));
        similarities.sort_by(f64::total_cmp);
        let usual = similarities
            .get(similarities.len().saturating_sub(1) / 4)
            .copied()
            .unwrap_or_default();
        let vector = relative(
            turns
                .iter()
                .map(|it| it.vector.unwrap_or(usual) - usual)
                .collect(),
        );
        let keyword = relative(terms.iter().map(|it| it.iter().sum()).collect());
        // The weights for people were fitted with two signals of words, and those for an assistant with one.
        let word_signals = if is_between_people { 2.0 } else { 1.0 };
        let matching = |at: usize| (vector[at] + word_signals * keyword[at]) / 3.0;

        let mut places = BTreeMap::<(&str, u32), (f64, bool)>::new();
        let mut sessions = BTreeMap::<&str, (f64, Vec<f64>)>::new();
        for (at, Turn { marks, form, .. }) in turns.iter().enumerate() {
            let place = places
                .entry((&marks.turn.session, marks.turn.position))
                .or_default();
            *place = (place.0.max(matching(at)), place.1 || form.has(Form::ASKS));
            let (best, words) = sessions.entry(&marks.turn.session).or_default();
            *best = best.max(matching(at));
            words.resize(self.terms.len(), 0.0);
            words
                .iter_mut()
                .zip(&terms[at])
                .for_each(|(best, it)| *best = best.max(*it));
        }
        let session = |turn: &Turn| &sessions[turn.marks.turn.session.as_str()];
        let session_words = relative(turns.iter().map(|it| session(it).1.iter().sum()).collect());

        let is_when = asks_when(self.text);
        let values = |(at, turn): (usize, &&Turn)| {
            let (Turn { marks, form, .. }, key) = (turn, &turn.marks.turn);
            let beside = |step| {
                let place =
                    places.get(&(key.session.as_str(), key.position.checked_add_signed(step)?));
                place.copied()
            };
            let [two_back, previous, next, two_ahead] =
                [-2, -1, 1, 2].map(|it| beside(it).unwrap_or_default());
            let distance = self
                .period
                .map(|it| it.distance(marks.millis, REPORTED_WITHIN_MILLIS));
            [
                vector[at],
                keyword[at],
                f64::from(speaker.is_some() && speaker == marks.name()),
                previous.0,
                previous.0 * f64::from(previous.1),
                two_back.0,
                next.0,
                two_ahead.0,
                session(turn).0,
                session_words[at],
                distance.map_or(0.0, |it| {
                    rounded((-it as f64 / REPORTED_WITHIN_MILLIS as f64).exp())
                }),
                f64::from(is_when && form.has(Form::HAS_TIME_WORD)),
                rounded((form.words() as f64).ln_1p()),
                f64::from(form.has(Form::ENDS_IN_QUESTION)),
                f64::from(form.has(Form::FIRST_PERSON)),
                f64::from(key.position == 0),
                f64::from(marks.role == USER),
            ]
        };
        turns.iter().enumerate().map(values).collect()
    }

    /// The speaker, if the question names exactly one, and for each of its terms whether that is of a speaker's name.
    fn speakers<'t>(&self, turns: &[&'t Turn]) -> (Option<&'t str>, Vec<bool>) {
        let people = turns.iter().filter(|it| it.marks.is_human());
        let names = BTreeSet::from_iter(people.filter_map(|it| it.marks.name()));
        let (asked, mut named, mut of_names) = (Terms::of(self.text), Vec::new(), BTreeSet::new());
        for name in names {
            let terms = Vec::from_iter(tokens(name).iter().map(|it| Term::of(it)));
            named.extend(terms.iter().any(|it| asked.count(*it) > 0).then_some(name));
            of_names.extend(terms);
        }
        let is_name = self.terms.iter().map(|it| of_names.contains(it));
        (named.pop().filter(|_| named.is_empty()), is_name.collect())
    }
}

/// Puts messages among the other hits of a space. The best message takes the best score that any has in `plain`.
#[must_use]
pub fn merged(mut messages: Vec<Hit>, mut plain: Vec<Hit>, turns: &Turns) -> Vec<Hit> {
    if messages.is_empty() {
        return plain;
    }
    let best = plain.iter().find(|it| turns.contains_key(&it.memory));
    let scale = best.or(plain.last()).map_or(1.0, |it| it.score);
    messages.iter_mut().for_each(|it| it.score *= scale);
    plain.retain(|it| !turns.contains_key(&it.memory));
    plain.append(&mut messages);
    plain.sort_by(|one, other| other.score.total_cmp(&one.score));
    plain
}
