//! What is gone is gone from every disk, once the cluster says that nothing is left to do: records of
//! partitions that a node does not hold any more, and what was forgotten with a purge, content and embedding,
//! in any record or file (docs/tutorials/data-model.md).
//!
//! It asks the disks, and not the nodes, which would repeat their own mistake. Broken by: a space that is
//! dropped without its records; a purge that never began, or that stays in the log, in a snapshot or in the
//! index.

use std::collections::BTreeSet;

use engram_core::types::PartitionId;

use super::Findings;
use super::recall::stored;
use crate::history::{Op, Record};
use crate::observe::{DiskObservation, MapObservation};
use crate::sync::{SyncCall, Write};

pub fn leftovers(
    records: &[Record],
    map: &MapObservation,
    disks: &[DiskObservation],
    findings: &mut Findings<'_>,
) {
    let purged = purged(records);
    for disk in disks {
        let node = disk.node;
        let strangers: BTreeSet<PartitionId> = disk
            .stored
            .iter()
            .filter_map(|stored| stored.partition)
            .filter(|partition| {
                let placed = map.partitions.get(partition);
                let nodes = placed.map(|(group, _, _)| map.hosts(*group));
                !nodes.is_some_and(|nodes| nodes.contains(&node))
            })
            .collect();
        if !strangers.is_empty() {
            findings.report(format!(
                "node {node} has records of partitions {strangers:?}, which are not placed there"
            ));
        }
        for (write, bytes) in &purged {
            let mut stored = disk.stored.iter();
            let found = stored.find(|stored| bytes.are_in(&stored.value, &stored.place));
            if let Some(stored) = found {
                findings.report(format!(
                    "node {node} has it in its {} although it was purged: {}",
                    stored.place,
                    write.line()
                ));
            }
        }
    }
}

/// What must not be found.
struct Bytes {
    content: Vec<u8>,
    /// Where no other memory has the same one.
    embedding: Option<Vec<u8>>,
}

impl Bytes {
    fn are_in(&self, value: &[u8], place: &str) -> bool {
        let embedding = self.embedding.as_ref().filter(|_| place == "vectors");
        let mut sought = embedding.into_iter().chain([&self.content]);
        sought.any(|sought| value.windows(sought.len()).any(|part| part == sought))
    }
}

/// Writes that had their answer before a purge of their memory was asked for, which was acknowledged.
fn purged(records: &[Record]) -> Vec<(&Record, Bytes)> {
    let purges: Vec<(&Record, &String)> = records
        .iter()
        .filter(|record| record.is_acked())
        .filter_map(|record| match &record.op {
            Op::Forget { id, purge: true } => Some((record, id)),
            _ => None,
        })
        .collect();
    let mut purged = Vec::new();
    for write in records.iter().filter(|record| record.is_acked()) {
        let Op::Remember {
            id,
            value,
            embedding,
            ..
        } = &write.op
        else {
            continue;
        };
        let is_purged = |(purge, of): &(&Record, &String)| {
            *of == id && purge.space == write.space && write.is_before(purge)
        };
        if purges.iter().any(is_purged) {
            let ours = bytes(embedding);
            // A short one may be part of a longer one of another space.
            let has = |theirs: &[f32]| bytes(theirs).windows(ours.len()).any(|part| part == ours);
            let shared = ours.is_empty()
                || records.iter().any(|other| {
                    !std::ptr::eq(other, write) && written_embedding(&other.op).is_some_and(has)
                });
            let embedding = (!shared).then_some(ours);
            let content = value.as_bytes().to_vec();
            purged.push((write, Bytes { content, embedding }));
        }
    }
    purged
}

fn written_embedding(op: &Op) -> Option<&[f32]> {
    match op {
        Op::Remember { embedding, .. }
        | Op::Sync(SyncCall::Write {
            write: Write::Remember { embedding, .. },
            ..
        }) => Some(embedding),
        _ => None,
    }
}

/// An embedding as a record has it.
fn bytes(embedding: &[f32]) -> Vec<u8> {
    let components = stored(embedding).into_iter();
    components.flat_map(f32::to_le_bytes).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use engram_core::types::{GroupId, NodeId, SpaceId};

    use super::*;
    use crate::history::{Answer, build};
    use crate::observe::DiskEntry;

    fn found(purge: bool, place: &str, partition: u64, value: &[u8]) -> usize {
        let write = Op::Remember {
            id: "a".into(),
            value: "value 1.7;".into(),
            embedding: vec![3.0, 4.0],
            expected: None,
            edges: Vec::new(),
        };
        let forget = Op::Forget {
            id: "a".into(),
            purge,
        };
        let records = [
            build::acked(0, (1, 2), write, Answer::Written { version: 1 }, 1),
            build::acked(0, (3, 4), forget, Answer::Forgotten { existed: true }, 2),
        ];
        let map = MapObservation {
            groups: [(GroupId(4), vec![NodeId(1)])].into(),
            partitions: [(PartitionId(1), (GroupId(4), SpaceId(1), 1))].into(),
            ..MapObservation::default()
        };
        let disk = DiskObservation {
            node: NodeId(1),
            stored: vec![DiskEntry {
                place: place.into(),
                partition: Some(PartitionId(partition)),
                value: value.to_vec(),
            }],
        };
        let mut found = Vec::new();
        let mut findings = Findings::new("trial", Duration::ZERO, &mut found);
        leftovers(&records, &map, &[disk], &mut findings);
        found.len()
    }

    #[test]
    fn what_was_purged_is_found() {
        let log = b"xx value 1.7; yy";
        assert_eq!(found(true, "log", 1, log), 1);
        assert_eq!(found(false, "log", 1, log), 0, "it was only forgotten");
        assert_eq!(found(true, "log", 1, b"xx value 1.70; yy"), 0);
        let vector = bytes(&[0.6, 0.8]);
        assert_eq!(found(true, "vectors", 1, &vector), 1);
        assert_eq!(found(true, "log", 1, &vector), 0);
    }

    #[test]
    fn records_of_a_partition_that_is_not_placed_there_are_found() {
        assert_eq!(found(false, "memories", 1, b""), 0);
        assert_eq!(found(false, "memories", 2, b""), 1);
    }
}
