//! Steering a cluster: drain, maintenance, decommission, rebalance, move, transfer, cancel.

use std::collections::BTreeSet;

use engram_client::{Client, types as v1};
use engram_types::model::GroupId;
use serde_json::{Value, json};

use super::undo::{Before, Undo, departing, preferred_before};
use super::watch::{Wait, WaitArgs, Waited, Work};
use super::{MoveArgs, NodeArgs};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{json_with, table};
use crate::terminal::progress::counted;
use engram_seams::Seams;
use engram_seams::signals;

/// Who gives the commands.
pub struct Operator<'a> {
    pub client: &'a Client,
    pub args: &'a ClientArgs,
    pub seams: &'a Seams,
}

impl Operator<'_> {
    pub async fn moves(&self) -> Result<Exit, Failure> {
        let moves = self.client.moves().await?;
        let value = json!({ "moves": moves.iter().map(move_json).collect::<Vec<_>>() });
        self.args.output.print(&value, || match moves.is_empty() {
            true => "no replica is being moved".to_owned(),
            false => moves_table(&moves),
        })?;
        Ok(Exit::Ok)
    }

    pub async fn drain(&self, args: &NodeArgs) -> Result<Exit, Failure> {
        self.set_state(args, v1::NodeState::Draining, "drain").await
    }

    pub async fn maintenance(&self, args: &NodeArgs) -> Result<Exit, Failure> {
        self.set_state(args, v1::NodeState::Maintenance, "maintenance on")
            .await
    }

    pub async fn decommission(&self, args: &NodeArgs) -> Result<Exit, Failure> {
        self.set_state(args, v1::NodeState::Leaving, "decommission")
            .await
    }

    pub async fn activate(&self, node: u64, dry_run: bool) -> Result<Exit, Failure> {
        let request = v1::SetNodeStateRequest {
            node,
            state: v1::NodeState::Active.into(),
            dry_run,
            force: false,
        };
        let answer = self.client.set_node_state(request).await?;
        let (value, text) = match answer.done {
            true => (
                json!({ "node": node, "state": "active" }),
                format!("node {node} is active"),
            ),
            false => (
                json!({ "node": node, "done": false, "dry_run": dry_run }),
                state_plan_text(node, "undrain", &answer),
            ),
        };
        self.args.output.print(&value, || text)?;
        Ok(Exit::Ok)
    }

    async fn set_state(
        &self,
        args: &NodeArgs,
        state: v1::NodeState,
        command: &str,
    ) -> Result<Exit, Failure> {
        let node = args.node;
        let known = self
            .client
            .nodes()
            .await?
            .into_iter()
            .find(|it| it.id == node);
        // The same command a second time, to call off what the first one has begun.
        let before = known.map(|it| it.state()).filter(|before| *before != state);
        let before = before.unwrap_or(v1::NodeState::Active);
        let request = v1::SetNodeStateRequest {
            node,
            state: state.into(),
            dry_run: args.dry_run,
            force: args.force,
        };
        let interrupt = signals()?;
        let answer = self.client.set_node_state(request).await?;
        if !answer.done {
            let value = json_with(&answer, json!({ "node": node, "dry_run": args.dry_run }));
            self.args
                .output
                .print(&value, || state_plan_text(node, command, &answer))?;
            return Ok(exit_of_plan(answer.blocked.is_empty(), args.dry_run));
        }
        let mut groups: BTreeSet<u64> = answer.moves.iter().map(|it| it.group).collect();
        let mut wait = self.wait(&args.wait, &answer.moves, Some(groups.clone()));
        if state != v1::NodeState::Leaving {
            let count = answer.primaries;
            wait.work = Work::Primaries { node, count };
        }
        let mut keeps_control = false;
        let waited = match state {
            v1::NodeState::Leaving => {
                wait.until(interrupt, async |client, _| {
                    Ok(departure(&client.nodes().await?, node))
                })
                .await?
            }
            _ => {
                wait.until(interrupt, async |client, _| {
                    let nodes = client.nodes().await?;
                    let partitions = client.partitions(None).await?;
                    let leader = client.status().await?.control_leader;
                    keeps_control = leader == node;
                    Ok(hand_over(&nodes, &partitions, leader, node))
                })
                .await?
            }
        };
        let done = match state {
            v1::NodeState::Leaving => {
                format!("node {node} has left the cluster: its process can be stopped")
            }
            _ if keeps_control => format!(
                "node {node} has no primaries: it can be stopped, but the control plane will stop with it"
            ),
            _ => format!("node {node} has no primaries: it can be stopped"),
        };
        if state == v1::NodeState::Leaving && matches!(waited, Waited::Left | Waited::Late) {
            // An earlier call of the same command may have begun them.
            groups.extend(departing(&self.client.moves().await?, node));
        }
        let before = Before::Node(node, before);
        self.end(waited, args.wait.no_wait, &done, Undo { before, groups })
            .await
    }

    pub async fn rebalance(&self, dry_run: bool, wait: &WaitArgs) -> Result<Exit, Failure> {
        let interrupt = signals()?;
        let answer = self
            .client
            .rebalance(v1::RebalanceRequest { dry_run })
            .await?;
        let nothing = answer.moves.is_empty() && answer.transfers.is_empty();
        if dry_run || nothing {
            let value =
                json!({ "dry_run": dry_run, "moves": answer.moves, "transfers": answer.transfers });
            self.args.output.print(&value, || rebalance_text(&answer))?;
            return Ok(Exit::Ok);
        }
        let groups: BTreeSet<u64> = answer.moves.iter().map(|it| it.group).collect();
        let waiting = self.wait(wait, &answer.moves, Some(groups.clone()));
        let waited = waiting
            .until(interrupt, async |client, moves| {
                if !moves.is_empty() {
                    return Ok(None);
                }
                let nodes = client.nodes().await?;
                let partitions = client.partitions(None).await?;
                Ok(rebalancing(&nodes, &partitions, &answer))
            })
            .await?;
        let done = format!(
            "{} moved, {} transferred",
            counted(answer.started.into(), "replica", "replicas"),
            counted(answer.transfers.len() as u64, "primary", "primaries")
        );
        let mut undo = Undo::moves(groups);
        if waited == Waited::ToCancel {
            let partitions = self.client.partitions(None).await?;
            undo.before = Before::Primaries(preferred_before(&partitions, &answer.transfers));
        }
        self.end(waited, wait.no_wait, &done, undo).await
    }

    pub async fn move_replica(&self, args: &MoveArgs) -> Result<Exit, Failure> {
        let request = v1::MoveReplicaRequest {
            partition: args.partition,
            from: args.from,
            to: args.to,
            dry_run: args.dry_run,
        };
        let interrupt = signals()?;
        let answer = self.client.move_replica(request).await?;
        let planned = answer.planned.unwrap_or_default();
        if args.dry_run {
            let value = json!({ "dry_run": true, "moves": [planned] });
            self.args.output.print(&value, || planned_line(&planned))?;
            return Ok(Exit::Ok);
        }
        let groups = BTreeSet::from([planned.group]);
        let waiting = self.wait(
            &args.wait,
            std::slice::from_ref(&planned),
            Some(groups.clone()),
        );
        let waited = waiting
            .until(interrupt, async |client, moves| {
                if !moves.is_empty() {
                    return Ok(None);
                }
                let partitions = client.partitions(None).await?;
                Ok(Some(match has_arrived(&partitions, &planned) {
                    true => Waited::Done,
                    false => Waited::CalledOff,
                }))
            })
            .await?;
        let (partition, to) = (args.partition, args.to);
        let done = format!("the replica of partition {partition} is now on node {to}");
        self.end(waited, args.wait.no_wait, &done, Undo::moves(groups))
            .await
    }

    pub async fn transfer(
        &self,
        partition: u64,
        to: u64,
        wait: &WaitArgs,
    ) -> Result<Exit, Failure> {
        let request = v1::TransferPrimaryRequest { partition, to };
        let partitions = self.client.partitions(None).await?;
        let known = partitions.iter().find(|it| it.id == partition);
        let preferred = known.and_then(|it| Some((partition, it.replicas.first()?.node)));
        let interrupt = signals()?;
        self.client.transfer_primary(request).await?;
        let waiting = self.wait(wait, &[], None);
        let waited = waiting
            .until(interrupt, async |client, _| {
                let partitions = client.partitions(None).await?;
                let led = |it: &v1::Partition| it.id == partition && it.primary == to;
                Ok(partitions.iter().any(led).then_some(Waited::Done))
            })
            .await?;
        let done = format!("node {to} is now the primary of partition {partition}");
        let undo = Undo {
            before: Before::Primaries(Vec::from_iter(preferred)),
            groups: BTreeSet::new(),
        };
        self.end(waited, wait.no_wait, &done, undo).await
    }

    pub async fn cancel(&self, groups: &[u64]) -> Result<Exit, Failure> {
        let request = v1::CancelMovesRequest {
            groups: groups.to_vec(),
        };
        let cancelled = self.client.cancel_moves(request).await?.cancelled;
        let value = json!({ "cancelled": cancelled });
        self.args.output.print(&value, || {
            format!("{cancelled} moves cancelled; replicas return to their original nodes")
        })?;
        Ok(Exit::Ok)
    }

    /// Changes the number of a space's replicas.
    pub async fn alter(
        &self,
        name: &str,
        replicas: u32,
        dry_run: bool,
        wait: &WaitArgs,
    ) -> Result<Exit, Failure> {
        let before = self.client.describe_space(name).await?.space;
        let before = before.map(|it| it.replicas).filter(|it| *it != replicas);
        let request = v1::AlterSpaceRequest {
            name: name.to_owned(),
            replicas,
            dry_run,
        };
        let interrupt = signals()?;
        let answer = self.client.alter_space(request).await?;
        if dry_run || !answer.blocked.is_empty() {
            let value = json!({ "done": false, "dry_run": dry_run, "blocked": answer.blocked, "moves": answer.moves });
            self.args.output.print(&value, || {
                let mut lines = blocked_lines(&answer.blocked);
                lines.extend(answer.moves.iter().map(planned_line));
                lines.join("\n")
            })?;
            return Ok(exit_of_plan(answer.blocked.is_empty(), dry_run));
        }
        let waiting = self.wait(wait, &answer.moves, None);
        let waited = waiting
            .until(interrupt, async |client, _| {
                // Groups that are shared with other spaces may keep more replicas: it is done when
                // nothing would be moved any more.
                let request = v1::AlterSpaceRequest {
                    name: name.to_owned(),
                    replicas,
                    dry_run: true,
                };
                let left = client.alter_space(request).await?;
                let moves = client.moves().await?;
                let ours = |it: &v1::Move| it.partitions.iter().any(|of| of.space == name);
                let is_planned = left.moves.is_empty() && left.blocked.is_empty();
                Ok((is_planned && !moves.iter().any(ours)).then_some(Waited::Done))
            })
            .await?;
        let done = format!(
            "{name} has {}",
            counted(replicas.into(), "replica", "replicas")
        );
        let groups = answer.moves.iter().map(|it| it.group).collect();
        let before = Before::Replicas(name.to_owned(), before);
        self.end(waited, wait.no_wait, &done, Undo { before, groups })
            .await
    }

    fn wait<'a>(
        &'a self,
        args: &'a WaitArgs,
        moves: &[v1::PlannedMove],
        groups: Option<BTreeSet<u64>>,
    ) -> Wait<'a> {
        let bytes = moves.iter().map(|it| it.bytes * it.to.len() as u64).sum();
        Wait {
            client: self.client,
            seams: self.seams,
            args,
            groups,
            work: Work::Bytes(bytes),
        }
    }

    /// Says how the operation ended, and calls it off if that was asked for.
    async fn end(
        &self,
        waited: Waited,
        no_wait: bool,
        done: &str,
        undo: Undo,
    ) -> Result<Exit, Failure> {
        let waited = match waited {
            Waited::ToCancel if !undo.carry_out(self.client).await? => Waited::Left,
            waited => waited,
        };
        let (state, text, exit) = match waited {
            Waited::Done => ("done", done.to_owned(), Exit::Ok),
            Waited::Left | Waited::Late => {
                let exit = Exit::answer(no_wait);
                ("running", undo.advice(), exit)
            }
            Waited::CalledOff => {
                let text = "the operation was cancelled elsewhere, or a node that it needs is down";
                ("cancelled", text.to_owned(), Exit::Negative)
            }
            Waited::ToCancel => {
                let text = "cancelled: moves in progress are being rolled back";
                ("cancelled", text.to_owned(), Exit::Negative)
            }
        };
        self.args
            .output
            .print(&json!({ "state": state }), || text)?;
        Ok(exit)
    }
}

