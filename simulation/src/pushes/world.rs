//! One spread: who takes part, what becomes of its messages, and what the answer is worth.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::spread::{
    self, Alone, Content, Coordinator, Delivery, Finished, Message, ONE, Pace, Participant,
    PartitionPlan, QueryId, Seed, SpreadMode, SpreadParameters, SpreadPlan,
};
use engram_core::types::{MemoryHash, NodeId, PartitionId, SlotRange};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Report;
use super::graph::Graph;

const COORDINATOR: NodeId = NodeId(99);
/// Bound on what happens in one spread.
const STEPS_MAX: usize = 20_000;

/// How bad the network is in one spread.
struct Weather {
    /// A node that another one does not reach, though the coordinator reaches both.
    cut: Option<(NodeId, NodeId)>,
    doubles: f64,
    death: f64,
}

struct World<'a> {
    rng: StdRng,
    weather: Weather,
    coordinator: Coordinator,
    nodes: BTreeMap<NodeId, Participant<&'a Graph>>,
    /// The nodes that have begun, or have received something, since their last step.
    busy: BTreeSet<NodeId>,
    network: Vec<(NodeId, Message)>,
    report: &'a mut Report,
}

/// Draws a graph and a spread over it, runs it and judges the answer.
pub fn spread(seed: u64, number: u64, report: &mut Report) {
    let rng = &mut StdRng::seed_from_u64(seed.wrapping_mul(1_000_003).wrapping_add(number));
    let graph = Graph::draw(rng);
    let all: Vec<MemoryHash> = graph.ids.keys().copied().collect();
    let seeds: Vec<(MemoryHash, u64)> = (0..rng.random_range(1..=3))
        .map(|_| (all[rng.random_range(0..all.len())], ONE))
        .collect();
    let parameters = SpreadParameters {
        hops: rng.random_range(1..=4),
        limit: usize::MAX,
        ..SpreadParameters::default()
    };
    let partitions = layout(rng.random_range(2..=4));
    let plan = SpreadPlan {
        query: QueryId([7; 16]),
        attempt: 1,
        coordinator: COORDINATOR,
        partitions,
        mode: SpreadMode::Async { cut_off: 0 },
        parameters: parameters.clone(),
        filter: String::new(),
        now_millis: 0,
        seeds: seeds.iter().map(|one| seed_of(&graph, *one)).collect(),
    };
    let outcome = spread::spread(&&graph, &parameters, &seeds);
    let truth = outcome.unwrap_or_else(|error| panic!("the oracle: {error}"));
    let truth = truth.activated.iter().map(|one| (one.memory, one.total));
    let finished = World::new(&graph, plan, rng, report).run();
    judge(&truth.collect(), finished.as_ref(), report);
}

/// A partition for each node.
fn layout(nodes: u32) -> Vec<PartitionPlan> {
    let slots = SlotRange::split_evenly(nodes).into_iter();
    let partitions = (1..).zip(slots).map(|(number, slots)| PartitionPlan {
        partition: PartitionId(number),
        slots,
        node: Some(NodeId(number)),
    });
    partitions.collect()
}

fn seed_of(graph: &Graph, (memory, amount): (MemoryHash, u64)) -> Seed {
    Seed {
        memory,
        slot: graph.ids[&memory].hash_slot(),
        amount,
    }
}

impl<'a> World<'a> {
    fn new(graph: &'a Graph, plan: SpreadPlan, rng: &mut StdRng, report: &'a mut Report) -> Self {
        let ids: Vec<NodeId> = plan.partitions.iter().filter_map(|one| one.node).collect();
        let mut any = || ids[rng.random_range(0..ids.len())];
        let (from, to) = (any(), any());
        let weather = Weather {
            cut: (from != to).then_some((from, to)),
            doubles: [0.0, 0.2][rng.random_range(0..2)],
            death: [0.0, 0.0, 0.05][rng.random_range(0..3)],
        };
        let coordinator = Coordinator::new(plan);
        let coordinator = coordinator.unwrap_or_else(|error| panic!("a sound plan: {error}"));
        let starts = coordinator.starts().into_iter();
        let nodes = starts.map(|(node, start)| {
            let part = Participant::new(start, node, Delivery::Direct);
            let mut part = part.unwrap_or_else(|error| panic!("a sound start: {error}"));
            (part.lacking().into_keys()).for_each(|place| part.open(place, graph));
            (node, part)
        });
        Self {
            nodes: nodes.collect(),
            busy: ids.into_iter().collect(),
            rng: StdRng::from_rng(rng),
            weather,
            coordinator,
            network: Vec::new(),
            report,
        }
    }

