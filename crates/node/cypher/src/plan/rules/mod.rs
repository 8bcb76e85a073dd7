//! The rewrite rules, one in each file. The planner applies them in the order of this file.
//!
//! What must hold: a rule changes no row, and adds no error. It may change the order of rows that no `ORDER BY` fixes,
//! and it may spare a row on which an expression would have failed.

mod count_branches;
/// Applied to each expression, before it is compiled.
pub(super) mod count_matches;
mod count_nodes;
mod count_rows;
/// Applied to each condition of a `WHERE`, before it is compiled.
pub(super) mod filter_steps;
mod fold_constants;
mod narrow_types;
mod push_filters;
/// Applied to each subquery and `OPTIONAL MATCH`, once it is planned.
pub(crate) mod reuse_results;
/// Applied to each `MATCH` of a shortest path, before its pattern is built.
pub(super) mod search_from_start;
mod start_at_key;
mod stream_batches;

pub(crate) use self::count_branches::demanded_labels;
pub(crate) use self::count_nodes::scanned_label;
pub(super) use self::push_filters::Alias;
pub(crate) use self::stream_batches::ignores_graph;
use super::Planner;
use super::expression::Slot;
use super::operator::{Op, Plan};
use super::pattern::Pattern;
use crate::error::Result;
use crate::syntax::ast::Clause;

/// Before the order of a pattern is chosen. `later` are the clauses that take its rows, if it is that of a `MATCH`.
pub(super) fn rewrite_pattern<'q>(
    planner: &mut Planner<'q>,
    pattern: &mut Pattern,
    later: &'q [Clause],
) -> Result<()> {
    push_filters::apply(planner, pattern, later)?;
    fold_constants::apply(planner, pattern)?;
    narrow_types::apply(planner, pattern)?;
    start_at_key::apply(planner, pattern)
}

/// An aggregation without random keys, which is about to end the plan.
pub(super) struct Aggregating {
    pub op: Op,
    /// The slots that its keys read.
    pub read: Vec<Slot>,
    /// The details of the operators that it has taken from the plan.
    pub replaced: Vec<String>,
}

pub(super) fn rewrite_aggregation(planner: &mut Planner<'_>, aggregating: &mut Aggregating) {
    for rule in [count_rows::apply, count_nodes::apply, count_branches::apply] {
        rule(planner, aggregating);
    }
}

/// For the finished plan of a statement.
pub(super) fn rewrite_plan(plan: &mut Plan) {
    stream_batches::apply(plan);
}
