//! The steps of a sequence as Cypher statements, and the graph that Cypher must show.

use std::collections::{BTreeMap, BTreeSet};

use engram_client::{Query, SpaceClient, plain_json};
use serde_json::Value;

use super::Checked;
use super::state::{Edge, RELATION, State, markers_in};
use crate::cypher::support::memory;

/// Creates the note, or sets its fields.
pub fn write(id: &str, content: &str, embedding: Vec<f32>, is_keyed: bool) -> Query {
    let key = if is_keyed {
        ", n:Keyed, n.key = $id"
    } else {
        ""
    };
    Query::new(format!("MERGE (n {{_id: $id}}) SET n._content = $content, n._embedding = $embedding, n.said = $content{key}"))
        .parameter("id", id)
        .parameter("content", content)
        .parameter("embedding", embedding)
}

pub fn delete(id: &str) -> Query {
    Query::new("MATCH (n {_id: $id}) DETACH DELETE n").parameter("id", id)
}

/// One more observation, which is a parallel relationship if there is one already.
pub fn relate(edge: &Edge) -> Query {
    let merge = format!("MERGE (a)-[:{RELATION} {{nonce: rand(), at: datetime()}}]->(b)");
    let touch = format!("OPTIONAL MATCH (a)-[r:{RELATION}]->(b) SET r.at = datetime()");
    between(edge, &format!("{touch} WITH DISTINCT a, b {merge}"))
}

pub fn unrelate(edge: &Edge) -> Query {
    between(edge, &format!("MATCH (a)-[r:{RELATION}]->(b) DELETE r"))
}

fn between(edge: &Edge, clauses: &str) -> Query {
    Query::new(format!(
        "MATCH (a {{_id: $from}}), (b {{_id: $to}}) {clauses}"
    ))
    .parameter("from", edge.from.as_str())
    .parameter("to", edge.to.as_str())
}

/// What the constraints of a sequence require. `None` if it declares indexes.
pub fn requirement(seed: u64) -> Option<&'static str> {
    let all = ["UNIQUE", "NOT NULL", ":: STRING", "NODE KEY"];
    (seed % 4 >= 2).then(|| all[((seed / 4 * 2 + seed % 2) % 4) as usize])
}

pub fn declare(name: &str, requirement: Option<&str>) -> Query {
    Query::new(match requirement {
        Some(it) => format!("CREATE CONSTRAINT {name} FOR (n:Note) REQUIRE n.{name} IS {it}"),
        None => format!("CREATE INDEX {name} FOR (n:Note) ON n.{name}"),
    })
}

/// Each constraint holds wherever it has arrived, also by a sync, a merge or a restore.
pub async fn check_constraints(space: &SpaceClient, state: &State) -> Checked {
    for name in state.definitions.iter().filter(|it| *it != KEY) {
        // Breaks every kind of requirement.
        let text = format!("CREATE (:Note {{{name}: 1}}), (:Note {{{name}: 1}}), (:Note)");
        match Box::pin(space.query(text.as_str())).await {
            Err(it) if it.message.contains("constraint") => {}
            other => fail!("schema: {} answers {text} with {other:?}", space.name()),
        }
    }
    Ok(())
}

pub fn retract(name: &str, is_constraint: bool) -> Query {
    let kind = if is_constraint { "CONSTRAINT" } else { "INDEX" };
    Query::new(format!("DROP {kind} {name}"))
}

/// A constraint that no step drops.
pub const KEY: &str = "note_keys";

/// Each note's key is its id, so no step can make a duplicate.
pub fn declare_key() -> Query {
    Query::new(format!(
        "CREATE CONSTRAINT {KEY} FOR (n:Keyed) REQUIRE n.key IS UNIQUE"
    ))
}

/// Whether a lookup by a key reads only one partition, as its token shows.
pub async fn uses_directory(space: &SpaceClient) -> bool {
    let found = Box::pin(space.query("MATCH (n:Keyed {key: 'none'}) RETURN n._id")).await;
    let token = found.ok().and_then(|it| it.token);
    token.is_some_and(|it| it.positions.len() == 1)
}

