//! Seeded queries of each kind give the same ids and bits from a node, from its pack, and from the module.
//!
//! The module's code runs natively, unless `make test-wasm` names the built one in `ENGRAM_WASM`.

use std::path::Path;
use std::sync::Arc;

use engram_client::types::neighbors_request::Direction;
use engram_client::types::{self as v1, recall_request};
use engram_client::{Client, SpaceClient};
use engram_code::query::{CodeGraph, ImpactOptions};
use engram_pack::Pack;
use engram_pack::source::FileSource;
use rand::prelude::*;
use serde_json::{Value, json};

use crate::shell::Shell;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const WAIT: std::time::Duration = std::time::Duration::from_secs(600);

fn module() -> Option<String> {
    std::env::var("ENGRAM_WASM").ok()
}

fn queries_per_kind() -> usize {
    module().map_or(12, |_| 200)
}

/// What `wasm/src/calls.rs` answers, from the public API.
async fn through_client(client: &Client, request: &Value) -> Value {
    let (method, call) = request.as_object().unwrap().iter().next().unwrap();
    let (space, code) = (client.space("s"), CodeGraph::new(client, "s"));
    let text = |key: &str| call[key].as_str().unwrap_or_default().to_owned();
    let (limit, filter) = (
        call["limit"].as_u64().unwrap_or_default() as u32,
        text("filter"),
    );
    let direction =
        Direction::from_str_name(&format!("DIRECTION_{}", text("direction").to_uppercase()))
            .unwrap_or_default()
            .into();
    let hit = |id, score, memory: Option<v1::Memory>| json!({ "id": id, "score": score, "memory": memory.unwrap().to_json() });
    let or_message = |error: engram_code::query::Error| json!(error.to_string());
    match method.as_str() {
        "get" => {
            let ids = serde_json::from_value(call["ids"].clone()).unwrap();
            let found = space
                .get_with(v1::GetRequest {
                    ids,
                    with_embedding: true,
                    ..Default::default()
                })
                .await
                .unwrap();
            json!({ "memories": Value::from_iter(found.memories.iter().map(v1::Memory::to_json)), "missing": found.missing })
        }
        "recall" => {
            let components = serde_json::from_value(call["vector"].clone()).unwrap();
            let query = Some(recall_request::Query::Vector(v1::Vector { components }));
            let found = space
                .recall(v1::RecallRequest {
                    query,
                    limit,
                    filter,
                    with_content: true,
                    ..Default::default()
                })
                .await
                .unwrap();
            found
                .hits
                .into_iter()
                .map(|it| hit(it.id, it.score, it.memory))
                .collect()
        }
        "search" => {
            let (query, mode) = (text("query"), v1::SearchMode::Keyword.into());
            let found = space
                .search(v1::SearchRequest {
                    query,
                    mode,
                    limit,
                    filter,
                    with_content: true,
                    ..Default::default()
                })
                .await
                .unwrap();
            found
                .hits
                .into_iter()
                .map(|it| hit(it.id, it.score, it.memory))
                .collect()
        }
        "spread" => {
            let seeds = call["seeds"]
                .as_object()
                .unwrap()
                .iter()
                .map(|(id, it)| v1::Seed {
                    id: id.clone(),
                    activation: it.as_f64(),
                })
                .collect();
            let found = space
                .spread(v1::SpreadRequest {
                    seeds,
                    direction,
                    limit,
                    filter,
                    explain: true,
                    ..Default::default()
                })
                .await
                .unwrap();
            let step = |it: &v1::PathStep| json!({ "id": it.id, "relation": it.relation });
            let activated = found.activated.iter().map(|it| json!({ "id": it.id, "score": it.score, "path": Value::from_iter(it.path.iter().map(step)) }));
            json!({ "activated": Value::from_iter(activated), "activated_total": found.activated_total, "missing_seeds": found.missing_seeds })
        }
        "neighbors" => {
            let found = space
                .neighbors(v1::NeighborsRequest {
                    id: text("id"),
                    direction,
                    limit,
                    ..Default::default()
                })
                .await
                .unwrap();
            json!({ "edges": Value::from_iter(found.edges.iter().map(v1::Edge::to_json)), "truncated": found.truncated })
        }
        "reaches" => {
            let found = space
                .reaches(v1::ReachesRequest {
                    from: text("from"),
                    to: text("to"),
                    ..Default::default()
                })
                .await
                .unwrap();
            json!({ "reaches": found.reaches, "missing": found.missing })
        }
        "callers" => code
            .callers(&text("symbol"), limit as usize)
            .await
            .map_or_else(or_message, |it| json!(it)),
        "callees" => code
            .callees(&text("symbol"), limit as usize)
            .await
            .map_or_else(or_message, |it| json!(it)),
        "impact" => code
            .impact(&text("symbol"), &ImpactOptions::default())
            .await
            .map_or_else(or_message, |it| json!(it)),
        other => panic!("{other} is no method"),
    }
}

