//! Three nodes with keys and little memory: layouts, replicas, scopes, access and HTTP.

use std::path::Path;

use engram_api::tokens::{self, Role};
use engram_client::{Client, Query, SpaceClient, types as v1};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::support::{Ask as _, create, memory};
use super::{algorithms, conflicts, layouts, pushdown, ranges, transactions};
use crate::hosts::http_get;
use crate::rig::LIMIT;

const ROOT_TOKEN: &str = "dummy-root-token";
const NODES: usize = 3;

struct Cluster {
    nodes: LocalCluster,
    root: Client,
    _directory: tempfile::TempDir,
}

impl Cluster {
    /// Without copies of columns, so that its reads run as fragments.
    async fn start() -> Self {
        Self::with_copy_memory(0).await
    }

    async fn with_copy_memory(bytes: usize) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("tokens");
        std::fs::write(&file, tokens::line("root", Role::Admin, ROOT_TOKEN)).expect("written");
        let file = file.to_str().expect("UTF-8");
        let clock = os::seams(RocksOptions::default()).clock;
        let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
        let [memory, copies] = [128 << 20, bytes].map(|it| it.to_string());
        let options = [
            "--insecure",
            "--token-file",
            file,
            "--memory-limit-bytes",
            &memory,
            "--copy-memory-bytes",
            &copies,
        ];
        let nodes = LocalCluster::new(binary, directory.path(), NODES, Fate::Bound, clock.clone());
        let mut nodes = nodes.with_options(&options);
        nodes.start().await.expect("the nodes start");
        let root = Client::builder().endpoints(nodes.endpoints());
        let root = root.token(ROOT_TOKEN).deadline(LIMIT).build().unwrap();
        let alive = async || (root.status().await.ok()?.nodes_alive == NODES as u32).then_some(());
        until(&*clock, LIMIT, "not all nodes were alive", alive)
            .await
            .unwrap();
        Self {
            nodes,
            root,
            _directory: directory,
        }
    }

    /// The space through each node.
    fn doors(&self, space: &str, token: &str) -> Vec<SpaceClient> {
        let door = |endpoint| {
            let client = Client::builder().endpoint(endpoint).routing(false);
            client
                .token(token)
                .deadline(LIMIT)
                .build()
                .unwrap()
                .space(space)
        };
        self.nodes.endpoints().into_iter().map(door).collect()
    }

    /// Its value on each node.
    async fn metric(&self, name: &str) -> Vec<u64> {
        let mut values = Vec::new();
        for node in 0..NODES {
            let text = http_get(&self.nodes.addresses(node).unwrap().http, "/metrics").await;
            let mut lines = text.lines();
            let value = lines.find_map(|it| it.strip_prefix(name)?.strip_prefix(' '));
            values.push(value.map_or(0, |it| it.parse().unwrap()));
        }
        values
    }

    async fn declined(&self) -> u64 {
        let counts = self.metric("engram_query_fragments_declined_total").await;
        counts.iter().sum()
    }

    async fn key(&self, name: &str, role: v1::KeyRole, space: &str) -> String {
        let request = v1::CreateKeyRequest {
            name: name.into(),
            role: role.into(),
            spaces: vec![space.into()],
            ..Default::default()
        };
        self.root.create_key(request).await.expect("a key").secret
    }

    async fn post(&self, node: usize, token: &str, method: &str, request: Value) -> Value {
        let address = &self.nodes.addresses(node).expect("it has started").client;
        let body = request.to_string();
        let request = format!(
            "POST /engram.v1.Cypher/{method} HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut reply = String::new();
        stream.read_to_string(&mut reply).await.unwrap();
        serde_json::from_str(reply.split_once("\r\n\r\n").expect("a body").1).expect(&reply)
    }
}

