//! Plans `WITH` and `RETURN`.

use rustc_hash::{FxHashMap, FxHashSet};

use super::expression::{Expr, Slot};
use super::operator::{Aggregate, AggregateCall, Op, Sort, Window};
use super::rules::{self, Aggregating};
use super::{Columns, Planner, Substitution, Term, comma_separated, unsupported};
use crate::error::Result;
use crate::functions::{self, Kind};

use crate::syntax::analysis;
use crate::syntax::ast::{self, ExprKind, LogicalOp};
use crate::value::Types;

/// A column and what fills it.
struct Item<'q> {
    name: &'q str,
    slot: Slot,
    source: Option<&'q ast::Expr>,
    /// Absent once the slot has its value. A column that only renames a variable shares its slot.
    pending: Option<Term>,
    /// The slots that its expression reads.
    reads: Vec<Slot>,
}

impl<'q> Planner<'q> {
    pub(super) fn projection(&mut self, projection: &'q ast::Projection) -> Result<Columns<'q>> {
        self.substitutions.push(FxHashMap::default());
        let aggregates = analysis::aggregates(projection);
        let mut items = if aggregates.is_empty() {
            self.plain_items(projection)?
        } else {
            self.aggregated_items(projection, &aggregates)?
        };
        if projection.distinct {
            self.project(&mut items, |_| true);
            self.scale_rows(0.5);
            let slots = items.iter().map(|it| it.slot).collect();
            let names = items.iter().map(|it| it.name.to_owned());
            self.push(Op::Distinct(slots), |_| comma_separated(names));
        }
        let columns: Columns<'q> = items.iter().map(|it| (it.name, it.slot)).collect();
        // ORDER BY and WHERE see the columns over the earlier variables.
        if !projection.order.is_empty() || projection.predicate.is_some() {
            items.iter().try_for_each(|it| self.offer(it))?;
        }
        self.scope.variables.extend(columns.iter().copied());
        let predicate = projection.predicate.as_ref();
        let conjuncts = predicate
            .map(|it| self.remaining_conjuncts(it))
            .unwrap_or_default();
        let filter = predicate.filter(|_| !conjuncts.is_empty());
        let filter = filter.map(|whole| self.term(|it| it.conjunction(whole, &conjuncts)));
        let filter = filter.transpose()?;
        self.order_and_window(projection, &mut items, filter.as_ref())?;
        self.project(&mut items, |_| true);
        if let Some(filter) = filter {
            let op = Op::Filter(vec![self.place(filter)]);
            self.scale_rows(0.5);
            self.push(op, |it| {
                Vec::from_iter(conjuncts.iter().map(|expr| it.source(expr.span))).join(" AND ")
            });
        }
        self.substitutions.pop();
        let imported = self.scope.imported.iter().copied();
        self.scope.variables = imported.chain(columns.iter().copied()).collect();
        Ok(columns)
    }

    /// Compiles what remains of a `WHERE`. While it is whole, parts of it may be read from columns.
    fn conjunction(&mut self, whole: &'q ast::Expr, remaining: &[&'q ast::Expr]) -> Result<Expr> {
        if remaining.len() == analysis::conjuncts(whole).len() {
            return self.expression(whole);
        }
        let operands = remaining.iter().map(|it| self.expression(it));
        Ok(Expr::Logical(
            LogicalOp::And,
            operands.collect::<Result<_>>()?,
        ))
    }

