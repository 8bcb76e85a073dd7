//! Changing the embedder, as far as that needs no model. `tests/reembed.rs` has the rest.

use serde_json::json;

use crate::conformance::door::{Space, ids};

pub async fn refused_change_keeps_the_vectors(space: Space<'_>) {
    space.create(2).await;
    let memory = json!({"id": "a", "content": "text", "embedding": [1, 0]});
    space.remember(memory).await;
    let unknown = json!({"embedder": "nowhere"});
    let message = space
        .refused("Text/Reembed", unknown, "UNKNOWN_EMBEDDER")
        .await;
    assert!(message.contains("nowhere"), "{message}");
    let both = json!({"embedder": "nowhere", "cancel": true});
    space.refused("Text/Reembed", both, "INVALID_REQUEST").await;
    let ahead = json!({"space": space.name, "revision": 1_000_000_000});
    let message = space
        .refused("Text/Reembed", ahead, "INVALID_REQUEST")
        .await;
    assert!(message.contains("no revision"), "{message}");
    for request in [json!({"cancel": true}), json!({})] {
        let progress = space.call("Text/Reembed", request).await;
        assert_eq!(progress["state"], "REEMBED_STATE_IDLE", "{progress}");
        assert_eq!(progress["dimension"], 2);
    }
    assert_eq!(space.recall("").await, ids("a"));
}
