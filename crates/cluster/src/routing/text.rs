//! One partition's answers for text search and the embedding cache. Blocking.

use bytes::Bytes;
use engram_core::filter::Filter;
use engram_core::partition::{Partition, RecallQuery, Scored};
use engram_core::search::EdgeAsk;
use engram_core::text::{Term, VectorKey, document};
use engram_core::types::MemoryHash;
use engram_proto::convert::{DecodeError, keywords_from_peer, memory_to_api, sixteens};
use engram_proto::peer::{self, TextAnswer, text_query::Query};

use super::answer::{filter, refuse};
use super::refusal::Refusal;

/// Bytes of content after which a page of contents to embed takes no further one.
const UNSTAGED_BYTES_MAX: usize = 1 << 20;
/// Steps of about a nanosecond to look up one term.
const TERM_STEPS: usize = 200;

pub(super) fn answer(
    partition: &Partition,
    query: &peer::TextQuery,
) -> Result<TextAnswer, Refusal> {
    let filter = filter(&query.filter)?;
    // A branch without its index caches no vectors, and its parent has most of them.
    if !matches!(query.query, Some(Query::Cached(_))) {
        partition.prepare_text().map_err(refuse)?;
    }
    let mut answer = TextAnswer::default();
    match (query.query.as_ref()).ok_or_else(|| Refusal::Invalid("unknown text query".into()))? {
        Query::Statistics(query) => {
            let terms = Vec::from_iter(query.terms.iter().copied().map(Term));
            answer.statistics = Some((&partition.keyword_statistics(&terms)).into());
        }
        Query::Candidates(query) => return candidates(partition, query, filter),
        Query::Surroundings(query) => answer.surroundings = surroundings(partition, query, filter)?,
        Query::Scores(query) => return scores(partition, query, filter.as_ref()),
        Query::Unstaged(query) => answer.unstaged = Some(unstaged(partition, query)?),
        Query::Cached(query) => {
            let keys = sixteens("keys", &query.keys).map_err(invalid)?;
            let found = partition.cached_vectors(&Vec::from_iter(keys.map(VectorKey)));
            let cached = |(key, vector): (VectorKey, _)| peer::CachedVector {
                key: Bytes::copy_from_slice(&key.0),
                vector,
            };
            answer.cached = found.map_err(refuse)?.into_iter().map(cached).collect();
        }
    }
    Ok(answer)
}

/// The answer of [`answer`], if it can be given without blocking and within `steps`.
pub(super) fn answer_within(
    partition: &Partition,
    query: &peer::TextQuery,
    steps: usize,
) -> Option<TextAnswer> {
    let Some(Query::Statistics(query)) = &query.query else {
        return None;
    };
    if (query.terms.len() + 1) * TERM_STEPS > steps {
        return None;
    }
    let terms = Vec::from_iter(query.terms.iter().copied().map(Term));
    Some(TextAnswer {
        statistics: Some((&partition.try_keyword_statistics(&terms)?).into()),
        ..TextAnswer::default()
    })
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
    Ok(found.map_err(refuse)?.iter().map(Into::into).collect())
}

fn candidates(
    partition: &Partition,
    query: &peer::CandidatesQuery,
    filter: Option<Filter>,
) -> Result<TextAnswer, Refusal> {
    let (question, limit) = (question(query.question.as_ref())?, query.limit as usize);
    let candidate = |(memory, score): (MemoryHash, f64)| peer::Candidate {
        memory: Bytes::copy_from_slice(&memory.0),
        score,
    };
    let mut answer = TextAnswer::default();
    if !question.vector.is_empty() {
        let mut nearest = RecallQuery::new(&question.vector, limit);
        nearest.filter = filter.as_ref();
        let hits = partition.nearest(&nearest).map_err(refuse)?.into_iter();
        let hits = hits.map(|(memory, distance)| (memory, f64::from(distance)));
        answer.nearest = hits.map(candidate).collect();
    }
    if !question.terms.is_empty() {
        let hits = partition.keyword_hits(&keywords_from_peer(question), limit, filter);
        answer.matching = hits.map_err(refuse)?.into_iter().map(candidate).collect();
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
    let message = |scored: Scored| peer::ScoredMemory {
        id: scored.memory.id.to_string(),
        distance: scored.distance,
        terms: scored.terms,
        hit_id: document::hit_id(&scored.memory).unwrap_or_default(),
        memory: (query.with_content).then(|| memory_to_api(&scored.memory, None)),
    };
    let ids = partition.ids_of(&hashes(&query.named)?).map_err(refuse)?;
    Ok(TextAnswer {
        scored: scored.map_err(refuse)?.into_iter().map(message).collect(),
        ids: ids.iter().map(ToString::to_string).collect(),
        ..TextAnswer::default()
    })
}

fn unstaged(
    partition: &Partition,
    query: &peer::UnstagedQuery,
) -> Result<peer::UnstagedAnswer, Refusal> {
    let after = hashes(&query.after)?.pop();
    let page = partition
        .unstaged(after, query.limit as usize, UNSTAGED_BYTES_MAX)
        .map_err(refuse)?;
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

fn question(question: Option<&peer::Question>) -> Result<&peer::Question, Refusal> {
    question.ok_or_else(|| invalid(DecodeError::Missing("the question")))
}

fn hashes(bytes: &[u8]) -> Result<Vec<MemoryHash>, Refusal> {
    let hashes = sixteens("hashes", bytes).map_err(invalid)?;
    Ok(hashes.map(MemoryHash).collect())
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to map_err")]
fn invalid(error: DecodeError) -> Refusal {
    Refusal::Invalid(error.to_string())
}
