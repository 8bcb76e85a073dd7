//! A device's changes that the hub has not acknowledged, and what it reports about them.

use super::deferred::{defers, is_deferred};
use super::edge_conflicts::listed_edge_conflict;
use super::records::{
    ConflictRecord, EdgeRecord, LinkRecord, Queued, Role, Room, Settings, VersionRecord, decode,
    memory_image, missing, stored, subjects_after, tick_of,
};
use super::syncing::Syncing;
use super::tracking::unsent;
use crate::device_sync::{
    Addition, Conflict, DeviceStatus, EdgeBase, EdgeOp, Image, OpId, Pending, Place, PushedMemory,
    Seen, Stream, Tick,
};
use crate::history::{EdgeImage, Subject};
use crate::keys::device_sync as keys;
use crate::limits::sync_page_items_max;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::storage::{Family, StorageError};
use crate::transaction::is_schema_copy;
use crate::types::{MemoryHash, MemoryId};

/// What a device has seen of the hub's state. It shows nothing of an edge outside its filter.
fn pulled(record: &EdgeRecord) -> Seen {
    let mut seen = Seen::default();
    if !record.shared.is_outside {
        seen.pulled = record.shared.tick;
    }
    seen
}

impl Syncing<'_, '_> {
    /// Gives a changed memory its next version, and moves it to the end of the queue.
    pub fn queue_memory(
        &mut self,
        hash: MemoryHash,
        mut record: VersionRecord,
        millis: u64,
    ) -> Result<(), StorageError> {
        let Role::Device { lineage, id } = self.settings.role else {
            unreachable!("only a device queues its changes");
        };
        // Two copies of a directory that write in the same millisecond still count differently.
        let stream = Stream::of(lineage, self.partition, self.step.changes.writer);
        let counter = self.tick() + u64::from(u16::from_le_bytes([stream.0[0], stream.0[1]]));
        record.version = record.version.next(id, counter, millis);
        self.requeue(hash, record)
    }

    pub fn requeue(
        &mut self,
        hash: MemoryHash,
        mut record: VersionRecord,
    ) -> Result<(), StorageError> {
        self.dequeue(&mut record)?;
        record.queued = self.tick();
        self.settings.pending_memories += 1;
        let changed = Queued::Changed(Subject::Memory(hash));
        self.insert(keys::queued(self.partition, record.queued), &changed);
        self.put(keys::memory(self.partition, hash), &record)
    }

    pub fn dequeue(&mut self, record: &mut VersionRecord) -> Result<(), StorageError> {
        let tick = std::mem::take(&mut record.queued);
        if tick > 0 {
            self.settings.pending_memories -= 1;
            self.delete(keys::queued(self.partition, tick))?;
        }
        Ok(())
    }

    /// A removal takes the place of the edge's earlier operations, so a purge leaves no id in the queue.
    /// A deferred one does so when it is released.
    pub fn queue_edge(
        &mut self,
        record: &mut EdgeRecord,
        stream: Stream,
        (is_reset, addition): (bool, Option<Addition>),
        mut base: Option<EdgeBase>,
    ) -> Result<(), StorageError> {
        let (waits, mut removal) = (defers(stream), None);
        if is_reset {
            let seen = removal.insert(pulled(record));
            let ops = self.pending_ops(record)?;
            for op in &ops {
                seen.include(op);
            }
            for op in ops.iter().rev().filter(|op| !waits || is_deferred(op)) {
                self.dequeue_op(record, op.id.tick)?;
                if let Some(base) = &mut base {
                    base.precede_with(op);
                }
            }
            if !waits {
                record.shared.clear();
            }
        }
        self.append_op(record, stream, (removal, addition), base)
    }

    /// Queues the removal of the properties that an edge had beyond the `rest`.
    pub fn queue_lost_properties(
        &mut self,
        record: &mut EdgeRecord,
        stream: Stream,
        (from, rest): (Option<MemoryId>, &EdgeImage),
        base: Option<EdgeBase>,
    ) -> Result<(), StorageError> {
        let mut seen = pulled(record);
        for op in self.pending_ops(record)? {
            if !is_deferred(&op) {
                seen.include(&op);
            }
        }
        seen.limit_to_properties();
        let (_, whole) = Addition::between((None, Some(rest)), false, from);
        self.append_op(record, stream, (Some(seen), whole), base)
    }

