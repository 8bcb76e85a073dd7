//! `LOAD CSV`, and the lines that errors name.

use std::sync::Arc;

use engram_encoding::text::Charset;

use super::{Executor, Flow, Sink, proceed, type_error};
use crate::csv::Rows;
use crate::error::{Error, ErrorKind, Result};
use crate::plan::operator::LoadCsv;
use crate::value::Value;

/// The path of a file's URL. Any other URL is shown without its password and its query, which can be secret.
fn shown(url: &str) -> Arc<str> {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    match url.split_once("://") {
        Some((scheme, path)) if scheme.eq_ignore_ascii_case("file") => path.into(),
        Some((scheme, rest)) => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let host = authority.rsplit('@').next().unwrap_or_default();
            format!("{scheme}://{host}{path}").into()
        }
        None => url.into(),
    }
}

impl<'a> Executor<'a> {
    pub(super) fn load_csv(&mut self, op: &LoadCsv, sink: Sink<'_, 'a>) -> Result<Flow> {
        let url = self.evaluate(&op.url)?;
        let url = url
            .as_str()
            .ok_or_else(|| type_error("a string as the URL of LOAD CSV", &url))?;
        let Some(environment) = self.options.environment else {
            let message = "LOAD CSV cannot read files here";
            return Err(Error::new(
                ErrorKind::Argument,
                "ExternalResourceFailed",
                message,
            ));
        };
        self.row[op.origin.line] = Value::Null;
        let (bytes, declared) = environment.open(url)?;
        let charset = Charset {
            encoding: op.encoding.or(declared),
            option: Some("`AS row ENCODING 'NAME'` or `engram query --encoding NAME`"),
        };
        let mut rows = Rows::new(charset.reader(bytes), op.with_headers, op.delimiter);
        let (file, budget) = (shown(url), self.budget);
        let mut held = budget.reserve();
        loop {
            let row = rows.next(&mut |bytes| budget.work(1).and_then(|()| held.cover(bytes)));
            let Some(row) = row.map_err(|it| it.in_line(&file, rows.line()))? else {
                return Ok(Flow::Continue);
            };
            self.row[op.slot] = row;
            self.row[op.origin.file] = Arc::clone(&file).into();
            self.row[op.origin.line] = rows.line().into();
            proceed!(sink(self));
        }
    }

    /// The file and the line that the current row comes from.
    #[inline]
    pub(super) fn current_line(&self) -> Option<(Arc<str>, i64)> {
        let mut origins = self.program.csv_origins.iter().rev();
        origins.find_map(|it| match (&self.row[it.file], &self.row[it.line]) {
            (Value::String(file), Value::Int(line)) => Some((Arc::clone(file), *line)),
            _ => None,
        })
    }

    pub(super) fn in_current_line(&self, error: Error) -> Error {
        match self.current_line() {
            Some((file, line)) => error.in_line(&file, line),
            None => error,
        }
    }

    pub(super) fn forget_line(&mut self) {
        for origin in &self.program.csv_origins {
            self.row[origin.line] = Value::Null;
        }
    }
}
