//! Backups to an object store that fails. Every command has dummy keys and a loopback endpoint.

use std::sync::Arc;

use axum::http::{Method, StatusCode};
use engram_platform::tls::provider;
use engram_server::security::issue;
use rustix::process::{Pid, Signal, kill_process};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::process::{Child, Command};

use crate::hosts::certificates::validity;
use crate::hosts::store::{Fault, Store};
use crate::hosts::{Ended, Node, run, wait};
use crate::promises::restore::{IDENTITY, RECIPIENT};

const UNAVAILABLE: Fault = Fault::Status(StatusCode::SERVICE_UNAVAILABLE);

struct Rig {
    node: Node,
    store: Store,
}

impl Rig {
    /// A node with one memory, and the backup `first` of it.
    async fn new() -> Self {
        let (node, store) = (Node::start(&[]).await, Store::start().await);
        run(&mut node.command("space create s --dimension 2 --partitions 1 --replicas 1"))
            .await
            .ok();
        run(&mut node.command("remember s text --id a")).await.ok();
        let rig = Self { node, store };
        rig.create("first").await.ok();
        rig
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.node.command(line);
        command.envs([
            ("AWS_ACCESS_KEY_ID", "dummy"),
            ("AWS_SECRET_ACCESS_KEY", "dummy"),
            ("AWS_ALLOW_HTTP", "true"),
            (
                "AWS_ENDPOINT_URL",
                format!("http://{}", self.store.address).as_str(),
            ),
        ]);
        command
    }

    async fn create(&self, id: &str) -> Ended {
        run(&mut self.command(&format!("backup create s3://b/p --id {id}"))).await
    }

    /// Starts a command and returns once it holds its lock and waits for a chunk or a manifest.
    async fn stalled(&self, line: &str) -> Child {
        self.store.contents.lock().stalled = 0;
        self.store
            .fail(|_, key| key.contains("backups/").then_some(Fault::Stall));
        let child = self.command(line).spawn().unwrap();
        let is_stalled = async || (self.store.contents.lock().stalled > 0).then_some(());
        wait("no request stalled", is_stalled).await;
        self.store.recover();
        child
    }
}

fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_raw(child.id().unwrap() as i32).unwrap(), signal).unwrap();
}

