//! Decides which operators of a plan run on batches.

use engram_types::planted;

use super::{Batch, Column};
use crate::execute::{Executor, Input};
use crate::plan::expression::{Expr, Labels, Name, Slot};
use crate::plan::operator::{Op, Operator, Relation, Scan, Seek, Sort, Target, VariableExpand};
use crate::store::Token;
use crate::syntax::ast::{PredicateOp, UnaryOp};
use crate::value::Types;

/// These three bound the memory of all batches, which is not charged to the statement.
const OPERATORS_MAX: usize = 24;
const PROJECTED_ITEMS_MAX: usize = 16;
const GATHERED_SLOTS_MAX: usize = 64;
/// A lookup that is expected to find fewer nodes is cheaper row by row.
const LOOKED_UP_ROWS_MIN: planted::Limit<f64> = planted::limit(16.0, 3.0);

/// The last operators of an input, which run on batches.
pub(in crate::execute) struct Pipeline<'p, S> {
    /// What runs row by row before them.
    pub before: Input<'p>,
    /// Where the batches come from.
    pub start: S,
    pub steps: &'p [Operator],
    /// The steps, after the scan if it starts from one.
    pub operators: &'p [Operator],
}

/// The slots that hold columns of handles.
#[derive(Default)]
struct Bound {
    nodes: Vec<Slot>,
    relationships: Vec<Slot>,
    projected: Vec<Slot>,
    /// If the batches are made of earlier rows: the slots of those from which the steps take nodes.
    gathered: Option<Vec<Slot>>,
    /// Whether it admits only steps that never take their rows one by one.
    is_strict: bool,
}

impl Bound {
    fn of(scan: &Scan) -> Self {
        Self {
            nodes: vec![scan.slot],
            ..Self::default()
        }
    }

    /// Whether the slot holds a column of nodes, or can be gathered as one.
    fn take_nodes(&mut self, slot: Slot) -> bool {
        let is_bound = [&self.nodes, &self.relationships, &self.projected]
            .iter()
            .any(|it| it.contains(&slot));
        if let Some(gathered) = self.gathered.as_mut().filter(|_| !is_bound) {
            gathered.push(slot);
            self.nodes.push(slot);
        }
        self.nodes.contains(&slot)
    }

    /// Whether the operator takes batches. It adds the slots that the operator binds.
    ///
    /// An optional match passes on its rows without a match late, so a step in it that may fail must tell at which row.
    fn admit(&mut self, op: &Op, is_optional: bool) -> bool {
        match op {
            Op::Expand(hop, seek) => {
                let fits = self.take_nodes(hop.from)
                    && hop
                        .distinct_from
                        .iter()
                        .all(|it| self.relationships.contains(it))
                    && seek.iter().all(|it| {
                        it.labels.iter().all(|it| matches!(it, Name::Static(_)))
                            && it.seeks.iter().all(|it| self.cannot_fail_seek(it))
                    });
                self.relationships.push(hop.slot);
                match hop.to {
                    Target::Bind(slot) => self.nodes.push(slot),
                    Target::Check(slot) => return fits && self.take_nodes(slot),
                }
                fits
            }
            Op::VariableExpand(VariableExpand { hop, .. }) if !self.is_strict => {
                let fits = self.take_nodes(hop.from);
                self.projected.push(hop.slot);
                if let Target::Bind(slot) = hop.to {
                    self.nodes.push(slot);
                }
                fits
            }
            Op::Filter(conditions) => {
                for condition in conditions {
                    if let Expr::IsNode(slot) = condition {
                        self.take_nodes(*slot);
                    }
                }

                !is_optional
                    || !self.is_strict
                    || conditions.iter().all(|it| self.cannot_fail_test(it))
            }
            Op::Project(items) if !is_optional => {
                self.projected.extend(items.iter().map(|it| it.0));
                items.len() <= PROJECTED_ITEMS_MAX && items.iter().all(|it| it.1.has_batch_form())
            }
            Op::Optional(plan, _) if !is_optional => {
                plan.len() <= OPERATORS_MAX && plan.iter().all(|it| self.admit(&it.op, true))
            }
            Op::Prefetch(_) => true,
            _ => false,
        }
    }

