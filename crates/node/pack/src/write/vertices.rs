//! Writes the ids, with each association at both of its ends.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use engram_core::partition::WholeEdge;
use engram_core::types::{Hlc, MemoryHash, Relation};
use rustc_hash::FxHashMap;

use super::body::{Body, encode, encode_in, separator, take};
use super::indexes::Indexes;
use super::rows::Rows;
use super::sorter::Sorter;
use crate::format::keys::Kind;
use crate::format::pages::{self, EdgeKind, Presence};
use crate::format::{Row, Table};

pub struct Vertices {
    /// By the engine's key, which puts the list of either end in its order.
    edges: Sorter,
    /// By row: its id and presence, and then each [`End`].
    rows: Sorter,
    /// The source of the last edge. Edges come in runs of one source.
    source: (String, MemoryHash),
    /// Buffers for one edge.
    key: Vec<u8>,
    value: Vec<u8>,
    properties: Vec<u8>,
}

/// Whether it is the target, the other row, the time and the [`EdgeKind`]. A page decodes each distinct kind once.
type End<'a> = (bool, Row, Hlc, &'a [u8]);

/// The fields of an [`EdgeKind`], without its allocations.
type KindFields<'a> = (&'a str, (u128, u128, u64), &'a [u8], bool);

#[derive(Default)]
struct Page {
    stored: pages::Vertices,
    kinds: FxHashMap<Box<[u8]>, u32>,
    times: FxHashMap<Hlc, u32>,
}

impl Vertices {
    pub fn new(directory: &Path) -> Self {
        Self {
            edges: Sorter::new(directory),
            rows: Sorter::new(directory),
            source: (String::new(), MemoryHash::of("")),
            key: Vec::new(),
            value: Vec::new(),
            properties: Vec::new(),
        }
    }

    /// Returns the size of its properties.
    pub fn add_edge(&mut self, edge: &WholeEdge) -> io::Result<usize> {
        let (relation, sums) = (edge.relation.as_str(), edge.evidence);
        if self.source.0 != edge.from.as_str() {
            self.source = (edge.from.as_str().to_owned(), edge.from.hash());
        }
        self.key.clear();
        for part in [&self.source.1.0, &edge.to.hash().0, relation.as_bytes()] {
            self.key.extend_from_slice(part);
        }
        // The time, and the fields of the kind but for the last.
        let properties = encode_in(&mut self.properties, &edge.properties)?;
        let numbers = (sums.sum_wc, sums.sum_c, sums.count);
        encode_in(
            &mut self.value,
            &(sums.newest, relation, numbers, properties.len()),
        )?;
        self.value.extend_from_slice(properties);
        self.edges.push(&self.key, &self.value)?;
        Ok(properties.len())
    }

    pub fn add(&mut self, row: Row, id: &str, presence: Presence) -> io::Result<()> {
        let value = encode_in(&mut self.value, &(id, presence))?;
        self.rows.push(&row.to_be_bytes(), value)
    }

    pub fn write(
        mut self,
        rows: &mut Rows,
        indexes: &mut Indexes,
        body: &mut Body,
    ) -> io::Result<Table> {
        self.edges.drain(|key, mut value| {
            let ends = key.as_chunks().0;
            let (from, to) = (
                rows.row_of(MemoryHash(ends[0]))?,
                rows.row_of(MemoryHash(ends[1]))?,
            );
            let (time, lacks_target) = (take::<Hlc>(&mut value)?, rows.missing.contains(to));
            rows.totals.edges += 1;
            for (is_target, own, other) in [(false, from, to), (true, to, from)] {
                encode_in(&mut self.value, &(is_target, other, time, value.len() + 1))?;
                self.value.extend_from_slice(value);
                self.value.push(lacks_target.into());
                self.rows.push(&own.to_be_bytes(), &self.value)?;
            }
            Ok(())
        })?;
        let (mut table, mut page, mut row, mut before) =
            (Table::default(), Page::default(), 0, String::new());
        self.rows.drain(|_, value| {
            page.add(row, value, indexes)?;
            row += 1;
            if row
                == *rows
                    .first_rows
                    .get(table.sizes.len() + 1)
                    .unwrap_or(&rows.totals.rows)
            {
                let mut full = std::mem::take(&mut page).stored;
                table
                    .keys
                    .push(separator(before.as_bytes(), full.ids[0].as_bytes()));
                body.page(&mut table, &encode(&full)?)?;
                before = full.ids.pop().unwrap_or_default();
            }
            Ok(())
        })?;
        Ok(table)
    }
}

impl Page {
    fn add(&mut self, row: Row, mut value: &[u8], indexes: &mut Indexes) -> io::Result<()> {
        let (id, presence) = take(&mut value)?;
        let (mut lists, mut relations) = ([Vec::new(), Vec::new()], BTreeSet::new());
        while !value.is_empty() {
            let (is_target, other, time, kind): End<'_> = take(&mut value)?;
            if !is_target {
                relations.insert(take::<&str>(&mut &*kind)?);
            }
            let numbers = (self.kind_number(kind)?, self.time_number(time));
            lists[usize::from(is_target)].push((other, numbers));
        }
        for relation in relations {
            indexes.add(Kind::Relation, relation, row)?;
            indexes.add(Kind::Relation, Relation::type_of(relation), row)?;
        }
        let page = &mut self.stored;
        page.ids.push(id);
        page.presences.push(presence);
        page.degrees
            .push(lists.each_ref().map(|list| list.len() as u32));
        for (other, (kind, time)) in lists.into_iter().flatten() {
            page.others.push(other.wrapping_sub(row).cast_signed());
            page.kind_numbers.push(kind);
            page.time_numbers.push(time);
        }
        Ok(())
    }

    fn kind_number(&mut self, encoded: &[u8]) -> io::Result<u32> {
        if let Some(number) = self.kinds.get(encoded) {
            return Ok(*number);
        }
        let number = self.kinds.len() as u32;
        let (relation, sums, properties, lacks_target): KindFields<'_> = take(&mut &*encoded)?;
        self.stored.kinds.push(EdgeKind {
            relation: relation.to_owned(),
            sums,
            properties: properties.to_vec(),
            lacks_target,
        });
        self.kinds.insert(encoded.into(), number);
        Ok(number)
    }

    fn time_number(&mut self, time: Hlc) -> u32 {
        *self.times.entry(time).or_insert_with(|| {
            self.stored.times.push(time);
            self.stored.times.len() as u32 - 1
        })
    }
}
