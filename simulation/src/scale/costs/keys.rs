//! What lookups by a unique key or an id cost, one at a time and under `UNWIND`, and that their answers stay right when
//! the directory of unique values cannot follow a write.

use engram_client::{Client, Query, plain_json, types as v1};
use engram_core::partition::DirectoryStage;
use engram_core::types::HashSlot;
use serde_json::{Value, json};

use super::*;
use crate::plan::{Fault, Host};
use crate::thread::on_own_thread;
use crate::world::Task;

const SPACE: &str = "people";
const PEOPLE: u64 = 1_000;
const CONSTRAINT: &str = "CREATE CONSTRAINT numbers FOR (p:Person) REQUIRE p.number IS UNIQUE";
const LOOKUP: &str = "MATCH (p:Person {number: $n}) RETURN p._id";
const BY_ID: &str = "MATCH (p {_id: $id}) RETURN p.number";
const MERGE: &str =
    "MERGE (p:Person {number: $n}) SET p.seen = coalesce(p.seen, 0) + 1 RETURN p.seen";
/// More than a node waits for before it looks for a directory.
const WARM_UP_STATEMENTS: u64 = 40;
/// What a statement over all rows may send: 30 rounds to two other nodes.
const BATCH_REQUESTS_MAX: u64 = 30 * 2;

/// Each node has one partition, and the client asks only the first node.
struct People {
    world: World,
    client: Client,
}

struct Cost {
    column: Value,
    /// To other nodes. Heartbeats and the replication of logs are not among them.
    requests: u64,
    entries: u64,
}

fn with_people(nodes: usize, test: impl FnOnce(&mut People) + Send + 'static) {
    crate::run::warm_up();
    on_own_thread(1, move || {
        let mut plan = plan(nodes);
        plan.options.heartbeat = HEARTBEAT;
        let mut world = World::new(&plan);
        world.start().unwrap();
        let create = move |client: Client| async move {
            let request = v1::CreateSpaceRequest {
                name: SPACE.into(),
                dimension: 2,
                partitions: nodes as u32,
                replicas: 1,
                ..Default::default()
            };
            client.create_space(request).await?;
            Ok(client.space(SPACE))
        };
        prepare(&mut world, nodes, create).unwrap();
        let client = world.pinned_client(0, Host(0), 4 * PAUSE);
        let mut people = People { world, client };
        let create = "UNWIND range(1, $n) AS n CREATE (:Person {_id: 'p' + n, number: n})";
        people.run(create, PEOPLE);
        test(&mut people);
    });
}

impl People {
    fn call<F>(&mut self, call: impl FnOnce(Client) -> F) -> Result<Value, String>
    where
        F: Future<Output = Result<Value, engram_client::Error>> + Send + 'static,
    {
        finish(&mut self.world, Box::pin(call(self.client.clone())))
    }

    /// Returns the first column.
    fn query(&mut self, space: &'static str, text: &str, n: u64) -> Result<Value, String> {
        let query = Query::new(text).parameter("n", n);
        let query = query.parameter("id", format!("p{n}"));
        self.call(|client| async move {
            let rows = Box::pin(client.space(space).query(query)).await?.rows;
            Ok(rows.iter().map(|it| plain_json(&it.values[0])).collect())
        })
    }

    fn run(&mut self, text: &str, n: u64) -> Value {
        self.query(SPACE, text, n).expect(text)
    }

    fn remember(&mut self, id: &str, number: u64) -> Result<Value, String> {
        let memory = v1::Memory {
            id: id.into(),
            labels: vec!["Person".into()],
            properties: [("number".to_owned(), json!(number).into())].into(),
            ..Default::default()
        };
        self.call(|client| async move {
            let stored = Box::pin(client.space(SPACE).remember(memory)).await;
            stored.map(|_| Value::Null)
        })
    }

    fn cost(&mut self, text: &str, n: u64) -> Cost {
        let sent = |world: &World| world.coverage().get("engram_forwards_total");
        let (entries, requests) = (log_entries(&self.world), sent(&self.world));
        let column = self.run(text, n);
        wait(&mut self.world, DRAIN);
        Cost {
            column,
            requests: sent(&self.world) - requests,
            entries: log_entries(&self.world) - entries,
        }
    }

    /// The most requests and log entries for any of several numbers, of which some are not at their home.
    fn highest(&mut self, text: &str, first: u64, expected: impl Fn(u64) -> Value) -> (u64, u64) {
        let (mut requests, mut entries) = (0, 0);
        for n in first..first + 12 {
            let cost = self.cost(text, n);
            assert_eq!(cost.column, expected(n), "{text} for {n}");
            (requests, entries) = (cost.requests.max(requests), cost.entries.max(entries));
        }
        (requests, entries)
    }

