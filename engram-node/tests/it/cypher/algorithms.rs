//! Algorithms whose shards are on several nodes: other states than the present one, memory, and conflicts.

use engram_client::SpaceClient;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use serde_json::{Value, json};

use super::support::Ask;
use crate::rig::LIMIT;

const FILL: &str = "UNWIND range(0, 39) AS n CREATE (a:Old {_id: 'n' + n, n: n})
    WITH collect(a) AS nodes UNWIND range(0, 39, 2) AS n WITH nodes[n] AS a, nodes[n * n % 31] AS b, n
    CREATE (a)-[:R {cost: n % 3}]->(b)";
const CHANGE: &str = "MATCH (a {n: 2}), (b {n: 4}), (c {n: 7}) DETACH DELETE b
    CREATE (a)-[:R {cost: 0.5, _weight: 0.25}]->(:New {_id: 'new', n: 40})-[:S]->(c)";
const CALLS: [&str; 5] = [
    "CALL engram.pageRank({method: 'partitioned', tolerance: 1e-3}) YIELD node, score RETURN node.n, score",
    "MATCH (a {n: 2}) CALL engram.pageRank({method: 'partitioned', tolerance: 1e-3, sourceNodes: a, direction: 'BOTH',
     weightProperty: 'cost', labels: ['New', 'Old']}) YIELD node, score RETURN node.n, score",
    "CALL engram.weakComponents() YIELD node, component RETURN node.n, component",
    "CALL engram.pageRank() YIELD node, score RETURN node.n, score",
    "MATCH (a {n: 2}) CALL engram.shortestPaths(a, {direction: 'BOTH'}) YIELD cost, path
     RETURN cost, [r IN relationships(path) | [type(r), startNode(r).n, r.cost]]",
];

async fn answers(space: &impl Ask) -> Vec<Value> {
    let mut all = Vec::new();
    for call in CALLS {
        all.push(space.rows(call).await);
    }
    all
}

/// `whole` has one partition on every node. Each door leads to the same other space through another node. Returns the
/// answers before the change.
async fn a_change_shows_alike(whole: &SpaceClient, doors: &[SpaceClient]) -> Vec<Value> {
    let before = answers(whole).await;
    let (reader, writer) = (
        doors[1].begin().await.unwrap(),
        doors[2].begin().await.unwrap(),
    );
    assert_eq!(answers(&reader).await, before);
    whole.run(CHANGE).await;
    let after = answers(whole).await;
    assert_ne!(before, after);
    writer.run(CHANGE).await;
    assert_eq!(answers(&writer).await, after);
    assert_eq!(answers(&doors[0]).await, before);
    reader.rollback().await.unwrap();
    writer.commit().await.unwrap();
    for door in doors {
        assert_eq!(answers(door).await, after);
    }
    before
}

/// `doors` opens a space through each of three nodes. `spread` has no partition on all of them.
pub async fn every_state_gives_the_rows_of_one_partition(doors: impl Fn(&str) -> Vec<SpaceClient>) {
    let (whole, spread) = (doors("whole").remove(0), doors("spread"));
    whole.run(FILL).await;
    spread[0].run(FILL).await;
    spread[0].create_tag("old").await.unwrap();
    spread[0].create_branch("idea").await.unwrap();
    let before = Box::pin(a_change_shows_alike(&whole, &spread)).await;
    assert_eq!(answers(&spread[0].as_of("old")).await, before);
    assert_eq!(answers(&doors("spread@idea")[0]).await, before);
    let (whole, spread) = (whole.scope("ann"), doors("spread{ann}"));
    whole.run(FILL).await;
    spread[0].run(FILL).await;
    let expected = answers(&whole).await;
    for door in &spread[..2] {
        assert_eq!(answers(door).await, expected);
    }
}

