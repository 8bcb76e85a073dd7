//! Finds two records of memories that have one id but differ, so that storing both would lose the first.

use std::io;

use engram_types::rows::PackedRow;
use serde::Deserialize;

use super::error::{LoadError, io_error};
use super::records::Record;
use super::sorter::{Sorter, key_of, no_room};
use super::source::Source;

/// What says which memory a record is.
#[derive(Deserialize)]
pub(crate) struct Identity {
    pub id: String,
    pub labels: Option<Vec<String>>,
}

impl Identity {
    /// `None` if the import will reject the record.
    pub fn of(record: &Record<'_>) -> Option<Self> {
        let Some(PackedRow::Memory(row)) = &record.packed else {
            return record.parsed();
        };
        Some(Self {
            id: row.id.to_owned(),
            labels: Some(row.labels.iter().copied().map(str::to_owned).collect()),
        })
    }
}

/// An id, and the file and line of two different records that have it.
pub(crate) struct Clash {
    pub id: String,
    pub places: [(String, u64); 2],
}

/// A source of memories.
pub(crate) struct Memories<'a> {
    pub source: &'a mut Source,
    /// Their embeddings are in another file, so equal records may differ.
    pub has_rows: bool,
}

/// Returns one of the clashes. With `replaces`, a record may replace an earlier one of its own file.
pub(crate) fn find_clash(
    files: &mut [Memories<'_>],
    replaces: bool,
) -> Result<Option<Clash>, LoadError> {
    let (mut sorter, mut packed) = (Sorter::default(), Vec::new());
    for (file, Memories { source, has_rows }) in (0..).zip(files.iter_mut()) {
        let name = source.name.clone();
        let failed = io_error(&name);
        let (mut records, mut number) = (source.preview().map_err(&failed)?, 0);
        while let Some(record) = records.next_record_with(true).map_err(&failed)? {
            if let Some(Identity { id, .. }) = Identity::of(&record) {
                packed.clear();
                record.packed.iter().for_each(|it| it.pack(&mut packed));
                let row = u64::to_le_bytes(if *has_rows { number + 1 } else { 0 });
                let [contents, _] = key_of(&[record.text.trim().as_bytes(), &packed, &row]);
                let [high, low] = key_of(&[id.as_bytes()]);
                sorter
                    .push([high, low, file, number, contents])
                    .map_err(no_room)?;
            }
            number += 1;
        }
    }
    let mut sorted = sorter.finish().map_err(no_room)?;
    let mut last = sorted.next_entry().map_err(no_room)?;
    while let Some((one, next)) = last.zip(sorted.next_entry().map_err(no_room)?) {
        if one[..2] == next[..2] && one[4] != next[4] && !(replaces && one[2] == next[2]) {
            let (id, first) = locate(files[one[2] as usize].source, one[3])?;
            let (_, second) = locate(files[next[2] as usize].source, next[3])?;
            return Ok(Some(Clash {
                id,
                places: [first, second],
            }));
        }
        last = Some(next);
    }
    Ok(None)
}

/// The id, file and line of the record with this number.
fn locate(source: &mut Source, number: u64) -> Result<(String, (String, u64)), LoadError> {
    let name = source.name.clone();
    let mut find = || -> io::Result<Option<(String, u64)>> {
        let mut records = source.preview()?;
        for _ in 0..number {
            records.next_record_with(true)?;
        }
        let record = records.next_record()?;
        Ok(record.and_then(|it| Some((Identity::of(&it)?.id, it.number))))
    };
    let (id, line) = find().map_err(io_error(&name))?.unwrap_or_default();
    Ok((id, (name, line)))
}
