//! Loopback ports that stay free while their node is down.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

const HOST: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// Below the ephemeral ports, which the system may give to any socket.
const RANGE: Range<u16> = 10_000..14_998;
const PORTS_PER_NODE: usize = 3;
/// Keeps processes with neighbouring ids apart.
const NODES_PER_PROCESS: usize = 37;

/// The ports of one node. No other cluster chooses them until this is dropped.
#[derive(Debug)]
pub(super) struct Ports {
    first: u16,
    /// UDP on the number of the client port, where the node uses only TCP.
    _lock: UdpSocket,
}

impl Ports {
    /// `None` if all are taken.
    pub(super) fn reserve() -> Option<Self> {
        // Ports are not reused at once: clients of an earlier cluster may still call them.
        static RESERVED: AtomicUsize = AtomicUsize::new(0);
        let start = std::process::id() as usize * NODES_PER_PROCESS
            + RESERVED.fetch_add(1, Ordering::Relaxed);
        let firsts = RANGE.step_by(PORTS_PER_NODE);
        let count = firsts.len();
        let mut candidates = firsts.cycle().skip(start % count).take(count);
        candidates.find_map(Self::reserve_at)
    }

    fn reserve_at(first: u16) -> Option<Self> {
        let lock = UdpSocket::bind((HOST, first)).ok()?;
        let ports = Self { first, _lock: lock };
        let [client, peer, http] = ports.addresses();
        UdpSocket::bind(&peer).ok()?;
        for address in [client, peer, http] {
            TcpListener::bind(address).ok()?;
        }
        Some(ports)
    }

    /// For clients, peers and HTTP.
    pub(super) fn addresses(&self) -> [String; PORTS_PER_NODE] {
        [0, 1, 2].map(|offset: u16| format!("{HOST}:{}", self.first + offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_stay_reserved_while_nothing_listens_on_them() {
        let ports = Ports::reserve().unwrap();
        assert!(Ports::reserve_at(ports.first).is_none());
        for address in ports.addresses() {
            TcpListener::bind(address).unwrap();
        }
    }
}
