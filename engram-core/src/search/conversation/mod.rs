//! Ranks the turns of conversations by a weighted sum of signals (ADR 0049).
//!
//! An answer often shares no word with the question, but follows a turn that does. So the caller reads the [`candidates`]
//! of the legs, then the turns around the best of them ([`Question::neighbourhoods`]), and passes all to [`Question::rank`].

mod form;
mod intent;
mod names;
mod signals;
mod sketch;
#[cfg(test)]
mod tests;
mod weights;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::form::{Form, asks_when};
pub use self::intent::{Intent, overview_topic};
pub use self::names::names;
use self::signals::{relative, vector_signal};
use self::sketch::Centred;
pub use self::sketch::sketch;
use self::weights::{Chat, DIVERSITY, FEEDBACK, SHARED_NAMES, SIGNALS};
use super::fusion::{self, DEPTH};
use super::{Hit, Scored, rounded};
use crate::conversation::MessageMarks;
use crate::text::Term;
use crate::time::{DAY_MILLIS, NamedPeriod};
use crate::types::MemoryHash;

/// The least results of each leg.
pub const LEG_DEPTH: usize = 48;
/// The constant of the reciprocal ranks by which seeds are chosen.
const RANK_OFFSET: f64 = 10.0;
/// People report events afterwards, so this long after a period counts as inside. It is also how fast the signal fades.
pub const REPORTED_WITHIN_MILLIS: i64 = 7 * DAY_MILLIS;

/// A message that was read, and how it matches the question.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Turn {
    /// Without the name of the session.
    pub marks: MessageMarks,
    pub form: Form,
    pub vector: Option<f64>,
    /// Its BM25 score for each of [`Question::terms`].
    pub terms: Vec<f64>,
    /// The [`sketch`] of its vector, if a [named person](is_by_person) said it.
    pub sketch: Vec<u8>,
    /// Its [`names`], unless a named person said it.
    pub names: Vec<u32>,
}

/// Whether a person said the turn, under a name.
#[must_use]
pub fn is_by_person(marks: &MessageMarks) -> bool {
    marks.is_human() && marks.name().is_some()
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

/// What ranking needs of a question.
pub struct Question<'a> {
    pub text: &'a str,
    /// Empty if the search compares no vectors.
    pub vector: &'a [f32],
    pub terms: Vec<Term>,
    pub period: Option<NamedPeriod>,
}

impl Question<'_> {
    fn chat(&self, turns: &Turns) -> Chat {
        let by_people = turns.values().filter(|it| is_by_person(&it.marks));
        match by_people.count() * 4 > turns.len() * 3 {
            true => Chat::BetweenPeople,
            false => Chat::WithAssistant(Intent::of(self.text)),
        }
    }

    /// The bounds of the turn keys around the best candidates.
    #[must_use]
    pub fn neighbourhoods(
        &self,
        candidates: &[MemoryHash],
        turns: &Turns,
    ) -> BTreeSet<(String, String)> {
        let (chat, mut bounds) = (self.chat(turns), BTreeSet::new());
        let seeds = candidates.iter().filter_map(|it| turns.get(it));
        for key in seeds.take(chat.seeds()).map(|it| &it.marks.turn) {
            let first = key.position.saturating_sub(chat.reach());
            let last = key.position.saturating_add(chat.reach());
            bounds.insert((key.at(first), key.at(last)));
            // The first turn of a session says what the session is about.
            if chat == Chat::WithAssistant(Intent::Continuation) && first > 0 {
                bounds.insert((key.at(0), key.at(0)));
            }
        }
        bounds
    }

    /// All turns, best first, with scores from 1 down to 0.
    #[must_use]
    pub fn rank(&self, turns: &Turns) -> Vec<Hit> {
        if turns.is_empty() {
            return Vec::new();
        }
        let (chat, read) = (self.chat(turns), Vec::from_iter(turns.values()));
        let centred = (chat == Chat::BetweenPeople && !self.vector.is_empty())
            .then(|| Centred::new((read.iter()).map(|it| (&*it.marks.speaker, &*it.sketch))));
        let similarities = centred.as_ref().map(|it| it.similarities(self.vector));
        let vector = vector_signal(&read, &similarities.unwrap_or_default());
        let add = |hit: &mut Hit, (name, weights): (&'static str, [f64; 5]), value: f64| {
            let weighted = weights[chat.column()] * value;
            if weighted != 0.0 {
                hit.score += weighted;
                hit.signals.push((name, weighted));
            }
        };
        let mut hits = Vec::from_iter(turns.iter().map(unranked));
        for (hit, values) in hits.iter_mut().zip(self.signals(&read, &vector, chat)) {
            for (signal, value) in SIGNALS.into_iter().zip(values) {
                add(hit, signal, value);
            }
        }
        let top = hits.iter().map(|it| it.score).fold(f64::MIN, f64::max);
        let shares = Vec::from_iter(hits.iter().map(|it| rounded((it.score - top).exp())));
        let (signal, received) = match centred {
            Some(centred) => (FEEDBACK, centred.feedback(&shares)),
            None => {
                let names = Vec::from_iter(read.iter().map(|it| &it.names[..]));
                (SHARED_NAMES, names::activation(&names, &shares))
            }
        };
        for (hit, value) in hits.iter_mut().zip(relative(received)) {
            add(hit, signal, value);
        }
        let by_score = |one: &Hit, other: &Hit| other.score.total_cmp(&one.score);
        hits.sort_by(by_score);
        if DIVERSITY.1[chat.column()] != 0.0 {
            let mut counts = BTreeMap::<&str, f64>::new();
            for hit in &mut hits {
                let session = &turns[&hit.memory].marks.turn.session;
                let better = counts.entry(session).or_default();
                add(hit, DIVERSITY, rounded(better.ln_1p()));
                *better += 1.0;
            }
            hits.sort_by(by_score);
        }
        scale_scores(&mut hits);
        hits
    }
}

fn unranked((memory, turn): (&MemoryHash, &Turn)) -> Hit {
    Hit {
        memory: *memory,
        score: 0.0,
        vector: turn.vector,
        keyword: (!turn.terms.is_empty()).then(|| turn.terms.iter().sum()),
        relevance: 0.0,
        activation: 0.0,
        path: None,
        signals: Vec::with_capacity(SIGNALS.len() / 2),
    }
}

/// The first hit gets 1, and those from the depth of a fusion get 0.
fn scale_scores(hits: &mut [Hit]) {
    let top = hits.first().map_or(0.0, |it| it.score);
    let floor = hits.iter().take(DEPTH).next_back();
    let floor = floor.map_or(0.0, |it| it.score);
    for hit in hits {
        hit.score = match hit.score >= top {
            true => 1.0,
            false => ((hit.score - floor) / (top - floor)).max(0.0),
        };
        hit.relevance = hit.score;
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
