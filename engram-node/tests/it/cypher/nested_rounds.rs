//! The rounds of a nested operator follow its hops, and not its rows.

use engram_client::SpaceClient;

use super::large_pages::traffic_of;
use super::support::Ask as _;

const GRAPH: [&str; 3] = [
    "UNWIND range(0, 1499) AS n CREATE (:Item {n: n})",
    "MATCH (a:Item) WITH a ORDER BY a.n WITH collect(a) AS all UNWIND range(0, 1499) AS n
     WITH all[n] AS a, all[(n * 7 + 1) % 1500] AS b, all[(n * 11 + 2) % 1500] AS c, all[n / 4] AS parent
     CREATE (a)-[:TO {cost: b.n % 5}]->(b), (a)-[:TO {cost: c.n % 5}]->(c)
     WITH a, parent WHERE a <> parent CREATE (a)-[:IN]->(parent)",
    "CREATE (tag:Tag {name: 'all'}) WITH tag MATCH (a:Item) CREATE (a)-[:ABOUT]->(tag)",
];

/// Each follows rows with the items `a`, and has so many hops.
const READS: [(&str, u64); 15] = [
    ("MATCH (a)-[:TO]->(b) WITH a, collect(b) AS all
      RETURN sum(size([b IN all WHERE (b)-[:TO]->()<-[:IN]-()]))", 3),
    ("WITH a, [(a)<-[:TO]-(b) | b] AS all UNWIND all AS b MATCH (b)<-[r:TO]-(c) RETURN sum(r.cost + c.n)", 2),
    ("RETURN sum(reduce(sum = 0, b IN [(a)-[:TO]->(b) | b] | sum + COUNT { (b)<-[:TO]-(c) WHERE c.n > 9 }))", 2),
    ("CALL (a) { MATCH (a)<-[:TO]-(b) RETURN b UNION ALL MATCH (a)-[:IN]->()<-[:TO]-(b) RETURN b } RETURN sum(b.n)", 2),
    ("CALL (a) { MATCH (a)<-[:TO]-(b) WITH b ORDER BY b.n LIMIT 1 MATCH (b)<-[:TO]-(c) RETURN max(c.n) AS n }
      RETURN sum(n)", 2),
    ("RETURN sum(100 / COUNT { MATCH (a)-[:TO]->(b) WITH DISTINCT b MATCH (b)<-[:TO]-() })", 2),
    ("MATCH p = (a)-[:IN*]->(root) WHERE root.n % 2 = 0 RETURN sum(length(p))", 6),
    ("MATCH (a)-[:TO*1..3 {cost: 1}]-(b) RETURN count(*)", 3),
    ("MATCH (a) (()<-[r:TO]-(b) WHERE r.cost < b.n){2} (c) RETURN sum(c.n)", 2),
    ("MATCH (a)-[:IN]->(b) MATCH p = shortestPath((a)-[:TO*..4]-(b)) RETURN count(p)", 5),
    ("MATCH p = SHORTEST 2 (a)-[:TO]-{2}(b) RETURN count(p)", 2),
    ("MATCH (tag:Tag {name: 'all'}) RETURN sum(size([(tag)<-[:ABOUT]-(b)-[:IN]->(a) | b.n]))", 2),
    ("MATCH (a)-[:TO]->(b) WITH b SKIP 0 RETURN sum(b.n)", 1),
    ("WITH collect(a) AS all UNWIND all AS b MATCH (b)-[:TO]->(c) WHERE NOT c IN all RETURN count(*)", 1),
    ("WITH collect(a) AS all CALL apoc.path.subgraphNodes(all, {relationshipFilter: 'TO', maxLevel: 3}) YIELD node
      RETURN count(node)", 3),
];

/// A hop may take a round for its lists, for their ends, for a property of each and for one of their relationships.
const ROUNDS_PER_HOP: u64 = 4;
/// The surveys, and the pages of several fragments. A round for each row would be over a thousand.
const OTHER_ROUNDS: u64 = 16;

/// `here` has all data on its node, and `apart` has one partition on each of three.
pub async fn follow_hops(here: &SpaceClient, apart: &SpaceClient) {
    for space in [here, apart] {
        for text in GRAPH {
            space.run(text).await;
        }
    }
    let mut excessive = Vec::new();
    for (read, hops) in READS {
        let text = format!("MATCH (a:Item) WHERE a.n > 300 {read}");
        assert_eq!(
            apart.run(&text).await.rows,
            here.run(&text).await.rows,
            "{text}"
        );
        let [rounds, _] = traffic_of(apart, &text, "Network").await;
        if rounds > OTHER_ROUNDS + ROUNDS_PER_HOP * hops {
            excessive.push((read, rounds));
        }
    }
    assert!(excessive.is_empty(), "{excessive:#?}");
}
