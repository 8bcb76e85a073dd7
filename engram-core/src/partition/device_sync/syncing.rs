//! One command's access to the records of sync, and its writes of memories and edges.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::records::{Settings, Unsynced, decode, stored, tick_of};
use crate::device_sync::{SharedEdge, Tick, Version};
use crate::history::MemoryImage;
use crate::keys::{self, KeyRange};
use crate::partition::records::{digest, read};
use crate::partition::writes::step::{Step, replace};
use crate::storage::{Family, StorageError};
use crate::types::{ClientId, HashSlot, Hlc, MemoryHash, PartitionId};

/// A record that the command has looked at.
struct Held {
    /// What the stored record gives to the digest; 0 when there is none.
    digest: u128,
    now: Option<Vec<u8>>,
    is_changed: bool,
}

pub struct Syncing<'s, 'a> {
    pub step: &'s mut Step<'a>,
    pub partition: PartitionId,
    pub stamp: Hlc,
    pub settings: Settings,
    stored_settings: Option<Settings>,
    /// The memories whose incoming edges the command removes, without a purge.
    pub detached: BTreeSet<MemoryHash>,
    records: BTreeMap<Vec<u8>, Held>,
    /// The stored records are deleted, although the reader still shows them.
    is_emptied: bool,
}

impl<'s, 'a> Syncing<'s, 'a> {
    pub fn open(step: &'s mut Step<'a>, stamp: Hlc) -> Result<Self, StorageError> {
        let key = keys::device_sync::settings(step.partition);
        let stored_settings: Option<Settings> = stored(step.reader, &key)?;
        Ok(Self {
            partition: step.partition,
            step,
            stamp,
            settings: stored_settings.clone().unwrap_or_default(),
            stored_settings,
            detached: BTreeSet::new(),
            records: BTreeMap::new(),
            is_emptied: false,
        })
    }

    pub fn tick(&mut self) -> Tick {
        // Tick 1 dates what the hub held before.
        self.settings.tick = (self.settings.tick.max(1) + 1).max(self.stamp.0);
        self.settings.tick
    }

    /// The writer of operations that no client has asked for. A copy of the directory makes its own at
    /// other times, so they must not share a stream.
    pub fn own_client(&self) -> ClientId {
        ClientId(u128::from(self.stamp.0).to_le_bytes())
    }

    fn held(&mut self, key: Vec<u8>) -> Result<&mut Held, StorageError> {
        use std::collections::btree_map::Entry;
        let vacant = match self.records.entry(key) {
            Entry::Occupied(held) => return Ok(held.into_mut()),
            Entry::Vacant(vacant) => vacant,
        };
        let now = match self.is_emptied {
            true => None,
            false => self.step.reader.get(Family::Edges, vacant.key())?,
        };
        let digest = (now.as_ref()).map_or(0, |value| digest::of_record(vacant.key(), value, &[]));
        let is_changed = false;
        Ok(vacant.insert(Held {
            digest,
            now,
            is_changed,
        }))
    }

    pub fn get<T: DeserializeOwned>(&mut self, key: Vec<u8>) -> Result<Option<T>, StorageError> {
        self.held(key)?.now.as_deref().map(decode).transpose()
    }

    pub fn put(&mut self, key: Vec<u8>, record: &impl Serialize) -> Result<(), StorageError> {
        let held = self.held(key)?;
        (held.now, held.is_changed) = (Some(keys::encode(record)), true);
        Ok(())
    }

    /// As [`Self::put`], under a key with a new tick, which saves reading it.
    pub fn insert(&mut self, key: Vec<u8>, record: &impl Serialize) {
        let held = Held {
            digest: 0,
            now: Some(keys::encode(record)),
            is_changed: true,
        };
        self.records.insert(key, held);
    }

    pub fn delete(&mut self, key: Vec<u8>) -> Result<(), StorageError> {
        let held = self.held(key)?;
        held.is_changed |= held.now.take().is_some();
        Ok(())
    }

    /// The first `limit` ticks that end the keys of a range.
    pub fn ticks(&self, range: &KeyRange, limit: usize) -> Result<Vec<Tick>, StorageError> {
        let mut ticks = Vec::new();
        for record in read::range(self.step.reader, Family::Edges, range) {
            let key = record?.0;
            if self.is_emptied || ticks.len() == limit {
                break;
            }
            if !self.records.contains_key(&*key) {
                ticks.push(tick_of(&key)?);
            }
        }
        for (key, held) in self.records.range(range.start.clone()..range.end.clone()) {
            if held.now.is_some() {
                ticks.push(tick_of(key)?);
            }
        }
        ticks.sort_unstable();
        ticks.truncate(limit);
        Ok(ticks)
    }

