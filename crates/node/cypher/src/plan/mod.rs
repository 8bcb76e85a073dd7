//! Turns a checked statement into a plan.
//!
//! A plan holds the store's tokens and follows its estimates. It serves later executions for as long as those stay the
//! same (`cache`). The planner relies on `check` for scopes and types.

mod cache;
mod certainty;
mod clauses;
mod compile;
mod explain;
pub(crate) mod expression;
pub(crate) mod fragments;
pub(crate) mod hints;
mod inputs;
pub(crate) mod look_ahead;
pub(crate) mod operator;
mod outputs;
mod pattern;
pub(crate) mod point;
mod projection;
pub(crate) mod rules;
mod subqueries;
mod updates;
pub(crate) mod walk;

use std::sync::{Arc, OnceLock};

use engram_types::planted;
use rustc_hash::{FxHashMap, FxHashSet};

pub(crate) use self::cache::Plans;
pub(crate) use self::explain::explain;
use self::expression::{Expr, Slot, Subquery};
pub(crate) use self::inputs::Inputs;
use self::operator::{CsvOrigin, Op, Operator, PathParts, Plan, Prefetch};
use self::rules::reuse_results::Reusables;
use crate::budget::Budget;
use crate::error::{Error, ErrorKind, Result};
use crate::procedures::Signature;
use crate::store::Token;
use crate::syntax::{analysis, ast};
use crate::value::{Types, Value};

/// Operators that run between two [`Op::Eager`], those of nested plans included. Each takes some of the stack, so the
/// planner ends a longer run with an `Eager`.
const STAGE_OPERATORS_MAX: planted::Limit = planted::limit(64, 20);
/// Nested plans of one operator whose first requests are batched.
const PREFETCHED_PLANS_MAX: usize = 8;
/// A lookup or a list that is expected to give so many values at most counts as fixed.
const FIXED_VALUES_MAX: f64 = 16.0;

/// A planned statement.
pub(crate) struct Program {
    pub plan: Plan,
    pub columns: Vec<(String, Slot)>,
    /// For each slot, whether anything reads it.
    pub is_read: Vec<bool>,
    pub operator_count: usize,
    /// Whether it draws no random number and waits for no task, so that other threads can run parts of it.
    pub is_pure: bool,
    pub writes: bool,
    /// One for each `LOAD CSV`. Errors name the row that these slots show.
    pub csv_origins: Vec<CsvOrigin>,
    pub reusables: Reusables,
    read_counts: OnceLock<Vec<usize>>,
}

/// What a plan depends on, apart from the syntax tree.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'q> {
    pub inputs: &'q Inputs<'q>,
    pub budget: &'q Budget<'q>,
    pub procedures: &'q [Signature],
    pub text: &'q str,
    pub mode: ast::Mode,
    pub writes: bool,
    pub now_unix_nanos: i128,
    /// Whether it runs within a statement that has deleted something.
    pub follows_deletion: bool,
}

pub(crate) fn plan_query<'q>(query: &'q ast::Query, sources: Sources<'q>) -> Result<Program> {
    let mut planner = Planner::new(sources);
    let columns = planner.query(query, &subqueries::Entry::default())?;
    Ok(planner.finish(&columns))
}

/// A program whose one row holds the value of an expression without variables, or null.
pub(crate) fn plan_value<'q>(expr: Option<&'q ast::Expr>, sources: Sources<'q>) -> Result<Program> {
    let mut planner = Planner::new(sources);
    let (slot, expr) = (planner.slot(""), planner.optional(expr)?);
    let expr = expr.unwrap_or(Expr::Constant(Value::Null));
    planner.push(Op::Project(vec![(slot, expr)]), |_| String::new());
    Ok(planner.finish(&[("", slot)]))
}

type Columns<'q> = Vec<(&'q str, Slot)>;

#[derive(Clone, Default)]
struct Scope<'q> {
    variables: FxHashMap<&'q str, Slot>,
    /// Outer variables, which stay visible after a `WITH` that omits them.
    imported: Columns<'q>,
}

