//! Faults that wait for their moment: at a time that is drawn they would hardly ever meet it.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::{ControlCommand, MoveId};
use engram_core::types::GroupId;
use engram_server::server::Server;

use super::World;
use super::faults::Action;
use crate::plan::{Fault, Host};

/// How long a node that is back waits for a snapshot.
pub const SENT_WITHIN: Duration = Duration::from_secs(5);
/// What a piece of blocking work may take at a slow receiver: as on the slowest disks that are drawn.
const SLOW_WORK: Duration = Duration::from_millis(2_400);
/// Shorter than a move.
const MOVES_EVERY: Duration = Duration::from_millis(50);
const REPEAT_WAIT: Duration = Duration::from_secs(1);

impl World {
    /// Looks at every tick whether the node is being sent a snapshot, and slows its disk then.
    pub(super) fn slow_receiver(&mut self, host: Host, length: Duration, until: Duration) {
        if self.is_sent_snapshot(host) {
            let factor = SLOW_WORK.as_micros() / self.plan.disk.sync_max.as_micros().max(1);
            let factor = factor as u32;
            self.around.ledger.count("receivers slowed", 1);
            self.apply_fault(&Fault::SlowDisk {
                host,
                factor,
                length,
            });
        } else if self.now < until {
            let again = Action::SlowReceiver {
                host,
                length,
                until,
            };
            self.schedule(self.now + self.plan.tick, again);
        }
    }

    fn is_sent_snapshot(&self, host: Host) -> bool {
        let node = self.nodes.get(host.0);
        let Some(id) = node.and_then(|node| node.with_server(Server::node)) else {
            return false;
        };
        let sends = |server: &Server| {
            let consensus = server.consensus();
            let mut groups = consensus.groups().into_iter();
            groups.any(|group| consensus.snapshot_bytes_sent(group, id) > 0)
        };
        let mut nodes = self.nodes.iter();
        nodes.any(|node| node.with_server(sends) == Some(true))
    }

    /// Whether a replica has applied a part of a merge that the map still holds.
    #[must_use]
    pub fn has_begun_a_merge(&self) -> bool {
        let Some(map) = self.newest_map() else {
            return false;
        };
        let jobs = Vec::from_iter(map.spaces.values().filter_map(|it| it.merge_job()));
        let has_begun = |server: &Server| {
            let mut partitions = server.replicas().partitions().into_iter();
            partitions.any(|(_, it)| {
                jobs.iter()
                    .any(|job| job.id == it.history_status().merge.job)
            })
        };
        let mut nodes = self.nodes.iter();
        !jobs.is_empty() && nodes.any(|node| node.with_server(has_begun) == Some(true))
    }

    /// Crashes the node that a client has asked for a merge.
    pub fn crash_coordinator(&mut self, host: Host, down: Duration) {
        let harmed = self.harm(&Fault::Crash { host, down });
        self.note(&format!("crash in a merge {host:?}: {harmed}"));
        if harmed {
            self.count_fault("crash-in-merge");
        }
    }

    /// Where a group has another move than the one `seen` last, the end of that one is proposed again.
    pub(super) fn repeat_steps(&mut self, mut seen: BTreeMap<GroupId, MoveId>) {
        let map = self.newest_map();
        for group in map.iter().flat_map(|map| map.groups.values()) {
            let Some(change) = &group.change else {
                continue;
            };
            // Only an earlier one is over for certain: those with the newest map may be down.
            let before = seen.insert(group.id, change.id);
            let group = group.id;
            if let Some(id) = before.filter(|id| *id < change.id)
                && self.propose_late(ControlCommand::FinishMove { group, id })
            {
                self.count_fault(Fault::RepeatSteps.kind());
            }
        }
        self.schedule(self.now + MOVES_EVERY, Action::RepeatSteps(seen));
    }

    /// A command reaches the control plane that was decided on by another map than the newest. False when no
    /// node is there to propose it.
    pub(super) fn propose_late(&self, command: ControlCommand) -> bool {
        let awake = self.nodes.iter().filter(|node| !node.is_paused());
        let planes =
            awake.filter_map(|node| node.with_server(|server| (node, server.plane().clone())));
        let Some((node, plane)) = planes.max_by_key(|(_, plane)| plane.map().index) else {
            return false;
        };
        node.spawn(async move {
            // Nobody waits for the answer to a late attempt.
            drop(Box::pin(plane.execute(command, REPEAT_WAIT)).await);
        });
        true
    }
}
