//! The hub's answers to pulls. Its queue lists each changed memory and edge once, under the tick of
//! its last change, so a place in it never expires.

use super::records::{
    EdgeRecord, Queued, Room, VersionRecord, decode, memory_image, missing, stored, subjects_after,
    tick_of,
};
use crate::device_sync::{
    Device, DeviceId, Fetch, Image, MemoryState, NewPurge, Page, Place, Purge, SharedEdge, Tick,
};
use crate::filter::Filter;
use crate::history::{MemoryImage, Subject};
use crate::keys::{self as all_keys, device_sync as keys};
use crate::partition::Partition;
use crate::partition::records::{MemoryRecord, read};
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::is_in_feed;
use crate::transaction::is_schema_copy;
use crate::types::{EdgeKey, HashSlot, MemoryHash, MemoryId, PartitionId};

/// The memory at which an edge starts.
#[derive(Clone)]
struct Source {
    id: MemoryId,
    passes_filter: bool,
}

/// Fills one page from one view.
struct Pager<'a> {
    reader: &'a dyn Reader,
    id: PartitionId,
    filter: Option<&'a Filter>,
    page: Page,
    room: Room,
    /// The last answer of [`Self::source`]. The edges of a source follow each other.
    last_source: Option<(MemoryHash, Option<Source>)>,
}

