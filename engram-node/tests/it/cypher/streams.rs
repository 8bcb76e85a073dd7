//! Results in parts, through the Rust client and the command line.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engram_client::{Error, Outcome, QueryStream, plain_json, types as v1};
use serde_json::json;
use tokio::task::JoinSet;

use super::support::{Ask as _, Node, create};
use super::with_space;
use crate::rig;

/// Binds `text` to 16 KiB.
const TEXT: &str = "WITH reduce(text = 'x', i IN range(1, 14) | text + text) AS text";

/// The first column of all parts, and the last part.
async fn numbers(mut stream: QueryStream) -> Result<(Vec<i64>, v1::QueryResponse), Error> {
    let (mut numbers, mut last) = (Vec::new(), None);
    while let Some(part) = stream.next().await? {
        assert_eq!(part.columns.is_empty(), last.is_some());
        let firsts = part.rows.iter().map(|it| plain_json(&it.values[0]));
        numbers.extend(firsts.map(|it| it.as_i64().expect("an integer")));
        last = Some(part);
    }
    Ok((numbers, last.expect("there is a part")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_result_that_fits_no_message_arrives_in_parts() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let read = format!("{TEXT} UNWIND range(1, 1100) AS i RETURN i, text");
    assert!(space.error(&read).await.message.contains("query_stream"));
    let (all, write) = (Vec::from_iter(1..=1100), format!("CREATE () {read}"));
    for (text, changes) in [(&read, 0), (&write, 1)] {
        let stream = space.query_stream(text.as_str()).await.unwrap();
        let (found, last) = numbers(stream).await.unwrap();
        assert!(found == all && last.changes.len() == changes, "{text}");
    }

    let failing = "UNWIND range(30000, 0, -1) AS i RETURN 1 / i";
    let mut stream = space.query_stream(failing).await.unwrap();
    while stream.next().await.map(|it| it.expect("no end")).is_ok() {}
    assert_eq!(stream.next().await.unwrap_err().code, "ARITHMETIC_ERROR");
    let refused = space
        .query_stream(format!("CREATE () WITH 1 AS one {failing}"))
        .await;
    assert_eq!(refused.unwrap_err().outcome, Outcome::NotApplied);

    for (is_read, nodes) in [(false, 1), (true, 2)] {
        let transaction = space.begin().await.unwrap();
        transaction.run("CREATE ()").await;
        let stream = transaction.query_stream("UNWIND range(1, 30000) AS i RETURN i");
        let stream = stream.await.unwrap();
        if is_read {
            assert_eq!(numbers(stream).await.unwrap().0.len(), 30_000);
        }
        assert_eq!(transaction.commit().await.is_ok(), is_read);
        assert_eq!(space.one("MATCH (n) RETURN count(n)").await, nodes);
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_shows_one_moment_beside_a_writer_and_outlasts_its_deadline() {
    const DEADLINE: Duration = Duration::from_secs(5);
    // With one replica, most states are on another node than their reader.
    let rig = rig::rig(2, 1, &["--memory-limit-bytes=536870912"]).await;
    let space = create(&rig.client, "s", 4, 1).await;
    let accounts = "UNWIND range(0, 1999) AS i CREATE (:Account {_id: toString(i), n: 100})";
    space.run(accounts).await;
    // It asks the other node only after a result that no buffer holds.
    let late = format!(
        "{TEXT} UNWIND range(1, 1030) AS i RETURN 0 AS n, left(text, 8000) AS text UNION ALL MATCH (a:Account) RETURN a.n AS n, '' AS text"
    );
    let hasty = rig.client.with_deadline(DEADLINE).space("s");
    let paused = hasty.query_stream(late).await.unwrap();
    let (stops, mut writers) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    writers.spawn({
        let (space, stops) = (space.clone(), Arc::clone(&stops));
        async move {
            for from in (0..2_000).cycle().take_while(|_| !stops.load(Ordering::Relaxed)) {
                let text = format!(
                    "MATCH (a {{_id: '{from}'}}), (b {{_id: '{}'}}) SET a.n = a.n - 1, b.n = b.n + 1",
                    1_999 - from
                );
                space.run(&text).await;
            }
        }
    });
    let text = format!(
        "{TEXT} UNWIND range(0, 1999) AS i MATCH (a:Account {{_id: toString(i)}}) RETURN a.n, left(text, 2000)"
    );
    let pause = rig.seams.clock.sleep(DEADLINE);
    let total = |found: Vec<i64>| (found.len(), found.iter().sum::<i64>());
    let others = async {
        for _ in 0..2 {
            let stream = space.query_stream(text.as_str()).await.unwrap();
            assert_eq!(total(numbers(stream).await.unwrap().0), (2_000, 200_000));
        }
        stops.store(true, Ordering::Relaxed);
    };
    tokio::join!(pause, others);
    writers.join_all().await;
    assert_eq!(total(numbers(paused).await.unwrap().0), (3_030, 200_000));
}

#[test]
fn the_command_line_prints_parts_as_they_come_and_fails_with_their_error() {
    let shell = with_space();
    let rows = "UNWIND range(1, 50000) AS i RETURN i";
    let whole = shell.json(0, &format!("engram query s 'PROFILE {rows}'"));
    assert_eq!(whole["rows"].as_array().unwrap().len(), 50_000);
    assert_eq!(whole["rows"][49_999], json!([50_000]));
    assert!(whole["columns"] == json!(["i"]) && whole["plan"].is_array());
    let table = format!("engram query s '{rows}' | tail -n 2");
    shell.says(0, &table, "50000\n50000 rows\n");

    let failing = "engram query s 'UNWIND range(60000, 0, -1) AS i RETURN 1 / i' -o json >out";
    let (exit, error) = shell.run(failing);
    assert!(exit != 0 && error.contains("ARITHMETIC_ERROR"), "{error}");
    let printed = std::fs::read_to_string(shell.path().join("out")).unwrap();
    assert!(
        printed.contains("[0],") && serde_json::from_str::<serde_json::Value>(&printed).is_err()
    );

    let endless = "engram query s 'UNWIND range(1, 1000000000000) AS i RETURN i' -o csv";
    shell.says(
        0,
        &format!("set -o pipefail; {endless} | head -n 3"),
        "i\n1\n2\n",
    );
}
