//! Rate limits, quotas, and what the audit log says of them.

use engram_client::types as v1;
use engram_core::device_sync::DeviceId;
use serde_json::{Value, json};

use super::{FOREIGN, OWN, Tenants, key, memory, wire};

const COUNT: &str = "/engram.v1.Lookup/Count";

/// The current file of a kind, once it has a line with this text.
async fn audit(tenants: &Tenants, kind: &str, text: &str) -> String {
    let path = tenants
        .cluster
        .data_dir(0)
        .join(format!("audit/{kind}.jsonl"));
    let read = async || {
        std::fs::read_to_string(&path)
            .ok()
            .filter(|it| it.contains(text) && it.ends_with('\n'))
    };
    tenants.wait(text, read).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rates_refuse_with_the_time_to_retry() {
    let tenants = Tenants::start(1, &[]).await;
    let (address, write) = (tenants.address(0), v1::KeyRole::Write);
    let limited = tenants
        .secret(v1::CreateKeyRequest {
            rate: 2,
            ..key("slow", write, &[OWN])
        })
        .await;
    let devices = tenants
        .secret(v1::CreateKeyRequest {
            device_rate: 1,
            ..key("devices", write, &[OWN])
        })
        .await;
    let request = json!({ "space": OWN });
    let refused = async || {
        Some(wire::http((address, COUNT), Some(&limited), &request).await)
            .filter(|it| it.0.contains(" 429 "))
    };
    let (head, reply) = tenants.wait("a call is refused", refused).await;
    assert!(head.contains("retry-after: 1\r\n"), "{head}");
    assert_eq!(reply["error"]["code"], "RATE_LIMITED");
    assert!(
        (1..=500).contains(
            &reply["error"]["retry_after_millis"]
                .as_u64()
                .expect("a time")
        )
    );
    // The client waits as it is told, without its budget of retries.
    let client = tenants
        .client(0, &limited)
        .retry_budget(1)
        .build()
        .expect("a client");
    client
        .space(OWN)
        .remember(memory("paced", ""))
        .await
        .expect("stored");
    audit(&tenants, "limits", "key:slow").await;

    let pull = async |device| {
        let record = engram_proto::convert::encode_record(&DeviceId::new([device; 16]));
        let request = prost::Message::encode_to_vec(&v1::SyncRequest {
            space: OWN.into(),
            record,
        });
        let pulled = wire::grpc(
            (address, "/engram.v1.Sync/Pull"),
            Some(&devices),
            vec![request],
            false,
        )
        .await;
        wire::code(&pulled.expect_err("the record is incomplete"))
    };
    tenants
        .wait("the device is refused", async || {
            (pull(1).await == "RATE_LIMITED").then_some(())
        })
        .await;
    assert_ne!(pull(2).await, "RATE_LIMITED");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_refuses_growth_and_allows_removal() {
    let tenants = Tenants::start(1, &[]).await;
    let set = async |memories, bytes| {
        let request = v1::SetQuotaRequest {
            space: OWN.into(),
            memories: Some(memories),
            bytes: Some(bytes),
        };
        tenants.root.set_quota(request).await.expect("set");
    };
    let space = tenants.root.space(OWN);
    let is_stored = async |id: &str, content: &str| match space.remember(memory(id, content)).await
    {
        Ok(_) => true,
        Err(error) if error.code == "QUOTA_EXCEEDED" => false,
        Err(error) => panic!("{error}"),
    };
    set(3, 0).await;
    assert!(is_stored("second", "").await && is_stored("third", "").await);
    assert!(!is_stored("fourth", "").await);
    space.forget("third").await.expect("forgotten over quota");
    tenants
        .wait("there is room", async || {
            is_stored("fourth", "").await.then_some(())
        })
        .await;
    assert_eq!(
        tenants.root.quota(OWN).await.expect("usage").used_memories,
        3
    );
    tenants
        .root
        .space(FOREIGN)
        .remember(memory("free", ""))
        .await
        .expect("another space");

    set(0, 30_000).await;
    let text = "x ".repeat(10_000);
    assert!(is_stored("large", &text).await && !is_stored("larger", &text).await);
    let used = tenants.root.quota(OWN).await.expect("usage").used_bytes;
    assert!(
        used.is_some_and(|bytes| (20_000..30_000).contains(&bytes)),
        "{used:?}"
    );
    // A plain forget would leave it in history.
    let purge = v1::ForgetRequest {
        id: "large".into(),
        purge: true,
        ..Default::default()
    };
    space.forget_with(purge).await.expect("purged");
    tenants
        .wait("there is room", async || {
            is_stored("larger", &text).await.then_some(())
        })
        .await;
    set(0, 0).await;
    assert!(is_stored("large", &text).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_log_is_bounded_and_holds_no_secret_or_content() {
    let tenants = Tenants::start(1, &["--audit-log", "writes", "--audit-file-bytes", "4096"]).await;
    let secret = tenants.secret(key("app", v1::KeyRole::Write, &[OWN])).await;
    let client = tenants.client(0, &secret).build().expect("a client");
    client
        .space(OWN)
        .remember(memory("private-id", "private text"))
        .await
        .expect("stored");
    tenants
        .root
        .revoke_key(&secret)
        .await
        .expect_err("a secret is no name");
    let target = (tenants.address(0), COUNT);
    wire::http(
        target,
        Some(&secret),
        &json!({ "space": "a\n\u{1b}[2J\u{202e}\"" }),
    )
    .await;

    let last = |file: &str| {
        serde_json::from_str::<Value>(file.lines().last().expect("a line")).expect("JSON")
    };
    let refusals = audit(&tenants, "refusals", "SPACE_FORBIDDEN").await;
    assert!(
        refusals
            .trim_end()
            .bytes()
            .all(|it| (b' '..=b'~').contains(&it)),
        "{refusals}"
    );
    assert_eq!(last(&refusals)["space"], "a\n\u{1b}[2J\u{202e}\"");
    assert!(
        last(&refusals)["address"]
            .as_str()
            .is_some_and(|it| it.starts_with("127.0.0.1:"))
    );
    let writes = audit(&tenants, "writes", "key:app").await;
    assert_eq!(
        (&last(&writes)["operation"], &last(&writes)["result"]),
        (&json!("remember"), &json!("ok"))
    );
    let changes = audit(&tenants, "changes", "UNKNOWN_KEY").await;
    assert!(
        changes.contains(r#""operation":"create_key","caller":"token:root""#),
        "{changes}"
    );
    for private in [&secret["engram_key_".len()..], super::ROOT_TOKEN, "private"] {
        assert!(
            ![&refusals, &writes, &changes]
                .iter()
                .any(|it| it.contains(private)),
            "{private}"
        );
    }

    let (directory, request) = (tenants.cluster.data_dir(0).join("audit"), json!({}));
    let flood = async || {
        futures::future::join_all((0..64).map(|_| wire::http(target, None, &request))).await;
        let files = std::fs::read_dir(&directory).ok()?.flatten();
        let texts = Vec::from_iter(files.filter_map(|it| std::fs::read_to_string(it.path()).ok()));
        let is_rotated = directory.join("refusals.3.jsonl").exists();
        (is_rotated && texts.iter().any(|it| it.contains("omitted"))).then_some(texts)
    };
    let files = tenants.wait("refusals are left out", flood).await;
    assert!(files.iter().all(|it| it.len() <= 4_096));
    assert!(!directory.join("refusals.4.jsonl").exists());
    assert_eq!(audit(&tenants, "changes", "create_key").await, changes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_key_causes_no_control_write_and_no_scan_of_its_own() {
    const CALLS: usize = 40;
    let tenants = Tenants::start(1, &[]).await;
    let secret = tenants
        .secret(key("reader", v1::KeyRole::Read, &[OWN]))
        .await;
    let reader = tenants.client(0, &secret).build().expect("a client");
    let request = v1::SetQuotaRequest {
        space: OWN.into(),
        memories: None,
        bytes: Some(1 << 20),
    };
    tenants.root.set_quota(request).await.expect("set");
    let space = tenants.root.space(OWN);
    space.set_retention(3_600_000).await.expect("history is on");

    let control_index = async || tenants.root.status().await.expect("a status").control_index;
    let before = control_index().await;
    for _ in 0..CALLS {
        let unknown = reader.space(format!("{OWN}:absent")).cursor().await;
        assert_eq!(unknown.expect_err("no such tag").code, "UNKNOWN_TAG");
        reader
            .space(OWN)
            .describe_history()
            .await
            .expect("described");
    }
    // The node's own upkeep may add a few.
    assert!(control_index().await - before < CALLS as u64 / 4);

    let usages = futures::future::join_all((0..CALLS).map(|_| reader.quota(OWN))).await;
    for usage in usages {
        assert!(usage.expect("usage").used_bytes > Some(0));
    }
    let metrics = crate::hosts::http_get(
        &tenants.cluster.addresses(0).expect("it runs").http,
        "/metrics",
    )
    .await;
    let scans = metrics
        .lines()
        .find_map(|line| line.strip_prefix("engram_quota_scans_total "));
    let scans: usize = scans.expect("a counter").parse().expect("a number");
    assert!((1..CALLS / 2).contains(&scans), "{scans}");
}
