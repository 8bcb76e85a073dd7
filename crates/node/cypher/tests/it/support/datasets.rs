//! Loads the graphs under `$ENGRAM_DATA`: pipe-separated files with Neo4j's headers.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use engram_cypher::{Map, MemoryStore, Value, prepare};
use serde_json::Value as Json;

use super::options;

pub fn data(path: &str) -> PathBuf {
    Path::new(&std::env::var("ENGRAM_DATA").expect("ENGRAM_DATA is set")).join(path)
}

pub fn text(path: &str) -> String {
    fs::read_to_string(data(path)).unwrap()
}

pub fn value(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(it) => (*it).into(),
        Json::Number(it) => it.as_i64().map_or_else(|| it.as_f64().into(), Value::from),
        Json::String(it) => it.as_str().into(),
        Json::Array(items) => Value::List(items.iter().map(value).collect()),
        Json::Object(map) => {
            Value::Map(map.iter().map(|it| (it.0.as_str(), value(it.1))).collect())
        }
    }
}

pub fn snb() -> MemoryStore {
    let (store, root) = (MemoryStore::new(), data("graphs/ldbc-snb"));
    let plan: Json = serde_json::from_str(&text("cypher/snb/load.json")).unwrap();
    let file = |entry: &Json| root.join(entry["file"].as_str().unwrap());
    for entry in plan["nodes"].as_array().unwrap() {
        let labels = entry["labels"].as_array().unwrap().iter();
        load_nodes(
            &store,
            &file(entry),
            &Vec::from_iter(labels.filter_map(Json::as_str)).join(":"),
        );
    }
    for entry in plan["relationships"].as_array().unwrap() {
        load_relationships(&store, &file(entry), entry["type"].as_str().unwrap());
    }
    store
}

pub fn lsqb(name: &str) -> MemoryStore {
    let store = MemoryStore::new();
    let entries = fs::read_dir(data("cypher/lsqb").join(name)).unwrap();
    let paths = entries.map(|it| it.unwrap().path());
    let files: BTreeMap<_, _> = paths
        .map(|it| (it.file_stem().unwrap().display().to_string(), it))
        .collect();
    for (label, path) in files.iter().filter(|it| !it.0.contains('_')) {
        let extra = if label == "Post" || label == "Comment" {
            ":Message"
        } else {
            ""
        };
        load_nodes(&store, path, &format!("{label}{extra}"));
    }
    for (stem, path) in &files {
        if let Some(kind) = stem.split('_').nth(1) {
            let letters = kind
                .chars()
                .flat_map(|it| it.is_uppercase().then_some('_').into_iter().chain([it]));
            load_relationships(&store, path, &String::from_iter(letters).to_uppercase());
        }
    }
    store
}

fn load_nodes(store: &MemoryStore, path: &Path, labels: &str) {
    let create = format!(
        "CREATE (n:{labels}:$(coalesce(row.LABEL, [])) {{_id: row.ID}}) SET n = row.properties"
    );
    load(store, path, &create);
}

fn load_relationships(store: &MemoryStore, path: &Path, kind: &str) {
    let ends = "MATCH (a {_id: row.START_ID}), (b {_id: row.END_ID})";
    load(
        store,
        path,
        &format!("{ends} CREATE (a)-[r:{kind}]->(b) SET r = row.properties"),
    );
}

fn load(store: &MemoryStore, path: &Path, clauses: &str) {
    let text = fs::read_to_string(path).unwrap();
    let (header, lines) = text.split_once('\n').unwrap_or((&text, ""));
    let rows = lines.lines().map(|it| row(header.trim_end(), it));
    let mut options = options();
    options.parameters = Map::from_iter([("rows", Value::List(rows.collect()))]);
    let statement = prepare(&format!("UNWIND $rows AS row {clauses}"), &[]).unwrap();
    let counters = store.run(&statement, &options).unwrap().counters;
    let created = counters.nodes_created + counters.relationships_created;
    assert_eq!(created, lines.lines().count() as u64, "{}", path.display());
}

/// A map with `properties`, and with `ID`, `START_ID`, `END_ID` and `LABEL` where the header has them.
fn row(header: &str, line: &str) -> Value {
    let (mut row, mut properties) = (Vec::new(), Vec::new());
    for (column, cell) in header
        .split('|')
        .zip(line.split('|'))
        .filter(|it| !it.1.is_empty())
    {
        let (name, kind) = column.split_once(':').unwrap();
        let (kind, space) = kind.split_once('(').unwrap_or((kind, ""));
        match kind {
            "LABEL" => row.push((kind, (cell[..1].to_uppercase() + &cell[1..]).into())),
            "ID" | "START_ID" | "END_ID" => row.push((kind, format!("({space}{cell}").into())),
            _ => {}
        }
        match kind {
            "ID" | "LONG" | "INT" => properties.push((name, Value::Int(cell.parse().unwrap()))),
            "STRING" => properties.push((name, cell.into())),
            "STRING[]" => properties.push((name, Value::List(cell.split(';').collect()))),
            _ => {}
        }
    }
    row.push(("properties", Value::Map(Map::from_iter(properties))));
    Value::Map(Map::from_iter(row))
}
