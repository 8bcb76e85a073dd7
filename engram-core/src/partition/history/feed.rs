//! The change feed of a partition, and the versions of one memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::past::{LATEST, decode};
use super::timeline::{Logged, Timeline};
use crate::derivation::is_semantic_id;
use crate::filter::Filter;
use crate::history::{Change, Event, HistoryError, Origin, Position, Subject};
use crate::keys::{self, history::Table};
use crate::partition::Partition;
use crate::partition::records::history::{EdgeUndo, Entry, MemoryUndo};
use crate::partition::records::{MemoryRecord, read};
use crate::planted;
use crate::scope::Scope;
use crate::storage::{Family, StorageError};
use crate::transaction::{is_in_feed, is_schema};
use crate::types::{EdgeKey, Memory, MemoryHash, MemoryId, Sequence};

/// Entries of the change log that one page looks at.
const CHANGES_PER_PAGE_MAX: planted::Limit = planted::limit(1_024, 5);
/// Versions that one search for former memories looks at.
pub(super) const VERSIONS_PER_SCAN: planted::Limit = planted::limit(65_536, 7);
/// A page ends with the change that brings it to this size, in bytes.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// Bytes of the changes that a replica keeps decoded for its watchers.
const RECENT_BYTES_MAX: usize = 2 << 20;

/// Which changes are asked for.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct ChangeQuery<'a> {
    pub after: Position,
    /// Takes the changes of memories that pass it before or after, and those of their out-edges.
    pub filter: Option<&'a Filter>,
    pub with_embedding: bool,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ChangePage {
    /// Each with the embedding after it, where asked for.
    pub changes: Vec<(Arc<Change>, Option<Vec<f32>>)>,
    pub next: Position,
    pub has_more: bool,
}

/// The newest changes, so that many watchers cost one read of each.
#[derive(Default)]
pub struct RecentChanges(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    /// The purges that they reflect.
    purges: u64,
    changes: BTreeMap<(Sequence, u32), Arc<Change>>,
    bytes: usize,
}

impl RecentChanges {
    pub fn clear(&self) {
        let mut recent = self.0.lock();
        (recent.changes, recent.bytes) = Default::default();
    }

    fn get(
        &self,
        timeline: &Timeline,
        logged: &Logged,
        purges: u64,
    ) -> Result<Arc<Change>, StorageError> {
        let key = (logged.sequence, logged.index);
        {
            let mut recent = self.0.lock();
            if recent.purges < purges {
                *recent = Recent {
                    purges,
                    ..Recent::default()
                };
            }
            if let Some(change) = recent.changes.get(&key) {
                return Ok(Arc::clone(change));
            }
        }
        let change = Arc::new(timeline.change(logged)?);
        let mut recent = self.0.lock();
        if recent.purges == purges && recent.changes.insert(key, Arc::clone(&change)).is_none() {
            recent.bytes += change.bytes();
        }
        while recent.bytes > RECENT_BYTES_MAX
            && let Some((_, oldest)) = recent.changes.pop_first()
        {
            recent.bytes -= oldest.bytes();
        }
        Ok(change)
    }
}

impl Partition {
    /// The next changes after a position, in order.
    ///
    /// # Errors
    /// When not all changes after the position are kept.
    pub fn changes(&self, query: &ChangeQuery<'_>) -> Result<ChangePage, HistoryError> {
        let (timeline, purges) = {
            let published = self.published.read();
            (self.view_of(&published).timeline(), published.purges.asked)
        };
        timeline
            .check(query.after.reached())
            .and(timeline.check(query.after.sequence))?;
        let mut page = ChangePage {
            changes: Vec::new(),
            next: Position::after(timeline.sequence),
            has_more: false,
        };
        let mut bytes = 0;
        for (count, logged) in timeline.log(query.after, timeline.sequence).enumerate() {
            let logged = logged?;
            if count == CHANGES_PER_PAGE_MAX.get() || bytes >= PAGE_BYTES {
                (page.next, page.has_more) = (logged.position(), true);
                if planted!("watch-page-skips-a-command") {
                    page.next = Position::after(logged.sequence);
                }
                break;
            }
            let change = self.recent_changes.get(&timeline, &logged, purges)?;
            if timeline.is_second_attempt(&change)? {
                continue;
            }
            if let Some(filter) = query.filter
                && !timeline.concerns(&change, filter)?
            {
                continue;
            }
            let embedding = timeline.embedding_after(&change, query.with_embedding)?;
            bytes += change.bytes() + embedding.as_ref().map_or(0, |it| it.len() * 4);
            page.changes.push((change, embedding));
        }
        Ok(page)
    }

