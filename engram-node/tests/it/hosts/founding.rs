//! A node that waits for its initial members.

use std::path::Path;

use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_core::storage::{Batch, Durability, Family, RocksOptions};
use engram_server::server;

use crate::hosts::{run, start};

/// Starts a node in this process, and gives the start up once the node asks for its founder.
async fn wait_and_stop(data: &Path) {
    let founder = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let free = || Some("127.0.0.1:0".to_owned());
    let args = StartArgs {
        data_dir: Some(data.into()),
        initial_members: Some(vec![founder.local_addr().unwrap().to_string()]),
        listen: free(),
        peer_listen: free(),
        http_listen: free(),
        ..StartArgs::default()
    };
    let seams = os::seams(RocksOptions::default());
    let starting = Box::pin(server::start(args.resolve().unwrap(), seams));
    tokio::select! {
        ended = starting => panic!("it did not wait: {:?}", ended.err()),
        asked = founder.accept() => drop(asked.unwrap()),
    }
}

/// The runtime has one thread, so no task of the node runs between the stop and the opening.
#[tokio::test]
async fn no_task_holds_the_store_of_a_node_that_stops_waiting() {
    let data = tempfile::tempdir().unwrap();
    wait_and_stop(data.path()).await;
    let disk = os::seams(RocksOptions::default()).disk;
    assert!(disk.open_store(&data.path().join("store")).is_ok());
}

#[tokio::test]
async fn a_directory_that_is_pledged_to_a_founder_founds_no_cluster() {
    let data = tempfile::tempdir().unwrap();
    wait_and_stop(data.path()).await;
    let disk = os::seams(RocksOptions::default()).disk;
    let store = disk.open_store(&data.path().join("store")).unwrap();
    let mut batch = Batch::new();
    batch.put(Family::Metadata, &b"\x00pledge"[..], vec![7; 16]);
    store.write(batch, Durability::Sync).unwrap();
    drop(store);
    let ended = run(&mut start(data.path(), &[])).await;
    assert!(
        ended.code != Some(0) && ended.stderr.contains("has agreed to join another"),
        "{ended:?}"
    );
}
