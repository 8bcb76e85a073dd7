//! Recall: all partitions are asked at once, their answers merged by distance.

use engram_cluster::routing::{Deadline, Refusal, parse_filter};
use engram_core::index::DEFAULT_EFFORT;
use engram_core::partition::{self, Lock, Partition, ReadError, RecalledId};
use engram_core::search::score;
use engram_core::types::SpaceConfig;
use engram_core::{limits, planted};
use engram_proto::convert::memory_to_api;
use engram_proto::peer::{RecallAnswer, RecallHit, RecallQuery};
use engram_proto::v1;
use engram_proto::v1::recall_request::Query as Like;

use super::MemoriesRoom;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::nearest::{compared_with, merged, nothing_to_be_near_to};
use crate::base::partition_read::{FanOut, Part, PartitionRead, holds_matches};
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// Results of a recall that names no limit.
const RECALL_LIMIT_DEFAULT: u32 = 10;
/// Below this effort a walk too often ends far from the query, however few results it needs.
const SHARED_EFFORT_MIN: u32 = 32;

impl MemoriesRoom {
    pub(crate) async fn recall(
        &self,
        request: v1::RecallRequest,
        deadline: Deadline,
    ) -> Result<v1::RecallResponse, Failure> {
        let limit = if request.limit == 0 {
            RECALL_LIMIT_DEFAULT
        } else {
            request.limit
        };
        input::at_most(
            "the limit",
            "results",
            limit as usize,
            limits::RECALL_LIMIT_MAX,
        )?;
        let effort = request.effort;
        input::at_most(
            "the effort",
            "candidates",
            effort as usize,
            limits::SEARCH_EFFORT_MAX,
        )?;
        input::filter(&request.filter)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let mut positions = Positions::default();
        let model = &request.embedding_model;
        let (vector, without) = match request.query {
            Some(Like::Vector(vector)) => (compared_with(&space, vector, model)?, String::new()),
            Some(Like::Like(id)) => (
                self.base.vector_of(&reading, &id, &mut positions).await?,
                id,
            ),
            None => return Err(nothing_to_be_near_to().into()),
        };
        let query = RecallQuery {
            vector,
            limit,
            effort,
            filter: request.filter,
            without,
            with_content: request.with_content,
        };
        let hits = self.base.gather(&reading, query, &mut positions).await?;
        let by_confidence = request.scale_by_confidence;
        let hits = scored(&space.config, hits, by_confidence);
        Ok(v1::RecallResponse {
            hits,
            token: Some(positions.token()),
        })
    }
}

impl PartitionRead for RecallQuery {
    fn answer(&self, partition: &Partition) -> Result<RecallAnswer, Refusal> {
        search(self, |query| match self.with_content {
            true => partition.recall(query).map(|it| with_memories(it.hits)),
            false => partition.recall_ids(query).map(without_memories),
        })
    }

    fn answer_within(&self, partition: &Partition, steps: usize) -> Option<RecallAnswer> {
        search(self, |query| {
            let hits = match self.with_content {
                true => partition
                    .recall_within(query, steps)
                    .map(|it| with_memories(it.hits)),
                false => partition
                    .recall_ids_within(query, steps)
                    .map(without_memories),
            };
            hits.ok_or(ReadError::CalledOff)
        })
        .ok()
    }

    fn uses_vectors(&self) -> bool {
        true
    }

    fn awaits(&self, lock: &Lock) -> bool {
        holds_matches(lock, &self.filter)
    }
}

impl FanOut for RecallQuery {
    type Merged = Vec<RecallHit>;

    fn limit(&mut self) -> Option<&mut u32> {
        Some(&mut self.limit)
    }

    /// Each graph is smaller, and fewer of its vectors are wanted. An effort that the caller chose stays.
    fn share_effort(&mut self, partitions: usize) {
        if self.effort == 0 && self.filter.is_empty() {
            let effort = DEFAULT_EFFORT as f64 / (partitions as f64).sqrt();
            self.effort = (effort.ceil() as u32).max(SHARED_EFFORT_MIN);
        }
    }

    fn ranks(answer: &RecallAnswer) -> Vec<Vec<f64>> {
        vec![answer.hits.iter().map(|hit| hit.distance.into()).collect()]
    }

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Vec<RecallHit>, Failure> {
        let hits = parts.into_iter().flat_map(|part| part.answer.hits);
        Ok(merged(hits.collect(), self.limit as usize))
    }
}

