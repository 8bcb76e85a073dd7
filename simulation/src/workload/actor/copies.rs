//! What an operator does with whole spaces: backups as `engram backup create` takes them, with the
//! chunks in memory, and restores as `engram restore` makes them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_backup::{
    BackupError, ChunkEntry, ChunkHash, Chunks, PartitionEntry, Pull, RepositoryError,
};
use engram_client::types as v1;
use engram_client::{BatchReport, Error};
use engram_cluster::routing::CHUNK_RECORDS_MAX;
use engram_core::command::Op as LogOp;
use engram_proto::convert::decode_chunk;
use parking_lot::Mutex;

use super::{Actor, edge_seen, share, trappings};
use crate::history::{Answer, Contents, EdgeName, EdgeSeen, MemorySeen, Op};
use crate::invariant::stored;

/// Chunks that may be unanswered.
const CHUNKS_IN_FLIGHT: usize = 4;
/// How long an operator waits for the next part of a backup: as long as it takes a node to be back.
const PATIENCE: Duration = Duration::from_secs(20);
/// Without any acknowledgement for so long a restore has failed.
const STALL_LIMIT: Duration = Duration::from_secs(10);

/// Chunks in memory.
#[derive(Default)]
pub struct Shelf(Mutex<BTreeMap<ChunkHash, Vec<u8>>>);

impl Chunks for Shelf {
    fn put_chunk(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError> {
        Ok(self.0.lock().insert(hash, bytes.to_vec()).is_none())
    }

    fn has_chunk(&self, hash: ChunkHash, bytes: u64) -> Result<bool, RepositoryError> {
        let chunks = self.0.lock();
        Ok(chunks.get(&hash).is_some_and(|it| it.len() as u64 == bytes))
    }

    fn chunk(&self, hash: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        let found = self.0.lock().get(&hash).cloned();
        found.ok_or(RepositoryError::NoChunk { hash })
    }
}

impl Actor {
    /// One partition; of `before`, an earlier backup of it, only what has changed is sent.
    pub async fn back_up(
        &self,
        space: &str,
        partition: u64,
        before: Option<&PartitionEntry>,
    ) -> Option<PartitionEntry> {
        let pull = Pull {
            client: self.client.with_deadline(PATIENCE),
            chunks: Arc::clone(&self.shelf) as _,
            seams: self.context.seams.clone(),
            progress: Box::new(|_| {}),
        };
        let known = before.into_iter().flat_map(|entry| &entry.chunks);
        let known = known.map(|chunk| (chunk.hash, chunk.bytes)).collect();
        let pulled = async {
            match pull.partition((space, None), partition, known).await {
                Ok(entry) => Ok(entry),
                Err(BackupError::Client(error)) => Err(error),
                // A panic is a violation.
                Err(error) => panic!("a backup of partition {partition} of {space}: {error}"),
            }
        };
        let mut pulled_entry = None;
        let op = Op::BackUp { partition };
        let answer = self.ask(space, op, Box::pin(pulled), |entry| {
            let answer = Answer::BackedUp {
                sequence: entry.sequence,
                contents: self.contents(&entry.chunks),
            };
            pulled_entry = Some(entry);
            (answer, None)
        });
        answer.await;
        pulled_entry
    }

    /// What chunks on the shelf hold.
    pub fn contents(&self, chunks: &[ChunkEntry]) -> Contents {
        let mut contents = Contents::default();
        for chunk in chunks {
            let ops = self.shelf.chunk(chunk.hash).map(|bytes| {
                let ops = decode_chunk(&bytes, CHUNK_RECORDS_MAX);
                ops.unwrap_or_else(|error| panic!("chunk {}: {error}", chunk.hash))
            });
            for op in ops.unwrap_or_else(|error| panic!("{error}")) {
                contents.add(op);
            }
        }
        contents
    }

