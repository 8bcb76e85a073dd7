//! The records of a branch: its own, over those of its parent at the fork.

use std::sync::Arc;

use super::past::Past;
use super::tables;
use crate::edges::Inherited;
use crate::history::Fork;
use crate::keys;
use crate::keys::history::Table;
use crate::limits::BRANCH_DEPTH_MAX;
use crate::partition::records::history::Settings;
use crate::partition::records::read;
use crate::storage::{
    Batch, BatchOp, Durability, Family, Order, Reader, Reclaimed, Records, Storage, StorageError,
    StoredRange, Tables, WritePosition, overlaid,
};
use crate::types::{PartitionId, Sequence};

/// A partition and its forks up to the root, each with the branch's first vector.
#[derive(Clone)]
pub struct Lineage {
    partition: PartitionId,
    forks: Vec<(Fork, u64)>,
    /// Set for a past state, which is the state after this command.
    at: Option<Sequence>,
}

impl Lineage {
    /// Of a partition with these settings. Those of its ancestors are in `store`.
    pub fn read(
        store: &dyn Reader,
        partition: PartitionId,
        settings: &Settings,
    ) -> Result<Self, StorageError> {
        let link = |settings: &Settings| Some((settings.fork?, settings.first_vector));
        let (mut forks, mut next) = (Vec::new(), link(settings));
        while let Some((fork, first_vector)) = next {
            if forks.len() == BRANCH_DEPTH_MAX {
                return Err(StorageError::Corrupt {
                    what: format!("partition {partition}"),
                    reason: "it has too many ancestors".into(),
                });
            }
            forks.push((fork, first_vector));
            next = link(&Settings::read(store, fork.parent)?);
        }
        Ok(Self {
            partition,
            forks,
            at: None,
        })
    }

    /// The partition's state in a store.
    pub fn reader(&self, store: &Arc<dyn Reader>) -> Arc<dyn Reader> {
        let mut reader = Arc::clone(store);
        for (depth, (fork, first_vector)) in self.forks.iter().enumerate().rev() {
            let below = depth.checked_sub(1);
            reader = Arc::new(Branch {
                store: Arc::clone(store),
                partition: below.map_or(self.partition, |below| self.forks[below].0.parent),
                first_vector: *first_vector,
                base: Past {
                    reader,
                    partition: fork.parent,
                    at: fork.at,
                },
            });
        }
        if let Some(at) = self.at {
            reader = Arc::new(Past {
                reader,
                partition: self.partition,
                at,
            });
        }
        reader
    }
}

struct Branch {
    store: Arc<dyn Reader>,
    partition: PartitionId,
    first_vector: u64,
    base: Past,
}

impl Branch {
    /// What readers see of a record that the branch has stored.
    fn whole(
        &self,
        (table, name): (Table, &[u8]),
        own: Vec<u8>,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let inherited = Inherited::of(&own);
        if table != Table::Edges || !inherited.is_any() {
            return Ok((!own.is_empty()).then_some(own));
        }
        let parent = read::decode_stored_edge(self.base.named(table, name)?.as_deref())?;
        let mut edge = read::decode_stored_edge(Some(&own))?;
        edge.inherit(inherited, parent);
        Ok(edge.encode())
    }
}

impl Reader for Branch {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        if let Some((table, name)) = Table::of(self.partition, family, key) {
            return match self.store.get(family, key)? {
                Some(value) => self.whole((table, name), value),
                None => self.base.named(table, name),
            };
        }
        match keys::history::parse_vector(self.partition, family, key) {
            Some(vector) if vector < self.first_vector => self.base.vector(vector),
            _ => self.store.get(family, key),
        }
    }

    fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        let names = keys.iter().map(|it| Table::of(self.partition, family, it));
        let Some(names) = names.collect::<Option<Vec<_>>>() else {
            return keys.iter().map(|it| self.get(family, it)).collect();
        };
        let own = self.store.get_sorted(family, keys)?;
        let missing = names.iter().zip(&own).filter(|it| it.1.is_none());
        let missing = Vec::from_iter(missing.map(|it| *it.0));
        let mut inherited = self.base.all_named(family, &missing)?.into_iter();
        let values = own.into_iter().zip(names).map(|(value, name)| match value {
            Some(value) => self.whole(name, value),
            None => Ok(inherited.next().flatten()),
        });
        values.collect()
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        let Some((table, start)) = Table::of(self.partition, family, start) else {
            return self.store.scan(family, start, end, order);
        };
        let names = tables::names(self.partition, table, start, end);
        let own = tables::stored(&*self.store, self.partition, table, names).map(move |named| {
            let (name, value) = named?;
            let value = value.map(|it| self.whole((table, &name), it)).transpose()?;
            Ok((name, value.flatten()))
        });
        let layer = overlaid(own, self.base.layer(table, names), order);
        tables::records(Box::new(layer), self.partition, table, order)
    }
}

