//! Index jobs of all partitions, and edges as arrays, on blocking threads, off the write path.
//!
//! One worker per core but one (at least one); each links one window at a time, with the help of the
//! cores that link nothing ([`super::crew`]), and yields the thread after a full one. Workers also open
//! partitions again whose checkpoint is damaged. Metrics: `engram_index_jobs_total`,
//! `engram_index_job_seconds`, `engram_graph_builds_total`, `engram_graph_build_seconds`,
//! `engram_graph_bytes`.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_core::index::{Job, LinkedWindow, WINDOW_SLOTS_MAX};
use engram_core::partition::Partition;
use engram_core::planted;

use super::closing::SMALL_MEMORIES_MAX;
use super::{Shared, checkpoints};

/// A worker looks for jobs at least so often: the pause of one that lost a race, and how late it may see that
/// walks want the edges as arrays, or that those are out of date.
const IDLE_PAUSE: Duration = Duration::from_secs(2);
/// After a start, linking waits so long unless an entry is applied. A short read in local mode ends before that, and
/// would otherwise wait at its exit for a window that an earlier process has left.
pub(super) const FIRST_LINK_DELAY: Duration = Duration::from_secs(1);
/// Slots that a worker links before it looks at all partitions again.
const SLOTS_PER_TURN: planted::Limit<u32> = planted::limit(WINDOW_SLOTS_MAX, 1);

/// A node that stops finishes the columns of partitions with at most so many records, which takes seconds, and begins
/// none after this time.
const FINISHED_RECORDS: u64 = 4 << 20;
const FINISHING_TIME: Duration = Duration::from_secs(5);

pub fn start(shared: &Arc<Shared>) {
    for _ in 0..shared.hands.steady() {
        shared
            .seams
            .spawn("index-jobs", work(Arc::downgrade(shared)));
    }
    shared
        .seams
        .spawn("checkpoints", checkpoints::run(Arc::downgrade(shared)));
}

/// Runs jobs until the registry is gone.
async fn work(registry: Weak<Shared>) {
    while let Some(shared) = registry.upgrade() {
        let running = Arc::clone(&shared);
        if shared.seams.blocking(move || run_one(&running)).await {
            // There may be more for another worker, too.
            shared.work.notify_one();
            continue;
        }
        // The registry must be able to go away while its workers wait.
        let (seams, work) = (shared.seams.clone(), Arc::clone(&shared.work));
        drop(shared);
        let _ = seams.timeout(IDLE_PAUSE, work.notified()).await;
    }
}

/// Blocks. Runs jobs of the partitions that have most to do; `false` when there is none.
fn run_one(shared: &Shared) -> bool {
    let all = shared.all();
    if let Some((group, _)) = all.iter().find(|(_, it)| it.has_damaged_index())
        && !shared.is_reopening.swap(true, Ordering::AcqRel)
    {
        let lock = shared.group_lock(*group);
        let _no_entries = lock.lock();
        if let Err((id, error)) = shared.reopen_damaged(*group) {
            tracing::error!(partition = %id, %error, "cannot open a partition again");
        }
        shared.is_reopening.store(false, Ordering::Release);
        return true;
    }
    if all
        .iter()
        .any(|(_, partition)| make_arrays(shared, partition))
    {
        return true;
    }
    if all
        .iter()
        .any(|(_, partition)| maintain_columns(shared, partition))
    {
        return true;
    }
    let is_starting = shared.seams.clock.monotonic() < shared.started + FIRST_LINK_DELAY;
    if is_starting && !shared.has_applied.load(Ordering::Relaxed) {
        return false;
    }
    // They take turns with the linking below, for which writers may wait.
    let maintained = all
        .iter()
        .filter(|(_, it)| maintain_declared(shared, it))
        .count();
    let mut waiting: Vec<(u64, Arc<Partition>)> = all
        .into_iter()
        .map(|(_, partition)| (partition.jobs_waiting(), partition))
        .filter(|(jobs, _)| *jobs > 0)
        .collect();
    waiting.sort_by_key(|(jobs, partition)| (std::cmp::Reverse(*jobs), partition.id()));
    // The windows of small partitions are tiny. Looking at all partitions again for each would cost more than linking it.
    let mut slots = 0;
    for (windows, partition) in waiting {
        while slots < SLOTS_PER_TURN.get()
            && let Some(job) = partition.next_job()
        {
            slots += job.slots();
            link(shared, &partition, &job, windows);
        }
    }
    slots > 0 || maintained > 0
}