    fn cannot_fail_seek(&self, seek: &Seek) -> bool {
        match seek.relation {
            Relation::In => seek.value.given_type() == Some(Types::LIST),
            _ => self.cannot_fail(&seek.value),
        }
    }

    fn cannot_fail(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Constant(_) | Expr::Parameter(..) | Expr::Slot(_) => true,
            Expr::Property(target, _) => self.is_entity(target),
            Expr::Coalesce(choices) => choices.iter().all(|it| self.cannot_fail(it)),
            _ => false,
        }
    }

    fn cannot_fail_test(&self, expr: &Expr) -> bool {
        match expr {
            Expr::IsNode(slot) => self.nodes.contains(slot),
            Expr::Logical(_, operands) => operands.iter().all(|it| self.cannot_fail_test(it)),
            Expr::Unary(UnaryOp::Not, it) => self.cannot_fail_test(it),
            Expr::Unary(UnaryOp::IsNull | UnaryOp::IsNotNull, it) => self.cannot_fail(it),
            Expr::Predicate(PredicateOp::In, item, list, _) => {
                self.cannot_fail(item) && list.given_type() == Some(Types::LIST)
            }
            Expr::Predicate(op, text, part, _) => {
                !matches!(op, PredicateOp::Matches)
                    && self.cannot_fail(text)
                    && self.cannot_fail(part)
            }
            Expr::HasLabels(target, labels) => {
                self.is_entity(target) && matches!(**labels, Labels::All(Name::Static(_)))
            }
            Expr::Comparison(first, rest) => {
                self.cannot_fail(first) && rest.iter().all(|it| self.cannot_fail(&it.1))
            }
            _ => false,
        }
    }

    fn is_entity(&self, expr: &Expr) -> bool {
        matches!(expr, Expr::Slot(it) if self.nodes.contains(it) || self.relationships.contains(it))
    }
}

/// The position from which all operators are of the kinds that take batches.
#[inline]
fn first_step(operators: &[Operator]) -> usize {
    let is_step = |it: &&Operator| {
        it.op.is_pattern_step() || matches!(it.op, Op::Project(_) | Op::Optional(..))
    };
    operators.len()
        - operators
            .iter()
            .rev()
            .take(OPERATORS_MAX)
            .take_while(is_step)
            .count()
}

fn multiplies_rows(steps: &[Operator]) -> bool {
    steps.iter().any(|it| match &it.op {
        Op::Expand(hop, _) => matches!(hop.to, Target::Bind(_)),
        Op::VariableExpand(_) => true,
        Op::Optional(plan, _) => multiplies_rows(plan),
        _ => false,
    })
}

impl Batch<'_> {
    /// Whether a step can take it without going through its rows one by one.
    pub(super) fn stays_in_columns(&self, step: &Op) -> bool {
        let mut bound = self.bound();
        bound.is_strict = true;
        bound.admit(step, false)
    }

    fn bound(&self) -> Bound {
        let mut bound = Bound::default();
        for (slot, column) in &self.columns {
            match column {
                Column::Nodes(_) => bound.nodes.push(*slot),
                Column::Relationships(_) => bound.relationships.push(*slot),
                Column::Cells(_) | Column::Values(..) => bound.projected.push(*slot),
            }
        }
        bound
    }

    /// Those of the expressions that may fail on one of its rows.
    pub(super) fn may_fail<'e>(
        &self,
        exprs: impl Iterator<Item = &'e Expr>,
    ) -> impl Iterator<Item = &'e Expr> {
        let bound = self.bound();
        exprs.filter(move |it| !bound.cannot_fail(it))
    }

    /// Whether the batch form of a step can take it.
    pub(super) fn admits(&self, step: &Op) -> bool {
        self.bound().admit(step, false)
    }
}

