//! Counts the matches of a pattern for each row of a batch: degrees, pattern predicates, `EXISTS` and `COUNT`.

use engram_types::planted;
use engram_types::value::Cell;

use super::{BATCH_ROWS, Batch, Column};
use crate::execute::Executor;
use crate::plan::expression::{Expr, Subquery, SubqueryResult};
use crate::plan::operator::{Op, Operator, Target};
use crate::plan::rules::demanded_labels;
use crate::store::{Expansion, NO_HANDLE, Token, Way};

/// A batch with a larger hub goes row by row, where its list is charged, and a subquery may stop early or seek.
const VISITED_DEGREE_MAX: planted::Limit = planted::limit(2_048, 8);

/// So does a batch whose pattern of several hops visits more relationships for each row, or has more operators.
const VISITED_PER_ROW_MAX: usize = 64;
const CHAINED_OPERATORS_MAX: usize = 8;

/// The conditions of a filter at the start of a plan, and the rest of the plan. Prefetches around it are left out.
fn split_filter(plan: &[Operator]) -> (&[Expr], &[Operator]) {
    match skip_prefetches(plan) {
        [
            Operator {
                op: Op::Filter(conditions),
                ..
            },
            rest @ ..,
        ] => (conditions, skip_prefetches(rest)),
        plan => (&[], plan),
    }
}

fn skip_prefetches(plan: &[Operator]) -> &[Operator] {
    &plan[plan.iter().take_while(|it| it.is_prefetch()).count()..]
}

impl<'a: 'v, 'v> Executor<'a> {
    /// For each node, how many of its relationships pass. `test` clears the flags of those that do not.
    fn count_passing(
        &self,
        ends: (&[u32], Option<&[u32]>),
        way: Way<'_>,
        test: impl Fn(&Expansion, &mut [bool]) -> Option<()>,
    ) -> Option<Vec<u32>> {
        let (mut counts, mut found, mut next) = (vec![0; ends.0.len()], Expansion::default(), 0);
        while next < counts.len() {
            found.truncate(0);
            next = self
                .columns()?
                .expand(ends, next, way, BATCH_ROWS.get(), &mut found)
                .ok()?;
            self.budget.note_work(found.nodes.len());
            let mut flags = (found.nodes.len() <= VISITED_DEGREE_MAX.get())
                .then(|| vec![true; found.nodes.len()])?;
            test(&found, &mut flags)?;
            for (origin, passes) in found.origins.iter().zip(flags) {
                counts[*origin as usize] += u32::from(passes);
            }
        }
        Some(counts)
    }

    /// For each node, how many relationships lead to nodes with all of `labels`. It visits them if it has to.
    pub(in crate::execute) fn count_neighbors(
        &self,
        nodes: &[u32],
        way: Way<'_>,
        labels: &[Token],
    ) -> Option<Vec<u32>> {
        let columns = self.columns()?;
        columns.degrees(nodes, way, labels).or_else(|| {
            self.count_passing((nodes, None), way, |found, flags| {
                for label in labels {
                    let answers = columns.have_label(&found.nodes, *label);
                    flags
                        .iter_mut()
                        .zip(answers)
                        .for_each(|(flag, has)| *flag &= has);
                }
                Some(())
            })
        })
    }

    /// Clears the flags of the rows for which a condition does not hold.
    fn flag_rows(
        &self,
        conditions: &'v [Expr],
        batch: &Batch<'v>,
        flags: &mut [bool],
    ) -> Option<()> {
        for condition in conditions {
            let truths = self.truths(condition, batch)?;
            flags
                .iter_mut()
                .zip(truths)
                .for_each(|(flag, it)| *flag &= it == Some(true));
        }
        Some(())
    }

    /// For each row, the matches of a plan of expansions and filters.
    fn count_chains(&self, plan: &'v [Operator], batch: &Batch<'v>) -> Option<Vec<u32>> {
        let is_step = |it: &Operator| {
            matches!(it.op, Op::Expand(_, None) | Op::Filter(_) | Op::Prefetch(_))
                && it.subqueries.is_empty()
        };
        let mut marked = (plan.len() <= CHAINED_OPERATORS_MAX && plan.iter().all(is_step))
            .then(|| batch.clone())?;
        // As in an optional match, the last slot carries the position of each row.
        marked.columns.push((
            self.row.len() - 1,
            Column::Nodes((0..batch.len as u32).collect()),
        ));
        let (mut counts, mut visits_left) = (vec![0; batch.len], batch.len * VISITED_PER_ROW_MAX);
        self.add_chains(plan, marked, &mut visits_left, &mut counts)?;
        Some(counts)
    }

