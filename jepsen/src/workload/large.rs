//! Transactions that need several log entries in each partition (ADR 0075) commit whole.
//!
//! A `raise` gives every cell the next generation and replaces the hub with its relationships. It returns that
//! generation. A `survey` or the final `audit` returns a row for each combination of generations that it finds.

use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use engram_client::{Error, Query, SpaceClient};
use futures::future::{join, join_all};
use rand::RngExt as _;
use serde_json::{Value, json};

use super::client::RETRY_PAUSE;
use super::{Client, Context, Workload, rows};
use crate::events::{History, Kind, Operation};
use crate::judge::Checked;

const PARTITIONS: u32 = 2;
/// Together they give each partition more than the 4 MiB at which a transaction is cut into pieces.
const CELLS: u64 = 220;
const CELL_BYTES: usize = 48 << 10;
const RAISE_DEADLINE: Duration = Duration::from_secs(15);

const SETUP: &str = "OPTIONAL MATCH (old:Hub) WITH old WHERE old IS NULL
    CREATE (hub:Hub {_id: 'hub', generation: 0}) WITH hub UNWIND range(1, $cells) AS n
    CREATE (hub)-[:HAS {generation: 0}]->(:Cell {_id: 'cell' + toString(n), generation: 0})";
const RAISE: &str = "MATCH (old:Hub) WITH old, old.generation + 1 AS next DETACH DELETE old
    CREATE (hub:Hub {_id: 'hub', generation: next}) WITH hub, next MATCH (cell:Cell)
    SET cell.generation = next, cell.text = toString(next) + $text
    CREATE (hub)-[:HAS {generation: next}]->(cell) RETURN max(next)";
const SURVEY: &str = "MATCH (cell:Cell) OPTIONAL MATCH (hub:Hub)-[has:HAS]->(cell)
    RETURN cell.generation, has.generation, hub.generation, count(*)";

pub struct Large;

#[async_trait(?Send)]
impl Workload for Large {
    fn name(&self) -> &'static str {
        "large"
    }

    fn summary(&self) -> &'static str {
        "transactions of several log entries commit whole, once, or not at all"
    }

    fn required(&self) -> &'static [&'static str] {
        &["raise", "survey"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        context.create_space(PARTITIONS, 3).await?;
        let query = || Query::new(SETUP).parameter("cells", json!(CELLS));
        let fill = async || Ok(rows(&context.space(), query()).await?);
        context.cluster.wait_for("the cells", fill).await.map(drop)
    }

    async fn run(&self, context: &Context<'_>) {
        let mut clients = context.clients(1).into_iter();
        let Some(writer) = clients.next_back() else {
            return;
        };
        join(write(context, writer), join_all(clients.map(read))).await;
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let audit = async || Ok(rows(&context.space(), SURVEY).await?);
        context.insist("audit", Value::Null, audit).await
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let (operations, mut checked) = (history.of(self.name()), Checked::default());
        let raises = Vec::from_iter(operations.iter().filter(|it| it.f() == "raise"));
        let mut seen: Vec<(Operation<'_>, u64)> = Vec::new();
        for operation in &operations {
            let Some(reply) = operation.ok() else {
                continue;
            };
            let is_raise = operation.f() == "raise";
            let Some(generation) = whole_generation(is_raise, &reply.parse::<Vec<_>>()?) else {
                let message = format!("part of a transaction: {}", reply.value);
                checked.report(message, &[*operation]);
                continue;
            };
            let may_precede =
                |it: &&&Operation<'_>| it.outcome() != Kind::Fail && it.call.index < reply.index;
            if generation > raises.iter().filter(may_precede).count() as u64 {
                let message = format!("refused or repeated transaction: generation {generation}");
                checked.report(message, &[*operation]);
            }
            let earlier = seen.iter().filter(|it| it.0.precedes(operation));
            if let Some((before, least)) = earlier.max_by_key(|it| it.1)
                && generation < least + u64::from(is_raise)
            {
                let message = format!("lost transaction: generation {generation} after {least}");
                checked.report(message, &[*before, *operation]);
            }
            seen.push((*operation, generation));
        }
        let audit = seen.iter().find(|it| it.0.f() == "audit");
        ensure!(
            audit.is_some() || !checked.findings.is_empty(),
            "the final read is missing"
        );
        let acknowledged = raises.iter().filter_map(|it| it.ok()).count();
        checked.summary = format!(
            "{} reads show whole transactions; {acknowledged} were acknowledged and {} committed",
            seen.iter().filter(|it| it.0.f() != "raise").count(),
            audit.map_or(0, |it| it.1)
        );
        Ok(checked)
    }
}

/// The generation in an answer, unless the answer shows a part of a transaction.
fn whole_generation(is_raise: bool, rows: &[Vec<Option<u64>>]) -> Option<u64> {
    let [row] = rows else { return None };
    match row[..] {
        [generation] if is_raise => generation,
        [cell, has, hub, Some(CELLS)] if cell == has && cell == hub => cell,
        _ => None,
    }
}

async fn raise(space: &SpaceClient) -> Result<Value, Error> {
    let text = json!("x".repeat(CELL_BYTES));
    rows(space, Query::new(RAISE).parameter("text", text)).await
}

/// One writer, since two would only conflict. Each node coordinates some of its transactions.
async fn write(context: &Context<'_>, mut client: Client<'_>) {
    while client.next().await {
        client.slot = Some(client.rng.random_range(0..context.cluster.pinned.len()));
        let library = client.library().with_deadline(RAISE_DEADLINE);
        let space = library.space(context.workload);
        client
            .call("raise", Value::Null, raise(&space), Value::clone)
            .await;
        // Readers wait while a transaction holds its locks.
        context.cluster.sleep(RETRY_PAUSE).await;
    }
}

async fn read(mut client: Client<'_>) {
    while client.next().await {
        let space = client.space();
        client
            .call("survey", Value::Null, rows(&space, SURVEY), Value::clone)
            .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn findings(raise: Kind, audit: Value) -> String {
        let script = match raise {
            Kind::Ok => Script::new("large").ok("raise", Value::Null, json!([[1]])),
            _ => Script::new("large").ends(raise, "raise", Value::Null),
        };
        script.ok("audit", Value::Null, audit).findings()
    }

    fn whole(generation: u64) -> Value {
        json!([[generation, generation, generation, CELLS]])
    }

    #[test]
    fn the_outcome_of_a_transaction_decides_what_a_read_may_find() {
        assert_eq!(findings(Kind::Ok, whole(1)), "");
        assert_eq!(findings(Kind::Info, whole(0)), "");
        assert_eq!(findings(Kind::Info, whole(1)), "");
        assert!(findings(Kind::Ok, whole(0)).contains("lost"));
        assert!(findings(Kind::Ok, whole(2)).contains("repeated"));
        assert!(findings(Kind::Fail, whole(1)).contains("refused"));
    }

    #[test]
    fn a_read_needs_every_cell_and_relationship_in_one_generation() {
        for part in [
            json!([[1, 1, 1, 20], [0, 1, 1, CELLS - 20]]),
            json!([[1, null, null, CELLS]]),
            json!([[1, 1, 1, CELLS - 1]]),
        ] {
            assert!(findings(Kind::Info, part).contains("part of a transaction"));
        }
    }
}
