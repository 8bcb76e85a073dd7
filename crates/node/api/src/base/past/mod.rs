//! Points in a space's past, which any read may name (ADR 0026).

mod anchors;
mod revisions;
mod versions;
mod whole;

use engram_cluster::control::{PartitionRecord, SpaceHistory, SpaceRecord};
use engram_cluster::routing::HistoryQuestion;
use engram_core::types::Sequence;
use engram_proto::convert::decode_record;
use engram_proto::peer::HistoryAnswer;
use serde::de::DeserializeOwned;

use super::Base;
use super::failure::{Failure, HistoryFailure};
use super::reads::{Reading, unfit};

pub(crate) use self::revisions::POINT_SEPARATOR;

pub(super) fn history_of(space: &SpaceRecord) -> Result<&SpaceHistory, HistoryFailure> {
    space.history.as_deref().ok_or(HistoryFailure::Off)
}

fn record_of<T: DeserializeOwned>(answer: &HistoryAnswer) -> Result<T, Failure> {
    decode_record(&answer.record).map_err(|_| unfit("a question about history"))
}

impl Base {
    /// The record of a partition's answer, and the rest of it.
    pub(crate) async fn ask_history<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        (question, waits_beyond): (&HistoryQuestion, Option<Sequence>),
    ) -> Result<(T, HistoryAnswer), Failure> {
        let query = question.to_query(waits_beyond);
        let answer = self.ask(reading, place, query).await?.answer;
        Ok((record_of(&answer)?, answer))
    }

    /// The records of all partitions' answers, in slot order.
    pub(crate) async fn ask_all_history<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        question: &HistoryQuestion,
    ) -> Result<Vec<T>, Failure> {
        let answers = self.ask_all(reading, question.to_query(None)).await?;
        answers.iter().map(record_of).collect()
    }
}
