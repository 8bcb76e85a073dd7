//! Takes a space or a branch from one state of a backup to the next.

use std::collections::{BTreeMap, BTreeSet};

use engram_client::{Records, SpaceClient, plain_json, types as v1};
use engram_proto::convert::ChunkBuilder;
use engram_seams::Seams;
use engram_types::command::Op;
use engram_types::history::Cursor;
use engram_types::model::MemoryId;
use engram_types::scope::split_id;
use engram_types::transaction::is_schema_id;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::delta::{Delta, edge_of, key_of, part, read};
use crate::host::Step;
use crate::restore::Restored;
use crate::{Backup, BackupError, ChunkEntry, ChunkHash, PartitionEntry};

const REMOVALS_IN_FLIGHT: usize = 64;
/// The nodes' clocks may be this far ahead, and a step may take this long.
const EXPIRY_MARGIN_MILLIS: u64 = 10 * 60 * 1_000;
/// How often expired memories are written before a point is pinned without some of them.
const EXPIRED_ATTEMPTS: usize = 5;

pub struct Writer<'a> {
    pub backup: &'a Backup<'a>,
    pub seams: &'a Seams,
    /// In a space with text, forgetting a memory also forgets its chunks and its unused names.
    pub has_text: bool,
    pub step: Step<'a>,
    pub restored: Restored,
    /// The memories that have an expiry, in each chunk that was searched for them.
    pub expiries: BTreeMap<ChunkHash, Vec<(MemoryId, u64)>>,
}

fn chunks(state: &[PartitionEntry]) -> impl Iterator<Item = &ChunkEntry> {
    state.iter().flat_map(|partition| &partition.chunks)
}

impl Writer<'_> {
    /// Can be repeated after an interruption.
    pub async fn advance(
        &mut self,
        line: &SpaceClient,
        before: Option<&[PartitionEntry]>,
        after: &[PartitionEntry],
    ) -> Result<(), BackupError> {
        let Some(before) = before else {
            return self.send(line, chunks(after), |_| true).await;
        };
        let delta = Delta::between(self.backup, before, after)?;
        remove(line, &delta).await?;
        if self.has_text && !delta.forgotten.is_empty() {
            return self.send(line, chunks(after), |_| true).await;
        }
        let changed = chunks(after).filter(|chunk| delta.chunks.contains(&chunk.hash));
        let is_written = |op: &Op| key_of(op).is_some_and(|key| delta.written.contains(&key));
        self.send(line, changed, is_written).await
    }

    /// The line as it is now, which is `state`, with the time that the point had.
    ///
    /// A point shows the memories that have expired since its time. The cluster removes those soon
    /// after they are written, so they are written last, and looked for at the cursor.
    pub async fn point(
        &mut self,
        line: &SpaceClient,
        state: &[PartitionEntry],
        millis: u64,
    ) -> Result<SpaceClient, BackupError> {
        let (expired, mut attempts) = (self.expired(state, millis)?, 0);
        loop {
            let mut cursor = Cursor::parse(&line.cursor().await?).ok_or_else(|| {
                BackupError::refused("the cluster's cursors have an unknown format", "")
            })?;
            cursor.millis = millis;
            let point = line.as_of(&cursor.to_string());
            let missing = missing(&point, &expired).await?;
            // Before the first attempt, a memory may have been written after its out-edges.
            if expired.is_empty() || (attempts > 0 && missing == 0) || attempts == EXPIRED_ATTEMPTS
            {
                self.restored.expired += missing;
                return Ok(point);
            }
            attempts += 1;
            let is_memory = |op: &Op| op.memory().is_some_and(|it| expired.contains(&it.id));
            let with_memories = chunks(state).filter(|chunk| chunk.memories > 0);
            let memories = self.select(with_memories, is_memory)?;
            let is_edge = |op: &Op| {
                edge_of(op).is_some_and(|it| expired.contains(&it.from) || expired.contains(&it.to))
            };
            let edges = self.select(chunks(state).filter(|chunk| chunk.edges > 0), is_edge)?;
            // Writing over an expired memory removes its associations, so they follow it.
            self.import(line, memories.into_iter().map(Ok)).await?;
            self.import(line, edges.into_iter().map(Ok)).await?;
        }
    }

    /// The memories of a state that were visible at `millis`, and that the cluster may remove by now.
    fn expired(
        &mut self,
        state: &[PartitionEntry],
        millis: u64,
    ) -> Result<BTreeSet<MemoryId>, BackupError> {
        let horizon = self.seams.clock.wall_millis() + EXPIRY_MARGIN_MILLIS;
        let mut expired = BTreeSet::new();
        for chunk in chunks(state).filter(|chunk| chunk.memories > 0) {
            if !self.expiries.contains_key(&chunk.hash) {
                let ops = read(self.backup, chunk)?;
                let memories = ops.iter().filter_map(Op::memory);
                let expiries =
                    memories.filter_map(|it| Some((it.id.clone(), it.expires_at_millis?)));
                self.expiries.insert(chunk.hash, expiries.collect());
            }
            let due = self.expiries[&chunk.hash].iter();
            let due = due.filter(|(_, at)| millis < *at && *at <= horizon);
            expired.extend(due.map(|(id, _)| id.clone()));
        }
        Ok(expired)
    }

    fn select<'c>(
        &self,
        chunks: impl Iterator<Item = &'c ChunkEntry>,
        keep: impl Fn(&Op) -> bool,
    ) -> Result<Vec<ChunkBuilder>, BackupError> {
        chunks
            .map(|chunk| part(self.backup, chunk, &keep))
            .collect()
    }

    async fn send<'c>(
        &mut self,
        line: &SpaceClient,
        chunks: impl Iterator<Item = &'c ChunkEntry>,
        keep: impl Fn(&Op) -> bool,
    ) -> Result<(), BackupError> {
        let backup = self.backup;
        let parts = chunks.map(|chunk| part(backup, chunk, &keep));
        self.import(line, parts).await
    }

    async fn import(
        &mut self,
        line: &SpaceClient,
        parts: impl Iterator<Item = Result<ChunkBuilder, BackupError>>,
    ) -> Result<(), BackupError> {
        let mut expected = self.restored.answered();
        let chunks = stream::iter(parts)
            .try_filter(|part| std::future::ready(part.records() > 0))
            .inspect_ok(|part| expected += part.records() as u64)
            .map_ok(|part| Records::Chunk(part.finish().into()));
        self.restored
            .load(line, chunks.boxed_local(), &self.step)
            .await?;
        self.restored.check_answered(expected)
    }
}