    /// The last command that was applied by this time.
    ///
    /// # Errors
    /// When the state of that time is not kept.
    pub fn sequence_at(&self, millis: u64) -> Result<Sequence, HistoryError> {
        self.view().timeline().sequence_at(millis)
    }

    /// The changes of one memory up to a command, the newest first, and on through the ancestors of
    /// a branch. While `has_more`, the next page is that up to `next`.
    ///
    /// # Errors
    /// When the partition has no history.
    pub fn versions(
        &self,
        hash: MemoryHash,
        until: Option<Sequence>,
        limit: usize,
    ) -> Result<ChangePage, HistoryError> {
        let store = self.store.view();
        let mut timeline = Timeline::open(&store, self.id)?;
        timeline.check(timeline.sequence)?;
        let mut until = until.unwrap_or(LATEST).min(timeline.sequence);
        let (mut changes, mut bytes) = (Vec::new(), 0);
        let has_more = loop {
            let floor = timeline.settings.floor;
            let last = timeline.last_change(&Subject::Memory(hash), floor, until)?;
            let change = match (last, timeline.settings.fork) {
                (Some(sequence), _) => timeline.version(hash, sequence)?,
                (None, Some(fork)) => {
                    (timeline, until) = (Timeline::open(&store, fork.parent)?, until.min(fork.at));
                    continue;
                }
                (None, None) => match timeline.oldest_version(hash)? {
                    Some(oldest) if oldest.sequence <= until => oldest,
                    _ => break false,
                },
            };
            if changes.len() == limit || bytes >= PAGE_BYTES {
                break true;
            }
            until = Sequence(change.sequence.0 - 1);
            bytes += change.bytes();
            changes.push((Arc::new(change), None));
        };
        Ok(ChangePage {
            changes,
            next: Position::after(until),
            has_more,
        })
    }

