//! After a restore of the hub: a device queues again what the hub has lost, and a hub that comes from a
//! backup gets its records back.

use super::deferred::is_deferred;
use super::records::{
    ConflictRecord, EdgeRecord, Queued, Role, Room, Settings, Unsynced, VersionRecord, decode,
    stored, tick_of,
};
use super::syncing::Syncing;
use crate::device_sync::{
    Addition, Device, DeviceId, KnownMemory, Rejoin, Seen, SharedEdge, Standing, Stream,
    SyncRecords, Tick, Version, VersionVector,
};
use crate::keys::{self as all_keys, device_sync as keys};
use crate::limits::DEVICES_MAX;
use crate::migrate::Rule;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::planted;
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::{is_schema, schema_hash};
use crate::types::{MemoryHash, PartitionId};

/// The token of a restored device. No check-in has it, so the device compares its state with the hub's.
const RESTORED_TOKEN: u64 = u64::MAX;
/// What a version or a device takes in a page beside its vector or its texts, in bytes.
const RECORD_BYTES: usize = 256;
const COUNTER_BYTES: usize = 26;

fn known(
    hash: MemoryHash,
    record: &VersionRecord,
    conflict: Option<ConflictRecord>,
) -> KnownMemory {
    let unsynced = record.unsynced.as_ref();
    let offered = conflict.map(|it| it.theirs.version.vector);
    KnownMemory {
        hash,
        slot: record.slot,
        version: record.version.clone(),
        times: None,
        base: unsynced.map(|it| it.base.clone()),
        offered: (offered.or(unsynced.map(|it| it.awaited.clone()))).unwrap_or_default(),
    }
}

impl Syncing<'_, '_> {
    pub fn rejoin(&mut self, rejoin: &Rejoin) -> Result<(), StorageError> {
        if planted!("sync-trusts-restored-hub") {
            return Ok(());
        }
        (rejoin.memories.iter())
            .try_for_each(|(hash, _, hub)| self.rejoin_memory(*hash, hub, rejoin.horizon))
    }

    fn standing(
        &mut self,
        known: &KnownMemory,
        hub: &Version,
        horizon: Tick,
    ) -> Result<Standing, StorageError> {
        if !Rule::SchemaMerges.holds_in(self.step.release) {
            return Ok(known.standing(hub, horizon));
        }
        if Rule::SchemaAncestors.holds_in(self.step.release) {
            return Ok(known.standing_by_descent(hub, horizon, Standing::Diverged));
        }
        let is_schema = known.hash == schema_hash(None)
            || (self.step.memory(known.hash)?).is_some_and(|it| is_schema(&it.memory));
        let in_doubt = if is_schema {
            Standing::Diverged
        } else {
            Standing::Behind
        };
        Ok(known.standing_by_descent(hub, horizon, in_doubt))
    }

    fn rejoin_memory(
        &mut self,
        hash: MemoryHash,
        hub: &Version,
        horizon: Tick,
    ) -> Result<(), StorageError> {
        let key = keys::memory(self.partition, hash);
        let Some(mut record) = self.get::<VersionRecord>(key.clone())? else {
            return Ok(());
        };
        let conflict = self.get(keys::conflict(self.partition, hash))?;
        let known = known(hash, &record, conflict);
        let standing = self.standing(&known, hub, horizon)?;
        if standing == Standing::Kept && !known.has_lost_offer(hub, horizon) {
            return Ok(());
        }
        if record.is_outside && record.unsynced.is_none() {
            // The device has nothing to send, and the lost version would hide the hub's.
            return self.delete(key);
        }
        self.close_conflict(hash, &mut record)?;
        let based_on = |base| Unsynced {
            base,
            is_unknown: true,
            has_new_body: true,
            ..Unsynced::default()
        };
        let millis = record.version.millis;
        match standing {
            Standing::Kept => {
                if let Some(unsynced) = &mut record.unsynced {
                    unsynced.awaited = VersionVector::default();
                }
                self.requeue(hash, record)
            }
            Standing::Behind => {
                record.unsynced = Some(based_on(hub.vector.clone()));
                // Under its own version, so that the hub takes it from one device only.
                if record.version.vector.covers(&hub.vector) && record.version.vector != hub.vector
                {
                    return self.requeue(hash, record);
                }
                record.version.join(hub);
                self.queue_memory(hash, record, millis)
            }
            Standing::Diverged => {
                // A new change without a base, which the next push finds in conflict.
                record.unsynced = Some(based_on(VersionVector::default()));
                (record.version.recent).retain(|counter| Some(counter) != hub.recent.last());
                self.queue_memory(hash, record, millis)
            }
        }
    }

