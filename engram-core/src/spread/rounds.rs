//! Delivering the frames of an `exact` spread in rounds (ADR 0005). In each hop the coordinator sends one frame to
//! each node that has work, and gets one back, whose sections it merges by partition and passes on.
//!
//! Each frame is sent once and answered once. Nothing here recovers from a loss: the caller then starts again with
//! direct delivery, as it does when the frontier is large.

use std::collections::{BTreeMap, BTreeSet};

use super::coordinator::{CoordinatorError, Finished, merge};
use super::engine::Sent;
use super::ledger::Accounting;
use super::local::Locals;
use super::packed::{Frame, Section, Sections};
use super::parameters::SpreadParameters;
use super::plan::{PlanError, Seed, SpreadMode, SpreadPlan};
use super::wire::{Content, Message, ReportEnd};
use crate::planted;
use crate::types::{NodeId, PartitionId};

/// Arrivals that the coordinator passes on in one hop.
const RELAYED_MAX: planted::Limit = planted::limit(if cfg!(test) { 24 } else { 65_536 }, 48);
/// A frontier that will grow further is left to the nodes from this many arrivals for each pair of them: their frames
/// then cost less than passing everything on.
const FRONTIER_PER_PAIR: planted::Limit = planted::limit(if cfg!(test) { 2 } else { 128 }, 4);
/// The edges of one hop seldom lead to the same memory more often, on average.
const EDGES_PER_TARGET: u64 = 4;
/// So many targets of a hop must be on this node before their edges are taken as typical of all.
const SAMPLE_MIN: u64 = if cfg!(test) { 4 } else { 16 };

/// How many arrivals a hop may have in rounds.
#[derive(Clone, Copy)]
pub(super) struct FrontierLimit {
    hops: u32,
    /// For all hops but the last.
    growing_max: usize,
}

impl FrontierLimit {
    pub fn new(plan: &SpreadPlan, nodes: usize) -> Self {
        Self {
            hops: plan.parameters.hops,
            growing_max: FRONTIER_PER_PAIR.get() * nodes.pow(2),
        }
    }

    /// The limit of the hop that follows this one.
    fn after(self, hop: u32) -> u64 {
        match hop + 1 < self.hops {
            true => self.growing_max.min(RELAYED_MAX.get()) as u64,
            false => RELAYED_MAX.get() as u64,
        }
    }

    /// The arrivals that a hop will cause here, as far as the arrays tell.
    fn expected<A>(self, locals: &Locals<A>, parameters: &SpreadParameters, hop: u32) -> u64 {
        let enough = (self.after(hop) + 1) * EDGES_PER_TARGET;
        let edges: u64 = locals.ahead(parameters, hop, enough).flatten().sum();
        edges / EDGES_PER_TARGET
    }

    /// Whether a hop follows so many edges that it will reach too many memories, and would only be computed twice.
    pub fn foresees_too_many<A>(
        self,
        locals: &Locals<A>,
        parameters: &SpreadParameters,
        hop: u32,
    ) -> bool {
        hop < self.hops && self.expected(locals, parameters, hop) > self.after(hop)
    }

    /// Whether a hop has sent too much, or the next one will, judged by the targets that stay here. Each node sees only
    /// its own part of that hop, so all of them would compute it before the coordinator gives up.
    pub fn is_exceeded<A>(
        self,
        locals: &Locals<A>,
        parameters: &SpreadParameters,
        sent: &Sent,
    ) -> bool {
        let (hop, kept) = (sent.stats.hop, sent.kept);
        let next = || self.expected(locals, parameters, hop + 1) * (kept + sent.outgoing) / kept;
        // The frontier before the last hop has a higher limit.
        let has_sample = hop + 2 < self.hops && kept >= SAMPLE_MIN;
        sent.outgoing > self.after(hop) || has_sample && next() > self.after(hop + 1)
    }
}

/// What the coordinator sends a node.
#[derive(Debug)]
pub struct Round {
    pub node: NodeId,
    /// In the node's first round.
    pub plan: Option<SpreadPlan>,
    pub frame: Message,
    /// Those that the frame has activation for.
    pub partitions: BTreeSet<PartitionId>,
}

/// What follows a round.
#[derive(Debug)]
pub enum Next {
    /// To send, each once. All their replies together decide what follows.
    Ask(Vec<Round>),
    Finished(Box<Finished>),
    /// The spread needs direct delivery.
    Direct,
}

