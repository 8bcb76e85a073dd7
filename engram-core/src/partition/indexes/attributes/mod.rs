//! The attribute index: which memories have which labels, property values, confidence and expiry, and what their ids are.
//!
//! It is read from a checkpoint, or else from the memory records, when the partition opens, and follows
//! every applied command, so it adds nothing to digests, snapshots or backups. Readers keep the
//! version that belongs to their view. See ADR 0020.

mod column;
mod compile;
mod key;
mod key_list;
mod lookup;
mod properties;
mod rows;
mod saved;
mod sorted;
mod steps;
mod table;
mod turns;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use self::column::{Edit, Texts};
pub(in crate::partition) use self::compile::Matches;
#[cfg(test)]
pub(in crate::partition) use self::properties::Budget;
use self::properties::Properties;
pub(in crate::partition) use self::rows::Row;
use self::rows::RowSet;
use self::sorted::{Place, Sorted};
pub(in crate::partition) use self::steps::Steps;
use self::table::{Entry, Table};
use crate::index::VectorId;
use crate::keys;
use crate::partition::records::{MemoryRecord, read};
use crate::planted;
use crate::scope::{Scope, split_id};
use crate::storage::{Family, Reader, StorageError};
use crate::types::{MemoryHash, MemoryId, PartitionId, PropertyValue, Unit, Values};

/// The parts of a memory that the index holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Indexed {
    /// The journal leaves it out: a removal does not need it.
    #[serde(skip)]
    id: String,
    labels: BTreeSet<String>,
    properties: BTreeMap<String, PropertyValue>,
    values: Values,
    confidence: Unit,
    expires_at_millis: Option<u64>,
    vector: Option<VectorId>,
}

impl Indexed {
    pub fn of(record: &MemoryRecord) -> Self {
        let memory = &record.memory;
        Self {
            id: memory.id.as_str().to_owned(),
            labels: memory.labels.clone(),
            properties: memory.properties.clone(),
            values: memory.values.clone(),
            confidence: memory.confidence,
            expires_at_millis: memory.expires_at_millis,
            vector: record.vector,
        }
    }

    /// Roughly its entries in the index.
    pub fn entries(&self) -> usize {
        self.labels.len() + self.properties.len() + self.values.len()
    }

    fn differs_only_in_properties(&self, other: &Self) -> bool {
        let fields = |it: &Self| (it.confidence, it.expires_at_millis, it.vector);
        self.labels == other.labels && fields(self) == fields(other)
    }

    /// Without the labels, and without the properties that `other` has with the same value.
    fn properties_not_in(&self, other: &Self) -> Self {
        fn rest<V: Clone + PartialEq>(
            own: &BTreeMap<String, V>,
            other: &BTreeMap<String, V>,
        ) -> BTreeMap<String, V> {
            let rest = own.iter().filter(|(key, it)| other.get(*key) != Some(it));
            rest.map(|(key, it)| (key.clone(), it.clone())).collect()
        }
        Self {
            id: String::new(),
            labels: BTreeSet::new(),
            properties: rest(&self.properties, &other.properties),
            values: rest(&self.values, &other.values),
            ..*self
        }
    }
}

/// A memory is written or removed.
#[derive(Clone, Debug)]
pub struct MemoryChange {
    pub hash: MemoryHash,
    pub before: Option<Indexed>,
    pub after: Option<Indexed>,
}

#[derive(Clone, Default)]
pub struct Attributes {
    table: Table,
    live: RowSet,
    /// Rows of removed memories.
    free: Sorted<()>,
    by_hash: Sorted<MemoryHash>,
    by_vector: Sorted<VectorId>,
    confidences: Sorted<Unit>,
    expiries: Sorted<u64>,
    labels: Texts,
    scopes: Texts,
    properties: Properties,
    /// Memory of all the above but `properties`.
    bytes: usize,
}

impl Attributes {
    /// The index of the memories that storage holds.
    pub fn read(reader: &dyn Reader, partition: PartitionId) -> Result<Self, StorageError> {
        Self::read_with(reader, partition, |_, _| {})
    }

    /// As [`Self::read`], and shows each record to `visit`, so that one pass fills other indexes too.
    pub fn read_with(
        reader: &dyn Reader,
        partition: PartitionId,
        visit: impl FnMut(MemoryHash, &MemoryRecord),
    ) -> Result<Self, StorageError> {
        Self::default().filled(reader, partition, visit)
    }

    fn filled(
        mut self,
        reader: &dyn Reader,
        partition: PartitionId,
        mut visit: impl FnMut(MemoryHash, &MemoryRecord),
    ) -> Result<Self, StorageError> {
        let ranges = [keys::partition_records(partition)];
        read::visit::<StorageError>(reader, Family::Memories, &ranges, |_, key, value| {
            let hash = keys::parse_hash(key).ok_or_else(|| read::bad_key("a memory"))?;
            let record = MemoryRecord::decode(value)?;
            self.insert(hash, &Indexed::of(&record));
            visit(hash, &record);
            Ok(())
        })?;
        Ok(self)
    }

    #[cfg(test)]
    pub fn read_within(budget: Budget, reader: &dyn Reader, partition: PartitionId) -> Self {
        let mut empty = Self::default();
        empty.properties.budget = budget;
        empty
            .filled(reader, partition, |_, _| {})
            .expect("readable")
    }