    /// Those of a branch, which has a directory of its own, do not count.
    fn complete_partitions(&self) -> usize {
        let map = self.world.newest_map().unwrap();
        let places = &map.space(SPACE).unwrap().partitions;
        let replicas = self.world.open_replicas().into_iter();
        let serving = replicas
            .filter(|it| it.serves_reads() && places.iter().any(|place| place.id == it.id()));
        serving
            .filter(|it| it.directory().stage == DirectoryStage::Complete)
            .count()
    }

    /// Looks people up until so many partitions have a complete directory.
    fn await_directory(&mut self, partitions: usize) {
        let until = self.world.now() + 12 * PAUSE;
        while self.complete_partitions() != partitions {
            assert!(self.world.now() < until, "the directory is not filled");
            for n in 1..=WARM_UP_STATEMENTS {
                assert_eq!(self.run(LOOKUP, n), json!([format!("p{n}")]));
            }
            wait(&mut self.world, HEARTBEAT);
        }
    }

    fn host_of(&self, id: &str) -> Host {
        let place = self.world.partition_of(SPACE, HashSlot::of(id)).unwrap();
        self.world.leader_of(place.group).unwrap()
    }

    fn holders(&mut self, n: u64) -> Value {
        self.run(&format!("{LOOKUP} ORDER BY p._id"), n)
    }
}

fn at_most_two_partitions_are_asked(people: &mut People) {
    people.run(CONSTRAINT, 0);
    people.await_directory(people.world.nodes());
    for n in 1..=WARM_UP_STATEMENTS {
        people.run(BY_ID, n);
    }
    wait(&mut people.world, PAUSE);
    // The search for shared ids asks every partition some time after a write, and is no cost of a statement.
    for host in 0..people.world.nodes() {
        people.world.stall(Host(host), Task::SharedIds);
    }
    let costs = [
        ("an id", people.highest(BY_ID, 1, |n| json!([n])), (1, 0)),
        (
            "a missing value",
            people.highest(LOOKUP, 2_000, |_| json!([])),
            (1, 0),
        ),
        (
            "a value",
            people.highest(LOOKUP, 1, |n| json!([format!("p{n}")])),
            (2, 0),
        ),
        (
            "a merge that creates",
            people.highest(MERGE, 2_000, |_| json!([1])),
            (2, 1),
        ),
        (
            "a merge of what it created",
            people.highest(MERGE, 2_000, |_| json!([2])),
            (2, 1),
        ),
        (
            "a merge that matches",
            people.highest(MERGE, 1, |_| json!([1])),
            (3, 1),
        ),
    ];
    for (what, found, expected) in costs {
        assert_eq!(found, expected, "the requests and log entries for {what}");
    }
}

#[test]
fn a_statement_by_a_key_asks_at_most_two_of_nine_partitions() {
    with_people(9, at_most_two_partitions_are_asked);
}

#[test]
fn a_thousand_lookups_take_a_few_rounds() {
    with_people(3, |people| {
        let rows = "UNWIND range(1, $n) AS i";
        let lookups = [
            "MATCH (p:Person {number: i})",
            "OPTIONAL MATCH (p:Person {number: i})",
            "MATCH (p {_id: 'p' + i})",
            "MATCH (p) WHERE elementId(p) = 'p' + i",
            "MERGE (p:Person {number: i}) SET p.seen = i",
            "MERGE (p:Pet {number: i})",
            "MERGE (p {_id: 'q' + i}) SET p.number = i",
            "CREATE (p {_id: 'r' + i, number: i}), ({_id: 's' + i})",
            "CALL (i) { MERGE (n:Plant {number: i}) RETURN n {.number} AS p } IN TRANSACTIONS",
        ];
        for is_constrained in [false, true] {
            if is_constrained {
                people.run(CONSTRAINT, 0);
                people.run("MATCH (p) WHERE NOT p:Person DELETE p", 0);
            }
            for lookup in lookups {
                let cost = people.cost(&format!("{rows} {lookup} RETURN sum(p.number)"), PEOPLE);
                assert_eq!(cost.column, json!([PEOPLE * (PEOPLE + 1) / 2]), "{lookup}");
                assert!(
                    cost.requests <= BATCH_REQUESTS_MAX,
                    "{lookup}: {}",
                    cost.requests
                );
            }
        }
        let cost = people.cost(&format!("{rows} CREATE (:Person {{number: -i}})"), PEOPLE);
        assert!(
            cost.requests <= BATCH_REQUESTS_MAX,
            "checks: {}",
            cost.requests
        );
        let twice =
            format!("{rows} MERGE (p:Person {{number: 5000 + i % 7}}) RETURN count(DISTINCT p)");
        assert_eq!(people.run(&twice, PEOPLE), json!([7]));
        let taken = format!("{rows} CREATE (:Person {{number: 999 + i}})");
        assert!(
            people
                .query(SPACE, &taken, PEOPLE)
                .unwrap_err()
                .contains("numbers")
        );
    });
}

