//! Nodes that leave the cluster for good, as an operator has them leave: told to, waited for, and
//! stopped when the map does not have them any more; or lost with all they had, and given up. Their
//! processes never start again.

use std::time::Duration;

use engram_client::types::NodeState as Wanted;
use engram_cluster::control::{ClusterMap, NodeState};
use engram_core::types::NodeId;
use engram_server::server::Server;
use rand::RngExt as _;

use super::World;
use super::faults::Action;
use super::network::End;
use crate::plan::{Fault, Host, LOST};
use crate::swarm::STAYING_MIN;

/// How often the operator looks.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long the process of a node that was removed runs on at most: it may do no harm.
const RUNS_ON_MAX: Duration = Duration::from_secs(8);

/// How far a departure has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// Too few others are there yet, or the node is down.
    Planned,
    Asked(NodeId),
    /// Its machine is destroyed, and no operator knows: the cluster has to replace its replicas by itself.
    Missed(NodeId),
    /// Its machine is destroyed; the map still has it.
    Lost(NodeId),
    /// The map does not have it any more; its process still runs, or runs again.
    Removed,
    Gone,
}

impl World {
    pub(super) fn decommission(&mut self, host: Host) {
        self.departures.entry(host).or_insert(Departure::Planned);
        self.see_off(host);
    }

    /// The next thing that the operator does about a node that is to leave.
    pub(super) fn see_off(&mut self, host: Host) {
        let Some(departure) = self.departures.get(&host).copied() else {
            return;
        };
        let next = match departure {
            Departure::Planned => match self.can_leave(host) {
                Some(id) => {
                    self.count_fault(Fault::Decommission { host }.kind());
                    self.ask_for_state(id, Wanted::Leaving);
                    Departure::Asked(id)
                }
                None => departure,
            },
            Departure::Asked(id) => match self.is_removed(id) {
                true => Departure::Removed,
                false => departure,
            },
            Departure::Missed(id) => match self.has_replicas(id) || self.keeps_vote(id) {
                true => departure,
                false => Departure::Lost(id),
            },
            Departure::Lost(id) => match self.is_removed(id) {
                true => Departure::Gone,
                false => departure,
            },
            Departure::Removed => {
                self.departures.insert(host, Departure::Gone);
                self.end_for_good(host);
                return;
            }
            Departure::Gone => return,
        };
        self.departures.insert(host, next);
        let pause = match next {
            Departure::Removed => self.generator.random_range(LOOK_EVERY..=RUNS_ON_MAX),
            _ => LOOK_EVERY,
        };
        self.schedule(self.now + pause, Action::SeeOff(host));
    }

    /// The node's id, when enough others stay for all replicas.
    fn can_leave(&self, host: Host) -> Option<NodeId> {
        let id = self.nodes.get(host.0)?.with_server(Server::node)?;
        let map = self.newest_map()?;
        let replicas = map.spaces.values().map(|space| space.replicas as usize);
        let needed = replicas.max().unwrap_or(0).max(STAYING_MIN);
        let others = map.nodes.values().filter(|node| node.id != id);
        let staying = others.filter(|node| node.state != NodeState::Leaving);
        (map.nodes.contains_key(&id) && staying.count() >= needed).then_some(id)
    }

    /// Destroys the machine of a node as soon as that may be; until then, that of one which is about to get
    /// a replica.
    pub(super) fn lose(&mut self, host: Host, until: Duration, unnoticed: bool) {
        let chosen = match self.now < until {
            true => self.moving_to(),
            false => Some(host),
        };
        if !chosen.is_some_and(|host| self.destroy(host, unnoticed)) {
            self.schedule(
                self.now + self.plan.tick,
                Action::Lose {
                    host,
                    until,
                    unnoticed,
                },
            );
        }
    }

    /// A node that is about to get a replica.
    fn moving_to(&self) -> Option<Host> {
        let map = self.newest_map()?;
        let changing = map.groups.values();
        let mut joining = changing.flat_map(|group| {
            let settled = group.settled().iter();
            settled.filter(|node| !group.replicas.contains(node))
        });
        joining.next().and_then(|node| self.host_of(*node))
    }

