//! Changing the token file and the cluster key of running nodes.

use std::fs;

use engram_api::tokens::{self, Role};

use super::{OWN, ROOT_TOKEN, Tenants};
use crate::cypher::support::Ask as _;
use crate::hosts::http_get;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_token_file_applies_at_once_unless_it_is_unusable() {
    let tenants = Tenants::start(1, &[]).await;
    let (file, next) = (
        tenants.directory.path().join("tokens"),
        tenants.client(0, "dummy-next").build().unwrap(),
    );
    let lines = [("root", ROOT_TOKEN), ("next", "dummy-next")]
        .map(|it| tokens::line(it.0, Role::Admin, it.1));
    assert_eq!(next.list_spaces().await.unwrap_err().code, "TOKEN_UNKNOWN");
    fs::write(&file, lines.join("\r\n")).unwrap();
    tenants
        .wait("the new token works", async || {
            next.list_spaces().await.ok()
        })
        .await;

    let log = tenants.cluster.data_dir(0).with_extension("log");
    for (content, reason) in [
        ("root admin", "expected three fields"),
        ("", "it has no token"),
    ] {
        fs::write(&file, content).unwrap();
        let has_warned = async || {
            fs::read_to_string(&log)
                .ok()?
                .contains(reason)
                .then_some(())
        };
        tenants.wait(reason, has_warned).await;
        next.list_spaces().await.unwrap();
    }

    let space = tenants.root.space(OWN);
    let endless = space.error("UNWIND range(1, 1000000000000) AS i RETURN count(toString(i))");
    let withdraw = async {
        let runs = async || next.transactions(OWN).await.ok()?.transactions.pop();
        tenants.wait("the statement runs", runs).await;
        fs::write(&file, &lines[1]).unwrap();
    };
    assert_eq!(tokio::join!(endless, withdraw).0.code, "KEY_REVOKED");
    assert_eq!(
        tenants.root.list_spaces().await.unwrap_err().code,
        "TOKEN_UNKNOWN"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_key_changes_node_by_node_without_a_refused_datagram() {
    let (old, new) = ("dummy-cluster-key-old", "dummy-cluster-key-new");
    let keys = tempfile::tempdir().unwrap();
    let key = |node: usize, suffix: &str| keys.path().join(format!("{node}.key{suffix}"));
    let (directory, seams) = (
        tempfile::tempdir().unwrap(),
        super::os::seams(super::RocksOptions::default()),
    );
    let binary = std::path::Path::new(env!("CARGO_BIN_EXE_engram"));
    let mut cluster = super::LocalCluster::new(
        binary,
        directory.path(),
        2,
        super::Fate::Bound,
        seams.clock.clone(),
    );
    for node in 0..2 {
        fs::write(key(node, ""), old).unwrap();
        let options = vec![format!("--cluster-key-file={}", key(node, "").display())];
        cluster = cluster.with_node(node, "127.0.0.1:0", options);
    }
    let rig = crate::rig::start(cluster, directory, seams, 1).await;
    let forged = async || {
        let metrics = http_get(&rig.cluster.addresses(1).unwrap().http, "/metrics").await;
        let prefix = "engram_membership_datagrams_refused_total{why=\"forged\"} ";
        metrics
            .lines()
            .find_map(|it| it.strip_prefix(prefix)?.parse::<u64>().ok())
            .unwrap()
    };
    let reloads = |node| {
        let log = fs::read_to_string(rig.cluster.data_dir(node).with_extension("log")).unwrap();
        log.matches("reloaded the cluster key").count()
    };
    let steps = [
        (".new", Some(new)),
        (".old", Some(old)),
        ("", Some(new)),
        (".old", None),
        (".new", None),
    ];
    for (suffix, content) in steps {
        for node in 0..2 {
            let (before, file) = (reloads(node), key(node, suffix));
            content
                .map_or_else(|| fs::remove_file(&file), |it| fs::write(&file, it))
                .unwrap();
            rig.wait("the key was not reloaded", async || {
                (reloads(node) > before).then_some(())
            })
            .await;
        }
    }
    assert_eq!(forged().await, 0);
    fs::write(key(0, ""), old).unwrap();
    rig.wait("the old key still opened", async || {
        (forged().await > 0).then_some(())
    })
    .await;
}
