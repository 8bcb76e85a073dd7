//! The calls around a restore of a hub: its records for a backup and back, and what a device needs to find
//! and queue what the hub has lost.

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::device_sync::{
    DeviceId, RecordsAfter, Rejoin, SyncCommand, SyncQuestion, SyncRecords, Tick,
};
use engram_core::types::{HashSlot, Hlc};

use super::{Shares, check_items, invalid};
use crate::base::failure::Failure;
use crate::base::reads::{Reading, linearizable};
use crate::history::HistoryRoom;

impl HistoryRoom {
    /// The first partition comes last, so that a restored hub knows its devices only once it has all
    /// other records. A partition that was split meanwhile is read again from its children.
    pub(super) async fn sync_records(
        &self,
        reading: &Reading<'_>,
        after: RecordsAfter,
    ) -> Result<(SyncRecords, RecordsAfter), Failure> {
        let (space, now_millis) = (reading.space, self.base.seams().clock.wall_millis());
        let index = match &after {
            None => space.partitions.len().checked_sub(1),
            Some((id, _)) => (space.partitions.iter())
                .rposition(|place| space.lineage(*place).any(|it| it == *id)),
        };
        let index = index.ok_or_else(|| invalid("the page is one of another space"))?;
        let (place, is_first) = (space.partitions[index], after.is_none());
        let key = after.filter(|(id, _)| *id == place.id).map(|(_, key)| key);
        let question = SyncQuestion::Records(key.unwrap_or_default());
        let (mut page, last): (SyncRecords, Option<Vec<u8>>) =
            self.base.ask_sync(reading, place, &question).await?;
        page.first_read = is_first.then(|| Hlc::from_millis(now_millis));
        let next = index
            .checked_sub(1)
            .map(|it| (space.partitions[it].id, Vec::new()));
        Ok((page, last.map(|key| (place.id, key)).or(next)))
    }

    pub(super) async fn restore_sync_records(
        &self,
        space: &SpaceRecord,
        records: SyncRecords,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        check_items(records.memories.len() + records.edges.len() + records.devices.len())?;
        records.check()?;
        let empty = SyncRecords {
            tick: records.tick,
            first_read: records.first_read,
            ..SyncRecords::default()
        };
        let mut shares = Shares::new(space, empty);
        // The first page makes every partition record its changes.
        if records.first_read.is_some() {
            for place in &space.partitions {
                shares.of(HashSlot(place.slots.start))?;
            }
        }
        for memory in records.memories {
            shares.of(memory.slot)?.memories.push(memory);
        }
        for edge in records.edges {
            shares.of(edge.0.slot)?.edges.push(edge);
        }
        for device in records.devices {
            shares.of(HashSlot(0))?.devices.push(device);
        }
        let shares = shares.into_iter();
        let commands = Vec::from_iter(shares.map(|(place, it)| (place, SyncCommand::Restore(it))));
        self.command_each(commands, deadline).await.map(drop)
    }

    pub(super) async fn rejoin(
        &self,
        space: &SpaceRecord,
        mut rejoin: Rejoin,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        check_items(rejoin.memories.len())?;
        rejoin.check()?;
        let memories = std::mem::take(&mut rejoin.memories);
        let mut shares = Shares::new(space, rejoin);
        for memory in memories {
            shares.of(memory.1)?.memories.push(memory);
        }
        let shares = shares.into_iter();
        let commands = Vec::from_iter(shares.map(|(place, it)| (place, SyncCommand::Rejoin(it))));
        self.command_each(commands, deadline).await.map(drop)
    }

    /// A tick up to which the hub has all that it had when a device pulled up to `pulled`, or 0. Whatever
    /// it has changed after a restore is later than that pull.
    pub(super) async fn horizon(
        &self,
        space: &SpaceRecord,
        (device, pulled): (DeviceId, Tick),
        deadline: Deadline,
    ) -> Result<Tick, Failure> {
        let (reading, question) = (linearizable(space, deadline), SyncQuestion::BackupTick);
        let backup: Tick = self
            .base
            .ask_sync(&reading, space.partitions[0], &question)
            .await?;
        let devices = self.devices(space, Some(device), deadline).await?;
        let is_restored = (devices.iter()).any(|it| it.seen_millis < Hlc(backup).millis());
        // A later backup may be one of a hub that had already lost what the device pulled.
        let backup = if backup <= pulled { backup } else { 0 };
        if is_restored {
            // The device has pulled from another space, of which this history says nothing.
            return Ok(backup);
        }
        let changed = self
            .base
            .last_change_millis(space, Hlc(pulled).millis(), deadline);
        let end_of = |millis: u64| Hlc::from_millis(millis + 1).0.saturating_sub(1);
        Ok(backup.max(changed.await?.map_or(0, end_of)))
    }
}