    pub fn append_op(
        &mut self,
        record: &mut EdgeRecord,
        stream: Stream,
        (removal, addition): (Option<Seen>, Option<Addition>),
        base: Option<EdgeBase>,
    ) -> Result<(), StorageError> {
        let (key, tick) = (record.shared.key.clone(), self.tick());
        self.insert(keys::edge_op(self.partition, &key, tick), &());
        let op = EdgeOp {
            key: key.clone(),
            slot: record.shared.slot,
            id: OpId { stream, tick },
            removal,
            addition,
            base,
        };
        self.insert(
            keys::queued(self.partition, tick),
            &Queued::Op(Box::new(op)),
        );
        record.ops += 1;
        self.settings.pending_edges += 1;
        self.put(keys::edge(self.partition, &key), record)
    }

    /// The stream of operations that no client has asked for.
    pub fn own_stream(&self) -> Stream {
        let Role::Device { lineage, .. } = self.settings.role else {
            unreachable!("only a device queues its changes");
        };
        Stream::of(lineage, self.partition, self.own_client())
    }

    pub fn pending_ops(&mut self, record: &EdgeRecord) -> Result<Vec<EdgeOp>, StorageError> {
        if record.ops == 0 {
            return Ok(Vec::new());
        }
        let ticks = self.ticks(
            &keys::edge_ops(self.partition, &record.shared.key),
            usize::MAX,
        )?;
        let op = |tick| match self.get(keys::queued(self.partition, tick))? {
            Some(Queued::Op(op)) => Ok(*op),
            _ => Err(missing("a pending operation")),
        };
        ticks.into_iter().map(op).collect()
    }

    pub fn dequeue_op(&mut self, record: &mut EdgeRecord, tick: Tick) -> Result<(), StorageError> {
        record.ops -= 1;
        self.settings.pending_edges -= 1;
        let key = &record.shared.key;
        self.delete(keys::edge_op(self.partition, key, tick))?;
        self.delete(keys::incoming_op(self.partition, key.to, tick))?;
        self.delete(keys::queued(self.partition, tick))
    }

    pub fn skip_acknowledged(&mut self) -> Result<(), StorageError> {
        let (settings, mut first) = (&self.settings, None);
        if settings.pending_memories + settings.pending_edges > 0 {
            let queue = keys::queue_after(self.partition, settings.acknowledged);
            first = self.ticks(&queue, 1)?.pop();
        }
        self.settings.acknowledged = first.map_or(self.settings.tick, |tick| tick - 1);
        Ok(())
    }

    /// Queues a page of what the partition held before it registered. Says whether that was all.
    pub fn backfill(&mut self) -> Result<bool, StorageError> {
        let mut subjects =
            subjects_after(self.step.reader, self.partition, &self.settings.backfill);
        for subject in subjects.by_ref().take(sync_page_items_max()) {
            let ((subject, place), _) = subject?;
            self.settings.backfill = place;
            match subject {
                Subject::Memory(hash) if is_schema_copy(self.step.state.slots, hash) => {}
                Subject::Memory(hash) => self.backfill_memory(hash)?,
                Subject::Edge(key) => self.track_held_edge(&key, None)?,
            }
        }
        let is_done = subjects.next().is_none();
        if is_done {
            self.settings.backfill = Place::Changes {
                tick: 0,
                complete: 0,
            };
        }
        Ok(is_done)
    }

    fn backfill_memory(&mut self, hash: MemoryHash) -> Result<(), StorageError> {
        let record: Option<VersionRecord> = self.get(keys::memory(self.partition, hash))?;
        if record.is_none()
            && let Some(held) = read::memory(self.step.reader, self.partition, hash)?
        {
            let (slot, millis) = (held.memory.id.hash_slot(), held.memory.updated.millis());
            self.queue_memory(hash, unsent(slot), millis)?;
        }
        Ok(())
    }

