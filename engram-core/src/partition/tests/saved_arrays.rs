//! Arrays from a checkpoint give the same spreads as arrays that were built from the records.

use std::sync::Arc;

use super::arrays::{check, local, name, spreads};
use super::support::*;
use crate::command::{Op, PartitionCommand};
use crate::partition::{Partition, Verify};
use crate::storage::{Batch, Durability, MemoryStorage, Storage as _};
use crate::types::{ActorId, Decay, MarkId, Sequence, SlotRange, SpaceConfig};

const SEEDS: [u8; 3] = [0, 1, 2];

fn build_arrays(partition: &Partition) {
    // Without arrays the next reader asks for them.
    partition.published.write().graph.let_go();
    drop(partition.adjacency(None, None, 0));
    let job = partition.graph_job().expect("arrays are wanted");
    partition.commit_graph(job.build().expect("builds"));
}

fn fill(driven: &mut Driven, memories: u8) {
    for from in 0..memories {
        let mut memory = remember(&name(from), None);
        memory.labels.insert(format!("label of {from}."));
        for step in 1..=4_u8 {
            let to = name((from * 3 + step * step) % (memories + 2));
            let mut edge = out_edge(&to, f64::from(step) / 4.0);
            edge.relation = relation(["r", "s"][usize::from(step % 2)]);
            memory.edges.push(edge);
        }
        driven.op(Op::Remember(memory));
    }
    build_arrays(&driven.partition);
}

fn filled(memories: u8) -> Driven {
    let mut driven = Driven::new();
    fill(&mut driven, memories);
    driven
}

fn answers(driven: &Driven) -> Vec<String> {
    check(&driven.partition);
    spreads(&driven.partition.adjacency(None, None, 1_500), &SEEDS)
}

fn has_arrays(driven: &Driven) -> bool {
    driven.partition.graph_arrays().is_some()
}

fn restart(driven: &mut Driven) {
    driven.reopen_checkpointed(Verify::AtOnce);
    read_saved_arrays(&driven.partition);
}

/// After a start, the first reader asks for the job that reads them.
pub(super) fn read_saved_arrays(partition: &Partition) {
    assert!(
        partition
            .published
            .read()
            .graph
            .has_arrays_since(Sequence(0))
    );
    drop(partition.adjacency(None, None, 0));
    let job = partition.graph_job().expect("arrays are wanted");
    partition.commit_graph(job.build().expect("reads"));
}

#[test]
fn loaded_arrays_give_the_same_bits_as_built_ones() {
    let half_life_millis = 300;
    for decay in [Decay::None, Decay::Exponential { half_life_millis }] {
        let (mut driven, mut batch) = (Driven::new(), Batch::new());
        driven.storage = MemoryStorage::new();
        let (storage, config) = (driven.storage.clone(), SpaceConfig { decay, ..config() });
        driven.partition =
            Partition::create(Arc::new(storage), P, config, SlotRange::ALL, &mut batch);
        let written = driven.storage.write(batch, Durability::Sync);
        written.expect("writes");
        fill(&mut driven, 40);
        let (built, summary) = (answers(&driven), driven.partition.summary());
        driven.checkpoint();

        restart(&mut driven);
        let arrays = driven.partition.graph_arrays().expect("they are loaded");
        assert_eq!(arrays.has_stamps(), decay != Decay::None);
        assert!(driven.partition.graph_job().is_none());
        assert_eq!(answers(&driven), built);
        assert_eq!(driven.partition.summary(), summary);
    }
}

#[test]
fn changes_between_the_build_and_the_save_and_after_the_load_count() {
    let mut driven = filled(12);
    driven.op(associate("m0", "m6", 1.0));
    driven.op(forget("m1", driven.partition.context()));
    let expected = answers(&driven);
    driven.checkpoint();
    restart(&mut driven);
    assert_eq!(answers(&driven), expected);

    driven.op(associate("m2", "m5", 1.0));
    let changed = answers(&driven);
    assert!(has_arrays(&driven) && changed != expected);
    driven.reopen(None);
    assert_eq!(answers(&driven), changed);
}

#[test]
fn marks_and_local_changes_leave_the_arrays_valid() {
    let mut driven = filled(12);
    let before = answers(&driven);
    driven.checkpoint();
    driven.apply(PartitionCommand::Mark { mark: MarkId(1) });
    let change = [local(1, 0, 6, 4)];
    let accepted = driven
        .partition
        .accept_local(ActorId([1; 16]), &change, || true);
    accepted.expect("accepts");
    let expected = answers(&driven);
    assert_ne!(expected, before);
    restart(&mut driven);
    assert!(has_arrays(&driven));
    assert_eq!(answers(&driven), expected);
}
