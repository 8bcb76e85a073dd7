//! Finds the separator and the header in the first lines of a file, or that it is an edge list.

use std::cmp::Reverse;
use std::io;

use engram_encoding::separator::{declared, detected};
use engram_encoding::text::unix_lines;

use super::neo4j::{lacks_ids, rejoined};
use crate::formats::decode::invalid;
use crate::formats::detect::Request;
use crate::formats::header::{Column, can_be, choose, kind_of};
use crate::formats::options::{Choice, ReadOptions};
use crate::formats::records::Kind;
use crate::formats::table::TABLE_COLUMNS_MAX;
use crate::formats::values::{is_missing, is_number};

/// In order of preference. A space stands for any run of spaces and tabs.
const SEPARATORS: [u8; 5] = *b"\t;|, ";
/// Lines, without blank ones and comments, in which the header is looked for.
const SAMPLE_LINES_MAX: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Dialect {
    pub separator: u8,
    pub has_quotes: bool,
    pub keeps_spaces: bool,
    /// The line of the header, or of the first edge.
    pub first_line: u64,
    /// The header comes from another file, so it does not count as a line.
    pub has_added_header: bool,
    pub shape: Shape,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Header,
    EdgeList {
        columns: usize,
    },
    /// Two ends and a Python dictionary, as networkx writes.
    Dictionaries,
}

/// A line, and its cells up to the last one that is not empty.
struct Split {
    line: u64,
    cells: Vec<String>,
    has_tab: bool,
}

struct Sample<'a> {
    lines: Vec<(u64, &'a str)>,
    separators: Vec<u8>,
    options: &'a ReadOptions,
    has_added_header: bool,
}

pub(super) fn detect(text: &str, request: Request<'_>) -> io::Result<Dialect> {
    let (text, options) = (unix_lines(text), request.options);
    if text.starts_with("%%MatrixMarket") {
        return Err(invalid(
            "it is a Matrix Market file; remove its first line and its line of sizes to make it an edge list",
        ));
    }
    let mut lines = (1..).zip(text.split('\n')).peekable();
    let hint = lines.peek().and_then(|(_, line)| declared(line));
    let lines = lines.skip(usize::from(hint.is_some()));
    let lines = lines.filter(|(number, line)| match options.header_line {
        Some(header) => *number == header,
        None => !line.trim().is_empty() && !is_comment(line),
    });
    let sample = Sample {
        lines: lines.take(SAMPLE_LINES_MAX).collect(),
        separators: options
            .separator
            .or(hint)
            .map_or(SEPARATORS.into(), |it| vec![it]),
        options,
        has_added_header: request.header.is_some(),
    };
    if options.no_header {
        let evident = sample.edge_list(|rows, separator| is_evident(rows, separator, request.kind));
        let found = evident.or_else(|| sample.edge_list(|_, _| true));
        return found.ok_or_else(|| invalid("no line has two cells; use --separator CHARACTER"));
    }
    // A column's number fits any line, so it cannot tell which one is the header.
    let mut by_name = options.columns.clone();
    by_name.retain(|choice| choice.column.parse::<usize>().is_err());
    let may_be_list = options.header_line.is_none() && request.kind != Some(Kind::Memories);
    let edge_list =
        || sample.edge_list(|rows, it| may_be_list && is_evident(rows, it, request.kind));
    let header = sample
        .header(&by_name)
        .or_else(|| sample.header_without_ids(request.kind));
    if let Some(dialect) = header.or_else(edge_list) {
        return Ok(dialect);
    }
    let Some((separator, first)) = sample.first_row() else {
        return Err(invalid(
            "it has no header and no rows; check --header-line and --separator",
        ));
    };
    match kind_of(&columns(&first, &options.columns), request.kind) {
        Ok(_) => Ok(sample.dialect(separator, first.line, Shape::Header)),
        Err(reason) => Err(invalid(format!(
            "line {}: {reason}. If that line is not the header, use --header-line N, or --no-header \
             for an edge list",
            first.line
        ))),
    }
}