    /// The columns of `*`. Imported variables are not among them; they stay visible anyway.
    fn star_items(&mut self, projection: &ast::Projection) -> Result<Vec<Item<'q>>> {
        if !projection.star {
            return Ok(Vec::new());
        }
        self.sources.budget.work(self.scope.variables.len())?;
        let named: FxHashSet<&str> = projection
            .items
            .iter()
            .map(|it| &*it.name.text)
            .chain(self.scope.imported.iter().map(|it| it.0))
            .collect();
        let variables = self.scope.variables.iter().map(|it| (*it.0, *it.1));
        let mut variables: Columns<'q> = variables.filter(|it| !named.contains(it.0)).collect();
        variables.sort_unstable();
        let items = variables.into_iter().map(|(name, slot)| Item {
            name,
            slot: self.read(slot),
            source: None,
            pending: None,
            reads: Vec::new(),
        });
        Ok(items.collect())
    }

    fn item(&mut self, item: &'q ast::ProjectionItem) -> Result<Item<'q>> {
        let term = self.term(|it| it.expression(&item.expr))?;
        let (name, reads) = (item.name.text.as_str(), term.reads.clone());
        let source = (!term.is_random).then_some(&item.expr);
        let (slot, pending) = match term.expr {
            Expr::Slot(slot) => (slot, None),
            ref given if let Some(types) = given.given_type() => {
                let slot = self.slot(name);
                (self.typed(slot, types), Some(term))
            }
            _ => (self.slot(name), Some(term)),
        };
        if pending.is_some() && source.is_some() {
            self.derive(slot, &reads);
        }
        Ok(Item {
            name,
            slot,
            source,
            pending,
            reads,
        })
    }

    fn plain_items(&mut self, projection: &'q ast::Projection) -> Result<Vec<Item<'q>>> {
        let mut items = self.star_items(projection)?;
        for item in &projection.items {
            items.push(self.item(item)?);
        }
        Ok(items)
    }

    /// Lets later expressions of the clause use an item's value in place of its expression.
    fn offer(&mut self, item: &Item<'q>) -> Result<()> {
        let is_simple = |it: &&ast::Expr| {
            matches!(
                it.kind,
                ExprKind::Variable(_) | ExprKind::Literal(_) | ExprKind::Parameter(_)
            )
        };
        let Some(source) = item.source.filter(|it| !is_simple(it)) else {
            return Ok(());
        };
        self.sources.budget.work(self.scope.variables.len())?;
        let is_read = |slot: &Slot| item.reads.binary_search(slot).is_ok();
        let variables = self.scope.variables.iter().filter(|it| is_read(it.1));
        let substitution = Substitution {
            slot: item.slot,
            variables: variables.map(|it| (*it.0, *it.1)).collect(),
        };
        if let Some(table) = self.substitutions.last_mut() {
            table.entry(source).or_insert(substitution);
        }
        Ok(())
    }

    fn aggregated_items(
        &mut self,
        projection: &'q ast::Projection,
        aggregates: &[&'q ast::Expr],
    ) -> Result<Vec<Item<'q>>> {
        let mut items: Vec<_> = self.star_items(projection)?.into_iter().map(Some).collect();
        let first_written = items.len();
        for item in &projection.items {
            let is_key = !analysis::has_aggregate(&item.expr);
            items.push(is_key.then(|| self.item(item)).transpose()?);
        }
        let mut keys = Vec::new();
        for item in items.iter_mut().flatten() {
            let pending = item.pending.take();
            keys.push((
                item.slot,
                pending.map_or(Expr::Slot(item.slot), |it| self.place(it)),
            ));
        }
        let mut calls = Vec::new();
        let mut results = FxHashMap::default();
        for &source in aggregates {
            if !results.contains_key(source) {
                let call = self.aggregate_call(source)?;
                let (slot, variables) = (call.slot, Vec::new());
                results.insert(source, Substitution { slot, variables });
                calls.push(call);
            }
        }
        let read = items
            .iter()
            .flatten()
            .flat_map(|it| it.reads.iter().chain([&it.slot]));
        self.push_aggregate(
            Aggregate { keys, calls },
            read.copied().collect(),
            projection,
        );
        self.substitutions.pop();
        self.substitutions.push(results);
        items.iter().flatten().try_for_each(|it| self.offer(it))?;
        for (item, source) in items[first_written..].iter_mut().zip(&projection.items) {
            if item.is_none() {
                *item = Some(self.item(source)?);
            }
        }
        Ok(items.into_iter().flatten().collect())
    }

    fn aggregate_call(&mut self, source: &'q ast::Expr) -> Result<AggregateCall> {
        let (name, distinct, arguments) = match &source.kind {
            ExprKind::Function(call) => (&*call.name, call.distinct, &call.arguments[..]),
            _ => ("count", false, &[][..]),
        };
        let Some(Kind::Aggregate(aggregation)) = functions::find(name).map(|it| &it.kind) else {
            return Err(unsupported(format!("`{name}` does not aggregate")));
        };
        let (arguments, slot) = (self.expressions(arguments)?, self.slot(""));
        if name == "collect" {
            self.typed(slot, Types::LIST);
        }
        Ok(AggregateCall {
            arguments,
            slot,
            aggregation: *aggregation,
            distinct,
        })
    }

    fn push_aggregate(
        &mut self,
        aggregate: Aggregate,
        read: Vec<Slot>,
        projection: &ast::Projection,
    ) {
        let rows = match aggregate.keys.len() {
            0 => 1.0,
            _ => self.frame.rows.sqrt().max(self.frame.rows / 10.0),
        };
        for call in &aggregate.calls {
            self.slots[call.slot].length = self.frame.rows / rows;
        }
        let mut aggregating = Aggregating {
            op: Op::Aggregate(aggregate),
            read,
            replaced: Vec::new(),
        };
        if !(projection.items.iter()).any(|it| analysis::is_random(&it.expr)) {
            rules::rewrite_aggregation(self, &mut aggregating);
        }
        let Aggregating { op, replaced, .. } = aggregating;
        self.frame.rows = rows;
        self.push(op, |it| {
            let items = comma_separated(
                projection
                    .items
                    .iter()
                    .map(|item| it.source(item.expr.span)),
            );
            match replaced.is_empty() {
                true => items,
                false => format!("{items} over {}", replaced.join(", ")),
            }
        });
    }

    /// Computes the pending items that `is_due` selects.
    fn project(&mut self, items: &mut [Item<'q>], is_due: impl Fn(&Item<'q>) -> bool) {
        let mut due = Vec::new();
        for item in items.iter_mut().filter(|it| is_due(it)) {
            if let Some(term) = item.pending.take() {
                due.push((item.slot, self.place(term)));
            }
        }
        if !due.is_empty() {
            let slots: Vec<Slot> = due.iter().map(|it| it.0).collect();
            self.push(Op::Project(due), |it| {
                comma_separated(slots.into_iter().map(|slot| it.slot_name(slot)))
            });
        }
    }

    /// Items that the order does not need stay pending, so that they are computed only for the rows that remain.
    fn order_and_window(
        &mut self,
        projection: &'q ast::Projection,
        items: &mut [Item<'q>],
        filter: Option<&Term>,
    ) -> Result<()> {
        let mut terms = Vec::new();
        for key in &projection.order {
            terms.push(self.term(|it| it.expression(&key.expr))?);
        }
        let needed: FxHashSet<Slot> = terms.iter().flat_map(|it| &it.reads).copied().collect();
        self.project(items, |it| needed.contains(&it.slot));
        let window = Window {
            skip: self.optional(projection.skip.as_ref())?,
            limit: self.optional(projection.limit.as_ref())?,
        };
        if let Some(limit) = &window.limit
            && let Some((limit, _)) = self.sources.inputs.size(limit, Types::INTEGER)
        {
            self.frame.rows = self.frame.rows.min(limit.max(1) as f64);
        }
        let op = if !terms.is_empty() {
            let keys = terms.into_iter().zip(&projection.order);
            Op::Sort(Box::new(Sort {
                keys: keys
                    .map(|(term, key)| (self.place(term), key.descending))
                    .collect(),
                saved: self.slots_after_sort(items, filter),
                window,
            }))
        } else if window.skip.is_some() || window.limit.is_some() {
            Op::Slice(window)
        } else {
            return Ok(());
        };
        self.push(op, |it| it.describe_order(projection));
        Ok(())
    }

    fn slots_after_sort(&self, items: &[Item<'q>], filter: Option<&Term>) -> Vec<Slot> {
        let mut slots: Vec<Slot> = filter.iter().flat_map(|it| &it.reads).copied().collect();
        for item in items {
            match &item.pending {
                Some(term) => slots.extend(&term.reads),
                None => slots.push(item.slot),
            }
        }
        slots.retain(|&it| it >= self.frame.base);
        slots.sort_unstable();
        slots.dedup();
        slots
    }

    fn describe_order(&self, projection: &ast::Projection) -> String {
        let keys = projection.order.iter().map(|key| {
            let direction = if key.descending { "DESC" } else { "ASC" };
            format!("{} {direction}", self.source(key.expr.span))
        });
        let bounds = [("SKIP", &projection.skip), ("LIMIT", &projection.limit)];
        let bounds = bounds.into_iter().filter_map(|(keyword, bound)| {
            Some(format!("{keyword} {}", self.source(bound.as_ref()?.span)))
        });
        comma_separated(keys.chain(bounds))
    }
}
