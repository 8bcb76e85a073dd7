//! Statements that commit in batches, as `CALL { .. } IN TRANSACTIONS` does.
//!
//! Inside an explicit transaction or a subquery, or after a write, the batches are part of that transaction, and the
//! first error ends it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::cypher::binding;
use super::{empty_map, flag, invalid, limit, map_of};
use crate::error::{Error, Result};
use crate::execute::Caller;
use crate::outcome::Counters;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::statement::Prepared;
use crate::transaction::{BatchEnd, Commit, Graph};
use crate::value::{Map, Value};

pub(crate) const PERIODIC_PREFIX: &str = "apoc.periodic.";
const DEFAULT_BATCH_ROWS: i64 = 10_000;
/// The distinct messages that a result counts. Further ones are left out.
const ERROR_MESSAGES_MAX: usize = 100;
/// The parameter that holds the rows of a batch.
const BATCH: &str = "_batch";

#[rustfmt::skip]
const ITERATE_COLUMNS: [&str; 13] = [
    "batches", "total", "timeTaken", "committedOperations", "failedOperations", "failedBatches", "retries",
    "errorMessages", "batch", "operations", "wasTerminated", "failedParams", "updateStatistics",
];
#[rustfmt::skip]
const COMMIT_COLUMNS: [&str; 9] = [
    "updates", "executions", "runtime", "batches", "failedBatches", "batchErrors", "failedCommits", "commitErrors",
    "wasTerminated",
];

pub(super) fn procedures() -> Vec<BuiltIn> {
    let yielding = |it: Signature, columns: &[&str]| {
        columns
            .iter()
            .fold(it.writing(), |it, name| it.output(name, FieldType::Any))
    };
    let iterate = Signature::new(
        "apoc.periodic.iterate",
        "Runs the second statement for the rows of the first, and commits in batches.",
    )
    .input("cypherIterate", FieldType::String)
    .input("cypherAction", FieldType::String)
    .input("config", FieldType::Map);
    let commit = Signature::new(
        "apoc.periodic.commit",
        "Runs and commits a statement until it returns 0.",
    )
    .input("statement", FieldType::String)
    .optional_input("params", FieldType::Map, empty_map());
    vec![
        BuiltIn {
            signature: yielding(iterate, &ITERATE_COLUMNS),
            call: iterate_in_batches,
        },
        BuiltIn {
            signature: yielding(commit, &COMMIT_COLUMNS),
            call: commit_until_done,
        },
    ]
}

#[derive(Default)]
struct Tally {
    committed: i64,
    failed: i64,
}

struct Batches<'a> {
    commit: Option<Commit<'a>>,
    batches: Tally,
    rows: Tally,
    retries: i64,
    errors: BTreeMap<Arc<str>, i64>,
}

impl<'a> Batches<'a> {
    fn new(commit: Option<Commit<'a>>) -> Self {
        Self {
            commit,
            batches: Tally::default(),
            rows: Tally::default(),
            retries: 0,
            errors: BTreeMap::new(),
        }
    }

