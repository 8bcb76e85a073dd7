//! A filter selects the same memories in every operation.

use futures::future::join_all;
use serde_json::json;

use crate::conformance::door::{Ids, Space, ids};

/// `hub` points to all others, and passes every filter that is joined with `label = "hub"`.
async fn fill(space: Space<'_>) {
    space.create(2).await;
    let long = "long ".repeat(100);
    let memories = [
        ("hub", json!({})),
        (
            "vec",
            json!({"owner": {"id": 1, "team": "core"}, "tags": ["std", "alloc"], "sizes": [8, 24]}),
        ),
        (
            "map",
            json!({"owner": {"id": 2, "team": "core"}, "tags": ["std"], "note": long}),
        ),
        (
            "range",
            json!({"owner": {"id": 2.5}, "sizes": [16.0], "uses": [{"name": "step"}, {"name": "ord"}]}),
        ),
        ("Iterator", json!({"owner": null})),
        ("Clone", json!({"owner": "nobody"})),
    ];
    for (number, (id, properties)) in memories.into_iter().enumerate() {
        let memory =
            json!({"id": id, "embedding": [1, number], "labels": [id], "properties": properties});
        space.remember(memory).await;
        if id != "hub" {
            space.associate("hub", "contains", id).await;
        }
    }
    space.associate("range", "implements", "Iterator").await;
    space.associate("range", "implements", "Clone").await;
    space.associate("vec", "implements", "Clone").await;
    space.associate("map", "mentions", "Iterator").await;
}

pub async fn every_read_filters_alike(space: Space<'_>) {
    fill(space).await;
    let long = format!(r#"property.note = "{}""#, "long ".repeat(100));
    for (filter, expected) in [
        (r#"property.owner.team = "core""#, "vec map"),
        ("property.owner.id >= 2", "map range"),
        ("property.owner.id in (1, 2.5)", "vec range"),
        ("property.owner = null", "Iterator"),
        (
            "exists(property.owner) and not exists(property.owner.id)",
            "Iterator Clone",
        ),
        (r#"property.tags has "alloc""#, "vec"),
        ("property.sizes has 16", "range"),
        (r#"property.uses.name = "ord""#, "range"),
        (&long, "map"),
        (r#"edge("implements")"#, "vec range"),
        (r#"edge("implements") = "Iterator""#, "range"),
        (
            r#"edge("implements") = "Clone" and property.owner.team = "core""#,
            "vec",
        ),
        (
            r#"exists(property.owner) and not edge("implements")"#,
            "map Iterator Clone",
        ),
        (r#"edge("extends")"#, ""),
    ] {
        let expected = ids(expected);
        assert_eq!(space.list(filter).await, expected, "list {filter}");
        assert_eq!(space.count(filter).await, expected.len(), "count {filter}");
        assert_eq!(space.recall(filter).await, expected, "recall {filter}");

        let filter = format!(r#"label = "hub" or ({filter})"#);
        let expected = &expected | &ids("hub");
        assert_eq!(
            space.spread("hub", &filter).await,
            expected,
            "spread {filter}"
        );
        assert_eq!(
            space.neighborhood("hub", &filter).await,
            expected,
            "walk {filter}"
        );
        let has_path = space.has_path("hub", "range", &filter).await;
        assert_eq!(has_path, expected.contains("range"), "path {filter}");
    }
}

pub async fn forget_by_filter(space: Space<'_>) {
    space.create(2).await;
    let write = |number: u64| {
        let properties = json!({"user": {"id": 1_300_000_000_000_000_000 + number % 3}});
        space.remember(
            json!({"id": format!("m{number}"), "embedding": [1, number], "properties": properties}),
        )
    };
    join_all((0..30).map(write)).await;
    space.associate("m1", "to", "m0").await;

    let request = json!({"filter": "property.user.id = 1300000000000000001"});
    for forgotten in [10, 0] {
        let answer = space.call("Edits/ForgetWhere", request.clone()).await;
        assert_eq!(answer["forgotten"], forgotten);
        assert_eq!(answer["complete"], true);
    }
    let kept = (0..30).filter(|number| number % 3 != 1);
    let kept: Ids = kept.map(|number| format!("m{number}")).collect();
    assert_eq!(space.list("").await, kept);
    assert_eq!(space.recall("").await, kept);

    space.remember(json!({"id": "m1"})).await;
    assert_eq!(space.count(r#"edge("to")"#).await, 0);
}
