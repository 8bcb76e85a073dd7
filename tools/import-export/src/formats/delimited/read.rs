//! Delimited text as a table.

use std::io;

use engram_encoding::text::{is_binary, unix_lines};
use serde_json::Value;

use super::apoc;
use super::dialect::{Dialect, Shape, detect};
use super::formula::unescape;
use super::lines::{Line, Lines};
use super::neo4j::{self, CellRules};
use super::write::EXACT_HEADING;
use crate::formats::decode::invalid;
use crate::formats::detect::Request;
use crate::formats::header::{Column, Role, is_exported};
use crate::formats::source::Source;
use crate::formats::table::{Cell, Layout, ReadRows, Row, Table, check_width};
use crate::formats::values::{literal, shown};

/// Hexadecimal digits of the id of a node that has none in its file.
const GENERATED_ID_DIGITS: usize = 32;

/// One table, or two if the file has both nodes and relationships.
pub(in crate::formats) fn tables(source: Source, request: Request<'_>) -> io::Result<Vec<Table>> {
    let table = table(source, request)?;
    Ok(match apoc::start_of_edges(&table.columns) {
        Some(start) => apoc::split(table, start, request.kind),
        None => vec![table],
    })
}

fn table(source: Source, request: Request<'_>) -> io::Result<Table> {
    let sample = source.sample()?;
    let mut dialect = detect(&sample, request).map_err(|error| match is_binary(&sample) {
        true => invalid("it is not JSON, CSV, an edge list, GraphML or Parquet"),
        false => error,
    })?;
    let reader = Reader::new(&source, dialect, CellRules::default())?;
    check_width(reader.headings.len())?;
    let mut columns = reader.columns();
    apoc::mark_edges(&mut columns);
    check_width(columns.len())?;
    let mut rules = CellRules::default();
    if is_exported(&columns) {
        rules.is_exported = true;
        rules.is_escaped = !reader.headings.iter().any(|it| it == EXACT_HEADING);
        dialect.keeps_spaces |= !rules.is_escaped;
    } else if dialect.shape == Shape::Header {
        rules = neo4j::prepare(&mut columns, &reader.headings, request)?;
        let header = unix_lines(&sample)
            .lines()
            .nth(dialect.first_line as usize - 1)
            .map(str::to_owned);
        // Where the header is padded, so are the rows.
        rules.keeps_spaces = !header.is_some_and(|it| neo4j::is_padded(&it, dialect.separator));
        dialect.keeps_spaces |= rules.keeps_spaces && rules.verbatim.contains(&true);
    }
    rules.keeps_all_spaces = request.options.keep_spaces;
    let separator = match dialect.separator {
        b'\t' => "tabs".to_owned(),
        b' ' => "spaces".to_owned(),
        other => shown(&char::from(other).to_string()),
    };
    let line = dialect.first_line;
    let (layout, description) = match dialect.shape {
        Shape::Header => (
            Layout::Delimited {
                separator: dialect.separator,
            },
            match dialect.has_added_header {
                true => format!("table separated by {separator}, header in another file"),
                false => format!("table separated by {separator}, header on line {line}"),
            },
        ),
        Shape::EdgeList { .. } | Shape::Dictionaries => (
            Layout::EdgeList,
            format!("list without a header, separated by {separator}, from line {line}"),
        ),
    };
    Ok(Table {
        layout,
        description,
        columns,
        rows: Box::new(move || Ok(Box::new(Reader::new(&source, dialect, rules.clone())?))),
    })
}

struct Reader {
    lines: Lines,
    line: Line,
    dialect: Dialect,
    headings: Vec<String>,
    rules: CellRules,
    /// The file's line ends are converted, and so are those within its cells.
    has_returns: bool,
}

/// Whether it is evidently neither empty nor padded.
#[inline]
fn is_bare(cell: &str) -> bool {
    let is_graphic = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_graphic);
    is_graphic(cell.as_bytes().first()) && is_graphic(cell.as_bytes().last())
}

fn unpadded(cell: &str) -> &str {
    if is_bare(cell) {
        return cell;
    }
    // Fixed-width exports pad with NUL, DOS ends a file with Ctrl-Z, and `cat` leaves marks inside.
    cell.trim_matches(|it: char| it.is_whitespace() || matches!(it, '\0' | '\x1a' | '\u{feff}'))
}

impl Reader {
    fn new(source: &Source, dialect: Dialect, rules: CellRules) -> io::Result<Self> {
        let mut lines = Lines::new(source.text()?, dialect);
        let mut line = Line::default();
        if dialect.shape == Shape::Header {
            lines.read(&mut line)?;
        }
        let cells = line.cells.iter();
        let headings = cells.map(|(cell, _)| unpadded(cell).to_owned()).collect();
        let mut headings = neo4j::rejoined(headings, dialect.separator);
        // Without a heading, a cell in these columns is more likely a stray separator than data.
        while headings.pop_if(|last| last.is_empty()).is_some() {}
        Ok(Self {
            lines,
            dialect,
            has_returns: line.ends_with_return,
            line,
            headings,
            rules,
        })
    }

