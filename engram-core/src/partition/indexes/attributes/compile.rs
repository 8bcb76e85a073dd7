//! The lookups of a filter in the attribute index.

use super::column::{Column, Unvalued};
use super::key::Key;
use super::properties::{ANY_KEY, Path};
use super::rows::{Row, RowSet};
use super::sorted::{Place, Sorted};
use super::{Attributes, Steps};
use crate::filter::{Comparison, EdgeTest, Expression, Filter, Literal, TaggedTexts, Test};
use crate::limits::INDEXED_TEXT_BYTES_MAX;
use crate::partition::reads::matching::{self, Bound, FilterIndex, Join, Side};
use crate::storage::StorageError;
use crate::types::{MemoryHash, MemoryId, Relation, Unit};
use crate::value::{ValueRef, top_level_keys};

/// Rows of a set that one step copies and combines.
const ROWS_PER_STEP: usize = 64;
/// Steps to find the entries of one value.
const SEEK_STEPS: usize = 300;

/// The memories of this partition that have an association of a relation to a memory.
pub type Sources<'a> = &'a dyn Fn(&Relation, &MemoryId) -> Result<Vec<MemoryHash>, StorageError>;

pub type Matches = matching::Matches<RowSet>;
type Found = Result<Matches, StorageError>;

impl matching::Rows for RowSet {
    fn intersect(&mut self, other: &Self) {
        RowSet::intersect(self, other);
    }

    fn unite(&mut self, other: &Self) {
        RowSet::unite(self, other);
    }

    fn complement(&mut self, all: &Self) {
        RowSet::complement(self, all);
    }
}

impl Matches {
    /// Whether a row passes; `None` when the index cannot tell.
    #[inline]
    pub fn decide(&self, row: Row) -> Option<bool> {
        let is_undecided = |undecided: &RowSet| undecided.contains(row);
        (!self.undecided.as_ref().is_some_and(is_undecided)).then(|| self.possible.contains(row))
    }

    pub fn possible(&self) -> impl Iterator<Item = Row> + '_ {
        self.possible.iter()
    }

    pub(crate) fn possible_count(&self) -> usize {
        self.possible.count()
    }

    pub fn undecided(&self) -> impl Iterator<Item = Row> + '_ {
        self.undecided.iter().flat_map(RowSet::iter)
    }

    /// Takes in rows that may pass, unless they are known to.
    fn doubt(&mut self, rows: impl Iterator<Item = Row>) {
        for row in rows {
            if !self.possible.contains(row) {
                let undecided = self
                    .undecided
                    .get_or_insert_with(|| self.possible.emptied());
                undecided.insert(row);
                self.possible.insert(row);
            }
        }
    }
}

/// Whether a memory has at most one entry in a [`Sorted`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum PerRow {
    One,
    Many,
}

impl Attributes {
    /// The memories that pass the filter and have not expired. Schemas pass no filter.
    pub fn matches(
        &self,
        filter: Option<&Filter>,
        now_millis: u64,
        sources: Sources<'_>,
    ) -> Result<Matches, StorageError> {
        let compiler = Compiler {
            index: self,
            sources,
            steps: &Steps::new(usize::MAX),
        };
        compiler.matches(filter, now_millis)
    }

    /// As [`Self::matches`], if the index alone decides every row, within `steps`.
    pub(crate) fn matches_within(
        &self,
        filter: &Filter,
        now_millis: u64,
        steps: &Steps,
    ) -> Option<Matches> {
        let set_steps = self.set_steps();
        steps.spend(fixed_steps(&filter.expression, set_steps))?;
        let compiler = Compiler {
            index: self,
            sources: &|_, _| {
                steps.exhaust();
                Ok(Vec::new())
            },
            steps,
        };
        let matches = compiler.matches(Some(filter), now_millis).ok()?;
        steps.spend(set_steps)?;
        let is_decided = matches.undecided().next().is_none();
        is_decided.then_some(matches)
    }

    fn set_steps(&self) -> usize {
        self.live.room() / ROWS_PER_STEP
    }
}

/// What compiling costs whatever passes, if one set of rows costs `set_steps`.
fn fixed_steps(expression: &Expression, set_steps: usize) -> usize {
    let inner = |part: &Expression| fixed_steps(part, set_steps);
    set_steps
        + match expression {
            Expression::And(parts) | Expression::Or(parts) => parts.iter().map(inner).sum(),
            Expression::Not(part) => inner(part),
            Expression::Test(Test::In { values, .. }) => values.len() * SEEK_STEPS,
            Expression::Test(Test::Label(labels)) => labels.len() * SEEK_STEPS,
            Expression::Test(Test::Excluded(test)) => inner(&test.or_of_episodes()),
            Expression::Test(_) => SEEK_STEPS,
        }
}

/// Once `steps` has run out it skips rows, and its result is to be discarded.
struct Compiler<'a> {
    index: &'a Attributes,
    sources: Sources<'a>,
    steps: &'a Steps,
}

