//! What the queries of a text search read. A partition and a pack supply it, and the queries are written once.

use engram_cluster::routing::Refusal;
use engram_core::filter::Filter;
use engram_core::partition::{Partition, RecallQuery, Scored, Surroundings};
use engram_core::scope::Scope;
use engram_core::search::EdgeAsk;
use engram_core::text::{KeywordQuery, Statistics, Term};
use engram_core::types::{MemoryHash, MemoryId};
use futures::FutureExt as _;
use serde::{Deserialize, Serialize};

/// The vertices of a graph step.
#[derive(Clone, Serialize, Deserialize)]
pub enum Vertices {
    /// With the limit on the edges of each.
    WithHubs(Vec<MemoryHash>, usize),
    /// A hub may be marked instead of being read.
    WithoutHubs(Vec<EdgeAsk>),
}

/// The methods of [`Partition`] with these names define the answers.
pub trait TextSource {
    type Error;

    /// Returns the error for a malformed query.
    fn invalid(refusal: Refusal) -> Self::Error;

    async fn keyword_statistics(
        &self,
        scope: Option<&Scope>,
        terms: &[Term],
    ) -> Result<Statistics, Self::Error>;

    async fn nearest(&self, query: &RecallQuery<'_>)
    -> Result<Vec<(MemoryHash, f32)>, Self::Error>;

    async fn keyword_hits(
        &self,
        query: &KeywordQuery,
        limit: usize,
        filter: Option<Filter>,
    ) -> Result<Vec<(MemoryHash, f64)>, Self::Error>;

    async fn scored(
        &self,
        memories: &[MemoryHash],
        question: (&[f32], &KeywordQuery),
        filter: Option<&Filter>,
    ) -> Result<Vec<Scored>, Self::Error>;

    async fn ids_of(&self, memories: &[MemoryHash]) -> Result<Vec<MemoryId>, Self::Error>;

    async fn messages_within(
        &self,
        bounds: &[(&str, &str)],
    ) -> Result<Vec<MemoryHash>, Self::Error>;

    async fn surroundings(
        &self,
        vertices: Vertices,
        filter: Option<Filter>,
        now_millis: u64,
    ) -> Result<Vec<Surroundings>, Self::Error>;
}

/// Returns the result of a query on a partition, whose reads block and are never pending.
pub(crate) fn blocking<T>(query: impl Future<Output = T>) -> T {
    (query.now_or_never()).unwrap_or_else(|| unreachable!("a read of a partition was pending"))
}

impl TextSource for Partition {
    type Error = Refusal;

    fn invalid(refusal: Refusal) -> Refusal {
        refusal
    }

    async fn keyword_statistics(
        &self,
        scope: Option<&Scope>,
        terms: &[Term],
    ) -> Result<Statistics, Refusal> {
        Ok(match scope {
            Some(scope) => self.keyword_statistics_of(scope, terms)?,
            None => Partition::keyword_statistics(self, terms),
        })
    }

    async fn nearest(&self, query: &RecallQuery<'_>) -> Result<Vec<(MemoryHash, f32)>, Refusal> {
        Ok(Partition::nearest(self, query)?)
    }

    async fn keyword_hits(
        &self,
        query: &KeywordQuery,
        limit: usize,
        filter: Option<Filter>,
    ) -> Result<Vec<(MemoryHash, f64)>, Refusal> {
        Ok(Partition::keyword_hits(self, query, limit, filter)?)
    }

    async fn scored(
        &self,
        memories: &[MemoryHash],
        question: (&[f32], &KeywordQuery),
        filter: Option<&Filter>,
    ) -> Result<Vec<Scored>, Refusal> {
        Ok(Partition::scored(self, memories, question, filter)?)
    }

    async fn ids_of(&self, memories: &[MemoryHash]) -> Result<Vec<MemoryId>, Refusal> {
        Ok(Partition::ids_of(self, memories)?)
    }

    async fn messages_within(&self, bounds: &[(&str, &str)]) -> Result<Vec<MemoryHash>, Refusal> {
        Ok(Partition::messages_within(self, bounds)?)
    }

    async fn surroundings(
        &self,
        vertices: Vertices,
        filter: Option<Filter>,
        now_millis: u64,
    ) -> Result<Vec<Surroundings>, Refusal> {
        Ok(match vertices {
            Vertices::WithHubs(vertices, edges_max) => {
                Partition::surroundings(self, &vertices, edges_max, filter, now_millis)?
            }
            Vertices::WithoutHubs(asks) => {
                self.surroundings_without_hubs(&asks, filter, now_millis)?
            }
        })
    }
}
