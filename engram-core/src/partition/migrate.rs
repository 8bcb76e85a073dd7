//! Converts the records of releases before 0.5, which stored the properties of an edge under a key of their own, and the
//! configuration in the state (ADR 0076). They also arrive in snapshots, and in the log entries of loads and splits.
//!
//! What must hold: no digest changes. The old properties are deleted last, so an interrupted conversion can begin again.

use std::sync::Arc;

use super::Partition;
use super::history::timeline::Timeline;
use super::records::history::Settings;
use super::records::{StateRecord, read};
use crate::checkpoint::scaled;
use crate::edges::{StoredEdge, predates_properties};
use crate::history::HistoryError;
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
    pub fn convert(store: &Arc<dyn Storage>, id: PartitionId) -> Result<(), StorageError> {
        if !StateRecord::is_old(&**store, id)?
            || store
                .get(Family::Metadata, &keys::installing(id))?
                .is_some()
        {
            return Ok(());
        }
        // The log may have further pages of a split, which are joined after the last one.
        if read::split_state(&**store, id)?.stage != SplitStage::Filling {
            if let Some(fork) = Settings::read(&**store, id)?.fork {
                Self::convert(store, fork.parent)?;
                // A snapshot that replaces the parent replaces its branches too.
                if let Err(HistoryError::Behind) = Timeline::open(&store.view(), fork.parent) {
                    return Ok(());
                }
            }
            join_properties(store, id)?;
        }
        let mut batch = Batch::new();
        StateRecord::read(&**store, id)?.inspect(|it| it.write(None, id, &mut batch));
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
pub(super) fn join_properties(
    store: &Arc<dyn Storage>,
    id: PartitionId,
) -> Result<(), StorageError> {
    let fork = Settings::read(&**store, id)?.fork;
    // A branch stored only the part of an edge that it had changed.
    let inherited = |name: &[u8]| {
        let Some(fork) = fork else {
            return Ok(StoredEdge::default());
        };
        let parent = Timeline::open(&store.view(), fork.parent).map_err(without_parent)?;
        read::decode_stored_edge(parent.past(fork.at).named(Table::Edges, name)?.as_deref())
    };
    let (edges, properties) = (keys::all_edges(id), keys::all_edge_properties(id));
    let head = edges.start.len();
    if fork.is_some() {
        rewrite(&**store, edges, |page, batch| {
            for (key, value) in page.iter().filter(|it| predates_properties(&it.1)) {
                let edge = StoredEdge {
                    properties: inherited(&key[head..])?.properties,
                    ..read::decode_stored_edge(Some(value))?
                };
                batch.put(Family::Edges, &key[..], edge.encode().unwrap_or_default());
            }
            Ok(())
        })?;
    }
    let has_any = rewrite(&**store, properties.clone(), |page, batch| {
        let keys = Vec::from_iter(page.iter().map(|it| Table::Edges.key(id, &it.0[head..])));
        let stored = store.get_sorted(Family::Edges, &keys)?;
        for ((key, own), (_, properties)) in keys.into_iter().zip(stored).zip(page) {
            // An empty value is a tombstone of a branch.
            let mut edge = match own {
                Some(own) => read::decode_stored_edge((!own.is_empty()).then_some(&own))?,
                None => inherited(&key[head..])?,
            };
            let properties = (!properties.is_empty()).then(|| keys::decode(properties));
            edge.properties =
                (properties.transpose()).map_err(|error| error.at("the properties of an edge"))?;
            batch.put(Family::Edges, key, edge.encode().unwrap_or_default());
        }
        Ok(())
    })?;
    if !has_any {
        return Ok(());
    }
    let mut batch = Batch::new();
    batch.delete_range(Family::Edges, properties.start, properties.end);
    store.write(batch, Durability::Buffered)
}

fn without_parent(error: HistoryError) -> StorageError {
    match error {
        HistoryError::Storage(error) => error,
        _ => keys::BadRecord::Empty.at("the state of a branch's parent"),
    }
}

/// Writes what `convert` makes of each page of a range. No cursor outlives its page, because it would keep the replaced
/// tables on disk. Returns whether the range has a record.
fn rewrite(
    store: &dyn Storage,
    mut range: KeyRange,
    convert: impl Fn(&[Record], &mut Batch) -> Result<(), StorageError>,
) -> Result<bool, StorageError> {
    let mut has_any = false;
    loop {
        let (mut page, mut bytes, mut batch) = (Vec::new(), 0, Batch::new());
        for record in read::range(store, Family::Edges, &range) {
            let record = record?;
            bytes += record.0.len() + record.1.len();
            page.push(record);
            if bytes >= PAGE_BYTES.get() {
                break;
            }
        }
        let Some((last, _)) = page.last() else {
            return Ok(has_any);
        };
        convert(&page, &mut batch)?;
        store.write(batch, Durability::Buffered)?;
        (range, has_any) = (range.after(last), true);
    }
}
