//! Brings the copies of a space's schema in line with the original (ADR 0055).
//!
//! A statement changes all of them in one transaction. An import, a restore, a merge or a sync changes the original, and
//! then calls [`Base::align_schema`]. A job does the same where such a call has died, or 0.3 has written the schema.
//!
//! What must hold: a copy is read before the original, and replaced only at the version that was read. So an older
//! schema never overwrites the change of a statement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, Pauses, Refusal, WriteError};
use engram_core::command::{Expected, Op, Remember};
use engram_core::partition::{LoadState, Lock, Partition, ReadError, StoredSchema};
use engram_core::transaction::{SCHEMA_ID, SCHEMA_LABEL, is_schema_copy, schema_hash};
use engram_core::types::{HashSlot, PartitionId, Sequence, SlotRange, SpaceId, Unit, Value};
use engram_core::value::split_properties;
use futures::future::try_join_all;

use super::failure::Failure;
use super::partition_read::PartitionRead;
use super::reads::linearizable;
use super::writes::{no_text, write_of};
use super::{Base, input};

const JOB: &str = "schema-copies";
const ALIGN_PERIOD: Duration = Duration::from_secs(2);
const ALIGN_WAIT: Duration = Duration::from_secs(5);
/// A partition that takes writes compares its copy so often, since a removed original leaves nothing to notice.
const COMPARE_PERIOD: Duration = Duration::from_secs(60);

/// Asks for the space's schema, and whether the partition could still take a bulk load.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct SchemaQuery;

impl PartitionRead for SchemaQuery {
    fn answer(&self, partition: &Partition) -> Result<(StoredSchema, bool), Refusal> {
        let schema = partition.space_schema().map_err(ReadError::from)?;
        Ok((schema, matches!(partition.load_state(), LoadState::Fresh)))
    }

    fn awaits(&self, lock: &Lock) -> bool {
        lock.holds_memory(schema_hash(None))
    }
}

/// A partition as the job last found it in order.
#[derive(Clone, Copy, Default)]
struct Aligned {
    version: Option<Sequence>,
    sequence: Sequence,
    compared_at: Duration,
}

/// Which partitions get the schema.
#[derive(Clone, Copy, PartialEq)]
enum Targets {
    All,
    One(PartitionId),
    /// All, unless a bulk load has brought the schema and may still be filling some.
    UnlessLoading,
}

/// The operation that makes a copy equal to the original.
fn replacement(
    space: &SpaceRecord,
    copy: &StoredSchema,
    original: &StoredSchema,
) -> Result<Op, Failure> {
    let removal = input::forget(SCHEMA_ID, copy.version.map(|it| it.0), false)?;
    if original.version.is_none() {
        return Ok(Op::Forget(removal));
    }
    let (properties, values) = split_properties(original.properties.clone());
    let record = Remember {
        id: removal.id,
        content: String::new(),
        embedding: None,
        embedding_model: String::new(),
        labels: BTreeSet::from([SCHEMA_LABEL.to_owned()]),
        properties,
        confidence: Unit::ONE,
        edges: Vec::new(),
        expected: copy.version.map_or(Expected::Absent, Expected::Version),
        values,
        expires_at_millis: None,
    };
    Ok(match space.text {
        Some(_) => Op::RememberText(record, no_text()),
        None => Op::Remember(record),
    })
}

impl Base {
    /// Returns when each partition of a space has the schema as it is now.
    pub(crate) async fn align_schema(
        &self,
        space: SpaceId,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let aligned = self.across_splits(|| Box::pin(self.align(space, Targets::All, deadline)));
        aligned.await.map(drop).map_err(|cause| Failure::Incomplete {
            what: "the changes were applied, but some partitions may not have the new indexes and constraints yet",
            cause: cause.to_string(),
        })
    }

    /// The space of a partition that has the original of the schema.
    pub(crate) fn space_of_original(&self, place: PartitionRecord) -> Option<SpaceId> {
        let map = self.router().map();
        let (space, _) = map.partition(place.id)?;
        (!is_schema_copy(place.slots, schema_hash(None))).then_some(space.config.space)
    }