    /// Runs `work` for the rows and commits it. Returns whether it was committed.
    fn run(
        &mut self,
        graph: &mut Graph<'_>,
        rows: &[Map],
        work: &mut dyn FnMut(&mut Graph<'_>, &[Map]) -> Result<()>,
    ) -> Result<bool> {
        let failure = loop {
            let (counters, ran) = (graph.counters, work(graph, rows));
            let Some(commit) = self.commit else {
                break ran.map(|()| None)?;
            };
            match graph.end_batch(commit, ran.map(|()| &mut [][..]), counters, true)? {
                BatchEnd::Committed => break None,
                BatchEnd::Conflict => self.retries += 1,
                BatchEnd::Failed(error) => break Some(error),
            }
        };
        self.note(rows.len() as i64, failure.as_ref());
        Ok(failure.is_none())
    }

    fn note(&mut self, rows: i64, failure: Option<&Error>) {
        let Some(error) = failure else {
            self.batches.committed += 1;
            self.rows.committed += rows;
            return;
        };
        self.batches.failed += 1;
        self.rows.failed += rows;
        if self.errors.len() < ERROR_MESSAGES_MAX || self.errors.contains_key(error.message()) {
            *self.errors.entry(error.message().into()).or_default() += 1;
        }
    }

    /// Returns the error messages with their counts.
    fn finish(&self, graph: &Graph<'_>) -> Result<Value> {
        if self.commit.is_some() {
            graph.store.end_batches()?;
        }
        Value::map(
            self.errors
                .iter()
                .map(|(message, count)| (Arc::clone(message), Value::from(*count))),
        )
    }
}

fn text_of(statement: &Value) -> Result<&str> {
    statement
        .as_str()
        .ok_or_else(|| invalid("a statement must be a string, not null"))
}

/// The second statement of `apoc.periodic.iterate`.
struct Action {
    statement: Prepared,
    /// Whether it takes the columns of one row as parameters, and not a whole batch.
    is_for_each_row: bool,
}

impl Action {
    fn new(text: &str, first: &Map, config: &Map, caller: Caller<'_>) -> Result<Self> {
        let mode = config
            .get("batchMode")
            .and_then(Value::as_str)
            .unwrap_or("BATCH")
            .to_ascii_uppercase();
        let columns = || first.keys().map(|it| &**it);
        let statement = caller.prepare(&(binding(columns(), "$") + text));
        // A shared parameter keeps its meaning, whatever the columns are called.
        let is_shared = |name: &str| {
            config
                .get("params")
                .and_then(Value::as_map)
                .is_some_and(|it| it.contains_key(name))
        };
        let names_column = |name: &str| {
            !is_shared(name)
                && [format!("${name}"), format!("$`{name}`")]
                    .iter()
                    .any(|it| mentions(text, it))
        };
        if mode == "BATCH_SINGLE" || mentions(text, &format!("${BATCH}")) {
            return Ok(Self {
                statement: caller.prepare(text)?,
                is_for_each_row: false,
            });
        }
        if mode == "SINGLE" || !flag(config, "iterateList", true)? || columns().any(names_column) {
            return Ok(Self {
                statement: statement?,
                is_for_each_row: true,
            });
        }
        let text = format!(
            "UNWIND ${BATCH} AS {BATCH} {}{text}",
            binding(columns(), &format!("{BATCH}."))
        );
        Ok(Self {
            statement: caller.prepare(&text)?,
            is_for_each_row: false,
        })
    }

