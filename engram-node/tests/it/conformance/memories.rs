//! Writing and reading single memories.

use serde_json::{Value, json};

use crate::conformance::door::{Space, ids};

const MISMATCH: &str = "VERSION_MISMATCH";

pub async fn compare_and_set(space: Space<'_>) {
    space.create(2).await;
    let write = |content: &str, expected: u64| json!({"memory": {"id": "a", "content": content, "embedding": [1, 0]}, "expected_version": expected});
    let first = space.call("Memories/Remember", write("one", 0)).await;
    assert_eq!(first["created"], true);
    let first = first["version"].as_u64().expect("a version");
    space
        .refused("Memories/Remember", write("twice", 0), MISMATCH)
        .await;
    let second = space.call("Memories/Remember", write("two", first)).await;
    assert_eq!(second["created"], false);
    space
        .refused("Memories/Remember", write("late", first), MISMATCH)
        .await;
    let stale = json!({"id": "a", "expected_version": first});
    space.refused("Memories/Forget", stale, MISMATCH).await;

    let stored = space.get("a").await;
    assert_eq!(stored["content"], "two");
    assert_eq!(stored["embedding"], json!([1.0, 0.0]));
    assert_eq!(stored["version"], second["version"]);

    let current = json!({"id": "a", "expected_version": second["version"]});
    assert_eq!(
        space.call("Memories/Forget", current).await["existed"],
        true
    );
    let again = space.call("Memories/Forget", json!({"id": "a"})).await;
    assert_eq!(again["existed"], false);
    let got = space.call("Memories/Get", json!({"ids": ["a"]})).await;
    assert_eq!(got["missing"], json!(["a"]));
}

pub async fn exact_properties(space: Space<'_>) {
    space.create(2).await;
    // serde_json tells 3 from 3.0.
    let properties = json!({
        "integer": 3, "float": 3.0, "owner": 1_300_000_000_000_000_001_u64, "least": i64::MIN, "most": u64::MAX,
        "tenth": 0.1, "nothing": null, "flag": false, "text": "3", "texts": ["a", "b"], "empty": [], "bare": {},
        "nested": {"list": [1, 2.0, "3", null, {"deep": [true]}], "a.b": "dotted"},
    });
    let memory = json!({"id": "a", "properties": properties, "confidence": 0.9});
    space.remember(memory).await;
    let other = json!({"id": "b", "properties": {"owner": 1_300_000_000_000_000_002_u64}});
    space.remember(other).await;

    let owned = json!({"filter": "property.owner = 1300000000000000001"});
    let listed = space.call("Lookup/List", owned).await["memories"].take();
    assert_eq!(listed.as_array().map(Vec::len), Some(1));
    for stored in [&space.get("a").await, &listed[0]] {
        assert_eq!(stored["properties"], properties);
        assert_eq!(stored["confidence"], 0.9);
    }
    for (filter, expected) in [
        ("property.owner > 1300000000000000001", "b"),
        ("property.integer = 3.0 and property.float = 3", "a"),
        ("property.text = 3", ""),
        ("property.most = 18446744073709551615", "a"),
        ("property.nothing = null", "a"),
        ("exists(property.nothing)", "a"),
        ("confidence = 0.9", "a"),
    ] {
        assert_eq!(space.list(filter).await, ids(expected), "{filter}");
    }
}

