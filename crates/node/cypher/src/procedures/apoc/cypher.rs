//! Statements that are given as text, conditions, and the utilities that go with them.

use std::time::Duration;

use super::{empty_map, invalid, map_of, rows_of};
use crate::error::{Error, ErrorKind, Result};
use crate::functions::formatted;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::schema::quoted;
use crate::value::{Map, Value, check_size};

/// A longer message keeps its placeholders.
const FAILURE_BYTES_MAX: usize = 64 << 10;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let yielding = |it: Signature, writes| Signature {
        writes,
        ..it.optional_input("params", FieldType::Map, empty_map())
            .output("value", FieldType::Map)
    };
    let single = |name, writes| {
        yielding(
            Signature::new(
                name,
                "Runs a statement, with each parameter also as a variable.",
            )
            .input("statement", FieldType::String),
            writes,
        )
    };
    let otherwise = |it: Signature, writes| {
        yielding(
            it.optional_input("elseQuery", FieldType::String, "".into()),
            writes,
        )
    };
    let when = |name, writes| {
        otherwise(
            Signature::new(name, "Runs one of two statements.")
                .input("condition", FieldType::Boolean)
                .input("ifQuery", FieldType::String),
            writes,
        )
    };
    let case = |name, writes| {
        otherwise(
            Signature::new(
                name,
                "Runs the statement after the first true condition of a list.",
            )
            .input("conditionals", FieldType::List),
            writes,
        )
    };
    vec![
        BuiltIn {
            signature: single("apoc.cypher.run", false),
            call: |it, context| choose(&[], it, false, context),
        },
        BuiltIn {
            signature: single("apoc.cypher.doIt", true),
            call: |it, context| choose(&[], it, true, context),
        },
        BuiltIn {
            signature: single("apoc.cypher.runWrite", true),
            call: |it, context| choose(&[], it, true, context),
        },
        BuiltIn {
            signature: when("apoc.when", false),
            call: |it, context| choose(&it[..2], &it[2..], false, context),
        },
        BuiltIn {
            signature: when("apoc.do.when", true),
            call: |it, context| choose(&it[..2], &it[2..], true, context),
        },
        BuiltIn {
            signature: case("apoc.case", false),
            call: |it, context| choose(it[0].as_items(), &it[1..], false, context),
        },
        BuiltIn {
            signature: case("apoc.do.case", true),
            call: |it, context| choose(it[0].as_items(), &it[1..], true, context),
        },
        BuiltIn {
            signature: Signature::new("apoc.util.sleep", "Waits for some milliseconds.")
                .input("duration", FieldType::Integer),
            call: |arguments, context| {
                let millis = arguments[0].as_int().and_then(|it| u64::try_from(it).ok());
                let time = Duration::from_millis(
                    millis.ok_or_else(|| invalid("the duration must be 0 or more"))?,
                );
                let environment = context.caller.options.environment;
                environment
                    .ok_or_else(|| invalid("a statement cannot wait here"))?
                    .sleep(time)
                    .map(|()| Rows::new())
            },
        },
        BuiltIn {
            signature: Signature::new(
                "apoc.util.validate",
                "Fails with the message if the predicate is true.",
            )
            .input("predicate", FieldType::Boolean)
            .input("message", FieldType::String)
            .input("params", FieldType::List),
            call: |arguments, _| match arguments[0] {
                Value::Bool(true) => Err(failed_validation(
                    arguments[1].as_str().unwrap_or_default(),
                    arguments[2].as_items(),
                )),
                _ => Ok(Rows::new()),
            },
        },
    ]
}

pub(crate) fn failed_validation(message: &str, values: &[Value]) -> Error {
    let message = formatted(message, values, &|bytes| {
        check_size(bytes, FAILURE_BYTES_MAX)
    })
    .unwrap_or_else(|_| message.to_owned());
    Error::new(ErrorKind::Procedure, "ValidationFailed", message)
}

/// A `WITH` that makes a variable of each name, from the expression that `source` has before it. Empty without names.
pub(super) fn binding<'n>(names: impl Iterator<Item = &'n str>, source: &str) -> String {
    let items = Vec::from_iter(names.map(quoted).map(|it| format!("{source}{it} AS {it}")));
    match items.is_empty() {
        true => String::new(),
        false => format!("WITH {} ", items.join(", ")),
    }
}

/// `cases` has conditions and statements in turn. `rest` has the statement for when none holds, and the parameters.
fn choose(
    cases: &[Value],
    rest: &[Value],
    may_write: bool,
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let (pairs, []) = cases.as_chunks() else {
        return Err(invalid("give a statement after each condition"));
    };
    let chosen = pairs
        .iter()
        .find(|[holds, _]| *holds == Value::Bool(true))
        .map_or(&rest[0], |it| &it[1]);
    let text = chosen
        .as_str()
        .ok_or_else(|| invalid("a statement must be a string"))?;
    let parameters = map_of(&rest[1]);
    let text =
        (!text.trim().is_empty()).then(|| binding(parameters.keys().map(|it| &**it), "$") + text);
    let rows = text
        .map(|it| run(&it, parameters, may_write, context))
        .transpose()?;
    Ok(rows_of(rows.unwrap_or_else(|| vec![Map::default()])))
}

/// A statement without columns yields one empty row, so that the outer row goes on.
pub(super) fn run(
    text: &str,
    parameters: Map,
    may_write: bool,
    context: &mut Context<'_, '_>,
) -> Result<Vec<Map>> {
    let (caller, mut rows) = (context.caller, Vec::new());
    let statement = caller.prepare(text)?;
    if statement.would_write() && !may_write {
        let message =
            "this procedure runs only statements that read; use apoc.cypher.doIt or apoc.do.when";
        return Err(Error::new(ErrorKind::Procedure, "ProcedureWrites", message));
    }
    let mut held = context.graph.budget.reserve();
    let has_columns = caller.read(context.graph, &statement, parameters, &mut |_, row| {
        held.grow(Value::Map(row.clone()).size_bytes())?;
        rows.push(row);
        Ok(())
    })?;
    rows.extend((!has_columns).then(Map::default));
    Ok(rows)
}
