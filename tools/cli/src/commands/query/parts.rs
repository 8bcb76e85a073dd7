//! Prints a result as its parts arrive, so that it may be of any size.
//!
//! After an error, JSON stays unclosed and a table has no count of rows, so neither can pass for a whole result.

use engram_client::{Error, QueryStream, types as v1};
use serde_json::Value;
use unicode_width::UnicodeWidthStr as _;

use super::print::{self, heading, json, plain_rows, remarks, row_count, shown};
use crate::terminal::failure::Failure;
use crate::terminal::output::{Output, note};
use engram_import_export::formats::csv_text;

/// So many parts are joined before anything is printed. They decide the widths of a table's columns.
const JOINED_PARTS: usize = 8;

/// `failure` words an error of the statement. `must_finish`: the result is read to its end even if the output is closed.
pub(super) async fn print(
    format: Output,
    mut stream: QueryStream,
    failure: fn(Error) -> Failure,
    must_finish: bool,
) -> Result<(), Failure> {
    let mut part = v1::QueryResponse::default();
    for _ in 0..JOINED_PARTS {
        let Some(next) = stream.next().await.map_err(failure)? else {
            return print::print(format, &part);
        };
        part.columns.extend(next.columns);
        part.rows.extend(next.rows);
        (part.changes, part.plan) = (next.changes, next.plan);
    }
    let (mut printer, output) = (Printer::new(format, &part), format);
    let mut is_read = true;
    loop {
        is_read = is_read && output.piece(&printer.rows(&part)?)?;
        if !is_read && !must_finish {
            return Ok(());
        }
        // The next part may always be ready, and the shell must still see Ctrl-C.
        tokio::task::yield_now().await;
        match stream.next().await {
            Ok(Some(next)) => part = next,
            Ok(None) => return printer.finish(part),
            Err(error) => {
                if format == Output::Json {
                    output.piece("\n")?;
                }
                return Err(failure(error));
            }
        }
    }
}

struct Printer {
    format: Output,
    /// Of a table. A column widens when a later part needs it.
    columns: Vec<Column>,
    has_begun: bool,
    count: usize,
    is_cut: bool,
}

struct Column {
    heading: String,
    width: usize,
    is_right_aligned: bool,
}

impl Printer {
    fn new(format: Output, first: &v1::QueryResponse) -> Self {
        let columns = (0..first.columns.len()).map(|at| {
            let marked = heading(first, at);
            let heading = marked.trim_start_matches('>').to_owned();
            Column {
                width: heading.width(),
                is_right_aligned: marked.starts_with('>'),
                heading,
            }
        });
        Self {
            format,
            columns: columns.collect(),
            has_begun: false,
            count: 0,
            is_cut: false,
        }
    }

    /// The text of a part's rows. That of the first begins with the headings.
    fn rows(&mut self, part: &v1::QueryResponse) -> Result<String, Failure> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        let text = match self.format {
            Output::Csv => csv_text(is_first.then_some(&part.columns[..]), &mut plain_rows(part))?,
            Output::Json => self.json_rows(part, is_first),
            Output::Table | Output::Dot => self.table_rows(part, is_first),
        };
        self.count += part.rows.len();
        Ok(text)
    }

    fn json_rows(&self, part: &v1::QueryResponse, is_first: bool) -> String {
        let mut text = match is_first {
            true => format!(r#"{{"columns":{},"rows":["#, Value::from(&part.columns[..])),
            false => String::new(),
        };
        for (at, row) in plain_rows(part).enumerate() {
            text.extend((self.count + at > 0).then_some(','));
            text += &Value::from(row).to_string();
        }
        text
    }

    fn table_rows(&mut self, part: &v1::QueryResponse, is_first: bool) -> String {
        let headings = is_first.then(|| self.columns.iter().map(|it| it.heading.clone()).collect());
        let rows = part.rows.iter().map(|row| shown(row, &mut self.is_cut));
        let rows: Vec<Vec<String>> = headings.into_iter().chain(rows).collect();
        for row in &rows {
            for (column, cell) in self.columns.iter_mut().zip(row) {
                column.width = column.width.max(cell.width());
            }
        }
        let mut text = String::new();
        for row in &rows {
            let mut line = String::new();
            for (column, cell) in self.columns.iter().zip(row) {
                let padding = " ".repeat(column.width - cell.width());
                line.extend(match column.is_right_aligned {
                    true => [padding.as_str(), cell.as_str(), "  "],
                    false => [cell.as_str(), padding.as_str(), "  "],
                });
            }
            text.extend([line.trim_end(), "\n"]);
        }
        text
    }

    fn finish(self, mut last: v1::QueryResponse) -> Result<(), Failure> {
        last.rows.clear();
        let text = match self.format {
            Output::Csv => {
                remarks(&last).for_each(|remark| note(&remark));
                return Ok(());
            }
            Output::Json => {
                let summary = json(&last);
                let members = ["changes", "plan"]
                    .map(|key| summary.get(key).map(|it| format!(r#","{key}":{it}"#)));
                format!("]{}}}\n", String::from_iter(members.into_iter().flatten()))
            }
            Output::Table | Output::Dot => {
                let lines = [row_count(self.count, self.is_cut)].into_iter();
                Vec::from_iter(lines.chain(remarks(&last))).join("\n") + "\n"
            }
        };
        self.format.piece(&text).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::terminal::output::table;

    #[test]
    fn a_table_in_parts_looks_like_a_whole_one_until_a_column_widens() {
        let part = |number: i64, text: &str| v1::QueryResponse {
            columns: vec!["number".into(), "text".into()],
            rows: vec![v1::QueryRow {
                values: vec![json!(number).into(), json!(text).into()],
            }],
            ..Default::default()
        };
        let mut printer = Printer::new(Output::Table, &part(1, "a"));
        let whole = table(&[">number", "text"], [vec!["1".into(), "a".into()]]);
        assert_eq!(printer.rows(&part(1, "a")).unwrap(), whole + "\n");
        assert_eq!(printer.rows(&part(1_234_567, "b")).unwrap(), "1234567  b\n");
        assert_eq!(printer.rows(&part(2, "c")).unwrap(), "      2  c\n");
    }
}
