//! The snapshot of an index's links, read against a fixed set of vectors.
//!
//! Two hashes guard the links: one over the file and the topology digest of ADR 0004. Both are
//! recomputed here, which needs the level of each slot.

use std::io::Read;

use engram_core::index::{
    Generation, IndexShape, PartitionIndex, Rebuilt, SnapshotUse, StoredVector, VectorId,
};
use engram_core::types::{MemoryHash, Sequence};

use crate::samples;

/// More than the 35 distinct sample vectors, so that some are copies.
const VECTORS: u8 = 40;
/// One vector dies before it is linked, and one after.
const DEATHS: [(VectorId, Sequence); 2] = [(VectorId(3), Sequence(5)), (VectorId(8), Sequence(30))];
/// Offsets of the file's hash, of its body, and of the first generation's number of jobs.
const HASH_AT: usize = 5;
const BODY_AT: usize = HASH_AT + blake3::OUT_LEN;
const JOBS_AT: usize = BODY_AT + 26 + 1 + 8 + 56;
const DIGEST_BYTES: usize = 16;

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |jobs| {
        let index = rebuild(None).index;
        run_jobs(&index, jobs);
        let bytes = save(&index);
        assert_eq!(with_hashes(&bytes), bytes, "the format has changed");
        bytes
    };
    [0, 6, 24, usize::MAX].map(seed).into()
}

pub fn check(input: &[u8]) -> bool {
    let Some(index) = read(input).or_else(|| read(&with_hashes(input))) else {
        return false;
    };
    let written = save(&index);
    assert_eq!(read(&written).as_ref().map(save), Some(written));
    // Accepted links must be safe to extend and to walk.
    run_jobs(&index, usize::MAX);
    let _reachable = index.reachable();
    true
}

fn owner(slot: u32) -> MemoryHash {
    MemoryHash([slot as u8; 16])
}

fn rebuild(snapshot: Option<&mut dyn Read>) -> Rebuilt {
    let config = samples::config();
    let mut vectors = (0..VECTORS).map(|number| {
        let vector = StoredVector {
            owner: owner(number.into()),
            sequence: Sequence(u64::from(number) + 2),
            components: samples::vector(number).into(),
        };
        Ok((VectorId(number.into()), vector))
    });
    PartitionIndex::rebuild(
        IndexShape::new(config.index, config.dimension, config.metric),
        vec![Generation::initial()],
        &mut vectors,
        &mut DEATHS.into_iter().map(Ok),
        (snapshot, None),
    )
    .expect("a bad snapshot does not prevent a rebuild")
}

fn read(mut bytes: &[u8]) -> Option<PartitionIndex> {
    let rebuilt = rebuild(Some(&mut bytes));
    matches!(rebuilt.snapshot, SnapshotUse::Used).then_some(rebuilt.index)
}

fn save(index: &PartitionIndex) -> Vec<u8> {
    let mut bytes = Vec::new();
    index.save(&mut bytes).expect("a snapshot");
    bytes
}

fn run_jobs(index: &PartitionIndex, count: usize) {
    for job in std::iter::from_fn(|| index.next_job()).take(count) {
        index.commit(index.run(&job));
    }
}

fn with_hashes(input: &[u8]) -> Vec<u8> {
    let mut bytes = input.to_vec();
    if let Some((at, digest)) = last_digest(input) {
        bytes[at..at + DIGEST_BYTES].copy_from_slice(&digest.to_le_bytes());
    }
    if let Some((head, body)) = bytes.split_at_mut_checked(BODY_AT) {
        head[HASH_AT..].copy_from_slice(blake3::hash(body).as_bytes());
    }
    bytes
}

/// Returns the offset of the last digest and the value that matches the lists behind it.
fn last_digest(bytes: &[u8]) -> Option<(usize, u128)> {
    let number = |at: usize| Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
    let at = JOBS_AT + 4 + number(JOBS_AT)?.checked_sub(1)? as usize * DIGEST_BYTES;
    let slots = number(at + DIGEST_BYTES)?;
    let mut rest = bytes.get(at + DIGEST_BYTES + 4..)?;
    let mut sum = 0_u128;
    for slot in 0..slots {
        if *rest.split_off_first()? == 0 {
            continue;
        }
        for level in 0..=level_of(slot) {
            let count = usize::from(*rest.split_off_first()?);
            let list = rest.split_off(..count * 4)?;
            let hash =
                blake3::hash(&[&slot.to_le_bytes()[..], &level.to_le_bytes(), list].concat());
            sum = sum.wrapping_add(u128::from_le_bytes(*hash.as_bytes().first_chunk()?));
        }
    }
    Some((at, sum))
}

fn level_of(slot: u32) -> u32 {
    let parameters = samples::config().index;
    let mut key = [0; blake3::KEY_LEN];
    key[..8].copy_from_slice(&parameters.level_seed.to_le_bytes());
    let hash = blake3::keyed_hash(&key, &owner(slot).0);
    let draw = u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("eight bytes"));
    let reaches =
        |level: &u32| u128::from(draw) < (1_u128 << 64) / u128::from(parameters.m).pow(*level);
    (1..=15).take_while(reaches).count() as u32
}
