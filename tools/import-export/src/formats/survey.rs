//! The first pass over a table. A column gets one type from all of its cells, so that `007` in the
//! last row keeps `123` in the first row a text as well.

use std::io;

use serde_json::{Number, Value};

use super::header::{Column, Type};
use super::notation::{Amount, Date, Notation, Order, is_plain_iso, is_unconvertible};
use super::table::{Cell, Row, Table};
use super::values::{
    Decimal, boolean, components, is_code, is_direction, is_missing, is_number, literal, members,
    number, shown,
};

/// Cells at the start of a column that may be something else before it has a date or an amount.
const OTHER_CELLS_TOLERATED: u64 = 1_000;

/// What the first cell of a row of sums says.
const TOTAL_WORDS: [&str; 4] = ["total", "totals", "grand total", "sum"];

/// A line and its cell, for a message.
pub(super) type Example = (u64, String);

pub(super) struct Survey {
    pub rows: u64,
    /// Those that are not rejected as a whole.
    pub sound_rows: u64,
    /// Rows that have fewer cells than the table has columns, and the line of the first.
    pub short_rows: Option<(u64, u64)>,
    /// The line of the last row, if that is a spreadsheet's sum of the others. It is not among the contents.
    pub total_row: Option<u64>,
    pub has_undirected: bool,
    pub columns: Vec<Contents>,
}

/// What the cells of one column are.
#[derive(Clone, Default)]
pub(super) struct Contents {
    /// Cells that are not empty.
    pub filled: u64,
    /// Of these, those that do not stand for a missing value. The counts below are of them.
    pub values: u64,
    /// The file states the types.
    pub is_typed: bool,
    pub codes: u64,
    /// Integers that are written as `7.0`.
    pub whole_floats: u64,
    /// Bytes of the longest text.
    pub longest: usize,
    booleans: u64,
    literals: u64,
    directions: u64,
    float_lists: u64,
    /// The first value is an object.
    pub is_object: bool,
    /// The length of the first value that is a vector.
    pub dimension: Option<usize>,
    /// By [`Decimal`].
    numbers: [Numbers; 2],
    /// A cell that is another number with each decimal mark.
    pub ambiguous: Option<Example>,
    pub dates: Dates,
    pub amounts: Amounts,
    /// The number of dates and amounts in other forms, and the first.
    pub unconvertible: (u64, Option<Example>),
}

/// The cells of a column that are dates.
#[derive(Clone, Default)]
pub(super) struct Dates {
    pub count: u64,
    /// One that does not start as ISO 8601 does, and so sorts wrongly as text.
    pub unsorted: Option<Example>,
    /// By [`Order`]: one that is a date only in this order.
    pub proofs: [Option<Example>; 2],
    /// One that is another date in each order.
    pub ambiguous: Option<Example>,
    pub short_year: Option<Example>,
}

/// The cells of a column that are numbers only without their unit or grouping.
#[derive(Clone, Default)]
pub(super) struct Amounts {
    pub count: u64,
    pub first: Option<Example>,
    /// The first two units.
    pub units: Vec<(String, Example)>,
}

/// The cells of a column, read with one decimal mark.
#[derive(Clone, Default)]
pub(super) struct Numbers {
    pub count: u64,
    has_floats: bool,
    sum: f64,
    /// The last one, with its line.
    last: (u64, f64),
    /// A cell has this mark, and is no number with the other one.
    pub is_proven: bool,
    /// A number that is not from 0 to 1.
    pub outside_unit: Option<Example>,
    pub other: Option<Example>,
}

impl Survey {
    /// `columns` are those of the table after `--column`.
    pub fn of(table: &Table, columns: &[Column]) -> io::Result<Self> {
        match Self::without(None, table, columns)? {
            Self {
                total_row: line @ Some(_),
                ..
            } => Self::without(line, table, columns),
            survey => Ok(survey),
        }
    }

    fn without(total_row: Option<u64>, table: &Table, columns: &[Column]) -> io::Result<Self> {
        let mut survey = Self {
            rows: 0,
            sound_rows: 0,
            short_rows: None,
            total_row: None,
            has_undirected: false,
            columns: vec![Contents::default(); table.columns.len()],
        };
        let named = table.columns.iter().rposition(|it| !it.heading.is_empty());
        let (mut rows, mut row) = ((table.rows)()?, Row::default());
        while rows.read(&mut row)? {
            survey.rows += 1;
            if row.problem.is_some() || Some(row.line) == total_row {
                continue;
            }
            survey.sound_rows += 1;
            if named.is_some_and(|last| row.cells.len() <= last) {
                survey.short_rows.get_or_insert((0, row.line)).0 += 1;
            }
            let is_word = |text: &str| TOTAL_WORDS.iter().any(|it| text.eq_ignore_ascii_case(it));
            let is_total = matches!(row.cells.first(), Some(Cell::Text(it)) if is_word(it.trim_end_matches(':')));
            survey.total_row = is_total.then_some(row.line);
            survey.has_undirected |= row.is_undirected;
            for ((contents, column), cell) in survey.columns.iter_mut().zip(columns).zip(&row.cells)
            {
                contents.add(row.line, cell, column);
            }
        }
        let is_sum = |line: &u64| {
            (survey.columns.iter().flat_map(|it| &it.numbers)).any(|it| it.ends_with_sum(*line))
        };
        survey.total_row = total_row.or(survey.total_row.filter(is_sum));
        Ok(survey)
    }
}

