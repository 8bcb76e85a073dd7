//! Numbers the ids, and writes the records and the order of hashes.

use std::io;

use engram_core::conversation::MESSAGE_LABEL;
use engram_core::partition::WholeMemory;
use engram_core::text::{BatchAnalyser, MemoryText, NAME_LABEL};
use engram_core::time::{VALID_FROM, VALID_TO};
use engram_core::types::MemoryHash;
use roaring::RoaringBitmap;
use serde::{Deserialize, Serialize};

use super::body::{Body, encode, put_number, separator, take};
use super::indexes::Indexes;
use super::sorter::Sorter;
use super::vertices::Vertices;
use crate::format::keys::Kind;
use crate::format::pages::{Hashes, Presence, Record, Text, prefix_of};
use crate::format::{COLUMN_ROWS, Row, Table, Totals};

/// The least that an end of an association counts towards the size of a page.
pub const END_BYTES: usize = 16;
/// Memories in a pack, with the missing targets of associations.
const PACK_ROWS_MAX: u32 = 1 << 31;

#[derive(Serialize, Deserialize)]
pub enum Mention {
    Memory(Box<WholeMemory>),
    /// An association at the id, and what it counts towards the size of a page.
    End(usize),
}

#[derive(Default)]
pub struct Rows {
    pub totals: Totals,
    pub first_rows: Vec<Row>,
    pub records: Table,
    pub lengths: Vec<u32>,
    pub missing: RoaringBitmap,
    /// Ascending.
    hashes: Vec<(MemoryHash, Row)>,
    analyser: BatchAnalyser,
}

impl Rows {
    /// `ids` has each [`Mention`] of an id.
    pub fn write(
        ids: Sorter,
        (indexes, vertices): (&mut Indexes, &mut Vertices),
        body: &mut Body,
    ) -> io::Result<Self> {
        let (mut rows, mut page, mut other_bytes) = (Self::default(), Vec::new(), 0);
        ids.drain(|id, mut mentions| {
            let (id, row, mut memory) = (
                str::from_utf8(id).map_err(io::Error::other)?,
                rows.totals.rows,
                None,
            );
            if row == PACK_ROWS_MAX {
                return Err(io::Error::other(format!(
                    "a pack holds at most {PACK_ROWS_MAX} memories; pack one scope at a time"
                )));
            }
            while !mentions.is_empty() {
                match take(&mut mentions)? {
                    Mention::Memory(whole) => memory = Some(whole),
                    Mention::End(bytes) => other_bytes += bytes,
                }
            }
            rows.first_rows.extend(page.is_empty().then_some(row));
            let (presence, record) = rows.add(id, memory.map(|it| *it), indexes)?;
            vertices.add(row, id, presence)?;
            put_number(&mut page, record.len() as u64);
            page.extend(record);
            other_bytes += id.len();
            if page.len() + other_bytes >= body.page_bytes {
                other_bytes = 0;
                body.page(&mut rows.records, &std::mem::take(&mut page))?;
            }
            Ok(())
        })?;
        if !page.is_empty() {
            body.page(&mut rows.records, &page)?;
        }
        rows.hashes.sort_unstable();
        rows.totals.has_unindexed = indexes.has_unindexed;
        Ok(rows)
    }

    /// Returns the encoded record.
    fn add(
        &mut self,
        id: &str,
        memory: Option<WholeMemory>,
        indexes: &mut Indexes,
    ) -> io::Result<(Presence, Vec<u8>)> {
        let (row, totals) = (self.totals.rows, &mut self.totals);
        let length = memory
            .as_ref()
            .and_then(|it| it.text.as_ref())
            .map_or(0, |it| it.terms.length());
        self.hashes.push((MemoryHash::of(id), row));
        self.lengths.push(length);
        totals.rows += 1;
        let Some(whole) = memory else {
            self.missing.insert(row);
            indexes.add(Kind::Missing, "", row)?;
            return Ok((Presence::Missing, Vec::new()));
        };
        let is_name = whole.memory.labels.contains(NAME_LABEL);
        if let Some(text) = &whole.text {
            let content = if is_name { "" } else { &whole.memory.content };
            let forms = self.analyser.forms(content);
            text.terms
                .iter()
                .chain(forms.iter())
                .try_for_each(|it| indexes.add_posting(it, row))?;
        }
        let record = record_of(whole, &mut self.analyser);
        indexes.add_memory(id, &record, row)?;
        let has = |key| record.properties.contains_key(key) || record.values.contains_key(key);
        totals.memories += 1;
        totals.documents += u64::from(length > 0);
        totals.tokens += u64::from(length);
        totals.has_messages |= record.labels.contains(MESSAGE_LABEL);
        totals.has_validity |= has(VALID_FROM) || has(VALID_TO);
        Ok((
            if is_name {
                Presence::Name
            } else {
                Presence::Memory
            },
            encode(&record)?,
        ))
    }

    pub fn row_of(&self, hash: MemoryHash) -> io::Result<Row> {
        let found = self.hashes.binary_search_by_key(&hash, |it| it.0);
        found
            .map(|at| self.hashes[at].1)
            .map_err(|_| io::Error::other("a temporary file is damaged"))
    }

    pub(crate) fn write_hashes(&self, body: &mut Body) -> io::Result<Table> {
        let (mut table, mut before) = (Table::default(), &[][..]);
        for entries in self.hashes.chunks(COLUMN_ROWS as usize) {
            let (mut page, mut last) = (Hashes::default(), 0);
            table.keys.push(separator(before, &entries[0].0.0));
            for (hash, row) in entries {
                page.steps.push(prefix_of(hash.0) - last);
                page.rows.push(*row);
                (before, last) = (&hash.0, prefix_of(hash.0));
            }
            body.page(&mut table, &encode(&page)?)?;
        }
        Ok(table)
    }
}

fn record_of(whole: WholeMemory, analyser: &mut BatchAnalyser) -> Record {
    let memory = whole.memory;
    let mut is_derived = |text: &MemoryText| {
        let derived = analyser.text(&memory.content);
        (derived.analyser, &derived.terms) == (text.analyser, &text.terms)
    };
    Record {
        text: match whole.text {
            None => Text::None,
            Some(text) if is_derived(&text) => Text::Derived(text.vector_key),
            Some(text) => Text::Stored(text),
        },
        content: memory.content,
        embedding_model: memory.embedding_model,
        labels: memory.labels,
        properties: memory.properties,
        values: whole.values,
        confidence: memory.confidence,
        version: memory.version,
        created: memory.created,
        updated: memory.updated,
        expires_at_millis: whole.expires_at_millis,
    }
}
