//! A cut whose states the nodes keep while a backup or an export reads them.
//!
//! A state for which a purge waits expires unless its reader advances, so a client that stalls delays no purge for long.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::cuts::{CutId, CutRequest, Keep};
use engram_cluster::routing::wire::{Ask, ReadQuery};
use engram_cluster::routing::{ATTEMPT_MAX, Deadline, Pauses, ReadAt, Refusal, Router};
use engram_core::limits::PARTITIONS_MAX;
use engram_core::types::{NodeId, PartitionId, Sequence};
use tokio::sync::watch;

use super::Base;
use super::cuts::Attempts;
use super::failure::{Failure, InputError};
use super::partition_read::Part;
use super::reads::linearizable;
use super::views::unavailable;

const RENEW_EVERY: Duration = Duration::from_secs(15);
/// How long an export keeps its snapshot while its reader pauses.
const EXPORT_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// Unanswered requests after which a state counts as lost with its node.
const SILENT_ATTEMPTS: u32 = 4;

pub(crate) struct KeptCut {
    router: Router,
    id: CutId,
    /// Each partition with the node that keeps its state, in slot order.
    states: Vec<(PartitionId, NodeId)>,
    next_renewal: Deadline,
    /// Dropping it releases all states.
    is_owner: bool,
    /// Signals each renewal to the task of [`Self::outlast_pauses`].
    renewals: watch::Sender<()>,
}

impl Base {
    /// Returns a cut with its sequences, in slot order. Needs [`Self::takes_cuts`].
    pub(crate) async fn keep_cut(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(KeptCut, Vec<Sequence>), Failure> {
        let (router, reading) = (self.router(), linearizable(space, deadline));
        let mut attempts = Attempts::new(self, space, deadline);
        loop {
            let id = router.seams().random_id();
            let scope = space.scope().map(|it| it.name().to_owned());
            let query = Keep { cut: id, scope }.into_query();
            let reads = self.send_all(&reading, &query, false).await;
            // It exists before a failure is returned, so that the other states are released.
            let cut = KeptCut {
                router: router.clone(),
                id,
                states: (reads.iter())
                    .filter_map(|(partition, read)| Some((*partition, read.as_ref().ok()?.node)))
                    .collect(),
                next_renewal: router.deadline(RENEW_EVERY),
                is_owner: true,
                renewals: watch::channel(()).0,
            };
            let mut kept = Vec::with_capacity(reads.len());
            for (partition, read) in reads {
                kept.push(Part::<Keep>::of(partition, read?)?.answer);
            }
            let pinned = Vec::from_iter(kept.iter().map(|it| it.sequence));
            let is_settled =
                attempts.needs_no_round(&pinned) && kept.iter().all(|it| it.is_settled);
            if is_settled || attempts.confirm(&pinned).await? {
                return Ok((cut, pinned));
            }
        }
    }
}

impl KeptCut {
    /// Leaves the states to later calls, on any node, that bring this text.
    pub fn into_token(mut self) -> String {
        self.is_owner = false;
        let nodes = Vec::from_iter(self.states.iter().map(|(_, node)| node.0.to_string()));
        format!("{:032x}-{}", u128::from_be_bytes(self.id), nodes.join("."))
    }

    pub fn from_token(router: &Router, space: &SpaceRecord, token: &str) -> Result<Self, Failure> {
        let why = "the backup's snapshot must be a name that a node returned";
        let (id, nodes) = parse_token(token).ok_or_else(|| InputError::Invalid(why.into()))?;
        let was_split = nodes.len() != space.partitions.len();
        let cut = Self {
            router: router.clone(),
            id,
            states: space.partitions.iter().map(|it| it.id).zip(nodes).collect(),
            next_renewal: router.deadline(Duration::ZERO),
            is_owner: was_split,
            renewals: watch::channel(()).0,
        };
        if was_split {
            let why = "the space was split after the backup's snapshot; run the backup again";
            return Err(InputError::Invalid(why.into()).into());
        }
        Ok(cut)
    }

    fn node_of(&self, partition: PartitionId) -> Option<NodeId> {
        let found = self.states.iter().find(|it| it.0 == partition);
        found.map(|it| it.1)
    }

    /// Directs a query to the kept state instead of the replica.
    pub fn wrap(&self, read: &ReadQuery) -> ReadQuery {
        let (name, query) = (read.query.name().to_owned(), read.query.encode());
        CutRequest::Read(self.id, name, query.into()).into_read_query()
    }