    /// A page of the memories behind `after` that exist only in history and of which a version passes
    /// the filter, and the hash behind which the next page begins.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn former_memories(
        &self,
        filter: &Filter,
        after: Option<MemoryHash>,
    ) -> Result<(Vec<MemoryId>, Option<MemoryHash>), StorageError> {
        self.matches_in_history(filter, after, |_| false)
    }

    /// As [`Self::former_memories`], with the semantic memories of which only earlier versions pass.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn former_semantics(
        &self,
        filter: &Filter,
        after: Option<MemoryHash>,
    ) -> Result<(Vec<MemoryId>, Option<MemoryHash>), StorageError> {
        self.matches_in_history(filter, after, |now| {
            is_semantic_id(now.id.as_str()) && !filter.matches(now)
        })
    }

    /// `counts` decides about a memory that still exists.
    fn matches_in_history(
        &self,
        filter: &Filter,
        after: Option<MemoryHash>,
        counts: impl Fn(&Memory) -> bool,
    ) -> Result<(Vec<MemoryId>, Option<MemoryHash>), StorageError> {
        let (view, mut found, mut last) = (self.view(), Vec::<MemoryId>::new(), None);
        let start = after.map_or(Vec::new(), |after| [&after.0[..], &[0]].concat());
        let range = Table::Memories.undo_range(self.id, (&start, None));
        for (count, record) in read::range(&*view.reader, Family::Edges, &range).enumerate() {
            let Some(before) = decode::<MemoryUndo>(&record?.1)?.before else {
                continue;
            };
            let memory = MemoryRecord::decode(&before)?.memory;
            let hash = memory.id.hash();
            let is_full =
                count >= VERSIONS_PER_SCAN.get() || found.len() >= CHANGES_PER_PAGE_MAX.get();
            if is_full && last.is_some_and(|last| last != hash) {
                return Ok((found, last));
            }
            last = Some(hash);
            if found.last() != Some(&memory.id)
                && !is_schema(&memory)
                && filter.matches(&memory)
                && view.visible(hash)?.is_none_or(|now| counts(&now.memory))
            {
                found.push(memory.id);
            }
        }
        Ok((found, None))
    }

    /// Those of the memories of which history holds the marker of a purge.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn purged_in_history(
        &self,
        memories: &[MemoryHash],
    ) -> Result<Vec<MemoryHash>, StorageError> {
        let (view, mut found) = (self.view(), Vec::new());
        for hash in memories {
            // A purge deletes all earlier records, so its marker is the first.
            let range = Table::Memories.undos_at(self.id, *hash);
            let first = read::range(&*view.reader, Family::Edges, &range).next();
            if let Some((_, undo)) = first.transpose()?
                && decode::<MemoryUndo>(&undo)?.purged_slot.is_some()
            {
                found.push(*hash);
            }
        }
        Ok(found)
    }

    /// The targets of the out-edges that these memories had at earlier times. Those of a memory that is gone or has
    /// expired are among them, because no read shows them.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn former_targets(
        &self,
        memories: &[MemoryHash],
        is_wanted: impl Fn(&MemoryId) -> bool,
    ) -> Result<Vec<MemoryId>, StorageError> {
        let (view, mut found) = (self.view(), std::collections::BTreeSet::new());
        for hash in memories {
            let range = Table::Edges.undos_at(self.id, *hash);
            for record in read::range(&*view.reader, Family::Edges, &range) {
                let before = decode::<EdgeUndo>(&record?.1)?.before;
                found.extend(before.map(|edge| edge.to).filter(&is_wanted));
            }
            if view.visible(*hash)?.is_none() {
                let range = keys::out_edges(self.id, *hash);
                for record in read::edges(&*view.reader, &range) {
                    found.extend(Some(read::decode_edge(&record?.1)?.to).filter(&is_wanted));
                }
            }
        }
        Ok(found.into_iter().collect())
    }
}

impl Timeline {
    fn stored(&self, hash: MemoryHash, at: Sequence) -> Result<Option<Memory>, StorageError> {
        Ok(self.record(hash, at)?.map(|record| record.memory))
    }

    fn memory_event(&self, hash: MemoryHash, sequence: Sequence) -> Result<Event, StorageError> {
        Ok(Event::Memory {
            hash,
            before: self.stored(hash, Sequence(sequence.0 - 1))?,
            after: self.stored(hash, sequence)?,
        })
    }

    fn change(&self, logged: &Logged) -> Result<Change, StorageError> {
        let (sequence, earlier) = (logged.sequence, Sequence(logged.sequence.0 - 1));
        let event = match &logged.entry {
            Entry::Changed(Subject::Memory(hash), _) => self.memory_event(*hash, sequence)?,
            Entry::Changed(Subject::Edge(key), _) => {
                let undo = self.edge_undos(key, earlier, sequence).next().transpose()?;
                let (from, before) = undo
                    .map(|(_, undo)| (undo.from, undo.before))
                    .unwrap_or_default();
                Event::Edge {
                    key: key.clone(),
                    from,
                    before,
                    after: self.edge(key, sequence)?,
                }
            }
            Entry::Elsewhere | Entry::Numbered(_) => {
                unreachable!("the change log yields no such entries")
            }
            &Entry::Conflict {
                hash,
                ours,
                theirs,
                is_resolved,
            } => Event::Conflict {
                hash,
                id: self.any_id(hash)?,
                ours,
                theirs,
                is_resolved,
            },
        };
        Ok(Change {
            sequence,
            millis: logged.millis,
            writer: Some(logged.writer),
            origin: logged.origin,
            event,
        })
    }

    /// The id of a memory that exists or is in history.
    pub(crate) fn any_id(&self, hash: MemoryHash) -> Result<Option<MemoryId>, StorageError> {
        if let Some(memory) = self.stored(hash, LATEST)? {
            return Ok(Some(memory.id));
        }
        let range = Table::Memories.undos_at(self.partition, hash);
        for record in read::range(&*self.reader, Family::Edges, &range) {
            if let Some(before) = decode::<MemoryUndo>(&record?.1)?.before {
                return Ok(Some(MemoryRecord::decode(&before)?.memory.id));
            }
        }
        Ok(None)
    }

