//! A large first import is loaded directly, and leaves what the log would.

use std::fmt::Write as _;
use std::sync::Mutex;

use engram_client::{Records, SpaceClient, types as v1};
use engram_core::load::LOAD_SEQUENCE;
use engram_core::rows::{EdgeRow, MemoryRow, PackedProperties, PackedRow};
use engram_core::transaction::SCHEMA_LABEL;
use engram_core::types::Value::Integer;
use engram_import_export::bulk::ends::EndsRule;
use engram_import_export::bulk::input::Input;
use engram_import_export::bulk::load::{IN_FLIGHT_DEFAULT, Loader, OnError, Rules};
use engram_import_export::bulk::rejects::Rejects;
use engram_import_export::formats::jsonl::Embeddings;
use engram_import_export::formats::source::Source;
use engram_node::cli::progress::Progress;
use serde_json::{Value, json};

use crate::db::Db;
use crate::load::held;
use crate::rig::rig;
use crate::shell::Shell;
use crate::text::provider::Provider;

/// With four edges each, enough for a direct import.
const NODES: usize = 10_000;
const FILES: &str = "nodes.csv LINKS=links.csv --require-ends";
/// Drops the header and the times of a diff.
const TIMELESS: &str = "sed -E '1d; s/_millis.: ?[0-9]+//g'";
const COUNT: &str = "MATCH ()-[r]->() RETURN count(r)";

/// The edges include a parallel one and one that is rejected.
fn with_files(last_node: &str) -> Shell {
    let mut nodes = String::from(":ID,:LABEL,score:LONG\n");
    let mut links = String::from(":START_ID,:END_ID,strength:LONG,reason:STRING\n");
    for n in 0..NODES {
        writeln!(nodes, "n{n},Kind{},{n}", n % 3).unwrap();
        for step in 1..=4 {
            writeln!(links, "n{n},n{},{n},r{step}", (n + step) % NODES).unwrap();
        }
    }
    let shell = Shell::offline();
    shell.write("nodes.csv", nodes + last_node);
    shell.write("links.csv", links + "n0,n1,-1,\nn0,absent,1,r\n");
    shell
}

/// The summary without its timings, and the report.
fn import(shell: &Shell, space: &str) -> (Value, String) {
    let mut summary = shell.json(
        1,
        &format!("engram import {space} {FILES} --report rejected"),
    );
    let fields = summary.as_object_mut().unwrap();
    fields.retain(|key, _| key != "space" && !key.ends_with("seconds"));
    (summary, shell.run("cat rejected").1)
}

fn rows(shell: &Shell, space: &str, text: &str) -> Value {
    shell.json(0, &format!("engram query {space} '{text}'"))["rows"].take()
}

/// Writes a memory, whose version shows whether a load came before it.
fn was_direct(shell: &Shell, space: &str) -> bool {
    let written = shell.json(0, &format!("engram remember {space} text --id probe"));
    written["version"].as_u64().unwrap() > LOAD_SEQUENCE.0
}

/// Returns the name of the state before the direct import.
fn equals_an_ordinary_import(shell: &Shell, partitions: u32) -> String {
    for space in ["direct", "logged"] {
        shell.json(
            0,
            &format!("engram space create {space} --partitions {partitions}"),
        );
    }
    // A space with a tag takes no load.
    shell.json(0, "engram tag create logged empty");
    let before = shell.run("sleep 2; date -u +%FT%TZ; sleep 1").1;
    assert_eq!(import(shell, "direct"), import(shell, "logged"));
    for text in [
        "MATCH (n) RETURN labels(n)[0] AS kind, count(*), sum(n.score) ORDER BY kind",
        "MATCH (a)-[r]->(b) RETURN r.reason AS why, count(*), sum(r.strength * b.score - a.score) ORDER BY why",
        "MATCH ({score: 0})-[r]-(b) RETURN b.score AS score, type(r), properties(r) ORDER BY score, r.strength",
    ] {
        assert_eq!(rows(shell, "direct", text), rows(shell, "logged", text));
    }
    assert!(was_direct(shell, "direct") && !was_direct(shell, "logged"));
    shell.json(0, "engram verify direct --deep");

    format!("direct:{}", before.trim())
}

#[test]
fn it_equals_an_ordinary_import_on_three_partitions_and_has_its_history_after_a_split() {
    let shell = with_files("");
    let past = equals_an_ordinary_import(&shell, 3);
    shell.json(0, "engram space alter direct --partitions 4");
    assert_eq!(rows(&shell, &past, COUNT), json!([[0]]));
    let differences = |sides: &str| {
        shell
            .run(&format!("engram diff {sides} -o json | {TIMELESS} | sort"))
            .1
    };
    let found = differences(&format!("{past} direct"));
    assert!(found.lines().count() > 5 * NODES);
    assert!(found == differences("logged:empty logged"));
}

