//! Chooses datagram addresses from what host names resolve to.
//!
//! A node gossips one IP address, but its name may resolve differently elsewhere: Debian maps a host's own
//! name to 127.0.1.1, and a name may have addresses of a family that a socket cannot use. So a gossiped
//! address counts only if it makes sense here; otherwise datagrams go where the node's name points, as TCP
//! connections do.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use engram_core::types::NodeId;
use parking_lot::Mutex;

/// Whether a socket bound to `local` can send to `target`. A socket on `[::]` serves both families.
pub(crate) fn can_send(local: IpAddr, target: IpAddr) -> bool {
    let (local, target) = (local.to_canonical(), target.to_canonical());
    local.is_ipv4() == target.is_ipv4() || (local.is_ipv6() && local.is_unspecified())
}

/// Whether an address means another machine on each machine.
pub fn is_host_local(address: IpAddr) -> bool {
    let address = address.to_canonical();
    address.is_loopback() || address.is_unspecified()
}

/// The address to gossip, for a socket bound to `bound` whose advertised name resolves to `resolved`.
///
/// # Errors
/// When the socket can serve none of the addresses.
pub fn own_address(bound: SocketAddr, resolved: &[SocketAddr]) -> io::Result<SocketAddr> {
    let usable = || {
        resolved
            .iter()
            .copied()
            .filter(|it| can_send(bound.ip(), it.ip()))
    };
    let chosen = usable()
        .find(|address| *address == bound)
        .or_else(|| usable().find(|address| !is_host_local(address.ip())))
        .or_else(|| Some(bound).filter(|bound| !is_host_local(bound.ip())))
        .or_else(|| usable().next());
    chosen.ok_or_else(|| {
        let family = if bound.is_ipv4() { "IPv4" } else { "IPv6" };
        io::Error::new(
            io::ErrorKind::AddrNotAvailable,
            format!(
                "it has no {family} address, but the node listens on {bound}; change \
                 --advertise-host, or listen on both families with --peer-listen [::]:PORT"
            ),
        )
    })
}

/// What the other nodes' names resolve to on this node. Clones share it.
#[derive(Clone, Default)]
pub(super) struct AddressBook {
    /// The address of this node's socket. `None` leaves every gossiped address as it is.
    local: Option<IpAddr>,
    resolved: Arc<Mutex<BTreeMap<NodeId, Vec<SocketAddr>>>>,
}

impl AddressBook {
    pub fn new(local: Option<IpAddr>) -> Self {
        let resolved = Arc::default();
        Self { local, resolved }
    }

    fn is_usable(&self, address: SocketAddr) -> bool {
        self.local.is_none_or(|local| can_send(local, address.ip()))
    }

    /// Stores the addresses that the socket can use, and returns them.
    pub fn set(&self, node: NodeId, mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
        addresses.retain(|address| self.is_usable(*address));
        self.resolved.lock().insert(node, addresses.clone());
        addresses
    }

    pub fn retain(&self, keep: impl Fn(NodeId) -> bool) {
        self.resolved.lock().retain(|node, _| keep(*node));
    }

    /// Where to send a datagram for `node`, which gossips the address `gossiped`.
    pub fn target(&self, node: NodeId, gossiped: SocketAddr) -> SocketAddr {
        if self.is_usable(gossiped) && !is_host_local(gossiped.ip()) {
            return gossiped;
        }
        let resolved = self.resolved.lock();
        let resolved = resolved.get(&node).map_or(&[][..], Vec::as_slice);
        // Its family is the one that the node is known to listen on.
        let preference = |address: &&SocketAddr| {
            (
                address.ip() != gossiped.ip(),
                address.is_ipv4() != gossiped.is_ipv4(),
            )
        };
        let mut target = *resolved.iter().min_by_key(preference).unwrap_or(&gossiped);
        // After a restart, gossip has the new port sooner than the cluster map.
        target.set_port(gossiped.port());
        target
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(hosts: &str) -> Vec<SocketAddr> {
        let address = |host: &str| SocketAddr::new(host.parse().unwrap(), 7401);
        hosts.split(' ').map(address).collect()
    }

    #[test]
    fn a_node_gossips_an_address_that_its_socket_serves() {
        for (bound, resolved, expected) in [
            ("0.0.0.0", "127.0.1.1 10.0.0.1", Some("10.0.0.1")),
            ("0.0.0.0", "fd00::1 10.0.0.1", Some("10.0.0.1")),
            ("::", "fd00::1 10.0.0.1", Some("fd00::1")),
            ("::", "10.0.0.1", Some("10.0.0.1")),
            ("10.0.0.2", "127.0.1.1", Some("10.0.0.2")),
            ("10.0.0.2", "10.0.0.1 10.0.0.2", Some("10.0.0.2")),
            ("10.0.0.2", "198.51.100.1", Some("198.51.100.1")),
            ("127.0.0.1", "::1 127.0.0.1", Some("127.0.0.1")),
            ("0.0.0.0", "127.0.1.1", Some("127.0.1.1")),
            ("0.0.0.0", "fd00::1", None),
        ] {
            let chosen = own_address(addresses(bound)[0], &addresses(resolved)).ok();
            assert_eq!(
                chosen,
                expected.map(|it| addresses(it)[0]),
                "{bound} {resolved}"
            );
        }
    }

    #[test]
    fn a_gossiped_address_that_makes_no_sense_here_is_replaced() {
        for (local, resolved, gossiped, expected) in [
            ("0.0.0.0", "10.0.0.1", "127.0.1.1", "10.0.0.1"),
            ("0.0.0.0", "fd00::1 10.0.0.1", "fd00::1", "10.0.0.1"),
            ("::", "fd00::1 10.0.0.1", "127.0.1.1", "10.0.0.1"),
            ("0.0.0.0", "10.0.0.1", "10.0.0.9", "10.0.0.9"),
            ("::", "::1 127.0.0.1", "127.0.0.1", "127.0.0.1"),
        ] {
            let book = AddressBook::new(Some(addresses(local)[0].ip()));
            book.set(NodeId(2), addresses(resolved));
            let target = book.target(NodeId(2), addresses(gossiped)[0]);
            assert_eq!(
                target,
                addresses(expected)[0],
                "{local} {resolved} {gossiped}"
            );
        }
    }
}
