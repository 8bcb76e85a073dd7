//! Search: asks the partitions what [`Search`] needs, round by round.
//!
//! 1. Term statistics, summed so that scores do not depend on the layout.
//! 2. The nearest vectors and the best keyword matches.
//! 3. In graph mode, the associations at the seeds, and then at what those reach. For messages, their [`turns`].
//! 4. The candidates themselves, which [`order`] puts in their final order.
//!
//! Only the first round proves freshness. The others read at least as far as it did.

mod dated;
mod options;
mod order;
mod turns;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::conversation::{HAS_MESSAGES, HAS_VALIDITY, MESSAGE_LABEL};
pub(crate) use engram_core::limits::SEARCH_LIMIT_MAX;
use engram_core::limits::{QUESTION_BYTES_MAX, SEARCH_CHUNKS_MAX};
use engram_core::partition::VertexKind;
use engram_core::search::conversation::{self, LEG_DEPTH, Turns};
use engram_core::search::relevance::{RELEVANT_FROM, Scale};
use engram_core::search::{EdgeAnswer, EdgeAsk, Found, Hit, Mode, Scored, Search, leg_size, score};
use engram_core::text::{KeywordQuery, KeywordQuestion, Terms, is_name_link};
use engram_core::types::{MemoryHash, Metric};
use engram_proto::convert::DecodeError;
use engram_proto::v1;

use self::options::{Options, both};
pub(crate) use self::turns::TurnsQuery;
use super::TextRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::nearest::compared_with;
use crate::base::reads::{Reading, unfit};
use crate::base::token::{Freshness, Positions};
use crate::embedding::Purpose;
use crate::memories::content::text_answers::{
    CandidatesQuery, Question, ScoredMemory, ScoresQuery,
};
use crate::memories::content::vectors::Embedder;

/// Hits of a search that names no limit.
const SEARCH_LIMIT_DEFAULT: u32 = 10;

/// What the first round finds out.
struct Survey {
    keywords: KeywordQuery,
    scale: Scale,
    has_messages: bool,
    has_validity: bool,
}

impl Survey {
    fn question(&self, vector: Vec<f32>) -> Question {
        let keywords = self.keywords.clone();
        Question { vector, keywords }
    }
}

/// What the rounds after the first share.
struct Rounds<'a> {
    reading: Reading<'a>,
    /// Its filter includes the conditions on time.
    request: &'a v1::SearchRequest,
    options: Options,
    mode: Mode,
    question: Question,
    survey: Survey,
}

/// The ranked hits, and what was read of their memories.
struct Ranked {
    hits: Vec<Hit>,
    memories: BTreeMap<MemoryHash, ScoredMemory>,
    turns: Turns,
}

impl TextRoom {
    pub(crate) async fn search(
        &self,
        mut request: v1::SearchRequest,
        deadline: Deadline,
    ) -> Result<v1::SearchResponse, Failure> {
        let (mode, limit) = checked(&request)?;
        let freshness = Freshness::of(request.consistency, request.token.take())?;
        let space = self
            .memories
            .text_space(&request.space, &freshness, deadline)
            .await?;
        let clock = self.base.seams().clock.wall_millis();
        let past = space.as_of.as_ref().map(|point| point.cursor.millis);
        let past = past.or_else(|| self.base.pack()?.origin().past_millis());
        let options = Options::checked(&request, past, clock)?;
        let reading = Reading::new(&space, &freshness, deadline);
        let mut positions = Positions::default();
        let (survey, (vector, truncated)) =
            Box::pin(self.analyse(&reading, (&request, mode), &mut positions)).await?;
        options.narrow(&mut request.filter, survey.has_validity);
        let states_times = survey.has_messages || survey.has_validity;
        let wanted = options.candidates(limit, states_times, survey.has_validity);
        let rounds = Rounds {
            reading: Reading {
                freshness: &Freshness::Session(positions.clone()),
                ..reading
            },
            request: &request,
            options,
            mode,
            question: survey.question(vector),
            survey,
        };
        let mut chunks = wanted;
        let ranked = loop {
            let mut ranked = Box::pin(self.rank(&rounds, chunks, &mut positions)).await?;
            let is_exhausted = ranked.hits.len() < chunks || chunks == SEARCH_CHUNKS_MAX;
            ranked.keep_best_of_each_document(wanted);
            if ranked.hits.len() == wanted || is_exhausted {
                break ranked;
            }
            chunks = (chunks * 3).min(SEARCH_CHUNKS_MAX);
        };
        let mut hits = self.hits(&rounds, ranked, &mut positions).await?;
        Box::pin(self.order(&rounds, &mut hits, limit)).await?;
        if request.explain {
            Box::pin(
                self.memories
                    .explain_by_episodes(&rounds.reading, &mut hits, &mut positions),
            )
            .await?;
        }
        // Keywords alone give too low a relevance to judge by.
        let is_unrelated = |hit: &v1::SearchHit| {
            !rounds.question.vector.is_empty() && hit.relevance() < RELEVANT_FROM
        };
        Ok(v1::SearchResponse {
            nothing_relevant: hits.iter().all(is_unrelated),
            hits,
            truncated,
            token: Some(positions.token()),
        })
    }

