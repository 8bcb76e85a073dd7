//! Keeps the relationships of one type between two nodes apart, as Cypher does: all but the first get a position in
//! their relation (ADR 0050).
//!
//! What must hold: records whose properties differ never share a relationship. A record is left out only if the space
//! has a relationship that equals it, and that no other record stands for. So an import can be repeated, and a later
//! file never overwrites an earlier one. Whether an equal record with properties is that relationship, or another such as
//! next month's rent, only the caller can say.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::sync::Arc;

use engram_client::types as v1;
use engram_proto::convert::values_from_api;
use engram_types::model::Relation;
use engram_types::rows::{EdgeRow, PackedProperties, PackedRow};

use super::error::{LoadError, io_error};
use super::records::{Conversion, Kind, ReadRecords, Record, Records, json_of};
use super::sorter::{Entry, Sorted, Sorter, key_of, no_room};
use super::source::Source;

/// Relationships of one type from one node to another. A position has 24 bits.
const PARALLEL_RELATIONSHIPS_MAX: u64 = 1 << 24;
/// The same for every import, so that `--replace` finds what an earlier one has stored.
const IMPORT_TAG: u64 = 0;
/// In place of a position: the space has the relationship already.
const PRESENT: u32 = u32::MAX;
/// In place of a position: the record goes where the one before it does.
const CONTINUED: u32 = u32::MAX - 1;
/// As [`PRESENT`], for a record that may instead be another relationship with the same properties.
const EQUAL: u32 = u32::MAX - 2;
/// Set in a position whose relation has the tag of [`Numbering::add_equal_records`].
const TAGGED: u32 = 1 << 31;
/// Evidence is compared in single precision.
const EVIDENCE_TOLERANCE: f64 = 1e-6;

/// Sorts the relationships of the space and of the import by their ends and type. Among equals, those of the space come
/// first, by position, and then the records, by their number in the import.
#[derive(Default)]
pub struct Numbering {
    members: Sorter,
    /// The number and the position of each record whose position is not 0.
    positions: Sorter,
    open: Option<Open>,
    /// The number of records up to the end of each source.
    ends: Vec<u64>,
    /// Of all records.
    digest: blake3::Hasher,
    /// That of the records that are added although the space has equal relationships.
    tag: Option<u64>,
}

/// What the space has of the records of a source.
#[derive(Clone, Copy, Default)]
pub struct Overlap {
    pub records: u64,
    /// Those that are left out.
    pub present: u64,
    /// Those of `present` that have properties and no weight, such as payments.
    pub equal: u64,
}

/// A relationship of the space, or a record, among those with the same ends and type.
#[derive(Clone, Copy)]
struct Member {
    /// The position of a stored one. That of a record is its number, after all positions.
    order: u64,
    properties: u64,
    /// Records with equal properties add up if this is set. It is set for a stored one if they can be added to it.
    adds_up: bool,
    weight: f32,
    evidence: f32,
}

fn key(edge: &EdgeRow<'_>) -> [u64; 2] {
    key_of(&[edge.from, edge.to, Relation::type_of(edge.relation)].map(str::as_bytes))
}

impl Member {
    fn new(order: u64, edge: &EdgeRow<'_>, adds_up: bool) -> Self {
        let properties = edge.properties.0;
        Self {
            order,
            properties: if properties.is_empty() {
                0
            } else {
                key_of(&[properties])[0]
            },
            adds_up,
            weight: edge.weight.unwrap_or(1.0) as f32,
            evidence: edge.confidence.unwrap_or(1.0) as f32,
        }
    }

    fn entry(self, [high, low]: [u64; 2]) -> Entry {
        let sums = (u64::from(self.weight.to_bits()) << 32) | u64::from(self.evidence.to_bits());
        [
            high,
            low,
            (self.order << 1) | u64::from(self.adds_up),
            self.properties,
            sums,
        ]
    }

    fn of([_, _, order, properties, sums]: Entry) -> Self {
        Self {
            order: order >> 1,
            properties,
            adds_up: order & 1 == 1,
            weight: f32::from_bits((sums >> 32) as u32),
            evidence: f32::from_bits(sums as u32),
        }
    }

