//! Assigns the texts of a table's rows to its columns.
//!
//! Most stand beneath their column's name. But a number is often set to the right and its name to the
//! left, so that it is nearer to the next name. Such a text follows others that it stands beneath, or
//! else goes to the neighbouring name that has none.

use std::ops::RangeInclusive;

use super::{Row, Text, header};
use crate::table::label;

/// Edges that are nearer are aligned.
const ALIGNED_EM: f64 = 0.3;

#[derive(Clone)]
pub(super) struct Column {
    pub name: String,
    pub left: f64,
    pub right: f64,
}

impl Column {
    pub fn new(text: &Text) -> Self {
        Self {
            name: text.text.clone(),
            left: text.left,
            right: text.right,
        }
    }

    /// Negative, the distance between them.
    pub fn overlap(&self, text: &Text) -> f64 {
        self.right.min(text.right) - self.left.max(text.left)
    }
}

/// Where the texts of one kind stand in a column.
#[derive(Clone)]
struct Band {
    left: f64,
    right: f64,
    is_values: bool,
    count: usize,
    slot: Slot,
}

/// Column `n` is slot `2n + 1`. The even slots are for texts between the named columns.
pub(super) type Slot = usize;

#[derive(Clone)]
pub(super) struct Columns {
    columns: Vec<Column>,
    bands: Vec<Band>,
}

