//! Purges: what was forgotten for good leaves the index, the records, the cache file, the log and the snapshots.
//!
//! `forget --purge` puts the wish into the log. From then on, on every node, again and again: the
//! primary asks the log for a generation of the index, one after the other, so that all purges
//! meanwhile are collected into the next (`Renew`); each replica, once it serves that generation
//! and has deleted the older records, has its group's log and snapshot compacted. What must hold: a
//! replica says that a purge is done only then. What it says is kept in memory alone: after a
//! restart the last step is done again. Metrics: `engram_purges_waiting`,
//! `engram_purge_renewals_total`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_core::command::PartitionCommand;
use engram_core::partition::Partition;
use engram_core::types::{GroupId, PartitionId, Sequence};
use engram_proto::convert::encode_group_command;
use tokio_util::sync::CancellationToken;

use crate::consensus::{Compaction, Consensus, LogMoment};
use crate::replica::Replicas;
use crate::routing::Router;
use crate::seams::Seams;

/// How often purges are looked after.
const PERIOD: Duration = Duration::from_secs(1);
/// Longest wait for the log to take a renewal.
const RENEW_WAIT: Duration = Duration::from_secs(5);
/// Rounds that cutting a log may take. Raft forgets to delete entries that it meant to delete while
/// it led and replicated them; a newer snapshot reminds it.
const COMPACTION_ROUNDS_MAX: u32 = 5;

/// The loop, and what it remembers.
pub struct Purging {
    seams: Seams,
    router: Router,
    consensus: Consensus,
    replicas: Arc<Replicas>,
    compacting: BTreeMap<PartitionId, Compacting>,
    /// The logs that still have entries of a partition that a split has replaced, with what they
    /// held when it was dropped; `None` once they are compacted.
    former: BTreeMap<PartitionId, Option<LogMoment>>,
}

/// A log that is being compacted.
#[derive(Clone)]
struct Compacting {
    /// A partition that came by a snapshot meanwhile may have in it what was purged.
    of: Weak<Partition>,
    /// For purges up to this command.
    last: Sequence,
    /// From what the log held then.
    moment: LogMoment,
    rounds: u32,
}

impl Purging {
    #[must_use]
    pub fn new(router: Router, consensus: Consensus, replicas: Arc<Replicas>) -> Self {
        Self {
            seams: router.seams().clone(),
            router,
            consensus,
            replicas,
            compacting: BTreeMap::new(),
            former: BTreeMap::new(),
        }
    }

    /// Looks after purges until `stop`.
    pub async fn run(mut self, stop: CancellationToken) {
        loop {
            let round = async {
                self.seams.until_next_look(PERIOD).await;
                self.round().await;
                self.compact_former_logs().await;
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = round => {}
            }
        }
    }

    async fn round(&mut self) {
        let partitions = self.replicas.partitions();
        // They come in the order of their ids.
        let place = |id: &PartitionId| partitions.binary_search_by_key(id, |(_, open)| open.id());
        let is_here = |id: &PartitionId| place(id).is_ok();
        self.compacting.retain(|id, _| is_here(id));
        self.replicas.cleared().0.lock().retain(|id, _| is_here(id));
        let mut waiting = 0;
        for (group, partition) in &partitions {
            let purges = partition.purges();
            if purges.asked == 0 || purges.last <= self.replicas.cleared().of(partition.id()) {
                continue;
            }
            waiting += 1;
            if !self.replicas.purge_cache(partition.id(), purges.last).await {
                continue;
            }
            if !purges.are_begun {
                // One generation at a time: what is purged meanwhile goes with the next.
                let leads = self.consensus.leadership(*group).leader == Some(self.router.local());
                if leads && partition.status().index.generations == 1 {
                    self.renew(partition).await;
                }
            } else if purges.are_served {
                self.compact(*group, partition, purges.last).await;
            } else {
                self.let_go(partition).await;
            }
        }
        metrics::gauge!("engram_purges_waiting").set(f64::from(waiting));
    }

