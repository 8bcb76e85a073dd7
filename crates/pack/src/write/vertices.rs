//! Writes the ids, with each association at both of its ends.

use std::collections::HashMap;
use std::hash::Hash;
use std::io;
use std::path::Path;

use engram_core::partition::WholeEdge;
use engram_core::types::{Hlc, MemoryHash, Relation};

use super::body::{Body, encode, separator, take};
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
}

/// Whether it is the target, the other row, and the association.
type End = (bool, Row, Hlc, EdgeKind);

#[derive(Default)]
struct Page {
    stored: pages::Vertices,
    kinds: HashMap<EdgeKind, u32>,
    times: HashMap<Hlc, u32>,
}

impl Vertices {
    pub fn new(directory: &Path) -> Self {
        Self {
            edges: Sorter::new(directory),
            rows: Sorter::new(directory),
        }
    }

    pub fn add_edge(&mut self, edge: &WholeEdge) -> io::Result<()> {
        let (relation, sums) = (edge.relation.as_str(), edge.evidence);
        let kind = EdgeKind {
            relation: relation.to_owned(),
            sums: (sums.sum_wc, sums.sum_c, sums.count),
            properties: encode(&edge.properties)?,
            lacks_target: false,
        };
        let key = [&edge.from.hash().0, &edge.to.hash().0, relation.as_bytes()].concat();
        self.edges.add(&key, &encode(&(sums.newest, kind))?)
    }

    pub fn add(&mut self, row: Row, id: &str, presence: Presence) -> io::Result<()> {
        self.rows.add(&row.to_be_bytes(), &encode(&(id, presence))?)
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
            let (time, mut kind): (Hlc, EdgeKind) = take(&mut value)?;
            kind.lacks_target = rows.missing.contains(to);
            rows.totals.edges += 1;
            self.rows
                .add(&from.to_be_bytes(), &encode(&(false, to, time, &kind))?)?;
            self.rows
                .add(&to.to_be_bytes(), &encode(&(true, from, time, &kind))?)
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
        let ((id, presence), page) = (take(&mut value)?, &mut self.stored);
        let mut lists = [Vec::new(), Vec::new()];
        while !value.is_empty() {
            let (is_target, other, time, kind): End = take(&mut value)?;
            if !is_target {
                indexes.add(Kind::Relation, &kind.relation, row)?;
                indexes.add(Kind::Relation, Relation::type_of(&kind.relation), row)?;
            }
            let numbers = (
                number(&mut self.kinds, &mut page.kinds, kind),
                number(&mut self.times, &mut page.times, time),
            );
            lists[usize::from(is_target)].push((other, numbers));
        }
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
}

/// The position of an item among the distinct ones.
fn number<T: Clone + Eq + Hash>(
    known: &mut HashMap<T, u32>,
    distinct: &mut Vec<T>,
    item: T,
) -> u32 {
    *known.entry(item).or_insert_with_key(|item| {
        distinct.push(item.clone());
        distinct.len() as u32 - 1
    })
}
