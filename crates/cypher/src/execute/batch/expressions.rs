//! Expressions on the columns of a batch.
//!
//! Each function returns `None` for what it does not cover, and wherever a row would fail. The ordinary evaluator then
//! takes the batch, so only that raises errors.

use std::borrow::Cow;
use std::cmp::Ordering;

use engram_types::value::Cell;

use super::{Batch, Column, positions, similarity};
use crate::execute::Executor;
use crate::execute::evaluate::{calculate, compare};
use crate::plan::expression::{Expr, Labels, Name};
use crate::store::NO_HANDLE;
use crate::syntax::ast::{ArithmeticOp, ComparisonOp, LogicalOp, PredicateOp, UnaryOp};
use crate::value::cell::{order_alike, plain};

/// The result of a predicate for each row. None is null.
type Truths = Vec<Option<bool>>;

impl Expr {
    /// Whether its value can usually be computed on columns.
    pub(super) fn has_batch_form(&self) -> bool {
        match self {
            Self::Slot(_) => true,
            Self::Constant(value) => value.cell().is_some(),
            Self::Property(target, _) => matches!(**target, Self::Slot(_)),
            Self::Arithmetic(first, rest) => {
                first.has_batch_form() && rest.iter().all(|it| it.1.has_batch_form())
            }
            Self::Comparison(first, rest) => {
                first.has_batch_form() && rest.iter().all(|it| it.1.has_batch_form())
            }
            Self::Coalesce(choices) => choices.iter().all(Self::has_batch_form),
            Self::Function(function, _) => similarity::of(function).is_some(),
            _ => false,
        }
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    /// The value of an expression for each row, if all are plain.
    pub(in crate::execute) fn cells<'b>(
        &self,
        expr: &'v Expr,
        batch: &'b Batch<'v>,
    ) -> Option<Cow<'b, [Cell<'v>]>> {
        Some(Cow::Owned(match expr {
            Expr::Constant(value) => vec![value.cell()?; batch.len],
            Expr::Once(slot, _) => vec![self.constants.get(slot)?.owned_cell()?; batch.len],
            Expr::Slot(slot) => match batch.column(*slot) {
                Some(Column::Cells(cells)) => return Some(Cow::Borrowed(cells)),
                Some(column) => (0..batch.len).map(|at| column.cell(at)).collect(),
                None => vec![self.row[*slot].owned_cell()?; batch.len],
            },
            Expr::Property(..) => self
                .stored_cells(expr, batch)
                .filter(|it| it.iter().all(Cell::is_plain))?,
            Expr::Arithmetic(first, rest) => {
                let mut cells = self.cells(first, batch)?.into_owned();
                for (op, operand) in rest {
                    for (left, right) in cells.iter_mut().zip(&*self.cells(operand, batch)?) {
                        *left = arithmetic(left, *op, right)?;
                    }
                }
                cells
            }
            Expr::Coalesce(choices) => {
                let mut cells = vec![Cell::Null; batch.len];
                for choice in choices {
                    for (cell, other) in cells.iter_mut().zip(&*self.cells(choice, batch)?) {
                        *cell = if matches!(cell, Cell::Null) {
                            *other
                        } else {
                            *cell
                        };
                    }
                }
                cells
            }
            Expr::Function(function, arguments) => {
                self.similarities(similarity::of(function)?, arguments, batch)?
            }
            _ => self
                .predicate_truths(expr, batch)?
                .into_iter()
                .map(Cell::from)
                .collect(),
        }))
    }

    /// The cells of a property of the batch's nodes or relationships, plain or not.
    pub(super) fn stored_cells(&self, expr: &Expr, batch: &Batch<'v>) -> Option<Vec<Cell<'v>>> {
        let Expr::Property(target, key) = expr else {
            return None;
        };
        let Expr::Slot(slot) = **target else {
            return None;
        };
        match batch.column(slot)? {
            Column::Nodes(nodes) => Some(self.columns?.node_cells(nodes, key.token)),
            Column::Relationships(it) => Some(self.columns?.relationship_cells(it, key.token)),
            Column::Cells(_) => None,
        }
    }

    /// The rows for which a predicate holds.
    pub(super) fn true_rows(&self, expr: &'v Expr, batch: &Batch<'v>) -> Option<Vec<u32>> {
        let truths = self.truths(expr, batch)?;
        Some(
            match truths
                .iter()
                .fold(true, |all, it| all & (*it == Some(true)))
            {
                true => (0..batch.len as u32).collect(),
                false => positions(truths.iter().map(|it| *it == Some(true))),
            },
        )
    }

    fn truths(&self, expr: &'v Expr, batch: &Batch<'v>) -> Option<Truths> {
        if !matches!(
            expr,
            Expr::Constant(_)
                | Expr::Once(..)
                | Expr::Slot(_)
                | Expr::Property(..)
                | Expr::Coalesce(_)
        ) {
            return self.predicate_truths(expr, batch);
        }
        let truth = |cell: &Cell<'_>| match cell {
            Cell::Boolean(it) => Some(Some(*it)),
            Cell::Null => Some(None),
            _ => None,
        };
        self.cells(expr, batch)?.iter().map(truth).collect()
    }

    fn predicate_truths(&self, expr: &'v Expr, batch: &Batch<'v>) -> Option<Truths> {
        Some(match expr {
            Expr::IsNode(slot) => (batch.nodes(*slot)?.iter())
                .map(|it| (*it != NO_HANDLE).then_some(true))
                .collect(),
            Expr::HasLabels(target, labels) => {
                let (Expr::Slot(slot), Labels::All(Name::Static(label))) = (&**target, &**labels)
                else {
                    return None;
                };
                let nodes = batch.nodes(*slot)?;
                let answers = self.columns?.have_label(nodes, *label);
                nodes
                    .iter()
                    .zip(&answers)
                    .map(|(node, has)| (*node != NO_HANDLE).then_some(*has))
                    .collect()
            }
            Expr::Comparison(first, rest) if let [(op, Expr::Constant(right))] = &rest[..] => {
                let right = right.cell()?;
                comparisons(&self.cells(first, batch)?, *op, |_| right)
            }
            Expr::Comparison(first, rest) => {
                let (mut left, mut truths) = (self.cells(first, batch)?, None);
                for (op, operand) in rest {
                    let right = self.cells(operand, batch)?;
                    truths = Some(combined(
                        truths,
                        LogicalOp::And,
                        comparisons(&left, *op, |at| right[at]),
                    ));
                    left = right;
                }
                truths?
            }
            Expr::Logical(op, operands) => {
                let mut truths = None;
                for operand in operands {
                    truths = Some(combined(truths, *op, self.truths(operand, batch)?));
                }
                truths?
            }
            Expr::Unary(UnaryOp::Not, it) => self
                .truths(it, batch)?
                .into_iter()
                .map(|it| it.map(|it| !it))
                .collect(),
            Expr::Unary(op @ (UnaryOp::IsNull | UnaryOp::IsNotNull), it) => {
                let cells = match self.stored_cells(it, batch) {
                    Some(cells) if cells.iter().any(|it| matches!(it, Cell::Omitted)) => {
                        return None;
                    }
                    Some(cells) => Cow::Owned(cells),
                    None => self.cells(it, batch)?,
                };
                cells
                    .iter()
                    .map(|it| Some(matches!(it, Cell::Null) == (*op == UnaryOp::IsNull)))
                    .collect()
            }
            Expr::Predicate(op, left, right, _) => {
                let Expr::Constant(part) = &**right else {
                    return None;
                };
                let part = part.as_str()?.as_bytes();
                text_tests(&self.cells(left, batch)?, *op, part)?
            }
            _ => return None,
        })
    }
}