/// The store as a branch reads and writes it, or as a past state reads it.
pub struct LayeredStorage {
    store: Arc<dyn Storage>,
    lineage: Lineage,
    newest: Arc<dyn Reader>,
}

impl LayeredStorage {
    pub fn branch(
        store: &Arc<dyn Storage>,
        partition: PartitionId,
        settings: &Settings,
    ) -> Result<Self, StorageError> {
        let lineage = Lineage::read(&**store, partition, settings)?;
        Ok(Self::over(store, lineage))
    }

    /// `current` shows the partition with all that it inherits.
    pub fn past(current: &Arc<dyn Storage>, partition: PartitionId, at: Sequence) -> Self {
        let lineage = Lineage {
            partition,
            forks: Vec::new(),
            at: Some(at),
        };
        Self::over(current, lineage)
    }

    fn over(store: &Arc<dyn Storage>, lineage: Lineage) -> Self {
        let reader: Arc<dyn Reader> = Arc::<dyn Storage>::clone(store);
        Self {
            store: Arc::clone(store),
            newest: lineage.reader(&reader),
            lineage,
        }
    }
}

impl Reader for LayeredStorage {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.newest.get(family, key)
    }

    fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.newest.get_sorted(family, keys)
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        self.newest.scan(family, start, end, order)
    }
}

impl Storage for LayeredStorage {
    fn view(&self) -> Arc<dyn Reader> {
        self.lineage.reader(&self.store.view())
    }

    /// A deletion becomes a tombstone, so that the parent's record does not show through.
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), StorageError> {
        if self.lineage.at.is_some() {
            let reason = "a past state cannot be written".into();
            return Err(StorageError::Write { reason });
        }
        let (mut own, partition) = (Batch::new(), self.lineage.partition);
        own.reserve(batch.ops().len());
        for op in batch.into_ops() {
            match op {
                BatchOp::Put { family, key, value }
                    if matches!(Table::of(partition, family, &key), Some((Table::Edges, _)))
                        && Inherited::of(&value).is_any() =>
                {
                    let edge = read::decode_stored_edge(Some(&value))?.own();
                    own.put(family, key, edge.encode().unwrap_or_default());
                }
                BatchOp::Put { family, key, value } => own.put(family, key, value),
                BatchOp::Delete { family, key } if Table::of(partition, family, &key).is_some() => {
                    own.put(family, key, Vec::new());
                }
                BatchOp::Delete { family, key } => own.delete(family, key),
                BatchOp::DeleteRange { family, start, end } => own.delete_range(family, start, end),
            }
        }
        self.store.write(own, durability)
    }

    fn tables(&self) -> &dyn Tables {
        self.store.tables()
    }

    fn bytes_on_disk(&self) -> u64 {
        self.store.bytes_on_disk()
    }

    fn write_position(&self) -> WritePosition {
        self.store.write_position()
    }

    fn reclaim(
        &self,
        ranges: &[StoredRange],
        upto: WritePosition,
    ) -> Result<Reclaimed, StorageError> {
        self.store.reclaim(ranges, upto)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::MemoryStorage;

    #[test]
    fn sorted_reads_of_a_branch_equal_single_reads() {
        let (parent, partition, table) = (PartitionId(1), PartitionId(2), Table::ReverseEdges);
        let (mut batch, mut keys) = (Batch::new(), Vec::new());
        // Every combination of a parent's record, its later removals, and an own record or tombstone.
        for case in 0..12_u8 {
            let (name, key) = ([case; 33], table.key(partition, &[case; 33]));
            if case & 1 != 0 {
                batch.put(Family::Edges, table.key(parent, &name), vec![case]);
            }
            for sequence in 10..10 + u64::from(case & 2) {
                batch.put(
                    Family::Edges,
                    table.undo(parent, &name, Sequence(sequence)),
                    vec![0],
                );
            }
            if case >= 4 {
                batch.put(Family::Edges, key.clone(), vec![99; usize::from(case / 8)]);
            }
            keys.push(key);
        }
        let storage = MemoryStorage::new();
        storage.write(batch, Durability::Buffered).unwrap();
        let branch = Branch {
            store: storage.view(),
            partition,
            first_vector: 0,
            base: Past {
                reader: storage.view(),
                partition: parent,
                at: Sequence(9),
            },
        };
        let expected = Vec::from_iter(keys.iter().map(|it| branch.get(Family::Edges, it).unwrap()));
        assert_eq!(expected.iter().flatten().count(), 7);
        assert_eq!(branch.get_sorted(Family::Edges, &keys).unwrap(), expected);
    }
}
