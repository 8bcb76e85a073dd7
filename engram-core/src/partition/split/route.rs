//! Which children get a record of their parent.
//!
//! Keys hold hashes, from which no slot follows, so a slot is looked up in any record that names the
//! id. Only an edge whose source was never a memory may have none. Such an edge goes to every child,
//! and readers see it in the one that gets its source. Every child gets the space's schema, with its history.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::history::Subject;
use crate::keys::{self, Section, split::Kind};
use crate::partition::device_sync::{home_of_queued, slot_in_sync};
use crate::partition::history::{own_entries, slot_in_history};
use crate::partition::records::{MemoryRecord, read};
use crate::split::CopiedRecord;
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::schema_hash;
use crate::types::{HashSlot, MemoryHash, PartitionId, Sequence, SlotRange};

pub struct Routes {
    store: Arc<dyn Reader>,
    /// A branch may hold only a tombstone of what its parent names.
    family: Vec<PartitionId>,
    children: Vec<SlotRange>,
    slots: BTreeMap<MemoryHash, HashSlot>,
    /// Looked up in vain in this view.
    last_unknown: Option<MemoryHash>,
}

/// The owner in a vector record, without its components.
fn owner_of(vector: &[u8]) -> Result<MemoryHash, StorageError> {
    let head = postcard::take_from_bytes::<(Sequence, MemoryHash)>(vector.get(1..).unwrap_or(&[]));
    let ((_, owner), _) = head.map_err(|error| StorageError::Corrupt {
        what: "a vector record".into(),
        reason: error.to_string(),
    })?;
    Ok(owner)
}

impl Routes {
    pub fn new(store: Arc<dyn Reader>, family: Vec<PartitionId>, children: Vec<SlotRange>) -> Self {
        Self {
            store,
            family,
            children,
            slots: BTreeMap::new(),
            last_unknown: None,
        }
    }

    pub fn store(&self) -> Arc<dyn Reader> {
        Arc::clone(&self.store)
    }

    pub(crate) fn set_store(&mut self, store: Arc<dyn Reader>) {
        (self.store, self.last_unknown) = (store, None);
    }

    pub fn children(&self) -> usize {
        self.children.len()
    }

    /// Hands a record of `parent`, or its deletion, to each child that it concerns.
    pub fn route(
        &mut self,
        parent: PartitionId,
        (family, name): (Family, &[u8]),
        value: Option<&[u8]>,
        send: &mut dyn FnMut(usize, CopiedRecord),
    ) -> Result<(), StorageError> {
        let record = |family, name: &[u8], value: Option<&[u8]>| CopiedRecord {
            family,
            name: name.to_vec(),
            value: value.map(<[u8]>::to_vec),
        };
        let all = 0..self.children();
        let kind = Kind::of(family, name).ok_or_else(|| read::bad_key("a record to split"))?;
        let children = match (kind, value) {
            (Kind::Local, _) => 0..0,
            (Kind::Shared, _) => all,
            (Kind::First, _) => 0..1,
            // The index of a child begins without the dead.
            (Kind::Death(vector), _) => {
                let deletion = record(Family::Vectors, &vector.to_be_bytes(), None);
                all.for_each(|child| send(child, deletion.clone()));
                return Ok(());
            }
            (_, None) => all,
            (Kind::Memory(hash), Some(value)) => {
                if !value.is_empty() {
                    let slot = MemoryRecord::decode(value)?.memory.id.hash_slot();
                    self.slots.insert(hash, slot);
                }
                self.holders_of(hash)?
            }
            (Kind::Of(hash), _)
                if Self::is_copied(hash)
                    && matches!(Section::of(family, name), Some((Section::MemoryUndos, _))) =>
            {
                all
            }
            (Kind::Of(hash), _) => self.children_of(hash)?,
            (Kind::Vector(vector), Some(value)) => {
                match self
                    .store
                    .get(Family::Metadata, &keys::death(parent, vector))?
                {
                    Some(_) => 0..0,
                    None => self.holders_of(owner_of(value)?)?,
                }
            }
            (Kind::FormerVector, Some(value)) => self.holders_of(owner_of(value)?)?,
            (Kind::Merged(subject), _) => {
                let subject = keys::decode::<Subject>(subject);
                self.children_of(
                    subject
                        .map_err(|error| error.at("a merged subject"))?
                        .home(),
                )?
            }
            (Kind::SyncQueue, Some(value)) => self.children_of(home_of_queued(value)?)?,
            (Kind::ChangeLog, Some(value)) => {
                let store = self.store();
                let records = own_entries((&*store, parent), value, all.len(), |hash| {
                    Ok(self.child_of(hash)?.filter(|_| !Self::is_copied(hash)))
                })?;
                for (child, own) in records {
                    send(child, record(family, name, Some(&own)));
                }
                return Ok(());
            }
        };
        children.for_each(|child| send(child, record(family, name, value)));
        Ok(())
    }

    /// Every child gets the space's schema.
    fn is_copied(hash: MemoryHash) -> bool {
        hash == schema_hash(None)
    }

    /// The children that store the record of a memory or a schema.
    fn holders_of(&mut self, hash: MemoryHash) -> Result<Range<usize>, StorageError> {
        match Self::is_copied(hash) {
            true => Ok(0..self.children()),
            false => self.children_of(hash),
        }
    }

    fn children_of(&mut self, hash: MemoryHash) -> Result<Range<usize>, StorageError> {
        let child = self.child_of(hash)?;
        Ok(child.map_or(0..self.children(), |child| child..child + 1))
    }

    fn child_of(&mut self, hash: MemoryHash) -> Result<Option<usize>, StorageError> {
        if !self.slots.contains_key(&hash) && self.last_unknown != Some(hash) {
            match self.look_up(hash)? {
                Some(slot) => self.slots.extend([(hash, slot)]),
                None => self.last_unknown = Some(hash),
            }
        }
        let slot = self.slots.get(&hash);
        Ok(slot.and_then(|slot| self.children.iter().position(|it| it.contains(*slot))))
    }

    fn look_up(&self, hash: MemoryHash) -> Result<Option<HashSlot>, StorageError> {
        let store = &*self.store;
        for partition in self.family.iter().copied() {
            let memory = store.get(Family::Memories, &keys::memory(partition, hash))?;
            if let Some(record) = memory.filter(|value| !value.is_empty()) {
                return Ok(Some(MemoryRecord::decode(&record)?.memory.id.hash_slot()));
            }
            for find in [slot_in_history, slot_in_sync] {
                if let Some(slot) = find(store, partition, hash)? {
                    return Ok(Some(slot));
                }
            }
        }
        Ok(None)
    }
}
