//! The service `Text`, in spaces without an embedder.

use serde_json::{Value, json};

use crate::conformance::door::{Ids, Space, eventually, ids, ids_in};

async fn search(space: Space<'_>, query: &str, mode: &str) -> Ids {
    let request = json!({"query": query, "mode": mode});
    ids_in(&space.call("Text/Search", request).await["hits"])
}

pub async fn add_search_context(space: Space<'_>) {
    let (partitions, replicas) = (space.door.partitions, space.door.replicas);
    let shape = json!({"keywords": true, "partitions": partitions, "replicas": replicas});
    space.call("Spaces/CreateSpace", shape).await;
    let log: String = (0..200)
        .map(|day| format!("day {day} had fog.\n\n"))
        .collect();
    let documents = json!({"documents": [
        {"id": "budget", "text": "The budget was approved by the Works Committee."},
        {"id": "committee", "title": "Works Committee", "text": "It meets in the old sail loft."},
        {"id": "log", "text": log, "single_hit": true},
    ]});
    let added = space.call("Text/Add", documents.clone()).await;
    let chunks = added["documents"][2]["chunks"].as_u64().expect("a count");
    assert!(added["complete"] == true && chunks > 1, "{added}");
    let again = space.call("Text/Add", documents).await;
    let again = again["documents"].as_array().expect("a list");
    let unchanged: Vec<&Value> = again.iter().map(|it| &it["unchanged"]).collect();
    assert_eq!(unchanged, [true; 3]);

    assert_eq!(
        search(space, "approving budgets", "SEARCH_MODE_KEYWORD").await,
        ids("budget")
    );
    assert_eq!(
        search(space, "approving budgets", "SEARCH_MODE_GRAPH").await,
        ids("budget committee")
    );
    assert_eq!(
        search(space, "fog", "SEARCH_MODE_KEYWORD").await,
        ids("log")
    );
    let by_meaning = json!({"query": "fog", "mode": "SEARCH_MODE_VECTOR"});
    space
        .refused("Text/Search", by_meaning, "NO_EMBEDDER")
        .await;

    let context = space
        .call("Text/Context", json!({"query": "budget", "tokens": 16}))
        .await;
    assert_eq!(
        context["text"],
        "[budget]\nThe budget was approved by the Works Committee."
    );
    assert_eq!(ids_in::<Ids>(&context["passages"]), ids("budget"));

    let removed = space.call("Text/Add", json!({"remove": ["log"]})).await;
    assert_eq!(removed["chunks_removed"], chunks);
    assert_eq!(search(space, "fog", "SEARCH_MODE_KEYWORD").await, ids(""));
    let twice = json!({"documents": [{"id": "a", "text": "x"}, {"id": "a", "text": "y"}]});
    space.refused("Text/Add", twice, "INVALID_REQUEST").await;
}

pub async fn keywords_for_an_existing_space(space: Space<'_>) {
    space.create(2).await;
    space
        .remember(json!({"id": "old", "content": "a lantern"}))
        .await;
    space
        .refused(
            "Text/Search",
            json!({"query": "lantern"}),
            "NO_KEYWORD_INDEX",
        )
        .await;
    eventually("the index was not built", async || {
        space.call("Text/IndexKeywords", json!({})).await["pending"] == 0
    })
    .await;
    space
        .remember(json!({"id": "new", "content": "two lanterns"}))
        .await;
    assert_eq!(
        search(space, "lantern", "SEARCH_MODE_KEYWORD").await,
        ids("old new")
    );
}

pub async fn contents_in_pages(space: Space<'_>) {
    let (partitions, replicas) = (space.door.partitions, space.door.replicas);
    let shape = json!({"keywords": true, "partitions": partitions, "replicas": replicas});
    space.call("Spaces/CreateSpace", shape).await;
    let documents = ["c", "{ann}d", "a"].map(|id| json!({"id": id, "text": "tea"}));
    (space.call("Text/Add", json!({"documents": documents}))).await;
    let turns = ["one", "two", "three"].map(|text| json!({"text": text}));
    let chat = json!({"session": "chat", "messages": turns});
    space.call("Conversations/AddMessages", chat).await;

    for (method, mut request, (list, key), expected) in [
        ("ListScopes", json!({}), ("scopes", "name"), json!(["ann"])),
        (
            "ListDocuments",
            json!({}),
            ("documents", "id"),
            json!(["a", "c", "{ann}d"]),
        ),
        (
            "ListSessions",
            json!({}),
            ("sessions", "messages"),
            json!([3]),
        ),
        (
            "ReadSession",
            json!({"session": "chat"}),
            ("messages", "text"),
            json!(["one", "two", "three"]),
        ),
    ] {
        let (method, mut found) = (format!("Contents/{method}"), Vec::new());
        request["limit"] = json!(2);
        while request["page_token"] != "" {
            let page = space.call(&method, request.clone()).await;
            let entries = page[list].as_array().expect("a list");
            found.extend(entries.iter().map(|it| it[key].clone()));
            request["page_token"] = page["next_page_token"].clone();
        }
        assert_eq!(Value::from(found), expected);
        request["page_token"] = json!("tea");
        space.refused(&method, request, "INVALID_PAGE_TOKEN").await;
    }
}
