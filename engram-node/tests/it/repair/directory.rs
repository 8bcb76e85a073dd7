//! A repair that loses entries of the directory of unique values.

use engram_client::{Query, plain_json};
use engram_core::partition::{Claim, home_slot};
use engram_core::types::{HashSlot, Value as Stored};
use serde_json::json;

use super::{apply, content, edit, lost_entries, places, restart};
use crate::hosts::http_get;
use crate::rig::{LIMIT, Rig, SPACE, rig};

const COUNTER: &str = "engram_point_statements_total ";
const NUMBERS: std::ops::Range<i64> = 0..24;

async fn ask(rig: &Rig, query: impl Into<Query>) -> serde_json::Value {
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    let rows = Box::pin(space.query(query.into())).await.unwrap().rows;
    rows.iter().map(|it| plain_json(&it.values[0])).collect()
}

/// Looks these people up until the directory has answered for all.
async fn find_until_listed(rig: &Rig, numbers: &[i64]) {
    let listed = async || {
        let text = http_get(&rig.cluster.addresses(0).unwrap().http, "/metrics").await;
        let count = text.lines().find_map(|it| it.strip_prefix(COUNTER));
        count.map_or(0, |it| it.parse::<usize>().unwrap())
    };
    let finds_all = async || {
        let before = listed().await;
        for &number in numbers {
            let lookup = Query::new("MATCH (p:Person {number: $n}) RETURN p._id");
            let found = ask(rig, lookup.parameter("n", number)).await;
            assert_eq!(found, json!([format!("p{number}")]));
        }
        (listed().await == before + numbers.len()).then_some(())
    };
    rig.wait("lookups ask every partition", finds_all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lookups_find_the_nodes_whose_entries_a_repair_has_lost() {
    let mut rig = rig(1, 1, &[]).await;
    let create = async |rig: &Rig, id: &str, number: i64, content: &str| {
        let create = Query::new("CREATE (:Person {_id: $id, number: $n, _content: $content})");
        let create = create.parameter("id", id).parameter("n", number);
        ask(rig, create.parameter("content", content)).await;
    };
    ask(
        &rig,
        "CREATE CONSTRAINT FOR (p:Person) REQUIRE p.number IS UNIQUE",
    )
    .await;
    create(&rig, "p-1", -1, "").await;
    find_until_listed(&rig, &[-1]).await;

    let first_end = rig.partitions().await[0].slot_end;
    let is_in_first = |slot: HashSlot| u32::from(slot.0) < first_end;
    let mut ids = (0..100).map(|it| format!("marker{it}"));
    let marker = ids.find(|it| is_in_first(HashSlot::of(it))).unwrap();
    let mark = Query::new("CREATE ({_id: $id, _content: $content})").parameter("id", marker);
    ask(&rig, mark.parameter("content", content(0))).await;
    // The first partition gets only their entries, and loses all that follows the marker.
    let needs_entry = |number: &i64| {
        let claim = Claim::new(
            "Person".into(),
            [("number".into(), Stored::Integer((*number).into()))].into(),
        );
        is_in_first(home_slot(claim.digest())) && !is_in_first(HashSlot::of(&format!("p{number}")))
    };
    let numbers = Vec::from_iter(NUMBERS.filter(needs_entry));
    assert!(!numbers.is_empty());
    for &number in &numbers {
        create(&rig, &format!("p{number}"), number, "").await;
    }
    rig.kill(0);
    edit(&rig, 0, ".log", |wal| {
        let at = places(wal, 0)[0];
        wal[at] ^= 1;
    });
    assert!(lost_entries(&apply(&rig, 0)) > numbers.len() as u64);
    restart(&mut rig, 0).await;
    find_until_listed(&rig, &numbers).await;
}
