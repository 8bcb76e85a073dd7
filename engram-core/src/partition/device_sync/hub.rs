//! The hub's commands: its registry of devices, and their pushes.

use super::records::{EdgeRecord, VersionRecord};
use super::syncing::Syncing;
use super::tracking::has_same_body;
use crate::device_sync::{
    CheckIn, Device, DeviceId, EdgeOp, Push, Pushed, PushedMemory, SharedEdge, Stream, SyncOutcome,
    SyncRefusal, Tick, Verdict, judge,
};
use crate::keys::device_sync as keys;
use crate::limits::DEVICES_MAX;
use crate::migrate::Rule;
use crate::planted;
use crate::storage::StorageError;

impl Syncing<'_, '_> {
    pub fn check_in(&mut self, call: &CheckIn) -> Result<SyncOutcome, StorageError> {
        let (key, millis) = (
            keys::device(self.partition, call.device),
            self.stamp.millis(),
        );
        let refused = |refusal| Ok(SyncOutcome::Refused(refusal));
        let mut device = match self.get::<Device>(key.clone())? {
            Some(device) if device.retired_millis.is_some() => {
                return refused(SyncRefusal::Retired);
            }
            Some(device) if [call.token, call.next_token].contains(&device.token) => device,
            Some(_) => return Ok(SyncOutcome::Copied),
            None if call.token != 0 => return refused(SyncRefusal::UnknownDevice),
            None if self.settings.devices >= DEVICES_MAX as u64 => {
                return refused(SyncRefusal::TooManyDevices);
            }
            None => {
                self.settings.devices += 1;
                Device {
                    id: call.device,
                    registered_millis: millis,
                    ..Device::default()
                }
            }
        };
        (device.name, device.filter) = (call.name.clone(), call.filter.clone());
        (device.token, device.seen_millis) = (call.next_token, millis);
        self.put(key, &device)?;
        Ok(SyncOutcome::Done)
    }

    pub fn retire(&mut self, id: DeviceId) -> Result<SyncOutcome, StorageError> {
        let key = keys::device(self.partition, id);
        let Some(mut device) = self.get::<Device>(key.clone())? else {
            return Ok(SyncOutcome::Refused(SyncRefusal::UnknownDevice));
        };
        device.retired_millis.get_or_insert(self.stamp.millis());
        self.put(key, &device)?;
        Ok(SyncOutcome::Done)
    }

    pub fn push(&mut self, push: &Push) -> Result<Pushed, StorageError> {
        let mut pushed = Pushed::default();
        for memory in &push.memories {
            let verdict = self.push_memory(memory, push.id)?;
            pushed.verdicts.push((memory.state.hash, verdict));
        }
        for op in &push.edges {
            self.push_edge(op, push.id)?;
        }
        Ok(pushed)
    }

    fn push_memory(&mut self, pushed: &PushedMemory, push: u64) -> Result<Verdict, StorageError> {
        let (state, hash) = (&pushed.state, pushed.state.hash);
        let before = self.image(hash)?;
        let record = self.get(keys::memory(self.partition, hash))?;
        let mut record =
            record.unwrap_or_else(|| VersionRecord::initial(state.slot, before.as_ref()));
        let verdict = judge(&state.version, &pushed.base, &record.version);
        if verdict != Verdict::Accept {
            return Ok(verdict);
        }
        let image = match state.image.clone().map(|it| it.completed(before.as_ref())) {
            Some(None) => return Ok(Verdict::NeedsBody),
            image => image.flatten(),
        };
        if state.version.purged_millis > record.version.purged_millis {
            self.erase(hash, state.slot);
            if image.is_none() {
                self.remove_out_edges(hash)?;
            }
        }
        self.follow_erasure(hash, (&record.version, None), &state.version)?;
        let has_new_body = !has_same_body(before.as_ref(), image.as_ref());
        // A tombstone names its own slot, which nothing here can check.
        let slot = before
            .iter()
            .chain(&image)
            .next()
            .map(|it| it.memory.id.hash_slot());
        (record.slot, record.version) = (slot.unwrap_or(record.slot), state.version.clone());
        self.write_memory(hash, image)?;
        self.publish_memory(hash, record, (push, has_new_body))?;
        Ok(verdict)
    }

    /// Raises the watermark of a stream, and says whether it was lower.
    fn advance(&mut self, stream: Stream, tick: Tick) -> Result<bool, StorageError> {
        let key = keys::watermark(self.partition, stream);
        let is_new = self
            .get::<Tick>(key.clone())?
            .is_none_or(|applied| applied < tick);
        if is_new {
            self.put(key, &tick)?;
        }
        Ok(is_new)
    }

    fn push_edge(&mut self, op: &EdgeOp, push: u64) -> Result<(), StorageError> {
        if !self.advance(op.id.stream, op.id.tick)? && !planted!("sync-operation-applied-twice") {
            return Ok(());
        }
        // What the removal took the place of must not arrive after it.
        for (stream, (_, tick)) in op.removal.iter().flat_map(|seen| &seen.own) {
            self.advance(*stream, *tick)?;
        }
        let mut record = match self.get(keys::edge(self.partition, &op.key))? {
            Some(record) => record,
            None => {
                let (from, held) = (self.source_id(op.key.from)?, self.step.edge(&op.key)?);
                EdgeRecord::new(SharedEdge::initial(
                    (op.key.clone(), op.slot),
                    from,
                    held.as_ref(),
                ))
            }
        };
        let (before, tick) = (record.shared.tick, self.tick());
        if !Rule::PartialEdgeOps.holds_in(self.step.release) {
            record.shared.apply_whole(op, tick);
        } else if !record.shared.accept(op, tick) {
            return Ok(());
        }
        record.push = push;
        self.write_edge(&record.shared)?;
        self.publish_edge(&record, before)
    }
}