    fn columns(&self) -> Vec<Column> {
        let names = [Role::From, Role::To, Role::Weight, Role::Properties].map(Role::key);
        let numbered = |names: &[&str], at: usize| Column {
            name: names.get(at).copied().unwrap_or_default().to_owned(),
            ..Column::plain(&(at + 1).to_string())
        };
        match self.dialect.shape {
            Shape::Header => self.headings.iter().map(|it| Column::parse(it)).collect(),
            Shape::EdgeList { columns } => {
                (0..columns).map(|at| numbered(&names[..3], at)).collect()
            }
            Shape::Dictionaries => (0..names.len()).map(|at| numbered(&names, at)).collect(),
        }
    }

    /// Moves the current line into `row`, and takes that row's buffers for the next line.
    fn fill(&mut self, row: &mut Row) {
        let cells = &mut row.cells;
        cells.resize_with(self.line.cells.len(), || Cell::Empty);
        for (at, cell) in cells.iter_mut().enumerate() {
            if let (Cell::Text(spare), (text, _)) = (&mut *cell, &mut self.line.cells[at])
                && is_bare(text)
                && !self.rules.is_escaped
                && !(self.has_returns && text.contains('\r'))
            {
                std::mem::swap(spare, text);
                continue;
            }
            let spare = match cell {
                Cell::Text(text) => std::mem::take(text),
                _ => String::new(),
            };
            let (text, is_quoted) = std::mem::replace(&mut self.line.cells[at], (spare, false));
            *cell = self.cell(at, text, is_quoted);
        }
        let line = &mut self.line;
        let width = match self.dialect.shape {
            Shape::Header => self.headings.len(),
            Shape::EdgeList { columns } => columns,
            Shape::Dictionaries => {
                cells.resize(2, Cell::Empty);
                let rest = line
                    .raw
                    .splitn(3, char::from(self.dialect.separator))
                    .nth(2);
                cells.extend(rest.into_iter().flat_map(dictionary));
                cells.len()
            }
        };
        let used = cells
            .iter()
            .rposition(|it| !matches!(it, Cell::Empty))
            .map_or(0, |last| last + 1);
        row.problem = if used > width {
            Some(format!(
                "the row has {used} cells, but the file has {width} columns; quote cells that \
                 contain the separator, and give each column a heading"
            ))
        } else {
            (cells.len() == 1 && width > 1).then(|| "the row has no separator".to_owned())
        };
        if let Some(seed) = &self.rules.id_seed {
            let hash = blake3::hash(format!("{seed}\n{}\n{}", line.number, line.raw).as_bytes());
            cells.resize(width, Cell::Empty);
            cells.push(Cell::Text(hash.to_hex()[..GENERATED_ID_DIGITS].to_owned()));
        }
        row.line = line.number;
        std::mem::swap(&mut row.raw, &mut line.raw);
    }

    fn cell(&self, at: usize, text: String, is_quoted: bool) -> Cell {
        let (rules, is_verbatim) = (&self.rules, self.rules.verbatim.get(at) == Some(&true));
        if text.is_empty() && is_quoted && is_verbatim && rules.keeps_empty {
            return Cell::Text(text);
        }
        let text = match (rules.is_exported, is_quoted || rules.keeps_all_spaces) {
            (true, _) if rules.is_escaped => unescape(&text),
            (true, _) => text,
            (false, is_kept) if is_verbatim && (is_kept || rules.keeps_spaces) => text,
            (false, _) if unpadded(&text).len() == text.len() => text,
            (false, true) if !text.trim().is_empty() => text,
            (false, _) => unpadded(&text).to_owned(),
        };
        match text.is_empty() {
            true => Cell::Empty,
            false if self.has_returns && text.contains('\r') => Cell::Text(unix_lines(&text)),
            false => Cell::Text(text),
        }
    }
}

impl ReadRows for Reader {
    fn read(&mut self, row: &mut Row) -> io::Result<bool> {
        while self.lines.read(&mut self.line)? {
            let texts = || self.line.cells.iter().map(|(cell, _)| unpadded(cell));
            let is_header =
                self.headings.len() > 1 && texts().take(self.headings.len()).eq(&self.headings);
            // Concatenated files repeat their header.
            if !is_header && !texts().all(str::is_empty) {
                self.fill(row);
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The weight and the other properties.
fn dictionary(text: &str) -> [Cell; 2] {
    match literal(text) {
        Some(Value::Object(mut fields)) => {
            let weight = fields.remove(Role::Weight.key()).filter(|it| !it.is_null());
            [
                weight.map_or(Cell::Empty, Cell::Value),
                Cell::Value(fields.into()),
            ]
        }
        _ => {
            let reason = format!("{} is not a dictionary of plain values", shown(text));
            [Cell::Empty, Cell::Bad(reason)]
        }
    }
}
