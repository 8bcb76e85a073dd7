//! `engram pack`, `--pack` and `engram restore FILE`, with scopes, branches, purges and splits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::Duration;

use axum::extract::Path;
use axum::http::{HeaderMap, StatusCode};
use rand::prelude::*;
use serde_json::{Value, json};

use crate::shell::Shell;

const READS: [&str; 18] = [
    "get diary tea",
    "list diary --filter 'property.shop.city = \"Kyoto\" or confidence < 1'",
    "count diary",
    "recall diary --like tea",
    "recall diary --like tea --spread",
    "search diary 'Which pet did Ann adopt?' --explain",
    "search diary 'Where did I live in May 2023?' --explain",
    "search diary 'live cast-iron' --mode keyword",
    "context diary 'Who is Bruno?'",
    "neighbors diary pot --direction both",
    "path diary tea cup",
    "reaches diary tea cup",
    "spread diary --seed tea --explain",
    "spread diary --seed cup --direction in",
    "query diary 'MATCH (a:Drink)-[r]->(b)-[*1..2]->(c) RETURN a.cups, r.minutes, b.content, count(c)'",
    "search diary tea --scope ann",
    "recall diary --like tea --scope ann",
    "query diary 'MATCH (a)-->(b) RETURN a.content, b.content' --scope ann",
];

async fn diary() -> Shell {
    let shell = Shell::new().await;
    shell.says(0, include_str!("diary.sh"), "");
    shell
}

fn on(pack: &str, command: &str) -> String {
    format!("\"$BINARY\" {command} --pack {pack} --deadline 60s")
}

/// Returns the URL.
pub async fn serve(router: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::runtime::Handle::current().spawn(axum::serve(listener, router).into_future());
    url
}

