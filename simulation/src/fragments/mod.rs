//! Statements that run where the data is (ADR 0065), on partitions with one replica each, whose nodes fail.
//! The scenario `copies` has the same client, and nodes that copy each other's columns (ADR 0079).
//!
//! What must hold: each read of `reads.cypher` gives the rows, their order and the error that one partition gives, also
//! after nodes were forgotten and have come back. And beside transfers, a sum over all partitions sees none by half.
//! A transaction does not commit once another has changed what its fragments have read. All this also holds for the
//! parts of a streamed result that later fails.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engram_client::{ErrorKind, Query, SpaceClient, types as v1};
use futures::FutureExt as _;
use futures::future::{Either, select};
use parking_lot::Mutex;
use rand::RngExt as _;

use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const WHOLE: &str = "whole";
const PARTS: &str = "parts";
const READS_PER_ROUND: usize = 12;
const SUMS_PER_ROUND: usize = 12;
const CALL_LIMIT: Duration = Duration::from_secs(20);
/// A scan of fewer than 256 nodes has another order.
const SIZES: [i64; 2] = [45, 270];

/// It runs before and after writes to its far ends, of which the partitions keep mirrors.
const FAR_ENDS: &str =
    "MATCH (a:Item) OPTIONAL MATCH (a)-[:JUMP|NEXT]->(b) RETURN a.n, b.n, b.round, b:Even";

/// No topic is forgotten, so its relationships keep their ends.
const SAME_TOPIC: &str = "MATCH (b:Item)-[:ABOUT]->(t) WHERE b.n < 14
    OPTIONAL MATCH (t)<-[:ABOUT]-(a) RETURN b.n, sum(a.n)";

/// Reads, each with a write that is too small to bring a new base, so that copies have to follow it.
const FOLLOWED: [(&str, &str); 3] = [
    (
        SAME_TOPIC,
        "MATCH (a:Item {n: 12 + ROUND % 30}), (t:Topic {name: 'topic1'}) MERGE (a)-[:ABOUT]->(t)",
    ),
    (
        SAME_TOPIC,
        "MATCH (:Item {n: 12 + ROUND % 30})-[r:ABOUT]->() DELETE r",
    ),
    (
        "MATCH (a:Item {mark: ROUND}) RETURN a.n",
        "MATCH (a:Item) WHERE 30 <= a.n < 34 SET a.mark = ROUND",
    ),
];

const TRANSFER: &str = "MATCH (a:Item {_id: $from}), (b:Item {_id: $to})
    SET a.balance = coalesce(a.balance, 0) - 1, b.balance = coalesce(b.balance, 0) + 1";
const SUM: &str = "MATCH (a:Item) WHERE a.n < 4 RETURN sum(a.balance)";

/// Each row has a text of 64 KiB, so the rows leave in several parts.
const STREAMED_ITEMS: &str = "MATCH (a:Item) WHERE a.n % 5 = 0 AND a.n < 45
    RETURN a.n, reduce(text = 'x', _ IN range(1, 16) | text + text)";
const STREAMED_SUM: &str = "MATCH (a:Item) WHERE a.n < 4 WITH sum(a.balance) AS sum
    UNWIND range(1, 5) AS row RETURN sum, reduce(text = 'x', _ IN range(1, 16) | text + text)";

/// Reads that run on the partitions, each with a write that changes its rows but not which nodes its scan finds.
const OVERTAKEN: [(&str, &str); 5] = [
    (
        "MATCH (a:Item) RETURN sum(a.score)",
        "MATCH (a {_id: 'i20'}) SET a.score = a.score + 1",
    ),
    (
        "MATCH (:Even)-[r:NEXT]->() RETURN sum(r.cost)",
        "MATCH ({_id: 'i20'})-[r:NEXT]->() SET r.cost = r.cost + 1",
    ),
    (
        "MATCH (:Topic)<-[:ABOUT]-(a) RETURN sum(a.score)",
        "MATCH (a {_id: 'i21'}) SET a.score = a.score + 1",
    ),
    (
        "MATCH (:Even)-[r:JUMP]->(b) RETURN sum(b.n)",
        "MATCH (a {_id: 'i20'}), (b {_id: 'i21'}) CREATE (a)-[:JUMP {nonce: rand()}]->(b)",
    ),
    (
        "MATCH (:Topic)<-[:ABOUT]-(a) WHERE a:Chosen RETURN count(*)",
        "MATCH (a {_id: 'i22'}) SET a:Chosen",
    ),
];