    pub fn apply(&mut self, change: &MemoryChange) {
        let both = change.before.as_ref().zip(change.after.as_ref());
        if change.before == change.after
            || planted!("attribute-index-keeps-old-values")
                && both.is_some_and(|(before, after)| before.labels == after.labels)
        {
            return;
        }
        let row = (change.before.as_ref()).and_then(|_| self.row_of(change.hash));
        if let (Some((before, after)), Some(row)) = (both, row)
            && before.differs_only_in_properties(after)
            && self.properties.is_separable(before, after, row)
        {
            (self.properties).edit(Edit::Remove, &before.properties_not_in(after), row);
            (self.properties).edit(Edit::Insert, &after.properties_not_in(before), row);
            return;
        }
        if let (Some(before), Some(row)) = (&change.before, row) {
            self.edit(Edit::Remove, change.hash, before, row);
            self.live.remove(row);
            let id = self.table.id_and_confidence(row).map_or("", |(id, _)| id);
            if let (Some(scope), _) = split_id(id) {
                Edit::Remove.apply_text(&mut self.scopes, scope, row, &mut self.bytes);
            }
            self.bytes = self.bytes.saturating_sub(id.len());
            // The memory may have been purged.
            self.table.set(row, Entry::default(), ("", Unit::ONE));
            Edit::Insert.apply(&mut self.free, (), row, &mut self.bytes);
        }
        if let Some(after) = &change.after {
            self.insert(change.hash, after);
        }
    }

    fn insert(&mut self, hash: MemoryHash, memory: &Indexed) {
        let row = self.take_row();
        let entry = Entry {
            hash: hash.0,
            vector: memory.vector.map_or(0, |id| id.0 + 1),
        };
        self.table.set(row, entry, (&memory.id, memory.confidence));
        self.bytes += memory.id.len();
        if let (Some(scope), _) = split_id(&memory.id) {
            Edit::Insert.apply_text(&mut self.scopes, scope, row, &mut self.bytes);
        }
        self.live.insert(row);
        self.edit(Edit::Insert, hash, memory, row);
    }

    fn take_row(&mut self) -> Row {
        if let Some(row) = self.free.get(&()) {
            Edit::Remove.apply(&mut self.free, (), row, &mut self.bytes);
            return row;
        }
        let row = self.table.len();
        self.bytes += Table::ROW_BYTES;
        let row = Row::try_from(row).unwrap_or_else(|_| panic!("{row} memories in one partition"));
        self.live.reserve(row);
        row
    }

    fn edit(&mut self, edit: Edit, hash: MemoryHash, memory: &Indexed, row: Row) {
        let bytes = &mut self.bytes;
        edit.apply(&mut self.by_hash, hash, row, bytes);
        edit.apply(&mut self.confidences, memory.confidence, row, bytes);
        if let Some(vector) = memory.vector {
            edit.apply(&mut self.by_vector, vector, row, bytes);
        }
        if let Some(at) = memory.expires_at_millis {
            edit.apply(&mut self.expiries, at, row, bytes);
        }
        for label in &memory.labels {
            edit.apply_text(&mut self.labels, label, row, bytes);
        }
        self.properties.edit(edit, memory, row);
    }

    /// Memories in the index, expired ones included.
    pub fn len(&self) -> usize {
        self.by_hash.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes + self.properties.bytes
    }

    pub fn row_of(&self, hash: MemoryHash) -> Option<Row> {
        self.by_hash.get(&hash)
    }

    #[inline]
    pub fn row_of_vector(&self, vector: VectorId) -> Option<Row> {
        self.by_vector.get(&vector)
    }

    pub fn hash(&self, row: Row) -> MemoryHash {
        MemoryHash(self.table.get(row).hash)
    }

    #[inline]
    pub fn vector(&self, row: Row) -> Option<VectorId> {
        self.table.get(row).vector.checked_sub(1).map(VectorId)
    }

    /// The memory of a vector.
    pub fn owner(&self, vector: VectorId) -> Option<MemoryHash> {
        self.row_of_vector(vector).map(|row| self.hash(row))
    }

    /// The id and the confidence of a vector's memory.
    pub fn describe_owner(&self, vector: VectorId) -> Option<(&str, Unit)> {
        self.table.id_and_confidence(self.row_of_vector(vector)?)
    }

    /// `None` also if the index is damaged there.
    pub fn id(&self, hash: MemoryHash) -> Option<MemoryId> {
        let (id, _) = self.table.id_and_confidence(self.row_of(hash)?)?;
        MemoryId::new(id).ok().filter(|id| id.hash() == hash)
    }

    /// The memories of a scope, expired ones included.
    pub fn members(&self, scope: &Scope) -> impl Iterator<Item = MemoryHash> + use<'_> {
        compile::rows_of(&self.scopes, scope.name()).map(|row| self.hash(row))
    }

    pub fn is_member(&self, scope: &Scope, hash: MemoryHash) -> bool {
        let row = self.row_of(hash);
        row.is_some_and(|row| self.scopes.contains(scope.name(), row))
    }

    pub fn first_expiry(&self) -> Option<u64> {
        self.expiries.first_key()
    }

    /// All rows in the order of their hashes, behind `after`.
    pub fn in_order(&self, after: Option<MemoryHash>) -> impl Iterator<Item = Row> + '_ {
        let from = after.map_or(Place::default(), |after| self.by_hash.after(&after));
        self.by_hash
            .rows(from, self.by_hash.end())
            .flatten()
            .copied()
    }

    /// The rows that have expired by this time, the oldest first.
    pub fn expired(&self, now_millis: u64) -> impl Iterator<Item = Row> + '_ {
        let to = self.expiries.after(&now_millis);
        self.expiries.rows(Place::default(), to).flatten().copied()
    }
}