/// How a decommission has ended, if it has.
fn departure(nodes: &[v1::Node], node: u64) -> Option<Waited> {
    match nodes.iter().find(|it| it.id == node) {
        None => Some(Waited::Done),
        Some(it) => (it.state() != v1::NodeState::Leaving).then_some(Waited::CalledOff),
    }
}

/// How a drain has ended, if it has. Where nobody is known to lead, the node still may.
fn hand_over(
    nodes: &[v1::Node],
    partitions: &[v1::Partition],
    control_leader: u64,
    node: u64,
) -> Option<Waited> {
    let active = || {
        nodes
            .iter()
            .filter(|it| it.state() == v1::NodeState::Active)
    };
    if active().any(|it| it.id == node) {
        return Some(Waited::CalledOff);
    }
    let may_lead = |leader: u64| leader == 0 || leader == node;
    let leads_data = partitions
        .iter()
        .any(|it| is_on(it, node) && may_lead(it.primary));
    // Only an active voter takes the control plane over.
    let owes_control = may_lead(control_leader) && active().any(|it| it.votes);
    (!leads_data && !owes_control).then_some(Waited::Done)
}

/// How a rebalancing has ended, if it has, once none of its moves is under way.
fn rebalancing(
    nodes: &[v1::Node],
    partitions: &[v1::Partition],
    plan: &v1::RebalanceResponse,
) -> Option<Waited> {
    if !plan.moves.iter().all(|it| has_arrived(partitions, it)) {
        return Some(Waited::CalledOff);
    }
    let mut ended = Some(Waited::Done);
    for transfer in &plan.transfers {
        let to = transfer.to;
        let waits = |it: &&v1::Partition| it.group == transfer.group && it.primary != to;
        let Some(partition) = partitions.iter().find(waits) else {
            continue;
        };
        let is_preferred = partition.replicas.first().is_some_and(|it| it.node == to);
        if !is_preferred || !can_lead(nodes, to) {
            return Some(Waited::CalledOff);
        }
        ended = None;
    }
    ended
}