    /// A split leaves the entries of its parent in a group that other spaces share. No later purge
    /// would reach them there.
    async fn compact_former_logs(&mut self) {
        let map = self.router.map();
        for (_, place) in map.all_replaced() {
            let (id, group) = (place.id, place.group);
            let moment = match self.former.get(&id) {
                Some(moment) => *moment,
                None if self.replicas.partition(id).is_some() => None,
                None => self.consensus.log_moment(group),
            };
            let Some(moment) = moment else { continue };
            let compaction = self.consensus.compact(group, moment).await;
            let is_draining = || map.draining().any(|it| it.id == id);
            let leads = self.router.here().leads(group);
            if matches!(compaction, Some(Compaction::WantsEntry)) && leads && !is_draining() {
                // It changes nothing any more.
                let entry = encode_group_command(map.release, id, &PartitionCommand::Drop);
                drop(self.consensus.propose(group, entry, RENEW_WAIT).await);
            }
            let is_done = matches!(compaction, Some(Compaction::Done));
            self.former.insert(id, (!is_done).then_some(moment));
        }
    }

    /// Asks the log for a generation, through whoever leads the group. With nothing to purge it
    /// changes nothing, and is an entry all the same.
    async fn renew(&self, partition: &Partition) {
        let id = partition.id();
        let map = self.router.map();
        let Some((_, place)) = map.partition(id) else {
            return;
        };
        let deadline = self.router.deadline(RENEW_WAIT);
        let renewed = self
            .router
            .command(place, PartitionCommand::Renew, deadline);
        match renewed.await {
            Ok(_) => metrics::counter!("engram_purge_renewals_total").increment(1),
            Err(error) => tracing::debug!(partition = %id, %error, "a purge waits"),
        }
    }

    /// Deletes the records of older generations, if the newest one serves already: one without a
    /// window has no job whose commit would do it.
    async fn let_go(&self, partition: &Arc<Partition>) {
        let open = Arc::clone(partition);
        if let Err(error) = self.seams.blocking(move || open.let_go()).await {
            let id = partition.id();
            tracing::error!(partition = %id, %error, "cannot let go of an old generation");
        }
    }

    /// Has the log and the snapshot let go of what the replica has let go of.
    async fn compact(&mut self, group: GroupId, partition: &Arc<Partition>, last: Sequence) {
        let id = partition.id();
        let goes_on = |it: &&Compacting| {
            let is_same = std::ptr::eq(it.of.as_ptr(), Arc::as_ptr(partition));
            is_same && it.last == last && it.rounds < COMPACTION_ROUNDS_MAX
        };
        let compacting = match self.compacting.get(&id).filter(goes_on) {
            Some(begun) => Compacting {
                rounds: begun.rounds + 1,
                ..begun.clone()
            },
            None => match self.consensus.log_moment(group) {
                Some(moment) => Compacting {
                    of: Arc::downgrade(partition),
                    last,
                    moment,
                    rounds: 0,
                },
                None => return,
            },
        };
        let moment = compacting.moment;
        self.compacting.insert(id, compacting);
        match self.consensus.compact(group, moment).await {
            Some(Compaction::Done) => {
                self.compacting.remove(&id);
                let mut cleared = self.replicas.cleared().0.lock();
                if partition.is_retired() {
                    // A snapshot came meanwhile, which may have it.
                    return;
                }
                cleared.insert(id, last);
                drop(cleared);
                tracing::info!(partition = %id, sequence = %last, "purges are done here");
            }
            // Also where another node leads: it may have been done before this one began.
            Some(Compaction::WantsEntry) => self.renew(partition).await,
            // However long it takes: a later moment would ask for another one.
            Some(Compaction::UnderWay) => {
                if let Some(compacting) = self.compacting.get_mut(&id) {
                    compacting.rounds = 0;
                }
            }
            Some(Compaction::Cutting) | None => {}
        }
    }
}
