//! Time from the acknowledgement of a write to its arrival at watchers on other nodes, beside etcd's.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use engram_benches::etcd;
use engram_benches::latency::{Latencies, Percentiles};
use engram_benches::program::Nodes;
use engram_benches::report::Figure;
use engram_benches::spaces;
use engram_client::types as v1;
use engram_cluster::seams::Clock;
use engram_cluster::seams::Seams;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::sync::oneshot;

use crate::Args;

const SPACE: &str = "watched";
const VALUE_BYTES: usize = 100;
/// With this many writes unanswered, the rate drops.
const WRITES_IN_FLIGHT: usize = 256;
/// Longest wait for a watcher after the last write.
const ARRIVAL_WAIT: Duration = Duration::from_secs(60);

/// The numbers of the writes in each message of a watch. A write's key is its number.
type Feed = BoxStream<'static, anyhow::Result<Vec<usize>>>;

struct Watched {
    latency: Percentiles,
    writes_per_second: f64,
}

pub async fn measure(args: &Args, nodes: &Nodes, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let ours = watch_engram(args, nodes, seams).await?;
    let directory = nodes.cluster.data_dir(0).with_file_name("etcd");
    std::fs::create_dir_all(&directory)?;
    let theirs = watch_etcd(args, &directory, seams).await?;
    let p99 = |name: &str, Watched { latency, .. }: &Watched| {
        let basis = format!(
            "p50 {:.1} ms, greatest {:.1} ms, {} watchers",
            latency.p50_ms, latency.max_ms, args.watchers
        );
        Figure::new(format!("{name}: p99 in ms"), latency.p99_ms, basis)
    };
    let rate = |name: &str, watched: &Watched| {
        let (reached, wanted) = (watched.writes_per_second, f64::from(args.rate));
        let (name, basis) = (
            format!("{name}: write rate reached / offered"),
            format!("{reached:.0}/s / {wanted}/s"),
        );
        Figure::new(name, reached / wanted, basis)
    };
    let (our_p99, their_p99) = (ours.latency.p99_ms, theirs.latency.p99_ms);
    Ok(vec![
        p99("watch", &ours).at_most(100.0),
        rate("watch", &ours).at_least(0.98),
        p99("etcd's watch", &theirs),
        rate("etcd's watch", &theirs),
        Figure::time_ratio("watch: p99 / etcd's", our_p99, their_p99),
    ])
}

/// One of the two nodes that do not lead.
fn follower(leader: usize, watcher: u32) -> usize {
    (leader + 1 + watcher as usize % 2) % 3
}

fn numbers<'a>(keys: impl Iterator<Item = &'a str>) -> anyhow::Result<Vec<usize>> {
    keys.map(|key| Ok(key.parse()?)).collect()
}

async fn watch_engram(args: &Args, nodes: &Nodes, seams: &Seams) -> anyhow::Result<Watched> {
    let settings = v1::CreateSpaceRequest {
        partitions: 1,
        ..spaces::settings(SPACE)
    };
    let space = spaces::create(nodes, settings, seams).await?;
    let primary = spaces::settle(&nodes.client, SPACE, seams).await?[0].primary;
    let leader = nodes.cluster.index_of(primary).context("unknown primary")?;
    let clients = (0..3).map(|index| nodes.cluster.client_of(index));
    let clients = clients.collect::<Result<Vec<_>, _>>()?;
    let mut feeds = Vec::new();
    for watcher in 0..args.watchers {
        let space = clients[follower(leader, watcher)].space(SPACE);
        let watch = space.watch(v1::WatchRequest::default()).await?;
        let feed = stream::try_unfold(watch, |mut watch| async move {
            let changes = watch.next().await?.changes;
            let numbers = numbers(changes.iter().map(|change| change.id.as_str()))?;
            anyhow::Ok(Some((numbers, watch)))
        });
        feeds.push(feed.boxed());
    }
    let write = async |key: String| {
        let memory = spaces::memory(key, "v".repeat(VALUE_BYTES));
        Ok(space.remember(memory).await.map(drop)?)
    };
    run(args, feeds, write, seams).await
}

async fn watch_etcd(args: &Args, directory: &Path, seams: &Seams) -> anyhow::Result<Watched> {
    let cluster = etcd::Cluster::start(&args.etcd, directory, seams).await?;
    let (channels, leader) = (cluster.channels(), cluster.leader().await?);
    let mut feeds = Vec::new();
    for watcher in 0..args.watchers {
        let watch = etcd::watch(&channels[follower(leader, watcher)]).await?;
        feeds.push(watch.map(|response| numbers(response?.keys())).boxed());
    }
    let value = [b'v'; VALUE_BYTES];
    let write = async |key: String| etcd::put(&channels[leader], key.as_bytes(), &value).await;
    run(args, feeds, write, seams).await
}

/// Writes on a schedule that does not wait for answers, and collects what the watchers saw.
async fn run(
    args: &Args,
    feeds: Vec<Feed>,
    write: impl AsyncFn(String) -> anyhow::Result<()>,
    seams: &Seams,
) -> anyhow::Result<Watched> {
    let count = args.rate as usize * args.watch_seconds as usize;
    let mut watchers = Vec::new();
    for feed in feeds {
        let ((done, result), clock) = (oneshot::channel(), Arc::clone(&seams.clock));
        seams.spawn("watcher", async move {
            drop(done.send(arrivals(feed, count, &*clock).await));
        });
        watchers.push(result);
    }
    let (clock, write, began) = (&*seams.clock, &write, seams.clock.monotonic());
    let due = stream::iter(0..count).then(|number| async move {
        let at = began + Duration::from_secs_f64(number as f64 / f64::from(args.rate));
        if let Some(wait) = at.checked_sub(clock.monotonic()) {
            clock.sleep(wait).await;
        }
        number
    });
    let writes = due.map(|number| async move {
        write(number.to_string()).await?;
        anyhow::Ok((number, clock.monotonic()))
    });
    let writes = writes.buffer_unordered(WRITES_IN_FLIGHT);
    let acknowledged: Vec<_> = writes.try_collect().await?;
    let writes_per_second = count as f64 / (clock.monotonic() - began).as_secs_f64();
    let all = futures::future::try_join_all(watchers);
    let all = seams.timeout(ARRIVAL_WAIT, all).await;
    let mut latencies = Latencies::new()?;
    for arrived in all.context("a watcher did not get every write")?? {
        let arrived = arrived?;
        for (number, at) in &acknowledged {
            latencies.record(arrived[*number].saturating_sub(*at));
        }
    }
    Ok(Watched {
        latency: latencies.percentiles(),
        writes_per_second,
    })
}

/// When each write arrived, by its number.
async fn arrivals(
    mut feed: Feed,
    count: usize,
    clock: &dyn Clock,
) -> anyhow::Result<Vec<Duration>> {
    let (mut arrived, mut missing) = (vec![Duration::ZERO; count], count);
    while missing > 0 {
        let numbers = feed.next().await.context("a watch ended")??;
        let now = clock.monotonic();
        for number in numbers {
            let at = arrived.get_mut(number).context("an unknown write")?;
            ensure!(at.is_zero(), "write {number} arrived twice");
            (*at, missing) = (now, missing - 1);
        }
    }
    Ok(arrived)
}
