//! Certificates that expire and are renewed.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_cluster::seams::Clock;
use engram_core::storage::RocksOptions;
use engram_server::security::issue::{self, Issued, Validity};
use engram_server::server;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};

use crate::hosts::{Node, http_get, run, start, text, wait};

const DAY_MILLIS: i64 = 86_400_000;
const EXPIRY: &str = r#"engram_tls_certificate_expiry_timestamp_seconds{certificate="node"}"#;

/// Issued `offset` days from now.
pub fn validity(offset: i64, days: u32) -> Validity {
    let now = os::seams(RocksOptions::default()).clock.wall_millis();
    let now_millis = now.saturating_add_signed(offset * DAY_MILLIS);
    Validity { now_millis, days }
}

/// The TLS directory of a node.
struct Files {
    ca: Issued,
    directory: tempfile::TempDir,
}

impl Files {
    fn new(node: Validity) -> Self {
        let files = Self {
            ca: issue::ca(validity(0, 365)).unwrap(),
            directory: tempfile::tempdir().unwrap(),
        };
        files.write("ca.crt", &files.ca.certificate);
        files.write("cluster.key", "0123456789abcdef");
        files.renew(&files.ca, node);
        files
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn write(&self, name: &str, content: &str) {
        std::fs::write(self.path().join(name), content).unwrap();
    }

    fn renew(&self, ca: &Issued, validity: Validity) {
        let node = issue::node(&ca.key, "n", &["127.0.0.1".into()], validity).unwrap();
        self.write("node.crt", &node.certificate);
        self.write("node.key", &node.key);
    }

    async fn health(&self, node: &Node) -> serde_json::Value {
        let mut command = node.command("cluster health --wait -o json");
        run(command.arg("--ca").arg(self.path().join("ca.crt")))
            .await
            .json()
    }
}

async fn logged(node: &Node, message: &str) {
    wait(message, async || node.log().contains(message).then_some(())).await;
}

#[tokio::test]
async fn a_node_does_not_start_with_a_certificate_outside_its_validity() {
    for (offset, message) in [(-3, "expired at 2"), (3, "not valid before 2")] {
        let files = Files::new(validity(offset, 1));
        let mut command = start(
            &files.path().join("data"),
            &["--tls-dir", text(files.path())],
        );
        let ended = run(&mut command).await;
        ended.failed(3, message);
        ended.failed(3, "node.crt");
    }
}

#[tokio::test]
async fn expiry_is_announced_and_renewed_files_are_used_without_a_restart() {
    let soon = validity(0, 5);
    let files = Files::new(soon);
    let options = ["--tls-dir", text(files.path())];
    let first = Node::start(&options).await;
    let second = Node::start(&[&options[..], &["--join", first.address("peer")]].concat()).await;
    let expiry = (soon.now_millis / 1_000 + 5 * 86_400) as f64;
    assert_eq!(first.metric(EXPIRY).await, Some(expiry));
    logged(&first, "a TLS certificate expires at").await;
    let warnings = async |count: usize| {
        let health = files.health(&first).await;
        (health["warnings"].as_array()?.len() == count).then_some(())
    };
    wait("health did not warn of both nodes", async || {
        warnings(2).await
    })
    .await;

    // Halfway through a change of the CA, the old files stay in use.
    let ca = issue::ca(validity(0, 365)).unwrap();
    files.renew(&ca, validity(0, 100));
    logged(&first, "not signed by a CA in").await;
    assert_eq!(warnings(2).await, Some(()));

    files.write("ca.crt", &ca.certificate);
    for node in [&first, &second] {
        logged(node, "reloaded the TLS files").await;
    }
    wait("health still warned", async || warnings(0).await).await;
    assert!(first.metric(EXPIRY).await > Some(expiry));
    // A new node knows only the new CA, and replicates over connections in both directions.
    let third = Node::start(&[&options[..], &["--join", first.address("peer")]].concat()).await;
    assert_eq!(files.health(&third).await["healthy"], true);
}

#[tokio::test]
async fn failed_handshakes_are_counted_and_logged_at_a_bounded_rate() {
    let files = Files::new(validity(0, 100));
    let node = Node::start(&["--tls-dir", text(files.path())]).await;
    let client = issue::client(&files.ca.key, "app", validity(0, 1)).unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(&files.ca.certificate))
        .identity(Identity::from_pem(&client.certificate, &client.key));
    let peer_port = Channel::from_shared(format!("https://{}", node.address("peer")));
    let peer_port = peer_port.unwrap().tls_config(tls).unwrap();
    for _ in 0..20 {
        let mut health =
            tonic_health::pb::health_client::HealthClient::new(peer_port.connect_lazy());
        let request = tonic_health::pb::HealthCheckRequest::default();
        let status = health.check(request).await.unwrap_err();
        assert!(
            std::error::Error::source(&status).is_some(),
            "a service answered: {status}"
        );
    }
    // The node closes a connection before it counts the failure.
    let series = r#"engram_tls_handshake_failures_total{side="peer"}"#;
    let are_counted = async || (node.metric(series).await >= Some(20.0)).then_some(());
    wait("not all failures were counted", are_counted).await;
    let lines = node.log().matches("accepts only node certificates").count();
    assert!((1..10).contains(&lines), "{lines}");
}