#[test]
fn it_equals_an_ordinary_import_on_one_partition() {
    equals_an_ordinary_import(&with_files(""), 1);
}

#[test]
fn a_repeated_memory_falls_back_before_any_table_is_written() {
    let shell = with_files("n0,Kind0,0\n");
    shell.json(0, "engram space create s --partitions 1");
    assert_eq!(import(&shell, "s").1.lines().count(), 1);
    assert_eq!(shell.run("find . -path '*/tables/*.sst'").1, "");
    assert_eq!(rows(&shell, "s", COUNT), json!([[4 * NODES + 1]]));
    assert!(!was_direct(&shell, "s"));
}

#[test]
fn a_row_that_only_the_node_rejects_keeps_its_line() {
    let shell = with_files(&format!("x,{SCHEMA_LABEL},1\n"));
    shell.json(0, "engram space create s --partitions 1");
    let report = import(&shell, "s").1;
    let lines = report
        .lines()
        .map(|it| it.parse::<Value>().unwrap()["line"].take());
    assert_eq!(Vec::from_iter(lines), [NODES + 2, 4 * NODES + 3]);
    assert_eq!(rows(&shell, "s", COUNT), json!([[4 * NODES + 1]]));
}

/// The space into which the loader's progress bar writes a memory, once the import has reached its associations.
static GUEST: Mutex<Option<SpaceClient>> = Mutex::new(None);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_records_of_a_partition_that_gets_a_writer_meanwhile_take_the_log_once() {
    let rig = rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("space create s --partitions 3");
    let (mut memories, mut edges) = (String::new(), String::from("nonsense\n"));
    for n in 0..NODES {
        writeln!(memories, r#"{{"id":"n{n}"}}"#).unwrap();
        for step in [1, 1, 2, 3] {
            let to = n + step;
            writeln!(edges, r#"{{"from":"n{n}","to":"n{to}","relation":"r"}}"#).unwrap();
        }
    }
    db.write("m", memories);
    db.write("e", edges);
    let mut edges = Input::edges(Source::open(&db.at("e")).unwrap());
    edges.source.creates_ends = true;
    let inputs = vec![
        Input::memories(Source::open(&db.at("m")).unwrap(), None),
        edges,
    ];
    let space = rig.client.space("s");
    *GUEST.lock().unwrap() = Some(space.clone());
    let loader = Loader {
        space: space.clone(),
        embeddings: Embeddings::new(0, v1::Metric::Cosine),
        on_error: OnError::Skip,
        in_flight: IN_FLIGHT_DEFAULT,
        progress: |what, total| {
            if let Some(space) = GUEST.lock().unwrap().take_if(|_| what == "edges") {
                let runtime = tokio::runtime::Handle::current();
                let write = || {
                    runtime
                        .block_on(space.remember(v1::Memory::default()))
                        .is_ok()
                };
                assert!(tokio::task::block_in_place(write));
            }
            Progress::Hidden.bars()(what, total)
        },
        seams: rig.seams.clone(),
    };
    let rules = Rules {
        missing_ends: EndsRule::Count,
        ..Rules::default()
    };
    let mut rejects = Rejects::new(db.at("rejected"));
    let (loaded, findings) = Box::pin(loader.load(inputs, &rules, &mut rejects))
        .await
        .unwrap();
    let counts = [
        loaded.memories,
        loaded.edges,
        findings.ends_created,
        rejects.count(),
    ];
    assert_eq!(counts, [NODES + 3, 4 * NODES, 3, 1].map(|it| it as u64));

    let request = v1::ExportRequest {
        memories: true,
        edges: true,
        ..Default::default()
    };
    let mut export = Box::pin(space.export(request)).await.unwrap();
    let (mut were_loaded, mut evidence) = ([0, 0], 0.0);
    while let Some(batch) = export.next().await.unwrap() {
        for memory in &batch.memories {
            were_loaded[usize::from(memory.version == LOAD_SEQUENCE.0)] += 1;
        }
        evidence += batch.edges.iter().map(|it| it.stored().1).sum::<f64>();
    }
    assert!(
        were_loaded.iter().all(|it| *it > NODES / 4),
        "{were_loaded:?}"
    );
    assert_eq!(were_loaded[0] + were_loaded[1], NODES + 4);
    assert_eq!(evidence, 4.0 * NODES as f64);
}

/// The same few records, packed and as the two files of an import.
fn few_records() -> (Vec<u8>, [String; 2]) {
    let (mut packed, mut memories, mut edges) = (Vec::new(), String::new(), String::new());
    for n in 0..12_u8 {
        let (id, to) = (format!("m{n}"), format!("m{}", n / 2));
        let (content, embedding) = (format!("tea word{n}"), [f32::from(n), 3.0]);
        let properties = PackedProperties::pack(&[("n".to_owned(), Integer(n.into()))].into());
        let properties = PackedProperties(&properties);
        let memory = MemoryRow {
            id: &id,
            content: &content,
            embedding: embedding.into(),
            properties,
            ..Default::default()
        };
        let edge = EdgeRow {
            from: &id,
            to: &to,
            relation: "r",
            properties,
            ..Default::default()
        };
        PackedRow::Memory(memory).pack(&mut packed);
        PackedRow::Edge(edge).pack(&mut packed);
        let memory =
            json!({"id": id, "content": content, "embedding": embedding, "properties": {"n": n}});
        let edge = json!({"from": id, "to": to, "relation": "r", "properties": {"n": n}});
        writeln!(memories, "{memory}").unwrap();
        writeln!(edges, "{edge}").unwrap();
    }
    (packed, [memories, edges])
}

/// What Cypher, a keyword search and a recall find.
fn answers(db: &Db, space: &str) -> Vec<Value> {
    let text = "MATCH (a)-[r]->(b) RETURN a.n, properties(r), b.n ORDER BY a.n";
    let mut found = vec![db.json(&format!("query {space} \"{text}\""))["rows"].take()];
    db.write("vector.json", "[5, 3]");
    for command in [
        format!("search {space} word7 --mode keyword"),
        format!("recall {space} --vector-file vector.json"),
    ] {
        let hits = db.json(&command)["hits"].take();
        let best = json!([hits[0]["id"], hits[0]["score"], hits[0]["distance"]]);
        assert!(best[0].is_string(), "{command}: {hits}");
        found.push(best);
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn texts_and_embeddings_are_found_and_reach_a_device_and_a_backup() {
    let rig = rig(1, 1, &[]).await;
    let (db, device) = (Db::of(&rig), Db::local());
    for space in ["direct", "logged"] {
        db.run(&format!(
            "space create {space} --dimension 2 --keywords --partitions 2"
        ));
    }
    let (packed, [memories, edges]) = few_records();
    let space = rig.client.space("direct");
    let mut load = held(&space, 1).await.unwrap();
    let report = load.store(Records::Rows(packed.into())).await.unwrap();
    assert_eq!((report.memories, report.edges), (12, 12));
    load.commit(|_| {}).await.unwrap();
    db.write("m.jsonl", memories);
    db.write("e.jsonl", edges);
    db.run(
        "import logged m.jsonl e.jsonl
        verify direct --deep
        backup create saved --space direct
        restore saved --space direct --as restored",
    );
    device.run(&format!(
        "sync register direct --name laptop --endpoint {}\nsync all direct",
        db.target.1
    ));
    let expected = answers(&db, "logged");
    for (side, space) in [(&db, "direct"), (&db, "restored"), (&device, "direct")] {
        assert_eq!(answers(side, space), expected, "{space}");
    }
    device.run("dissociate direct m3 m1 --relation r\nsync all direct");
    let count = db.json(&format!("query direct \"{COUNT}\""));
    assert_eq!(count["rows"], json!([[11]]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_space_with_an_embedder_takes_a_load_unless_it_would_have_to_embed() {
    let (provider, config) = (Provider::listen(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&config, &provider.config).unwrap();
    let rig = rig(1, 1, &["--config", config.path().to_str().unwrap()]).await;
    let db = Db::of(&rig);
    db.run("space create s --embedder mock --partitions 1");
    let described = rig.client.describe_space("s").await.unwrap().space.unwrap();
    let space = rig.client.space("s");
    for (embedding, stored) in [
        (Vec::new(), None),
        (vec![1.0; described.dimension as usize], Some(2)),
    ] {
        let mut packed = Vec::new();
        for (id, content, embedding) in [("blank", " ", Vec::new()), ("text", "tea", embedding)] {
            let row = MemoryRow {
                id,
                content,
                embedding,
                ..Default::default()
            };
            PackedRow::Memory(row).pack(&mut packed);
        }
        let mut load = held(&space, 1).await.unwrap();
        load.send_records(Records::Rows(packed.into()))
            .await
            .unwrap();
        let done = load.commit(|_| {}).await;
        let found = done.map(|_| load.stored());
        let found = found.map_err(|it| it.code == "LOAD_DECLINED");
        assert_eq!(found, stored.ok_or(true));
    }
    assert!(provider.billed().is_empty());
    assert_eq!(db.json("search s tea")["hits"][0]["id"], "text");
}
