//! Device sync (ADR 0027): the calls of the hub, and those of a device's own space.

mod branches;
mod device;
mod hub;
mod incoming;
mod names;
mod purges;
mod restore;

use std::collections::BTreeMap;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{OpOutcome, PartitionCommand};
use engram_core::device_sync::{InvalidChange, MemoryState, Model, SyncCommand, SyncOutcome};
use engram_core::limits::{HASH_SLOTS, SYNC_PAGE_ITEMS_MAX};
use engram_core::planted::{Limit, limit};
use engram_core::text::BatchAnalyser;
use engram_core::transaction::schema_hash;
use engram_core::types::{HashSlot, Hlc, PartitionId};
use engram_proto::convert::{decode_record, encode_record};
use engram_proto::v1;
use futures::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::HistoryRoom;
use crate::base::failure::{Failure, SyncFailure};
use crate::base::input;

/// Items in one call. The answers of all partitions together can exceed a page.
const ITEMS_MAX: Limit = limit(4 * SYNC_PAGE_ITEMS_MAX + 1_024, 1_044);

impl From<InvalidChange> for Failure {
    fn from(error: InvalidChange) -> Self {
        invalid(error)
    }
}

fn invalid(cause: impl std::fmt::Display) -> Failure {
    SyncFailure::Invalid(cause.to_string()).into()
}

fn not_relinked(cause: impl std::fmt::Display) -> Failure {
    Failure::Incomplete {
        what: "the changes are stored, but not all links of their documents",
        cause: cause.to_string(),
    }
}

fn asked<T: DeserializeOwned>(request: &v1::SyncRequest) -> Result<T, Failure> {
    let record = decode_record(&request.record);
    record.map_err(|error| {
        invalid(format!(
            "the request is not a record of this release: {error}"
        ))
    })
}

fn respond(record: &impl Serialize) -> v1::SyncResponse {
    let record = encode_record(record);
    v1::SyncResponse { record }
}

fn same_model(device: &Model, hub: &Model) -> Result<(), Failure> {
    if device == hub {
        return Ok(());
    }
    let (device, hub) = (device.to_string(), hub.to_string());
    Err(SyncFailure::OtherModel { device, hub }.into())
}

fn check_items(count: usize) -> Result<(), Failure> {
    Ok(input::at_most(
        "a page of a sync",
        "items",
        count,
        ITEMS_MAX.get(),
    )?)
}

/// A call's share for each partition that it concerns.
struct Shares<'a, T> {
    space: &'a SpaceRecord,
    empty: T,
    shares: BTreeMap<PartitionId, (PartitionRecord, T)>,
}

impl<'a, T: Clone> Shares<'a, T> {
    fn new(space: &'a SpaceRecord, empty: T) -> Self {
        Self {
            space,
            empty,
            shares: BTreeMap::new(),
        }
    }

    fn of(&mut self, slot: HashSlot) -> Result<&mut T, Failure> {
        if slot.0 >= HASH_SLOTS {
            return Err(invalid("a hash slot is out of range"));
        }
        let place = self.space.partition_of(slot);
        let share = self.shares.entry(place.id);
        Ok(&mut share.or_insert_with(|| (place, self.empty.clone())).1)
    }

    fn into_iter(self) -> impl ExactSizeIterator<Item = (PartitionRecord, T)> {
        self.shares.into_values()
    }
}

impl HistoryRoom {
    async fn synced_space(&self, name: &str, deadline: Deadline) -> Result<SpaceRecord, Failure> {
        self.base.space(name, deadline).await
    }

    async fn command_sync(
        &self,
        place: PartitionRecord,
        command: SyncCommand,
        deadline: Deadline,
    ) -> Result<SyncOutcome, Failure> {
        let stamp = Hlc::default();
        let may_change_schema = matches!(
            command,
            SyncCommand::Resolve { .. } | SyncCommand::Rejoin(_)
        ) || command.states().any(|it| it.hash == schema_hash(None));
        let copied = may_change_schema
            .then(|| self.base.space_of_original(place))
            .flatten();
        let command = PartitionCommand::Sync { stamp, command };
        match self.base.command_one(place, command, deadline).await?.0 {
            OpOutcome::Sync(SyncOutcome::Refused(refusal)) => {
                Err(SyncFailure::from(refusal).into())
            }
            OpOutcome::Sync(outcome) => {
                if let Some(space) = copied {
                    Box::pin(self.base.align_schema(space, deadline)).await?;
                }
                Ok(outcome)
            }
            other => Err(crate::base::writes::unfit(&other)),
        }
    }

    /// A failure beside a success is reported as incomplete.
    async fn command_each(
        &self,
        commands: Vec<(PartitionRecord, SyncCommand)>,
        deadline: Deadline,
    ) -> Result<Vec<SyncOutcome>, Failure> {
        let sent = commands.into_iter();
        let ends =
            join_all(sent.map(|(place, command)| self.command_sync(place, command, deadline)))
                .await;
        let is_partial = ends.iter().any(Result::is_ok);
        let outcomes = ends.into_iter().collect::<Result<_, _>>();
        outcomes.map_err(|cause| match is_partial {
            true => Failure::Incomplete {
                what: "not every partition has applied its part of the sync",
                cause: cause.to_string(),
            },
            false => cause,
        })
    }

    async fn command_all(
        &self,
        space: &SpaceRecord,
        command: &SyncCommand,
        deadline: Deadline,
    ) -> Result<Vec<SyncOutcome>, Failure> {
        let commands = space
            .partitions
            .iter()
            .map(|place| (*place, command.clone()));
        self.command_each(commands.collect(), deadline).await
    }

    /// Checks another side's memories and derives their terms, off the async threads.
    async fn prepare_states<T: Send + 'static>(
        &self,
        space: &SpaceRecord,
        mut items: Vec<T>,
        state: fn(&mut T) -> &mut MemoryState,
    ) -> Result<Vec<T>, Failure> {
        if items.is_empty() {
            return Ok(items);
        }
        let (config, has_keywords) = (space.config.clone(), space.text.is_some());
        let prepare = move || {
            let mut analyser = has_keywords.then(BatchAnalyser::default);
            let mut states = items.iter_mut().map(state);
            let prepared = states.try_for_each(|state| state.prepare(&config, analyser.as_mut()));
            prepared.map(|()| items)
        };
        Ok(self.base.seams().blocking(prepare).await?)
    }
}
