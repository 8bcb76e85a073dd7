//! Estimates the parts of a pattern.
//!
//! The matches of a set of nodes are the product of the nodes' domains, and of the selectivities of the edges and
//! conditions among them. That product does not depend on the order in which the nodes are bound.

use rustc_hash::FxHashMap;

use super::conditions::{Attribute, Condition, Fact};
use super::{Edge, EdgeKind, Pattern};
use crate::error::Result;
use crate::plan::{FIXED_VALUES_MAX, Planner};

use crate::plan::expression::{Expr, Slot};
use crate::plan::inputs::{self, Count, Inputs, Matches, Operand};
use crate::plan::operator::Relation;
use crate::store::{Direction, Token};
use crate::syntax::ast::{Bounds, ComparisonOp};
use crate::value::Types;

const DOMAIN_MIN: f64 = inputs::DOMAIN_MIN as f64;
/// Longer paths add nothing to the estimate of an unbounded expansion.
const ESTIMATED_LENGTH_MAX: u64 = 4;
/// The estimated length of a list on the right of `IN` that an earlier clause computes.
const UNKNOWN_MEMBERS: f64 = 50.0;
/// The labels, and the predicates, that one lookup passes to the store. Any further ones are only tested.
const SELECTION_TERMS_MAX: usize = 64;
/// The labels of a statement that are tried for a node that has none.
const LIKELY_LABELS_MAX: usize = 6;
/// A longer chain may grow so much that a scan at its other end pays.
const FORCED_EDGES_MAX: usize = 3;
/// Up to this mean degree, a node is taken to have one such relationship. It is also the guess where none is counted.
const SINGLE_DEGREE_MAX: f64 = 2.0;
/// An estimate that rules a scan out wherever an expansion can do.
const AVOIDED_SCAN_ROWS: f64 = 1e30;

pub(super) struct Statistics {
    pub nodes: Vec<NodeStatistics>,
    pub edges: Vec<EdgeStatistics>,
    pub conditions: Vec<ConditionStatistics>,
}

impl Statistics {
    /// Whether one node may have far more relationships of an edge than the average says. Any may have many incoming
    /// ones, but where nodes have about one outgoing, that is usually a rule of the data.
    pub fn may_be_hub(&self, pattern: &Pattern, number: usize, from: usize) -> bool {
        let edge = &pattern.edges[number];
        let (side, direction) = match from == edge.left {
            true => (0, edge.direction),
            false => (1, edge.direction.reversed()),
        };
        direction != Direction::Outgoing || self.edges[number].degrees[side] > SINGLE_DEGREE_MAX
    }
}

#[derive(Default)]
pub(super) struct NodeStatistics {
    /// The nodes that could stand here, given its labels and the types of its edges.
    pub domain: f64,
    /// The nodes that a scan by its labels yields.
    pub scanned: f64,
    /// Its edges, without shortest paths.
    pub edges: Vec<usize>,
    /// The conditions that need it.
    pub conditions: Vec<usize>,
    /// The facts about it that an index can serve, without static labels.
    pub seeks: Vec<SeekStatistics>,
    /// Whether an earlier clause has bound it to one of a few nodes.
    pub is_fixed: bool,
}

pub(super) struct SeekStatistics {
    pub condition: usize,
    pub fact: usize,
    pub needs: Needs,
    pub selectivity: f64,
    /// Whether it is an equality that few nodes pass.
    pub is_key: bool,
}

pub(super) struct EdgeStatistics {
    /// The rows of an expansion from the left and from the right end.
    pub degrees: [f64; 2],
    pub selectivity: f64,
    pub needs: Needs,
}

pub(super) struct ConditionStatistics {
    pub needs: Needs,
    pub selectivity: f64,
}

/// What must be bound before an expression can run.
#[derive(Default)]
pub(super) struct Needs {
    pub nodes: Vec<usize>,
    /// Whether it reads a variable from before the pattern.
    pub is_correlated: bool,
}

/// For each slot that a pattern fills, the nodes that are bound by then.
struct Owners<'p> {
    pattern: &'p Pattern,
    nodes: FxHashMap<Slot, Vec<usize>>,
}

