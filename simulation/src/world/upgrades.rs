//! Upgrades, as an operator does them: one program runs as two releases. The nodes are started as the later
//! one in turn; one may go back; and the operator finishes the upgrade, now and then too early.

use std::time::Duration;

use engram_client::ClientBuilder;
use engram_client::types::FinishUpgradeRequest;
use engram_cluster::control::ControlCommand;
use engram_core::types::{GroupId, Release};
use engram_server::server::Server;

use super::World;
use super::faults::{Action, OPERATOR};
use super::network::End;
use crate::plan::{Fault, Host};

/// What every node runs at first.
pub const FIRST: &str = env!("CARGO_PKG_VERSION");
/// Any later release.
const NEXT: &str = "99.0.0";
/// How often the operator tries to finish the upgrade after the faults.
const FINISH_EVERY: Duration = Duration::from_secs(1);
/// How long the operator stays with the node that was asked: longer than that one is cut off.
const FINISH_WAIT: Duration = Duration::from_secs(10);
/// How long a node takes to stop, start and catch up, and leadership to go to it.
const BACK_WITHIN: Duration = Duration::from_millis(1_500);
const TRANSFER_WAIT: Duration = Duration::from_secs(2);

impl World {
    /// Whether a node was stopped, to be started as the next release.
    pub(super) fn upgrade(&mut self, host: Host, down: Duration) -> bool {
        // Who joins from now on runs it, too.
        if std::mem::replace(&mut self.installed, NEXT) == FIRST {
            self.schedule(self.now + down + BACK_WITHIN, Action::TryOut(host));
        }
        self.restart_as(host, NEXT, down)
    }

    /// The first node of the next release leads the older ones. By itself it would only when they are upgraded, too.
    pub(super) fn try_out(&self, host: Host) {
        let node = self.nodes.get(host.0);
        let Some(id) = node.and_then(|node| node.with_server(Server::node)) else {
            return;
        };
        for (number, group) in self.led() {
            let node = &self.nodes[number];
            let Some(consensus) = node.with_server(|server| server.consensus().clone()) else {
                continue;
            };
            let members = consensus.members(group).unwrap_or_default();
            let is_ready = members.voters.contains(&id) && members.behind.contains_key(&id);
            if is_ready && number != host.0 && group != GroupId::CONTROL {
                node.spawn(async move {
                    drop(Box::pin(consensus.transfer_to(group, id, TRANSFER_WAIT)).await);
                });
            }
        }
    }

    /// A node goes back to the release before, unless the upgrade is known to be finished. Meanwhile one that
    /// is cut off, and does not know it, is asked to finish it.
    pub(super) fn go_back(&mut self, host: Host, down: Duration, cut: (Host, Duration)) -> bool {
        let (asked, length) = cut;
        let is_over = self
            .newest_map()
            .is_none_or(|map| Some(map.release) > Release::of(FIRST));
        let ran = self.nodes.get(host.0).map(|node| node.version);
        if is_over || ran != Some(NEXT) {
            return false;
        }
        self.restart_as(host, FIRST, down);
        let others = (0..self.nodes()).map(Host).filter(|other| *other != asked);
        self.apply_fault(&Fault::Cut {
            from: vec![asked],
            to: others.collect(),
            both: true,
            length,
        });
        self.ask_to_finish_with(asked, |builder| builder.attempt_timeout(FINISH_WAIT));
        true
    }

    fn restart_as(&mut self, host: Host, version: &'static str, down: Duration) -> bool {
        let is_stopping = self.harm(&Fault::Restart { host, down });
        // One that is down is started as the other release, too.
        if let Some(node) = self.nodes.get_mut(host.0) {
            node.install(version);
        }
        is_stopping
    }

    /// An operator asks one node to finish the upgrade.
    pub(super) fn ask_to_finish(&mut self, asked: Host) {
        self.ask_to_finish_with(asked, |builder| builder);
    }

    /// What a node proposes that has not heard that another one went back. While a node is on the map with the
    /// older release, the control plane itself has to refuse it.
    pub(super) fn finish_by_an_old_map(&self) {
        let to = Release::of(self.installed).unwrap_or_default();
        let map = self.newest_map();
        if map.is_some_and(|map| map.nodes.values().any(|node| node.release() < to)) {
            self.propose_late(ControlCommand::FinishUpgrade { to });
        }
    }

    fn ask_to_finish_with(&mut self, asked: Host, setup: fn(ClientBuilder) -> ClientBuilder) {
        let client = self.client_with(OPERATOR, asked.0, setup).client;
        self.spawn_client(OPERATOR, async move {
            // Whether it can be finished is an answer, and no concern of the run's.
            drop(client.finish_upgrade(FinishUpgradeRequest::default()).await);
        });
    }

    /// After the faults every node runs what was installed last, and the upgrade is finished.
    pub(super) fn go_on_with_upgrade(&mut self) {
        for number in 0..self.nodes.len() {
            if self.nodes[number].version != self.installed {
                self.crash_node(Host(number), End::Process);
                self.nodes[number].install(self.installed);
            }
        }
        self.finish_upgrade();
    }

    /// Asks until it is done.
    pub(super) fn finish_upgrade(&mut self) {
        if !self.is_upgraded() {
            let asked = self.nodes.iter().position(|node| node.is_serving());
            self.ask_to_finish(Host(asked.unwrap_or_default()));
            self.schedule(self.now + FINISH_EVERY, Action::FinishUpgrade);
        }
    }

    /// Whether the cluster is of the release that was installed last.
    #[must_use]
    pub fn is_upgraded(&self) -> bool {
        let installed = Release::of(self.installed).unwrap_or_default();
        self.newest_map()
            .is_some_and(|map| map.release == installed)
    }
}
