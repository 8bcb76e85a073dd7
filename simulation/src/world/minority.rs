//! A leader of five replicas that keeps one follower and loses the other three.
//!
//! The two agree on the leader and its term, but they are no majority: the others elect a new leader
//! and accept writes. A cut with random sides seldom separates a group in just this way.

use std::time::Duration;

use engram_core::types::GroupId;

use super::World;
use crate::plan::{Fault, Host};

/// Voters of the smallest group that can elect a leader without two of them.
const VOTERS_MIN: usize = 5;

impl World {
    /// Cuts a leader and one follower off from all other nodes. Returns false if no data group is
    /// large enough.
    pub(super) fn isolate_leader_with_follower(&mut self, choice: u32, length: Duration) -> bool {
        let mut pairs = Vec::new();
        for (leader, group) in self.led() {
            let members = self.nodes[leader].with_server(|it| it.consensus().members(group));
            let voters = members.flatten().unwrap_or_default().voters;
            if group != GroupId::CONTROL && voters.len() >= VOTERS_MIN {
                let hosts = voters.iter().filter_map(|voter| self.host_of(*voter));
                let followers = hosts.filter(|host| host.0 != leader);
                pairs.extend(followers.map(|follower| [Host(leader), follower]));
            }
        }
        let Some(pair) = pairs.get(choice as usize % pairs.len().max(1)) else {
            return false;
        };
        let hosts = (0..self.nodes()).map(Host);
        let (from, to) = hosts.partition(|host| pair.contains(host));
        self.harm(&Fault::Cut {
            from,
            to,
            both: true,
            length,
        })
    }
}
