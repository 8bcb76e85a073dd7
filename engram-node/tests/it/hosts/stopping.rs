//! Signals during a start and under load, and a data directory that goes away.

use std::cell::RefCell;
use std::time::Duration;

use engram_client::{Client, types as v1};
use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::hosts::{Ended, LIMIT, Node, engram, http_get, run, start, text, wait};

#[tokio::test]
async fn a_signal_during_a_start_ends_the_node_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    run(&mut engram(&[
        "space",
        "create",
        "s",
        "--local",
        text(&data),
    ]))
    .await
    .ok();
    // A thread is inside RocksDB at the end of the process in about one round of ten.
    for round in 0..40 {
        let mut child = start(&data, &[]).spawn().unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap()).lines();
        let starting = async {
            while !log
                .next_line()
                .await
                .unwrap()
                .unwrap()
                .contains("group runs")
            {}
        };
        tokio::time::timeout(LIMIT, starting).await.unwrap();
        tokio::time::sleep(Duration::from_millis(round % 3)).await;
        let pid = Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        Ended::of(child).await.ok();
    }
    run(&mut engram(&[
        "remember",
        "s",
        "text",
        "--local",
        text(&data),
    ]))
    .await
    .ok();
}

#[tokio::test]
async fn a_signal_under_load_ends_the_node_in_order_and_loses_no_write() {
    const CALLERS: usize = 16;
    let node = Node::start(&[]).await;
    run(&mut node.command("space create s --keywords"))
        .await
        .ok();
    let client = Client::builder().endpoints([node.address("client").to_owned()]);
    let space = client.build().unwrap().with_deadline(LIMIT).space("s");
    let added = RefCell::new(Vec::new());
    // Splitting a document is blocking work.
    let call = async |caller: usize| {
        for round in 0.. {
            let id = format!("{caller}-{round}");
            let request = v1::AddRequest {
                documents: vec![v1::Document {
                    id: id.clone(),
                    text: "The tide turns at Port Ellen. ".repeat(200),
                    ..Default::default()
                }],
                ..Default::default()
            };
            if Box::pin(space.add(request)).await.is_err() {
                return;
            }
            added.borrow_mut().push(id);
        }
    };
    let stop = async {
        let is_busy = async || (added.borrow().len() > CALLERS).then_some(());
        wait("nothing is added", is_busy).await;
        let pid = Pid::from_raw(node.process.id().unwrap().cast_signed()).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        Ended::of(node.process).await.ok();
    };
    let mut stop = Box::pin(stop);
    tokio::select! {
        _ = join_all((0..CALLERS).map(&call)) => stop.await,
        () = &mut stop => {}
    }
    let log = std::fs::read_to_string(node.directory.path().join("log")).unwrap();
    assert!(!log.contains("panicked"), "{log}");
    let data = node.directory.path().join("data");
    let ids = added.take();
    run(engram(&["get", "s", "--local", text(&data)]).args(ids))
        .await
        .ok();
}

#[tokio::test]
async fn a_node_whose_directory_is_gone_refuses_calls_and_is_not_ready() {
    let node = Node::start(&[]).await;
    run(&mut node.command("space create s")).await.ok();
    let readiness = async || http_get(node.address("http"), "/readyz").await;
    wait("the node is not ready", async || {
        readiness().await.contains(" 200 ").then_some(())
    })
    .await;
    let data = node.directory.path().join("data");
    std::fs::rename(&data, node.directory.path().join("moved")).unwrap();
    let ended = run(&mut node.command("remember s text")).await;
    ended.failed(4, "DIRECTORY_GONE");
    assert!(readiness().await.contains("deleted, moved or replaced"));
}
