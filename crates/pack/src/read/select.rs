//! From a filter to the rows that pass it. Where the index cannot tell, the filter itself is asked about the record.

use std::ops::Range;
use std::sync::Arc;

use engram_core::filter::{Comparison, EdgeTest, Expression, Filter, Literal, TaggedTexts, Test};
use engram_core::partition::Direction;
use engram_core::scope::Scope;
use engram_core::storage::prefix_end;
use engram_core::transaction::SCHEMA_LABEL;
use engram_core::value::{ValueRef, top_level_keys};
use futures::future::{BoxFuture, try_join_all};
use futures::try_join;
use roaring::RoaringBitmap;

use super::Pack;
use super::memories::SCANNED_MEMORIES;
use crate::Result;
use crate::format::keys::{self, Kind};
use crate::format::pages::counted_rows;

type Keys = Range<Vec<u8>>;

/// What the index knows of the rows that pass.
#[derive(Default)]
struct Matches {
    /// They pass, or are undecided.
    possible: RoaringBitmap,
    undecided: RoaringBitmap,
}

impl From<RoaringBitmap> for Matches {
    fn from(possible: RoaringBitmap) -> Self {
        Self {
            possible,
            undecided: RoaringBitmap::new(),
        }
    }
}

impl Matches {
    fn certain(&self) -> RoaringBitmap {
        &self.possible - &self.undecided
    }

    fn and(self, other: Self) -> Self {
        let possible = self.possible & other.possible;
        Self {
            undecided: (self.undecided | other.undecided) & &possible,
            possible,
        }
    }

    fn or(self, other: Self) -> Self {
        let undecided = (&self.undecided | &other.undecided) - self.certain() - other.certain();
        Self {
            possible: self.possible | other.possible,
            undecided,
        }
    }

    fn doubting(self, rows: RoaringBitmap) -> Self {
        let undecided = rows - &self.possible;
        Self {
            possible: self.possible | &undecided,
            undecided: self.undecided | undecided,
        }
    }
}

fn only(key: Vec<u8>) -> Keys {
    let end = keys::behind(&key);
    key..end
}

/// Of the keys with a prefix, those that compare so with `key`. If `key` stands for several values, it is left out.
fn compared(prefix: Vec<u8>, how: Comparison, (key, is_cut): (Vec<u8>, bool)) -> Keys {
    let (equal, end) = (only(key), prefix_end(&prefix));
    match (how, is_cut) {
        (Comparison::Less, _) | (Comparison::LessOrEqual, true) => prefix..equal.start,
        (Comparison::Greater, _) | (Comparison::GreaterOrEqual, true) => equal.end..end,
        (Comparison::LessOrEqual, false) => prefix..equal.end,
        (Comparison::GreaterOrEqual, false) => equal.start..end,
        (Comparison::Equal | Comparison::NotEqual, false) => equal,
        (Comparison::Equal | Comparison::NotEqual, true) => Keys::default(),
    }
}

fn value_keys(kind: Kind, path: &str, how: Comparison, literal: &Literal) -> Keys {
    let value = literal.view();
    compared(
        keys::typed(kind, path, value),
        how,
        (keys::valued(kind, path, value), keys::is_cut(value)),
    )
}

fn tagged_keys(candidates: &TaggedTexts) -> Keys {
    let key = |text: &str| keys::valued(Kind::Value, &candidates.path, ValueRef::Text(text));
    key(&candidates.texts.start)..key(&candidates.texts.end)
}

/// The values within some bounds on a top-level property, which has at most one value for each memory.
struct Window<'a> {
    path: &'a str,
    keys: Keys,
    /// The temporal values that may be within the bounds.
    temporal: Vec<TaggedTexts>,
}

impl Window<'_> {
    fn narrow(&mut self, other: Self) {
        let Keys { start, end } = std::mem::take(&mut self.keys);
        self.keys = start.max(other.keys.start)..end.min(other.keys.end);
        self.temporal = TaggedTexts::intersection(&self.temporal, &other.temporal);
    }
}

fn bound(expression: &Expression) -> Option<Window<'_>> {
    let Expression::Test(Test::Compare {
        key,
        comparison,
        value,
    }) = expression
    else {
        return None;
    };
    let is_plain =
        *comparison != Comparison::NotEqual && !key.contains('.') && !keys::is_cut(value.view());
    is_plain.then(|| Window {
        path: key,
        keys: value_keys(Kind::Value, key, *comparison, value),
        temporal: value.temporal_candidates(key, *comparison),
    })
}

fn edge_tests<'a>(expression: &'a Expression, found: &mut Vec<&'a EdgeTest>) {
    match expression {
        Expression::And(parts) | Expression::Or(parts) => {
            parts.iter().for_each(|it| edge_tests(it, found))
        }
        Expression::Not(inner) => edge_tests(inner, found),
        Expression::Test(Test::Edge(test)) => found.push(test),
        Expression::Test(_) => {}
    }
}

