//! From a seed to a plan: each draws its own sizes, timeouts, weather, faults and workloads, and
//! each uses only some of the kinds of faults, since one that happens all the time hides what
//! others would show (swarm testing).
//!
//! What must hold: the same seed gives the same plan for ever; no plan breaks what the promises
//! presuppose. What was synced on a majority stays there: faults stop processes, forget what was not
//! synced and cut links, but none destroys synced data of more than a minority.

mod read_replicas;

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use crate::plan::{
    CutOff, DiskPlan, Fault, FaultEvent, Host, NetworkPlan, NodePlan, Plan, SpacePlan,
    WorkloadKind, WorkloadPlan,
};
use crate::split::add_splits;
use crate::workload::{EMBEDDED_DIMENSION, HISTORY_CLIENTS, SYNC_CLIENTS};

/// What a run needs at least to count (see [`crate::run`]).
pub const SAFETY_MIN: Duration = Duration::from_secs(60);
/// Bound on the time until all is well after the faults.
const LIVENESS: Duration = Duration::from_secs(60);
/// No fault begins before: the workloads' first memories are written then.
const FAULTS_FROM: Duration = Duration::from_secs(4);
/// Of most spaces.
const REPLICAS: usize = 3;
/// Operations of all clients together, roughly. Some of them wait out a fault.
const OPERATIONS: u32 = 600;
/// Clients of all workloads together: fewer do not get that far.
const CLIENTS_MIN: u32 = 7;
/// Workloads of one seed: each brings groups of its own, whose upkeep is most of what a run costs.
const WORKLOADS: std::ops::RangeInclusive<usize> = 2..=3;
/// What was added later is drawn from a generator of its own, and takes the place of something, so that
/// the seeds without it stay what they were.
const LATER_WORKLOADS: [WorkloadKind; 2] = [WorkloadKind::Backup, WorkloadKind::Walk];
/// Share of seeds that have each of them, and in which a node leaves.
const LATER_SHARE: f64 = 0.3;
/// Workloads that come beside the others.
const EXTRA_WORKLOADS: [WorkloadKind; 5] = [
    WorkloadKind::Load,
    WorkloadKind::Edits,
    WorkloadKind::Text,
    WorkloadKind::History,
    WorkloadKind::Sync,
];
/// Nodes that stay when one leaves.
pub const STAYING_MIN: usize = 3;
/// How long before that a new node joins where there would be too few.
const JOINS_BEFORE: Duration = Duration::from_secs(3);
/// Share of the seeds that have bulk loads beside their other workloads.
const LOADS: f64 = 0.2;
/// Share of the seeds in which the founder's replica of the cluster map begins anew and is cut off at its
/// first entries, by which nobody else votes.
const CUT_REPAIRS: f64 = 0.08;
/// When that begins: the log still has its first entries.
const CUT_REPAIR_UNTIL: Duration = Duration::from_secs(8);
/// Share of the seeds in which groups write a snapshot every few entries and keep hardly any log, so that
/// whoever was away for a moment is sent one.
const SNAPSHOTS: f64 = 0.12;
/// Share of the seeds whose spaces begin with one replica, as those of a cluster that began with one node.
const GROWTH: f64 = 0.15;
/// Share of the seeds in which the machine of a node is destroyed.
const LOSSES: f64 = 0.12;
/// How long half of them wait for a node that is about to get a replica.
const LOST_IN_MOVE: Duration = Duration::from_secs(10);
/// How long a node is away in them before its replicas are created elsewhere.
const REPLACE_LOST_AFTER: Duration = Duration::from_secs(6);
/// Share of the seeds with changes of edges in which nodes are alone for a while, again and again.
const ALONE: f64 = 0.8;
const TIMES_ALONE: usize = 4;
/// Longer than those who ask wait: what a node was to pass on arrives when its senders have long done
/// something else.
const ALONE_MILLIS: std::ops::RangeInclusive<u64> = 1_200..=4_000;
/// Share of the seeds in which groups rest after a second without writes.
const SOON_AT_REST: f64 = 0.5;
/// Share of the seeds in which the nodes are upgraded.
const UPGRADES: f64 = 0.15;
/// Share of those in which a node goes back.
const GOES_BACK: f64 = 0.85;
/// Share of the seeds that have the edits workload beside their others.
const EDITS: f64 = 0.25;
/// Share of the seeds that have the text workload beside their others.
const TEXTS: f64 = 0.25;
/// Share of the seeds that have the history workload beside their others.
const HISTORIES: f64 = 0.25;
/// Share of the seeds that have the sync workload beside their others.
const SYNCS: f64 = 0.2;
/// Share of the seeds without a lost machine in which replicas are silently corrupted.
const CORRUPTIONS: f64 = 0.15;
/// Share of the seeds with four nodes that stay as they are, in which a voter of the cluster map is replaced.
const SUCCESSIONS: f64 = 0.5;
/// Share of the seeds that end with a drained node.
const LAST_DRAINS: f64 = 0.25;
/// Share of the seeds in which steps of moves come again.
const REPEATED_STEPS: f64 = 0.75;
/// Share of the seeds in which no snapshot counts as small: each is put off until the log has outgrown it.
const DEAR_SNAPSHOTS: f64 = 0.2;
/// Share of the seeds in which a snapshot is many chunks and takes a while, so that faults meet it on its way;
/// and their rate in bytes a second.
const SLOW_TRANSFERS: f64 = 0.25;
const SLOW_RATE: u64 = 32 << 10;
/// Share of the seeds with five nodes in which a leader is cut off together with one follower.
const MINORITY_LEADERS: f64 = 0.6;
/// Long enough for the majority to elect a leader and for clients to find it.
const MINORITY_MILLIS: std::ops::RangeInclusive<u64> = 8_000..=12_000;
/// Nodes that may join in one run.
const JOINS_MAX: usize = 2;

