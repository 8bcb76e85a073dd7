//! The sample that `make test` runs.

use engram_core::planted;

#[test]
fn a_sample_of_seeds_gives_the_answers_of_the_evaluator() {
    planted::enable();
    let checks = super::Checks {
        spread_percent: 50,
        compares_work: true,
    };
    assert_eq!(super::run(0..5, checks, 1), 0);
}

/// Only with shrunken limits does so small a write run on the partitions.
#[test]
fn a_write_stores_what_a_subquery_has_grouped_on_other_nodes() {
    planted::enable();
    let cluster = super::Cluster::start();
    let space = cluster.create(3, 1, "").unwrap();
    let statements = [
        "UNWIND range(1, 30) AS i
         CREATE (a:Author)-[:WROTE]->(b:Book), (a)-[:WROTE]->(:Book), (b)<-[:READ]-(:Reader), (b)<-[:READ]-(:Reader)",
        "MATCH (a:Author)-[:WROTE]->(b) WITH DISTINCT a, b MATCH (b)<-[:READ]-(r)
         CALL (a) { OPTIONAL MATCH (a)-[:WROTE]->(x) WITH a, count(x) AS n RETURN n } SET r.books = n",
        "MATCH (r:Reader {books: 2}) RETURN count(*)",
    ];
    let [.., counted] = statements.map(|it| cluster.wait(space.outside.query(it)).unwrap());
    assert_eq!(counted.rows[0].values[0].to_json(), 60);
}
