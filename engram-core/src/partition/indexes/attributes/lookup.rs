//! Lookups for a query planner. One for a value costs what it finds, where a compiled filter costs a bit per memory.

use super::Attributes;
use super::column::{Column, Unvalued};
use super::compile::rows_of;
use super::key::Key;
use super::packed::Run;
use super::properties::ANY_KEY;
use super::rows::Row;
use super::sorted::{Place, Sorted};
use crate::limits::INDEXED_TEXT_BYTES_MAX;
use crate::storage::StorageError;
use crate::transaction::{Lookup, SCHEMA_LABEL, ValueTest, is_schema_id, schema_hash};
use crate::types::Value;
use crate::value::{ValueRef, tags, top_level_keys};

/// Testing the labels of one row costs about as much as so many rows of a compiled filter.
const ROWS_PER_TESTED_ROW: usize = if cfg!(test) { 2 } else { 32 };
/// From so many rows on, their labels are tested in one pass over each label.
const MERGED_ROWS_MIN: usize = if cfg!(test) { 3 } else { 64 };

/// The rows that have one key of an index, as the index holds them.
fn runs_of<'a, K: Key>(sorted: &'a Sorted<K>, key: &K::Query) -> Vec<Run<'a>> {
    sorted.rows(sorted.before(key), sorted.after(key)).collect()
}

fn len(runs: &[Run<'_>]) -> usize {
    runs.iter().map(|run| run.len()).sum()
}

fn concat(runs: Vec<Run<'_>>) -> Vec<Row> {
    let mut rows = Vec::with_capacity(len(&runs));
    runs.into_iter().flatten().for_each(|row| rows.push(row));
    rows
}

impl Column {
    fn runs_of(&self, value: &Value) -> Vec<Run<'_>> {
        match value.view() {
            ValueRef::Boolean(key) => runs_of(&self.booleans, &key),
            ValueRef::Number(number) => runs_of(&self.numbers, &number.key()),
            ValueRef::Text(key) => runs_of(&self.texts, key),
            ValueRef::Null | ValueRef::List(_) | ValueRef::Object(_) => Vec::new(),
        }
    }

    /// `None` unless the ends are numbers.
    fn number_range(&self, ends: [&Option<Value>; 2]) -> Option<(Place, Place)> {
        let numbers = &self.numbers;
        let key = |value: &Value| match value.view() {
            ValueRef::Number(number) => Some(number.key()),
            _ => None,
        };
        let from = match ends[0] {
            Some(low) => numbers.before(&key(low)?),
            None => Place::default(),
        };
        let to = match ends[1] {
            Some(high) => numbers.after(&key(high)?),
            None => ends[0].as_ref().map(|_| numbers.end())?,
        };
        Some((from, to))
    }

    fn has(&self, value: &Value, row: Row) -> bool {
        match value.view() {
            ValueRef::Boolean(key) => self.booleans.contains(&key, row),
            ValueRef::Number(number) => self.numbers.contains(&number.key(), row),
            ValueRef::Text(key) => self.texts.contains(key, row),
            ValueRef::Null | ValueRef::List(_) | ValueRef::Object(_) => false,
        }
    }
}

impl Attributes {
    pub fn has_label(&self, label: &str, row: Row) -> bool {
        self.labels.contains(label, row)
    }

    pub(crate) fn is_in_scope(&self, name: &str, row: Row) -> bool {
        self.scopes.contains(name, row)
    }

