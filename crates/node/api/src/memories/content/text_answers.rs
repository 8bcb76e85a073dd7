//! The reads of text search, which a partition or a pack answers, and those of the embedding cache and a change of model.

use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::filter::Filter;
use engram_core::partition::{Partition, RecallQuery, Scored, Surroundings, Unstaged};
use engram_core::text::{KeywordQuery, Statistics, Term, VectorKey, document};
use engram_core::types::{MemoryHash, MemoryId};
use engram_proto::convert::memory_to_api;
use engram_proto::v1;
use serde::{Deserialize, Serialize};

use super::text_source::{TextSource, Vertices, blocking};
use crate::base::failure::Failure;
use crate::base::partition_read::{FanOut, Part, PartitionRead};

/// Bytes of content after which a page of contents to embed takes no further one.
const UNSTAGED_BYTES_MAX: usize = 1 << 20;
/// Steps of about a nanosecond to look up one term.
const TERM_STEPS: usize = 200;

/// A question as partitions compare it. Either half may be empty.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Question {
    pub vector: Vec<f32>,
    pub keywords: KeywordQuery,
}

/// Only the scope of its filter counts.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StatisticsQuery {
    pub filter: String,
    pub terms: Vec<Term>,
}

impl StatisticsQuery {
    pub async fn answer_from<S: TextSource>(&self, source: &S) -> Result<Statistics, S::Error> {
        let filter = parse_filter(&self.filter).map_err(S::invalid)?;
        let scope = filter.as_ref().and_then(Filter::scope);
        source.keyword_statistics(scope, &self.terms).await
    }
}

impl PartitionRead for StatisticsQuery {
    fn answer(&self, partition: &Partition) -> Result<Statistics, Refusal> {
        partition.prepare_text()?;
        blocking(self.answer_from(partition))
    }

    fn answer_within(&self, partition: &Partition, steps: usize) -> Option<Statistics> {
        if (self.terms.len() + 1) * TERM_STEPS > steps || !self.filter.is_empty() {
            return None;
        }
        partition.try_keyword_statistics(&self.terms)
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CandidatesQuery {
    pub filter: String,
    pub question: Question,
    pub limit: u32,
}

/// Those of one partition, or of one after the other.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Candidates {
    /// Nearest first, with their distances.
    pub nearest: Vec<(MemoryHash, f32)>,
    /// Best first, with their BM25 scores.
    pub matching: Vec<(MemoryHash, f64)>,
}

impl CandidatesQuery {
    pub async fn answer_from<S: TextSource>(&self, source: &S) -> Result<Candidates, S::Error> {
        let filter = parse_filter(&self.filter).map_err(S::invalid)?;
        let Question { vector, keywords } = &self.question;
        let (mut answer, limit) = (Candidates::default(), self.limit as usize);
        if !vector.is_empty() {
            let mut nearest = RecallQuery::new(vector, limit);
            nearest.filter = filter.as_ref();
            answer.nearest = source.nearest(&nearest).await?;
        }
        if !keywords.terms.is_empty() {
            answer.matching = source.keyword_hits(keywords, limit, filter).await?;
        }
        Ok(answer)
    }
}

impl PartitionRead for CandidatesQuery {
    fn answer(&self, partition: &Partition) -> Result<Candidates, Refusal> {
        partition.prepare_text()?;
        blocking(self.answer_from(partition))
    }

    fn uses_vectors(&self) -> bool {
        !self.question.vector.is_empty()
    }
}

impl FanOut for CandidatesQuery {
    type Merged = Candidates;

    fn limit(&mut self) -> Option<&mut u32> {
        Some(&mut self.limit)
    }

