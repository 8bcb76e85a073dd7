//! The cache file of a large partition: its attribute index and its arrays, which would otherwise be
//! derived from all records after a restart.
//!
//! The file has the framing of [`super::stream`]. Its chunks are [`crate::blocks`]: the version,
//! a [`CacheKey`], the attribute index, the arrays and their notes.
//!
//! What must hold: a file is used only if every byte is intact and the partition has exactly the
//! records that it had when the file was written. The digests decide that, not the sequence, so
//! commands that change no record (verification marks) keep a file valid, and a log that was
//! replaced cannot. The overlay is never in the file. Nor is anything that was purged before the
//! file was written; the caller deletes the file at a later purge.

use std::io::{self, Read, Write};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::attributes::Attributes;
use super::graph::GraphVersion;
use super::record::{PurgeRecord, StateRecord};
use super::stream::{ChunkKind, ChunkReader, ChunkWriter, StreamError};
use super::{Partition, Published};
use crate::blocks::{BlockReader, BlockWriter, ensure};
use crate::keys;
use crate::split::SplitStage;
use crate::types::{PartitionId, Sequence, SlotRange, SpaceId};

/// Raise it when the layout or the meaning of anything in the file changes.
const FORMAT: u32 = 1;
/// Another release may index records differently, so its files are not used.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Memories and edges below which deriving everything is quick enough.
const CACHED_RECORDS_MIN: u64 = 1_000_000;

/// Identifies a partition's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    partition: PartitionId,
    space: SpaceId,
    slots: SlotRange,
    memories: u64,
    edges: u64,
    memory_digest: u128,
    edge_digest: u128,
    last_purge: Sequence,
}

impl Fingerprint {
    pub fn of(partition: PartitionId, state: &StateRecord, purges: PurgeRecord) -> Self {
        Self {
            partition,
            space: state.config.space,
            slots: state.slots,
            memories: state.memories,
            edges: state.edges,
            memory_digest: state.memory_digest,
            edge_digest: state.edge_digest,
            last_purge: purges.last,
        }
    }
}

/// What a cache file holds, and of which records. Files with equal keys are interchangeable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheKey {
    records: Fingerprint,
    has_attributes: bool,
    has_arrays: bool,
}

impl CacheKey {
    /// The file may hold what was purged after this command.
    #[must_use]
    pub fn last_purge(&self) -> Sequence {
        self.records.last_purge
    }
}

/// Why a cache file was not used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CacheError {
    #[error("the partition has changed since the file was written")]
    Stale,
    #[error("another release wrote the file")]
    Version,
    #[error("the file is damaged or unreadable: {0}")]
    Damaged(#[from] io::Error),
}

/// The contents of a cache file, pinned at one state of the partition.
pub struct PartitionCache {
    records: Fingerprint,
    pub(super) attributes: Option<Arc<Attributes>>,
    pub(super) graph: Option<GraphVersion>,
}

impl Published {
    /// A branch derives both from its parent's, and the digests of a split's child count only once it serves.
    fn can_be_cached(&self) -> bool {
        !self.dropped
            && self.history.settings.fork.is_none()
            && self.split.stage != SplitStage::Filling
    }
}

impl Partition {
    /// Whether the partition is large enough for a cache file to pay.
    #[must_use]
    pub fn is_worth_caching(&self) -> bool {
        let state = self.summary();
        state.memories + state.edges >= CACHED_RECORDS_MIN
    }

    /// What a cache file would hold now, if anything. Copies nothing.
    #[must_use]
    pub fn cache(&self) -> Option<PartitionCache> {
        let published = self.published.read();
        if !published.can_be_cached() || self.past_states.is_past() {
            return None;
        }
        // The keyword index needs a pass over all records anyway.
        let attributes = (self.text.read().is_empty()).then(|| Arc::clone(&published.attributes));
        let has_arrays = published.graph.has_arrays_since(published.purges.last);
        (attributes.is_some() || has_arrays).then(|| PartitionCache {
            records: Fingerprint::of(self.id, &published.state, published.purges),
            attributes,
            graph: has_arrays.then(|| published.graph.clone()),
        })
    }
}

impl PartitionCache {
    #[must_use]
    pub fn key(&self) -> CacheKey {
        CacheKey {
            records: self.records,
            has_attributes: self.attributes.is_some(),
            has_arrays: self.graph.is_some(),
        }
    }

    /// Roughly the size of the file.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let arrays = self.graph.as_ref().and_then(GraphVersion::arrays);
        let arrays = arrays.map(|arrays| arrays.bytes()).unwrap_or_default();
        let attributes = self.attributes.as_ref().map_or(0, |index| index.bytes());
        (attributes + arrays.vertices + arrays.edges) as u64
    }

    /// Writes the file, for [`Partition::open_cached`].
    ///
    /// # Errors
    /// When the sink does not take it.
    pub fn write_to(&self, sink: &mut dyn Write) -> io::Result<()> {
        let mut chunks = ChunkWriter::start(sink)?;
        let mut write = |block: &[u8]| chunks.chunk(ChunkKind::Records, block);
        let blocks = &mut BlockWriter(&mut write);
        blocks.value(&(FORMAT, RELEASE))?;
        blocks.value(&self.key())?;
        if let Some(attributes) = &self.attributes {
            attributes.save(blocks)?;
        }
        if let Some(graph) = &self.graph {
            graph.save(blocks)?;
        }
        chunks.finish()
    }

    /// Reads a file if it is of `records`, which the partition has at `sequence`.
    pub(super) fn read(
        source: &mut dyn Read,
        records: Fingerprint,
        sequence: Sequence,
    ) -> Result<Self, CacheError> {
        let mut chunks = ChunkReader::start(source).map_err(unreadable)?;
        let mut read = || -> io::Result<Vec<u8>> {
            let chunk = chunks.next().map_err(unreadable)?;
            Ok(chunk.ok_or(io::ErrorKind::UnexpectedEof)?.1)
        };
        if read()? != keys::encode(&(FORMAT, RELEASE)) {
            return Err(CacheError::Version);
        }
        let blocks = &mut BlockReader(&mut read);
        let key: CacheKey = blocks.value()?;
        if key.records != records {
            return Err(CacheError::Stale);
        }
        let attributes = key.has_attributes.then(|| Attributes::load(blocks));
        let attributes = attributes.transpose()?.map(Arc::new);
        let graph = key.has_arrays.then(|| GraphVersion::load(blocks, sequence));
        let graph = graph.transpose()?;
        // This checks the hash over the whole file.
        let end = chunks.next().map_err(unreadable)?;
        ensure(end.is_none(), "it has more blocks than expected")?;
        Ok(Self {
            records,
            attributes,
            graph,
        })
    }
}

/// Without the wording for snapshots.
fn unreadable(error: StreamError) -> io::Error {
    match error {
        StreamError::Io(error) => error,
        StreamError::Magic | StreamError::Version { .. } => io::Error::other("unknown format"),
        StreamError::Damaged { chunk, .. } => io::Error::other(format!("bad chunk {chunk}")),
    }
}
