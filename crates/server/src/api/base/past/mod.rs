//! Points in a space's past, which any read may name (ADR 0026).

mod anchors;
mod revisions;
mod versions;

use engram_cluster::control::{PartitionRecord, SpaceHistory, SpaceRecord};
use engram_cluster::routing::HistoryQuestion;
use engram_core::types::Sequence;
use engram_proto::convert::{decode_record, encode_record};
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::peer::{HistoryAnswer, HistoryQuery};
use futures::future::try_join_all;
use serde::de::DeserializeOwned;

use super::Base;
use super::failure::{Failure, HistoryFailure};
use super::reads::{Reading, unfit};

pub(in crate::api) use self::revisions::POINT_SEPARATOR;

pub(super) fn history_of(space: &SpaceRecord) -> Result<&SpaceHistory, HistoryFailure> {
    space.history.as_deref().ok_or(HistoryFailure::Off)
}

impl Base {
    /// The record of a partition's answer, and the rest of it.
    pub(in crate::api) async fn ask_history<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        (question, waits_beyond): (&HistoryQuestion, Option<Sequence>),
    ) -> Result<(T, HistoryAnswer), Failure> {
        let query = Query::History(HistoryQuery {
            question: encode_record(question),
            waits_beyond: waits_beyond.map(|sequence| sequence.0),
        });
        let Answer::History(answer) = self.ask(reading, place, query).await?.1.answer else {
            return Err(unfit("a question about history"));
        };
        let record =
            decode_record(&answer.record).map_err(|_| unfit("a question about history"))?;
        Ok((record, answer))
    }

    /// The records of all partitions' answers, in slot order.
    pub(in crate::api) async fn ask_all_history<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        question: &HistoryQuestion,
    ) -> Result<Vec<T>, Failure> {
        let places = reading.space.partitions.iter();
        let asked = places.map(|place| self.ask_history(reading, *place, (question, None)));
        Ok(try_join_all(asked)
            .await?
            .into_iter()
            .map(|(record, _)| record)
            .collect())
    }
}
