//! Expressions on the columns of a batch.
//!
//! Each function returns `None` for what it does not cover, and wherever a row would fail. The ordinary evaluator then
//! takes the batch, so only that raises errors.

use std::borrow::Cow;
use std::cmp::Ordering;

use engram_types::value::Cell;

use super::safety::Bound;
use super::{Batch, Column, Texts, positions, similarity};
use crate::execute::Executor;
use crate::execute::evaluate::{calculate, compare};
use crate::execute::lists::HASHED_LENGTH_MIN;
use crate::functions::{Function, GraphFunction, Kind};
use crate::plan::expression::{Case, Expr, Labels, Name, Slot, SubqueryResult};
use crate::plan::walk::{Use, walk_expr};
use crate::store::{NO_HANDLE, Store};
use crate::syntax::ast::{ArithmeticOp, ComparisonOp, LogicalOp, PredicateOp, UnaryOp};
use crate::temporal::cell_component;
use crate::transaction::{Entity, widen};
use crate::value::cell::{order_alike, plain};
use crate::value::{NodeId, Types, Value, operators};

/// The longest list that each row of a batch searches from its start.
const SEARCHED_LENGTH_MAX: usize = 256;

/// The result of a predicate for each row. None is null.
type Truths = Vec<Option<bool>>;

fn is_id(function: &Function) -> bool {
    matches!(function.kind, Kind::Graph(GraphFunction::Id))
}

