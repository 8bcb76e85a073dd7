//! Plans unions, `CALL { .. }`, and subqueries and patterns in expressions.

use std::sync::Arc;

use super::expression::{Expr, Slot, Subquery, SubqueryResult};
use super::operator::{Batches, Op, Plan};
use super::pattern::Pattern;
use super::rules::reuse_results;
use super::{Columns, Planner, Scope, unsupported};
use crate::error::Result;
use crate::syntax::ast::{self, ClauseKind, Imports, SubqueryKind};

/// How each part of a query starts.
#[derive(Default)]
pub(super) struct Entry<'q> {
    scope: Scope<'q>,
    /// Whether the variables of `scope` are visible only to a leading `WITH`.
    needs_leading_with: bool,
    ignores_duplicates: bool,
}

impl<'q> Entry<'q> {
    fn importing(imported: Columns<'q>) -> Self {
        Self {
            scope: Scope {
                variables: imported.iter().copied().collect(),
                imported,
            },
            ..Self::default()
        }
    }
}

impl<'q> Planner<'q> {
    pub(super) fn query(
        &mut self,
        query: &'q ast::Query,
        entry: &Entry<'q>,
    ) -> Result<Columns<'q>> {
        if let [part] = &query.parts[..] {
            return self.part(part, entry);
        }
        let (mut plans, mut rows, mut columns) = (Vec::new(), 0.0, None);
        for part in &query.parts {
            let (plan, part_rows, ()) = self.nested(|it| {
                let own = it.part(part, entry)?;
                let shared = columns.get_or_insert_with(|| it.fresh_columns(&own));
                it.copy_columns(&own, shared)
            })?;
            plans.push(plan);
            rows += part_rows;
        }
        let columns = columns.unwrap_or_default();
        self.scale_rows(rows);
        self.push(Op::Union(plans), |_| String::new());
        if !query.all && !columns.is_empty() {
            let slots = columns.iter().map(|it| it.1).collect();
            self.push(Op::Distinct(slots), |_| String::new());
        }
        Ok(columns)
    }

    fn part(&mut self, part: &'q ast::SingleQuery, entry: &Entry<'q>) -> Result<Columns<'q>> {
        let first = part.clauses.first().map(|it| &it.kind);
        self.scope = if entry.needs_leading_with && !matches!(first, Some(ClauseKind::With(_))) {
            Scope::default()
        } else {
            self.sources.budget.work(entry.scope.variables.len())?;
            entry.scope.clone()
        };
        self.clauses(&part.clauses, entry.ignores_duplicates)
    }

    fn fresh_columns(&mut self, columns: &Columns<'q>) -> Columns<'q> {
        columns.iter().map(|it| (it.0, self.slot(it.0))).collect()
    }

    fn copy_columns(&mut self, from: &Columns<'q>, to: &Columns<'q>) -> Result<()> {
        let sources: rustc_hash::FxHashMap<&str, Slot> = from.iter().copied().collect();
        let mut items = Vec::new();
        for &(name, slot) in to {
            let missing = || unsupported(format!("a part of the UNION lacks the column `{name}`"));
            let source = *sources.get(name).ok_or_else(missing)?;
            self.slots[slot].labels = self.slots[source].labels.clone();
            items.push((slot, Expr::Slot(self.read(source))));
        }
        if !items.is_empty() {
            let names = to.iter().map(|it| it.0.to_owned());
            self.push(Op::Project(items), |_| super::comma_separated(names));
        }
        Ok(())
    }

    fn all_variables(&self) -> Columns<'q> {
        self.scope
            .variables
            .iter()
            .map(|it| (*it.0, *it.1))
            .collect()
    }

    fn entry(&mut self, imports: &'q Imports) -> Result<Entry<'q>> {
        Ok(match imports {
            Imports::All => Entry::importing(self.all_variables()),
            Imports::Named(names) => {
                let names = names.iter().map(|it| it.text.as_str());
                let imported = names.map(|it| Ok((it, self.variable(it)?)));
                Entry::importing(imported.collect::<Result<_>>()?)
            }
            Imports::LeadingWith => Entry {
                scope: Scope {
                    variables: self.scope.variables.clone(),
                    imported: Vec::new(),
                },
                needs_leading_with: true,
                ignores_duplicates: false,
            },
        })
    }

    pub(super) fn subquery(&mut self, subquery: &'q ast::Subquery) -> Result<()> {
        let entry = self.entry(&subquery.imports)?;
        let outer = std::mem::take(&mut self.scope);
        let (first, write_count) = (self.slots.len(), self.write_count);
        let start = reuse_results::start(self);
        let (plan, rows, columns) = self.nested(|it| {
            let own = it.query(&subquery.query, &entry)?;
            if own.iter().all(|it| it.1 >= first) {
                return Ok(own);
            }
            // A column that renames an outer variable must not share its slot, since it may become null.
            let columns = it.fresh_columns(&own);
            it.copy_columns(&own, &columns).map(|()| columns)
        })?;
        self.scope = outer;
        reuse_results::apply(self, start, &plan, columns.iter().map(|it| it.1).collect());
        let last = subquery
            .query
            .parts
            .first()
            .and_then(|it| it.clauses.last());
        let returns = matches!(last.map(|it| &it.kind), Some(ClauseKind::Return(_)));
        if self.write_count > write_count || subquery.in_transactions.is_some() {
            self.begin_write()?;
        }
        // Between two batches, another writer may delete.
        self.follows_deletion |= subquery.in_transactions.is_some();
        let inputs = match subquery.in_transactions {
            Some(_) => self.live_slots(self.slots.len())?,
            None => Vec::new(),
        };
        if returns {
            self.scope.variables.extend(columns);
        }
        let apply = |it: &mut Self, plan: Plan| {
            if returns && subquery.optional {
                return it.push_optional(plan, rows, first);
            }
            it.scale_rows(if returns { rows } else { 1.0 });
            let op = if returns { Op::Apply } else { Op::Run };
            it.push(op(plan), |_| String::new());
            Ok(())
        };
        let Some(batches) = &subquery.in_transactions else {
            return apply(self, plan);
        };
        let (body, rows, ()) = self.nested(|it| {
            it.frame.base = first;
            apply(it, plan)
        })?;
        self.scale_rows(rows);
        let op = Op::Batches(Box::new(Batches {
            body,
            inputs,
            on_error: batches.on_error,
            status: batches.status.as_ref().map(|it| self.declare(&it.text)),
            streams: false,
            rows: self.optional(batches.rows.as_ref())?,
            saved: self.live_slots(self.slots.len())?,
        }));
        self.push(op, |_| String::new());
        Ok(())
    }

    /// Plans a subquery of an expression. Its variables end with it.
    fn expression_plan(
        &mut self,
        build: impl FnOnce(&mut Self) -> Result<SubqueryResult>,
    ) -> Result<Expr> {
        self.sources.budget.work(self.scope.variables.len())?;
        let (outer, operator_count) = (self.scope.clone(), self.operator_count);
        let start = reuse_results::start(self);
        // `MERGE` plans an expression twice, and each plan has to move its conditions.
        let moved = std::mem::take(&mut self.moved_conditions);
        let (plan, _, result) = self.nested(build)?;
        self.moved_conditions = moved;
        reuse_results::apply(self, start, &plan, Vec::new());
        self.scope = outer;
        // Its operators leave the stack before the next one runs.
        self.frame.stage_start += self.operator_count - operator_count;
        let subquery = Arc::new(Subquery { plan, result });
        self.subqueries.push(subquery.clone());
        Ok(Expr::Subquery(subquery))
    }

    pub(super) fn subquery_expression(
        &mut self,
        kind: SubqueryKind,
        query: &'q ast::Query,
    ) -> Result<Expr> {
        let entry = Entry {
            ignores_duplicates: kind == SubqueryKind::Exists,
            ..Entry::importing(self.all_variables())
        };
        self.expression_plan(|it| {
            let columns = it.query(query, &entry)?;
            match (kind, &columns[..]) {
                (SubqueryKind::Exists, _) => Ok(SubqueryResult::Exists),
                (SubqueryKind::Count, _) => Ok(SubqueryResult::Count),
                (SubqueryKind::Collect, &[(_, slot)]) => {
                    Ok(SubqueryResult::Collect(Expr::Slot(it.read(slot))))
                }
                (SubqueryKind::Collect, _) => Err(unsupported("COLLECT must return one column")),
            }
        })
    }

    pub(super) fn pattern_predicate(&mut self, path: &'q ast::PathPattern) -> Result<Expr> {
        self.expression_plan(|it| {
            let mut pattern = Pattern::new(it, true);
            it.add_match(&mut pattern, std::slice::from_ref(path), None)?;
            it.plan_pattern(pattern, &[])
                .map(|()| SubqueryResult::Exists)
        })
    }

    pub(super) fn pattern_comprehension(
        &mut self,
        comprehension: &'q ast::PatternComprehension,
        kind: SubqueryKind,
    ) -> Result<Expr> {
        self.expression_plan(|it| {
            let mut pattern = Pattern::new(it, kind == SubqueryKind::Exists);
            let paths = std::slice::from_ref(&comprehension.pattern);
            it.add_match(&mut pattern, paths, comprehension.predicate.as_ref())?;
            it.plan_pattern(pattern, &[])?;
            Ok(match kind {
                SubqueryKind::Exists => SubqueryResult::Exists,
                SubqueryKind::Count => SubqueryResult::Count,
                SubqueryKind::Collect => {
                    SubqueryResult::Collect(it.expression(&comprehension.projection)?)
                }
            })
        })
    }

    pub(super) fn shortest_path_expression(&mut self, path: &'q ast::PathPattern) -> Result<Expr> {
        self.expression_plan(|it| {
            let mut pattern = Pattern::new(it, false);
            let slot = it.add_unnamed_path(&mut pattern, path)?;
            it.plan_pattern(pattern, &[])?;
            let result = Expr::Slot(it.read(slot));
            Ok(match path.selector {
                ast::Selector::AllShortest => SubqueryResult::Collect(result),
                _ => SubqueryResult::First(result),
            })
        })
    }
}
