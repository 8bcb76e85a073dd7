//! The fuzz targets' checks on seeded mutations of valid inputs, and the findings so far.

use std::cell::Cell;

use engram_backup::{BackupId, Manifest, ManifestError};
use engram_core::index::{Generation, VectorId};
use engram_core::keys;
use engram_core::partition::InstallError;
use engram_core::types::{ClientId, PartitionId, Sequence, SlotRange, SpaceConfig};
use engram_fuzz::Target;
use engram_fuzz::snapshot::partition::{Part, install, parts_of, stream_of, streams};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

const CASES: u32 = 10_000;

#[derive(Clone, Debug)]
enum Edit {
    FlipBit(u8),
    Overwrite(Vec<u8>),
    Insert(Vec<u8>),
    Remove(usize),
    Truncate,
}

impl Edit {
    fn apply(&self, input: &mut Vec<u8>, at: Index) {
        let at = at.index(input.len() + 1);
        let span = |length: usize| at..input.len().min(at + length);
        let (replaced, bytes) = match self {
            Self::FlipBit(bit) => {
                let flipped = input[span(1)].iter().map(|byte| byte ^ (1 << bit));
                (span(1), flipped.collect())
            }
            Self::Overwrite(bytes) => (span(bytes.len()), bytes.clone()),
            Self::Insert(bytes) => (span(0), bytes.clone()),
            Self::Remove(length) => (span(*length), Vec::new()),
            Self::Truncate => (span(input.len()), Vec::new()),
        };
        input.splice(replaced, bytes);
    }
}

fn edit() -> impl Strategy<Value = Edit> {
    // Huge sizes as fixed-width integers, as the beginning of a varint, and in decimal.
    let extremes = vec![vec![0], vec![0xff; 4], vec![0xff; 8], vec![b'9'; 11]];
    let bytes = prop_oneof![select(extremes), prop::collection::vec(any::<u8>(), 1..4)];
    prop_oneof![
        4 => (0..8_u8).prop_map(Edit::FlipBit),
        3 => bytes.clone().prop_map(Edit::Overwrite),
        3 => bytes.prop_map(Edit::Insert),
        1 => (1..9_usize).prop_map(Edit::Remove),
        1 => Just(Edit::Truncate),
    ]
}

fn survives_mutations(name: &str) {
    let target = Target::named(name).expect("a known target");
    let seeds = (target.seeds)();
    for (number, seed) in seeds.iter().enumerate() {
        assert!(target.run(seed), "seed {number} is refused");
    }
    let config = Config {
        cases: CASES,
        failure_persistence: None,
        ..Config::default()
    };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let edits = prop::collection::vec((edit(), any::<Index>()), 1..3);
    let accepted = Cell::new(0);
    let check = |(seed, edits): (usize, Vec<(Edit, Index)>)| {
        let mut input = seeds[seed].clone();
        for (edit, at) in edits {
            edit.apply(&mut input, at);
        }
        if target.run(&input) && input != seeds[seed] {
            accepted.set(accepted.get() + 1);
        }
        Ok(())
    };
    let mut runner = TestRunner::new_with_rng(config, rng);
    runner
        .run(&(0..seeds.len(), edits), check)
        .expect("no mutation fails");
    // Mutations that all failed at a checksum would test nothing behind it.
    let accepted = accepted.get();
    assert!((CASES / 100..CASES).contains(&accepted), "{accepted}");
}

#[test]
fn mutated_npy_files_round_trip_or_are_refused() {
    survives_mutations("npy");
}

#[test]
fn mutated_filters_round_trip_or_are_refused() {
    survives_mutations("filter");
}

#[test]
fn mutated_cypher_statements_are_prepared_or_refused() {
    survives_mutations("cypher");
}

#[test]
fn mutated_bolt_messages_round_trip_or_are_refused() {
    survives_mutations("packstream");
}