/// Whether the text has more than comments and separators.
pub(in crate::formats) fn has_rows(text: &str) -> bool {
    let is_row = |line: &str| {
        let has_cell = line.bytes().any(|it| !SEPARATORS.contains(&it));
        // A table may have ids such as `#1001`.
        let is_prose = line
            .trim_start()
            .chars()
            .nth(1)
            .is_none_or(char::is_whitespace);
        let is_remark = is_comment(line) && (is_prose || !line.contains([',', ';', '|', '\t']));
        has_cell && !is_remark && declared(line).is_none()
    };
    text.split(['\n', '\r']).any(is_row)
}

/// A header may start with the column `#`.
fn is_comment(line: &str) -> bool {
    match line.trim_start().as_bytes() {
        [b'#', b',' | b';' | b'|' | b'\t', ..] => false,
        [first, ..] => b"#%".contains(first),
        [] => false,
    }
}

fn columns(row: &Split, choices: &[Choice]) -> Vec<Column> {
    let mut columns: Vec<Column> = row.cells.iter().map(|it| Column::parse(it)).collect();
    super::apoc::mark_edges(&mut columns);
    choose(&mut columns, choices);
    columns
}

fn split(line: u64, text: &str, separator: u8) -> Split {
    let unquoted = |cell: &str| cell.trim().trim_matches('"').trim().to_owned();
    let mut cells: Vec<String> = if separator == b' ' {
        text.split_ascii_whitespace().map(unquoted).collect()
    } else {
        let mut builder = csv::ReaderBuilder::new();
        let mut reader = builder
            .has_headers(false)
            .delimiter(separator)
            .from_reader(text.as_bytes());
        let record = reader.records().next().and_then(Result::ok);
        record.unwrap_or_default().iter().map(unquoted).collect()
    };
    let used = cells
        .iter()
        .rposition(|it| !it.is_empty())
        .map_or(0, |last| last + 1);
    cells.truncate(used.min(TABLE_COLUMNS_MAX + 1));
    Split {
        line,
        cells,
        has_tab: text.contains('\t'),
    }
}

impl Split {
    fn filled(&self) -> usize {
        self.cells.iter().filter(|it| !it.is_empty()).count()
    }
}

