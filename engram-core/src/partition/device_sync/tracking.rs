//! Records what an ordinary command changes: on the hub for the next pulls, on a device for the next push.

use std::collections::{BTreeMap, BTreeSet};

use super::records::{EdgeRecord, Queued, Role, Unsynced, VersionRecord};
use super::syncing::Syncing;
use crate::command::{Expected, Op, PartitionCommand};
use crate::derivation::Derivation;
use crate::device_sync::{Addition, DeviceId, Image, Seen, SharedEdge, Stream, TICK_MAX, Version};
use crate::history::{MemoryImage, Subject};
use crate::keys::device_sync as keys;
use crate::migrate::Rule;
use crate::partition::changes::ChangedEdge;
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::storage::StorageError;
use crate::text::document::PROPERTY;
use crate::transaction::is_schema_copy;
use crate::types::{ClientId, EdgeKey, HashSlot, Hlc, Memory, MemoryHash, MemoryId};

impl ChangedEdge {
    /// Takes the properties that the edge has lost out of `before`, and says whether there were any.
    fn drop_lost_keys(&mut self) -> bool {
        let (Some(before), Some(after)) = (&mut self.before, &self.after) else {
            return false;
        };
        let count = before.properties.len();
        (before.properties).retain(|key, _| after.properties.contains_key(key));
        before.properties.len() < count
    }
}

impl Step<'_> {
    /// To be called once, after the command's operations.
    pub(crate) fn track_changes(&mut self, command: &PartitionCommand) -> Result<(), StorageError> {
        // Folding changes no sums, and a command of sync keeps its own records.
        let is_exempt = matches!(
            command,
            PartitionCommand::Fold { .. } | PartitionCommand::Sync { .. }
        );
        if !self.history.has_sync_role || is_exempt {
            return Ok(());
        }
        let edges = self.changes.changed_edges(command);
        let (stamp, writer) = (self.changes.stamp, self.changes.writer);
        let mut memories = self.changes.changed_memories();
        memories.extend(self.changes.purged_memories.keys());
        memories.retain(|hash| !is_schema_copy(self.state.slots, *hash));
        let mut sync = Syncing::open(self, stamp)?;
        if sync.settings.role == Role::None {
            return Ok(());
        }
        let (purged, mut expired) = (named_purges(command), BTreeSet::new());
        for hash in &memories {
            if !purged.contains_key(hash) && sync.leaves_to_the_hub(*hash)? {
                expired.insert(*hash);
            } else {
                sync.track_memory(*hash, purged.get(hash).copied(), 0)?;
            }
        }
        sync.detached = detached_by(command, false);
        for (key, own_writer) in edges {
            if !expired.contains(&key.from) {
                let change = sync.step.changed_edge(&key)?;
                sync.track_edge(&key, change, own_writer.unwrap_or(writer))?;
            }
        }
        let mut erased = detached_by(command, true);
        for hash in memories {
            if sync.step.changes.purges(hash) {
                erased.insert(hash);
                sync.release_deferred(hash)?;
                sync.follow_lost_source(hash)?;
            }
            if sync.step.changes.creates(hash) {
                sync.track_dangling_edges(hash)?;
            }
        }
        for target in detached_by(command, true) {
            sync.follow_purged_target(target)?;
        }
        sync.purge_edge_conflicts(&erased)?;
        sync.finish();
        Ok(())
    }

    /// Tells the other sides of a purge of earlier versions. Each memory has the time of its newest erased version.
    pub(in crate::partition) fn track_erasures(
        &mut self,
        stamp: Hlc,
        erased: &[(MemoryHash, u64)],
    ) -> Result<(), StorageError> {
        if !self.history.has_sync_role {
            return Ok(());
        }
        let mut sync = Syncing::open(self, stamp)?;
        for &(hash, newest) in erased {
            // The present version stays on every side.
            if let Some(now) = sync.step.memory(hash)?.map(|it| it.memory.updated.millis())
                && sync.settings.role != Role::None
            {
                sync.track_memory(hash, None, now.min(newest + 1))?;
            }
        }
        sync.finish();
        Ok(())
    }
}

