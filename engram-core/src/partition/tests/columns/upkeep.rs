//! How bases are built, saved and dropped.

use std::io;

use super::*;
use crate::checkpoint::{Mapping, NoSpill, Spill};

/// Counts its files, and damages them if asked to.
#[derive(Default)]
struct Disk {
    files: AtomicUsize,
    is_faulty: bool,
}

impl Spill for Disk {
    fn store(
        &self,
        bytes: usize,
        contents: &mut dyn FnMut(&mut dyn io::Write) -> io::Result<()>,
    ) -> io::Result<Option<Mapping>> {
        let mut file = Vec::<u8>::new();
        contents(&mut file)?;
        assert_eq!(file.len(), bytes);
        file[bytes - 1] ^= u8::from(self.is_faulty);
        self.files.fetch_add(1, Ordering::Relaxed);
        Ok(Some(Mapping::copy_of(&file)))
    }
}

fn build(family: &Family, long_bytes: usize, scratch: &dyn Spill) -> Result<bool, StorageError> {
    let pending = family.get(P).graph_view(None).pending_columns().unwrap();
    assert!(pending.is_pending());
    let outcome = family
        .get(P)
        .maintain_columns_with(Duration::ZERO, long_bytes, scratch);
    // Nobody waits any longer, whether it has succeeded or not.
    assert!(!pending.is_pending());
    assert!(family.get(P).graph_view(None).pending_columns().is_none());
    outcome
}

fn maintain(family: &Family, seconds: u64) -> bool {
    (family
        .get(P)
        .maintain_columns(Duration::from_secs(seconds), 2_000))
    .unwrap()
}

/// Writes a checkpoint, and returns all files end to end.
fn checkpoint(family: &Family) -> Vec<u8> {
    family.run_jobs();
    let files = family.files.lock()[&P].contents().clone();
    files.into_values().flatten().collect()
}

fn unread_star(nodes: u8) -> Family {
    let mut family = Family::new();
    family.write(P, star(nodes));
    family
}

#[test]
fn a_base_that_is_built_in_files_equals_one_that_is_built_in_memory() {
    // With decay, and with edges into another partition.
    for seed in [5, 14] {
        let disk = Disk::default();
        let scratches: [&dyn Spill; 2] = [&disk, &NoSpill];
        let [spilled, held] = scratches.map(|scratch| {
            let family = World::new(seed).family;
            assert!(build(&family, 2_000, scratch).unwrap());
            assert!(Views::of(family.get(P), None).check().is_some());
            let resident = family.get(P).resident_bytes();
            (resident, checkpoint(&family))
        });
        assert!(disk.files.load(Ordering::Relaxed) > 1);
        assert!(spilled.0 < held.0 && spilled.1 == held.1, "seed {seed}");
    }
}

#[test]
fn a_damaged_temporary_file_fails_the_build_until_the_next_attempt() {
    let family = unread_star(200);
    let disk = Disk {
        is_faulty: true,
        ..Disk::default()
    };
    let error = build(&family, 2_000, &disk).unwrap_err().to_string();
    assert!(error.contains("a temporary file is damaged"), "{error}");
    assert_eq!(Views::of(family.get(P), None).check(), None);
    assert_eq!([1, 61].map(|it| maintain(&family, it)), [false, true]);
    assert_eq!(Views::of(family.get(P), None).check(), Some(200));
}

#[test]
fn a_compact_base_derives_the_lists_that_it_does_not_save() {
    let [compact, whole] = [1 << 20, 0].map(|long_bytes| {
        let mut family = unread_star(200);
        assert!(build(&family, long_bytes, &NoSpill).unwrap());
        let bytes = checkpoint(&family).len();
        assert_eq!(with_columns(family.get(P)).check(), Some(200));
        family.reopen();
        assert_eq!(with_columns(family.get(P)).check(), Some(200));
        bytes
    });
    assert!(compact + 200 * 20 < whole, "{compact} and {whole}");
}