impl<'p> Owners<'p> {
    fn new(pattern: &'p Pattern) -> Self {
        let numbers = &pattern.node_numbers;
        let mut nodes: FxHashMap<_, _> = numbers.iter().map(|it| (*it.0, vec![*it.1])).collect();
        for edge in &pattern.edges {
            nodes.insert(edge.slot, vec![edge.left, edge.right]);
            if let EdgeKind::Group(group) = &edge.kind {
                nodes.extend(
                    group
                        .variables
                        .iter()
                        .map(|it| (it.1, vec![edge.left, edge.right])),
                );
            }
        }
        for path in &pattern.paths {
            let slots = path.steps.iter().map(|it| &it.1).chain([&path.start]);
            nodes.insert(path.slot, slots.map(|it| numbers[it]).collect());
        }
        Self { pattern, nodes }
    }

    fn needs(&self, reads: &[Slot]) -> Needs {
        let owners = reads.iter().filter_map(|it| self.nodes.get(it));
        let mut nodes: Vec<usize> = owners.flatten().copied().collect();
        nodes.sort_unstable();
        nodes.dedup();
        Needs {
            nodes,
            is_correlated: reads.iter().any(|&it| it < self.pattern.first_slot),
        }
    }
}

impl Planner<'_> {
    /// Also gives each node the labels that the conditions demand.
    pub(super) fn statistics(&mut self, pattern: &mut Pattern) -> Result<Statistics> {
        self.gather_labels(pattern);
        let (inputs, owners) = (self.sources.inputs, Owners::new(pattern));
        let mut nodes = Vec::new();
        for node in &pattern.nodes {
            let count = (inputs.count_nodes(&self.slots[node.slot].labels)? as f64).max(DOMAIN_MIN);
            nodes.push(NodeStatistics {
                domain: count,
                scanned: count,
                is_fixed: node.is_bound && self.slots[node.slot].is_fixed,
                ..NodeStatistics::default()
            });
        }
        for (at, edge) in pattern
            .edges
            .iter()
            .enumerate()
            .filter(|it| !it.1.is_shortest())
        {
            nodes[edge.left].edges.push(at);
            nodes[edge.right]
                .edges
                .extend((edge.left != edge.right).then_some(at));
        }
        let mut conditions = self.condition_statistics(pattern, &owners, &mut nodes)?;
        let start = forced_start(pattern, &nodes);
        for (_, node) in nodes
            .iter_mut()
            .enumerate()
            .filter(|it| start.is_some_and(|start| start != it.0))
        {
            node.scanned = AVOIDED_SCAN_ROWS;
        }
        let counts = match start {
            Some(_) => (pattern.edges.iter())
                .map(|it| guess_relationships(it, &nodes))
                .collect(),
            None => {
                self.infer_labels(pattern, &mut nodes)?;
                self.relationship_counts(pattern, &mut nodes)?
            }
        };
        rescale_keys(pattern, &nodes, &mut conditions);
        for (node, _) in nodes
            .iter_mut()
            .zip(&pattern.nodes)
            .filter(|it| it.1.is_hashed)
        {
            let mut own = node.conditions.iter().copied();
            if let Some(at) =
                own.find(|&it| pattern.conditions[it].computed_keys().next().is_some())
            {
                (node.scanned, conditions[at].selectivity) = (1.0, 1.0 / node.domain);
            }
        }
        let edges = pattern.edges.iter().zip(&counts);
        let edges = edges
            .map(|(edge, count)| edge_statistics(edge, count, &nodes, &owners))
            .collect();
        Ok(Statistics {
            nodes,
            edges,
            conditions,
        })
    }

    fn condition_statistics(
        &self,
        pattern: &Pattern,
        owners: &Owners<'_>,
        nodes: &mut [NodeStatistics],
    ) -> Result<Vec<ConditionStatistics>> {
        let mut conditions = Vec::new();
        for (at, condition) in pattern.conditions.iter().enumerate() {
            let needs = owners.needs(&condition.term.reads);
            self.sources.budget.work(1 + needs.nodes.len())?;
            needs
                .nodes
                .iter()
                .for_each(|&it| nodes[it].conditions.push(at));
            let mut selectivity = default_selectivity(condition);
            for (position, fact) in condition.facts.iter().enumerate() {
                let number = pattern.node_numbers.get(&fact.slot);
                if let Some(&number) =
                    number.filter(|_| !matches!(fact.attribute, Attribute::Label(_)))
                    && nodes[number].seeks.len() < SELECTION_TERMS_MAX
                {
                    let own = fact_selectivity(self, (pattern, fact), nodes[number].scanned)?;
                    selectivity = selectivity.min(own);
                    let is_key = fact.relation.is_equality()
                        && own * nodes[number].scanned <= FIXED_VALUES_MAX;
                    nodes[number].seeks.push(SeekStatistics {
                        condition: at,
                        fact: position,
                        needs: owners.needs(&fact.value.reads),
                        selectivity: own,
                        is_key,
                    });
                }
            }
            conditions.push(ConditionStatistics { needs, selectivity });
        }
        Ok(conditions)
    }

    fn gather_labels(&mut self, pattern: &mut Pattern) {
        for fact in pattern.conditions.iter().flat_map(|it| &it.facts) {
            if let Attribute::Label(label) = fact.attribute
                && let Some(&number) = pattern.node_numbers.get(&fact.slot)
            {
                for labels in [
                    &mut pattern.nodes[number].labels,
                    &mut self.slots[fact.slot].labels,
                ] {
                    labels.extend(
                        Some(label).filter(|it| {
                            labels.len() < SELECTION_TERMS_MAX && !labels.contains(it)
                        }),
                    );
                }
                let seen = &mut self.labels_seen;
                seen.extend(
                    Some(label).filter(|it| seen.len() < LIKELY_LABELS_MAX && !seen.contains(it)),
                );
            }
        }
    }

    /// Estimates each node that has no label as if it had its likely one.
    fn infer_labels(&mut self, pattern: &Pattern, nodes: &mut [NodeStatistics]) -> Result<()> {
        for (number, node) in nodes.iter_mut().enumerate() {
            let slot = pattern.nodes[number].slot;
            if self.slots[slot].labels.is_empty() {
                let (label, count) = self.likely_label(pattern, number, node)?;
                self.slots[slot].labels.extend(label);
                node.domain = count.max(DOMAIN_MIN);
            }
        }
        Ok(())
    }

    /// Also narrows the domains of nodes without labels, by the types of their edges.
    fn relationship_counts(
        &self,
        pattern: &Pattern,
        nodes: &mut [NodeStatistics],
    ) -> Result<Vec<RelationshipCount>> {
        let labels = |node: usize| &self.slots[pattern.nodes[node].slot].labels[..];
        let mut counts = Vec::new();
        for edge in &pattern.edges {
            self.sources.budget.work(edge.types.len())?;
            let ends = [edge.left, edge.right];
            let count = count_relationships(self.sources.inputs, edge, ends.map(labels))?;
            for (side, end) in ends.into_iter().enumerate() {
                if edge.has_relationship() && labels(end).is_empty() {
                    nodes[end].domain = nodes[end].domain.min(count.at_ends[side].max(DOMAIN_MIN));
                }
            }
            counts.push(count);
        }
        Ok(counts)
    }

    /// The smallest of the statement's labels that has nearly all relationships of one of the node's edges, and its size.
    /// Without one: how many nodes remain beside a label of which few have such a relationship.
    fn likely_label(
        &self,
        pattern: &Pattern,
        node: usize,
        statistics: &NodeStatistics,
    ) -> Result<(Option<Token>, f64)> {
        let (inputs, mut best) = (self.sources.inputs, None::<(Token, f64)>);
        let mut excluded = 0.0_f64;
        for edge in statistics.edges.iter().map(|&it| &pattern.edges[it]) {
            let ([kind], true) = (&edge.types[..], edge.has_relationship()) else {
                continue;
            };
            let direction = match edge.direction {
                Direction::Both => Direction::Outgoing,
                direction if edge.left == node => direction,
                direction => direction.reversed(),
            };
            let total = inputs.count_relationships(Some(*kind))? as f64;
            for &label in &self.labels_seen {
                let Some(incident) = inputs.count(Count::Incident(label, direction, *kind))? else {
                    continue;
                };
                let count = inputs.count_nodes(&[label])? as f64;
                if incident as f64 > 0.8 * total {
                    best = best.filter(|it| it.1 <= count).or(Some((label, count)));
                } else if edge.direction != Direction::Both {
                    excluded = excluded.max(count - incident as f64);
                }
            }
        }
        Ok(best.map_or((None, statistics.domain - excluded), |it| {
            (Some(it.0), it.1)
        }))
    }
}