impl Pack {
    /// The memories that pass; all of them without a filter.
    pub(super) async fn select(&self, filter: Option<&Filter>) -> Result<Arc<RoaringBitmap>> {
        let passing = async {
            match filter {
                Some(filter) => self.evaluate(filter).await,
                None => self.all_records().await.map(Arc::unwrap_or_clone),
            }
        };
        let read = async {
            let (rows, schemas) = try_join!(passing, self.schemas())?;
            Ok(rows - &*schemas)
        };
        self.kept(format!("{filter:?}"), Box::pin(read)).await
    }

    pub(super) async fn schemas(&self) -> Result<Arc<RoaringBitmap>> {
        self.labelled(&[SCHEMA_LABEL]).await
    }

    /// `None` without a filter, which saves its reads.
    pub(super) async fn selection(
        &self,
        filter: Option<&Filter>,
    ) -> Result<Option<Arc<RoaringBitmap>>> {
        Ok(match filter {
            Some(_) => Some(self.select(filter).await?),
            None => None,
        })
    }

    pub(super) async fn members(
        &self,
        scope: Option<&Scope>,
    ) -> Result<Option<Arc<RoaringBitmap>>> {
        self.selection(scope.map(Filter::of_scope).as_ref()).await
    }

    pub(super) async fn labelled(&self, labels: &[&str]) -> Result<Arc<RoaringBitmap>> {
        let ranges = Vec::from_iter(labels.iter().map(|it| only(keys::named(Kind::Label, it))));
        self.kept(format!("{labels:?}"), Box::pin(self.rows_in(&ranges)))
            .await
    }

    /// The memories and the schemas.
    pub(super) async fn all_records(&self) -> Result<Arc<RoaringBitmap>> {
        let read = async {
            let mut rows = RoaringBitmap::new();
            rows.insert_range(0..self.totals.rows);
            if self.totals.memories < self.totals.rows {
                rows -= self.rows_named(Kind::Missing, "").await?;
            }
            Ok(rows)
        };
        self.kept(String::new(), Box::pin(read)).await
    }

    async fn kept(
        &self,
        name: String,
        read: BoxFuture<'_, Result<RoaringBitmap>>,
    ) -> Result<Arc<RoaringBitmap>> {
        if let Some(rows) = self.selections.lock().get(&name) {
            return Ok(rows);
        }
        let rows = Arc::new(read.await?);
        let size = 2 * (name.len() + rows.serialized_size());
        self.selections
            .lock()
            .insert(name, Arc::clone(&rows) as _, size);
        Ok(rows)
    }

    pub(super) async fn rows_in(&self, ranges: &[Keys]) -> Result<RoaringBitmap> {
        let mut rows = RoaringBitmap::new();
        self.visit_attributes(ranges, |_, runs| {
            for (first, length) in counted_rows(runs) {
                if length == 1 {
                    rows.insert(first);
                } else {
                    rows.insert_range(first..first.saturating_add(length).min(self.totals.rows));
                }
            }
        })
        .await?;
        Ok(rows)
    }

    async fn rows_named(&self, kind: Kind, name: &str) -> Result<RoaringBitmap> {
        self.rows_in(&[only(keys::named(kind, name))]).await
    }

    async fn evaluate(&self, filter: &Filter) -> Result<RoaringBitmap> {
        let Matches {
            mut possible,
            undecided,
        } = self.matches(&filter.expression).await?;
        let (mut tests, mut sources) = (Vec::new(), Vec::new());
        if !undecided.is_empty() {
            edge_tests(&filter.expression, &mut tests);
        }
        for test in tests {
            sources.push((test, self.sources(test).await?));
        }
        for rows in Vec::from_iter(undecided).chunks(SCANNED_MEMORIES) {
            for ((memory, _), row) in self.memories(rows).await?.iter().zip(rows) {
                let has_edge =
                    |test: &EdgeTest| sources.iter().any(|it| it.0 == test && it.1.contains(*row));
                if !filter.matches_with_edges(memory, &has_edge) {
                    possible.remove(*row);
                }
            }
        }
        Ok(possible)
    }

    /// Recursion is as deep as the parser allows.
    fn matches<'a>(&'a self, expression: &'a Expression) -> BoxFuture<'a, Result<Matches>> {
        match expression {
            Expression::And(parts) => {
                let parts = try_join_all(self.conditions(parts));
                Box::pin(async {
                    Ok(parts
                        .await?
                        .into_iter()
                        .reduce(Matches::and)
                        .unwrap_or_default())
                })
            }
            Expression::Or(parts) => {
                let parts = try_join_all(parts.iter().map(|it| self.matches(it)));
                Box::pin(async {
                    Ok(parts
                        .await?
                        .into_iter()
                        .reduce(Matches::or)
                        .unwrap_or_default())
                })
            }
            Expression::Not(inner) => Box::pin(self.negated(self.matches(inner))),
            Expression::Test(
                test @ (Test::Compare {
                    comparison: Comparison::NotEqual,
                    ..
                }
                | Test::Confidence {
                    comparison: Comparison::NotEqual,
                    ..
                }),
            ) => Box::pin(self.negated(Box::pin(self.test(test)))),
            Expression::Test(test) => Box::pin(self.test(test)),
        }
    }