    fn version(&self, hash: MemoryHash, sequence: Sequence) -> Result<Change, StorageError> {
        let record = self
            .log_record(sequence)?
            .filter(|(found, _)| *found == sequence);
        let (_, record) = record.ok_or_else(|| StorageError::Corrupt {
            what: format!("the change log of partition {}", self.partition),
            reason: format!("command {sequence} is missing"),
        })?;
        Ok(Change {
            sequence,
            millis: record.millis,
            writer: Some(record.writer),
            origin: record.origin,
            event: self.memory_event(hash, sequence)?,
        })
    }

    /// The memory as it was at the floor.
    fn oldest_version(&self, hash: MemoryHash) -> Result<Option<Change>, StorageError> {
        Ok(self
            .stored(hash, self.settings.floor)?
            .map(|memory| Change {
                sequence: memory.version,
                millis: memory.updated.millis(),
                writer: None,
                origin: Origin::Write,
                event: Event::Memory {
                    hash,
                    before: None,
                    after: Some(memory),
                },
            }))
    }

    /// Of a purged memory only the hash slot is known.
    fn may_be_in(&self, scope: &Scope, hash: MemoryHash) -> Result<bool, StorageError> {
        if let Some(id) = self.any_id(hash)? {
            return Ok(scope.contains(id.as_str()));
        }
        let range = Table::Memories.undos_at(self.partition, hash);
        let first = read::range(&*self.reader, Family::Edges, &range).next();
        let Some((_, marker)) = first.transpose()? else {
            return Ok(true);
        };
        let slot = decode::<MemoryUndo>(&marker)?.purged_slot;
        Ok(slot.is_none_or(|slot| slot == scope.slot()))
    }

    /// Whether the change only puts one attempt of a request in the place of another, its twin (ADR 0003). That moves
    /// the association's time, but watchers have already seen the write.
    fn is_second_attempt(&self, change: &Change) -> Result<bool, StorageError> {
        let Event::Edge {
            key,
            before: Some(before),
            after: Some(after),
            ..
        } = &change.event
        else {
            return Ok(false);
        };
        let mut restamped = before.evidence;
        restamped.newest = after.evidence.newest;
        if change.origin != Origin::Write
            || restamped != after.evidence
            || before.properties != after.properties
        {
            return Ok(false);
        }
        // A replacement with the same weight has equal sums too.
        let earlier = Sequence(change.sequence.0 - 1);
        let undo = self.edge_undos(key, earlier, change.sequence).next();
        Ok(undo.transpose()?.is_some_and(|(_, undo)| !undo.is_reset))
    }

    /// A purge concerns every watcher of its scope: nobody can tell any more what the memory was.
    fn concerns(&self, change: &Change, filter: &Filter) -> Result<bool, StorageError> {
        let around = |hash| {
            let before = self.stored(hash, Sequence(change.sequence.0 - 1))?;
            let after = self.stored(hash, change.sequence)?;
            Ok(before
                .iter()
                .chain(&after)
                .any(|memory| filter.matches(memory)))
        };
        match &change.event {
            Event::Memory {
                hash,
                before: None,
                after: None,
            }
            | Event::Edge {
                key: EdgeKey { from: hash, .. },
                before: None,
                after: None,
                ..
            } => filter
                .scope()
                .map_or(Ok(true), |it| self.may_be_in(it, *hash)),
            Event::Memory { before, after, .. } => Ok(before
                .iter()
                .chain(after)
                .any(|memory| is_in_feed(memory, filter))),
            Event::Edge { key, .. } => around(key.from),
            Event::Conflict { hash, .. } => around(*hash),
        }
    }

    fn embedding_after(
        &self,
        change: &Change,
        is_wanted: bool,
    ) -> Result<Option<Vec<f32>>, StorageError> {
        match &change.event {
            Event::Memory {
                hash,
                after: Some(_),
                ..
            } if is_wanted => Ok(self
                .memory(*hash, change.sequence)?
                .and_then(|image| image.embedding)),
            _ => Ok(None),
        }
    }
}
