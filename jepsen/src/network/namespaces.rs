//! One network namespace per node, joined by a bridge in the harness's own namespace.
//!
//! No namespace has a name or a link to the host's network. The kernel removes them, with their
//! links, rules and qdiscs, when the harness ends in any way.

use std::cell::Cell;
use std::fs::File;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::links::Way;
use crate::process;

const BRIDGE_ADDRESS: &str = "10.77.0.254/24";
const CHAIN: &str = "inet jepsen input";

/// Proof that this process has left the host's network.
pub struct Isolation(());

impl Isolation {
    /// Call before any thread is started: only later threads share the new namespace.
    pub fn enter() -> Result<Self> {
        process::unshare_network().context("cannot create a network namespace (needs root)")?;
        Ok(Self(()))
    }
}

pub fn host(slot: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, slot as u8 + 1)
}

pub struct Namespaces {
    handles: Vec<File>,
    is_delayed: Cell<bool>,
}

impl Namespaces {
    pub async fn start(_: &Isolation, slots: usize) -> Result<Self> {
        ip("link set lo up").await?;
        ip("link add name hub type bridge").await?;
        ip(&format!("address add {BRIDGE_ADDRESS} dev hub")).await?;
        ip("link set hub up").await?;
        let mut namespaces = Self {
            handles: Vec::new(),
            is_delayed: Cell::new(false),
        };
        for slot in 0..slots {
            namespaces.handles.push(create(slot).await?);
            for line in [
                "ip link set lo up",
                &format!("ip address add {}/24 dev eth0", host(slot)),
                "ip link set eth0 up",
                "nft add table inet jepsen",
                &format!("nft add chain {CHAIN} {{ type filter hook input priority 0 ; }}"),
            ] {
                namespaces.run(slot, line).await?;
            }
        }
        Ok(namespaces)
    }

    pub fn enter(&self, slot: usize, command: &mut Command) -> Result<()> {
        process::enter_network(command, self.handles[slot].try_clone()?);
        Ok(())
    }

    async fn run(&self, slot: usize, line: &str) -> Result<String> {
        let mut command = parse(line);
        self.enter(slot, &mut command)?;
        process::output(command).await
    }

    async fn drop_input(&self, slot: usize, condition: &str) -> Result<()> {
        let line = format!("nft add rule {CHAIN} {condition} counter drop");
        self.run(slot, &line).await.map(drop)
    }

    pub async fn cut(&self, ways: &[Way]) -> Result<()> {
        for way in ways {
            let condition = format!("ip saddr {}", host(way.from));
            self.drop_input(way.to, &condition).await?;
        }
        Ok(())
    }

    pub async fn lose(&self, percent: u8) -> Result<()> {
        let nodes = format!("{}-{}", host(0), host(self.handles.len() - 1));
        let condition = format!("ip saddr {nodes} numgen random mod 100 < {percent}");
        for slot in 0..self.handles.len() {
            self.drop_input(slot, &condition).await?;
        }
        Ok(())
    }

    /// Delays all that the nodes send, also to clients.
    pub async fn delay(&self, delay: Duration) -> Result<()> {
        let millis = delay.as_millis();
        let line = format!("tc qdisc add dev eth0 root netem delay {millis}ms");
        for slot in 0..self.handles.len() {
            let added = self.run(slot, &line).await;
            added.context("cannot add a netem qdisc")?;
        }
        self.is_delayed.set(true);
        Ok(())
    }

    pub async fn heal(&self) -> Result<u64> {
        let (was_delayed, mut affected) = (self.is_delayed.take(), 0);
        for slot in 0..self.handles.len() {
            let line = format!("nft list chain {CHAIN} ; flush chain {CHAIN}");
            affected += sum_after("packets", &self.run(slot, &line).await?);
            if was_delayed {
                // "Sent 1234 bytes 12 pkt"
                let statistics = self.run(slot, "tc -s qdisc show dev eth0").await?;
                affected += sum_after("bytes", &statistics);
                self.run(slot, "tc qdisc del dev eth0 root").await?;
            }
        }
        Ok(affected)
    }
}

/// Creates a namespace whose `eth0` is plugged into the bridge.
async fn create(slot: usize) -> Result<File> {
    // `cat` holds the namespace until it is open here, and ends when its input closes.
    let mut command = process::command("cat");
    command.stdin(Stdio::piped());
    process::new_network(&mut command);
    let mut holder = tokio::process::Command::from(command).spawn()?;
    let pid = holder.id().context("the namespace's first process ended")?;
    let handle = File::open(format!("/proc/{pid}/ns/net"))?;
    let link = format!("node{slot}");
    ip(&format!(
        "link add name {link} type veth peer name eth0 netns {pid}"
    ))
    .await?;
    ip(&format!("link set {link} master hub up")).await?;
    holder.wait().await?;
    Ok(handle)
}

async fn ip(arguments: &str) -> Result<String> {
    process::output(parse(&format!("ip {arguments}"))).await
}

fn parse(line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = process::command(words.next().unwrap_or_default());
    command.args(words);
    command
}

/// Adds up the numbers that follow a word.
fn sum_after(word: &str, text: &str) -> u64 {
    let words: Vec<&str> = text.split_whitespace().collect();
    let pairs = words.windows(2).filter(|pair| pair[0] == word);
    pairs.filter_map(|pair| pair[1].parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_read_from_listings() {
        let rules = "counter packets 3 bytes 90 drop\n counter packets 4 bytes 10 drop";
        assert_eq!(sum_after("packets", rules), 7);
        assert_eq!(sum_after("bytes", "Sent 1234 bytes 12 pkt (dropped 0)"), 12);
    }
}