struct SlotInfo<'q> {
    /// Empty for a slot that no variable names.
    name: &'q str,
    is_read: bool,
    /// What it can hold, besides null.
    types: Types,
    /// The labels that the node had, or probably had, when it was matched. They serve estimates only.
    labels: Vec<Token>,
    /// Whether it probably takes only a few values in the whole statement, as a node does that a constant finds.
    is_fixed: bool,
    /// The estimated length of the list that an aggregation collects in it, or else 0.
    length: f64,
}

/// The plan under construction. A nested plan has a frame of its own.
#[derive(Default)]
struct Frame {
    plan: Plan,
    /// Lower slots belong to enclosing plans, and keep their values while this one runs.
    base: Slot,
    /// The first slot of the current clause.
    clause_start: Slot,
    /// The plan's variables before the current clause. Kept only for a store that prefetches.
    clause_inputs: Vec<Slot>,
    /// The estimated rows so far.
    rows: f64,
    /// How often the plan is expected to run.
    runs: f64,
    /// The value of [`Planner::operator_count`] at the last [`Op::Eager`].
    stage_start: usize,
    /// Whether the last operator writes, so that it must finish before the next one starts.
    is_writing: bool,
    /// That of the latest `LOAD CSV`, also of an enclosing plan.
    csv_origin: Option<CsvOrigin>,
    /// Holds [`Planner::subqueries`] while a nested plan is built.
    subqueries: Vec<Arc<Subquery>>,
}

/// An expression whose value is already in a slot: a column, a grouping key or an aggregate.
struct Substitution<'q> {
    slot: Slot,
    /// What its variables meant. It does not apply where one of them is shadowed.
    variables: Columns<'q>,
}

/// A compiled expression, and what it depends on.
#[derive(Clone)]
struct Term {
    expr: Expr,
    reads: Vec<Slot>,
    is_random: bool,
    subqueries: Vec<Arc<Subquery>>,
}

struct Planner<'q> {
    sources: Sources<'q>,
    frame: Frame,
    scope: Scope<'q>,
    slots: Vec<SlotInfo<'q>>,
    operator_count: usize,
    write_count: usize,
    /// One table for each enclosing projection.
    substitutions: Vec<FxHashMap<&'q ast::Expr, Substitution<'q>>>,
    /// Single places in the syntax tree whose value is in a slot.
    pinned: Vec<(&'q ast::Expr, Slot)>,
    /// Variables that name a property, while a condition of a later clause is compiled.
    property_aliases: Vec<rules::Alias<'q>>,
    /// The conditions that an earlier `MATCH` has taken over.
    moved_conditions: FxHashSet<*const ast::Expr>,
    /// Whether an earlier clause may have deleted something.
    follows_deletion: bool,
    /// Every read of a slot so far, from which [`Planner::term`] takes an expression's share.
    reads: Vec<Slot>,
    random_calls: usize,
    /// Procedures and files, which may answer differently each time.
    external_calls: usize,
    reusables: Reusables,
    /// Whether the plan calls a procedure or reads a declared index, which may wait for the caller's tasks.
    may_wait: bool,
    /// Subqueries of expressions that the next operator takes.
    subqueries: Vec<Arc<Subquery>>,
    /// A path reads its parts only if it is read itself.
    paths: Vec<PathParts>,
    /// The first few labels that the statement's patterns name.
    labels_seen: Vec<Token>,
    csv_origins: Vec<CsvOrigin>,
}

impl<'q> Planner<'q> {
    fn new(sources: Sources<'q>) -> Self {
        Self {
            sources,
            frame: Frame {
                rows: 1.0,
                runs: 1.0,
                ..Frame::default()
            },
            scope: Scope::default(),
            slots: Vec::new(),
            operator_count: 0,
            write_count: 0,
            substitutions: Vec::new(),
            pinned: Vec::new(),
            property_aliases: Vec::new(),
            moved_conditions: FxHashSet::default(),
            follows_deletion: sources.follows_deletion,
            reads: Vec::new(),
            random_calls: 0,
            external_calls: 0,
            reusables: Reusables::default(),
            may_wait: false,
            subqueries: Vec::new(),
            paths: Vec::new(),
            labels_seen: Vec::new(),
            csv_origins: Vec::new(),
        }
    }