    /// False if it has left the work to a bulk load.
    async fn align(
        &self,
        space: SpaceId,
        targets: Targets,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        let (router, mut pauses, mut has_written) = (self.router(), Pauses::default(), false);
        loop {
            let map = router.map();
            let space = map.spaces.get(&space).filter(|it| it.partitions.len() > 1);
            let Some(space) = space else {
                return Ok(true);
            };
            let (reading, home) = (
                linearizable(space, deadline),
                space.partition_of(HashSlot::of(SCHEMA_ID)),
            );
            if deadline.has_passed(router.seams()) {
                let cause = "the schema keeps changing".to_owned();
                return Err(WriteError::Overloaded {
                    partition: home.id,
                    cause,
                }
                .into());
            }
            let mut places = space.partitions.clone();
            places.retain(|it| {
                it.id != home.id && !matches!(targets, Targets::One(id) if id != it.id)
            });
            let reads = Vec::from_iter(places.iter().map(|it| (*it, SchemaQuery)));
            let copies = self
                .read_each(&reading, reads, &mut Default::default())
                .await?;
            let (original, _) = self.read_one(&reading, home, SchemaQuery).await?.answer;
            if targets == Targets::UnlessLoading
                && original.is_loaded()
                && copies.iter().any(|it| it.1)
            {
                return Ok(false);
            }
            if original.is_locked {
                pauses.pause(router.seams(), deadline).await;
                continue;
            }
            let mut writes = Vec::new();
            for (place, (copy, _)) in places.into_iter().zip(copies) {
                if !Value::are_identical(&copy.properties, &original.properties) {
                    let ops = vec![(0, replacement(space, &copy, &original)?)];
                    writes.push(router.write(
                        place,
                        write_of(self.requester(None)?, ops),
                        deadline,
                    ));
                }
            }
            if writes.is_empty() {
                return Ok(true);
            }
            // The next round finds those that were rejected.
            try_join_all(writes).await?;
            if std::mem::replace(&mut has_written, true) {
                pauses.pause(router.seams(), deadline).await;
            }
        }
    }

    pub fn start_schema_copies(&self) {
        let state = (self.clone(), BTreeMap::<PartitionId, Aligned>::new());
        self.job(JOB)
            .every(ALIGN_PERIOD, state, |(base, known), _| {
                Box::pin(base.align_led_partitions(known))
            });
    }

    async fn align_led_partitions(&self, known: &mut BTreeMap<PartitionId, Aligned>) {
        let (here, map) = (self.router().here(), self.router().map());
        known.retain(|id, _| map.partition(*id).is_some());
        for (group, partition) in here.open_partitions() {
            let (id, last) = (
                partition.id(),
                known.get(&partition.id()).copied().unwrap_or_default(),
            );
            let is_due = partition.slots() != SlotRange::ALL
                && partition.sequence() != last.sequence
                && (last.version.is_some() || partition.has_space_schema())
                && partition.takes_changes()
                && here.leads(group);
            if !is_due {
                continue;
            }
            match self.align_from(partition, last).await {
                Ok(aligned) => known.extend([(id, aligned)]),
                Err(error) => {
                    tracing::debug!(partition = %id, %error, "the copies of a schema were not compared");
                    self.job(JOB).record_failure();
                }
            }
        }
    }

    /// The partition with the original looks after all copies when it has changed, and any other one after its own.
    async fn align_from(
        &self,
        partition: Arc<Partition>,
        last: Aligned,
    ) -> Result<Aligned, Failure> {
        let (seams, map) = (self.router().seams(), self.router().map());
        let Some((space, place)) = map.partition(partition.id()) else {
            return Ok(last);
        };
        let (sequence, now) = (partition.sequence(), seams.clock.monotonic());
        let is_copy = is_schema_copy(place.slots, schema_hash(None));
        if is_copy && last.version.is_some() && now < last.compared_at + COMPARE_PERIOD {
            return Ok(last);
        }
        let stored = seams.blocking(move || partition.space_schema()).await;
        let version = stored
            .map_err(|error| Failure::Disk(error.to_string()))?
            .version;
        let targets = match is_copy {
            true => Targets::One(place.id),
            false if version == last.version => return Ok(Aligned { sequence, ..last }),
            false => Targets::UnlessLoading,
        };
        let deadline = self.router().deadline(ALIGN_WAIT);
        Ok(
            match self.align(space.config.space, targets, deadline).await? {
                true => Aligned {
                    version,
                    sequence,
                    compared_at: now,
                },
                false => last,
            },
        )
    }
}