/// The memories that a command purges whether they are there or not, and their slots. The others are
/// chunks and names that were left in this side's history, and may be in use on another.
fn named_purges(command: &PartitionCommand) -> BTreeMap<MemoryHash, HashSlot> {
    let Some(write) = command.write() else {
        return BTreeMap::new();
    };
    let purges = write.ops.iter().filter_map(|(_, op)| match op {
        Op::Forget(it) if it.purge && it.expected != Expected::Absent => {
            Some((it.id.hash(), it.id.hash_slot()))
        }
        _ => None,
    });
    purges.collect()
}

/// The memories that a command detaches, with a purge or without one.
fn detached_by(command: &PartitionCommand, purge: bool) -> BTreeSet<MemoryHash> {
    let ops = command.write().into_iter().flat_map(|write| &write.ops);
    let targets = ops.filter_map(|(_, op)| match op {
        Op::Detach(it) if it.purge == purge => Some(&it.targets),
        _ => None,
    });
    targets.flatten().copied().collect()
}

pub fn derivation(memory: &Memory) -> Option<Derivation> {
    Derivation::of(memory.id.as_str(), memory.values.get(PROPERTY))
}

pub fn has_same_body(one: Option<&MemoryImage>, other: Option<&MemoryImage>) -> bool {
    (one.zip(other)).is_some_and(|(one, other)| {
        one.memory.content == other.memory.content && one.embedding == other.embedding
    })
}

impl Syncing<'_, '_> {
    pub fn is_derived(&self, image: &MemoryImage) -> bool {
        Rule::DerivedMemories.holds_in(self.step.release) && derivation(&image.memory).is_some()
    }

    /// The expiry of a synced memory is no change of the device's. The hub has its own sweep.
    fn leaves_to_the_hub(&mut self, hash: MemoryHash) -> Result<bool, StorageError> {
        let has_expired =
            self.settings.role != Role::Hub && self.step.changes.expired.contains(&hash);
        if !has_expired || self.step.memory(hash)?.is_some() {
            return Ok(false);
        }
        let record: Option<VersionRecord> = self.get(keys::memory(self.partition, hash))?;
        let Some(mut record) = record.filter(|it| it.unsynced.is_none()) else {
            return Ok(false);
        };
        record.has_expired = true;
        self.put(keys::memory(self.partition, hash), &record)
            .map(|()| true)
    }

    fn track_memory(
        &mut self,
        hash: MemoryHash,
        purged: Option<HashSlot>,
        erased_before: u64,
    ) -> Result<(), StorageError> {
        let after = self.image(hash)?;
        let before = self.step.changes.memory_before(hash).cloned();
        let before = read::image_of(self.step.reader, self.partition, before)?;
        let is_purge = self.step.changes.purges(hash);
        let version = |image: &Option<MemoryImage>| image.as_ref().map(|it| it.memory.version);
        // The keyword backfill keeps the version.
        if version(&before) == version(&after) && !is_purge && erased_before == 0 {
            return Ok(());
        }
        let slot = after
            .iter()
            .chain(&before)
            .next()
            .map(|it| it.memory.id.hash_slot());
        let stored: Option<VersionRecord> = self.get(keys::memory(self.partition, hash))?;
        let is_hub = self.settings.role == Role::Hub;
        // A write over a memory outside the filter has not seen it. A purge need not.
        let stored = stored.filter(|it| !it.is_outside || purged.is_some());
        let mut record = match (stored, slot.or(purged)) {
            (Some(record), _) => record,
            (None, Some(slot)) if is_hub => VersionRecord::initial(slot, before.as_ref()),
            (None, Some(slot)) => unsent(slot),
            (None, None) => return Ok(()),
        };
        let is_unnamed = is_purge && purged.is_none() && before.is_none();
        if is_unnamed && !is_hub && Rule::LocalPurges.holds_in(self.step.release) {
            return self.purge_locally(hash, record);
        }
        record.is_outside = false;
        let has_new_body = !has_same_body(before.as_ref(), after.as_ref());
        if is_purge {
            let created = before.as_ref().map_or(0, |it| it.memory.created.millis());
            let known = record.version.millis.max(record.version.purged_millis + 1);
            record.version.purged_millis = self
                .stamp
                .millis()
                .max(known)
                .max(created.min(TICK_MAX / 2));
        }
        let base = record.version.vector.clone();
        record.version.erase_before(erased_before);
        if is_hub {
            let (tick, millis) = (self.tick(), self.stamp.millis());
            record.version = record.version.next(DeviceId::HUB, tick, millis);
            return self.publish_memory(hash, record, (0, has_new_body));
        }
        // A purge of its source could not find the text here.
        let drops_base = after.is_none() && before.as_ref().is_some_and(|it| self.is_derived(it));
        let unsynced = record.unsynced.get_or_insert_with(|| Unsynced {
            base,
            image: before.map(Image::of).map(Box::new),
            ..Unsynced::default()
        });
        unsynced.has_new_body |= has_new_body;
        if is_purge || drops_base {
            (unsynced.image, unsynced.is_unknown) = (None, true);
        }
        unsynced.drop_base_before(erased_before);
        if is_purge {
            self.close_conflict(hash, &mut record)?;
        }
        self.queue_memory(hash, record, self.stamp.millis())
    }

