//! Keeps the relationships of one type between two nodes apart, as Cypher does: all but the first get a position in
//! their relation (ADR 0050).
//!
//! What must hold: a record is left out only if the space has a relationship with its ends, type and properties that no
//! other record stands for. So an import can be repeated, and a later file never overwrites an earlier one.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::sync::Arc;

use engram_client::types as v1;
use engram_types::model::Relation;
use engram_types::rows::{EdgeRow, PackedProperties, PackedRow};
use parking_lot::Mutex;
use serde_json::value::{RawValue, to_raw_value};

use super::error::{LoadError, io_error};
use super::jsonl::checked_values;
use super::record::{EdgeRecord, read};
use super::records::{Conversion, ReadRecords, Record, Records};
use super::sorter::{Entry, Sorted, Sorter};
use super::source::Source;

/// Relationships of one type from one node to another. A position has 24 bits.
const PARALLEL_RELATIONSHIPS_MAX: u64 = 1 << 24;
/// The same for every import, so that `--replace` finds what an earlier one has stored.
const IMPORT_TAG: u64 = 0;
/// In place of a position: the space has the relationship already.
const PRESENT: u32 = u32::MAX;

/// Sorts the relationships of the space and of the import by their ends and type. Among equals, those of the space come
/// first, by position, and then the records, by their number in the import.
#[derive(Default)]
pub(crate) struct Numbering {
    sorter: Sorter,
}

fn entry(from: &str, to: &str, relation: &str, order: u64, properties: &[u8]) -> Entry {
    let words = |hash: blake3::Hash| {
        let (words, _) = hash.as_bytes().as_chunks::<8>();
        [words[0], words[1]].map(u64::from_le_bytes)
    };
    let mut key = blake3::Hasher::new();
    for part in [from, to, Relation::type_of(relation)] {
        key.update(&(part.len() as u64).to_le_bytes())
            .update(part.as_bytes());
    }
    let [high, low] = words(key.finalize());
    [high, low, order, words(blake3::hash(properties))[0]]
}

/// `None` if the import will reject the record.
fn entry_of(record: &Record<'_>, order: u64) -> Option<Entry> {
    if let Some(PackedRow::Edge(it)) = &record.packed {
        return Some(entry(it.from, it.to, it.relation, order, it.properties.0));
    }
    let (it, properties) = record.parsed::<EdgeRecord>()?.into_parts().ok()?;
    Some(entry(
        &it.from,
        &it.to,
        &it.relation,
        order,
        &PackedProperties::pack(&properties),
    ))
}

fn no_room(error: impl std::fmt::Display) -> LoadError {
    let cause = format!("{error}; set TMPDIR to a writable directory with enough space");
    io_error("the temporary file that sorts relationships")(io::Error::other(cause))
}

impl Numbering {
    /// A relationship that the space has.
    pub fn add_stored(&mut self, edge: &v1::Edge) -> Result<(), LoadError> {
        let properties = checked_values(edge.json_properties()).unwrap_or_default();
        let position = Relation::position_of(&edge.relation).unwrap_or(0);
        let properties = PackedProperties::pack(&properties);
        let entry = entry(
            &edge.from,
            &edge.to,
            &edge.relation,
            position.into(),
            &properties,
        );
        self.sorter.push(entry).map_err(no_room)
    }

    /// Reads the sources, which are no pipes, and replaces them by those of the numbered records. Returns how many
    /// records of each the space has already.
    pub fn apply(mut self, mut sources: Vec<&mut Source>) -> Result<Vec<u64>, LoadError> {
        let (mut ends, mut number) = (Vec::new(), 0);
        for source in &mut sources {
            let name = source.name.clone();
            let failed = io_error(&name);
            let mut records = source.preview().map_err(&failed)?;
            while let Some(record) = records.next_record_with(true).map_err(&failed)? {
                if let Some(entry) = entry_of(&record, PARALLEL_RELATIONSHIPS_MAX + number) {
                    self.sorter.push(entry).map_err(no_room)?;
                }
                number += 1;
            }
            ends.push(number);
        }
        let mut positions = self.sorter.finish().and_then(positions).map_err(no_room)?;
        let mut next = positions.next_entry().map_err(no_room)?;
        let (mut counts, mut start) = (Vec::new(), 0);
        for (source, end) in sources.into_iter().zip(ends) {
            let mut write = || -> io::Result<(File, u64)> {
                let (mut out, mut present) = (BufWriter::new(tempfile::tempfile()?), 0);
                for number in start..end {
                    let mut position = 0;
                    if let Some([_, found, ..]) = next.filter(|it| it[0] == number) {
                        (position, next) = (found as u32, positions.next_entry()?);
                    }
                    present += u64::from(position == PRESENT);
                    out.write_all(&position.to_le_bytes())?;
                }
                Ok((out.into_inner()?, present))
            };
            let (file, present) = write().map_err(no_room)?;
            renumber(source, file, end - start - present);
            counts.push(present);
            start = end;
        }
        Ok(counts)
    }
}

