//! Scans, expansions, filters and projections on batches.

use super::{BATCH_ROWS, Batch, BatchSink, Column, VALUE_BYTES_MAX, picked, positions};
use crate::error::Result;
use crate::execute::expand::HUB_DEGREE_MIN;
use crate::execute::{Executor, Flow, proceed};
use crate::plan::expression::{Expr, Slot};
use crate::plan::fragments::written_slots;
use crate::plan::operator::{Hop, Op, Operator, Scan, Target};
use crate::store::{Expansion, NO_HANDLE, Nodes, Way};
use crate::transaction::{Entity, GraphColumns, narrow};

/// What an expansion holds for each relationship, with the store's own list.
const NEIGHBOR_BYTES: usize = 24;

impl<'a: 'v, 'v> Executor<'a> {
    /// Gives `sink` the batches that the operators make of `first`. No batch is empty.
    pub(super) fn produce_batches(
        &mut self,
        operators: &'v [Operator],
        first: &Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let Some((last, before)) = operators.split_last() else {
            if self.worker.is_none() {
                return sink(self, first.clone());
            }
            for slice in first.slices() {
                proceed!(sink(self, slice));
            }
            return Ok(Flow::Continue);
        };
        if let Some(step) = self.step_of(last) {
            return self.produce_fetched(step, (before, last), first, sink);
        }
        // An expansion's batches start as small as the first one.
        let mut size = first.len.max(1);
        self.produce_batches(before, first, &mut |it, batch| {
            it.step(last, batch, &mut size, sink)
        })
    }

    /// Gives `sink` the batches that an operator makes of one. An expansion makes them of about `size` rows.
    pub(super) fn step(
        &mut self,
        operator: &'v Operator,
        batch: Batch<'v>,
        size: &mut usize,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        if self.row_counts.is_none() {
            return self.operate_on_batch(operator, batch, size, sink);
        }
        self.operate_on_batch(operator, batch, size, &mut |it, batch| {
            it.count_rows(operator, batch.len);
            sink(it, batch)
        })
    }

    fn operate_on_batch(
        &mut self,
        operator: &'v Operator,
        batch: Batch<'v>,
        size: &mut usize,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        match &operator.op {
            Op::Filter(conditions) => self.filter_batch(conditions, batch, sink),
            Op::Project(items) => self.project_batch(items, batch, sink),
            Op::Prefetch(_) => sink(self, batch),
            // A fragment has steps of every kind. Other pipelines have only those that their batches admit.
            op if self.worker.is_some() && !batch.admits(op) => {
                self.by_rows((op, &self.yielded_slots(operator)), &batch, size, sink)
            }
            op @ Op::VariableExpand(it) => self.variable_batch((op, it), &batch, size, sink),
            op @ Op::Optional(plan, slots)
                if self.worker.is_none()
                    && !batch.stays_in_columns(op)
                    && self.repeats_matches(plan, &batch) == Some(true) =>
            {
                self.by_rows((op, slots), &batch, size, sink)
            }
            Op::Expand(hop, seek) => {
                let seek = seek.as_deref().filter(|_| self.worker.is_none());
                self.expand_batch((hop, seek), &batch, size, sink)
            }
            Op::Optional(plan, _) => self.optional_batch(plan, &batch, sink),
            _ => unreachable!("a batch admits no other operator"),
        }
    }

    /// The slots that an operator fills, without those that only its nested plan reads.
    fn yielded_slots(&self, operator: &Operator) -> Vec<Slot> {
        match &operator.op {
            Op::Optional(_, slots) => slots.clone(),
            Op::Apply(plan)
                if let Some(first) = plan.first()
                    && let Some(reusable) = self.program.reusables.get(&first.number) =>
            {
                reusable.outputs.clone()
            }
            _ => written_slots(std::slice::from_ref(operator)),
        }
    }

