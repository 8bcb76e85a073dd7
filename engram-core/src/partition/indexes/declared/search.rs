//! The questions to one partition's index, and their answers. Field and variant order is their format between nodes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::run::{Run, term_key};
use super::{Language, Shape, Version, Work};
use crate::history::Subject;
use crate::keys;
use crate::keys::history::{Table, parse_edge_name};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    pub shape: Shape,
    /// The memory that the index may take where no checkpoint saves it.
    pub bytes_max: usize,
    /// The entries that do not count, because the transaction has written them.
    pub hidden: Vec<Subject>,
    pub probe: Probe,
    /// It asks for the best `limit` hits without the first `skip`.
    pub limit: usize,
    pub skip: usize,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Probe {
    /// Has no hits, and is pending until the runs are merged and linked.
    Build,
    /// The score is the negative distance, which may be approximate.
    Nearest(Vec<f32>),
    /// The entries with a term in one of these disjoint ranges. If they exceed the limit, any of them.
    Terms(Vec<RangeInclusive<String>>),
    Statistics(TextSearch),
    Matching(TextSearch, Statistics),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TextSearch {
    pub query: String,
    pub analyser: String,
}

/// What BM25 needs for one query. Those of a space are the sums over its partitions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Statistics {
    /// See [`Version::totals`].
    pub totals: Vec<(u64, u64)>,
    /// The entries that have a term in a field.
    pub frequencies: BTreeMap<(usize, String), u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    /// The best first, and equal scores in the order of their subjects.
    Hits {
        hits: Vec<(f64, Subject)>,
        has_more: bool,
    },
    Statistics(Statistics),
    /// The question has done a part of the work on the index. Ask again.
    Progressed,
    /// Others are doing that work. Ask again after a pause.
    Waiting,
    /// The index would take more than `bytes_max`.
    TooLarge,
    /// The search has taken too much work.
    Stopped,
}

impl Statistics {
    pub fn add(&mut self, other: Self) {
        self.totals
            .resize(self.totals.len().max(other.totals.len()), (0, 0));
        for (sum, (documents, terms)) in self.totals.iter_mut().zip(other.totals) {
            *sum = (sum.0 + documents, sum.1 + terms);
        }
        for (term, frequency) in other.frequencies {
            *self.frequencies.entry(term).or_default() += frequency;
        }
    }
}

/// Names an entry within one version.
fn document(place: usize, number: u32) -> u64 {
    (place as u64) << u32::BITS | u64::from(number)
}

impl Version {
    fn entry(&self, document: u64) -> (&Run, usize) {
        (
            &self.layers[(document >> u32::BITS) as usize].run,
            document as u32 as usize,
        )
    }

    /// Ascending.
    pub fn documents(&self) -> impl Iterator<Item = u64> {
        self.layers.iter().enumerate().flat_map(|(place, layer)| {
            let live = (0..layer.run.len()).filter(|it| !layer.dead.contains(*it));
            live.map(move |it| document(place, it))
        })
    }

    /// The number of a document's terms in a field.
    #[inline]
    pub fn length(&self, document: u64, field: usize) -> u32 {
        let (run, at) = self.entry(document);
        run.lengths.get(at * self.totals.len() + field)
    }

