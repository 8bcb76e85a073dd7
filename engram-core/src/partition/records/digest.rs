//! What one record gives to a state digest. Digests are sums mod 2^128 over records, so that a
//! change is one subtraction and one addition, and a scrub can add up a disk in any order.

use crate::edges::Properties;
use crate::keys;
use crate::types::{EdgeKey, PartitionId};

/// Up to so many bytes are copied together and hashed in one call, which costs less than a call for each part.
const SHORT_BYTES_MAX: usize = 512;

/// Of a record's key, its bytes and, for a memory, the bits of its embedding.
pub fn of_record(key: &[u8], value: &[u8], embedding: &[f32]) -> u128 {
    let bytes = 2 * size_of::<u64>() + key.len() + value.len();
    if !embedding.is_empty() || bytes > SHORT_BYTES_MAX {
        return of_parts(key, value, embedding);
    }
    let (mut buffer, mut end) = ([0_u8; SHORT_BYTES_MAX], 0_usize);
    for part in [key, value] {
        let start = end + size_of::<u64>();
        buffer[end..start].copy_from_slice(&(part.len() as u64).to_le_bytes());
        end = start + part.len();
        buffer[start..end].copy_from_slice(part);
    }
    first_half(&blake3::hash(&buffer[..end]))
}

/// Of the properties of an edge. What a branch inherits is in its parent's digest.
pub fn of_properties(partition: PartitionId, edge: &EdgeKey, record: Option<&Properties>) -> u128 {
    record.filter(|it| !it.is_inherited()).map_or(0, |it| {
        let key = keys::edge_properties(partition, edge);
        of_record(&key, &keys::encode(it), &[])
    })
}

fn of_parts(key: &[u8], value: &[u8], embedding: &[f32]) -> u128 {
    let mut hasher = blake3::Hasher::new();
    for part in [key, value] {
        hasher.update(&(part.len() as u64).to_le_bytes());
        hasher.update(part);
    }
    // In one piece: four bytes at a time, the calls cost more than the hashing.
    let bits: Vec<[u8; 4]> = embedding.iter().map(|it| it.to_le_bytes()).collect();
    hasher.update(bits.as_flattened());
    first_half(&hasher.finalize())
}

fn first_half(hash: &blake3::Hash) -> u128 {
    let mut first = [0; 16];
    first.copy_from_slice(&hash.as_bytes()[..16]);
    u128::from_le_bytes(first)
}

/// The next link of the log's hash chain.
pub fn log_link(before: &[u8; 32], sequence: u64, command: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(before)
        .update(&sequence.to_be_bytes())
        .update(command);
    hasher.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_records_are_hashed_alike() {
        let bytes = Vec::from_iter((0..SHORT_BYTES_MAX).map(|it| it as u8));
        for length in 0..=bytes.len() {
            let (key, value) = bytes[..length].split_at(length / 3);
            assert_eq!(of_record(key, value, &[]), of_parts(key, value, &[]));
        }
    }
}
