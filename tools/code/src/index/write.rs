//! Writes a [`Plan`] in batches. An existing memory is updated, not replaced, which keeps what a
//! person added to it.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use engram_client::types::{self as v1, EdgeWrite, Memory, UpdateRequest};
use engram_client::{Importer, Records, SpaceClient};
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use prost::Message as _;

use super::plan::{Change, Outcome, Plan};
use super::record::{Link, Record};
use super::renames::Identity;
use super::state::StateWriter;
use super::stored::is_live;
use super::{IndexError, Report};
use crate::schema::{self, label, property};

const MEMORIES_PER_BATCH: usize = 2_048;
/// Small enough for a slow model to finish all batches in flight within the server's time limit.
const EMBEDDED_MEMORIES_PER_BATCH: usize = 64;
/// Half of what a request may have.
const BYTES_PER_BATCH: usize = 2 << 20;
const EDGES_PER_BATCH: usize = 4_096;
const IDS_PER_GET: usize = 256;
const CALLS_IN_FLIGHT: usize = 32;

pub(super) struct Writer {
    pub space: SpaceClient,
    pub state: StateWriter,
    pub has_embedder: bool,
    /// The space has no memory whose id a new record could need, and none to move data from.
    pub is_empty: bool,
    /// A memory that the cache lists is not in the space.
    pub is_stale: AtomicBool,
    pub written: Mutex<Written>,
}

#[derive(Debug, Default)]
pub(super) struct Written {
    pub report: Report,
    pub added: Vec<Identity>,
    /// The ids of the files of which something was not written.
    pub refused: BTreeSet<String>,
    /// The ids whose digests do not describe the space, for that reason.
    pub unwritten: Vec<String>,
}

impl Writer {
    pub async fn write(&self, plan: Plan) -> Result<Outcome, IndexError> {
        let Plan {
            new,
            mut changed,
            outcome,
        } = plan;
        if new.is_empty() && changed.is_empty() {
            return Ok(outcome);
        }
        self.state.begin().await?;
        {
            let mut written = self.written.lock();
            written.report.updated += changed.len() as u64;
            if !self.is_empty {
                written
                    .added
                    .extend(new.iter().filter_map(Identity::of_record));
            }
        }
        let new = self.without_taken_ids(new, &mut changed).await?;
        Box::pin(self.update(changed, new)).await?;
        Ok(outcome)
    }

    /// A removed symbol that returns gets its memory back, and so does a placeholder without
    /// content. A memory with other content is left alone.
    async fn without_taken_ids(
        &self,
        new: Vec<Record>,
        changed: &mut Vec<Change>,
    ) -> Result<Vec<Record>, IndexError> {
        if self.is_empty {
            return Ok(new);
        }
        let taken = self
            .get(&Vec::from_iter(new.iter().map(|record| record.id.clone())))
            .await?;
        let taken: HashMap<&str, &Memory> = taken.iter().map(|it| (it.id.as_str(), it)).collect();
        let mut free = Vec::with_capacity(new.len());
        for record in new {
            match taken.get(record.id.as_str()) {
                None => free.push(record),
                Some(memory) if memory.content.is_empty() || is_live(memory) => {
                    self.written.lock().report.added += 1;
                    changed.push(Change {
                        record,
                        properties: true,
                        lines: true,
                        content: true,
                        links: true,
                        stored_links: None,
                    });
                }
                Some(_) => self.refuse(
                    &record.id,
                    "another memory has this id; forget it, or use another space",
                ),
            }
        }
        Ok(free)
    }

    pub async fn get(&self, ids: &[String]) -> Result<Vec<Memory>, IndexError> {
        let mut memories = Vec::new();
        for ids in ids.chunks(IDS_PER_GET) {
            let request = v1::GetRequest {
                ids: ids.to_vec(),
                ..Default::default()
            };
            memories.extend(self.space.get_with(request).await?.memories);
        }
        Ok(memories)
    }

