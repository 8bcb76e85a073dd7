//! Whether all is well: `health` by what the nodes say, `probe` by writing and reading.

use std::time::Duration;

use clap::Args;
use engram_client::{Client, types as v1};
use serde_json::json;

use crate::context::{ClientArgs, parse_duration};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{json_with, table, unfinished_restores};
use crate::terminal::progress::Progress;
use crate::terminal::text::escape;
use engram_seams::Seams;

/// How often the cluster is asked while it is waited for.
const POLL: Duration = Duration::from_millis(300);
/// Changes that a replica may lack. It has them within moments, and while others write there is always
/// one on its way.
const BEHIND_MAX: u64 = 4_096;

#[derive(Clone, Debug, Args)]
pub struct HealthArgs {
    /// Wait until the cluster is healthy
    #[arg(long)]
    pub wait: bool,
    /// Maximum time to wait
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_duration)]
    pub wait_limit: Duration,
}

pub async fn health(
    client: &Client,
    client_args: &ClientArgs,
    args: &HealthArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let begun = seams.clock.monotonic();
    let waiting = Progress::Shown.spinner("waiting");
    let (reasons, warnings) = loop {
        let (reasons, warnings) = match look(client, seams).await {
            Ok(found) => found,
            Err(error) if args.wait && !is_callers_mistake(&error) => {
                (vec![format!("no response: {error}")], Vec::new())
            }
            Err(error) => return Err(error.into()),
        };
        let passed = seams.clock.monotonic().saturating_sub(begun);
        if reasons.is_empty() || !args.wait || passed >= args.wait_limit {
            break (reasons, warnings);
        }
        waiting.set_message(reasons.join("; "));
        seams.clock.sleep(POLL).await;
    };
    waiting.finish_and_clear();
    let value = json!({ "healthy": reasons.is_empty(), "reasons": reasons, "warnings": warnings });
    let warnings: String = warnings.iter().flat_map(|it| ["\nwarning: ", it]).collect();
    client_args
        .output
        .print(&value, || { let verdict = match reasons.is_empty() {
            true => {
                "healthy: all nodes are alive, every partition has a primary and all its replicas, and \
                 no replica is far behind"
                    .to_owned()
            }
            false => format!("NOT healthy:\n  {}", reasons.join("\n  ")),
        }; verdict + &warnings })?;
    Ok(Exit::answer(reasons.is_empty()))
}

/// Waiting does not correct a setting or a token.
fn is_callers_mistake(error: &engram_client::Error) -> bool {
    use engram_client::ErrorKind::{Invalid, PermissionDenied, Unauthenticated};
    !error.retryable && matches!(error.kind, Invalid | Unauthenticated | PermissionDenied)
}

/// Why the cluster is not healthy, and warnings.
async fn look(
    client: &Client,
    seams: &Seams,
) -> Result<(Vec<String>, Vec<String>), engram_client::Error> {
    let status = client.status().await?;
    let nodes = client.nodes().await?;
    let partitions = client.partitions(None).await?;
    let spaces = client.list_spaces().await?;
    let moves = client.moves().await?;
    let (mut found, mut warnings) =
        super::certificates::findings(&nodes, seams.clock.wall_millis());
    let absent = nodes
        .iter()
        .filter(|node| is_replaced(node) && node.liveness() != v1::node::Liveness::Alive);
    warnings.extend(absent.map(|node| {
        format!(
            "node {} is decommissioned and holds nothing; it is removed after --replace-after-seconds",
            node.id
        )
    }));
    warnings.extend(spaces.iter().flat_map(unfinished_restores));
    found.extend(reasons(&status, &nodes, &partitions, &spaces, moves.len()));
    let full = client.full_nodes().await?;
    found.extend(
        full.iter()
            .map(|node| format!("the disk of node {node} is full")),
    );
    let locks = client.overdue_locks().await?;
    found.extend(locks.iter().map(overdue_lock));
    Ok((found, warnings))
}

fn overdue_lock(lock: &v1::OverdueLock) -> String {
    format!(
        "transaction {} has held a lock in partition {} of {} for {} s; it ends when this partition \
         and the deciding partition {} have a primary",
        lock.transaction,
        lock.partition,
        lock.space,
        lock.held_millis / 1_000,
        lock.deciding_partition
    )
}

/// Whether other nodes have taken over all that a leaving node did.
fn is_replaced(node: &v1::Node) -> bool {
    node.state() == v1::NodeState::Leaving && node.replicas == 0 && !node.votes
}

