//! From a filter to the rows that pass it, by the attribute index.

use super::column::{Column, Unvalued};
use super::key::Key;
use super::properties::{ANY_KEY, Path};
use super::rows::{Row, RowSet};
use super::sorted::{Place, Sorted};
use super::{Attributes, Steps};
use crate::filter::{Comparison, Expression, Filter, Literal, TaggedTexts, Test};
use crate::limits::INDEXED_TEXT_BYTES_MAX;
use crate::storage::StorageError;
use crate::types::{MemoryHash, MemoryId, Relation};
use crate::value::{ValueRef, top_level_keys};

/// Rows of a set that one step copies and combines.
const ROWS_PER_STEP: usize = 64;
/// Steps to find the entries of one value.
const SEEK_STEPS: usize = 300;

/// The memories of this partition that have an association of a relation to a memory.
pub type Sources<'a> = &'a dyn Fn(&Relation, &MemoryId) -> Result<Vec<MemoryHash>, StorageError>;

/// What the index knows about the rows that pass a filter.
pub struct Matches {
    /// The rows that pass or may pass.
    possible: RowSet,
    /// Those of them for which only the stored memory can tell; `None` when there are none.
    undecided: Option<RowSet>,
}

impl Matches {
    fn exactly(possible: RowSet) -> Self {
        Self {
            possible,
            undecided: None,
        }
    }

    /// Whether a row passes; `None` when the index cannot tell.
    #[inline]
    pub fn decide(&self, row: Row) -> Option<bool> {
        let is_undecided = |undecided: &RowSet| undecided.contains(row);
        (!self.undecided.as_ref().is_some_and(is_undecided)).then(|| self.possible.contains(row))
    }