async fn remove(line: &SpaceClient, delta: &Delta) -> Result<(), BackupError> {
    let dissociate = async |edge: &v1::EdgeRef| {
        let request = v1::DissociateRequest {
            edge: Some(edge.clone()),
            // After a local removal, the log would refuse the new version.
            durability: v1::Durability::Majority.into(),
            ..Default::default()
        };
        line.dissociate(request).await?;
        Ok::<_, BackupError>(())
    };
    let edges = stream::iter(&delta.dissociated).map(Ok);
    edges
        .try_for_each_concurrent(REMOVALS_IN_FLIGHT, dissociate)
        .await?;
    let forget = async |id: &MemoryId| match is_schema_id(id.as_str()) {
        true => Box::pin(drop_schema(line, split_id(id.as_str()).0)).await,
        false => {
            let request = v1::ForgetRequest {
                id: id.to_string(),
                replay: true,
                ..Default::default()
            };
            line.forget_with(request).await.map(drop)
        }
    };
    let memories = stream::iter(&delta.forgotten).map(Ok);
    Ok(memories
        .try_for_each_concurrent(REMOVALS_IN_FLIGHT, forget)
        .await?)
}

/// Only statements change a schema. Its record goes with the last definition.
async fn drop_schema(line: &SpaceClient, scope: Option<&str>) -> Result<(), engram_client::Error> {
    let space = scope.map_or_else(|| line.clone(), |scope| line.scope(scope));
    // Each statement rewrites the schema, so this one drops all but a few kinds of index.
    space.query("CALL apoc.schema.assert({}, {})").await?;
    for (all, one) in [("CONSTRAINTS", "CONSTRAINT"), ("INDEXES", "INDEX")] {
        let listed = space
            .query(format!("SHOW {all} YIELD name").as_str())
            .await?;
        for name in listed
            .rows
            .iter()
            .flat_map(|row| &row.values)
            .map(plain_json)
        {
            let name = name.as_str().unwrap_or_default().replace('`', "``");
            let statement = format!("DROP {one} `{name}` IF EXISTS");
            space.query(statement.as_str()).await?;
        }
    }
    Ok(())
}

/// How many of the memories a point does not show.
async fn missing(point: &SpaceClient, ids: &BTreeSet<MemoryId>) -> Result<u64, BackupError> {
    let ids = Vec::from_iter(ids.iter().map(|id| id.as_str().to_owned()));
    let missing = point.missing(&ids, v1::Consistency::Linearizable).await?;
    Ok(missing.len() as u64)
}