/// Kinds of faults that a seed chooses among.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Crash,
    CrashAtWrite,
    CrashAtFile,
    Restart,
    Pause,
    Cut,
    CutOneWay,
    Clog,
    Reset,
    Weather,
    SlowDisk,
    FullDisk,
    FailedSync,
    CorruptRecord,
    /// All nodes crash at once.
    PowerCut,
    ClockJump,
    Join,
    Transfer,
    Move,
    CancelMoves,
    Drain,
    Rebalance,
}

const KINDS: [Kind; 22] = [
    Kind::Crash,
    Kind::CrashAtWrite,
    Kind::CrashAtFile,
    Kind::Restart,
    Kind::Pause,
    Kind::Cut,
    Kind::CutOneWay,
    Kind::Clog,
    Kind::Reset,
    Kind::Weather,
    Kind::SlowDisk,
    Kind::FullDisk,
    Kind::FailedSync,
    Kind::CorruptRecord,
    Kind::PowerCut,
    Kind::ClockJump,
    Kind::Join,
    Kind::Transfer,
    Kind::Move,
    Kind::CancelMoves,
    Kind::Drain,
    Kind::Rebalance,
];

/// The plan of a seed.
#[must_use]
pub fn plan(seed: u64) -> Plan {
    let mut plan = earlier_plan(seed);
    let rng = &mut generator(b"later plan", seed);
    add_workloads(rng, &mut plan);
    add_minority_leader(&mut generator(b"minority leader", seed), &mut plan);
    add_departure(rng, &mut plan);
    add_loads(&mut generator(b"bulk loads", seed), &mut plan);
    if generator(b"snapshots", seed).random_bool(SNAPSHOTS) {
        (plan.options.snapshot_every, plan.options.keep) = (5, 1);
        add_slow_receiver(&mut generator(b"slow receiver", seed), &mut plan);
    } else if generator(b"dear snapshots", seed).random_bool(DEAR_SNAPSHOTS) {
        plan.options.small_snapshot = 0;
    }
    let rng = &mut generator(b"kept snapshots", seed);
    // With the second, groups become large while they run.
    plan.options.kept_snapshot = *[0, 4 << 10, u64::MAX].choose(rng).unwrap_or(&0);
    add_cut_repair(&mut generator(b"cut repair", seed), &mut plan);
    add_growth(&mut generator(b"growth", seed), &mut plan);
    add_loss(&mut generator(b"lost node", seed), &mut plan);
    add_solitude(&mut generator(b"solitude", seed), &mut plan);
    add_upgrade(&mut generator(b"upgrade", seed), &mut plan);
    add_succession(&mut generator(b"succession", seed), &mut plan);
    add_last_drain(&mut generator(b"last drain", seed), &mut plan);
    if generator(b"repeated steps", seed).random_bool(REPEATED_STEPS) {
        insert(&mut plan, FAULTS_FROM, Fault::RepeatSteps);
    }
    if generator(b"rest", seed).random_bool(SOON_AT_REST) {
        plan.options.rest_after = Duration::from_secs(1);
    }
    if generator(b"slow transfers", seed).random_bool(SLOW_TRANSFERS) {
        plan.options.transfer_rate = SLOW_RATE;
    }
    plan.options.zones = generator(b"zones", seed).random_range(1..=3);
    add_edits(&mut generator(b"edits", seed), &mut plan);
    add_text(&mut generator(b"text", seed), &mut plan);
    for (label, kind, clients, share) in [
        ("history", WorkloadKind::History, HISTORY_CLIENTS, HISTORIES),
        ("sync", WorkloadKind::Sync, SYNC_CLIENTS, SYNCS),
    ] {
        let rng = &mut generator(label.as_bytes(), seed);
        add_on_two_partitions(rng, &mut plan, kind, clients, share);
    }
    add_splits(&mut generator(b"splits", seed), &mut plan);
    add_corruption(&mut generator(b"corruption", seed), &mut plan);
    read_replicas::add_read_replicas(&mut generator(b"read replicas", seed), &mut plan);
    plan
}

