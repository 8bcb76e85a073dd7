//! Deleting history: the oldest changes by a trim, and all versions of a memory by a purge.

use std::collections::BTreeSet;

use super::past::{LATEST, decode, parse_undo};
use super::timeline::parse_log;
use crate::history::Subject;
use crate::keys;
use crate::keys::history::{Table, edge_name, parse_edge_name, reverse_edge_name};
use crate::partition::records::history::{Entry, LogRecord, MemoryUndo};
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::types::{EdgeKey, MemoryHash, Sequence};

/// Changes after which a trim ends.
const CHANGES_PER_TRIM: planted::Limit = planted::limit(2_048, 8);

impl Step<'_> {
    /// Deletes the changes at or before the floor, and the unpinned ones before this time.
    pub(super) fn trim(&mut self, before_millis: u64) -> Result<(), StorageError> {
        let Some((oldest, _)) = self.history.totals.oldest.take() else {
            return Ok(());
        };
        let settings = &self.history.settings;
        let (pinned, floor) = (settings.pinned().unwrap_or(LATEST), settings.floor);
        let (reader, range) = (
            self.reader,
            keys::history::log_from(self.partition, oldest, 0),
        );
        let (mut count, mut records, mut last) = (0_usize, 0, None);
        for record in read::range(reader, Family::Edges, &range) {
            let (key, value) = record?;
            let (sequence, record) = (parse_log(&key)?.0, decode::<LogRecord>(&value)?);
            let is_due = sequence <= floor || sequence <= pinned && record.millis < before_millis;
            // The hashes of a load are records without changes.
            if !is_due || count.max(records) >= CHANGES_PER_TRIM.get() {
                self.history.totals.oldest = Some((sequence, record.millis));
                break;
            }
            for entry in &record.entries {
                if let Entry::Changed(subject, _) = entry {
                    self.delete_undo(subject, sequence)?;
                }
            }
            self.delete_history(&key, &value);
            count += record.changes();
            records += 1;
            // The first record of a load has the latest time.
            last = last.max(Some((sequence, record.millis)));
        }
        self.history.totals.changes = self.history.totals.changes.saturating_sub(count as u64);
        if let Some((sequence, millis)) = last.filter(|(sequence, _)| *sequence > floor)
            && !planted!("trim-keeps-floor")
        {
            self.change_settings(|settings| {
                settings.floor = sequence;
                settings.floor_millis = settings.floor_millis.max(Some(millis));
            });
        }
        Ok(())
    }

    fn delete_undo(&mut self, subject: &Subject, sequence: Sequence) -> Result<(), StorageError> {
        let (partition, (table, name)) = (self.partition, keys::history::name_of(subject));
        let Some(undo) = self.take_history(&table.undo(partition, &name, sequence))? else {
            return Ok(());
        };
        match subject {
            Subject::Memory(_) => {
                let undo: MemoryUndo = decode(&undo)?;
                if let Some(vector) = undo.vector {
                    self.take_history(&keys::history::vector(partition, vector.0))?;
                }
            }
            Subject::Edge(key) => {
                let name = reverse_edge_name(key);
                self.take_history(&Table::ReverseEdges.undo(partition, &name, sequence))?;
            }
        }
        Ok(())
    }

    /// Erases the history of edges that point to the targets and are removed, up to `limit` of them.
    /// Returns their number, and whether that was all.
    pub(crate) fn erase_in_edges(
        &mut self,
        targets: &BTreeSet<MemoryHash>,
        removed_now: &[EdgeKey],
        limit: usize,
    ) -> Result<(usize, bool), StorageError> {
        let (mut found, mut is_complete) = (BTreeSet::new(), true);
        let targets = targets.iter().filter(|_| self.history.totals.bytes > 0);
        let ranges = targets.map(|to| Table::ReverseEdges.undos_at(self.partition, *to));
        for record in ranges.flat_map(|range| read::range(self.reader, Family::Edges, &range)) {
            let name = parse_undo(&record?.0)?.0;
            let key = parse_edge_name(Table::ReverseEdges, &name);
            found.insert(key.ok_or_else(|| read::bad_key("an undo record"))?);
            if found.len() > limit {
                found.pop_last();
                is_complete = false;
                break;
            }
        }
        let count = found.len();
        let edges = found.into_iter().chain(removed_now.iter().cloned());
        self.changes.purged.extend(edges.map(Subject::Edge));
        Ok((count, is_complete))
    }

    /// Deletes the undo records of all that the command purges. Each subject that had any gets a new
    /// one, which holds nothing and marks the purge.
    pub(super) fn erase_purged(&mut self) -> Result<(), StorageError> {
        if self.history.totals.bytes == 0 {
            return Ok(());
        }
        let (reader, partition) = (self.reader, self.partition);
        let mut ranges = Vec::new();
        for hash in self.changes.purged_memories.keys() {
            let tables = [Table::Memories, Table::Edges];
            ranges.extend(tables.map(|table| (table, table.undos_at(partition, *hash))));
        }
        for subject in &self.changes.purged {
            if let Subject::Edge(key) = subject {
                let range = Table::Edges.undos(partition, &edge_name(key), Sequence(0), LATEST);
                ranges.push((Table::Edges, range));
            }
        }
        for (table, range) in ranges {
            for record in read::range(reader, Family::Edges, &range) {
                let (name, sequence) = parse_undo(&record?.0)?;
                let subject = match table {
                    Table::Memories => keys::parse_hash(&name).map(Subject::Memory),
                    _ => parse_edge_name(table, &name).map(Subject::Edge),
                };
                let subject = subject.ok_or_else(|| read::bad_key("an undo record"))?;
                self.delete_undo(&subject, sequence)?;
                self.changes.purged.insert(subject);
            }
        }
        Ok(())
    }
}
