//! Asks partitions about their records of sync (ADR 0027).

use engram_cluster::control::PartitionRecord;
use engram_core::device_sync::{DeviceStatus, SyncQuestion};
use engram_proto::convert::decode_record;
use futures::future::try_join_all;
use serde::de::DeserializeOwned;

use super::Base;
use super::failure::Failure;
use super::reads::{Reading, unfit};

impl Base {
    pub(crate) async fn ask_sync<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        question: &SyncQuestion,
    ) -> Result<T, Failure> {
        let record = self.ask(reading, place, question.clone()).await?.answer;
        decode_record(&record.0).map_err(|_| unfit("a question about sync"))
    }

    pub(crate) async fn device_status(
        &self,
        reading: &Reading<'_>,
    ) -> Result<DeviceStatus, Failure> {
        let places = reading.space.partitions.iter();
        let asked = places.map(|place| self.ask_sync(reading, *place, &SyncQuestion::Status));
        let statuses: Vec<DeviceStatus> = try_join_all(asked).await?;
        // The first partition has the link.
        let total = statuses.into_iter().reduce(|mut total, status| {
            total.pending_memories += status.pending_memories;
            total.pending_edges += status.pending_edges;
            total.conflicts += status.conflicts;
            total
        });
        Ok(total.unwrap_or_default())
    }
}