pub fn can_lead(nodes: &[v1::Node], node: u64) -> bool {
    nodes.iter().any(|it| {
        let lives = it.liveness() != v1::node::Liveness::Dead;
        it.id == node && it.state() == v1::NodeState::Active && lives
    })
}

fn has_arrived(partitions: &[v1::Partition], planned: &v1::PlannedMove) -> bool {
    let mut moved = partitions.iter().filter(|it| it.group == planned.group);
    moved.all(|it| planned.to.iter().all(|node| is_on(it, *node)))
}

fn is_on(partition: &v1::Partition, node: u64) -> bool {
    partition.replicas.iter().any(|it| it.node == node)
}

/// The end of an operation that was not started.
fn exit_of_plan(is_possible: bool, dry_run: bool) -> Exit {
    match is_possible || dry_run {
        true => Exit::answer(is_possible),
        false => Exit::Refused,
    }
}

fn names_text(names: &[v1::PartitionName]) -> String {
    let names = names.iter();
    let names: Vec<String> = names
        .map(|it| format!("partition {} of {}", it.partition, it.space))
        .collect();
    match names.is_empty() {
        true => "an empty group".to_owned(),
        false => names.join(", "),
    }
}

fn ids(nodes: &[u64]) -> String {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    match nodes.is_empty() {
        true => "-".to_owned(),
        false => nodes.join(","),
    }
}

