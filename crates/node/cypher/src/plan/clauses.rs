//! Plans a sequence of clauses, and those that read: `MATCH`, `UNWIND`, `LOAD CSV`, `CALL` and `SHOW`.

use super::expression::{Expr, Slot};
use super::operator::{Call, CsvOrigin, LoadCsv, Op, Plan};
use super::rules::reuse_results;
use super::{Columns, Planner, unsupported};
use crate::error::Result;
use crate::procedures::{Procedure, Signature, listing_columns};
use crate::syntax::analysis;
use crate::syntax::ast::{self, Clause, ClauseKind, Selector};
use crate::value::Types;

/// The estimated length of a list that is not known yet, and the estimated rows of a procedure.
pub(super) const UNKNOWN_LENGTH: f64 = 10.0;

/// The items of a longer list do not count as fixed. They are the rows of a batch, not the variants of a question.
const UNWOUND_FIXED_MAX: f64 = 4.0;

/// The estimated rows of a file.
const UNKNOWN_FILE_ROWS: f64 = 1000.0;

impl<'q> Planner<'q> {
    /// Returns the columns of the result, if there is one.
    pub(super) fn clauses(
        &mut self,
        clauses: &'q [Clause],
        ignores_duplicates: bool,
    ) -> Result<Columns<'q>> {
        let ignored = analysis::ignored_duplicates(clauses, ignores_duplicates);
        let mut columns = Columns::new();
        let mut at = 0;
        while at < clauses.len() {
            if self.frame.is_writing || self.stage_is_full() {
                self.barrier(self.slots.len())?;
            }
            self.frame.clause_start = self.slots.len();
            if self.sources.inputs.wants_prefetch() {
                self.frame.clause_inputs = self.live_slots(self.slots.len())?;
            }
            let end = at + planned_together(&clauses[at..]);
            columns = self.clause(&clauses[at..end], &clauses[end..], ignored[end - 1])?;
            at = end;
        }
        match (clauses.first(), clauses.last().map(|it| &it.kind)) {
            (_, Some(ClauseKind::Return(_))) => Ok(columns),
            (
                Some(Clause {
                    kind: ClauseKind::Show(show),
                    ..
                }),
                _,
            ) => {
                let names = listing_columns(show.listing, show.all_columns).iter();
                names.map(|&it| Ok((it, self.variable(it)?))).collect()
            }
            _ if clauses.len() == 1 => Ok(columns),
            _ => Ok(Columns::new()),
        }
    }

    /// Plans one clause, or several that [`planned_together`] has joined. `later` are the clauses after them.
    fn clause(
        &mut self,
        run: &'q [Clause],
        later: &'q [Clause],
        ignores_duplicates: bool,
    ) -> Result<Columns<'q>> {
        let clause = &run[0];
        match &clause.kind {
            ClauseKind::With(projection) => self.projection(projection).map(drop),
            ClauseKind::Return(projection) => return self.projection(projection),
            ClauseKind::Call(call) => return self.call(call),
            ClauseKind::Match(it) if it.optional => self.optional_match(run, ignores_duplicates),
            ClauseKind::Match(_) => self.matches(run, later, ignores_duplicates),
            ClauseKind::Unwind(unwind) => self.unwind(&unwind.list, &unwind.variable),
            ClauseKind::LoadCsv(load) => self.load_csv(load),
            ClauseKind::Finish => Ok(()),
            ClauseKind::Create(_) => self.create(run),
            ClauseKind::Merge(merge) => self.merge(merge),
            ClauseKind::Set(items) => self.set(items, clause.span),
            ClauseKind::Remove(items) => self.remove(items, clause.span),
            ClauseKind::Delete { detach, targets } => self.delete(*detach, targets, clause.span),
            ClauseKind::Foreach(foreach) => self.foreach(foreach),
            ClauseKind::Subquery(subquery) => self.subquery(subquery),
            ClauseKind::Show(show) => self.show(show, clause.span),
        }?;
        Ok(Columns::new())
    }

    fn optional_match(&mut self, run: &'q [Clause], ignores_duplicates: bool) -> Result<()> {
        let (first, start) = (self.slots.len(), reuse_results::start(self));
        let (plan, rows, ()) = self.nested(|it| it.matches(run, &[], ignores_duplicates))?;
        let variables = self.scope.variables.values().copied();
        let outputs = variables.filter(|&it| it >= first).collect();
        reuse_results::apply(self, start, &plan, outputs);
        self.push_optional(plan, rows, first)
    }

    /// The variables from the slot `first` on become null if the plan has no rows.
    pub(super) fn push_optional(&mut self, plan: Plan, rows: f64, first: Slot) -> Result<()> {
        let mut slots = self.live_slots(self.slots.len())?;
        slots.retain(|&it| it >= first);
        self.scale_rows(rows.max(1.0));
        self.push(Op::Optional(plan, slots), |_| String::new());
        Ok(())
    }

    pub(super) fn unwind(&mut self, list: &'q ast::Expr, variable: &'q ast::Name) -> Result<()> {
        let term = self.term(|it| it.expression(list))?;
        let reads = term.reads.clone();
        let compiled = match self.place(term) {
            // The operator counts through a range without building it.
            Expr::Once(_, call) if matches!(*call, Expr::Function(it, _) if it.name == "range") => {
                *call
            }
            other => other,
        };
        let given = self.sources.inputs.size(&compiled, Types::LIST);
        let known = match (given, &list.kind) {
            (Some((length, _)), _) => Some(length as f64),
            (_, ast::ExprKind::List(items)) => Some(items.len() as f64),
            _ => None,
        };
        self.scale_rows(match (known, &compiled) {
            (Some(length), _) => length,
            (None, Expr::Slot(list)) => self.slots[*list].length.max(UNKNOWN_LENGTH),
            (None, _) => UNKNOWN_LENGTH,
        });
        let slot = self.declare(&variable.text);
        if known.is_some_and(|it| it <= UNWOUND_FIXED_MAX) {
            self.derive(slot, &reads);
        }
        if let Some((_, types)) = given {
            self.typed(slot, types);
        }
        self.push(Op::Unwind(compiled, slot), |it| {
            format!("{} AS {}", it.source(list.span), variable.text)
        });
        Ok(())
    }

    fn load_csv(&mut self, load: &'q ast::LoadCsv) -> Result<()> {
        let url = self.expression(&load.url)?;
        let origin = CsvOrigin {
            file: self.slot(""),
            line: self.slot(""),
        };
        self.frame.csv_origin = Some(origin);
        self.csv_origins.push(origin);
        self.may_wait = true;
        self.external_calls += 1;
        self.scale_rows(UNKNOWN_FILE_ROWS);
        let op = Op::LoadCsv(Box::new(LoadCsv {
            url,
            slot: self.declare(&load.variable.text),
            with_headers: load.with_headers,
            delimiter: load.delimiter,
            encoding: load.encoding,
            origin,
        }));
        self.push(op, |_| load.variable.text.clone());
        Ok(())
    }

    pub(super) fn filter(&mut self, predicate: Option<&'q ast::Expr>) -> Result<()> {
        if let Some(predicate) = predicate {
            let compiled = self.expression(predicate)?;
            self.scale_rows(0.5);
            self.push(Op::Filter(vec![compiled]), |it| it.source(predicate.span));
        }
        Ok(())
    }

    fn call(&mut self, call: &'q ast::ProcedureCall) -> Result<Columns<'q>> {
        let name = &call.name.text;
        let procedure = Procedure::find(name, self.sources.procedures)
            .ok_or_else(|| unsupported(format!("there is no procedure `{name}`")))?;
        let signature = procedure.signature();
        self.may_wait = true;
        self.external_calls += 1;
        if signature.writes {
            self.begin_write()?;
            self.follows_deletion = true;
        }
        if !call.optional {
            return self.call_procedure(call, signature);
        }
        let first = self.slots.len();
        let (plan, rows, columns) = self.nested(|it| it.call_procedure(call, signature))?;
        self.push_optional(plan, rows, first)?;
        Ok(columns)
    }

    fn call_procedure(
        &mut self,
        call: &'q ast::ProcedureCall,
        signature: &'q Signature,
    ) -> Result<Columns<'q>> {
        let arguments = self.procedure_arguments(call, signature)?;
        let mut columns = Columns::new();
        let mut outputs = Vec::new();
        match &call.yields {
            Some(yields) if !yields.star => {
                for item in &yields.items {
                    let column = &item.column.text;
                    let at = signature.outputs.iter().position(|it| it.name == *column);
                    let at = at.ok_or_else(|| unsupported(format!("no column `{column}`")))?;
                    let slot = self.declare(&item.variable.text);
                    columns.push((&item.variable.text, slot));
                    outputs.push((at, slot));
                }
            }
            _ => {
                for (at, field) in signature.outputs.iter().enumerate() {
                    let slot = self.declare(&field.name);
                    columns.push((&field.name, slot));
                    outputs.push((at, slot));
                }
            }
        }
        if !signature.outputs.is_empty() {
            self.scale_rows(UNKNOWN_LENGTH);
        }
        let op = Op::Call(Call {
            name: signature.name.clone(),
            arguments,
            outputs,
        });
        self.push(op, |_| signature.name.clone());
        let predicate = call.yields.as_ref().and_then(|it| it.predicate.as_ref());
        if predicate.is_some() && self.frame.is_writing {
            self.barrier(self.slots.len())?;
        }
        self.filter(predicate)?;
        Ok(columns)
    }

    fn procedure_arguments(
        &mut self,
        call: &'q ast::ProcedureCall,
        signature: &Signature,
    ) -> Result<Vec<Expr>> {
        let mut arguments = self.expressions(call.arguments.as_deref().unwrap_or_default())?;
        for input in signature.inputs.iter().skip(arguments.len()) {
            let is_passed =
                call.arguments.is_none() && self.sources.inputs.parameter(&input.name).is_some();
            arguments.push(match &input.default {
                Some(default) if !is_passed => Expr::Constant(default.clone()),
                _ => self.parameter(&input.name)?,
            });
        }
        Ok(arguments)
    }

    fn show(&mut self, show: &ast::Show, span: ast::Span) -> Result<()> {
        let names = listing_columns(show.listing, show.all_columns).iter();
        let columns = names.map(|&it| (it, self.declare(it))).collect();
        self.scale_rows(UNKNOWN_LENGTH);
        self.push(Op::Show(show.listing, columns), |it| it.source(span));
        Ok(())
    }
}

/// Clauses of `MATCH` that are planned as one pattern.
const JOINED_MATCHES_MAX: usize = 8;

/// How many clauses, from the first on, are planned as one.
fn planned_together(clauses: &[Clause]) -> usize {
    let is_plain_match = |clause: &&Clause| {
        let is_plain = |it: &ast::Match| {
            !it.optional && it.patterns.iter().all(|it| it.selector == Selector::All)
        };
        matches!(&clause.kind, ClauseKind::Match(it) if is_plain(it))
            && !analysis::clause_is_random(clause)
    };
    // Without a subquery, a CREATE cannot tell whether the one before it has run for later rows.
    let is_plain_create = |clause: &&Clause| {
        matches!(clause.kind, ClauseKind::Create(_))
            && !analysis::any_in_clause(clause, &analysis::is_subquery)
    };
    let matches = clauses.iter().take(JOINED_MATCHES_MAX);
    let creates = clauses.iter().take_while(is_plain_create);
    (matches.take_while(is_plain_match).count())
        .max(creates.count())
        .max(1)
}
