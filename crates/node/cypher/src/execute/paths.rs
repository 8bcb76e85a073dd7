//! Expansions of variable length. No path repeats a relationship.

use engram_types::planted;
use rustc_hash::FxHashSet;

use super::batch::Demand;
use super::expand::relationships_in;
use super::table::ENTRY_BYTES;
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::operator::{Hop, Repeat, StepFilter, Target, VariableExpand};
use crate::store::{Direction, Neighbor, Store};
use crate::syntax::ast::Bounds;
use crate::value::{List, NodeId, RelationshipId, Value};

/// The start of a trail is searched linearly, which is faster than hashing.
const SCANNED_STEPS: planted::Limit = planted::limit(16, 1);

/// The relationships of a path, which grows and shrinks at its end.
#[derive(Default)]
pub(super) struct Trail {
    steps: Vec<RelationshipId>,
    /// Those after the first [`SCANNED_STEPS`].
    later: FxHashSet<RelationshipId>,
}

impl Trail {
    fn contains(&self, relationship: RelationshipId) -> bool {
        self.steps
            .iter()
            .take(SCANNED_STEPS.get())
            .any(|&it| it == relationship)
            || self.later.contains(&relationship)
    }

    fn push(&mut self, relationship: RelationshipId) {
        if self.steps.len() >= SCANNED_STEPS.get() {
            self.later.insert(relationship);
        }
        self.steps.push(relationship);
    }

    fn truncate(&mut self, length: usize) {
        for relationship in self.steps.iter().skip(length.max(SCANNED_STEPS.get())) {
            self.later.remove(relationship);
        }
        self.steps.truncate(length);
    }
}

/// How a path may go on from a node.
#[derive(Clone, Copy)]
pub(super) struct Walk<'p> {
    pub hop: &'p Hop,
    pub filter: &'p StepFilter,
    pub direction: Direction,
}

impl<'p> Walk<'p> {
    pub fn new(hop: &'p Hop, filter: &'p StepFilter) -> Self {
        Self {
            hop,
            filter,
            direction: hop.direction,
        }
    }
}

/// Takes the end of a path, and its relationships in the order in which they were followed.
type Visit<'v, 'a> =
    &'v mut dyn FnMut(&mut Executor<'a>, NodeId, &[RelationshipId]) -> Result<Flow>;

pub(super) fn length_range(bounds: Bounds) -> (usize, usize) {
    let length = |it: u64| usize::try_from(it).unwrap_or(usize::MAX);
    (length(bounds.min), bounds.max.map_or(usize::MAX, length))
}

impl<'a> Executor<'a> {
    pub(super) fn variable_expand(
        &mut self,
        op: &VariableExpand,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (hop, (min, max)) = (&op.hop, length_range(op.bounds));
        let Some(start) = self.start_of(hop)?.filter(|_| min <= max) else {
            return Ok(Flow::Continue);
        };
        if !self.allows_node(&op.filter, start)? {
            return Ok(Flow::Continue);
        }
        let walk = Walk::new(hop, &op.filter);
        if op.is_search(self.is_read) {
            return self.search(walk, start, (min, max), sink);
        }
        self.trails(walk, start, (min, max), &mut |it, end, steps| {
            if !it.reach(hop.to, end) {
                return Ok(Flow::Continue);
            }
            it.store_steps(hop, steps)?;
            sink(it)
        })
    }

    /// None if the start, or an end that is given, is null.
    fn start_of(&self, hop: &Hop) -> Result<Option<NodeId>> {
        match hop.to {
            Target::Check(slot) if self.node_in(slot)?.is_none() => Ok(None),
            _ => self.node_in(hop.from),
        }
    }

    pub(super) fn store_steps(&mut self, hop: &Hop, steps: &[RelationshipId]) -> Result<()> {
        if self.is_read[hop.slot] {
            self.budget.work(steps.len())?;
            self.row[hop.slot] = Value::List(left_to_right(hop, steps.iter().copied()));
        }
        Ok(())
    }

    /// Replaces `found` with the steps from a node that the pattern allows.
    pub(super) fn steps(
        &mut self,
        walk: Walk<'_>,
        node: NodeId,
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let Walk {
            hop,
            filter,
            direction,
        } = walk;
        found.clear();
        self.graph
            .relationships(node, direction, &hop.types, found)?;
        found.retain(|it| !self.is_taken(&hop.distinct_from, it.relationship));
        if filter.on_relationship.is_empty() && filter.on_node.is_empty() {
            return Ok(());
        }
        if !filter.on_node.is_empty() && self.graph.wants_prefetch() {
            self.graph
                .prefetch_nodes(&Vec::from_iter(found.iter().map(|it| it.node)))?;
        }
        let mut kept = 0;
        for at in 0..found.len() {
            self.row[filter.relationship] = Value::Relationship(found[at].relationship);
            if self.all_hold(&filter.on_relationship)?
                && self.allows_node(filter, found[at].node)?
            {
                found.swap(kept, at);
                kept += 1;
            }
        }
        found.truncate(kept);
        Ok(())
    }

    pub(super) fn allows_node(&mut self, filter: &StepFilter, node: NodeId) -> Result<bool> {
        self.row[filter.node] = Value::Node(node);
        self.all_hold(&filter.on_node)
    }