    /// Nothing that a machine had comes back. Whether it was destroyed.
    fn destroy(&mut self, host: Host, unnoticed: bool) -> bool {
        // Every majority keeps what was synced: one disk at most is harmed.
        let is_harmed = self.nodes.iter().any(|node| node.platter.is_damaged());
        let id = self.can_leave(host).filter(|_| !is_harmed);
        let Some(id) = id.filter(|_| !self.departures.contains_key(&host)) else {
            return false;
        };
        let ledger = &self.around.ledger;
        ledger.event(format_args!("destroyed {}", host.0));
        self.count_fault(LOST);
        self.crash_node(host, End::Machine);
        let departure = match self.coin() || unnoticed {
            true => Departure::Missed(id),
            false => Departure::Lost(id),
        };
        self.departures.insert(host, departure);
        let notices = self.generator.random_range(LOOK_EVERY..=RUNS_ON_MAX);
        self.schedule(self.now + notices, Action::SeeOff(host));
        true
    }

    /// Whether a lost node still votes in the control group although another one could.
    fn keeps_vote(&self, id: NodeId) -> bool {
        self.newest_map().is_none_or(|map| {
            let voters = map.control_voters();
            let staying = map.staying();
            let mut others = staying.iter().filter(|node| !voters.contains(node));
            voters.contains(&id) && others.next().is_some()
        })
    }

    /// Whether a node was lost with all that it had.
    #[must_use]
    pub fn has_lost(&self) -> bool {
        self.faults_by_kind.contains_key(LOST)
    }

    /// Whether the map has let the node go; the operator sees to it that it does.
    fn is_removed(&mut self, id: NodeId) -> bool {
        let Some(map) = self.newest_map() else {
            return false;
        };
        if map.left.contains_key(&id) {
            return true;
        }
        self.take_drained_back(&map);
        let state = map.nodes.get(&id).map(|record| record.state);
        if state.is_some_and(|state| state != NodeState::Leaving) {
            // It was refused for now, or not heard.
            self.ask_for_state(id, Wanted::Leaving);
        }
        false
    }

    /// Whether a group is still placed on the node.
    fn has_replicas(&mut self, id: NodeId) -> bool {
        let Some(map) = self.newest_map() else {
            return true;
        };
        self.take_drained_back(&map);
        let mut groups = map.groups.values();
        groups.any(|group| group.replicas.contains(&id) || group.settled().contains(&id))
    }

    /// Whoever was drained when the faults ended has to take replicas again.
    fn take_drained_back(&mut self, map: &ClusterMap) {
        let drained = map.nodes.values().filter(|_| self.healed);
        let drained = drained
            .filter(|node| matches!(node.state, NodeState::Draining | NodeState::Maintenance));
        for node in drained.map(|node| node.id).collect::<Vec<_>>() {
            self.ask_for_state(node, Wanted::Active);
        }
    }

    fn end_for_good(&mut self, host: Host) {
        let now = self.now;
        match self.coin() {
            true => self.crash_node(host, End::Process),
            false => {
                let node = self.node_mut(host);
                node.map(|node| node.stop(now));
            }
        }
    }

    /// After the faults, what was begun is brought to its end.
    pub(super) fn go_on_with_departures(&mut self) {
        self.departures
            .retain(|_, departure| *departure != Departure::Planned);
        let hosts: Vec<Host> = self.departures.keys().copied().collect();
        for host in hosts {
            self.schedule(self.now, Action::SeeOff(host));
        }
    }

    /// Whether an operator wants the node gone.
    pub(super) fn is_leaving(&self, host: Host) -> bool {
        let departure = self.departures.get(&host);
        departure.is_some_and(|departure| *departure != Departure::Planned)
    }

    /// Whether the node is to run never again.
    pub(super) fn has_left(&self, host: Host) -> bool {
        matches!(
            self.departures.get(&host),
            Some(Departure::Missed(_) | Departure::Lost(_) | Departure::Gone)
        )
    }

    /// Nodes that there are, without those that have left for good.
    #[must_use]
    pub fn members(&self) -> usize {
        let hosts = (0..self.nodes()).map(Host);
        hosts.filter(|host| !self.has_left(*host)).count()
    }

    /// Complaints about nodes that are still leaving.
    pub fn departures(&self) -> impl Iterator<Item = String> {
        let departures = self.departures.iter();
        let unfinished = departures.filter(|(_, departure)| **departure != Departure::Gone);
        unfinished.map(|(host, departure)| format!("host {} has not left: {departure:?}", host.0))
    }
}