/// Statements are separated by empty lines.
fn statements(file: &str) -> Vec<&str> {
    file.split("\n\n").map(str::trim).collect()
}

struct Layouts {
    context: ClientContext,
    spaces: [SpaceClient; 2],
    size: i64,
    /// A result comes whole while columns are being built.
    has_streamed: AtomicBool,
}

impl Layouts {
    async fn write(&self, text: &str) -> Result<(), String> {
        for space in &self.spaces {
            let write = || space.query(Query::new(text).parameter("size", self.size));
            retry(&self.context.clock, write).await?;
        }
        Ok(())
    }

    /// Its incoming relationships stay, and show again if it comes back.
    async fn forget(&self, id: &str) -> Result<(), String> {
        let request = v1::ForgetRequest {
            id: id.to_owned(),
            replay: true,
            ..Default::default()
        };
        for space in &self.spaces {
            retry(&self.context.clock, || space.forget_with(request.clone())).await?;
        }
        Ok(())
    }

    /// The rows, or the error of the statement itself.
    async fn read(
        &self,
        space: &SpaceClient,
        text: &str,
    ) -> Result<Result<Vec<v1::QueryRow>, String>, String> {
        let read = || {
            space.query(text).map(|answer| match answer {
                Err(error) if error.kind == ErrorKind::Invalid => Ok(Err(error.to_string())),
                answer => answer.map(|it| Ok(it.rows)),
            })
        };
        retry(&self.context.clock, read).await
    }

    async fn compare(&self, text: &str) -> Result<(), String> {
        let [whole, parts] = &self.spaces;
        match (self.read(whole, text).await?, self.read(parts, text).await?) {
            (expected, found) if expected == found => Ok(()),
            (expected, found) => Err(format!("{text} gives {found:?} instead of {expected:?}")),
        }
    }

    /// Streams a result until it is whole. Returns the first column of each attempt's rows; the last has all.
    async fn stream(&self, space: &SpaceClient, text: &str) -> Result<Vec<Vec<v1::Value>>, String> {
        let attempts = &Mutex::new(Vec::new());
        let attempt = || async move {
            let (mut stream, mut values) = (Box::pin(space.query_stream(text)).await?, Vec::new());
            let mut parts = 0;
            let end = loop {
                match Box::pin(stream.next()).await {
                    Ok(Some(part)) => {
                        values.extend(part.rows.iter().map(|it| it.values[0].clone()))
                    }
                    end => break end,
                }
                parts += 1;
            };
            attempts.lock().push(values);
            end.map(|_| parts)
        };
        let parts: u32 = retry(&self.context.clock, attempt).await?;
        self.has_streamed.fetch_or(parts > 1, Ordering::Relaxed);
        Ok(std::mem::take(&mut *attempts.lock()))
    }

    async fn compare_streams(&self) -> Result<(), String> {
        let [whole, parts] = &self.spaces;
        let expected = self.stream(whole, STREAMED_ITEMS).await?.pop();
        let (expected, found) = (
            expected.unwrap_or_default(),
            self.stream(parts, STREAMED_ITEMS).await?,
        );
        match found.last() == Some(&expected) && found.iter().all(|it| expected.starts_with(it)) {
            true => Ok(()),
            false => Err(format!("streams give {found:?} instead of {expected:?}")),
        }
    }

    /// The balances start at 0, and only one space gets them.
    async fn sum_beside_transfers(&self) -> Result<(), String> {
        let (space, clock) = (&self.spaces[1], &self.context.clock);
        let transfers = async {
            for turn in 0..u32::MAX {
                let [from, to] = [turn, turn + 1].map(|it| format!("i{}", it % 4));
                let transfer = Query::new(TRANSFER)
                    .parameter("from", from)
                    .parameter("to", to);
                if Box::pin(space.query(transfer)).await.is_err() {
                    clock.sleep(Duration::from_millis(100)).await;
                }
            }
        };
        let sums = async {
            for _ in 0..SUMS_PER_ROUND {
                let mut sums = self.read(space, SUM).await??.remove(0).values;
                sums.extend(self.stream(space, STREAMED_SUM).await?.concat());
                if sums
                    .iter()
                    .any(|it| *it != v1::Value::from(serde_json::json!(0)))
                {
                    return Err(format!("beside transfers, the balances add up to {sums:?}"));
                }
            }
            Ok(())
        };
        match select(Box::pin(sums), Box::pin(transfers)).await {
            Either::Left((outcome, _)) => outcome,
            Either::Right(_) => Ok(()),
        }
    }

