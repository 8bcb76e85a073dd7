//! Makes a pack from the records of a space, which come in any order.
//!
//! It sorts in temporary files, and holds about 30 bytes for each memory and the vector index in memory.

mod body;
mod indexes;
mod rows;
mod sorter;
mod vectors;
mod vertices;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use engram_core::partition::WholeRecord;
use engram_core::transaction::{Numbering, is_schema_id};
use engram_core::types::MemoryHash;

use self::body::{Body, encode_in};
use self::indexes::Indexes;
use self::rows::{END_BYTES, Mention, Rows};
use self::sorter::Sorter;
use self::vertices::Vertices;
use crate::format::{Directory, Origin};

/// Pages grow with the data between these sizes, so that there are about so many and the directory stays small.
const PAGE_BYTES: [u64; 2] = if cfg!(test) {
    [1 << 10; 2]
} else {
    [32 << 10, 256 << 10]
};
const PAGES: u64 = 32_768;

/// All of its methods block.
pub struct Writer {
    origin: Origin,
    numbering: Numbering,
    directory: PathBuf,
    ids: Sorter,
    vectors: Sorter,
    vertices: Vertices,
    buffer: Vec<u8>,
    record_bytes: u64,
    schemas: u64,
}

#[derive(Debug)]
#[non_exhaustive]
pub struct Written {
    pub memories: u64,
    pub edges: u64,
    pub bytes: u64,
    /// The bytes of its larger parts, by name.
    pub parts: Vec<(&'static str, u64)>,
}

impl Writer {
    /// Temporary files go into `directory`, and have no names.
    pub fn new(origin: Origin, directory: &Path) -> Self {
        Self {
            origin,
            numbering: Numbering::default(),
            directory: directory.to_owned(),
            ids: Sorter::new(directory),
            vectors: Sorter::new(directory),
            vertices: Vertices::new(directory),
            buffer: Vec::new(),
            record_bytes: 0,
            schemas: 0,
        }
    }

    /// Sets the numbers that Cypher's `id()` has in the space.
    pub fn set_numbering(&mut self, numbering: Numbering) {
        self.numbering = numbering;
    }

    pub fn add(&mut self, record: WholeRecord) -> io::Result<()> {
        match record {
            WholeRecord::Edge(edge) => {
                let bytes = END_BYTES.max(self.vertices.add_edge(&edge)?);
                self.record_bytes += 2 * bytes as u64;
                let mention = encode_in(&mut self.buffer, &Mention::End(bytes))?;
                self.ids.add(edge.from.as_str().as_bytes(), mention)?;
                self.ids.add(edge.to.as_str().as_bytes(), mention)
            }
            WholeRecord::Memory(mut whole) => {
                if self.origin.analyser.is_some() && whole.text.is_none() {
                    return Err(io::Error::other(
                        "the keyword index of the space is being built; pack it when that has finished",
                    ));
                }
                if is_schema_id(whole.memory.id.as_str()) {
                    self.schemas += 1;
                    whole.vector = None;
                }
                if let Some((place, vector)) = whole.vector.take() {
                    let key = [&place.to_be_bytes()[..], &whole.memory.id.hash().0].concat();
                    self.vectors.push(
                        &key,
                        &Vec::from_iter(vector.into_iter().flat_map(f32::to_le_bytes)),
                    )?;
                }
                let terms = whole
                    .text
                    .as_ref()
                    .map_or(0, |it| it.terms.as_bytes().len());
                let id = whole.memory.id.clone();
                let bytes = encode_in(&mut self.buffer, &Mention::Memory(whole))?;
                self.record_bytes += (bytes.len() - terms) as u64;
                self.ids.add(id.as_str().as_bytes(), bytes)
            }
        }
    }

    /// Sorts, compresses and links.
    pub fn finish(mut self) -> io::Result<Finished> {
        let page_bytes = (self.record_bytes / PAGES).clamp(PAGE_BYTES[0], PAGE_BYTES[1]);
        let mut body = Body::new(&self.directory, self.origin.salt, page_bytes as usize)?;
        let mut indexes = Indexes::new(&self.directory);
        let mut rows = Rows::write(self.ids, (&mut indexes, &mut self.vertices), &mut body)?;
        let vertices = self.vertices.write(&mut rows, &mut indexes, &mut body)?;
        let (hashes, lengths) = (rows.write_hashes(&mut body)?, body.column(&rows.lengths)?);
        let first_expiry_millis = indexes.first_expiry_millis;
        let [attributes, postings] = indexes.write(&mut body)?;
        let (vectors, slots) = vectors::write(self.vectors, &self.origin.config, &rows, &mut body)?;
        let tables = [
            ("records", &rows.records),
            ("graph", &vertices),
            ("attributes", &attributes),
            ("keywords", &postings),
        ];
        let mut parts = Vec::from(
            tables.map(|(name, table)| (name, table.sizes.iter().copied().map(u64::from).sum())),
        );
        parts.push(("vectors", body.bytes - vectors.embeddings));
        let directory = Directory {
            origin: self.origin,
            totals: rows.totals,
            first_rows: rows.first_rows,
            records: rows.records,
            vertices,
            hashes,
            attributes,
            postings,
            lengths,
            slots,
            vectors,
        };
        Ok(Finished {
            body,
            directory: (
                directory,
                self.numbering.is_short,
                first_expiry_millis,
                self.numbering.moved,
            ),
            parts,
            schemas: self.schemas,
        })
    }
}

/// A whole pack in a temporary file.
pub struct Finished {
    body: Body,
    /// With whether the ids are short, the first expiry, and the moved ids.
    directory: (Directory, bool, u64, BTreeMap<MemoryHash, i64>),
    parts: Vec<(&'static str, u64)>,
    schemas: u64,
}

impl Finished {
    pub fn write_to(self, output: &mut dyn Write) -> io::Result<Written> {
        Ok(Written {
            memories: u64::from(self.directory.0.totals.memories) - self.schemas,
            edges: self.directory.0.totals.edges,
            bytes: self.body.finish(&self.directory, output)?,
            parts: self.parts,
        })
    }
}