/// A replica is corrupted in each half of the run. No disk loses data then, since a rebuild leaves
/// the group with a bare majority.
fn add_corruption(rng: &mut StdRng, plan: &mut Plan) {
    let loses = |event: &FaultEvent| matches!(event.fault, Fault::Lose { .. });
    if !rng.random_bool(CORRUPTIONS) || plan.faults.iter().any(loses) {
        return;
    }
    spare_disks(plan);
    for begins in [5_000..=20_000, 30_000..=50_000] {
        let choice = rng.random_range(0..1_024);
        insert(plan, millis(rng, begins), Fault::CorruptReplica { choice });
    }
}

fn add_edits(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(EDITS) {
        return;
    }
    let operations = rng.random_range(50..=70);
    add_extra(plan, WorkloadKind::Edits, 2, operations);
    // More replicas than the other spaces have could keep a node from leaving.
    plan.spaces.push(SpacePlan {
        replicas: REPLICAS as u32,
        ..draw_space(rng, WorkloadKind::Edits, plan.nodes)
    });
}

fn add_text(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(TEXTS) {
        return;
    }
    let operations = rng.random_range(50..=70);
    add_extra(plan, WorkloadKind::Text, 3, operations);
    // Both dimensions give the cosine metric.
    let has_embedder = rng.random_bool(0.5);
    plan.spaces.push(SpacePlan {
        replicas: REPLICAS as u32,
        dimension: if has_embedder { EMBEDDED_DIMENSION } else { 5 },
        ..draw_space(rng, WorkloadKind::Text, plan.nodes)
    });
}

/// The history or the sync workload, in this share of the seeds.
fn add_on_two_partitions(
    rng: &mut StdRng,
    plan: &mut Plan,
    kind: WorkloadKind,
    clients: u32,
    share: f64,
) {
    if !rng.random_bool(share) {
        return;
    }
    add_extra(plan, kind, clients, rng.random_range(50..=60));
    plan.spaces.push(SpacePlan {
        replicas: REPLICAS as u32,
        partitions: 2,
        ..draw_space(rng, kind, plan.nodes)
    });
}

/// One of the [`EXTRA_WORKLOADS`]; the caller adds its space.
fn add_extra(plan: &mut Plan, kind: WorkloadKind, clients: u32, operations: u32) {
    plan.workloads.push(WorkloadPlan {
        kind,
        clients,
        operations,
        every: plan.safety / operations,
        local_percent: 0,
    });
}

fn generator(what: &[u8], seed: u64) -> StdRng {
    let mut hash = blake3::Hasher::new();
    hash.update(what).update(&seed.to_le_bytes());
    StdRng::from_seed(*hash.finalize().as_bytes())
}

/// The plan of a seed before there were the kinds that are drawn later.
fn earlier_plan(seed: u64) -> Plan {
    let rng = &mut generator(b"plan", seed);
    let nodes = *[3, 3, 3, 3, 4, 5].choose(rng).unwrap_or(&3);
    let tick = Duration::from_millis(*[2, 5, 10, 10, 10, 10, 10].choose(rng).unwrap_or(&10));
    let safety = SAFETY_MIN + Duration::from_secs(rng.random_range(0..=3));
    let network = draw_network(rng, tick);
    let workloads = draw_workloads(rng, safety);
    let spreads = workloads.iter().any(|one| one.kind == WorkloadKind::Spread);
    // Where every node has a replica of everything, spreads send no messages.
    let nodes = if spreads {
        nodes.max(REPLICAS + 1)
    } else {
        nodes
    };
    Plan {
        seed,
        nodes,
        tick,
        safety,
        liveness: LIVENESS,
        network,
        disk: draw_disk(rng),
        options: draw_options(rng),
        clock_offsets: draw_offsets(rng, nodes),
        spaces: workloads
            .iter()
            .map(|one| draw_space(rng, one.kind, nodes))
            .collect(),
        faults: draw_faults(rng, nodes, safety, network),
        workloads,
        spread_attempt_wait: draw_attempt_wait(rng, network),
    }
}

/// Bulk loads come beside the other workloads: they are few, and each brings a space of its own.
fn add_loads(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(LOADS) {
        return;
    }
    let operations = rng.random_range(20..=40);
    add_extra(
        plan,
        WorkloadKind::Load,
        rng.random_range(1..=2),
        operations,
    );
    plan.spaces
        .push(draw_space(rng, WorkloadKind::Load, plan.nodes));
}

fn millis(rng: &mut StdRng, range: std::ops::RangeInclusive<u64>) -> Duration {
    Duration::from_millis(rng.random_range(range))
}

fn draw_network(rng: &mut StdRng, tick: Duration) -> NetworkPlan {
    let delay_max = *[5, 10, 20, 40].choose(rng).unwrap_or(&10);
    let share = |rng: &mut StdRng| *[0.0, 0.0, 0.01, 0.05].choose(rng).unwrap_or(&0.0);
    NetworkPlan {
        delay_min: tick,
        delay_max: tick + millis(rng, 1..=delay_max),
        loss: share(rng),
        duplicates: share(rng),
        reordered: share(rng),
    }
}