impl Sample<'_> {
    fn dialect(&self, separator: u8, first_line: u64, shape: Shape) -> Dialect {
        Dialect {
            separator,
            keeps_spaces: self.options.keep_spaces,
            has_quotes: !self.options.no_quotes && shape != Shape::Dictionaries,
            first_line,
            has_added_header: self.has_added_header,
            shape,
        }
    }

    fn rows(&self, separator: u8) -> impl Iterator<Item = Split> {
        self.lines.iter().map(move |(line, text)| {
            let mut row = split(*line, text, separator);
            row.cells = rejoined(row.cells, separator);
            row
        })
    }

    /// The nodes of Neo4j need no ids. Their header is the first line.
    fn header_without_ids(&self, kind: Option<Kind>) -> Option<Dialect> {
        let separators = self.separators.iter().copied();
        let separators = separators.filter(|it| *it != b' ' || self.separators.len() == 1);
        let firsts = separators.filter_map(|it| Some((self.rows(it).next()?, it)));
        let (row, separator) = firsts.max_by_key(|(row, _)| row.cells.len())?;
        lacks_ids(&columns(&row, &self.options.columns), kind)
            .then(|| self.dialect(separator, row.line, Shape::Header))
    }

    /// The first line that names an id or two ends, and has more cells than the titles above it.
    fn header(&self, choices: &[Choice]) -> Option<Dialect> {
        let names = |row: &Split, kinds: &[Kind]| {
            let columns = columns(row, choices);
            kinds.iter().any(|kind| can_be(&columns, *kind))
        };
        let first_with = |separator: u8| {
            let mut above = 0;
            let row = self.rows(separator).find(|row| {
                // Below a header with unknown names, a row of data may have the cell "id".
                let may_be_data = above > 1 && row.cells.iter().any(|it| is_number(it));
                let is_wider = row.filled() > above;
                above = above.max(row.filled());
                is_wider && !may_be_data && names(row, &[Kind::Memories, Kind::Edges])
            });
            Some((row?, separator))
        };
        // Many a sentence has the words "id", "from" and "to", so between spaces they must come first.
        let with_spaces = || {
            let mut row = self
                .rows(b' ')
                .next()
                .filter(|_| self.separators.contains(&b' '))?;
            row.cells.truncate(2);
            names(&row, &[Kind::Edges]).then_some((row, b' '))
        };
        let separators = self.separators.iter().copied();
        let separators = separators.filter(|it| *it != b' ' || self.separators.len() == 1);
        let best = separators
            .filter_map(first_with)
            .min_by_key(|(row, _)| (row.line, Reverse(row.cells.len())));
        let (row, separator) = best.or_else(with_spaces)?;
        Some(self.dialect(separator, row.line, Shape::Header))
    }

    /// The first row with several cells, or else the first row.
    fn first_row(&self) -> Option<(u8, Split)> {
        let text = Vec::from_iter(self.lines.iter().map(|it| it.1)).join("\n");
        let separator = detected(&text, &self.separators, !self.options.no_quotes)
            .unwrap_or(self.separators[0]);
        let row = self.rows(separator).find(|row| row.filled() > 1);
        Some((separator, row.or_else(|| self.rows(separator).next())?))
    }

    /// The separator that gives the most edges, among those that `accepts`.
    fn edge_list(&self, accepts: impl Fn(&[Split], u8) -> bool) -> Option<Dialect> {
        let ends = |(line, text): &(u64, &'_ str)| {
            let start = text.find("{'").or(text.find("{}"))?;
            text.trim_end().ends_with('}').then_some((*line, start))
        };
        let has_dictionaries = self.lines.first().and_then(ends).is_some();
        let candidates = self.separators.iter().filter_map(|&separator| {
            let rows = self.lines.iter().map(|line| {
                let end = ends(line)
                    .filter(|_| has_dictionaries)
                    .map_or(line.1.len(), |it| it.1);
                split(line.0, &line.1[..end], separator)
            });
            let rows: Vec<Split> = rows.filter(|row| row.cells.len() > 1).collect();
            let columns = rows.iter().map(|row| row.cells.len()).max()?;
            let shape = match has_dictionaries {
                true => Shape::Dictionaries,
                false => Shape::EdgeList {
                    columns: columns.max(3),
                },
            };
            let is_list = 2 * rows.len() > self.lines.len()
                && (has_dictionaries || accepts(&rows, separator));
            is_list.then(|| (rows.len(), self.dialect(separator, rows[0].line, shape)))
        });
        candidates
            .rev()
            .max_by_key(|(edges, _)| *edges)
            .map(|(_, dialect)| dialect)
    }
}

/// Whether the first of these rows is an edge, and not a header with unknown names.
fn is_evident(rows: &[Split], separator: u8, kind: Option<Kind>) -> bool {
    let is_integer = |it: &String| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit());
    let joins_numbers = |row: &Split| row.cells[..2].iter().all(is_integer);
    let Some((first, rest)) = rows.split_first() else {
        return false;
    };
    let weight = first.cells.get(2);
    if weight.is_some_and(|it| !is_number(it) && !is_missing(it)) {
        return false;
    }
    if joins_numbers(first) || (!rest.is_empty() && rest.iter().all(joins_numbers)) {
        return joins_numbers(first);
    }
    // The name of a column is not among the ids.
    let recurs =
        |at: usize, column: usize| rest.iter().any(|row| row.cells[column] == first.cells[at]);
    let is_bare = |row: &Split| {
        row.cells.len() <= 3
            && row.cells.get(2).is_none_or(|it| is_number(it))
            && !row.cells[..2].iter().any(|it| it.contains([',', ';', '|']))
    };
    recurs(0, 1)
        || recurs(1, 0)
        || (kind == Some(Kind::Edges) && (weight.is_some() || recurs(0, 0) || recurs(1, 1)))
        // Tables with a header are rarely separated by spaces.
        || (separator == b' ' && !first.has_tab && rows.iter().all(is_bare))
}
