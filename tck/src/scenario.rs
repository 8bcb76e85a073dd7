//! Carries out the steps of one scenario.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use engram_cypher::value::Map;

use crate::datum::ListOrder;
use crate::feature::{Scenario, Step};
use crate::side_effects::{SideEffects, Snapshot};
use crate::{Database, Datum, Failure, Procedure, Table, notation};

/// A scenario that passed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Pass {
    /// Set if an error had the expected type, but another detail code.
    pub other_code: Option<String>,
}

/// The error is the reason why the scenario failed.
pub(crate) fn run(
    scenario: &Scenario,
    tck: &Path,
    database: &mut dyn Database,
) -> Result<Pass, String> {
    database.reset();
    let mut state = State {
        tck,
        database,
        parameters: Map::default(),
        result: None,
        effects: SideEffects::new(),
        pass: Pass::default(),
    };
    for step in &scenario.steps {
        state.step(step)?;
    }
    Ok(state.pass)
}

struct State<'a> {
    tck: &'a Path,
    database: &'a mut dyn Database,
    parameters: Map,
    /// Of the last query.
    result: Option<Result<Table, Failure>>,
    effects: SideEffects,
    pass: Pass,
}

impl State<'_> {
    fn step(&mut self, step: &Step) -> Result<(), String> {
        let text = step.text.as_str();
        match text {
            "an empty graph" | "any graph" => Ok(()),
            "having executed:" => self.set_up(&step.docstring),
            "parameters are:" => self.set_parameters(&step.table),
            "executing query:" | "executing control query:" => self.execute(&step.docstring),
            "no side effects" => self.expect_effects(&[]),
            "the side effects should be:" => self.expect_effects(&step.table),
            _ if text.starts_with("the result should be") => self.expect_rows(step),
            _ => self.step_with_argument(step),
        }
    }

    fn step_with_argument(&mut self, Step { text, table, .. }: &Step) -> Result<(), String> {
        match text.split(' ').collect::<Vec<_>>()[..] {
            ["the", name, "graph"] => {
                let path = self.tck.join(format!("graphs/{name}/{name}.cypher"));
                let script = fs::read_to_string(path);
                self.set_up(
                    &script.map_err(|error| format!("cannot read the graph {name}: {error}"))?,
                )
            }
            ["there", "exists", "a", "procedure", ref declaration @ ..] => {
                self.database
                    .install(Procedure::parse(&declaration.join(" "), table)?);
                Ok(())
            }
            [_, kind, "should", "be", "raised", .., code] => self.expect_error(kind, code),
            _ => Err(format!("unknown step: {text}")),
        }
    }

    fn set_up(&mut self, statement: &str) -> Result<(), String> {
        let result = self.database.run(statement, &Map::default());
        result
            .map(drop)
            .map_err(|failure| format!("the setup failed: {failure}"))
    }

    fn set_parameters(&mut self, table: &[Vec<String>]) -> Result<(), String> {
        let entries = table.iter().map(|row| match &row[..] {
            [name, value] => Ok((
                Arc::from(name.as_str()),
                notation::parse(value)?.to_value()?,
            )),
            _ => Err(format!("cannot read the parameter {row:?}")),
        });
        self.parameters = entries.collect::<Result<_, _>>()?;
        Ok(())
    }

    fn execute(&mut self, statement: &str) -> Result<(), String> {
        let before = Snapshot::take(self.database)?;
        self.result = Some(self.database.run(statement, &self.parameters));
        self.effects = Snapshot::take(self.database)?.changes_since(&before);
        Ok(())
    }

    fn result(&self) -> Result<&Result<Table, Failure>, String> {
        self.result
            .as_ref()
            .ok_or_else(|| "no query has run".to_owned())
    }

    fn table(&self) -> Result<&Table, String> {
        self.result()?
            .as_ref()
            .map_err(|failure| format!("failed with {failure}"))
    }

    fn expect_rows(&self, step: &Step) -> Result<(), String> {
        let table = self.table()?;
        if let Some(columns) = step
            .table
            .first()
            .filter(|columns| **columns != table.columns)
        {
            return Err(format!(
                "expected the columns {columns:?}, got {:?}",
                table.columns
            ));
        }
        let ignores_order = step.text.contains("ignoring element order for lists");
        let order = if ignores_order {
            ListOrder::Ignored
        } else {
            ListOrder::Significant
        };
        let canonical = |rows: &[Vec<Datum>]| {
            let cells =
                |row: &Vec<Datum>| Vec::from_iter(row.iter().map(|cell| cell.canonical(order)));
            let mut rows = Vec::from_iter(
                rows.iter()
                    .map(|row| format!("| {} |", cells(row).join(" | "))),
            );
            if !step.text.contains(", in order") {
                rows.sort();
            }
            rows
        };
        let parse = |row: &Vec<String>| row.iter().map(|cell| notation::parse(cell)).collect();
        let expected: Vec<_> = step
            .table
            .iter()
            .skip(1)
            .map(parse)
            .collect::<Result<_, _>>()?;
        let (expected, actual) = (canonical(&expected), canonical(&table.rows));
        if expected == actual {
            return Ok(());
        }
        let first = expected
            .iter()
            .zip(&actual)
            .take_while(|(a, b)| a == b)
            .count();
        let row = |rows: &[String]| {
            rows.get(first)
                .cloned()
                .unwrap_or_else(|| "missing".to_owned())
        };
        Err(format!(
            "expected {} rows, got {}; row {} should be {}, and is {}",
            expected.len(),
            actual.len(),
            first + 1,
            row(&expected),
            row(&actual)
        ))
    }

    fn expect_effects(&self, table: &[Vec<String>]) -> Result<(), String> {
        let counts = table.iter().map(|row| match &row[..] {
            [name, count] => Some((name.clone(), count.parse().ok()?)),
            _ => None,
        });
        let mut expected = counts
            .collect::<Option<SideEffects>>()
            .ok_or("cannot read the side effects")?;
        expected.retain(|_, count| *count > 0);
        if expected != self.effects {
            return Err(format!(
                "expected the side effects {expected:?}, got {:?}",
                self.effects
            ));
        }
        Ok(())
    }

    /// Whether the error came at compile time or at run time cannot be seen from outside.
    fn expect_error(&mut self, kind: &str, code: &str) -> Result<(), String> {
        let Err(failure) = self.result()? else {
            return Err(format!("expected {kind}: {code}, but the query succeeded"));
        };
        let difference = format!("expected {kind}: {code}, got {failure}");
        if failure.type_name() != kind {
            return Err(difference);
        }
        self.pass.other_code = (code != "*" && code != failure.code).then_some(difference);
        self.expect_effects(&[])
    }
}
