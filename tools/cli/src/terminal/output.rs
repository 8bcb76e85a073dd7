//! Printing answers: tables for people, JSON for programs.

use std::io::{self, IsTerminal, Write, stderr, stdout};

use clap::ValueEnum;
use comfy_table::{CellAlignment, Table};
pub use engram_backup::settings::{metric_name, quantization_name};
use engram_client::types as v1;
pub use engram_seams::terminal::shorten;
use engram_types::model::Relation;
use serde_json::{Value, json};

use super::failure::Failure;
use super::text::{escape, escape_json, escape_lines};

/// How to print the answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    #[default]
    Table,
    Json,
    /// Graphviz DOT; `spread` and `path` only
    Dot,
    /// Only `query` accepts it.
    #[value(skip)]
    Csv,
}

/// Characters of a memory's content that a table shows.
const CONTENT_CHARACTERS: usize = 72;

impl Output {
    /// Prints `value` as JSON, or what `table` makes of the answer.
    pub fn print(self, value: &Value, table: impl FnOnce() -> String) -> Result<(), Failure> {
        match self {
            Self::Json => print_json(value),
            // Commands that draw do it themselves; others do not get here with it.
            Self::Table | Self::Dot | Self::Csv => line(&table()),
        }
    }

    /// Prints lines of an answer that goes on. False once nothing reads them any more.
    pub(crate) fn stream(self, lines: &[String]) -> Result<bool, Failure> {
        let mut out = stdout().lock();
        let written = lines.iter().try_for_each(|line| match self {
            Self::Json if out.is_terminal() => writeln!(out, "{}", escape_json(line)),
            Self::Json => writeln!(out, "{line}"),
            Self::Table | Self::Dot | Self::Csv => writeln!(out, "{}", escape(line)),
        });
        match written.and_then(|()| out.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            written => Ok(written.map(|()| true)?),
        }
    }

    /// Prints a piece of an answer, and adds no newline. False once nothing reads it any more.
    pub(crate) fn piece(self, text: &str) -> Result<bool, Failure> {
        let mut out = stdout().lock();
        let written = match (out.is_terminal(), self) {
            (false, _) => out.write_all(text.as_bytes()),
            (true, Self::Json) => out.write_all(escape_json(text).as_bytes()),
            (true, _) => out.write_all(escape_lines(text).as_bytes()),
        };
        match written.and_then(|()| out.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            written => Ok(written.map(|()| true)?),
        }
    }

    /// Prints the error that ends a command to standard error.
    pub fn fail(self, failure: &Failure) {
        match self {
            Self::Json => drop(write_json(stderr().lock(), &failure.json().to_string())),
            Self::Table | Self::Dot | Self::Csv => note(&failure.to_string()),
        }
    }

    /// Prints a warning to standard error, unless a program reads JSON errors from there.
    pub fn warn(self, message: &str) {
        if self != Self::Json || stderr().is_terminal() {
            note(&format!("warning: {}", escape(message)));
        }
    }
}

/// Prints lines to standard output, with control characters other than newline escaped.
pub fn line(text: &str) -> Result<(), Failure> {
    Ok(write(stdout().lock(), &escape_lines(text))?)
}

/// Prints exactly `text` to a pipe or a file, without a final newline. A terminal gets [`line`].
pub(crate) fn verbatim(text: &str) -> Result<(), Failure> {
    match stdout().is_terminal() {
        true => line(text),
        false => Ok(write_all(stdout().lock(), format_args!("{text}"))?),
    }
}

/// As [`line`], to standard error. A failure to write there cannot be reported.
pub fn note(text: &str) {
    drop(write(stderr().lock(), &escape_lines(text)));
}

fn print_json(value: &Value) -> Result<(), Failure> {
    let json = serde_json::to_string_pretty(value).unwrap_or_default();
    Ok(write_json(stdout().lock(), &json)?)
}

fn write_json(out: impl Write + IsTerminal, json: &str) -> io::Result<()> {
    match out.is_terminal() {
        true => write(out, &escape_json(json)),
        false => write(out, json),
    }
}

fn write(out: impl Write, text: &str) -> io::Result<()> {
    write_all(out, format_args!("{text}\n"))
}

/// A reader that has gone away is not an error.
fn write_all(mut out: impl Write, text: std::fmt::Arguments<'_>) -> io::Result<()> {
    match out.write_fmt(text).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        _ => Ok(()),
    }
}

