//! Readiness, and how long clients stall, while the network is split.
//!
//! Each node has a client that writes and reads without retries, and one that asks `/readyz`. One more client chooses
//! its node itself. The limits are real times, so an overloaded machine can fail this workload.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use engram_client::{Error, SpaceClient};
use futures::future::{join, join_all};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Client, Context, Workload, memory};
use crate::cluster::Cluster;
use crate::events::{Actor, Event, Fault, History, Operation};
use crate::judge::Checked;
use crate::nemesis::{Layer, parse};
use crate::network::Port;

/// The longest that a call, a stall or a wrong answer of `/readyz` may last, in seconds.
const LIMIT_SECONDS: f64 = 5.0;
/// Far beyond the limit, so that only the cluster ends a call in time.
const DEADLINE: Duration = Duration::from_secs(30);
const PERIOD: Duration = Duration::from_millis(100);
/// Enough for every partition to have some.
const KEYS: u32 = 16;
const READY: &str = "ready";
/// The errors of a node without a majority. All are retryable.
const RETRYABLE: [&str; 3] = ["NO_PRIMARY", "OUTCOME_UNKNOWN", "PARTITION_UNAVAILABLE"];

pub struct Availability;

#[async_trait(?Send)]
impl Workload for Availability {
    fn name(&self) -> &'static str {
        "availability"
    }

    fn summary(&self) -> &'static str {
        "only nodes without a majority are unready, and no client stalls for over 5 s"
    }

    fn required(&self) -> &'static [&'static str] {
        &["write", "read", READY]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        let (cluster, nodes) = (context.cluster, context.cluster.settings.nodes);
        let nemeses = parse(&cluster.settings.nemesis())?;
        ensure!(
            matches!(nodes, 3 | 5) && nemeses.iter().all(|it| it.layer == Layer::Network),
            "it needs 3 or 5 nodes, and a nemesis of the network"
        );
        // Every node votes in every group, so one majority decides for all, and each node leads a partition.
        context.create_space(nodes as u32, nodes as u32).await?;
        let all_vote = async || {
            let listed = cluster.admin.nodes().await?;
            ensure!(listed.iter().all(|it| it.votes), "some node has no vote");
            for slot in 0..nodes {
                ensure!(is_ready(cluster, slot).await, "some node is not ready");
            }
            Ok(())
        };
        cluster.wait_for("all nodes to be ready", all_vote).await
    }

    async fn run(&self, context: &Context<'_>) {
        let users = context
            .clients(1)
            .into_iter()
            .map(|it| operate(context, it));
        let probes = context.clients(1).into_iter().map(|it| probe(context, it));
        join(join_all(users), join_all(probes)).await;
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let (splits, mut checked) = (splits_of(history), Checked::default());
        let mut by_client: BTreeMap<u32, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in history.of(self.name()) {
            if let Actor::Client(client) = operation.call.process {
                by_client.entry(client).or_default().push(operation);
            }
        }
        let (mut stall, mut call, mut lag) = (0.0_f64, 0.0_f64, 0.0_f64);
        for operations in by_client.values() {
            let node = operations[0].call.node;
            let is_own = |it: &&Split| node.is_some_and(|node| it.cut_off.contains(&node));
            let own = Vec::from_iter(splits.iter().filter(is_own));
            if operations[0].f() == READY {
                lag = lag.max(check_readiness(operations, &own, &mut checked));
            } else {
                call = call.max(check_calls(operations, history.seconds(), &mut checked));
                stall = stall.max(check_stalls(operations, &own, &mut checked));
            }
        }
        checked.summary = format!(
            "longest stall {stall:.1} s, longest call {call:.1} s, readiness at most {lag:.1} s late"
        );
        Ok(checked)
    }
}

async fn operate(context: &Context<'_>, mut client: Client<'_>) {
    let cluster = context.cluster;
    let address = |slot| cluster.network.address(slot, Port::Client);
    let builder = cluster.client_builder().deadline(DEADLINE);
    let builder = match client.slot {
        Some(slot) => (builder.endpoint(address(slot)).routing(false))
            .retry_budget(0)
            .attempt_timeout(DEADLINE),
        None => builder.endpoints((0..cluster.settings.nodes).map(address)),
    };
    let space: SpaceClient = match builder.build() {
        Ok(library) => library.space(context.workload),
        Err(error) => return (cluster.recorder).note_error(context.workload, Err(error.into())),
    };
    let mut keys = (0..KEYS).cycle();
    while client.next().await {
        let id = keys.next().unwrap_or_default().to_string();
        let write = space.remember(memory(id.clone(), String::new()));
        (client.call("write", json!(id), write, |_| json!(id))).await;
        (client.call("read", json!(id), space.get(&id), |_| json!(id))).await;
        cluster.sleep(PERIOD).await;
    }
}

async fn probe(context: &Context<'_>, mut client: Client<'_>) {
    let Some(slot) = client.slot else { return };
    while client.next().await {
        let asked = async { Ok::<_, Error>(is_ready(context.cluster, slot).await) };
        client.call(READY, Value::Null, asked, |it| json!(it)).await;
        context.cluster.sleep(PERIOD).await;
    }
}

async fn is_ready(cluster: &Cluster, slot: usize) -> bool {
    let asked = async {
        let address = cluster.network.address(slot, Port::Http);
        let mut stream = cluster.seams.net.connect(&address).await?;
        let request = b"GET /readyz HTTP/1.1\r\nhost: engram\r\nconnection: close\r\n\r\n";
        stream.write_all(request).await?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.map(|_| status)
    };
    let status = cluster.seams.timeout(DEADLINE, asked).await;
    matches!(status, Ok(Ok(status)) if status.ends_with(b" 200"))
}

