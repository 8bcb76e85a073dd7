//! Decides which rows of a table name its columns. Most files do not say.
//!
//! A row of data that is taken for the header would put a wrong name before every value, so an
//! unmarked header must look like one, and differ from the rows beneath it.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{Cell, Header, Row};

/// Rows among which the header is looked for, and with which it is compared.
const SAMPLED_ROWS: usize = 40;
const HEADER_ROWS: usize = 5;
/// A longer text is no name of a column, unless it is bold.
const NAME_BYTES: usize = 150;
/// A table with so many rows beneath its first holds data, and does not lay out a page.
const DATA_ROWS: usize = 5;

/// Whether the text is a number, an amount or a date in figures.
pub(crate) fn is_value(text: &str) -> bool {
    let count = |is_it: fn(char) -> bool| text.chars().filter(|it| is_it(*it)).count();
    let (digits, letters) = (count(char::is_numeric), count(char::is_alphabetic));
    let mut first_word = text.split(' ').next().unwrap_or_default().chars();
    let is_word = text.starts_with(char::is_alphabetic);
    // Such as Q1 or FY24.
    let is_name = is_word && (digits < letters || first_word.any(char::is_numeric));
    let is_unit = text.contains("000") && !text.contains(|it| matches!(it, '1'..='9'));
    digits > 0 && letters <= 3 && !is_name && !is_unit
}

pub(crate) fn is_year(text: &str) -> bool {
    text.len() == 4 && matches!(text.parse(), Ok(1900..=2100_u16))
}

/// The rows of the header. Those before it are titles. `likelihood` is `None` where an earlier
/// header still applies, unless these rows clearly have their own.
pub(super) fn find(rows: &[Row], likelihood: Option<Header>) -> Option<Range<usize>> {
    let rows = &rows[..rows.len().min(SAMPLED_ROWS)];
    let next_gap = |from| (from..rows.len()).find(|at| rows[*at].gap > 0);
    let own = next_gap(1).unwrap_or(rows.len());
    // An empty row may stand between a header and its rows.
    let sample = &rows[..next_gap(own.max(3)).unwrap_or(rows.len())];
    let widest = sample.iter().rev().max_by_key(|it| it.cells.len())?;
    let is_candidate = |row: &Row| is_marked(row, widest) || covers(row, widest);
    let start = sample[..own].iter().position(is_candidate)?;
    if likelihood.is_none() && sample[..start].iter().any(|it| it.cells.len() > 1) {
        return None;
    }
    let continues = |at: &usize| continues(&sample[at - 1], &sample[*at]);
    let further = (start + 1..own.min(sample.len() - 1)).take(HEADER_ROWS - 1);
    let end = start + 1 + further.take_while(continues).count();
    let (last, body) = (&sample[end - 1], &sample[end..]);
    let is_header = match is_marked(&sample[start], widest) {
        // A table may end with a row of totals in the style of its header.
        true => !body.is_empty() && (likelihood.is_some() || !has_amounts(&sample[start])),
        false => {
            let is_above_data = |row: &Row| is_names(row, body);
            sample[start..end].iter().all(is_above_data) && stands_out(last, body, likelihood)
        }
    };
    is_header.then_some(start..end)
}

/// The header of a new table in the first of `rows`, which follow an empty row. Words alone may as well be data, so it
/// must be marked or bold, or stand above numbers in a column where the rows `above` have none.
pub(super) fn find_next(above: &[Row], rows: &[Row]) -> Option<Range<usize>> {
    let by_numbers = || {
        let found = find(rows, Some(Header::Expected))?;
        let above = &above[above.len().saturating_sub(SAMPLED_ROWS)..];
        let rest = &rows[found.end..];
        let body = &rest[..rest
            .iter()
            .take(SAMPLED_ROWS)
            .take_while(|it| it.gap == 0)
            .count()];
        let is_new = |cell: &Cell| {
            has_values(cell, body) && !beneath(cell, above).any(|it| is_value(&it.text))
        };
        rows[found.end - 1]
            .cells
            .iter()
            .any(is_new)
            .then_some(found)
    };
    find(rows, None)
        .or_else(by_numbers)
        .filter(|it| it.start == 0)
}

