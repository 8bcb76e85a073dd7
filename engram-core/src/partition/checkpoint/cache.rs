//! The indexes of a partition's records as one stream, for callers that keep no checkpoint files.
//!
//! The stream has the framing of [`crate::partition::records::stream`]. Its chunks are the version, a [`CacheKey`], and the files of a
//! checkpoint without a vector index: for each its name and size, then its bytes.
//!
//! What must hold: a stream is used only if every byte is intact and the partition has exactly the
//! records that it had when the stream was written. The digests decide that, not the sequence, so
//! commands that change no record (verification marks) keep it valid, and a log that was
//! replaced cannot. The overlay is never in it. Nor is anything that was purged before it was written.

use std::io::{self, Read, Write};

use serde::{Deserialize, Serialize};

use super::records::RecordIndexes;
use crate::checkpoint::{Garbage, Health, Manifest, MemoryFiles, Target, Writer, ensure};
use crate::keys;
use crate::partition::indexes::graph::GraphVersion;
use crate::partition::records::stream::{
    CHUNK_BYTES, ChunkKind, ChunkReader, ChunkWriter, StreamError,
};
use crate::partition::records::{PurgeRecord, StateRecord};
use crate::partition::{Partition, Published};
use crate::split::SplitStage;
use crate::types::{PartitionId, Sequence, SlotRange, SpaceId};

/// Raise it when the layout or the meaning of anything in the file changes.
const FORMAT: u32 = 2;
/// Another release may index records differently, so its files are not used.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Memories and edges below which deriving everything is quick enough.
const CACHED_RECORDS_MIN: u64 = 1_000_000;

/// Identifies a partition's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::partition) struct Fingerprint {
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
    indexes: RecordIndexes,
    health: Health,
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
        Some(PartitionCache {
            records: Fingerprint::of(self.id, &published.state, published.purges),
            indexes: self.record_indexes(&published),
            health: self.health.clone(),
        })
    }
}

impl PartitionCache {
    #[must_use]
    pub fn key(&self) -> CacheKey {
        CacheKey {
            records: self.records,
            has_attributes: true,
            has_arrays: self.indexes.graph.has_arrays_since(self.records.last_purge),
        }
    }

    /// Roughly the size of the file.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let RecordIndexes {
            attributes,
            text,
            graph,
            ..
        } = &self.indexes;
        let arrays = graph
            .arrays()
            .map(|arrays| arrays.bytes())
            .unwrap_or_default();
        (attributes.bytes() + text.bytes() + arrays.vertices + arrays.edges) as u64
    }

    /// Writes the file, for [`Partition::open_cached`].
    ///
    /// # Errors
    /// When the sink does not take it.
    pub fn write_to(&self, sink: &mut dyn Write) -> io::Result<()> {
        let files = MemoryFiles::default();
        let writer = &mut Writer::new(Target::new(&files, &self.health, &[]));
        let (records, arrays) =
            (self.indexes).save(writer, Garbage::None, self.records.last_purge)?;
        self.health.check().map_err(io::Error::other)?;
        Manifest::new((), &[Some(&records), arrays.as_ref()]).write(&files)?;
        let mut chunks = ChunkWriter::start(sink)?;
        let mut write = |bytes: &[u8]| chunks.chunk(ChunkKind::Records, bytes);
        write(&keys::encode(&(FORMAT, RELEASE)))?;
        write(&keys::encode(&self.key()))?;
        for (name, bytes) in files.contents().iter() {
            write(&keys::encode(&(name, bytes.len())))?;
            bytes.chunks(CHUNK_BYTES).try_for_each(&mut write)?;
        }
        chunks.finish()
    }

    /// Reads a file if it is of `records`, which the partition has at `sequence`.
    pub(in crate::partition) fn read(
        source: &mut dyn Read,
        (records, sequence): (Fingerprint, Sequence),
        health: &Health,
    ) -> Result<(CacheKey, RecordIndexes), CacheError> {
        let mut chunks = ChunkReader::start(source).map_err(unreadable)?;
        let mut next = || io::Result::Ok(chunks.next().map_err(unreadable)?.map(|it| it.1));
        if next()?.unwrap_or_default() != keys::encode(&(FORMAT, RELEASE)) {
            return Err(CacheError::Version);
        }
        let key: CacheKey = keys::decode(&next()?.unwrap_or_default()).map_err(io::Error::other)?;
        if key.records != records {
            return Err(CacheError::Stale);
        }
        let files = MemoryFiles::default();
        // The end of the chunks checks the hash over the whole stream.
        while let Some(head) = next()? {
            let (name, len): (String, usize) = keys::decode(&head).map_err(io::Error::other)?;
            let mut bytes = Vec::new();
            while bytes.len() < len {
                bytes.extend(next()?.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?);
            }
            ensure(bytes.len() == len, "a file has the wrong size")?;
            files.contents().insert(name, bytes);
        }
        let mut manifest = Manifest::<()>::read(&files)?;
        let [first, second] = [0, 1].map(|place| manifest.take_part(place, &files, health));
        let first = first.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
        let mut indexes = RecordIndexes::load(&first?)?;
        if let Some(arrays) = second {
            indexes.graph = GraphVersion::load(&mut arrays?.reader(), sequence)?;
            indexes.graph.read_arrays();
        }
        Ok((key, indexes))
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