fn move_json(it: &v1::Move) -> Value {
    json_with(
        it,
        json!({ "cause": cause_name(it.cause()), "phase": phase_name(it.phase()) }),
    )
}

fn cause_name(cause: v1::r#move::Cause) -> &'static str {
    use v1::r#move::Cause;
    match cause {
        Cause::Unspecified => "unknown",
        Cause::Operator => "operator",
        Cause::Rebalance => "rebalance",
        Cause::Leaving => "decommission",
        Cause::Dead => "dead node",
        Cause::Replicas => "replicas",
    }
}

fn phase_name(phase: v1::r#move::Phase) -> &'static str {
    use v1::r#move::Phase;
    match phase {
        Phase::Unspecified => "unknown",
        Phase::Queued => "queued",
        Phase::CatchingUp => "catching up",
        Phase::Switching => "switching",
        Phase::Unreachable => "no primary",
    }
}

fn planned_line(planned: &v1::PlannedMove) -> String {
    let (from, to) = (ids(&planned.from), ids(&planned.to));
    let what = names_text(&planned.partitions);
    format!(
        "would move: {what}, from node {from} to node {to}, about {} bytes",
        planned.bytes
    )
}

pub fn blocked_lines(blocked: &[v1::Blocked]) -> Vec<String> {
    let line = |it: &v1::Blocked| {
        let what = match GroupId(it.group) == GroupId::CONTROL {
            true => "the control plane".to_owned(),
            false => names_text(&it.partitions),
        };
        format!("blocked: {what}: {}", it.reason)
    };
    blocked.iter().map(line).collect()
}

