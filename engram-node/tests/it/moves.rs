//! Real processes: clusters that grow, shrink, are drained and lose nodes for good, while writers
//! write. After each: every acknowledged write is there, replicas are at their number and equal.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use engram_client::types as v1;
use engram_core::types::{GroupId, MemoryId};
use engram_demo::harness::ledger::Ledger;
use serde_json::{Value, json};

use crate::rig::{self, PARTITIONS, Rig, SPACE, nothing_failed, rig};

/// Long enough that a node which only stalls on a busy machine is not replaced.
const GRACE: [&str; 2] = ["--replace-after-seconds", "8"];
/// Memories that make a partition's snapshot one of several chunks, and the bytes of each.
const BALLAST: usize = 17;
const BALLAST_BYTES: usize = 128 << 10;
/// Such a snapshot takes five seconds.
const SLOW_SNAPSHOTS: [&str; 2] = ["--snapshot-bytes-per-second", "400000"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_grows_and_shrinks_under_load_without_a_failed_call() {
    let mut rig = rig(3, 3, &[]).await;
    let writers = rig.writers().await;
    let ledger: Arc<Ledger> = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    let readers = rig.readers(&ledger);

    for _ in 0..2 {
        rig.cluster
            .add()
            .await
            .unwrap_or_else(|error| panic!("it joins: {error}"));
    }
    rig.alive(5).await;
    let rebalance = async |dry_run: bool| {
        let request = v1::RebalanceRequest { dry_run };
        rig.client.rebalance(request).await.ok()
    };
    rig.wait("no move was planned", async || {
        let planned = rebalance(true).await?;
        assert_eq!(planned.started, 0, "{planned:#?}");
        (!planned.moves.is_empty()).then_some(())
    })
    .await;
    // A node that is late for the survey is left out of that plan.
    rig.wait("not every node got its share", async || {
        if !rig.client.moves().await.ok()?.is_empty() {
            return None;
        }
        let counts = rig.hosts().await;
        if counts.len() == 5 && counts.values().all(|it| (1..=2).contains(it)) {
            return Some(());
        }
        rebalance(false).await?;
        None
    })
    .await;
    rig.stands(&ledger, 3).await;
    rig.writes_flow(&ledger).await;
    rig.wait("it did not converge", async || {
        rebalance(true).await?.moves.is_empty().then_some(())
    })
    .await;

    // Drained, a node leads nothing; then it leaves altogether. The founder, for the control plane.
    rig.set(1, v1::NodeState::Draining).await;
    rig.wait("the drained node still led", async || {
        let nodes = rig.client.nodes().await.ok()?;
        let status = rig.client.status().await.ok()?;
        let led = nodes.iter().find(|it| it.id == 1)?.primaries;
        (led == 0 && status.control_leader != 1 && status.control_leader != 0).then_some(())
    })
    .await;
    rig.stands(&ledger, 3).await;
    operate(&rig, "cluster decommission 1").await;
    rig.alive(4).await;
    let counts = rig.hosts().await;
    assert!(!counts.contains_key(&1), "{counts:?}");
    rig.cluster
        .stop(0)
        .await
        .unwrap_or_else(|error| panic!("it stops: {error}"));
    rig.writes_flow(&ledger).await;
    rig.stands(&ledger, 3).await;

    let failed = readers.stop().await;
    assert!(failed.is_empty(), "reads failed: {failed:#?}");
    let ledger = writers.stop().await;
    let audit = ledger
        .check(&rig.client.space(SPACE))
        .await
        .expect("an answer");
    assert!(audit.holds(), "{audit:#?}");
    nothing_failed(&ledger, &audit);
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_becomes_three_online() {
    let mut rig = rig(1, 1, &[]).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    let request = v1::AlterSpaceRequest {
        name: SPACE.into(),
        replicas: 3,
        dry_run: false,
    };
    let refused = rig.client.alter_space(request).await.expect("an answer");
    assert_eq!(refused.blocked.len(), PARTITIONS as usize, "{refused:#?}");
    for _ in 0..2 {
        rig.cluster
            .add()
            .await
            .unwrap_or_else(|error| panic!("it joins: {error}"));
    }
    rig.alive(3).await;
    rig.voters(&[]).await;
    let altered = rig.alter(3).await;
    assert_eq!(altered.moves.len(), PARTITIONS as usize, "{altered:#?}");
    assert_eq!(altered.space.map(|space| space.replicas), Some(3));
    rig.wait("the replicas were not created", async || {
        let partitions = rig.partitions().await;
        partitions
            .iter()
            .all(|it| it.replicas.len() == 3)
            .then_some(())
    })
    .await;
    rig.writes_flow(&ledger).await;

    // It survives what one node did not.
    rig.kill(0);
    rig.writes_flow(&ledger).await;
    let ledger = writers.stop().await;
    rig.cluster
        .restart(0)
        .await
        .unwrap_or_else(|error| panic!("it comes back: {error}"));
    rig.whole(3).await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
    rig.alter(2).await;
    rig.whole(2).await;
    rig.holds(&ledger).await;
    rig.equal(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_lost_for_good_is_replaced_after_the_grace_period() {
    let mut rig = rig(4, 3, &GRACE).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    rig.voters(&[]).await;
    let counts = rig.hosts().await;
    let victim = *counts
        .keys()
        .find(|node| **node != 1)
        .expect("a replica elsewhere");
    let index = rig.cluster.index_of(victim).expect("one of ours");
    rig.kill(index);
    rig.replaced(&[victim], 3).await;
    rig.writes_flow(&ledger).await;
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;

    // It comes back with replicas that are no longer its own, and lets go of them.
    rig.cluster
        .restart(index)
        .await
        .unwrap_or_else(|error| panic!("it comes back: {error}"));
    rig.alive(4).await;
    rig.whole(3).await;
    rig.holds(&ledger).await;
    // Only a node that has let go of everything can leave.
    rig.set(victim, v1::NodeState::Leaving).await;
    rig.alive(3).await;
    rig.equal(3).await;
}

/// Two of the three who vote in the control plane, one after the other: the fourth node has taken the vote
/// of the first by then, so that the last two are a majority.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_control_plane_outlives_two_of_its_voters() {
    let mut rig = rig(4, 3, &GRACE).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    let mut lost = Vec::new();
    for _ in 0..2 {
        rig.replaced(&lost, 3).await;
        let voters = rig.voters(&lost).await;
        // Never the founder, through which the others would join again.
        let victim = voters.into_iter().find(|node| *node != 1);
        let victim = victim.expect("two others vote");
        let index = rig.cluster.index_of(victim).expect("one of ours");
        rig.kill(index);
        lost.push(victim);
        rig.writes_flow(&ledger).await;
    }
    let request = v1::CreateSpaceRequest {
        name: "afterwards".into(),
        dimension: rig::DIMENSION as u32,
        partitions: 1,
        replicas: 2,
        ..Default::default()
    };
    let client = rig.client.with_deadline(rig::LIMIT);
    client
        .create_space(request)
        .await
        .expect("the control plane decides");
    let ledger = writers.stop().await;
    for victim in lost {
        let index = rig.cluster.index_of(victim).expect("one of ours");
        rig.cluster
            .restart(index)
            .await
            .unwrap_or_else(|error| panic!("it comes back: {error}"));
    }
    rig.alive(4).await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
}

async fn moved(rig: &Rig, partition: u64, from: u64, to: u64) {
    rig.wait("the replica was not moved", async || {
        let partitions = rig.partitions().await;
        let replicas = &partitions.iter().find(|it| it.id == partition)?.replicas;
        let is_on = |node: u64| replicas.iter().any(|it| it.node == node);
        (is_on(to) && !is_on(from)).then_some(())
    })
    .await;
}

async fn load_ballast(rig: &Rig) {
    let space = rig.client.with_deadline(rig::LIMIT).space(SPACE);
    for partition in rig.partitions().await {
        let belongs = |id: &String| {
            let slot = MemoryId::new(id.as_str()).expect("an id").hash_slot();
            (partition.slot_start..partition.slot_end).contains(&u32::from(slot.0))
        };
        let ids = (0u32..).map(|number| format!("ballast-{number}"));
        for id in ids.filter(belongs).take(BALLAST) {
            let memory = v1::Memory {
                id,
                content: "x".repeat(BALLAST_BYTES),
                ..Default::default()
            };
            space.remember(memory).await.expect("remembered");
        }
    }
}

/// The move of a group, once a part of its snapshot is sent.
async fn on_its_way(rig: &Rig, group: u64) -> u64 {
    rig.wait("no snapshot was seen on its way", async || {
        let moves = rig.client.moves().await.ok()?;
        let is_sent = |it: &&v1::Move| it.group == group && it.bytes_sent > 0;
        Some(moves.iter().find(is_sent)?.id)
    })
    .await
}

/// The source, the target and the control plane's leader, each killed in the middle of a move.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_survives_the_kill_of_each_side_and_of_the_control_leader() {
    let mut rig = rig(5, 3, &SLOW_SNAPSHOTS).await;
    load_ballast(&rig).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    let mut used = Vec::new();
    for who in ["source", "target", "control"] {
        let leader = rig
            .wait("nobody led a control plane of five", async || {
                let nodes = rig.client.nodes().await.ok()?;
                let leader = rig.client.status().await.ok()?.control_leader;
                (leader != 0 && nodes.iter().all(|it| it.votes)).then_some(leader)
            })
            .await;
        let mut partitions = rig.led().await;
        // Another one each time: an earlier source may still have its replica, and would need no snapshot.
        partitions.retain(|it| !used.contains(&it.id));
        // Nobody plays two parts; and the primary goes, if it can, so that leadership has to go as well.
        let other_leads = |it: &&v1::Partition| it.primary != leader;
        let partition = partitions
            .iter()
            .find(other_leads)
            .unwrap_or(&partitions[0]);
        used.push(partition.id);
        let hosts: Vec<u64> = partition.replicas.iter().map(|it| it.node).collect();
        let mut sources = [partition.primary].into_iter().chain(hosts.iter().copied());
        let from = sources.find(|it| *it != leader).expect("a source");
        let mut free = (1..=5).filter(|it| !hosts.contains(it));
        let to = free.find(|it| *it != leader).expect("a free node");
        let request = v1::MoveReplicaRequest {
            partition: partition.id,
            from,
            to,
            dry_run: false,
        };
        let begun = async || rig.client.move_replica(request).await.ok();
        let id = rig.wait("the move was not begun", begun).await.r#move;
        assert_eq!(on_its_way(&rig, partition.group).await, id);
        let victim = match who {
            "source" => from,
            "target" => to,
            _ => leader,
        };
        let index = rig.cluster.index_of(victim).expect("one of ours");
        rig.kill(index);
        rig.writes_flow(&ledger).await;
        rig.cluster
            .restart(index)
            .await
            .unwrap_or_else(|error| panic!("the {who} comes back: {error}"));
        moved(&rig, partition.id, from, to).await;
        rig.stands(&ledger, 3).await;
    }
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
}

/// What would cost a partition its majority is refused, with the partition's name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_would_lose_a_majority_is_refused_by_name() {
    let mut rig = rig(3, 3, &[]).await;
    rig.voters(&[]).await;
    rig.kill(2);
    let killed = std::cell::Cell::new(None);
    rig.wait("the death was not noticed", async || {
        let nodes = rig.client.nodes().await.ok()?;
        let dead = |it: &v1::Node| it.liveness() == v1::node::Liveness::Dead;
        killed.set(nodes.iter().find(|it| dead(it)).map(|it| it.id));
        killed.get().map(|_| ())
    })
    .await;
    // Nodes that join together get their ids in any order: the killed one may be any but the founder.
    let nodes = rig.client.nodes().await.expect("an answer");
    let living = nodes
        .iter()
        .rfind(|it| Some(it.id) != killed.get())
        .expect("two are left")
        .id;
    let request = |state: v1::NodeState, dry_run| v1::SetNodeStateRequest {
        node: living,
        state: state.into(),
        dry_run,
        force: false,
    };
    for state in [
        v1::NodeState::Draining,
        v1::NodeState::Maintenance,
        v1::NodeState::Leaving,
    ] {
        let answer = rig
            .client
            .set_node_state(request(state, false))
            .await
            .expect("an answer");
        assert!(!answer.done, "{answer:#?}");
        let (control, data): (Vec<_>, Vec<_>) = answer
            .blocked
            .iter()
            .partition(|it| it.group == GroupId::CONTROL.0);
        assert_eq!(
            control.is_empty(),
            state == v1::NodeState::Leaving,
            "{answer:#?}"
        );
        assert_eq!(data.len(), PARTITIONS as usize, "{answer:#?}");
        assert!(data.iter().all(|it| it.partitions[0].space == SPACE));
    }
    let nodes = rig.client.nodes().await.expect("an answer");
    assert!(nodes.iter().all(|it| it.state() == v1::NodeState::Active));
    let probe = v1::ProbeRequest {
        space: SPACE.into(),
    };
    let probed = rig.client.probe(probe).await.expect("an answer").partitions;
    assert_eq!(probed.len(), PARTITIONS as usize);
    assert!(
        probed.iter().all(|it| it.error.is_empty()),
        "two of three suffice: {probed:#?}"
    );
}

fn begin(rig: &Rig, line: &str) -> Child {
    let arguments: Vec<&str> = line.split(' ').collect();
    let mut command = rig::command(&rig.cluster, &arguments);
    command.stdout(Stdio::piped()).spawn().expect("it runs")
}

/// The exit code and the answer, which is null after an error.
fn end(command: Child) -> (i32, Value) {
    let output = command.wait_with_output().expect("it ends");
    let answer = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code().expect("no signal ended it"), answer)
}