    fn finish(mut self, columns: &[(&str, Slot)]) -> Program {
        rules::rewrite_plan(&mut self.frame.plan);
        let mut is_read: Vec<bool> = self.slots.iter().map(|it| it.is_read).collect();
        for &(_, slot) in columns {
            is_read[slot] = true;
        }
        for path in &self.paths {
            for &(relationships, node) in &path.steps {
                is_read[relationships] |= is_read[path.slot];
                is_read[node] |= is_read[path.slot];
            }
            is_read[path.start] |= is_read[path.slot];
        }
        Program {
            plan: self.frame.plan,
            columns: columns.iter().map(|it| (it.0.to_owned(), it.1)).collect(),
            is_read,
            operator_count: self.operator_count,
            is_pure: self.random_calls == 0 && !self.may_wait,
            writes: self.sources.writes,
            csv_origins: self.csv_origins,
            reusables: self.reusables,
            read_counts: OnceLock::new(),
        }
    }

    fn slot(&mut self, name: &'q str) -> Slot {
        self.slots.push(SlotInfo {
            name,
            is_read: false,
            types: Types::ANY,
            labels: Vec::new(),
            is_fixed: false,
            length: 0.0,
        });
        self.slots.len() - 1
    }

    fn typed(&mut self, slot: Slot, types: Types) -> Slot {
        self.slots[slot].types = types;
        slot
    }

    /// Notes that a slot takes a few values for each that the slots `reads` take.
    fn derive(&mut self, slot: Slot, reads: &[Slot]) {
        self.slots[slot].is_fixed = reads.iter().all(|it| self.slots[*it].is_fixed);
    }

