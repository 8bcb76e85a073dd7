//! The lookups of a filter in the pack's index. Where the index cannot tell, the filter itself is asked about the record.

use std::ops::Range;
use std::sync::Arc;

use engram_core::filter::{Comparison, EdgeTest, Expression, Filter, Literal, TaggedTexts, Test};
use engram_core::partition::Direction;
use engram_core::partition::shared::{
    Bound, FilterIndex, Join, Matches, Side, compile, temporal_within,
};
use engram_core::scope::Scope;
use engram_core::storage::prefix_end;
use engram_core::transaction::SCHEMA_LABEL;
use engram_core::types::Unit;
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
type Found<'a> = BoxFuture<'a, Result<Matches<RoaringBitmap>>>;

fn only(key: Vec<u8>) -> Keys {
    let end = keys::behind(&key);
    key..end
}

/// Returns the key range under `prefix` that satisfies the comparison. A cut key stands for several values, and is left out.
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
            Ok(rows - &*schemas - &*self.expired())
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

    /// What a search in an index may find. `None` if that is all that the index has.
    pub(super) async fn searchable(
        &self,
        filter: Option<&Filter>,
    ) -> Result<Option<Arc<RoaringBitmap>>> {
        match self.expired().is_empty() {
            true => self.selection(filter).await,
            false => self.select(filter).await.map(Some),
        }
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
            Ok(rows - &*self.expired())
        };
        self.kept(String::new(), Box::pin(read)).await
    }

    async fn kept(
        &self,
        name: String,
        read: BoxFuture<'_, Result<RoaringBitmap>>,
    ) -> Result<Arc<RoaringBitmap>> {
        let name = format!("{} {name}", self.expired().len());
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
        } = compile(&Index(self), &filter.expression).await?;
        let undecided = undecided.unwrap_or_default();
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

struct Index<'a>(&'a Pack);

impl<'a> Index<'a> {
    fn exactly(&self, keys: Keys) -> Found<'a> {
        let pack = self.0;
        Box::pin(async move { Ok(Matches::exactly(pack.rows_in(&[keys]).await?)) })
    }

    fn at_path(&self, path: &str, certain: Vec<Keys>, mut doubtful: Vec<Keys>) -> Found<'a> {
        let pack = self.0;
        doubtful.extend(pack.unindexed(path));
        Box::pin(async move {
            let (certain, doubtful) = try_join!(pack.rows_in(&certain), pack.rows_in(&doubtful))?;
            Ok(match doubtful.is_empty() {
                true => Matches::exactly(certain),
                false => Matches::exactly(certain).or(Matches::perhaps(doubtful)),
            })
        })
    }
}

impl<'a> FilterIndex for Index<'a> {
    type Rows = RoaringBitmap;
    type Found = Found<'a>;

    fn labelled(&self, labels: &[String]) -> Found<'a> {
        let (pack, labels) = (self.0, labels.to_vec());
        Box::pin(async move {
            let labels = Vec::from_iter(labels.iter().map(String::as_str));
            let rows = pack.labelled(&labels).await?;
            Ok(Matches::exactly(Arc::unwrap_or_clone(rows)))
        })
    }

    fn in_scope(&self, name: &str) -> Found<'a> {
        self.exactly(only(keys::named(Kind::Scope, name)))
    }

    fn with_confidence(&self, how: Comparison, value: Unit) -> Found<'a> {
        let prefix = keys::named(Kind::Confidence, "");
        let key = keys::named(Kind::Confidence, value.bits().to_be_bytes());
        self.exactly(compared(prefix, how, (key, false)))
    }

    fn with_edge(&self, test: &EdgeTest) -> Found<'a> {
        let (pack, test) = (self.0, test.clone());
        Box::pin(async move { Ok(Matches::exactly(pack.sources(&test).await?)) })
    }

    fn with_path(&self, path: &str) -> Found<'a> {
        let keys = only(keys::named(Kind::Exists, path));
        self.at_path(path, vec![keys], Vec::new())
    }

    fn with_value(
        &self,
        path: &str,
        side: Side,
        how: Comparison,
        literals: &[Literal],
    ) -> Found<'a> {
        let kind = match side {
            Side::Values => Kind::Value,
            Side::Members => Kind::Member,
        };
        let (mut certain, mut doubtful) = (Vec::new(), Vec::new());
        for literal in literals {
            certain.push(value_keys(kind, path, how, literal));
            doubtful.extend((literal.temporal_candidates(path, how).iter()).map(tagged_keys));
            if keys::is_cut(literal.view()) {
                doubtful.push(only(keys::valued(kind, path, literal.view())));
            }
        }
        self.at_path(path, certain, doubtful)
    }

    fn within(&self, path: &str, bounds: &[Bound<'_>]) -> Option<Found<'a>> {
        if path.contains('.') || bounds.iter().any(|it| keys::is_cut(it.1.view())) {
            return None;
        }
        let ranges = bounds
            .iter()
            .map(|(how, value)| value_keys(Kind::Value, path, *how, value));
        let window = ranges.reduce(|a, b| a.start.max(b.start)..a.end.min(b.end))?;
        let doubtful = Vec::from_iter(temporal_within(path, bounds).iter().map(tagged_keys));
        Some(self.at_path(path, vec![window], doubtful))
    }

    fn all_undecided(&self) -> Found<'a> {
        let all = self.0.all_records();
        Box::pin(async move { Ok(Matches::perhaps(Arc::unwrap_or_clone(all.await?))) })
    }

    fn negated(&self, inner: Found<'a>) -> Found<'a> {
        let pack = self.0;
        Box::pin(async move {
            let (inner, all) = try_join!(inner, pack.all_records())?;
            Ok(inner.not(&all))
        })
    }

    fn joined(
        &self,
        parts: impl Iterator<Item = Found<'a>>,
        join: Join<RoaringBitmap>,
    ) -> Found<'a> {
        let parts = try_join_all(Vec::from_iter(parts));
        Box::pin(async move {
            let joined = parts.await?.into_iter().reduce(join);
            Ok(joined.unwrap_or_else(|| Matches::exactly(RoaringBitmap::new())))
        })
    }
}
