//! The most confident paths from some symbols to what depends on them.
//!
//! This is the Bellman-Ford algorithm with one call for each round. A spread of one hop against the
//! associations, seeded with the confidences so far, gives each dependent's best predecessor.
//! Confidence only falls along a path, so only the best `limit` vertices are ever expanded.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};

use engram_proto::v1::neighbors_request::Direction;
use engram_proto::v1::{Decay, Normalization, Seed, SpreadRequest};
use schemars::JsonSchema;
use serde::Serialize;

use super::limits::{CALLS_MAX, OVERRIDES_MAX};
use super::{Error, Questions};
use crate::schema::{SymbolKind, property, relation};

/// The confidence that a call of a method runs a given override of it.
pub(crate) const DISPATCH_CONFIDENCE: f64 = 0.5;
const SEEDS_PER_SPREAD: usize = 1_024;
/// The activation that stands for 1.
const ACTIVATION_ONE: f64 = (1_u64 << 32) as f64;

/// One link of a path: `from` depends on `to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Step {
    pub from: String,
    /// CALLS, REFERENCES, IMPORTS, IMPLEMENTS, DESCRIBES, or MAY_CALL for an unresolved call of a removed name.
    pub relation: String,
    pub to: String,
    /// The call names this instead: a method that `to` overrides.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<String>,
}

/// How a vertex was reached.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub confidence: f64,
    /// From the vertex to a seed.
    pub path: Vec<Step>,
}

impl Route {
    /// The better route is the lesser.
    pub fn rank(&self, other: &Self) -> Ordering {
        let by_confidence = other.confidence.total_cmp(&self.confidence);
        by_confidence.then(self.path.len().cmp(&other.path.len()))
    }
}

pub(crate) struct Rules<'a> {
    pub relations: &'a [&'a str],
    pub depth: u32,
    pub limit: usize,
    pub min_confidence: f64,
}

#[derive(Debug, Default)]
pub(crate) struct Reach {
    /// Without the seeds. The best first.
    pub routes: Vec<(String, Route)>,
    /// There are more than the limit.
    pub is_cut: bool,
    /// The last round found vertices that were not expanded.
    pub is_depth_reached: bool,
}

/// A link, and the confidence of the path that it extends.
pub(crate) type Arrival = (Step, f64);

/// Removes the noise of fixed-point weights, so that equal confidences compare as equal.
pub(crate) fn rounded(confidence: f64) -> f64 {
    (confidence * 1e6).round() / 1e6
}

fn is_member(id: &str) -> bool {
    id.split_once(':')
        .is_some_and(|(_, qualified)| qualified.contains('.'))
}

/// One hop of a spread.
struct Hop<'a> {
    direction: Direction,
    relations: &'a [&'a str],
    filter: String,
    limit: usize,
    min_confidence: f64,
}

impl Questions {
    /// `known` are links to seeds that the graph does not have.
    pub(crate) async fn reach(
        &self,
        seeds: &[String],
        mut known: Vec<Arrival>,
        rules: &Rules<'_>,
    ) -> Result<Reach, Error> {
        let is_seed: HashSet<&str> = seeds.iter().map(String::as_str).collect();
        let mut frontier = BTreeMap::from_iter(seeds.iter().map(|id| (id.clone(), 1.0)));
        let mut reach = Reach::default();
        for distance in 1..=rules.depth as usize {
            let (mut arrivals, is_cut) = self.dependents(&frontier, seeds.len(), rules).await?;
            arrivals.append(&mut known);
            arrivals.retain(|(step, confidence)| {
                *confidence >= rules.min_confidence && !is_seed.contains(step.from.as_str())
            });
            reach.is_cut |= is_cut;
            reach.relax(arrivals, rules.limit);
            frontier = reach.frontier(distance);
            if frontier.is_empty() {
                return Ok(reach);
            }
        }
        reach.is_depth_reached = true;
        Ok(reach)
    }