    pub fn labelled(&self, label: &str) -> impl Iterator<Item = Row> + use<'_> {
        rows_of(&self.labels, label)
    }

    pub(crate) fn scope_names(&self) -> Vec<std::sync::Arc<str>> {
        self.scopes.distinct_keys()
    }

    pub fn scope_names_from(&self, first: &str, limit: usize) -> Vec<std::sync::Arc<str>> {
        (self.scopes).distinct_keys_from(self.scopes.before(first), limit)
    }

    pub fn has_scopes(&self) -> bool {
        self.scopes.len() > 0
    }

    /// The rows that hold schemas, in all scopes.
    pub fn schemas(&self) -> impl Iterator<Item = Row> + '_ {
        (self.labelled(SCHEMA_LABEL)).filter(|row| self.has_schema_id(*row))
    }

    pub fn is_schema(&self, row: Row) -> bool {
        self.has_label(SCHEMA_LABEL, row) && self.has_schema_id(row)
    }

    fn has_schema_id(&self, row: Row) -> bool {
        let id = self.table.id_and_confidence(row);
        id.is_some_and(|(id, _)| is_schema_id(id))
    }

    /// The row that holds the schema of a scope.
    pub(crate) fn schema_of(&self, scope: &str) -> Option<Row> {
        self.labelled(SCHEMA_LABEL).next()?;
        let row = self.row_of(schema_hash(Some(scope)));
        row.filter(|row| self.has_label(SCHEMA_LABEL, *row))
    }

    /// Whether the vector index may hold a schema. Release 0.3 let an update give it an embedding.
    pub(crate) fn has_embedded_schema(&self) -> bool {
        (self.labelled(SCHEMA_LABEL)).any(|row| self.vector(row).is_some())
    }

    pub fn label_names(&self) -> Vec<String> {
        let labels = self.labels.distinct_keys();
        labels.iter().map(ToString::to_string).collect()
    }

    pub(crate) fn count_labelled(&self, label: &str) -> usize {
        len(&runs_of(&self.labels, label))
    }

    /// How many entries the property of a lookup has in the index.
    pub(crate) fn entries_for(&self, lookup: &Lookup) -> usize {
        match &lookup.property {
            Some((path, ValueTest::OneOf(values))) => len(&self.runs_with(path, values)),
            _ => self.len(),
        }
    }

    /// Some of the rows that a lookup finds, from at most `entries` entries of the index. Expired ones are among them.
    pub fn sample(&self, lookup: &Lookup, entries: usize) -> Option<Vec<Row>> {
        let (path, test) = lookup.property.as_ref().filter(|it| !it.0.contains('.'))?;
        let column = self.column(path)?;
        let mut rows: Vec<Row> = match test {
            ValueTest::OneOf(values) => (self.runs_with(path, values).into_iter().flatten())
                .take(entries)
                .collect(),
            ValueTest::Between(low, high) => {
                let (from, to) = column.number_range([low, high]).filter(|it| it.0 <= it.1)?;
                column
                    .numbers
                    .rows(from, to)
                    .flatten()
                    .take(entries)
                    .collect()
            }
            ValueTest::Exists => return None,
        };
        rows.sort_unstable();
        rows.dedup();
        self.retain_members(&mut rows, lookup);
        Some(rows)
    }

    /// The rows that a lookup finds, and those for which only the stored memory can tell. Expired ones are among them.
    pub fn look_up(&self, lookup: &Lookup) -> Result<(Vec<Row>, Vec<Row>), StorageError> {
        let fits = |row: &Row| {
            (lookup.scope.iter()).all(|name| self.is_in_scope(name, *row))
                && (lookup.labels.iter()).all(|label| self.has_label(label, *row))
        };
        let (path, values) = match &lookup.property {
            None => {
                let rows = match self.fewest_rows(lookup) {
                    Some(runs) if lookup.labels.len() + lookup.scope.iter().len() == 1 => {
                        concat(runs)
                    }
                    Some(runs) => runs.into_iter().flatten().filter(fits).collect(),
                    None => self.in_order(None).collect(),
                };
                return Ok((rows, Vec::new()));
            }
            Some((path, ValueTest::OneOf(values))) => (path, values),
            Some((path, ValueTest::Between(low, high)))
                if let Some(mut rows) = self.few_between(path, [low, high]) =>
            {
                self.retain_members(&mut rows, lookup);
                return Ok((rows, Vec::new()));
            }
            Some((_, ValueTest::Between(..) | ValueTest::Exists)) => {
                let matches = self.matches(lookup.filter().as_ref(), 0, &|_, _| Ok(Vec::new()))?;
                let is_decided = |row: &Row| matches.decide(*row).is_some();
                return Ok(matches.possible().partition(is_decided));
            }
        };
        let mut rows = self.rows_with(lookup, path, values);
        self.retain_members(&mut rows, lookup);
        let mut undecided = self.unindexed_at(path, values);
        undecided.retain(|row| rows.binary_search(row).is_err() && fits(row));
        Ok((rows, undecided))
    }

    /// Ascending: rows whose value under a top-level key is that of no other row, and none of the `others`. It leaves
    /// out those of which the index cannot tell.
    pub(crate) fn rows_with_own_value(&self, key: &str, others: &[Value]) -> Vec<Row> {
        let is_complete = !key.contains('.') && self.unindexed_at(key, &[]).is_empty();
        let mut rows = Vec::new();
        if let Some(column) = self.column(key).filter(|_| is_complete) {
            column.numbers.lone_rows(&mut rows);
            column.texts.lone_rows(&mut rows);
        }
        let mut shared = concat(self.runs_with(key, others));
        shared.sort_unstable();
        rows.retain(|row| shared.binary_search(row).is_err());
        rows.sort_unstable();
        rows
    }

    /// Keeps those of the ascending rows that are in the lookup's scope and have its labels.
    fn retain_members(&self, rows: &mut Vec<Row>, lookup: &Lookup) {
        let scope = lookup.scope.iter().map(|it| (&self.scopes, it.as_str()));
        for (index, name) in scope.chain(lookup.labels.iter().map(|it| (&self.labels, it.as_str())))
        {
            if rows.len() < MERGED_ROWS_MIN {
                rows.retain(|row| index.contains(name, *row));
                continue;
            }
            // The rows of one key ascend too, so no further text needs to be compared.
            let runs = index.rows(index.before(name), index.after(name));
            let mut runs = runs.peekable();
            rows.retain(|row| {
                while runs
                    .next_if(|run| run.clone().next_back() < Some(*row))
                    .is_some()
                {}
                runs.peek().is_some_and(|run| run.has(*row))
            });
        }
    }

    /// Ascending: the rows with a number in a range, if the index has all of them, and a compiled filter would cost more.
    fn few_between(&self, path: &str, ends: [&Option<Value>; 2]) -> Option<Vec<Row>> {
        let numbers = &self.column(path)?.numbers;
        let (from, to) = self.column(path)?.number_range(ends)?;
        let not_finite = format!("{path}.{}", tags::key(tags::FLOAT));
        if from > to
            || path.contains('.')
            || self.column(&not_finite).is_some()
            || !self.unindexed_at(&not_finite, &[]).is_empty()
        {
            return None;
        }
        let mut rows = Vec::new();
        for run in numbers.rows(from, to) {
            if rows.len() + run.len() > self.len() / ROWS_PER_TESTED_ROW {
                return None;
            }
            rows.extend(run);
        }
        rows.sort_unstable();
        Some(rows)
    }

    /// The rows of the scope or the label that has the fewest.
    fn fewest_rows(&self, lookup: &Lookup) -> Option<Vec<Run<'_>>> {
        let scope = lookup.scope.iter().map(|it| runs_of(&self.scopes, it));
        let labels = lookup.labels.iter().map(|it| runs_of(&self.labels, it));
        scope.chain(labels).min_by_key(|runs| len(runs))
    }

    fn column(&self, path: &str) -> Option<&Column> {
        self.properties.paths.get(path).map(|it| &it.values)
    }

    fn runs_with(&self, path: &str, values: &[Value]) -> Vec<Run<'_>> {
        let columns = self.column(path).into_iter();
        columns
            .flat_map(|column| values.iter().flat_map(|it| column.runs_of(it)))
            .collect()
    }

    /// Ascending: at least those rows of the lookup's scope and labels that have one of the values.
    fn rows_with(&self, lookup: &Lookup, path: &str, values: &[Value]) -> Vec<Row> {
        let runs = self.runs_with(path, values);
        // A value that spans runs may be common in other scopes, or under other labels.
        let fewer = (runs.len() > 2 * values.len())
            .then(|| self.fewest_rows(lookup))
            .flatten()
            .filter(|fewer| len(fewer) * values.len() < len(&runs));
        let mut rows = match fewer.zip(self.column(path)) {
            Some((fewer, column)) => {
                let has_value = |row: &Row| values.iter().any(|it| column.has(it, *row));
                fewer.into_iter().flatten().filter(has_value).collect()
            }
            None => concat(runs),
        };
        rows.sort_unstable();
        rows.dedup();
        rows
    }

    /// The rows that may have one of the values although the index does not hold it.
    fn unindexed_at(&self, path: &str, values: &[Value]) -> Vec<Row> {
        let keys = top_level_keys(path).chain([ANY_KEY]);
        let mut rows = Vec::from_iter(keys.flat_map(|it| rows_of(&self.properties.unindexed, it)));
        let is_long =
            |it: &Value| matches!(it, Value::Text(it) if it.len() > INDEXED_TEXT_BYTES_MAX);
        if let Some(column) = self.column(path).filter(|_| values.iter().any(is_long)) {
            rows.extend(rows_of(&column.others, &Unvalued::LongText));
        }
        rows.sort_unstable();
        rows.dedup();
        rows
    }
}