/// A lookup by a key finds what a scan finds. The lookups also make the node fill the directory of unique values again.
pub async fn check_keys(space: &SpaceClient) -> Checked {
    let ids = async |query: Query| {
        let rows = Box::pin(space.query(query)).await?.rows;
        let ids = rows.iter().map(|it| plain_json(&it.values[0]));
        Ok::<_, engram_client::Error>(Vec::from_iter(ids))
    };
    let keyed = ids("MATCH (n:Keyed) RETURN n.key".into()).await?;
    for key in (0..10).map(|it| Value::from(format!("n{it}"))) {
        let lookup = Query::new("MATCH (n:Keyed {key: $key}) RETURN n._id");
        let found = ids(lookup.parameter("key", key.clone())).await?;
        if !found.iter().eq(keyed.iter().filter(|it| **it == key)) {
            fail!(
                "keys: {} finds {found:?} for {key}, but has {keyed:?}",
                space.name()
            );
        }
    }
    let is_tag = space.name().contains(':');
    match keyed.first().and_then(Value::as_str).filter(|_| !is_tag) {
        Some(key) => check_key_is_taken(space, key).await,
        None => Ok(()),
    }
}

/// No call stores a second node with a key that one has.
async fn check_key_is_taken(space: &SpaceClient, key: &str) -> Checked {
    let twin = || memory("twin", &["Keyed"], serde_json::json!({ "key": key }));
    let remembered = Box::pin(space.remember(twin())).await;
    let mut importer = space.importer();
    let mut reports = Box::pin(importer.send(vec![twin()], Vec::new())).await?;
    reports.extend(Box::pin(importer.finish()).await?);
    let created = Query::new("CREATE (:Keyed {_id: 'twin', key: $key})").parameter("key", key);
    let created = Box::pin(space.query(created)).await;
    if remembered.is_ok() || created.is_ok() || space.get("twin").await?.is_some() {
        fail!(
            "keys: {} took {key} twice: {remembered:?}, {reports:?}, {created:?}",
            space.name()
        );
    }
    Ok(())
}

/// Cypher shows the schema and the memories of an export, and its associations from both of their ends.
pub async fn check(space: &SpaceClient, state: &State) -> Checked {
    let rows = async |text: &str| {
        let text_of = |it| match plain_json(it) {
            Value::String(text) => text,
            _ => String::new(),
        };
        let rows = Box::pin(space.query(text)).await?.rows;
        let rows = rows
            .iter()
            .map(|it| Vec::from_iter(it.values.iter().map(text_of)));
        Ok::<_, engram_client::Error>(Vec::from_iter(rows))
    };
    let mut names = BTreeSet::from_iter(rows("SHOW INDEXES YIELD name").await?.concat());
    names.extend(rows("SHOW CONSTRAINTS YIELD name").await?.concat());
    if names != state.definitions {
        fail!(
            "schema: {} lists {names:?}, not {:?}",
            space.name(),
            state.definitions
        );
    }
    let nodes = rows("MATCH (n) RETURN n._id, n._content").await?;
    let nodes = BTreeMap::from_iter(nodes.iter().map(|it| (it[0].clone(), markers_in(&it[1]))));
    if nodes != state.memories {
        fail!(
            "cypher: {} shows {nodes:?}, not {:?}",
            space.name(),
            state.memories
        );
    }
    let counts = state.parallels.iter();
    let mut expected = BTreeMap::from_iter(counts.map(|(edge, it)| (edge.clone(), it.len())));
    expected.retain(|it, _| state.has(&it.from) && state.has(&it.to));
    for start in ["a", "b"] {
        let text = format!(
            "MATCH ({start}) WITH {start} SKIP 0 MATCH (a)-[r]->(b) RETURN a._id, b._id, type(r)"
        );
        let mut shown = BTreeMap::<Edge, usize>::new();
        for row in rows(&text).await? {
            let [from, to, relation] = <[String; 3]>::try_from(row).expect("three columns");
            *shown.entry(Edge { from, to, relation }).or_default() += 1;
        }
        if shown != expected {
            fail!(
                "cypher: {} shows {shown:?} from {start}, not {expected:?}",
                space.name()
            );
        }
    }
    Ok(())
}
