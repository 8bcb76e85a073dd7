//! Lays followed changes over the chunks of a base, so that a restore sees an ordinary backup of a later moment.
//!
//! The changes are held in memory. A chunk that they touch is made anew whenever it is read, so none is written to disk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use engram_proto::convert::{ChunkBuilder, decode_chunk, decode_record};
use engram_types::command::Op;
use engram_types::limits::CHUNK_RECORDS_MAX;
use engram_types::model::BackupKey;

use crate::restore::history::delta::{key_of, source_of};
use crate::segments::{LineState, Section, Segment, segment_id};
use crate::{
    Backup, BackupError, ChunkEntry, ChunkHash, Host, Identities, PartitionEntry, Repository,
    RepositoryError, StateName,
};

/// A new chunk ends with the record that brings it to this size.
const CHUNK_BYTES: usize = 1 << 20;

/// A space or a branch of the base.
pub struct Line<'a> {
    pub space: String,
    pub branch: Option<String>,
    pub tag: ChunkHash,
    pub state: &'a LineState,
}

/// A record as a chunk of its own, with the slot of its source. `None` if it is gone.
type Change = Option<(u16, Box<[u8]>)>;
type Changes = BTreeMap<BackupKey, Change>;

/// The changes, as one partition sees them: a record of another is as good as gone.
#[derive(Clone)]
struct Patch {
    changes: Arc<Changes>,
    slots: std::ops::Range<u32>,
}

pub fn apply(
    (repository, identities): (&dyn Repository, &Identities),
    backup: &mut Backup<'_>,
    lines: &[Line<'_>],
    host: &Host,
) -> Result<(), BackupError> {
    let mut changes = read_changes(repository, identities, lines, host)?;
    for line in lines {
        let Some(changes) = changes.remove(&line.tag).map(Arc::new) else {
            continue;
        };
        let starts = backup.contents.system.lines.get(&line.space);
        let starts = starts.map(|it| it.slot_starts.clone()).unwrap_or_default();
        let mut partitions = std::mem::take(state_of(backup, line));
        if starts.len() != partitions.len() {
            let message = format!(
                "the full backup does not tell the slots of space {}",
                line.space
            );
            return Err(BackupError::refused(message, "engram backup verify PLACE"));
        }
        for (at, partition) in partitions.iter_mut().enumerate() {
            let slots = starts[at]..starts.get(at + 1).copied().unwrap_or(u32::MAX);
            let changes = Arc::clone(&changes);
            Patch { changes, slots }.apply(backup, partition)?;
        }
        *state_of(backup, line) = partitions;
    }
    Ok(())
}

fn state_of<'b>(backup: &'b mut Backup<'_>, line: &Line<'_>) -> &'b mut Vec<PartitionEntry> {
    let (mut spaces, branch) = (
        backup.contents.manifest.spaces.iter_mut(),
        line.branch.clone(),
    );
    let space = spaces.find(|it| it.name == line.space);
    let state = space.and_then(|it| it.state_mut(&StateName::Newest { branch }));
    state.unwrap_or_else(|| unreachable!("the lines are those of this backup"))
}