/// Without what tells when and where the answer was made.
fn timeless(mut value: Value) -> Value {
    match &mut value {
        Value::Object(fields) => {
            fields.retain(|key, _| {
                !key.ends_with("_millis")
                    && !["version", "cursor", "indexed", "given"].contains(&key.as_str())
            });
            if fields.contains_key("turn") {
                // The request and the file that a message came with.
                fields.retain(|key, _| key != "run" && key != "source");
            }
            if fields.contains_key("complete") {
                // The documents of the old pack have no digest of their text.
                fields.remove("text");
            }
            fields.values_mut().for_each(|it| *it = timeless(it.take()));
        }
        Value::Array(items) => items.iter_mut().for_each(|it| *it = timeless(it.take())),
        _ => {}
    }
    value
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_pack_and_one_of_format_1_answer_as_the_space_does() {
    let shell = diary().await;
    shell.write("old.pack", include_bytes!("format-1.pack"));
    shell.json(0, "engram pack diary new.pack");
    for command in READS {
        let expected = timeless(shell.json(0, &format!("engram {command}")));
        for pack in ["new.pack", "old.pack"] {
            assert_eq!(
                timeless(shell.json(0, &on(pack, command))),
                expected,
                "{pack}: {command}"
            );
        }
    }
    shell.says(0, "engram restore old.pack --space diary --as old", "old: ");
    shell.says(0, "engram search old tortoise", "Bruno");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_a_past_state_and_a_scope_are_packed_and_restored_without_what_was_purged() {
    let shell = diary().await;
    let changes = "set -e; engram space alter diary --partitions 4; engram tag create diary v1; engram branch create diary idea
        engram remember diary@idea 'Only an idea' --id idea; engram forget diary pot; engram forget diary cup --purge";
    shell.says(0, changes, "");
    let revisions = [
        ("diary", "diary"),
        ("diary@idea", "diary@idea"),
        ("diary --as-of v1", "diary:v1"),
        ("diary --scope ann", "diary{ann}"),
    ];
    for (number, (arguments, revision)) in revisions.into_iter().enumerate() {
        shell.json(0, &format!("engram pack {arguments} a.pack"));
        shell.json(
            0,
            &format!("engram restore a.pack --space diary --as copy{number} --partitions 3"),
        );
        let (memories, edges) = shell.contents(&format!("copy{number}")).await;
        assert!(memories.iter().all(|it| it.id != "cup") && !edges.is_empty());
        assert_eq!(
            (memories, edges),
            shell.contents(revision).await,
            "{revision}"
        );
    }
    let scoped = shell.json(0, "engram search diary tea --scope ann");
    assert_eq!(shell.json(0, &on("a.pack", "search diary tea")), scoped);
    let (exit, text) = shell.run(&on("a.pack", "search diary tea --scope ann"));
    assert!(exit != 0 && text.contains("without a scope"), "{text}");
    shell.says(
        4,
        "engram restore a.pack",
        "exists already (SPACE_EXISTS)\n  try: --space diary --as NEW-NAME",
    );
    shell.says(
        0,
        "engram pack diary a.pack --scope nobody",
        "the pack is empty",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn in_the_pack_of_a_past_state_memories_grow_no_older() {
    let shell = Shell::new().await;
    let script = "set -e; echo tea | engram add s --id a --embedder none; engram tag create s v1; engram pack s s.pack --as-of v1";
    shell.says(0, script, "");
    let search = "search s tea --half-life 1m";
    let expected = shell.json(0, &format!("engram {search} --as-of v1"));
    assert_eq!(
        shell.json(0, &on("s.pack", search))["hits"],
        expected["hits"]
    );
    assert_ne!(
        shell.json(0, &format!("engram {search}"))["hits"],
        expected["hits"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_code_graph_answers_in_a_checkout_of_another_branch() {
    let shell = Shell::new().await;
    shell.write("a.py", "def helper(): pass\ndef user(): helper()\n");
    let script = "set -e; git init -qb main; git add a.py; git -c user.name=test -c user.email=test@localhost commit -qm first
        engram code index . --space c --embedder none; engram pack c c.pack; git checkout -qb feature";
    shell.says(0, script, "");
    shell.says(0, &on("c.pack", "code callers c helper"), "user");
    let (exit, text) = shell.run(&on("c.pack", "code callers c helper --branch feature"));
    assert!(exit != 0 && text.contains("feature"), "{text}");
}

#[test]
fn what_a_pack_cannot_do_is_refused_with_the_reason() {
    let (shell, intact) = (Shell::offline(), include_bytes!("format-1.pack").as_slice());
    let body = 32 + u32::from_le_bytes(intact[16..20].try_into().unwrap()) as usize;
    let mut damaged = intact.to_vec();
    damaged[body + 20] ^= 1;
    shell.write("a.pack", intact);
    shell.write("damaged.pack", damaged);
    shell.write("cut.pack", &intact[..intact.len() - 1]);
    shell.write("notes.txt", "my notes");
    for command in [
        "forget diary tea",
        "query diary 'CREATE (:Thing)'",
        "spread diary --seed tea --reinforce",
        "space drop diary --yes",
        "verify diary",
        "count diary --as-of v1",
    ] {
        shell.says(4, &on("a.pack", command), "read-only");
    }
    for (pack, reason) in [
        ("damaged.pack", "damaged"),
        ("cut.pack", "cut off"),
        ("notes.txt", "not an Engram pack"),
        ("none.pack", "none.pack"),
    ] {
        shell.says(4, &on(pack, "get diary tea"), reason);
    }
    shell.says(0, &on("a.pack", "mcp --read-only </dev/null"), "");
    shell.says(4, "engram restore damaged.pack", "damaged");
    shell.says(
        4,
        &on("damaged.pack", "get diary tea"),
        "try: check the file or URL",
    );
    shell.says(0, "engram restore a.pack", "diary: ");
    shell.says(2, "engram get diary tea --pack a.pack", "only one");
    shell.says(2, "engram pack diary notes.txt", "it was kept");
    shell.says(0, "cat notes.txt", "my notes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_server_is_asked_again_but_not_without_end() {
    let requests = Arc::new(AtomicI32::new(0));
    let counted = Arc::clone(&requests);
    // The first read takes the whole of this small pack.
    let answer = move |Path((refusals, status, pause)): Path<(i32, u16, String)>| {
        let (status, body) = match counted.fetch_add(1, Ordering::Relaxed) < refusals {
            true => (StatusCode::from_u16(status).unwrap(), &b"busy"[..]),
            false => (StatusCode::OK, &include_bytes!("format-1.pack")[..]),
        };
        std::future::ready((status, [("retry-after", pause)], body))
    };
    let router =
        axum::Router::new().route("/{refusals}/{status}/{pause}", axum::routing::get(answer));
    let (url, shell) = (serve(router).await, Shell::offline());
    for (path, exit, says, attempts) in [
        ("1/503/soon", 0, "tea", 2),
        ("3/429/0", 0, "tea", 4),
        ("4/503/0", 4, "answered 503", 4),
        ("1/429/3600", 4, "answered 429", 1),
        ("1/403/0", 4, "answered 403", 1),
    ] {
        shell.says(exit, &on(&format!("{url}/{path}"), "get diary tea"), says);
        assert_eq!(requests.swap(0, Ordering::Relaxed), attempts, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::disallowed_methods, reason = "the mock is a slow server")]
async fn a_slow_read_may_take_the_whole_deadline() {
    let (shell, random) = (Shell::new().await, &mut StdRng::seed_from_u64(1));
    // These push the vectors beyond the first read.
    let lines = ["a", "b", "c"].map(|id| {
        let content = String::from_iter((0..600_000).map(|_| random.random_range('0'..='z')));
        json!({ "id": id, "content": content, "embedding": [1, 0] }).to_string()
    });
    shell.write("m.jsonl", lines.join("\n"));
    shell.write("v.json", "[1, 0]");
    shell.says(
        0,
        "engram import s --create --memories m.jsonl && engram pack s s.pack",
        "packed 3",
    );
    let bytes = bytes::Bytes::from(std::fs::read(shell.path().join("s.pack")).unwrap());
    let has_waited = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_waited);
    let answer = move |headers: HeaderMap| async move {
        let range = headers["range"]
            .to_str()
            .unwrap()
            .trim_start_matches("bytes=");
        let (first, last) = range.split_once('-').unwrap();
        let [first, last] = [first, last].map(|it| it.parse::<usize>().unwrap());
        if first > 0 && !flag.swap(true, Ordering::Relaxed) {
            // Longer than a cluster's first attempt, and than the share of a search in a spread.
            tokio::time::sleep(Duration::from_millis(8_500)).await;
        }
        (StatusCode::PARTIAL_CONTENT, bytes.slice(first..=last))
    };
    let url = serve(axum::Router::new().fallback(answer)).await;
    let recall = format!(
        "\"$BINARY\" recall s --vector-file v.json --spread --pack {url} --deadline 20s >/dev/null"
    );
    shell.says(0, &recall, "");
    assert!(has_waited.load(Ordering::Relaxed));
}