#[test]
fn columns_that_nobody_reads_are_dropped_with_their_files() {
    let mut family = saved(star(200));
    let is_on = |family: &Family| family.get(P).published.read().columns.is_on();
    assert!(!maintain(&family, 1));
    for (seconds, is_kept) in [(10, true), (4_000, false)] {
        family.write(P, star(100));
        // The job waits until writes pause.
        assert!(!maintain(&family, seconds));
        let before = checkpoint(&family).len();
        assert!(maintain(&family, seconds + 2));
        assert_eq!(is_on(&family), is_kept);
        assert!(family.get(P).unsaved_changes() > 0);
        let after = checkpoint(&family).len();
        assert!(is_kept || after + 200 * 30 < before, "{before} to {after}");
    }
    assert_eq!(with_columns(family.get(P)).check(), Some(200));
}

#[test]
fn after_a_purge_a_branch_lets_go_of_the_base_that_it_shares() {
    let (mut ops, mut secret) = (star(100), remember("secret", None));
    secret.values = entry("secret key", Value::Integer(1));
    ops.push(Op::Remember(secret));
    let mut family = saved(ops);
    let branch = family.fork(P, None);
    let state = |family: &Family| {
        let views = with_columns(family.get(branch));
        let columns = views.tested.columns().unwrap().unwrap();
        let has_key = columns.name("secret key") != columns.name("unused");
        let is_shared = family.get(branch).published.read().columns.is_inherited();
        (views.check(), has_key, is_shared)
    };
    assert_eq!(state(&family), (Some(101), true, true));
    purge(&mut family, "secret");
    assert_eq!(state(&family), (Some(100), false, false));
}

#[test]
fn changes_of_the_same_rows_need_no_new_base_until_they_outnumber_the_records() {
    // Each write changes 39 of 399 records.
    let mut family = saved(star(200));
    for write in 1..=11 {
        family.write(P, star(20));
        assert!(family.get(P).graph_view(None).columns().unwrap().is_some());
        assert_eq!(maintain(&family, 0), write == 11, "write {write}");
    }
    assert_eq!(with_columns(family.get(P)).check(), Some(200));
}

#[test]
fn a_new_base_merges_the_delta_without_reading_a_record() {
    let mut family = saved(star(200));
    let reads = reopen_counted(&mut family);
    with_columns(family.get(P));
    let key = |it| EdgeKey::of(&id("m0"), &id(&name(it)), &relation("r"));
    let removals = (1..20).map(|it| (key(it), EdgeEdit::Remove));
    let mut new = Vec::from_iter((1..20).map(|it| associate(&name(it), "new", 0.5)));
    new.extend([
        Op::Remember(remember("new", None)),
        associate("m0", "missing", 1.0),
    ]);
    assert_eq!(
        commit(&mut family, P, removals.collect(), new),
        OpOutcome::DONE
    );
    assert!(family.get(P).graph_view(None).columns().unwrap().is_some());
    reads.store(0, Ordering::Relaxed);
    assert_eq!([1, 3].map(|it| maintain(&family, it)), [false, true]);
    assert_eq!(reads.load(Ordering::Relaxed), 0);
    assert_eq!(Views::of(family.get(P), None).check(), Some(201));
}

#[test]
fn merged_bases_answer_as_the_records_do() {
    let mut merges = 0;
    for seed in 0..cases(16).cases {
        let mut world = World::new(seed);
        let reads = reopen_counted(&mut world.family);
        let partition = Arc::clone(world.family.get(P));
        for round in 1..5 {
            let ops = Vec::from_iter((0..40).map(|_| world.op(&partition)));
            world.family.write(P, ops);
            with_columns(&partition);
            reads.store(0, Ordering::Relaxed);
            let builds = [0, 2].map(|it| maintain(&world.family, 10 * round + it));
            merges += usize::from(builds.contains(&true) && reads.load(Ordering::Relaxed) == 0);
            for scope in [None, Some("s")] {
                assert!(
                    Views::of(&partition, scope).check().is_some(),
                    "seed {seed}"
                );
            }
        }
    }
    assert!(merges >= 16, "{merges}");
}
