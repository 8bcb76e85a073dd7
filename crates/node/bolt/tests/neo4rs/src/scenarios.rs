// Included once for each release of neo4rs.

use std::time::Duration;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime};
use neo4rs::{ConfigBuilder, Error, Graph, Node, Path, Point2D, Query, Relation, Row, query};

const FETCH_SIZE: usize = 10;

pub async fn run(scenario: &str, uri: &str, database: &str, user: &str, password: &str) {
    let config = ConfigBuilder::new().uri(uri).db(database);
    // With one connection, each statement gets it in the state in which the last one left it.
    let config = config.fetch_size(FETCH_SIZE).max_connections(1);
    let graph = open(config.user(user).password(password).build().unwrap()).await;
    match scenario {
        "values" => values(&graph).await,
        "times" => times(&graph).await,
        "entities" => entities(&graph).await,
        "transactions" => transactions(&graph).await,
        "streams" => streams(&graph).await,
        "errors" => errors(&graph).await,
        _ => panic!("there is no scenario {scenario}"),
    }
}

async fn rows(graph: &Graph, statement: Query) -> Vec<Row> {
    let mut stream = graph.execute(statement).await.unwrap();
    let mut rows = Vec::new();
    while let Some(row) = stream.next().await.unwrap() {
        rows.push(row);
    }
    rows
}

async fn single(graph: &Graph, statement: Query) -> Row {
    let [row] = rows(graph, statement).await.try_into().unwrap();
    row
}

async fn count(graph: &Graph) -> i64 {
    let row = single(graph, query("MATCH (n) RETURN count(n) AS count")).await;
    row.get("count").unwrap()
}

async fn values(graph: &Graph) {
    // Longer than one chunk.
    let text = "ü".repeat(50_000);
    let create = query(
        "CREATE (:Item {integer: $integer, float: $float, text: $text, list: $list, flag: true})",
    )
    .param("integer", i64::MIN)
    .param("float", 0.25)
    .param("text", text.as_str())
    .param("list", vec![1_i64, 300, 70_000]);
    graph.run(create).await.unwrap();

    // The point is not a property, because neo4rs 0.8 cannot convert a node that has one.
    let read = query("MATCH (n) RETURN n, point({x: 1.5, y: 2.5}) AS place, null AS none");
    let row = single(graph, read).await;
    let node: Node = row.get("n").unwrap();
    assert_eq!(node.get::<i64>("integer").unwrap(), i64::MIN);
    assert_eq!(node.get::<f64>("float").unwrap(), 0.25);
    assert_eq!(node.get::<String>("text").unwrap(), text);
    assert_eq!(node.get::<Vec<i64>>("list").unwrap(), [1, 300, 70_000]);
    assert!(node.get::<bool>("flag").unwrap());
    assert_eq!(row.get::<Option<i64>>("none").unwrap(), None);
    let place: Point2D = row.get("place").unwrap();
    assert_eq!((place.sr_id(), place.x(), place.y()), (7203, 1.5, 2.5));
}

/// Bolt 4 counts the seconds of a zoned time locally, and Bolt 5 in UTC. An echo would hide a
/// confusion of the two, so each direction is compared with a literal.
async fn times(graph: &Graph) {
    let zoned = DateTime::parse_from_rfc3339("2031-07-04T10:20:30.5+02:00").unwrap();
    let local = zoned.naive_local();
    let statement = query(
        "WITH datetime('2031-07-04T10:20:30.5+02:00') AS offset,
              datetime('2031-07-04T10:20:30.5[Europe/Berlin]') AS named
         RETURN offset, named, date(offset) AS date, localdatetime(offset) AS local,
                localtime(offset) AS time, duration('PT90S') AS duration,
                [$offset = offset, $named = named, $date = date(offset),
                 $local = localdatetime(offset), $duration = duration('PT90S')] AS received",
    )
    .param("offset", zoned)
    .param("named", (local, "Europe/Berlin"))
    .param("date", local.date())
    .param("local", local)
    .param("duration", Duration::from_secs(90));
    let row = single(graph, statement).await;
    assert_eq!(row.get::<Vec<bool>>("received").unwrap(), [true; 5]);
    assert_eq!(row.get::<DateTime<FixedOffset>>("offset").unwrap(), zoned);
    assert_eq!(row.get::<NaiveDateTime>("named").unwrap(), local);
    assert_eq!(row.get::<NaiveDate>("date").unwrap(), local.date());
    assert_eq!(row.get::<NaiveDateTime>("local").unwrap(), local);
    assert_eq!(row.get::<NaiveTime>("time").unwrap(), local.time());
    assert_eq!(row.get::<Duration>("duration").unwrap().as_secs(), 90);
}