/// The graph has just enough edges for the default PageRank to stay on the nodes, if it follows them both ways.
pub async fn sweeps_give_the_bits_of_one_partition(whole: &SpaceClient, doors: &[SpaceClient]) {
    for space in [whole, &doors[0]] {
        space
            .run("UNWIND range(0, 399) AS n CREATE (:N {_id: 'n' + n, n: n})")
            .await;
        for part in 0..20 {
            let link = format!(
                "MATCH (a:N) WHERE a.n % 20 = {part} MATCH (b:N) WHERE (a.n * 31 + b.n * b.n) % 400 < 10 + b.n * 0.85
                 CREATE (a)-[:R {{_weight: (1 + (a.n + b.n) % 7) / 7.0}}]->(b)"
            );
            space.run(&link).await;
        }
    }
    for settings in ["weightProperty: null", "sourceNodes: a"] {
        let call = format!(
            "MATCH (a {{_id: 'n3'}}) CALL engram.pageRank({{direction: 'BOTH', {settings}}}) YIELD node, score
             RETURN node.n, score"
        );
        let clock = os::seams(RocksOptions::default()).clock;
        // Gathering takes fewer than ten rounds.
        let is_swept = async || {
            let plan = doors[0].query(format!("PROFILE {call}")).await.ok()?.plan;
            let network = plan.iter().find(|it| it.name == "Network")?;
            let mut numbers = network
                .details
                .split([' ', ','])
                .filter_map(|it| it.parse::<u32>().ok());
            (numbers.next()? > 25).then_some(())
        };
        (until(&*clock, LIMIT, "the graph was gathered", is_swept).await).unwrap();
        let expected = whole.rows(&call).await;
        for door in doors {
            assert_eq!(door.rows(&call).await, expected);
        }
    }
}

/// A statement has 16 MiB on each of three nodes, and all statements of a node have twice that.
pub async fn a_graph_need_not_fit_one_node(doors: &[SpaceClient]) {
    const NODES: usize = 75_000;
    for start in (0..NODES).step_by(5000) {
        let fill =
            format!("UNWIND range({start}, {start} + 4999) AS n CREATE ({{_id: toString(n)}})");
        doors[0].run(&fill).await;
    }
    let link = |from: u32| {
        format!(
            "MATCH (a {{_id: '{from}'}}), (b {{_id: '0'}}) CREATE (a)-[:R {{cost: -1, huge: 1e300}}]->(b)"
        )
    };
    doors[0].run(&link(1)).await;
    let best = "CALL engram.pageRank({method: 'partitioned', tolerance: 1e-6}) YIELD node, score
                RETURN node._id ORDER BY score DESC LIMIT 1";
    let clock = os::seams(RocksOptions::default()).clock;
    let has_columns = async || doors[0].query(best).await.ok();
    (until(&*clock, LIMIT, "the columns were not built", has_columns).await).unwrap();

    // Such a weight makes the default gather the graph.
    let gathered = doors[0]
        .error("CALL engram.pageRank({weightProperty: 'huge'}) YIELD score RETURN sum(score)")
        .await;
    assert_eq!(gathered.code, "QUERY_LIMIT");
    assert!(
        gathered.to_string().contains("method: 'partitioned'"),
        "{gathered}"
    );
    let default =
        "CALL engram.pageRank() YIELD node, score RETURN node._id ORDER BY score DESC LIMIT 1";
    assert_eq!(doors[0].one(default).await, "0");
    // If the shards stayed after an error or after an early end, they would fill their nodes.
    let invalid = "CALL engram.pageRank({method: 'partitioned', weightProperty: 'cost'}) YIELD score RETURN score";
    let first = "CALL engram.weakComponents() YIELD component RETURN component LIMIT 1";
    let open = doors[1].begin().await.unwrap();
    for _ in 0..12 {
        assert!(
            doors[2]
                .error(invalid)
                .await
                .to_string()
                .contains("negative")
        );
        assert_eq!(open.one(first).await, 0);
    }
    assert_eq!(doors[2].one(best).await, "0");
    let all = "PROFILE CALL engram.pageRank({method: 'partitioned'})
                  YIELD score RETURN count(score)";
    let plan = doors[0].run(all).await.plan;
    let network = plan
        .iter()
        .find(|it| it.name == "Network")
        .expect("traffic");
    let bytes: usize = network.details.rsplit(' ').next().unwrap().parse().unwrap();
    // Two thirds of the rows come from other nodes, each in 26 bytes.
    assert!(
        (17 * NODES..20 * NODES).contains(&bytes),
        "{}",
        network.details
    );

    // The transaction has read the whole graph, although no read of it is listed.
    let count = "CALL engram.weakComponents() YIELD component RETURN count(*), max(component)";
    assert_eq!(open.rows(count).await, json!([[NODES, NODES - 2]]));
    open.run("CREATE (:Result)").await;
    doors[0].run(&link(2)).await;
    assert_eq!(
        open.commit().await.expect_err("a conflict").code,
        "TRANSACTION_CONFLICT"
    );
}