/// The number and the position of each record whose position is not 0.
fn positions(mut sorted: Sorted) -> io::Result<Sorted> {
    let mut positions = Sorter::default();
    // Of the current ends and type: how many stored relationships have these properties, and the first free position.
    let (mut current, mut stored, mut free) = (None, HashMap::<u64, u32>::new(), 0);
    while let Some([high, low, order, properties]) = sorted.next_entry()? {
        if current.replace([high, low]) != Some([high, low]) {
            (stored, free) = (HashMap::new(), 0);
        }
        let Some(number) = order.checked_sub(PARALLEL_RELATIONSHIPS_MAX) else {
            *stored.entry(properties).or_default() += 1;
            free = order + 1;
            continue;
        };
        let position = match stored.get_mut(&properties) {
            Some(count @ 1..) => {
                *count -= 1;
                PRESENT.into()
            }
            _ => {
                free += 1;
                (free - 1).min(PARALLEL_RELATIONSHIPS_MAX)
            }
        };
        if position != 0 {
            positions.push([number, position, 0, 0])?;
        }
    }
    positions.finish()
}

fn renumber(source: &mut Source, positions: File, rows: u64) {
    let (name, creates_ends) = (source.name.clone(), source.creates_ends);
    let original = Mutex::new(std::mem::replace(source, Source::embedded(&name, b"")));
    let conversion = Conversion {
        dimension: Some(0),
        open: Arc::new(move || {
            let mut positions = positions.try_clone()?;
            positions.rewind()?;
            Ok(Box::new(Numbered {
                records: original.lock().reopened()?,
                positions: BufReader::new(positions),
                relation: String::new(),
            }))
        }),
    };
    *source = Source::converted(&name, rows, conversion);
    source.creates_ends = creates_ends;
}

struct Numbered {
    records: Records<'static>,
    /// Four bytes for each record.
    positions: BufReader<File>,
    /// Of the current record.
    relation: String,
}

impl Numbered {
    fn next_position(&mut self) -> io::Result<Option<u32>> {
        let mut bytes = [0; size_of::<u32>()];
        match self.positions.read_exact(&mut bytes) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            read => read.map(|()| Some(u32::from_le_bytes(bytes))),
        }
    }
}

impl ReadRecords for Numbered {
    fn next_record(&mut self, may_pack: bool) -> io::Result<Option<Record<'_>>> {
        let mut position = self.next_position()?;
        while position == Some(PRESENT) {
            self.records.next_record_with(true)?;
            position = self.next_position()?;
        }
        let (mut record, position) = match (self.records.next_record_with(may_pack)?, position) {
            (Some(record), Some(position)) => (record, position),
            (None, None) => return Ok(None),
            _ => return Err(io::Error::other("the file changed while it was being read")),
        };
        match record.packed.take() {
            Some(PackedRow::Edge(edge)) => match relation_at(edge.relation, position) {
                Ok(relation) => {
                    self.relation = relation;
                    let relation = &self.relation;
                    record.packed = Some(PackedRow::Edge(EdgeRow { relation, ..edge }));
                }
                Err(problem) => {
                    record.text = super::json_of(PackedRow::Edge(edge)).into();
                    record.problem = Some(problem);
                }
            },
            // A record of an export may have a position already.
            None if record.problem.is_none()
                && (position > 0 || record.text.contains("\\u001")) =>
            {
                match with_position(&record.text, position) {
                    Some(Ok(text)) => record.text = text.into(),
                    Some(Err(problem)) => record.problem = Some(problem),
                    None => {}
                }
            }
            other => record.packed = other,
        }
        Ok(Some(record))
    }
}

fn relation_at(relation: &str, position: u32) -> Result<String, String> {
    let name = Relation::type_of(relation);
    if position == 0 {
        return Ok(name.to_owned());
    }
    let parallel = Relation::parallel(name, position, IMPORT_TAG);
    parallel.map(|it| it.as_str().to_owned()).ok_or_else(|| {
        format!(
            "a type joins two nodes at most {PARALLEL_RELATIONSHIPS_MAX} times, and only once if it has more than {} \
             bytes; use another type",
            Relation::PARALLEL_TYPE_BYTES_MAX
        )
    })
}

/// `None` for a malformed record, which is rejected later.
fn with_position(text: &str, position: u32) -> Option<Result<String, String>> {
    let mut fields: BTreeMap<String, Box<RawValue>> = read(text).ok()?;
    let field = fields.get_mut("relation")?;
    match relation_at(&serde_json::from_str::<String>(field.get()).ok()?, position) {
        Ok(relation) => *field = to_raw_value(&relation).ok()?,
        Err(problem) => return Some(Err(problem)),
    }
    serde_json::to_string(&fields).ok().map(Ok)
}