async fn through_module(shell: &Shell, pack: &Path, requests: &[Value]) -> Vec<Value> {
    let mut replies: Vec<Value> = Vec::new();
    if let Some(module) = module() {
        shell.write("requests.json", json!(requests).to_string());
        let (exit, text) = shell.run(&format!(
            "node --no-warnings '{ROOT}/wasm/tests/answer.mjs' '{module}' s.pack requests.json"
        ));
        assert_eq!(exit, 0, "{text}");
        replies = serde_json::from_str(&text).unwrap();
    } else {
        let pack = Arc::new(
            Pack::open(Box::new(FileSource::open(pack).unwrap()), 8 << 20)
                .await
                .unwrap(),
        );
        for request in requests {
            let reply = Box::pin(engram_wasm::answer(
                pack.clone(),
                request.to_string().as_bytes(),
                0,
            ))
            .await;
            replies.push(serde_json::from_str(&reply).unwrap());
        }
    }
    assert_eq!(replies.len(), requests.len());
    replies
        .iter()
        .map(|it| it.get("answer").unwrap_or(&it["error"]["message"]).clone())
        .collect()
}

/// JavaScript writes 1.0 as 1.
fn with_floats(value: Value) -> Value {
    match value {
        Value::Number(number) => json!(number.as_f64()),
        Value::Array(items) => items.into_iter().map(with_floats).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(key, it)| (key, with_floats(it)))
            .collect(),
        other => other,
    }
}

/// What only the client asks: the graph search, walks and Cypher.
async fn further_answers(
    space: &SpaceClient,
    [one, other]: [&v1::Memory; 2],
) -> impl PartialEq + std::fmt::Debug + use<> {
    let search = v1::SearchRequest {
        query: words(one),
        vector: other.embedding.clone(),
        explain: true,
        ..Default::default()
    };
    let (from, to, direction) = (one.id.clone(), other.id.clone(), Direction::Both.into());
    let pattern = format!(
        "MATCH (a)-[r]-(b)-->(c) WHERE elementId(a) = {} RETURN type(r), b, count(c)",
        json!(from)
    );
    let around = v1::NeighborhoodRequest {
        ids: vec![from.clone()],
        hops: 2,
        direction,
        ..Default::default()
    };
    (
        space.search(search).await.unwrap().hits,
        space.neighborhood(around).await.unwrap().members,
        space
            .find_path(v1::FindPathRequest {
                from,
                to,
                hops_max: 4,
                ..Default::default()
            })
            .await
            .unwrap()
            .steps,
        space.query(pattern.as_str()).await.unwrap().rows,
    )
}

fn words(memory: &v1::Memory) -> String {
    Vec::from_iter(
        memory
            .content
            .split_whitespace()
            .rev()
            .take(4)
            .chain(["file"]),
    )
    .join(" ")
}

fn requests_about(
    [one, other]: [&v1::Memory; 2],
    filters: &[&str],
    random: &mut StdRng,
) -> Vec<Value> {
    let (filter, limit) = (filters.choose(random), [3, 10, 40].choose(random));
    let direction = ["out", "in", "both"].choose(random);
    let mut requests = vec![
        json!({ "get": { "ids": [one.id, "absent", other.id], "withEmbedding": true } }),
        json!({ "search": { "query": words(one), "filter": filter, "limit": limit } }),
        json!({ "spread": { "seeds": { &one.id: 1, &other.id: 0.3 }, "direction": direction, "filter": filter, "limit": limit, "explain": true } }),
        json!({ "neighbors": { "id": one.id, "direction": direction, "limit": limit } }),
        json!({ "reaches": { "from": one.id, "to": other.id } }),
    ];
    if one.embedding.is_empty() {
        let symbol = one
            .json_properties()
            .remove("name")
            .filter(|_| random.random())
            .unwrap_or(json!(one.id));
        requests.extend(
            ["callers", "callees"].map(|it| json!({ it: { "symbol": symbol, "limit": limit } })),
        );
        requests.push(json!({ "impact": { "symbol": one.id } }));
    } else {
        let vector = Vec::from_iter(
            one.embedding
                .iter()
                .zip(&other.embedding)
                .map(|(a, b)| a - b),
        );
        requests.push(json!({ "recall": { "vector": vector, "filter": filter, "limit": limit } }));
    }
    requests
}