    /// Deletes all records. The clock goes on.
    pub fn empty(&mut self) {
        let all = keys::device_sync::all(self.partition);
        let all = all.after(&keys::device_sync::settings(self.partition));
        self.step
            .batch
            .delete_range(Family::Edges, all.start, all.end);
        (self.is_emptied, self.records) = (true, BTreeMap::new());
        self.settings = Settings {
            tick: self.settings.tick,
            acknowledged: self.settings.tick,
            ..Settings::default()
        };
    }

    /// Moves all changes into the command's batch.
    pub fn finish(mut self) {
        for (key, held) in self.records.into_iter().filter(|(_, held)| held.is_changed) {
            let after = (held.now.as_ref()).map_or(0, |value| digest::of_record(&key, value, &[]));
            replace(&mut self.settings.digest, held.digest, after);
            match held.now {
                Some(value) => self.step.batch.put(Family::Edges, key, value),
                None => self.step.batch.delete(Family::Edges, key),
            }
        }
        if self
            .stored_settings
            .as_ref()
            .unwrap_or(&Settings::default())
            == &self.settings
        {
            return;
        }
        let key = keys::device_sync::settings(self.partition);
        let share = |settings: &Settings| {
            digest::of_record(&key, &keys::encode(settings), &[]).wrapping_add(settings.digest)
        };
        let (before, after) = (
            self.stored_settings.as_ref().map_or(0, share),
            share(&self.settings),
        );
        replace(&mut self.step.state.memory_digest, before, after);
        self.step
            .batch
            .put(Family::Edges, key, keys::encode(&self.settings));
        self.step.history.has_sync_role = true;
    }

    /// The memory as the command has left it so far.
    pub fn image(&mut self, hash: MemoryHash) -> Result<Option<MemoryImage>, StorageError> {
        let Some(record) = self.step.memory(hash)?.cloned() else {
            return Ok(None);
        };
        Ok(Some(MemoryImage {
            embedding: record
                .vector
                .map(|id| self.step.components(id))
                .transpose()?,
            memory: record.memory,
            text: record.text,
        }))
    }

    /// Stores a memory with the times of its author, or removes it.
    pub fn write_memory(
        &mut self,
        hash: MemoryHash,
        image: Option<MemoryImage>,
    ) -> Result<(), StorageError> {
        let is_new = self.step.memory(hash)?.is_none();
        if is_new && image.is_none() {
            return Ok(());
        }
        self.step.set_image(hash, image)?;
        match is_new {
            true => self.track_dangling_edges(hash),
            false => Ok(()),
        }
    }

    /// Gives an edge the evidence and the properties of a state, and says whether it had others.
    pub fn write_edge(&mut self, shared: &SharedEdge) -> Result<bool, StorageError> {
        let (key, after) = (&shared.key, shared.image());
        let before = self.step.edge(key)?;
        if before == after {
            return Ok(false);
        }
        let step = &mut *self.step;
        (step.changes.sources).extend(shared.source().map(|id| (key.from, id.clone())));
        let mut added = after.as_ref().map(|after| after.evidence);
        if let Some(before) = before.map(|before| before.evidence) {
            let grown = added.filter(|after| after.newest >= before.newest);
            match grown.and_then(|after| after.without(&before)) {
                Some(rest) => added = Some(rest),
                None if added == Some(before) => added = None,
                None => {
                    step.clear_edge(key)?;
                    step.changes.resets.insert(key.clone());
                }
            }
        }
        if let Some(after) = after {
            step.add_sums(key, after.to, added, &after.properties)?;
        }
        Ok(true)
    }

    /// Erases the earlier versions that the other side has purged, and those that `unsynced` changes made of one.
    pub fn follow_erasure(
        &mut self,
        hash: MemoryHash,
        (ours, unsynced): (&Version, Option<&Unsynced>),
        theirs: &Version,
    ) -> Result<(), StorageError> {
        let is_new = !ours.recent.is_empty() && theirs.erased_before() > ours.erased_before();
        let millis = match unsynced.is_some_and(|it| it.may_begin_before(theirs.erased_before())) {
            true => u64::MAX,
            false => theirs.erased_before(),
        };
        match is_new && !self.step.changes.purges(hash) {
            true => self.step.erase_versions_before(hash, millis),
            false => Ok(()),
        }
    }

    /// Erases a memory's history and its vectors, as a purge does.
    pub fn erase(&mut self, hash: MemoryHash, slot: HashSlot) {
        if (self.step.changes.purged_memories)
            .insert(hash, slot)
            .is_none()
        {
            self.step.purge();
        }
    }
}
