//! Pulling partitions out of a cluster: the stream of each, its chunks kept, and begun again when it
//! breaks. What came before is known by then and is not sent twice.
//!
//! What must hold: the chunks of an entry are of one view, in its order, whatever was lost on the way;
//! all of them are kept before the entry is there.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_client::{BackupSnapshot, Client, Error, ErrorKind, types as v1};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use v1::back_up_event::Event;

use super::{BackupError, ChunkEntry, ChunkHash, Chunks, PartitionEntry};
use engram_seams::Seams;
use engram_types::limits::KNOWN_CHUNKS_MAX;

/// How often the stream of one partition may break without having brought a chunk.
const BARREN_STREAMS_MAX: u32 = 5;
/// How many snapshots of one space a backup may lose, besides one for each node, as in a rolling restart.
const SNAPSHOTS_LOST_MAX: usize = 4;
/// Pause before a stream is begun again.
const PAUSE: Duration = Duration::from_secs(1);

/// Chunks that were pulled before, with their sizes.
pub type Known = Vec<(ChunkHash, u64)>;

/// A space, the model that its vectors must have, and the snapshot to read.
type Origin<'a> = (&'a str, Option<&'a str>, Option<&'a BackupSnapshot>);

/// Records on their way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Records {
    Came(u64),
    /// They belong to a view that was lost.
    Void(u64),
}

/// What all partitions of one backup share.
pub struct Pull {
    pub client: Client,
    pub chunks: Arc<dyn Chunks>,
    pub seams: Seams,
    pub progress: Box<dyn Fn(Records) + Send + Sync>,
}

