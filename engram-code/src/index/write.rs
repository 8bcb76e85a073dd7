//! Writes a [`Plan`]. New memories go in large batches. An existing one is updated by itself, which
//! is atomic and keeps what a person added to it.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use engram_client::types::neighbors_request::Direction;
use engram_client::types::{self as v1, EdgeWrite, Memory, UpdateRequest};
use engram_client::{ErrorKind, SpaceClient};
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::plan::{Change, Outcome, Plan};
use super::record::{Link, Record};
use super::renames::Identity;
use super::state::StateWriter;
use super::stored::is_live;
use super::{IndexError, Report, authored};
use crate::schema::{self, label, property};

const MEMORIES_PER_BATCH: usize = 2_048;
/// Small enough for a slow model to finish all batches in flight within the server's time limit.
const EMBEDDED_MEMORIES_PER_BATCH: usize = 64;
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
        let updates = changed
            .into_iter()
            .map(|change| Box::pin(self.update(change)) as BoxFuture<_>);
        futures::try_join!(self.create(new), concurrently(updates.collect()))?;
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
                        content: true,
                        links: true,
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
                values: owned(record.properties),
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
        let size = if self.has_embedder {
            EMBEDDED_MEMORIES_PER_BATCH
        } else {
            MEMORIES_PER_BATCH
        };
        let mut importer = self.space.importer();
        for batch in batches(memories, size) {
            let ids = Vec::from_iter(batch.iter().map(|memory| memory.id.clone()));
            let mut reports = importer.send(batch, Vec::new()).await?;
            reports.extend(importer.finish().await?);
            for report in reports {
                for reject in &report.rejected {
                    ids.get(reject.position as usize)
                        .inspect(|id| self.refuse(id, &reject.reason));
                }
                let counts = &mut self.written.lock().report;
                counts.added += report.memories;
                counts.texts_written += report.memories;
            }
        }
        Ok(())
    }

    /// Returns the source and the reason of each association that was refused.
    pub async fn import_edges(
        &self,
        edges: Vec<EdgeWrite>,
    ) -> Result<Vec<(String, String)>, IndexError> {
        let mut refused = Vec::new();
        for edges in batches(edges, EDGES_PER_BATCH) {
            let sources = Vec::from_iter(edges.iter().map(|edge| edge.from.clone()));
            let ack = self
                .space
                .import_edges(v1::ImportEdgesRequest {
                    edges,
                    ..Default::default()
                })
                .await?;
            let source =
                |position: u32| sources.get(position as usize).cloned().unwrap_or_default();
            refused.extend(
                ack.rejected
                    .into_iter()
                    .map(|it| (source(it.position), it.reason)),
            );
        }
        Ok(refused)
    }

    async fn update(&self, change: Change) -> Result<(), IndexError> {
        let Change {
            record,
            properties,
            content,
            links,
        } = change;
        if content && record.content.is_none() {
            self.is_stale.store(true, Ordering::Relaxed);
            return Ok(());
        }
        let relinking = async {
            match links {
                true => self.relink(&record.id, record.links).await,
                false => Ok(()),
            }
        };
        let updating = async {
            if !properties && !content {
                return Ok(());
            }
            let is_absent = |key: &&str| !record.properties.iter().any(|(set, _)| set == key);
            let content = record.content.filter(|_| content);
            self.written.lock().report.texts_written += u64::from(content.is_some());
            let request = UpdateRequest {
                id: record.id.clone(),
                unset_embedding: content.as_ref().is_some_and(String::is_empty)
                    && self.has_embedder,
                content,
                remove_labels: vec![label::REMOVED.to_owned()],
                add_labels: vec![record.label.to_owned()],
                unset_properties: property::DERIVED
                    .into_iter()
                    .filter(is_absent)
                    .map(str::to_owned)
                    .collect(),
                set_properties: owned(record.properties),
                ..Default::default()
            };
            self.update_memory(request).await.map(drop)
        };
        futures::try_join!(relinking, updating).map(drop)
    }

    /// Returns whether the memory was updated. A refusal of this one memory does not stop the run.
    pub async fn update_memory(&self, request: UpdateRequest) -> Result<bool, IndexError> {
        let id = request.id.clone();
        match self.space.update(request).await {
            Ok(_) => return Ok(true),
            Err(error) if error.code == "UNKNOWN_MEMORY" => {
                self.is_stale.store(true, Ordering::Relaxed)
            }
            Err(error) if is_about_one_memory(&error) => self.refuse(&id, &error.message),
            Err(error) => return Err(error.into()),
        }
        Ok(false)
    }

    /// Replaces the derived associations of a memory. One that a person has added to first gets
    /// another source, which the replacement respects.
    pub async fn relink(&self, id: &str, links: Vec<Link>) -> Result<(), IndexError> {
        let (edges, _) = authored::edges(&self.space, id, Direction::Out).await?;
        let shared = edges.iter().filter(|edge| schema::is_derived(edge));
        let claims = shared
            .flat_map(|edge| authored::copy(edge, &edge.from, &edge.to))
            .collect();
        if let Some((_, reason)) = self.import_edges(claims).await?.first() {
            self.refuse(id, reason);
            return Ok(());
        }
        self.written.lock().report.associations_written += links.len() as u64;
        let edge = |link: Link| v1::SourcedEdge {
            properties: link.properties(),
            to: link.to,
            relation: link.relation.to_owned(),
            weight: Some(link.weight),
            confidence: None,
        };
        let request = v1::ReplaceEdgesRequest {
            from: id.to_owned(),
            source: schema::SOURCE.to_owned(),
            edges: links.into_iter().map(edge).collect(),
            ..Default::default()
        };
        match self.space.replace_edges(request).await {
            Err(error) if is_about_one_memory(&error) => self.refuse(id, &error.message),
            replaced => drop(replaced?),
        }
        Ok(())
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

fn is_about_one_memory(error: &engram_client::Error) -> bool {
    error.kind == ErrorKind::Invalid || error.code == "CHUNKED_DOCUMENT"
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

fn edge_write(from: &str, link: Link) -> EdgeWrite {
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