    /// Imports chunks into a space that was made for them; or the rows that they hold, as somebody does who
    /// has them from elsewhere.
    pub async fn restore(&self, space: &str, chunks: &[ChunkEntry], by_rows: bool) -> bool {
        let mut contents = self.contents(chunks);
        if by_rows {
            // Written anew, they are normalised once more.
            for memory in &mut contents.memories {
                memory.embedding = stored(&memory.embedding);
            }
        }
        let all = (contents.memories.len() + contents.edges.len()) as u64;
        let contents = Arc::new(contents);
        let importing = async {
            let importer = self.client.space(space).importer();
            let mut importer = importer
                .in_flight(CHUNKS_IN_FLIGHT)
                .stall_limit(STALL_LIMIT);
            let mut reports = Vec::new();
            for chunk in chunks {
                let sent = match by_rows {
                    true => {
                        let (memories, edges) = rows(self.contents(std::slice::from_ref(chunk)));
                        importer.send(memories, edges).await?
                    }
                    false => {
                        let bytes = self.shelf.chunk(chunk.hash);
                        let bytes = bytes.unwrap_or_else(|error| panic!("{error}"));
                        importer.send_chunk(bytes).await?
                    }
                };
                reports.extend(sent);
            }
            reports.extend(importer.finish().await?);
            Ok::<_, Error>(reports)
        };
        let op = Op::Restore { contents };
        let answer = self.ask(space, op, Box::pin(importing), |reports| {
            let sum = |of: fn(&BatchReport) -> u64| reports.iter().map(of).sum();
            let answer = Answer::Restored {
                // Of rows there are more observations than edges; what came of them an export tells.
                fresh: match by_rows {
                    true => all,
                    false => sum(|one| one.memories + one.edges),
                },
                present: sum(|one| one.present),
                refused: sum(|one| one.rejected.len() as u64),
            };
            (answer, None)
        });
        answer.await.is_some()
    }

    /// Reads a whole space.
    pub async fn export(&self, space: &str) -> bool {
        let by = self.client.space(space);
        let exporting = async {
            let request = v1::ExportRequest {
                memories: true,
                embeddings: true,
                edges: true,
                ..Default::default()
            };
            let mut stream = by.export(request).await?;
            let mut contents = Contents::default();
            while let Some(batch) = stream.next().await? {
                let memories = batch.memories.into_iter().map(|memory| MemorySeen {
                    value: trappings::value_of(&memory),
                    id: memory.id,
                    embedding: memory.embedding,
                });
                contents.memories.extend(memories);
                contents.edges.extend(batch.edges.iter().map(edge_seen));
            }
            Ok::<_, Error>(contents)
        };
        let answer = self.ask(space, Op::Export, Box::pin(exporting), |contents| {
            (Answer::Exported(contents), None)
        });
        answer.await.is_some()
    }
}

/// The rows of a chunk; some evidence in two halves, where these are exact.
fn rows(contents: Contents) -> (Vec<v1::Memory>, Vec<v1::ImportEdge>) {
    let memories = contents.memories.into_iter();
    let memories = memories.map(|it| trappings::memory(&it.id, &it.value, it.embedding));
    let edges = contents.edges.into_iter().flat_map(|seen| {
        let times = 1 + usize::from(seen.evidence.is_multiple_of(4));
        let edge = v1::ImportEdge {
            from: seen.edge.from,
            to: seen.edge.to,
            relation: seen.edge.relation,
            weight: Some(share(seen.weight)),
            confidence: Some(share(seen.evidence / times as u64)),
        };
        std::iter::repeat_n(edge, times)
    });
    (memories.collect(), edges.collect())
}

impl Contents {
    fn add(&mut self, op: LogOp) {
        match op {
            LogOp::RestoreMemory(restore) => {
                let memory = restore.memory;
                let embedding = memory.embedding.as_ref();
                let embedding = embedding.map_or(Vec::new(), |it| it.components().to_vec());
                let properties =
                    engram_core::value::PropertiesRef::new(&memory.properties, &memory.values)
                        .iter();
                let memory = v1::Memory {
                    id: memory.id.as_str().to_owned(),
                    content: memory.content,
                    labels: memory.labels.into_iter().collect(),
                    properties: properties
                        .map(|(key, it)| (key.clone(), it.into()))
                        .collect(),
                    confidence: Some(memory.confidence.to_f64()),
                    ..Default::default()
                };
                self.memories.push(MemorySeen {
                    value: trappings::value_of(&memory),
                    id: memory.id,
                    embedding,
                });
            }
            LogOp::RestoreEdge(restore) => {
                let evidence = restore.evidence;
                let weight = (evidence.sum_wc << 32).checked_div(evidence.sum_c);
                self.edges.push(EdgeSeen {
                    edge: EdgeName {
                        from: restore.from.as_str().to_owned(),
                        to: restore.to.as_str().to_owned(),
                        relation: restore.relation.as_str().to_owned(),
                    },
                    weight: weight.unwrap_or(0) as u64,
                    evidence: evidence.sum_c as u64,
                });
            }
            _ => panic!("a chunk with a record that restores nothing"),
        }
    }
}
