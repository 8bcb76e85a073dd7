//! Checkpoints change no answer and no digest, whenever they are written and whatever happens to their files.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use proptest::prelude::*;

use super::arrays::{name, spreads};
use super::history::family::Family;
use super::support::*;
use crate::cases::cases;
use crate::checkpoint::{Files, Mapping, MemoryFiles};
use crate::command::{Forget, Op, PartitionCommand};
use crate::filter::Filter;
use crate::index::{LinkedWindow, STAND_IN_SLOTS_MIN};
use crate::keys;
use crate::partition::{DeadVectors, Partition, ReadError, RecallQuery, Scrubbed, Verify};
use crate::storage::{
    Batch, Durability, Family as Column, MemoryStorage, Order, Reader as _, Storage as _,
};
use crate::text::{KeywordQuery, MemoryText, Terms, VectorKey};
use crate::types::{EdgeContext, Sequence, Value};

const NAMES: u8 = 60;

fn memory(number: u32, salt: u8) -> Op {
    let hash = id(&format!("{number} {salt}")).hash().0;
    let point = [0, 2, 4, 6].map(|at| f32::from(hash[at]) + f32::from(hash[at + 1]) / 256.0);
    let mut memory = remember(&format!("m{number}"), (salt % 8 != 7).then_some(point));
    memory.content = format!("w{} w{} own{number}x{salt}", salt % 3, hash[8] % 11);
    memory.labels.insert(format!("l{}", salt % 4));
    memory
        .values
        .insert("n".into(), Value::Integer(hash[9].into()));
    memory.edges.push(out_edge(&name(hash[10] % NAMES), 0.5));
    let mut text = MemoryText::of(&memory.content);
    text.vector_key = Some(VectorKey::of("model", &memory.content));
    Op::RememberText(memory, text)
}

fn removal(number: u32, purge: bool) -> Op {
    let context = EdgeContext {
        sequence: Sequence(u64::from(u32::MAX)),
        ..EdgeContext::default()
    };
    let Op::Forget(plain) = forget(&format!("m{number}"), context) else {
        unreachable!("it forgets");
    };
    Op::Forget(Forget { purge, ..plain })
}

/// What each index answers.
fn answers(partition: &Partition) -> Result<Vec<String>, ReadError> {
    let mut answers = Vec::new();
    for text in ["label = 'l1'", "property.n < 100 and not label = 'l2'"] {
        let filter = Filter::parse(text).unwrap();
        let listed = partition
            .select(Some(filter.clone()))
            .list(None, 100, usize::MAX, false)?;
        answers.extend(listed.memories.iter().map(|it| it.memory.id.to_string()));
        for filter in [None, Some(&filter)] {
            let query = RecallQuery {
                filter,
                ..RecallQuery::new(&[90.0; 4], 7)
            };
            answers.push(format!("{:?}", partition.nearest(&query)?));
        }
    }
    let terms = Terms::of("w1 w2 w7 own3x1");
    let statistics = partition.keyword_statistics(&Vec::from_iter(terms.iter().map(|it| it.0)));
    let hits = partition.keyword_hits(&KeywordQuery::weighted(&terms, &statistics), 5, None)?;
    answers.push(format!("{statistics:?} {hits:?}"));
    Ok(answers)
}

fn build_arrays(partition: &Partition) {
    drop(partition.adjacency(None, None, 0));
    if let Some(job) = partition.graph_job() {
        partition.commit_graph(job.build().expect("builds"));
    }
}

fn bytes_of_files(files: &MemoryFiles) -> Vec<u8> {
    files.contents().values().flatten().copied().collect()
}

fn journal(storage: &MemoryStorage) -> Vec<u8> {
    let range = keys::journal(P);
    let entries = storage.scan(Column::Metadata, &range.start, &range.end, Order::Ascending);
    entries.flat_map(|entry| entry.unwrap().1).collect()
}

/// Files beside which commands are applied, and which fail from some write on.
struct Busy<'a> {
    files: &'a MemoryFiles,
    partition: &'a Partition,
    /// One before each write, from the last to the first.
    commands: Mutex<Vec<PartitionCommand>>,
    writes_left: Mutex<usize>,
}

impl Busy<'_> {
    fn apply_one(&self) -> Option<()> {
        let command = self.commands.lock().pop()?;
        self.partition
            .apply(&command, &bytes_of(&command), Batch::new())
            .unwrap();
        Some(())
    }
}