/// A table with a line of headings. Headings that begin with '>' are of right-aligned columns.
#[must_use]
pub fn table(headings: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    table_of(headings, &mut rows.into_iter())
}

fn table_of(headings: &[&str], rows: &mut dyn Iterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(
        headings
            .iter()
            .map(|heading| heading.trim_start_matches('>')),
    );
    for row in rows {
        table.add_row(row.iter().map(|cell| escape(cell)));
    }
    for (position, heading) in headings.iter().enumerate() {
        if let Some(column) = table.column_mut(position) {
            column.set_padding((if position == 0 { 0 } else { 1 }, 1));
            if heading.starts_with('>') {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
    }
    table.trim_fmt()
}

/// A text as Graphviz reads it.
#[must_use]
pub fn quoted(text: &str) -> String {
    let escaped = text
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n");
    format!("\"{}\"", escape(&escaped))
}

/// The beginning of a text, on one line.
#[must_use]
pub fn brief(text: &str) -> String {
    shorten(text, CONTENT_CHARACTERS)
}

/// A relation for people: the second `KNOWS` between two memories is `KNOWS #2`.
pub(crate) fn relation_text(relation: &str) -> String {
    let name = Relation::type_of(relation);
    match Relation::position_of(relation) {
        Some(position) => format!("{} #{}", escape(name), position + 1),
        None => escape(relation).into_owned(),
    }
}

/// A number with as many digits as a reader needs.
#[must_use]
pub fn decimal(value: f64) -> String {
    format!("{value:.4}")
}

#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The JSON of a reply, with these members added or replaced.
pub(crate) fn json_with(reply: &impl serde::Serialize, members: Value) -> Value {
    let mut value = json!(reply);
    if let (Some(all), Value::Object(members)) = (value.as_object_mut(), members) {
        all.extend(members);
    }
    value
}

#[must_use]
pub fn space_json(space: &v1::Space) -> Value {
    use v1::decay::Law;
    let decay = match space.decay.as_ref().and_then(|decay| decay.law) {
        None => Value::Null,
        Some(Law::Exponential(law)) => json!({ "half_life_millis": law.half_life_millis }),
        Some(Law::PowerLaw(law)) => {
            json!({ "scale_millis": law.scale_millis, "exponent": law.exponent })
        }
    };
    let mut value = json_with(
        space,
        json!({
            "metric": metric_name(space.metric()),
            "quantization": quantization_name(space.quantization()),
            "decay": decay,
            "local_fallback": match space.local_fallback() {
                v1::LocalFallback::Refused | v1::LocalFallback::Unspecified => "refused",
                v1::LocalFallback::Allowed => "allowed",
            },
        }),
    );
    if !space.restores.is_empty() {
        let restores = space.restores.iter();
        let restores = restores.map(|it| json!({ "scope": it.scope, "origin": it.origin }));
        value["unfinished_restores"] = restores.collect();
    }
    value
}

/// A line for each unfinished restore.
pub fn unfinished_restores(space: &v1::Space) -> impl Iterator<Item = String> {
    space.restores.iter().map(|it| {
        let what = match it.scope.as_str() {
            "" => format!("space {}", space.name),
            scope => format!("scope {scope:?} of {}", space.name),
        };
        let origin = escape(&it.origin);
        format!("{what} is unusable until its restore from {origin} has finished; if that has stopped, repeat its command")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_shortened_by_characters() {
        assert_eq!(shorten("héllo", 5), "héllo");
        assert_eq!(shorten("héllo!", 5), "héll…");
        assert_eq!(shorten("a\nb", 5), r"a\nb");
    }

    #[test]
    fn a_parallel_association_is_numbered() {
        let second = Relation::parallel("KNOWS", 1, 7).unwrap();
        assert_eq!(relation_text(second.as_str()), "KNOWS #2");
        assert_eq!(relation_text("KNOWS2"), "KNOWS2");
        assert_eq!(relation_text("a\u{1f}1"), r"a\u{1f}1");
    }

    #[test]
    fn tables_have_headings_and_rows() {
        let text = table(&["NAME", ">SIZE"], [vec!["a".into(), "10".into()]]);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 2, "{text}");
        assert!(
            lines[0].starts_with("NAME") && lines[1].starts_with('a'),
            "{text}"
        );
    }
}