    /// Until there is an answer; `None` when there never is.
    fn run(mut self) -> Option<Finished> {
        for _ in 0..STEPS_MAX {
            let busy = Vec::from_iter(self.busy.iter().copied());
            if self.rng.random_bool(self.weather.death) {
                self.kill();
            } else if !busy.is_empty() && (self.network.is_empty() || self.rng.random_bool(0.3)) {
                let node = busy[self.rng.random_range(0..busy.len())];
                self.work(node);
            } else if self.network.is_empty() {
                // What a deadline does.
                self.report.given_up += 1;
                return self.coordinator.finish().ok();
            } else if let Some(finished) = self.deliver() {
                return Some(finished);
            }
        }
        None
    }

    fn work(&mut self, id: NodeId) {
        self.busy.remove(&id);
        if let Some(node) = self.nodes.get_mut(&id) {
            let step = node.advance(Pace::Whole, &Alone);
            let step = step.unwrap_or_else(|error| panic!("a graph in memory: {error}"));
            self.network.extend(step.messages);
        }
    }

    fn deliver(&mut self) -> Option<Finished> {
        let chosen = self.rng.random_range(0..self.network.len());
        let (to, message) = self.network.swap_remove(chosen);
        if self.weather.cut == Some((message.source, to)) {
            self.report.lost += 1;
            return None;
        }
        self.report.delivered += 1;
        if self.rng.random_bool(self.weather.doubles) {
            self.report.doubled += 1;
            self.network.push((to, message.clone()));
        }
        if let Content::Report(report) = message.content {
            let heard = self.coordinator.on_report(message.source, *report);
            return heard.unwrap_or_else(|error| panic!("a participant: {error}"));
        }
        if let Some(node) = self.nodes.get_mut(&to) {
            let taken = node.receive(message);
            taken.unwrap_or_else(|error| panic!("a sound frame: {error}"));
            self.busy.insert(to);
        }
        None
    }

    /// A node stops; what it has sent may arrive.
    fn kill(&mut self) {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        if ids.len() > 1 {
            let node = ids[self.rng.random_range(0..ids.len())];
            self.nodes.remove(&node);
            self.report.deaths += 1;
        }
    }
}

fn judge(truth: &BTreeMap<MemoryHash, u64>, finished: Option<&Finished>, report: &mut Report) {
    let Some(finished) = finished else {
        return report.violations.push("it never ends".into());
    };
    let missing = &finished.accounting.missing;
    let incomplete: BTreeSet<PartitionId> = missing.keys().map(|cell| cell.to).collect();
    report.uncertain += incomplete.len();
    let true_total = |memory: MemoryHash| truth.get(&memory).copied().unwrap_or(0);
    let activated = &finished.outcome.activated;
    let answered: BTreeSet<MemoryHash> = activated.iter().map(|one| one.memory).collect();
    let outside = truth
        .iter()
        .filter(|(memory, _)| !answered.contains(memory));
    let greatest_outside = outside.map(|(_, total)| *total).max().unwrap_or(0);
    for (place, (one, rank)) in activated.iter().zip(&finished.ranking).enumerate() {
        let here = true_total(one.memory);
        let mut wrong = |what: &str, than: u64| {
            let words = format!(
                "place {place} has {}, truly {here}: {what} {than}",
                one.total
            );
            report.violations.push(words);
        };
        if one.total > here {
            wrong("more than", here);
        }
        if let Some(at_most) = rank.at_most.filter(|at_most| here > *at_most) {
            wrong("it could have at most", at_most);
        }
        let next = match activated.get(place + 1) {
            Some(next) => true_total(next.memory),
            None => greatest_outside,
        };
        if rank.is_before_next && next > here {
            wrong("it is certain to be before", next);
        }
    }
}