    pub fn possible(&self) -> impl Iterator<Item = Row> + '_ {
        self.possible.iter()
    }

    pub fn possible_count(&self) -> usize {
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

    fn not(mut self, live: &RowSet) -> Self {
        self.possible.complement(live);
        if let Some(undecided) = &self.undecided {
            self.possible.unite(undecided);
        }
        self
    }

    fn and(mut self, other: Self) -> Self {
        self.possible.intersect(&other.possible);
        if let Some(others) = other.undecided {
            match &mut self.undecided {
                Some(undecided) => undecided.unite(&others),
                None => self.undecided = Some(others),
            }
        }
        if let Some(undecided) = &mut self.undecided {
            undecided.intersect(&self.possible);
        }
        self
    }

    fn or(self, other: Self, live: &RowSet) -> Self {
        self.not(live).and(other.not(live)).not(live)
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
    pub fn matches_within(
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
    let inner = |part| fixed_steps(part, set_steps);
    set_steps
        + match expression {
            Expression::And(parts) | Expression::Or(parts) => parts.iter().map(inner).sum(),
            Expression::Not(part) => inner(part),
            Expression::Test(Test::In { values, .. }) => values.len() * SEEK_STEPS,
            Expression::Test(Test::Label(labels)) => labels.len() * SEEK_STEPS,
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
            Some(filter) => self.expression(&filter.expression)?,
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

    /// Recursion is as deep as the parser allows.
    fn expression(&self, expression: &Expression) -> Result<Matches, StorageError> {
        let live = &self.index.live;
        let part = |part| self.expression(part);
        match expression {
            Expression::And(parts) => self.conjunction(parts),
            Expression::Or(parts) => (parts.iter())
                .try_fold(Matches::exactly(live.emptied()), |any, next| {
                    Ok(any.or(part(next)?, live))
                }),
            Expression::Not(inner) => Ok(part(inner)?.not(live)),
            Expression::Test(test) => self.test(test),
        }
    }

    fn conjunction(&self, parts: &[Expression]) -> Result<Matches, StorageError> {
        let mut all = Matches::exactly(RowSet::clone(&self.index.live));
        let mut left: Vec<&Expression> = parts.iter().collect();
        while let Some(part) = left.pop() {
            let mut others = left.iter().enumerate();
            let window = others.find_map(|(place, other)| Some((place, self.window(part, other)?)));
            all = all.and(match window {
                Some((place, window)) => {
                    left.swap_remove(place);
                    window
                }
                None => self.expression(part)?,
            });
        }
        Ok(all)
    }

    /// Two bounds on one path as one range, so that a narrow window costs no more than its matches.
    /// With several values per memory, each bound could be met by another value.
    fn window(&self, one: &Expression, other: &Expression) -> Option<Matches> {
        let ((name, how, value), (other_name, other_how, other_value)) =
            (bound(one)?, bound(other)?);
        let path = self.index.properties.paths.get(name);
        let Column {
            numbers,
            texts,
            others,
            ..
        } = &path
            .filter(|path| name == other_name && !path.is_nested)?
            .values;
        let mut found = Matches::exactly(self.index.live.emptied());
        match (value.view(), other_value.view()) {
            (ValueRef::Number(number), ValueRef::Number(other_number)) => {
                let both = overlap(
                    range(numbers, how, &number.key()),
                    range(numbers, other_how, &other_number.key()),
                );
                self.add_range(&mut found.possible, numbers, PerRow::One, both);
            }
            (ValueRef::Text(key), ValueRef::Text(other_key)) => {
                let both = overlap(range(texts, how, key), range(texts, other_how, other_key));
                self.add_range(&mut found.possible, texts, PerRow::One, both);
                self.doubt(&mut found, rows_of(others, &Unvalued::LongText));
                if others.len() > 0 {
                    let both = TaggedTexts::intersection(
                        &value.temporal_candidates(name, how),
                        &other_value.temporal_candidates(name, other_how),
                    );
                    self.doubt_tagged(&mut found, &both);
                }
            }
            _ => return None,
        }
        Some(self.with_unindexed(found, name))
    }

    fn test(&self, test: &Test) -> Result<Matches, StorageError> {
        let mut rows = self.index.live.emptied();
        match test {
            Test::Label(labels) => {
                for label in labels {
                    let label = label.as_str();
                    self.add(
                        &mut rows,
                        &self.index.labels,
                        PerRow::Many,
                        Comparison::Equal,
                        label,
                    );
                }
            }
            Test::Confidence {
                comparison: Comparison::NotEqual,
                value,
            } => {
                self.add(
                    &mut rows,
                    &self.index.confidences,
                    PerRow::One,
                    Comparison::Equal,
                    value,
                );
                rows.complement(&self.index.live);
            }
            Test::Confidence { comparison, value } => {
                self.add(
                    &mut rows,
                    &self.index.confidences,
                    PerRow::One,
                    *comparison,
                    value,
                );
            }
            Test::Scope(scope) => {
                let (scopes, how) = (&self.index.scopes, Comparison::Equal);
                self.add(&mut rows, scopes, PerRow::One, how, scope.name());
            }
            Test::Exists(path) => return Ok(self.exists(path)),
            Test::Has { key, item } => {
                let items = std::slice::from_ref(item);
                return Ok(self.compare(key, Side::Members, Comparison::Equal, items));
            }
            Test::In { key, values } => {
                return Ok(self.compare(key, Side::Values, Comparison::Equal, values));
            }
            Test::Compare {
                key,
                comparison,
                value,
            } => {
                let compare =
                    |how| self.compare(key, Side::Values, how, std::slice::from_ref(value));
                return Ok(match comparison {
                    Comparison::NotEqual => compare(Comparison::Equal).not(&self.index.live),
                    other => compare(*other),
                });
            }
            Test::Time(test) => {
                let expanded = test.expanded();
                return expanded
                    .map_or_else(|| Ok(self.all_undecided()), |it| self.expression(&it));
            }
            Test::Edge(edge) => {
                let Some(to) = &edge.to else {
                    return Ok(self.all_undecided());
                };
                let found = (self.sources)(&edge.relation, to)?.into_iter();
                (found.filter_map(|hash| self.index.row_of(hash))).for_each(|row| rows.insert(row));
            }
        }
        Ok(Matches::exactly(rows))
    }

    fn all_undecided(&self) -> Matches {
        Matches {
            possible: RowSet::clone(&self.index.live),
            undecided: Some(RowSet::clone(&self.index.live)),
        }
    }

    fn exists(&self, name: &str) -> Matches {
        let mut rows = self.index.live.emptied();
        if let Some(path) = self.index.properties.paths.get(name) {
            self.add_all(&mut rows, &path.values.numbers);
            self.add_all(&mut rows, &path.values.texts);
            self.add_all(&mut rows, &path.values.booleans);
            self.add_all(&mut rows, &path.values.nulls);
            self.add_all(&mut rows, &path.values.others);
        }
        self.with_unindexed(Matches::exactly(rows), name)
    }

    fn add_all<K: Key>(&self, rows: &mut RowSet, sorted: &Sorted<K>) {
        self.add_range(rows, sorted, PerRow::Many, (Place::default(), sorted.end()));
    }

    /// The rows with an entry at a path that compares so with any of the literals.
    fn compare(&self, name: &str, side: Side, how: Comparison, literals: &[Literal]) -> Matches {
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
        self.with_unindexed(found, name)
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

/// The path, the comparison and the value of a test that is one range of entries.
fn bound(expression: &Expression) -> Option<(&str, Comparison, &Literal)> {
    match expression {
        Expression::Test(Test::Compare {
            key,
            comparison,
            value,
        }) if *comparison != Comparison::NotEqual => Some((key, *comparison, value)),
        _ => None,
    }
}

/// Which entries of a path a test looks at.
#[derive(Clone, Copy)]
enum Side {
    Values,
    Members,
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
