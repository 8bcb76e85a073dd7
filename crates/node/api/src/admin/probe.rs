//! `probe`: whether every partition can commit and be read now, and how long that takes.
//!
//! A mark is written to the log of each partition (an fsync on a majority, and no change of the
//! data), then the partition is read linearizably.

use engram_cluster::control::{ControlCommand, ControlOutcome, PartitionRecord};
use engram_cluster::routing::{Deadline, ReadAt};
use engram_core::command::PartitionCommand;
use engram_core::types::MarkId;
use engram_proto::v1;
use futures::{StreamExt as _, stream};

use super::AdminRoom;
use crate::base::failure::Failure;
use crate::base::survey::status_query;

/// Partitions that are probed at once.
const PROBES_IN_FLIGHT_MAX: usize = 16;

impl AdminRoom {
    pub(crate) async fn probe(
        &self,
        request: v1::ProbeRequest,
        deadline: Deadline,
    ) -> Result<v1::ProbeResponse, Failure> {
        if !request.space.is_empty() {
            self.base.space(&request.space, deadline).await?;
        }
        let map = self.base.router().map();
        let outcome = self.control(ControlCommand::AllocateMark, deadline).await?;
        let ControlOutcome::MarkAllocated { mark } = outcome else {
            let reason = "a mark was asked for, something else came";
            return Err(Failure::Internal(reason.into()));
        };
        // Something is kept for the way back.
        let probing = self
            .base
            .router()
            .deadline(deadline.left(self.base.seams()) * 9 / 10);
        let asked = |name: &str| request.space.is_empty() || request.space == name;
        let places = map
            .partitions()
            .filter(|(space, _)| asked(&space.config.name));
        let places: Vec<(String, PartitionRecord)> = places
            .map(|(space, place)| (space.config.name.clone(), place))
            .collect();
        let probes = stream::iter(places).map(|(space, place)| async move {
            // One that does not answer leaves time for those that wait behind it.
            let share = probing.left(self.base.seams()) / 2;
            let deadline = self.base.router().deadline(share);
            let mut probe = self.probe_partition(place, mark, deadline).await;
            probe.space = space;
            probe
        });
        let probes = probes.buffer_unordered(PROBES_IN_FLIGHT_MAX);
        let mut partitions: Vec<v1::PartitionProbe> = probes.collect().await;
        partitions.sort_by_key(|probe| probe.partition);
        Ok(v1::ProbeResponse { partitions })
    }

    async fn probe_partition(
        &self,
        place: PartitionRecord,
        mark: MarkId,
        deadline: Deadline,
    ) -> v1::PartitionProbe {
        let clock = &self.base.seams().clock;
        let mut probe = v1::PartitionProbe {
            partition: place.id.0,
            ..Default::default()
        };
        let begun = clock.monotonic();
        let command = PartitionCommand::Mark { mark };
        if let Err(error) = self.base.router().command(place, command, deadline).await {
            probe.error = format!("write: {error}");
            return probe;
        }
        let written = clock.monotonic();
        probe.write_micros = written.saturating_sub(begun).as_micros() as u64;
        let query = status_query();
        let read = self
            .base
            .router()
            .read(place, &query, &ReadAt::Linearizable, deadline)
            .await;
        match read {
            Ok(_) => {
                let took = clock.monotonic().saturating_sub(written);
                probe.read_micros = took.as_micros() as u64;
            }
            Err(error) => probe.error = format!("read: {error}"),
        }
        probe
    }
}
