//! An index that does without its dead vectors: one topology, and answers as good as with them.

use super::*;

/// Stored links, and the command up to which they stand for the dead vectors.
type Stored = (Vec<u8>, Sequence);

fn store(partition: &Partition) -> Option<Stored> {
    let links = (partition.index).links_to_store(Sequence(0), partition.sequence)?;
    Some((links.bytes, links.upto))
}

fn restart(
    partition: &mut Partition,
    shape: IndexShape,
    stored: &Stored,
    snapshot: Option<&[u8]>,
) -> SnapshotUse {
    let is_kept = |id: &VectorId| partition.deaths.get(id).is_none_or(|at| *at > stored.1);
    let vectors = partition.vectors.iter().filter(|(id, _)| is_kept(id));
    let mut vectors = vectors.map(|(id, vector)| Ok((*id, vector.clone())));
    let mut deaths = partition.deaths.iter().map(|(id, at)| Ok((*id, *at)));
    let mut bytes = snapshot;
    let snapshot = bytes.as_mut().map(|it| it as &mut dyn std::io::Read);
    let (generations, links) = (
        partition.generations.clone(),
        (snapshot, Some(&stored.0[..])),
    );
    let rebuilt = PartitionIndex::rebuild(shape, generations, &mut vectors, &mut deaths, links);
    let Rebuilt { index, snapshot } = rebuilt.expect("the state of a partition");
    partition.index = index;
    snapshot
}

fn check_one_topology(seed: u64, (inserts, dying): (usize, u32), shape: IndexShape) {
    let (log, mut random) = (log(seed, inserts, dying), StdRng::seed_from_u64(seed));
    let from = random.random_range(0..=log.len() / 2) as u64 + 1;
    let (mut whole, mut purged) = (Partition::new(shape), Partition::new(shape));
    let (mut stored, mut snapshot) = (None, None);
    for command in &log {
        for partition in [&mut whole, &mut purged] {
            if partition.sequence.next() == Sequence(from) {
                partition.index.use_stand_ins(Sequence(from));
            }
            partition.apply(command);
        }
        for _ in 0..random.random_range(0..6) {
            if let Some(job) = purged.index.next_job() {
                purged.index.commit(purged.index.run(&job));
            }
        }
        match (random.random_range(0..40), &stored) {
            (0 | 1, _) => snapshot = Some(purged.snapshot()),
            (2 | 3, _) => {
                if let Some(links) = store(&purged) {
                    stored = Some(links);
                    purged.generations.drain(..purged.generations.len() - 1);
                }
            }
            (4, Some(stored)) => {
                restart(&mut purged, shape, stored, snapshot.as_deref());
                purged.index.use_stand_ins(Sequence(from));
                assert_eq!(purged.index.applied(purged.sequence), None);
            }
            _ => {}
        }
    }
    whole.work();
    purged.work();
    assert_eq!(purged.index.sealed(), whole.index.sealed());
    assert_eq!(purged.digest(), whole.digest());
    assert!(purged.index.check_links().0);
    check_reachable(&purged);
    let query = clustered(&mut random);
    let [ours, theirs] = [purged, whole].map(|it| it.index.search(&query, 10, 16, &everything));
    assert_eq!(ours, theirs);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]
    #[test]
    fn deleting_dead_vectors_changes_no_link_and_no_answer(
        seed: u64,
        // The first wears generations out, and the second leaves little alive.
        size in prop_oneof![(1_500_usize..2_500, 5_u32..30), (50_usize..900, 60_u32..100)],
        metric in prop_oneof![Just(Metric::Cosine), Just(Metric::Dot), Just(Metric::L2)],
        quantization in prop_oneof![Just(Quantization::None), Just(Quantization::Int8)],
    ) {
        check_one_topology(seed, size, quantized(shape(Kernel::detect(), metric), quantization));
    }
}

#[test]
fn a_snapshot_from_before_the_stored_links_is_refused() {
    let shape = shape(Kernel::detect(), Metric::L2);
    let (mut partition, log) = (Partition::new(shape), log(1, 400, 10));
    partition.index.use_stand_ins(Sequence(1));
    log.iter().for_each(|command| partition.apply(command));
    let older = partition.snapshot();
    partition.work();
    let (stored, digest) = (store(&partition).expect("no job waits"), partition.digest());
    let usage = restart(&mut partition, shape, &stored, Some(&older));
    assert!(matches!(usage, SnapshotUse::Refused(_)), "{usage:?}");
    assert_eq!(partition.digest(), digest);
}

/// One in twenty vectors dies, and all but three of two clusters.
#[test]
fn searches_find_the_nearest_also_among_the_dead() {
    let shape = shape(Kernel::detect(), Metric::Cosine);
    let (mut partition, mut random) = (Partition::new(shape), StdRng::seed_from_u64(2));
    let (mut first, mut second) = (Command::default(), Command::default());
    for number in 0..7_000_u64 {
        let centre = (number % u64::from(CENTRES)) as u8;
        let point = (owner(&mut random), near(centre, DIMENSION, &mut random));
        if number >= 6_000 {
            second.inserts.extend((centre >= 2).then_some(point));
            continue;
        }
        first.inserts.push(point);
        if centre < 2 && number % 2_000 > 1 || random.random_range(0..25) == 0 {
            first.kills.push(VectorId(number));
        }
    }
    partition.apply(&Command {
        kills: Vec::new(),
        ..first.clone()
    });
    partition.index.use_stand_ins(partition.sequence.next());
    partition.apply(&Command {
        inserts: Vec::new(),
        ..first
    });
    partition.apply(&second);
    partition.work();
    assert_eq!(partition.generations.len(), 1);
    for centre in 0..CENTRES {
        let mut found = 0;
        for _ in 0..20 {
            let query = near(centre, DIMENSION, &mut random);
            let exact = partition.index.scan(&query, 10, &everything);
            let hits = partition
                .index
                .search(&query, 10, DEFAULT_EFFORT, &everything);
            found += hits.iter().filter(|hit| exact.contains(hit)).count();
        }
        // These two clusters have at most three vectors left. The other seven of the nearest are in distant clusters, at
        // nearly equal distances, which is the hardest case for a graph search.
        let least = if centre < 2 { 180 } else { 190 };
        assert!(found >= least, "{found} of 200 near centre {centre}");
    }
}