pub struct RoundCoordinator {
    /// Without the seeds, which travel in frames.
    plan: SpreadPlan,
    seeds: Vec<Seed>,
    limit: FrontierLimit,
    /// The memories activated at each node that was reached.
    activated: BTreeMap<NodeId, u64>,
    /// The hop of the last round.
    hop: u32,
    /// Set once the replies are reports.
    end: Option<ReportEnd>,
}

impl RoundCoordinator {
    /// Also returns the round of the seeds. The spread is `exact`, whatever mode the plan has.
    ///
    /// # Errors
    /// When the plan makes no sense.
    pub fn begin(plan: SpreadPlan) -> Result<(Self, Next), PlanError> {
        let mut plan = plan.checked()?;
        plan.mode = SpreadMode::Exact;
        let sections = plan.seed_sections();
        let mut this = Self {
            seeds: std::mem::take(&mut plan.seeds),
            limit: FrontierLimit::new(&plan, plan.nodes().len()),
            activated: BTreeMap::new(),
            hop: 0,
            end: None,
            plan,
        };
        let next = match sections.is_empty() {
            true => Next::Direct,
            false => this.ask(&Frame::default(), sections, BTreeSet::new()),
        };
        Ok((this, next))
    }

    /// Takes the replies to all of [`Next::Ask`]. A node that had too much to send has none.
    ///
    /// # Errors
    /// When they do not fit what was asked.
    pub fn on_replies(&mut self, replies: Vec<Option<Message>>) -> Result<Next, CoordinatorError> {
        let (mut reports, mut keeping, mut emitted) = (Vec::new(), BTreeSet::new(), 0_u64);
        let places = self.plan.partitions.len();
        let mut merged = Sections::new(places, self.hop + 1);
        for reply in replies {
            let Some(reply) = reply else {
                return Ok(Next::Direct);
            };
            match (reply.content, self.end) {
                (Content::Report(report), Some(_)) => reports.push(*report),
                (Content::Frame(frame), None) if frame.sections.iter().all(|it| it.to < places) => {
                    self.activated.insert(reply.source, frame.activated);
                    keeping.extend((frame.emitted > frame.amounts()).then_some(reply.source));
                    emitted = emitted.saturating_add(frame.emitted);
                    for section in &frame.sections {
                        merged.to(section.to).named.append(&section.named);
                    }
                }
                _ => return Err(CoordinatorError::Unexpected(reply.source)),
            }
        }
        if let Some(end) = self.end {
            let accounting = Accounting::lossless(&self.seeds, end);
            let finished = merge(&self.plan, reports, (end, accounting), true)?;
            return Ok(Next::Finished(Box::new(finished)));
        }
        let mut sections = merged.finish();
        if sections.is_empty() && planted!("spread-ends-while-a-node-keeps") {
            emitted = 0;
        }
        let activated = self
            .activated
            .values()
            .copied()
            .fold(0, u64::saturating_add);
        self.end = self.plan.parameters.end_after(self.hop, emitted, activated);
        if self.end.is_some() {
            sections.clear();
        } else if emitted > self.limit.after(self.hop) {
            return Ok(Next::Direct);
        }
        self.hop += 1;
        // From these sums, each node tells the end as it would from the frames of all.
        let sums = Frame {
            activated,
            emitted,
            ..Frame::default()
        };
        Ok(self.ask(&sums, sections, keeping))
    }

    /// Asks the nodes of the sections, those that keep activation, and at the end all that were reached.
    fn ask(&mut self, sums: &Frame, sections: Vec<Section>, mut asked: BTreeSet<NodeId>) -> Next {
        let plan = &self.plan;
        if self.end.is_some() || self.hop == plan.parameters.hops {
            self.end.get_or_insert(ReportEnd::Complete);
            asked.extend(self.activated.keys());
        }
        let mut by_node = BTreeMap::from_iter(asked.into_iter().map(|node| (node, Vec::new())));
        for section in sections {
            let Some(node) = plan.node_at(section.to) else {
                return Next::Direct;
            };
            by_node.entry(node).or_default().push(section);
        }
        let round = |(node, sections): (NodeId, Vec<Section>)| {
            let partitions = sections.iter().map(|it| plan.partitions[it.to].partition);
            let partitions = partitions.collect();
            let frame = Frame {
                hop: self.hop,
                sequence: self.hop,
                sections,
                ..sums.clone()
            };
            Round {
                node,
                plan: (!self.activated.contains_key(&node)).then(|| plan.clone()),
                frame: plan.message(plan.coordinator, Content::Frame(Box::new(frame))),
                partitions,
            }
        };
        Next::Ask(by_node.into_iter().map(round).collect())
    }
}
