//! The answers of a partition or a pack for text search, and those of a partition for the embedding cache.

use bytes::Bytes;
use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::filter::Filter;
use engram_core::partition::{Partition, RecallQuery, Scored};
use engram_core::search::EdgeAsk;
use engram_core::text::{Term, VectorKey, document};
use engram_core::types::MemoryHash;
use engram_proto::convert::{DecodeError, keywords_from_peer, memory_to_api, sixteens};
use engram_proto::peer::{self, TextAnswer, TextQuery, text_query::Query};

use super::text_source::{TextSource, Vertices, blocking};
use crate::api::base::failure::Failure;
use crate::api::base::partition_read::{FanOut, Part, PartitionRead};

/// Bytes of content after which a page of contents to embed takes no further one.
const UNSTAGED_BYTES_MAX: usize = 1 << 20;
/// Steps of about a nanosecond to look up one term.
const TERM_STEPS: usize = 200;

impl PartitionRead for TextQuery {
    fn answer(&self, partition: &Partition) -> Result<TextAnswer, Refusal> {
        // A vector that the cache misses is only embedded again, so that lookup need not wait.
        if !matches!(self.query, Some(Query::Cached(_))) {
            partition.prepare_text()?;
        }
        let mut answer = TextAnswer::default();
        match &self.query {
            Some(Query::Unstaged(query)) => answer.unstaged = Some(unstaged(partition, query)?),
            Some(Query::Cached(query)) => {
                let filter = parse_filter(&self.filter)?;
                let keys = sixteens("keys", &query.keys)?;
                let scope = filter.as_ref().and_then(Filter::scope);
                let found =
                    partition.cached_vectors_in(scope, &Vec::from_iter(keys.map(VectorKey)));
                let cached = |(key, vector): (VectorKey, _)| peer::CachedVector {
                    key: Bytes::copy_from_slice(&key.0),
                    vector,
                };
                answer.cached = found?.into_iter().map(cached).collect();
            }
            _ => return blocking(search(partition, self)),
        }
        Ok(answer)
    }

    fn answer_within(&self, partition: &Partition, steps: usize) -> Option<TextAnswer> {
        let Some(Query::Statistics(query)) = &self.query else {
            return None;
        };
        if (query.terms.len() + 1) * TERM_STEPS > steps || !self.filter.is_empty() {
            return None;
        }
        let terms = Vec::from_iter(query.terms.iter().copied().map(Term));
        Some(TextAnswer {
            statistics: Some((&partition.try_keyword_statistics(&terms)?).into()),
            ..TextAnswer::default()
        })
    }

    fn uses_vectors(&self) -> bool {
        let question = match &self.query {
            Some(Query::Candidates(query)) => query.question.as_ref(),
            Some(Query::Scores(query)) => query.question.as_ref(),
            _ => None,
        };
        question.is_some_and(|it| !it.vector.is_empty())
    }
}

/// Each kind of text query has its own merge, in its caller.
impl FanOut for TextQuery {
    type Merged = Vec<TextAnswer>;

    fn limit(&mut self) -> Option<&mut u32> {
        match &mut self.query {
            Some(Query::Candidates(query)) => Some(&mut query.limit),
            _ => None,
        }
    }

    /// The score of a vector is its distance.
    fn ranks(answer: &TextAnswer) -> Vec<Vec<f64>> {
        let nearest = answer.nearest.iter().map(|it| it.score);
        let matching = answer.matching.iter().map(|it| -it.score);
        vec![nearest.collect(), matching.collect()]
    }

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Vec<TextAnswer>, Failure> {
        Ok(parts.into_iter().map(|part| part.answer).collect())
    }
}

/// Answers one round of a search.
pub(in crate::api) async fn search<S: TextSource>(
    source: &S,
    query: &TextQuery,
) -> Result<TextAnswer, S::Error> {
    let filter = parse_filter(&query.filter).map_err(S::invalid)?;
    let mut answer = TextAnswer::default();
    match &query.query {
        Some(Query::Statistics(query)) => {
            let terms = Vec::from_iter(query.terms.iter().copied().map(Term));
            let scope = filter.as_ref().and_then(Filter::scope);
            answer.statistics = Some((&source.keyword_statistics(scope, &terms).await?).into());
        }
        Some(Query::Candidates(query)) => return candidates(source, query, filter).await,
        Some(Query::Scores(query)) => return scores(source, query, filter.as_ref()).await,
        Some(Query::Surroundings(query)) => {
            let vertices = vertices(query).map_err(S::invalid)?;
            let found = source
                .surroundings(vertices, filter, query.now_millis)
                .await?;
            answer.surroundings = found.iter().map(Into::into).collect();
        }
        Some(Query::Cached(_) | Query::Unstaged(_)) | None => {
            return Err(S::invalid(Refusal::Invalid("unknown text query".into())));
        }
    }
    Ok(answer)
}

