//! One side of a sync forgets memories with their incoming associations, while the other edits them (ADR 0027).
//!
//! Syncs are dropped halfway, and nodes fail. What must hold once the device is idle: on both sides, a memory whose
//! edit has won has each association with its evidence counted once, and any other memory has none.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_client::{Client, Error, Registration, SpaceClient, types as v1};
use futures::future::try_join_all;
use rand::RngExt as _;

use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const HUB: &str = "hub";
const DEVICE: &str = "device";
const TARGETS: usize = 3;
const SOURCES: usize = 3;
/// The client repeats a write under one request id for this long, so each is applied once.
const CALL_LIMIT: Duration = Duration::from_secs(60);
const SYNCS_MAX: usize = 8;

/// A memory that one side forgets and the other edits.
struct Target {
    id: String,
    device_forgets: bool,
    edit_wins: bool,
}

struct Sides {
    context: ClientContext,
    client: Client,
    hub: SpaceClient,
    device: SpaceClient,
    /// The length of the last whole sync.
    sync_time: Duration,
}

/// The evidence of each association from `source`, by its target.
async fn evidence(side: &SpaceClient, source: &str) -> Result<BTreeMap<String, f64>, Error> {
    let request = v1::NeighborsRequest {
        id: source.to_owned(),
        ..Default::default()
    };
    let edges = side.neighbors(request).await?.edges;
    Ok(edges
        .iter()
        .map(|it| (it.to.clone(), it.stored().1))
        .collect())
}

impl Sides {
    async fn remember(&self, id: &str, targets: &[Target]) -> Result<(), String> {
        let edge = |target: &Target| v1::OutEdge {
            to: target.id.clone(),
            // Documents link to their names with this relation too, but those links are not restored.
            relation: "mentions".into(),
            ..Default::default()
        };
        let request = v1::RememberRequest {
            memory: Some(v1::Memory {
                id: id.to_owned(),
                ..Default::default()
            }),
            edges: targets.iter().map(edge).collect(),
            ..Default::default()
        };
        retry(&self.context.clock, || {
            self.hub.remember_with(request.clone())
        })
        .await
        .map(drop)
    }

    async fn contest(&self, target: &Target) -> Result<(), String> {
        let (forgets, edits) = match target.device_forgets {
            true => (&self.device, &self.hub),
            false => (&self.hub, &self.device),
        };
        let forget = v1::ForgetRequest {
            id: target.id.clone(),
            ..Default::default()
        };
        let edit = v1::UpdateRequest {
            id: target.id.clone(),
            content: Some("edited".into()),
            ..Default::default()
        };
        let clock = &self.context.clock;
        retry(clock, || forgets.forget_with(forget.clone())).await?;
        retry(clock, || edits.update(edit.clone())).await.map(drop)
    }

    async fn sync(&mut self) -> Result<(), String> {
        let (sync, clock) = (self.device.sync(), &self.context.clock);
        let began = clock.now();
        retry(clock, || sync.all(&self.client)).await?;
        self.sync_time = clock.now() - began;
        Ok(())
    }

    async fn interrupt_sync(&mut self) {
        let (sync, ClientContext { rng, seams, .. }) = (self.device.sync(), &mut self.context);
        let limit = self.sync_time.mul_f64(rng.random());
        match rng.random() {
            true => drop(
                seams
                    .timeout(limit, Box::pin(sync.pull(&self.client)))
                    .await,
            ),
            false => drop(seams.timeout(limit, Box::pin(sync.all(&self.client))).await),
        }
    }

    /// Syncs and decides the conflicts until the device has nothing left to push.
    async fn settle(&mut self, targets: &[Target]) -> Result<(), String> {
        let resolution = |target: &Target| v1::MergeResolution {
            id: target.id.clone(),
            choice: match target.device_forgets == target.edit_wins {
                true => v1::MergeChoice::Theirs.into(),
                false => v1::MergeChoice::Ours.into(),
            },
        };
        let resolutions = Vec::from_iter(targets.iter().map(resolution));
        let (sync, clock) = (self.device.sync(), self.context.clock.clone());
        for _ in 0..SYNCS_MAX {
            self.interrupt_sync().await;
            self.sync().await?;
            let status = retry(&clock, || sync.status()).await?;
            if status.pending_memories + status.pending_edges + status.conflicts == 0 {
                return Ok(());
            }
            retry(&clock, || sync.resolve(&[], &resolutions)).await?;
        }
        Err(format!("the device has work left after {SYNCS_MAX} syncs"))
    }

    async fn round(&mut self, round: u32) -> Result<(), String> {
        let (rng, clock) = (&mut self.context.rng, self.context.clock.clone());
        let targets = Vec::from_iter((0..TARGETS).map(|number| Target {
            id: format!("target-{round}-{number}"),
            device_forgets: rng.random(),
            edit_wins: rng.random_bool(0.7),
        }));
        let sources = Vec::from_iter((0..SOURCES).map(|it| format!("source-{round}-{it}")));
        try_join_all(targets.iter().map(|it| self.remember(&it.id, &[]))).await?;
        try_join_all(sources.iter().map(|id| self.remember(id, &targets))).await?;
        let mut before = Vec::new();
        for source in &sources {
            before.push(retry(&clock, || evidence(&self.hub, source)).await?);
        }
        if before.iter().any(|it| it.len() != TARGETS) {
            return Err(format!("the hub lacks new associations: {before:?}"));
        }
        self.sync().await?;
        try_join_all(targets.iter().map(|it| self.contest(it))).await?;
        self.settle(&targets).await?;
        // An association that was wrongly left shows only once its target exists.
        for target in targets.iter().filter(|it| !it.edit_wins) {
            self.remember(&target.id, &[]).await?;
            for edges in &mut before {
                edges.remove(&target.id);
            }
        }
        self.sync().await?;
        for (source, expected) in sources.iter().zip(before) {
            for side in [&self.hub, &self.device] {
                let (found, name) = (retry(&clock, || evidence(side, source)).await?, side.name());
                if found != expected {
                    let forgotten = targets.iter().filter(|it| it.device_forgets);
                    let forgotten = Vec::from_iter(forgotten.map(|it| &it.id));
                    return Err(format!(
                        "on the {name}, {source} has {found:?} instead of {expected:?}; the device forgot {forgotten:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    async fn work(mut self, healing: Healing) -> Result<(), String> {
        let (sync, mut round) = (self.device.sync(), 0);
        let register = || {
            let mut registration = Registration::new("a simulated device");
            HUB.clone_into(&mut registration.remote_space);
            sync.register(&self.client, registration)
        };
        retry(&self.context.clock, register).await?;
        while round == 0 || !healing.has_begun() {
            round += 1;
            self.round(round).await?;
        }
        Ok(())
    }
}

pub fn run(seed: u64) -> Vec<String> {
    let spaces = [(HUB, 2), (DEVICE, 1 + (seed % 3) as u32)];
    let plan = scenario::plan(seed, &spaces, scenario::draw_fault);
    scenario::play(&plan, |world, healing| {
        let context = world.client(0);
        let client = context.client.with_deadline(CALL_LIMIT);
        let sides = Sides {
            hub: client.space(HUB),
            device: client.space(DEVICE),
            sync_time: Duration::ZERO,
            context,
            client,
        };
        sides.work(healing)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_that_wins_keeps_its_incoming_associations() {
        assert_eq!(scenario::violations(run, 2), [""; 0]);
    }
}