async fn entities(graph: &Graph) {
    let create = "CREATE path = (a:Person {name: 'Ann'})-[r:KNOWS {since: 2020}]->(b:Person)
                                <-[:EMPLOYS]-(:Company)
                  RETURN a, r, b, path";
    let row = single(graph, query(create)).await;
    let (ann, other): (Node, Node) = (row.get("a").unwrap(), row.get("b").unwrap());
    assert_eq!(ann.labels(), ["Person"]);

    let knows: Relation = row.get("r").unwrap();
    assert_eq!(knows.typ(), "KNOWS");
    assert_eq!(knows.start_node_id(), ann.id());
    assert_eq!(knows.end_node_id(), other.id());

    let path: Path = row.get("path").unwrap();
    // neo4rs 0.8 reads the integers from -16 to -1 as unsigned bytes.
    let indices = path.indices().into_iter().map(|index| index as i8);
    assert_eq!(indices.collect::<Vec<_>>(), [1, 1, -2, 2]);
    assert_eq!(path.nodes()[0].id(), ann.id());
    assert_eq!(path.rels()[0].id(), knows.id());
    assert_eq!(path.rels()[1].typ(), "EMPLOYS");

    // Bolt 4 has no element ids, so programs find things again by these numbers.
    let find = query("MATCH (n)-[r]->() WHERE id(n) = $n AND id(r) = $r RETURN r.since AS since");
    let row = single(graph, find.param("n", ann.id()).param("r", knows.id())).await;
    assert_eq!(row.get::<i64>("since").unwrap(), 2020);
}

async fn transactions(graph: &Graph) {
    let creates = ["CREATE (:Item {n: 1})", "CREATE (:Item {n: 2})"];
    let mut transaction = graph.start_txn().await.unwrap();
    transaction.run_queries(creates).await.unwrap();
    transaction.rollback().await.unwrap();
    assert_eq!(count(graph).await, 0);

    let mut transaction = graph.start_txn().await.unwrap();
    transaction.run_queries(creates).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(count(graph).await, 2);

    // The pool resets the connection of a transaction that was dropped.
    let mut transaction = graph.start_txn().await.unwrap();
    transaction.run_queries(creates).await.unwrap();
    drop(transaction);
    assert_eq!(count(graph).await, 2);
}

async fn streams(graph: &Graph) {
    let last = FETCH_SIZE as i64 * 3 + 5;
    let numbers = || query("UNWIND range(1, $last) AS n RETURN n").param("last", last);
    let number = |row: Row| row.get::<i64>("n").unwrap();
    let all = rows(graph, numbers()).await.into_iter().map(number);
    assert!(all.eq(1..=last));

    let mut transaction = graph.start_txn().await.unwrap();
    let mut first = transaction.execute(numbers()).await.unwrap();
    let mut second = transaction.execute(numbers()).await.unwrap();
    for expected in (1..=last).map(Some).chain([None]) {
        for stream in [&mut first, &mut second] {
            let row = stream.next(transaction.handle()).await.unwrap();
            assert_eq!(row.map(number), expected);
        }
    }
    transaction.commit().await.unwrap();
}

async fn errors(graph: &Graph) {
    let unique = "CREATE CONSTRAINT FOR (n:Item) REQUIRE n.key IS UNIQUE";
    let create = "CREATE (:Item {key: 1})";
    graph.run(query(unique)).await.unwrap();
    graph.run(query(create)).await.unwrap();
    for (text, code) in [
        ("RETRUN 1", "Neo.ClientError.Statement.SyntaxError"),
        (create, "Neo.ClientError.Schema.ConstraintValidationFailed"),
    ] {
        match graph.run(query(text)).await {
            Err(Error::Neo4j(error)) => assert_eq!(error.code(), code),
            other => panic!("{text} gave {other:?}"),
        }
        assert_eq!(count(graph).await, 1);
    }
}
