//! Search: asks the partitions what [`Search`] needs, round by round.
//!
//! 1. Term statistics, summed so that scores do not depend on the layout.
//! 2. The nearest vectors and the best keyword matches.
//! 3. In graph mode, the associations at the seeds, and then at what those reach.
//! 4. The candidates themselves.
//!
//! Only the first round proves freshness. The others read at least as far as it did.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::partition::VertexKind;
use engram_core::search::{EdgeAnswer, EdgeAsk, Found, Hit, Mode, Scored, Search, leg_size};
use engram_core::text::{KeywordQuery, KeywordQuestion, is_name_link};
use engram_core::types::{MemoryHash, Metric};
use engram_proto::convert::{DecodeError, fixed, hashes_to_peer, question_to_peer};
use engram_proto::peer::text_query::Query;
use engram_proto::peer::{self, ScoredMemory};
use engram_proto::v1;

use super::Services;
use super::failure::{Failure, InputError};
use super::input;
use super::reads::{Reading, unfit};
use super::recall::score;
use super::token::{Freshness, Positions};
use super::vectors::Embedder;
use crate::embedding::Purpose;

/// Hits of a search that names no limit.
const SEARCH_LIMIT_DEFAULT: usize = 10;
/// Hits of a search.
pub(super) const SEARCH_LIMIT_MAX: usize = 200;
/// Chunks that a search ranks in order to find enough distinct documents.
const SEARCH_CHUNKS_MAX: usize = 1_000;
/// Bytes of the question of a search.
const QUESTION_BYTES_MAX: usize = 16 << 10;

/// What the rounds after the first share.
struct Rounds<'a> {
    reading: Reading<'a>,
    request: &'a v1::SearchRequest,
    mode: Mode,
    question: peer::Question,
}

/// The ranked hits, and what was read of their memories.
struct Ranked {
    hits: Vec<Hit>,
    memories: BTreeMap<MemoryHash, ScoredMemory>,
}

