//! The values of the signals for the turns that a search has read.

use std::collections::{BTreeMap, BTreeSet};

use super::intent::asks_for_own_words;
use super::weights::{Chat, SIGNALS};
use super::{Form, Question, REPORTED_WITHIN_MILLIS, Turn, asks_when};
use crate::conversation::USER;
use crate::search::rounded;
use crate::text::{Term, Terms, tokens};
use crate::time::DAY_MILLIS;

/// A session matches if its best turn has this share of the best match of all.
const MATCHING_SESSION_SHARE: f64 = 0.6;

/// Divides by the greatest, after negative values became 0.
pub(super) fn relative(mut values: Vec<f64>) -> Vec<f64> {
    let top = values.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    values.iter_mut().for_each(|it| *it = it.max(0.0) / top);
    values
}

/// From 0 to 1 for each turn. A turn has its `centred` similarity if it has one.
pub(super) fn vector_signal(turns: &[&Turn], centred: &[Option<f64>]) -> Vec<f64> {
    // The lower quartile of what was read is near the median of the whole conversation.
    let mut similarities = Vec::from_iter(turns.iter().filter_map(|it| it.vector));
    similarities.sort_by(f64::total_cmp);
    let usual = similarities.get(similarities.len().saturating_sub(1) / 4);
    let usual = usual.copied().unwrap_or_default();
    let plain = turns.iter().map(|it| it.vector.unwrap_or(usual) - usual);
    let mut signal = relative(plain.collect());
    let scaled = relative(centred.iter().map(|it| it.unwrap_or_default()).collect());
    for ((signal, centred), scaled) in signal.iter_mut().zip(centred).zip(scaled) {
        *signal = centred.map_or(*signal, |_| scaled);
    }
    signal
}

/// Distinct days, in ascending order.
struct Days(Vec<i64>);

impl Days {
    fn of<'t>(turns: impl Iterator<Item = &'t &'t Turn>) -> Self {
        Self(Vec::from_iter(BTreeSet::from_iter(turns.map(|it| day(it)))))
    }

    fn after(&self, turn: &Turn) -> f64 {
        (self.0.len() - self.0.partition_point(|it| *it <= day(turn))) as f64
    }

    /// From 0 on the first day to 1 on the last.
    fn progress(&self, turn: &Turn) -> f64 {
        let steps = self.0.len().saturating_sub(1) as f64;
        (steps - self.after(turn)) / steps.max(1.0)
    }
}

fn day(turn: &Turn) -> i64 {
    turn.marks.millis.div_euclid(DAY_MILLIS)
}

impl Question<'_> {
    /// The values of [`SIGNALS`] for each turn.
    pub(super) fn signals(
        &self,
        turns: &[&Turn],
        vector: &[f64],
        chat: Chat,
    ) -> Vec<[f64; SIGNALS.len()]> {
        let (speaker, is_name) = self.speakers(turns);
        let term = |turn: &Turn, at: usize| match is_name[at] {
            true => 0.0,
            false => turn.terms.get(at).copied().unwrap_or_default(),
        };
        let keyword = |turn: &&Turn| (0..is_name.len()).map(|at| term(turn, at)).sum();
        let keyword = relative(turns.iter().map(keyword).collect());
        // The weights for people were fitted with two signals of words, and those for an assistant with one.
        let word_signals = 1.0 + f64::from(chat == Chat::BetweenPeople);
        let matching = |at: usize| (vector[at] + word_signals * keyword[at]) / 3.0;

        let mut numbers = BTreeMap::<&str, usize>::new();
        let mut sessions = Vec::<(f64, Vec<f64>)>::new();
        let mut places = BTreeMap::<(usize, u32), (f64, bool)>::new();
        let mut session_of = Vec::with_capacity(turns.len());
        for (at, turn) in turns.iter().enumerate() {
            let key = &turn.marks.turn;
            let number = *numbers.entry(&key.session).or_insert_with(|| {
                sessions.push((0.0, vec![0.0; is_name.len()]));
                sessions.len() - 1
            });
            session_of.push(number);
            let (best, asks) = places.entry((number, key.position)).or_default();
            (*best, *asks) = (best.max(matching(at)), *asks || turn.form.has(Form::ASKS));
            let (best, words) = &mut sessions[number];
            *best = best.max(matching(at));
            for (at, best) in words.iter_mut().enumerate() {
                *best = best.max(term(turn, at));
            }
        }
        let session_words = relative(sessions.iter().map(|it| it.1.iter().sum()).collect());
        let best_of_all = sessions.iter().map(|it| it.0).fold(0.0, f64::max);
        let matches = |session: usize| sessions[session].0 >= MATCHING_SESSION_SHARE * best_of_all;
        let in_matching = turns.iter().zip(&session_of).filter(|it| matches(*it.1));
        let (days, matching_days) = (Days::of(turns.iter()), Days::of(in_matching.map(|it| it.0)));
        let top_two =
            |(first, second): (f64, f64), it: &f64| (first.max(*it), second.max(first.min(*it)));
        let (_, second_nearest) = vector.iter().fold((0.0, 0.0), top_two);

        let (is_when, is_own) = (asks_when(self.text), asks_for_own_words(self.text));
        let values = |(at, turn): (usize, &&Turn)| {
            let (Turn { marks, form, .. }, session) = (turn, session_of[at]);
            let (position, is_user) = (marks.turn.position, marks.role == USER);
            let beside = |step| places.get(&(session, position.checked_add_signed(step)?));
            let [two_back, previous, next, two_ahead] =
                [-2, -1, 1, 2].map(|it| beside(it).copied().unwrap_or_default());
            let distance = self
                .period
                .map(|it| it.distance(marks.millis, REPORTED_WITHIN_MILLIS));
            [
                vector[at],
                keyword[at],
                (vector[at] - second_nearest).max(0.0),
                f64::from(speaker.is_some() && speaker == marks.name()),
                previous.0,
                previous.0 * f64::from(previous.1),
                two_back.0,
                next.0,
                two_ahead.0,
                sessions[session].0,
                session_words[session],
                distance.map_or(0.0, |it| {
                    rounded((-it as f64 / REPORTED_WITHIN_MILLIS as f64).exp())
                }),
                f64::from(is_when && form.has(Form::HAS_TIME_WORD)),
                rounded((form.words() as f64).ln_1p()),
                f64::from(form.has(Form::ENDS_IN_QUESTION)),
                f64::from(form.has(Form::FIRST_PERSON)),
                f64::from(position == 0),
                f64::from(is_user),
                f64::from(is_user && is_own),
                f64::from(is_user && form.has(Form::ACKNOWLEDGES)),
                f64::from(is_user && form.has(Form::HAS_NUMBER)),
                rounded(f64::from(position).ln_1p()),
                days.progress(turn),
                f64::from(matches(session)) / (1.0 + matching_days.after(turn)),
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
