//! Searches for the cheapest order in which to bind the nodes of a connected part of a pattern.
//!
//! This is dynamic programming over sets of bound nodes, which keeps only the best few sets of each size.

use super::Pattern;
use super::statistics::{Needs, Statistics};
use crate::budget::Budget;
use crate::error::Result;
use crate::store::Direction;

/// Sets kept of each size. A part with more than [`BEAM_NODES_MAX`] nodes is ordered greedily.
const BEAM_WIDTH: usize = 24;
const BEAM_NODES_MAX: usize = 16;

// Costs, in units of one row that passes an operator.
const SCAN_COST: f64 = 30.0;
const EXPAND_COST: f64 = 3.0;
const INTO_COST: f64 = 4.0;
const CONDITION_COST: f64 = 4.0;
/// An edge is stored with its source, so reaching it from its target costs so many times more. Another partition has to
/// send it, and a sample that misses the hubs finds too few such edges.
const BACKWARD_FACTOR: f64 = 3.0;
/// So few rows go to the partitions of their incoming edges instead.
const BACKWARD_ROWS_FREE: f64 = 10_000.0;

/// Binds a node by expanding an edge, or else by a scan or a lookup.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub node: usize,
    pub edge: Option<usize>,
}

/// Steps, with their cost and their rows for each incoming row.
#[derive(Clone)]
pub(super) struct Order {
    pub steps: Vec<Step>,
    pub cost: f64,
    pub rows: f64,
    is_bound: Vec<bool>,
}

struct Candidate {
    order: usize,
    step: Step,
    cost: f64,
    rows: f64,
}

pub(super) struct Search<'s> {
    pub pattern: &'s Pattern,
    pub statistics: &'s Statistics,
    pub budget: &'s Budget<'s>,
    /// Whether variables from before the pattern can be read.
    pub is_correlated: bool,
}