#[test]
fn a_thousand_relationships_take_a_few_rounds() {
    // Each statement looks up both ends, and the stored relationships between them.
    const REQUESTS_MAX: u64 = 3 * BATCH_REQUESTS_MAX;
    let ends = "MATCH (p:Person {number: i}) MATCH (q:Person {number: 1 + i % $n})";
    let writes = [
        format!("{ends} CREATE (p)-[r:KNOWS {{number: i}}]->(q)"),
        format!("{ends} CREATE (p)-[r:KNOWS {{number: i}}]->(q)"),
        format!("{ends} MERGE (p)-[r:LIKES {{number: i}}]->(q)"),
        format!("{ends} MERGE (p)-[r:LIKES {{number: i}}]->(q) SET r.seen = true"),
        format!("{ends} MERGE (q)-[r:LIKES]-(p) SET r.seen = false"),
        format!("{ends} SET p.seen = true WITH p, q MATCH (p)-[r:LIKES]->(q)"),
        "CREATE ({_id: 'r' + i})-[r:OWNS {number: i}]->({_id: 's' + i})".to_owned(),
        "MERGE (p {_id: 't' + i}) MERGE (q {_id: 'u' + i}) MERGE (p)-[r:OWNS {number: i}]->(q)"
            .to_owned(),
        format!(
            "CALL (i) {{ {ends} MERGE (p)-[r:MET {{number: i}}]->(q) RETURN r }} IN TRANSACTIONS"
        ),
        format!(
            "CALL (i) {{ {} MERGE (p)-[r:PAID {{number: i}}]->(q) RETURN r }} IN TRANSACTIONS",
            ends.replace("MATCH", "MERGE")
        ),
        "CALL (i) { MERGE (p {_id: 't' + i}) SET p.seen = true MERGE (q {_id: 'v' + i}) \
         MERGE (p)-[r:PAID {number: i}]->(q) RETURN r } IN TRANSACTIONS"
            .to_owned(),
        format!("CALL (i) {{ {ends} MERGE (p)-[r:SAW {{number: i}}]->(q) RETURN r }}"),
        format!(
            "{ends} CALL (*) {{ MERGE (p)-[r:TOLD {{number: i}}]->(q) RETURN r }} IN TRANSACTIONS"
        ),
        format!("{ends} FOREACH (it IN [1] | MERGE (p)-[:WROTE]->(q)) WITH {{number: i}} AS r"),
    ];
    with_people(3, move |people| {
        for write in &writes {
            let text = format!("UNWIND range(1, $n) AS i {write} RETURN sum(r.number)");
            let Cost {
                column, requests, ..
            } = people.cost(&text, PEOPLE);
            assert_eq!(column, json!([PEOPLE * (PEOPLE + 1) / 2]), "{write}");
            assert!(requests <= REQUESTS_MAX, "{write}: {requests}");
        }
        let counts = "MATCH ()-[r]->() WITH type(r) AS type, count(r) AS n RETURN n ORDER BY type";
        let expected = [2, 1, 1, 2, 2, 1, 1, 1].map(|it| it * PEOPLE);
        assert_eq!(people.run(counts, 0), json!(expected));
    });
}

#[test]
fn the_nodes_of_committed_batches_are_read_together() {
    // A transaction reads ahead only after its first few reads, and each batch starts one.
    const SINGLE_READS_MAX: u64 = 60;
    with_people(3, |people| {
        for write in [
            "MERGE (p:Plant {number: i})",
            "CREATE (p {_id: 't' + i, number: i})",
            "MATCH (p:Person {number: i}) SET p.seen = 1",
        ] {
            let batches = format!("CALL (i) {{ {write} RETURN p }} IN TRANSACTIONS");
            let text = format!("UNWIND range(1, $n) AS i {batches} RETURN sum(p.number)");
            let Cost {
                column, requests, ..
            } = people.cost(&text, PEOPLE);
            assert_eq!(column, json!([PEOPLE * (PEOPLE + 1) / 2]), "{write}");
            assert!(
                requests <= BATCH_REQUESTS_MAX + SINGLE_READS_MAX,
                "{write}: {requests}"
            );
        }
    });
}