/// Ctrl-C.
fn interrupt(command: Child) -> (i32, Value) {
    let sent = Command::new("kill")
        .args(["-s", "INT", &command.id().to_string()])
        .status();
    assert!(sent.expect("kill runs").success());
    end(command)
}

/// Carries an operation out. It is refused whenever a node is late for the survey.
async fn operate(rig: &Rig, line: &str) {
    let line = format!("{line} --wait-limit 120s");
    let accepted = async || {
        let ended = end(begin(rig, &line));
        (ended.0 != 4).then_some(ended)
    };
    let ended = rig.wait(&format!("{line} was refused"), accepted).await;
    assert_eq!(ended, (0, json!({ "state": "done" })), "{line}");
}

/// Whichever node is asked next has the state on its map.
async fn all_know(rig: &Rig, node: u64, state: v1::NodeState) {
    for index in 0..rig.cluster.size() {
        let client = rig.cluster.client_of(index).expect("an endpoint");
        rig.wait("the node's state was not known", async || {
            let nodes = client.nodes().await.ok()?;
            (nodes.iter().find(|it| it.id == node)?.state() == state).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_steers_a_cluster_under_load_from_the_command_line() {
    let rig = rig(3, 2, &[]).await;
    rig.voters(&[]).await;
    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    let run = |line: &str| end(begin(&rig, line));
    let (code, status) = run("cluster status");
    assert!(code == 0 && status["release"].is_string(), "{status}");

    let partition = rig.led().await.remove(0);
    let hosts: Vec<u64> = partition.replicas.iter().map(|it| it.node).collect();
    let (id, from) = (partition.id, hosts[1]);
    let to = (1..=3).find(|it| !hosts.contains(it)).expect("a free node");
    assert_eq!(run(&format!("cluster transfer {id} --to {to}")).0, 4);
    operate(&rig, &format!("cluster move {id} --from {from} --to {to}")).await;
    moved(&rig, id, from, to).await;
    operate(&rig, &format!("space alter {SPACE} --replicas 3")).await;
    rig.replaced(&[], 3).await;
    operate(&rig, &format!("cluster transfer {id} --to {to}")).await;
    operate(&rig, "cluster drain 1").await;
    rig.leads_nothing(1).await;

    operate(&rig, "cluster maintenance on 1").await;
    all_know(&rig, 1, v1::NodeState::Maintenance).await;
    assert_eq!(run("cluster maintenance on 2 --dry-run").0, 1);
    let (code, refused) = run("cluster maintenance on 2 --no-wait");
    assert_eq!(code, 4, "{refused}");
    assert_eq!(refused["blocked"][0]["partitions"][0]["space"], SPACE);
    assert_eq!(run("cluster maintenance off 1").0, 0);
    let (code, probed) = run("cluster probe");
    assert_eq!((code, probed["ok"].as_bool()), (0, Some(true)), "{probed}");

    waits_are_ended(&rig).await;
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
}

/// Three replicas have nowhere to go on three nodes: a decommission waits until something ends it.
async fn waits_are_ended(rig: &Rig) {
    let line = "cluster decommission 3 --force --wait-limit 120s";
    rig.set(3, v1::NodeState::Draining).await;
    all_know(rig, 3, v1::NodeState::Draining).await;
    for (what, said, state) in [
        ("cancel", "cancelled", v1::NodeState::Draining),
        ("leave", "running", v1::NodeState::Leaving),
    ] {
        let waiting = begin(rig, &format!("{line} --on-interrupt {what}"));
        all_know(rig, 3, v1::NodeState::Leaving).await;
        assert_eq!(interrupt(waiting), (1, json!({ "state": said })));
        all_know(rig, 3, state).await;
    }
    rig.set(3, v1::NodeState::Active).await;
    all_know(rig, 3, v1::NodeState::Active).await;

    let waiting = begin(rig, line);
    all_know(rig, 3, v1::NodeState::Leaving).await;
    assert_eq!(end(begin(rig, "cluster undrain 3")).0, 0);
    assert_eq!(end(waiting), (1, json!({ "state": "cancelled" })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_is_called_off_in_the_middle_of_its_snapshot() {
    // The snapshot would take longer than the test may.
    let rig = rig(4, 3, &["--snapshot-bytes-per-second", "4000"]).await;
    load_ballast(&rig).await;
    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    let before = rig.hosts().await;
    for (partition, what) in rig.led().await.into_iter().zip(["cancel", "leave"]) {
        let hosts: Vec<u64> = partition.replicas.iter().map(|it| it.node).collect();
        let (id, from) = (partition.id, hosts[1]);
        let to = (1..=4).find(|it| !hosts.contains(it)).expect("a free node");
        let line = format!("cluster move {id} --from {from} --to {to} --on-interrupt {what}");
        let mut waiting = begin(&rig, &line);
        rig.wait("the move was not begun", async || {
            // It is refused whenever a node is late for the survey.
            if waiting.try_wait().expect("a child").is_some() {
                waiting = begin(&rig, &line);
            }
            (!rig.client.moves().await.ok()?.is_empty()).then_some(())
        })
        .await;
        on_its_way(&rig, partition.group).await;
        let (code, answer) = interrupt(waiting);
        if what == "leave" {
            assert_eq!((code, answer), (1, json!({ "state": "running" })));
            let (code, health) = end(begin(&rig, "cluster health"));
            assert_eq!(code, 1, "{health}");
            let called_off = end(begin(&rig, &format!("cluster cancel {}", partition.group)));
            assert_eq!(called_off, (0, json!({ "cancelled": 1 })));
        } else {
            assert_eq!((code, answer), (1, json!({ "state": "cancelled" })));
        }
        rig.stands(&writers.ledger, 3).await;
        assert_eq!(rig.hosts().await, before, "after {what}");
    }
    let ledger = writers.stop().await;
    let audit = ledger.check(&rig.client.space(SPACE)).await;
    nothing_failed(&ledger, &audit.expect("an answer"));
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_spreads_primaries_and_waits_for_health() {
    let mut rig = rig(3, 3, &[]).await;
    let healthy = (0, json!({ "healthy": true, "reasons": [], "warnings": [] }));
    assert_eq!(end(begin(&rig, "cluster health --wait")), healthy);
    for partition in rig.led().await {
        operate(&rig, &format!("cluster transfer {} --to 1", partition.id)).await;
    }
    // A node that is late for the survey is left out of that plan.
    rig.wait("the primaries were not spread", async || {
        let (code, answer) = end(begin(&rig, "cluster rebalance --wait-limit 120s"));
        assert_eq!(code, 0, "{answer}");
        let nodes = rig.client.nodes().await.ok()?;
        nodes.iter().all(|it| it.primaries == 1).then_some(())
    })
    .await;

    rig.kill(2);
    let (code, health) = end(begin(&rig, "cluster health --wait --wait-limit 1s"));
    assert_eq!(
        (code, health["healthy"].as_bool()),
        (1, Some(false)),
        "{health}"
    );
    let waiting = begin(&rig, "cluster health --wait");
    rig.cluster
        .restart(2)
        .await
        .unwrap_or_else(|error| panic!("it comes back: {error}"));
    assert_eq!(end(waiting), healthy);
}

async fn readiness(rig: &Rig, index: usize) -> String {
    let address = &rig.cluster.addresses(index).expect("it runs").http;
    crate::hosts::http_get(address, "/readyz").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_is_ready_only_once_it_has_caught_up() {
    let mut rig = rig(3, 3, &[]).await;
    rig.voters(&[]).await;
    rig.cluster.stop(2).await.expect("it stops");
    load_ballast(&rig).await;
    rig.cluster.restart(2).await.expect("it comes back");
    let is_ready = async || readiness(&rig, 2).await.contains(" 200 ").then_some(());
    rig.wait("the node did not get ready", is_ready).await;
    for partition in rig.partitions().await {
        let sequences: Vec<u64> = partition.replicas.iter().map(|it| it.sequence).collect();
        assert!(
            sequences.iter().all(|it| *it >= BALLAST as u64),
            "{sequences:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_that_was_replaced_is_only_a_warning() {
    let mut rig = rig(4, 3, &[]).await;
    rig.voters(&[]).await;
    rig.kill(rig.cluster.index_of(2).expect("one of ours"));
    rig.wait("node 2 was not found dead", async || {
        let nodes = rig.client.nodes().await.ok()?;
        (nodes.iter().find(|it| it.id == 2)?.liveness() == v1::node::Liveness::Dead).then_some(())
    })
    .await;
    rig.set(2, v1::NodeState::Leaving).await;
    let (code, health) = end(begin(&rig, "cluster health --wait"));
    assert_eq!(code, 0, "{health}");
    let warning = health["warnings"][0].as_str().expect("a warning");
    assert!(warning.contains("node 2 is decommissioned"), "{warning}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_left_says_so_even_if_it_was_down_then() {
    let mut rig = rig(5, 3, &GRACE).await;
    let [down, running] = [5, 4].map(|node| rig.cluster.index_of(node).expect("one of ours"));
    rig.set(4, v1::NodeState::Leaving).await;
    rig.wait("node 4 did not leave", async || {
        readiness(&rig, running)
            .await
            .contains("has left")
            .then_some(())
    })
    .await;
    rig.kill(down);
    rig.set(5, v1::NodeState::Leaving).await;
    rig.wait("node 5 was not removed", async || {
        (rig.client.nodes().await.ok()?.len() == 3).then_some(())
    })
    .await;
    rig.cluster.restart(down).await.expect("it comes back");
    rig.cluster.stop(running).await.expect("it stops");
    rig.cluster.restart(running).await.expect("it starts again");
    for index in [running, down] {
        let says_so = async || {
            readiness(&rig, index)
                .await
                .contains("has left")
                .then_some(())
        };
        rig.wait("the node does not know that it has left", says_so)
            .await;
        let address = &rig.cluster.addresses(index).expect("it runs").client;
        let client = engram_client::Client::builder()
            .endpoint(address)
            .routing(false)
            .retry_budget(0);
        let refused = client.build().expect("a client").status().await;
        assert_eq!(refused.expect_err("it serves no more").code, "NODE_LEFT");
    }
}
