//! One partition's answers for text search and the embedding cache. Blocking.

use bytes::Bytes;
use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::filter::Filter;
use engram_core::partition::{Partition, RecallQuery, Scored};
use engram_core::search::EdgeAsk;
use engram_core::text::{Term, VectorKey, document};
use engram_core::types::MemoryHash;
use engram_proto::convert::{DecodeError, keywords_from_peer, memory_to_api, sixteens};
use engram_proto::peer::{self, TextAnswer, TextQuery, text_query::Query};

use crate::api::base::failure::Failure;
use crate::api::base::partition_read::{FanOut, Part, PartitionRead};

/// Bytes of content after which a page of contents to embed takes no further one.
const UNSTAGED_BYTES_MAX: usize = 1 << 20;
/// Steps of about a nanosecond to look up one term.
const TERM_STEPS: usize = 200;

impl PartitionRead for TextQuery {
    fn answer(&self, partition: &Partition) -> Result<TextAnswer, Refusal> {
        let filter = parse_filter(&self.filter)?;
        // A vector that the cache misses is only embedded again, so that lookup need not wait.
        if !matches!(self.query, Some(Query::Cached(_))) {
            partition.prepare_text()?;
        }
        let mut answer = TextAnswer::default();
        match (self.query.as_ref()).ok_or_else(|| Refusal::Invalid("unknown text query".into()))? {
            Query::Statistics(query) => {
                let terms = Vec::from_iter(query.terms.iter().copied().map(Term));
                let statistics = match filter.as_ref().and_then(Filter::scope) {
                    Some(scope) => partition.keyword_statistics_of(scope, &terms)?,
                    None => partition.keyword_statistics(&terms),
                };
                answer.statistics = Some((&statistics).into());
            }
            Query::Candidates(query) => return candidates(partition, query, filter),
            Query::Surroundings(query) => {
                answer.surroundings = surroundings(partition, query, filter)?
            }
            Query::Scores(query) => return scores(partition, query, filter.as_ref()),
            Query::Unstaged(query) => answer.unstaged = Some(unstaged(partition, query)?),
            Query::Cached(query) => {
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

fn surroundings(
    partition: &Partition,
    query: &peer::SurroundingsQuery,
    filter: Option<Filter>,
) -> Result<Vec<peer::Surroundings>, Refusal> {
    let vertices = hashes(&query.vertices)?;
    let found = if query.edges_max.is_empty() {
        partition.surroundings(&vertices, query.fan_max as usize, filter, query.now_millis)
    } else {
        let ask = |(vertex, edges_max): (MemoryHash, &u32)| EdgeAsk {
            vertex,
            edges_max: *edges_max as usize,
        };
        let asks = Vec::from_iter(vertices.into_iter().zip(&query.edges_max).map(ask));
        partition.surroundings_without_hubs(&asks, filter, query.now_millis)
    };
    Ok(found?.iter().map(Into::into).collect())
}

fn candidates(
    partition: &Partition,
    query: &peer::CandidatesQuery,
    filter: Option<Filter>,
) -> Result<TextAnswer, Refusal> {
    let (question, limit) = (question(query.question.as_ref())?, query.limit as usize);
    let mut answer = TextAnswer::default();
    if !question.vector.is_empty() {
        let mut nearest = RecallQuery::new(&question.vector, limit);
        nearest.filter = filter.as_ref();
        let hits = partition.nearest(&nearest)?.into_iter();
        let hits = hits.map(|(memory, distance)| (memory, f64::from(distance)));
        answer.nearest = hits.map(candidate).collect();
    }
    if !question.terms.is_empty() {
        let hits = partition.keyword_hits(&keywords_from_peer(question), limit, filter);
        answer.matching = hits?.into_iter().map(candidate).collect();
    }
    Ok(answer)
}

fn scores(
    partition: &Partition,
    query: &peer::ScoresQuery,
    filter: Option<&Filter>,
) -> Result<TextAnswer, Refusal> {
    let question = question(query.question.as_ref())?;
    let compared = (&question.vector[..], &keywords_from_peer(question));
    let scored = partition.scored(&hashes(&query.memories)?, compared, filter);
    let message = |scored| scored_memory(scored, query.with_content);
    let ids = partition.ids_of(&hashes(&query.named)?)?;
    Ok(TextAnswer {
        scored: scored?.into_iter().map(message).collect(),
        ids: ids.iter().map(ToString::to_string).collect(),
        ..TextAnswer::default()
    })
}

pub(in crate::api) fn candidate((memory, score): (MemoryHash, f64)) -> peer::Candidate {
    peer::Candidate {
        memory: Bytes::copy_from_slice(&memory.0),
        score,
    }
}

pub(in crate::api) fn scored_memory(scored: Scored, with_content: bool) -> peer::ScoredMemory {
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
