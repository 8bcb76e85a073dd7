//! `engram import --from bolt://`, with a second Engram as the source. No test here runs Neo4j.

use std::sync::Arc;

use engram_server::security::issue::{self, Validity};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::source::{Interruption, Script, Source, proxy};
use super::{rows, table};
use crate::shell::Shell;

/// Keeps the journal in the scratch directory, and the user's variables out.
pub const IMPORT: &str = "unset NEO4J_PASSWORD NEO4J_USERNAME NEO4J_DATABASE; export XDG_STATE_HOME=$PWD/state; engram import";
const GRAPH: &str = "
    CREATE (a:Account:`Odd ``one` {key: 1, text: 'x', whole: 2.0, nan: 0.0 / 0.0, tags: ['', 'b'], none: [],
              due: date('2024-02-29'), at: datetime('2024-07-01T10:00[Europe/Oslo]'), wait: duration('P1M2DT3S'),
              times: [time('10:00+02:00')], place: point({latitude: 59.9, longitude: 10.7})}),
           (b:Account {key: 2, _id: 7}), (),
           (a)-[:PAID {amount: 10, weight: 7}]->(b), (a)-[:PAID {amount: 20}]->(b), (a)-[:PAID {amount: 20}]->(b),
           (b)-[r:LIKE]->(b)
    WITH r CALL db.create.setRelationshipVectorProperty(r, 'vector', [i IN range(1, 3000) | i / 4.0])";
const WHOLE_GRAPH: [&str; 2] = [
    "MATCH (n) RETURN elementId(n) AS id, labels(n), properties(n) ORDER BY id",
    "MATCH (a)-[r]->(b) RETURN elementId(a) AS id, type(r), elementId(b), properties(r) ORDER BY id, r.amount",
];
const SCHEMA: [&str; 10] = [
    "CREATE CONSTRAINT named FOR (b:Bank) REQUIRE (b.name, b.city) IS NODE KEY",
    "CREATE CONSTRAINT priced FOR ()-[r:PAID]-() REQUIRE r.amount IS NOT NULL",
    "CREATE CONSTRAINT dated FOR (a:Account) REQUIRE a.due IS :: DATE | LIST<DATE NOT NULL>",
    "CREATE CONSTRAINT `a key` FOR (a:Account) REQUIRE a.key IS UNIQUE",
    "CREATE INDEX pair FOR (a:Account) ON (a.due, a.at)",
    "CREATE INDEX amounts FOR ()-[r:PAID]-() ON r.amount",
    "CREATE TEXT INDEX texts FOR (a:Account) ON a.text",
    "CREATE POINT INDEX places FOR (a:Account) ON a.place",
    "CREATE FULLTEXT INDEX words FOR (n:Account|Bank) ON EACH [n.text] OPTIONS {indexConfig: {`fulltext.analyzer`: 'english'}}",
    "CREATE VECTOR INDEX styles FOR (n:Account) ON n.style OPTIONS {indexConfig: {`vector.dimensions`: 2}}",
];
const INDEXES: &str = "SHOW INDEXES YIELD name, type, entityType, labelsOrTypes, properties, owningConstraint, options";
const CONSTRAINTS: &str = "SHOW CONSTRAINTS YIELD createStatement";

