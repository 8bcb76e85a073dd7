//! Scans of one table through layers of records.

use crate::keys::history::Table;
use crate::storage::{Order, Reader, Records, StorageError};
use crate::types::PartitionId;

/// A name and its value; `None` hides the value of the layers below.
pub type Named = Result<(Vec<u8>, Option<Vec<u8>>), StorageError>;
/// In the order of names.
pub type Layer<'a> = Box<dyn Iterator<Item = Named> + 'a>;
/// The first name, and the name that ends the scan, if the table does not.
pub type Names<'a> = (&'a [u8], Option<&'a [u8]>);

/// The names of a scan that begins in `table`.
pub fn names<'a>(
    partition: PartitionId,
    table: Table,
    start: &'a [u8],
    end: &'a [u8],
) -> Names<'a> {
    let end = Table::of(partition, table.family(), end).filter(|(of, _)| *of == table);
    (start, end.map(|(_, name)| name))
}

/// What `reader` holds. An empty value is a branch's tombstone.
pub fn stored<'a>(
    reader: &'a dyn Reader,
    partition: PartitionId,
    table: Table,
    names: Names<'_>,
) -> Layer<'a> {
    let (range, head) = (
        table.range(partition, names),
        table.key(partition, &[]).len(),
    );
    let records = reader.scan(table.family(), &range.start, &range.end, Order::Ascending);
    Box::new(records.map(move |record| {
        let (key, value) = record?;
        Ok((
            key[head..].to_vec(),
            (!value.is_empty()).then(|| value.into_vec()),
        ))
    }))
}

/// The records of a layer under the keys of `partition`.
pub fn records<'a>(
    layer: Layer<'a>,
    partition: PartitionId,
    table: Table,
    order: Order,
) -> Records<'a> {
    assert!(
        order == Order::Ascending,
        "layers are scanned in ascending order"
    );
    Box::new(layer.filter_map(move |named| match named {
        Ok((name, value)) => Some(Ok((table.key(partition, &name).into(), value?.into()))),
        Err(error) => Some(Err(error)),
    }))
}