    /// Whether two equal ones are two facts.
    fn is_countable(self) -> bool {
        !self.adds_up && self.properties != 0
    }

    /// The sums of weight times evidence, and of evidence.
    fn sums(members: &[Self]) -> (f64, f64) {
        let parts = members
            .iter()
            .map(|it| (f64::from(it.weight), f64::from(it.evidence)));
        parts.fold((0.0, 0.0), |sums, (weight, evidence)| {
            (sums.0 + weight * evidence, sums.1 + evidence)
        })
    }

    fn has_sums(self, (products, evidence): (f64, f64)) -> bool {
        let own = Self::sums(&[self]);
        (own.0 - products).abs().max((own.1 - evidence).abs()) <= EVIDENCE_TOLERANCE * evidence
    }
}

/// A record with a timestamp, which the next ones may continue: an export writes an association with much evidence as
/// several records of one weight, of which only the first has the properties.
struct Open {
    member: Member,
    /// Of its ends and type.
    key: [u64; 2],
    /// The relation, the timestamp and the number of a record that continues it.
    next: (String, u64, u64),
    evidence: f64,
}

impl Numbering {
    /// Identifies the records that were read.
    pub fn digest(&self) -> blake3::Hash {
        self.digest.finalize()
    }

    /// Makes the records with properties new relationships, unless an import of the same records has stored them so.
    /// It comes between [`Self::read`] and [`Self::add_stored`].
    pub(crate) fn add_equal_records(&mut self) {
        self.tag = Some(key_of(&[self.digest().as_bytes()])[0]);
    }

    /// A relationship that the space has.
    pub(crate) fn add_stored(&mut self, edge: &v1::Edge) -> Result<(), LoadError> {
        let properties = values_from_api(edge.properties.clone()).unwrap_or_default();
        let position = Relation::position_of(&edge.relation).unwrap_or(0);
        let (properties, (weight, evidence)) = (PackedProperties::pack(&properties), edge.stored());
        let row = EdgeRow {
            from: &edge.from,
            to: &edge.to,
            relation: &edge.relation,
            weight: Some(weight),
            confidence: Some(evidence),
            replaces: false,
            properties: PackedProperties(&properties),
        };
        let has_tag =
            |tag| relation_at(row.relation, position, tag).is_ok_and(|it| it == row.relation);
        let mut member = Member::new(position.into(), &row, has_tag(IMPORT_TAG));
        if position > 0 && self.tag.is_some_and(has_tag) {
            member.properties = !member.properties;
        }
        self.members.push(member.entry(key(&row))).map_err(no_room)
    }

    fn add_row(
        &mut self,
        number: u64,
        row: &EdgeRow<'_>,
        updated: Option<u64>,
        may_add_up: bool,
    ) -> io::Result<()> {
        let is_bare = row.properties.0.is_empty();
        let adds_up = may_add_up
            && (is_bare || row.weight.or(row.confidence).is_some())
            && Relation::position_of(row.relation).is_none();
        let (member, key) = (
            Member::new(PARALLEL_RELATIONSHIPS_MAX + number, row, adds_up),
            key(row),
        );
        let entry = member.entry(key).map(u64::to_le_bytes);
        self.digest.update(entry.as_flattened());
        let Some(updated) = updated else {
            return self.members.push(member.entry(key));
        };
        let (mut next, evidence) = (
            (row.relation.to_owned(), updated, number),
            f64::from(member.evidence),
        );
        if let Some(open) = self
            .open
            .as_mut()
            .filter(|it| is_bare && it.key == key && it.next == next)
        {
            open.next.2 += 1;
            open.evidence += evidence;
            return self.positions.push([number, CONTINUED.into(), 0, 0, 0]);
        }
        self.close()?;
        next.2 += 1;
        self.open = Some(Open {
            member,
            key,
            next,
            evidence,
        });
        Ok(())
    }

    fn close(&mut self) -> io::Result<()> {
        let Some(mut open) = self.open.take() else {
            return Ok(());
        };
        open.member.evidence = open.evidence as f32;
        self.members.push(open.member.entry(open.key))
    }