    /// Only one space gets the writes.
    async fn commit_after(&self, (read, write): (&str, &str)) -> Result<(), String> {
        let space = &self.spaces[1];
        let attempt = || async move {
            let transaction = space.begin().await?;
            let seen = Box::pin(transaction.query(read)).await?.rows;
            Box::pin(space.query(write)).await?;
            // An earlier attempt may have made the change.
            let is_changed = Box::pin(space.query(read)).await?.rows != seen;
            Box::pin(transaction.query("CREATE (:Verdict)")).await?;
            Ok(transaction.commit().await.is_ok() && is_changed)
        };
        match retry(&self.context.clock, attempt).await? {
            true => Err(format!(
                "a statement commits on what another has changed: {read}"
            )),
            false => Ok(()),
        }
    }

    async fn work(mut self, healing: Healing) -> Result<(), String> {
        let (reads, mut round) = (statements(include_str!("reads.cypher")), 0);
        for text in statements(include_str!("graph.cypher")) {
            self.write(text).await?;
        }
        while round < 2 || !healing.has_begun() {
            round += 1;
            for _ in 0..READS_PER_ROUND {
                let text = reads[self.context.rng.random_range(0..reads.len())];
                self.compare(text).await?;
            }
            self.compare_streams().await?;
            self.compare(FAR_ENDS).await?;
            let [gone, back] = [(); 2].map(|()| self.context.rng.random_range(4..12));
            self.forget(&format!("i{gone}")).await?;
            self.write(&format!(
                "MERGE (a:Item {{_id: 'i{back}'}}) SET a.n = {back} MERGE (b:Item {{_id: 'new{round}'}})
                 MERGE (a)-[:JUMP]->(b) MERGE (b)-[:NEXT]->(a)"
            ))
            .await?;
            self.write(&format!(
                "MATCH (a:Item) WHERE a.n % 9 = {back} % 9 SET a.round = {round}"
            ))
            .await?;
            self.compare(FAR_ENDS).await?;
            self.compare("MATCH (:Item)-[r]->(:Item) RETURN type(r), count(r)")
                .await?;
            for texts in FOLLOWED {
                let [read, write] =
                    [texts.0, texts.1].map(|it| it.replace("ROUND", &round.to_string()));
                self.compare(&read).await?;
                self.write(&write).await?;
                self.compare(&read).await?;
            }
        }
        for race in OVERTAKEN {
            self.commit_after(race).await?;
        }
        self.sum_beside_transfers().await?;
        // With the usual limits, such small results come whole.
        match self.has_streamed.into_inner() || !engram_core::planted::is_enabled() {
            true => Ok(()),
            false => Err("no result came in several parts".into()),
        }
    }
}

pub fn run(seed: u64) -> Vec<String> {
    play(seed, false)
}

pub fn run_on_copies(seed: u64) -> Vec<String> {
    let mut violations = play(seed, true);
    let counts = crate::thread::probes().counts();
    let has_copied = counts
        .iter()
        .any(|it| it.0 == "engram_query_reads_on_copies_total");
    violations.extend((!has_copied).then(|| "no read ran on copies".to_owned()));
    violations
}

fn play(seed: u64, copies: bool) -> Vec<String> {
    let spaces = [(WHOLE, 1), (PARTS, 2 + (seed % 4) as u32)];
    let mut plan = scenario::plan(seed, &spaces, scenario::draw_fault);
    (plan.spaces[1].replicas, plan.options.copies) = (1, copies);
    scenario::play(&plan, |world, healing| {
        let context = world.client(0);
        let client = context.client.with_deadline(CALL_LIMIT);
        let layouts = Layouts {
            spaces: [WHOLE, PARTS].map(|it| client.space(it)),
            size: SIZES[usize::from(seed.is_multiple_of(5))],
            has_streamed: AtomicBool::new(false),
            context,
        };
        layouts.work(healing)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_partitions_give_the_rows_of_one() {
        assert_eq!(scenario::violations(run, 2), [""; 0]);
    }

    #[test]
    fn copies_give_the_rows_of_one_partition() {
        assert_eq!(scenario::violations(run_on_copies, 1), [""; 0]);
    }
}