    /// Fewer than `count` only at the end of the scan.
    pub(in crate::execute) fn next_nodes(
        &self,
        candidates: &mut Nodes<'_>,
        count: usize,
    ) -> Result<Vec<u32>> {
        let (mut nodes, has_deletions) = (
            Vec::with_capacity(count.min(BATCH_ROWS.get())),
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

    fn expand_batch(
        &mut self,
        (hop, seek): (&Hop, Option<&Scan>),
        batch: &Batch<'v>,
        size: &mut usize,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let (mut next, mut found, mut held) = (0, Expansion::default(), self.budget.reserve());
        let (Some(stored), Some(nodes)) = (self.columns, batch.nodes(hop.from)) else {
            unreachable!("a pipeline has only expansions from a column")
        };
        let way = Way {
            direction: hop.direction,
            types: &hop.types,
        };
        self.budget.work(batch.len)?;
        // The rows at which the other end may be looked up instead.
        let degrees = seek
            .and(self.columns())
            .map(|it| it.degree_bounds(nodes, way))
            .unwrap_or_default();
        let hubs = positions(
            degrees
                .iter()
                .map(|it| *it as usize >= HUB_DEGREE_MIN.get()),
        );
        let others = match hop.to {
            Target::Bind(_) => None,
            Target::Check(slot) => batch.nodes(slot),
        };
        while next < batch.len {
            found.truncate(0);
            while next < batch.len && found.nodes.len() < *size {
                let hub = hubs
                    .get(hubs.partition_point(|it| (*it as usize) < next))
                    .map_or(batch.len, |it| *it as usize);
                if next == hub {
                    batch.load(next, &mut self.row);
                    self.expand_row((hop, seek), next, &mut found)?;
                    next += 1;
                } else {
                    let columns = GraphColumns {
                        graph: &self.graph,
                        stored,
                    };
                    next = columns.expand((&nodes[..hub], others), next, way, *size, &mut found)?;
                }
            }
            held.cover(found.nodes.len().saturating_sub(BATCH_ROWS.get()) * NEIGHBOR_BYTES)?;
            let mut start = 0;
            while start < found.nodes.len() {
                // An expansion ends a little beyond its size, and that rest is not worth a batch.
                let end = Some(start + *size).filter(|end| end + *size / 2 < found.nodes.len());
                let rows = start..end.unwrap_or(found.nodes.len());
                (start, *size) = (rows.end, BATCH_ROWS.get().min(2 * *size));
                self.budget.work(rows.len())?;
                let expanded = batch.expanded((hop, self.is_read), &found, rows);
                if expanded.len > 0 {
                    proceed!(sink(self, expanded));
                }
            }
        }
        Ok(Flow::Continue)
    }

    /// Expands the current row, which has this position in its batch.
    fn expand_row(
        &mut self,
        (hop, seek): (&Hop, Option<&Scan>),
        at: usize,
        found: &mut Expansion,
    ) -> Result<()> {
        let mut neighbors = self.spare_neighbors.pop().unwrap_or_default();
        self.find_neighbors(hop, seek, &mut neighbors)?;
        found.append(at, &neighbors);
        neighbors.clear();
        self.spare_neighbors.push(neighbors);
        Ok(())
    }

    fn filter_batch(
        &mut self,
        conditions: &'v [Expr],
        mut batch: Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        // An error counts only if the consumer wants more than the rows before it.
        let mut failure = None;
        for condition in conditions {
            self.budget.work(batch.len / 8)?;
            let rows = self.true_rows(condition, &batch).unwrap_or_else(|| {
                let mut rows = Vec::new();
                for at in 0..batch.len {
                    batch.load(at, &mut self.row);
                    match self.test(condition) {
                        Ok(truth) => rows.extend((truth == Some(true)).then_some(at as u32)),
                        Err(error) => {
                            failure = Some((error, batch.pick(&[at as u32])));
                            break;
                        }
                    }
                }
                rows
            });
            if rows.is_empty() {
                batch.len = 0;
                break;
            }
            batch.retain(&rows);
        }
        if batch.len > 0 {
            proceed!(sink(self, batch));
        }
        failure.map_or(Ok(Flow::Continue), |(error, row)| {
            self.note_failure(&row, 0);
            Err(error)
        })
    }

    pub(super) fn project_batch(
        &mut self,
        items: &'v [(Slot, Expr)],
        mut batch: Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let mut rest = items;
        while let [(slot, expr), others @ ..] = rest {
            let column = match expr {
                Expr::Slot(source) if let Some(column) = batch.column(*source) => column.clone(),
                _ if let Some(cells) = self.cells(expr, &batch) => {
                    Column::Cells(cells.into_owned())
                }
                _ => break,
            };
            batch.columns.push((*slot, column));
            rest = others;
        }
        if rest.is_empty() {
            return sink(self, batch);
        }
        let (mut next, mut held) = (0, self.budget.reserve());
        while next < batch.len {
            let (first, mut columns, mut bytes, mut outcome) =
                (next, vec![Vec::new(); rest.len()], 0, Ok(()));
            while next < batch.len && bytes <= VALUE_BYTES_MAX {
                batch.load(next, &mut self.row);
                outcome = self.project_row(rest, &mut held);
                if outcome.is_err() {
                    break;
                }
                for (values, (slot, _)) in columns.iter_mut().zip(rest) {
                    bytes += self.row[*slot].size_bytes();
                    values.push(self.row[*slot].clone());
                }
                next += 1;
            }
            if next > first {
                let mut part = batch.pick(&Vec::from_iter(first as u32..next as u32));
                part.columns.extend(
                    rest.iter()
                        .zip(columns)
                        .map(|(item, values)| (item.0, Column::of(values))),
                );
                proceed!(sink(self, part));
            }
            outcome?;
        }
        Ok(Flow::Continue)
    }
}

impl Batch<'_> {
    /// Relationships that nothing reads get no column, which every later step would copy.
    pub(super) fn bind(
        &mut self,
        (hop, is_read): (&Hop, &[bool]),
        relationships: &[u32],
        nodes: &[u32],
    ) {
        if is_read[hop.slot] {
            (self.columns).push((hop.slot, Column::Relationships(relationships.to_vec())));
        }
        if let Target::Bind(slot) = hop.to {
            self.columns.push((slot, Column::Nodes(nodes.to_vec())));
        }
    }

    /// A row for each of these relationships that its origin has not used yet.
    pub(super) fn expanded(
        &self,
        (hop, is_read): (&Hop, &[bool]),
        found: &Expansion,
        rows: std::ops::Range<usize>,
    ) -> Self {
        let [origins, relationships, nodes] =
            [&found.origins, &found.relationships, &found.nodes].map(|it| &it[rows.clone()]);
        let mut are_new = None;
        for used in hop
            .distinct_from
            .iter()
            .filter_map(|it| self.relationships(*it))
        {
            let flags = are_new.get_or_insert_with(|| vec![true; rows.len()]);
            for ((is_new, origin), relationship) in flags.iter_mut().zip(origins).zip(relationships)
            {
                *is_new &= used[*origin as usize] != *relationship;
            }
        }
        let kept = are_new.filter(|it| it.contains(&false)).map(|flags| {
            let kept = positions(flags.into_iter());
            [origins, relationships, nodes].map(|it| picked(it, &kept, NO_HANDLE))
        });
        let [origins, relationships, nodes] = (kept.as_ref())
            .map_or([origins, relationships, nodes], |it| {
                it.each_ref().map(|it| &it[..])
            });
        let mut batch = self.pick(origins);
        batch.bind((hop, is_read), relationships, nodes);
        batch
    }
}
