//! Bad input gets a typed error that names the field.

use serde_json::json;

use crate::conformance::door::{Space, ids};

pub async fn bad_input_changes_nothing(space: Space<'_>) {
    space.create(2).await;
    let memory = json!({"id": "a", "content": "kept", "embedding": [1, 0], "labels": ["x"]});
    space.remember(memory).await;
    let before = space.get("a").await;

    let deep = (0..17).fold(json!(1), |inner, _| json!([inner]));
    let labels: Vec<String> = (0..engram_core::limits::LABELS_MAX)
        .map(|it| it.to_string())
        .collect();
    let (remember, update) = ("Memories/Remember", "Edits/Update");
    for (method, request, code, named) in [
        (
            remember,
            json!({"memory": {"id": "a", "embedding": [1]}}),
            "WRONG_DIMENSION",
            "embedding",
        ),
        (
            remember,
            json!({"memory": {"id": "a", "confidence": 1.5}}),
            "OUT_OF_RANGE",
            "confidence",
        ),
        (
            remember,
            json!({"memory": {"id": "a", "expires_at_millis": 0}}),
            "OUT_OF_RANGE",
            "expires_at_millis",
        ),
        (
            remember,
            json!({"memory": {"id": "a", "properties": {"tower": deep}}}),
            "INVALID_PROPERTY",
            "tower",
        ),
        (update, json!({"id": "a"}), "INVALID_REQUEST", "field"),
        (
            update,
            json!({"id": "", "content": "x"}),
            "INVALID_MEMORY_ID",
            "id",
        ),
        (
            update,
            json!({"id": "a", "content": "x", "embedding": [1]}),
            "WRONG_DIMENSION",
            "embedding",
        ),
        (
            update,
            json!({"id": "a", "embedding": [0, 1], "unset_embedding": true}),
            "INVALID_REQUEST",
            "embedding",
        ),
        (
            update,
            json!({"id": "a", "content": "x", "add_labels": [""]}),
            "EMPTY_LABEL",
            "label",
        ),
        (
            update,
            json!({"id": "a", "content": "x", "add_labels": labels}),
            "TOO_LARGE",
            "labels",
        ),
        (
            update,
            json!({"id": "a", "set_properties": {"tower": deep}}),
            "INVALID_PROPERTY",
            "tower",
        ),
        ("Edits/ForgetWhere", json!({}), "INVALID_REQUEST", "filter"),
        (
            "Edits/ForgetWhere",
            json!({"filter": " "}),
            "INVALID_FILTER",
            "filter",
        ),
        (
            "Edits/ForgetWhere",
            json!({"filter": "label = \"x\" or"}),
            "INVALID_FILTER",
            "filter",
        ),
        (
            "Lookup/Count",
            json!({"filter": "edge(\"\")"}),
            "INVALID_FILTER",
            "filter",
        ),
        ("Lookup/List", json!({"limit": 1001}), "TOO_LARGE", "limit"),
        (
            "Lookup/List",
            json!({"page_token": "2"}),
            "INVALID_PAGE_TOKEN",
            "page_token",
        ),
    ] {
        let message = space.refused(method, request, code).await;
        assert!(message.contains(named), "{message:?} does not name {named}");
    }
    let absent = Space::new(space.door, "absent");
    absent
        .refused("Lookup/Count", json!({}), "UNKNOWN_SPACE")
        .await;

    assert_eq!(space.get("a").await, before);
    assert_eq!(space.list("").await, ids("a"));
}