fn state_plan_text(node: u64, command: &str, answer: &v1::SetNodeStateResponse) -> String {
    let mut lines = blocked_lines(&answer.blocked);
    lines.extend(answer.moves.iter().map(planned_line));
    if answer.primaries > 0 {
        lines.push(format!(
            "{} primaries would be transferred to other nodes",
            answer.primaries
        ));
    }
    if answer.blocked.is_empty() {
        lines.push(format!(
            "nothing blocks the operation\n\ntry: engram cluster {command} {node}"
        ));
    } else {
        // Replicas that have nowhere to go keep the node from leaving, forced or not.
        let fewer = match command {
            "decommission" => ", reduce the replica count of a space (engram space alter)",
            _ => "",
        };
        lines.push(format!(
            "nothing was changed\n\ntry: restart or add nodes{fewer}, or engram cluster {command} {node} --force"
        ));
    }
    lines.join("\n")
}

fn rebalance_text(answer: &v1::RebalanceResponse) -> String {
    if answer.moves.is_empty() && answer.transfers.is_empty() {
        return "replicas and primaries are spread evenly: nothing to move".to_owned();
    }
    let mut lines: Vec<String> = answer.moves.iter().map(planned_line).collect();
    lines.extend(answer.transfers.iter().map(|it| {
        let what = names_text(&it.partitions);
        format!("would transfer: {what}, to node {}", it.to)
    }));
    lines.push("\ntry: engram cluster rebalance".to_owned());
    lines.join("\n")
}

