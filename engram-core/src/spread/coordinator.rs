//! The coordinator of one attempt of a spread: starts out, reports in, one answer.
//!
//! It keeps no clock: deadlines, lost participants and the next attempt are the caller's. A lost
//! participant can be excluded: the others then go on without it, and the answer says what it
//! lacks.

use std::collections::{BTreeMap, BTreeSet};

use super::ledger::{Accounting, Cell, Ledger};
use super::outcome::{
    Activated, PathStep, SpreadOutcome, Trace, add_hops, edges_followed, most_activated,
};
use super::plan::{PartitionPlan, PlanError, SpreadPlan};
use super::ranking::{Rank, ranking};
use super::wire::{Content, Message, Report, ReportEnd};
use crate::by_hash::ByHash;
use crate::types::{EdgeContext, MemoryHash, MemoryId, NodeId, PartitionId};

/// Collects the reports of one attempt.
pub struct Coordinator {
    plan: SpreadPlan,
    /// The participants that were not excluded.
    survivors: BTreeSet<NodeId>,
    excluded: BTreeSet<NodeId>,
    /// The latest of each participant.
    reports: BTreeMap<NodeId, Report>,
    is_over: bool,
}

/// What to do after an exclusion.
#[derive(Debug, Default)]
#[must_use]
pub struct Directions {
    /// To send.
    pub messages: Vec<(NodeId, Message)>,
    /// The answer, once.
    pub finished: Option<Finished>,
}

/// The answer of a finished attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// [`ReportEnd::TooManyActivated`]: `outcome` holds the hops that are complete.
    pub end: ReportEnd,
    pub outcome: SpreadOutcome,
    /// What was read, by partition.
    pub pinned: Vec<(PartitionId, EdgeContext)>,
    /// What the outcome lacks.
    pub accounting: Accounting,
    /// How certain the order of `outcome.activated` is, place by place.
    pub ranking: Vec<Rank>,
    /// Partitions that are not in the answer, or not whole.
    pub excluded: Vec<PartitionId>,
}

/// Why an attempt is lost.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CoordinatorError {
    #[error("node {0} is not a participant of the spread")]
    NotAParticipant(NodeId),
    #[error("the reply of node {0} does not fit its round")]
    Unexpected(NodeId),
    /// Participants of one query must agree on how it ended.
    #[error("the reports of nodes {0} and {1} contradict each other")]
    Contradiction(NodeId, NodeId),
    #[error("no report mentions memory {0:?}")]
    Unnamed(MemoryHash),
}

impl Coordinator {
    /// # Errors
    /// When the plan makes no sense.
    pub fn new(plan: SpreadPlan) -> Result<Self, PlanError> {
        let plan = plan.checked()?;
        Ok(Self {
            survivors: plan.nodes(),
            excluded: BTreeSet::new(),
            reports: BTreeMap::new(),
            is_over: false,
            plan,
        })
    }

    /// Each participant's copy of the plan.
    #[must_use]
    pub fn starts(&self) -> Vec<(NodeId, SpreadPlan)> {
        let plan = &self.plan;
        let start = |node| {
            let mut start = plan.clone();
            (start.seeds).retain(|seed| plan.node_at(plan.place(seed.slot)) == Some(node));
            (node, start)
        };
        plan.nodes().into_iter().map(start).collect()
    }

    /// Participants that may still have something to report.
    pub fn outstanding(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.survivors.iter().copied();
        nodes.filter(|node| self.plan.is_async() || !self.reports.contains_key(node))
    }

    /// Whether it went on without this node: what that one says counts no more.
    #[must_use]
    pub fn has_excluded(&self, node: NodeId) -> bool {
        self.excluded.contains(&node)
    }

    /// Takes a report of this attempt, in any order; doubled and late ones change nothing.
    /// The answer comes with the last one, once.
    ///
    /// # Errors
    /// When the report is of a stranger, or the reports do not fit together.
    pub fn on_report(
        &mut self,
        source: NodeId,
        report: Report,
    ) -> Result<Option<Finished>, CoordinatorError> {
        let is_known = (self.reports.get(&source)).is_some_and(|it| it.sequence >= report.sequence);
        if self.is_over || is_known || self.has_excluded(source) {
            return Ok(None);
        }
        if !self.survivors.contains(&source) {
            return Err(CoordinatorError::NotAParticipant(source));
        }
        self.reports.insert(source, report);
        self.has_ended().then(|| self.finish()).transpose()
    }

