//! Writing a checkpoint beside the commands. Each index is pinned, written, opened from the new files and given what
//! it has missed meanwhile. Then it takes the place of the one in memory.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::records::RecordIndexes;
use super::{CheckpointError, Digests, Head, RELEASE, Saved, hash_of_vector};
use crate::checkpoint::{Files, Garbage, Manifest, Part, Segment, Target, Writer, scaled};
use crate::index::PinnedIndex;
use crate::partition::Partition;
use crate::partition::changes::IndexChanges;
use crate::partition::maintenance::purges;
use crate::partition::records::StateRecord;
use crate::planted::Limit;
use crate::split::SplitStage;
use crate::storage::{Batch, Durability};
use crate::types::Sequence;

/// Commands wait while at most about so many missed changes are applied.
const CHANGES_UNDER_LOCK: Limit = scaled(256, 2);
/// After so many rounds beside the commands they wait in any case.
const CATCH_UP_ROUNDS: usize = 8;

/// The indexes after one command.
struct Pinned {
    state: Arc<StateRecord>,
    last_purge: Sequence,
    unsaved: u64,
    vectors: PinnedIndex,
    /// A branch derives them from its parent's.
    records: Option<RecordIndexes>,
}

fn segments_of<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Vec<Arc<Segment>> {
    parts
        .into_iter()
        .flat_map(Part::segments)
        .cloned()
        .collect()
}

impl Partition {
    /// Blocks. Writes what the indexes hold in memory into `files`, and goes on with those. Commands and reads go on
    /// meanwhile; links are not committed while the vector index is written. Returns the bytes that were written.
    ///
    /// # Errors
    /// When a file or the store cannot be written. The next start then derives the attribute and keyword indexes from
    /// the records, unless a later checkpoint succeeds.
    pub fn checkpoint(&self, files: &dyn Files) -> Result<u64, CheckpointError> {
        let _writing = self.checkpoints.writing.lock();
        let written = self.without_declared_job(|| self.write_checkpoint(files));
        self.applier.lock().journal.pending = None;
        if written.is_err() && !self.has_damaged_index() {
            // It would grow for as long as checkpoints fail.
            self.stop_journal()?;
        }
        if !self.published.read().dropped {
            let saved = self.checkpoints.saved.lock().clone();
            saved.remove_others(files)?;
        }
        written
    }

    fn write_checkpoint(&self, files: &dyn Files) -> Result<u64, CheckpointError> {
        let paused = self.index.pause_commits();
        let Some(pinned) = self.pin() else {
            return Ok(0);
        };
        let before = self.checkpoints.saved.lock().clone();
        let garbage = match before.clean_upto < pinned.last_purge {
            true => Garbage::None,
            false => Garbage::UpToHalf,
        };
        let writer = &mut Writer::new(Target::new(files, &self.health, &before.in_use()));

        let deleted_upto = purges::vectors_deleted_upto(&*self.store, self.id)?;
        let vectors = pinned.vectors.save(writer, garbage, deleted_upto)?;
        self.health.check()?;
        {
            let _no_commands = self.applier.lock();
            self.index.adopt(&vectors);
        }
        drop(paused);
        let kept_upto = vectors.first_death.map(|death| Sequence(death.0 - 1));
        let generations = vectors.into_parts();
        {
            let mut saved = self.checkpoints.saved.lock();
            saved.adopted[0] = segments_of(&generations);
            saved.vector_segments = segments_of(&generations);
        }

        let (mut records, mut arrays) = (None, None);
        if let Some(indexes) = pinned.records {
            let parts = indexes.save(writer, garbage, pinned.last_purge)?;
            self.health.check()?;
            self.adopt(indexes, &parts.0, parts.1.as_ref())?;
            (records, arrays) = (Some(parts.0), parts.1);
            self.checkpoints.saved.lock().adopted[1] = segments_of(records.iter().chain(&arrays));
        }

        let state = &pinned.state;
        let last = state.next_vector.wrapping_sub(1);
        let head = Head {
            last_vector: hash_of_vector(&*self.store, self.id, last)?.map(|hash| (last, hash)),
            release: RELEASE.to_owned(),
            owner: (self.id, state.config.space, state.slots),
            sequence: state.sequence,
            digests: Digests::of(state),
            clean_upto: kept_upto
                .unwrap_or(Sequence(u64::MAX))
                .min(pinned.last_purge),
        };
        let parts = [records.as_ref(), arrays.as_ref()].into_iter();
        let parts = Vec::from_iter(parts.chain(generations.iter().map(Some)));
        let manifest = Manifest::new(head, &parts);
        self.store.write(Batch::new(), Durability::Sync)?;
        manifest.write(files)?;
        let saved = Saved {
            names: manifest.names(),
            segments: segments_of(parts.into_iter().flatten()),
            vector_segments: segments_of(&generations),
            adopted: Default::default(),
            sequence: state.sequence,
            clean_upto: manifest.head.clean_upto,
        };
        *self.checkpoints.saved.lock() = saved;
        (self.checkpoints.unsaved).fetch_sub(pinned.unsaved, Ordering::Relaxed);
        self.trim_journal(state.sequence)?;
        Ok(writer.bytes_written())
    }

    /// `None` if there is nothing to save.
    fn pin(&self) -> Option<Pinned> {
        let mut applier = self.applier.lock();
        let published = self.published.read();
        let is_filling = published.split.stage == SplitStage::Filling;
        if published.dropped || is_filling || self.past_states.is_past() || applier.is_ahead {
            return None;
        }
        let is_branch = published.history.settings.fork.is_some();
        applier.journal.is_on = !is_branch;
        applier.journal.pending = (!is_branch).then(IndexChanges::default);
        Some(Pinned {
            state: Arc::clone(&published.state),
            last_purge: published.purges.last,
            unsaved: self.unsaved_changes(),
            vectors: self.index.pin(),
            records: (!is_branch).then(|| self.record_indexes(&published)),
        })
    }

    /// Goes on with the indexes in the new files.
    fn adopt(
        &self,
        pinned: RecordIndexes,
        records: &Part,
        arrays: Option<&Part>,
    ) -> Result<(), CheckpointError> {
        let mut saved = RecordIndexes::load(records)?;
        pinned.declared.hand_back(&saved.declared);
        let arrays = arrays.map(|part| pinned.graph.reload(&mut part.reader()));
        let arrays = arrays.transpose()?;
        let columns = pinned.columns.moved_to(&saved.columns);
        for round in 1.. {
            let mut applier = self.applier.lock();
            // A load has replaced the indexes.
            let Some(missed) = applier.journal.pending.as_mut().map(std::mem::take) else {
                break;
            };
            if missed.attributes.len() > CHANGES_UNDER_LOCK.get() && round < CATCH_UP_ROUNDS {
                drop(applier);
                saved.apply(&missed);
                continue;
            }
            saved.apply(&missed);
            applier.journal.pending = None;
            let mut published = self.published.write();
            std::mem::swap(&mut published.attributes, &mut saved.attributes);
            std::mem::swap(&mut *self.text.write(), &mut saved.text);
            arrays
                .into_iter()
                .for_each(|arrays| published.graph.adopt(arrays));
            columns.iter().for_each(|it| published.columns.adopt(it));
            break;
        }
        // The old ones are freed here, under no lock.
        drop((pinned, saved));
        Ok(())
    }
}