fn moves_table(moves: &[v1::Move]) -> String {
    let headings = [
        ">MOVE",
        ">GROUP",
        "PARTITIONS",
        "FROM",
        "TO",
        "CAUSE",
        "PHASE",
        ">SENT",
        ">EST. TOTAL",
        ">ENTRIES LEFT",
    ];
    let rows = moves.iter().map(|it| {
        let partitions: Vec<u64> = it.partitions.iter().map(|name| name.partition).collect();
        let phase = phase_name(it.phase());
        vec![
            it.id.to_string(),
            it.group.to_string(),
            ids(&partitions),
            ids(&it.from),
            ids(&it.to),
            cause_name(it.cause()).to_owned(),
            match it.cancelled {
                true => format!("{phase}, cancelled"),
                false => phase.to_owned(),
            },
            it.bytes_sent.to_string(),
            it.bytes.to_string(),
            it.entries_left.to_string(),
        ]
    });
    table(&headings, rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocked() -> v1::Blocked {
        v1::Blocked {
            group: 3,
            partitions: vec![v1::PartitionName {
                partition: 7,
                space: "words".into(),
            }],
            reason: "no majority".into(),
        }
    }

    #[test]
    fn what_stands_in_the_way_is_named_with_what_to_try() {
        let answer = v1::SetNodeStateResponse {
            blocked: vec![blocked()],
            ..Default::default()
        };
        let text = state_plan_text(2, "drain", &answer);
        assert!(text.contains("partition 7 of words: no majority"), "{text}");
        assert!(text.contains("engram cluster drain 2 --force"), "{text}");
        let free = state_plan_text(2, "drain", &v1::SetNodeStateResponse::default());
        assert!(free.ends_with("try: engram cluster drain 2"), "{free}");
    }

    /// Two voters, of which the second is active.
    fn nodes(first: v1::NodeState) -> [v1::Node; 2] {
        [(1, first), (2, v1::NodeState::Active)].map(|(id, state)| v1::Node {
            id,
            state: state.into(),
            votes: true,
            ..Default::default()
        })
    }

    /// On nodes 1 and 2.
    fn led_by(primary: u64) -> [v1::Partition; 1] {
        let replica = |node| v1::Replica {
            node,
            ..Default::default()
        };
        [v1::Partition {
            primary,
            replicas: vec![replica(1), replica(2)],
            ..Default::default()
        }]
    }

    #[test]
    fn a_drain_is_done_when_others_are_known_to_lead() {
        let nodes = nodes(v1::NodeState::Draining);
        for (primary, control) in [(1, 2), (0, 2), (2, 1), (2, 0)] {
            assert_eq!(hand_over(&nodes, &led_by(primary), control, 1), None);
        }
        assert_eq!(hand_over(&nodes, &led_by(2), 2, 1), Some(Waited::Done));
        assert_eq!(hand_over(&nodes[..1], &[], 1, 1), Some(Waited::Done));
    }

    #[test]
    fn a_node_that_is_active_again_is_not_waited_for() {
        assert_eq!(departure(&nodes(v1::NodeState::Leaving), 1), None);
        let nodes = nodes(v1::NodeState::Active);
        assert_eq!(departure(&nodes, 1), Some(Waited::CalledOff));
        assert_eq!(hand_over(&nodes, &[], 2, 1), Some(Waited::CalledOff));
    }

    #[test]
    fn a_rebalancing_is_done_when_all_is_where_it_was_planned() {
        let ended = |moved_to: u64, to: u64, primary: u64| {
            let plan = v1::RebalanceResponse {
                moves: vec![v1::PlannedMove {
                    to: vec![moved_to],
                    ..Default::default()
                }],
                transfers: vec![v1::PlannedTransfer {
                    to,
                    ..Default::default()
                }],
                started: 1,
            };
            rebalancing(&nodes(v1::NodeState::Active), &led_by(primary), &plan)
        };
        assert_eq!(ended(2, 1, 1), Some(Waited::Done));
        assert_eq!(ended(2, 1, 2), None);
        assert_eq!(ended(3, 1, 1), Some(Waited::CalledOff), "not arrived");
        assert_eq!(ended(2, 2, 1), Some(Waited::CalledOff), "not preferred");
    }

    #[test]
    fn moves_are_shown_with_their_nodes() {
        let text = moves_table(&[v1::Move {
            id: 4,
            group: 3,
            from: vec![1],
            to: vec![5, 6],
            cancelled: true,
            ..Default::default()
        }]);
        assert!(text.contains("5,6") && text.contains("cancelled"), "{text}");
    }
}