impl Pager<'_> {
    fn add_memory(&mut self, state: MemoryState) {
        self.room.take(state.bytes());
        self.page.memories.push(state);
    }

    fn add_edge(&mut self, edge: SharedEdge) {
        self.room.take(edge.bytes());
        self.page.edges.push(edge);
    }

    fn memory(
        &self,
        (hash, slot): (MemoryHash, HashSlot),
        record: Option<VersionRecord>,
        has_body: bool,
    ) -> Result<MemoryState, StorageError> {
        let image = memory_image(self.reader, self.id, hash)?;
        Ok(self.state_of((hash, slot), image, record, has_body))
    }

    fn state_of(
        &self,
        (hash, slot): (MemoryHash, HashSlot),
        image: Option<MemoryImage>,
        record: Option<VersionRecord>,
        has_body: bool,
    ) -> MemoryState {
        let slot = image.as_ref().map_or(slot, |it| it.memory.id.hash_slot());
        let record = record.unwrap_or_else(|| VersionRecord::initial(slot, image.as_ref()));
        let is_outside = (self.filter.zip(image.as_ref()))
            .is_some_and(|(filter, it)| !is_in_feed(&it.memory, filter));
        let mut state = record.state(hash, image.map(|image| Image::to_send(image, has_body)));
        state.is_outside = is_outside;
        state
    }

    fn source(&mut self, hash: MemoryHash) -> Result<Option<Source>, StorageError> {
        if let Some((last, source)) = &self.last_source
            && *last == hash
        {
            return Ok(source.clone());
        }
        let source = read::memory(self.reader, self.id, hash)?.map(|it| Source {
            passes_filter: self.filter.is_none_or(|filter| filter.matches(&it.memory)),
            id: it.memory.id,
        });
        self.last_source = Some((hash, source.clone()));
        Ok(source)
    }

    /// Without the contents of an edge outside the filter.
    fn edge(
        &mut self,
        key: &EdgeKey,
        record: Option<EdgeRecord>,
    ) -> Result<Option<SharedEdge>, StorageError> {
        let mut edge = self.whole_edge(key, record)?;
        (edge.iter_mut().filter(|it| it.is_outside)).for_each(SharedEdge::clear);
        Ok(edge)
    }

    /// `None` for an edge that has no record and whose source is no memory.
    fn whole_edge(
        &mut self,
        key: &EdgeKey,
        record: Option<EdgeRecord>,
    ) -> Result<Option<SharedEdge>, StorageError> {
        let mut source = None;
        if record.is_none() || self.filter.is_some() {
            source = self.source(key.from)?;
        }
        let is_outside = self.filter.is_some() && !source.iter().any(|it| it.passes_filter);
        let mut shared = match (record, source) {
            (Some(record), _) => record.shared,
            (None, Some(source)) => {
                let (slot, image) = (
                    source.id.hash_slot(),
                    read::edge_image(self.reader, self.id, key)?,
                );
                SharedEdge::initial((key.clone(), slot), Some(source.id), image.as_ref())
            }
            (None, None) => return Ok(None),
        };
        shared.is_outside |= is_outside;
        Ok(Some(shared))
    }

    fn edge_record(&self, key: &EdgeKey) -> Result<Option<EdgeRecord>, StorageError> {
        stored(self.reader, &keys::edge(self.id, key))
    }

    fn version(&self, hash: MemoryHash) -> Result<Option<VersionRecord>, StorageError> {
        stored(self.reader, &keys::memory(self.id, hash))
    }

    /// A subject that the scan found. One that has changed is left to the queue.
    fn add_unchanged(&mut self, subject: &Subject, bytes: &[u8]) -> Result<(), StorageError> {
        match subject {
            Subject::Memory(hash) if self.version(*hash)?.is_none() => {
                let record = MemoryRecord::decode(bytes)?;
                let image = read::image_of(self.reader, self.id, Some(record))?;
                let state = self.state_of((*hash, HashSlot(0)), image, None, true);
                if !state.is_outside {
                    self.add_memory(state);
                    return Ok(());
                }
            }
            Subject::Edge(key) if self.edge_record(key)?.is_none() => {
                if let Some(edge) = self.edge(key, None)?.filter(|edge| !edge.is_outside) {
                    self.add_edge(edge);
                    return Ok(());
                }
            }
            _ => {}
        }
        self.room.take(0);
        Ok(())
    }

    /// `pulled` is the tick up to which the device has had all changes.
    fn add_changed(
        &mut self,
        subject: &Subject,
        pulled: Tick,
        own_pushes: &[u64],
    ) -> Result<(), StorageError> {
        let is_own = |push: u64| push != 0 && own_pushes.contains(&push);
        match subject {
            Subject::Memory(hash) => {
                let record = self.version(*hash)?.ok_or_else(|| missing("a version"))?;
                let (slot, is_own) = (record.slot, is_own(record.push));
                if is_own && self.filter.is_none() {
                    self.room.take_skipped();
                    return Ok(());
                }
                let has_body = !is_own && (pulled == 0 || record.body_tick > pulled);
                let mut state = self.memory((*hash, slot), Some(record), has_body)?;
                if state.is_outside {
                    state.image = None;
                } else if self.filter.is_some() && state.image.is_some() {
                    self.page.rest.sources.push(((*hash, None), slot));
                }
                self.add_memory(state);
            }
            Subject::Edge(key) => {
                let record = self.edge_record(key)?.ok_or_else(|| missing("an edge"))?;
                match is_own(record.push) {
                    true => self.room.take_skipped(),
                    false => self
                        .edge(key, Some(record))?
                        .into_iter()
                        .for_each(|edge| self.add_edge(edge)),
                }
            }
        }
        Ok(())
    }

    /// Returns the edge behind which the rest begins, if the page is full before the last.
    fn add_out_edges(
        &mut self,
        from: MemoryHash,
        mut after: Option<EdgeKey>,
    ) -> Result<Option<Option<EdgeKey>>, StorageError> {
        let mut range = all_keys::out_edges(self.id, from);
        if let Some(after) = &after {
            range = range.after(&all_keys::edge(self.id, after));
        }
        for entry in read::edges(self.reader, &range) {
            if self.room.is_full() {
                return Ok(Some(after));
            }
            let (key, _) = entry?;
            let edge = self.edge(&key, self.edge_record(&key)?)?;
            edge.into_iter().for_each(|edge| self.add_edge(edge));
            after = Some(key);
        }
        Ok(None)
    }
}