/// Why not all is well.
fn reasons(
    status: &v1::StatusResponse,
    nodes: &[v1::Node],
    partitions: &[v1::Partition],
    spaces: &[v1::Space],
    moves: usize,
) -> Vec<String> {
    let mut reasons = Vec::new();
    if status.control_leader == 0 {
        reasons.push("the control plane has no leader".to_owned());
    }
    let silent = nodes.iter().filter(|node| {
        node.liveness() != v1::node::Liveness::Alive
            && node.state() != v1::NodeState::Maintenance
            && !is_replaced(node)
    });
    for node in silent {
        let liveness = super::liveness_name(node.liveness());
        reasons.push(format!("node {} is {liveness}", node.id));
    }
    for partition in partitions {
        let (id, space) = (partition.id, &partition.space);
        if partition.primary == 0 {
            reasons.push(format!("partition {id} of {space} has no primary"));
        }
        let wanted = spaces.iter().find(|it| it.name == *space);
        let wanted = wanted.map_or(0, |it| it.replicas as usize);
        let serves = |it: &&v1::Replica| it.reachable && it.stopped.is_empty();
        let there = partition.replicas.iter().filter(serves).count();
        if there < wanted {
            reasons.push(format!(
                "partition {id} of {space} has {there} of {wanted} replicas"
            ));
        }
        let replicas = partition.replicas.iter();
        let stopped = replicas.filter(|it| !it.stopped.is_empty());
        reasons.extend(stopped.map(|it| {
            let (node, why) = (it.node, escape(&it.stopped));
            format!("partition {id} of {space} has stopped on node {node}: {why}")
        }));
        let serving = || partition.replicas.iter().filter(serves);
        let furthest = serving().map(|it| it.sequence).max().unwrap_or(0);
        let late = serving().filter(|it| furthest - it.sequence > BEHIND_MAX);
        reasons.extend(late.map(|it| {
            let (node, behind) = (it.node, furthest - it.sequence);
            format!("partition {id} of {space} is {behind} changes behind on node {node}")
        }));
    }
    let events = status.verification_events.iter();
    let open = events.filter(|event| super::verification::is_open(event));
    reasons.extend(open.map(super::verification::line));
    if moves > 0 {
        reasons.push(format!("{moves} moves are in progress"));
    }
    reasons
}

pub async fn probe(
    client: &Client,
    client_args: &ClientArgs,
    space: Option<&str>,
) -> Result<Exit, Failure> {
    let request = v1::ProbeRequest {
        space: space.unwrap_or_default().to_owned(),
    };
    let probes = client.probe(request).await?.partitions;
    let list = probes
        .iter()
        .map(|it| json_with(it, json!({ "ok": it.error.is_empty() })));
    let well = probes.iter().all(|it| it.error.is_empty());
    let value = json!({ "ok": well, "partitions": list.collect::<Vec<_>>() });
    client_args.output.print(&value, || probe_table(&probes))?;
    Ok(Exit::answer(well))
}

fn probe_table(probes: &[v1::PartitionProbe]) -> String {
    let headings = [">PARTITION", "SPACE", ">WRITE MS", ">READ MS", "RESULT"];
    let millis = |micros: u64| format!("{:.2}", micros as f64 / 1_000.0);
    let rows = probes.iter().map(|it| {
        vec![
            it.partition.to_string(),
            it.space.clone(),
            millis(it.write_micros),
            millis(it.read_micros),
            match it.error.as_str() {
                "" => "ok".to_owned(),
                error => error.to_owned(),
            },
        ]
    });
    table(&headings, rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_thing_that_is_not_well_is_named() {
        let status = v1::StatusResponse {
            control_leader: 1,
            ..Default::default()
        };
        let space = v1::Space {
            name: "words".into(),
            replicas: 2,
            ..Default::default()
        };
        let replica = |reachable| v1::Replica {
            reachable,
            ..Default::default()
        };
        let mut partition = v1::Partition {
            id: 7,
            space: "words".into(),
            primary: 1,
            replicas: vec![replica(true), replica(true)],
            ..Default::default()
        };
        let ask = |partition: &v1::Partition, moves| {
            let partitions = std::slice::from_ref(partition);
            reasons(
                &status,
                &[],
                partitions,
                std::slice::from_ref(&space),
                moves,
            )
        };
        assert!(ask(&partition, 0).is_empty());
        assert_eq!(ask(&partition, 2), ["2 moves are in progress"]);
        partition.replicas[0].sequence = BEHIND_MAX;
        assert!(ask(&partition, 0).is_empty());
        partition.replicas[0].sequence += 1;
        let found = ask(&partition, 0).join("; ");
        assert!(found.contains("4097 changes behind on node 0"), "{found}");
        partition.replicas[0].sequence = 0;
        partition.replicas[1].stopped = "the disk is full".into();
        let found = ask(&partition, 0).join("; ");
        assert!(
            found.contains("1 of 2 replicas") && found.contains("the disk is full"),
            "{found}"
        );
        partition.replicas[1].reachable = false;
        partition.primary = 0;
        let found = ask(&partition, 0).join("; ");
        assert!(
            found.contains("no primary") && found.contains("1 of 2 replicas"),
            "{found}"
        );
    }
}
