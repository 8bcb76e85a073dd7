//! The coordinator of the rounds: the replies of one hop in, the requests of the next out.

use std::collections::{BTreeMap, BTreeSet};

use super::RoundError;
use super::wire::{Round, RoundReply, RoundRules};
use crate::planted;
use crate::spread::plan::Place;
use crate::spread::wire::{Arrival, ReportEnd, SpreadMode};
use crate::spread::{Coordinator, Finished, PlanError, SpreadPlan};
use crate::types::{HashSlot, NodeId};

/// Arrivals that the coordinator passes on in one hop.
const RELAYED_MAX: planted::Limit = planted::limit(if cfg!(test) { 24 } else { 65_536 }, 48);
/// A frontier that will grow further is left to the nodes from this many arrivals for each pair of them: their frames
/// then cost less than passing everything on.
const FRONTIER_PER_PAIR: planted::Limit = planted::limit(if cfg!(test) { 2 } else { 128 }, 4);

/// What follows a round.
#[derive(Debug)]
#[non_exhaustive]
pub enum Next {
    /// To send, each once. All their replies together decide what follows.
    Ask(Vec<(NodeId, Round)>),
    Finished(Box<Finished>),
    /// The spread is one for [`Coordinator`].
    Dense,
}

/// Arrivals by the places of their node and their partition in the plan.
type Frontier = BTreeMap<(usize, usize), Vec<Arrival>>;

pub struct RoundCoordinator {
    whole: Coordinator,
    /// The memories activated at each node that was reached, by its place in the plan.
    activated: BTreeMap<usize, u64>,
    /// The places of the nodes that were asked last.
    asked: Vec<usize>,
    /// The hop that was asked for last.
    hop: u32,
    /// Set once reports have been asked for.
    end: Option<ReportEnd>,
}

impl RoundCoordinator {
    /// # Errors
    /// When the plan makes no sense.
    pub fn new(plan: SpreadPlan) -> Result<Self, PlanError> {
        if plan.mode != SpreadMode::Exact {
            return Err(PlanError::WrongMode);
        }
        Ok(Self {
            whole: Coordinator::new(plan)?,
            activated: BTreeMap::new(),
            asked: Vec::new(),
            hop: 0,
            end: None,
        })
    }

    /// The round of the seeds.
    pub fn begin(&mut self) -> Next {
        let seeds = self.whole.plan.seeds.iter();
        match self.sort_out(seeds.map(|seed| (seed.slot, seed.arrival()))) {
            Some(frontier) if !frontier.is_empty() => self.ask(0, frontier, BTreeSet::new()),
            _ => Next::Dense,
        }
    }

    /// Takes the replies to [`Next::Ask`], in its order.
    ///
    /// # Errors
    /// When they do not fit what was asked.
    pub fn on_replies(&mut self, replies: Vec<RoundReply>) -> Result<Next, RoundError> {
        let unfit = RoundError::Unfit("a reply is missing or of the wrong kind");
        if replies.len() != self.asked.len() {
            return Err(unfit);
        }
        let (mut reports, mut sent, mut keeping) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut frontier_size = 0_u64;
        for (node, reply) in self.asked.iter().zip(replies) {
            match (reply, self.end) {
                (RoundReply::TooLarge, _) => return Ok(Next::Dense),
                (RoundReply::Done(report), Some(_)) => reports.push(*report),
                (
                    RoundReply::Sent {
                        activated,
                        kept,
                        outgoing,
                    },
                    None,
                ) => {
                    self.activated.insert(*node, activated);
                    keeping.extend((kept > 0).then_some(*node));
                    frontier_size = frontier_size.saturating_add(kept + outgoing.len() as u64);
                    sent.extend(outgoing);
                }
                _ => return Err(unfit),
            }
        }
        if let Some(end) = self.end {
            let mut finished = Box::new(self.whole.merge(reports, end)?);
            // Nothing went to the partitions that the plan could not serve.
            finished.excluded.clear();
            return Ok(Next::Finished(finished));
        }
        let (plan, hop) = (&self.whole.plan, self.hop + 1);
        if sent.is_empty() && (keeping.is_empty() || planted!("spread-ends-while-a-node-keeps")) {
            return Ok(self.ask_for_reports(ReportEnd::Complete));
        }
        if plan.parameters.is_exhausted(self.activated.values().sum()) {
            return Ok(self.ask_for_reports(ReportEnd::TooManyActivated { hop: self.hop }));
        }
        let frontier =
            (frontier_size <= self.frontier_max()).then(|| self.sort_out(sent.into_iter()));
        Ok(match frontier.flatten() {
            Some(frontier) => self.ask(hop, frontier, keeping),
            None => Next::Dense,
        })
    }

    /// For the hop after the one that was asked for last.
    fn frontier_max(&self) -> u64 {
        let plan = &self.whole.plan;
        let growing_max = FRONTIER_PER_PAIR.get() * plan.participants.len().pow(2);
        match self.hop + 1 < plan.parameters.hops {
            true => growing_max.min(RELAYED_MAX.get()) as u64,
            false => RELAYED_MAX.get() as u64,
        }
    }

    /// `None` if something goes to a partition that nobody serves.
    fn sort_out(&self, arrivals: impl Iterator<Item = (HashSlot, Arrival)>) -> Option<Frontier> {
        let mut frontier = Frontier::new();
        for (slot, arrival) in arrivals {
            let Place::At { node, partition } = self.whole.slots.place(slot) else {
                return None;
            };
            frontier.entry((node, partition)).or_default().push(arrival);
        }
        Some(frontier)
    }

    fn round(&self, node: usize, hop: Option<u32>) -> Round {
        let plan = &self.whole.plan;
        Round {
            query: plan.query,
            rules: (!self.activated.contains_key(&node)).then(|| RoundRules {
                parameters: plan.parameters.clone(),
                filter: plan.filter.clone(),
                now_millis: plan.now_millis,
            }),
            hop,
            frontier_max: self.frontier_max(),
            arrivals: Vec::new(),
        }
    }

    fn ask(&mut self, hop: u32, frontier: Frontier, mut also: BTreeSet<usize>) -> Next {
        self.hop = hop;
        let plan = &self.whole.plan;
        if hop == plan.parameters.hops {
            self.end = Some(ReportEnd::Complete);
            also.extend(self.activated.keys());
        }
        let round = |node| self.round(node, Some(hop));
        let mut rounds = BTreeMap::from_iter(also.into_iter().map(|node| (node, round(node))));
        for ((node, partition), arrivals) in frontier {
            let partition = plan.participants[node].partitions[partition].partition;
            let round = rounds.entry(node).or_insert_with(|| round(node));
            round.arrivals.push((partition, arrivals));
        }
        self.send(rounds)
    }

    fn ask_for_reports(&mut self, end: ReportEnd) -> Next {
        self.end = Some(end);
        let reached = self.activated.keys();
        self.send(
            reached
                .map(|node| (*node, self.round(*node, None)))
                .collect(),
        )
    }

    fn send(&mut self, rounds: BTreeMap<usize, Round>) -> Next {
        self.asked = rounds.keys().copied().collect();
        let participants = &self.whole.plan.participants;
        let addressed = |(node, round): (usize, Round)| (participants[node].node, round);
        Next::Ask(rounds.into_iter().map(addressed).collect())
    }
}