    /// Goes on without these nodes, for good: what they have not reported is missing.
    ///
    /// # Errors
    /// When the reports that are there do not fit together.
    pub fn exclude(&mut self, nodes: &[NodeId]) -> Result<Directions, CoordinatorError> {
        let before = self.excluded.len();
        let known = nodes.iter().filter(|node| self.survivors.remove(*node));
        self.excluded.extend(known);
        if self.is_over || self.excluded.len() == before {
            return Ok(Directions::default());
        }
        // Also those that have reported are told: the others may lack their last frames.
        let messages = self.tell(&self.survivors, &Content::Excluded(self.excluded.clone()));
        let finished = self.has_ended().then(|| self.finish()).transpose()?;
        Ok(Directions { messages, finished })
    }

    /// What lets everybody forget the query, the excluded too: after the answer, or without one.
    #[must_use]
    pub fn farewell(&self) -> Vec<(NodeId, Message)> {
        self.tell(&self.plan.nodes(), &Content::Over)
    }

    fn tell(&self, nodes: &BTreeSet<NodeId>, content: &Content) -> Vec<(NodeId, Message)> {
        let message = self.plan.message(self.plan.coordinator, content.clone());
        nodes.iter().map(|node| (*node, message.clone())).collect()
    }

    fn has_ended(&self) -> bool {
        let has_reported = |node| self.reports.contains_key(node);
        let have_all_reported = self.survivors.iter().all(has_reported);
        match self.plan.is_async() {
            true => self.is_exhausted() || have_all_reported && self.is_all_consumed(),
            false => have_all_reported,
        }
    }

    fn is_exhausted(&self) -> bool {
        let activated = self.reports.values().map(|it| it.activated_total);
        (self.plan.parameters).is_exhausted(activated.fold(0, u64::saturating_add))
    }

    /// Whether the survivors have consumed as much as they have sent each other, in each hop. That ends an `async`
    /// spread. Each first report has its seeds, and a report has all that was sent for what it has consumed. So if all
    /// activation of the earlier hops is reported as consumed, all of this hop is reported as sent.
    fn is_all_consumed(&self) -> bool {
        let is_lost = |it: &&PartitionPlan| it.node.is_none_or(|node| self.has_excluded(node));
        let lost = self.plan.partitions.iter().filter(is_lost);
        let lost = BTreeSet::from_iter(lost.map(|it| it.partition));
        let counts = |(cell, _): &(&Cell, &u128)| {
            cell.from.is_some_and(|from| !lost.contains(&from)) && !lost.contains(&cell.to)
        };
        let mut open: BTreeMap<u32, u128> = BTreeMap::new();
        for report in self.reports.values() {
            for (cell, amount) in report.sent.iter().filter(counts) {
                let sum = open.entry(cell.remaining).or_default();
                *sum = sum.wrapping_add(*amount);
            }
            for (cell, amount) in report.consumed.iter().filter(counts) {
                let sum = open.entry(cell.remaining).or_default();
                *sum = sum.wrapping_sub(*amount);
            }
        }
        open.values().all(|sum| *sum == 0)
    }

    /// Ends with the reports that are there.
    ///
    /// # Errors
    /// When they do not fit together.
    pub fn finish(&mut self) -> Result<Finished, CoordinatorError> {
        self.is_over = true;
        let plan = &self.plan;
        let is_whole = self.excluded.is_empty() && self.reports.len() == self.survivors.len();
        let end = self.end(is_whole)?;
        // In `async` mode, the last report of an excluded node is not its end.
        let is_absent =
            |node| !self.reports.contains_key(&node) || plan.is_async() && self.has_excluded(node);
        let absent = (plan.partitions.iter()).filter(|it| it.node.is_none_or(is_absent));
        let mut excluded = Vec::from_iter(absent.map(|it| it.partition));
        excluded.sort_unstable();
        let accounting = self.account(end);
        let reports = std::mem::take(&mut self.reports).into_values().collect();
        let finished = merge(plan, reports, (end, accounting), is_whole)?;
        Ok(Finished {
            excluded,
            ..finished
        })
    }

