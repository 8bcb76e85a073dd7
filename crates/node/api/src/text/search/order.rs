//! The last steps of a search: relevance, the reranker, recency, and later versions first.

use std::collections::BTreeMap;

use engram_core::search::relevance::{
    ACTIVATION_MIN, PATH_SHARE, SESSION_SHARE, Statement, recency,
};
use engram_core::search::{Hit, score};
use engram_core::time::Period;
use engram_core::types::{MemoryHash, Metric};
use engram_proto::v1;

use super::dated::was_valid_in;
use super::{Ranked, Rounds};
use crate::base::failure::Failure;
use crate::memories::content::text_answers::ScoredMemory;
use crate::text::TextRoom;

/// Words with which a question asks for the present, whatever dates it names.
const PRESENT_WORDS: [&str; 5] = ["current", "currently", "now", "nowadays", "latest"];
/// A hit with this share of another's relevance may be a version of the same fact.
const VERSION_RELEVANCE_SHARE: f64 = 0.4;

pub(super) fn signal(name: &str, value: f64) -> v1::Signal {
    let name = name.to_owned();
    v1::Signal { name, value }
}

impl Rounds<'_> {
    pub(super) fn orders_by_content(&self) -> bool {
        self.options.reorders() || self.survey.has_messages || self.survey.has_validity
    }

    fn relevance(&self, similarity: Option<f64>, terms: &[f64]) -> f64 {
        // A model's vectors have unit length, so the other metrics tell the cosine too.
        let cosine = |score: f64| match self.reading.space.config.metric {
            Metric::Cosine | Metric::Dot => score,
            Metric::L2 => 1.0 + score / 2.0,
        };
        (self.survey.scale).relevance(similarity.map(cosine), Some(terms.iter().sum()))
    }

    /// By its own text alone.
    pub(super) fn relevance_of(&self, read: &ScoredMemory) -> f64 {
        let metric = self.reading.space.config.metric;
        self.relevance(read.distance.map(|it| score(metric, it)), &read.terms)
    }

    /// One for each hit.
    pub(super) fn relevances(&self, ranked: &Ranked) -> Vec<f64> {
        let of = |memory: &MemoryHash| {
            let read = ranked.memories.get(memory);
            read.map_or(0.0, |it| self.relevance_of(it))
        };
        let mut sessions = BTreeMap::<&str, f64>::new();
        for turn in ranked.turns.values() {
            let best = sessions.entry(&turn.marks.turn.session).or_default();
            *best = best.max(self.relevance(turn.vector, &turn.terms));
        }
        let relevance = |hit: &Hit| {
            let turn = ranked.turns.get(&hit.memory);
            let by_session =
                turn.map(|it| SESSION_SHARE * sessions[it.marks.turn.session.as_str()]);
            let path = hit
                .path
                .as_ref()
                .filter(|_| hit.activation >= ACTIVATION_MIN);
            let by_path = path.map(|it| PATH_SHARE * of(&it.start));
            of(&hit.memory).max(by_session.or(by_path).unwrap_or_default())
        };
        ranked.hits.iter().map(relevance).collect()
    }
}

impl TextRoom {
    pub(super) async fn order(
        &self,
        rounds: &Rounds<'_>,
        hits: &mut Vec<v1::SearchHit>,
        limit: usize,
    ) -> Result<(), Failure> {
        let (options, request) = (&rounds.options, rounds.request);
        hits.retain(|hit| hit.relevance() >= options.min_relevance);
        if options.rerank && !hits.is_empty() {
            let passages = hits.iter().map(|hit| content(hit).to_owned()).collect();
            let scores = self
                .base
                .embedders()
                .rerank(request.query.clone(), passages);
            let scores = self
                .memories
                .before(rounds.reading.deadline, scores)
                .await?;
            hits.iter_mut()
                .zip(scores)
                .for_each(|(hit, score)| hit.score = score.into());
        }
        if let Some(half_life) = options.half_life_millis {
            let top = hits
                .iter()
                .map(|it| it.score)
                .fold(f64::MIN_POSITIVE, f64::max);
            for hit in hits.iter_mut() {
                let created = hit.memory.as_ref().map_or(0, |it| it.created_millis);
                let factor = recency(options.now - stated_time(hit).unwrap_or(created), half_life);
                // The relevance keeps a score of 0 from staying last, however new the memory is.
                hit.score = factor * ((hit.score / top).max(0.0) + hit.relevance()) / 2.0;
                hit.signals
                    .extend(request.explain.then(|| signal("recency", factor)));
            }
        }
        if options.reorders() {
            hits.sort_by(|one, other| other.score.total_cmp(&one.score));
        }
        if options.prefers_later() && (rounds.survey.has_messages || rounds.survey.has_validity) {
            put_later_versions_first(hits);
        }
        if let Some(named) = options.period.filter(|_| options.also_valid_in.is_some())
            && !asks_for_the_present(&request.query)
        {
            put_versions_of_the_period_first(hits, named.period);
        }
        hits.truncate(limit);
        if !request.with_content {
            hits.iter_mut().for_each(|hit| hit.memory = None);
        }
        Ok(())
    }
}

fn content(hit: &v1::SearchHit) -> &str {
    hit.memory.as_ref().map_or("", |it| &it.content)
}

fn stated_time(hit: &v1::SearchHit) -> Option<i64> {
    hit.memory.as_ref()?.stated_millis()
}

fn asks_for_the_present(question: &str) -> bool {
    let mut words = question.split(|it: char| !it.is_alphanumeric());
    words.any(|word| PRESENT_WORDS.iter().any(|it| it.eq_ignore_ascii_case(word)))
}

/// A hit that was not valid in the period yields its place to the best one below it that states a validity in the period.
/// So what holds now stays near the place that its text has earned.
fn put_versions_of_the_period_first(hits: &mut [v1::SearchHit], period: Period) {
    let held_then = |hit: &v1::SearchHit| was_valid_in(period, hit.memory.as_ref()?);
    let mut held = Vec::from_iter(hits.iter().map(held_then));
    let scores = Vec::from_iter(hits.iter().map(|it| it.score));
    let mut at = 0;
    while at < hits.len() {
        let least = hits[at].relevance() * VERSION_RELEVANCE_SHARE;
        let is_version = |it: &usize| held[*it] == Some(true) && hits[*it].relevance() >= least;
        if held[at] == Some(false)
            && let Some(version) = (at + 1..hits.len()).find(is_version)
        {
            hits[at..=version].rotate_right(1);
            held[at..=version].rotate_right(1);
            at += 1;
        }
        at += 1;
    }
    for (hit, score) in hits.iter_mut().zip(scores) {
        hit.score = score;
    }
}

/// Neighbours in the ranking that state their times and say nearly the same exchange their places and scores.
fn put_later_versions_first(hits: &mut [v1::SearchHit]) {
    let statement =
        |hit: &v1::SearchHit| Statement::new(content(hit), hit.relevance(), stated_time(hit)?);
    let mut said = Vec::from_iter(hits.iter().map(statement));
    for moving in 1..hits.len() {
        for at in (1..=moving).rev() {
            let pair = said[at].as_ref().zip(said[at - 1].as_ref());
            if !pair.is_some_and(|(one, above)| one.is_later_version_of(above)) {
                break;
            }
            (hits[at - 1].score, hits[at].score) = (hits[at].score, hits[at - 1].score);
            hits.swap(at - 1, at);
            said.swap(at - 1, at);
        }
    }
}