    /// Memories come first, so an interrupted run leaves no association without its source.
    async fn create(&self, records: Vec<Record>) -> Result<(), IndexError> {
        let (mut memories, mut edges) = (Vec::with_capacity(records.len()), Vec::new());
        for record in records {
            let Some(content) = record.content else {
                self.is_stale.store(true, Ordering::Relaxed);
                continue;
            };
            edges.extend(
                record
                    .links
                    .into_iter()
                    .map(|link| edge_write(&record.id, link)),
            );
            memories.push(Memory {
                id: record.id,
                content,
                labels: vec![record.label.to_owned()],
                properties: owned(record.properties),
                ..Default::default()
            });
        }
        self.import_memories(memories).await?;
        self.written.lock().report.associations_written += edges.len() as u64;
        for (from, reason) in self.import_edges(edges).await? {
            self.refuse(&from, &reason);
        }
        Ok(())
    }

    async fn import_memories(&self, memories: Vec<Memory>) -> Result<(), IndexError> {
        let mut importer = self.space.importer();
        for batch in batches(memories, self.texts_per_batch()) {
            let (added, rejected) = store(&mut importer, Records::Memories(batch)).await?;
            for (id, reject) in rejected {
                self.refuse(&id, &reject.reason);
            }
            let counts = &mut self.written.lock().report;
            counts.added += added;
            counts.texts_written += added;
        }
        Ok(())
    }

    /// Returns the source and the reason of each association that was refused.
    pub async fn import_edges(
        &self,
        edges: Vec<EdgeWrite>,
    ) -> Result<Vec<(String, String)>, IndexError> {
        let (mut importer, mut refused) = (self.space.importer(), Vec::new());
        for edges in batches(edges, EDGES_PER_BATCH) {
            let (_, rejected) = store(&mut importer, Records::EdgeWrites(edges)).await?;
            refused.extend(rejected.into_iter().map(|(from, it)| (from, it.reason)));
        }
        Ok(refused)
    }

    /// Writes what makes the graph different first, and then the lines of what only moved.
    async fn update(&self, changed: Vec<Change>, new: Vec<Record>) -> Result<(), IndexError> {
        let (mut relinks, mut edits, mut moves) = (Vec::new(), Vec::new(), Vec::new());
        for mut change in changed {
            if change.content && change.record.content.is_none() {
                self.is_stale.store(true, Ordering::Relaxed);
                continue;
            }
            if change.links {
                let (id, known) = (change.record.id.clone(), change.stored_links);
                let links = std::mem::take(&mut change.record.links);
                relinks.push(async move { self.relink(&id, links, known).await }.boxed());
            }
            if change.properties || change.content {
                edits.push(self.edit_of(change.record, change.content));
            } else if change.lines {
                moves.push(move_of(change.record));
            }
        }
        let editing = self.update_memories(edits, self.texts_per_batch());
        futures::try_join!(self.create(new), concurrently(relinks), editing)?;
        self.update_memories(moves, MEMORIES_PER_BATCH).await?;
        Ok(())
    }

    fn edit_of(&self, record: Record, with_content: bool) -> UpdateRequest {
        let is_absent = |key: &&str| !record.properties.iter().any(|(set, _)| set == key);
        let content = record.content.filter(|_| with_content);
        self.written.lock().report.texts_written += u64::from(content.is_some());
        UpdateRequest {
            id: record.id,
            unset_embedding: content.as_ref().is_some_and(String::is_empty) && self.has_embedder,
            content,
            remove_labels: vec![label::REMOVED.to_owned()],
            add_labels: vec![record.label.to_owned()],
            unset_properties: property::derived()
                .filter(is_absent)
                .map(str::to_owned)
                .collect(),
            set_properties: owned(record.properties),
            ..Default::default()
        }
    }

    fn texts_per_batch(&self) -> usize {
        match self.has_embedder {
            true => EMBEDDED_MEMORIES_PER_BATCH,
            false => MEMORIES_PER_BATCH,
        }
    }

