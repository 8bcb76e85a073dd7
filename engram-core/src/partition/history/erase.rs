//! Deleting history: the oldest changes by a trim, and all versions of a memory by a purge.

use std::collections::BTreeSet;

use super::past::{LATEST, decode, parse_undo};
use super::timeline::parse_log;
use crate::history::Subject;
use crate::keys;
use crate::keys::history::{Table, edge_name, parse_edge_name, reverse_edge_name};
use crate::migrate::Rule;
use crate::partition::records::history::{EdgeUndo, Entry, LogRecord, MemoryUndo};
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::types::{EdgeKey, MemoryHash, Sequence};

/// Changes after which a trim ends.
const CHANGES_PER_TRIM: planted::Limit = planted::limit(2_048, 8);

impl<'a> Step<'a> {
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

    /// The edges to the targets that a branch has written. Up to 0.4 it stored no reverse key with the properties of an
    /// inherited edge, and a purge in its parent erases the inherited key.
    pub(crate) fn own_edges_to<'t>(
        &self,
        targets: &'t BTreeSet<MemoryHash>,
    ) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + use<'a, 't> {
        let is_due = self.history.settings.fork.is_some()
            && Rule::PurgedProperties.holds_in(self.release)
            && !targets.is_empty();
        let all = is_due.then(|| read::own_edges(self.reader, self.partition));
        (all.into_iter().flatten())
            .filter(|key| !key.as_ref().is_ok_and(|key| !targets.contains(&key.to)))
    }

    /// Whether an edge has an undo record other than the mark of a purge.
    fn has_versions(&self, key: &EdgeKey) -> Result<bool, StorageError> {
        let range = Table::Edges.undos(self.partition, &edge_name(key), Sequence(0), LATEST);
        for record in read::range(self.reader, Family::Edges, &range) {
            if !decode::<EdgeUndo>(&record?.1)?.is_purge {
                return Ok(true);
            }
        }
        Ok(false)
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
        let recorded = targets.iter().filter(|_| self.history.totals.bytes > 0);
        let ranges = recorded.map(|to| Table::ReverseEdges.undos_at(self.partition, *to));
        let removed = ranges.flat_map(|range| read::range(self.reader, Family::Edges, &range));
        let removed = removed.map(|record| {
            let key = parse_edge_name(Table::ReverseEdges, &parse_undo(&record?.0)?.0);
            key.ok_or_else(|| read::bad_key("an undo record"))
        });
        let own = self.own_edges_to(targets).filter_map(|key| {
            let versioned = key.and_then(|key| Ok(self.has_versions(&key)?.then_some(key)));
            versioned.transpose()
        });
        for key in removed.chain(own) {
            found.insert(key?);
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