/// As in production, or about as long as an answer takes.
fn draw_attempt_wait(rng: &mut StdRng, network: NetworkPlan) -> Duration {
    match rng.random_range(0..3) {
        0 => Duration::from_millis(1_000),
        1 => network.delay_max * 2,
        _ => network.delay_min * 2 + network.delay_max,
    }
}

fn draw_disk(rng: &mut StdRng) -> DiskPlan {
    let sync_min = Duration::from_micros(rng.random_range(50..=2_000));
    DiskPlan {
        sync_min,
        sync_max: sync_min + Duration::from_micros(rng.random_range(0..=10_000)),
        slow: *[0.0, 0.0, 0.001, 0.01].choose(rng).unwrap_or(&0.0),
    }
}

/// Short logs, so that replicas that were away need a snapshot; and often so short a patience
/// with nodes that are away that they find their replicas elsewhere when they come back.
fn draw_options(rng: &mut StdRng) -> NodePlan {
    NodePlan {
        copies: true,
        snapshot_every: *[20, 50, 100, 400].choose(rng).unwrap_or(&50),
        keep: *[2, 10, 50].choose(rng).unwrap_or(&10),
        small_snapshot: 1 << 20,
        kept_snapshot: u64::MAX,
        payload: 512,
        heartbeat: Duration::from_millis(*[250, 500, 500, 500, 750].choose(rng).unwrap_or(&500)),
        marks_before_ack: rng.random_bool(0.3),
        replace_after: Duration::from_secs(*[600, 600, 6, 6].choose(rng).unwrap_or(&600)),
        rest_after: Duration::from_secs(20),
        transfer_rate: 128 << 20,
        zones: 1,
    }
}

fn draw_offsets(rng: &mut StdRng, nodes: usize) -> Vec<i64> {
    let reach = *[0, 0, 50, 2_000, 3_600_000].choose(rng).unwrap_or(&0);
    (0..nodes)
        .map(|_| rng.random_range(-reach..=reach))
        .collect()
}

/// [`WORKLOADS`]; together about [`OPERATIONS`] in a safety phase.
fn draw_workloads(rng: &mut StdRng, safety: Duration) -> Vec<WorkloadPlan> {
    let is_later = |kind: &WorkloadKind| LATER_WORKLOADS.contains(kind);
    let mut kinds = WorkloadKind::ALL.to_vec();
    kinds.retain(|kind| !is_later(kind) && !EXTRA_WORKLOADS.contains(kind));
    kinds.shuffle(rng);
    kinds.truncate(rng.random_range(WORKLOADS));
    let least = CLIENTS_MIN.div_ceil(kinds.len() as u32).max(2);
    let clients: Vec<u32> = kinds.iter().map(|_| rng.random_range(least..=4)).collect();
    let operations = OPERATIONS / clients.iter().sum::<u32>();
    kinds
        .into_iter()
        .zip(clients)
        .map(|(kind, clients)| WorkloadPlan {
            kind,
            clients,
            operations,
            every: safety / operations,
            local_percent: *[10, 25, 25, 70].choose(rng).unwrap_or(&25),
        })
        .collect()
}

/// A space of its own for each workload, by whose name it goes.
fn draw_space(rng: &mut StdRng, kind: WorkloadKind, nodes: usize) -> SpacePlan {
    let partitions = match kind {
        WorkloadKind::Spread => rng.random_range(2..=3),
        _ => rng.random_range(1..=2),
    };
    let is_wide = nodes >= 5 && rng.random_bool(0.2);
    SpacePlan {
        name: kind.name().to_owned(),
        partitions,
        replicas: if is_wide { 5 } else { REPLICAS as u32 },
        grows: false,
        dimension: rng.random_range(2..=12),
    }
}

/// Each takes the place of one of the others, with its clients and operations.
fn add_workloads(rng: &mut StdRng, plan: &mut Plan) {
    for kind in LATER_WORKLOADS {
        if !rng.random_bool(LATER_SHARE) {
            continue;
        }
        let workloads = plan.workloads.iter_mut().zip(&mut plan.spaces);
        let mut others: Vec<_> = workloads
            .filter(|(workload, _)| !LATER_WORKLOADS.contains(&workload.kind))
            .collect();
        let chosen = rng.random_range(0..others.len());
        let (workload, space) = &mut others[chosen];
        workload.kind = kind;
        kind.name().clone_into(&mut space.name);
        space.partitions = match kind {
            WorkloadKind::Walk => rng.random_range(2..=4),
            _ => rng.random_range(1..=2),
        };
    }
}

// ---- faults ---------------------------------------------------------------------------------

