//! What a split does with the records of history.

use super::past::decode;
use crate::keys::{self, history::Table};
use crate::partition::records::history::{EdgeUndo, Entry, LogRecord, MemoryUndo, Totals};
use crate::partition::records::{MemoryRecord, numbered, read};
use crate::storage::{Family, Reader, StorageError};
use crate::types::{HashSlot, MemoryHash, PartitionId};

/// The slot of a memory or of a source of edges, if an undo record names it.
pub fn slot_in_history(
    store: &dyn Reader,
    partition: PartitionId,
    hash: MemoryHash,
) -> Result<Option<HashSlot>, StorageError> {
    let undos = |table: Table| read::range(store, Family::Edges, &table.undos_at(partition, hash));
    if let Some((_, undo)) = undos(Table::Memories).next().transpose()? {
        let undo: MemoryUndo = decode(&undo)?;
        return Ok(match undo.before {
            Some(before) => Some(MemoryRecord::decode(&before)?.memory.id.hash_slot()),
            None => undo.purged_slot,
        });
    }
    for record in undos(Table::Edges) {
        if let Some(from) = decode::<EdgeUndo>(&record?.1)?.from {
            return Ok(Some(from.hash_slot()));
        }
    }
    Ok(None)
}

/// A record of the change log for each child that has an entry in it. `child_of` answers `None` for
/// a memory that may belong to any.
pub fn own_entries(
    (store, parent): (&dyn Reader, PartitionId),
    record: &[u8],
    children: usize,
    mut child_of: impl FnMut(MemoryHash) -> Result<Option<usize>, StorageError>,
) -> Result<Vec<(usize, Vec<u8>)>, StorageError> {
    let mut whole: LogRecord = decode(record)?;
    if whole.entries.is_empty() {
        // It dates a load.
        return Ok((0..children).map(|it| (it, record.to_vec())).collect());
    }
    let mut entries = vec![Vec::new(); children];
    let all = numbered::expand(std::mem::take(&mut whole.entries), store, parent)?;
    for (index, entry) in all.into_iter().enumerate() {
        let Some(home) = entry.home() else { continue };
        for child in child_of(home)?.map_or(0..children, |child| child..child + 1) {
            entries[child].resize(index, Entry::Elsewhere);
            entries[child].push(entry.clone());
        }
    }
    let own = entries.into_iter().enumerate();
    let records = own.filter(|(_, entries)| !entries.is_empty());
    let encode = |(child, entries)| (child, keys::encode(&LogRecord { entries, ..whole }));
    Ok(records.map(encode).collect())
}

/// The totals of the records that a child has got. `parent` are those of its parent.
pub fn recount(
    store: &dyn Reader,
    partition: PartitionId,
    parent: Totals,
) -> Result<Totals, StorageError> {
    let mut totals = Totals {
        newest_millis: parent.newest_millis,
        ..Totals::default()
    };
    let log = keys::history::log_from(partition, Default::default(), 0);
    for record in read::range(store, Family::Edges, &keys::history::all(partition)) {
        let (key, value) = record?;
        totals.bytes += (key.len() + value.len()) as u64;
        if log.contains(&key) {
            let (sequence, _) = super::timeline::parse_log(&key)?;
            let record: LogRecord = decode(&value)?;
            totals.changes += record.changes() as u64;
            totals.oldest.get_or_insert((sequence, record.millis));
        }
    }
    Ok(totals)
}
