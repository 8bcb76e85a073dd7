//! Tenants that are slow, idle or over their quota, and what the command line tells them.

use std::time::Duration;

use engram_client::{Registration, types as v1};
use futures::{StreamExt as _, stream};
use prost::Message as _;
use tonic::transport::Channel;

use super::{FOREIGN, OWN, Tenants, key, memory, wire};
use crate::db::Db;

/// Longer than a node's lease on keys, which it renews only while they are used.
const BEYOND_THE_LEASE: Duration = Duration::from_millis(1_700);

fn with_key<T>(message: T, secret: &str) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    let value = format!("Bearer {secret}").parse().expect("ASCII");
    request.metadata_mut().insert("authorization", value);
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_outlasts_a_slow_message_and_a_slow_reader() {
    const MEMORIES: usize = 8;
    let tenants = Tenants::start(1, &[]).await;
    let secret = tenants.secret(key("app", v1::KeyRole::Read, &[OWN])).await;
    let address = tenants.address(0);

    let count = v1::CountRequest {
        space: OWN.into(),
        ..Default::default()
    };
    let late = stream::iter([count.encode_to_vec()]).then(|message| async {
        tokio::time::sleep(BEYOND_THE_LEASE).await;
        message
    });
    let counted = wire::send((address, "/engram.v1.Lookup/Count"), Some(&secret), late).await;
    let answer = counted.expect("admitted").message().await;
    assert!(answer.expect("answered").is_some());

    // More pages than fit between the node and a reader that pauses.
    let text = ".".repeat(700_000);
    for number in 0..MEMORIES {
        let space = tenants.root.space(OWN);
        let stored = space.remember(memory(&number.to_string(), &text)).await;
        stored.expect("stored");
    }
    let channel = Channel::from_shared(format!("http://{address}")).expect("an address");
    let channel = channel.initial_stream_window_size(65_535).connect_lazy();
    let request = v1::ExportRequest {
        space: OWN.into(),
        memories: true,
        ..Default::default()
    };
    let mut client = v1::memories_client::MemoriesClient::new(channel);
    let export = client.export(with_key(request, &secret)).await;
    let (mut batches, mut exported) = (export.expect("it begins").into_inner(), 0);
    tokio::time::sleep(BEYOND_THE_LEASE + Duration::from_secs(1)).await;
    while let Some(batch) = batches.message().await.expect("the key is still valid") {
        exported += batch.memories.len();
    }
    assert_eq!(exported, MEMORIES + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_that_sends_nothing_keeps_no_other_from_loading() {
    let tenants = Tenants::start(1, &[]).await;
    let secret = tenants.secret(key("app", v1::KeyRole::Write, &[OWN])).await;
    let target = (tenants.address(0), "/engram.v1.Memories/Import");
    let idle = wire::grpc(target, Some(&secret), Vec::new(), true).await;
    let _idle = idle.expect("it opens");

    let request = v1::CreateSpaceRequest {
        name: format!("{FOREIGN}-2"),
        ..Default::default()
    };
    let created = tenants.root.create_space(request).await.expect("created");
    let space = tenants.root.space(&created.name);
    let mut load = crate::load::held(&space, 1).await.expect("it is held");
    let sent = load.send(vec![memory("a", "text")], Vec::new()).await;
    sent.expect("sent");
    load.commit(|_| {}).await.expect("loaded");
    assert!(space.get("a").await.expect("read").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_changes_of_tenants_cannot_push_those_of_operators_out_of_the_audit_log() {
    let tenants = Tenants::start(1, &[]).await;
    let admin = key("app", v1::KeyRole::Admin, &["team-a/*"]);
    let secret = tenants.secret(admin).await;
    let client = tenants.client(0, &secret).build().expect("a client");
    client.drop_space(OWN).await.expect("dropped");
    let directory = tenants.cluster.data_dir(0).join("audit");
    let has_tenant = |name: &str| {
        std::fs::read_to_string(directory.join(name)).is_ok_and(|it| it.contains("\"key:app\""))
    };
    let files = async || {
        Some(["changes.jsonl", "tenant-changes.jsonl"].map(has_tenant))
            .filter(|it| it.contains(&true))
    };
    assert_eq!(tenants.wait("it is logged", files).await, [false, true]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_over_quota_can_remove_and_keeps_trying_to_add() {
    let tenants = Tenants::start(1, &[]).await;
    let (hub, directory) = (&tenants.root, tempfile::tempdir().expect("a directory"));
    let edge = |relation: &str| v1::PutEdgeRequest {
        edge: Some(v1::EdgeWrite {
            from: "m".into(),
            to: "n".into(),
            relation: relation.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let remote = hub.space(OWN);
    remote.remember(memory("n", "")).await.expect("stored");
    remote.put_edge(edge("old")).await.expect("stored");
    let local = engram_node::open(directory.path()).await.expect("it opens");
    let (device, sync) = (local.space(OWN), local.space(OWN).sync());
    let registering = sync.register(hub, Registration::new("laptop"));
    Box::pin(registering).await.expect("registered");
    Box::pin(sync.all(hub)).await.expect("synced");
    let quota = v1::SetQuotaRequest {
        space: OWN.into(),
        memories: None,
        bytes: Some(1),
    };
    hub.set_quota(quota).await.expect("set");

    let removal = v1::DissociateRequest {
        edge: Some(v1::EdgeRef {
            from: "m".into(),
            to: "n".into(),
            relation: "old".into(),
        }),
        ..Default::default()
    };
    device.dissociate(removal).await.expect("removed");
    Box::pin(sync.push(hub)).await.expect("a removal is taken");
    assert_eq!(hub.describe_space(OWN).await.expect("described").edges, 0);

    device.put_edge(edge("new")).await.expect("stored");
    let (rounds, mut reported) = tokio::sync::mpsc::unbounded_channel();
    let keeping = Box::pin(sync.keep_in_sync(hub, None, move |it| drop(rounds.send(it))));
    let round = tokio::select! {
        error = keeping => panic!("it gave up: {error}"),
        round = reported.recv() => round.expect("a round"),
    };
    let (error, _) = round.expect_err("an addition is refused");
    assert_eq!(error.code, "QUOTA_EXCEEDED");
    assert!(error.message.contains("this write could add "), "{error}");
    local.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_line_fits_its_words_to_a_limited_key() {
    let tenants = Tenants::start(1, &[]).await;
    let admin = key("app", v1::KeyRole::Admin, &["team-a/*"]);
    let secret = tenants.secret(admin).await;
    let db = Db {
        target: ("ENGRAM_ENDPOINT", tenants.address(0).to_owned()),
        ..Db::local()
    };
    let printed = |line: &str| {
        let mut command = db.command(&format!("{line} --output table"));
        let output = command.env("ENGRAM_TOKEN", &secret).output();
        let output = output.expect("it runs");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8")
    };
    let (status, bench) = (printed("cluster status"), printed("bench"));
    assert!(status.contains("led by node 1\n"), "{status}");
    assert!(bench.contains("a --prefix within its spaces"), "{bench}");
}
