//! The change log of a recorded load: its memories, then the edges that join them, then the hashes behind the numbers.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_sort::Merge;

use super::LOAD_SEQUENCE;
use super::history::add_digest;
use super::jobs::{LoadPart, Record, Source};
use super::memories::hash_of;
use crate::by_hash::{buckets_of, fetch_buckets, find_in_buckets};
use crate::checkpoint::scaled;
use crate::history::Subject;
use crate::keys::{self, history::Table};
use crate::partition::{ENTRIES_PER_RECORD, HASHES_POSITION, LogEntry, Numbered, loaded_changes};
use crate::planted::Limit;
use crate::types::{ClientId, Hlc, MemoryHash, PartitionId, Relation};

/// The loader holds 17 bytes for each memory that has a number. The log names later ones by their hashes.
const NUMBERED_MEMORIES: Limit = scaled(1 << 23, 280);

pub struct ChangeLog {
    partition: PartitionId,
    writer: ClientId,
    stamp: Hlc,
    /// Those without a number.
    memories: Merge,
    edges: Merge,
    hashes: Vec<[u8; 16]>,
    buckets: Vec<u32>,
    /// How many of `hashes` the log has as changes so far.
    listed: usize,
    /// How many it has as hashes.
    stored: usize,
    /// The position of the last record of changes. Position 0 is left to [`dated`](super::dated).
    position: u32,
    /// Set at the end. A source without a number drops it.
    needs_no_undos: Option<Arc<AtomicBool>>,
}

/// Consecutive edges whose sources have numbers.
#[derive(Default)]
struct EdgeRun {
    relations: Vec<Relation>,
    /// The distance from the last source, and the position in `relations`.
    steps: Vec<(u32, usize)>,
    source: u32,
    targets: Vec<MemoryHash>,
}

impl EdgeRun {
    /// `rest` is the edge's name after its source. `None` if that is malformed.
    fn push(&mut self, source: u32, rest: &[u8]) -> Option<()> {
        let (target, relation) = rest.split_first_chunk::<16>()?;
        let known = (self.relations.iter()).position(|it| it.as_str().as_bytes() == relation);
        let place = known.unwrap_or(self.relations.len());
        if known.is_none() {
            self.relations
                .push(Relation::new(str::from_utf8(relation).ok()?)?);
        }
        self.steps.push((source - self.source, place));
        self.source = source;
        self.targets.push(MemoryHash(*target));
        Some(())
    }
}

fn entry(numbered: Numbered) -> LogEntry {
    LogEntry::Numbered(Box::new(numbered))
}

impl ChangeLog {
    pub fn new(
        (partition, writer): (PartitionId, ClientId),
        stamp: Hlc,
        mut memories: Merge,
        edges: Merge,
        needs_no_undos: Arc<AtomicBool>,
    ) -> io::Result<Self> {
        let (mut hashes, mut key) = (Vec::new(), Vec::new());
        while hashes.len() < NUMBERED_MEMORIES.get() && memories.next_group(&mut key, |_| Ok(()))? {
            hashes.push(hash_of(&key)?.0);
        }
        Ok(Self {
            partition,
            writer,
            stamp,
            memories,
            edges,
            buckets: buckets_of(&hashes),
            hashes,
            listed: 0,
            stored: 0,
            position: 0,
            needs_no_undos: Some(needs_no_undos),
        })
    }

    fn close(&self, run: EdgeRun) -> Option<LogEntry> {
        if run.steps.is_empty() {
            return None;
        }
        let (mut targets, mut other_targets) = (Vec::with_capacity(run.steps.len()), Vec::new());
        fetch_buckets(&self.hashes, &self.buckets, &run.targets);
        for hash in run.targets {
            let number = find_in_buckets(&self.hashes, &self.buckets, hash);
            targets.push(number.map_or(0, |it| it + 1));
            other_targets.extend(number.is_none().then_some(hash));
        }
        let count = run.relations.len() as u64;
        let step = |(distance, place): (u32, usize)| u64::from(distance) * count + place as u64;
        Some(entry(Numbered::Edges {
            relations: run.relations,
            steps: run.steps.into_iter().map(step).collect(),
            targets,
            other_targets,
        }))
    }

    /// The changes of one record.
    fn next_changes(&mut self, key: &mut Vec<u8>) -> io::Result<Vec<LogEntry>> {
        let (size, first, mut entries) = (ENTRIES_PER_RECORD.get(), self.listed, Vec::new());
        self.listed = self.hashes.len().min(first + size);
        if first < self.listed {
            entries.push(entry(Numbered::Memories(first as u32..self.listed as u32)));
        }
        let mut count = self.listed - first;
        while count < size && self.memories.next_group(key, |_| Ok(()))? {
            entries.push(LogEntry::Changed(Subject::Memory(hash_of(key)?), None));
            count += 1;
        }
        let (mut run, invalid) = (EdgeRun::default(), io::ErrorKind::InvalidData);
        while count < size && self.edges.next_group(key, |_| Ok(()))? {
            let (from, rest) = key.split_first_chunk::<16>().ok_or(invalid)?;
            let source = match self.hashes.get(run.source as usize) == Some(from) {
                true => Some(run.source),
                false => find_in_buckets(&self.hashes, &self.buckets, MemoryHash(*from)),
            };
            if let Some(source) = source {
                run.push(source, rest).ok_or(invalid)?;
            } else {
                // It may have an undo record, which a trim finds by this entry.
                self.needs_no_undos = None;
                let edge = keys::history::parse_edge_name(Table::Edges, key).ok_or(invalid)?;
                entries.extend(self.close(std::mem::take(&mut run)));
                entries.push(LogEntry::Changed(Subject::Edge(edge), None));
            }
            count += 1;
        }
        entries.extend(self.close(run));
        Ok(entries)
    }
}

impl Source for ChangeLog {
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool> {
        let size = ENTRIES_PER_RECORD.get();
        let mut entries = self.next_changes(&mut record.group)?;
        let position = if entries.is_empty() {
            let first = self.stored;
            self.stored = self.hashes.len().min(first + size);
            if first == self.stored {
                if let Some(flag) = &self.needs_no_undos {
                    flag.store(true, Ordering::Relaxed);
                }
                return Ok(false);
            }
            let hashes = self.hashes[first..self.stored].iter().rev();
            entries.push(entry(Numbered::Hashes(hashes.copied().collect())));
            HASHES_POSITION + first as u32
        } else {
            self.position += size as u32;
            if self.position > HASHES_POSITION - size as u32 {
                return Err(io::Error::other(
                    "one partition has more rows than its history can number",
                ));
            }
            self.position
        };
        record.key = keys::history::log(self.partition, LOAD_SEQUENCE, position);
        record.value = loaded_changes(self.writer, self.stamp, entries);
        add_digest(record, part);
        Ok(true)
    }
}
