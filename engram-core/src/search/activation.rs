//! Spreads activation from the seeds over at most two associations, in either direction.
//!
//! The first round reads the edges at the seeds and at the names in the query. The second reads
//! those at the *connectors*: the names and memories next to a seed. A connector divides what it
//! passes on by weight, so a hub passes little to each. No path returns to its own seed.
//!
//! This is a ranking model of its own: it scores single paths in floating point and keeps the strongest,
//! where a spread adds up integer shares. It uses none of the rules in `spread/rules.rs`.

use std::collections::{BTreeMap, BTreeSet};

use super::edges::{Round, kind, weight};
use super::{EdgeAnswer, EdgeAsk, Path, PathStep};
use crate::text::{ABOUT, MENTION_WEIGHT};
use crate::types::MemoryHash;

/// The best results, from which activation spreads.
pub(super) const SEEDS: usize = 5;
/// Edges of a seed in one direction, above which none is followed.
pub(super) const SEED_EDGES_MAX: usize = 256;
/// Connectors whose edges are read.
pub(super) const CONNECTORS_MAX: usize = 48;
/// Edges of a connector in one direction, above which it is a hub and none is followed.
pub(super) const CONNECTOR_EDGES_MAX: usize = 64;

/// Added to the weight that is divided, so that a single weak edge does not pass everything on.
const SMOOTHING: f64 = 0.25;
/// Scales a path that repeats what the legs know: through a name in the query, or between two
/// chunks with the same title.
const REDUNDANT: f64 = 0.25;
/// The pull of a path of strength 1.
const PULL: f64 = 2.0;
/// Further pull per unit of keyword score that the memory adds to the seed's: the second half of an
/// answer tends to match the terms that the first half does not.
const NOVELTY_PULL: f64 = 8.0;

/// A path to a memory, and the share of its start's energy that arrives.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub path: Path,
    pub strength: f64,
}

/// The step from a seed to a connector.
struct Departure {
    seed: MemoryHash,
    step: PathStep,
    energy: f64,
    /// The share of the energy that arrives, if the connector is a memory.
    share: f64,
}

enum Stage {
    Seeds,
    Connectors(Vec<Departure>),
    Done,
}

pub(super) struct Activation {
    /// With their relevance.
    seeds: BTreeMap<MemoryHash, f64>,
    /// The score of the best seed.
    top: f64,
    query_names: BTreeSet<MemoryHash>,
    stage: Stage,
    /// The strongest route to each memory from a name in the query.
    named: BTreeMap<MemoryHash, Route>,
    /// The strongest route to each memory from each seed.
    routes: BTreeMap<MemoryHash, Vec<Route>>,
}

impl Activation {
    pub fn new(seeds: BTreeMap<MemoryHash, f64>, query_names: BTreeSet<MemoryHash>) -> Self {
        Self {
            top: seeds.values().copied().fold(0.0, f64::max),
            seeds,
            query_names,
            stage: Stage::Seeds,
            named: BTreeMap::new(),
            routes: BTreeMap::new(),
        }
    }

    pub fn edges_wanted(&self) -> Vec<EdgeAsk> {
        let connector = |vertex: MemoryHash| (vertex, CONNECTOR_EDGES_MAX);
        let limits: BTreeMap<MemoryHash, usize> = match &self.stage {
            Stage::Seeds => {
                let seeds = self.seeds.keys().map(|seed| (*seed, SEED_EDGES_MAX));
                self.query_names
                    .iter()
                    .copied()
                    .map(connector)
                    .chain(seeds)
                    .collect()
            }
            Stage::Connectors(departures) => departures
                .iter()
                .map(|departure| connector(departure.step.to))
                .collect(),
            Stage::Done => BTreeMap::new(),
        };
        let asks = limits.into_iter();
        asks.map(|(vertex, edges_max)| EdgeAsk { vertex, edges_max })
            .collect()
    }

    pub fn take_edges(&mut self, answer: EdgeAnswer) {
        let round = Round::new(&self.edges_wanted(), answer);
        match std::mem::replace(&mut self.stage, Stage::Done) {
            Stage::Seeds => {
                self.follow_query_names(&round);
                let seeds = self.seeds.iter();
                let scores = seeds.map(|(seed, relevance)| relevance + self.named_strength(*seed));
                self.top = scores.fold(0.0, f64::max);
                self.stage = Stage::Connectors(self.departures(&round));
            }
            Stage::Connectors(departures) => {
                for departure in &departures {
                    self.follow(departure, &round);
                }
            }
            Stage::Done => {}
        }
    }

    fn follow_query_names(&mut self, round: &Round) {
        for &name in &self.query_names {
            for (step, strength) in shares(round.steps(name), name) {
                let known = self.named.get(&step.to);
                if known.is_none_or(|known| known.strength < strength) {
                    let path = Path {
                        start: name,
                        steps: vec![step.clone()],
                    };
                    self.named.insert(step.to, Route { path, strength });
                }
            }
        }
    }

