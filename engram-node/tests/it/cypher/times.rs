//! Temporal values outside Cypher: as texts, as stored values, and under filters.

use serde_json::json;

use super::support::{Ask as _, Node, listed, memory};
use super::{rows, with_space};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_has_seconds_and_the_stored_form_is_that_of_every_release() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let sorted = "UNWIND ['10:00:30', '10:00:00'] AS it RETURN toString(datetime('2031-03-04T' + it + 'Z')) AS text \
                  ORDER BY text";
    let texts = json!(["2031-03-04T10:00:00Z", "2031-03-04T10:00:30Z"]);
    assert_eq!(space.column(sorted).await, texts);

    let unique = "CREATE CONSTRAINT FOR (n:Event) REQUIRE n.at IS UNIQUE";
    space.run(unique).await;
    let create = "CREATE (:Event {at: datetime('2031-03-04T10:00:00Z')})";
    space.run(create).await;
    let stored = json!({"at": {"$datetime": "2031-03-04T10:00Z"}});
    let second = space.remember(memory("second", &["Event"], stored)).await;
    assert_eq!(second.unwrap_err().code, "VERSION_MISMATCH");
    node.close().await;
}

const TIMES: &str = "CREATE
    ({_id: 'before', due: date('2029-12-31')}), ({_id: 'date', due: date('2030-01-01')}),
    ({_id: 'local', due: localdatetime('2030-01-01T00:00')}), ({_id: 'text', due: '2030-01-01'}),
    ({_id: 'east', due: datetime('2030-01-01T00:30[Europe/Oslo]')}),
    ({_id: 'west', due: datetime('2029-12-31T23:30-02:00')}), ({_id: 'far', due: date('+12030-01-01')}),
    ({_id: 'list', due: [date('2030-01-01')]}), ({_id: 'nested', plan: {due: date('2030-01-01')}}),
    ({_id: 'time', due: time('10:00+01:00')}), ({_id: 'clock', due: localtime('09:30')}),
    ({_id: 'hours', due: duration('PT36H')}), ({_id: 'day', due: duration('P1D')})";

const FILTERS: [(&str, &str); 13] = [
    ("property.due >= '2030-01-01'", "date far local text west"),
    ("property.due > '2030-01-01'", "far west"),
    (
        "property.due <= '2030-01-01'",
        "before date east local text",
    ),
    ("property.due < '2030-01-01'", "before east"),
    ("property.due = '2030-01-01'", "date local text"),
    (
        "property.due != '2030-01-01' and property.due < '2031'",
        "before east west",
    ),
    (
        "property.due > '2029-12-31' and property.due < '2030-01-01T00:00:01Z'",
        "date east local text",
    ),
    (
        "property.due in ('2029-12-31T23:30:00Z', '2029-12-31')",
        "before east",
    ),
    ("property.due has '2030-01-01'", "list"),
    ("property.plan.due >= '2030'", "nested"),
    ("property.due = '09:00:00'", "time"),
    (
        "property.due > '09:00' and property.due <= '11:30+02:00'",
        "clock",
    ),
    ("property.due > 'P1D'", "hours"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_compares_temporal_values() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run(TIMES).await;
    for (filter, expected) in FILTERS {
        assert_eq!(listed(&space, filter).await.join(" "), expected, "{filter}");
        // No index knows the time of creation, so every record is read.
        let scan = format!("({filter}) or created < '2000'");
        assert_eq!(listed(&space, &scan).await.join(" "), expected, "{scan}");
    }
    // In Cypher, a text stays a text.
    let texts = "MATCH (n) WHERE n.due >= '2030-01-01' RETURN n._id";
    assert_eq!(space.one(texts).await, "text");
    node.close().await;
}

#[test]
fn a_filter_compares_temporal_values_in_a_pack() {
    let shell = with_space();
    rows(&shell, &TIMES.replace('\'', "\""));
    shell.json(0, "engram pack s s.pack");
    for (filter, expected) in FILTERS {
        let count = format!("\"$BINARY\" count s --pack s.pack --filter \"{filter}\"");
        let expected = expected.split(' ').count();
        assert_eq!(shell.json(0, &count)["count"], expected, "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_index_leaves_only_the_days_around_a_window_to_be_read() {
    let node = Node::open().await;
    let days = "UNWIND range(0, 999) AS i CREATE ({due: date('2030-01-01') + duration({days: i})})";
    node.create("s").await.run(days).await;
    let request = engram_client::types::CountRequest {
        filter: "property.due >= '2031-01-01' and property.due < '2031-01-11'".into(),
        ..Default::default()
    };
    let counted = node.space("s").count(request).await.unwrap();
    assert_eq!((counted.count, counted.scanned), (10, 14));
    node.close().await;
}
