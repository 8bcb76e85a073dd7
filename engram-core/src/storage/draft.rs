//! Changes that can be read before they are written: several batches become one.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;

use super::{Batch, BatchOp, Family, Order, Reader, Records, StorageError};

/// A key's new value; `None` where it is deleted.
type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;
type Change<'a> = (&'a Vec<u8>, &'a Option<Vec<u8>>);

/// Batches over what `under` reads. Of several writes to one key the last is kept.
pub struct Draft<'a> {
    under: &'a dyn Reader,
    /// By the place of the family in [`Family::ALL`].
    changes: [Changes; Family::ALL.len()],
    /// Ranges that were deleted below `changes`, which has all that was written to them since.
    emptied: Vec<Emptied>,
}

struct Emptied {
    family: Family,
    start: Vec<u8>,
    end: Vec<u8>,
}

impl Emptied {
    fn has(&self, family: Family, key: &[u8]) -> bool {
        self.family == family && *self.start <= *key && *key < *self.end
    }
}

impl<'a> Draft<'a> {
    #[must_use]
    pub fn over(under: &'a dyn Reader) -> Self {
        Self {
            under,
            changes: Default::default(),
            emptied: Vec::new(),
        }
    }

    /// Adds a batch behind those before.
    pub fn add(&mut self, batch: Batch) {
        for op in batch.into_ops() {
            match op {
                BatchOp::Put { family, key, value } => {
                    self.changes[family as usize].insert(key, Some(value));
                }
                BatchOp::Delete { family, key } => {
                    self.changes[family as usize].insert(key, None);
                }
                BatchOp::DeleteRange { family, start, end } => {
                    let emptied = Emptied { family, start, end };
                    self.changes[family as usize].retain(|key, _| !emptied.has(family, key));
                    self.emptied.push(emptied);
                }
            }
        }
    }

    /// All of it, to be written as one.
    #[must_use]
    pub(crate) fn into_batch(self) -> Batch {
        let mut batch = Batch::new();
        for Emptied { family, start, end } in self.emptied {
            batch.delete_range(family, start, end);
        }
        for (family, changes) in Family::ALL.into_iter().zip(self.changes) {
            for (key, value) in changes {
                match value {
                    Some(value) => batch.put(family, key, value),
                    None => batch.delete(family, key),
                }
            }
        }
        batch
    }

    fn is_emptied(&self, family: Family, key: &[u8]) -> bool {
        self.emptied.iter().any(|range| range.has(family, key))
    }
}

impl Reader for Draft<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        match self.changes[family as usize].get(key) {
            Some(changed) => Ok(changed.clone()),
            None if self.is_emptied(family, key) => Ok(None),
            None => self.under.get(family, key),
        }
    }

    fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        let mut values = self.under.get_sorted(family, keys)?;
        for (key, value) in keys.iter().zip(&mut values) {
            match self.changes[family as usize].get(key) {
                Some(changed) => value.clone_from(changed),
                None if self.is_emptied(family, key) => *value = None,
                None => {}
            }
        }
        Ok(values)
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        let under = self.under.scan(family, start, end, order);
        if start >= end {
            return under;
        }
        let bounds = (Bound::Included(start), Bound::Excluded(end));
        let changes = self.changes[family as usize].range::<[u8], _>(bounds);
        let changes: Box<dyn Iterator<Item = Change<'_>>> = match order {
            Order::Ascending => Box::new(changes),
            Order::Descending => Box::new(changes.rev()),
        };
        let kept = under.filter(move |record| match record {
            Ok((key, _)) => !self.is_emptied(family, key),
            Err(_) => true,
        });
        let upper = changes.map(|(key, value)| Ok((key.clone(), value.clone())));
        let lower = kept.map(|it| it.map(|(key, value)| (key.into_vec(), Some(value.into_vec()))));
        let merged = overlaid(upper, lower, order);
        Box::new(merged.filter_map(|entry| match entry {
            Ok((key, value)) => Some(Ok((key.into_boxed_slice(), value?.into_boxed_slice()))),
            Err(error) => Some(Err(error)),
        }))
    }
}