impl Pull {
    /// One partition, whole. Of `known`, what is still kept is not sent again. It fails if the vectors
    /// are of another model than the one given, which the manifest is going to name.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn partition<'a>(
        &'a self,
        (space, model): (&'a str, Option<&'a str>),
        partition: u64,
        known: Known,
    ) -> BoxFuture<'a, Result<PartitionEntry, BackupError>> {
        self.partition_at((space, model, None), partition, known)
    }

    /// All partitions of a space at one moment, in the given order, and `parallel` of them at a time. After a lost
    /// snapshot all begin again, but the chunks of finished partitions are not sent twice.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn space<'a>(
        &'a self,
        (space, model): (&'a str, Option<&'a str>),
        mut partitions: Vec<(u64, Known)>,
        parallel: usize,
    ) -> BoxFuture<'a, Result<Vec<PartitionEntry>, BackupError>> {
        Box::pin(async move {
            let mut lost = 0;
            loop {
                let pulled = self.one_moment((space, model), &mut partitions, parallel);
                match pulled.await {
                    Err(BackupError::Client(error)) if may_pass(&error) => {
                        if lost >= SNAPSHOTS_LOST_MAX
                            && lost >= SNAPSHOTS_LOST_MAX + self.nodes().await.len()
                        {
                            return Err(error.into());
                        }
                        tracing::info!(space, %error, "the backup's snapshot was lost");
                    }
                    result => return result,
                }
                lost += 1;
                self.seams.clock.sleep(PAUSE).await;
            }
        })
    }

    /// Empty if the cluster does not tell.
    async fn nodes(&self) -> Vec<v1::Node> {
        self.client.nodes().await.unwrap_or_default()
    }

    /// Takes a snapshot and pulls it.
    async fn one_moment(
        &self,
        (space, model): (&str, Option<&str>),
        partitions: &mut [(u64, Known)],
        parallel: usize,
    ) -> Result<Vec<PartitionEntry>, BackupError> {
        let snapshot = self.client.space(space).backup_snapshot().await?;
        self.all_at((space, model, snapshot.as_ref()), partitions, parallel)
            .await
    }

    /// The chunks of each finished partition are known from then on.
    async fn all_at(
        &self,
        (space, model, snapshot): Origin<'_>,
        partitions: &mut [(u64, Known)],
        parallel: usize,
    ) -> Result<Vec<PartitionEntry>, BackupError> {
        let (mut waiting, mut running) = (0..partitions.len(), FuturesUnordered::new());
        let (mut entries, mut failure) = (BTreeMap::new(), None);
        loop {
            // After a failure, those under way are finished: an abandoned one would hold its view on the node.
            while failure.is_none()
                && running.len() < parallel.max(1)
                && let Some(index) = waiting.next()
            {
                let (partition, known) = partitions[index].clone();
                let pulled = self.partition_at((space, model, snapshot), partition, known);
                running.push(async move { (index, pulled.await) });
            }
            match running.next().await {
                Some((index, Ok(entry))) => {
                    let chunks = entry.chunks.iter().map(|it| (it.hash, it.bytes));
                    partitions[index].1 = chunks.collect();
                    entries.insert(index, entry);
                }
                Some((_, Err(error @ BackupError::Client(_)))) => failure = failure.or(Some(error)),
                Some((_, Err(error))) => return Err(error),
                None => break,
            }
        }
        let Some(error) = failure else {
            return Ok(entries.into_values().collect());
        };
        self.void(entries.values());
        Err(error)
    }

    fn void<'a>(&self, entries: impl Iterator<Item = &'a PartitionEntry>) {
        (self.progress)(Records::Void(
            entries.map(|it| it.memories + it.edges).sum(),
        ));
    }

    fn partition_at<'a>(
        &'a self,
        (space, model, snapshot): Origin<'a>,
        partition: u64,
        mut known: Known,
    ) -> BoxFuture<'a, Result<PartitionEntry, BackupError>> {
        Box::pin(async move {
            let mut there = Known::new();
            known.truncate(KNOWN_CHUNKS_MAX);
            for (hash, bytes) in known {
                if self.chunks.has_chunk(hash, bytes)? {
                    there.push((hash, bytes));
                }
            }
            let (mut brought, mut barren) = (0, 0);
            loop {
                let before = brought;
                let streamed = self.stream(
                    (space, model, snapshot),
                    partition,
                    &mut there,
                    &mut brought,
                );
                let error = match streamed.await {
                    Ok(entry) => return Ok(entry),
                    Err(BackupError::Client(error)) => error,
                    Err(error) => return Err(error),
                };
                barren = if brought > before { 0 } else { barren + 1 };
                if !may_pass(&error) || barren == BARREN_STREAMS_MAX {
                    return Err(error.into());
                }
                tracing::info!(space, partition, %error, "the backup's stream broke");
                self.seams.clock.sleep(PAUSE).await;
            }
        })
    }

    /// One stream to its end. Chunks that arrive are known from then on. `brought` counts the new ones.
    async fn stream(
        &self,
        (space, model, snapshot): Origin<'_>,
        partition: u64,
        known: &mut Known,
        brought: &mut u64,
    ) -> Result<PartitionEntry, BackupError> {
        known.truncate(KNOWN_CHUNKS_MAX);
        let hashes: Vec<u8> = known.iter().flat_map(|(hash, _)| hash.0).collect();
        let space = self.client.space(space);
        let mut stream = space.back_up(snapshot, partition, hashes.into()).await?;
        let mut entry: Option<PartitionEntry> = None;
        while let Some(event) = stream.next().await? {
            match event.event {
                Some(Event::Begun(begun)) => {
                    // A pack names no model.
                    let named = begun.embedding_model.as_str();
                    if !named.is_empty() && model.is_some_and(|model| model != named) {
                        return Err(BackupError::Unfit(
                            "vectors of another model, because the space was re-embedded meanwhile; run the backup again",
                        ));
                    }
                    if let Some(void) = entry.replace(begin(&begun)) {
                        (self.progress)(Records::Void(void.memories + void.edges));
                    }
                }
                Some(Event::Chunk(chunk)) => {
                    let unfit = BackupError::Unfit("a chunk before the start of the stream");
                    let entry = entry.as_mut().ok_or(unfit)?;
                    let kept = self.keep(chunk, known, brought).await?;
                    (self.progress)(Records::Came(kept.memories + kept.edges));
                    entry.memories += kept.memories;
                    entry.edges += kept.edges;
                    entry.chunks.push(kept);
                }
                Some(Event::Done(done)) => {
                    let mut entry = entry.ok_or(BackupError::Unfit(
                        "an end marker before the start of the stream",
                    ))?;
                    if (done.memories, done.edges) != (entry.memories, entry.edges) {
                        return Err(BackupError::Unfit(
                            "record counts that differ from its totals",
                        ));
                    }
                    entry.edges_without_source = done.edges_without_source;
                    return Ok(entry);
                }
                // An event that was not asked for, or of a newer server.
                Some(Event::Snapshot(_)) | None => {}
            }
        }
        Err(BackupError::Unfit("a stream without an end marker"))
    }

    async fn keep(
        &self,
        chunk: v1::BackupChunk,
        known: &mut Known,
        brought: &mut u64,
    ) -> Result<ChunkEntry, BackupError> {
        let hash: Result<[u8; 32], _> = chunk.hash.as_ref().try_into();
        let hash = hash.map_err(|_| BackupError::Unfit("a hash of the wrong length"))?;
        let hash = ChunkHash(hash);
        let entry = ChunkEntry {
            hash,
            bytes: chunk.bytes,
            memories: chunk.memories,
            edges: chunk.edges,
        };
        if chunk.data.is_empty() {
            if !known.contains(&(hash, chunk.bytes)) {
                return Err(BackupError::Unfit("a chunk without its data"));
            }
            return Ok(entry);
        }
        // Such a chunk could be stored, but never read back.
        if chunk.bytes != chunk.data.len() as u64 || chunk.bytes > super::CHUNK_FILE_BYTES_MAX {
            return Err(BackupError::Unfit("a chunk of an invalid size"));
        }
        let (chunks, data) = (Arc::clone(&self.chunks), chunk.data);
        let bytes = data.len() as u64;
        let write = move || (ChunkHash::of(&data) == hash).then(|| chunks.put_chunk(hash, &data));
        let written = self.seams.blocking(write).await;
        let is_new =
            written.ok_or(BackupError::Unfit("a chunk that does not match its hash"))??;
        if is_new {
            *brought += 1;
        }
        known.insert(0, (hash, bytes));
        Ok(entry)
    }
}

fn may_pass(error: &Error) -> bool {
    error.retryable || error.kind == ErrorKind::Unavailable
}

fn begin(begun: &v1::BackUpBegun) -> PartitionEntry {
    PartitionEntry {
        partition: begun.partition,
        sequence: begun.sequence,
        local_changes: begun.local_changes,
        memories: 0,
        edges: 0,
        edges_without_source: 0,
        chunks: Vec::new(),
    }
}