    /// What has a record already keeps it. The backup has read the records before the memories and edges, so
    /// one that differs from its record has changed in between.
    pub fn restore(&mut self, records: &SyncRecords) -> Result<(), StorageError> {
        self.settings.role = Role::Hub;
        self.settings.tick = self.settings.tick.max(records.tick);
        let key = keys::watermark(self.partition, Stream::BACKUP);
        if let Some(began) = records.first_read
            && self.get::<Tick>(key.clone())?.is_none()
        {
            self.put(key, &began.0)?;
        }
        for memory in &records.memories {
            self.restore_version(memory)?;
        }
        for (shared, _) in &records.edges {
            self.restore_edge(shared.clone(), records.tick)?;
        }
        for device in &records.devices {
            let key = keys::device(self.partition, device.id);
            let has_room = self.settings.devices < DEVICES_MAX as u64;
            if has_room && self.get::<Device>(key.clone())?.is_none() {
                self.settings.devices += 1;
                let (token, device) = (RESTORED_TOKEN, device.clone());
                self.put(key, &Device { token, ..device })?;
            }
        }
        Ok(())
    }

    fn restore_version(&mut self, known: &KnownMemory) -> Result<(), StorageError> {
        let key = keys::memory(self.partition, known.hash);
        if self.get::<VersionRecord>(key)?.is_some() {
            return Ok(());
        }
        let updated = self.step.memory(known.hash)?.map(|it| it.memory.updated);
        let mut version = known.version.clone();
        if updated.map(|it| it.millis()) != known.times.map(|(_, it)| it.millis()) {
            let millis = updated.unwrap_or(self.stamp).millis();
            version = version.next(DeviceId::HUB, self.tick(), millis);
        }
        let record = VersionRecord::new(known.slot, version);
        self.publish_memory(known.hash, record, (0, true))
    }

    /// Its parts keep their ticks, by which devices name them.
    fn restore_edge(&mut self, mut shared: SharedEdge, read_at: Tick) -> Result<(), StorageError> {
        let key = keys::edge(self.partition, &shared.key);
        if self.get::<EdgeRecord>(key)?.is_some() {
            return Ok(());
        }
        let (before, after) = (shared.image(), self.step.edge(&shared.key)?);
        let from = self.source_id(shared.key.from)?;
        let (is_reset, addition) =
            Addition::between((before.as_ref(), after.as_ref()), false, from);
        let all = is_reset.then(|| Seen {
            pulled: Tick::MAX,
            ..Seen::default()
        });
        shared.change(all.as_ref(), addition.as_ref(), (read_at, None));
        shared.tick = self.tick();
        self.publish_edge(&EdgeRecord::new(shared), 0)
    }
}

fn has_pending_removal(
    reader: &dyn Reader,
    id: PartitionId,
    record: &EdgeRecord,
) -> Result<bool, StorageError> {
    if record.ops == 0 {
        return Ok(false);
    }
    let range = keys::edge_ops(id, &record.shared.key);
    for entry in read::range(reader, Family::Edges, &range) {
        if let Some(Queued::Op(op)) = stored(reader, &keys::queued(id, tick_of(&entry?.0)?))?
            && op.evidence_removal().is_some()
            && !is_deferred(&op)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Partition {
    /// A page of the versions, the associations and the devices behind a key, and the key behind which
    /// the next page begins.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn sync_records(
        &self,
        after: &[u8],
    ) -> Result<(SyncRecords, Option<Vec<u8>>), StorageError> {
        let (reader, id) = (&*self.view().reader, self.id);
        let settings: Settings = stored(reader, &keys::settings(id))?.unwrap_or_default();
        let mut page = SyncRecords {
            is_hub: settings.role == Role::Hub,
            tick: settings.tick,
            ..SyncRecords::default()
        };
        let (mut room, mut last) = (Room::of_share(1), Vec::new());
        let (versions, edges) = (keys::versions(id), keys::edge_states(id));
        for range in [versions.clone(), edges.clone(), keys::devices(id)] {
            if after >= range.end.as_slice() {
                continue;
            }
            for entry in read::range(reader, Family::Edges, &range.after(after)) {
                if room.is_full() {
                    return Ok((page, Some(last)));
                }
                let (key, value) = entry?;
                if versions.contains(&key) {
                    let hash =
                        all_keys::parse_hash(&key).ok_or_else(|| read::bad_key("a version"))?;
                    let conflict = stored(reader, &keys::conflict(id, hash))?;
                    let mut memory = known(hash, &decode(&value)?, conflict);
                    let held = read::memory(reader, id, hash)?;
                    memory.times = held.map(|it| (it.memory.created, it.memory.updated));
                    // Its base and its offer are about as large as its vector.
                    room.take(
                        RECORD_BYTES + 3 * COUNTER_BYTES * memory.version.vector.devices().len(),
                    );
                    page.memories.push(memory);
                } else if edges.contains(&key) {
                    let record: EdgeRecord = decode(&value)?;
                    let has_removal = has_pending_removal(reader, id, &record)?;
                    room.take(record.shared.bytes());
                    page.edges.push((record.shared, has_removal));
                } else {
                    let device: Device = decode(&value)?;
                    room.take(RECORD_BYTES + device.name.len() + device.filter.len());
                    page.devices.push(Device { token: 0, ..device });
                }
                last = key.to_vec();
            }
        }
        Ok((page, None))
    }

    /// When the backup began from which the hub was restored, or 0.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn backup_tick(&self) -> Result<Tick, StorageError> {
        let tick = stored(
            &*self.view().reader,
            &keys::watermark(self.id, Stream::BACKUP),
        )?;
        Ok(tick.unwrap_or(0))
    }
}
