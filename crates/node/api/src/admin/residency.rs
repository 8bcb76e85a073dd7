//! Which partitions are open (ADR 0043): closes those that nobody uses, and opens those that have work to do.
//!
//! The other background tasks look only at open partitions. What must hold: a partition is closed only with the time at
//! which one of them would next find work in it, and is opened when the settings behind that time change.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{ClusterMap, SpaceRecord};
use engram_cluster::replica::{Closing, Replicas, Wake, open_partitions_max};
use engram_core::keys;
use engram_core::partition::Partition;
use engram_core::types::PartitionId;
use futures::future::BoxFuture;
use futures::future::select;

use super::AdminRoom;
use crate::base::spaces::retention_in;
use crate::history::due_command;

const ROUND_PERIOD: Duration = Duration::from_secs(1);
/// Between two rounds while too many partitions are open.
const CROWDED_PAUSE: Duration = Duration::from_millis(50);
/// Partitions that one round opens for their work.
const WAKES_PER_ROUND: usize = 128;
/// The same while those that are open cannot finish theirs.
const WAKES_PER_CROWDED_ROUND: usize = 4;

/// What the rounds remember.
#[derive(Default)]
struct Rounds {
    /// The last value of [`Replicas::loads`].
    loads: u64,
    /// The index of the map that the closed partitions were last compared with.
    compared: Option<u64>,
    /// Closed under other settings than their spaces have now.
    outdated: BTreeSet<PartitionId>,
}

impl Rounds {
    /// Blocks.
    fn wake(&mut self, replicas: &Replicas, map: &ClusterMap, now_millis: u64) {
        let mut compare = |space: &SpaceRecord| {
            let closed =
                (space.partitions.iter()).filter_map(|it| Some((it.id, replicas.summary(it.id)?)));
            let outdated = closed.filter(|(_, it)| it.wake.settings != fingerprint(space));
            self.outdated.extend(outdated.map(|(id, _)| id));
        };
        match self.compared.and_then(|index| map.changed_since(index)) {
            Some(changed) => {
                (changed.iter().filter_map(|id| map.spaces.get(id))).for_each(&mut compare)
            }
            None => map.spaces.values().for_each(&mut compare),
        }
        self.compared = Some(map.index);
        let most = match replicas.counts().0 > 2 * open_partitions_max() {
            true => WAKES_PER_CROWDED_ROUND,
            false => WAKES_PER_ROUND,
        };
        let outdated = std::iter::from_fn(|| self.outdated.pop_first()).take(most);
        for id in outdated.chain(replicas.due(now_millis, most)) {
            drop(replicas.visit(id));
        }
    }
}

/// Covers all that [`plan`] reads of a space.
fn fingerprint(space: &SpaceRecord) -> u64 {
    let settings = (
        space.config.index,
        space.text.is_some(),
        space.history.as_deref(),
    );
    let hash = blake3::hash(&keys::encode(&settings));
    (hash.as_bytes().first_chunk()).map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

fn plan(map: &ClusterMap, partition: &Partition, now_millis: u64) -> Option<Wake> {
    let (space, _) = map.partition(partition.id())?;
    let has_work = partition.is_ahead_of_map(map.index)
        || due_command(map, partition, now_millis).is_some()
        || space.text.is_some() && partition.has_unindexed();
    let expiry_millis = partition.next_expiry_millis();
    let trim_millis = retention_in(space).and_then(|it| partition.next_trim_millis(it));
    let times = [has_work.then_some(0), expiry_millis, trim_millis];
    Some(Wake {
        at_millis: times.into_iter().flatten().min(),
        expiry_millis,
        settings: fingerprint(space),
    })
}

fn with_closing(map: &ClusterMap, now_millis: u64, close: impl FnOnce(Closing<'_>)) {
    close(Closing {
        plan: &|partition| plan(map, partition, now_millis),
        answers: engram_cluster::routing::closed_answers,
    });
}

impl AdminRoom {
    pub fn start_residency(&self) {
        self.base.job("residency").whenever(
            (self.clone(), Rounds::default()),
            |(it, _), _| Box::pin(it.until_residency_round()),
            |(it, rounds), _| Box::pin(it.keep_residency(rounds)),
        );
    }

    async fn until_residency_round(&self) {
        let seams = self.base.seams();
        let crowded = async {
            self.state.replicas.until_crowded().await;
            seams.clock.sleep(CROWDED_PAUSE).await;
        };
        select(pin!(seams.until_next_look(ROUND_PERIOD)), pin!(crowded)).await;
    }

    async fn keep_residency(&self, kept: &mut Rounds) {
        let (seams, replicas) = (self.base.seams(), Arc::clone(&self.state.replicas));
        let mut rounds = std::mem::take(kept);
        // A group that starts brings closed partitions that have not been compared.
        if std::mem::replace(&mut rounds.loads, replicas.loads()) != rounds.loads {
            rounds.compared = None;
        }
        let (map, now_millis) = (self.base.router().map(), seams.clock.wall_millis());
        let bytes_max = self.base.inner.room.open_bytes_max();
        let kept_bytes_max = self.base.inner.room.kept_file_bytes_max();
        let round = move || {
            rounds.wake(&replicas, &map, now_millis);
            with_closing(&map, now_millis, |it| replicas.close_idle(it, bytes_max));
            replicas.keep_vector_files(kept_bytes_max);
            rounds
        };
        *kept = seams.blocking(round).await;
    }

    /// Opens some of the closed partitions that hold expired memories, for a process that ends before its first round.
    pub fn open_expired(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (seams, replicas) = (self.base.seams(), Arc::clone(&self.state.replicas));
            let now_millis = seams.clock.wall_millis();
            let open = move || {
                let expiry = |id: &PartitionId| replicas.summary(*id)?.wake.expiry_millis;
                let due = replicas.due(now_millis, usize::MAX).into_iter();
                let expired = due.filter(|id| expiry(id).is_some_and(|at| at <= now_millis));
                expired
                    .take(WAKES_PER_ROUND)
                    .for_each(|id| drop(replicas.visit(id)));
            };
            seams.blocking(open).await;
        })
    }

    /// For a node whose groups have stopped.
    pub fn close_partitions(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (seams, replicas) = (self.base.seams(), Arc::clone(&self.state.replicas));
            let (map, now_millis) = (self.base.router().map(), seams.clock.wall_millis());
            let close = move || with_closing(&map, now_millis, |it| replicas.close_all(it));
            seams.blocking(close).await;
        })
    }
}
