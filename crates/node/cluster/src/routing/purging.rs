//! Purges: what was forgotten for good leaves the index, the records, the log, the snapshots and the store's files.
//!
//! `forget --purge` puts the request into the log. On every node, one [`Erasure`] at a time takes all purges that a
//! partition and its branches have applied by then; later ones wait for the next, which [`Pace`] may put off. What
//! must hold: a replica reports a purge as done only after the last stage of its erasure. Metrics:
//! `engram_purges_waiting`, `engram_purge_renewals_total`.

mod dropped;
mod erasure;
mod logs;
mod pace;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::backoff::Backoff;
use engram_core::command::PartitionCommand;
use engram_core::partition::Partition;
use engram_core::types::{GroupId, PartitionId};
use tokio_util::sync::CancellationToken;

use self::erasure::{Erasure, Step};
use self::logs::FormerLog;
use self::pace::Pace;
use crate::consensus::Consensus;
use crate::replica::Replicas;
use crate::routing::Router;
use crate::seams::Seams;

/// How often the node looks for purges.
const PERIOD: Duration = Duration::from_secs(1);
/// The pause after an erasure has advanced. It doubles up to [`PERIOD`] while none does.
const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(20)).up_to(PERIOD);
/// Longest wait for the log to take a renewal.
const RENEW_WAIT: Duration = Duration::from_secs(5);

/// The loop, and what it remembers.
pub struct Purging {
    seams: Seams,
    router: Router,
    consensus: Consensus,
    replicas: Arc<Replicas>,
    /// By the partition from which the others were forked.
    erasures: BTreeMap<PartitionId, Erasure>,
    pace: Pace,
    /// The logs of partitions that a split has replaced.
    former: BTreeMap<PartitionId, FormerLog>,
    /// How far the erasures of abandoned partitions are.
    dropped: BTreeMap<PartitionId, dropped::Stage>,
    /// The count of [removals](crate::replica::Cleared::removals) whose bytes have left the store's files.
    erased_removals: Option<u64>,
}

impl Purging {
    #[must_use]
    pub fn new(router: Router, consensus: Consensus, replicas: Arc<Replicas>) -> Self {
        Self {
            seams: router.seams().clone(),
            router,
            consensus,
            replicas,
            erasures: BTreeMap::new(),
            pace: Pace::default(),
            former: BTreeMap::new(),
            dropped: BTreeMap::new(),
            erased_removals: None,
        }
    }

    /// Looks after purges until `stop`.
    pub async fn run(mut self, stop: CancellationToken) {
        self.load_abandoned().await;
        // Rounds since an erasure advanced. `None` while there is no reason to hurry.
        let mut stalled: Option<u32> = None;
        loop {
            let pause = stalled.map_or(PERIOD, |rounds| BACKOFF.pause(rounds));
            let round = async {
                self.seams.until_next_look(pause).await;
                self.compact_former_logs().await;
                self.begin_erasures();
                Box::pin(self.erase_abandoned()).await;
                self.advance_erasures().await
            };
            let has_advanced = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                has_advanced = round => has_advanced,
            };
            stalled = match (self.erasures.is_empty(), has_advanced) {
                (true, _) => None,
                (false, true) => Some(0),
                (false, false) => stalled.map(|rounds| rounds.saturating_add(1)),
            };
        }
    }

    fn begin_erasures(&mut self) {
        self.erasures.retain(|_, erasure| !erasure.is_outdated());
        let mut waiting: BTreeMap<PartitionId, (GroupId, Vec<Arc<Partition>>)> = BTreeMap::new();
        for (group, partition) in self.replicas.open_partitions() {
            if partition.purges().last > self.replicas.cleared().of(partition.id()) {
                let family = waiting.entry(self.root_of(&partition));
                family.or_insert((group, Vec::new())).1.push(partition);
            }
        }
        let count: usize = waiting.values().map(|(_, family)| family.len()).sum();
        metrics::gauge!("engram_purges_waiting").set(count as f64);

        let is_working = (self.erasures.values()).any(|it| it.is_working(&self.consensus));
        let now = self.seams.clock.monotonic();
        self.pace.observe(now, self.replicas.commands(), is_working);
        if self.pace.allows_erasure() {
            for (root, (group, family)) in waiting {
                let begin = || Erasure::new(group, family);
                self.erasures.entry(root).or_insert_with(begin);
            }
        }
    }

    fn root_of(&self, partition: &Partition) -> PartitionId {
        let mut root = partition.id();
        while let Some(fork) = self.replicas.visit(root).and_then(|it| it.fork()) {
            root = fork.parent;
        }
        root
    }

    /// Takes each erasure as far as it goes. Returns whether one came to another stage.
    async fn advance_erasures(&mut self) -> bool {
        let mut has_advanced = false;
        for (root, mut erasure) in std::mem::take(&mut self.erasures) {
            let is_finished = loop {
                match self.step(&mut erasure).await {
                    Ok(Step::Advanced) => has_advanced = true,
                    Ok(Step::Waits) => break false,
                    Ok(Step::Finished) => break true,
                    Err(error) => {
                        tracing::error!(partition = %root, %error, "a purge cannot go on");
                        break false;
                    }
                }
            };
            if !is_finished {
                self.erasures.insert(root, erasure);
            }
        }
        has_advanced
    }

    /// Asks the log for a generation, through whoever leads the group. With nothing to purge it
    /// changes nothing, and is an entry all the same.
    async fn renew(&self, id: PartitionId) {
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
}
