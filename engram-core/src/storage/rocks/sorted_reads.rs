//! Reads ascending keys and ranges: ranges and neighbours with a cursor, and other keys with batched lookups.

use std::cmp::Ordering;
use std::ops::Range;

use rocksdb::{ColumnFamily, ErrorKind, ReadOptions};

use super::{Shared, Snapshot, bounded, read_error};
use crate::storage::{Family, StorageError, Visitor};

/// RocksDB looks up so many keys together, and pins the block of each.
const KEYS_PER_LOOKUP: usize = 32;
/// Keys that share so many bytes are probably neighbours, as the edges of one memory are.
const SHARED_BYTES: usize = 24;
/// Fewer neighbours are not worth a cursor.
const NEIGHBOURS_MIN: usize = 16;
/// A lookup costs about as much as so many steps of a cursor.
const STEPS_PER_LOOKUP: usize = 4;
/// A cursor gives up at so many deleted or overwritten records in a row.
const SKIPPED_RECORDS_MAX: u64 = 32;

impl Shared {
    pub(super) fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
        snapshot: Option<&Snapshot<'_>>,
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        let new_options = || {
            let mut options = ReadOptions::default();
            if let Some(snapshot) = snapshot {
                options.set_snapshot(snapshot);
            }
            options
        };
        let (handle, options) = (self.family(family), new_options());
        let look_up = |end: usize, values: &mut Vec<Option<Vec<u8>>>| -> Result<(), StorageError> {
            for keys in keys[values.len()..end].chunks(KEYS_PER_LOOKUP) {
                for value in self
                    .db
                    .batched_multi_get_cf_opt(handle, keys, true, &options)
                {
                    values.push(value.map_err(read_error(family))?.map(|it| it.to_vec()));
                }
            }
            Ok(())
        };
        let (mut values, mut start) = (Vec::with_capacity(keys.len()), 0);
        for run in keys.chunk_by(|a, b| a.get(..SHARED_BYTES).is_some_and(|it| b.starts_with(it))) {
            if run.len() >= NEIGHBOURS_MIN {
                look_up(start, &mut values)?;
                self.step_through(handle, run, new_options(), &mut values);
            }
            start += run.len();
        }
        look_up(keys.len(), &mut values)?;
        Ok(values)
    }

    /// One cursor serves all ranges. Where it meets many deleted records, which may fill the gaps between them, a range
    /// is finished by a cursor that ends with it.
    pub(super) fn visit(
        &self,
        (family, snapshot): (Family, &Snapshot<'_>),
        ranges: &[Range<&[u8]>],
        fills_cache: bool,
        visitor: Visitor<'_>,
    ) -> Result<(), StorageError> {
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else {
            return Ok(());
        };
        let open = |start: &[u8], end: &[u8], may_give_up: bool| {
            let mut options = bounded(start, end);
            options.set_snapshot(snapshot);
            options.fill_cache(fills_cache);
            if may_give_up {
                options.set_max_skippable_internal_keys(SKIPPED_RECORDS_MAX);
            }
            let mut cursor = self.db.raw_iterator_cf_opt(self.family(family), options);
            cursor.seek(start);
            cursor
        };
        let mut common = open(first.start, last.end, ranges.len() > 1);
        let mut has_given_up = false;
        for (number, range) in ranges.iter().enumerate() {
            if has_given_up || common.key().is_some_and(|key| key < range.start) {
                common.seek(range.start);
            }
            let (mut own, mut shown) = (None, 0_usize);
            loop {
                has_given_up = own.is_some();
                let cursor = own.as_mut().unwrap_or(&mut common);
                while let Some((key, value)) = cursor.item()
                    && key < range.end
                {
                    if visitor(number, key, value).is_break() {
                        return Ok(());
                    }
                    shown += 1;
                    cursor.next();
                }
                match cursor.status() {
                    Ok(()) => break,
                    Err(error) if error.kind() == ErrorKind::Incomplete && !has_given_up => {}
                    Err(error) => return Err(read_error(family)(error)),
                }
                let mut rest = open(range.start, range.end, false);
                (0..shown).for_each(|_| rest.next());
                own = Some(rest);
            }
        }
        Ok(())
    }

    /// Appends the values of the first keys. It leaves the rest to lookups where they lie far apart, and at an error.
    fn step_through(
        &self,
        handle: &ColumnFamily,
        keys: &[Vec<u8>],
        mut options: ReadOptions,
        values: &mut Vec<Option<Vec<u8>>>,
    ) {
        options.set_iterate_upper_bound([&keys[keys.len() - 1][..], &[0]].concat());
        options.set_max_skippable_internal_keys(SKIPPED_RECORDS_MAX);
        let mut cursor = self.db.raw_iterator_cf_opt(handle, options);
        cursor.seek(&keys[0]);
        let mut steps_left = NEIGHBOURS_MIN;
        for key in keys {
            steps_left += STEPS_PER_LOOKUP;
            values.push(loop {
                match cursor.key().map(|it| it.cmp(key.as_slice())) {
                    Some(Ordering::Less) if steps_left > 0 => cursor.next(),
                    Some(Ordering::Equal) => break cursor.value().map(<[u8]>::to_vec),
                    Some(Ordering::Greater) => break None,
                    None if cursor.status().is_ok() => break None,
                    _ => return,
                }
                steps_left -= 1;
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{RocksOptions, RocksStorage};
    use super::*;
    use crate::storage::{Batch, Durability, Order, Storage as _};

    #[test]
    fn keys_and_ranges_read_together_as_they_do_alone() {
        let directory = tempfile::tempdir().unwrap();
        let storage = RocksStorage::open(directory.path(), RocksOptions::default()).unwrap();
        let key = |it: u16| [&[7; SHARED_BYTES - 1][..], &it.to_be_bytes()].concat();
        let (mut puts, mut deletes) = (Batch::new(), Batch::new());
        for number in (0..700).filter(|it| it % 5 != 0) {
            puts.put(Family::Edges, key(number), key(number));
        }
        (300..400).for_each(|it| deletes.delete(Family::Edges, key(it)));
        let views = [puts, deletes].map(|batch| {
            storage.write(batch, Durability::Buffered).unwrap();
            storage.view()
        });
        for step in [1, 3, 13, 23] {
            let keys = Vec::from_iter((250..780).step_by(step).map(key));
            for view in &views {
                let expected =
                    Vec::from_iter(keys.iter().map(|it| view.get(Family::Edges, it).unwrap()));
                assert_eq!(view.get_sorted(Family::Edges, &keys).unwrap(), expected);
                let ranges = Vec::from_iter(
                    keys.as_chunks::<10>()
                        .0
                        .iter()
                        .map(|it| &it[0][..]..&it[9][..]),
                );
                let scans = ranges
                    .iter()
                    .flat_map(|it| view.scan(Family::Edges, it.start, it.end, Order::Ascending));
                let mut scanned = scans.map(|it| it.unwrap().0.into_vec());
                let visited = view.visit(Family::Edges, &ranges, &mut |number, key, _| {
                    assert!(ranges[number].start <= key && key < ranges[number].end);
                    assert_eq!(scanned.next(), Some(key.to_vec()));
                    std::ops::ControlFlow::Continue(())
                });
                assert!(visited.is_ok() && scanned.next().is_none());
            }
        }
    }
}