    fn ranks(answer: &Candidates) -> Vec<Vec<f64>> {
        let nearest = answer.nearest.iter().map(|it| f64::from(it.1));
        let matching = answer.matching.iter().map(|it| -it.1);
        vec![nearest.collect(), matching.collect()]
    }

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Candidates, Failure> {
        let mut all = Candidates::default();
        for part in parts {
            all.nearest.extend(part.answer.nearest);
            all.matching.extend(part.answer.matching);
        }
        Ok(all)
    }
}

/// Scores those of the memories that the partition has, and that pass the filter.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct ScoresQuery {
    pub filter: String,
    pub question: Question,
    pub memories: Vec<MemoryHash>,
    pub with_content: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ScoredMemory {
    pub id: MemoryId,
    pub distance: Option<f32>,
    /// What each term of the question adds to its BM25 score.
    pub terms: Vec<f64>,
    /// The document under whose id the memory is returned, if not under its own.
    pub hit_id: Option<String>,
    #[serde(with = "as_protobuf")]
    pub memory: Option<v1::Memory>,
}

/// The record of the engine's `Memory` lacks some of its fields, so the API's message travels instead.
mod as_protobuf {
    use engram_proto::v1::Memory;
    use prost::Message as _;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    pub fn serialize<S: Serializer>(memory: &Option<Memory>, to: S) -> Result<S::Ok, S::Error> {
        memory.as_ref().map(Memory::encode_to_vec).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Memory>, D::Error> {
        let memory = Option::<&[u8]>::deserialize(from)?.map(Memory::decode);
        memory.transpose().map_err(D::Error::custom)
    }
}

impl ScoresQuery {
    pub async fn answer_from<S: TextSource>(
        &self,
        source: &S,
    ) -> Result<Vec<ScoredMemory>, S::Error> {
        let filter = parse_filter(&self.filter).map_err(S::invalid)?;
        let compared = (&self.question.vector[..], &self.question.keywords);
        let scored = source
            .scored(&self.memories, compared, filter.as_ref())
            .await?;
        let memory = |scored: Scored| ScoredMemory {
            distance: scored.distance,
            terms: scored.terms,
            hit_id: document::hit_id(&scored.memory).filter(|it| !it.is_empty()),
            memory: (self.with_content).then(|| memory_to_api(&scored.memory, None)),
            id: scored.memory.id,
        };
        Ok(scored.into_iter().map(memory).collect())
    }
}

impl PartitionRead for ScoresQuery {
    fn answer(&self, partition: &Partition) -> Result<Vec<ScoredMemory>, Refusal> {
        partition.prepare_text()?;
        blocking(self.answer_from(partition))
    }

    fn uses_vectors(&self) -> bool {
        !self.question.vector.is_empty()
    }
}

/// Asks for the ids of those memories that the partition has.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct IdsQuery(pub Vec<MemoryHash>);

impl PartitionRead for IdsQuery {
    fn answer(&self, partition: &Partition) -> Result<Vec<MemoryId>, Refusal> {
        partition.prepare_text()?;
        Ok(partition.ids_of(&self.0)?)
    }
}

/// The answer has one entry for each vertex, of whichever partition, in their order.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SurroundingsQuery {
    pub filter: String,
    pub vertices: Vertices,
    pub now_millis: u64,
}

impl SurroundingsQuery {
    pub async fn answer_from<S: TextSource>(
        &self,
        source: &S,
    ) -> Result<Vec<Surroundings>, S::Error> {
        let filter = parse_filter(&self.filter).map_err(S::invalid)?;
        (source.surroundings(self.vertices.clone(), filter, self.now_millis)).await
    }
}

impl PartitionRead for SurroundingsQuery {
    fn answer(&self, partition: &Partition) -> Result<Vec<Surroundings>, Refusal> {
        partition.prepare_text()?;
        blocking(self.answer_from(partition))
    }
}

/// Only the scope of its filter counts.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CachedQuery {
    pub filter: String,
    pub keys: Vec<VectorKey>,
}

pub(crate) type CachedVectors = Vec<(VectorKey, Vec<f32>)>;

impl PartitionRead for CachedQuery {
    /// A vector that the cache misses is only embedded again, so this does not wait for the keyword index.
    fn answer(&self, partition: &Partition) -> Result<CachedVectors, Refusal> {
        let filter = parse_filter(&self.filter)?;
        Ok(partition.cached_vectors(filter.as_ref().and_then(Filter::scope), &self.keys)?)
    }
}

/// Asks for a page of the contents that have no vector of the new model yet, and for the number of staged vectors.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct UnstagedQuery {
    pub after: Option<MemoryHash>,
    /// Most contents; with 0 the page only counts.
    pub limit: u32,
}

impl PartitionRead for UnstagedQuery {
    fn answer(&self, partition: &Partition) -> Result<(Unstaged, u64), Refusal> {
        partition.prepare_text()?;
        let page = partition.unstaged(self.after, self.limit as usize, UNSTAGED_BYTES_MAX)?;
        Ok((page, partition.staged_vectors().unwrap_or(0)))
    }
}

#[cfg(test)]
mod tests {
    use engram_proto::convert::{decode_record, encode_record};

    use super::*;

    #[test]
    fn a_scored_memory_keeps_its_content_between_nodes() {
        let whole = v1::Memory {
            content: "Ann drinks tea. ".repeat(20),
            ..Default::default()
        };
        for memory in [None, Some(whole)] {
            let sent = ScoredMemory {
                id: MemoryId::new("ann").unwrap(),
                distance: Some(0.5),
                terms: vec![1.5],
                hit_id: None,
                memory,
            };
            let received: ScoredMemory = decode_record(&encode_record(&sent)).unwrap();
            assert_eq!(received.memory, sent.memory);
        }
    }
}