impl Columns {
    pub fn new(columns: Vec<Column>) -> Self {
        Self {
            columns,
            bands: Vec::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.columns.len()
    }

    /// The header as a line.
    pub fn names(&self) -> String {
        Vec::from_iter(self.columns.iter().map(|it| it.name.as_str())).join(" | ")
    }

    pub fn labels(&self, slots: RangeInclusive<Slot>) -> Vec<String> {
        let named = slots.filter(|it| it % 2 == 1);
        named.map(|it| label(&self.columns[it / 2].name)).collect()
    }

    /// Whether both have the same names in the same places.
    pub fn is_at(&self, other: &Self) -> bool {
        let mut pairs = self.columns.iter().zip(&other.columns);
        self.names() == other.names() && pairs.all(|(a, b)| (a.left - b.left).abs() < 2.0)
    }

    /// The column whose name the text overlaps most.
    pub fn beneath(&self, text: &Text) -> Option<usize> {
        let overlaps = self.columns.iter().map(|it| it.overlap(text)).enumerate();
        let mut overlaps = overlaps.filter(|it| it.1 > 0.0);
        // Words run on to the right, and a number to the left.
        let found = if text.is_value {
            overlaps.next_back()
        } else {
            overlaps.next()
        };
        // A first column may lack a name, and have a text that just reaches the next.
        let is_before =
            |name: &Column| text.right < name.right && text.left < name.left - 4.0 * text.size;
        found
            .map(|it| it.0)
            .filter(|it| *it > 0 || text.is_value || !is_before(&self.columns[0]))
    }

    /// The columns of a text that covers most of several names.
    fn crossed(&self, text: &Text) -> Option<RangeInclusive<usize>> {
        let is_covered = |it: &Column| it.overlap(text) > 0.5 * (it.right - it.left);
        let first = self.columns.iter().position(is_covered)?;
        let last = self.columns.iter().rposition(is_covered)?;
        (first < last).then_some(first..=last)
    }

    pub fn is_crossed_by(&self, text: &Text) -> bool {
        self.crossed(text).is_some()
    }

    fn band(&self, text: &Text) -> Option<&Band> {
        let overlap = |it: &Band| it.right.min(text.right) - it.left.max(text.left);
        let bands = self
            .bands
            .iter()
            .filter(|it| it.is_values == text.is_value && overlap(it) > 0.0);
        bands.max_by(|a, b| overlap(a).total_cmp(&overlap(b)))
    }

    /// The text must be one of the rows that were learnt.
    pub fn slots(&self, text: &Text) -> RangeInclusive<Slot> {
        if let Some(columns) = self.crossed(text) {
            return 2 * columns.start() + 1..=2 * columns.end() + 1;
        }
        let named = self.beneath(text).map(|it| 2 * it + 1);
        let slot = named.or_else(|| self.band(text).map(|it| it.slot));
        let slot = slot.unwrap_or_else(|| 2 * self.following(text.left));
        slot..=slot
    }

    /// The first column whose name begins after this position.
    fn following(&self, x: f64) -> usize {
        self.columns.partition_point(|it| it.left <= x)
    }

    /// Whether most texts of the slot are numbers.
    pub fn holds_values(&self, slot: Slot) -> bool {
        let count = |is_values| {
            let bands = self
                .bands
                .iter()
                .filter(|it| it.slot == slot && it.is_values == is_values);
            bands.map(|it| it.count).sum::<usize>()
        };
        count(true) > count(false)
    }

    /// The first slot that has texts.
    pub fn first(&self) -> Slot {
        self.bands.iter().map(|it| it.slot).min().unwrap_or(1)
    }

    pub fn learn(&mut self, rows: &[Row]) {
        let texts = rows.iter().flat_map(|it| &it.texts);
        let texts = Vec::from_iter(texts.filter(|it| !self.is_crossed_by(it)));
        let mut others = Vec::new();
        for text in texts {
            match self.beneath(text) {
                Some(column) => self.widen(2 * column + 1, text),
                None => others.push(text),
            }
        }
        others.retain(|it| self.band(it).is_none());
        others.sort_by(|a, b| a.left.total_cmp(&b.left));
        let mut rest = &others[..];
        while let Some(first) = rest.first() {
            let mut right = first.right;
            let overlapping = rest.iter().take_while(|it| {
                let overlaps = it.left <= right;
                right = right.max(it.right);
                overlaps
            });
            let (stack, after) = rest.split_at(overlapping.count().max(1));
            let slot = self.slot_between(stack);
            stack.iter().for_each(|it| self.widen(slot, it));
            rest = after;
        }
    }

    fn widen(&mut self, slot: Slot, text: &Text) {
        let is_own = |it: &&mut Band| it.slot == slot && it.is_values == text.is_value;
        match self.bands.iter_mut().find(is_own) {
            Some(band) => {
                (band.left, band.right) = (band.left.min(text.left), band.right.max(text.right));
                band.count += 1;
            }
            None => self.bands.push(Band {
                left: text.left,
                right: text.right,
                is_values: text.is_value,
                count: 1,
                slot,
            }),
        }
    }

    /// The slot of texts that stand beneath each other, and between two names.
    fn slot_between(&self, stack: &[&Text]) -> Slot {
        let (first, next) = (stack[0], self.following(stack[0].left));
        let is_beneath = |it: &&Band| {
            stack
                .iter()
                .any(|text| it.left < text.right && text.left < it.right)
        };
        // Such as a dash among amounts. A description may also run on above them.
        let mut shared = self.bands.iter().filter(is_beneath);
        let is_short = first.is_value || stack.iter().all(|it| it.right - it.left < 4.0 * it.size);
        if let Some(band) = shared.find(|it| {
            if it.is_values {
                is_short
            } else {
                !first.is_value
            }
        }) {
            return band.slot;
        }
        let is_free = |column: usize| {
            column < self.len() && self.bands.iter().all(|it| it.slot != 2 * column + 1)
        };
        let is_aligned = |edge: fn(&Text) -> f64| {
            stack
                .iter()
                .all(|it| (edge(it) - edge(first)).abs() < ALIGNED_EM * it.size)
        };
        let is_set_right =
            first.is_value && (is_aligned(|it| it.right) || !is_aligned(|it| it.left));
        match (next.checked_sub(1).is_some_and(is_free), is_free(next)) {
            (true, true) if is_set_right => 2 * next - 1,
            (_, true) => 2 * next + 1,
            (true, false) => 2 * next - 1,
            (false, false) => 2 * next,
        }
    }

    /// Whether several columns of the rows fall under one name, so that the header was misread.
    pub fn are_too_few_for(&self, rows: &[Row]) -> bool {
        let is_crowded = |row: &&Row| {
            row.texts.windows(2).any(|pair| {
                let slot = self.slots(&pair[0]);
                pair[0].is_value
                    && pair[1].is_value
                    && slot.start() % 2 == 1
                    && slot == self.slots(&pair[1])
                    && self.holds_values(*slot.start())
            })
        };
        let is_wide = |row: &&Row| self.len() == 2 && row.texts.len() > 3;
        3 * rows
            .iter()
            .filter(|it| is_crowded(it) || is_wide(it))
            .count()
            > rows.len()
    }

    /// Whether the row, on a later page, has its texts where this table has them.
    pub fn are_continued_by(&self, row: &Row) -> bool {
        let is_aligned = |text: &Text| {
            let is_near = |a: f64, b: f64| (a - b).abs() < 2.0 * ALIGNED_EM * text.size;
            self.band(text).is_some_and(|it| {
                is_near(it.left, text.left)
                    || is_near(it.right, text.right)
                    || is_near(it.left.midpoint(it.right), text.left.midpoint(text.right))
            })
        };
        let aligned = row.texts.iter().filter(|it| is_aligned(it)).count();
        let has_values = self.bands.iter().any(|it| self.holds_values(it.slot));
        let is_name = |text: &Text| {
            self.columns
                .iter()
                .any(|it| it.name.starts_with(&text.text))
        };
        let is_header =
            header::is_names(row) && (has_values || row.is_bold() || row.texts.iter().all(is_name));
        let is_running = row.texts.iter().all(|it| it.is_running);
        aligned >= self.len().min(3)
            && 3 * aligned >= 2 * row.texts.len()
            && !is_header
            && !is_running
    }
}