impl Compiler<'_> {
    fn matches(&self, filter: Option<&Filter>, now_millis: u64) -> Result<Matches, StorageError> {
        let mut matches = match filter {
            Some(filter) => matching::compile(self, &filter.expression)?,
            None => Matches::exactly(RowSet::clone(&self.index.live)),
        };
        let scope = filter.and_then(Filter::scope);
        let of_scope = scope.and_then(|it| self.index.schema_of(it.name()));
        let of_all = scope.is_none().then(|| self.index.schemas());
        let schemas = of_all.into_iter().flatten().chain(of_scope);
        let hidden = self.index.expired(now_millis).chain(schemas);
        for row in self.steps.limit(hidden) {
            matches.possible.remove(row);
            (matches.undecided.iter_mut()).for_each(|undecided| undecided.remove(row));
        }
        Ok(matches)
    }

    fn add_all<K: Key>(&self, rows: &mut RowSet, sorted: &Sorted<K>) {
        self.add_range(rows, sorted, PerRow::Many, (Place::default(), sorted.end()));
    }

    /// Adds the doubt about memories whose temporal values are among the candidates.
    fn doubt_tagged(&self, found: &mut Matches, candidates: &[TaggedTexts]) {
        for TaggedTexts { path, texts: range } in candidates {
            if let Some(path) = self.index.properties.paths.get(path.as_str()) {
                let Column { texts, others, .. } = &path.values;
                let (from, to) = (texts.before(&range.start), texts.before(&range.end));
                self.doubt(found, texts.rows(from, to).flatten());
                self.doubt(found, rows_of(others, &Unvalued::LongText));
            }
        }
    }

    /// Adds the doubt about memories that may have unindexed values at a path.
    fn with_unindexed(&self, mut found: Matches, path: &str) -> Matches {
        for key in top_level_keys(path).chain([ANY_KEY]) {
            self.doubt(&mut found, rows_of(&self.index.properties.unindexed, key));
        }
        found
    }

    fn doubt(&self, found: &mut Matches, rows: impl Iterator<Item = Row>) {
        found.doubt(self.steps.limit(rows));
    }

    /// Adds the rows with an entry that compares so with `key`.
    fn add<K: Key>(
        &self,
        rows: &mut RowSet,
        sorted: &Sorted<K>,
        per_row: PerRow,
        how: Comparison,
        key: &K::Query,
    ) {
        self.add_range(rows, sorted, per_row, range(sorted, how, key));
    }

    fn add_range<K: Key>(
        &self,
        rows: &mut RowSet,
        sorted: &Sorted<K>,
        per_row: PerRow,
        (from, to): (Place, Place),
    ) {
        let to = to.max(from);
        let count: usize = sorted.rows(from, to).map(|run| run.len()).sum();
        // Where every memory has exactly one entry, the smaller side is the cheaper one to visit.
        let is_most =
            per_row == PerRow::One && sorted.len() == self.index.len() && count > sorted.len() / 2;
        let steps = match is_most {
            true => sorted.len() - count + self.index.set_steps(),
            false => count,
        };
        if self.steps.spend(steps).is_none() {
            return;
        }
        if is_most {
            let mut most = RowSet::clone(&self.index.live);
            let others = (sorted.rows(Place::default(), from)).chain(sorted.rows(to, sorted.end()));
            others.flatten().for_each(|row| most.remove(row));
            rows.unite(&most);
        } else {
            sorted
                .rows(from, to)
                .flatten()
                .for_each(|row| rows.insert(row));
        }
    }
}