/// A fault, in seconds of the run.
struct Split {
    start: f64,
    stop: f64,
    /// The nodes that reach no majority, counted from 1.
    cut_off: Vec<usize>,
    /// Its links come and go, so a node that is cut off may be ready or not.
    flaps: bool,
}

fn splits_of(history: &History) -> Vec<Split> {
    let faults = history.faults().into_iter();
    let split = |it: Fault| Split {
        start: it.start,
        stop: it.stop,
        flaps: it.nemesis == "partition-flapping",
        cut_off: it.cut_off,
    };
    faults.map(split).collect()
}

fn who(operation: &Operation<'_>) -> String {
    (operation.call.node).map_or("the routing client".into(), |it| format!("n{it}"))
}

/// `own` are the splits that cut the node off. Returns how long after a change its readiness was still wrong.
fn check_readiness(probes: &[Operation<'_>], own: &[&Split], checked: &mut Checked) -> f64 {
    let mut worst = 0.0_f64;
    for probe in probes {
        let Some(answer) = probe.ok() else { continue };
        let (asked, is_ready) = (probe.call.seconds(), answer.value == true);
        let latest = own.iter().rfind(|it| it.start <= answer.seconds());
        let (late, state) = match latest {
            Some(it) if is_ready && !it.flaps && answer.seconds() < it.stop => {
                (asked - it.start, "ready without a majority")
            }
            _ if is_ready => continue,
            Some(it) => (asked - it.stop, "unready after the heal"),
            None => (f64::INFINITY, "unready with a majority"),
        };
        if late > LIMIT_SECONDS {
            checked.report(format!("{} is {state}", who(probe)), &[*probe]);
        }
        worst = worst.max(late);
    }
    worst
}

/// Returns the longest call.
fn check_calls(calls: &[Operation<'_>], end: f64, checked: &mut Checked) -> f64 {
    let mut worst = 0.0_f64;
    for call in calls {
        let took = call.reply.map_or(end, Event::seconds) - call.call.seconds();
        let error = call.reply.map_or("", |it| &it.error);
        if took > LIMIT_SECONDS {
            checked.report(
                format!("a call of {} took {took:.1} s", who(call)),
                &[*call],
            );
        } else if !error.is_empty() && !RETRYABLE.iter().any(|it| error.starts_with(it)) {
            checked.report(format!("a call of {} failed: {error}", who(call)), &[*call]);
        }
        worst = worst.max(took);
    }
    worst
}

/// Returns the longest time without a success, which starts again when the client's node is no longer cut off.
fn check_stalls(calls: &[Operation<'_>], own: &[&Split], checked: &mut Checked) -> f64 {
    let (mut since, mut worst) = (calls[0].call.seconds(), 0.0_f64);
    for call in calls {
        let Some(reply) = call.reply else { continue };
        let now = reply.seconds();
        let excused = own.iter().rfind(|it| it.start <= now);
        let stall = now - excused.map_or(since, |it| since.max(it.stop));
        if stall > LIMIT_SECONDS {
            checked.report(format!("{} stalled for {stall:.1} s", who(call)), &[*call]);
        }
        worst = worst.max(stall);
        if call.ok().is_some() || stall > LIMIT_SECONDS {
            since = now;
        }
    }
    worst
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Kind;
    use crate::events::script::Script;

    /// n1 is cut off from second 10 to second 30. Each call has its node, its times, and its answer or error.
    fn findings(f: &str, calls: &[(usize, [u64; 2], Result<bool, &str>)]) -> String {
        let fault = json!({"nemesis": "partition-one", "cut_off": [1]});
        let mut script = Script::new("availability")
            .other(Actor::Nemesis, "start", fault.clone())
            .at(10, None)
            .other(Actor::Nemesis, "stop", fault)
            .at(30, None);
        for (node, [from, to], answer) in calls {
            let process = *node as u32;
            let (kind, error) = answer.map_or_else(|it| (Kind::Fail, it), |_| (Kind::Ok, ""));
            script = (script.event(process, Kind::Invoke, f, Value::Null))
                .at(*from, Some(*node))
                .event(process, kind, f, json!(answer.ok()))
                .at(*to, Some(*node))
                .with_error(error);
        }
        script.findings()
    }

    #[test]
    fn readiness_has_five_seconds_to_follow_the_majority() {
        for (node, at, is_ready, expected) in [
            (1, 14, true, ""),
            (1, 16, false, ""),
            (1, 34, false, ""),
            (1, 16, true, "n1 is ready without a majority"),
            (1, 36, false, "n1 is unready after the heal"),
            (2, 16, false, "n2 is unready with a majority"),
        ] {
            assert_eq!(findings(READY, &[(node, [at, at], Ok(is_ready))]), expected);
        }
    }

    #[test]
    fn only_a_node_that_is_cut_off_may_keep_failing_and_only_promptly() {
        let failing = |node| [[11, 14], [14, 17]].map(|at| (node, at, Err("NO_PRIMARY: none")));
        assert_eq!(findings("write", &failing(1)), "");
        assert_eq!(findings("write", &failing(2)), "n2 stalled for 6.0 s");
        let slow = findings("write", &[(1, [11, 21], Err("NO_PRIMARY: none"))]);
        assert_eq!(slow, "a call of n1 took 10.0 s");
        let lasting = findings("write", &[(1, [11, 12], Err("INVALID_REQUEST: no"))]);
        assert_eq!(lasting, "a call of n1 failed: INVALID_REQUEST: no");
    }
}
