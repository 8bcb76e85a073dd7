//! Revocation on three nodes. The simulation checks its time bound.

use engram_client::types as v1;
use prost::Message as _;
use serde_json::json;

use super::{OWN, ROOT_TOKEN, Tenants, key, memory, wire};

async fn list_spaces(tenants: &Tenants, node: usize, secret: &str) -> String {
    let target = (tenants.address(node), "/engram.v1.Spaces/ListSpaces");
    let (_, reply) = wire::http(target, Some(secret), &json!({})).await;
    reply["error"]["code"].as_str().unwrap_or("OK").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocation_ends_streams_on_another_node_and_outlasts_cuts_and_restarts() {
    let mut tenants = Tenants::start(3, &[]).await;
    let write = v1::KeyRole::Write;
    let first = tenants
        .client(0, ROOT_TOKEN)
        .routing(false)
        .build()
        .expect("a client");
    let request = v1::CreateKeyRequest {
        secret: format!("engram_key_{:064}", 1),
        ..key("app", write, &["team-a/*"])
    };
    let created = first.create_key(request.clone()).await.expect("a key");
    assert_eq!(
        tenants.root.create_key(request.clone()).await.as_ref(),
        Ok(&created)
    );
    let other = tenants.root.create_key(key("app", write, &["*"])).await;
    assert_eq!(other.expect_err("refused").code, "KEY_EXISTS");
    let secret = created.secret;
    let client = tenants.client(2, &secret).build().expect("a client");
    client
        .space(OWN)
        .remember(memory("routed", ""))
        .await
        .expect("stored");

    let watch = v1::WatchRequest {
        space: OWN.into(),
        ..Default::default()
    };
    let mut streams = Vec::new();
    for (path, messages, stays_open) in [
        (
            "/engram.v1.History/Watch",
            vec![watch.encode_to_vec()],
            false,
        ),
        ("/engram.v1.Memories/Pipeline", Vec::new(), true),
        ("/engram.v1.Memories/Import", Vec::new(), true),
    ] {
        let open = async || {
            wire::grpc(
                (tenants.address(2), path),
                Some(&secret),
                messages.clone(),
                stays_open,
            )
            .await
            .ok()
        };
        streams.push((path, tenants.wait("the stream opens", open).await));
    }
    first.revoke_key("app").await.expect("revoked");
    for (path, mut stream) in streams {
        let ended = loop {
            match stream.message().await {
                Ok(message) => assert!(message.is_some(), "{path} ended without an error"),
                Err(status) => break wire::code(&status),
            }
        };
        // On a busy machine the lease can run out before the revocation arrives.
        assert!(
            ["KEY_REVOKED", "KEYS_UNCONFIRMED"].contains(&ended.as_str()),
            "{path}: {ended}"
        );
    }
    let refused = async || client.list_spaces().await.err();
    assert_eq!(
        tenants.wait("the key is refused", refused).await.code,
        "KEY_REVOKED"
    );
    assert_eq!(
        first.create_key(request).await.expect_err("refused").code,
        "KEY_EXISTS"
    );

    // A node that misses a revocation, and restarts where it cannot learn of it.
    let secret = tenants.secret(key("app", write, &["team-a/*"])).await;
    let is_accepted = async || (list_spaces(&tenants, 2, &secret).await == "OK").then_some(());
    tenants.wait("the new key is accepted", is_accepted).await;
    let has_voters = async || {
        first
            .nodes()
            .await
            .ok()?
            .iter()
            .all(|it| it.votes)
            .then_some(())
    };
    tenants.wait("all nodes vote", has_voters).await;
    tenants.cluster.stop(2).await.expect("stopped");
    first.revoke_key("app").await.expect("revoked");
    for node in [0, 1] {
        tenants.cluster.kill(node).expect("killed");
    }
    tenants.cluster.restart(2).await.expect("restarted");
    assert_eq!(list_spaces(&tenants, 2, &secret).await, "KEYS_UNCONFIRMED");
    assert_eq!(list_spaces(&tenants, 2, ROOT_TOKEN).await, "OK");
}
