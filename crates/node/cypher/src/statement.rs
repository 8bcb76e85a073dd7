//! A statement that is ready to run.

use std::sync::{Arc, OnceLock};

use crate::budget::Budget;
use crate::check::{Checked, check};
use crate::error::{Error, ErrorKind, Result};
use crate::execute::{run_command, run_fragment, run_program};
use crate::options::Options;
use crate::outcome::{Outcome, PlanNode};
use crate::plan::{self, Inputs, Plans, Program, Sources};
use crate::procedures::{PERIODIC_PREFIX, Procedure, Signature};
use crate::store::Store;
use crate::store::pushdown::{Part, Partitions, Task};
use crate::syntax;
use crate::syntax::ast::{self, Body, ClauseKind, CommandKind, Mode};
use crate::transaction::{Buffer, Graph};
use crate::value::Value;

/// A parsed and checked statement, with its latest plans. It serves any store and any parameters.
#[derive(Debug)]
pub struct Prepared {
    text: String,
    shape: OnceLock<Arc<str>>,
    statement: ast::Statement,
    checked: Checked,
    pub(crate) plans: Plans,
    /// The caller's procedures, if the statement can reach them.
    procedures: Vec<Signature>,
}

/// Parses and checks one statement. `procedures` are those that the caller adds to the built-in ones.
pub fn prepare(text: &str, procedures: &[Signature]) -> Result<Prepared> {
    let statement = syntax::parse(text)?;
    let calls = std::cell::Cell::new(false);
    let checked = check(&statement, text, &|name| {
        calls.set(true);
        Procedure::find(name, procedures).map(Procedure::signature)
    })?;
    let shows = clauses(&statement).any(|it| matches!(it, ClauseKind::Show(_)));
    Ok(Prepared {
        text: text.to_owned(),
        shape: OnceLock::new(),
        procedures: if calls.get() || shows {
            procedures.to_vec()
        } else {
            Vec::new()
        },
        statement,
        checked,
        plans: Plans::default(),
    })
}

/// The outermost clauses.
fn clauses(statement: &ast::Statement) -> impl Iterator<Item = &ClauseKind> {
    let parts = match &statement.body {
        Body::Query(query) => &query.parts[..],
        Body::Command(_) => &[],
    };
    parts.iter().flat_map(|it| &it.clauses).map(|it| &it.kind)
}

impl Prepared {
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The beginning of its text, without comments and with `?` for numbers and strings.
    pub fn shape(&self) -> &Arc<str> {
        self.shape.get_or_init(|| syntax::shape(&self.text).into())
    }

    /// Whether running it may change the graph, the schema or the set of databases, also through a procedure.
    pub fn writes(&self) -> bool {
        self.checked.writes && self.statement.mode != Mode::Explain
    }

    /// As [`Self::writes`], but under `EXPLAIN` it describes the statement that is explained.
    pub fn would_write(&self) -> bool {
        self.checked.writes
    }

    /// Whether it creates or drops an index, a constraint or a database, or would do so without `EXPLAIN`.
    pub fn is_command(&self) -> bool {
        matches!(self.statement.body, Body::Command(_))
    }

    /// Whether it begins with `PROFILE`.
    pub fn is_profiled(&self) -> bool {
        self.statement.mode == Mode::Profile
    }

    /// Whether it creates or drops an index or a constraint.
    pub fn changes_schema(&self) -> bool {
        self.writes() && self.is_command() && !self.changes_databases()
    }

    /// Whether it creates or drops an index, or drops a constraint. It then reads and writes nothing but the schema.
    pub fn changes_index(&self) -> bool {
        let Body::Command(command) = &self.statement.body else {
            return false;
        };
        matches!(
            command.kind,
            CommandKind::CreateIndex { .. }
                | CommandKind::DropIndex { .. }
                | CommandKind::DropConstraint { .. }
        )
    }

    /// Whether it creates or drops a database.
    pub fn changes_databases(&self) -> bool {
        let Body::Command(command) = &self.statement.body else {
            return false;
        };
        self.writes()
            && matches!(
                command.kind,
                CommandKind::CreateDatabase { .. } | CommandKind::DropDatabase { .. }
            )
    }

    /// Whether it lists, creates or drops databases, and so needs no graph.
    pub fn concerns_databases(&self) -> bool {
        let lists =
            |it: &_| matches!(it, ClauseKind::Show(it) if it.listing == ast::Listing::Databases);
        self.changes_databases() || clauses(&self.statement).any(lists)
    }

    /// The database that it names with `USE`. The caller must run it there.
    pub fn database(&self) -> Option<&str> {
        self.statement.database.as_deref()
    }

    /// Whether it has `CALL { .. } IN TRANSACTIONS`, or calls `apoc.periodic.*`. Such a statement may fail after some
    /// batches have committed, so it must not be retried as a whole.
    pub fn commits_batches(&self) -> bool {
        clauses(&self.statement).any(|clause| match clause {
            ClauseKind::Subquery(it) => it.in_transactions.is_some(),
            ClauseKind::Call(it) => it.name.text.starts_with(PERIODIC_PREFIX),
            _ => false,
        })
    }

