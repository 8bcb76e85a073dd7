//! Algorithms on a space whose partitions are on different nodes, beside a writer (ADR 0067).
//!
//! What must hold: an answer has the rows and the bits that one partition gives, just before or just after the write
//! beside it. A fault may fail a statement, but after the faults every node answers.

use std::time::Duration;

use engram_client::{Client, Query, SpaceClient, types as v1};
use futures::future::{join, join_all};

use crate::plan::Host;
use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const WHOLE: &str = "whole";
const SPREAD: &str = "spread";
const NODES: u64 = 60;
const CALL_LIMIT: Duration = Duration::from_secs(20);
/// The error of a shard that cannot read a message, which no fault excuses.
const MALFORMED: &str = "disagree about a message";

const FILL: &str = "UNWIND range(0, $last) AS n MERGE (a:N {_id: 'n' + n}) SET a.n = n
    WITH collect(a) AS nodes UNWIND range(0, $last, 2) AS n WITH nodes[n] AS a, nodes[n * n % 43] AS b, n
    MERGE (a)-[r:R]->(b) SET r.cost = n % 4";
const WRITE: &str =
    "MATCH (a {_id: $from}), (b {_id: $to}) MERGE (a)-[:R]->(b) MERGE (b)-[:S]->(a)";
const READS: [&str; 6] = [
    "CALL engram.pageRank({tolerance: 0.05}) YIELD node, score RETURN id(node), score",
    "CALL engram.pageRank({method: 'partitioned', tolerance: 0.01}) YIELD node, score RETURN id(node), score",
    "CALL engram.weakComponents() YIELD node, component RETURN id(node), component",
    "CALL engram.pageRank({method: 'partitioned', tolerance: 0.01, direction: 'BOTH', weightProperty: 'cost'})
     YIELD node, score RETURN node.n, score ORDER BY score DESC LIMIT 5",
    "MATCH (a {_id: 'n4'}) CALL engram.pageRank({tolerance: 0.1, direction: 'BOTH', weightProperty: 'cost', sourceNodes: a})
     YIELD node, score RETURN node.n, score ORDER BY score DESC LIMIT 5",
    "CALL engram.communities() YIELD node, community, modularity RETURN id(node), community, modularity",
];

struct Analyst {
    context: ClientContext,
    /// One client for each node.
    nodes: Vec<Client>,
}

impl Analyst {
    /// The statement must be idempotent.
    async fn rows(&self, space: &SpaceClient, query: &Query) -> Result<Vec<v1::QueryRow>, String> {
        let answer = retry(&self.context.clock, || space.query(query.clone())).await?;
        Ok(answer.rows)
    }

    async fn round(&self, number: u64, has_healed: bool) -> Result<(), String> {
        let [whole, spread] = [WHOLE, SPREAD].map(|it| self.context.client.space(it));
        let text = READS[number as usize % READS.len()];
        let (read, end) = (Query::new(text), |factor| {
            format!("n{}", (number % NODES * factor + 1) % NODES)
        });
        let write = Query::new(WRITE)
            .parameter("from", end(7))
            .parameter("to", end(11));
        let before = self.rows(&whole, &read).await?;
        self.rows(&whole, &write).await?;
        let after = self.rows(&whole, &read).await?;
        let doors = Vec::from_iter(self.nodes.iter().map(|it| it.space(SPREAD)));
        let reads = join_all(doors.iter().map(|it| Box::pin(it.query(read.clone()))));
        let (answers, written) = join(reads, Box::pin(self.rows(&spread, &write))).await;
        written?;
        for answer in answers {
            match answer {
                Ok(it) if it.rows != before && it.rows != after => {
                    return Err(format!(
                        "beside a write, {text} gave rows of no state of the graph"
                    ));
                }
                Err(error) if error.to_string().contains(MALFORMED) => {
                    return Err(error.to_string());
                }
                _ => {}
            }
        }
        for door in doors.iter().filter(|_| has_healed) {
            if self.rows(door, &read).await? != after {
                return Err(format!("{text} gave other rows than on one partition"));
            }
        }
        Ok(())
    }

    async fn work(self, seed: u64, healing: Healing) -> Result<(), String> {
        let fill = Query::new(FILL).parameter("last", NODES - 1);
        for space in [WHOLE, SPREAD] {
            self.rows(&self.context.client.space(space), &fill).await?;
        }
        let mut number = seed % NODES;
        while !healing.has_begun() {
            Box::pin(self.round(number, false)).await?;
            number += 1;
        }
        for number in number..number + READS.len() as u64 {
            Box::pin(self.round(number, true)).await?;
        }
        Ok(())
    }
}

pub fn run(seed: u64) -> Vec<String> {
    let mut plan = scenario::plan(seed, &[(WHOLE, 1), (SPREAD, 4)], scenario::draw_fault);
    plan.spaces[1].replicas = 1;
    scenario::play(&plan, |world, healing| {
        let pinned = |node| world.pinned_client(0, Host(node), CALL_LIMIT);
        let analyst = Analyst {
            nodes: (0..plan.nodes).map(pinned).collect(),
            context: world.client(0),
        };
        analyst.work(seed, healing)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_give_the_rows_of_one_partition() {
        assert_eq!(scenario::violations(run, 1), [""; 0]);
    }
}
