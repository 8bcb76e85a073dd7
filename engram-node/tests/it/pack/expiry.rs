//! A memory that expires after it was packed is hidden by every reader.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_pack::Pack;
use engram_pack::source::FileSource;
use serde_json::{Value, json};

use crate::db::Db;

const LIFE: Duration = Duration::from_secs(8);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_reader_hides_what_has_expired_since() {
    let (db, clock) = (
        Db::local(),
        os::seams(RocksOptions::default()).clock.clone(),
    );
    let memories =
        [("a", "green tea"), ("b", "secret tea"), ("c", "black tea")].map(|(id, content)| {
            json!({ "id": id, "content": content, "embedding": [1, 0] }).to_string()
        });
    db.write("m.jsonl", memories.join("\n"));
    db.run(&format!(
        "space create s --dimension 2 --keywords --partitions 2
         import s --memories m.jsonl
         associate s a b --relation r
         associate s b c --relation r
         update s b --expires-in {}s
         pack s s.pack",
        LIFE.as_secs()
    ));
    let source = FileSource::open(&db.at("s.pack")).unwrap();
    let module = Arc::new(Pack::open(Box::new(source), 1 << 20).await.unwrap());
    for (millis, expected) in [(0, 3), (u64::MAX / 2, 2)] {
        for (request, list) in [
            (json!({ "get": { "ids": ["a", "b", "c"] } }), "memories"),
            (json!({ "search": { "query": "tea" } }), "hits"),
        ] {
            let request = request.to_string();
            let reply = Box::pin(engram_wasm::answer(
                module.clone(),
                request.as_bytes(),
                millis,
            ))
            .await;
            let answer = &serde_json::from_str::<Value>(&reply).unwrap()["answer"];
            let found = answer.get(list).unwrap_or(answer).as_array().map(Vec::len);
            assert_eq!(found, Some(expected), "{reply}");
        }
    }

    clock.sleep(LIFE).await;
    let pack = Db {
        target: ("UNUSED", String::new()),
        ..Db::local()
    };
    let file = format!("--pack {}", db.at("s.pack").display());
    assert_eq!(pack.ids(&format!("s {file}")), ["a", "c"]);
    assert_eq!(
        pack.answer(&format!("get s b {file}"), 1)["memories"],
        json!([])
    );
    assert_eq!(
        pack.answer(&format!("reaches s a c {file}"), 1)["reaches"],
        false
    );
    for read in [
        "search s \"secret tea\" --mode keyword",
        "recall s --like a",
        "neighbors s a",
        "neighbors s c --direction in",
        "spread s --seed a",
        "query s \"MATCH (n) OPTIONAL MATCH (n)--(m) RETURN n._id, m._id\"",
    ] {
        let answer = String::from_utf8(pack.output(&format!("{read} {file}")).stdout).unwrap();
        assert!(
            answer.contains('{') && !answer.contains("\"b\""),
            "{read}: {answer}"
        );
    }
    db.run("restore s.pack --space s --as copy");
    assert_eq!(pack.export(&format!("s {file}")), db.export("copy"));
}