    /// What it demands of its node, if it concerns a single one.
    pub fn point(&self, parameters: &crate::value::Map) -> Option<plan::point::Point<'_>> {
        plan::point::point_of(&self.statement, parameters)
    }

    /// The parameters that it needs, in order of their names.
    pub fn parameters(&self) -> &[String] {
        &self.checked.parameters
    }

    pub(crate) fn run<'a>(&'a self, graph: Graph<'a>, options: &'a Options<'a>) -> Result<Outcome> {
        let mode = self.statement.mode;
        let is_missing =
            |it: &&String| mode != Mode::Explain && !options.parameters.contains_key(it);
        if let Some(name) = self.parameters().iter().find(is_missing) {
            return Err(plan::missing_parameter(name));
        }
        let inputs = Inputs::new(&graph, &options.parameters);
        let sources = self.sources(&inputs, graph.budget, options);
        match &self.statement.body {
            Body::Query(query) => {
                let program = self.plan_with(graph.store.partitions(), (query, sources))?;
                // Rows show nodes as they are at the end of the statement, so only a read can hand them over earlier.
                let sink = options.sink.filter(|_| !self.would_write());
                run_program(
                    &program,
                    graph,
                    options,
                    &self.procedures,
                    (&self.text, &self.statement),
                    sink,
                )
            }
            Body::Command(command) => {
                let settings = plan::plan_value(settings(&command.kind), sources)?;
                let mut outcome = match mode {
                    Mode::Explain => Outcome::default(),
                    Mode::Run | Mode::Profile => {
                        run_command(&command.kind, &settings, graph, options)?
                    }
                };
                outcome.plan = (mode != Mode::Run).then(|| vec![self.command_plan(command)]);
                Ok(outcome)
            }
        }
    }

    /// Plans it for a procedure that runs it within another statement.
    pub(crate) fn plan_nested(
        &self,
        graph: &Graph<'_>,
        options: &Options<'_>,
    ) -> Result<Arc<Program>> {
        match &self.statement.body {
            Body::Query(query) if self.statement.mode == Mode::Run && self.database().is_none() => {
                let inputs = Inputs::new(graph, &options.parameters);
                let sources = Sources {
                    follows_deletion: graph.counters.nodes_deleted > 0
                        || graph.counters.relationships_deleted > 0,
                    ..self.sources(&inputs, graph.budget, options)
                };
                self.plans.get(query, sources)
            }
            _ => Err(Error::new(
                ErrorKind::Semantic,
                "Unsupported",
                "a procedure cannot run a command, EXPLAIN, PROFILE or USE; send that as a statement of its own",
            )),
        }
    }

    fn sources<'q>(
        &'q self,
        inputs: &'q Inputs<'q>,
        budget: &'q Budget<'q>,
        options: &Options<'_>,
    ) -> Sources<'q> {
        Sources {
            inputs,
            budget,
            procedures: &self.procedures,
            text: &self.text,
            writes: self.would_write(),
            mode: self.statement.mode,
            now_unix_nanos: options.now_unix_nanos,
            follows_deletion: false,
        }
    }

    /// Fills a page of a job in one part. `rows` has the task, the values of its input rows, and their count. Under
    /// `PROFILE` it returns the rows of each operator.
    pub fn run_fragment(
        &self,
        (store, part): (&dyn Store, &dyn Part),
        options: &Options<'_>,
        rows: (Task, &[Value], usize),
    ) -> Result<Vec<u64>> {
        let Body::Query(query) = &self.statement.body else {
            return Err(Error::new(
                ErrorKind::Store,
                "FragmentRefused",
                "a command has no fragments",
            ));
        };
        let (budget, mut buffer) = (Budget::new(options), Buffer::default());
        let graph = Graph::new(store, &mut buffer, &budget, options.limits)?;
        let inputs = Inputs::new(&graph, &options.parameters);
        let program = plan::plan_query(query, self.sources(&inputs, &budget, options))?;
        run_fragment(&program, (graph, part), options, rows, self.statement.mode)
    }

    fn command_plan(&self, command: &ast::Command) -> PlanNode {
        let text = self
            .text
            .get(command.span.start as usize..command.span.end as usize);
        PlanNode {
            operator: "Command",
            details: text.unwrap_or_default().to_owned(),
            estimated_rows: 0.0,
            rows: (self.statement.mode == Mode::Profile).then_some(0),
            children: Vec::new(),
        }
    }

    fn plan_with<'q>(
        &self,
        partitions: Option<&dyn Partitions>,
        (query, sources): (&'q ast::Query, Sources<'q>),
    ) -> Result<Arc<Program>> {
        let Some(partitions) = partitions else {
            return self.plans.get(query, sources);
        };
        if sources.mode == Mode::Profile {
            partitions.count_traffic();
        }
        let mut program = None;
        partitions.plan(&mut || plan::plan_query(query, sources).map(|it| program = Some(it)))?;
        Ok(Arc::new(
            program.unwrap_or_else(|| unreachable!("the planner has run")),
        ))
    }
}

/// The `OPTIONS` of a command.
fn settings(command: &CommandKind) -> Option<&ast::Expr> {
    match command {
        CommandKind::CreateIndex { definition, .. }
        | CommandKind::CreateConstraint(definition, _) => definition.options.as_ref(),
        _ => None,
    }
}
