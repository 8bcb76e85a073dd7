//! Waiting for purges, by the status that the replicas report.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_proto::v1;
use engram_types::backoff::Backoff;
use engram_types::scope::split_space;

use crate::error::{Error, ErrorKind};
use crate::machine::{self, Deadline};
use crate::memories::SpaceClient;
use crate::scopes::in_scope;

/// Pauses between two looks.
const BACKOFF: Backoff = Backoff::growing(Duration::from_millis(50), 1.25).up_to(PAUSE_MAX);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// A longer limit is shortened to this.
const PURGE_WAIT_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

/// How far the purges were when the wait ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "the purges may not have finished"]
pub struct Purges {
    /// The space and branches in which a replica may still hold purged data. The purges go on.
    pub unfinished: Vec<String>,
}

impl Purges {
    /// Whether no file of any replica holds what was purged.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.unfinished.is_empty()
    }
}

/// The last purge of each partition when its primary first answered. Later purges are not waited for.
#[derive(Default)]
struct Goals(BTreeMap<u64, u64>);

impl Goals {
    fn are_reached(&mut self, space: &v1::DescribeSpaceResponse) -> bool {
        let mut are_reached = true;
        for partition in &space.partitions {
            let replicas = || partition.replicas.iter();
            let last = replicas().map(|it| it.purge_last).max().unwrap_or(0);
            let answers = |it: &v1::Replica| it.reachable && it.stopped.is_empty();
            if replicas().any(|it| it.node == partition.primary && answers(it)) {
                self.0.entry(partition.id).or_insert(last);
            }
            let is_done = |goal| replicas().all(|it| it.purge_done >= goal);
            are_reached &= self.0.get(&partition.id).copied().is_some_and(is_done);
        }
        are_reached
    }
}

impl SpaceClient {
    /// Waits until the purges that were acknowledged before this call have left the files of every replica, in this
    /// space and its branches. A replica that is down is waited for. After `limit`, the answer names what is left.
    ///
    /// # Errors
    /// See [`Error`]. An unavailable cluster is no error: the purges count as unfinished.
    pub async fn wait_for_purges(&self, limit: Duration) -> Result<Purges, Error> {
        let deadline = Deadline::after(limit.min(PURGE_WAIT_MAX));
        let (mut awaited, mut looks) = (None, 0);
        loop {
            match self.look_at_purges(&mut awaited).await {
                Err(error) if !is_passing(&error) => return Err(error),
                Ok(()) | Err(_) => {}
            }
            let unfinished = match &awaited {
                Some(spaces) => spaces.keys().cloned().collect(),
                None => vec![self.name.clone()],
            };
            if unfinished.is_empty() || deadline.passed() {
                return Ok(Purges { unfinished });
            }
            machine::sleep(BACKOFF.pause(looks).min(deadline.remaining())).await;
            looks += 1;
        }
    }

    /// Lists the space and its branches once, and removes those whose purges have finished.
    async fn look_at_purges(
        &self,
        awaited: &mut Option<BTreeMap<String, Goals>>,
    ) -> Result<(), Error> {
        if awaited.is_none() {
            // It also makes each primary catch up with what was acknowledged.
            let branches = self.describe_history().await?.branches;
            let names = branches.into_iter().map(|branch| branch.name);
            let names = names.map(|name| in_scope(&name, split_space(&self.name).1));
            let names = names.chain([self.name.clone()]);
            *awaited = Some(names.map(|name| (name, Goals::default())).collect());
        }
        let spaces = awaited.get_or_insert_default();
        for name in Vec::from_iter(spaces.keys().cloned()) {
            let is_finished = match self.client.describe_space(&name).await {
                // The purges of its parent wait for a dropped branch.
                Err(error) if error.kind == ErrorKind::NotFound && name != self.name => true,
                space => {
                    let space = space?;
                    (spaces.get_mut(&name)).is_some_and(|goals| goals.are_reached(&space))
                }
            };
            if is_finished {
                spaces.remove(&name);
            }
        }
        Ok(())
    }
}

fn is_passing(error: &Error) -> bool {
    error.retryable || error.kind == ErrorKind::DeadlineExceeded
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition led by node 0, with the last and the finished purge of each replica that answers.
    fn space(replicas: &[Option<(u64, u64)>]) -> v1::DescribeSpaceResponse {
        let replica = |(node, purges): (u64, &Option<(u64, u64)>)| v1::Replica {
            node,
            reachable: purges.is_some(),
            purge_last: purges.unwrap_or_default().0,
            purge_done: purges.unwrap_or_default().1,
            ..Default::default()
        };
        let partition = v1::Partition {
            replicas: (0..).zip(replicas).map(replica).collect(),
            ..Default::default()
        };
        v1::DescribeSpaceResponse {
            partitions: vec![partition],
            ..Default::default()
        }
    }

    #[test]
    fn every_replica_is_awaited_but_no_later_purge() {
        let mut goals = Goals::default();
        assert!(!goals.are_reached(&space(&[None, Some((0, 0))])));
        assert!(!goals.are_reached(&space(&[Some((5, 0)), Some((0, 0))])));
        assert!(!goals.are_reached(&space(&[Some((9, 5)), None])));
        assert!(goals.are_reached(&space(&[Some((9, 5)), Some((9, 7))])));
        assert!(Goals::default().are_reached(&space(&[Some((0, 0)), None])));
    }
}
