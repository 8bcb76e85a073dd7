//! Views that are pinned for backups, and their pages: whole chunks of records (ADR 0010).
//!
//! [`Here`](super::Here) opens, pages and closes them for whoever coordinates the backup of a
//! partition. What must hold: all pages of a view are of one state; a chunk is cut where its keys and
//! sizes say, so that records which did not change make chunks which did not change; a view is held
//! while it is asked for, and let go of soon after.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_core::command::Op;
pub use engram_core::limits::{CHUNK_RECORDS_MAX, KNOWN_CHUNKS_MAX};
use engram_core::partition::{BackupKey, BackupRecord, Partition, PartitionView};
use engram_core::planted;
use engram_core::types::PartitionId;
use engram_proto::convert::{ChunkBuilder, decode_record, encode_record};
use engram_proto::{peer, v1};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::STREAMED_BYTES_MAX;
use super::refusal::Refusal;
use crate::config::BackupCuts;
use crate::control::ClusterMap;
use crate::seams::Seams;

/// Views that a node pins for backups at once.
pub const VIEWS_MAX: usize = 16;
/// How long a view is held that nobody asks for.
pub const VIEW_IDLE_MAX: Duration = Duration::from_secs(60);
/// How often views are looked for that are idle, or whose partition is gone.
const VIEW_CHECK_PERIOD: Duration = Duration::from_secs(3);
/// How much more than a page has in data is read for it, when most of it is known.
const PAGE_READ_FACTOR: usize = 4;

type Hash = [u8; 32];

/// The pinned views of a node. Cheap to clone.
#[derive(Clone)]
pub struct Backups {
    inner: Arc<Inner>,
}

struct Inner {
    seams: Seams,
    cuts: BackupCuts,
    map: watch::Receiver<Arc<ClusterMap>>,
    views: Mutex<Views>,
}

#[derive(Default)]
struct Views {
    pinned: BTreeMap<u64, Pinned>,
    /// Whether somebody lets go of idle ones.
    watched: bool,
}

impl Views {
    fn let_go_of_idle(&mut self, now: Duration) {
        self.pinned
            .retain(|_, pinned| now.saturating_sub(pinned.used) < VIEW_IDLE_MAX);
        metrics::gauge!("engram_backup_views").set(self.pinned.len() as f64);
    }
}

struct Pinned {
    partition: PartitionId,
    state: Arc<State>,
    used: Duration,
}

/// What a page is made from.
struct State {
    view: PartitionView,
    known: BTreeSet<Hash>,
}

impl Backups {
    #[must_use]
    pub fn new(seams: Seams, cuts: BackupCuts, map: watch::Receiver<Arc<ClusterMap>>) -> Self {
        let views = Mutex::default();
        Self {
            inner: Arc::new(Inner {
                seams,
                cuts,
                map,
                views,
            }),
        }
    }

    /// Pins the partition as it is now.
    ///
    /// # Errors
    /// When too many views are pinned, or what is known is damaged.
    pub fn open(
        &self,
        partition: &Partition,
        query: &peer::BackUpOpenQuery,
    ) -> Result<peer::BackUpOpenAnswer, Refusal> {
        let view = partition.view();
        let begun = begun_of(partition, &view);
        self.open_view(view, begun, query)
    }

    /// As [`Self::open`], for a state that is already pinned.
    pub(super) fn open_view(
        &self,
        view: PartitionView,
        begun: v1::BackUpBegun,
        query: &peer::BackUpOpenQuery,
    ) -> Result<peer::BackUpOpenAnswer, Refusal> {
        let known = known_chunks(&query.known)?;
        let now = self.inner.seams.clock.monotonic();
        let mut views = self.inner.views.lock();
        views.let_go_of_idle(now);
        if views.pinned.len() >= VIEWS_MAX {
            let message =
                format!("this node is already serving its limit of {VIEWS_MAX} partition backups");
            return Err(Refusal::Overloaded(message));
        }
        let mut handle = [0; 8];
        self.inner.seams.entropy.fill(&mut handle);
        let handle = u64::from_le_bytes(handle);
        let pinned = Pinned {
            partition: view.partition(),
            state: Arc::new(State { view, known }),
            used: now,
        };
        views.pinned.insert(handle, pinned);
        views.let_go_of_idle(now);
        if !std::mem::replace(&mut views.watched, true) {
            let backups = self.clone();
            let watch = async move { backups.watch().await };
            self.inner.seams.spawn("backup-views", watch);
        }
        Ok(peer::BackUpOpenAnswer {
            view: handle,
            begun: Some(begun),
        })
    }

    /// Runs while there is a view.
    async fn watch(&self) {
        loop {
            self.inner.seams.clock.sleep(VIEW_CHECK_PERIOD).await;
            let map = Arc::clone(&self.inner.map.borrow());
            let mut views = self.inner.views.lock();
            // The view of a partition that is gone would keep its records on disk.
            (views.pinned).retain(|_, pinned| map.group_of(pinned.partition).is_some());
            views.let_go_of_idle(self.inner.seams.clock.monotonic());
            if views.pinned.is_empty() {
                views.watched = false;
                return;
            }
        }
    }