#[tokio::test]
async fn client_certificates_stay_required_when_their_ca_file_disappears() {
    let files = Files::new(validity(0, 100));
    files.write("client-ca.crt", &files.ca.certificate);
    let client = issue::client(&files.ca.key, "app", validity(0, 1)).unwrap();
    files.write("client.crt", &client.certificate);
    files.write("client.key", &client.key);
    let node = Node::start(&["--tls-dir", text(files.path())]).await;
    std::fs::remove_file(files.path().join("client-ca.crt")).unwrap();
    logged(&node, "to stop requiring client certificates").await;
    let list = async |options: &str| {
        run(node
            .command(&format!("space list --ca ca.crt {options}"))
            .current_dir(files.path()))
        .await
    };
    list("--cert client.crt --key client.key").await.ok();
    assert_ne!(list("--deadline 1s").await.code, Some(0));
}

/// The system's clock, with a wall time that can be moved forward.
struct Shifted(Arc<dyn Clock>, AtomicU64);

#[async_trait::async_trait]
impl Clock for Shifted {
    fn wall_millis(&self) -> u64 {
        self.0.wall_millis() + self.1.load(Ordering::Relaxed)
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    async fn sleep(&self, duration: Duration) {
        self.0.sleep(duration).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_certificate_has_expired_is_not_ready() {
    let files = Files::new(validity(0, 1));
    let mut seams = os::seams(RocksOptions::default());
    let clock = Arc::new(Shifted(seams.clock, AtomicU64::new(0)));
    seams.clock = clock.clone();
    let free = || Some("127.0.0.1:0".to_owned());
    let args = StartArgs {
        data_dir: Some(files.path().join("data")),
        tls_dir: Some(files.path().into()),
        listen: free(),
        peer_listen: free(),
        http_listen: free(),
        ..StartArgs::default()
    };
    let server = Box::pin(server::start(args.resolve().unwrap(), seams))
        .await
        .unwrap();
    let readiness = async || http_get(&server.addresses().http, "/readyz").await;
    wait("the node was not ready", async || {
        readiness().await.contains(" 200 ").then_some(())
    })
    .await;
    clock.1.store(2 * DAY_MILLIS as u64, Ordering::Relaxed);
    let answer = readiness().await;
    assert!(
        answer.contains(" 503 ") && answer.contains("expired at"),
        "{answer}"
    );
    server.stop().await;
}

#[tokio::test]
async fn a_wrong_tls_setting_is_named_at_once() {
    let [files, foreign] = [(); 2].map(|()| Files::new(validity(0, 100)));
    let secure = Node::start(&["--tls-dir", text(files.path())]).await;
    let plain = Node::start(&[]).await;
    let cases = [
        (&secure, None, "requires TLS"),
        (&secure, Some(&foreign), "is not trusted"),
        (&plain, Some(&files), "does not use TLS"),
    ];
    for (node, trusted, cause) in cases {
        // With retries, the command would outlast the test's limit.
        for line in [
            "space list --deadline 10m",
            "remember s text --deadline 10m",
            "cluster health --wait --wait-limit 10m",
        ] {
            let mut command = node.command(line);
            if let Some(files) = trusted {
                command.arg("--ca").arg(files.path().join("ca.crt"));
            }
            let ended = run(&mut command).await;
            ended.failed(4, cause);
            ended.failed(4, "--ca");
            assert!(!ended.stderr.contains("unknown whether"), "{ended:?}");
        }
    }
    let response = http_get(secure.address("client"), "/openapi.json").await;
    assert!(
        response.contains(" 400 ") && response.contains("TLS_NOT_CONFIGURED"),
        "{response}"
    );
}
