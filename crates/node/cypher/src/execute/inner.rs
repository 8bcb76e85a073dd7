//! Runs a statement for a procedure, such as `apoc.periodic.iterate`, within the statement that calls it.

use super::batch::Demand;
use super::table::Table;
use super::{Executor, Flow, too_deep};
use crate::error::Result;
use crate::options::Options;
use crate::plan::rules::ignores_graph;
use crate::procedures::Signature;
use crate::statement::Prepared;
use crate::transaction::Graph;
use crate::value::{Map, Value};

/// What parsing and planning an inner statement take of the stack, in operators.
const LEVEL_OPERATORS: usize = 100;
/// The operators that may be running when an inner statement is parsed.
const CALLER_OPERATORS_MAX: usize = 2 * LEVEL_OPERATORS;

/// Takes a row by its columns' names.
pub(crate) type RowTaker<'t> = &'t mut dyn FnMut(&mut Graph<'_>, Map) -> Result<()>;

/// What an inner statement inherits.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub options: &'a Options<'a>,
    pub procedures: &'a [Signature],
    pub running_operators: usize,
    /// Of the calling statement.
    pub text: &'a str,
}

impl Caller<'_> {
    pub fn prepare(&self, text: &str) -> Result<Prepared> {
        if self.running_operators > CALLER_OPERATORS_MAX {
            return Err(too_deep());
        }
        crate::prepare(text, self.procedures)
    }

    /// `take` may write and commit: it runs beside the statement only if that reads no graph.
    pub fn run(
        &self,
        graph: &mut Graph<'_>,
        statement: &Prepared,
        parameters: Map,
        take: RowTaker<'_>,
    ) -> Result<()> {
        self.run_with(graph, statement, parameters, (take, true))
            .map(drop)
    }

    /// As [`Self::run`], for a `take` that writes nothing, and so always runs beside the statement. Returns
    /// whether the statement has columns.
    pub fn read(
        &self,
        graph: &mut Graph<'_>,
        statement: &Prepared,
        parameters: Map,
        take: RowTaker<'_>,
    ) -> Result<bool> {
        self.run_with(graph, statement, parameters, (take, false))
    }

    fn run_with(
        &self,
        graph: &mut Graph<'_>,
        statement: &Prepared,
        parameters: Map,
        (take, takes_writes): (RowTaker<'_>, bool),
    ) -> Result<bool> {
        let mut options = self.options.clone();
        (options.parameters, options.commit_batch, options.sink) = (parameters, None, None);
        let program = statement.plan_nested(graph, &options)?;
        let slots = Vec::from_iter(program.columns.iter().map(|it| it.1));
        let named = |row: &[Value]| {
            Map::from_iter(
                program
                    .columns
                    .iter()
                    .map(|it| &*it.0)
                    .zip(row.iter().cloned()),
            )
        };
        let may_stream = !takes_writes
            || ignores_graph(&program.plan)
                && !options.parameters.values().any(Value::holds_entity);
        let (ran, state) = {
            let mut executor = Executor::new(&program, graph.lend(), &options, self.procedures);
            executor.running_operators = self.running_operators + LEVEL_OPERATORS;
            let mut rows = Table::new(executor.budget, slots.len());
            let ran = executor.run(&program.plan, Demand::ALL, &mut |it| match may_stream {
                _ if slots.is_empty() => Ok(Flow::Continue),
                true => {
                    let row = Vec::from_iter(slots.iter().map(|slot| it.row[*slot].clone()));
                    take(&mut it.graph, named(&row)).map(|()| Flow::Continue)
                }
                false => rows.save(&it.row, &slots),
            });
            let ran = ran.map_err(|it| executor.in_current_line(it));
            let ran = ran.and_then(|_| {
                (0..rows.len()).try_for_each(|at| take(&mut executor.graph, named(rows.row(at))))
            });
            (ran, executor.graph.take_state())
        };
        graph.restore(state);
        ran.map(|()| !slots.is_empty())
    }
}
