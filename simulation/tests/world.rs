//! A whole cluster in one thread: it comes up, takes writes, survives faults, and does the same
//! again for the same seed.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use engram_client::types::{CreateSpaceRequest, Memory};
use engram_simulation::plan::{
    DiskPlan, Fault, FaultEvent, Host, NetworkPlan, NodePlan, Plan, SpacePlan,
};
use engram_simulation::thread::on_own_thread;
use engram_simulation::world::World;

const SPACE: &str = "notes";
const DIMENSION: u32 = 4;
/// Longest wait for the end of clients, or for health, in simulated time.
const LIMIT: Duration = Duration::from_secs(60);

fn plan(seed: u64, faults: Vec<(u64, Fault)>) -> Plan {
    let event = |(millis, fault)| FaultEvent {
        at: Duration::from_millis(millis),
        fault,
    };
    Plan {
        seed,
        nodes: 3,
        tick: Duration::from_millis(2),
        safety: Duration::from_secs(20),
        liveness: LIMIT,
        network: NetworkPlan {
            delay_min: Duration::from_millis(1),
            delay_max: Duration::from_millis(6),
            loss: 0.01,
            duplicates: 0.01,
            reordered: 0.05,
        },
        disk: DiskPlan {
            sync_min: Duration::ZERO,
            sync_max: Duration::from_millis(4),
            slow: 0.01,
        },
        options: NodePlan {
            snapshot_every: 100,
            keep: 10,
            payload: 512,
            heartbeat: Duration::from_millis(250),
            marks_before_ack: false,
            replace_after: Duration::from_secs(600),
            rest_after: Duration::from_secs(20),
            small_snapshot: 1 << 20,
            kept_snapshot: u64::MAX,
            transfer_rate: 128 << 20,
            copies: true,
            zones: 1,
        },
        clock_offsets: vec![0, 40, -70],
        spaces: vec![SpacePlan {
            name: SPACE.into(),
            partitions: 2,
            replicas: 3,
            grows: false,
            dimension: DIMENSION,
        }],
        faults: faults.into_iter().map(event).collect(),
        workloads: Vec::new(),
        spread_attempt_wait: Duration::from_millis(1_000),
    }
}

/// How a run went.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Outcome {
    trace: String,
    events: u64,
    acknowledged: usize,
    faults: u64,
    crashes: u64,
}

fn memory(client: usize, number: usize) -> Memory {
    Memory {
        id: format!("memory-{client}-{number}"),
        content: format!("content {number}"),
        embedding: vec![1.0, number as f32, 0.5, client as f32],
        ..Memory::default()
    }
}

/// Two clients write and read their own writes back while the plan's faults happen.
fn run(plan: &Plan, writes: usize) -> Outcome {
    engram_simulation::run::warm_up();
    let plan = plan.clone();
    on_own_thread(plan.seed, move || {
        let mut world = World::new(&plan);
        world.start().expect("the cluster comes up");
        let acknowledged = Arc::new(AtomicUsize::new(0));
        for number in 0..2 {
            let context = world.client(number);
            let acknowledged = Arc::clone(&acknowledged);
            world.spawn_client(number, async move {
                let space = context.client.space(SPACE);
                for write in 0..writes {
                    let wanted = memory(number, write);
                    if space.remember(wanted.clone()).await.is_err() {
                        continue;
                    }
                    acknowledged.fetch_add(1, Ordering::Relaxed);
                    if let Ok(found) = space.get(&wanted.id).await {
                        let found = found.expect("an acknowledged memory is there");
                        assert_eq!(found.content, wanted.content);
                    }
                }
            });
        }
        while world.client_tasks() > 0 || world.safety_elapsed() < plan.safety {
            assert!(world.safety_elapsed() < plan.safety + LIMIT, "clients hang");
            world.step();
        }
        world.heal();
        let healed = world.now();
        while !world.is_placed() {
            assert!(world.now() - healed < LIMIT, "the cluster does not heal");
            world.step();
        }
        assert!(world.panics().is_empty(), "{:?}", world.panics());
        Outcome {
            trace: world.trace(),
            events: world.events(),
            acknowledged: acknowledged.load(Ordering::Relaxed),
            faults: world.faults_injected(),
            crashes: world.coverage().get("crashes"),
        }
    })
}

