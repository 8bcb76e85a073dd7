//! The three snapshot formats: a Raft group's file, a partition's stream and an index's links. The
//! first byte of an input selects the format.

mod index;
pub mod partition;
mod raft;

use crate::tagged;

const INDEX: u8 = 0;
const RAFT: u8 = 1;
const PARTITION_STREAM: u8 = 2;
const PARTITION_PARTS: u8 = 3;

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![tagged(RAFT, &raft::seed())];
    seeds.extend(index::seeds().iter().map(|seed| tagged(INDEX, seed)));
    for stream in partition::streams() {
        let parts = partition::join(&partition::parts_of(&stream));
        seeds.push(tagged(PARTITION_STREAM, &stream));
        seeds.push(tagged(PARTITION_PARTS, &parts));
    }
    seeds
}

pub(crate) fn check(input: &[u8]) -> bool {
    match input.split_first() {
        Some((&INDEX, bytes)) => index::check(bytes),
        Some((&RAFT, bytes)) => raft::check(bytes),
        Some((&PARTITION_STREAM, bytes)) => partition::check(bytes),
        Some((&PARTITION_PARTS, bytes)) => {
            partition::check(&partition::stream_of(&partition::split(bytes)))
        }
        _ => false,
    }
}