impl Search<'_> {
    pub fn best(&self, nodes: &[usize], is_bound: Vec<bool>) -> Result<Order> {
        let width = if nodes.len() <= BEAM_NODES_MAX {
            BEAM_WIDTH
        } else {
            1
        };
        let step_count = nodes.iter().filter(|&&it| !is_bound[it]).count();
        let mut beam = vec![Order {
            steps: Vec::new(),
            cost: 0.0,
            rows: 1.0,
            is_bound,
        }];
        let mut candidates = Vec::new();
        for _ in 0..step_count {
            for (at, order) in beam.iter().enumerate() {
                let free = nodes.iter().filter(|&&it| !order.is_bound[it]);
                candidates.extend(free.map(|&node| self.candidate(at, order, node)));
            }
            self.budget.work(candidates.len())?;
            // Each row has at least one more operator to pass. The sort is stable, so the written order breaks ties.
            let rank = |it: &Candidate| it.cost + it.rows * EXPAND_COST;
            candidates.sort_by(|a, b| rank(a).total_cmp(&rank(b)));
            beam = extend(&beam, &candidates, width);
            candidates.clear();
        }
        Ok(beam.swap_remove(0))
    }

    pub fn is_met(&self, needs: &Needs, is_bound: impl Fn(usize) -> bool) -> bool {
        (self.is_correlated || !needs.is_correlated) && needs.nodes.iter().all(|&it| is_bound(it))
    }

    /// What to expect at least of an expansion that each row repeats from a node that a key finds, or else 0.
    ///
    /// Statements tend to name hubs, and the square root of a type's count lies between its mean and its largest degree.
    fn repeated_degree(&self, order: &Order, number: usize, from: usize) -> f64 {
        let (edge, nodes) = (&self.pattern.edges[number], &self.statistics.nodes);
        let is_looked_up = |it: &Step| it.node == from && it.edge.is_none();
        let is_named = nodes[from].is_fixed
            || nodes[from].seeks.iter().any(|it| it.is_key) && order.steps.iter().any(is_looked_up);
        let is_repeated = is_named
            && order.steps.iter().any(|it| it.edge.is_some())
            && self.statistics.may_be_hub(self.pattern, number, from);
        let pairs = nodes[edge.left].domain * nodes[edge.right].domain;
        match is_repeated {
            true => (self.statistics.edges[number].selectivity * pairs).sqrt(),
            false => 0.0,
        }
    }

    fn candidate(&self, at: usize, order: &Order, node: usize) -> Candidate {
        let own = &self.statistics.nodes[node];
        let before = |it: usize| order.is_bound[it];
        let after = |it: usize| it == node || before(it);
        let seeks = own.seeks.iter().filter(|it| self.is_met(&it.needs, before));
        let share = seeks.map(|it| it.selectivity).fold(1.0, f64::min);
        // The cost of getting candidates, their number, and the edge that yields them.
        let mut access = (SCAN_COST, own.scanned * share, None);
        let (mut rows, mut closed, mut excess) = (own.domain, 0.0, 1.0);
        for &number in &own.edges {
            let (edge, statistics) = (&self.pattern.edges[number], &self.statistics.edges[number]);
            let from = edge.other_end(node);
            if !after(from) {
                continue;
            }
            rows *= statistics.selectivity;
            closed += 1.0;
            let mean = statistics.degrees[usize::from(from != edge.left)];
            let degree = mean.max(self.repeated_degree(order, number, from));
            // Checking a path between two known nodes costs as much as following it, so a scan gains nothing.
            let is_better = match access.2 {
                Some(_) => degree < access.1,
                None => {
                    edge.bounds().is_some() || EXPAND_COST + mean < access.0 + access.1 * INTO_COST
                }
            };
            if from != node && is_better && self.is_met(&statistics.needs, before) {
                access = (EXPAND_COST, degree, Some(number));
                excess = degree / mean.max(f64::MIN_POSITIVE);
            }
        }
        let mut candidate_cost =
            1.0 + INTO_COST * (closed - f64::from(u8::from(access.2.is_some())));
        let mut reads_properties = false;
        for &number in &own.conditions {
            let statistics = &self.statistics.conditions[number];
            if self.is_met(&statistics.needs, after) {
                rows *= statistics.selectivity;
                if !self.pattern.conditions[number].tests_labels() {
                    candidate_cost += CONDITION_COST;
                    reads_properties = true;
                }
            }
        }
        // Without a condition, degrees may answer for the edges, and those cost the same in both directions.
        if let Some(edge) = access.2.map(|it| &self.pattern.edges[it])
            && reads_properties
            && order.rows > BACKWARD_ROWS_FREE
            && matches!(
                (edge.direction, edge.left == node),
                (Direction::Outgoing, true) | (Direction::Incoming, false)
            )
        {
            candidate_cost *= BACKWARD_FACTOR;
        }
        Candidate {
            order: at,
            step: Step {
                node,
                edge: access.2,
            },
            cost: order.cost + order.rows * (access.0 + access.1 * candidate_cost),
            rows: (order.rows * rows * excess.clamp(1.0, 1e6)).clamp(1e-3, 1e18),
        }
    }
}

/// The first `width` candidates that bind different sets of nodes.
fn extend(beam: &[Order], candidates: &[Candidate], width: usize) -> Vec<Order> {
    let mut next: Vec<Order> = Vec::new();
    let mut is_bound = Vec::new();
    for candidate in candidates {
        let order = &beam[candidate.order];
        is_bound.clone_from(&order.is_bound);
        is_bound[candidate.step.node] = true;
        if next.iter().all(|it| it.is_bound != is_bound) {
            next.push(Order {
                steps: [&order.steps[..], &[candidate.step]].concat(),
                cost: candidate.cost,
                rows: candidate.rows,
                is_bound: is_bound.clone(),
            });
        }
        if next.len() == width {
            break;
        }
    }
    next
}