    /// Reads the kept state of a partition. A state that is lost is reported as unavailable.
    pub async fn ask<R: Ask>(
        &self,
        partition: PartitionId,
        read: R,
        deadline: Deadline,
    ) -> Result<Part<R>, Failure> {
        let node = self.node_of(partition);
        let node =
            node.ok_or_else(|| unavailable(partition, "it is not in the snapshot".into()))?;
        let query = self.wrap(&read.into_read_query());
        let (seams, mut pauses, mut silences) = (self.router.seams(), Pauses::default(), 0);
        loop {
            let asked = (self.router).read_at(node, partition, &query, &ReadAt::Stale, ATTEMPT_MAX);
            let refusal = match asked.await {
                Ok(read) => return Part::of(partition, read),
                Err(refusal) => refusal,
            };
            silences += u32::from(matches!(refusal, Refusal::Silent(_)));
            let may_pass = matches!(refusal, Refusal::Silent(_) | Refusal::Overloaded(_));
            if !may_pass || silences == SILENT_ATTEMPTS || deadline.has_passed(seams) {
                return Err(unavailable(partition, format!("node {node}: {refusal}")));
            }
            pauses.pause(seams, deadline).await;
        }
    }

    /// The reader calls this whenever it advances, also for the states that it has not reached yet.
    pub fn renew(&mut self) {
        if self.next_renewal.has_passed(self.router.seams()) {
            self.next_renewal = self.router.deadline(RENEW_EVERY);
            self.tell_all(&CutRequest::Renew(self.id));
            self.renewals.send_replace(());
        }
    }

    /// Keeps the states while the reader pauses, until this is dropped or a node needs to delete their records.
    pub fn outlast_pauses(&self) {
        let mut renewals = self.renewals.subscribe();
        let cut = Self {
            router: self.router.clone(),
            states: self.states.clone(),
            is_owner: false,
            renewals: watch::channel(()).0,
            ..*self
        };
        self.router.seams().spawn("cut-linger", async move {
            let mut paused = Duration::ZERO;
            while paused < EXPORT_PAUSE_MAX {
                match cut
                    .router
                    .seams()
                    .timeout(RENEW_EVERY, renewals.changed())
                    .await
                {
                    Ok(Ok(())) => paused = Duration::ZERO,
                    Ok(Err(_dropped)) => return,
                    Err(_timed_out) => {
                        paused += RENEW_EVERY;
                        cut.tell_all(&CutRequest::Linger(cut.id));
                    }
                }
            }
        });
    }

    pub fn release(&self, partition: PartitionId) {
        if let Some(node) = self.node_of(partition) {
            self.tell(partition, node, CutRequest::ReleaseOne(self.id));
        }
    }

    fn tell_all(&self, request: &CutRequest) {
        let mut told = BTreeSet::new();
        for (partition, node) in self.states.iter().filter(|it| told.insert(it.1)) {
            self.tell(*partition, *node, request.clone());
        }
    }

    /// If the message is lost, a later one or the expiry takes its place.
    fn tell(&self, partition: PartitionId, node: NodeId, request: CutRequest) {
        let (router, query) = (self.router.clone(), request.into_read_query());
        self.router.seams().spawn("cut-notice", async move {
            let told = router.read_at(node, partition, &query, &ReadAt::Stale, ATTEMPT_MAX);
            drop(told.await);
        });
    }
}

impl Drop for KeptCut {
    fn drop(&mut self) {
        if self.is_owner {
            self.tell_all(&CutRequest::ReleaseAll(self.id));
        }
    }
}

fn parse_token(token: &str) -> Option<(CutId, Vec<NodeId>)> {
    let (id, nodes) = token.split_once('-')?;
    let nodes = nodes.splitn(PARTITIONS_MAX as usize, '.');
    let nodes: Option<_> = nodes.map(|it| it.parse().ok().map(NodeId)).collect();
    Some((u128::from_str_radix(id, 16).ok()?.to_be_bytes(), nodes?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_names_a_cut_and_at_most_a_node_for_each_partition() {
        let expected = (255_u128.to_be_bytes(), vec![NodeId(2), NodeId(1)]);
        assert_eq!(parse_token("ff-2.1"), Some(expected));
        let too_long = format!("ff-1{}", ".1".repeat(PARTITIONS_MAX as usize));
        for token in ["", "ff", "ff-", "x-1", "ff-1..2", too_long.as_str()] {
            assert_eq!(parse_token(token), None, "{token}");
        }
    }
}