impl Expr {
    /// Whether its value can usually be computed on columns.
    pub(super) fn has_batch_form(&self) -> bool {
        match self {
            Self::Slot(_) | Self::Once(..) => true,
            Self::Constant(value) => value.cell().is_some(),
            Self::Parameter(_, types) => !Types::LIST.or(Types::MAP).contains(*types),
            Self::Property(target, _) => target.has_batch_form(),
            Self::Arithmetic(first, rest) => {
                first.has_batch_form() && rest.iter().all(|it| it.1.has_batch_form())
            }
            Self::Comparison(first, rest) => {
                first.has_batch_form() && rest.iter().all(|it| it.1.has_batch_form())
            }
            Self::Coalesce(choices) => choices.iter().all(Self::has_batch_form),
            Self::Function(function, arguments) => {
                similarity::of(function).is_some()
                    || (function.is_stable() || is_id(function))
                        && arguments.iter().all(Self::has_batch_form)
            }
            Self::Logical(_, operands) => operands.iter().all(Self::has_batch_form),
            Self::Unary(_, it) | Self::Predicate(_, it, ..) => it.has_batch_form(),
            Self::Case(case) => case
                .branches
                .iter()
                .all(|it| it.0.has_batch_form() && it.1.has_batch_form()),
            Self::Subquery(it) => {
                matches!(it.result, SubqueryResult::Exists | SubqueryResult::Count)
            }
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
            _ if let Some(value) = expr.given(&self.options.parameters) => {
                vec![value.cell()?; batch.len]
            }
            Expr::Slot(slot) => return self.slot_cells(*slot, batch),
            _ if let Some(value) = self.invariant(expr, batch) => {
                vec![value.owned_cell()?; batch.len]
            }
            Expr::Property(target, key) => match self.stored_cells(expr, batch) {
                Some(cells) => cells.iter().all(Cell::is_plain).then_some(cells)?,
                None => {
                    let name = key.name.to_ascii_lowercase();
                    map_present(&self.cells(target, batch)?, |it| {
                        cell_component(it, &name).map(Cell::Integer)
                    })?
                }
            },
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
            Expr::Function(function, arguments) => match similarity::of(function) {
                Some(similarity) => self.similarities(similarity, arguments, batch)?,
                None => self.function_cells(function, arguments, batch)?,
            },
            Expr::Case(case) => self.case_cells(case, batch)?,
            Expr::Subquery(subquery) => self.subquery_cells(subquery, batch)?,
            _ => self
                .predicate_truths(expr, batch)?
                .into_iter()
                .map(Cell::from)
                .collect(),
        }))
    }

    pub(in crate::execute) fn slot_cells<'b>(
        &self,
        slot: Slot,
        batch: &'b Batch<'v>,
    ) -> Option<Cow<'b, [Cell<'v>]>> {
        Some(match batch.column(slot) {
            Some(Column::Cells(cells)) => Cow::Borrowed(&cells[..]),
            Some(Column::Values(..)) => return None,
            Some(column) => (0..batch.len).map(|at| column.cell(at)).collect(),
            None => Cow::Owned(vec![self.row[slot].owned_cell()?; batch.len]),
        })
    }

    /// Whether these expressions are known to have a value in each row, once `items` are projected. It computes only
    /// those that could fail.
    pub(in crate::execute) fn fails_nowhere(
        &self,
        exprs: impl Iterator<Item = &'v Expr>,
        items: &'v [(Slot, Expr)],
        batch: &Batch<'v>,
    ) -> bool {
        let bound = Bound::of(batch);
        exprs.filter(|it| !bound.cannot_fail(it)).all(|expr| {
            let (mut projected, mut has_all) = (Cow::Borrowed(batch), true);
            walk_expr(expr, &mut |it| {
                if let Use::Read(slot) = it
                    && let Some((_, item)) = items.iter().find(|it| it.0 == slot)
                {
                    let cells = self.cells(item, batch).map(Cow::into_owned);
                    has_all &= cells.is_some();
                    (projected.to_mut().columns).extend(cells.map(|it| (slot, Column::Cells(it))));
                }
            });
            has_all && self.cells(expr, &projected).is_some()
        })
    }

    /// The value of an expression that reads no column of the batch.
    pub(super) fn invariant(&self, expr: &Expr, batch: &Batch<'v>) -> Option<Value> {
        match expr {
            Expr::Constant(_) | Expr::Parameter(..) => {
                expr.given(&self.options.parameters).cloned()
            }
            Expr::Once(slot, _) => self.constants.get(slot).cloned(),
            Expr::Slot(slot) if batch.column(*slot).is_none() => Some(self.row[*slot].clone()),
            Expr::Property(target, key) => {
                self.property_of(&self.invariant(target, batch)?, key).ok()
            }
            Expr::Function(function, arguments) => {
                let values = arguments.iter().map(|it| self.invariant(it, batch));
                let values = values.collect::<Option<Vec<_>>>()?;
                match (function.kind, &values[..]) {
                    (Kind::Graph(which), [it]) => {
                        self.graph_function(which, Entity::of(it)?).ok()?
                    }
                    _ => (function.is_stable()).then(|| self.apply(function, &values).ok())?,
                }
            }
            _ => None,
        }
    }

    fn function_cells(
        &self,
        function: &Function,
        arguments: &'v [Expr],
        batch: &Batch<'v>,
    ) -> Option<Vec<Cell<'v>>> {
        if is_id(function) {
            return map_present(&self.cells(arguments.first()?, batch)?, |cell| match cell {
                Cell::Node(it) => self.graph.id(NodeId(*it)).ok().map(Cell::Integer),
                _ => None,
            });
        }
        if let ("size", [argument]) = (function.name, arguments)
            && let Some(cells) = self.stored_cells(argument, batch)
        {
            let mut items = Vec::new();
            self.budget.note_work(batch.len);
            return map_present(&cells, |cell| {
                let size = match cell {
                    Cell::Text(it) => str::from_utf8(it).ok()?.chars().count(),
                    _ => cell.read_list(&mut items).map(|()| items.len())?,
                };
                Some(Cell::Integer(size as i64))
            });
        }
        let columns = function
            .is_stable()
            .then_some(arguments)?
            .iter()
            .map(|it| self.cells(it, batch));
        let (columns, mut values) = (columns.collect::<Option<Vec<_>>>()?, Vec::new());
        if let ("toInteger", [cells]) = (function.name, &columns[..])
            && cells
                .iter()
                .all(|it| matches!(it, Cell::Integer(_) | Cell::Null))
        {
            return Some(cells.to_vec());
        }
        let cells = (0..batch.len).map(|at| {
            values.clear();
            values.extend(columns.iter().map(|it| plain(&it[at])));
            self.apply(function, &values).ok()?.owned_cell()
        });
        cells.collect()
    }

    /// Computes every branch for every row, and lets the earlier ones overwrite the later.
    fn case_cells(&self, case: &'v Case, batch: &Batch<'v>) -> Option<Vec<Cell<'v>>> {
        let mut cells = match &case.otherwise {
            Some(otherwise) => self.cells(otherwise, batch)?.into_owned(),
            None => vec![Cell::Null; batch.len],
        };
        let subject = match &case.subject {
            Some(subject) => Some(self.cells(subject, batch)?),
            None => None,
        };
        for (when, then) in case.branches.iter().rev() {
            let truths = match &subject {
                Some(subject) => {
                    comparisons(&self.cells(when, batch)?, ComparisonOp::Equal, |at| {
                        subject[at]
                    })
                }
                None => self.truths(when, batch)?,
            };
            for ((cell, value), truth) in
                cells.iter_mut().zip(&*self.cells(then, batch)?).zip(truths)
            {
                *cell = if truth == Some(true) { *value } else { *cell };
            }
        }
        Some(cells)
    }

    /// A long list is covered once the evaluator has hashed it.
    fn memberships(&self, cells: &[Cell<'_>], list: &Value, set: Slot) -> Option<Truths> {
        let items = list.as_list()?;
        if items.len() < HASHED_LENGTH_MIN.get() {
            return items
                .iter()
                .try_fold(vec![Some(false); cells.len()], |truths, item| {
                    let item = item.cell()?;
                    Some(combined(
                        Some(truths),
                        LogicalOp::Or,
                        comparisons(cells, ComparisonOp::Equal, |_| item),
                    ))
                });
        }
        let members = self.hashed_members(list, set)?;
        let absent = (!members.contains(&Value::Null)).then_some(false);
        let truths = cells.iter().map(|cell| match cell {
            Cell::Null => None,
            // NaN is equivalent to itself, but not equal.
            Cell::Float(it) if it.is_nan() => absent,
            _ => members.contains(&plain(cell)).then_some(true).or(absent),
        });
        Some(truths.collect())
    }

    /// For each row, whether its own list has its item. The evaluator takes a long one, which it may hash.
    fn row_memberships(&self, wanted: &[Cell<'_>], lists: &Column<'v>) -> Option<Truths> {
        let Column::Values(values, rows) = lists else {
            return None;
        };
        let truths = wanted.iter().zip(rows).map(|(item, row)| {
            let list = values.get(*row as usize)?;
            let length = Some(list.as_list()?.len()).filter(|it| *it <= SEARCHED_LENGTH_MAX)?;
            self.budget.note_work(length / 8);
            operators::is_in(&plain(item), list).ok()
        });
        truths.collect()
    }

    /// For each stored list, whether it has the item of its row.
    fn list_memberships(&self, wanted: &[Cell<'_>], lists: &[Cell<'_>]) -> Option<Truths> {
        let (mut items, mut truths) = (Vec::new(), vec![None; lists.len()]);
        for ((truth, wanted), list) in truths.iter_mut().zip(wanted).zip(lists) {
            if matches!(list, Cell::Null) {
                continue;
            }
            list.read_list(&mut items)?;
            self.budget.note_work(items.len());
            *truth = Some(false);
            for item in &items {
                let is_equal = match (wanted, item) {
                    (Cell::Text(a), Cell::Text(b)) => Some(a == b),
                    _ => compare_values(wanted, ComparisonOp::Equal, *item),
                };
                if is_equal != Some(false) && *truth != Some(true) {
                    *truth = is_equal;
                }
            }
        }
        Some(truths)
    }

    /// For each row, whether the expression is null.
    fn nulls(&self, expr: &'v Expr, batch: &Batch<'v>) -> Option<Vec<bool>> {
        let cells = match self.stored_cells(expr, batch) {
            Some(cells) if cells.contains(&Cell::Omitted) => self
                .map_embeddings(expr, batch, |_| Some(Cell::Omitted))?
                .into(),
            Some(cells) => Cow::Owned(cells),
            None => self.cells(expr, batch)?,
        };
        Some(cells.iter().map(|it| matches!(it, Cell::Null)).collect())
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
            Column::Nodes(nodes) => Some(self.columns()?.node_cells(nodes, key.token)),
            Column::Relationships(it) => Some(self.columns()?.relationship_cells(it, key.token)),
            Column::Cells(_) | Column::Values(..) => None,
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

    pub(super) fn truths(&self, expr: &'v Expr, batch: &Batch<'v>) -> Option<Truths> {
        if !matches!(
            expr,
            Expr::Constant(_)
                | Expr::Parameter(..)
                | Expr::Once(..)
                | Expr::Slot(_)
                | Expr::Property(..)
                | Expr::Coalesce(_)
                | Expr::Case(_)
                | Expr::Function(..)
                | Expr::Subquery(_)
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

    fn label_truths(&self, target: &Expr, labels: &Labels, batch: &Batch<'v>) -> Option<Truths> {
        let (op, parts) = match (target, labels) {
            (Expr::Slot(slot), Labels::All(Name::Static(label))) => {
                let nodes = batch.nodes(*slot)?;
                let answers = self.columns()?.have_label(nodes, *label);
                let truths = nodes.iter().zip(&answers);
                return Some(
                    truths
                        .map(|(node, has)| (*node != NO_HANDLE).then_some(*has))
                        .collect(),
                );
            }
            (_, Labels::Not(inner)) => {
                let truths = self.label_truths(target, inner, batch)?.into_iter();
                return Some(truths.map(|it| it.map(|it| !it)).collect());
            }
            (_, Labels::And(parts)) => (LogicalOp::And, parts),
            (_, Labels::Or(parts)) => (LogicalOp::Or, parts),
            _ => return None,
        };
        let mut truths = None;
        for part in parts {
            truths = Some(combined(
                truths,
                op,
                self.label_truths(target, part, batch)?,
            ));
        }
        truths
    }

    fn predicate_truths(&self, expr: &'v Expr, batch: &Batch<'v>) -> Option<Truths> {
        let texts = &mut Texts::default();
        Some(match expr {
            Expr::IsNode(slot) => (batch.nodes(*slot)?.iter())
                .map(|it| {
                    (*it != NO_HANDLE)
                        .then(|| !self.graph.is_deleted(Entity::Node(NodeId(widen(*it)))))
                })
                .collect(),
            Expr::Lenient(it) => self.truths(it, batch)?,
            Expr::HasLabels(target, labels) => self.label_truths(target, labels, batch)?,
            Expr::Comparison(first, rest)
                if let (Expr::Slot(left), [(op, Expr::Slot(right))]) = (&**first, &rest[..])
                    && matches!(op, ComparisonOp::Equal | ComparisonOp::NotEqual)
                    && let Some((left, right)) = batch.nodes(*left).zip(batch.nodes(*right)) =>
            {
                let is_equality = *op == ComparisonOp::Equal;
                let pairs = left.iter().zip(right);
                pairs
                    .map(|(a, b)| (*a.max(b) != NO_HANDLE).then_some((a == b) == is_equality))
                    .collect()
            }
            Expr::Comparison(first, rest)
                if let [(op, right)] = &rest[..]
                    && let Some(right) = self.invariant(right, batch) =>
            {
                let right = right.cell()?;
                comparisons(&self.cells_with(first, batch, texts)?, *op, |_| right)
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
                let nulls = self.nulls(it, batch)?.into_iter();
                nulls
                    .map(|is_null| Some(is_null == (*op == UnaryOp::IsNull)))
                    .collect()
            }
            // `labels()` fails on a deleted node.
            Expr::Predicate(PredicateOp::In, item, list, _)
                if let (Some(Value::String(name)), Expr::Function(function, nodes)) =
                    (item.given(&self.options.parameters), &**list)
                    && matches!(function.kind, Kind::Graph(GraphFunction::Labels))
                    && !self.graph.buffer.deletes_nodes() =>
            {
                let label = Labels::All(Name::Static(self.graph.token(name).ok()?));
                self.label_truths(nodes.first()?, &label, batch)?
            }
            Expr::Predicate(PredicateOp::In, item, list, set) => {
                let items = self.cells_with(item, batch, texts)?;
                match self.invariant(list, batch) {
                    Some(list) => self.memberships(&items, &list, *set)?,
                    None if let Expr::Slot(slot) = **list => {
                        self.row_memberships(&items, batch.column(slot)?)?
                    }
                    None => self.list_memberships(&items, &self.stored_cells(list, batch)?)?,
                }
            }
            Expr::Predicate(op, left, right, _) => {
                let part = self.invariant(right, batch)?;
                let part = part.as_str()?.as_bytes();
                self.budget.note_work(batch.len);
                text_tests(&self.cells_with(left, batch, texts)?, *op, part)?
            }
            _ => return None,
        })
    }
}

/// Null stays null.
fn map_present<'c>(
    cells: &[Cell<'c>],
    mut map: impl FnMut(&Cell<'c>) -> Option<Cell<'static>>,
) -> Option<Vec<Cell<'static>>> {
    let mut mapped = Vec::with_capacity(cells.len());
    for cell in cells {
        mapped.push(match cell {
            Cell::Null => Cell::Null,
            _ => map(cell)?,
        });
    }
    Some(mapped)
}

#[inline]
fn arithmetic(left: &Cell<'_>, op: ArithmeticOp, right: &Cell<'_>) -> Option<Cell<'static>> {
    if let (Cell::Integer(a), Cell::Integer(b)) = (*left, *right) {
        let exact = match op {
            ArithmeticOp::Add => a.checked_add(b),
            ArithmeticOp::Subtract => a.checked_sub(b),
            ArithmeticOp::Multiply => a.checked_mul(b),
            ArithmeticOp::Divide => a.checked_div(b),
            ArithmeticOp::Modulo => a.checked_rem(b),
            ArithmeticOp::Concatenate | ArithmeticOp::Power => None,
        };
        if let Some(it) = exact {
            return Some(Cell::Integer(it));
        }
    }
    let floats = match (*left, *right) {
        (Cell::Float(a), Cell::Float(b)) => Some((a, b)),
        (Cell::Float(a), Cell::Integer(b)) => Some((a, b as f64)),
        (Cell::Integer(a), Cell::Float(b)) => Some((a as f64, b)),
        _ => None,
    };
    match (floats, op) {
        (Some((a, b)), ArithmeticOp::Add) => return Some(Cell::Float(a + b)),
        (Some((a, b)), ArithmeticOp::Subtract) => return Some(Cell::Float(a - b)),
        (Some((a, b)), ArithmeticOp::Multiply) => return Some(Cell::Float(a * b)),
        (Some((a, b)), ArithmeticOp::Divide) => return Some(Cell::Float(a / b)),
        _ => {}
    }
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
            (None, Cell::Node(a), Cell::Node(b)) if op == ComparisonOp::Equal => Some(*a == b),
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