impl Files for Busy<'_> {
    fn names(&self) -> Vec<String> {
        self.files.names()
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.apply_one();
        let mut left = self.writes_left.lock();
        *left = left.checked_sub(1).ok_or(io::ErrorKind::StorageFull)?;
        self.files.write(name, bytes)
    }

    fn open(&self, name: &str) -> io::Result<Mapping> {
        self.files.open(name)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.remove(name)
    }
}

#[derive(Clone, Debug)]
enum Event {
    Write(Vec<Op>),
    Renew,
    SetCodes(usize),
    /// So many jobs are committed, and one more is left under way.
    Link(usize),
    Arrays,
    /// With writes beside it, and room for so many files.
    Checkpoint(Vec<Vec<Op>>, usize),
    /// So many unsynced batches survive.
    Crash(usize),
    /// Which file, where, and how. The replica restarts.
    Damage(usize, usize, u8),
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let number = || 0..u32::from(NAMES);
    let op = prop_oneof![
        8 => (number(), any::<u8>()).prop_map(|(number, salt)| memory(number, salt)),
        2 => (number(), any::<bool>()).prop_map(|(number, purge)| removal(number, purge)),
        2 => (0..3_u8, 0..NAMES).prop_map(|(from, to)| associate(&name(from), &name(to), 1.0)),
    ];
    prop::collection::vec(op, 1..12)
}

fn event() -> impl Strategy<Value = Event> {
    let room = prop_oneof![5 => Just(usize::MAX), 1 => 0..5_usize];
    prop_oneof![
        8 => ops().prop_map(Event::Write),
        1 => Just(Event::Renew),
        1 => (0..CODES.len()).prop_map(Event::SetCodes),
        3 => (0..30_usize).prop_map(Event::Link),
        2 => Just(Event::Arrays),
        4 => (prop::collection::vec(ops(), 0..5), room).prop_map(|(ops, room)| Event::Checkpoint(ops, room)),
        3 => (0..6_usize).prop_map(Event::Crash),
        1 => any::<(usize, usize, u8)>().prop_map(|(file, at, how)| Event::Damage(file, at, how)),
    ]
}

/// Two replicas of one log, of which the first never has a checkpoint.
struct Pair {
    plain: Driven,
    saving: Driven,
    under_way: Option<LinkedWindow>,
    /// The last checkpoint succeeded, and its files are intact.
    is_sound: bool,
}

impl Pair {
    fn next(&mut self, ops: Vec<Op>) -> PartitionCommand {
        let command = write(self.plain.log.len() as u64 + 1, ops);
        self.plain.apply(command.clone());
        command
    }

    fn restart(&mut self, verify: Verify) {
        self.under_way = None;
        let restored = self.saving.reopen_checkpointed(verify);
        assert!(
            !self.is_sound || restored.has_record_indexes,
            "{restored:?}"
        );
    }

    fn happen(&mut self, event: Event) {
        let partition = Arc::clone(&self.saving.partition);
        match event {
            Event::Write(ops) => {
                let command = self.next(ops);
                self.saving.apply(command);
            }
            Event::Renew => {
                self.plain.apply(PartitionCommand::Renew);
                self.saving.apply(PartitionCommand::Renew);
            }
            Event::SetCodes(codes) => {
                self.plain.apply(set_codes(CODES[codes], 1));
                self.saving.apply(set_codes(CODES[codes], 1));
            }
            Event::Link(jobs) => (0..=jobs).for_each(|_| {
                self.under_way
                    .take()
                    .map(|it| partition.commit(it))
                    .transpose()
                    .unwrap();
                self.under_way = partition.next_job().map(|job| partition.run(&job));
            }),
            Event::Arrays => build_arrays(&partition),
            Event::Checkpoint(writes, room) => {
                let commands = Vec::from_iter(writes.into_iter().map(|ops| self.next(ops)));
                self.saving.log.extend(commands.iter().cloned());
                let busy = Busy {
                    files: &self.saving.files,
                    partition: &partition,
                    commands: Mutex::new(commands.into_iter().rev().collect()),
                    writes_left: Mutex::new(room),
                };
                let is_written = partition.checkpoint(&busy).is_ok();
                while busy.apply_one().is_some() {}
                assert!(is_written || room < usize::MAX || partition.has_damaged_index());
                self.is_sound &= is_written;
            }
            Event::Crash(kept) => {
                self.saving.storage = self.saving.storage.crash(kept);
                self.restart(Verify::AtFirstUse);
            }
            Event::Damage(file, at, how) => {
                self.saving.files.edit(|files| {
                    let Some(name) = files.keys().nth(file % files.len().max(1)).cloned() else {
                        return;
                    };
                    let bytes = files.get_mut(&name).unwrap();
                    let at = at % bytes.len().max(1);
                    match how % 4 {
                        0 => drop(files.remove(&name)),
                        1 => bytes.truncate(at),
                        _ => bytes
                            .iter_mut()
                            .skip(at)
                            .take(1)
                            .for_each(|it| *it ^= 1 << (how % 8)),
                    }
                });
                self.is_sound = false;
                self.restart(Verify::AtFirstUse);
            }
        }
    }