/// Blocks. Returns whether the declared indexes of a partition needed any work.
fn maintain_declared(shared: &Shared, partition: &Partition) -> bool {
    let now = shared.seams.clock.monotonic();
    let outcome = partition
        .start_declared(now, shared.declared_index_bytes.load(Ordering::Relaxed))
        .and_then(|()| partition.maintain_declared(now));
    outcome.unwrap_or_else(|error| {
        tracing::error!(partition = %partition.id(), %error, "cannot build a declared index");
        false
    })
}

fn link(shared: &Shared, partition: &Partition, job: &Job, windows: u64) {
    let began = shared.seams.clock.monotonic();
    commit(
        partition,
        partition.run_with(job, &shared.hands.lend(windows)),
    );
    shared.has_linked.store(true, Ordering::Relaxed);
    shared.gate.open();
    let took = shared.seams.clock.monotonic().saturating_sub(began);
    metrics::counter!("engram_index_jobs_total").increment(1);
    metrics::histogram!("engram_index_job_seconds").record(took.as_secs_f64());
}

fn commit(partition: &Partition, linked: LinkedWindow) {
    if let Err(error) = partition.commit(linked) {
        tracing::error!(partition = %partition.id(), %error, "cannot let go of an old generation");
    }
}

/// Blocks. Links a small partition that has just been opened, so that it has the digests with which it was closed.
pub fn link_few(partition: &Partition) {
    let mut slots = 0;
    while slots < SMALL_MEMORIES_MAX.get()
        && let Some(job) = partition.next_job()
    {
        slots += u64::from(job.slots());
        commit(partition, partition.run(&job));
    }
}

/// Blocks. Makes the edges of a partition into arrays, if that is due. Without them spreading reads
/// the store.
fn make_arrays(shared: &Shared, partition: &Partition) -> bool {
    let Some(job) = partition.graph_job() else {
        return false;
    };
    let (id, began) = (partition.id(), shared.seams.clock.monotonic());
    match job.build() {
        Ok(built) => partition.commit_graph(built),
        Err(error) => {
            partition.abandon_graph();
            tracing::error!(partition = %id, %error, "cannot make the edges into arrays");
            return false;
        }
    }
    let took = shared.seams.clock.monotonic().saturating_sub(began);
    metrics::counter!("engram_graph_builds_total").increment(1);
    metrics::histogram!("engram_graph_build_seconds").record(took.as_secs_f64());
    report_arrays(partition);
    true
}

/// Blocks. Returns whether the columns of a partition needed any work.
fn maintain_columns(shared: &Shared, partition: &Partition) -> bool {
    let outcome = partition.maintain_columns(
        shared.seams.clock.monotonic(),
        shared.long_column_bytes.load(Ordering::Relaxed),
    );
    outcome.unwrap_or_else(|error| {
        tracing::error!(partition = %partition.id(), %error, "cannot build the columns");
        false
    })
}

/// Blocks until the columns are ready that statements have asked for.
pub(super) fn finish_columns(shared: &Shared) {
    let deadline = shared.seams.clock.monotonic() + FINISHING_TIME;
    for (_, partition) in shared.all() {
        let size = partition.summary();
        if size.memories + size.edges <= FINISHED_RECORDS
            && shared.seams.clock.monotonic() < deadline
            && partition.await_columns()
            && !maintain_columns(shared, &partition)
        {
            // A worker has just taken the job.
            let _ = partition.await_columns();
        }
    }
}

/// Sets the gauge of a partition's arrays, if it has any.
pub fn report_arrays(partition: &Partition) {
    if let Some(bytes) = partition.graph_arrays().map(|arrays| arrays.bytes()) {
        let (id, bytes) = (partition.id(), bytes.vertices + bytes.edges);
        metrics::gauge!("engram_graph_bytes", "partition" => id.to_string()).set(bytes as f64);
    }
}
