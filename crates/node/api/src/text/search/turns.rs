//! The rounds of a search that read messages: those that the legs found, and then their neighbours.

use std::collections::BTreeSet;

use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::conversation::MessageMarks;
use engram_core::partition::Partition;
use engram_core::search::conversation::{
    self, Form, Question, REPORTED_WITHIN_MILLIS, Turn, Turns, asks_when, is_by_person, names,
    sketch,
};
use engram_core::search::{Scored, score};
use engram_core::text::document::PROPERTY;
use engram_core::time::MESSAGE_TIME;
use engram_core::types::{MemoryHash, Metric};
use serde::{Deserialize, Serialize};

use super::Rounds;
use super::options::both;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::content::text_answers;
use crate::memories::content::text_source::{TextSource, blocking};
use crate::text::TextRoom;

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
            question: rounds.question.clone(),
            metric: rounds.reading.space.config.metric,
            with_time_words: asks_when(&rounds.request.query),
            memories: candidates.clone(),
            bounds: Vec::new(),
        };
        let read = self.base.collect(&rounds.reading, query.clone(), positions);
        let mut turns = Turns::from_iter(read.await?.into_iter().flatten());
        let has_others = turns.len() < candidates.len() || turns.is_empty();
        let question = rounds.conversation_question();
        query.bounds = Vec::from_iter(question.neighbourhoods(&candidates, &turns));
        if !query.bounds.is_empty() {
            let read = self.base.collect(&rounds.reading, query, positions).await?;
            turns.extend(read.into_iter().flatten());
        }
        Ok((turns, has_others))
    }

    /// Those of the memories that are messages.
    pub(in crate::text) async fn messages_among(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        if memories.is_empty() {
            return Ok(BTreeSet::new());
        }
        let query = TurnsQuery {
            filter: String::new(),
            question: text_answers::Question::default(),
            metric: reading.space.config.metric,
            with_time_words: false,
            memories: memories.to_vec(),
            bounds: Vec::new(),
        };
        let mut positions = Positions::default();
        let read = self.base.collect(reading, query, &mut positions).await?;
        Ok(read.into_iter().flatten().map(|it| it.0).collect())
    }
}

/// Asks for those of `memories` that are messages, or, if there are `bounds`, for all other messages within those.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct TurnsQuery {
    filter: String,
    question: text_answers::Question,
    metric: Metric,
    with_time_words: bool,
    memories: Vec<MemoryHash>,
    /// Pairs of turn keys.
    bounds: Vec<(String, String)>,
}

impl TurnsQuery {
    pub async fn answer_from<S: TextSource>(
        &self,
        source: &S,
    ) -> Result<Vec<(MemoryHash, Turn)>, S::Error> {
        let wanted = self.wanted(source.messages_within(&self.bounds()).await?);
        let filter = parse_filter(&self.filter).map_err(S::invalid)?;
        let compared = (&self.question.vector[..], &self.question.keywords);
        let scored = source.scored(&wanted, compared, filter.as_ref()).await?;
        Ok(scored.into_iter().filter_map(|it| self.turn(it)).collect())
    }

    fn bounds(&self) -> Vec<(&str, &str)> {
        let pairs = self.bounds.iter();
        pairs
            .map(|(low, high)| (low.as_str(), high.as_str()))
            .collect()
    }

    /// The memories that it names, or with bounds the others `within` those.
    fn wanted(&self, within: Vec<MemoryHash>) -> Vec<MemoryHash> {
        let named = self.memories.clone();
        match self.bounds.is_empty() {
            true => named,
            false => Vec::from_iter(&BTreeSet::from_iter(within) - &BTreeSet::from_iter(named)),
        }
    }

    fn turn(&self, scored: engram_core::partition::Scored) -> Option<(MemoryHash, Turn)> {
        let marks = MessageMarks::of(scored.memory.values.get(PROPERTY))?;
        let text = marks.text(&scored.memory.content);
        let (sketch, names) = match is_by_person(&marks) {
            true => (sketch(&scored.embedding.unwrap_or_default()), Vec::new()),
            false => (Vec::new(), names(text)),
        };
        let turn = Turn {
            form: Form::of(text, self.with_time_words),
            marks: MessageMarks {
                session: String::new(),
                ..marks
            },
            vector: scored.distance.map(|it| score(self.metric, it)),
            terms: scored.terms,
            sketch,
            names,
        };
        Some((scored.memory.id.hash(), turn))
    }
}

impl PartitionRead for TurnsQuery {
    fn answer(&self, partition: &Partition) -> Result<Vec<(MemoryHash, Turn)>, Refusal> {
        blocking(self.answer_from(partition))
    }

    fn uses_vectors(&self) -> bool {
        !self.question.vector.is_empty()
    }
}