    /// The steps to the most promising connectors.
    fn departures(&self, round: &Round) -> Vec<Departure> {
        let mut departures = Vec::new();
        for (&seed, relevance) in &self.seeds {
            let standing = (relevance + self.named_strength(seed)) / self.top;
            // Only edges of one kind compete, so that many mentions do not weaken another relation.
            for steps in round
                .steps(seed)
                .chunk_by(|one, other| kind(one) == kind(other))
            {
                departures.extend(shares(steps, seed).map(|(step, share)| {
                    let is_known = self.query_names.contains(&step.to);
                    Departure {
                        seed,
                        step: step.clone(),
                        energy: standing * standing * if is_known { REDUNDANT } else { 1.0 },
                        share: weight(step) * share.sqrt(),
                    }
                }));
            }
        }
        let promise = |departure: &Departure| departure.energy * weight(&departure.step);
        departures.retain(|departure| promise(departure) > 0.0);
        departures.sort_by(|one, other| promise(other).total_cmp(&promise(one)));
        let mut connectors = BTreeSet::new();
        departures.retain(|departure| {
            if connectors.len() < CONNECTORS_MAX {
                connectors.insert(departure.step.to);
            }
            connectors.contains(&departure.step.to)
        });
        departures
    }

    fn follow(&mut self, departure: &Departure, round: &Round) {
        let (seed, first) = (departure.seed, &departure.step);
        let arriving = if round.is_visible(first.to) {
            let strength = departure.energy * departure.share;
            self.offer(seed, &[first], strength);
            strength
        } else {
            // A mention leads to a name as surely as a title does.
            departure.energy * (weight(first) / MENTION_WEIGHT).min(1.0)
        };
        for (second, share) in shares(round.steps(first.to), seed) {
            if !round.is_name(second.to) && !round.is_hidden(second.to) {
                let factor = if is_same_title(first, second) {
                    REDUNDANT
                } else {
                    1.0
                };
                self.offer(seed, &[first, second], arriving * share * factor);
            }
        }
    }

    fn offer(&mut self, seed: MemoryHash, steps: &[&PathStep], strength: f64) {
        let routes = self.routes.entry(steps[steps.len() - 1].to).or_default();
        routes.retain(|known| known.path.start != seed || known.strength >= strength);
        if routes.iter().all(|known| known.path.start != seed) {
            let steps = steps.iter().copied().cloned().collect();
            let path = Path { start: seed, steps };
            routes.push(Route { path, strength });
        }
    }

    pub fn is_seed(&self, memory: MemoryHash) -> bool {
        self.seeds.contains_key(&memory)
    }

    /// The memories that received anything, with repeats.
    pub fn reached(&self) -> impl Iterator<Item = MemoryHash> {
        self.named.keys().chain(self.routes.keys()).copied()
    }

    /// The activation of a memory, and the path that brought most of it.
    ///
    /// A path closes a part of the gap to the best seed, so that nothing overtakes that seed by
    /// association alone. `novelty` tells what the memory adds to a seed, or `None` if the seed is gone.
    pub fn received(
        &self,
        memory: MemoryHash,
        relevance: f64,
        novelty: impl Fn(MemoryHash) -> Option<f64>,
    ) -> (f64, Option<&Path>) {
        let named = self.named_strength(memory);
        let gap = (self.top - relevance - named).max(0.0);
        let routes = self.routes.get(&memory).into_iter().flatten();
        let lifts = routes.filter_map(|route| {
            let pull = route.strength * (PULL + NOVELTY_PULL * novelty(route.path.start)?);
            Some((gap * pull / (1.0 + pull), &route.path))
        });
        match lifts.max_by(|one, other| one.0.total_cmp(&other.0)) {
            Some((lift, path)) if lift > named => (named + lift, Some(path)),
            weaker => (
                named + weaker.map_or(0.0, |(lift, _)| lift),
                self.named.get(&memory).map(|route| &route.path),
            ),
        }
    }

    fn named_strength(&self, memory: MemoryHash) -> f64 {
        self.named.get(&memory).map_or(0.0, |route| route.strength)
    }
}

/// Divides by weight among the steps that do not lead back to `origin`.
fn shares(steps: &[PathStep], origin: MemoryHash) -> impl Iterator<Item = (&PathStep, f64)> {
    let onward = steps.iter().filter(move |step| step.to != origin);
    let total = SMOOTHING + onward.clone().map(weight).sum::<f64>();
    onward.map(move |step| (step, weight(step) / total))
}

fn is_same_title(first: &PathStep, second: &PathStep) -> bool {
    let is_title = |step: &PathStep| step.edge.relation.as_str() == ABOUT;
    is_title(first) && is_title(second) && first.edge.weight == second.edge.weight
}