#[inline]
fn arithmetic(left: &Cell<'_>, op: ArithmeticOp, right: &Cell<'_>) -> Option<Cell<'static>> {
    let is_number = |it: &Cell<'_>| matches!(it, Cell::Integer(_) | Cell::Float(_) | Cell::Null);
    (is_number(left) && is_number(right))
        .then(|| calculate(plain(left), op, plain(right), 0))?
        .ok()?
        .owned_cell()
}

fn comparisons<'v>(
    left: &[Cell<'v>],
    op: ComparisonOp,
    right: impl Fn(usize) -> Cell<'v>,
) -> Truths {
    // What the operator says if the left side is less, equal or greater.
    let answers = [-1_i64, 0, 1].map(|it| compare(&it.into(), op, &0_i64.into()));
    let mut truths = vec![None; left.len()];
    for (at, (truth, a)) in truths.iter_mut().zip(left).enumerate() {
        let b = right(at);
        *truth = match (order_alike(a, &b), a, b) {
            (Some(order), ..) => answers[(order as isize - Ordering::Less as isize) as usize],
            (None, Cell::Null, _) | (None, _, Cell::Null) => None,
            _ => compare_values(a, op, b),
        };
    }
    truths
}

#[inline(never)]
fn compare_values(left: &Cell<'_>, op: ComparisonOp, right: Cell<'_>) -> Option<bool> {
    compare(&plain(left), op, &plain(&right))
}

fn combined(left: Option<Truths>, op: LogicalOp, mut right: Truths) -> Truths {
    for (a, b) in left.into_iter().flatten().zip(&mut right) {
        *b = match (op, a, *b) {
            (LogicalOp::And, Some(false), _) | (LogicalOp::And, _, Some(false)) => Some(false),
            (LogicalOp::Or, Some(true), _) | (LogicalOp::Or, _, Some(true)) => Some(true),
            (LogicalOp::Xor, Some(a), Some(b)) => Some(a != b),
            (_, a, b) => a.and(b),
        };
    }
    right
}

fn text_tests(cells: &[Cell<'_>], op: PredicateOp, part: &[u8]) -> Option<Truths> {
    let texts = cells.iter().map(|cell| match cell {
        Cell::Text(text) => Some(*text),
        _ => None,
    });
    Some(match op {
        PredicateOp::StartsWith => texts.map(|it| Some(it?.starts_with(part))).collect(),
        PredicateOp::EndsWith => texts.map(|it| Some(it?.ends_with(part))).collect(),
        PredicateOp::Contains => {
            let finder = memchr::memmem::Finder::new(part);
            texts.map(|it| Some(finder.find(it?).is_some())).collect()
        }
        PredicateOp::In | PredicateOp::Matches => return None,
    })
}