impl FilterIndex for Compiler<'_> {
    type Rows = RowSet;
    type Found = Found;

    fn labelled(&self, labels: &[String]) -> Found {
        let (mut rows, how) = (self.index.live.emptied(), Comparison::Equal);
        for label in labels.iter().map(String::as_str) {
            self.add(&mut rows, &self.index.labels, PerRow::Many, how, label);
        }
        Ok(Matches::exactly(rows))
    }

    fn in_scope(&self, name: &str) -> Found {
        let (mut rows, how) = (self.index.live.emptied(), Comparison::Equal);
        self.add(&mut rows, &self.index.scopes, PerRow::One, how, name);
        Ok(Matches::exactly(rows))
    }

    fn with_confidence(&self, how: Comparison, value: Unit) -> Found {
        let mut rows = self.index.live.emptied();
        self.add(&mut rows, &self.index.confidences, PerRow::One, how, &value);
        Ok(Matches::exactly(rows))
    }

    fn with_edge(&self, test: &EdgeTest) -> Found {
        let Some(to) = &test.to else {
            return self.all_undecided();
        };
        let mut rows = self.index.live.emptied();
        let found = (self.sources)(&test.relation, to)?.into_iter();
        (found.filter_map(|hash| self.index.row_of(hash))).for_each(|row| rows.insert(row));
        Ok(Matches::exactly(rows))
    }

    fn with_path(&self, name: &str) -> Found {
        let mut rows = self.index.live.emptied();
        if let Some(path) = self.index.properties.paths.get(name) {
            self.add_all(&mut rows, &path.values.numbers);
            self.add_all(&mut rows, &path.values.texts);
            self.add_all(&mut rows, &path.values.booleans);
            self.add_all(&mut rows, &path.values.nulls);
            self.add_all(&mut rows, &path.values.others);
        }
        Ok(self.with_unindexed(Matches::exactly(rows), name))
    }

    fn with_value(&self, name: &str, side: Side, how: Comparison, literals: &[Literal]) -> Found {
        let mut found = Matches::exactly(self.index.live.emptied());
        if let Some(path) = self.index.properties.paths.get(name) {
            let (column, per_row) = side.of(path);
            let mut long_text_may_pass = false;
            for literal in literals {
                let rows = &mut found.possible;
                match literal.view() {
                    ValueRef::Null => self.add(rows, &column.nulls, per_row, how, &()),
                    ValueRef::Boolean(key) => self.add(rows, &column.booleans, per_row, how, &key),
                    ValueRef::Number(number) => {
                        self.add(rows, &column.numbers, per_row, how, &number.key())
                    }
                    ValueRef::Text(key) => {
                        self.add(rows, &column.texts, per_row, how, key);
                        long_text_may_pass |=
                            how != Comparison::Equal || key.len() > INDEXED_TEXT_BYTES_MAX;
                    }
                    ValueRef::List(_) | ValueRef::Object(_) => {}
                }
            }
            // A temporal value is an object.
            if path.values.others.len() > 0 {
                for literal in literals {
                    self.doubt_tagged(&mut found, &literal.temporal_candidates(name, how));
                }
            }
            if long_text_may_pass {
                self.doubt(&mut found, rows_of(&column.others, &Unvalued::LongText));
            }
        }
        Ok(self.with_unindexed(found, name))
    }

    fn within(&self, name: &str, bounds: &[Bound<'_>]) -> Option<Found> {
        let path = self.index.properties.paths.get(name);
        let Column {
            numbers,
            texts,
            others,
            ..
        } = &path.filter(|path| !path.is_nested)?.values;
        let is_text = matches!(bounds.first()?.1.view(), ValueRef::Text(_));
        let ranges = bounds.iter().map(|(how, value)| match value.view() {
            ValueRef::Number(number) if !is_text => Some(range(numbers, *how, &number.key())),
            ValueRef::Text(key) if is_text => Some(range(texts, *how, key)),
            _ => None,
        });
        let window = ranges.reduce(|all, next| Some(overlap(all?, next?)))??;
        let mut found = Matches::exactly(self.index.live.emptied());
        if is_text {
            self.add_range(&mut found.possible, texts, PerRow::One, window);
            self.doubt(&mut found, rows_of(others, &Unvalued::LongText));
            if others.len() > 0 {
                self.doubt_tagged(&mut found, &matching::temporal_within(name, bounds));
            }
        } else {
            self.add_range(&mut found.possible, numbers, PerRow::One, window);
        }
        Some(Ok(self.with_unindexed(found, name)))
    }

    fn all_undecided(&self) -> Found {
        Ok(Matches::perhaps(RowSet::clone(&self.index.live)))
    }

    fn negated(&self, inner: Found) -> Found {
        Ok(inner?.not(&self.index.live))
    }

    fn joined(&self, mut parts: impl Iterator<Item = Found>, join: Join<RowSet>) -> Found {
        let first = parts.next().unwrap_or_else(|| self.all_undecided())?;
        parts.try_fold(first, |all, next| Ok(join(all, next?)))
    }
}

/// The entries that compare so with `key`.
fn range<K: Key>(sorted: &Sorted<K>, how: Comparison, key: &K::Query) -> (Place, Place) {
    let (start, end) = (Place::default(), sorted.end());
    match how {
        Comparison::Equal => (sorted.before(key), sorted.after(key)),
        Comparison::Less => (start, sorted.before(key)),
        Comparison::LessOrEqual => (start, sorted.after(key)),
        Comparison::Greater => (sorted.after(key), end),
        Comparison::GreaterOrEqual => (sorted.before(key), end),
        Comparison::NotEqual => unreachable!("it is compiled as the negation of an equality"),
    }
}

fn overlap(one: (Place, Place), other: (Place, Place)) -> (Place, Place) {
    (one.0.max(other.0), one.1.min(other.1))
}

impl Side {
    fn of(self, path: &Path) -> (&Column, PerRow) {
        match self {
            Self::Values if !path.is_nested => (&path.values, PerRow::One),
            Self::Values => (&path.values, PerRow::Many),
            Self::Members => (&path.members, PerRow::Many),
        }
    }
}

pub(super) fn rows_of<'a, K: Key>(
    sorted: &'a Sorted<K>,
    key: &K::Query,
) -> impl Iterator<Item = Row> + use<'a, K> {
    let runs = sorted.rows(sorted.before(key), sorted.after(key));
    runs.flatten()
}