    /// For each run, the terms of a field from `first` on, ascending. Some may have no live entry.
    pub fn terms<'a>(
        &'a self,
        field: usize,
        first: &str,
    ) -> Vec<Box<dyn Iterator<Item = &'a str> + 'a>> {
        let (first, end) = (term_key(field, first), term_key(field + 1, ""));
        let prefix = end.len();
        let of_run = |run: &'a Run| -> Box<dyn Iterator<Item = &'a str> + 'a> {
            let text = move |at| std::str::from_utf8(run.terms.get(at).get(prefix..)?).ok();
            Box::new((run.seek(&first)..run.seek(&end)).filter_map(text))
        };
        self.layers.iter().map(|it| of_run(&it.run)).collect()
    }

    /// The documents that have a term, ascending, each with its positions.
    pub fn occurrences(&self, field: usize, term: &str) -> Vec<(u64, &[u32])> {
        let (key, mut found) = (term_key(field, term), Vec::new());
        for (place, layer) in self.layers.iter().enumerate() {
            let at = layer.run.seek(&key);
            if layer.run.terms.get(at) == key {
                let live = layer
                    .run
                    .postings(at)
                    .filter(|it| !layer.dead.contains(it.0));
                found.extend(live.map(|(number, positions)| (document(place, number), positions)));
            }
        }
        found
    }

    /// Answers with at most `page` hits. The version must be ready.
    pub fn answer(
        &self,
        request: &Request,
        page: usize,
        language: &dyn Language,
        work: Work<'_>,
    ) -> Answer {
        let mut index = Cow::Borrowed(self);
        request
            .hidden
            .iter()
            .for_each(|it| index.to_mut().remove(it));
        let scores = match &request.probe {
            Probe::Build => Some(Vec::new()),
            // All pages must come from the same list.
            Probe::Nearest(query) => {
                Some(index.nearest(query, request.limit, request.limit > page))
            }
            Probe::Terms(ranges) => {
                let documents = ranges.iter().flat_map(|it| index.with_terms(it));
                Some(documents.take(request.limit).map(|it| (it, 0.0)).collect())
            }
            Probe::Statistics(search) => {
                return language
                    .statistics(&index, search, work)
                    .map_or(Answer::Stopped, Answer::Statistics);
            }
            Probe::Matching(search, statistics) => {
                language.scores(&index, search, statistics, work)
            }
        };
        scores.map_or(Answer::Stopped, |it| index.best(it, request, page))
    }

    fn nearest(&self, query: &[f32], limit: usize, scans: bool) -> Vec<(u64, f64)> {
        let mut scores = Vec::new();
        let fits = self
            .shape
            .graph()
            .is_some_and(|it| it.dimension as usize == query.len());
        for (place, layer) in self.layers.iter().enumerate() {
            if let Some(graph) = layer.run.graph.as_ref().filter(|_| fits) {
                let hits = graph.nearest(query, limit.min(layer.live()), scans, &layer.dead);
                scores.extend(
                    hits.iter()
                        .map(|it| (document(place, it.id.0 as u32), -f64::from(it.distance))),
                );
            }
        }
        scores
    }

    fn with_terms(&self, terms: &RangeInclusive<String>) -> impl Iterator<Item = u64> {
        let (first, end) = (
            term_key(0, terms.start()),
            term_key(0, &format!("{}\0", terms.end())),
        );
        self.layers
            .iter()
            .enumerate()
            .flat_map(move |(place, layer)| {
                let terms = layer.run.seek(&first)..layer.run.seek(&end);
                let postings = terms.flat_map(|at| layer.run.postings(at));
                (postings.filter(|it| !layer.dead.contains(it.0)))
                    .map(move |it| document(place, it.0))
            })
    }

    fn best(&self, mut scores: Vec<(u64, f64)>, request: &Request, page: usize) -> Answer {
        let name = |document| {
            let (run, at) = self.entry(document);
            run.names.get(at)
        };
        let wanted = request.limit.min(scores.len());
        let end = wanted.min(request.skip.saturating_add(page));
        if end < scores.len() {
            // Only the names of those that can be among the best are read.
            let least = scores
                .select_nth_unstable_by(end, |a, b| b.1.total_cmp(&a.1))
                .1
                .1;
            scores.retain(|it| it.1.total_cmp(&least).is_ge());
        }
        let mut named = Vec::from_iter(scores.into_iter().map(|it| (it.1, name(it.0))));
        named.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(b.1)));
        let hits = named
            .into_iter()
            .take(end)
            .skip(request.skip)
            .filter_map(|(score, name)| {
                let subject = match self.shape.is_on_edges {
                    true => Subject::Edge(parse_edge_name(Table::Edges, name)?),
                    false => Subject::Memory(keys::parse_hash(name)?),
                };
                Some((score, subject))
            });
        Answer::Hits {
            hits: hits.collect(),
            has_more: end < wanted,
        }
    }
}