impl Input<'_> {
    fn up_to(self, end: usize) -> Self {
        Self {
            operators: &self.operators[..end],
            ..self
        }
    }

    /// Whether it is just the current row.
    pub(in crate::execute) fn is_current_row(self) -> bool {
        self.operators.is_empty() && self.source.is_none()
    }
}

impl Pipeline<'_, &Scan> {
    /// The property of the scanned nodes by which a sort goes first, if skipping nodes can hide no error.
    pub fn sorted_property(&self, sort: &Sort) -> Option<Token> {
        let (mut bound, mut key) = (Bound::of(self.start), &sort.keys.first()?.0);
        bound.is_strict = true;
        let cannot_fail = self.steps.iter().all(|step| match &step.op {
            Op::Project(items) => {
                let item = items
                    .iter()
                    .find(|it| matches!(key, Expr::Slot(slot) if *slot == it.0));
                key = item.map_or(key, |it| &it.1);
                items.iter().all(|it| bound.cannot_fail(&it.1))
            }
            op => bound.admit(op, !matches!(op, Op::Optional(..))),
        });
        let is_whole = self.before.is_current_row() && self.start.seeks.is_empty();
        match key {
            Expr::Property(node, key)
                if is_whole
                    && cannot_fail
                    && sort.keys.iter().all(|it| bound.cannot_fail(&it.0)) =>
            {
                matches!(**node, Expr::Slot(it) if it == self.start.slot).then_some(key.token)
            }
            _ => None,
        }
    }

    /// The slot of the scanned nodes, if no two rows have the same.
    pub fn unique_slot(&self) -> Option<Slot> {
        (self.before.is_current_row() && !multiplies_rows(self.steps)).then_some(self.start.slot)
    }
}

impl Executor<'_> {
    /// The end of the input, if it is a scan and steps on its batches.
    #[inline]
    pub(in crate::execute) fn scanned<'p>(
        &self,
        input: Input<'p>,
    ) -> Option<Pipeline<'p, &'p Scan>> {
        let at = self
            .columns
            .and_then(|_| first_step(input.operators).checked_sub(1))?;
        let [
            Operator {
                op: Op::Scan(start),
                estimated_rows,
                ..
            },
            steps @ ..,
        ] = &input.operators[at..]
        else {
            return None;
        };
        let before = input.up_to(at);
        let is_large = start.seeks.iter().all(|it| it.relation != Relation::Equals)
            || before.is_current_row()
                && (*estimated_rows >= LOOKED_UP_ROWS_MIN.get() || multiplies_rows(steps));
        let mut bound = is_large.then(|| Bound::of(start))?;
        (steps.iter().all(|it| bound.admit(&it.op, false))).then_some(Pipeline {
            before,
            start,
            steps,
            operators: &input.operators[at..],
        })
    }

    /// The end of the input, if it expands earlier rows. It starts from the slots that must hold their nodes.
    pub(super) fn gathered<'p>(&self, input: Input<'p>) -> Option<Pipeline<'p, Vec<Slot>>> {
        let first = self.columns.map(|_| first_step(input.operators))?;
        if input.up_to(first).is_current_row() || self.row.len() > GATHERED_SLOTS_MAX {
            return None;
        }
        (first..input.operators.len()).find_map(|at| {
            let steps = Some(&input.operators[at..]).filter(|it| multiplies_rows(it))?;
            let mut bound = Bound {
                gathered: Some(Vec::new()),
                ..Bound::default()
            };
            let fits = steps.iter().all(|it| bound.admit(&it.op, false));
            let start = bound.gathered.filter(|_| fits)?;
            Some(Pipeline {
                before: input.up_to(at),
                start,
                steps,
                operators: steps,
            })
        })
    }
}
