//! The rounds of a search that read messages: those that the legs found, and then their neighbours.

use std::collections::BTreeSet;

use bytes::Bytes;
use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::conversation::{MessageMarks, TurnKey};
use engram_core::partition::Partition;
use engram_core::search::conversation::{
    self, Form, Question, REPORTED_WITHIN_MILLIS, Turn, Turns, asks_when, is_by_person, names,
    sketch,
};
use engram_core::search::{Scored, score};
use engram_core::text::document::PROPERTY;
use engram_core::time::MESSAGE_TIME;
use engram_core::types::MemoryHash;
use engram_proto::convert::{fixed, hashes_to_peer, keywords_from_peer};
use engram_proto::peer;

use super::Rounds;
use super::options::both;
use crate::api::base::failure::Failure;
use crate::api::base::partition_read::{FanOut, Part, PartitionRead};
use crate::api::base::reads::{Reading, unfit};
use crate::api::base::token::Positions;
use crate::api::memories::content::text_answers::{hashes, question};
use crate::api::memories::content::text_source::{TextSource, blocking};
use crate::api::text::TextRoom;

/// Results of each leg within the dates that a question names.
const DATED_LEG_DEPTH: usize = 16;

impl Rounds<'_> {
    pub(super) fn conversation_question(&self) -> Question<'_> {
        Question {
            text: &self.request.query,
            vector: &self.question.vector,
            terms: self.survey.keywords.terms.iter().map(|it| it.0).collect(),
            period: self.options.period,
        }
    }
}

impl TextRoom {
    /// Also says whether the legs have found anything but messages.
    pub(super) async fn turns(
        &self,
        rounds: &Rounds<'_>,
        ([nearest, matching], depth): (&[Vec<Scored>; 2], usize),
        positions: &mut Positions,
    ) -> Result<(Turns, bool), Failure> {
        let (filter, mut dated) = (&rounds.request.filter, Default::default());
        if let Some(named) = rounds.options.period.filter(|it| !it.is_yearly) {
            let (start, end) = (
                named.period.start,
                named.period.end.saturating_add(REPORTED_WITHIN_MILLIS),
            );
            let within =
                format!("property.{MESSAGE_TIME} >= {start} and property.{MESSAGE_TIME} < {end}");
            dated = self
                .legs(rounds, (&both(filter, &within), DATED_LEG_DEPTH), positions)
                .await?;
        }
        let [dated_nearest, dated_matching] = &dated;
        let legs = [
            (nearest, depth),
            (matching, depth),
            (dated_nearest, DATED_LEG_DEPTH),
            (dated_matching, DATED_LEG_DEPTH),
        ];
        let candidates = conversation::candidates(&legs.map(|(leg, depth)| (&leg[..], depth)));
        let mut query = TurnsQuery {
            filter: rounds.reading.space.confine(filter),
            question: Some(rounds.question.clone()),
            with_time_words: asks_when(&rounds.request.query),
            memories: hashes_to_peer(&candidates),
            bounds: Vec::new(),
        };
        let mut turns = Turns::new();
        self.read_turns(rounds, query.clone(), &mut turns, positions)
            .await?;
        let has_others = turns.len() < candidates.len() || turns.is_empty();
        let question = rounds.conversation_question();
        let bounds = question.neighbourhoods(&candidates, &turns).into_iter();
        query.bounds = bounds.flat_map(|(low, high)| [low, high]).collect();
        if !query.bounds.is_empty() {
            self.read_turns(rounds, query, &mut turns, positions)
                .await?;
        }
        Ok((turns, has_others))
    }

    /// Those of the memories that are messages.
    pub(in crate::api::text) async fn messages_among(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        if memories.is_empty() {
            return Ok(BTreeSet::new());
        }
        let query = TurnsQuery {
            question: Some(peer::Question::default()),
            memories: hashes_to_peer(memories),
            ..Default::default()
        };
        let mut positions = Positions::default();
        let read = self.gather(reading, query, &mut positions).await?;
        read.iter().map(ReadTurn::hash).collect()
    }

    async fn read_turns(
        &self,
        rounds: &Rounds<'_>,
        query: TurnsQuery,
        turns: &mut Turns,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let metric = rounds.reading.space.config.metric;
        for read in self.gather(&rounds.reading, query, positions).await? {
            let memory = read.hash()?;
            let marks = MessageMarks {
                turn: TurnKey::parse(&read.turn).ok_or_else(|| unfit("a search"))?,
                session: String::new(),
                speaker: read.speaker,
                role: read.role,
                millis: read.millis,
            };
            let turn = Turn {
                marks,
                form: Form(read.form),
                vector: read.distance.map(|it| score(metric, it)),
                terms: read.terms,
                sketch: read.sketch,
                names: read.names,
            };
            turns.insert(memory, turn);
        }
        Ok(())
    }
}