    pub fn read(sources: &mut [&mut Source]) -> Result<Self, LoadError> {
        let (mut all, mut number) = (Self::default(), 0);
        for source in sources {
            let (name, may_add_up) = (source.name.clone(), !source.lists_relationships);
            let failed = io_error(&name);
            all.digest.update(
                name.rsplit(['/', '\\'])
                    .next()
                    .unwrap_or_default()
                    .as_bytes(),
            );
            let mut records = source.records().map_err(&failed)?;
            while let Some(record) = records.next_record().map_err(&failed)? {
                if let Ok(PackedRow::Edge(row)) = &record.row {
                    let added = all.add_row(number, row, record.times.updated, may_add_up);
                    added.map_err(no_room)?;
                }
                number += 1;
            }
            all.close().map_err(no_room)?;
            all.ends.push(number);
        }
        Ok(all)
    }

    /// Replaces the sources that were read by those of the numbered records.
    pub fn apply(mut self, sources: Vec<&mut Source>) -> Result<Vec<Overlap>, LoadError> {
        let (ends, tag) = (
            std::mem::take(&mut self.ends),
            self.tag.unwrap_or(IMPORT_TAG),
        );
        let mut positions = self.place_all()?;
        let mut next = positions.next_entry().map_err(no_room)?;
        let (mut overlaps, mut start) = (Vec::new(), 0);
        for (source, end) in sources.into_iter().zip(ends) {
            let mut overlap = Overlap {
                records: end - start,
                ..Overlap::default()
            };
            let mut write = || -> io::Result<File> {
                let (mut out, mut position) = (BufWriter::new(tempfile::tempfile()?), 0);
                for number in start..end {
                    let found = next.filter(|it| it[0] == number).map(|it| it[1] as u32);
                    if found.is_some() {
                        next = positions.next_entry()?;
                    }
                    if found != Some(CONTINUED) {
                        position = found.unwrap_or(0);
                    }
                    if position == EQUAL {
                        overlap.equal += 1;
                        position = PRESENT;
                    }
                    overlap.present += u64::from(position == PRESENT);
                    out.write_all(&position.to_le_bytes())?;
                }
                Ok(out.into_inner()?)
            };
            let file = write().map_err(no_room)?;
            renumber(source, (file, tag), overlap.records - overlap.present);
            overlaps.push(overlap);
            start = end;
        }
        Ok(overlaps)
    }

    fn place_all(mut self) -> Result<Sorted, LoadError> {
        let mut sorted = self.members.finish().map_err(no_room)?;
        let (mut key, mut members) = (None, Vec::new());
        loop {
            let next = sorted.next_entry().map_err(no_room)?;
            let next_key = next.map(|it| [it[0], it[1]]);
            if std::mem::replace(&mut key, next_key) != next_key {
                place(&mut members, self.tag.is_some(), &mut self.positions).map_err(no_room)?;
                members.clear();
            }
            match next {
                None => return self.positions.finish().map_err(no_room),
                Some(_) if members.len() as u64 == PARALLEL_RELATIONSHIPS_MAX => {
                    let cause = format!(
                        "more than {PARALLEL_RELATIONSHIPS_MAX} have the same ends and type; use several types"
                    );
                    return Err(io_error("the associations")(io::Error::other(cause)));
                }
                Some(entry) => members.push(Member::of(entry)),
            }
        }
    }
}

