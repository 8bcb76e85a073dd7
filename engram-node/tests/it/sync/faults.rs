//! Kills in the middle of a push, a cluster that is away, and one with TLS and tokens.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use engram_client::types as v1;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::db::Db;
use crate::rig;
use crate::sync::device;

/// Several pages of each.
const MEMORIES: usize = 5_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_and_a_device_are_killed_during_a_push() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let hub = Db::of(&rig);
    let [laptop, desk] =
        ["laptop", "desk"].map(|name| device(&hub, rig::SPACE, &format!("--name {name}")));
    let memory =
        |number| json!({"id": format!("m{number}"), "content": format!("memory {number}")});
    let edge = |number| json!({"from": format!("m{number}"), "to": format!("m{}", number / 2), "relation": "r"});
    laptop.write(
        "m.jsonl",
        String::from_iter((0..MEMORIES).map(|it| format!("{}\n", memory(it)))),
    );
    laptop.write(
        "e.jsonl",
        String::from_iter((0..MEMORIES).map(|it| format!("{}\n", edge(it)))),
    );
    laptop.run("import test --memories m.jsonl --edges e.jsonl");

    let primary = rig.led().await[0].primary;
    let mut push = laptop
        .command("sync push test")
        .stdout(Stdio::null())
        .spawn()
        .expect("it starts");
    let pid = Pid::from_child(&push);
    // A description waits for the slowest replica, and the push could end meanwhile. So it runs only in between.
    rig.wait("no association arrived", async || {
        kill_process(pid, Signal::STOP).expect("paused");
        let described = rig.client.describe_space(rig::SPACE).await;
        if described.is_ok_and(|it| it.edges > 0) {
            return Some(());
        }
        kill_process(pid, Signal::CONT).expect("resumed");
        None
    })
    .await;
    let index = rig.cluster.index_of(primary).expect("a node");
    rig.kill(index);
    push.kill().expect("it is killed");
    assert_eq!(
        push.wait().expect("it ends").code(),
        None,
        "the push had ended"
    );
    let pending = laptop.json("sync status test")["pending_edges"].as_u64();
    assert!(pending > Some(0), "the push had finished");

    laptop.run("sync push test");
    desk.run("sync pull test");
    rig.cluster.restart(index).await.expect("it starts");
    rig.equal(3).await;
    let all = hub.export("test");
    assert_eq!((&laptop.export("test"), &desk.export("test")), (&all, &all));
    let request = v1::ExportRequest {
        edges: true,
        ..Default::default()
    };
    let (mut stream, mut evidence) = (
        rig.client
            .space(rig::SPACE)
            .export(request)
            .await
            .expect("it starts"),
        Vec::new(),
    );
    while let Some(batch) = stream.next().await.expect("a batch") {
        evidence.extend(batch.edges.iter().map(|edge| edge.evidence));
    }
    assert_eq!(evidence, [1.0; MEMORIES]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_keeps_its_credentials_and_outlasts_the_cluster() {
    let laptop = Db::local();
    laptop.run(
        "cert create-ca --dir certs\n cert create-node --dir certs --name one --host 127.0.0.1",
    );
    for role in ["read", "write", "admin"] {
        let token = laptop.stdout(
            &format!("token create --token-file tokens --name {role} --role {role}"),
            0,
        );
        laptop.write(role, token);
    }
    let listen = ["listen", "peer-listen", "http-listen"]
        .map(|it| format!("--{it} 127.0.0.1:0"))
        .join(" ");
    let start = format!("start --data-dir node --tls-dir certs/one --token-file tokens {listen}");
    let mut node = laptop
        .command(&start)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("it starts");
    let clock = engram_cluster::os::seams(Default::default()).clock;
    let addresses =
        engram_demo::harness::wait::until(&*clock, rig::LIMIT, "no address", async || {
            serde_json::from_slice::<Value>(&std::fs::read(laptop.at("node/addresses.json")).ok()?)
                .ok()
        });
    let cluster = format!(
        "--endpoint {} --ca certs/ca.crt",
        addresses.await.expect("it listens")["client"]
    );
    let outcome = std::panic::catch_unwind(|| {
        laptop.run(&format!("space create s {cluster} --token-file admin"));
        let register = format!("sync register s --name laptop {cluster}");
        assert_eq!(laptop.error(&register, 4)["code"], "TOKEN_REQUIRED");
        assert_eq!(
            laptop.error(&format!("{register} --token-file read"), 4)["code"],
            "ROLE_TOO_LOW"
        );
        laptop.run(&format!(
            "{register} --token-file write\n remember s one --id a"
        ));
        assert_eq!(laptop.json("sync push s")["pushed_memories"], 1);
    });
    node.kill().and_then(|()| node.wait()).expect("it ends");
    assert!(outcome.is_ok());

    laptop.run("remember s two --id b");
    assert_eq!(laptop.json("sync status s")["pending_memories"], 1);
    let error = laptop.error("sync push s --deadline 2s", 3);
    assert!(
        error["next"]
            .to_string()
            .contains("goes on where it stopped"),
        "{error}"
    );
    let mut daemon = laptop
        .command("sync daemon s --deadline 2s")
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let lines = BufReader::new(daemon.stdout.take().expect("a pipe"))
        .lines()
        .take(2);
    let pause = |line: std::io::Result<String>| {
        serde_json::from_str::<Value>(&line.ok()?).ok()?["retry_millis"].as_u64()
    };
    let pauses = Vec::from_iter(lines.filter_map(pause));
    daemon.kill().and_then(|()| daemon.wait()).expect("it ends");
    assert!(
        matches!(pauses[..], [500..=1_000, 1_000..=2_000]),
        "{pauses:?}"
    );
}