    /// The hub follows the purge of a document by itself. Sent on, the purge of a part would be dated now, and
    /// would erase that part of a document that the hub has added since.
    fn purge_locally(
        &mut self,
        hash: MemoryHash,
        mut record: VersionRecord,
    ) -> Result<(), StorageError> {
        self.close_conflict(hash, &mut record)?;
        let Some(unsynced) = &mut record.unsynced else {
            return Ok(());
        };
        if unsynced.base == crate::device_sync::VersionVector::default() {
            self.dequeue(&mut record)?;
            return self.delete(keys::memory(self.partition, hash));
        }
        (unsynced.image, unsynced.is_unknown) = (None, true);
        self.requeue(hash, record)
    }

    /// The id of an edge's source, if the command names it or it is a memory, or was one before.
    pub fn source_id(&mut self, hash: MemoryHash) -> Result<Option<MemoryId>, StorageError> {
        let id = self.step.source_id(hash)?;
        Ok(id.or_else(|| Some(self.step.changes.memory_before(hash)?.memory.id.clone())))
    }

    pub fn track_edge(
        &mut self,
        key: &EdgeKey,
        mut change: ChangedEdge,
        writer: ClientId,
    ) -> Result<(), StorageError> {
        let from = self.source_id(key.from)?;
        let stored: Option<EdgeRecord> = self.get(keys::edge(self.partition, key))?;
        let (is_hub, is_new) = (self.settings.role == Role::Hub, stored.is_none());
        let mut record = match (stored, from.as_ref().map(MemoryId::hash_slot)) {
            (Some(record), _) => record,
            (None, Some(slot)) => {
                let held = change.before.as_ref().filter(|_| is_hub);
                EdgeRecord::new(SharedEdge::initial((key.clone(), slot), from.clone(), held))
            }
            // There is no way to its partition until the source is a memory.
            (None, None) => return Ok(()),
        };
        if is_new && !is_hub {
            // The hub need not hear of what is gone before it was pushed.
            change.before.take_if(|_| change.after.is_none());
            self.queue_held_edge(&mut record, change.before.as_ref(), from.clone())?;
        }
        let images = (change.before.as_ref(), change.after.as_ref());
        let base = self.base_of(&record, images, change.has_lost_evidence);
        let is_new = change.before.is_none();
        // Lost properties are a change of their own. Two sides that each added the evidence again would double it.
        let has_lost_keys =
            Rule::LostProperties.holds_in(self.step.release) && change.drop_lost_keys();
        let images = (change.before.as_ref(), change.after.as_ref());
        let (is_reset, addition) =
            Addition::between(images, change.has_lost_evidence, from.clone());
        let rest = change.after.filter(|_| has_lost_keys && !is_reset);
        let is_changed = is_reset || addition.is_some();
        if !is_changed && rest.is_none() {
            return Ok(());
        }
        if let Role::Device { lineage, .. } = self.settings.role {
            if is_reset || is_new {
                self.close_edge_conflict(key)?;
            }
            let is_removal = is_reset && addition.is_none();
            let detached = (change.before).filter(|it| is_removal && self.is_detached(key, &it.to));
            let stream = if addition.is_none() && self.defers_removals(key.from)? {
                Stream::DEFERRED
            } else if detached.is_some() {
                Stream::INCOMING
            } else {
                Stream::of(lineage, self.partition, writer)
            };
            if is_changed {
                self.queue_edge(&mut record, stream, (is_reset, addition), base.clone())?;
            }
            if let Some(edge) = detached.filter(|_| stream == Stream::INCOMING) {
                self.index_by_target(&edge.to, true);
            }
            return match rest {
                Some(rest) => self.queue_lost_properties(&mut record, stream, (from, &rest), base),
                None => Ok(()),
            };
        }
        let (before, tick) = (record.shared.tick, self.tick());
        let all = Seen {
            pulled: tick,
            ..Seen::default()
        };
        if let Some(rest) = rest {
            (record.shared).remove_properties(&all, &rest.properties, tick);
        }
        (record.shared).change(is_reset.then_some(&all), addition.as_ref(), (tick, None));
        record.push = 0;
        self.publish_edge(&record, before)
    }