fn draw_faults(
    rng: &mut StdRng,
    nodes: usize,
    safety: Duration,
    network: NetworkPlan,
) -> Vec<FaultEvent> {
    let mut kinds = KINDS.to_vec();
    kinds.shuffle(rng);
    kinds.truncate(rng.random_range(3..=KINDS.len()));
    let count = match rng.random_range(0..3) {
        0 => rng.random_range(8..=12),
        1 => rng.random_range(12..=20),
        _ => rng.random_range(20..=40),
    };
    let mut joins = 0;
    let mut faults = Vec::new();
    for number in 0..count {
        // Each chosen kind once, then any of them.
        let kind = match kinds.get(number) {
            Some(kind) => *kind,
            None => *kinds.choose(rng).unwrap_or(&Kind::Crash),
        };
        let kind = match kind {
            Kind::Join if joins == JOINS_MAX => Kind::Crash,
            kind => kind,
        };
        joins += usize::from(kind == Kind::Join);
        let latest = safety.saturating_sub(Duration::from_secs(2));
        let at = millis(
            rng,
            FAULTS_FROM.as_millis() as u64..=latest.as_millis() as u64,
        );
        if kind == Kind::PowerCut {
            let down = millis(rng, 50..=2_000);
            let crash = |host| Fault::Crash { host, down };
            let all = (0..nodes).map(|host| crash(Host(host)));
            faults.extend(all.map(|fault| FaultEvent { at, fault }));
        } else {
            let fault = draw_fault(rng, kind, nodes, network);
            faults.push(FaultEvent { at, fault });
        }
    }
    faults.sort_by_key(|event| event.at);
    faults
}

/// Registers get five replicas, and their leader is cut off with one follower, once in each half of the run.
/// If the plan has no registers, they replace its first workload.
fn add_minority_leader(rng: &mut StdRng, plan: &mut Plan) {
    // Seeds with growing spaces begin with a long cut of their own; two cuts at once may leave no majority.
    let grows = generator(b"growth", plan.seed).random_bool(GROWTH);
    if !rng.random_bool(MINORITY_LEADERS) || plan.nodes < 5 || grows {
        return;
    }
    let kind = WorkloadKind::Register;
    let registers = plan.workloads.iter().position(|one| one.kind == kind);
    let place = registers.unwrap_or(0);
    plan.workloads[place].kind = kind;
    let space = &mut plan.spaces[place];
    kind.name().clone_into(&mut space.name);
    space.replicas = 5;
    for begins in [5_000..=20_000, 35_000..=48_000] {
        let fault = Fault::MinorityLeader {
            choice: rng.random_range(0..1_024),
            length: millis(rng, MINORITY_MILLIS),
        };
        insert(plan, millis(rng, begins), fault);
    }
}

/// A node leaves for good; where there would be too few, another one has joined before.
fn add_departure(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(LATER_SHARE) {
        return;
    }
    add_farewell(rng, plan, |host| Fault::Decommission { host });
}

fn add_farewell(rng: &mut StdRng, plan: &mut Plan, fault: impl FnOnce(Host) -> Fault) {
    let from = FAULTS_FROM + JOINS_BEFORE;
    let latest = plan.safety.saturating_sub(Duration::from_secs(2));
    let at = millis(rng, from.as_millis() as u64..=latest.as_millis() as u64);
    let host = Host(rng.random_range(0..plan.nodes));
    let replicas = plan.spaces.iter().map(|space| space.replicas as usize);
    let needed = replicas.max().unwrap_or(0).max(STAYING_MIN);
    if plan.nodes <= needed {
        plan.faults.push(FaultEvent {
            at: at - JOINS_BEFORE,
            fault: Fault::Join,
        });
    }
    let fault = fault(host);
    plan.faults.push(FaultEvent { at, fault });
    plan.faults.sort_by_key(|event| event.at);
}

/// A machine is destroyed. No other disk is harmed then, so that each majority keeps what was synced.
fn add_loss(rng: &mut StdRng, plan: &mut Plan) {
    let mut faults = plan.faults.iter();
    let leaves = faults.any(|event| matches!(event.fault, Fault::Decommission { .. }));
    if !rng.random_bool(LOSSES) || leaves {
        return;
    }
    prepare_for_loss(plan);
    let in_move = match rng.random_bool(0.5) {
        true => LOST_IN_MOVE,
        false => Duration::ZERO,
    };
    add_farewell(rng, plan, |host| Fault::Lose {
        host,
        in_move,
        unnoticed: false,
    });
}

fn prepare_for_loss(plan: &mut Plan) {
    spare_disks(plan);
    plan.options.replace_after = REPLACE_LOST_AFTER;
}

/// Turns the faults that damage records into crashes.
fn spare_disks(plan: &mut Plan) {
    for event in &mut plan.faults {
        if let Fault::CorruptRecord { host, down } | Fault::CutRepair { host, down, .. } =
            event.fault
        {
            event.fault = Fault::Crash { host, down };
        }
    }
}

