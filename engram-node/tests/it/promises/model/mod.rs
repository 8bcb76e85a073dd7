//! Seeded sequences over all features together, on real nodes, against a model (docs/reference/reliability.md).
//!
//! The sequences of a batch run side by side, each in its own spaces of the same three processes. Between their
//! phases all rest, so that the files can be searched, and the hub's directory copied or put back.

/// Ends the sequence. The message begins with the promise that is broken.
macro_rules! fail {
    ($($message:tt)*) => {
        return Err(format!($($message)*).into())
    };
}

mod consolidation;
mod constraints;
mod large;
mod nodes;
mod oracle;
mod past;
mod relationships;
mod sequence;
mod state;
mod statements;
mod steps;

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};

use self::nodes::Nodes;
use self::oracle::Place;
use self::sequence::{Sequence, Task};
use super::files;

type Checked = Result<(), Box<dyn std::error::Error>>;

/// Sequences of the run in `make test`.
const SEQUENCES: u64 = 8;
/// Consecutive seeds that share their nodes.
const BATCH: u64 = 16;

fn setting(name: &str, default: u64) -> u64 {
    env::var(name).map_or(default, |it| it.parse().expect("a number"))
}

struct Batch {
    nodes: Nodes,
    sequences: Vec<Sequence>,
}

impl Batch {
    async fn perform(&mut self, tasks: &[Task]) {
        let nodes = &self.nodes;
        let all = self.sequences.iter_mut().map(|sequence| async move {
            for task in tasks {
                sequence.perform(nodes, *task).await;
            }
        });
        futures::future::join_all(all).await;
    }

    /// Performs the tasks, and searches the files once every purge has finished.
    async fn phase(&mut self, tasks: &[Task]) {
        self.perform(&[tasks, &[Task::Rest]].concat()).await;
        for root in Place::ROOTS {
            let markers = |it: &Sequence| &it.erased(root) | it.kept(root);
            let markers = Vec::from_iter(self.sequences.iter().flat_map(markers));
            let found = files::search(self.nodes.data_dir(root), &markers);
            let held = BTreeSet::from_iter(found.iter().map(|it| &markers[it.needle]));
            for sequence in self.sequences.iter_mut().filter(|it| it.failure.is_none()) {
                let erased = sequence.erased(root);
                let left = found.iter().find(|it| erased.contains(&markers[it.needle]));
                let left = left.map(|it| format!("{} is in {:?}", markers[it.needle], it.file));
                // Shows that the search would find what is there.
                let missing = sequence.kept(root).iter().find(|it| !held.contains(it));
                let missing = missing.map(|it| format!("{it} is in no file of {root:?}"));
                sequence.failure = left.or(missing).map(|it| format!("files: {it}"));
            }
        }
    }
}

/// Returns the sequences that failed.
async fn run_batch(binary: &Path, seeds: &[u64]) -> Vec<Sequence> {
    let mut batch = Batch {
        nodes: Nodes::start(binary).await,
        sequences: seeds.iter().copied().map(Sequence::new).collect(),
    };
    batch.phase(&[Task::Begin, Task::Steps]).await;
    // In every second batch, the hub loses the middle phase.
    if (seeds[0] / BATCH).is_multiple_of(2) {
        batch.perform(&[Task::BeforeCopy]).await;
        batch.nodes.copy_hub().await;
        batch.phase(&[Task::Steps]).await;
        batch.perform(&[Task::BeforeRollback]).await;
        batch.nodes.roll_hub_back().await;
        batch.perform(&[Task::AfterRollback]).await;
    } else {
        batch.phase(&[Task::Steps]).await;
    }
    batch.nodes.close_partitions().await;
    batch.phase(&[Task::Steps, Task::Converge]).await;
    batch.sequences.retain(|it| it.failure.is_some());
    batch.sequences
}

/// Plays a part that has spaces of its own.
async fn play_alone(play: impl AsyncFn(&Nodes, u64, &mut Vec<String>) -> Checked) {
    let nodes = Nodes::start(env!("CARGO_BIN_EXE_engram").as_ref()).await;
    let seeds = Vec::from_iter((0..setting("ENGRAM_PROMISES_SEQUENCES", 2)).map(|it| !it));
    for seeds in seeds.chunks(BATCH as usize) {
        let plays = seeds.iter().map(async |seed| {
            let mut log = Vec::new();
            let played = Box::pin(play(&nodes, *seed, &mut log)).await;
            (played.err()).map(|it| format!("seed {seed}: {it}\n  {}", log.join("\n  ")))
        });
        let failures = futures::future::join_all(plays).await;
        let failures = Vec::from_iter(failures.into_iter().flatten());
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}

async fn check(seeds: &[u64]) {
    let binary = env::var_os("ENGRAM_PROMISES_BINARY");
    let binary = binary.map_or(env!("CARGO_BIN_EXE_engram").into(), PathBuf::from);
    let failed = Box::pin(run_batch(&binary, seeds)).await;
    for sequence in &failed {
        let (seed, steps) = (sequence.seed, sequence.report());
        let failure = sequence.failure.as_deref().unwrap_or_default();
        println!("seed {seed} failed: {failure}\n  {steps}");
        println!("replay: make test-promises FIRST={seed} SEQUENCES=1\n");
    }
    assert!(failed.is_empty(), "{} sequences failed", failed.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sequences_keep_every_promise() {
    let first = setting("ENGRAM_PROMISES_FIRST", 0);
    let seeds = Vec::from_iter(first..first + setting("ENGRAM_PROMISES_SEQUENCES", SEQUENCES));
    for seeds in seeds.chunk_by(|one, next| one / BATCH == next / BATCH) {
        check(seeds).await;
        println!("seeds {first} to {} passed", seeds[seeds.len() - 1]);
    }
}

/// Seeds whose hub is rolled back, so that they can share their nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_went_wrong_after_a_rollback_of_the_hub_stays_fixed() {
    let schema_of_an_abandoned_history = [196];
    // A purge from a device must reach these.
    let only_in_a_branch = [32, 161, 198];
    let names_without_links = [615, 748, 1197, 1287];
    let semantic_memory_made_again = [1062, 1481];
    let seeds = [
        &only_in_a_branch[..],
        &schema_of_an_abandoned_history,
        &names_without_links,
        &semantic_memory_made_again,
    ];
    check(&seeds.concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scope_refuses_the_cursor_of_a_lost_history_after_a_split() {
    check(&[107]).await;
}
