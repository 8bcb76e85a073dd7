//! An open pack. Each file adds the reads of one kind.
//!
//! Reads that do not depend on each other are awaited together, because each wait can be a round trip.

mod blocks;
mod entries;
mod expiry;
mod graph;
mod hashes;
mod memories;
mod pattern;
mod records;
mod select;
mod text;
mod unpack;
mod vectors;
mod vertices;

use std::sync::atomic::AtomicU64;

use engram_core::cache::Cache;
use engram_core::index::IndexShape;
use engram_core::index::detached::DetachedGraph;
use engram_core::transaction::Numbering;
use engram_core::types::MemoryHash;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use self::blocks::Pages;
use self::expiry::Expiries;
pub use self::graph::{Follow, Neighbors};
pub use self::unpack::UNPACKED_PACK_BYTES_MAX;
use crate::format::{
    self, DIRECTORY_OFFSET, Directory, HEADER_BYTES, Header, Origin, Row, Totals, VectorTables,
    ensure,
};
use crate::{Error, Result, Source};

/// Memory for the decoded blocks of a pack that a process has opened.
pub const CACHE_BYTES_DEFAULT: usize = 256 << 20;
/// The first read. It holds the whole of a small pack, and the directory of one with as many pages as the writer aims for.
const START_BYTES: u64 = if cfg!(test) { 64 } else { 1 << 20 };
/// The share of the cache that holds the rows of filters.
const SELECTIONS_SHARE: usize = 16;

pub struct Pack {
    source: Box<dyn Source>,
    header: Header,
    /// The bytes of the first read.
    start: Vec<u8>,
    origin: Origin,
    numbering: Numbering,
    expiries: Mutex<Expiries>,
    totals: Totals,
    first_rows: Vec<Row>,
    records: Pages,
    vertices: Pages,
    hashes: Pages,
    attributes: Pages,
    postings: Pages,
    lengths: Pages,
    slots: Pages,
    vectors: VectorTables,
    graph: DetachedGraph,
    /// By offset.
    blocks: Mutex<Cache<u64>>,
    selections: Mutex<Cache<String>>,
    /// The rows of the hashes that answers have named lately. The next question is mostly about them.
    named: Mutex<FxHashMap<MemoryHash, Row>>,
    /// The memories and associations in all answers to Cypher so far.
    answered_items: AtomicU64,
}

impl Pack {
    /// Reads the directory: one read, or two if it is large.
    pub async fn open(source: Box<dyn Source>, cache_bytes: usize) -> Result<Self> {
        let start = source
            .read(std::slice::from_ref(&(0..START_BYTES)))
            .await?
            .concat();
        let header = Header::decode(&start)?;
        let end = header.body_start() + header.body_bytes;
        if source.size().is_some_and(|size| size < end) {
            return Err(Error::Cut(end));
        }
        let (directory, numbering, first_expiry) =
            read_directory(&*source, &header, &start).await?;
        let config = &directory.origin.config;
        let shape = IndexShape::new(config.index, config.dimension.max(1), config.metric);
        Ok(Self {
            graph: DetachedGraph::new(shape, directory.vectors.head),
            source,
            header,
            start,
            origin: directory.origin,
            numbering,
            expiries: Mutex::new(Expiries::new(first_expiry)),
            totals: directory.totals,
            first_rows: directory.first_rows,
            records: directory.records.into(),
            vertices: directory.vertices.into(),
            hashes: directory.hashes.into(),
            attributes: directory.attributes.into(),
            postings: directory.postings.into(),
            lengths: directory.lengths.into(),
            slots: directory.slots.into(),
            vectors: directory.vectors,
            blocks: Mutex::new(Cache::new(cache_bytes - cache_bytes / SELECTIONS_SHARE)),
            selections: Mutex::new(Cache::new(cache_bytes / SELECTIONS_SHARE)),
            named: Mutex::default(),
            answered_items: AtomicU64::new(0),
        })
    }

    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    pub fn numbering(&self) -> &Numbering {
        &self.numbering
    }

    /// Counts the schemas too. [`Self::count`] does not.
    pub fn memory_count(&self) -> u64 {
        self.totals.memories.into()
    }

    pub fn edge_count(&self) -> u64 {
        self.totals.edges
    }
}

async fn read_directory(
    source: &dyn Source,
    header: &Header,
    start: &[u8],
) -> Result<(Directory, Numbering, Option<u64>)> {
    let (mut bytes, rest) = (start.to_vec(), start.len() as u64..header.body_start());
    if !rest.is_empty() {
        bytes.extend(source.read(std::slice::from_ref(&rest)).await?.concat());
    }
    let block = bytes
        .get(HEADER_BYTES..rest.end as usize)
        .ok_or(Error::Cut(rest.end))?;
    let page = format::verified(header.salt, DIRECTORY_OFFSET, block);
    let page = format::unpack(page.ok_or(Error::Damaged(HEADER_BYTES as u64))?)?;
    let (directory, rest): (Directory, _) = postcard::take_from_bytes(&page)?;
    let (rows, head) = (&directory.first_rows, directory.vectors.head);
    ensure(directory.origin.config.check().is_ok())?;
    ensure(rows.is_sorted() && rows.len() == directory.vertices.keys.len())?;
    ensure(rows.first().copied() == (directory.totals.rows > 0).then_some(0))?;
    ensure(head.slots <= directory.totals.rows && head.entry.is_none_or(|it| it.0 < head.slots))?;
    let since_0_5 = rest.get(1..).filter(|it| !it.is_empty());
    let (first_expiry, moved) = since_0_5.map(postcard::from_bytes).transpose()?.unzip();
    let numbering = Numbering {
        is_short: rest.first() == Some(&1),
        moved: moved.unwrap_or_default(),
    };
    Ok((directory, numbering, first_expiry))
}