#[test]
fn mutated_snapshots_round_trip_or_are_refused() {
    survives_mutations("snapshot");
}

#[test]
fn mutated_backups_round_trip_or_are_refused() {
    survives_mutations("backup");
}

#[test]
fn mutated_log_records_round_trip_or_are_refused() {
    survives_mutations("log-record");
}

#[test]
fn mutated_write_ahead_logs_replay_only_a_prefix() {
    survives_mutations("wal");
}

#[test]
fn a_manifest_whose_totals_overflow_is_refused() {
    let id = BackupId::new("a").unwrap();
    let seeds = (Target::named("backup").unwrap().seeds)();
    let valid = Manifest::decode(&id, &seeds[0][1..]).unwrap();
    let half = 1 << 63;
    for (memories, edges, bytes) in [
        (half, 0, 0),
        (0, half, 0),
        (half / 2, half / 2, 0),
        (0, 0, half),
    ] {
        let mut manifest = valid.clone();
        for partition in &mut manifest.spaces[0].partitions {
            (partition.memories, partition.edges) = (memories, edges);
            let chunk = &mut partition.chunks[0];
            (chunk.memories, chunk.edges, chunk.bytes) = (memories, edges, bytes);
        }
        let decoded = Manifest::decode(&id, &manifest.encode());
        assert!(matches!(decoded, Err(ManifestError::Impossible(_))));
    }
}

const PARTITION: PartitionId = PartitionId(7);

/// The fields of a partition's progress record. The last count is the next vector.
type Progress = (
    Sequence,
    [u8; 32],
    [[u8; 16]; 2],
    [u64; 4],
    Option<ClientId>,
);

/// Changes one record of the snapshot with two generations, and expects a refusal.
fn assert_refused(key: &[u8], change: impl FnOnce(&[u8]) -> Vec<u8>) {
    let mut parts = parts_of(&streams()[1]);
    assert!(install(&stream_of(&parts)).is_ok());
    let has_key = |part: &&mut Part| part.key.get(1..) == Some(key);
    let record = parts
        .iter_mut()
        .find(has_key)
        .expect("a record with this key");
    record.value = change(&record.value);
    let error = install(&stream_of(&parts)).err();
    assert!(matches!(error, Some(InstallError::Stream(_))), "{error:?}");
}

fn assert_config_refused(change: fn(&mut SpaceConfig)) {
    assert_refused(&keys::config(PARTITION), |value| {
        let mut config: (SpaceConfig, SlotRange) = keys::decode(value).expect("a configuration");
        change(&mut config.0);
        keys::encode(&config)
    });
}

fn assert_generation_refused(number: u64, change: fn(&mut Generation)) {
    assert_refused(&keys::generation(PARTITION, number), |value| {
        let mut generation = Generation::decode(value).expect("a generation");
        change(&mut generation);
        generation.encode()
    });
}

#[test]
fn a_snapshot_with_an_impossible_configuration_is_refused() {
    assert_config_refused(|config| config.index.m = 0);
    assert_config_refused(|config| config.index.m = 1 << 20);
    assert_config_refused(|config| config.dimension = 1 << 20);
}

#[test]
fn a_snapshot_that_claims_more_vectors_than_it_holds_is_refused() {
    assert_refused(&keys::state(PARTITION), |value| {
        let mut progress: Progress = keys::decode_as(value[0], value).expect("a state");
        progress.3[3] = 1 << 34;
        keys::encode_as(value[0], &progress)
    });
    assert_generation_refused(2, |generation| generation.first = VectorId(1 << 32));
}

#[test]
fn a_snapshot_with_a_base_beyond_its_vectors_is_refused() {
    assert_generation_refused(2, |generation| {
        generation.base.insert_range(0..1 << 31);
        generation.first = VectorId(1 << 31);
    });
}

#[test]
fn a_snapshot_with_an_impossible_generation_number_is_refused() {
    assert_generation_refused(1, |generation| generation.number = u64::MAX);
}