    /// Queues what the device had of an edge before it registered.
    pub fn queue_held_edge(
        &mut self,
        record: &mut EdgeRecord,
        held: Option<&EdgeImage>,
        from: Option<MemoryId>,
    ) -> Result<(), StorageError> {
        let (Role::Device { .. }, (_, Some(mut addition))) = (
            self.settings.role,
            Addition::between((None, held), false, from),
        ) else {
            return Ok(());
        };
        addition.is_initial = true;
        let (stream, base) = (self.own_stream(), self.base_of(record, (None, held), false));
        self.queue_edge(record, stream, (false, Some(addition)), base)
    }
}

impl Partition {
    /// # Errors
    /// When storage cannot be read.
    pub fn device_status(&self) -> Result<DeviceStatus, StorageError> {
        let reader = &*self.view().reader;
        let settings: Settings = stored(reader, &keys::settings(self.id))?.unwrap_or_default();
        let LinkRecord { revision, link } =
            stored(reader, &keys::link(self.id))?.unwrap_or_default();
        Ok(DeviceStatus {
            link,
            revision,
            pending_memories: settings.pending_memories,
            pending_edges: settings.pending_edges,
            conflicts: settings.conflicts,
        })
    }

    /// A page of a device's pending changes behind a tick, the oldest first.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn pending(&self, after: Tick) -> Result<Pending, StorageError> {
        let reader = &*self.view().reader;
        let settings: Settings = stored(reader, &keys::settings(self.id))?.unwrap_or_default();
        let (mut page, mut room) = (Pending::default(), Room::of_share(1));
        page.next = after.max(settings.acknowledged);
        if settings.role == Role::Hub {
            return Ok(page);
        }
        for entry in read::range(
            reader,
            Family::Edges,
            &keys::queue_after(self.id, page.next),
        ) {
            let (key, value) = entry?;
            if room.is_full() {
                page.has_more = true;
                break;
            }
            page.next = tick_of(&key)?;
            match decode(&value)? {
                Queued::Op(op) if is_deferred(&op) => {}
                Queued::Op(op) => {
                    room.take(op.bytes());
                    page.edges.push(*op);
                }
                Queued::Changed(Subject::Memory(hash)) => {
                    let record: Option<VersionRecord> =
                        stored(reader, &keys::memory(self.id, hash))?;
                    let mut record = record.ok_or_else(|| missing("a pending version"))?;
                    let unsynced = record.unsynced.take().unwrap_or_default();
                    let image = memory_image(reader, self.id, hash)?;
                    let image = image.map(|image| Image::to_send(image, unsynced.has_new_body));
                    let (state, base) = (record.state(hash, image), unsynced.base);
                    room.take(state.bytes());
                    page.memories.push(PushedMemory { state, base });
                }
                Queued::Changed(Subject::Edge(_)) => return Err(missing("an operation")),
            }
        }
        Ok(page)
    }

    /// A page of a device's open conflicts, and whether more follow.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn sync_conflicts(
        &self,
        after: Option<MemoryHash>,
    ) -> Result<(Vec<Conflict>, bool), StorageError> {
        let reader = &*self.view().reader;
        let (mut page, mut room) = (Vec::new(), Room::of_share(1));
        for entry in read::range(
            reader,
            Family::Edges,
            &keys::conflicts_after(self.id, after),
        ) {
            let (key, value) = entry?;
            if room.is_full() {
                return Ok((page, true));
            }
            if keys::is_edge_conflict(&key) {
                page.push(listed_edge_conflict(reader, self.id, &value, &mut room)?);
                continue;
            }
            let ConflictRecord { fields, theirs } = decode(&value)?;
            let record: Option<VersionRecord> =
                stored(reader, &keys::memory(self.id, theirs.hash))?;
            let record = record.ok_or_else(|| missing("the version of a conflict"))?;
            let image = memory_image(reader, self.id, theirs.hash)?;
            let ours = record.state(theirs.hash, image.map(|image| Image::to_send(image, true)));
            room.take(ours.bytes() + theirs.bytes());
            page.push(Conflict {
                fields,
                ours,
                theirs,
                edge: None,
            });
        }
        Ok((page, false))
    }
}