fn read_changes(
    repository: &dyn Repository,
    identities: &Identities,
    lines: &[Line<'_>],
    host: &Host,
) -> Result<BTreeMap<ChunkHash, Changes>, BackupError> {
    let wanted = BTreeMap::from_iter(lines.iter().map(|it| (it.tag, &it.state.segments)));
    let present = BTreeSet::from_iter(repository.segments()?);
    let mut numbers = BTreeSet::new();
    for number in wanted.values().flat_map(|it| it.start..it.end) {
        if !present.contains(&number) {
            let message = format!(
                "the changes of {} are missing: they are past the retention, or were deleted",
                segment_id(number)
            );
            return Err(BackupError::refused(
                message,
                "engram backup list PLACE, and another --as-of",
            ));
        }
        numbers.insert(number);
    }
    let (mut all, step) = (
        BTreeMap::<_, Changes>::new(),
        host.step("read changes", Some(numbers.len() as u64)),
    );
    for number in numbers {
        let sections = Segment::read(repository, number)?.into_sections(identities)?;
        let mut rest = &sections[..];
        while !rest.is_empty() {
            let taken = Section::take_from(&mut rest).and_then(|section| {
                match wanted
                    .get(&section.line)
                    .is_some_and(|it| it.contains(&number))
                {
                    true => add_section(all.entry(section.line).or_default(), &section),
                    false => Some(()),
                }
            });
            taken.ok_or_else(|| {
                let message = format!(
                    "{} holds changes that this version cannot read",
                    segment_id(number)
                );
                BackupError::refused(message, "upgrade engram")
            })?;
        }
        step.inc(1);
    }
    Ok(all)
}

fn add_section(changes: &mut Changes, section: &Section<'_>) -> Option<()> {
    for op in decode_chunk(section.written, usize::MAX).ok()? {
        let mut record = ChunkBuilder::default();
        record.push(&op);
        let slot = source_of(&op)?.hash_slot().0;
        changes.insert(key_of(&op)?, Some((slot, record.finish().into())));
    }
    let removed: Vec<BackupKey> = decode_record(section.removed).ok()?;
    changes.extend(removed.into_iter().map(|key| (key, None)));
    Some(())
}

/// The records of a chunk of the base.
fn read(
    backup: &Backup<'_>,
    chunk: Option<ChunkHash>,
) -> Result<BTreeMap<BackupKey, Op>, RepositoryError> {
    let Some(hash) = chunk else {
        return Ok(BTreeMap::new());
    };
    let ops = decode_chunk(&backup.stored_chunk(hash)?, CHUNK_RECORDS_MAX);
    let ops = ops.map_err(|_| RepositoryError::DamagedChunk { hash })?;
    Ok(ops
        .into_iter()
        .filter_map(|op| Some((key_of(&op)?, op)))
        .collect())
}

type Keys = (Bound<BackupKey>, Bound<BackupKey>);

impl Patch {
    /// The records in a range of keys, in order, of which `stored` are those that the base has.
    fn merged<'a>(
        &'a self,
        stored: &'a BTreeMap<BackupKey, Op>,
        keys: &Keys,
    ) -> impl Iterator<Item = (&'a BackupKey, Op)> + use<'a> {
        let unchanged = stored
            .range(keys.clone())
            .filter(|it| !self.changes.contains_key(it.0));
        let written = self
            .changes
            .range(keys.clone())
            .filter_map(|(key, change)| {
                let (_, record) = change
                    .as_ref()
                    .filter(|it| self.slots.contains(&it.0.into()))?;
                let op = decode_chunk(record, 1).ok().and_then(|mut it| it.pop());
                Some((
                    key,
                    op.unwrap_or_else(|| unreachable!("it was encoded here")),
                ))
            });
        let (mut unchanged, mut written) = (unchanged.peekable(), written.peekable());
        std::iter::from_fn(move || {
            let next = unchanged.next_if(|it| written.peek().is_none_or(|other| it.0 < other.0));
            next.map(|(key, op)| (key, op.clone()))
                .or_else(|| written.next())
        })
    }

    fn apply(
        &self,
        backup: &mut Backup<'_>,
        partition: &mut PartitionEntry,
    ) -> Result<(), RepositoryError> {
        let (before, mut start) = (std::mem::take(&mut partition.chunks), Bound::Unbounded);
        // The last range has no chunk of the base.
        for chunk in before.into_iter().map(Some).chain([None]) {
            let hash = chunk.as_ref().map(|it| it.hash);
            let stored = read(backup, hash)?;
            let end = stored.last_key_value().map(|it| it.0.clone());
            let keys = (start, end.clone().map_or(Bound::Unbounded, Bound::Included));
            start = end.map_or(Bound::Unbounded, Bound::Excluded);
            let is_touched = self.changes.range(keys.clone()).any(|(key, change)| {
                stored.contains_key(key)
                    || change
                        .as_ref()
                        .is_some_and(|it| self.slots.contains(&it.0.into()))
            });
            match is_touched {
                true => partition
                    .chunks
                    .extend(self.cut(backup, (hash, &stored), &keys)),
                false => partition.chunks.extend(chunk),
            }
        }
        partition.memories = partition.chunks.iter().map(|it| it.memories).sum();
        partition.edges = partition.chunks.iter().map(|it| it.edges).sum();
        Ok(())
    }

    /// Cuts the records in a range into chunks, and tells the backup how to make each.
    fn cut(
        &self,
        backup: &mut Backup<'_>,
        (source, stored): (Option<ChunkHash>, &BTreeMap<BackupKey, Op>),
        keys: &Keys,
    ) -> Vec<ChunkEntry> {
        let (mut records, mut entries) = (self.merged(stored, keys).peekable(), Vec::new());
        while let Some(first) = records.peek().map(|it| it.0) {
            let (mut chunk, mut last, mut memories) = (ChunkBuilder::default(), first, 0);
            while chunk.bytes() < CHUNK_BYTES
                && chunk.records() < CHUNK_RECORDS_MAX
                && let Some((key, op)) = records.next()
            {
                chunk.push(&op);
                (last, memories) = (
                    key,
                    memories + u64::from(matches!(key, BackupKey::Memory(_))),
                );
            }
            let (edges, bytes) = (chunk.records() as u64 - memories, chunk.finish());
            let hash = ChunkHash::of(&bytes);
            entries.push(ChunkEntry {
                hash,
                bytes: bytes.len() as u64,
                memories,
                edges,
            });
            let (patch, keys) = (
                self.clone(),
                (
                    Bound::Included(first.clone()),
                    Bound::Included(last.clone()),
                ),
            );
            backup.derive_chunk(
                hash,
                Box::new(move |backup| {
                    let (stored, mut chunk) = (read(backup, source)?, ChunkBuilder::default());
                    patch
                        .merged(&stored, &keys)
                        .for_each(|(_, op)| _ = chunk.push(&op));
                    Ok(chunk.finish())
                }),
            );
        }
        entries
    }
}
