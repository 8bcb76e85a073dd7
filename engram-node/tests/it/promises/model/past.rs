//! Past points across partitions: whatever time a call names, it has each transfer whole or not at all.

use engram_client::types as v1;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::Checked;
use super::nodes::Nodes;
use super::oracle::Place;
use crate::history::transfers::{TOTAL, changes, open_accounts, time_of, total, transfer};

/// Transfers before a split, and again during it.
const TRANSFERS: u64 = 6;

/// It has a space and random numbers of its own, so that seeds keep their steps.
pub async fn check(nodes: &Nodes, seed: u64) -> Checked {
    let (random, hub) = (&mut StdRng::seed_from_u64(seed), nodes.client(Place::Hub));
    let (name, partitions) = (format!("bank{seed}"), random.random_range(1..=3));
    let request = v1::CreateSpaceRequest {
        name: name.clone(),
        partitions,
        ..Default::default()
    };
    hub.create_space(request).await?;
    let (bank, first) = (hub.space(&name), random.random_range(0..1_000));
    open_accounts(&bank).await?;
    transfer(&bank, first..first + TRANSFERS).await?;
    let request = v1::SplitSpaceRequest {
        name: name.clone(),
        partitions: partitions + 1,
        dry_run: false,
    };
    hub.split_space(request).await?;
    transfer(&bank, first + TRANSFERS..first + 2 * TRANSFERS).await?;
    let has_ended = async || {
        let it = hub.split_progress(&name).await.ok()?;
        (it.partitions > partitions && it.draining_nodes.is_empty()).then_some(())
    };
    nodes.wait("split: it did not end", has_ended).await?;

    let mut times = Vec::from_iter(changes(&bank).await?.iter().map(time_of));
    times.dedup();
    let mut spaces = Vec::from_iter(times.iter().map(|it| bank.as_of(it)));
    let mut draw = || bank.as_of(times.choose(random).expect("a change"));
    draw().create_tag("then").await?;
    draw().create_branch("then").await?;
    let request = v1::RevertRequest {
        revision: draw().name().into(),
        ..Default::default()
    };
    hub.revert(request).await?;
    spaces.extend([":then", "@then", ""].map(|it| hub.space(format!("{name}{it}"))));
    for space in spaces {
        let shown = total(&space).await?;
        if shown != TOTAL {
            fail!("past: {} has a total of {shown}", space.name());
        }
    }
    Ok(())
}