    fn check(&mut self) {
        let expected = answers(&self.plain.partition).unwrap();
        let found = answers(&self.saving.partition).unwrap_or_else(|_| {
            assert!(self.saving.partition.has_damaged_index());
            self.restart(Verify::AtOnce);
            answers(&self.saving.partition).unwrap()
        });
        assert_eq!(found, expected);
    }
}

proptest! {
    #![proptest_config(cases(100))]

    #[test]
    fn answers_and_digests_are_equal_whenever_checkpoints_happen(
        events in prop::collection::vec(event(), 1..50),
        checks_every in 1..6_usize,
    ) {
        let (plain, saving) = (Driven::new(), Driven::new());
        saving.checkpoint();
        let mut pair = Pair { plain, saving, under_way: None, is_sound: true };
        let spread = |it: &Driven| spreads(&it.partition.adjacency(None, None, 0), &[0, 1, 2]);
        for (number, event) in events.into_iter().enumerate() {
            pair.happen(event);
            if number % checks_every == 0 {
                pair.check();
                if pair.is_sound {
                    prop_assert_eq!(spread(&pair.saving), spread(&pair.plain));
                }
            }
        }
        pair.restart(Verify::AtOnce);
        pair.check();
        build_arrays(&pair.saving.partition);
        let ends = [&pair.plain, &pair.saving].map(|it| {
            it.run_jobs();
            let clean = it.partition.scrub_to_the_end();
            (it.partition.summary(), it.partition.topology(), spread(it), clean)
        });
        prop_assert_eq!(&ends[0], &ends[1]);
    }
}

impl Partition {
    fn scrub_to_the_end(&self) -> Option<Scrubbed> {
        let mut scrub = self.scrub();
        let mut steps = std::iter::repeat_with(|| scrub.step(u64::MAX).ok());
        steps.find(|step| *step != Some(Scrubbed::Partly))?
    }
}

fn filled(memories: u32) -> Driven {
    let mut driven = Driven::new();
    for numbers in Vec::from_iter(0..memories).chunks(500) {
        let ops = numbers.iter().map(|it| memory(*it, *it as u8 % 7));
        driven.apply(write(u64::from(numbers[0]) + 1_000, ops.collect()));
    }
    driven.run_jobs();
    build_arrays(&driven.partition);
    driven
}

fn write_one(driven: &mut Driven, op: Op) {
    driven.apply(write(driven.log.len() as u64 + 1_000_000, vec![op]));
}

#[test]
fn a_start_reads_only_what_followed_the_checkpoint() {
    let mut driven = filled(3_000);
    let (unsaved, resident) = (
        driven.partition.unsaved_changes(),
        driven.partition.resident_bytes(),
    );
    let (expected, topology) = (
        answers(&driven.partition).unwrap(),
        driven.partition.topology(),
    );
    let whole = driven.checkpoint();
    assert!(unsaved > 3_000 && driven.partition.unsaved_changes() == 0);
    assert!(driven.partition.resident_bytes() < resident / 4);
    assert_eq!(answers(&driven.partition).unwrap(), expected);

    write_one(&mut driven, memory(5, 1));
    let expected = answers(&driven.partition).unwrap();
    let restored = driven.reopen_checkpointed(Verify::AtFirstUse);
    assert!(
        restored.has_vector_index && restored.has_record_indexes,
        "{restored:?}"
    );
    assert!((1..10).contains(&driven.partition.unsaved_changes()));
    assert_eq!(driven.partition.topology(), topology);
    assert_eq!(answers(&driven.partition).unwrap(), expected);
    let change = driven.checkpoint();
    assert!(
        change < whole / 8,
        "{change} of {whole} bytes for one memory"
    );
    assert_eq!(journal(&driven.storage), []);
}