impl Partition {
    fn pager<'a>(
        &self,
        reader: &'a dyn Reader,
        filter: Option<&'a Filter>,
        shares: usize,
    ) -> Pager<'a> {
        Pager {
            reader,
            id: self.id,
            filter,
            page: Page::default(),
            room: Room::of_share(shares),
            last_source: None,
        }
    }

    /// One of the hub's registered devices, or all.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn devices(&self, only: Option<DeviceId>) -> Result<Vec<Device>, StorageError> {
        let reader = &*self.view().reader;
        match only {
            Some(id) => Ok(Vec::from_iter(stored(reader, &keys::device(self.id, id))?)),
            None => (read::range(reader, Family::Edges, &keys::devices(self.id)))
                .map(|entry| decode(&entry?.1))
                .collect(),
        }
    }

    /// One of `shares` equal shares of a page behind a place, the place behind it, and whether more waits.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn pull(
        &self,
        (filter, own_pushes): (Option<&Filter>, &[u64]),
        mut place: Place,
        shares: usize,
    ) -> Result<(Page, Place, bool), StorageError> {
        let reader = &*self.view().reader;
        let mut pager = self.pager(reader, filter, shares);
        let slots = self.slots();
        for subject in subjects_after(reader, self.id, &place) {
            if pager.room.is_full() {
                return Ok((pager.page, place, true));
            }
            let ((subject, next), bytes) = subject?;
            if !is_schema_copy(slots, subject.home()) {
                pager.add_unchanged(&subject, &bytes)?;
            }
            place = next;
        }
        let (mut tick, complete) = match place {
            Place::Changes { tick, complete } => (tick, complete),
            _ => (0, 0),
        };
        for entry in read::range(reader, Family::Edges, &keys::queue_after(self.id, tick)) {
            if pager.room.is_full() {
                return Ok((pager.page, Place::Changes { tick, complete }, true));
            }
            let (key, value) = entry?;
            if let Queued::Changed(subject) = decode(&value)? {
                pager.add_changed(&subject, complete, own_pushes)?;
            }
            tick = tick_of(&key)?;
        }
        // Tick 1 dates what the hub held before.
        let complete = tick.max(1);
        Ok((pager.page, Place::Changes { tick, complete }, false))
    }

    /// As much of what is asked as fits into one of `shares` equal shares of a page.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn fetch(
        &self,
        filter: Option<&Filter>,
        asked: Fetch,
        shares: usize,
    ) -> Result<Page, StorageError> {
        let reader = &*self.view().reader;
        let mut pager = self.pager(reader, filter, shares);
        for memory in asked.memories {
            match pager.room.is_full() {
                true => pager.page.rest.memories.push(memory),
                false => pager.add_memory(pager.memory(memory, pager.version(memory.0)?, true)?),
            }
        }
        for (key, slot) in asked.edges {
            if pager.room.is_full() {
                pager.page.rest.edges.push((key, slot));
                continue;
            }
            // The device compares it with what it has pushed.
            let edge = pager.whole_edge(&key, pager.edge_record(&key)?)?;
            pager.add_edge(edge.unwrap_or_else(|| SharedEdge::new(key, slot)));
        }
        for ((from, after), slot) in asked.sources {
            let rest = match pager.room.is_full() {
                true => Some(after),
                false => pager.add_out_edges(from, after)?,
            };
            pager
                .page
                .rest
                .sources
                .extend(rest.map(|after| ((from, after), slot)));
        }
        Ok(pager.page)
    }

    /// Those of another side's purges that this partition would apply.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn new_purges(
        &self,
        purges: &[Purge],
        takes_unknown: bool,
    ) -> Result<Vec<NewPurge>, StorageError> {
        let (view, mut new) = (self.view(), Vec::new());
        for purge in purges {
            let record: Option<VersionRecord> =
                stored(&*view.reader, &keys::memory(self.id, purge.hash))?;
            let applied = record.map(|record| record.version.purged_millis);
            if applied.map_or(!takes_unknown, |applied| applied >= purge.millis) {
                continue;
            }
            let held = read::memory(&*view.reader, self.id, purge.hash)?;
            let is_newer = held.is_some_and(|it| it.memory.created.millis() > purge.millis);
            new.push(NewPurge {
                hash: purge.hash,
                id: view.timeline().any_id(purge.hash)?.filter(|_| !is_newer),
                detaches: !purge.is_recreated && !is_newer,
            });
        }
        Ok(new)
    }
}