/// The start of a chain that has a single known node, at one end. Its order needs no counts of relationships, which
/// may cost the store more than the whole statement.
fn forced_start(pattern: &Pattern, nodes: &[NodeStatistics]) -> Option<usize> {
    let mut starts =
        (0..nodes.len()).filter(|&it| pattern.nodes[it].is_bound || !nodes[it].seeks.is_empty());
    let (start, None) = (starts.next()?, starts.next()) else {
        return None;
    };
    let is_key = |it: &SeekStatistics| {
        it.needs.nodes.is_empty() && it.selectivity * nodes[start].scanned <= 2.0
    };
    let is_chain = pattern.edges.len() + 1 == nodes.len()
        && nodes[start].edges.len() == 1
        && nodes.iter().all(|it| (1..=2).contains(&it.edges.len()));
    let is_known = pattern.nodes[start].is_bound || nodes[start].seeks.iter().any(is_key);
    let is_plain = pattern
        .edges
        .iter()
        .all(|it| it.reads.is_empty() && !it.is_shortest());
    (is_chain && is_known && is_plain && pattern.edges.len() <= FORCED_EDGES_MAX).then_some(start)
}

/// A key is taken to find nodes within the domain, which may be far smaller than what a scan yields.
fn rescale_keys(
    pattern: &Pattern,
    nodes: &[NodeStatistics],
    conditions: &mut [ConditionStatistics],
) {
    for node in nodes.iter().filter(|it| it.domain < it.scanned) {
        for seek in &node.seeks {
            let relation = pattern.conditions[seek.condition].facts[seek.fact].relation;
            if matches!(relation, Relation::Equals | Relation::In) {
                conditions[seek.condition].selectivity =
                    (seek.selectivity * node.scanned / node.domain).min(1.0);
            }
        }
    }
}

