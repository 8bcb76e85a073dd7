//! Links the vectors with the engine's own index, and writes them.
//!
//! The graph is a function of the vectors and their order. So it is the one that a partition has, unless vectors have died there.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use engram_core::index::{Crew, NewVector, PartitionIndex, VectorId};
use engram_core::types::{IndexCodes, MemoryHash, Sequence, SpaceConfig};

use super::body::Body;
use super::rows::Rows;
use super::sorter::Sorter;
use crate::format::{NO_SLOT, Row, Table, VectorTables};

/// One thread for each core.
struct Threads(usize);

impl Crew for Threads {
    fn run(&self, pieces: usize, work: &(dyn Fn(usize) + Sync)) {
        let next = AtomicUsize::new(0);
        let take_turns = || {
            std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed))
                .take_while(|it| *it < pieces)
                .for_each(work)
        };
        std::thread::scope(|scope| {
            for _ in 1..self.0.min(pieces) {
                scope.spawn(take_turns);
            }
            take_turns();
        });
    }
}

/// `vectors` has each embedding under a key that ends with its memory's hash. Also returns the column of slots.
pub fn write(
    vectors: Sorter,
    config: &SpaceConfig,
    rows: &Rows,
    body: &mut Body,
) -> io::Result<(VectorTables, Table)> {
    let index = PartitionIndex::new(config.index, config.dimension.max(1), config.metric);
    let (embeddings, sequence, mut owners) = (body.bytes, Sequence(1), Vec::new());
    vectors.drain(|key, bytes| {
        let owner = MemoryHash(key.last_chunk().copied().unwrap_or_default());
        let components =
            &Vec::from_iter(bytes.as_chunks().0.iter().copied().map(f32::from_le_bytes));
        if components.len() != config.dimension as usize {
            return Err(io::Error::other(
                "the space is changing its model; pack it when that has finished",
            ));
        }
        index.insert(NewVector {
            id: VectorId(owners.len() as u64),
            owner,
            sequence,
            components,
        });
        owners.push(rows.row_of(owner)?);
        if config.index.codes() == IndexCodes::F32 {
            Ok(())
        } else {
            body.block(bytes)
        }
    })?;
    assert!(index.applied(sequence).is_none(), "no vector has died");
    let threads = Threads(std::thread::available_parallelism().map_or(1, usize::from));
    while let Some(job) = index.next_job() {
        index.commit(index.run_with(&job, &threads));
    }
    let (head, nodes) = (index.head(), body.bytes);
    let upper = write_graph(&index, config.index.m as usize, &owners, body)?;
    let mut slots = vec![
        NO_SLOT;
        if owners.is_empty() {
            0
        } else {
            rows.totals.rows as usize
        }
    ];
    (0..)
        .zip(owners)
        .for_each(|(slot, row)| slots[row as usize] = slot);
    Ok((
        VectorTables {
            head,
            nodes,
            upper,
            embeddings,
        },
        body.column(&slots)?,
    ))
}

/// Returns the offset of the upper lists.
fn write_graph(
    index: &PartitionIndex,
    m: usize,
    owners: &[Row],
    body: &mut Body,
) -> io::Result<u64> {
    let padded = |mut words: Vec<u32>, length| {
        words.resize(length, NO_SLOT);
        Vec::from_iter(words.into_iter().flat_map(u32::to_le_bytes))
    };
    let mut upper = Vec::new();
    for (slot, owner) in (0..).zip(owners) {
        let (row, mut lists) = index.detach(slot);
        let head = [vec![*owner, upper.len() as u32], lists.remove(0)].concat();
        body.block(&[padded(head, 2 + 2 * m), row].concat())?;
        upper.extend(lists);
    }
    let offset = body.bytes;
    upper
        .into_iter()
        .try_for_each(|list| body.block(&padded(list, m)))?;
    Ok(offset)
}
