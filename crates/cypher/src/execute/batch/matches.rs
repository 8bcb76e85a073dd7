//! Counts the matches of one hop for each row of a batch: degrees, pattern predicates, `EXISTS` and `COUNT`.

use engram_types::value::Cell;

use super::{BATCH_ROWS, Batch};
use crate::execute::Executor;
use crate::plan::counting::demanded_labels;
use crate::plan::expression::{Expr, Subquery, SubqueryResult};
use crate::plan::operator::{Op, Operator, Target};
use crate::store::{Expansion, NO_HANDLE, Token, Way};

/// A batch with a larger hub goes row by row, where its list is charged, and a subquery may stop early or seek.
const VISITED_DEGREE_MAX: usize = 2_048;

/// The conditions of a filter at the start of a plan, and the rest of the plan.
fn split_filter(plan: &[Operator]) -> (&[Expr], &[Operator]) {
    match plan {
        [
            Operator {
                op: Op::Filter(conditions),
                ..
            },
            rest @ ..,
        ] => (conditions, rest),
        _ => (&[], plan),
    }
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
                .expand(ends, next, way, BATCH_ROWS, &mut found)
                .ok()?;
            self.budget.note_work(found.nodes.len());
            let mut flags =
                (found.nodes.len() <= VISITED_DEGREE_MAX).then(|| vec![true; found.nodes.len()])?;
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
                Operator {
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
            return None;
        };
        let (nodes, mut flags) = (batch.nodes(hop.from)?, vec![true; batch.len]);
        self.flag_rows(before, batch, &mut flags)?;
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
        let test = |found: &Expansion, flags: &mut [bool]| {
            self.flag_rows(after, &batch.expanded(hop, found, 0..flags.len()), flags)
        };
        let counts = match hop.to {
            Target::Bind(slot) if let Some(labels) = demanded_labels(after, slot) => {
                self.count_neighbors(&nodes, way, &labels)
            }
            Target::Bind(_) => self.count_passing((&nodes, None), way, test),
            Target::Check(slot) => {
                self.count_passing((&nodes, Some(batch.nodes(slot)?)), way, test)
            }
        };
        Some(counts?.into_iter().map(cell).collect())
    }
}
