//! Joins the lines of a table to its records, whose cells may wrap, and writes those.

use std::collections::{BTreeMap, BTreeSet};

use super::columns::{Columns, Slot};
use super::{Row, Text};
use crate::table::with_labels;

/// The lines of one cell are at most this far apart.
pub(super) const LINE_GAP_EM: f64 = 1.6;
/// The first cell of a record may stand beside the last of so many lines.
pub(super) const RECORD_LINES: usize = 12;
/// Nearer rows cannot stand beneath each other. One is centred beside the lines of a cell.
pub(super) const BESIDE_EM: f64 = 0.85;

/// What some rows have in which columns.
#[derive(Default)]
struct Summary {
    /// The slots with numbers, without the first one, which has dates or ids.
    values: BTreeSet<Slot>,
    /// Whether a slot has two numbers.
    has_conflict: bool,
    /// The first character in the first column.
    initial: Option<char>,
    texts: usize,
}

impl Summary {
    fn of(rows: &[Row], columns: &Columns) -> Self {
        let mut summary = Self::default();
        rows.iter().for_each(|it| summary.add(it, columns));
        summary
    }

    fn add(&mut self, row: &Row, columns: &Columns) {
        let mut values = BTreeSet::new();
        for text in &row.texts {
            let slot = *columns.slots(text).start();
            if slot <= columns.first() {
                self.initial = self.initial.or(text.text.chars().next());
            } else if text.is_value && columns.holds_values(slot) {
                values.insert(slot);
            }
        }
        self.has_conflict |= !self.values.is_disjoint(&values);
        self.values.append(&mut values);
        self.texts += row.texts.len();
    }
}

pub(super) fn write(rows: &[Row], columns: &Columns) -> Vec<String> {
    let groups = groups(rows, columns);
    let summaries = Vec::from_iter(groups.iter().map(|it| Summary::of(it, columns)));
    // Some statements have the amount on the last line of a record.
    let with_values = summaries.iter().filter(|it| !it.values.is_empty());
    let (late, all) = with_values.fold((0, 0), |(late, all), it| {
        (late + usize::from(it.initial.is_none()), all + 1)
    });
    let open = summaries
        .iter()
        .filter(|it| it.initial.is_some() && it.values.is_empty());
    let ends_with_values = 2 * late > all && 2 * open.count() > all - late;

    let (mut records, mut current) = (Vec::<Vec<&Row>>::new(), Summary::default());
    for (group, next) in groups.into_iter().zip(summaries) {
        let above = records.last().and_then(|it| it.last());
        let is_near = above.is_some_and(|it| group[0].gap(it) < LINE_GAP_EM);
        let is_complete = !current.values.is_empty();
        let continues = match next.initial {
            None => !is_complete || (next.values.is_empty() && !ends_with_values),
            // A name that wraps.
            Some(initial) => {
                initial.is_lowercase()
                    && current.initial.is_some_and(char::is_uppercase)
                    && (next.texts == 1
                        || current.texts == 1
                        || (is_complete && next.values.is_empty()))
            }
        };
        if !(is_near && continues) {
            records.push(Vec::new());
            current = Summary::default();
        }
        group.iter().for_each(|it| current.add(it, columns));
        if let Some(record) = records.last_mut() {
            record.extend(group);
        }
    }
    records.iter().map(|it| line(it, columns)).collect()
}

/// The rows that certainly belong together. A program that draws one cell after the other returns to
/// an earlier row only within a record.
fn groups<'a>(rows: &'a [Row], columns: &Columns) -> Vec<&'a [Row]> {
    let is_beside = |above: &Row, row: &Row| row.gap(above) < BESIDE_EM;
    let (mut last, mut next) = (None, 0);
    let interleaved = rows.chunk_by(|above, row| {
        last = last.max(above.texts.iter().map(|it| it.source).max());
        next += 1;
        let following = rows[next..]
            .iter()
            .take(RECORD_LINES)
            .flat_map(|it| &it.texts);
        is_beside(above, row) || following.map(|it| it.source).min() < last
    });
    let mut groups = Vec::new();
    for group in interleaved {
        // Others draw one column after the other.
        let is_whole_table = group.len() == rows.len() && group.iter().all(|it| it.texts.len() > 1);
        if is_whole_table || Summary::of(group, columns).has_conflict {
            for near in group.chunk_by(is_beside) {
                let length = if Summary::of(near, columns).has_conflict {
                    1
                } else {
                    near.len()
                };
                groups.extend(near.chunks(length));
            }
        } else {
            groups.push(group);
        }
    }
    groups
}

fn line(record: &[&Row], columns: &Columns) -> String {
    let mut cells = BTreeMap::<Slot, (Slot, Vec<&Text>)>::new();
    for text in record.iter().flat_map(|it| &it.texts) {
        let (first, last) = columns.slots(text).into_inner();
        cells
            .entry(first)
            .or_insert((last, Vec::new()))
            .1
            .push(text);
    }
    let is_alone = cells.len() == 1;
    let cells = cells.into_iter().map(|(first, (last, texts))| {
        let labels = columns.labels(first..=last);
        let text = Vec::from_iter(texts.iter().map(|it| it.text.as_str())).join(" ");
        with_labels(labels.iter().map(String::as_str).collect(), &text, is_alone)
    });
    Vec::from_iter(cells).join(" | ")
}
