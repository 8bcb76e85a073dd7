//! Finds nodes for each row of a batch, and recognises the scans whose nodes can be taken in pieces or by rank.

use super::safety::Bound;
use super::{BATCH_ROWS, Batch, BatchSink, Column, Pace};
use crate::error::Result;
use crate::execute::{Executor, Flow, Input, proceed};
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{Op, Operator, Relation, Scan, Sort, Target};
use crate::store::{Nodes, Token};
use crate::transaction::{Entity, narrow};

/// A row that finds so many nodes gets batches of its own, in which its values are the same for all rows.
const OWN_BATCH_NODES_MIN: usize = 16;

/// The end of an input: a scan, and steps that keep nothing from one node to the next.
pub(in crate::execute) struct Pipeline<'p> {
    pub before: Input<'p>,
    pub scan: &'p Scan,
    /// With the scan.
    pub operators: &'p [Operator],
}

fn multiplies_rows(steps: &[Operator]) -> bool {
    steps.iter().any(|it| match &it.op {
        Op::Expand(hop, _) => matches!(hop.to, Target::Bind(_)),
        Op::VariableExpand(_) => true,
        Op::Optional(plan, _) => multiplies_rows(plan),
        _ => false,
    })
}

impl Pipeline<'_> {
    fn runs_once(&self) -> bool {
        self.before.operators.is_empty() && self.before.source.is_none()
    }

    /// The property of the scanned nodes by which a sort goes first, if skipping nodes can hide no error.
    pub fn sorted_property(&self, sort: &Sort) -> Option<Token> {
        (self.runs_once() && self.scan.seeks.is_empty()).then_some(())?;
        let (mut bound, mut key) = (Bound::of_node(self.scan.slot), &sort.keys.first()?.0);
        for step in &self.operators[1..] {
            if let (Op::Project(items), Expr::Slot(slot)) = (&step.op, key) {
                key = (items.iter().find(|it| it.0 == *slot)).map_or(key, |it| &it.1);
            }
            bound.pass(&step.op).then_some(())?;
        }
        match key {
            Expr::Property(node, key) if sort.keys.iter().all(|it| bound.cannot_fail(&it.0)) => {
                matches!(**node, Expr::Slot(it) if it == self.scan.slot).then_some(key.token)
            }
            _ => None,
        }
    }

    /// The slot of the scanned nodes, if no two rows have the same.
    pub fn unique_slot(&self) -> Option<Slot> {
        (self.runs_once() && !multiplies_rows(self.operators)).then_some(self.scan.slot)
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    /// `None` also for a lookup that runs for many rows, since those share their batches.
    #[inline]
    pub(in crate::execute) fn scanned<'p>(&self, input: Input<'p>) -> Option<Pipeline<'p>> {
        let is_step = |it: &Operator| {
            it.op.is_pattern_step() || matches!(it.op, Op::Project(_)) || it.joint_plan().is_some()
        };
        let at =
            (self.columns).and_then(|_| input.operators.iter().rposition(|it| !is_step(it)))?;
        let (before, operators) = input.operators.split_at(at);
        let Op::Scan(scan) = &operators[0].op else {
            return None;
        };
        let mut pipeline = Pipeline {
            before: input,
            scan,
            operators,
        };
        pipeline.before.operators = before;
        let is_lookup = scan.seeks.iter().any(|it| it.relation == Relation::Equals);
        (!is_lookup || pipeline.runs_once()).then_some(pipeline)
    }

    pub(super) fn scan(
        &mut self,
        scan: &Scan,
        batch: &Batch<'v>,
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        // The rows that have found few nodes, once for each of those.
        let mut waiting = (Vec::new(), Vec::new());
        let flush = |it: &mut Self,
                     (rows, nodes): (Vec<u32>, Vec<u32>),
                     pace: &mut Pace,
                     sink: BatchSink<'_, 'a, 'v>| {
            if rows.is_empty() {
                return Ok(Flow::Continue);
            }
            let mut found = batch.pick(&rows);
            found.columns.push((scan.slot, Column::Nodes(nodes)));
            pace.grow();
            it.emit(found, pace, sink)
        };
        for at in 0..batch.len {
            batch.load(at, &mut self.row);
            let mut candidates = match self.candidates(scan) {
                Ok(candidates) => candidates,
                // An error counts only if the consumer wants more than the rows before it.
                Err(error) => {
                    proceed!(flush(self, waiting, pace, sink));
                    self.note_failure(batch, at);
                    return Err(error);
                }
            };
            let mut is_last = false;
            while !is_last {
                let wanted = if pace.is_few(pace.rows) { 1 } else { pace.rows };
                let nodes = self.next_nodes(&mut candidates, wanted)?;
                self.budget.work(nodes.len())?;
                is_last = nodes.len() < wanted;
                if batch.len > 1 && is_last && nodes.len() < OWN_BATCH_NODES_MIN {
                    waiting.1.extend(nodes);
                    waiting.0.resize(waiting.1.len(), at as u32);
                    continue;
                }
                if !waiting.0.is_empty() {
                    proceed!(flush(self, std::mem::take(&mut waiting), pace, sink));
                    batch.load(at, &mut self.row);
                }
                if !is_last {
                    pace.grow();
                }
                proceed!(self.emit(Batch::of_nodes(scan.slot, nodes), pace, sink));
            }
            if waiting.0.len() >= pace.rows {
                proceed!(flush(self, std::mem::take(&mut waiting), pace, sink));
            }
        }
        flush(self, waiting, pace, sink)
    }

    /// Fewer than `count` only at the end of the scan.
    pub(in crate::execute) fn next_nodes(
        &self,
        candidates: &mut Nodes<'_>,
        count: usize,
    ) -> Result<Vec<u32>> {
        // Most lookups find one node.
        let expected = if count < BATCH_ROWS.get() {
            0
        } else {
            BATCH_ROWS.get()
        };
        let (mut nodes, has_deletions) = (
            Vec::with_capacity(expected),
            self.graph.buffer.deletes_nodes(),
        );
        while nodes.len() < count
            && let Some(node) = candidates.next().transpose()?
        {
            if has_deletions && self.graph.is_deleted(Entity::Node(node)) {
                self.budget.work(1)?;
            } else {
                nodes.push(narrow(node.0));
            }
        }
        Ok(nodes)
    }
}