    /// The bounds on one property become one range, so that a narrow window reads no more than it finds.
    fn conditions<'a>(&'a self, parts: &'a [Expression]) -> Vec<BoxFuture<'a, Result<Matches>>> {
        let (mut reads, mut windows) = (Vec::new(), Vec::<Window<'_>>::new());
        for part in parts {
            match bound(part) {
                None => reads.push(self.matches(part)),
                Some(window) => match windows.iter_mut().find(|it| it.path == window.path) {
                    Some(known) => known.narrow(window),
                    None => windows.push(window),
                },
            }
        }
        for it in windows {
            let doubtful = it.temporal.iter().map(tagged_keys).collect();
            reads.push(Box::pin(self.at_path(it.path, vec![it.keys], doubtful)));
        }
        reads
    }

    async fn negated(&self, inner: BoxFuture<'_, Result<Matches>>) -> Result<Matches> {
        let (inner, all) = try_join!(inner, self.all_records())?;
        Ok(Matches {
            possible: &*all - inner.certain(),
            undecided: inner.undecided,
        })
    }

    /// Of an inequality, it finds what is equal.
    async fn test(&self, test: &Test) -> Result<Matches> {
        let one = std::slice::from_ref;
        let rows = match test {
            Test::Label(labels) => {
                let labels = Vec::from_iter(labels.iter().map(String::as_str));
                Arc::unwrap_or_clone(self.labelled(&labels).await?)
            }
            Test::Scope(scope) => self.rows_named(Kind::Scope, scope.name()).await?,
            Test::Edge(test) => self.sources(test).await?,
            Test::Confidence { comparison, value } => {
                let key = keys::named(Kind::Confidence, value.bits().to_be_bytes());
                self.rows_in(&[compared(
                    keys::named(Kind::Confidence, ""),
                    *comparison,
                    (key, false),
                )])
                .await?
            }
            Test::Exists(path) => {
                return self
                    .at_path(
                        path,
                        vec![only(keys::named(Kind::Exists, path))],
                        Vec::new(),
                    )
                    .await;
            }
            Test::Has { key, item } => {
                return self
                    .with_values((Kind::Member, key), Comparison::Equal, one(item))
                    .await;
            }
            Test::In { key, values } => {
                return self
                    .with_values((Kind::Value, key), Comparison::Equal, values)
                    .await;
            }
            Test::Compare {
                key,
                comparison,
                value,
            } => {
                return self
                    .with_values((Kind::Value, key), *comparison, one(value))
                    .await;
            }
            Test::Time(test) => {
                return match test.expanded() {
                    Some(expression) => self.matches(&expression).await,
                    None => Ok(Matches::default()
                        .doubting(Arc::unwrap_or_clone(self.all_records().await?))),
                };
            }
        };
        Ok(rows.into())
    }

    async fn with_values(
        &self,
        (kind, path): (Kind, &str),
        how: Comparison,
        literals: &[Literal],
    ) -> Result<Matches> {
        let (mut certain, mut doubtful) = (Vec::new(), Vec::new());
        for literal in literals {
            certain.push(value_keys(kind, path, how, literal));
            doubtful.extend((literal.temporal_candidates(path, how).iter()).map(tagged_keys));
            if keys::is_cut(literal.view()) {
                doubtful.push(only(keys::valued(kind, path, literal.view())));
            }
        }
        self.at_path(path, certain, doubtful).await
    }

    async fn at_path(
        &self,
        path: &str,
        certain: Vec<Keys>,
        mut doubtful: Vec<Keys>,
    ) -> Result<Matches> {
        doubtful.extend(self.unindexed(path));
        let (certain, doubtful) = try_join!(self.rows_in(&certain), self.rows_in(&doubtful))?;
        Ok(Matches::from(certain).doubting(doubtful))
    }

    /// The keys of the memories that may have values at a path which the index lacks.
    pub(super) fn unindexed(&self, path: &str) -> Vec<Keys> {
        top_level_keys(path)
            .filter(|_| self.totals.has_unindexed)
            .map(|key| only(keys::named(Kind::Unindexed, key)))
            .collect()
    }

    async fn sources(&self, test: &EdgeTest) -> Result<RoaringBitmap> {
        let Some(to) = &test.to else {
            return self
                .rows_named(Kind::Relation, test.relation.as_str())
                .await;
        };
        let Some((row, _)) = self.locate(std::slice::from_ref(to)).await?[0] else {
            return Ok(RoaringBitmap::new());
        };
        let links = self.links(row, Direction::In).await?.into_iter();
        Ok(links
            .filter(|it| it.kind.relation.is_of(&test.relation))
            .map(|it| it.other)
            .collect())
    }
}