#[tokio::test]
async fn an_outage_and_stalled_requests_are_retried() {
    let rig = Rig::new().await;
    let mut failures = 0..7;
    rig.store.fail(move |method, _| {
        (method == Method::DELETE && failures.next().is_some()).then_some(UNAVAILABLE)
    });
    let ended = rig.create("second").await.ok();
    assert_eq!(rig.store.locks(), 0);
    assert!(
        ended.stderr.contains("503 Service Unavailable); retrying"),
        "{ended:?}"
    );

    let mut stalls = vec![(Method::PUT, "backups/"), (Method::DELETE, "locks/")];
    rig.store.fail(move |method, key| {
        let found = stalls
            .iter()
            .position(|(it, part)| it == method && key.contains(part))?;
        stalls.remove(found);
        Some(Fault::Stall)
    });
    run(rig
        .command("backup create s3://b/p --id third")
        .env("AWS_TIMEOUT", "1s"))
    .await
    .ok();
    assert_eq!(rig.store.contents.lock().stalled, 2);
    assert_eq!(rig.store.locks(), 0);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_lock_that_stays_is_reported_and_ends_with_its_process() {
    let rig = Rig::new().await;
    rig.store
        .fail(|method, _| (method == Method::DELETE).then_some(UNAVAILABLE));
    let ended = run(rig
        .command("backup list s3://b/p")
        .env("AWS_MAX_ATTEMPTS", "1"))
    .await
    .ok();
    assert!(
        ended.stderr.contains("engram backup unlock s3://b/p"),
        "{ended:?}"
    );
    rig.store.recover();
    rig.create("second").await.ok();

    let mut running = rig.stalled("backup verify s3://b/p").await;
    rig.create("third")
        .await
        .failed(4, "locked by another command");
    running.kill().await.unwrap();
    rig.create("third").await.ok();

    let elsewhere = r#"{"scope":"another machine","pid":2000000000}"#;
    rig.store
        .contents
        .lock()
        .objects
        .insert("p/locks/reading-0".into(), elsewhere.into());
    rig.create("fourth").await.failed(4, "engram backup unlock");
}

#[tokio::test]
async fn an_interrupted_command_releases_its_lock() {
    let rig = Rig::new().await;
    for (line, sent, code) in [
        ("backup verify s3://b/p", Signal::INT, 130),
        ("backup create s3://b/p --id second", Signal::TERM, 143),
        ("restore s3://b/p --space s --as t", Signal::TERM, 143),
    ] {
        let running = rig.stalled(line).await;
        assert_eq!(rig.store.locks(), 1);
        signal(&running, sent);
        let ended = Ended::of(running).await;
        assert_eq!(rig.store.locks(), 0, "{line}");
        ended.failed(code, "interrupted");
    }
}

#[tokio::test]
async fn credentials_that_may_not_delete_back_up_repeatedly() {
    let rig = Rig::new().await;
    rig.store.fail(|method, _| {
        (method == Method::DELETE).then_some(Fault::Status(StatusCode::FORBIDDEN))
    });
    for id in ["second", "third"] {
        rig.create(id).await.ok();
    }
    let unlocked = run(&mut rig.command("backup unlock s3://b/p -o json"))
        .await
        .json();
    assert_eq!(unlocked["locks_removed"], 0);
    rig.store.recover();
    rig.create("fourth").await.ok();
    assert_eq!(rig.store.locks(), 0);
}

#[tokio::test]
async fn an_unreachable_store_is_not_reported_as_damage() {
    let rig = Rig::new().await;
    for part in ["chunks/", "backups/"] {
        rig.store
            .fail(move |_, key| key.contains(part).then_some(UNAVAILABLE));
        for line in ["backup verify s3://b/p", "restore s3://b/p --dry-run"] {
            let ended = run(rig.command(line).env("AWS_MAX_ATTEMPTS", "1")).await;
            ended.failed(3, "credentials: the environment");
        }
    }
}

#[tokio::test]
async fn the_region_of_the_bucket_is_followed_and_the_identity_reported() {
    let rig = Rig::new().await;
    rig.store.contents.lock().region = Some("eu-north-1");
    let listed = run(&mut rig.command("backup list s3://b/p -o json"))
        .await
        .json();
    assert_eq!(listed["credentials"], "the environment (AWS_ACCESS_KEY_ID)");
    assert!(
        rig.create("second")
            .await
            .ok()
            .stderr
            .contains("AWS credentials: the environment")
    );
}

/// Serves `store` over TLS; returns the endpoint and the CA's certificate.
async fn with_tls(store: &Store) -> (String, String) {
    let ca = issue::ca(validity(0, 1)).unwrap();
    let leaf = issue::node(&ca.key, "store", &["127.0.0.1".into()], validity(0, 1)).unwrap();
    let chain = vec![CertificateDer::from_pem_slice(leaf.certificate.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(leaf.key.as_bytes()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let acceptor =
        tokio_rustls::TlsAcceptor::from(Arc::new(config.with_single_cert(chain, key).unwrap()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (endpoint, target) = (
        format!("https://{}", listener.local_addr().unwrap()),
        store.address.clone(),
    );
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (accepting, target) = (acceptor.accept(stream), target.clone());
            tokio::spawn(async move {
                let mut inner = tokio::net::TcpStream::connect(target).await?;
                tokio::io::copy_bidirectional(&mut accepting.await?, &mut inner).await
            });
        }
    });
    (endpoint, ca.certificate)
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_system_without_ca_certificates_needs_a_bundle_only_for_https() {
    let rig = Rig::new().await;
    let (endpoint, ca) = with_tls(&rig.store).await;
    let empty = tempfile::tempdir().unwrap();
    let list = || {
        let mut command = rig.command("backup list s3://b/p");
        command
            .env("SSL_CERT_FILE", "/dev/null")
            .env("SSL_CERT_DIR", empty.path());
        command
    };
    run(&mut list()).await.ok();
    run(list().env("AWS_ENDPOINT_URL", &endpoint))
        .await
        .failed(3, "ca-certificates");

    let bundle = rig.node.directory.path().join("bundle.pem");
    let trusting = async |pem: &str| {
        std::fs::write(&bundle, pem).unwrap();
        run(list()
            .env("AWS_ENDPOINT_URL", &endpoint)
            .env("AWS_CA_BUNDLE", &bundle))
        .await
    };
    trusting(&ca).await.ok();
    trusting("").await.failed(2, "no valid PEM certificate");
    let other = issue::ca(validity(0, 1)).unwrap();
    trusting(&other.certificate)
        .await
        .failed(3, "invalid peer certificate");
}

#[tokio::test]
async fn an_encrypted_backup_in_a_bucket_outlasts_a_split() {
    let (node, store) = (Node::start(&[]).await, Store::start().await);
    let rig = Rig { node, store };
    let json = async |line: &str| {
        let ended = run(&mut rig.command(&format!("{line} --output json")))
            .await
            .ok();
        serde_json::from_str::<serde_json::Value>(&ended.stdout).expect("JSON")
    };
    json("space create diary --dimension 2 --partitions 2 --replicas 1").await;
    for number in 0..8 {
        json(&format!("remember diary rendezvous --id tuesday{number}")).await;
    }
    json("branch create diary winter").await;
    json("forget diary@winter tuesday3").await;
    // The backup waits for its first chunk to be stored, and the space is split meanwhile.
    let mut split = Some(rig.command("space alter diary --partitions 4"));
    rig.store.fail(move |method, key| {
        let mut split = split.take_if(|_| method == Method::PUT && key.contains("chunks/"))?;
        assert!(split.as_std_mut().output().unwrap().status.success());
        None
    });
    let saved = json(&format!(
        "backup create s3://b/p --parallel 1 --recipient {RECIPIENT}"
    ))
    .await;
    assert_eq!(
        saved["spaces"][0]["partitions"].as_array().map(Vec::len),
        Some(4)
    );
    let objects = rig.store.contents.lock().objects.clone();
    for (key, object) in objects {
        let text = format!("{key} {}", String::from_utf8_lossy(&object));
        let readable = ["diary", "rendezvous", "tuesday", "winter"];
        assert!(!readable.iter().any(|it| text.contains(it)), "{key}");
    }

    let identity = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(identity.path(), IDENTITY).unwrap();
    let identity = identity.path().display();
    json(&format!(
        "restore s3://b/p --identity {identity} --space diary --as copy"
    ))
    .await;
    for (line, count) in [("copy", 8), ("copy@winter", 7)] {
        let listed = json(&format!("list {line} --all")).await;
        assert_eq!(
            listed["memories"].as_array().map(Vec::len),
            Some(count),
            "{line}"
        );
    }
}