fn guess_relationships(edge: &Edge, nodes: &[NodeStatistics]) -> RelationshipCount {
    let between = 2.0 * nodes[edge.left].domain.max(nodes[edge.right].domain);
    RelationshipCount {
        at_ends: [between; 2],
        between,
    }
}

fn edge_statistics(
    edge: &Edge,
    count: &RelationshipCount,
    nodes: &[NodeStatistics],
    owners: &Owners<'_>,
) -> EdgeStatistics {
    let domains = [nodes[edge.left].domain, nodes[edge.right].domain];
    let mut degrees = [0, 1].map(|side| count.at_ends[side] / domains[side]);
    let mut matches = count.between;
    if let Some(bounds) = edge.bounds() {
        degrees = degrees.map(|it| paths_per_node(it, bounds));
        matches = (degrees[0] * domains[0]).min(degrees[1] * domains[1]);
    }
    EdgeStatistics {
        degrees,
        selectivity: matches.max(1.0) / (domains[0] * domains[1]),
        needs: owners.needs(&edge.reads),
    }
}

impl Edge {
    /// Whether every match has at least one relationship of its types.
    fn has_relationship(&self) -> bool {
        match &self.kind {
            EdgeKind::Variable(bounds, _) => bounds.min > 0,
            kind => matches!(kind, EdgeKind::Single),
        }
    }

    pub(super) fn bounds(&self) -> Option<Bounds> {
        match &self.kind {
            EdgeKind::Variable(bounds, _) => Some(*bounds),
            EdgeKind::Group(group) => Some(group.bounds),
            EdgeKind::Single | EdgeKind::Shortest(..) | EdgeKind::Done => None,
        }
    }
}

/// The relationships that could match an edge.
#[derive(Default)]
struct RelationshipCount {
    /// Those at nodes with the labels of the left end, and of the right end.
    at_ends: [f64; 2],
    between: f64,
}