/// Merges two scans of the same order. An entry of `upper` hides the one of `lower` with the same key.
pub(crate) fn overlaid<K: Ord, V>(
    upper: impl Iterator<Item = Result<(K, V), StorageError>>,
    lower: impl Iterator<Item = Result<(K, V), StorageError>>,
    order: Order,
) -> impl Iterator<Item = Result<(K, V), StorageError>> {
    let (mut upper, mut lower) = (upper.peekable(), lower.peekable());
    std::iter::from_fn(move || {
        let place = match (upper.peek(), lower.peek()) {
            (_, Some(Err(_))) | (None, _) => Ordering::Greater,
            (Some(Ok((above, _))), Some(Ok((below, _)))) => match order {
                Order::Ascending => above.cmp(below),
                Order::Descending => below.cmp(above),
            },
            _ => Ordering::Less,
        };
        match place {
            Ordering::Less => upper.next(),
            Ordering::Equal => {
                lower.next();
                upper.next()
            }
            Ordering::Greater => lower.next(),
        }
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::storage::{Durability, MemoryStorage, Record, Storage as _};

    #[derive(Clone, Debug)]
    enum Write {
        Put(u8, u8),
        Delete(u8),
        DeleteRange(u8, u8),
    }

    fn write() -> impl Strategy<Value = Write> {
        let key = 0..12_u8;
        prop_oneof![
            (key.clone(), any::<u8>()).prop_map(|(key, value)| Write::Put(key, value)),
            key.clone().prop_map(Write::Delete),
            (key.clone(), key).prop_map(|(start, end)| Write::DeleteRange(start, end)),
        ]
    }

    fn batch(changes: &[Write]) -> Batch {
        let mut batch = Batch::new();
        for change in changes {
            match *change {
                Write::Put(key, value) => batch.put(Family::Edges, [key], [value]),
                Write::Delete(key) => batch.delete(Family::Edges, [key]),
                Write::DeleteRange(start, end) => batch.delete_range(Family::Edges, [start], [end]),
            }
        }
        batch
    }

    fn records(reader: &dyn Reader, range: (u8, u8), order: Order) -> Vec<Record> {
        let scan = reader.scan(Family::Edges, &[range.0], &[range.1], order);
        scan.collect::<Result<_, _>>().expect("reads")
    }

    proptest! {
        #[test]
        fn a_draft_reads_as_it_will_when_it_is_written(
            before in vec(write(), 0..12),
            batches in vec(vec(write(), 0..5), 0..5),
            range in (0..12_u8, 0..13_u8),
        ) {
            let (drafted, stepwise) = (MemoryStorage::new(), MemoryStorage::new());
            for storage in [&drafted, &stepwise] {
                storage.write(batch(&before), Durability::Buffered).expect("writes");
            }
            let mut draft = Draft::over(&drafted);
            for changes in &batches {
                draft.add(batch(changes));
                stepwise.write(batch(changes), Durability::Buffered).expect("writes");
                for order in [Order::Ascending, Order::Descending] {
                    prop_assert_eq!(records(&draft, range, order), records(&stepwise, range, order));
                }
                let keys = Vec::from_iter((0..12_u8).map(|it| vec![it]));
                let read = |reader: &dyn Reader| reader.get_sorted(Family::Edges, &keys).expect("reads");
                prop_assert_eq!(read(&draft), read(&stepwise));
                for key in 0..12_u8 {
                    let read = |reader: &dyn Reader| reader.get(Family::Edges, &[key]).expect("reads");
                    prop_assert_eq!(read(&draft), read(&stepwise));
                }
            }
            let written = draft.into_batch();
            drafted.write(written, Durability::Buffered).expect("writes");
            let all = (0, 255);
            prop_assert_eq!(
                records(&drafted, all, Order::Ascending),
                records(&stepwise, all, Order::Ascending)
            );
        }
    }
}