impl Contents {
    fn add(&mut self, line: u64, cell: &Cell, column: &Column) {
        self.filled += u64::from(!matches!(cell, Cell::Empty));
        self.is_typed |= matches!(cell, Cell::Value(_));
        match cell {
            Cell::Empty | Cell::NotANumber | Cell::Bad(_) => {}
            Cell::Text(text) | Cell::Value(Value::String(text)) => {
                self.longest = self.longest.max(text.len());
                if let Ok(integer) = text.parse::<i64>() {
                    return self.add_integer(line, text, integer);
                }
                let mut add = |text: &str| {
                    let amount = self.add_notations(line, text, column.notation.is_some());
                    let amount = amount.filter(|_| column.notation == Some(Notation::Amount));
                    self.add_text(line, amount.as_deref().unwrap_or(text));
                };
                match column.is_list && column.notation.is_some() {
                    true => members(text).iter().for_each(|it| add(it)),
                    false => add(text),
                }
            }
            Cell::Value(value) => self.add_value(line, value),
        }
    }

    /// What [`Self::add_text`] would find of the most common cell.
    fn add_integer(&mut self, line: u64, text: &str, integer: i64) {
        if !text.starts_with('+') {
            self.dimension.get_or_insert(1);
        }
        self.values += 1;
        self.codes += u64::from(text.starts_with(['0', '+', '-']) && is_code(text));
        let number = integer.into();
        self.numbers.iter_mut().for_each(|it| it.add(line, &number));
    }

    /// Returns the bare number of an amount.
    fn add_notations(&mut self, line: u64, text: &str, is_chosen: bool) -> Option<String> {
        // Parsing stops once the column is evidently something else.
        let found =
            self.dates.count + self.amounts.count + self.unconvertible.0 + self.numbers[0].count;
        if !is_chosen && self.values - found.min(self.values) > found + OTHER_CELLS_TOLERATED {
            return None;
        }
        let has_digit = text.bytes().any(|it| it.is_ascii_digit());
        if is_plain_iso(text) {
            self.dates.count += 1;
            return None;
        }
        if !has_digit || text.parse::<f64>().is_ok() || is_number(text) {
            return None;
        }
        if let Some(date) = Date::parse(text) {
            self.dates.add(line, text, &date);
            return None;
        }
        let Some(amount) = Amount::parse(text) else {
            if is_unconvertible(text) {
                self.unconvertible.0 += 1;
                (self.unconvertible.1).get_or_insert_with(|| (line, shown(text)));
            }
            return None;
        };
        self.amounts.add(line, text, amount.unit);
        Some(amount.number)
    }

    fn add_value(&mut self, line: u64, value: &Value) {
        self.values += 1;
        match value {
            Value::Number(number) => self.numbers.iter_mut().for_each(|it| it.add(line, number)),
            Value::Object(_) => self.is_object |= self.values == 1,
            Value::Array(items) if items.iter().all(|it| it.is_number() || it.is_null()) => {
                if !items.is_empty() {
                    self.dimension.get_or_insert(items.len());
                }
                let is_floats = items.iter().all(|it| it.is_f64() || it.is_null());
                let fits = items.is_empty() || self.dimension == Some(items.len());
                self.float_lists += u64::from(is_floats && fits);
            }
            _ => {}
        }
    }