    /// The first round, and the question's vector. A request for an overview is looked up by its topic, unless its
    /// words also match other memories than messages. In a document, "order" or "session" may be the topic.
    async fn analyse(
        &self,
        reading: &Reading<'_>,
        (request, mode): (&v1::SearchRequest, Mode),
        positions: &mut Positions,
    ) -> Result<(Survey, (Vec<f32>, bool)), Failure> {
        let mut survey = self
            .first_round(reading, (request, mode), positions)
            .await?;
        let mut asked = Cow::Borrowed(request);
        if survey.has_messages
            && mode == Mode::Graph
            && let Some(topic) = conversation::overview_topic(&request.query)
        {
            let others = both(&request.filter, &format!("not label = {MESSAGE_LABEL:?}"));
            let query = CandidatesQuery {
                filter: reading.space.confine(&others),
                question: survey.question(Vec::new()),
                limit: 1,
            };
            let found = self.base.gather(reading, query, positions).await?;
            if found.matching.is_empty() {
                asked.to_mut().query = topic;
                survey = self.first_round(reading, (&asked, mode), positions).await?;
            }
        }
        let vector = self.question_vector(reading.space, &asked, mode, reading.deadline);
        Ok((survey, vector.await?))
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
            _ if !request.vector.is_empty() => {
                let components = request.vector.clone();
                let model = (request.options.as_ref()).map_or("", |it| &it.embedding_model);
                return Ok((
                    compared_with(space, v1::Vector { components }, model)?,
                    false,
                ));
            }
            Some(embedder) => {
                let texts = vec![request.query.clone()];
                let embedded = self
                    .memories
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

    async fn first_round(
        &self,
        reading: &Reading<'_>,
        (request, mode): (&v1::SearchRequest, Mode),
        positions: &mut Positions,
    ) -> Result<Survey, Failure> {
        let text = match mode.has_keyword_leg() {
            true => request.query.as_str(),
            false => "",
        };
        let question = KeywordQuestion::new(text, reading.space.analyser().unwrap_or_default());
        let terms = question.terms().iter().map(|(term, _)| term);
        let terms = Vec::from_iter(terms.chain([HAS_MESSAGES, HAS_VALIDITY]));
        let mut statistics = self
            .memories
            .term_statistics(reading, &terms, positions)
            .await?;
        if let pending @ 1.. = statistics.pending {
            return Err(Failure::IndexBuilding { pending });
        }
        let mut probed = || statistics.frequencies.pop() > Some(0);
        let (has_validity, has_messages) = (probed(), probed());
        let keywords = question.weighted(&statistics);
        Ok(Survey {
            scale: Scale::new(&Terms::of(text), &keywords, &statistics),
            keywords,
            has_messages,
            has_validity,
        })
    }

    /// The nearest vectors and the best keyword matches.
    async fn legs(
        &self,
        rounds: &Rounds<'_>,
        (filter, depth): (&str, usize),
        positions: &mut Positions,
    ) -> Result<[Vec<Scored>; 2], Failure> {
        let metric = rounds.reading.space.config.metric;
        let query = CandidatesQuery {
            filter: rounds.reading.space.confine(filter),
            question: rounds.question.clone(),
            limit: depth as u32,
        };
        let found = self.base.gather(&rounds.reading, query, positions).await?;
        let scored = |(memory, score)| Scored { memory, score };
        let nearest = found.nearest.into_iter();
        let nearest = nearest.map(|(memory, distance)| scored((memory, score(metric, distance))));
        let matching = found.matching.into_iter().map(scored);
        Ok([nearest.collect(), matching.collect()])
    }

    async fn rank(
        &self,
        rounds: &Rounds<'_>,
        chunks: usize,
        positions: &mut Positions,
    ) -> Result<Ranked, Failure> {
        let (reading, request) = (&rounds.reading, rounds.request);
        let reads_turns = rounds.mode == Mode::Graph && rounds.survey.has_messages;
        let depth = leg_size(rounds.mode, chunks).max(if reads_turns { LEG_DEPTH } else { 0 });
        let legs = self
            .legs(rounds, (&request.filter, depth), positions)
            .await?;
        let (turns, has_others) = match reads_turns {
            true => Box::pin(self.turns(rounds, (&legs, depth), positions)).await?,
            false => (Turns::new(), true),
        };
        let mut messages = rounds.conversation_question().rank(&turns);
        messages.truncate(chunks);

        let [nearest, matching] = if has_others { legs } else { Default::default() };
        let asked = (
            rounds.mode,
            chunks,
            if has_others {
                request.query.as_str()
            } else {
                ""
            },
        );
        let mut search = Search::new(reading.space.scope(), asked, nearest, matching);
        while let asks = search.edges_wanted()
            && !asks.is_empty()
        {
            search.take_edges(self.edges(rounds, &asks, positions).await?);
        }
        let candidates = search.candidates();
        let mut wanted = BTreeSet::from_iter(candidates.iter().copied());
        wanted.extend(messages.iter().map(|it| it.memory));
        let memories = self
            .memories(rounds, &Vec::from_iter(wanted), positions)
            .await?;
        let metric = reading.space.config.metric;
        let read = candidates
            .iter()
            .filter_map(|hash| Some(found(metric, *hash, memories.get(hash)?)));
        let mut hits = conversation::merged(messages, search.finish(&Vec::from_iter(read)), &turns);
        hits.truncate(chunks);
        Ok(Ranked {
            hits,
            memories,
            turns,
        })
    }

    async fn memories(
        &self,
        rounds: &Rounds<'_>,
        hashes: &[MemoryHash],
        positions: &mut Positions,
    ) -> Result<BTreeMap<MemoryHash, ScoredMemory>, Failure> {
        let query = ScoresQuery {
            filter: rounds.reading.space.confine(&rounds.request.filter),
            question: rounds.question.clone(),
            memories: hashes.to_vec(),
            with_content: rounds.request.with_content || rounds.orders_by_content(),
        };
        let answers = self.base.collect(&rounds.reading, query, positions).await?;
        let memories = answers.into_iter().flatten();
        Ok(memories.map(|it| (it.id.hash(), it)).collect())
    }

    async fn edges(
        &self,
        rounds: &Rounds<'_>,
        asks: &[EdgeAsk],
        positions: &mut Positions,
    ) -> Result<EdgeAnswer, Failure> {
        let filter = &rounds.request.filter;
        let around =
            self.memories
                .surroundings_without_hubs(&rounds.reading, filter, asks, positions);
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
        ranked: Ranked,
        positions: &mut Positions,
    ) -> Result<Vec<v1::SearchHit>, Failure> {
        let mut relevances = rounds.relevances(&ranked);
        Box::pin(self.credit_dates(rounds, (&ranked, &mut relevances), positions)).await?;
        let Ranked {
            hits, mut memories, ..
        } = ranked;
        let explains = rounds.request.explain;
        let mut ids = BTreeMap::new();
        let paths = hits.iter().filter(|_| explains).flat_map(|hit| &hit.path);
        let on_paths = paths.flat_map(|path| path.steps.iter().map(|it| it.to).chain([path.start]));
        let named = Vec::from_iter(BTreeSet::from_iter(on_paths));
        for id in self
            .memories
            .ids_of(&rounds.reading, &named, positions)
            .await?
        {
            ids.insert(input::memory_id("id", &id)?.hash(), id);
        }
        let message = |(hit, relevance): (Hit, f64)| {
            let stored = memories.remove(&hit.memory)?;
            let signals = hit.signals.iter().filter(|_| explains);
            Some(v1::SearchHit {
                relevance: Some(relevance),
                signals: signals
                    .map(|(name, value)| order::signal(name, *value))
                    .collect(),
                id: shown_id(&stored).to_owned(),
                score: hit.score,
                memory: stored.memory,
                explanation: explains.then(|| explanation(&hit, &ids)),
            })
        };
        Ok(hits
            .into_iter()
            .zip(relevances)
            .filter_map(message)
            .collect())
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
    let limit = input::or_default(request.limit, SEARCH_LIMIT_DEFAULT) as usize;
    input::at_most("the limit", "hits", limit, SEARCH_LIMIT_MAX)?;
    input::filter(&request.filter)?;
    Ok((mode, limit))
}

fn found(metric: Metric, memory: MemoryHash, stored: &ScoredMemory) -> Found {
    Found {
        memory,
        vector: stored.distance.map(|distance| score(metric, distance)),
        terms: stored.terms.clone(),
    }
}

fn shown_id(memory: &ScoredMemory) -> &str {
    memory.hit_id.as_deref().unwrap_or(memory.id.as_str())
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
