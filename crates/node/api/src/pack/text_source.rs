//! A pack as the source of a text search.

use engram_cluster::routing::Refusal;
use engram_core::filter::Filter;
use engram_core::partition::{RecallQuery, Scored, Surroundings};
use engram_core::scope::Scope;
use engram_core::search::EdgeAsk;
use engram_core::text::{KeywordQuery, Statistics, Term};
use engram_core::types::{MemoryHash, MemoryId};
use engram_pack::{Error, Follow, Pack, Result};

use crate::memories::content::text_source::{TextSource, Vertices};

impl TextSource for Pack {
    type Error = Error;

    fn invalid(refusal: Refusal) -> Error {
        Error::invalid(refusal)
    }

    async fn keyword_statistics(
        &self,
        scope: Option<&Scope>,
        terms: &[Term],
    ) -> Result<Statistics> {
        Pack::keyword_statistics(self, scope, terms).await
    }

    async fn nearest(&self, query: &RecallQuery<'_>) -> Result<Vec<(MemoryHash, f32)>> {
        Pack::nearest(self, query).await
    }

    async fn keyword_hits(
        &self,
        query: &KeywordQuery,
        limit: usize,
        filter: Option<Filter>,
    ) -> Result<Vec<(MemoryHash, f64)>> {
        Pack::keyword_hits(self, query, limit, filter.as_ref()).await
    }

    async fn scored(
        &self,
        memories: &[MemoryHash],
        question: (&[f32], &KeywordQuery),
        filter: Option<&Filter>,
    ) -> Result<Vec<Scored>> {
        Pack::scored(self, memories, question, filter).await
    }

    async fn ids_of(&self, memories: &[MemoryHash]) -> Result<Vec<MemoryId>> {
        let ids = Pack::ids_of(self, memories).await?;
        Ok(ids.into_iter().flatten().collect())
    }

    async fn messages_within(&self, bounds: &[(&str, &str)]) -> Result<Vec<MemoryHash>> {
        let messages = Pack::messages_within(self, bounds).await?;
        Ok(messages.iter().map(|it| it.id.hash()).collect())
    }

    async fn surroundings(
        &self,
        vertices: Vertices,
        filter: Option<Filter>,
        now_millis: u64,
    ) -> Result<Vec<Surroundings>> {
        let (asks, skips_hubs) = match vertices {
            Vertices::WithHubs(vertices, edges_max) => {
                let ask = |vertex| EdgeAsk { vertex, edges_max };
                (vertices.into_iter().map(ask).collect(), false)
            }
            Vertices::WithoutHubs(asks) => (asks, true),
        };
        let follow = Follow {
            filter,
            now_millis,
            ..Follow::default()
        };
        Pack::surroundings(self, &asks, &follow, skips_hubs).await
    }
}
