//! The rows that name the columns of a table. A name may wrap, or stand above several others.

use super::columns::{Column, Columns};
use super::records::BESIDE_EM;
use super::{Row, Text};
use crate::table::is_year;

const HEADER_ROWS: usize = 7;
/// The lines of a header are at most this far apart.
const HEADER_GAP_EM: f64 = 2.2;
/// The lines of one name are at most this far apart.
const LINE_SPACING_EM: f64 = 1.35;
/// A longer text above other names is the table's title.
const GROUP_CHARACTERS: usize = 35;
/// A longer text is no name of a column.
const NAME_CHARACTERS: usize = 50;
/// Without bold type or numbers, a table needs so many rows to be told from other text.
const DATA_ROWS: usize = 5;

/// Whether every text of the row could name a column.
pub(super) fn is_names(row: &Row) -> bool {
    let years = row.texts.iter().filter(|it| is_year(&it.text)).count();
    let is_name = |text: &Text| {
        let ends_in_year = text
            .text
            .rsplit([' ', '/', '.'])
            .next()
            .is_some_and(is_year);
        let is_period = ends_in_year && (row.is_bold() || (years > 1 && is_year(&text.text)));
        let is_unit = text.text.starts_with('(') && text.text.contains(char::is_alphabetic);
        (is_period || is_unit || !text.is_value) && text.text.chars().count() <= NAME_CHARACTERS
    };
    // A dash stands for a missing value.
    let dashes = row
        .texts
        .iter()
        .filter(|it| matches!(it.text.as_str(), "-" | "–" | "—"));
    row.texts.iter().all(is_name) && dashes.count() == 0
}

/// How many of the first rows form a header.
pub(super) fn length(rows: &[Row]) -> Option<usize> {
    let first = &rows[0];
    let is_key = |it: &Text| it.text.ends_with(':');
    let is_form = first.texts.iter().any(is_key) && !first.texts.iter().all(is_key);
    // A bullet or a sign names nothing.
    let words = first
        .texts
        .iter()
        .filter(|it| it.text.contains(char::is_alphanumeric));
    let further = rows.windows(2).take(HEADER_ROWS).take_while(|pair| {
        let (above, row) = (&pair[0], &pair[1]);
        let is_alike = row.is_bold() == first.is_bold() || row.texts.len() > first.texts.len() + 1;
        // Bold names may be figures, such as 10-19.
        let is_bold_line = first.is_bold()
            && row.is_bold()
            && row.gap(above) < LINE_SPACING_EM
            && !row
                .texts
                .iter()
                .any(|it| it.is_value && it.text.contains('.'));
        let is_beneath_title = first.size > 1.4 * row.size;
        !is_beneath_title
            && (is_bold_line
                || row.gap(above) < BESIDE_EM
                || (is_names(row) && is_alike && row.gap(above) < HEADER_GAP_EM))
    });
    let mut length = 1 + further.count();
    // The name of a section may follow the header, in the first column.
    let left = rows[..length]
        .iter()
        .flat_map(|it| &it.texts)
        .map(|it| it.left)
        .fold(f64::MAX, f64::min);
    let is_section = |at: usize| {
        let row = &rows[at];
        let is_alone = row.texts.len() == 1 && row.texts[0].left < left + row.size;
        is_alone && row.gap(&rows[at - 1]) > 1.25
    };
    let next = rows.get(length);
    let ends_clearly = length <= HEADER_ROWS
        && next.is_some_and(|it| first.is_bold() || it.texts.iter().any(|it| it.is_value));
    length = (1..length)
        .find(|at| is_section(*at) || !ends_clearly)
        .unwrap_or(length);
    // Without bold type, a row that is as far away as the next one is data.
    if !first.is_bold() {
        let is_data = |at: &usize| {
            rows[*at].gap(&rows[at - 1]) > LINE_SPACING_EM
                && rows[*at].texts.len() <= rows[at - 1].texts.len()
        };
        length = (1..length).find(is_data).unwrap_or(length);
    }
    // A name that wraps may begin above its neighbours.
    let is_raised = length > 1
        && rows[1].texts.len() > 2
        && first.texts[0].left > rows[1].texts[0].right
        && rows[1].gap(first) < LINE_SPACING_EM;
    let is_long = |it: &Text| it.text.chars().count() > GROUP_CHARACTERS;
    let is_title = length > 1 && first.texts.len() <= 3 && first.texts.iter().any(is_long);
    ((words.count() > 1 || is_raised) && !is_form && !is_title && is_names(first)).then_some(length)
}