#[test]
fn the_directory_follows_checked_writes_and_loses_stale_entries() {
    with_people(3, |people| {
        people.run(CONSTRAINT, 0);
        people.await_directory(3);
        let batch = "UNWIND range($n, $n + 9) AS i CREATE (:Person {_id: 'p' + i, number: i})";
        people.run(batch, 2_000);
        people.run(
            "MATCH (p:Person) WHERE 100 <= p.number < 110 SET p.number = p.number + 1910",
            0,
        );
        for n in 2_020..2_030 {
            people.remember(&format!("p{n}"), n).unwrap();
            // Its entry names a partition that never gets the value.
            people.remember(&format!("twin{n}"), n).unwrap_err();
        }
        for n in 2_000..2_030 {
            let id = if (2_010..2_020).contains(&n) {
                n - 1_910
            } else {
                n
            };
            assert_eq!(people.holders(n), json!([format!("p{id}")]));
        }
        for n in 100..110 {
            assert_eq!(people.holders(n), json!([]));
        }
        let costs = people.highest(LOOKUP, 2_018, |n| {
            json!([format!("p{}", if n < 2_020 { n - 1_910 } else { n })])
        });
        assert_eq!(costs, (2, 0));
        let taken = "CREATE (:Person {number: $n})";
        assert!(
            people
                .query(SPACE, taken, 2_000)
                .unwrap_err()
                .contains("numbers")
        );
        assert_eq!(people.complete_partitions(), 3);
    });
}

#[test]
fn a_write_that_the_directory_cannot_follow_closes_it() {
    with_people(3, |people| {
        people.run(CONSTRAINT, 0);
        people.await_directory(3);
        let branch = |client: Client| async move {
            let created = Box::pin(client.space(SPACE).create_branch("idea")).await;
            created.map(|_| Value::Null)
        };
        people.call(branch).unwrap();
        let create = "UNWIND range($n, $n + 5) AS i CREATE (:Person {_id: 'p' + i, number: i})";
        people.query("people@idea", create, 2_000).unwrap();
        let merge = |client: Client| async move {
            let request = v1::MergeRequest {
                source: "people@idea".into(),
                target: SPACE.into(),
                ..Default::default()
            };
            Box::pin(client.merge(request)).await.map(|_| Value::Null)
        };
        people.call(merge).unwrap();
        assert_eq!(people.complete_partitions(), 0);
        let finds_all = |people: &mut People| {
            for n in (1..7).chain(2_000..2_006) {
                assert_eq!(people.holders(n), json!([format!("p{n}")]));
            }
        };
        finds_all(people);
        people.await_directory(3);
        finds_all(people);

        let split = |client: Client| async move {
            let request = v1::SplitSpaceRequest {
                name: SPACE.into(),
                partitions: 6,
                ..Default::default()
            };
            Box::pin(client.split_space(request))
                .await
                .map(|_| Value::Null)
        };
        people.call(split).unwrap();
        people.await_directory(6);
        finds_all(people);

        // A scope may have a value that the space has.
        people.remember("{tenant}p500", 500).unwrap();
        assert_eq!(people.complete_partitions(), 0);
        assert_eq!(people.holders(500), json!(["p500", "{tenant}p500"]));
        people.run("MATCH (p {_id: '{tenant}p500'}) DELETE p", 0);
        people.await_directory(6);

        people.run("DROP CONSTRAINT numbers", 0);
        assert_eq!(people.complete_partitions(), 0);
        people.remember("twin", 500).unwrap();
        assert_eq!(people.holders(500), json!(["p500", "twin"]));
    });
}

#[test]
fn in_a_space_with_scopes_a_scope_needs_only_its_partition() {
    with_people(3, |people| {
        people.run(CONSTRAINT, 0);
        people.await_directory(3);
        people.run("CREATE (:Pet {_id: '{ann}cat'})", 0);
        // Lookups would fill the directory again.
        for _ in 0..3 {
            wait(&mut people.world, PAUSE);
            for n in 1..=WARM_UP_STATEMENTS {
                assert_eq!(people.holders(n), json!([format!("p{n}")]));
            }
        }
        assert_eq!(people.complete_partitions(), 0);

        let down = Host(2);
        let mut ids = (0..100).map(|it| format!("{{user{it}}}twin"));
        let id = ids.find(|it| people.host_of(it) != down);
        let id = id.expect("scopes fall into every partition");
        people.world.apply_fault(&Fault::Crash {
            host: down,
            down: 12 * PAUSE,
        });
        people.remember(&id, 500).unwrap();
        assert!(!people.world.is_up(down));
        wait(&mut people.world, 13 * PAUSE);
        assert_eq!(people.holders(500), json!(["p500", id]));
    });
}