/// Of four nodes the founder is lost, and the one without a vote on the map gets its vote. In the end, when they
/// cost little, two join: then five are to vote.
fn add_succession(rng: &mut StdRng, plan: &mut Plan) {
    let is_busy = plan.faults.iter().any(|event| {
        matches!(
            event.fault,
            Fault::Decommission { .. }
                | Fault::Lose { .. }
                | Fault::CutRepair { .. }
                | Fault::Upgrade { .. }
        )
    });
    if !rng.random_bool(SUCCESSIONS) || plan.nodes != 4 || is_busy {
        return;
    }
    prepare_for_loss(plan);
    plan.faults.retain(|event| event.fault != Fault::Join);
    let fault = Fault::Lose {
        host: Host(0),
        in_move: Duration::ZERO,
        unnoticed: true,
    };
    insert(plan, millis(rng, 20_000..=35_000), fault);
    for _ in 0..JOINS_MAX {
        insert_last(plan, Fault::Join);
    }
}

/// Spaces begin with one replica. A node, which may have had some alone, is cut off until others lead them: early,
/// before any restart has made it forget.
fn add_growth(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(GROWTH) {
        return;
    }
    plan.spaces.iter_mut().for_each(|space| space.grows = true);
    let alone = Host(rng.random_range(0..plan.nodes));
    let (from, to) = (0..plan.nodes).map(Host).partition(|host| *host == alone);
    let length = millis(rng, 8_000..=12_000);
    insert(
        plan,
        FAULTS_FROM,
        Fault::Cut {
            from,
            to,
            both: true,
            length,
        },
    );
}

/// A transfer of a snapshot lasts while the log goes on.
fn add_slow_receiver(rng: &mut StdRng, plan: &mut Plan) {
    let fault = Fault::SlowReceiver {
        host: Host(rng.random_range(0..plan.nodes)),
        down: millis(rng, 5_000..=8_000),
        length: millis(rng, 8_000..=12_000),
    };
    insert(plan, millis(rng, 4_000..=30_000), fault);
}

/// A drain that outlasts the faults: nobody takes the node back.
fn add_last_drain(rng: &mut StdRng, plan: &mut Plan) {
    if rng.random_bool(LAST_DRAINS) {
        let (host, length) = (
            Host(rng.random_range(0..plan.nodes)),
            Duration::from_secs(5),
        );
        insert_last(plan, Fault::Drain { host, length });
    }
}

fn insert(plan: &mut Plan, at: Duration, fault: Fault) {
    plan.faults.push(FaultEvent { at, fault });
    plan.faults.sort_by_key(|event| event.at);
}

fn insert_last(plan: &mut Plan, fault: Fault) {
    let latest = plan.safety.saturating_sub(Duration::from_secs(2));
    insert(plan, latest, fault);
}

/// Nodes become the next release in turn, and an operator finishes the upgrade: when nobody runs it yet, when
/// half of them do, and in most seeds when one of them goes back.
fn add_upgrade(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(UPGRADES) {
        return;
    }
    let mut hosts: Vec<Host> = (0..plan.nodes).map(Host).collect();
    hosts.shuffle(rng);
    let latest = plan.safety.saturating_sub(Duration::from_secs(2));
    let mut at = FAULTS_FROM;
    // The one after it comes `then` later than it would.
    let mut next = |rng: &mut StdRng, fault: Fault, then: Duration| {
        at = latest.min(at + millis(rng, 1_000..=4_000));
        plan.faults.push(FaultEvent { at, fault });
        at += then;
    };
    for (number, host) in hosts.iter().copied().enumerate() {
        if number == hosts.len() / 2 {
            next(rng, Fault::FinishUpgrade { asked: host }, Duration::ZERO);
        }
        let down = millis(rng, 100..=3_000);
        // The first leads the others for a while, and all hear of the last.
        let then = match number == 0 || number + 1 == hosts.len() {
            true => down + Duration::from_secs(1),
            false => Duration::ZERO,
        };
        next(rng, Fault::Upgrade { host, down }, then);
    }
    let [asked, .., host] = hosts[..] else {
        return;
    };
    if rng.random_bool(GOES_BACK) {
        let (short, long) = (millis(rng, 100..=1_000), millis(rng, 4_000..=6_000));
        // What the cluster hears first: that a node went back, or that the upgrade is to be finished.
        let (down, length) = match rng.random_bool(0.5) {
            true => (short, long),
            false => (long, short),
        };
        next(
            rng,
            Fault::GoBack {
                host,
                down,
                asked,
                length,
            },
            long + Duration::from_secs(1),
        );
        next(rng, Fault::Upgrade { host, down: short }, Duration::ZERO);
    }
    next(rng, Fault::FinishUpgrade { asked }, Duration::ZERO);
    plan.faults.sort_by_key(|event| event.at);
}

/// Nodes whose links are clogged, while clients reach them.
fn add_solitude(rng: &mut StdRng, plan: &mut Plan) {
    let mut workloads = plan.workloads.iter();
    let has_edges = workloads.any(|one| one.kind == WorkloadKind::Edges);
    if !rng.random_bool(ALONE) || !has_edges {
        return;
    }
    let latest = plan.safety.saturating_sub(Duration::from_secs(2));
    let (earliest, latest) = (FAULTS_FROM.as_millis() as u64, latest.as_millis() as u64);
    for _ in 0..TIMES_ALONE {
        let (at, length) = (millis(rng, earliest..=latest), millis(rng, ALONE_MILLIS));
        let host = rng.random_range(0..plan.nodes);
        let others = (0..plan.nodes).filter(|other| *other != host);
        plan.faults.extend(others.map(|other| FaultEvent {
            at,
            fault: Fault::Clog {
                between: (Host(host), Host(other)),
                length,
            },
        }));
    }
    plan.faults.sort_by_key(|event| event.at);
}