async fn every_layout_gives_the_same_rows(cluster: &Cluster) {
    layouts::fill(&create(&cluster.root, "one", 1, 1).await).await;
    layouts::fill(&create(&cluster.root, "four", 4, 1).await).await;
    let spaces = [
        cluster.doors("one", ROOT_TOKEN),
        cluster.doors("four", ROOT_TOKEN),
    ];
    // Of two nodes, at least one reads the single partition from another.
    let spaces = [&spaces[0][..2], &spaces[1][..2]].concat();
    layouts::compare(&spaces).await;
    // The indexes that the nodes now hold follow a write of another call.
    for space in [&spaces[0], &spaces[2]] {
        space.forget("m299").await.unwrap();
        let new = v1::Memory {
            content: "word299".into(),
            ..memory("new", &["Odd"], json!({}))
        };
        space.remember(new).await.unwrap();
    }
    let search = "CALL db.index.fulltext.queryNodes('words', 'word299') YIELD node RETURN node._id";
    for space in &spaces {
        assert_eq!(space.one(search).await, "new");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ranges_give_the_same_rows_from_any_node() {
    let (cluster, mut first) = (Cluster::start().await, None);
    for (name, partitions) in [("one", 1), ("three", 3)] {
        ranges::fill(&create(&cluster.root, name, partitions, 1).await).await;
        // Of two nodes, at least one reads the single partition from another.
        for door in &cluster.doors(name, ROOT_TOKEN)[..2] {
            let answers = ranges::answers(door).await;
            assert_eq!(*first.get_or_insert_with(|| answers.clone()), answers);
        }
    }
}

async fn replicas_decide_commits_alike(cluster: &Cluster) {
    create(&cluster.root, "three", 1, 3).await;
    transactions::racing_writers_lose_nothing(&cluster.doors("three", ROOT_TOKEN)).await;
    let clock = os::seams(RocksOptions::default()).clock;
    let equal = async || {
        cluster
            .root
            .verify("three", true)
            .await
            .ok()?
            .equal
            .then_some(())
    };
    until(&*clock, LIMIT, "the replicas differ", equal)
        .await
        .unwrap();
}

async fn transactions_span_nodes(cluster: &Cluster) {
    // With one replica, views are on other nodes. With three, they are on followers.
    for (name, replicas) in [("users", 1), ("replicated", 3)] {
        create(&cluster.root, name, 4, replicas).await;
        let doors = cluster.doors(name, ROOT_TOKEN);
        super::across::a_star_changes_as_a_whole(&doors).await;
        transactions::racing_writers_lose_nothing(&doors).await;
    }
    // Two of the nodes read and commit through another.
    transactions::racing_writers_lose_nothing(&cluster.doors("users{bank}", ROOT_TOKEN)).await;
}

async fn a_key_stays_in_its_scope_and_its_role(cluster: &Cluster) {
    let whole = create(&cluster.root, "shared", 1, 1).await;
    let create = "CREATE (a:P {_id: '{ann}a', k: 1, _content: 'a plan', _embedding: [1, 0]})-[:R]->(:P {_id: '{ann}b'}),
                         (s:P:Secret {_id: '{bob}a', k: 1, hidden: 1, _content: 'a secret plan', _embedding: [1, 0]}),
                         (a)-[r:LEAKS]->(s), (s)-[:LEAKS]->(a) RETURN id(s), elementId(r)";
    let foreign = whole.rows(create).await[0].take();
    let before = whole.scope("bob").graph().await;
    let writer = cluster.key("ann", v1::KeyRole::Write, "shared{ann}").await;
    for ann in cluster.doors("shared{ann}", &writer) {
        for (text, expected) in [
            ("MATCH (n:P) RETURN count(n)", json!([2])),
            ("MATCH (n {k: 1}) RETURN n._id", json!(["a"])),
            ("MATCH (n) WHERE n.k > 0 RETURN n._id", json!(["a"])),
            ("MATCH ({_id: 'a'})-[*]-(n) RETURN n._id", json!(["b"])),
            ("MATCH (n {_id: '{bob}a'}) RETURN n", json!([])),
            (
                &*format!("MATCH (n) WHERE id(n) = {} RETURN n", foreign[0]),
                json!([]),
            ),
            (
                &*format!(
                    "MATCH ()-[r]->() WHERE elementId(r) = {} RETURN r",
                    foreign[1]
                ),
                json!([]),
            ),
            ("CALL db.labels()", json!(["P"])),
            ("CALL db.relationshipTypes()", json!(["R"])),
            ("CALL db.propertyKeys()", json!(["_id", "k"])),
            (
                "CALL engram.search('plan', {mode: 'keyword'}) YIELD node RETURN node._id",
                json!(["a"]),
            ),
            (
                "CALL engram.recall([1, 0]) YIELD node RETURN node._id",
                json!(["a"]),
            ),
            (
                "CALL engram.spread('a') YIELD node WHERE node._id <> 'a' RETURN node._id",
                json!(["b"]),
            ),
            (
                "CALL engram.pageRank() YIELD node RETURN count(node)",
                json!([2]),
            ),
        ] {
            assert_eq!(ann.column(text).await, expected, "{text}");
        }
    }
    for name in ["shared", "shared{bob}"] {
        let other = &cluster.doors(name, &writer)[0];
        assert!(other.query("MATCH (n) RETURN n").await.is_err(), "{name}");
        assert!(other.begin().await.is_err(), "{name}");
    }

    let reader = cluster.key("reader", v1::KeyRole::Read, "shared").await;
    let reader = &cluster.doors("shared", &reader)[1];
    for write in [
        "CREATE ()",
        "MATCH (n) CALL (n) { DETACH DELETE n } IN TRANSACTIONS",
        "MATCH (n) FOREACH (it IN [1] | SET n.x = it)",
        "CREATE INDEX FOR (n:P) ON (n.k)",
    ] {
        assert_eq!(reader.error(write).await.code, "ROLE_TOO_LOW", "{write}");
        let transaction = reader.begin().await.unwrap();
        assert_eq!(transaction.one("MATCH (n) RETURN count(n)").await, 3);
        assert_eq!(
            transaction.error(write).await.code,
            "ROLE_TOO_LOW",
            "{write}"
        );
    }
    let ann = &cluster.doors("shared{ann}", &writer)[2];
    ann.run("MATCH (n) DETACH DELETE n").await;
    ann.run("CREATE ({_id: '{bob}a'})").await;
    assert_eq!(whole.scope("bob").graph().await, before);
}

async fn a_key_leaves_transactions_to_others(cluster: &Cluster) {
    create(&cluster.root, "busy", 1, 3).await;
    let key = cluster.key("busy", v1::KeyRole::Read, "busy").await;
    let space = &cluster.doors("busy", &key)[2];
    let open = stream::iter(0..512).map(|_| space.begin()).buffered(16);
    let open: Vec<_> = open.try_collect().await.unwrap();
    let refused = cluster
        .post(2, &key, "Begin", json!({"space": "busy"}))
        .await;
    let message = refused["error"]["message"].as_str().unwrap_or_default();
    assert!(message.contains("transactions of one key"), "{refused}");
    let other = cluster.doors("busy", ROOT_TOKEN)[2].begin().await;
    other.expect("a transaction").rollback().await.unwrap();
    drop(open);
}

async fn a_transaction_over_http_lives_on_one_node(cluster: &Cluster) {
    let space = create(&cluster.root, "web", 1, 1).await;
    let id = cluster
        .post(0, ROOT_TOKEN, "Begin", json!({"space": "web"}))
        .await["transaction"]
        .take();
    let named = json!({"space": "web", "transaction": id});
    let query = json!({
        "space": "web", "transaction": id, "text": "CREATE (n {day: $day}) RETURN n.day.year AS year",
        "parameters": {"day": {"$date": "2024-02-29"}},
    });
    let answer = cluster.post(0, ROOT_TOKEN, "Query", query).await;
    assert_eq!(answer["rows"], json!([{"values": [2024]}]), "{answer}");
    let elsewhere = cluster.post(1, ROOT_TOKEN, "Commit", named.clone()).await;
    assert_eq!(elsewhere["error"]["code"], "TRANSACTION_ELSEWHERE");
    let other_scope = json!({"space": "web{ann}", "transaction": id});
    let refused = cluster.post(0, ROOT_TOKEN, "Commit", other_scope).await;
    assert_eq!(refused["error"]["code"], "UNKNOWN_TRANSACTION");
    assert_eq!(
        cluster.post(0, ROOT_TOKEN, "Commit", named.clone()).await["error"],
        Value::Null
    );
    let again = cluster.post(0, ROOT_TOKEN, "Commit", named).await;
    assert_eq!(again["error"]["code"], "UNKNOWN_TRANSACTION");
    assert_eq!(space.one("MATCH (n) RETURN n.day").await, "2024-02-29");
}

/// The statements of each node have 32 MiB.
async fn a_scan_needs_no_memory_for_what_it_has_read(cluster: &Cluster) {
    let space = create(&cluster.root, "large", 1, 1).await;
    let fill =
        "WITH reduce(text = 'x', n IN range(1, 17) | text + text) AS text UNWIND range(1, 300) AS n
                CALL (text, n) { CREATE ({x: text + n}) } IN TRANSACTIONS OF 20 ROWS";
    space.run(fill).await;
    for door in cluster.doors("large", ROOT_TOKEN) {
        assert_eq!(door.one("MATCH (n) RETURN count(left(n.x, 1))").await, 300);
    }
    // Each needs a third of that memory while its statement runs.
    let mut open = Vec::new();
    for _ in 0..4 {
        let transaction = space.begin().await.unwrap();
        let sum = "UNWIND range(1, 80) AS n RETURN size(collect($text + n))";
        let sum = Query::new(sum).parameter("text", "x".repeat(128 << 10));
        transaction.query(sum).await.unwrap();
        open.push(transaction);
    }
    let held = space.error("MATCH (n) RETURN size(collect(n.x))").await;
    assert_eq!(held.code, "QUERY_LIMIT");
    // A declared index may be larger than that.
    drop(open);
    space
        .run("MATCH (n) CALL (n) { SET n:Large } IN TRANSACTIONS OF 20 ROWS")
        .await;
    let index = "CREATE FULLTEXT INDEX whole FOR (n:Large) ON EACH [n.x]
                 OPTIONS {indexConfig: {`fulltext.analyzer`: 'keyword'}}";
    space.run(index).await;
    space.run("CALL db.awaitIndexes()").await;
    let all = "CALL db.index.fulltext.queryNodes('whole', '*:*') YIELD node RETURN count(*)";
    assert_eq!(space.one(all).await, 300);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn algorithms_on_three_nodes() {
    let cluster = &Cluster::start().await;
    let doors = |space: &str| cluster.doors(space, ROOT_TOKEN);
    for (name, partitions, replicas) in [("whole", 1, 3), ("spread", 4, 1)] {
        create(&cluster.root, name, partitions, replicas).await;
    }
    Box::pin(algorithms::every_state_gives_the_rows_of_one_partition(
        doors,
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates 70,000 relationships twice, which takes minutes: make test-long"]
async fn page_rank_sweeps_on_three_nodes() {
    let cluster = &Cluster::start().await;
    let whole = create(&cluster.root, "whole", 1, 1).await;
    create(&cluster.root, "spread", 4, 1).await;
    let doors = cluster.doors("spread", ROOT_TOKEN);
    Box::pin(algorithms::sweeps_give_the_bits_of_one_partition(
        &whole, &doors,
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates 75,000 nodes, which takes minutes: make test-long"]
async fn algorithms_on_a_graph_that_fits_no_node() {
    let cluster = &Cluster::start().await;
    create(&cluster.root, "large", 3, 1).await;
    let doors = cluster.doors("large", ROOT_TOKEN);
    Box::pin(algorithms::a_graph_need_not_fit_one_node(&doors)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_three_nodes() {
    let cluster = &Cluster::start().await;
    tokio::join!(
        Box::pin(every_layout_gives_the_same_rows(cluster)),
        Box::pin(replicas_decide_commits_alike(cluster)),
        Box::pin(transactions_span_nodes(cluster)),
        Box::pin(a_key_stays_in_its_scope_and_its_role(cluster)),
        Box::pin(a_transaction_over_http_lives_on_one_node(cluster)),
    );
    let facts = create(&cluster.root, "facts", 3, 1).await;
    Box::pin(conflicts::relationships_are_found_by_value(&facts)).await;
    let hubs = create(&cluster.root, "hubs", 3, 1).await;
    Box::pin(conflicts::a_deletion_conflicts_only_at_its_node(&hubs)).await;
    Box::pin(a_key_leaves_transactions_to_others(cluster)).await;
    Box::pin(a_scan_needs_no_memory_for_what_it_has_read(cluster)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_and_large_schemas_on_three_nodes() {
    let cluster = Cluster::start().await;
    for name in ["ids", "schema"] {
        create(&cluster.root, name, 4, 1).await;
    }
    let doors = |name| cluster.doors(name, ROOT_TOKEN);
    super::ids::twins_are_told_apart_through_every_door(&doors("ids")).await;
    super::large_schemas::a_change_through_one_door_holds_through_all(&doors("schema")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_pages_send_little_and_group_late() {
    use super::large_pages;

    let cluster = Cluster::start().await;
    let space = create(&cluster.root, "ring", 2, 1).await;
    large_pages::fill(&space).await;
    large_pages::keys_that_repeat_late_are_counted_together(&space).await;
    large_pages::far_ends_are_fetched_once_and_show_each_change(&space).await;
    large_pages::subqueries_of_many_rows_share_their_rounds(&space).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rounds_of_nested_operators_follow_hops() {
    let cluster = Cluster::start().await;
    let here = create(&cluster.root, "here", 1, 3).await;
    let apart = create(&cluster.root, "apart", 3, 1).await;
    super::nested_rounds::follow_hops(&here, &apart).await;
    assert_eq!(cluster.declined().await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_reads_run_on_copies() {
    use super::copied_columns::{
        copies_follow_writes_expiry_and_branches, what_copies_lack_comes_from_the_partitions,
    };

    let cluster = Cluster::with_copy_memory(16 << 20).await;
    for (name, partitions, replicas) in [
        ("here", 1, 3),
        ("four", 4, 1),
        ("whole", 1, 3),
        ("three", 3, 1),
    ] {
        create(&cluster.root, name, partitions, replicas).await;
    }
    let door = |name: &str| cluster.doors(name, ROOT_TOKEN).remove(0);
    let reads = async || cluster.metric("engram_query_reads_on_copies_total").await[0];
    let open = |suffix: &str| ["here", "four"].map(|it| door(&format!("{it}{suffix}")));
    Box::pin(copies_follow_writes_expiry_and_branches(open, &reads)).await;
    Box::pin(what_copies_lack_comes_from_the_partitions(
        &["whole", "three"].map(door),
        &reads,
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_runs_out_of_time_has_copies_fetched() {
    let cluster = Cluster::with_copy_memory(16 << 20).await;
    let space = create(&cluster.root, "items", 3, 1).await;
    space
        .run("UNWIND range(1, 90) AS n CREATE (:Item {n: n})")
        .await;
    let endless = "MATCH (a:Item) UNWIND range(1, 1000000000000000) AS i
                   WITH i WHERE i + a.n < 0 RETURN count(*)";
    let hasty = cluster
        .root
        .with_deadline(std::time::Duration::from_secs(3));
    assert!(hasty.space("items").query(endless).await.is_err());
    let has_copied = async || {
        let bytes = cluster.metric("engram_query_copied_bytes_total").await;
        bytes.iter().any(|it| *it > 0).then_some(())
    };
    let clock = os::seams(RocksOptions::default()).clock;
    until(&*clock, LIMIT, "nothing was copied", has_copied)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_run_where_the_data_is() {
    let cluster = Cluster::start().await;
    let mut spaces = Vec::new();
    for (name, partitions, replicas, doors) in
        [("here", 1, 3, 1), ("one", 1, 1, 2), ("five", 5, 1, 1)]
    {
        pushdown::fill(&create(&cluster.root, name, partitions, replicas).await).await;
        spaces.extend(cluster.doors(name, ROOT_TOKEN).into_iter().take(doors));
    }
    pushdown::profile_shows_the_traffic(&spaces[3]).await;
    let declined = async || cluster.declined().await;
    pushdown::one_seed_gives_many_pages(&spaces[3], &declined).await;
    pushdown::range_seeks_under_many_rows(&spaces[0], &spaces[3]).await;
    pushdown::compare(&spaces, &declined).await;
    for space in [0, 1, 3] {
        pushdown::change(&spaces[space]).await;
    }
    pushdown::compare(&spaces, &declined).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "compares all reads in five contexts, which takes minutes: make test-long"]
async fn fragments_follow_scopes_expiry_branches_and_tags() {
    let cluster = Cluster::start().await;
    for (name, partitions, replicas) in [("here", 1, 3), ("five", 5, 1)] {
        create(&cluster.root, name, partitions, replicas).await;
    }
    let doors = |space: &str| cluster.doors(space, ROOT_TOKEN);
    let declined = async || cluster.declined().await;
    Box::pin(pushdown::compare_in_contexts(doors, &declined)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelling_a_statement_stops_its_work_on_every_node() {
    // Neither its rows nor its deadline end it during the test.
    const ENDLESS: &str = "MATCH (a:Item) UNWIND range(1, 1000000000000000) AS i
                           WITH i WHERE i + a.n < 0";
    let (cluster, clock) = (
        Cluster::start().await,
        os::seams(RocksOptions::default()).clock,
    );
    create(&cluster.root, "items", 3, 1).await;
    let space = cluster.root.with_deadline(10 * LIMIT).space("items");
    // A statement that writes sends its scan to the partitions only above about 29,000 nodes.
    for _ in 0..8 {
        let fill = "UNWIND range(1, 4000) AS n CREATE (:Item {n: n})";
        space.query(fill).await.unwrap();
    }
    let working_nodes = async |wanted: usize| {
        let has_them = async || {
            let running = cluster.metric("engram_query_fragments_running").await;
            (running.iter().filter(|it| **it > 0).count() == wanted).then_some(())
        };
        let what = format!("not {wanted} nodes were working");
        until(&*clock, LIMIT, &what, has_them).await.unwrap();
    };
    let (count, write) = (
        "RETURN count(*)",
        "WITH count(*) AS n CREATE (:Total {n: n})",
    );
    for (end, is_streamed) in [(count, false), (count, true), (write, false)] {
        let text = format!("{ENDLESS} {end}");
        let statement = async {
            match is_streamed {
                true => space.query_stream(&*text).await?.next().await,
                false => space.query(&*text).await.map(Some),
            }
        };
        tokio::select! {
            ended = Box::pin(statement) => panic!("it has ended: {ended:?}"),
            () = working_nodes(NODES) => {}
        }
        working_nodes(0).await;
    }
}
