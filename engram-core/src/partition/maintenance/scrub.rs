//! Verification: digests noted at marks, and digests added up again from the disk.

use std::sync::Arc;

use crate::checkpoint::{Health, Segment};
use crate::edges;
use crate::index::{IndexPosition, PartitionIndex, TopologyDigest};
use crate::keys::{self, KeyRange, Section};
use crate::partition::Partition;
use crate::partition::reads::view::{PartitionView, ReadError};
use crate::partition::records::history::Settings;
use crate::partition::records::{MarkRecord, MemoryRecord, ReembedRecord, digest, read};
use crate::storage::{Family, StorageError};
use crate::types::{MarkId, Sequence};

/// What a scrub counts for a record at least: small ones cost by their number.
const RECORD_BYTES_MIN: u64 = 512;

/// Digests of a partition's state at one sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digests {
    pub sequence: Sequence,
    pub memory: u128,
    pub edge: u128,
}

/// What a replica says at a verification mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarkDigests {
    pub sequence: Sequence,
    pub log_hash: [u8; 32],
    pub memory: u128,
    pub edge: u128,
    pub position: IndexPosition,
    /// `None` while the jobs sealed before the mark still run, or when the generation is gone.
    pub topology: Option<TopologyDigest>,
}

impl Partition {
    /// What was noted at a mark; `None` when it was not applied here or is too old.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn marked(&self, mark: MarkId) -> Result<Option<MarkDigests>, ReadError> {
        let key = keys::mark(self.id, mark);
        let record: Option<MarkRecord> = read::record(
            &*self.storage,
            Family::Metadata,
            &key,
            "a verification mark",
        )?;
        Ok(record.map(|record| MarkDigests {
            sequence: record.sequence,
            log_hash: record.log_hash,
            memory: record.memory_digest,
            edge: record.edge_digest,
            position: record.position,
            topology: self.index.digest_at(record.position),
        }))
    }

    /// Adds up the digests of a view from its records, each of which is read and checked. They
    /// equal [`PartitionView::digests`], or the disk does not hold what the log said.
    ///
    /// # Errors
    /// When a record is missing or cannot be read.
    pub fn recompute_digests(&self) -> Result<(Digests, PartitionView), ReadError> {
        let view = self.view();
        if self.is_filling() {
            return Ok((view.digests(), view));
        }
        Ok((view.recompute_digests()?, view))
    }

    /// No digest covers the records of a split's child until it is opened.
    fn is_filling(&self) -> bool {
        self.split_state().stage == crate::split::SplitStage::Filling
    }

    /// The digests at the last applied command, in the form of a mark's.
    #[must_use]
    pub fn newest_digests(&self) -> MarkDigests {
        // Commands change the index under this lock.
        let published = self.published.read();
        let (state, position) = (Arc::clone(&published.state), self.index.sealed());
        drop(published);
        MarkDigests {
            sequence: state.sequence,
            log_hash: state.log_hash,
            memory: state.memory_digest,
            edge: state.edge_digest,
            position,
            topology: self.index.digest_at(position),
        }
    }

    /// Begins a scrub of the state as it is now. It holds a view of the store until it is dropped.
    #[must_use]
    pub fn scrub(&self) -> Scrub {
        Scrub {
            records: RecordSum::new(self.view()),
            is_filling: self.is_filling(),
            index: Arc::clone(&self.index),
            segments: self.checkpoints.segments(),
            health: self.health.clone(),
        }
    }
}

impl PartitionView {
    /// The running digests at this view.
    #[must_use]
    pub fn digests(&self) -> Digests {
        Digests {
            sequence: self.state.sequence,
            memory: self.state.memory_digest,
            edge: self.state.edge_digest,
        }
    }

    pub(in crate::partition) fn recompute_digests(&self) -> Result<Digests, StorageError> {
        let mut sum = RecordSum::new(self.clone());
        loop {
            if let Some(digests) = sum.advance(u64::MAX)? {
                return Ok(digests);
            }
        }
    }
}

/// What a step of a [`Scrub`] has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scrubbed {
    /// More steps follow.
    Partly,
    Clean,
    Damaged(String),
}

/// A check of the checkpoint files, of one view's records, and then of the index links, against their digests. It runs in
/// steps, so that the caller sets the pace.
pub struct Scrub {
    records: RecordSum,
    is_filling: bool,
    index: Arc<PartitionIndex>,
    /// The checkpoint files that are still to be read.
    segments: Vec<Arc<Segment>>,
    health: Health,
}

impl Scrub {
    /// Reads about `bytes_max` bytes. The last step reads all links.
    ///
    /// # Errors
    /// When storage fails for another reason than corruption, which is a finding. Also when a checkpoint file is
    /// damaged, which says nothing about the replica: see [`Partition::has_damaged_index`].
    pub fn step(&mut self, bytes_max: u64) -> Result<Scrubbed, StorageError> {
        if self.is_filling {
            return Ok(Scrubbed::Clean);
        }
        if let Some(segment) = self.segments.pop() {
            segment.scrub();
            self.records.bytes += segment.len() as u64;
            return self.health.check().map(|()| Scrubbed::Partly);
        }
        let found = match self.records.advance(bytes_max) {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(Scrubbed::Partly),
            Err(error @ StorageError::Corrupt { .. }) => {
                return Ok(Scrubbed::Damaged(format!(
                    "records cannot be read: {error}"
                )));
            }
            Err(error) => return Err(error),
        };
        let held = self.records.view.digests();
        let what = match (held.memory == found.memory, held.edge == found.edge) {
            (false, false) => "memories and edges on disk",
            (false, true) => "memories on disk",
            (true, false) => "edges on disk",
            (true, true) => {
                let (links_match, bytes) = self.index.check_links();
                self.health.check()?;
                self.records.bytes += bytes;
                if links_match {
                    return Ok(Scrubbed::Clean);
                }
                "links of the index"
            }
        };
        Ok(Scrubbed::Damaged(format!(
            "the {what} do not match the digest computed from the log"
        )))
    }

