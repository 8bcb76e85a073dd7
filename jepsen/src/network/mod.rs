//! The network between the nodes. Clients always reach every node.

mod namespaces;

use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use engram_cluster::seams::Seams;

pub use self::namespaces::Isolation;
use self::namespaces::Namespaces;
use crate::links::{Links, Streams, Way};

/// Below the ephemeral ports, so that no connection takes the port of a node that is down.
const FIRST_PORT: usize = 17_400;

#[derive(Clone, Copy, Debug)]
pub enum Port {
    Client,
    Peer,
    Http,
}

pub enum Network {
    Proxies(Links),
    Namespaces(Namespaces),
}

impl Network {
    /// Uses namespaces if the process is isolated, else proxies on loopback.
    pub async fn start(seams: &Seams, slots: usize, isolation: Option<&Isolation>) -> Result<Self> {
        if let Some(isolation) = isolation {
            return Ok(Self::Namespaces(Namespaces::start(isolation, slots).await?));
        }
        Ok(Self::Proxies(Links::start(seams, slots).await?))
    }

    pub fn host(&self, slot: usize) -> Ipv4Addr {
        match self {
            Self::Proxies(_) => own_loopback(),
            Self::Namespaces(_) => namespaces::host(slot),
        }
    }

    pub fn address(&self, slot: usize, port: Port) -> String {
        address(self.host(slot), slot, port)
    }

    /// Puts an `engram start` command on this network.
    pub fn attach(&self, slot: usize, command: &mut Command) -> Result<()> {
        command.args(["--listen", &self.address(slot, Port::Client)]);
        command.args(["--peer-listen", &self.address(slot, Port::Peer)]);
        command.args(["--http-listen", &self.address(slot, Port::Http)]);
        match self {
            Self::Proxies(links) => _ = command.args(links.options_of(slot)),
            Self::Namespaces(namespaces) => namespaces.enter(slot, command)?,
        }
        Ok(())
    }

    /// Silently drops all traffic in these directions.
    pub async fn cut(&self, ways: &[Way]) -> Result<()> {
        match self {
            Self::Proxies(links) => ways.iter().for_each(|way| links.cut(*way)),
            Self::Namespaces(namespaces) => namespaces.cut(ways).await?,
        }
        Ok(())
    }

    pub async fn delay(&self, delay: Duration) -> Result<()> {
        match self {
            Self::Proxies(links) => links.impair(delay, 0),
            Self::Namespaces(namespaces) => namespaces.delay(delay).await?,
        }
        Ok(())
    }

    pub async fn lose(&self, percent: u8) -> Result<()> {
        match self {
            Self::Proxies(links) => links.impair(Duration::ZERO, percent),
            Self::Namespaces(namespaces) => namespaces.lose(percent).await?,
        }
        Ok(())
    }

    /// Ends all faults and returns the number of packets that they affected. `streams` applies to
    /// proxies only; in namespaces TCP decides.
    pub async fn heal(&self, streams: Streams) -> Result<u64> {
        match self {
            Self::Proxies(links) => {
                links.heal(streams);
                links.impair(Duration::ZERO, 0);
                Ok(links.take_affected())
            }
            Self::Namespaces(namespaces) => namespaces.heal().await,
        }
    }
}

/// An address in 127.64.0.0/10 made from the process id, so that concurrent runs never meet.
fn own_loopback() -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() + std::process::id())
}

/// Where a node behind proxies listens for its peers.
pub(crate) fn loopback_peer(slot: usize) -> String {
    address(own_loopback(), slot, Port::Peer)
}

fn address(host: Ipv4Addr, slot: usize, port: Port) -> String {
    format!("{host}:{}", FIRST_PORT + 3 * slot + port as usize)
}