#[test]
fn without_a_journal_only_the_vector_index_outlasts_a_write() {
    let mut driven = filled(100);
    driven.checkpoint();
    write_one(&mut driven, memory(5, 1));
    let (mut lost, range) = (Batch::new(), keys::journal(P));
    lost.delete_range(Column::Metadata, range.start, range.end);
    driven.storage.write(lost, Durability::Sync).unwrap();
    assert_eq!(journal(&driven.storage), []);
    write_one(&mut driven, memory(6, 1));
    let expected = answers(&driven.partition).unwrap();
    let restored = driven.reopen_checkpointed(Verify::AtFirstUse);
    assert!(
        restored.has_vector_index && !restored.has_record_indexes,
        "{restored:?}"
    );
    assert_eq!(
        (
            answers(&driven.partition).unwrap(),
            journal(&driven.storage)
        ),
        (expected, vec![])
    );
}

#[test]
fn a_checkpoint_that_is_ahead_of_the_store_is_removed() {
    let (ahead, mut driven) = (filled(600), filled(100));
    ahead.checkpoint();
    let expected = answers(&driven.partition).unwrap();
    driven.files = ahead.files;
    let restored = driven.reopen_checkpointed(Verify::AtFirstUse);
    assert!(!restored.has_vector_index && !restored.has_record_indexes);
    assert_eq!(
        (answers(&driven.partition).unwrap(), driven.files.names()),
        (expected, vec![])
    );
}

/// Every piece of every file in turn, under reads, writes and linking.
#[test]
fn a_damaged_piece_gives_an_error_or_the_right_answer_and_a_scrub_finds_it() {
    let mut driven = filled(u32::from(NAMES) * 2);
    driven.checkpoint();
    let (storage, files) = (driven.storage.crash(usize::MAX), driven.files.clone());
    driven.storage = storage.crash(usize::MAX);
    driven.reopen_checkpointed(Verify::AtFirstUse);
    let changes = (0..40).map(|it| {
        if it % 3 == 0 {
            removal(it * 3, false)
        } else {
            memory(it * 4, 2)
        }
    });
    driven.apply(write(9_000, changes.collect()));
    driven.run_jobs();
    let expected = (
        answers(&driven.partition).unwrap(),
        driven.partition.topology(),
    );
    let mut found_by_use = 0;
    for (name, bytes) in files.clone().contents().iter() {
        for at in (0..bytes.len()).step_by(256) {
            (driven.storage, driven.files) = (storage.crash(usize::MAX), files.clone());
            driven.files.contents().get_mut(name).unwrap()[at] ^= 0x10;
            let restored = driven.reopen_checkpointed(Verify::AtFirstUse);
            driven.run_jobs();
            match answers(&driven.partition) {
                Ok(found) => assert_eq!((found, driven.partition.topology()), expected),
                Err(_) => found_by_use += 1,
            }
            let is_noticed =
                driven.partition.scrub_to_the_end().is_none() && driven.partition.is_retired();
            assert!(is_noticed || !restored.refused.is_empty(), "{name} at {at}");
            driven.reopen_checkpointed(Verify::AtOnce);
            driven.run_jobs();
            assert_eq!(
                (
                    answers(&driven.partition).unwrap(),
                    driven.partition.topology()
                ),
                expected
            );
        }
    }
    assert!(found_by_use > 20);
}

#[test]
fn a_purge_reaches_the_files_and_the_journal() {
    const POINT: [f32; 4] = [1_234.567, 2_345.678, 3_456.789, 4_567.891];
    // A small index is linked anew, and a large one gets stand-ins.
    for memories in [200, STAND_IN_SLOTS_MIN.get() as u32 + 100] {
        let mut driven = filled(memories);
        let (mut secret, text) = (
            remember(&format!("m{memories}"), Some(POINT)),
            MemoryText::of("classified"),
        );
        secret.labels.insert("confidential".into());
        secret.edges.push(out_edge("m0", 1.0));
        let term = text.terms.iter().next().unwrap().0.0.to_ne_bytes();
        let hash = secret.id.hash().0;
        write_one(&mut driven, Op::RememberText(secret, text));
        (0..300).for_each(|it| write_one(&mut driven, memory(memories + 1 + it, 0)));
        driven.run_jobs();
        driven.partition.published.write().graph.let_go();
        build_arrays(&driven.partition);
        driven.checkpoint();
        let traces = [
            bytemuck::cast_slice(&POINT),
            &b"confidential"[..],
            &term,
            &hash,
        ];
        let held = |bytes: Vec<u8>| traces.map(|it| bytes.windows(it.len()).any(|at| at == it));
        assert_eq!(held(bytes_of_files(&driven.files)), [true; 4]);

        write_one(&mut driven, removal(memories, true));
        let last = driven.partition.purges().last;
        driven.checkpoint();
        assert!(driven.partition.files_may_hold_purged(&driven.files, last));
        driven.apply(PartitionCommand::Renew);
        driven.run_jobs();
        assert_eq!(
            driven.partition.delete_dead_vectors(last).unwrap(),
            DeadVectors::Deleted
        );
        driven.checkpoint();
        assert!(!driven.partition.files_may_hold_purged(&driven.files, last));
        assert_eq!(held(bytes_of_files(&driven.files)), [false; 4]);
        assert_eq!(journal(&driven.storage), []);

        (0..300).for_each(|it| write_one(&mut driven, memory(it, 3)));
        driven.run_jobs();
        let expected = (
            answers(&driven.partition).unwrap(),
            driven.partition.topology(),
        );
        assert!(driven.reopen_checkpointed(Verify::AtOnce).has_vector_index);
        driven.run_jobs();
        assert_eq!(
            (
                answers(&driven.partition).unwrap(),
                driven.partition.topology()
            ),
            expected
        );
    }
}

