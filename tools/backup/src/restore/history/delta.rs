//! What must be removed and written to get from one state of a backup to another.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use engram_client::types as v1;
use engram_proto::convert::ChunkBuilder;
use engram_types::command::{Op, RestoreEdge};
use engram_types::model::BackupKey;
use engram_types::model::{EdgeKey, MemoryId};

use crate::inspect::checked_chunk;
use crate::{Backup, BackupError, ChunkEntry, ChunkHash, PartitionEntry};

/// A restore leaves an existing record alone, so one that changed is removed and written again.
/// All removals come before all writes.
#[derive(Default)]
pub struct Delta {
    pub forgotten: Vec<MemoryId>,
    pub dissociated: Vec<v1::EdgeRef>,
    /// Includes the out-edges of the forgotten memories, which go with them.
    pub written: BTreeSet<BackupKey>,
    /// The chunks that hold the written records.
    pub chunks: BTreeSet<ChunkHash>,
    removed_edges: Vec<EdgeKey>,
}

pub fn edge_of(op: &Op) -> Option<&RestoreEdge> {
    match op {
        Op::RestoreEdge(edge) | Op::RestoreEdgeWithProperties(edge, _) => Some(edge),
        _ => None,
    }
}

/// The memory, or the source of the association, which decides a record's partition and scope.
pub fn source_of(op: &Op) -> Option<&MemoryId> {
    (op.memory().map(|it| &it.id)).or_else(|| edge_of(op).map(|it| &it.from))
}

/// `None` for an operation that no chunk holds.
pub fn key_of(op: &Op) -> Option<BackupKey> {
    let memory = op
        .memory()
        .map(|memory| BackupKey::Memory(memory.id.hash()));
    let edge = || edge_of(op).map(|it| EdgeKey::of(&it.from, &it.to, &it.relation));
    memory.or_else(|| edge().map(BackupKey::Edge))
}

pub fn read(backup: &Backup<'_>, chunk: &ChunkEntry) -> Result<Vec<Op>, BackupError> {
    match checked_chunk(backup, chunk) {
        Ok(ops) => Ok(ops),
        Err(error) => {
            let message = format!("chunk {}: {}", chunk.hash, error.unless_unreachable()?);
            let next = "engram backup verify PLACE";
            Err(BackupError::refused(message, next))
        }
    }
}

/// Some records of a chunk, as a chunk.
pub fn part(
    backup: &Backup<'_>,
    chunk: &ChunkEntry,
    keep: impl Fn(&Op) -> bool,
) -> Result<ChunkBuilder, BackupError> {
    let mut part = ChunkBuilder::default();
    for op in read(backup, chunk)?.iter().filter(|op| keep(op)) {
        part.push(op);
    }
    Ok(part)
}

struct Record {
    key: BackupKey,
    op: Op,
    chunk: ChunkHash,
}

/// The records of a partition in key order, without the chunks that another state has too.
struct Records<'a> {
    backup: &'a Backup<'a>,
    /// Both in reverse order.
    chunks: Vec<&'a ChunkEntry>,
    records: Vec<Record>,
}

impl<'a> Records<'a> {
    fn new(backup: &'a Backup<'a>, own: &'a PartitionEntry, other: &PartitionEntry) -> Self {
        let shared = BTreeSet::from_iter(other.chunks.iter().map(|chunk| chunk.hash));
        let chunks = own.chunks.iter().rev();
        Self {
            backup,
            chunks: chunks.filter(|it| !shared.contains(&it.hash)).collect(),
            records: Vec::new(),
        }
    }

    fn peek(&mut self) -> Result<Option<&BackupKey>, BackupError> {
        while self.records.is_empty()
            && let Some(entry) = self.chunks.pop()
        {
            let (ops, chunk) = (read(self.backup, entry)?.into_iter(), entry.hash);
            let record = |op| key_of(&op).map(|key| Record { key, op, chunk });
            self.records.extend(ops.rev().filter_map(record));
        }
        Ok(self.records.last().map(|record| &record.key))
    }
}

impl Delta {
    pub fn between(
        backup: &Backup<'_>,
        before: &[PartitionEntry],
        after: &[PartitionEntry],
    ) -> Result<Self, BackupError> {
        let mut delta = Self::default();
        for (before, after) in before.iter().zip(after) {
            let first = delta.forgotten.len();
            delta.compare(
                Records::new(backup, before, after),
                Records::new(backup, after, before),
            )?;
            let sources = BTreeSet::from_iter(delta.forgotten[first..].iter().map(MemoryId::hash));
            let with_edges = after.chunks.iter().filter(|chunk| chunk.edges > 0);
            for chunk in with_edges.filter(|_| !sources.is_empty()) {
                for key in read(backup, chunk)?.iter().filter_map(key_of) {
                    if matches!(&key, BackupKey::Edge(edge) if sources.contains(&edge.from)) {
                        delta.write(key, chunk.hash);
                    }
                }
            }
        }
        Ok(delta)
    }

    /// The associations that are removed (`false`), then those that are written (`true`).
    pub(crate) fn into_edges(self) -> impl Iterator<Item = (EdgeKey, bool)> {
        let removed = self.removed_edges.into_iter().map(|key| (key, false));
        removed.chain(self.written.into_iter().filter_map(|key| match key {
            BackupKey::Edge(key) => Some((key, true)),
            BackupKey::Memory(_) => None,
        }))
    }

    fn compare(
        &mut self,
        mut before: Records<'_>,
        mut after: Records<'_>,
    ) -> Result<(), BackupError> {
        loop {
            let order = match (before.peek()?, after.peek()?) {
                (None, None) => return Ok(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(old), Some(new)) => old.cmp(new),
            };
            let old = before.records.pop_if(|_| order.is_le());
            let new = after.records.pop_if(|_| order.is_ge());
            if old.as_ref().map(|it| &it.op) == new.as_ref().map(|it| &it.op) {
                continue;
            }
            if let Some(old) = old {
                self.remove(old);
            }
            if let Some(new) = new {
                self.write(new.key, new.chunk);
            }
        }
    }

    fn remove(&mut self, Record { key, op, .. }: Record) {
        self.forgotten.extend(op.memory().map(|it| it.id.clone()));
        if let (BackupKey::Edge(key), Some(edge)) = (key, edge_of(&op)) {
            self.removed_edges.push(key);
            self.dissociated.push(v1::EdgeRef {
                from: edge.from.as_str().to_owned(),
                to: edge.to.as_str().to_owned(),
                relation: edge.relation.as_str().to_owned(),
            });
        }
    }

    fn write(&mut self, key: BackupKey, chunk: ChunkHash) {
        self.written.insert(key);
        self.chunks.insert(chunk);
    }
}