async fn compare(shell: &Shell, filters: &[&str]) {
    let (node, path) = (
        shell.client().with_deadline(WAIT),
        shell.path().join("s.pack"),
    );
    shell.json(0, "engram pack s s.pack");
    let opened = engram_node::open_pack(&path).await.unwrap();
    let (pack, (memories, _)) = (opened.with_deadline(WAIT), shell.contents("s").await);
    let (random, mut requests) = (&mut StdRng::seed_from_u64(54), Vec::new());
    for _ in 0..queries_per_kind() {
        let pair = [(); 2].map(|()| memories.choose(random).unwrap());
        requests.extend(requests_about(pair, filters, random));
        let expected = Box::pin(further_answers(&node.space("s"), pair)).await;
        assert_eq!(
            Box::pin(further_answers(&pack.space("s"), pair)).await,
            expected,
            "{}",
            pair[0].id
        );
    }
    let mut failures = 0;
    for (request, of_module) in requests
        .iter()
        .zip(through_module(shell, &path, &requests).await)
    {
        let expected = Box::pin(through_client(&node, request)).await;
        failures += usize::from(expected.is_string());
        assert_eq!(
            Box::pin(through_client(&pack, request)).await,
            expected,
            "the pack: {request}"
        );
        assert_eq!(
            with_floats(of_module),
            with_floats(expected),
            "the module: {request}"
        );
    }
    assert!(
        failures < queries_per_kind(),
        "too many names are ambiguous to compare answers"
    );
    opened.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_wordnet() {
    let data = module()
        .and(std::env::var("ENGRAM_DATA").ok())
        .unwrap_or(format!("{ROOT}/tools/demo/assets"));
    let shell = Shell::new().await;
    shell.json(0, "engram space create s --dimension 384 --keywords");
    shell.says(0, &format!("cd '{data}/wordnet' && engram import s --memories memories.jsonl --embeddings embeddings.f16.npy --edges edges.jsonl"), "");
    // It waits until the index has linked all that it will.
    shell.json(0, "engram verify s");
    Box::pin(compare(
        &shell,
        &[
            "",
            "",
            "property.pos = 'n'",
            "not label = 'verb.body'",
            "label in ('verb.body', 'noun.animal')",
        ],
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_code_graph() {
    let (shell, tree) = (
        Shell::new().await,
        module().map_or("crates/node/pack/src/write", |_| "engram-client/src"),
    );
    shell.says(0, &format!("cp -r '{ROOT}/{tree}' tree && XDG_CACHE_HOME=$PWD/cache engram code index tree --space s --embedder none"), "");
    Box::pin(compare(
        &shell,
        &["", "property.start_line > 20", "label = 'code:symbol'"],
    ))
    .await;
}

/// The first scan reads pages. The second begins to unpack, and later ones read columns.
#[tokio::test(flavor = "multi_thread")]
async fn repeated_scans_of_a_pack_of_format_1_give_the_same_rows() {
    const SCAN: &str = "MATCH (a) OPTIONAL MATCH (a)-[r]->(b) RETURN a, a._embedding, r, b._id";
    let path = format!("{ROOT}/engram-node/tests/it/pack/format-1.pack");
    let opened = engram_node::open_pack(&path).await.unwrap();
    let client = opened.with_deadline(WAIT);
    let first = client.space("diary").query(SCAN).await.unwrap().rows;
    assert!(first.len() > 5);
    for _ in 0..20 {
        assert_eq!(client.space("diary").query(SCAN).await.unwrap().rows, first);
    }
    opened.close().await;
}