    pub(super) fn prefetch_steps(
        &self,
        walk: Walk<'_>,
        nodes: impl Iterator<Item = NodeId>,
    ) -> Result<()> {
        if self.graph.wants_prefetch() {
            for batch in Vec::from_iter(nodes).chunks(self.prefetch_rows_max()) {
                self.graph
                    .prefetch_relationships(batch, walk.direction, &walk.hop.types)?;
            }
        }
        Ok(())
    }

    /// Visits every path from `start` with a length in the range, depth first.
    pub(super) fn trails(
        &mut self,
        walk: Walk<'_>,
        start: NodeId,
        (min, max): (usize, usize),
        visit: Visit<'_, 'a>,
    ) -> Result<Flow> {
        let (mut trail, mut held) = (Trail::default(), self.budget.reserve());
        // Steps not yet taken, each with the length of the trail before it.
        let mut pending: Vec<(usize, Neighbor)> = Vec::new();
        let (mut found, mut node) = (Vec::new(), start);
        loop {
            let length = trail.steps.len();
            if length >= min {
                proceed!(visit(self, node, &trail.steps));
            }
            if length < max {
                self.steps(walk, node, &mut found)?;
                found.retain(|it| !trail.contains(it.relationship));
                if length + 1 < max {
                    self.prefetch_steps(walk, found.iter().map(|it| it.node))?;
                }
                held.cover((pending.len() + found.len() + length) * ENTRY_BYTES)?;
                pending.extend(found.iter().rev().map(|&it| (length, it)));
            }
            let Some((length, step)) = pending.pop() else {
                return Ok(Flow::Continue);
            };
            trail.truncate(length);
            trail.push(step.relationship);
            node = step.node;
        }
    }

    /// Matches a quantified path pattern, depth first.
    pub(super) fn repeat(&mut self, op: &Repeat, sink: Sink<'_, 'a>) -> Result<Flow> {
        let (min, max) = length_range(op.bounds);
        let Some(mut node) = self.start_of(&op.hop)? else {
            return Ok(Flow::Continue);
        };
        let (mut trail, mut held) = (Trail::default(), self.budget.reserve());
        let (mut taken, mut pending) =
            (Vec::<Repetition>::new(), Vec::<(usize, Repetition)>::new());
        let bytes =
            2 * ENTRY_BYTES + size_of::<Value>() * (op.relationships.len() + op.variables.len());
        loop {
            self.budget.work(1)?;
            if (min..=max).contains(&taken.len()) && self.reach(op.hop.to, node) {
                self.store_repetitions(op, &trail.steps, &taken.iter())?;
                proceed!(sink(self));
            }
            if taken.len() < max {
                let first = pending.len();
                self.row[op.entry] = Value::Node(node);
                let _ = self.run(&op.body, Demand::ALL, &mut |it| {
                    pending.extend(it.repetition(op, &trail)?.map(|it| (taken.len(), it)));
                    held.cover((pending.len() + taken.len()) * bytes)
                        .map(|()| Flow::Continue)
                })?;
                pending[first..].reverse();
            }
            let Some((count, repetition)) = pending.pop() else {
                return Ok(Flow::Continue);
            };
            taken.truncate(count);
            trail.truncate(count * op.relationships.len());
            repetition.steps.iter().for_each(|&it| trail.push(it));
            node = repetition.exit;
            taken.push(repetition);
        }
    }

    /// The repetition in the current row, unless it uses a relationship again.
    pub(super) fn repetition(&self, op: &Repeat, trail: &Trail) -> Result<Option<Repetition>> {
        let steps = op
            .relationships
            .iter()
            .flat_map(|&it| relationships_in(&self.row[it]));
        let mut steps = Vec::from_iter(steps);
        if op.hop.reversed {
            steps.reverse();
        }
        let is_used =
            |&it: &RelationshipId| trail.contains(it) || self.is_taken(&op.hop.distinct_from, it);
        let exit = self
            .node_in(op.exit)?
            .filter(|_| !steps.iter().any(is_used));
        Ok(exit.map(|exit| Repetition {
            exit,
            steps,
            values: op
                .variables
                .iter()
                .map(|it| self.row[it.0].clone())
                .collect(),
        }))
    }

    pub(super) fn store_repetitions<'r>(
        &mut self,
        op: &Repeat,
        steps: &[RelationshipId],
        taken: &(impl DoubleEndedIterator<Item = &'r Repetition> + ExactSizeIterator + Clone),
    ) -> Result<()> {
        for (at, &(_, list)) in op.variables.iter().enumerate() {
            if self.is_read[list] {
                self.budget.work(taken.len())?;
                let values = taken.clone().map(|it| it.values[at].clone());
                self.row[list] = Value::List(left_to_right(&op.hop, values));
            }
        }
        self.store_steps(&op.hop, steps)
    }
}

/// One match of the body of a quantified path pattern.
pub(super) struct Repetition {
    pub exit: NodeId,
    pub steps: Vec<RelationshipId>,
    values: Vec<Value>,
}

fn left_to_right(hop: &Hop, items: impl DoubleEndedIterator<Item = impl Into<Value>>) -> List {
    if hop.reversed {
        items.rev().collect()
    } else {
        items.collect()
    }
}