fn add_cut_repair(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(CUT_REPAIRS) {
        return;
    }
    // What it has lost comes from the first entry on, and in many messages.
    plan.options.snapshot_every = plan.options.snapshot_every.max(400);
    plan.options.payload = 2;
    let earliest = FAULTS_FROM.as_millis() as u64;
    let latest = CUT_REPAIR_UNTIL.as_millis() as u64;
    let fault = Fault::CutRepair {
        host: Host(0),
        down: millis(rng, 500..=4_000),
        length: millis(rng, 4_000..=10_000),
    };
    let at = millis(rng, earliest..=latest);
    plan.faults.push(FaultEvent { at, fault });
    plan.faults.sort_by_key(|event| event.at);
}

/// Most faults are short; some outlast every timeout.
fn draw_length(rng: &mut StdRng) -> Duration {
    match rng.random_range(0..4) {
        0 => millis(rng, 50..=500),
        1 | 2 => millis(rng, 500..=4_000),
        _ => millis(rng, 4_000..=15_000),
    }
}

fn draw_fault(rng: &mut StdRng, kind: Kind, nodes: usize, network: NetworkPlan) -> Fault {
    let host = Host(rng.random_range(0..nodes));
    let length = draw_length(rng);
    match kind {
        Kind::Crash | Kind::PowerCut => {
            // Now and then it is back so soon that hardly anybody notices.
            let down = match rng.random_bool(0.25) {
                true => millis(rng, 1..=30),
                false => length,
            };
            Fault::Crash { host, down }
        }
        Kind::CrashAtWrite => Fault::CrashAtWrite {
            host,
            writes: rng.random_range(0..=30),
            after: rng.random_bool(0.5),
            down: length,
        },
        Kind::CrashAtFile => Fault::CrashAtFile {
            host,
            writes: rng.random_range(0..=8),
            after: rng.random_bool(0.5),
            down: length,
        },
        Kind::Restart => Fault::Restart { host, down: length },
        Kind::Pause => Fault::Pause { host, length },
        Kind::Cut | Kind::CutOneWay => {
            let (from, to) = draw_sides(rng, nodes);
            Fault::Cut {
                from,
                to,
                both: kind == Kind::Cut,
                length,
            }
        }
        Kind::Clog => {
            let other = Host((host.0 + rng.random_range(1..nodes)) % nodes);
            Fault::Clog {
                between: (host, other),
                length,
            }
        }
        Kind::Reset => Fault::Reset {
            host,
            times: *[1, 3, 10, 30].choose(rng).unwrap_or(&1),
            every: millis(rng, 20..=300),
        },
        Kind::Weather => Fault::Weather {
            network: NetworkPlan {
                delay_max: network.delay_max + millis(rng, 10..=200),
                loss: rng.random_range(0.0..0.3),
                duplicates: rng.random_range(0.0..0.3),
                reordered: rng.random_range(0.0..0.5),
                ..network
            },
            length,
        },
        Kind::SlowDisk => Fault::SlowDisk {
            host,
            factor: rng.random_range(10..=200),
            length,
        },
        Kind::FullDisk => Fault::FullDisk { host, down: length },
        Kind::FailedSync => Fault::FailedSync { host, down: length },
        Kind::CorruptRecord => Fault::CorruptRecord { host, down: length },
        Kind::ClockJump => {
            let reach = *[500, 10_000, 3_600_000].choose(rng).unwrap_or(&500);
            Fault::ClockJump {
                host,
                millis: rng.random_range(-reach..=reach),
            }
        }
        Kind::Join => Fault::Join,
        Kind::Transfer => Fault::Transfer {
            choice: rng.random_range(0..64),
            times: *[1, 3, 10, 30].choose(rng).unwrap_or(&1),
            every: millis(rng, 50..=500),
        },
        Kind::Move => Fault::Move {
            choice: rng.random_range(0..1_024),
            cut: rng.random_bool(0.5).then(|| CutOff {
                length: millis(rng, 1_000..=8_000),
                from_all: rng.random_bool(0.5),
            }),
        },
        Kind::CancelMoves => Fault::CancelMoves,
        Kind::Drain => Fault::Drain { host, length },
        Kind::Rebalance => Fault::Rebalance,
    }
}

