//! Writers race through every node for the room of a quota (ADR 0032).
//!
//! Each round raises the limit and writes until all nodes refuse. What must hold: the space then has exactly as many
//! memories as its limit. While nodes fail or are cut off, two stewards may give out the same room, so only the seeds
//! without such faults check every round. All seeds check a round after the faults, which also shows a leaked loan.

use std::time::Duration;

use engram_client::{Client, types as v1};
use futures::future::join_all;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::plan::{Fault, Host};
use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const SPACE: &str = "tenant";
const ROOM: u64 = 8;
const WRITERS_PER_NODE: usize = 2;
const BURSTS_MAX: usize = 12;
const ROUND_PAUSE: Duration = Duration::from_millis(300);
const CALL_LIMIT: Duration = Duration::from_secs(20);
/// In this time the loans of a dead node expire, and the nodes agree on the steward.
const RECOVERY: Duration = Duration::from_secs(12);

/// A fault that leaves the steward in place.
fn draw_mild_fault(rng: &mut StdRng, nodes: usize) -> Fault {
    match rng.random() {
        true => Fault::Transfer {
            choice: rng.random(),
            times: 3,
            every: Duration::from_millis(500),
        },
        false => Fault::SlowDisk {
            host: Host(rng.random_range(0..nodes)),
            factor: 5,
            length: Duration::from_secs(2),
        },
    }
}

struct Tenant {
    context: ClientContext,
    /// One client for each node.
    nodes: Vec<Client>,
    writes: u64,
}

impl Tenant {
    async fn usage(&self, client: &Client) -> Result<u64, String> {
        let answer = retry(&self.context.clock, || client.quota(SPACE)).await?;
        Ok(answer.used_memories)
    }

    /// Writes through all nodes at once, and returns whether the quota refused every write.
    async fn burst(&mut self) -> bool {
        let mut calls = Vec::new();
        for client in &self.nodes {
            for _ in 0..WRITERS_PER_NODE {
                self.writes += 1;
                let memory = v1::Memory {
                    id: self.writes.to_string(),
                    ..Default::default()
                };
                let space = client.space(SPACE);
                calls.push(Box::pin(async move { space.remember(memory).await }));
            }
        }
        let mut results = join_all(calls).await.into_iter();
        results.all(|it| it.is_err_and(|error| error.code == "QUOTA_EXCEEDED"))
    }

    async fn round(&mut self, is_checked: bool) -> Result<(), String> {
        let (client, clock) = (self.context.client.clone(), self.context.clock.clone());
        let limit = self.usage(&client).await? + ROOM;
        let request = v1::SetQuotaRequest {
            space: SPACE.into(),
            memories: Some(limit),
            bytes: None,
        };
        retry(&clock, || client.set_quota(request.clone())).await?;
        if is_checked {
            // A node that has answered knows the new limit.
            for node in &self.nodes {
                self.usage(node).await?;
            }
        }
        for _ in 0..BURSTS_MAX {
            if self.burst().await {
                break;
            }
        }
        match self.usage(&client).await? {
            used if is_checked && used != limit => Err(format!(
                "the writers stopped at {used} memories under a limit of {limit}"
            )),
            _ => Ok(()),
        }
    }

    async fn work(mut self, is_mild: bool, healing: Healing) -> Result<(), String> {
        while !healing.has_begun() {
            self.round(is_mild).await?;
            self.context.clock.sleep(ROUND_PAUSE).await;
        }
        if !is_mild {
            self.context.clock.sleep(RECOVERY).await;
        }
        self.round(true).await
    }
}

pub fn run(seed: u64) -> Vec<String> {
    let is_mild = seed.is_multiple_of(2);
    let draw_fault = match is_mild {
        true => draw_mild_fault,
        false => scenario::draw_fault,
    };
    let plan = scenario::plan(seed, &[(SPACE, 2)], draw_fault);
    scenario::play(&plan, |world, healing| {
        let pinned = |node| world.pinned_client(0, Host(node), CALL_LIMIT);
        let tenant = Tenant {
            nodes: (0..plan.nodes).map(pinned).collect(),
            context: world.client(0),
            writes: 0,
        };
        tenant.work(is_mild, healing)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn racing_writers_fill_a_quota_exactly() {
        for seed in 1..=2 {
            assert_eq!(scenario::violations(run, seed), [""; 0], "seed {seed}");
        }
    }
}
