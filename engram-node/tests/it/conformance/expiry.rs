//! Expired memories.

use serde_json::{Value, json};

use crate::conformance::door::{Ids, Space, eventually, ids, ids_in};

const YEAR_3000_MILLIS: i64 = 32_503_680_000_000;

pub async fn hidden_then_swept(space: Space<'_>) {
    space.create(2).await;
    space
        .remember(json!({"id": "hub", "embedding": [1, 0]}))
        .await;
    for id in ["later", "gone", "kept"] {
        let memory = json!({"id": id, "embedding": [1, 1], "expires_at_millis": YEAR_3000_MILLIS});
        space.remember(memory).await;
        space.associate("hub", "to", id).await;
    }
    space.associate("gone", "to", "hub").await;
    assert_eq!(
        space.get("later").await["expires_at_millis"],
        YEAR_3000_MILLIS
    );
    space
        .call("Edits/Update", json!({"id": "kept", "unset_expiry": true}))
        .await;
    assert_eq!(space.get("kept").await["expires_at_millis"], Value::Null);

    let visible = ids("hub later kept");
    // The sweep may come at any moment, so the memory expires anew before each read.
    let expire = async || {
        space
            .remember(json!({"id": "gone", "embedding": [1, 1]}))
            .await;
        space
            .call(
                "Edits/Update",
                json!({"id": "gone", "expires_at_millis": 1}),
            )
            .await;
    };
    expire().await;
    assert_eq!(space.get("gone").await, Value::Null);
    assert_eq!(space.list("").await, visible);
    assert_eq!(space.count("").await, visible.len());
    expire().await;
    assert_eq!(space.recall("").await, visible);
    let like = json!({"like": "gone"});
    space
        .refused("Memories/Recall", like, "UNKNOWN_MEMORY")
        .await;
    expire().await;
    assert_eq!(space.spread("hub", "").await, visible);
    assert_eq!(space.neighborhood("hub", "").await, visible);
    assert!(!space.has_path("hub", "gone", "").await);
    expire().await;
    let edges = space.call("Memories/Neighbors", json!({"id": "hub"})).await["edges"].take();
    assert_eq!(edges.as_array().map(Vec::len), Some(2), "{edges}");
    let exported = space
        .call("Memories/Export", json!({"memories": true}))
        .await;
    assert_eq!(ids_in::<Ids>(&exported["memories"]), visible);
    expire().await;
    let revive = json!({"id": "gone", "unset_expiry": true});
    space
        .refused("Edits/Update", revive, "UNKNOWN_MEMORY")
        .await;

    eventually("the expired memory was not swept", async || {
        space.call("Spaces/DescribeSpace", json!({})).await["memories"] == visible.len()
    })
    .await;
    let anew = json!({"memory": {"id": "gone"}, "expected_version": 0});
    assert_eq!(space.call("Memories/Remember", anew).await["created"], true);
    assert_eq!(space.neighborhood("gone", "").await, ids("gone"));
}
