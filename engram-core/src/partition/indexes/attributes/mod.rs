//! The attribute index: which memories have which labels, property values, confidence and expiry, and what their ids are.
//!
//! It is read from a checkpoint, or else from the memory records, when the partition opens, and follows
//! every applied command, so it adds nothing to digests, snapshots or backups. Readers keep the
//! version that belongs to their view. See ADR 0020.

mod chunk;
mod column;
mod compile;
mod hashes;
mod key;
mod key_list;
mod lookup;
mod packed;
mod properties;
mod rows;
mod saved;
mod sorted;
mod sorter;
mod steps;
mod table;
#[cfg(test)]
mod tests;
mod turns;

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use self::column::{Edit, Texts};
pub(in crate::partition) use self::compile::Matches;
use self::hashes::Hashes;
#[cfg(test)]
pub(in crate::partition) use self::properties::Budget;
use self::properties::Properties;
pub(in crate::partition) use self::rows::Row;
use self::rows::RowSet;
use self::sorted::{Place, Sorted};
pub(in crate::partition) use self::steps::Steps;
use self::table::{Entry, Table};
use crate::cache::Cache;
use crate::index::VectorId;
use crate::keys;
use crate::partition::records::borrowed::{BorrowedMemory, Fields};
use crate::partition::records::{MemoryRecord, read};
use crate::planted;
use crate::scope::{Scope, split_id};
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::is_schema_id;
use crate::types::{MemoryHash, MemoryId, PartitionId, Unit};

/// The records of schemas that one partition keeps in memory, in bytes.
const SCHEMA_CACHE_BYTES: usize = 8 << 20;

/// The parts of a memory that the index holds. Encoding them takes one allocation, where a clone takes one per text.
#[derive(Clone, Debug, PartialEq)]
pub struct Indexed {
    /// The journal leaves it out: a removal does not need it.
    id: String,
    /// Valid [`Fields`].
    encoded: Vec<u8>,
    entries: usize,
}

impl Indexed {
    pub fn of(record: &MemoryRecord) -> Self {
        let memory = &record.memory;
        Self {
            id: memory.id.as_str().to_owned(),
            encoded: Fields::encode(record),
            entries: memory.labels.len() + memory.properties.len() + memory.values.len(),
        }
    }

    /// Roughly its entries in the index.
    pub fn entries(&self) -> usize {
        self.entries
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    pub fn fields(&self) -> Fields<'_> {
        Fields::decode(&self.encoded)
            .unwrap_or_else(|| unreachable!("they were encoded or checked here"))
    }
}

impl Serialize for Indexed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.encoded)
    }
}

impl<'de> Deserialize<'de> for Indexed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let encoded = <&[u8]>::deserialize(deserializer)?;
        let fields =
            Fields::decode(encoded).ok_or_else(|| de::Error::custom("malformed fields"))?;
        Ok(Self {
            id: String::new(),
            encoded: encoded.to_vec(),
            entries: fields.labels.len() + fields.properties().count(),
        })
    }
}

fn differ_only_in_properties(one: &Fields<'_>, other: &Fields<'_>) -> bool {
    let scalars = |it: &Fields<'_>| (it.confidence, it.expires_at_millis, it.vector);
    one.labels == other.labels && scalars(one) == scalars(other)
}

/// A memory is written or removed.
#[derive(Clone, Debug)]
pub struct MemoryChange {
    pub hash: MemoryHash,
    pub before: Option<Indexed>,
    pub after: Option<Indexed>,
}

/// The schemas that were read, by their hashes. Versions of the index share it until a schema changes.
#[derive(Clone)]
pub struct SchemaCache(pub Arc<Mutex<Cache<MemoryHash>>>);

impl Default for SchemaCache {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Cache::new(SCHEMA_CACHE_BYTES))))
    }
}

#[derive(Clone, Default)]
pub struct Attributes {
    table: Table,
    live: Arc<RowSet>,
    /// Rows of removed memories.
    free: Sorted<()>,
    by_hash: Hashes,
    by_vector: Sorted<VectorId>,
    confidences: Sorted<Unit>,
    expiries: Sorted<u64>,
    labels: Texts,
    scopes: Texts,
    properties: Properties,
    /// Memory of all the above but `properties`.
    bytes: usize,
    pub schema_cache: SchemaCache,
}

impl Attributes {
    /// The index of the memories that storage holds.
    pub fn read(reader: &dyn Reader, partition: PartitionId) -> Result<Self, StorageError> {
        Self::default().filled(reader, partition, |_, _| Ok(()))
    }

