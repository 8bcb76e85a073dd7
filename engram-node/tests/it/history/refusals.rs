//! What history refuses, and what it no longer keeps.

use engram_client::types as v1;
use serde_json::{Value, json};

use crate::history::Db;
use crate::rig::{SPACE, rig};

/// An OpenAI-compatible embedder on loopback.
async fn embed(body: String) -> String {
    let request: Value = serde_json::from_str(&body).expect("JSON");
    let count = request["input"].as_array().map_or(1, Vec::len);
    let data = (0..count).map(|index| json!({"index": index, "embedding": [1.0, 0.0]}));
    json!({"data": Value::from_iter(data)}).to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_past_is_read_only_and_pins_protect_what_they_need() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let address = listener.local_addr().expect("an address");
    let config = tempfile::NamedTempFile::new().expect("a file");
    let table = format!("[embedders.mock]\nurl = \"http://{address}/v1\"\nmodel = \"mock\"\n");
    std::fs::write(&config, table).expect("written");
    let rig = rig(1, 1, &["--config", config.path().to_str().expect("UTF-8")]).await;
    rig.seams.spawn("embedder", async move {
        let routes = axum::Router::new().fallback(embed);
        axum::serve(listener, routes).await.expect("it serves");
    });
    let db = Db::of(&rig);
    db.run(
        "remember test one --id a
         tag create test v1",
    );
    let refused = |line: &str, code: &str, part: &str| {
        let error = db.error(line, 4);
        assert_eq!(error["code"], code, "{line}: {error}");
        assert!(error.to_string().contains(part), "{line}: {error}");
    };
    refused("space reembed test --embedder mock", "NOT_POSSIBLE", "tag");
    db.run(
        "branch create test b
         branch create test@b deep",
    );
    refused("space drop test --yes", "NOT_POSSIBLE", "branch");
    refused("branch drop test b --yes", "NOT_POSSIBLE", "branch");
    refused("space alter test --history off", "NOT_POSSIBLE", "tag");
    refused("tag create test v1", "NOT_POSSIBLE", "v1");
    refused("get test a --as-of v2", "UNKNOWN_TAG", "v2");
    refused(
        "get test a --as-of 2999-01-01",
        "INVALID_REVISION",
        "future",
    );
    refused("merge test@deep --into test", "INVALID_REVISION", "parent");
    for write in [
        "remember test:v1 two",
        "forget test:v1 a",
        "forget test:v1 --filter \"label = 'x'\" --yes",
        "associate test:v1 a a --relation r",
        "spread test --as-of v1 --seed a --reinforce",
    ] {
        refused(write, "READ_ONLY_REVISION", "past");
    }
    db.error("branch drop test --yes", 2);
    db.error("branch drop test@deep", 2);
    db.run(
        "branch drop test@deep --yes
         branch drop test b --yes
         tag drop test v1
         space alter test --history off",
    );
    refused("watch test", "NO_HISTORY", "--history");
    assert_eq!(db.json("list test")["cursor"], Value::Null);
    assert_eq!(db.ids(SPACE), ["a"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_expires_with_its_history() {
    let rig = rig(1, 1, &[]).await;
    let (db, space) = (Db::of(&rig), rig.client.space(SPACE));
    db.run("space alter test --history 1s");
    let mut watch = space
        .watch(v1::WatchRequest::default())
        .await
        .expect("a watch");
    let cursor = watch.cursor().to_owned();
    // More than the connection buffers, so that the unread watch falls behind.
    for number in 0..256 {
        let memory = v1::Memory {
            id: "big".into(),
            content: format!("{number:060000}"),
            ..Default::default()
        };
        space
            .remember(memory)
            .await
            .expect("a slow watcher stops no writer");
    }
    rig.wait("the history was not trimmed", async || {
        (space.describe_history().await.ok()?.changes == 0).then_some(())
    })
    .await;
    let (mut seen, mut last) = (0, cursor.clone());
    let error = loop {
        match watch.next().await {
            Ok(response) => {
                for memory in response.changes.into_iter().filter_map(|it| it.memory) {
                    assert_eq!(memory.content.parse::<u32>(), Ok(seen));
                    seen += 1;
                }
                last = response.cursor;
            }
            Err(error) => break error,
        }
        assert!(seen < 256, "the watch never fell behind");
    };
    assert_eq!(error.code, "CURSOR_EXPIRED");
    assert_eq!(watch.cursor(), last);
    for read in [
        format!("watch test --from {cursor}"),
        format!("get test big --as-of {cursor}"),
        format!("tag create test late --from {cursor}"),
        "count test --as-of \"1h ago\"".to_owned(),
    ] {
        assert_eq!(db.error(&read, 4)["code"], "CURSOR_EXPIRED", "{read}");
    }
}