    async fn dependents(
        &self,
        frontier: &BTreeMap<String, f64>,
        seeds: usize,
        rules: &Rules<'_>,
    ) -> Result<(Vec<Arrival>, bool), Error> {
        let direct = Hop {
            direction: Direction::In,
            relations: rules.relations,
            filter: String::new(),
            // A spread ranks by the sum of what arrives, which is the confidence only with one seed.
            // The best can be seeds, or known already.
            limit: match frontier.len() {
                1 => CALLS_MAX.min(seeds + 2 * rules.limit + 1),
                _ => CALLS_MAX,
            },
            min_confidence: rules.min_confidence,
        };
        let ((mut arrivals, is_cut), (indirect, is_indirect_cut)) =
            futures::try_join!(self.hop(frontier, &direct), self.indirect_callers(frontier))?;
        arrivals.extend(indirect);
        Ok((arrivals, is_cut || is_indirect_cut))
    }

    /// The uses that name an overridden method.
    async fn indirect_callers(
        &self,
        frontier: &BTreeMap<String, f64>,
    ) -> Result<(Vec<Arrival>, bool), Error> {
        let origins = self.overridden(frontier).await?;
        let named = origins
            .iter()
            .map(|(id, (_, confidence))| (id.clone(), *confidence))
            .collect();
        let calls = Hop {
            direction: Direction::In,
            relations: &[relation::CALLS, relation::REFERENCES],
            filter: String::new(),
            limit: CALLS_MAX,
            min_confidence: 0.0,
        };
        let (mut arrivals, is_cut) = self.hop(&named, &calls).await?;
        for (step, _) in &mut arrivals {
            if let Some((origin, _)) = origins.get(&step.to) {
                step.via = Some(std::mem::replace(&mut step.to, origin.clone()));
            }
        }
        Ok((arrivals, is_cut))
    }

    /// The methods that those of the frontier override, each with its origin and confidence.
    async fn overridden(
        &self,
        frontier: &BTreeMap<String, f64>,
    ) -> Result<HashMap<String, (String, f64)>, Error> {
        let bases = Hop {
            // A spread in direction `out` would make the node build arrays of all associations.
            direction: Direction::Both,
            relations: &[relation::IMPLEMENTS],
            filter: super::reads::equals(property::KIND, SymbolKind::Method.name()),
            limit: CALLS_MAX,
            min_confidence: 0.0,
        };
        let methods = frontier.iter().filter(|(id, _)| is_member(id));
        let mut level =
            BTreeMap::from_iter(methods.map(|(id, it)| (id.clone(), it * DISPATCH_CONFIDENCE)));
        let mut origins: HashMap<String, (String, f64)> = HashMap::new();
        for _ in 0..OVERRIDES_MAX {
            let (arrivals, _) = self.hop(&level, &bases).await?;
            let mut next = BTreeMap::new();
            for (
                Step {
                    from: base,
                    to: method,
                    ..
                },
                _,
            ) in arrivals
            {
                if let Some(&confidence) =
                    level.get(&method).filter(|_| !origins.contains_key(&base))
                {
                    let origin = origins.get(&method).map_or(method, |it| it.0.clone());
                    origins.insert(base.clone(), (origin, confidence));
                    next.insert(base, confidence);
                }
            }
            level = next;
        }
        Ok(origins)
    }