/// Whether the rows have numbers in the cell's column.
fn has_values(cell: &Cell, rows: &[Row]) -> bool {
    let (values, all) = beneath(cell, rows).fold((0, 0), |(values, all), it| {
        (values + usize::from(is_value(&it.text)), all + 1)
    });
    values >= 2 && 10 * values >= 9 * all
}

/// A single cell in the first column is a title.
fn is_marked(row: &Row, widest: &Row) -> bool {
    let has_corner = row.cells[0].columns.start > widest.cells[0].columns.start;
    row.is_marked && (row.cells.len() > 1 || has_corner)
}

fn is_bold(row: &Row) -> bool {
    row.cells.iter().all(|it| it.is_bold)
}

pub(super) fn has_amounts(row: &Row) -> bool {
    (row.cells.iter()).any(|it| is_value(&it.text) && !is_year(&it.text))
}

/// Whether the row has a cell above most cells of the widest one. The first may lack it.
fn covers(row: &Row, widest: &Row) -> bool {
    let is_covered = |cell: &&Cell| {
        let next = (row.cells).partition_point(|it| it.columns.end <= cell.columns.start);
        row.cells.get(next).is_some_and(|it| it.overlaps(cell))
    };
    let covered = 1 + widest.cells[1..].iter().filter(is_covered).count();
    let all = widest.cells.len();
    row.cells.len() > 1 && (4 * covered >= 3 * all || (is_bold(row) && 2 * covered > all))
}

/// Whether `row` is a further line of the header that `above` belongs to.
fn continues(above: &Row, row: &Row) -> bool {
    let is_divided = |group: &Cell| {
        group.columns.len() > 1 && row.cells.iter().filter(|it| it.overlaps(group)).count() > 1
    };
    let is_marked = above.is_marked && row.is_marked && row.cells.len() > 1;
    is_marked || (above.cells.iter().any(is_divided) && !has_amounts(row))
}

fn beneath<'a>(name: &'a Cell, body: &'a [Row]) -> impl Iterator<Item = &'a Cell> {
    body.iter().filter_map(|row| {
        let at = (row.cells).binary_search_by_key(&name.columns.start, |it| it.columns.start);
        at.ok().map(|at| &row.cells[at])
    })
}

/// Whether every cell could name a column.
fn is_names(row: &Row, body: &[Row]) -> bool {
    let is_bold = is_bold(row) && !body.iter().all(is_bold);
    let years = row.cells.iter().filter(|it| is_year(&it.text)).count();
    let is_name = |cell: &Cell| {
        let is_period = years > 1 && is_year(&cell.text);
        let is_period = is_period && !beneath(cell, body).all(|it| is_year(&it.text));
        let repeats = beneath(cell, body)
            .filter(|it| it.text == cell.text)
            .count();
        (is_period || !is_value(&cell.text)) && cell.text.len() <= NAME_BYTES && repeats < 2
    };
    // A form has its names in the first column, or before each value.
    let is_key = |cell: &Cell| cell.is_bold || cell.text.ends_with(':');
    let is_form = is_key(&row.cells[0]) && !row.cells.get(1).is_some_and(is_key);
    let is_amount = |cell: &Cell| {
        let number = cell.text.trim_matches(|it: char| !it.is_numeric());
        let is_date = number.matches('.').count() == 2;
        is_value(&cell.text) && number.contains(['.', ',']) && !is_date
    };
    match is_bold {
        true => !row.cells.iter().any(is_amount),
        false => !is_form && row.cells.iter().all(is_name),
    }
}

fn stands_out(row: &Row, body: &[Row], likelihood: Option<Header>) -> bool {
    let Some(first) = body.first() else {
        return false;
    };
    let has_values = row.cells.iter().any(|it| has_values(it, body));
    let is_bold = is_bold(row) && !is_bold(first);
    let distinct = BTreeSet::from_iter(row.cells.iter().map(|it| &it.text)).len();
    match likelihood {
        None => is_bold && !has_amounts(row),
        _ if is_bold || has_values => true,
        Some(Header::Expected) => true,
        Some(Header::Likely) => distinct > 2,
        Some(Header::Possible) => distinct > 2 && body.len() >= DATA_ROWS,
    }
}