    /// Starts to track an edge that the partition had before it got its role. That needs the hash slot
    /// of the source, which is known if the source is a memory.
    pub fn track_held_edge(
        &mut self,
        key: &EdgeKey,
        slot: Option<HashSlot>,
    ) -> Result<(), StorageError> {
        if self
            .get::<EdgeRecord>(keys::edge(self.partition, key))?
            .is_some()
        {
            return Ok(());
        }
        let Some(held) = self.step.edge(key)? else {
            return Ok(());
        };
        let from = self.source_id(key.from)?;
        let Some(slot) = from.as_ref().map(MemoryId::hash_slot).or(slot) else {
            return Ok(());
        };
        if self.settings.role != Role::Hub {
            let mut record = EdgeRecord::new(SharedEdge::new(key.clone(), slot));
            return self.queue_held_edge(&mut record, Some(&held), from);
        }
        let mut shared = SharedEdge::initial((key.clone(), slot), from, Some(&held));
        shared.tick = self.tick();
        self.publish_edge(&EdgeRecord::new(shared), 0)
    }

    /// For a new memory, whose out-edges may be older than it and than the partition's role.
    pub fn track_dangling_edges(&mut self, hash: MemoryHash) -> Result<(), StorageError> {
        if self.step.state.edges == 0 {
            return Ok(());
        }
        for key in read::out_edges(self.step.reader, self.partition, hash) {
            self.track_held_edge(&key?, None)?;
        }
        Ok(())
    }

    /// Removes the out-edges of a memory that another side has purged. That side has not seen them all.
    pub fn remove_out_edges(&mut self, hash: MemoryHash) -> Result<(), StorageError> {
        for key in self.step.out_edges(hash)? {
            let change = ChangedEdge {
                before: self.step.edge(&key)?,
                after: None,
                has_lost_evidence: true,
            };
            self.step.clear_edge(&key)?;
            self.track_edge(&key, change, self.own_client())?;
        }
        Ok(())
    }

    /// Stores a memory's version on the hub, and moves it to the end of the feed.
    pub fn publish_memory(
        &mut self,
        hash: MemoryHash,
        mut record: VersionRecord,
        (push, has_new_body): (u64, bool),
    ) -> Result<(), StorageError> {
        if record.queued > 0 {
            self.delete(keys::queued(self.partition, record.queued))?;
        }
        (record.queued, record.push) = (self.tick(), push);
        if has_new_body {
            record.body_tick = record.queued;
        }
        let changed = Queued::Changed(Subject::Memory(hash));
        self.insert(keys::queued(self.partition, record.queued), &changed);
        self.put(keys::memory(self.partition, hash), &record)
    }

    /// The same for an edge that last changed at the tick `before`.
    pub fn publish_edge(&mut self, record: &EdgeRecord, before: u64) -> Result<(), StorageError> {
        let SharedEdge { key, tick, .. } = &record.shared;
        self.delete(keys::queued(self.partition, before))?;
        let changed = Queued::Changed(Subject::Edge(key.clone()));
        self.insert(keys::queued(self.partition, *tick), &changed);
        self.put(keys::edge(self.partition, key), record)
    }
}

/// On a device, the record of a memory that has nothing in common with the hub.
pub fn unsent(slot: HashSlot) -> VersionRecord {
    let unsynced = Unsynced {
        has_new_body: true,
        ..Unsynced::default()
    };
    VersionRecord {
        unsynced: Some(unsynced),
        ..VersionRecord::new(slot, Version::default())
    }
}