    /// Bytes read so far. A small record counts as 512, since it takes as long.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.records.bytes
    }
}

/// How the records of a key range enter the digests.
#[derive(Clone, Copy)]
enum Share {
    MemoryBytes,
    Memory,
    Edge,
    EdgeBytes,
}

impl Share {
    fn of(section: Section) -> Option<Self> {
        Some(match section {
            Section::Memories => Self::Memory,
            Section::Edges => Self::Edge,
            Section::SourceRemovals => Self::EdgeBytes,
            Section::StagedVectors
            | Section::Locks
            | Section::PreparedWrites
            | Section::Decisions
            | Section::IdProperties
            | Section::ChangeLog
            | Section::MemoryUndos
            | Section::EdgeUndos
            | Section::EdgeRemovals
            | Section::FormerVectors
            | Section::Merged
            | Section::SyncSettings
            | Section::MemoryVersions
            | Section::EdgeVersions
            | Section::SyncQueue
            | Section::PendingEdgeOps
            | Section::Watermarks
            | Section::SyncConflicts
            | Section::Devices
            | Section::DeviceLink => Self::MemoryBytes,
            // A vector enters with its memory, and the two records at the end.
            Section::Vectors | Section::Reembed | Section::HistorySettings => return None,
            Section::State
            | Section::Config
            | Section::EdgeProperties
            | Section::Generations
            | Section::StandIns
            | Section::StoredLinks
            | Section::Journal
            | Section::Deaths
            | Section::Clients
            | Section::Requests
            | Section::Marks
            | Section::Adopted
            | Section::Installing
            | Section::FoldConflicts
            | Section::Purges
            | Section::Loaded
            | Section::HistoryTotals
            | Section::SplitState
            | Section::Directory
            | Section::DirectoryEntries
            | Section::OverlayClosed
            | Section::ReverseEdges
            | Section::Overlay => return None,
        })
    }
}

/// The digests of a view, added up from its records.
struct RecordSum {
    view: PartitionView,
    /// The ranges that remain; the last one is being read.
    ranges: Vec<(Family, KeyRange, Share)>,
    memory: u128,
    edge: u128,
    bytes: u64,
}

impl RecordSum {
    fn new(view: PartitionView) -> Self {
        let ranges = Vec::from_iter(Section::all().filter_map(|(section, _)| {
            let (family, range) = section.range(view.partition);
            Some((family, range, Share::of(section)?))
        }));
        Self {
            view,
            ranges,
            memory: 0,
            edge: 0,
            bytes: 0,
        }
    }

    /// Adds about `bytes_max` bytes of records, and returns the digests when none is left.
    fn advance(&mut self, bytes_max: u64) -> Result<Option<Digests>, StorageError> {
        let (reader, id) = (Arc::clone(&self.view.reader), self.view.partition);
        let until = self.bytes.saturating_add(bytes_max);
        while let Some((family, range, share)) = self.ranges.pop() {
            for entry in read::range(&*reader, family, &range) {
                let (key, value) = entry?;
                self.add(share, &key, &value)?;
                if self.bytes >= until {
                    self.ranges.push((family, range.clone().after(&key), share));
                    return Ok(None);
                }
            }
        }
        let reembed = ReembedRecord::read(&*reader, id)?.digest(id);
        let settings = Settings::read(&*reader, id)?.digest();
        Ok(Some(Digests {
            sequence: self.view.sequence(),
            memory: self.memory.wrapping_add(reembed).wrapping_add(settings),
            edge: self.edge,
        }))
    }

    fn add(&mut self, share: Share, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.bytes += ((key.len() + value.len()) as u64).max(RECORD_BYTES_MIN);
        let (memory, edge) = match share {
            Share::MemoryBytes => (digest::of_record(key, value, &[]), 0),
            Share::Memory => (self.memory_share(key, value)?, 0),
            Share::Edge => {
                let key = keys::parse_edge(key).ok_or_else(|| read::bad_key("an edge"))?;
                let edge = read::decode_stored_edge(Some(value))?;
                let state = edge.record.map_or(0, |it| edges::digest(&key, &it.state));
                let properties =
                    digest::of_properties(self.view.partition, &key, edge.properties.as_ref());
                (0, state.wrapping_add(properties))
            }
            Share::EdgeBytes => (0, digest::of_record(key, value, &[])),
        };
        self.memory = self.memory.wrapping_add(memory);
        self.edge = self.edge.wrapping_add(edge);
        Ok(())
    }

    fn memory_share(&mut self, key: &[u8], value: &[u8]) -> Result<u128, StorageError> {
        let record = MemoryRecord::decode(value)?;
        if self.view.history.inherits(record.memory.version) {
            return Ok(0);
        }
        let mut embedding = Vec::new();
        if let Some(id) = record.vector {
            let vector = read::vector(&*self.view.reader, self.view.partition, id)?;
            embedding = vector.map(|record| record.components).unwrap_or_default();
            self.bytes += (size_of_val(&embedding[..]) as u64).max(RECORD_BYTES_MIN);
        }
        Ok(digest::of_record(key, value, &embedding))
    }
}
