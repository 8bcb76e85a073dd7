//! The history of a recorded load (ADR 0059).
//!
//! A load brings its change log, but almost no undo records. A partition is empty when it takes a load,
//! so the load has created every edge that exists just after it. Readers derive the undo records from that.

use super::past::parse_undo;
use super::split::recount;
use super::timeline::Timeline;
use crate::history::Origin;
use crate::keys::{self, history::Table};
use crate::partition::records::LOAD_SEQUENCE;
use crate::partition::records::history::{EdgeUndo, Entry, LogRecord};
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::storage::{Batch, Family, Reader, StorageError};
use crate::types::{ClientId, EdgeKey, Hlc, MemoryId, PartitionId, Sequence};

/// The empty state just before a load.
pub(super) const BEFORE_LOAD: Sequence = Sequence(LOAD_SEQUENCE.0 - 1);

/// Encodes one record of a load's change log.
pub(crate) fn loaded_changes(writer: ClientId, stamp: Hlc, entries: Vec<Entry>) -> Vec<u8> {
    keys::encode(&LogRecord {
        millis: stamp.millis(),
        writer,
        origin: Origin::Write,
        entries,
    })
}

/// Encodes the undo record of a loaded edge.
pub(crate) fn loaded_undo(from: Option<MemoryId>) -> Vec<u8> {
    keys::encode(&creation(from))
}

fn creation(from: Option<MemoryId>) -> EdgeUndo {
    EdgeUndo {
        from,
        before: None,
        is_reset: false,
        is_purge: false,
        origin: Origin::Write,
    }
}

/// Whether the partition, or the one that it was split from, took a load after `at`.
pub(super) fn is_before_load(
    reader: &dyn Reader,
    partition: PartitionId,
    at: Sequence,
) -> Result<bool, StorageError> {
    Ok(at < LOAD_SEQUENCE
        && reader
            .get(Family::Metadata, &keys::loaded(partition))?
            .is_some())
}

/// Deletes the history that an unfinished load has left.
pub fn delete_loaded_history(
    store: &dyn Reader,
    partition: PartitionId,
    batch: &mut Batch,
) -> Result<(), StorageError> {
    let log = keys::history::log_from(partition, LOAD_SEQUENCE, 0);
    if read::range(store, Family::Edges, &log).next().is_some() {
        batch.delete_range(Family::Edges, log.start, log.end);
    }
    let undos = Table::Edges.undo_range(partition, (&[], None));
    for record in read::range(store, Family::Edges, &undos) {
        let (key, _) = record?;
        if parse_undo(&key)?.1 == LOAD_SEQUENCE {
            batch.delete(Family::Edges, &key[..]);
        }
    }
    Ok(())
}

impl Timeline {
    /// Whether a load would be among the commands after `after` and up to `until`.
    pub(super) fn spans_load(&self, after: Sequence, until: Sequence) -> bool {
        after < LOAD_SEQUENCE && LOAD_SEQUENCE <= until.min(self.sequence)
    }

    /// The time of the command at `sequence`, if it may be a load. That is the time in its first record, which is
    /// written just before the load is proposed. The others have the time at which the load began.
    pub(super) fn date_of_load(&self, sequence: Sequence) -> Result<Option<u64>, StorageError> {
        if sequence != LOAD_SEQUENCE {
            return Ok(None);
        }
        Ok(self.log_record(sequence)?.map(|(_, first)| first.millis))
    }

    /// The undo record of an edge at the sequence of a load, stored or derived.
    pub(super) fn undo_of_load(
        &self,
        key: &EdgeKey,
    ) -> Result<Option<(Sequence, EdgeUndo)>, StorageError> {
        let first = self.stored_undos(key, BEFORE_LOAD, self.sequence).next();
        let was_loaded = match first.transpose()? {
            Some(stored) if stored.0 == LOAD_SEQUENCE => return Ok(Some(stored)),
            Some((_, later)) => later.before.is_some(),
            None => read::edge_image(&*self.reader, self.partition, key)?.is_some(),
        };
        // A partition can also reach this sequence by ordinary writes.
        if !was_loaded || !is_before_load(&*self.reader, self.partition, BEFORE_LOAD)? {
            return Ok(None);
        }
        let source = self.record(key.from, LOAD_SEQUENCE)?;
        Ok(Some((
            LOAD_SEQUENCE,
            creation(source.map(|it| it.memory.id)),
        )))
    }
}

impl Step<'_> {
    /// Counts the history that a load has brought into `store`. Returns whether there is any.
    pub(in crate::partition) fn count_loaded_history(
        &mut self,
        store: &dyn Reader,
    ) -> Result<bool, StorageError> {
        let log = keys::history::log_from(self.partition, LOAD_SEQUENCE, 0);
        let Some((_, first)) = read::range(store, Family::Edges, &log).next().transpose()? else {
            return Ok(false);
        };
        let millis = super::past::decode::<LogRecord>(&first)?.millis;
        let totals = &mut self.history.totals;
        *totals = recount(store, self.partition, *totals)?;
        totals.newest_millis = totals.newest_millis.max(millis);
        if !self.history.settings.is_on {
            // History was switched off during the load. Trims delete what is at the floor.
            self.change_settings(|settings| settings.floor = LOAD_SEQUENCE);
        }
        Ok(true)
    }
}