fn search(
    query: &RecallQuery,
    recall: impl FnOnce(&partition::RecallQuery<'_>) -> Result<Vec<RecallHit>, ReadError>,
) -> Result<RecallAnswer, Refusal> {
    let filter = parse_filter(&query.filter)?;
    let without = (!query.without.is_empty())
        .then(|| input::memory_id("the id", &query.without))
        .transpose()?;
    let hits = recall(&partition::RecallQuery {
        vector: &query.vector,
        limit: query.limit as usize,
        effort: query.effort as usize,
        filter: filter
            .as_ref()
            .filter(|_| !planted!("recall-without-filter")),
        exclude: without.as_ref(),
    })?;
    Ok(RecallAnswer { hits })
}

pub(crate) fn with_memories(hits: Vec<partition::RecallHit>) -> Vec<RecallHit> {
    let hits = hits.into_iter().map(|hit| RecallHit {
        id: hit.memory.id.as_str().to_owned(),
        distance: hit.distance,
        confidence: hit.memory.confidence.to_f64(),
        memory: Some(memory_to_api(&hit.memory, None)),
    });
    hits.collect()
}

fn without_memories(recalled: Vec<RecalledId>) -> Vec<RecallHit> {
    let hits = recalled.into_iter().map(|hit| RecallHit {
        id: hit.id,
        distance: hit.distance,
        confidence: hit.confidence.to_f64(),
        memory: None,
    });
    hits.collect()
}

/// Distances as scores.
fn scored(config: &SpaceConfig, hits: Vec<RecallHit>, by_confidence: bool) -> Vec<v1::Hit> {
    let mut hits: Vec<v1::Hit> = hits
        .into_iter()
        .map(|hit| {
            let score = score(config.metric, hit.distance);
            let score = if by_confidence {
                weighed(score, hit.confidence)
            } else {
                score
            };
            v1::Hit {
                id: hit.id,
                score,
                memory: hit.memory,
            }
        })
        .collect();
    if by_confidence {
        hits.sort_by(|one, other| {
            other
                .score
                .total_cmp(&one.score)
                .then_with(|| one.id.cmp(&other.id))
        });
    }
    hits
}

/// Less confidence never raises a score, whatever its sign.
fn weighed(score: f64, confidence: f64) -> f64 {
    if score >= 0.0 {
        score * confidence
    } else {
        (score / confidence).max(f64::MIN)
    }
}

#[cfg(test)]
mod tests {
    use engram_core::types::{Decay, IndexParameters, Metric, SpaceId};

    use super::*;

    fn hit(id: &str, distance: f32, confidence: f64) -> RecallHit {
        RecallHit {
            id: id.into(),
            distance,
            confidence,
            memory: None,
        }
    }

    fn config(metric: Metric) -> SpaceConfig {
        SpaceConfig {
            space: SpaceId(1),
            name: "s".into(),
            dimension: 2,
            metric,
            index: IndexParameters::new(1),
            embedding_model: String::new(),
            decay: Decay::None,
        }
    }

    fn names(hits: &[v1::Hit]) -> Vec<&str> {
        hits.iter().map(|hit| hit.id.as_str()).collect()
    }

    #[test]
    fn partitions_merge_by_distance_then_id() {
        let hits = vec![hit("b", 0.5, 1.0), hit("c", 0.1, 1.0), hit("a", 0.5, 1.0)];
        let merged = merged(hits, 2);
        let ids: Vec<_> = merged.iter().map(|hit| hit.id.as_str()).collect();
        assert_eq!(ids, ["c", "a"]);
    }

    #[test]
    fn partitions_share_only_the_default_effort_without_a_filter() {
        let shared = |effort, filter: &str, partitions| {
            let mut query = RecallQuery {
                effort,
                filter: filter.into(),
                ..Default::default()
            };
            query.share_effort(partitions);
            query.effort as usize
        };
        assert_eq!(shared(0, "", 4), DEFAULT_EFFORT / 2);
        assert_eq!(shared(0, "", 1_024), SHARED_EFFORT_MIN as usize);
        assert_eq!(shared(200, "", 4), 200);
        assert_eq!(shared(0, "label = 'a'", 4), 0);
    }

    #[test]
    fn scores_grow_with_nearness() {
        let hits = || vec![hit("near", 0.25, 1.0), hit("far", 1.5, 1.0)];
        let cosine = scored(&config(Metric::Cosine), hits(), false);
        assert_eq!((cosine[0].score, cosine[1].score), (0.75, -0.5));
        let l2 = scored(&config(Metric::L2), hits(), false);
        assert_eq!((l2[0].score, l2[1].score), (-0.25, -1.5));
    }

    #[test]
    fn confidence_lowers_scores_of_either_sign() {
        let hits = vec![
            hit("sure", 1.0, 1.0),
            hit("unsure", 0.9, 0.5),
            hit("void", 0.1, 0.0),
        ];
        let l2 = scored(&config(Metric::L2), hits, true);
        assert_eq!(names(&l2), ["sure", "unsure", "void"]);
        assert!(l2.iter().all(|hit| hit.score.is_finite()));
    }
}