fn vertices(query: &peer::SurroundingsQuery) -> Result<Vertices, Refusal> {
    let vertices = hashes(&query.vertices)?;
    if query.edges_max.is_empty() {
        return Ok(Vertices::WithHubs(vertices, query.fan_max as usize));
    }
    let ask = |(vertex, edges_max): (MemoryHash, &u32)| EdgeAsk {
        vertex,
        edges_max: *edges_max as usize,
    };
    let asks = vertices.into_iter().zip(&query.edges_max).map(ask);
    Ok(Vertices::WithoutHubs(asks.collect()))
}

async fn candidates<S: TextSource>(
    source: &S,
    query: &peer::CandidatesQuery,
    filter: Option<Filter>,
) -> Result<TextAnswer, S::Error> {
    let question = question(query.question.as_ref()).map_err(S::invalid)?;
    let (mut answer, limit) = (TextAnswer::default(), query.limit as usize);
    if !question.vector.is_empty() {
        let mut nearest = RecallQuery::new(&question.vector, limit);
        nearest.filter = filter.as_ref();
        let hits = source.nearest(&nearest).await?.into_iter();
        let hits = hits.map(|(memory, distance)| (memory, f64::from(distance)));
        answer.nearest = hits.map(candidate).collect();
    }
    if !question.terms.is_empty() {
        let keywords = keywords_from_peer(question);
        let hits = source.keyword_hits(&keywords, limit, filter).await?;
        answer.matching = hits.into_iter().map(candidate).collect();
    }
    Ok(answer)
}

async fn scores<S: TextSource>(
    source: &S,
    query: &peer::ScoresQuery,
    filter: Option<&Filter>,
) -> Result<TextAnswer, S::Error> {
    let question = question(query.question.as_ref()).map_err(S::invalid)?;
    let compared = (&question.vector[..], &keywords_from_peer(question));
    let memories = hashes(&query.memories).map_err(S::invalid)?;
    let named = hashes(&query.named).map_err(S::invalid)?;
    let scored = source.scored(&memories, compared, filter).await?;
    let ids = source.ids_of(&named).await?;
    let message = |scored| scored_memory(scored, query.with_content);
    Ok(TextAnswer {
        scored: scored.into_iter().map(message).collect(),
        ids: ids.into_iter().map(String::from).collect(),
        ..TextAnswer::default()
    })
}

fn candidate((memory, score): (MemoryHash, f64)) -> peer::Candidate {
    peer::Candidate {
        memory: Bytes::copy_from_slice(&memory.0),
        score,
    }
}

fn scored_memory(scored: Scored, with_content: bool) -> peer::ScoredMemory {
    peer::ScoredMemory {
        id: scored.memory.id.to_string(),
        distance: scored.distance,
        terms: scored.terms,
        hit_id: document::hit_id(&scored.memory).unwrap_or_default(),
        memory: with_content.then(|| memory_to_api(&scored.memory, None)),
    }
}

fn unstaged(
    partition: &Partition,
    query: &peer::UnstagedQuery,
) -> Result<peer::UnstagedAnswer, Refusal> {
    let after = hashes(&query.after)?.pop();
    let page = partition.unstaged(after, query.limit as usize, UNSTAGED_BYTES_MAX)?;
    let bytes = |hash: MemoryHash| Bytes::copy_from_slice(&hash.0);
    let content = |(hash, content)| peer::UnstagedContent {
        memory: bytes(hash),
        content,
    };
    Ok(peer::UnstagedAnswer {
        contents: page.contents.into_iter().map(content).collect(),
        embeddable: page.embeddable,
        record_bytes: page.record_bytes,
        without_content: page.without_content,
        next: page.next.map(bytes).unwrap_or_default(),
        staged: partition.staged_vectors().unwrap_or(0),
    })
}

pub(in crate::api) fn question(
    question: Option<&peer::Question>,
) -> Result<&peer::Question, Refusal> {
    question.ok_or_else(|| DecodeError::Missing("the question").into())
}

pub(in crate::api) fn hashes(bytes: &[u8]) -> Result<Vec<MemoryHash>, Refusal> {
    let hashes = sixteens("hashes", bytes)?;
    Ok(hashes.map(MemoryHash).collect())
}