    /// Blocks. The next chunks of a view.
    ///
    /// # Errors
    /// When storage cannot be read, or the place in the view is damaged.
    pub fn page(
        &self,
        partition: PartitionId,
        query: &peer::BackUpPageQuery,
    ) -> Result<peer::BackUpPageAnswer, Refusal> {
        let gone = peer::BackUpPageAnswer {
            gone: true,
            ..Default::default()
        };
        let state = {
            let mut views = self.inner.views.lock();
            if query.close {
                views.pinned.remove(&query.view);
                views.let_go_of_idle(self.inner.seams.clock.monotonic());
                return Ok(gone);
            }
            let found = views.pinned.get_mut(&query.view);
            let Some(pinned) = found.filter(|pinned| pinned.partition == partition) else {
                return Ok(gone);
            };
            pinned.used = self.inner.seams.clock.monotonic();
            Arc::clone(&pinned.state)
        };
        page_of(&state, &query.after, self.inner.cuts)
    }
}

/// Describes a view that was just taken.
pub(super) fn begun_of(partition: &Partition, view: &PartitionView) -> v1::BackUpBegun {
    let status = partition.status();
    v1::BackUpBegun {
        partition: partition.id().0,
        sequence: view.sequence().0,
        memories: status.memories,
        edges: status.edges,
        local_changes: status.overlay_deltas as u64,
        node: 0,
        embedding_model: partition.config().embedding_model,
    }
}

fn known_chunks(bytes: &[u8]) -> Result<BTreeSet<Hash>, Refusal> {
    let (hashes, rest) = bytes.as_chunks::<32>();
    if !rest.is_empty() || hashes.len() > KNOWN_CHUNKS_MAX {
        let count = hashes.len();
        return Err(Refusal::invalid(format!(
            "the known chunks must be at most {KNOWN_CHUNKS_MAX} hashes of 32 bytes; got {count} hashes \
             and {} extra bytes",
            rest.len()
        )));
    }
    Ok(hashes.iter().copied().collect())
}

/// A chunk in the making.
#[derive(Default)]
struct Open {
    builder: ChunkBuilder,
    memories: u64,
    edges: u64,
}

impl Open {
    /// Whether the chunk ends with this record; `None` when the record does not fit and was left out.
    fn push(&mut self, key: &BackupKey, op: &Op, chunk_bytes_mean: usize) -> Option<bool> {
        let bytes = self.builder.push_within(op, STREAMED_BYTES_MAX)?;
        match key {
            BackupKey::Memory(_) => self.memories += 1,
            BackupKey::Edge(_) => self.edges += 1,
        }
        // A record ends a chunk with a chance that grows with its size, drawn from its key: whatever
        // comes before it, the same record ends a chunk every time.
        let chance = (bytes as u64) << 32;
        let is_cut = u64::from(key.spread()) * (chunk_bytes_mean as u64) < chance;
        Some(is_cut || self.builder.records() >= CHUNK_RECORDS_MAX)
    }

    fn finish(self, known: &BTreeSet<Hash>) -> v1::BackupChunk {
        let data = self.builder.finish();
        let (bytes, hash) = (data.len() as u64, blake3::hash(&data));
        let is_known = match planted!("chunk-known-by-its-beginning") {
            true => known.iter().any(|it| it[..1] == hash.as_bytes()[..1]),
            false => known.contains(hash.as_bytes()),
        };
        let data = if is_known { Vec::new() } else { data };
        v1::BackupChunk {
            hash: hash.as_bytes().to_vec().into(),
            bytes,
            memories: self.memories,
            edges: self.edges,
            data: data.into(),
        }
    }
}

fn page_of(
    State { view, known }: &State,
    after: &[u8],
    cuts: BackupCuts,
) -> Result<peer::BackUpPageAnswer, Refusal> {
    let after: Option<BackupKey> = match after {
        [] => None,
        bytes => Some(
            decode_record(bytes)
                .map_err(|_| Refusal::Invalid("the backup's cursor is damaged".into()))?,
        ),
    };
    let mut answer = peer::BackUpPageAnswer::default();
    let (mut open, mut next, mut data, mut read) = (Open::default(), None, 0, 0);
    let ended = view.back_up(after.as_ref(), &mut |key, record| {
        let op = match record {
            BackupRecord::Kept(op) => op,
            BackupRecord::WithoutSource => {
                answer.edges_without_source += 1;
                next = Some(key);
                return true;
            }
        };
        // Ends the open chunk; false when the page is full.
        let mut cut = |open: &mut Open| {
            read += open.builder.bytes();
            let chunk = std::mem::take(open).finish(known);
            data += chunk.data.len();
            answer.chunks.push(chunk);
            data < cuts.page_bytes && read < cuts.page_bytes * PAGE_READ_FACTOR
        };
        let is_last = loop {
            match open.push(&key, &op, cuts.chunk_bytes_mean) {
                Some(is_last) => break is_last,
                // An empty chunk takes any record.
                None if cut(&mut open) => {}
                // The next page begins with this record.
                None => return false,
            }
        };
        next = Some(key);
        !is_last || cut(&mut open)
    })?;
    if ended {
        if open.builder.records() > 0 {
            answer.chunks.push(open.finish(known));
        }
        return Ok(answer);
    }
    answer.next = next.as_ref().map(encode_record).unwrap_or_default();
    Ok(answer)
}