pub async fn update_keeps_the_rest(space: Space<'_>) {
    space.create(2).await;
    let memory = json!({
        "id": "a", "content": "old", "embedding": [1, 0], "labels": ["x", "y"], "confidence": 0.5,
        "properties": {"keep": {"n": 1}, "change": "text", "drop": true},
    });
    let first = space.remember(memory).await;
    space.remember(json!({"id": "b"})).await;
    space.associate("a", "to", "b").await;
    let mut expected = space.get("a").await;

    let steps = [
        (json!({"content": "new"}), json!({"content": "new"})),
        (
            json!({"add_labels": ["z"], "remove_labels": ["x"]}),
            json!({"labels": ["y", "z"]}),
        ),
        (
            json!({"set_properties": {"change": 7, "added": null}, "unset_properties": ["drop"]}),
            json!({"properties": {"keep": {"n": 1}, "change": 7, "added": null}}),
        ),
        (
            json!({"embedding": [0, 1], "confidence": 0.9}),
            json!({"embedding": [0.0, 1.0], "confidence": 0.9}),
        ),
        (
            json!({"clear_labels": true, "add_labels": ["only"]}),
            json!({"labels": ["only"]}),
        ),
    ];
    for (mut change, effect) in steps {
        change["id"] = "a".into();
        change["expected_version"] = expected["version"].take();
        expected["version"] = space.call("Edits/Update", change).await["version"].take();
        for (key, value) in effect.as_object().expect("an object") {
            expected[key] = value.clone();
        }
        let stored = space.get("a").await;
        for key in [
            "content",
            "embedding",
            "labels",
            "properties",
            "confidence",
            "version",
            "created_millis",
        ] {
            assert_eq!(stored[key], expected[key], "{key} after {effect}");
        }
    }
    let now = r#"property.change = 7 and label = "only""#;
    assert_eq!(space.recall(now).await, ids("a"));
    let before = r#"property.change = "text" or exists(property.drop) or label = "y""#;
    assert_eq!(space.count(before).await, 0);
    assert_eq!(space.neighborhood("a", "").await, ids("a b"));

    let stale = json!({"id": "a", "content": "late", "expected_version": first});
    space.refused("Edits/Update", stale, MISMATCH).await;
    let absent = json!({"id": "absent", "content": "x"});
    space
        .refused("Edits/Update", absent, "UNKNOWN_MEMORY")
        .await;
    assert_eq!(space.get("absent").await, Value::Null);

    let unset = json!({"id": "a", "unset_embedding": true, "clear_properties": true});
    space.call("Edits/Update", unset).await;
    assert_eq!(space.recall("").await, ids(""));
    let stored = space.get("a").await;
    assert_eq!(stored["properties"], json!({}));
    assert_eq!(stored["content"], "new");
}

pub async fn space_without_dimension(space: Space<'_>) {
    space.create(0).await;
    space.remember(json!({"id": "a", "labels": ["x"]})).await;
    space.remember(json!({"id": "b"})).await;
    space.associate("a", "to", "b").await;
    assert_eq!(space.list(r#"label = "x""#).await, ids("a"));
    assert_eq!(space.spread("a", "").await, ids("a b"));
    for (method, request) in [
        (
            "Memories/Remember",
            json!({"memory": {"id": "c", "embedding": [1]}}),
        ),
        ("Edits/Update", json!({"id": "a", "embedding": [1]})),
        ("Memories/Recall", json!({"vector": {"components": [1]}})),
    ] {
        space.refused(method, request, "WRONG_DIMENSION").await;
    }
    assert_eq!(space.count("").await, 2);
}

pub async fn updates_in_a_batch(space: Space<'_>) {
    space.create(2).await;
    for id in ["a", "b", "c"] {
        space
            .remember(json!({"id": id, "content": id, "properties": {"n": 0}}))
            .await;
    }
    let updates = json!({"updates": [
        {"id": "a", "set_properties": {"n": 1}},
        {"id": "missing", "content": "x"},
        {"id": "b", "content": "x", "expected_version": 999},
        {"id": "c", "embedding": [1]},
        {"id": "a", "set_properties": {"n": 2}},
        {"id": "c", "add_labels": ["seen"]},
    ]});
    let ack = space.call("Edits/UpdateMany", updates).await;
    assert_eq!(ack["memories"], 3);
    let rejected = ack["rejected"].as_array().expect("a list").iter();
    assert_eq!(
        Value::from_iter(rejected.map(|it| json!([it["position"], it["code"]]))),
        json!([
            [1, "UNKNOWN_MEMORY"],
            [2, "VERSION_MISMATCH"],
            [3, "WRONG_DIMENSION"]
        ])
    );
    assert_eq!(space.list("property.n = 2").await, ids("a"));
    assert_eq!(space.list("property.n = 0").await, ids("b c"));
    assert_eq!(space.list(r#"label = "seen""#).await, ids("c"));
    assert_eq!(space.get("b").await["content"], "b");
}