    fn run(
        &self,
        graph: &mut Graph<'_>,
        rows: &[Map],
        shared: &Map,
        caller: Caller<'_>,
    ) -> Result<()> {
        let whole = [Map::from_iter([(
            BATCH,
            Value::List(rows.iter().cloned().collect()),
        )])];
        for own in if self.is_for_each_row {
            rows
        } else {
            &whole[..]
        } {
            let parameters = shared.iter().chain(own).cloned().collect();
            caller.read(graph, &self.statement, parameters, &mut |_, _| Ok(()))?;
        }
        Ok(())
    }
}

/// Whether the text has this parameter, and not only a longer one.
fn mentions(text: &str, parameter: &str) -> bool {
    text.split(parameter)
        .skip(1)
        .any(|rest| !rest.starts_with(|it: char| it.is_alphanumeric() || it == '_'))
}

fn iterate_in_batches(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (config, caller, before) = (
        map_of(&arguments[2]),
        context.caller,
        context.graph.counters,
    );
    let batch_rows = limit(&config, "batchSize", DEFAULT_BATCH_ROWS)?.filter(|it| *it > 0);
    let batch_rows = batch_rows.ok_or_else(|| invalid("the option batchSize must be 1 or more"))?;
    let shared = config.get("params").map(map_of).unwrap_or_default();
    let (source, text) = (
        caller.prepare(text_of(&arguments[0])?)?,
        text_of(&arguments[1])?,
    );
    if source.would_write() {
        return Err(invalid(
            "the first statement of apoc.periodic.iterate must only read; move its writes to the second",
        ));
    }
    let (mut batches, mut action, mut waiting) = (Batches::new(context.commit), None, Vec::new());
    let mut held = context.graph.budget.reserve();
    let mut flush = |graph: &mut Graph<'_>, rows: &[Map]| -> Result<()> {
        let Some(first) = rows.first() else {
            return Ok(());
        };
        let action = match &action {
            Some(action) => action,
            None => &*action.insert(Action::new(text, first, &config, caller)?),
        };
        batches
            .run(graph, rows, &mut |graph, rows| {
                action.run(graph, rows, &shared, caller)
            })
            .map(drop)
    };
    caller.run(context.graph, &source, shared.clone(), &mut |graph, row| {
        held.grow(Value::Map(row.clone()).size_bytes())?;
        waiting.push(row);
        if waiting.len() == batch_rows {
            flush(graph, &std::mem::take(&mut waiting))?;
            held.clear();
        }
        Ok(())
    })?;
    flush(context.graph, &waiting)?;
    let errors = batches.finish(context.graph)?;
    let summary = |it: &Tally| {
        Value::Map(Map::from_iter([
            ("total", (it.committed + it.failed).into()),
            ("committed", it.committed.into()),
            ("failed", it.failed.into()),
            ("errors", errors.clone()),
        ]))
    };
    let Batches {
        batches,
        rows,
        retries,
        ..
    } = &batches;
    Ok(vec![vec![
        (batches.committed + batches.failed).into(),
        (rows.committed + rows.failed).into(),
        Value::Null,
        rows.committed.into(),
        rows.failed.into(),
        batches.failed.into(),
        (*retries).into(),
        errors.clone(),
        summary(batches),
        summary(rows),
        false.into(),
        empty_map(),
        statistics(before, context.graph.counters),
    ]])
}

fn statistics(before: Counters, after: Counters) -> Value {
    let counts = |it: Counters| {
        [
            ("nodesCreated", it.nodes_created),
            ("nodesDeleted", it.nodes_deleted),
            ("relationshipsCreated", it.relationships_created),
            ("relationshipsDeleted", it.relationships_deleted),
            ("propertiesSet", it.properties_set),
            ("labelsAdded", it.labels_added),
            ("labelsRemoved", it.labels_removed),
        ]
    };
    let pairs = counts(before).into_iter().zip(counts(after));
    Value::Map(
        pairs
            .map(|(old, new)| (new.0, Value::Int((new.1 - old.1) as i64)))
            .collect(),
    )
}

fn commit_until_done(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (caller, parameters) = (context.caller, map_of(&arguments[1]));
    let statement = caller.prepare(text_of(&arguments[0])?)?;
    let (mut batches, mut updates, mut executions) = (Batches::new(context.commit), 0_i64, 0_i64);
    loop {
        context.check_interrupt()?;
        let mut count = 0_i64;
        let is_committed = batches.run(context.graph, &[], &mut |graph, _| {
            count = 0;
            let ran = caller.read(graph, &statement, parameters.clone(), &mut |_, row| {
                count = row
                    .values()
                    .filter_map(Value::as_int)
                    .fold(count, i64::saturating_add);
                Ok(())
            });
            ran.map(drop)
        })?;
        if !is_committed || count <= 0 {
            break;
        }
        (updates, executions) = (updates.saturating_add(count), executions + 1);
    }
    let (errors, tally) = (batches.finish(context.graph)?, &batches.batches);
    Ok(vec![vec![
        updates.into(),
        executions.into(),
        Value::Null,
        (tally.committed + tally.failed).into(),
        tally.failed.into(),
        errors,
        Value::Int(0),
        empty_map(),
        false.into(),
    ]])
}
