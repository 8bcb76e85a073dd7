//! The cache file gives what deriving from the records gives, or it is not used.

use std::sync::Arc;

use super::arrays::{check, local, name, spreads};
use super::support::*;
use crate::command::{Forget, Op, PartitionCommand};
use crate::partition::{CacheError, Parents, Partition, PartitionOptions};
use crate::storage::{Batch, Durability, MemoryStorage, Storage as _};
use crate::text::MemoryText;
use crate::types::{ActorId, Decay, MarkId, PartitionId, SlotRange, SpaceConfig};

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

fn holds(file: &[u8], bytes: &[u8]) -> bool {
    file.windows(bytes.len()).any(|window| window == bytes)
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
        let (built, file) = (answers(&driven), driven.cache_file());
        let (summary, key) = (driven.partition.summary(), driven.partition.cache());

        let used = driven.reopen_cached(&file).expect("the file is used");
        assert_eq!(Some(used), key.map(|cache| cache.key()));
        let arrays = driven.partition.graph_arrays().expect("they are loaded");
        assert_eq!(arrays.has_stamps(), decay != Decay::None);
        assert!(driven.partition.graph_job().is_none());
        assert_eq!(answers(&driven), built);
        assert_eq!(driven.partition.summary(), summary);
        assert_eq!(driven.cache_file(), file);
    }
}

#[test]
fn changes_between_the_build_and_the_save_and_after_the_load_count() {
    let mut driven = filled(12);
    driven.op(associate("m0", "m6", 1.0));
    driven.op(forget("m1", driven.partition.context()));
    let (expected, file) = (answers(&driven), driven.cache_file());
    driven.reopen_cached(&file).expect("the file is used");
    assert_eq!(answers(&driven), expected);

    driven.op(associate("m2", "m5", 1.0));
    let changed = answers(&driven);
    assert!(has_arrays(&driven) && changed != expected);
    driven.reopen(None);
    assert_eq!(answers(&driven), changed);
}

#[test]
fn marks_and_local_changes_leave_a_file_valid() {
    let mut driven = filled(12);
    let (before, file) = (answers(&driven), driven.cache_file());
    driven.apply(PartitionCommand::Mark { mark: MarkId(1) });
    let change = [local(1, 0, 6, 4)];
    let accepted = driven.partition.accept_local(ActorId([1; 16]), &change);
    accepted.expect("accepts");
    let expected = answers(&driven);
    assert_ne!(expected, before);
    driven.reopen_cached(&file).expect("the file is used");
    assert!(has_arrays(&driven));
    assert_eq!(answers(&driven), expected);
}

#[test]
fn a_file_from_before_a_write_is_not_used() {
    let writes: [fn(&Driven) -> Op; 4] = [
        |_| associate("m0", "m6", 1.0),
        |_| Op::Remember(remember("m0", None)),
        |driven| dissociate("m0", "m4", driven.partition.context()),
        |driven| forget("m1", driven.partition.context()),
    ];
    for write in writes {
        let mut driven = filled(12);
        let file = driven.cache_file();
        driven.op(write(&driven));
        let expected = answers(&driven);
        let used = driven.reopen_cached(&file);
        assert!(matches!(used, Err(CacheError::Stale)), "{used:?}");
        assert!(!has_arrays(&driven));
        assert_eq!(answers(&driven), expected);
    }
}

#[test]
fn a_file_that_is_ahead_of_the_store_or_of_another_partition_is_not_used() {
    let mut driven = filled(12);
    let (expected, file) = (answers(&driven), driven.cache_file());
    driven.storage = driven.storage.crash(3);
    let used = driven.reopen_cached(&file);
    assert!(matches!(used, Err(CacheError::Stale)), "{used:?}");
    assert_eq!(answers(&driven), expected);

    let (empty, mut batch) = (Driven::new(), Batch::new());
    let (storage, other) = (Arc::new(empty.storage.clone()), PartitionId(P.0 + 1));
    Partition::create(storage.clone(), other, config(), SlotRange::ALL, &mut batch);
    storage.write(batch, Durability::Sync).expect("writes");
    let among = (PartitionOptions::default(), &(|_| None) as Parents<'_>);
    let file = empty.cache_file();
    let opened = Partition::open_cached(storage, other, None, Some(&mut &file[..]), among);
    let used = opened.expect("opens").cache;
    assert!(matches!(used, Some(Err(CacheError::Stale))), "{used:?}");
}

#[test]
fn a_damaged_or_truncated_file_is_not_used() {
    let mut driven = filled(3);
    let (expected, file) = (answers(&driven), driven.cache_file());
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        for bad in [&damaged[..], &file[..at]] {
            let used = driven.reopen_cached(bad);
            assert!(matches!(used, Err(CacheError::Damaged(_))), "{used:?}");
            assert!(!has_arrays(&driven));
        }
    }
    assert_eq!(answers(&driven), expected);
}

#[test]
fn nothing_of_a_purged_memory_is_saved() {
    let mut driven = filled(12);
    let mut secret = remember("secret", None);
    secret.labels.insert("confidential".into());
    secret.edges.push(out_edge("m0", 1.0));
    driven.op(Op::Remember(secret));
    build_arrays(&driven.partition);
    let (hash, before) = (id("secret").hash().0, driven.cache_file());
    assert!(holds(&before, &hash) && holds(&before, b"confidential"));

    let Op::Forget(plain) = forget("secret", driven.partition.context()) else {
        unreachable!("it forgets");
    };
    let purge = true;
    driven.op(Op::Forget(Forget { purge, ..plain }));
    // The arrays in memory are from before the purge, so they are left out.
    let without_arrays = driven.cache_file();
    build_arrays(&driven.partition);
    let (expected, rebuilt) = (answers(&driven), driven.cache_file());
    for (file, with_arrays) in [(without_arrays, false), (rebuilt, true)] {
        assert!(!holds(&file, &hash) && !holds(&file, b"confidential"));
        let key = driven.reopen_cached(&file).expect("the file is used");
        assert_eq!(key.last_purge(), driven.partition.purges().last);
        assert_eq!(has_arrays(&driven), with_arrays);
        assert_eq!(answers(&driven), expected);
    }
    let used = driven.reopen_cached(&before);
    assert!(matches!(used, Err(CacheError::Stale)), "{used:?}");
}

#[test]
fn the_keyword_index_is_in_the_file() {
    let mut driven = filled(12);
    let text = MemoryText::of("green tea");
    driven.op(Op::RememberText(remember("tea", None), text));
    let file = driven.cache_file();
    driven.reopen_cached(&file).expect("the file is used");
    assert!(has_arrays(&driven) && driven.partition.text.read().len() == 1);
    assert_eq!(driven.partition.published.read().attributes.len(), 13);
}

#[test]
fn small_and_retired_partitions_have_no_file() {
    let driven = filled(12);
    assert!(!driven.partition.is_worth_caching());
    driven.partition.retire();
    assert!(driven.partition.cache().is_none());
}