    fn add_text(&mut self, line: u64, text: &str) {
        // Missing values and booleans have at most five letters.
        if let [first, _, _, _, _, .., last] = text.as_bytes()
            && first.is_ascii_alphabetic()
            && last.is_ascii_graphic()
            && self.numbers.iter().all(|it| it.other.is_some())
        {
            self.values += 1;
            self.directions += u64::from(is_direction(text));
            return;
        }
        if is_missing(text) {
            return;
        }
        // Parsing stops with the first cell that settles the question.
        if self.literals == self.values && text.starts_with(['[', '{']) {
            let value = literal(text);
            self.is_object |= self.values == 0 && value.as_ref().is_some_and(Value::is_object);
            self.literals += u64::from(value.is_some());
        }
        if self.dimension.is_none()
            && text.starts_with(|it: char| it.is_ascii_digit() || "[{(-.".contains(it))
        {
            self.dimension = components(text)
                .ok()
                .map(|it| it.len())
                .filter(|it| *it > 0);
        }
        self.values += 1;
        self.codes += u64::from(is_code(text));
        self.whole_floats += u64::from(
            text.strip_suffix(".0")
                .is_some_and(|it| it.parse::<i64>().is_ok()),
        );
        self.booleans += u64::from(boolean(text).is_some());
        self.directions += u64::from(is_direction(text));
        let marks = [Decimal::Point, Decimal::Comma];
        let read = match text.starts_with(|it: char| it.is_ascii_alphabetic()) {
            true => [None, None],
            false => marks.map(|it| number(text, it)),
        };
        for (at, numbers) in self.numbers.iter_mut().enumerate() {
            match &read[at] {
                Some(number) => {
                    numbers.add(line, number);
                    numbers.is_proven |= read[1 - at].is_none() && text.contains(marks[at].mark());
                }
                None => drop(numbers.other.get_or_insert_with(|| (line, shown(text)))),
            }
        }
        if matches!(&read, [Some(one), Some(other)] if one != other) {
            self.ambiguous.get_or_insert_with(|| (line, shown(text)));
        }
    }

    pub fn numbers(&self, decimal: Decimal) -> &Numbers {
        &self.numbers[decimal as usize]
    }

    fn all(&self, count: u64) -> bool {
        self.values > 0 && count == self.values
    }

    pub fn is_numeric(&self, decimal: Decimal) -> bool {
        self.codes == 0 && self.all(self.numbers(decimal).count)
    }

    pub fn is_directions(&self) -> bool {
        self.all(self.directions)
    }

    /// All values are lists of floats, of one length.
    pub fn is_vectors(&self) -> bool {
        self.dimension.is_some() && self.all(self.float_lists)
    }

    pub fn inferred(&self, decimal: Decimal) -> Type {
        match (self.is_numeric(decimal), self.numbers(decimal).has_floats) {
            (true, true) => Type::Float,
            (true, false) => Type::Integer,
            _ if self.all(self.booleans) => Type::Boolean,
            _ if self.all(self.literals) => Type::Json,
            _ => Type::Text,
        }
    }
}

impl Numbers {
    /// Whether the number on this line is the sum of several before it.
    fn ends_with_sum(&self, line: u64) -> bool {
        let (at, last) = self.last;
        at == line && self.count > 2 && (self.sum - 2.0 * last).abs() < 1e-6 * last.abs()
    }

    fn add(&mut self, line: u64, number: &Number) {
        self.count += 1;
        self.has_floats |= number.is_f64();
        self.last = (line, number.as_f64().unwrap_or(0.0));
        self.sum += self.last.1;
        if !number.as_f64().is_some_and(|it| (0.0..=1.0).contains(&it)) {
            (self.outside_unit).get_or_insert_with(|| (line, number.to_string()));
        }
    }
}

impl Dates {
    fn add(&mut self, line: u64, text: &str, date: &Date) {
        self.count += 1;
        let note = |slot: &mut Option<Example>| {
            slot.get_or_insert_with(|| (line, shown(text)));
        };
        let read = [Order::DayFirst, Order::MonthFirst].map(|it| date.iso(it));
        match &read {
            [Some(one), Some(other)] if one == other => {}
            [Some(_), Some(_)] => note(&mut self.ambiguous),
            [_, other] => note(&mut self.proofs[usize::from(other.is_some())]),
        }
        // Up to the minute, and with either separator before the time.
        let start = |text: &str| String::from_iter(text.trim().replace(' ', "T").chars().take(16));
        if read[0].as_deref().map(start) != Some(start(text)) {
            note(&mut self.unsorted);
        }
        if date.has_short_year {
            note(&mut self.short_year);
        }
    }

    /// The order that the cells prove, or any if it makes no difference. A year of two digits could
    /// be a day, so it proves nothing.
    pub fn order(&self) -> Result<Order, &Example> {
        match (&self.short_year, &self.proofs, &self.ambiguous) {
            (Some(open), ..) | (_, [Some(_), Some(open)], _) | (_, [None, None], Some(open)) => {
                Err(open)
            }
            (None, [None, Some(_)], _) => Ok(Order::MonthFirst),
            (None, [_, None], _) => Ok(Order::DayFirst),
        }
    }
}

impl Amounts {
    fn add(&mut self, line: u64, text: &str, unit: &str) {
        self.count += 1;
        self.first.get_or_insert_with(|| (line, shown(text)));
        let is_new = !unit.is_empty() && self.units.iter().all(|it| it.0 != unit);
        if is_new && self.units.len() < 2 {
            self.units.push((unit.to_owned(), (line, shown(text))));
        }
    }
}
