//! The steps of one search, from the legs' results to the hits.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::activation::{Activation, SEEDS};
use super::fusion::{self, Fused};
use super::{EdgeAnswer, EdgeAsk, Found, Hit, Mode, Scored, leg_size};
use crate::scope::{Scope, id_in};
use crate::text::query_names;
use crate::types::MemoryHash;

/// Candidates beyond the limit in [`Mode::Graph`]: some turn out hidden, and their terms reorder them.
const SPARE_CANDIDATES: usize = 16;

/// One search in progress.
pub struct Search {
    mode: Mode,
    limit: usize,
    legs: BTreeMap<MemoryHash, Fused>,
    best_keyword: Option<f64>,
    activation: Activation,
}

impl Search {
    /// Starts from the results of the legs, of all partitions and in any order. A leg that did not
    /// run, as in a space without vectors, is empty. In a scope, the names in the query are that scope's.
    #[must_use]
    pub fn new(
        scope: Option<&Scope>,
        (mode, limit, query): (Mode, usize, &str),
        vector: Vec<Scored>,
        keyword: Vec<Scored>,
    ) -> Self {
        let size = |is_used: bool| if is_used { leg_size(mode, limit) } else { 0 };
        let vector = fusion::best(vector, size(mode.has_vector_leg()));
        let keyword = fusion::best(keyword, size(mode.has_keyword_leg()));
        let mut search = Self {
            mode,
            limit,
            legs: fusion::fuse(&vector, &keyword),
            best_keyword: keyword.first().map(|best| best.score),
            activation: Activation::new(BTreeMap::new(), BTreeSet::new()),
        };
        if mode == Mode::Graph {
            let seeds = search.provisional_order().into_iter().take(SEEDS);
            let seeds = seeds.map(|seed| (seed, search.fused(seed).relevance));
            let names = query_names(query).into_iter();
            let names = names
                .filter_map(|name| Some(id_in(scope, name).ok()?.hash()))
                .collect();
            search.activation = Activation::new(seeds.collect(), names);
        }
        search
    }

    /// The edges to read next, ascending by vertex. Empty when no more are needed.
    #[must_use]
    pub fn edges_wanted(&self) -> Vec<EdgeAsk> {
        self.activation.edges_wanted()
    }

    /// Takes the answer to [`Self::edges_wanted`].
    pub fn take_edges(&mut self, answer: EdgeAnswer) {
        self.activation.take_edges(answer);
    }

    /// The memories to read for [`Self::finish`]. The seeds are among them.
    #[must_use]
    pub fn candidates(&self) -> Vec<MemoryHash> {
        let spare = if self.mode == Mode::Graph {
            SPARE_CANDIDATES
        } else {
            0
        };
        let mut candidates = self.provisional_order();
        candidates.sort_by_key(|memory| !self.activation.is_seed(*memory));
        candidates.truncate(self.limit.saturating_add(spare));
        candidates
    }

    /// The hits among the candidates that were found, best first.
    #[must_use]
    pub fn finish(&self, found: &[Found]) -> Vec<Hit> {
        let found: BTreeMap<_, _> = found.iter().map(|found| (found.memory, found)).collect();
        let mut hits: Vec<Hit> = found.values().map(|one| self.hit(one, &found)).collect();
        let key = |hit: &Hit| (hit.score, self.fused(hit.memory).rank, hit.memory);
        hits.sort_by(|one, other| by_score(key(one), key(other)));
        hits.truncate(self.limit);
        hits
    }

    fn hit(&self, found: &Found, all: &BTreeMap<MemoryHash, &Found>) -> Hit {
        let fused = self.fused(found.memory);
        let novelty = |seed| all.get(&seed).map(|seed| self.novelty(found, seed));
        let (activation, path) = self
            .activation
            .received(found.memory, fused.relevance, novelty);
        let keyword = (!found.terms.is_empty()).then(|| found.terms.iter().sum());
        Hit {
            memory: found.memory,
            score: self.score(fused, activation),
            vector: fused.vector.or(found.vector),
            keyword: fused.keyword.or(keyword),
            relevance: fused.relevance,
            activation,
            path: path.cloned(),
            signals: Vec::new(),
        }
    }

    /// The keyword score that a memory adds to a seed's, term by term, relative to the best score.
    fn novelty(&self, found: &Found, seed: &Found) -> f64 {
        let terms = found.terms.iter().zip(&seed.terms);
        let added: f64 = terms.map(|(own, seed)| (own - seed).max(0.0)).sum();
        self.best_keyword
            .filter(|best| *best > 0.0)
            .map_or(0.0, |best| added / best)
    }

    /// Every memory met so far, best first, as far as can be told without its terms.
    fn provisional_order(&self) -> Vec<MemoryHash> {
        let met = self.legs.keys().copied().chain(self.activation.reached());
        let mut met = Vec::from_iter(met);
        met.sort_unstable();
        met.dedup();
        let score = |memory| {
            let fused = self.fused(memory);
            let (activation, _) = self
                .activation
                .received(memory, fused.relevance, |_| Some(0.0));
            (self.score(fused, activation), fused.rank, memory)
        };
        let mut scored: Vec<_> = met.into_iter().map(score).collect();
        scored.sort_unstable_by(|one, other| by_score(*one, *other));
        scored.into_iter().map(|(.., memory)| memory).collect()
    }

    fn score(&self, fused: Fused, activation: f64) -> f64 {
        match self.mode {
            Mode::Vector => fused.vector.unwrap_or_default(),
            Mode::Keyword => fused.keyword.unwrap_or_default(),
            Mode::Fused | Mode::Graph => fused.relevance + activation,
        }
    }

    fn fused(&self, memory: MemoryHash) -> Fused {
        self.legs.get(&memory).copied().unwrap_or(Fused::ABSENT)
    }
}

/// Best first. The rank in the legs, and then the hash, orders equal scores.
fn by_score(one: (f64, usize, MemoryHash), other: (f64, usize, MemoryHash)) -> Ordering {
    (other.0.total_cmp(&one.0)).then_with(|| (one.1, one.2).cmp(&(other.1, other.2)))
}
