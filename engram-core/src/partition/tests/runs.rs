//! Writes that are applied in runs leave and answer what they would one by one.

use proptest::collection::vec;
use proptest::prelude::*;

use super::support::*;
use crate::command::{Applied, Op, PartitionCommand, Write};
use crate::partition::{Logged, PartitionOptions, RequestBounds};
use crate::storage::Batch;
use crate::types::{ClientId, SlotRange};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// So few that the table forgets requests and clients within a run.
fn options() -> PartitionOptions {
    PartitionOptions {
        requests: RequestBounds {
            per_client: 4,
            clients: 2,
        },
        ..PartitionOptions::default()
    }
}

fn op() -> impl Strategy<Value = Op> {
    let name = || prop::sample::select(&NAMES[..]);
    prop_oneof![
        (name(), any::<Option<u8>>()).prop_map(|(name, row)| {
            let row = row.map(|value| [f32::from(value), 1.0, 0.0, 0.0]);
            Op::Remember(remember(name, row))
        }),
        (name(), name()).prop_map(|(from, to)| associate(from, to, 0.5)),
        name().prop_map(|name| forget(name, Default::default())),
    ]
}

fn command() -> impl Strategy<Value = PartitionCommand> {
    (0..3_u8, 1..12_u64, vec(op(), 1..3)).prop_map(|(client, counter, ops)| {
        let PartitionCommand::Write(write) = write(counter, ops) else {
            unreachable!("a write")
        };
        PartitionCommand::Write(Write {
            client: ClientId([client; 16]),
            ..write
        })
    })
}

/// Does the pieces from the last to the first.
struct Backwards;

impl crate::index::Crew for Backwards {
    fn run(&self, pieces: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..pieces).rev().for_each(work);
    }
}

#[test]
fn a_crew_changes_nothing_in_a_large_run() {
    let memory = |number: u16| {
        let mut memory = remember(
            &format!("m{}", number % 900),
            Some([f32::from(number), 1.0, 0.0, 0.0]),
        );
        memory.labels.insert(format!("l{}", number % 3));
        Op::Remember(memory)
    };
    let commands = [0, 1].map(|it| {
        write(
            u64::from(it) + 1,
            (it * 600..(it + 1) * 600).map(memory).collect(),
        )
    });
    let (mut alone, shared) = (Driven::new(), Driven::new());
    let expected = commands.clone().map(|it| alone.apply(it));
    let bytes = commands.each_ref().map(bytes_of);
    let logged = Vec::from_iter(commands.iter().zip(bytes.iter().map(Vec::as_slice)));
    let applied = shared
        .partition
        .apply_run(&logged, Batch::new(), &Backwards);
    assert_eq!(applied.unwrap(), expected);
    shared.assert_scrubs();
    let state = |it: &Driven| {
        let filter = crate::filter::Filter::parse("label = 'l1'").ok();
        let count = it.partition.select(filter).count().unwrap().matches;
        (
            it.partition.recompute_digests().unwrap().0,
            count,
            it.recall([700.0; 4], 9),
        )
    };
    assert_eq!(state(&shared), state(&alone));
}

proptest! {
    #[test]
    fn a_run_is_what_its_writes_are_one_by_one(
        commands in vec(command(), 1..30),
        lengths in vec(1..8_usize, 30),
    ) {
        let mut single = Driven::with(SlotRange::ALL, options());
        let alone: Vec<Applied> = commands.iter().map(|one| single.apply(one.clone())).collect();
        let driven = Driven::with(SlotRange::ALL, options());
        let bytes: Vec<Vec<u8>> = commands.iter().map(bytes_of).collect();
        let logged = commands.iter().zip(bytes.iter().map(Vec::as_slice));
        let logged: Vec<Logged<'_>> = logged.collect();
        let (mut rest, mut together) = (&logged[..], Vec::new());
        for length in lengths {
            let (run, others) = rest.split_at(length.min(rest.len()));
            let applied = driven.partition.apply_run(run, Batch::new(), &crate::index::Alone);
            together.extend(applied.expect("applies"));
            rest = others;
        }
        prop_assert_eq!(together, alone);
        prop_assert_eq!(driven.partition.summary(), single.partition.summary());
        single.run_jobs();
        driven.run_jobs();
        prop_assert_eq!(driven.partition.topology(), single.partition.topology());
        driven.assert_scrubs();
    }
}