/// Asks for those of `memories` that are messages, or, if there are `bounds`, for all other messages within those.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::api) struct TurnsQuery {
    #[prost(string, tag = "1")]
    filter: String,
    #[prost(message, optional, tag = "2")]
    question: Option<peer::Question>,
    #[prost(bool, tag = "3")]
    with_time_words: bool,
    #[prost(bytes = "bytes", tag = "4")]
    memories: Bytes,
    /// Pairs of turn keys.
    #[prost(string, repeated, tag = "5")]
    bounds: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::api) struct TurnsAnswer {
    #[prost(message, repeated, tag = "1")]
    turns: Vec<ReadTurn>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::api) struct ReadTurn {
    #[prost(bytes = "vec", tag = "1")]
    memory: Vec<u8>,
    #[prost(string, tag = "2")]
    turn: String,
    #[prost(string, tag = "3")]
    speaker: String,
    #[prost(string, tag = "4")]
    role: String,
    #[prost(sint64, tag = "5")]
    millis: i64,
    #[prost(uint64, tag = "6")]
    form: u64,
    #[prost(float, optional, tag = "7")]
    distance: Option<f32>,
    #[prost(double, repeated, tag = "8")]
    terms: Vec<f64>,
    #[prost(bytes = "vec", tag = "9")]
    sketch: Vec<u8>,
    #[prost(fixed32, repeated, tag = "10")]
    names: Vec<u32>,
}

impl ReadTurn {
    fn hash(&self) -> Result<MemoryHash, Failure> {
        let hash = fixed("a hash", &self.memory).map_err(|_| unfit("a search"))?;
        Ok(MemoryHash(hash))
    }
}

impl TurnsQuery {
    pub async fn answer_from<S: TextSource>(&self, source: &S) -> Result<TurnsAnswer, S::Error> {
        let within = source.messages_within(&self.bounds()).await?;
        let wanted = self.wanted(within).map_err(S::invalid)?;
        let question = question(self.question.as_ref()).map_err(S::invalid)?;
        let filter = parse_filter(&self.filter).map_err(S::invalid)?;
        let compared = (&question.vector[..], &keywords_from_peer(question));
        Ok(self.turns(source.scored(&wanted, compared, filter.as_ref()).await?))
    }

    fn bounds(&self) -> Vec<(&str, &str)> {
        let pairs = self.bounds.as_chunks().0.iter();
        pairs
            .map(|[low, high]| (low.as_str(), high.as_str()))
            .collect()
    }

    /// The memories that it names, or with bounds the others `within` those.
    fn wanted(&self, within: Vec<MemoryHash>) -> Result<Vec<MemoryHash>, Refusal> {
        let named = hashes(&self.memories)?;
        Ok(match self.bounds.is_empty() {
            true => named,
            false => Vec::from_iter(&BTreeSet::from_iter(within) - &BTreeSet::from_iter(named)),
        })
    }

    fn turns(&self, scored: Vec<engram_core::partition::Scored>) -> TurnsAnswer {
        let turns = scored.into_iter().filter_map(|scored| {
            let marks = MessageMarks::of(scored.memory.values.get(PROPERTY))?;
            let text = marks.text(&scored.memory.content);
            let (sketch, names) = match is_by_person(&marks) {
                true => (sketch(&scored.embedding.unwrap_or_default()), Vec::new()),
                false => (Vec::new(), names(text)),
            };
            Some(ReadTurn {
                sketch,
                names,
                memory: scored.memory.id.hash().0.to_vec(),
                turn: marks.turn.at(marks.turn.position),
                form: Form::of(text, self.with_time_words).0,
                speaker: marks.speaker,
                role: marks.role,
                millis: marks.millis,
                distance: scored.distance,
                terms: scored.terms,
            })
        });
        TurnsAnswer {
            turns: turns.collect(),
        }
    }
}

impl PartitionRead for TurnsQuery {
    fn answer(&self, partition: &Partition) -> Result<TurnsAnswer, Refusal> {
        blocking(self.answer_from(partition))
    }

    fn uses_vectors(&self) -> bool {
        self.question
            .as_ref()
            .is_some_and(|it| !it.vector.is_empty())
    }
}

impl FanOut for TurnsQuery {
    type Merged = Vec<ReadTurn>;

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Self::Merged, Failure> {
        Ok(parts
            .into_iter()
            .flat_map(|part| part.answer.turns)
            .collect())
    }
}