impl Services {
    pub(crate) async fn search(
        &self,
        mut request: v1::SearchRequest,
        deadline: Deadline,
    ) -> Result<v1::SearchResponse, Failure> {
        let (mode, limit) = checked(&request)?;
        let freshness = Freshness::of(request.consistency, request.token.take())?;
        let space = self
            .text_space(&request.space, &freshness, deadline)
            .await?;
        let (vector, truncated) = self
            .question_vector(&space, &request, mode, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let mut positions = Positions::default();
        let text = if mode.has_keyword_leg() {
            request.query.as_str()
        } else {
            ""
        };
        let keywords = self.keyword_query(&reading, text, &mut positions).await?;
        let rounds = Rounds {
            reading: Reading {
                freshness: &Freshness::Session(positions.clone()),
                ..reading
            },
            request: &request,
            mode,
            question: question_to_peer(vector, &keywords),
        };
        let mut chunks = limit;
        let ranked = loop {
            let mut ranked = Box::pin(self.rank(&rounds, chunks, &mut positions)).await?;
            let is_exhausted = ranked.hits.len() < chunks || chunks == SEARCH_CHUNKS_MAX;
            ranked.keep_best_of_each_document(limit);
            if ranked.hits.len() == limit || is_exhausted {
                break ranked;
            }
            chunks = (chunks * 3).min(SEARCH_CHUNKS_MAX);
        };
        let mut hits = self.hits(&rounds, ranked, &mut positions).await?;
        if request.explain {
            Box::pin(self.explain_by_episodes(&rounds.reading, &mut hits, &mut positions)).await?;
        }
        Ok(v1::SearchResponse {
            hits,
            truncated,
            token: Some(positions.token()),
        })
    }

    /// Empty if the search compares no vectors. Also says whether the question was truncated.
    async fn question_vector(
        &self,
        space: &SpaceRecord,
        request: &v1::SearchRequest,
        mode: Mode,
        deadline: Deadline,
    ) -> Result<(Vec<f32>, bool), Failure> {
        let (vector, truncated) = match Embedder::of(space) {
            _ if !mode.has_vector_leg() => return Ok((Vec::new(), false)),
            _ if !request.vector.is_empty() => (request.vector.clone(), false),
            Some(embedder) => {
                let texts = vec![request.query.clone()];
                let embedded = self
                    .embed(embedder, texts, Purpose::Query, deadline)
                    .await?;
                let embedded = embedded
                    .into_iter()
                    .next()
                    .ok_or_else(|| unfit("an embedding"))?;
                (embedded.vector, embedded.truncated)
            }
            None if mode == Mode::Vector => {
                let name = space.config.name.clone();
                return Err(Failure::NoEmbedder { name });
            }
            None => return Ok((Vec::new(), false)),
        };
        let checked = input::embedding(&space.config, vector, "")?;
        Ok((checked.components().to_vec(), truncated))
    }

    async fn keyword_query(
        &self,
        reading: &Reading<'_>,
        text: &str,
        positions: &mut Positions,
    ) -> Result<KeywordQuery, Failure> {
        let question = KeywordQuestion::new(text, reading.space.analyser().unwrap_or_default());
        let statistics = self
            .term_statistics(reading, question.terms(), positions)
            .await?;
        match statistics.pending {
            0 => Ok(question.weighted(&statistics)),
            pending => Err(Failure::IndexBuilding { pending }),
        }
    }

    async fn rank(
        &self,
        rounds: &Rounds<'_>,
        chunks: usize,
        positions: &mut Positions,
    ) -> Result<Ranked, Failure> {
        let (reading, request) = (&rounds.reading, rounds.request);
        let metric = reading.space.config.metric;
        let query = Query::Candidates(peer::CandidatesQuery {
            question: Some(rounds.question.clone()),
            limit: leg_size(rounds.mode, chunks) as u32,
        });
        let (mut nearest, mut matching) = (Vec::new(), Vec::new());
        for answer in self
            .ask_text(reading, &request.filter, query, positions)
            .await?
        {
            nearest.extend(leg(answer.nearest, |distance| {
                score(metric, distance as f32)
            })?);
            matching.extend(leg(answer.matching, |score| score)?);
        }
        let asked = (rounds.mode, chunks, request.query.as_str());
        let mut search = Search::in_scope(reading.space.scope(), asked, nearest, matching);
        while let asks = search.edges_wanted()
            && !asks.is_empty()
        {
            search.take_edges(self.edges(rounds, &asks, positions).await?);
        }
        let mut question = rounds.question.clone();
        if !request.explain {
            // The exact similarity is only shown; it costs a read for each candidate.
            question.vector.clear();
        }
        let query = Query::Scores(peer::ScoresQuery {
            question: Some(question),
            memories: hashes_to_peer(&search.candidates()),
            with_content: request.with_content,
            ..Default::default()
        });
        let answers = self
            .ask_text(reading, &request.filter, query, positions)
            .await?;
        let mut memories = BTreeMap::new();
        for memory in answers.into_iter().flat_map(|answer| answer.scored) {
            memories.insert(input::memory_id("id", &memory.id)?.hash(), memory);
        }
        let found = Vec::from_iter(memories.iter().map(|(hash, it)| found(metric, *hash, it)));
        let hits = search.finish(&found);
        Ok(Ranked { hits, memories })
    }

    async fn edges(
        &self,
        rounds: &Rounds<'_>,
        asks: &[EdgeAsk],
        positions: &mut Positions,
    ) -> Result<EdgeAnswer, Failure> {
        let filter = &rounds.request.filter;
        let around = self.surroundings_without_hubs(&rounds.reading, filter, asks, positions);
        let mut answer = EdgeAnswer::default();
        for (EdgeAsk { vertex, .. }, around) in asks.iter().zip(around.await?) {
            // A name can be missing if it was removed while a new link to it was on its way.
            let is_linked_as_name = || around.edges.iter().any(|it| is_name_link(&it.relation));
            match around.kind {
                VertexKind::Memory => answer.visible.push(*vertex),
                VertexKind::Name => {}
                VertexKind::Absent if is_linked_as_name() => {}
                VertexKind::Absent | VertexKind::Hidden => {
                    answer.hidden.push(*vertex);
                    continue;
                }
            }
            answer.edges.extend(around.edges);
        }
        Ok(answer)
    }

    async fn hits(
        &self,
        rounds: &Rounds<'_>,
        Ranked { hits, mut memories }: Ranked,
        positions: &mut Positions,
    ) -> Result<Vec<v1::SearchHit>, Failure> {
        let explains = rounds.request.explain;
        let mut ids = BTreeMap::new();
        let paths = hits.iter().filter(|_| explains).flat_map(|hit| &hit.path);
        let on_paths = paths.flat_map(|path| path.steps.iter().map(|it| it.to).chain([path.start]));
        let named = Vec::from_iter(BTreeSet::from_iter(on_paths));
        for id in self.ids_of(&rounds.reading, &named, positions).await? {
            ids.insert(input::memory_id("id", &id)?.hash(), id);
        }
        let message = |hit: Hit| {
            let stored = memories.remove(&hit.memory)?;
            Some(v1::SearchHit {
                id: shown_id(&stored).to_owned(),
                score: hit.score,
                memory: stored.memory,
                explanation: explains.then(|| explanation(&hit, &ids)),
            })
        };
        Ok(hits.into_iter().filter_map(message).collect())
    }
}

impl Ranked {
    fn keep_best_of_each_document(&mut self, limit: usize) {
        let mut seen = BTreeSet::new();
        let id = |hit: &Hit| self.memories.get(&hit.memory).map(shown_id);
        self.hits
            .retain(|hit| id(hit).is_some_and(|id| seen.insert(id)));
        self.hits.truncate(limit);
    }
}

fn checked(request: &v1::SearchRequest) -> Result<(Mode, usize), InputError> {
    let mode = match v1::SearchMode::try_from(request.mode) {
        Ok(v1::SearchMode::Unspecified | v1::SearchMode::Graph) => Mode::Graph,
        Ok(v1::SearchMode::Vector) => Mode::Vector,
        Ok(v1::SearchMode::Keyword) => Mode::Keyword,
        Ok(v1::SearchMode::Fused) => Mode::Fused,
        Err(_) => return Err(DecodeError::NotUnderstood("the search mode").into()),
    };
    input::at_most(
        "the query",
        "bytes",
        request.query.len(),
        QUESTION_BYTES_MAX,
    )?;
    if request.query.trim().is_empty() && (request.vector.is_empty() || !mode.has_vector_leg()) {
        return Err(InputError::Missing("the query"));
    }
    input::at_most(
        "the limit",
        "hits",
        request.limit as usize,
        SEARCH_LIMIT_MAX,
    )?;
    input::filter(&request.filter)?;
    Ok(match request.limit {
        0 => (mode, SEARCH_LIMIT_DEFAULT),
        limit => (mode, limit as usize),
    })
}

fn leg(hits: Vec<peer::Candidate>, score: impl Fn(f64) -> f64) -> Result<Vec<Scored>, Failure> {
    let scored = |hit: peer::Candidate| {
        let memory = fixed("a hash", &hit.memory).map_err(|_| unfit("a search"))?;
        Ok(Scored {
            memory: MemoryHash(memory),
            score: score(hit.score),
        })
    };
    hits.into_iter().map(scored).collect()
}

fn found(metric: Metric, memory: MemoryHash, stored: &ScoredMemory) -> Found {
    Found {
        memory,
        vector: stored.distance.map(|distance| score(metric, distance)),
        terms: stored.terms.clone(),
    }
}

fn shown_id(memory: &ScoredMemory) -> &str {
    match memory.hit_id.as_str() {
        "" => &memory.id,
        document => document,
    }
}

fn explanation(hit: &Hit, ids: &BTreeMap<MemoryHash, String>) -> v1::SearchExplanation {
    let id = |hash| ids.get(&hash).cloned().unwrap_or_default();
    let mut path = Vec::new();
    if let Some(found) = &hit.path {
        path.push(v1::WalkStep {
            id: id(found.start),
            ..Default::default()
        });
        path.extend(found.steps.iter().map(|step| v1::WalkStep {
            id: id(step.to),
            relation: step.edge.relation.to_string(),
            weight: step.edge.weight.to_decimal(),
            reversed: step.edge.is_reversed,
        }));
    }
    v1::SearchExplanation {
        vector: hit.vector,
        keyword: hit.keyword,
        relevance: hit.relevance,
        activation: hit.activation,
        path,
        ..Default::default()
    }
}
