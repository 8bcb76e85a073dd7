//! From a filter to the rows that pass it, for the attribute index of a partition or of a pack.

use roaring::RoaringBitmap;

use crate::filter::{Comparison, EdgeTest, Expression, Literal, TaggedTexts, Test};
use crate::types::Unit;

/// A set of rows.
pub trait Rows: Clone {
    fn intersect(&mut self, other: &Self);
    fn unite(&mut self, other: &Self);
    /// Becomes the rows of `all` that it does not hold.
    fn complement(&mut self, all: &Self);
}

impl Rows for RoaringBitmap {
    fn intersect(&mut self, other: &Self) {
        *self &= other;
    }

    fn unite(&mut self, other: &Self) {
        *self |= other;
    }

    fn complement(&mut self, all: &Self) {
        *self = all - &*self;
    }
}

/// What an index knows about the rows that pass a filter.
pub struct Matches<R> {
    /// The rows that pass or may pass.
    pub possible: R,
    /// Those of them for which only the stored memory can tell; `None` when there are none.
    pub undecided: Option<R>,
}

impl<R: Rows> Matches<R> {
    pub fn exactly(possible: R) -> Self {
        Self {
            possible,
            undecided: None,
        }
    }

    pub fn perhaps(possible: R) -> Self {
        Self {
            undecided: Some(possible.clone()),
            possible,
        }
    }

    #[must_use]
    pub fn not(mut self, all: &R) -> Self {
        self.possible.complement(all);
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

    #[must_use]
    pub fn or(mut self, other: Self) -> Self {
        if self.undecided.is_none() && other.undecided.is_none() {
            self.possible.unite(&other.possible);
            return self;
        }
        let mut both = self.possible.clone();
        both.unite(&other.possible);
        self.not(&both).and(other.not(&both)).not(&both)
    }
}

/// Joins the matches of two parts of a filter.
pub type Join<R> = fn(Matches<R>, Matches<R>) -> Matches<R>;

/// A test of a path that is one range of entries.
pub type Bound<'a> = (Comparison, &'a Literal);

/// Which entries of a path a test looks at.
#[derive(Clone, Copy)]
pub enum Side {
    Values,
    Members,
}

/// The lookups of an attribute index. No comparison that they get is an inequality.
pub trait FilterIndex {
    type Rows: Rows;
    /// [`Matches`], as a result or as a future. A pack awaits all lookups of a filter together.
    type Found;

    /// The rows that have any of the labels.
    fn labelled(&self, labels: &[String]) -> Self::Found;
    fn in_scope(&self, name: &str) -> Self::Found;
    fn with_confidence(&self, how: Comparison, value: Unit) -> Self::Found;
    fn with_edge(&self, test: &EdgeTest) -> Self::Found;
    fn with_path(&self, path: &str) -> Self::Found;
    /// The rows with an entry at a path that compares so with any of the literals.
    fn with_value(
        &self,
        path: &str,
        side: Side,
        how: Comparison,
        literals: &[Literal],
    ) -> Self::Found;
    /// The rows within all of several bounds, if those are one range of entries. They are not if a memory may have
    /// several values, because each bound could be met by another value.
    fn within(&self, path: &str, bounds: &[Bound<'_>]) -> Option<Self::Found>;
    fn all_undecided(&self) -> Self::Found;
    fn negated(&self, inner: Self::Found) -> Self::Found;
    /// There is at least one part.
    fn joined(
        &self,
        parts: impl Iterator<Item = Self::Found>,
        join: Join<Self::Rows>,
    ) -> Self::Found;
}

/// Recursion is as deep as the parser allows.
pub fn compile<I: FilterIndex>(index: &I, expression: &Expression) -> I::Found {
    match expression {
        Expression::And(parts) => conjunction(index, parts),
        Expression::Or(parts) => {
            index.joined(parts.iter().map(|it| compile(index, it)), Matches::or)
        }
        Expression::Not(inner) => index.negated(compile(index, inner)),
        Expression::Test(it) => test(index, it),
    }
}

/// The bounds on one path become one range, so that a narrow window costs no more than its matches.
fn conjunction<I: FilterIndex>(index: &I, parts: &[Expression]) -> I::Found {
    let mut paths = Vec::<(&str, Vec<Bound<'_>>)>::new();
    for (path, bound) in parts.iter().filter_map(bound) {
        match paths.iter_mut().find(|it| it.0 == path) {
            Some((_, bounds)) => bounds.push(bound),
            None => paths.push((path, vec![bound])),
        }
    }
    let windows = paths.iter().map(|(path, bounds)| {
        let alone = |&(how, value): &Bound<'_>| {
            index.with_value(path, Side::Values, how, std::slice::from_ref(value))
        };
        let window = (bounds.len() > 1).then(|| index.within(path, bounds));
        (window.flatten()).unwrap_or_else(|| index.joined(bounds.iter().map(alone), Matches::and))
    });
    let others = parts.iter().filter(|it| bound(it).is_none());
    index.joined(
        others.map(|it| compile(index, it)).chain(windows),
        Matches::and,
    )
}

fn bound(expression: &Expression) -> Option<(&str, Bound<'_>)> {
    match expression {
        Expression::Test(Test::Compare {
            key,
            comparison,
            value,
        }) if *comparison != Comparison::NotEqual => Some((key, (*comparison, value))),
        _ => None,
    }
}

fn test<I: FilterIndex>(index: &I, test: &Test) -> I::Found {
    let compared = |how: Comparison, look_up: &dyn Fn(Comparison) -> I::Found| match how {
        Comparison::NotEqual => index.negated(look_up(Comparison::Equal)),
        _ => look_up(how),
    };
    let one = std::slice::from_ref;
    match test {
        Test::Label(labels) => index.labelled(labels),
        Test::Excluded(test) => compile(index, &test.or_of_episodes()),
        Test::Scope(scope) => index.in_scope(scope.name()),
        Test::Edge(edge) => index.with_edge(edge),
        Test::Exists(path) => index.with_path(path),
        Test::Has { key, item } => {
            index.with_value(key, Side::Members, Comparison::Equal, one(item))
        }
        Test::In { key, values } => index.with_value(key, Side::Values, Comparison::Equal, values),
        Test::Compare {
            key,
            comparison,
            value,
        } => compared(*comparison, &|how| {
            index.with_value(key, Side::Values, how, one(value))
        }),
        Test::Confidence { comparison, value } => {
            compared(*comparison, &|how| index.with_confidence(how, *value))
        }
        Test::Time(time) => match time.expanded() {
            Some(expression) => compile(index, &expression),
            None => index.all_undecided(),
        },
    }
}

/// Returns where an index holds the temporal values at a path that may be within all bounds.
#[must_use]
pub fn temporal_within(path: &str, bounds: &[Bound<'_>]) -> Vec<TaggedTexts> {
    let each = bounds
        .iter()
        .map(|(how, value)| value.temporal_candidates(path, *how));
    let common = each.reduce(|all, next| {
        // The ranges of one bound may overlap, so repeats would multiply.
        let mut common = TaggedTexts::intersection(&all, &next);
        common.sort_by_cached_key(|it| {
            (
                it.path.clone(),
                it.texts.start.clone(),
                it.texts.end.clone(),
            )
        });
        common.dedup_by(|a, b| a.path == b.path && a.texts == b.texts);
        common
    });
    common.unwrap_or_default()
}