fn count_relationships(
    inputs: &Inputs<'_>,
    edge: &Edge,
    labels: [&[Token]; 2],
) -> Result<RelationshipCount> {
    let mut count = RelationshipCount::default();
    for at in 0..edge.types.len().max(1) {
        let kind = edge.types.get(at).copied();
        let total = inputs.count_relationships(kind)?;
        for direction in [Direction::Outgoing, Direction::Incoming] {
            if direction == edge.direction.reversed() {
                continue;
            }
            let mut at_ends = [total; 2];
            for (side, direction) in [direction, direction.reversed()].into_iter().enumerate() {
                for (&label, kind) in labels[side].iter().filter_map(|it| Some((it, kind?))) {
                    let incident = inputs.count(Count::Incident(label, direction, kind))?;
                    at_ends[side] = at_ends[side].min(incident.unwrap_or(total));
                }
                count.at_ends[side] += at_ends[side] as f64;
            }
            count.between += at_ends[0].min(at_ends[1]) as f64;
        }
    }
    Ok(count)
}

fn paths_per_node(degree: f64, bounds: Bounds) -> f64 {
    let longest = bounds.max.unwrap_or(u64::MAX).min(ESTIMATED_LENGTH_MAX);
    let lengths = bounds.min.min(longest)..=longest;
    lengths.map(|length| degree.powi(length as i32)).sum()
}

fn default_selectivity(condition: &Condition) -> f64 {
    let is_in_domain = |it: &Fact| matches!(it.attribute, Attribute::Label(_));
    match &condition.term.expr {
        Expr::HasLabels(..) if condition.facts.iter().any(is_in_domain) => 1.0,
        Expr::IsNode(_) => 1.0,
        Expr::Comparison(_, rest) if rest.iter().all(|it| it.0 == ComparisonOp::NotEqual) => 0.9,
        _ if condition.sides.is_some() => 0.1,
        _ => 0.5,
    }
}

/// The share of the `count` nodes with its subject's labels of which the fact is true.
fn fact_selectivity(
    planner: &Planner<'_>,
    (pattern, fact): (&Pattern, &Fact),
    count: f64,
) -> Result<f64> {
    let (inputs, labels) = (planner.sources.inputs, &planner.slots[fact.slot].labels);
    let value_count = match (fact.relation, &fact.value.expr) {
        (Relation::In, list) if let Some((length, _)) = inputs.size(list, Types::LIST) => {
            length as f64
        }
        (Relation::In, Expr::List(values)) => values.len() as f64,
        (Relation::In, Expr::Slot(list)) => planner.slots[*list].length.max(UNKNOWN_MEMBERS),
        (Relation::In, _) => UNKNOWN_MEMBERS,
        _ => 1.0,
    };
    let key = match fact.attribute {
        Attribute::Property(key) => key,
        Attribute::Label(_) | Attribute::DynamicLabels => return Ok(0.1),
        Attribute::Entity | Attribute::ElementId | Attribute::Id => {
            return Ok((value_count.max(1.0) / count).min(1.0));
        }
    };
    let test = |it: &Fact| Some((it.relation, Operand::of(&it.value.expr)?));
    if let Some(own) = test(fact) {
        let others = (pattern.conditions.iter().take(SELECTION_TERMS_MAX))
            .filter(|it| !it.facts.iter().any(|it| std::ptr::eq(it, fact)));
        let others = others.flat_map(|it| &it.facts).filter(|it| {
            it.slot == fact.slot && matches!(it.attribute, Attribute::Property(it) if it == key)
        });
        let tests = [own].into_iter().chain(others.filter_map(test)).collect();
        let labels = labels.clone();
        if let Some((matches, is_closed)) = inputs.matches(Matches { labels, key, tests })? {
            let share = ((matches as f64).max(0.5) / count).min(1.0);
            return Ok(if is_closed { share.sqrt() } else { share });
        }
    }
    let rows = match fact.relation {
        // Most lookups by a value from an earlier row are by a key.
        Relation::Equals | Relation::In => value_count * (count.powf(0.25) / 3.0).max(1.0),
        Relation::StartsWith => count * 0.1,
        Relation::IsNotNull => count * 0.9,
        _ => count * 0.5,
    };
    Ok((rows / count).min(1.0))
}