fn rough() -> Vec<(u64, Fault)> {
    let second = Duration::from_secs(1);
    vec![
        (
            500,
            Fault::Crash {
                host: Host(0),
                down: second,
            },
        ),
        (
            4_000,
            Fault::Cut {
                from: vec![Host(1)],
                to: vec![Host(0), Host(2)],
                both: false,
                length: 3 * second,
            },
        ),
        (
            8_000,
            Fault::CrashAtWrite {
                host: Host(2),
                writes: 5,
                after: true,
                down: second,
            },
        ),
        (
            11_000,
            Fault::Pause {
                host: Host(1),
                length: 2 * second,
            },
        ),
        (
            14_000,
            Fault::Restart {
                host: Host(0),
                down: second,
            },
        ),
        (
            17_000,
            Fault::Reset {
                host: Host(1),
                times: 2,
                every: Duration::from_millis(100),
            },
        ),
    ]
}

#[test]
fn a_cluster_comes_up_and_takes_writes() {
    let outcome = run(&plan(1, Vec::new()), 20);
    assert_eq!(outcome.acknowledged, 40);
    assert_eq!(outcome.faults, 0);
}

#[test]
fn every_node_knows_at_once_whether_a_space_exists() {
    engram_simulation::run::warm_up();
    let mut plan = plan(3, Vec::new());
    plan.network.loss = 0.0;
    on_own_thread(plan.seed, move || {
        let mut world = World::new(&plan);
        world.start().expect("the cluster comes up");
        let clock = world.client(0).clock;
        let clients = [0, 1, 2].map(|node| world.pinned_client(0, Host(node), LIMIT));
        world.spawn_client(0, async move {
            for (number, creator) in clients.iter().enumerate() {
                let name = format!("new-{number}");
                let began = clock.now();
                let unknown = creator.describe_space(&name).await.unwrap_err();
                assert_eq!(unknown.code, "UNKNOWN_SPACE");
                // Simulated time, in which a node that waits for the space takes 500 ms.
                assert!(clock.now() - began < Duration::from_millis(250));
                let request = CreateSpaceRequest {
                    name: name.clone(),
                    dimension: DIMENSION,
                    ..Default::default()
                };
                creator.create_space(request).await.unwrap();
                for client in &clients {
                    client.describe_space(&name).await.unwrap();
                }
            }
        });
        while world.client_tasks() > 0 {
            assert!(world.safety_elapsed() < LIMIT, "the client hangs");
            world.step();
        }
        assert!(world.panics().is_empty(), "{:?}", world.panics());
    });
}

#[test]
fn a_cluster_survives_faults() {
    let outcome = run(&plan(2, rough()), 40);
    assert_eq!(outcome.faults, 6);
    assert!(outcome.crashes >= 2, "{outcome:?}");
    assert!(outcome.acknowledged > 20, "{outcome:?}");
}

#[test]
fn a_seed_run_twice_gives_the_same_trace() {
    let first = run(&plan(3, rough()), 10);
    assert_eq!(first, run(&plan(3, rough()), 10));
    assert_ne!(first.trace, run(&plan(4, rough()), 10).trace);
}

/// Not a test of its own: what the other process does.
#[test]
#[ignore = "run by a_seed_gives_the_same_trace_in_another_process"]
fn print_trace() {
    println!("trace={}", run(&plan(5, rough()), 10).trace);
}

#[test]
fn a_seed_gives_the_same_trace_in_another_process() {
    let program = std::env::current_exe().expect("this program");
    let output = Command::new(program)
        .args(["--exact", "print_trace", "--ignored", "--nocapture"])
        .output()
        .expect("it runs");
    let output = String::from_utf8(output.stdout).expect("text");
    let trace = output.split("trace=").nth(1).expect("a trace");
    let here = run(&plan(5, rough()), 10).trace;
    assert_eq!(trace.split_whitespace().next(), Some(here.as_str()));
}

#[test]
fn a_recall_costs_messages_for_each_partition_and_a_write_does_not() {
    let measure = |partitions| engram_simulation::scale::measure(5, partitions, 200);
    let (one, five) = (measure(1).expect("runs"), measure(5).expect("runs"));
    let growth = |call: usize| five.calls[call].messages - one.calls[call].messages;
    // The call, and an append for each of two followers, with their answers.
    assert!(one.calls[0].messages >= 6.0, "{one:?}");
    // A node lacks two of the five partitions, and asking one takes two messages.
    assert!(growth(0) < 2.0 && growth(1) > 2.0, "{one:?}, {five:?}");
    // A spread asks those two nodes in each of its four rounds at most, and each node confirms its partitions.
    assert!((2.0..40.0).contains(&growth(2)), "{one:?}, {five:?}");
}

#[test]
fn a_spread_sends_messages_only_where_it_goes() {
    let messages = engram_simulation::scale::spreads::measure(7, 40).expect("runs");
    assert!(messages.are_within_bounds(), "{messages:?}");
    assert!(messages.crossing[0] > 2.0, "{messages:?}");
}