    /// Returns how many were updated. A refusal of one memory does not stop the run.
    async fn update_memories(
        &self,
        updates: Vec<UpdateRequest>,
        size: usize,
    ) -> Result<u64, IndexError> {
        let (mut importer, mut updated) = (self.space.importer(), 0);
        let weight = |it: &UpdateRequest| (it.encoded_len().max(BYTES_PER_BATCH / size)) as u64;
        for updates in super::jobs_of(updates, BYTES_PER_BATCH as u64, weight) {
            let (count, rejected) = store(&mut importer, Records::Updates(updates)).await?;
            updated += count;
            for (id, reject) in rejected {
                match reject.code.as_str() {
                    "UNKNOWN_MEMORY" => self.is_stale.store(true, Ordering::Relaxed),
                    _ => self.refuse(&id, &reject.reason),
                }
            }
        }
        Ok(updated)
    }

    /// Returns whether the memory was updated.
    pub async fn update_memory(&self, request: UpdateRequest) -> Result<bool, IndexError> {
        Ok(self.update_memories(vec![request], 1).await? == 1)
    }

    /// Makes the next run write the memory and its associations, whatever the cache says.
    pub fn write_again(&self, id: &str) {
        let mut written = self.written.lock();
        written.unwritten.push(id.to_owned());
        written.refused.insert(schema::file_id_of(id).to_owned());
    }

    pub fn refuse(&self, id: &str, reason: &str) {
        let mut written = self.written.lock();
        written.unwritten.push(id.to_owned());
        if written.refused.insert(schema::file_id_of(id).to_owned()) {
            written
                .report
                .warnings
                .push(format!("{id} was not written: {reason}"));
        }
    }
}

/// Returns how many memories were written, and each rejection with the id of its memory or source.
pub(super) async fn store(
    importer: &mut Importer,
    records: Records,
) -> Result<(u64, Vec<(String, v1::ImportReject)>), engram_client::Error> {
    let ids: Vec<String> = match &records {
        Records::Memories(all) => all.iter().map(|it| it.id.clone()).collect(),
        Records::Updates(all) => all.iter().map(|it| it.id.clone()).collect(),
        Records::Edges(all) => all.iter().map(|it| it.from.clone()).collect(),
        Records::EdgeWrites(all) => all.iter().map(|it| it.from.clone()).collect(),
        Records::Rows(_) | Records::Chunk(_) | Records::CheckedChunk(_) => Vec::new(),
    };
    let report = importer.store(records).await?;
    let id = |position: u32| ids.get(position as usize).cloned().unwrap_or_default();
    let rejected = report.rejected.into_iter().map(|it| (id(it.position), it));
    Ok((report.memories, rejected.collect()))
}

fn move_of(mut record: Record) -> UpdateRequest {
    (record.properties).retain(|(key, _)| property::LINES.contains(key));
    UpdateRequest {
        id: record.id,
        set_properties: owned(record.properties),
        ..Default::default()
    }
}

/// Runs calls, a bounded number at a time, and returns their results in any order.
pub(super) async fn concurrently<T>(
    calls: Vec<BoxFuture<'_, Result<T, IndexError>>>,
) -> Result<Vec<T>, IndexError> {
    stream::iter(calls)
        .buffer_unordered(CALLS_IN_FLIGHT)
        .try_collect()
        .await
}

fn batches<T>(items: Vec<T>, size: usize) -> Vec<Vec<T>> {
    super::jobs_of(items, size as u64, |_| 1)
}

fn owned(properties: Vec<(&str, v1::Value)>) -> HashMap<String, v1::Value> {
    properties
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

pub(super) fn edge_write(from: &str, link: Link) -> EdgeWrite {
    EdgeWrite {
        properties: link.properties(),
        from: from.to_owned(),
        to: link.to,
        relation: link.relation.to_owned(),
        weight: Some(link.weight),
        confidence: None,
        replace: true,
    }
}