    /// The operands of `AND` in a `WHERE` that no earlier `MATCH` has taken over.
    fn remaining_conjuncts(&self, predicate: &'q ast::Expr) -> Vec<&'q ast::Expr> {
        let mut all = analysis::conjuncts(predicate);
        all.retain(|it| !self.moved_conditions.contains(&std::ptr::from_ref(*it)));
        all
    }

    fn declare(&mut self, name: &'q str) -> Slot {
        let slot = self.slot(name);
        self.scope.variables.insert(name, slot);
        slot
    }

    fn declare_optional(&mut self, name: Option<&'q ast::Name>) -> Slot {
        match name {
            Some(name) => self.declare(&name.text),
            None => self.slot(""),
        }
    }

    fn find(&self, name: Option<&ast::Name>) -> Option<Slot> {
        self.scope.variables.get(&*name?.text).copied()
    }

    fn read(&mut self, slot: Slot) -> Slot {
        self.slots[slot].is_read = true;
        self.reads.push(slot);
        slot
    }

    fn variable(&mut self, name: &str) -> Result<Slot> {
        match self.scope.variables.get(name) {
            Some(&slot) => Ok(self.read(slot)),
            None => Err(Error::new(
                ErrorKind::Syntax,
                "UndefinedVariable",
                format!(
                    "the variable `{name}` is not defined here; introduce it in an earlier clause"
                ),
            )),
        }
    }

    /// Runs `compile` with a variable that shadows any other of its name.
    fn with_variable<T>(
        &mut self,
        name: &'q str,
        slot: Slot,
        compile: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let shadowed = self.scope.variables.insert(name, slot);
        let result = compile(self);
        match shadowed {
            Some(slot) => self.scope.variables.insert(name, slot),
            None => self.scope.variables.remove(name),
        };
        result
    }

    /// Compiles an expression, and notes which of the slots that exist now it reads.
    fn term(&mut self, compile: impl FnOnce(&mut Self) -> Result<Expr>) -> Result<Term> {
        let (first_read, slot_count) = (self.reads.len(), self.slots.len());
        let (first_subquery, random_calls) = (self.subqueries.len(), self.random_calls);
        let expr = compile(self)?;
        Ok(Term {
            expr,
            reads: self.reads_since(first_read, slot_count),
            is_random: self.random_calls > random_calls,
            subqueries: self.subqueries.split_off(first_subquery),
        })
    }

    /// The slots below `slot_count` among the reads from `first_read` on.
    fn reads_since(&self, first_read: usize, slot_count: usize) -> Vec<Slot> {
        let reads = self.reads[first_read..].iter().copied();
        let mut reads: Vec<Slot> = reads.filter(|&it| it < slot_count).collect();
        reads.sort_unstable();
        reads.dedup();
        reads
    }

    /// Gives a term's expression to the next operator.
    fn place(&mut self, term: Term) -> Expr {
        self.subqueries.extend(term.subqueries);
        term.expr
    }

    fn token(&self, name: &str) -> Result<Token> {
        self.sources.inputs.token(name)
    }

    fn push(&mut self, op: Op, details: impl FnOnce(&Self) -> String) {
        if self.sources.inputs.wants_prefetch() {
            self.prefetch_for_nested_plans(&op);
            self.prefetch_for_operands(&op);
            self.look_ahead_for(&op);
        }
        self.append(op, details);
    }

    /// A nested plan sees one row at a time, so its first request to the store is batched before its operator.
    fn prefetch_for_nested_plans(&mut self, op: &Op) {
        let subqueries = std::mem::take(&mut self.subqueries);
        let own = match op {
            Op::Merge(merge) => Some(&merge.search[..]),
            _ => op.plan_for_each_row(),
        };
        let plans = subqueries.iter().map(|it| &it.plan[..]).chain(own);
        for first in plans.filter_map(|it| it.first()).take(PREFETCHED_PLANS_MAX) {
            if let Op::Prefetch(prefetch) = &first.op {
                let op = Op::Prefetch(Prefetch {
                    saved: self.held_slots(),
                    ..prefetch.clone()
                });
                self.append(op, |_| first.details.clone());
            }
        }
        self.subqueries = subqueries;
    }

    /// A sort or an aggregation that reads properties runs where the nodes are, also if no pattern has just found them.
    fn prefetch_for_operands(&mut self, op: &Op) {
        let mut earlier = self.frame.plan.iter().rev().map(|it| &it.op);
        let source = earlier.find(|it| !matches!(it, Op::Filter(_) | Op::Project(_)));
        if source.is_none_or(|it| {
            it.is_pattern_step() || matches!(it, Op::Optional(..) | Op::LoadCsv(_))
        }) || matches!(op, Op::Count(it) if !it.branches.is_empty())
        {
            return;
        }
        let (mut node, saved) = (None, self.held_slots());
        for operand in op.operands() {
            walk::walk_expr(operand, &mut |it| {
                if let walk::Use::Expr(Expr::Property(target, _)) = it
                    && let Expr::Slot(slot) = **target
                    && self.slots[slot].types.contains(Types::NODE)
                    && saved.contains(&slot)
                {
                    node = node.or(Some(slot));
                }
            });
        }
        if let Some(node) = node {
            let (relationships, other) = (None, None);
            let prefetch = Prefetch {
                node,
                relationships,
                other,
                saved,
            };
            let subqueries = std::mem::take(&mut self.subqueries);
            self.append(Op::Prefetch(prefetch), |it| it.slot_name(node));
            self.subqueries = subqueries;
        }
    }

    /// The slots that an operator must save which holds rows back at this point.
    fn held_slots(&self) -> Vec<Slot> {
        let inputs = self.frame.clause_inputs.iter().copied();
        Vec::from_iter(inputs.chain(self.frame.clause_start..self.slots.len()))
    }

    fn append(&mut self, op: Op, details: impl FnOnce(&Self) -> String) {
        let details = match self.sources.mode {
            ast::Mode::Run => String::new(),
            ast::Mode::Explain | ast::Mode::Profile => details(self),
        };
        self.frame.plan.push(Operator {
            op,
            number: self.operator_count,
            slots: self.frame.base..self.slots.len(),
            estimated_rows: self.frame.rows,
            details,
            subqueries: std::mem::take(&mut self.subqueries),
            outputs: OnceLock::new(),
        });
        self.operator_count += 1;
    }

    /// Multiplies the estimate, which stays finite and above zero.
    fn scale_rows(&mut self, factor: f64) {
        self.frame.rows = (self.frame.rows * factor).clamp(1e-3, 1e18);
    }

    /// Builds a plan that runs for one row of the current one. Returns it with its estimated rows.
    fn nested<T>(&mut self, build: impl FnOnce(&mut Self) -> Result<T>) -> Result<(Plan, f64, T)> {
        let outer = self.enter_frame();
        let result = build(self)?;
        let inner = self.leave_frame(outer);
        Ok((inner.plan, inner.rows, result))
    }

    /// Starts a nested plan, and returns the frame of the current one.
    fn enter_frame(&mut self) -> Frame {
        let frame = Frame {
            base: self.slots.len(),
            clause_start: self.slots.len(),
            rows: 1.0,
            runs: self.frame.runs * self.frame.rows,
            stage_start: self.operator_count,
            csv_origin: self.frame.csv_origin,
            ..Frame::default()
        };
        self.frame.subqueries = std::mem::take(&mut self.subqueries);
        std::mem::replace(&mut self.frame, frame)
    }

    fn leave_frame(&mut self, mut outer: Frame) -> Frame {
        self.subqueries = std::mem::take(&mut outer.subqueries);
        std::mem::replace(&mut self.frame, outer)
    }

    /// The slots that a buffer must keep for later operators: the plan's variables, and all from `first_hidden` on.
    fn live_slots(&self, first_hidden: Slot) -> Result<Vec<Slot>> {
        let origin = self
            .frame
            .csv_origin
            .iter()
            .flat_map(|it| [it.file, it.line]);
        let variables = self.scope.variables.values().copied().chain(origin);
        let own = variables.filter(|&it| it >= self.frame.base);
        let mut slots: Vec<Slot> = own.chain(first_hidden..self.slots.len()).collect();
        slots.sort_unstable();
        slots.dedup();
        self.sources.budget.work(self.scope.variables.len())?;
        self.sources.budget.charge(size_of_val(&*slots))?;
        Ok(slots)
    }

    /// Makes the operators so far finish before the next one starts.
    fn barrier(&mut self, first_hidden: Slot) -> Result<()> {
        if !matches!(
            self.frame.plan.last().map(|it| &it.op),
            None | Some(Op::Eager(_))
        ) {
            let subqueries = std::mem::take(&mut self.subqueries);
            self.push(Op::Eager(self.live_slots(first_hidden)?), |_| String::new());
            self.subqueries = subqueries;
        }
        self.frame.stage_start = self.operator_count;
        self.frame.is_writing = false;
        Ok(())
    }

    fn stage_is_full(&self) -> bool {
        self.operator_count - self.frame.stage_start >= STAGE_OPERATORS_MAX.get()
    }

    /// Prepares for an operator that writes: all reads before it finish first, and it finishes before any after it.
    fn begin_write(&mut self) -> Result<()> {
        self.barrier(self.slots.len())?;
        self.frame.is_writing = true;
        self.write_count += 1;
        Ok(())
    }

    /// A part of the statement's text, on one line.
    fn source(&self, span: ast::Span) -> String {
        let text = self
            .sources
            .text
            .get(span.start as usize..span.end as usize);
        let words: Vec<_> = text.unwrap_or_default().split_whitespace().collect();
        words.join(" ")
    }

    fn slot_name(&self, slot: Slot) -> String {
        match self.slots[slot].name {
            "" => format!("anon_{slot}"),
            name => name.to_owned(),
        }
    }

    /// A token's name, for the details of an operator.
    fn token_name(&self, token: Token) -> String {
        let name = self.sources.inputs.store_for_this_run().name(token);
        name.map_or_else(|_| "?".to_owned(), |it| it.to_string())
    }
}

pub(crate) fn missing_parameter(name: &str) -> Error {
    let message = format!("the statement needs the parameter `{name}`; pass a value for it");
    Error::new(ErrorKind::ParameterMissing, "MissingParameter", message)
}

fn unsupported(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Semantic, "Unsupported", message)
}

fn comma_separated(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
