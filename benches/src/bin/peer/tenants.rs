//! One tenant's latency while another sends ten times its rate limit.
//!
//! Both write to spaces of one Raft group, through the same one of three nodes. The noisy tenant sends
//! on a fixed schedule and never waits as it is told. Each round measures the quiet tenant alone, beside
//! a neighbor that keeps to its limit, and beside the flood.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use engram_api::tokens::{self, Role};
use engram_benches::latency::Latencies;
use engram_benches::report::{self, Figure};
use engram_client::{Client, SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use engram_demo::harness::processes::{Fate, LocalCluster};

use super::{Args, LIMIT, all_alive, load};

/// Calls that the quiet tenant has under way.
const QUIET_CLIENTS: u64 = 4;
/// What the neighbor sends in each phase, in multiples of its limit.
const PHASES: [u32; 3] = [0, 1, 10];
const SEND_PERIOD: Duration = Duration::from_millis(1);

/// How the neighbor's calls ended.
#[derive(Default)]
struct Tally {
    accepted: AtomicU64,
    limited: AtomicU64,
    failed: AtomicU64,
}

fn memory(number: u64, bytes: usize) -> v1::Memory {
    v1::Memory {
        id: format!("m{}", number % 10_000),
        content: "v".repeat(bytes),
        ..Default::default()
    }
}

async fn tenant(
    root: &Client,
    endpoint: &str,
    name: &str,
    rate: u32,
) -> anyhow::Result<SpaceClient> {
    let space = format!("{name}/notes");
    let settings = v1::CreateSpaceRequest {
        name: space.clone(),
        dimension: 1,
        replicas: 3,
        ..Default::default()
    };
    root.create_space(settings).await?;
    let key = v1::CreateKeyRequest {
        name: name.into(),
        role: v1::KeyRole::Write.into(),
        spaces: vec![format!("{name}/*")],
        rate,
        ..Default::default()
    };
    let builder = Client::builder().endpoint(endpoint).routing(false);
    let builder = builder.token(root.create_key(key).await?.secret);
    // The noisy tenant makes each call a request of its own, which costs the node more.
    let builder = if rate > 0 {
        builder.retry_budget(0).pipelined(false)
    } else {
        builder
    };
    Ok(builder.build()?.space(space))
}

/// Starts calls at `per_second` for the length of a phase, however they are answered.
async fn send(
    space: &SpaceClient,
    per_second: u32,
    args: &Args,
    seams: &Seams,
    tally: &Arc<Tally>,
) {
    let (began, mut sent) = (seams.clock.monotonic(), 0);
    loop {
        let elapsed = seams.clock.monotonic() - began;
        if per_second == 0 || elapsed >= Duration::from_secs(args.seconds) {
            return;
        }
        while sent < (elapsed.as_secs_f64() * f64::from(per_second)) as u64 {
            let (space, tally, memory) =
                (space.clone(), Arc::clone(tally), memory(sent, args.bytes));
            seams.spawn("neighbor", async move {
                let counter = match space.remember(memory).await {
                    Ok(_) => &tally.accepted,
                    Err(error) if error.code == "RATE_LIMITED" => &tally.limited,
                    Err(_) => &tally.failed,
                };
                counter.fetch_add(1, Ordering::Relaxed);
            });
            sent += 1;
        }
        seams.clock.sleep(SEND_PERIOD).await;
    }
}

pub async fn print(args: &Args, rate: u32, seams: &Seams, directory: &Path) -> anyhow::Result<()> {
    let (token, file) = (tokens::mint(&*seams.entropy), directory.join("tokens"));
    std::fs::write(&file, tokens::line("root", Role::Admin, &token))?;
    let options = [
        "--insecure",
        "--token-file",
        file.to_str().context("the path is not UTF-8")?,
    ];
    let mut cluster =
        LocalCluster::new(&args.binary, directory, 3, Fate::Bound, seams.clock.clone())
            .with_options(&options);
    cluster.start().await?;
    let endpoints = cluster.endpoints();
    let root = Client::builder()
        .endpoints(endpoints.clone())
        .token(token)
        .deadline(LIMIT)
        .build()?;
    all_alive(&root, seams, 3).await?;
    let quiet = tenant(&root, &endpoints[0], "quiet", 0).await?;
    let noisy = tenant(&root, &endpoints[0], "noisy", rate).await?;

    let args = &Args {
        clients: QUIET_CLIENTS,
        ..args.clone()
    };
    let bytes = args.bytes;
    let write = move |_: u64, number: u64| {
        let space = quiet.clone();
        async move {
            space
                .remember(memory(number, bytes))
                .await
                .map(drop)
                .context("a write of the quiet tenant")
        }
    };
    // Warms up, and is not counted.
    load(args.clients, args.seconds, seams, write.clone()).await?;
    let mut latencies = [Latencies::new()?, Latencies::new()?, Latencies::new()?];
    let tallies: [Arc<Tally>; 3] = Default::default();
    for round in 0..args.rounds as usize {
        // Each round begins with another phase.
        for phase in (0..PHASES.len()).map(|it| (it + round) % PHASES.len()) {
            let neighbor = send(
                &noisy,
                rate.saturating_mul(PHASES[phase]),
                args,
                seams,
                &tallies[phase],
            );
            let (measured, ()) = tokio::join!(
                load(args.clients, args.seconds, seams, write.clone()),
                neighbor
            );
            latencies[phase].add(&measured?.latencies)?;
        }
    }

    let [alone, within, flooded] = latencies.map(|it| it.percentiles());
    let seconds = (u64::from(args.rounds) * args.seconds) as f64;
    let per_second = |counter: &AtomicU64| counter.load(Ordering::Relaxed) as f64 / seconds;
    let flood = &tallies[2];
    ensure!(
        per_second(&flood.failed) == 0.0,
        "calls of the noisy tenant failed for another reason than its rate"
    );
    let (accepted, limited) = (per_second(&flood.accepted), per_second(&flood.limited));
    let writes = |count: u64| format!("{count} writes");
    report::print(&[
        Figure::new("p99 alone, ms", alone.p99_ms, writes(alone.count)),
        Figure::new(
            "p99 beside a tenant at its limit, ms",
            within.p99_ms,
            writes(within.count),
        ),
        Figure::new(
            "p99 beside the flood, ms",
            flooded.p99_ms,
            writes(flooded.count),
        ),
        Figure::new(
            "p99 beside the flood / alone",
            flooded.p99_ms / alone.p99_ms,
            "both of this run",
        )
        .at_most(2.0),
        Figure::new(
            "flood, calls per second",
            accepted + limited,
            format!("its limit is {rate}"),
        ),
        Figure::new(
            "flood, accepted per second",
            accepted,
            "includes a burst of one second in each phase",
        ),
    ])?;
    Ok(())
}