    /// As [`Self::read`], and shows each record to `visit`, so that one pass fills the keyword index too.
    pub(crate) fn read_with(
        reader: &dyn Reader,
        partition: PartitionId,
        visit: impl FnMut(MemoryHash, &BorrowedMemory<'_>) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        Self::default().filled(reader, partition, visit)
    }

    fn filled(
        mut self,
        reader: &dyn Reader,
        partition: PartitionId,
        mut visit: impl FnMut(MemoryHash, &BorrowedMemory<'_>) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let ranges = [keys::partition_records(partition)];
        read::visit::<StorageError>(reader, Family::Memories, &ranges, |_, key, value| {
            let hash = keys::parse_hash(key).ok_or_else(|| read::bad_key("a memory"))?;
            let memory = BorrowedMemory::decode(value)?;
            self.insert(Edit::Stage, (hash, memory.id), &memory.fields);
            visit(hash, &memory)
        })?;
        self.by_hash.finish(&mut self.bytes);
        self.by_vector.finish(&mut self.bytes);
        self.confidences.finish(&mut self.bytes);
        self.expiries.finish(&mut self.bytes);
        self.labels.finish(&mut self.bytes);
        self.scopes.finish(&mut self.bytes);
        self.properties.finish();
        Ok(self)
    }

    #[cfg(test)]
    pub(crate) fn read_within(budget: Budget, reader: &dyn Reader, partition: PartitionId) -> Self {
        let mut empty = Self::default();
        empty.properties.budget = budget;
        empty
            .filled(reader, partition, |_, _| Ok(()))
            .expect("readable")
    }

    pub fn apply(&mut self, change: &MemoryChange) {
        if (change.before.iter().chain(&change.after)).any(|it| is_schema_id(&it.id)) {
            self.schema_cache = SchemaCache::default();
        }
        if change.before == change.after {
            return;
        }
        let [before, after] =
            [&change.before, &change.after].map(|it| it.as_ref().map(Indexed::fields));
        let both = before.as_ref().zip(after.as_ref());
        if planted!("attribute-index-keeps-old-values")
            && both.is_some_and(|(before, after)| before.labels == after.labels)
        {
            return;
        }
        let row = (change.before.as_ref()).and_then(|_| self.row_of(change.hash));
        if let (Some((before, after)), Some(row)) = (both, row)
            && differ_only_in_properties(before, after)
            && self.properties.is_separable(before, after, row)
        {
            (self.properties).edit(Edit::Remove, before.properties_not_in(after), row);
            (self.properties).edit(Edit::Insert, after.properties_not_in(before), row);
            return;
        }
        if let (Some(before), Some(row)) = (&before, row) {
            self.edit(Edit::Remove, change.hash, before, row);
            Arc::make_mut(&mut self.live).remove(row);
            let id = self.table.id_and_confidence(row).map_or("", |(id, _)| id);
            if let (Some(scope), _) = split_id(id) {
                Edit::Remove.apply_text(&mut self.scopes, scope, row, &mut self.bytes);
            }
            self.bytes = self.bytes.saturating_sub(id.len());
            // The memory may have been purged.
            self.table.set(row, Entry::default(), ("", Unit::ONE));
            Edit::Insert.apply(&mut self.free, (), row, &mut self.bytes);
        }
        if let (Some(memory), Some(fields)) = (&change.after, &after) {
            self.insert(Edit::Insert, (change.hash, &memory.id), fields);
        }
    }

    fn insert(&mut self, edit: Edit, (hash, id): (MemoryHash, &str), memory: &Fields<'_>) {
        let row = self.take_row();
        let entry = Entry {
            hash: hash.0,
            vector: memory.vector.map_or(0, |id| id.0 + 1),
        };
        self.table.set(row, entry, (id, memory.confidence));
        self.bytes += id.len();
        if let (Some(scope), _) = split_id(id) {
            edit.apply_text(&mut self.scopes, scope, row, &mut self.bytes);
        }
        Arc::make_mut(&mut self.live).insert(row);
        self.edit(edit, hash, memory, row);
    }

    fn take_row(&mut self) -> Row {
        if let Some(row) = self.free.get(&()) {
            Edit::Remove.apply(&mut self.free, (), row, &mut self.bytes);
            return row;
        }
        let row = self.table.len();
        self.bytes += Table::ROW_BYTES;
        let row = Row::try_from(row).unwrap_or_else(|_| panic!("{row} memories in one partition"));
        Arc::make_mut(&mut self.live).reserve(row);
        row
    }

    fn edit(&mut self, edit: Edit, hash: MemoryHash, memory: &Fields<'_>, row: Row) {
        let bytes = &mut self.bytes;
        self.by_hash.edit(edit, (hash, row), &self.table, bytes);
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
        self.properties.edit(edit, memory.properties(), row);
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
    pub(crate) fn row_of_vector(&self, vector: VectorId) -> Option<Row> {
        self.by_vector.get(&vector)
    }

    pub fn hash(&self, row: Row) -> MemoryHash {
        MemoryHash(self.table.hash(row))
    }

    #[inline]
    pub fn vector(&self, row: Row) -> Option<VectorId> {
        self.table.vector(row).checked_sub(1).map(VectorId)
    }

    /// The vectors of those rows that have one.
    pub fn vectors(&self, rows: impl Iterator<Item = Row>) -> impl Iterator<Item = VectorId> {
        let stored = self.table.vectors(rows);
        stored.filter_map(|it| it.checked_sub(1).map(VectorId))
    }

    /// The memory of a vector.
    pub fn owner(&self, vector: VectorId) -> Option<MemoryHash> {
        self.row_of_vector(vector).map(|row| self.hash(row))
    }

    /// The id and the confidence of a vector's memory.
    pub(crate) fn describe_owner(&self, vector: VectorId) -> Option<(&str, Unit)> {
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
        self.by_hash.in_order(after, &self.table)
    }

    /// The rows that have expired by this time, the oldest first.
    pub fn expired(&self, now_millis: u64) -> impl Iterator<Item = Row> + '_ {
        let to = self.expiries.after(&now_millis);
        self.expiries.rows(Place::default(), to).flatten()
    }
}
