//! The relevance of hits that answer the date of a question by their own time.
//!
//! "I live in Lisbon", valid in 2023, answers "Where did I live in May 2023?" although it lacks half of those words.
//! So such a hit is also compared with the question without its dates. The ranking stays as it is.

use engram_core::search::conversation::REPORTED_WITHIN_MILLIS;
use engram_core::time::{NamedPeriod, Now, Period};
use engram_proto::v1;

use super::{Ranked, Rounds};
use crate::base::failure::Failure;
use crate::base::token::Positions;
use crate::text::TextRoom;

/// As in "8th of May of 2023".
const DATE_WORDS_MAX: usize = 5;
/// Words that belong to the date after them.
const INTRODUCTIONS: &str = "in on at during since before after until between and as of the";

impl TextRoom {
    /// Raises `relevances`, which has one for each hit.
    pub(super) async fn credit_dates(
        &self,
        rounds: &Rounds<'_>,
        (ranked, relevances): (&Ranked, &mut [f64]),
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let Some(period) = rounds.options.period else {
            return Ok(());
        };
        let is_dated = |hash: &_| {
            let memory = ranked.memories.get(hash).and_then(|it| it.memory.as_ref());
            memory.is_some_and(|it| is_of(period, it))
        };
        let dated = Vec::from_iter(ranked.hits.iter().map(|it| it.memory).filter(is_dated));
        if dated.is_empty() {
            return Ok(());
        }
        let request = v1::SearchRequest {
            query: without_dates(&rounds.request.query, Now::utc(rounds.options.now)),
            ..rounds.request.clone()
        };
        if request.query.is_empty() {
            return Ok(());
        }
        let (reading, mode) = (rounds.reading, rounds.mode);
        let vector = self.question_vector(reading.space, &request, mode, reading.deadline);
        let (vector, _) = vector.await?;
        let survey = self.first_round(&reading, (&request, mode), positions);
        let survey = survey.await?;
        let undated = Rounds {
            request: &request,
            question: survey.question(vector),
            survey,
            ..*rounds
        };
        let memories = self.memories(&undated, &dated, positions).await?;
        for (hit, relevance) in ranked.hits.iter().zip(relevances) {
            let read = memories.get(&hit.memory);
            *relevance = relevance.max(read.map_or(0.0, |it| undated.relevance_of(it)));
        }
        Ok(())
    }
}

/// It was said in the period, or states a validity that overlaps it.
fn is_of(named: NamedPeriod, memory: &v1::Memory) -> bool {
    let is_within = |millis| named.distance(millis, REPORTED_WITHIN_MILLIS) == 0;
    was_valid_in(named.period, memory)
        .unwrap_or_else(|| memory.stated_millis().is_some_and(is_within))
}

/// `None` if the memory states no validity.
pub(super) fn was_valid_in(period: Period, memory: &v1::Memory) -> Option<bool> {
    let validity = memory.validity();
    validity.from.or(validity.to)?;
    let has_begun = validity.from.is_none_or(|it| it < period.end);
    Some(has_begun && validity.to.is_none_or(|it| it > period.start))
}

/// Empty if nothing else is left.
fn without_dates(question: &str, now: Now) -> String {
    let words = Vec::from_iter(question.split_whitespace());
    let (mut kept, mut rest) = (Vec::<&str>::new(), &words[..]);
    let introduces = |word: &mut &str| {
        let mut introductions = INTRODUCTIONS.split(' ');
        introductions.any(|it| it.eq_ignore_ascii_case(word))
    };
    while let [first, ..] = rest {
        let is_date = |length: &usize| now.period(&rest[..*length].join(" ")).is_ok();
        let length = (1..=DATE_WORDS_MAX.min(rest.len())).rev().find(is_date);
        match length {
            Some(_) => while kept.pop_if(introduces).is_some() {},
            None => kept.push(first),
        }
        rest = &rest[length.unwrap_or(1)..];
    }
    // A statement and a question with the same words have different vectors.
    let has_lost_mark =
        question.trim_end().ends_with('?') && kept.last().is_some_and(|last| !last.ends_with('?'));
    kept.join(" ") + if has_lost_mark { "?" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_go_with_the_words_that_introduce_them() {
        let now = Now::parse("2026-05-01").unwrap();
        for (question, expected) in [
            ("Where did I live in May 2023?", "Where did I live?"),
            ("On the 8th of May, 2023, who called?", "who called?"),
            ("rent between 2019 and 2021 in Oslo", "rent in Oslo"),
            ("What broke 3 days ago?", "What broke?"),
            ("the budget as of 2024-01-31", "the budget"),
            ("last week?", ""),
        ] {
            assert_eq!(without_dates(question, now), expected);
        }
    }
}
