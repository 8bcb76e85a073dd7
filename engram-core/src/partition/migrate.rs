//! Converts the records of releases before 0.5, which stored the properties of an edge under a key of their own, and the
//! configuration in the state (ADR 0076). They also arrive in snapshots, and in the log entries of loads and splits.
//!
//! What must hold: no digest changes, and the result does not depend on where in the log a replica has stopped.
//! The old properties are deleted last, so an interrupted conversion can begin again.

use super::Partition;
use super::records::history::Settings;
use super::records::{StateRecord, read};
use crate::checkpoint::scaled;
use crate::keys::history::Table;
use crate::keys::{self, KeyRange};
use crate::planted::Limit;
use crate::split::SplitStage;
use crate::storage::{Batch, Durability, Family, Record, Storage, StorageError, StoredRange};
use crate::types::PartitionId;

/// The records that are converted with one write.
const PAGE_BYTES: Limit = scaled(1 << 20, 256);

impl Partition {
    /// Blocks. Gives a partition that is not open the current format, unless it has it. Opening it does the same.
    ///
    /// # Errors
    /// When storage fails, or a record is damaged.
    pub fn convert(store: &dyn Storage, id: PartitionId) -> Result<(), StorageError> {
        if !StateRecord::is_old(store, id)?
            || store
                .get(Family::Metadata, &keys::installing(id))?
                .is_some()
        {
            return Ok(());
        }
        // The log may have further pages of a split, which are joined after the last one.
        if read::split_state(store, id)?.stage != SplitStage::Filling {
            join_properties(store, id)?;
        }
        let mut batch = Batch::new();
        StateRecord::read(store, id)?.inspect(|it| it.write(None, id, &mut batch));
        store.write(batch, Durability::Buffered)
    }

    /// About the bytes on disk of the records that [`Self::convert`] writes again.
    pub fn bytes_to_convert(store: &dyn Storage, id: PartitionId) -> u64 {
        let bytes =
            |it: KeyRange| store.bytes_in(&StoredRange::new(Family::Edges, it.start, it.end));
        match bytes(keys::all_edge_properties(id)) {
            0 => 0,
            properties => properties + bytes(keys::all_edges(id)),
        }
    }
}

/// Moves the properties that a partition has under their old keys into the records of their edges.
pub(super) fn join_properties(store: &dyn Storage, id: PartitionId) -> Result<(), StorageError> {
    let (all, is_branch) = (
        keys::all_edge_properties(id),
        Settings::read(store, id)?.fork.is_some(),
    );
    let (mut rest, mut batch) = (all.clone(), Batch::new());
    while let page @ [.., (last, _)] = &next_page(store, &rest)?[..] {
        let keys = page
            .iter()
            .map(|it| Table::Edges.key(id, &it.0[all.start.len()..]));
        let keys = Vec::from_iter(keys);
        let stored = store.get_sorted(Family::Edges, &keys)?;
        for ((key, own), (_, properties)) in keys.into_iter().zip(stored).zip(page) {
            // An empty value is a tombstone of a branch.
            let mut edge = read::decode_stored_edge(own.as_deref().filter(|it| !it.is_empty()))?;
            edge.inherited.state |= is_branch && own.is_none();
            let properties = (!properties.is_empty()).then(|| keys::decode(properties));
            edge.properties =
                (properties.transpose()).map_err(|error| error.at("the properties of an edge"))?;
            if edge.record.is_none() && !edge.inherited.state && edge.properties.is_some() {
                let edge = keys::parse_edge(&key).ok_or_else(|| read::bad_key("an edge"))?;
                let reverse = keys::reverse_edge(id, &edge);
                batch.put(Family::Edges, reverse, keys::encode(&()));
            }
            batch.put(Family::Edges, key, edge.encode().unwrap_or_default());
        }
        store.write(std::mem::take(&mut batch), Durability::Buffered)?;
        rest = rest.after(last);
    }
    if rest == all {
        return Ok(());
    }
    batch.delete_range(Family::Edges, all.start, all.end);
    store.write(batch, Durability::Buffered)
}

/// No cursor outlives its page, because it would keep the replaced tables on disk.
fn next_page(store: &dyn Storage, range: &KeyRange) -> Result<Vec<Record>, StorageError> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    for record in read::range(store, Family::Edges, range) {
        let record = record?;
        bytes += record.0.len() + record.1.len();
        page.push(record);
        if bytes >= PAGE_BYTES.get() {
            break;
        }
    }
    Ok(page)
}