    fn add_chains(
        &self,
        plan: &'v [Operator],
        mut batch: Batch<'v>,
        visits_left: &mut usize,
        counts: &mut [u32],
    ) -> Option<()> {
        let (conditions, rest) = split_filter(plan);
        for condition in conditions {
            let rows = self.true_rows(condition, &batch)?;
            batch.retain(&rows);
        }
        self.count_rows_of_each(&plan[..plan.len() - rest.len()], batch.len);
        let Some((first, rest)) = rest.split_first() else {
            for origin in batch.nodes(self.row.len() - 1)? {
                counts[*origin as usize] += 1;
            }
            return Some(());
        };
        let hop = match &first.op {
            Op::Expand(hop, _)
                if hop
                    .distinct_from
                    .iter()
                    .all(|it| batch.relationships(*it).is_some()) =>
            {
                hop
            }
            _ => return None,
        };
        let others = match hop.to {
            Target::Bind(_) => None,
            Target::Check(slot) => Some(batch.handles(slot, &self.row)?),
        };
        let way = Way {
            direction: hop.direction,
            types: &hop.types,
        };
        let (nodes, mut found, mut next) =
            (batch.handles(hop.from, &self.row)?, Expansion::default(), 0);
        while next < batch.len {
            found.truncate(0);
            next = self
                .columns()?
                .expand(
                    (&nodes, others.as_deref()),
                    next,
                    way,
                    BATCH_ROWS.get(),
                    &mut found,
                )
                .ok()?;
            let visited = found.nodes.len();
            self.budget.note_work(visited);
            *visits_left = visits_left
                .checked_sub(visited)
                .filter(|_| visited <= VISITED_DEGREE_MAX.get())?;
            let expanded = batch.expanded((hop, self.is_read), &found, 0..visited);
            self.count_rows(first, expanded.len);
            self.add_chains(rest, expanded, visits_left, counts)?;
        }
        Some(())
    }

    fn count_rows_of_each(&self, operators: &[Operator], rows: usize) {
        operators.iter().for_each(|it| self.count_rows(it, rows));
    }

    pub(super) fn subquery_cells(
        &self,
        subquery: &'v Subquery,
        batch: &Batch<'v>,
    ) -> Option<Vec<Cell<'v>>> {
        let cell: fn(u32) -> Cell<'v> = match subquery.result {
            SubqueryResult::Exists => |count| Cell::Boolean(count > 0),
            SubqueryResult::Count => |count| Cell::Integer(count.into()),
            SubqueryResult::Collect(_) | SubqueryResult::First(_) => return None,
        };
        let (
            before,
            [
                expand @ Operator {
                    op: Op::Expand(hop, _),
                    ..
                },
                rest @ ..,
            ],
        ) = split_filter(&subquery.plan)
        else {
            return None;
        };
        // A nested subquery would multiply the work between two checks for an interruption.
        let is_flat = rest.iter().all(|it| it.subqueries.is_empty());
        let ((after, []), [], true) = (split_filter(rest), &hop.distinct_from[..], is_flat) else {
            return Some(
                self.count_chains(&subquery.plan, batch)?
                    .into_iter()
                    .map(cell)
                    .collect(),
            );
        };
        let (nodes, mut flags) = (batch.handles(hop.from, &self.row)?, vec![true; batch.len]);
        self.flag_rows(before, batch, &mut flags)?;
        let starts = flags.iter().filter(|it| **it).count();
        let nodes = Vec::from_iter(
            nodes
                .iter()
                .zip(flags)
                .map(|(node, passes)| if passes { *node } else { NO_HANDLE }),
        );
        let way = Way {
            direction: hop.direction,
            types: &hop.types,
        };
        let listed = std::cell::Cell::new(0);
        let test = |found: &Expansion, flags: &mut [bool]| {
            listed.update(|it| it + flags.len());
            self.flag_rows(
                after,
                &batch.expanded((hop, self.is_read), found, 0..flags.len()),
                flags,
            )
        };
        let counts = match hop.to {
            Target::Bind(slot) if let Some(labels) = demanded_labels(after, slot) => {
                self.count_neighbors(&nodes, way, &labels)
            }
            Target::Bind(_) => self.count_passing((&nodes, None), way, test),
            Target::Check(slot) => {
                self.count_passing((&nodes, Some(&batch.handles(slot, &self.row)?)), way, test)
            }
        }?;
        if self.row_counts.is_some() {
            let matches = counts.iter().map(|it| *it as usize).sum();
            let before = &subquery.plan[..subquery.plan.len() - rest.len() - 1];
            self.count_rows_of_each(before, starts);
            self.count_rows(expand, listed.get().max(matches));
            self.count_rows_of_each(rest, matches);
        }
        Some(counts.into_iter().map(cell).collect())
    }
}
