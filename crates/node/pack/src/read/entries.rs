//! The sorted tables of attributes and postings, and the columns.

use std::ops::Range;
use std::sync::Arc;

use super::Pack;
use super::blocks::{Block, Pages};
use crate::format::pages::Entries;
use crate::format::{COLUMN_ROWS, PACK_PAGE_BYTES_MAX, Row, ensure, unpack};
use crate::{Error, Result};

pub struct EntryPage {
    keys: Vec<u8>,
    values: Vec<u8>,
    /// Where each key and each value is.
    places: Vec<[Range<u32>; 2]>,
}

impl Block for EntryPage {
    fn decode(bytes: &[u8], _: &Pack) -> Result<(Self, usize)> {
        let page: Entries = postcard::from_bytes(&unpack(bytes)?)?;
        let (mut keys, mut places) = (Vec::new(), Vec::with_capacity(page.sizes.len()));
        let (mut suffixes, mut key, mut value) = (&page.keys[..], 0..0_u32, 0..0_u32);
        for [shared, own, value_bytes] in page.sizes {
            ensure(shared as usize <= key.len() && keys.len() <= PACK_PAGE_BYTES_MAX)?;
            keys.extend_from_within(key.start as usize..(key.start + shared) as usize);
            keys.extend_from_slice(suffixes.split_off(..own as usize).ok_or(Error::Malformed)?);
            (key, value) = (
                key.end..keys.len() as u32,
                value.end..value.end.saturating_add(value_bytes),
            );
            places.push([key.clone(), value.clone()]);
        }
        ensure(value.end as usize == page.values.len())?;
        let values = page.values;
        let size = keys.capacity() + values.capacity() + size_of_val(&places[..]);
        Ok((
            Self {
                keys,
                values,
                places,
            },
            size,
        ))
    }
}

impl EntryPage {
    /// The keys from `start` on, with their values.
    pub fn from<'a>(
        &'a self,
        start: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + use<'a> {
        let part = |bytes: &'a [u8], it: &Range<u32>| &bytes[it.start as usize..it.end as usize];
        let first = self
            .places
            .partition_point(|[key, _]| part(&self.keys, key) < start);
        (self.places[first..].iter())
            .map(move |[key, value]| (part(&self.keys, key), part(&self.values, value)))
    }
}

/// A number for each of [`COLUMN_ROWS`] rows.
pub struct ColumnPage(pub Vec<u32>);

impl Block for ColumnPage {
    fn decode(bytes: &[u8], _: &Pack) -> Result<(Self, usize)> {
        let numbers: Vec<u32> = postcard::from_bytes(&unpack(bytes)?)?;
        let size = size_of_val(&numbers[..]);
        Ok((Self(numbers), size))
    }
}

impl ColumnPage {
    pub fn get(&self, row: Row) -> Result<u32> {
        match self.0.get((row % COLUMN_ROWS) as usize) {
            Some(number) => Ok(*number),
            None => Err(Error::Malformed),
        }
    }
}

impl Pack {
    /// Shows the keys of the attribute index that are in the ranges, with their values, in any order.
    pub(super) async fn visit_attributes(
        &self,
        ranges: &[Range<Vec<u8>>],
        mut visit: impl FnMut(&[u8], &[u8]) + Send,
    ) -> Result<()> {
        let (mut extents, mut owners) = (Vec::new(), Vec::new());
        for range in ranges.iter().filter(|it| it.start < it.end) {
            extents.extend(self.attributes.extents(self.attributes.pages_of(range)));
            owners.resize(extents.len(), range);
        }
        self.visit(&extents, &mut |at, page: &Arc<EntryPage>| {
            let entries = page
                .from(&owners[at].start)
                .take_while(|(key, _)| **key < *owners[at].end);
            entries.for_each(|(key, value)| visit(key, value));
            Ok(())
        })
        .await
    }

    /// The numbers of rows in a column, in their order.
    pub(super) async fn column(&self, column: &Pages, rows: &[Row]) -> Result<Vec<u32>> {
        let runs =
            Vec::from_iter(rows.chunk_by(|one, next| one / COLUMN_ROWS == next / COLUMN_ROWS));
        let extents = column.extents(runs.iter().map(|run| (run[0] / COLUMN_ROWS) as usize));
        let numbers = |at: usize, page: &Arc<ColumnPage>| {
            runs[at]
                .iter()
                .map(|row| page.get(*row))
                .collect::<Result<Vec<_>>>()
        };
        Ok(self.map(&extents, numbers).await?.concat())
    }
}
