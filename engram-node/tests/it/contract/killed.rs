//! Replicas that a release left at different positions of their logs must become equal.
//!
//! `golden/VERSION/killed` has three such nodes (`scripts/freeze_killed_replicas.py`). The third applies now what the
//! others applied in that release, so their digests differ if the rules for an old entry have changed.

use std::net::UdpSocket;
use std::path::Path;

use engram_client::Client;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use engram_server::server;
use futures::future::join_all;
use serde_json::json;

use crate::contract::data_directory::{
    LIMIT, client, comparable, config, digests, start_with, verified,
};
use crate::contract::{copy, frozen, read};
use crate::cypher::support::Ask as _;

const NODES: usize = 3;

/// The cluster map has these addresses.
fn peer_address(release: &Path, node: usize) -> String {
    let version = frozen::version(release);
    let numbers = Vec::from_iter(version.split('.').map(|it| it.parse::<u8>().unwrap()));
    format!("127.{}.{}.{node}:7401", 100 + numbers[0], numbers[1])
}

/// The prepared transaction has ended on all partitions, in one way.
async fn assert_bank_is_whole(client: &Client) {
    let bank = client.space("bank");
    bank.run("MATCH (a:Account) SET a.balance = a.balance + 1")
        .await;
    let total = bank.rows("MATCH (a:Account) RETURN count(a), sum(a.balance)");
    assert_eq!(total.await, json!([[8, 808]]));
}

/// A node beside a peer of 0.4 must not start. Like such a peer, a plain gRPC server answers any greeting with HTTP/2.
async fn assert_refused_beside_an_old_peer(release: &Path, directory: &Path) {
    let listener = tokio::net::TcpListener::bind(peer_address(release, 2)).await;
    let incoming = tonic::transport::server::TcpIncoming::from(listener.expect("the address"));
    let old = tonic::transport::Server::builder().add_routes(tonic::service::Routes::default());
    let config = config(directory, &peer_address(release, 1), Vec::new());
    let started = tokio::select! {
        started = Box::pin(server::start(config, os::seams(RocksOptions::default()))) => started,
        ended = old.serve_with_incoming(incoming) => panic!("{ended:?}"),
    };
    let refusal = started.err().expect("a refusal").to_string();
    assert!(
        refusal.contains(&peer_address(release, 2)) && refusal.contains("stop all nodes"),
        "{refusal}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_replicas_reach_equal_digests_and_end_their_prepared_transaction() {
    let clock = os::seams(RocksOptions::default()).clock;
    for release in frozen::releases_from("0.4.0") {
        // Another checkout on this machine may run this test too.
        let turn = until(&*clock, LIMIT, "the addresses are in use", async || {
            UdpSocket::bind(peer_address(&release, NODES + 1)).ok()
        });
        let _turn = turn.await.expect("in time");
        let scratch = tempfile::tempdir().expect("a directory");
        copy(&release.join("killed"), scratch.path());
        if frozen::version(&release) == "0.4.0" {
            assert_refused_beside_an_old_peer(&release, &scratch.path().join("node-1")).await;
        }
        let starts = (1..=NODES).map(|node| {
            let directory = scratch.path().join(format!("node-{node}"));
            start_with(config(
                &directory,
                &peer_address(&release, node),
                Vec::new(),
            ))
        });
        let servers = join_all(starts).await;
        let client = client(&servers[0]);

        assert_bank_is_whole(&client).await;
        let equal = until(&*clock, LIMIT, "the replicas differ", async || {
            let partitions = verified(&client).await?;
            let is_whole = partitions.iter().all(|it| {
                it.replicas.len() == NODES && it.replicas.iter().all(|it| it.error.is_empty())
            });
            digests(&client).await.filter(|_| is_whole)
        });
        let found = comparable(&client, &equal.await.expect("in time")).await;
        for wanted in comparable(&client, &read(&release.join("killed/digests"))).await {
            assert!(found.contains(&wanted), "no {wanted} in {found:#?}");
        }
        // A node rebuilds a replica that differs, which would hide the difference.
        for server in &servers {
            let status = self::client(server).status().await.expect("a status");
            assert_eq!(status.verification_events, []);
        }
        for server in servers {
            server.stop().await;
        }
    }
}
