//! The keys of device sync (ADR 0027), all in the edges family.
//!
//! ```text
//! p 0b                            role, clock and counts
//! p 0c h                          version of a memory
//! p 0d h(from) h(to) relation     the hub's state of an edge
//! p 0e tick                       hub: the subject that last changed then; device: a pending change
//! p 0f edge(16) tick              device: an edge has this pending operation
//! p 0f 0(16) h(to) tick           device: this pending operation waits for a decision on its target
//! p 10 stream(16)                 hub: the last applied tick of a stream
//! p 11 h                          device: the hub's side of a conflict
//! p 11 edge(16) 01                device: what is in conflict of an edge
//! p 12 device(16)                 hub: a registered device
//! p 13                            device: its registration
//! ```

use super::history::edge_name;
use super::{KeyRange, edges};
use crate::device_sync::{DeviceId, Stream, Tick};
use crate::types::{EdgeKey, MemoryHash, PartitionId};

pub(super) const SETTINGS: u8 = 0x0b;
pub(super) const MEMORY: u8 = 0x0c;
pub(super) const EDGE: u8 = 0x0d;
pub(super) const QUEUE: u8 = 0x0e;
pub(super) const EDGE_OP: u8 = 0x0f;
pub(super) const WATERMARK: u8 = 0x10;
pub(super) const CONFLICT: u8 = 0x11;
pub(super) const DEVICE: u8 = 0x12;
pub(super) const LINK: u8 = 0x13;

fn tagged(partition: PartitionId, tag: u8) -> KeyRange {
    KeyRange::of_prefix(edges(partition, tag, &[]))
}

pub fn all(partition: PartitionId) -> KeyRange {
    KeyRange {
        start: settings(partition),
        end: edges(partition, LINK + 1, &[]),
    }
}

pub fn settings(partition: PartitionId) -> Vec<u8> {
    edges(partition, SETTINGS, &[])
}

pub fn memory(partition: PartitionId, hash: MemoryHash) -> Vec<u8> {
    edges(partition, MEMORY, &[&hash.0])
}

pub fn versions(partition: PartitionId) -> KeyRange {
    tagged(partition, MEMORY)
}

pub fn edge_states(partition: PartitionId) -> KeyRange {
    tagged(partition, EDGE)
}

pub fn edge(partition: PartitionId, key: &EdgeKey) -> Vec<u8> {
    edges(partition, EDGE, &[&edge_name(key)])
}

pub fn out_edges(partition: PartitionId, from: MemoryHash) -> KeyRange {
    KeyRange::of_prefix(edges(partition, EDGE, &[&from.0]))
}

pub fn queued(partition: PartitionId, tick: Tick) -> Vec<u8> {
    edges(partition, QUEUE, &[&tick.to_be_bytes()])
}

pub fn queue_after(partition: PartitionId, tick: Tick) -> KeyRange {
    tagged(partition, QUEUE).after(&queued(partition, tick))
}

fn edge_ops_prefix(partition: PartitionId, key: &EdgeKey) -> Vec<u8> {
    edges(partition, EDGE_OP, &[&edge_hash(key).0])
}

pub fn edge_op(partition: PartitionId, key: &EdgeKey, tick: Tick) -> Vec<u8> {
    [&edge_ops_prefix(partition, key)[..], &tick.to_be_bytes()].concat()
}

pub fn edge_ops(partition: PartitionId, key: &EdgeKey) -> KeyRange {
    KeyRange::of_prefix(edge_ops_prefix(partition, key))
}

/// No edge's name has this hash, so the section of pending operations has room for a second index.
const BY_TARGET: [u8; 16] = [0; 16];

pub fn incoming_op(partition: PartitionId, to: MemoryHash, tick: Tick) -> Vec<u8> {
    edges(
        partition,
        EDGE_OP,
        &[&BY_TARGET, &to.0, &tick.to_be_bytes()],
    )
}

pub fn incoming_ops(partition: PartitionId, to: MemoryHash) -> KeyRange {
    KeyRange::of_prefix(edges(partition, EDGE_OP, &[&BY_TARGET, &to.0]))
}

pub fn incoming_ops_after(partition: PartitionId, after: Option<MemoryHash>) -> KeyRange {
    let all = KeyRange::of_prefix(edges(partition, EDGE_OP, &[&BY_TARGET]));
    match after {
        Some(to) => all.after(&incoming_op(partition, to, Tick::MAX)),
        None => all,
    }
}

pub fn watermark(partition: PartitionId, stream: Stream) -> Vec<u8> {
    edges(partition, WATERMARK, &[&stream.0])
}

pub fn conflict(partition: PartitionId, hash: MemoryHash) -> Vec<u8> {
    edges(partition, CONFLICT, &[&hash.0])
}

/// Orders the conflict of an edge among those of memories.
pub fn edge_hash(key: &EdgeKey) -> MemoryHash {
    MemoryHash::of_bytes(&edge_name(key))
}

pub fn edge_conflict(partition: PartitionId, edge: MemoryHash) -> Vec<u8> {
    edges(partition, CONFLICT, &[&edge.0, &[1]])
}

pub fn is_edge_conflict(key: &[u8]) -> bool {
    key.len() > conflict(PartitionId(0), MemoryHash([0; 16])).len()
}

pub fn conflicts_after(partition: PartitionId, after: Option<MemoryHash>) -> KeyRange {
    let all = tagged(partition, CONFLICT);
    match after {
        Some(hash) => all.after(&edge_conflict(partition, hash)),
        None => all,
    }
}

pub fn device(partition: PartitionId, id: DeviceId) -> Vec<u8> {
    edges(partition, DEVICE, &[&id.0])
}

pub fn devices(partition: PartitionId) -> KeyRange {
    tagged(partition, DEVICE)
}

pub fn link(partition: PartitionId) -> Vec<u8> {
    edges(partition, LINK, &[])
}