/// Finds the positions of the records among members with the same ends and type.
fn place(members: &mut [Member], has_tag: bool, positions: &mut Sorter) -> io::Result<()> {
    let stored_count = members.partition_point(|it| it.order < PARALLEL_RELATIONSHIPS_MAX);
    if members.len() == stored_count || members.len() == 1 && !has_tag {
        return Ok(());
    }
    let (stored, records) = members.split_at_mut(stored_count);
    let mut free = stored.last().map_or(0, |it| it.order + 1);
    let mut unclaimed = HashMap::<u64, VecDeque<Member>>::new();
    for member in &*stored {
        unclaimed
            .entry(member.properties)
            .or_default()
            .push_back(*member);
    }
    // The records of each relationship, in the order of their first ones.
    records.sort_by_key(|it| (it.adds_up, it.properties));
    let add_up = |one: &Member, next: &Member| {
        one.adds_up && next.adds_up && one.properties == next.properties
    };
    let mut relationships = Vec::from_iter(records.chunk_by(add_up));
    relationships.sort_unstable_by_key(|it| it[0].order);
    for records in relationships {
        let (properties, is_countable) = (records[0].properties, records[0].is_countable());
        // The stored relationships that have the tag are kept under the inverted digest.
        let is_tagged = has_tag && is_countable;
        let alike = unclaimed
            .entry(if is_tagged { !properties } else { properties })
            .or_default();
        let present = if is_countable { EQUAL } else { PRESENT };
        let (adds_up, sums) = (records[0].adds_up, Member::sums(records));
        let position = match alike.iter().position(|it| !adds_up || it.has_sums(sums)) {
            Some(equal) => alike.remove(equal).map(|_| present.into()),
            None => (alike.iter().position(|it| it.adds_up))
                .and_then(|at| alike.remove(at))
                .map(|it| it.order),
        };
        let position = position.unwrap_or_else(|| {
            // The position 0 has no tag.
            let position = free.max(is_tagged.into());
            free = position + 1;
            position.min(PARALLEL_RELATIONSHIPS_MAX) | u64::from(if is_tagged { TAGGED } else { 0 })
        });
        for record in records.iter().filter(|_| position != 0) {
            positions.push([record.order - PARALLEL_RELATIONSHIPS_MAX, position, 0, 0, 0])?;
        }
    }
    Ok(())
}

fn renumber(source: &mut Source, (positions, tag): (File, u64), rows: u64) {
    let (original, creates_ends) = (source.clone(), source.creates_ends);
    let conversion = Conversion {
        dimension: Some(0),
        open: Arc::new(move || {
            let mut positions = positions.try_clone()?;
            positions.rewind()?;
            Ok(Box::new(Numbered {
                records: original.records()?,
                positions: BufReader::new(positions),
                tag,
                relation: String::new(),
            }))
        }),
    };
    *source = Source::converted(&source.name, (Kind::Edges, rows), conversion);
    source.creates_ends = creates_ends;
}

struct Numbered {
    records: Records,
    /// Four bytes for each record.
    positions: BufReader<File>,
    /// That of the [`TAGGED`] positions.
    tag: u64,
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
    fn next_record(&mut self) -> io::Result<Option<Record<'_>>> {
        let mut position = self.next_position()?;
        while position == Some(PRESENT) {
            self.records.next_record()?;
            position = self.next_position()?;
        }
        let (mut record, position) = match (self.records.next_record()?, position) {
            (Some(record), Some(position)) => (record, position),
            (None, None) => return Ok(None),
            _ => return Err(io::Error::other("the file changed while it was being read")),
        };
        let tag = if position & TAGGED == 0 {
            IMPORT_TAG
        } else {
            self.tag
        };
        let position = position & !TAGGED;
        // A record of an export may have a position already.
        if let Ok(PackedRow::Edge(edge)) = &mut record.row {
            edge.relation = Relation::type_of(edge.relation);
            match (position > 0).then(|| relation_at(edge.relation, position, tag)) {
                None => {}
                Some(Ok(relation)) => {
                    self.relation = relation;
                    edge.relation = &self.relation;
                }
                Some(Err(problem)) => {
                    record.text = json_of(&PackedRow::Edge(*edge), record.times).into();
                    record.row = Err(problem.into());
                }
            }
        }
        Ok(Some(record))
    }
}

fn relation_at(relation: &str, position: u32, tag: u64) -> Result<String, String> {
    let name = Relation::type_of(relation);
    if position == 0 {
        return Ok(name.to_owned());
    }
    let parallel = Relation::parallel(name, position, tag);
    parallel.map(|it| it.as_str().to_owned()).ok_or_else(|| {
        format!(
            "a type joins two nodes at most {PARALLEL_RELATIONSHIPS_MAX} times, and only once if it has more than {} \
             bytes; use another type",
            Relation::PARALLEL_TYPE_BYTES_MAX
        )
    })
}