#[test]
fn branches_and_past_states_share_the_files_and_build_no_index() {
    let mut family = Family::new();
    family.write(P, (0..400).map(|it| memory(it, it as u8 % 7)).collect());
    family.run_jobs();
    let (expected, at) = (answers(family.get(P)).unwrap(), family.get(P).sequence());
    let branch = family.fork(P, None);
    family.write(P, vec![memory(3, 1), removal(4, false)]);
    let past = family.get(P).as_of(at, 0).unwrap();
    family.reopen();
    for heir in [family.get(branch), &past] {
        assert!(heir.text.read().resident_bytes() < 2_000);
        assert_eq!(answers(heir).unwrap(), expected);
    }
}

#[test]
fn a_branch_that_is_derived_again_lets_go_of_its_parents_former_indexes() {
    let mut family = Family::new();
    family.write(P, (0..400).map(|it| memory(it, it as u8 % 7)).collect());
    build_arrays(family.get(P));
    let branch = family.fork(P, None);
    family.write(P, vec![memory(3, 1), removal(4, false)]);
    family.write(
        branch,
        vec![memory(3, 2), memory(500, 1), removal(5, false)],
    );
    family.run_jobs();
    let (parent, branch) = (family.get(P), family.get(branch));
    let said = || {
        (
            answers(branch).unwrap(),
            spreads(&branch.adjacency(None, None, 0), &[0, 3]),
        )
    };
    let (expected, held) = (said(), branch.text.read().resident_bytes());
    branch.derive_again(parent).unwrap();
    assert!(branch.text.read().resident_bytes() < held / 20);
    assert_eq!(said(), expected);
}

#[test]
fn a_checkpoint_of_another_history_is_not_used() {
    let (mut saved, mut other) = (filled(100), filled(100));
    write_one(&mut saved, memory(100, 1));
    saved.checkpoint();
    (100..103).for_each(|it| write_one(&mut other, memory(it, 2)));
    other.files = saved.files;
    assert!(
        !other
            .reopen_checkpointed(Verify::AtFirstUse)
            .has_vector_index
    );
}

#[test]
fn a_failed_checkpoint_keeps_the_files_that_are_in_use_for_the_next() {
    let (driven, unfailing) = (filled(1_000), filled(1_000));
    let whole = unfailing.checkpoint();
    let busy = Busy {
        files: &driven.files,
        partition: &driven.partition,
        commands: Mutex::default(),
        writes_left: Mutex::new(unfailing.files.names().len() - 1),
    };
    assert!(driven.partition.checkpoint(&busy).is_err());
    assert!(driven.checkpoint() < whole / 4);
    assert_eq!(
        answers(&driven.partition).unwrap(),
        answers(&unfailing.partition).unwrap()
    );
}

#[test]
fn a_read_that_must_not_wait_declines_until_the_pieces_were_read() {
    let mut driven = filled(300);
    driven.checkpoint();
    driven.reopen_checkpointed(Verify::AtFirstUse);
    let (partition, filter) = (&driven.partition, Filter::parse("label = 'l1'").unwrap());
    let terms = Vec::from_iter(Terms::of("w1").iter().map(|it| it.0));
    let query = RecallQuery {
        filter: Some(&filter),
        ..RecallQuery::new(&[90.0; 4], 7)
    };
    let short = || {
        (
            partition.try_keyword_statistics(&terms),
            partition.recall_within(&query, usize::MAX),
        )
    };
    assert_eq!(
        (short(), partition.has_damaged_index()),
        ((None, None), false)
    );
    let whole = (
        Some(partition.keyword_statistics(&terms)),
        partition.recall(&query).ok(),
    );
    assert_eq!(short().0, whole.0);
    assert!(short().1.is_none_or(|it| Some(it) == whole.1));
}