    /// Each neighbour as `from`, with its best seed as `to`. Direction `both` keeps only the
    /// neighbours that the seeds point to.
    async fn hop(
        &self,
        seeds: &BTreeMap<String, f64>,
        hop: &Hop<'_>,
    ) -> Result<(Vec<Arrival>, bool), Error> {
        let seed = |(id, confidence): (&String, &f64)| Seed {
            id: id.clone(),
            activation: Some(*confidence),
        };
        let seeds = Vec::from_iter(seeds.iter().map(seed));
        let (mut arrivals, mut is_cut) = (Vec::new(), false);
        for seeds in seeds.chunks(SEEDS_PER_SPREAD) {
            let request = SpreadRequest {
                seeds: seeds.to_vec(),
                hops: 1,
                direction: hop.direction.into(),
                relations: hop.relations.iter().copied().map(String::from).collect(),
                filter: hop.filter.clone(),
                normalization: Normalization::None.into(),
                decay: Some(1.0),
                edge_decay: Some(Decay::default()),
                limit: hop.limit as u32,
                // Lower by more than the error of rounding.
                threshold: (hop.min_confidence - 1e-6).max(0.0),
                explain: true,
                require_complete: true,
                ..Default::default()
            };
            let result = self.reads.spread(request).await?;
            is_cut |= result.activated_total > result.activated.len() as u64;
            for found in result.activated {
                let is_wanted =
                    hop.direction == Direction::In || found.path_reversed.last() == Some(&false);
                if let (Ok([seed, last]), true) = (<[_; 2]>::try_from(found.path), is_wanted) {
                    let step = Step {
                        from: last.id,
                        relation: last.relation,
                        to: seed.id,
                        via: None,
                    };
                    arrivals.push((step, rounded(last.share as f64 / ACTIVATION_ONE)));
                }
            }
        }
        Ok((arrivals, is_cut))
    }
}

impl Reach {
    /// Keeps the best route of each vertex, and the best `limit` vertices.
    fn relax(&mut self, arrivals: Vec<Arrival>, limit: usize) {
        let mut best: HashMap<String, Route> = self.routes.drain(..).collect();
        // All paths are extended before any is replaced, so that a round adds one step.
        let routes = Vec::from_iter(arrivals.into_iter().map(|(step, confidence)| {
            let rest = best.get(&step.to).map(|route| route.path.clone());
            let id = step.from.clone();
            let path = [step]
                .into_iter()
                .chain(rest.into_iter().flatten())
                .collect();
            (id, Route { confidence, path })
        }));
        for (id, route) in routes {
            if best.get(&id).is_none_or(|old| route.rank(old).is_lt()) {
                best.insert(id, route);
            }
        }
        self.routes.extend(best);
        self.routes
            .sort_by(|a, b| a.1.rank(&b.1).then_with(|| a.0.cmp(&b.0)));
        self.is_cut |= self.routes.len() > limit;
        self.routes.truncate(limit);
    }

    /// The vertices that the last round improved, and whose dependents could still enter the answer.
    fn frontier(&self, distance: usize) -> BTreeMap<String, f64> {
        let last = self.routes.last().filter(|_| self.is_cut);
        let to_beat = last.map_or(0.0, |(_, route)| route.confidence);
        let is_open = |route: &Route| {
            // What links to a document does not depend on the code that it describes.
            route.path.len() == distance
                && route.confidence > to_beat
                && route.path[0].relation != relation::DESCRIBES
        };
        let open = self.routes.iter().filter(|(_, route)| is_open(route));
        open.map(|(id, route)| (id.clone(), route.confidence))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calls(from: &str, to: &str, confidence: f64) -> Arrival {
        (
            Step {
                from: from.into(),
                relation: relation::CALLS.into(),
                to: to.into(),
                via: None,
            },
            confidence,
        )
    }

    #[test]
    fn a_longer_path_replaces_a_less_confident_one_and_is_expanded_again() {
        let mut reach = Reach::default();
        reach.relax(vec![calls("a", "seed", 0.5), calls("b", "seed", 1.0)], 3);
        reach.relax(vec![calls("a", "b", 0.9), calls("c", "a", 0.5)], 3);
        let summary = |reach: &Reach| {
            Vec::from_iter(
                reach
                    .routes
                    .iter()
                    .map(|(id, it)| format!("{id} {} {}", it.confidence, it.path.len())),
            )
        };
        assert_eq!(summary(&reach), ["b 1 1", "a 0.9 2", "c 0.5 2"]);
        assert_eq!(Vec::from_iter(reach.frontier(2).into_keys()), ["a", "c"]);
        assert!(!reach.is_cut);

        reach.relax(vec![calls("c", "a", 0.9), calls("d", "c", 0.5)], 3);
        assert_eq!(summary(&reach), ["b 1 1", "a 0.9 2", "c 0.9 3"]);
        assert!(reach.is_cut && reach.frontier(3).is_empty());
    }
}
