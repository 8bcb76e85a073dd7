//! Which nodes a Bolt client should use. The cluster map has no Bolt addresses, so the nodes are asked for theirs.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_api::base::access::Principal;
use engram_api::base::peer_method::{PeerMethod, call_peer};
use engram_cluster::control::tenancy::root_space;
use engram_cluster::seams::BoxFuture;
use engram_core::scope::{Scope, split_space};
use engram_core::types::NodeId;
use futures::future::{join_all, ready};
use tonic::Status;

use super::QueryRoom;

/// The nodes in one routing table.
const ROUTED_NODES_MAX: usize = 64;
/// A node that takes longer to tell its address is left out.
const ADDRESS_WAIT: Duration = Duration::from_secs(1);

/// Every node forwards what it cannot answer, so none of these can be wrong.
pub struct BoltRoutes {
    pub routers: Vec<String>,
    /// Those with a replica, if any serves Bolt.
    pub readers: Vec<String>,
    /// For one partition or a scope the primary, to which the others would only forward. Otherwise all voters.
    pub writers: Vec<String>,
}

/// The nodes with a replica of a database.
#[derive(Default)]
struct Hosts {
    writers: BTreeSet<NodeId>,
    readers: BTreeSet<NodeId>,
    /// This node reaches a majority of each of its partitions.
    are_reached: bool,
}

impl QueryRoom {
    /// From now on this node tells others that it serves Bolt at this address.
    pub fn advertise_bolt(&self, address: String) {
        self.queries.bolt_address.get_or_init(|| address);
    }

    /// A space that the caller may not see is routed like one that does not exist. `None` if this node is cut off from the
    /// majority and cannot serve the space, so that the driver asks another.
    pub async fn bolt_routes(&self, name: &str, caller: &Principal) -> Option<BoltRoutes> {
        let Hosts {
            writers,
            readers,
            are_reached,
        } = self.hosts_of(name, caller);
        if self.base.inner.controls.is_cut_off() && !are_reached {
            return None;
        }
        let (local, map) = (self.base.router().local(), self.base.router().map());
        let mut nodes = Vec::new();
        for node in writers
            .iter()
            .chain(&readers)
            .chain([&local])
            .chain(map.nodes.keys())
            .copied()
        {
            if nodes.len() < ROUTED_NODES_MAX
                && !nodes.contains(&node)
                && self.base.inner.beats.is_alive(node)
            {
                nodes.push(node);
            }
        }
        let addresses = join_all(nodes.iter().map(|node| self.bolt_address_of(*node))).await;
        let addresses_of = |wanted: &BTreeSet<NodeId>| {
            let found = nodes
                .iter()
                .zip(&addresses)
                .filter(|(node, _)| wanted.contains(node));
            let found = Vec::from_iter(found.filter_map(|(_, address)| address.clone()));
            (!found.is_empty()).then_some(found)
        };
        let routers = Vec::from_iter(addresses.iter().flatten().cloned());
        let readers = addresses_of(&readers).unwrap_or_else(|| routers.clone());
        Some(BoltRoutes {
            writers: addresses_of(&writers).unwrap_or_else(|| readers.clone()),
            routers,
            readers,
        })
    }

    fn hosts_of(&self, database: &str, caller: &Principal) -> Hosts {
        let (name, scope) = split_space(database);
        let (name, map, mut hosts) = (root_space(name), self.base.router().map(), Hosts::default());
        let Some(space) = map.space(name).filter(|_| caller.sees_part_of(name)) else {
            return hosts;
        };
        let places = match scope.and_then(|scope| Scope::new(scope).ok()) {
            Some(scope) => vec![space.partition_of(scope.slot())],
            None => space.partitions.clone(),
        };
        hosts.are_reached = !(places.iter()).any(|it| self.base.router().lacks_majority(it.group));
        for place in &places {
            hosts.readers.extend(map.serving(place.group));
            let voters = map.replicas(place.group);
            if places.len() == 1 {
                let primary = self.base.router().believed_leader(place.group);
                hosts.writers.extend(primary.or(voters.first().copied()));
            } else {
                hosts.writers.extend(voters);
            }
        }
        hosts
    }

    fn own_bolt_address(&self) -> Option<String> {
        let serves = !self.base.stops().is_cancelled() && self.base.check_fitness("").is_ok();
        self.queries.bolt_address.get().filter(|_| serves).cloned()
    }

    async fn bolt_address_of(&self, node: NodeId) -> Option<String> {
        if node == self.base.router().local() {
            return self.own_bolt_address();
        }
        let channel = self.base.inner.links.channel(node)?;
        let asked = Box::pin(call_peer::<GetBoltAddress>(channel, ()));
        let address = self.base.seams().timeout(ADDRESS_WAIT, asked).await;
        address.ok().flatten().filter(|it| !it.is_empty())
    }
}

/// It takes `google.protobuf.Empty`, and returns a `google.protobuf.StringValue` that is empty without a Bolt port,
/// and on a node that is cut off from the majority.
#[derive(Clone)]
pub struct GetBoltAddress(pub QueryRoom);

impl PeerMethod for GetBoltAddress {
    const SERVICE: &'static str = "engram.peer.v1.Bolt";
    const PATH: &'static str = "/engram.peer.v1.Bolt/GetAddress";
    type Request = ();
    type Response = String;

    fn answer(self, (): ()) -> BoxFuture<Result<String, Status>> {
        let address = self.0.own_bolt_address();
        let address = address.filter(|_| !self.0.base.inner.controls.is_cut_off());
        Box::pin(ready(Ok(address.unwrap_or_default())))
    }
}
