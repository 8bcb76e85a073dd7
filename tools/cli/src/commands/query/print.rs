//! Prints the result of a statement: its rows, its changes and its plan.

use engram_client::types::value::Kind;
use engram_client::{plain_json, types as v1};
use serde_json::{Value, json};

use super::cells::cell;
use crate::terminal::failure::Failure;
use crate::terminal::output::{Output, line, note, shorten, table, verbatim};
use crate::terminal::text::escape;
use engram_import_export::formats::csv_text;

/// Characters of a value in a table. Every row is as wide as the widest.
const CELL_CHARACTERS_MAX: usize = 400;

/// With JSON, each statement prints one line.
pub(super) fn print(output: Output, result: &v1::QueryResponse) -> Result<(), Failure> {
    match output {
        Output::Json => Output::Json.stream(&[json(result).to_string()]).map(drop),
        Output::Table | Output::Dot => {
            let parts = Vec::from_iter(row_table(result).into_iter().chain(remarks(result)));
            match parts.is_empty() {
                true => line("no rows, no changes"),
                false => line(&parts.join("\n")),
            }
        }
        Output::Csv => {
            if !result.columns.is_empty() {
                verbatim(&csv_text(Some(&result.columns), &mut plain_rows(result))?)?;
            }
            remarks(result).for_each(|remark| note(&remark));
            Ok(())
        }
    }
}

/// What follows the rows.
pub(super) fn remarks(result: &v1::QueryResponse) -> impl Iterator<Item = String> + use<> {
    plan_table(&result.plan).into_iter().chain(changes(result))
}

pub(super) fn plain_rows(result: &v1::QueryResponse) -> impl Iterator<Item = Vec<Value>> {
    let rows = result.rows.iter();
    rows.map(|row| row.values.iter().map(plain_json).collect())
}

pub(super) fn json(result: &v1::QueryResponse) -> Value {
    let mut value = json!({ "columns": result.columns });
    value["rows"] = plain_rows(result).collect();
    if !result.changes.is_empty() {
        value["changes"] = json!(result.changes);
    }
    if !result.plan.is_empty() {
        value["plan"] = json!(result.plan);
    }
    value
}

fn row_table(result: &v1::QueryResponse) -> Option<String> {
    let is_explained = !result.plan.is_empty() && result.plan.iter().all(|it| it.rows.is_none());
    if result.columns.is_empty() || is_explained {
        return None;
    }
    let headings = Vec::from_iter((0..result.columns.len()).map(|at| heading(result, at)));
    let mut is_cut = false;
    let rows = result.rows.iter().map(|row| shown(row, &mut is_cut));
    let text = table(&Vec::from_iter(headings.iter().map(String::as_str)), rows);
    Some(format!("{text}\n{}", row_count(result.rows.len(), is_cut)))
}

/// The cells of a row in a table. Sets `is_cut` if one is shortened.
pub(super) fn shown(row: &v1::QueryRow, is_cut: &mut bool) -> Vec<String> {
    let cells = row.values.iter().map(|value| {
        let text = cell(value);
        *is_cut |= text.chars().nth(CELL_CHARACTERS_MAX).is_some();
        shorten(&text, CELL_CHARACTERS_MAX)
    });
    cells.collect()
}

pub(super) fn row_count(count: usize, is_cut: bool) -> String {
    let mut text = match count {
        1 => "1 row".to_owned(),
        count => format!("{count} rows"),
    };
    if is_cut {
        text += "; long values are cut, and --output json or csv shows them whole";
    }
    text
}

/// A column of numbers is aligned to the right, for which [`table`] takes a leading `>`.
pub(super) fn heading(result: &v1::QueryResponse, at: usize) -> String {
    let mut name = shorten(&result.columns[at], CELL_CHARACTERS_MAX);
    if name.starts_with('>') {
        name = format!("`{name}`");
    }
    let kinds = result.rows.iter();
    let kinds = kinds.filter_map(|row| row.values.get(at)?.kind.as_ref());
    let mut kinds = kinds.filter(|it| !matches!(it, Kind::Null(_)));
    match kinds.all(|it| matches!(it, Kind::Integer(_) | Kind::Float(_))) {
        true => format!(">{name}"),
        false => name,
    }
}

fn plan_table(plan: &[v1::PlanOperator]) -> Option<String> {
    let is_profiled = plan.iter().any(|it| it.rows.is_some());
    let mut headings = vec!["OPERATOR", ">ESTIMATED ROWS"];
    headings.extend(is_profiled.then_some(">ROWS"));
    headings.push("DETAILS");
    let row = |it: &v1::PlanOperator| {
        let indent = "  ".repeat(plan.len().min(it.depth as usize));
        let mut row = vec![indent + &it.name, format!("{:.0}", it.estimated_rows)];
        row.extend(is_profiled.then(|| it.rows.map(|it| it.to_string()).unwrap_or_default()));
        row.push(shorten(&it.details, CELL_CHARACTERS_MAX));
        row
    };
    (!plan.is_empty()).then(|| table(&headings, plan.iter().map(row)))
}

fn changes(result: &v1::QueryResponse) -> Option<String> {
    let changes = result.changes.iter();
    let changes = changes.map(|(what, count)| format!("{}: {count}", what.replace('_', " ")));
    let text = Vec::from_iter(changes).join(", ");
    (!text.is_empty()).then(|| escape(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(columns: &[&str], row: Vec<Value>) -> v1::QueryResponse {
        let values = row.into_iter().map(Into::into).collect();
        v1::QueryResponse {
            columns: columns.iter().map(ToString::to_string).collect(),
            rows: vec![v1::QueryRow { values }],
            ..Default::default()
        }
    }

    #[test]
    fn json_has_further_keys_only_when_there_is_something_to_say() {
        let mut result = result(&["d"], vec![json!({"$date": "2026-05-01"})]);
        let expected = json!({"columns": ["d"], "rows": [["2026-05-01"]]});
        assert_eq!(json(&result), expected);
        result.changes.insert("nodes_created".into(), 2);
        assert_eq!(json(&result)["changes"], json!({"nodes_created": 2}));
        assert_eq!(changes(&result).as_deref(), Some("nodes created: 2"));
    }

    #[test]
    fn a_table_escapes_text_and_says_when_it_cuts() {
        let row = vec![json!("\x1b[2J\n"), json!("x".repeat(100_000))];
        let text = row_table(&result(&["a\nb", ">c"], row)).unwrap();
        let lines = Vec::from_iter(text.lines());
        assert!(lines[0].starts_with(r"a\nb") && lines[0].ends_with("`>c`"));
        assert!(lines[1].starts_with(r"\u{1b}[2J\n") && lines[1].ends_with('…'));
        assert!(lines[2].starts_with("1 row; long values are cut"));
    }
}