fn totals(summary: &Value) -> Value {
    json!(["memories", "edges", "resumed", "counts_match"].map(|key| &summary[key]))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_has_all_data_and_the_schema_and_can_be_repeated() {
    let shell = Shell::new().await;
    let source = Source::start(shell.path(), &[]).await;
    let client = source.with_database(2).await;
    for statement in [GRAPH].iter().chain(&SCHEMA) {
        table(&client, "neo4j", statement).await;
    }
    let copy = |scheme: &str| {
        format!(
            "{IMPORT} s --create --partitions 3 --from {scheme}://{}",
            source.bolt
        )
    };
    shell.says(
        0,
        &(copy("bolt") + " --dry-run"),
        "3 nodes, 4 relationships, 6 indexes and 4 constraints would be",
    );
    assert!(shell.client().describe_space("s").await.is_err());
    for scheme in ["bolt", "neo4j"] {
        assert_eq!(
            totals(&shell.json(0, &copy(scheme))),
            json!([3, 4, false, true])
        );
        for statement in WHOLE_GRAPH.iter().chain(&[INDEXES, CONSTRAINTS]) {
            assert_eq!(
                rows(&shell, "s", statement).await,
                table(&client, "neo4j", statement).await
            );
        }
        table(
            &client,
            "neo4j",
            "MATCH ()-[r:PAID]->() SET r.amount = r.amount + 1",
        )
        .await;
    }
    rows(&shell, "s", "CREATE (:Account {key: 3})").await;
    let (exit, text) = shell.run(&copy("bolt"));
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(
        exit == 1 && words.contains("(:Account) 2 3") && words.contains("nodes: 3 of 3"),
        "{text}"
    );
    shell.says(
        4,
        &(copy("bolt") + " --from-database absent"),
        "--from-database NAME",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_engram_with_more_than_properties_is_refused() {
    let shell = Shell::new().await;
    let source = Source::start(shell.path(), &[]).await;
    let client = source.with_database(2).await;
    for statement in [
        "CREATE ({_content: 'tea'})",
        "CREATE ({_confidence: 0.5})",
        "CREATE ({_expires_at: 99999999999999})",
        "CREATE ()-[:R {_weight: 0.5}]->()",
    ] {
        table(&client, "neo4j", "MATCH (n) DETACH DELETE n").await;
        table(&client, "neo4j", statement).await;
        let copy = format!("{IMPORT} s --create --from bolt://{}", source.bolt);
        shell.says(4, &copy, "engram export SPACE");
    }
    assert!(shell.client().describe_space("s").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_reconnects_and_resumes_unless_its_space_is_new() {
    let shell = Shell::new().await;
    let source = Source::start(shell.path(), &[]).await;
    table(&source.with_database(1).await, "neo4j", GRAPH).await;
    let script = Arc::new(Mutex::new(Script::default()));
    let copy = format!(
        "{IMPORT} s --create --from bolt://{}",
        proxy(&source.bolt, &script)
    );
    let (nodes, relationships) = ("properties(n)", "properties(r)");
    let interrupt = |interruptions| {
        script.lock().interruptions = interruptions;
        shell.says(4, &copy, "not now");
        script.lock().sent.clear();
    };
    interrupt(vec![
        (nodes, Interruption::Disconnect),
        (relationships, Interruption::Refuse),
    ]);
    assert_eq!(totals(&shell.json(0, &copy)), json!([3, 4, true, true]));
    let sent = script.lock().sent.clone();
    assert!(
        sent.contains(relationships) && !sent.contains(nodes),
        "{sent}"
    );
    let journals = std::fs::read_dir(shell.path().join("state/engram/copies"));
    assert_eq!(journals.unwrap().count(), 0);

    interrupt(vec![(relationships, Interruption::Refuse)]);
    rows(&shell, "s", "MATCH (n) DETACH DELETE n").await;
    assert_eq!(totals(&shell.json(0, &copy)), json!([3, 4, false, true]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_resumes_between_two_parts() {
    let shell = Shell::new().await;
    let source = Source::start(shell.path(), &[]).await;
    source.with_database(1).await;
    // A part has 8,192 nodes.
    let ring = String::from_iter((0..8_200).map(|it| format!("{it} {}\n", (it + 1) % 8_200)));
    shell.write("ring.txt", ring);
    let fill = format!(
        r#""$BINARY" import neo4j ring.txt --endpoint {} --deadline 60s"#,
        source.endpoint
    );
    shell.says(0, &fill, "8,200");
    let script = Arc::new(Mutex::new(Script::default()));
    let copy = format!(
        "{IMPORT} s --create --partitions 4 --from bolt://{}",
        proxy(&source.bolt, &script)
    );
    for (statement, expected) in [
        ("properties(n)", "not now"),
        ("properties(r)", "resuming after 8,192 nodes and 0"),
    ] {
        script.lock().interruptions = vec![
            (statement, Interruption::None),
            (statement, Interruption::Refuse),
        ];
        shell.says(4, &copy, expected);
    }
    script.lock().sent.clear();
    let summary = shell.json(0, &copy);
    assert_eq!(totals(&summary), json!([8_200, 8_200, true, true]));
    assert_eq!(script.lock().sent.matches("UNWIND").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secured_source_needs_trust_and_a_password_that_is_never_shown() {
    let shell = Shell::offline();
    let validity = Validity {
        now_millis: std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64,
        days: 365,
    };
    let ca = issue::ca(validity).unwrap();
    let node = issue::node(&ca.key, "n", &["127.0.0.1".into()], validity).unwrap();
    shell.write("ca.crt", &ca.certificate);
    shell.write("node.crt", &node.certificate);
    shell.write("node.key", &node.key);
    shell.write("cluster.key", "0123456789abcdef");
    let token = r#""$BINARY" token create --token-file tokens --name test --role admin > token"#;
    assert_eq!(shell.run(token).0, 0);
    let source = Source::start(shell.path(), &["--tls-dir", ".", "--token-file", "tokens"]).await;
    let create = format!(
        r#""$BINARY" space create neo4j --endpoint {} --ca ca.crt --token-file token --deadline 60s"#,
        source.endpoint
    );
    shell.says(0, &create, "neo4j");
    let right = "$(cat token)";
    for (password, scheme, options, exit, expected) in [
        (right, "bolt+s", "--from-ca ca.crt", 0, "0 nodes"),
        (right, "neo4j+ssc", "", 0, "0 nodes"),
        (right, "bolt+s", "", 2, "--from-ca FILE"),
        ("", "bolt+ssc", "", 4, "NEO4J_PASSWORD"),
        ("dummy-secret", "bolt+ssc", "", 4, "NEO4J_PASSWORD"),
        (right, "bolt", "", 3, "bolt+s://"),
    ] {
        let line = format!(
            "NEO4J_PASSWORD={password} engram import s --dry-run --from {scheme}://{} {options}",
            source.bolt
        );
        let (actual, text) = shell.run(&line);
        assert!(
            actual == exit && text.contains(expected) && !text.contains("dummy-secret"),
            "{line}: {actual}: {text}"
        );
    }
}
