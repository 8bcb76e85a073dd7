//! Applies a merge or a revert, a page for each command. The partition keeps the job's progress, so
//! whoever sends the next command continues it, and a late one changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::merger::{EdgeDecision, EdgeWrite, Merger};
use crate::history::{
    HistoryError, HistoryOutcome, MemoryConflict, MemoryImage, MergeProgress, MergeSpec, Position,
    Subject,
};
use crate::keys;
use crate::migrate::Rule;
use crate::partition::records::history::{Entry, MergedMark};
use crate::partition::writes::step::Step;
use crate::planted;
use crate::storage::{Reader, StorageError};
use crate::types::{EdgeKey, MemoryHash};

/// Entries of the source's change log that one command looks at.
const ENTRIES_PER_MERGE_MAX: planted::Limit = planted::limit(256, 3);
/// A command ends with the memory that brings it to this size, in bytes.
const MERGE_BYTES: usize = 4 << 20;

type Outcome = Result<HistoryOutcome, HistoryError>;

impl Step<'_> {
    /// `store` is the state before this command.
    pub(super) fn merge_page(&mut self, store: &Arc<dyn Reader>, spec: &MergeSpec) -> Outcome {
        let mut progress = self.history.settings.merge;
        if spec.job > progress.job {
            progress = MergeProgress {
                job: spec.job,
                next: Some(Position::default()),
                ..MergeProgress::default()
            };
        }
        let Some(from) = progress.next.take().filter(|_| progress.job == spec.job) else {
            return Ok(HistoryOutcome::Merged(self.history.settings.merge));
        };
        let merger = self.begin_merge(store, spec)?;
        // After a purge, every change of its subject counts as the last.
        let (mut bytes, mut done) = (0, BTreeSet::new());
        for (count, logged) in merger.changes(from).enumerate() {
            let logged = logged?;
            if count == ENTRIES_PER_MERGE_MAX.get() || bytes >= MERGE_BYTES {
                progress.next = Some(logged.position());
                break;
            }
            if let Some(subject) = merger.due(&logged)?
                && done.insert(subject.clone())
            {
                bytes += self.merge_subject(&merger, subject, (&mut progress, &mut done))?;
            }
        }
        let is_whole = progress.next.is_none() && progress.open_conflicts == 0;
        self.change_settings(|settings| {
            settings.merge = progress;
            if let Some(fork) = merger.fork.filter(|_| is_whole) {
                settings
                    .merged_through
                    .insert(fork.pin, merger.until.max(merger.after));
            }
        });
        Ok(HistoryOutcome::Merged(progress))
    }

    pub(super) fn drop_edges(&mut self, store: &Arc<dyn Reader>, spec: &MergeSpec) -> Outcome {
        let progress = self.history.settings.merge;
        if progress.job == spec.job && !progress.has_dropped_edges {
            let merger = self.begin_merge(store, spec)?;
            for key in &spec.dropped {
                // A write since the plan stays.
                let ours = &merger.ours;
                let since: Vec<_> = ours
                    .edge_undos(key, spec.planned_at, ours.sequence)
                    .collect::<Result<_, _>>()?;
                if since.iter().all(|(_, undo)| undo.origin == merger.origin()) {
                    self.clear_edge(key)?;
                }
            }
            self.change_settings(|settings| settings.merge.has_dropped_edges = true);
        }
        Ok(HistoryOutcome::Done)
    }

    pub(super) fn announce(
        &mut self,
        store: &Arc<dyn Reader>,
        spec: &MergeSpec,
        memories: &[MemoryHash],
    ) -> Outcome {
        let merger = self.begin_merge(store, spec)?;
        for hash in memories {
            let conflict = merger.memory(*hash)?.conflict;
            conflict.inspect(|conflict| self.announce_conflict(conflict, false));
        }
        Ok(HistoryOutcome::Done)
    }

    fn begin_merge<'a>(
        &mut self,
        store: &Arc<dyn Reader>,
        spec: &'a MergeSpec,
    ) -> Result<Merger<'a>, HistoryError> {
        let mut merger = Merger::open(store, self.partition, spec)?;
        merger.release = self.release;
        (self.changes.writer, self.changes.origin) = (spec.writer, merger.origin());
        Ok(merger)
    }

    /// Returns the bytes that it wrote.
    fn merge_subject(
        &mut self,
        merger: &Merger<'_>,
        subject: &Subject,
        (progress, done): (&mut MergeProgress, &mut BTreeSet<Subject>),
    ) -> Result<usize, StorageError> {
        let mut bytes = 0;
        match subject {
            Subject::Memory(hash) => {
                let decision = merger.memory(*hash)?;
                if let Some(conflict) = &decision.conflict {
                    self.announce_conflict(conflict, conflict.is_resolved);
                }
                if decision.is_open() {
                    progress.open_conflicts += 1;
                    return Ok(0);
                }
                if let Some(image) = decision.write {
                    bytes = image.as_ref().map_or(0, MemoryImage::bytes);
                    if image.is_some() {
                        progress.edges += self.revive_edges(merger, *hash, done)?;
                    }
                    self.write_merged_memory(*hash, image)?;
                    let is_counted =
                        !decision.is_schema || !Rule::SchemaMerges.holds_in(self.release);
                    progress.memories += u64::from(is_counted);
                }
            }
            // It is merged like any other, and removed once the whole merge has held.
            Subject::Edge(key) => match merger.edge_with_conflict(key)? {
                (EdgeDecision::Keep, _) => {}
                (EdgeDecision::Wait, conflict) => {
                    progress.open_conflicts += u64::from(conflict.is_some());
                    return Ok(0);
                }
                (EdgeDecision::Write(write), _) => {
                    self.write_merged_edge(key, write)?;
                    progress.edges += u64::from(!merger.spec.dropped.contains(key));
                }
            },
        }
        self.mark_merged(merger, subject)?;
        Ok(bytes)
    }

    /// Marks the edges as merged, so that their own changes add nothing. Returns how many were not `done`.
    fn revive_edges(
        &mut self,
        merger: &Merger<'_>,
        hash: MemoryHash,
        done: &mut BTreeSet<Subject>,
    ) -> Result<u64, StorageError> {
        let mut count = 0;
        for (key, write) in merger.revived_edges(hash)? {
            self.write_merged_edge(&key, write)?;
            let subject = Subject::Edge(key);
            if done.insert(subject.clone()) {
                self.mark_merged(merger, &subject)?;
                count += 1;
            }
        }
        Ok(count)
    }

    fn mark_merged(&mut self, merger: &Merger<'_>, subject: &Subject) -> Result<(), StorageError> {
        let Some(fork) = merger.fork else {
            return Ok(());
        };
        let key = keys::history::merged(self.partition, fork.pin, subject);
        let before = self.take_history(&key)?;
        let before = before
            .as_deref()
            .map(super::past::decode::<MergedMark>)
            .transpose()?;
        let mark = before
            .filter(|mark| mark.source > merger.until)
            .unwrap_or(MergedMark {
                source: merger.until,
                target: self.sequence(),
            });
        self.put_history(key, keys::encode(&mark));
        Ok(())
    }

    fn announce_conflict(&mut self, conflict: &MemoryConflict, is_resolved: bool) {
        self.changes.merge_conflicts.push(Entry::Conflict {
            hash: conflict.hash,
            ours: conflict.ours.writer,
            theirs: conflict.theirs.writer,
            is_resolved,
        });
    }

    fn write_merged_memory(
        &mut self,
        hash: MemoryHash,
        mut image: Option<MemoryImage>,
    ) -> Result<(), StorageError> {
        let created = self.memory(hash)?.map(|it| it.memory.created);
        if let Some(MemoryImage { memory, .. }) = &mut image {
            memory.created = created.unwrap_or(memory.created);
            memory.updated = self.changes.stamp;
        }
        self.set_image(hash, image)
    }

    fn write_merged_edge(&mut self, key: &EdgeKey, write: EdgeWrite) -> Result<(), StorageError> {
        self.changes
            .sources
            .extend(write.from.map(|from| (key.from, from)));
        if !write.is_reset && write.added.is_none() {
            let values = Vec::from_iter(write.properties.clone());
            return self.replace_properties(key, &values).map(drop);
        }
        if write.is_reset {
            self.clear_edge(key)?;
            self.changes.resets.insert(key.clone());
        }
        self.add_sums(key, write.to, write.added, &write.properties)
    }
}