    /// In `exact` mode all ended alike, after the same hops; unless some were lost, which the others learn at
    /// different times.
    fn end(&self, is_whole: bool) -> Result<ReportEnd, CoordinatorError> {
        if self.plan.is_async() {
            return Ok(match self.is_exhausted() {
                true => ReportEnd::TooManyActivated { hop: 0 },
                false => ReportEnd::Complete,
            });
        }
        let mut ends = (self.reports.iter()).map(|(node, it)| (*node, (it.end, it.hops.len())));
        if is_whole
            && let Some((first, end)) = ends.next()
            && let Some((other, _)) = ends.find(|(_, other)| *other != end)
        {
            return Err(CoordinatorError::Contradiction(first, other));
        }
        let mut ends = self.reports.values().map(|report| report.end);
        let early = ends.find(|end| *end != ReportEnd::Complete);
        Ok(early.unwrap_or(ReportEnd::Complete))
    }

    fn account(&self, end: ReportEnd) -> Accounting {
        let (plan, mut ledger) = (&self.plan, Ledger::default());
        let parameters = &plan.parameters;
        for seed in &plan.seeds {
            let to = plan.partitions[plan.place(seed.slot)].partition;
            ledger.inject(to, parameters.hops, seed.amount);
        }
        for report in self.reports.values() {
            ledger.report(&report.sent, &report.consumed, &report.pruned);
        }
        let accounting = ledger.close(parameters.decay, parameters.nonlinear_rule().is_none());
        // Where nothing is missing, an exact outcome is the oracle's, rounding included.
        match !plan.is_async() && end == ReportEnd::Complete && accounting.missing.is_empty() {
            true => Accounting::lossless(&plan.seeds, end),
            false => accounting,
        }
    }
}

/// The answer that these reports give, with no partition excluded. `is_whole`: no participant was lost.
pub(super) fn merge(
    plan: &SpreadPlan,
    reports: Vec<Report>,
    (end, accounting): (ReportEnd, Accounting),
    is_whole: bool,
) -> Result<Finished, CoordinatorError> {
    let mut outcome = SpreadOutcome::default();
    let (mut pinned, mut totals) = (Vec::new(), Vec::new());
    let (mut trace, mut names) = (Trace::default(), ByHash::default());
    for report in reports {
        add_hops(&mut outcome.hops, &report.hops);
        outcome.activated_total = (outcome.activated_total).saturating_add(report.activated_total);
        outcome.missing_seeds.extend(report.missing_seeds);
        totals.extend(report.activated);
        pinned.extend(report.pinned);
        trace.extend(report.trace);
        names.extend(report.names);
    }
    pinned.sort_unstable_by_key(|(partition, _)| *partition);
    outcome.missing_seeds.sort_unstable();
    outcome.hops.sort_unstable_by_key(|stats| stats.hop);
    outcome.edges_followed = edges_followed(&outcome.hops);
    let limit = plan.parameters.limit;
    let mut best = most_activated(totals, limit.saturating_add(1));
    let next_total = best.get(limit).map_or(0, |(_, total)| *total);
    best.truncate(limit);
    for ((memory, id), total) in best {
        let path = named_path(memory, &trace, &names, is_whole)?;
        outcome.activated.push(Activated {
            memory,
            id,
            total,
            path,
        });
    }
    Ok(Finished {
        end,
        ranking: ranking(&outcome.activated, next_total, &accounting, plan),
        outcome,
        pinned,
        accounting,
        excluded: Vec::new(),
    })
}

/// Without lost participants every memory on a path was named by its own.
fn named_path(
    memory: MemoryHash,
    trace: &Trace,
    names: &ByHash<MemoryId>,
    is_whole: bool,
) -> Result<Vec<PathStep>, CoordinatorError> {
    let mut path = Vec::new();
    for step in trace.path(memory) {
        match names.get(&step.memory) {
            Some(id) => path.push(step.named(id.clone())),
            None if is_whole => return Err(CoordinatorError::Unnamed(step.memory)),
            // What lies before it went through a lost participant: the path begins behind.
            None => path.clear(),
        }
    }
    Ok(path)
}
