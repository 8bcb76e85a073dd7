//! Statements that meet the chunks of documents, messages and names.

use engram_client::{SpaceClient, types as v1};
use serde_json::json;

use super::support::{Ask as _, Node, found, listed};

const IDS: &str = "MATCH (n) RETURN n._id ORDER BY n._id";

/// With a chunk for each place.
async fn add(space: &SpaceClient, id: &str, places: &[&str]) {
    let filler = " then".repeat(150);
    let section = |place: &&str| format!("# part\n\nwe went to {place} once{filler}.\n\n");
    let request = v1::AddRequest {
        documents: vec![v1::Document {
            id: id.into(),
            text: places.iter().map(section).collect(),
            format: v1::DocumentFormat::Markdown.into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    Box::pin(space.add(request)).await.expect("added");
}

async fn names(space: &SpaceClient) -> Vec<String> {
    let mut names = listed(space, "label = 'engram:name'").await;
    names.retain(|it| it != "name:part");
    names
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_document_takes_its_chunks_and_names_along() {
    let node = Node::open().await;
    let whole = node.create("s").await;
    for space in [whole.clone(), whole.scope("ann")] {
        add(&space, "long", &["Lisbon", "Porto", "Faro"]).await;
        add(&space, "short", &["Porto"]).await;
        let mentions =
            "MATCH (chunk)-->({_id: 'name:porto'}) RETURN chunk.engram.document AS it ORDER BY it";
        assert_eq!(space.column(mentions).await, json!(["long", "short"]));
        space
            .run("MATCH (n) WHERE n._content CONTAINS 'to Faro' DETACH DELETE n")
            .await;
        assert_eq!(names(&space).await, ["name:lisbon", "name:porto"]);
        space.run("MATCH (n {_id: 'long'}) DETACH DELETE n").await;
        assert_eq!(names(&space).await, ["name:porto"]);
        assert_eq!(found(&space, "Porto").await, ["short"]);
        space
            .run("MATCH (n {_id: 'short'}) SET n._content = 'we stayed in Braga'")
            .await;
        assert_eq!(names(&space).await, ["name:braga"]);
        space.run("MATCH (n {_id: 'short'}) DETACH DELETE n").await;
        assert_eq!(space.column(IDS).await, json!([]));
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_may_delete_the_chunks_and_names_that_an_earlier_batch_took_along() {
    let node = Node::open().await;
    let space = node.create("s").await;
    for rows in [
        "MATCH (n) WITH n, null AS r ORDER BY n._id",
        "MATCH (n) OPTIONAL MATCH (n)-[r]-() WITH n, r ORDER BY n._id",
    ] {
        add(&space, "long", &["Lisbon", "Porto", "Faro"]).await;
        let text = format!("{rows} CALL (n, r) {{ DETACH DELETE r, n }} IN TRANSACTIONS OF 1 ROW");
        space.run(&text).await;
        assert_eq!(space.column(IDS).await, json!([]));
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_reaches_all_chunks_of_a_document_or_is_refused() {
    let node = Node::open().await;
    let space = node.create("s").await;
    add(&space, "long", &["Lisbon", "Porto"]).await;
    for (statement, code) in [
        (
            "MATCH (n {_id: 'long'}) SET n._content = 'new'",
            "CHUNKED_DOCUMENT",
        ),
        (
            "MATCH (n) WHERE n.engram.chunk = 1 REMOVE n.engram",
            "INVALID_REQUEST",
        ),
    ] {
        assert_eq!(space.error(statement).await.code, code, "{statement}");
    }
    space
        .run("CALL engram.pageRank() YIELD node, score SET node.rank = score")
        .await;
    assert_eq!(listed(&space, "property.rank > 0").await.len(), 2);
    space
        .run("MATCH (n {_id: 'long'}) SET n.private = true")
        .await;
    assert_eq!(listed(&space, "property.private = true").await.len(), 2);
    assert_eq!(found(&space, "Lisbon").await, ["long"]);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_are_nodes() {
    let node = Node::open().await;
    let space = node.create("s").await.scope("ann");
    let message = |id, text| json!({"id": id, "speaker": "Ann", "text": text}).into();
    let request = v1::AddMessagesRequest {
        messages: vec![message("m1", "hello"), message("m2", "goodbye")],
        ..Default::default()
    };
    space.add_messages(request).await.unwrap();
    let linked = "MATCH (a {_id: 'm1'})--(b) RETURN DISTINCT b._content";
    assert_eq!(space.column(linked).await, json!(["Ann: goodbye"]));
    space.run("MATCH (n {_id: 'm2'}) SET n.seen = true").await;
    space.run("MATCH (n {_id: 'm1'}) DETACH DELETE n").await;
    let left = space.list_messages(Default::default()).await.unwrap();
    assert_eq!(
        Vec::from_iter(left.messages.iter().map(|it| &it.id)),
        ["m2"]
    );
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marks_cannot_name_a_memory_of_another_scope() {
    let node = Node::open().await;
    let whole = node.create("s").await;
    let ann = whole.scope("ann");
    ann.run("CREATE ({_id: 'a', engram: {episodes: ['{bob}b']}}), ({_id: 'b'})")
        .await;
    ann.run("MATCH (a {_id: 'a'}), (b {_id: 'b'}) SET b.engram = a.engram")
        .await;
    let episodes = "MATCH (n) RETURN DISTINCT n.engram.episodes[0]";
    assert_eq!(ann.one(episodes).await, "{bob}b");
    assert_eq!(whole.one(episodes).await, "{ann}{bob}b");
    node.close().await;
}
