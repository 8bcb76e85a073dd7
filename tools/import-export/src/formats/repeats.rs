//! Finds two records of memories that have one id but differ, so that storing both would lose the first.

use std::io;

use engram_types::rows::{PackedRow, append};

use super::error::{LoadError, io_error};
use super::sorter::{Sorter, key_of, no_room};
use super::source::Source;

/// An id, and the file and line of two different records that have it.
pub struct Clash {
    pub id: String,
    pub places: [(String, u64); 2],
}

/// A source of memories.
pub struct Memories<'a> {
    pub source: &'a Source,
    /// Their embeddings are in another file, so equal records may differ.
    pub has_rows: bool,
}

/// Returns one of the clashes. With `replaces`, a record may replace an earlier one of its own file.
pub fn find_clash(files: &[Memories<'_>], replaces: bool) -> Result<Option<Clash>, LoadError> {
    let (mut sorter, mut packed) = (Sorter::default(), Vec::new());
    for (file, Memories { source, has_rows }) in (0..).zip(files) {
        let name = source.name.clone();
        let failed = io_error(&name);
        let (mut records, mut number) = (source.records().map_err(&failed)?, 0);
        while let Some(record) = records.next_record().map_err(&failed)? {
            if let Ok(row @ PackedRow::Memory(memory)) = &record.row {
                packed.clear();
                let (times, place) = (record.times, has_rows.then_some(number));
                append(&mut packed, &(row, times.created, times.updated, place));
                let [contents, _] = key_of(&[&packed]);
                let [high, low] = key_of(&[memory.id.as_bytes()]);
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
fn locate(source: &Source, number: u64) -> Result<(String, (String, u64)), LoadError> {
    let name = source.name.clone();
    let find = || -> io::Result<Option<(String, u64)>> {
        let mut records = source.records()?;
        for _ in 0..number {
            records.next_record()?;
        }
        let record = records.next_record()?;
        Ok(record.and_then(|it| match it.row {
            Ok(PackedRow::Memory(memory)) => Some((memory.id.to_owned(), it.number)),
            _ => None,
        }))
    };
    let (id, line) = find().map_err(io_error(&name))?.unwrap_or_default();
    Ok((id, (name, line)))
}