/// The columns from the left.
pub(super) fn names(header: &[Row]) -> Vec<Column> {
    let mut columns = Vec::<Column>::new();
    for row in header.iter().rev() {
        let overlaps = |column: &Column, text: &Text| column.overlap(text) > 0.0;
        // The name of a group is centred above its columns, and need not reach them all. They then
        // have the same names as those of the next group.
        let is_ambiguous = |column: &Column| {
            row.texts.len() > 1 && columns.iter().filter(|it| it.name == column.name).count() > 1
        };
        let mut groups = Vec::from_iter(columns.iter().map(|column| {
            let distance = |at: &usize| -column.overlap(&row.texts[*at]);
            let nearest = (0..row.texts.len()).min_by(|a, b| distance(a).total_cmp(&distance(b)));
            nearest.filter(|at| overlaps(column, &row.texts[*at]) || is_ambiguous(column))
        }));
        let mut added = Vec::new();
        for (at, text) in row.texts.iter().enumerate() {
            let members = || columns.iter().zip(&groups).filter(|it| *it.1 == Some(at));
            let left = members().map(|it| it.0.left).fold(f64::MAX, f64::min);
            let right = members().map(|it| it.0.right).fold(f64::MIN, f64::max);
            let middle = text.left.midpoint(text.right);
            let reach = (middle - left).min(right - middle);
            if (left - text.left).abs() > text.size {
                for (column, group) in columns.iter().zip(&mut groups) {
                    let is_far = (column.left.midpoint(column.right) - middle).abs() > reach;
                    group.take_if(|it| *it == at && is_far && !overlaps(column, text));
                }
            }
            let members = groups.iter().filter(|it| **it == Some(at)).count();
            if members == 0 {
                added.push(Column::new(text));
            }
            for (column, _) in columns
                .iter_mut()
                .zip(&groups)
                .filter(|it| *it.1 == Some(at))
            {
                column.name = format!("{} {}", text.text, column.name);
                if members == 1 && overlaps(column, text) {
                    (column.left, column.right) =
                        (column.left.min(text.left), column.right.max(text.right));
                }
            }
        }
        columns.append(&mut added);
    }
    columns.sort_by(|a, b| a.left.total_cmp(&b.left));
    columns
}

/// Whether the rows are a table, and not a form, an address or prose with wide spaces.
pub(super) fn stands_out(header: &[Row], body: &[Row], columns: &Columns) -> bool {
    let full = Vec::from_iter(body.iter().filter(|it| it.texts.len() > 1));
    let texts = || full.iter().flat_map(|it| &it.texts);
    let is_title = body
        .first()
        .is_some_and(|it| header[0].size > 1.6 * it.size);
    let crossing = texts().filter(|it| columns.is_crossed_by(it)).count();
    let is_bold = header.iter().all(Row::is_bold) && !full.iter().all(|it| it.is_bold());
    let values = texts().filter(|it| it.is_value).count();
    let has_values = full.len() > 1 && values >= full.len();
    let is_form = 2 * full
        .iter()
        .filter(|it| it.texts[0].text.ends_with(':'))
        .count()
        > full.len();
    let is_keyed = !is_bold
        && header[0].texts[0].is_bold
        && full.iter().all(|it| it.texts[0].is_bold)
        && !full.iter().all(|it| it.is_bold());
    let is_table = match columns.len() {
        0 | 1 => false,
        2 => is_bold || (has_values && full.len() >= DATA_ROWS),
        _ => is_bold || values >= 2 * full.len() || has_values || full.len() >= DATA_ROWS,
    };
    // A name that recurs beneath itself is a value.
    let is_name = |text: &Text| {
        let mut names = header.iter().flat_map(|it| &it.texts);
        names.any(|it| it.text == text.text && it.left < text.right && text.left < it.right)
    };
    let is_data = !is_bold && texts().filter(|it| is_name(it)).count() > 1;
    is_table
        && !is_title
        && !is_data
        && !full.is_empty()
        && !is_form
        && !is_keyed
        && 5 * crossing <= texts().count()
}