/// Two sides; now and then somebody is on neither, so that cuts can be partial.
fn draw_sides(rng: &mut StdRng, nodes: usize) -> (Vec<Host>, Vec<Host>) {
    let mut hosts: Vec<Host> = (0..nodes).map(Host).collect();
    hosts.shuffle(rng);
    let first = rng.random_range(1..nodes);
    let bridge = usize::from(nodes > 2 && nodes - first > 1 && rng.random_bool(0.25));
    let to = hosts.split_off(first);
    (hosts, to[bridge..].to_vec())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_seed_has_one_plan_and_another_seed_another() {
        assert_eq!(plan(7), plan(7));
        assert_ne!(plan(7), plan(8));
    }

    #[test]
    fn what_was_added_later_leaves_the_other_seeds_alone() {
        let is_later = |plan: &Plan| {
            let mut kinds = plan.workloads.iter().map(|one| one.kind);
            let is_new = |event: &FaultEvent| {
                let fault = &event.fault;
                matches!(
                    fault,
                    Fault::Decommission { .. }
                        | Fault::CutRepair { .. }
                        | Fault::Lose { .. }
                        | Fault::Upgrade { .. }
                )
            };
            let mut is_later =
                |kind| LATER_WORKLOADS.contains(&kind) || EXTRA_WORKLOADS.contains(&kind);
            let grows = plan.spaces.iter().any(|space| space.grows);
            let earlier = earlier_plan(plan.seed);
            grows
                || kinds.any(&mut is_later)
                || plan.faults.iter().any(is_new)
                || plan.faults.len() > earlier.faults.len()
                || plan.options != earlier.options
        };
        // Seeds without any addition are rare, and these draws rule out most others without making their plans.
        let may_be_plain = |seed: u64| {
            let draws = |what: &[u8], share| generator(what, seed).random_bool(share);
            !draws(b"repeated steps", REPEATED_STEPS)
                && !draws(b"edits", EDITS)
                && !draws(b"text", TEXTS)
                && !draws(b"history", HISTORIES)
                && !draws(b"sync", SYNCS)
        };
        let seeds = (0..80_000).filter(|seed| *seed < 2_000 || may_be_plain(*seed));
        let mut plans: Vec<Plan> = seeds.map(plan).collect();
        // Drawn for every seed, so it would leave too few others.
        (plans.iter_mut()).for_each(|plan| plan.options.kept_snapshot = u64::MAX);
        let (later, others): (Vec<_>, Vec<_>) = plans.iter().partition(|plan| is_later(plan));
        assert!(later.len() > 150 && others.len() > 20);
        assert!(others.iter().all(|one| **one == earlier_plan(one.seed)));
        for plan in later {
            let names = plan.spaces.iter().map(|space| space.name.as_str());
            let kinds = plan.workloads.iter().map(|one| one.kind.name());
            assert!(names.eq(kinds.clone()), "a space for each workload");
            assert_eq!(kinds.collect::<BTreeSet<_>>().len(), plan.workloads.len());
            let loads = |one: &&WorkloadPlan| EXTRA_WORKLOADS.contains(&one.kind);
            let loads = plan.workloads.iter().filter(loads).count();
            assert!(WORKLOADS.contains(&(plan.workloads.len() - loads)));
        }
    }

    #[test]
    fn every_plan_can_count() {
        for seed in 0..500 {
            let plan = plan(seed);
            assert!((3..=5).contains(&plan.nodes) && plan.safety >= SAFETY_MIN);
            let kinds: BTreeSet<_> = plan.faults.iter().map(|event| event.fault.kind()).collect();
            assert!(plan.faults.len() >= 8 && kinds.len() >= 2, "seed {seed}");
            assert!(plan.faults.is_sorted_by_key(|event| event.at));
            let operations: u32 = plan
                .workloads
                .iter()
                .map(|one| one.clients * one.operations)
                .sum();
            assert!(operations >= 500, "seed {seed}: {operations}");
            assert!(
                plan.spaces
                    .iter()
                    .all(|space| space.replicas as usize <= plan.nodes)
            );
            for event in &plan.faults {
                assert!(event.at + Duration::from_secs(2) <= plan.safety);
                assert!(event.fault.hosts().iter().all(|host| host.0 < plan.nodes));
                if let Fault::Cut { from, to, .. } = &event.fault {
                    assert!(!from.is_empty() && !to.is_empty());
                    assert!(from.iter().all(|host| !to.contains(host)));
                }
            }
        }
    }

    #[test]
    fn seeds_differ_in_the_kinds_they_use_and_all_kinds_are_used() {
        let kinds = |seed| -> BTreeSet<&'static str> {
            plan(seed)
                .faults
                .iter()
                // Most seeds have it, and by itself it harms nothing.
                .filter(|event| event.fault != Fault::RepeatSteps)
                .map(|event| event.fault.kind())
                .collect()
        };
        let all: BTreeSet<_> = (0..200).flat_map(kinds).collect();
        // A power cut is a crash of every node, and named so; departures, losses, cut repairs, slow receivers,
        // minority leaders, splits, corrupt replicas, read replicas and the three of an upgrade are drawn apart.
        assert_eq!(all.len(), KINDS.len() + 10);
        let few = (0..200).filter(|seed| kinds(*seed).len() <= 6).count();
        let many = (0..200).filter(|seed| kinds(*seed).len() >= 10).count();
        assert!(few > 10 && many > 10);
    }
}
