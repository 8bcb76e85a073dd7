//! One question in Cypher, over all partitions.

use engram_cli::failure::Failure;
use engram_cli::output::{line, table};
use engram_client::{Query, SpaceClient, plain_json};

use crate::sample;
use crate::tour::{held, indent};

const STATEMENT: &str = "\
MATCH ({_id: $start})-[:hyponym]->(kind)-[:hyponym*1..4]->(below)
RETURN kind.words[0] AS kind, count(DISTINCT below) AS `kinds below it`
ORDER BY `kinds below it` DESC, kind LIMIT 3";

pub async fn ask(space: &SpaceClient) -> Result<(), Failure> {
    line(&indent(STATEMENT))?;
    let query = Query::new(STATEMENT).parameter("start", sample::START);
    let answer = space.query(query).await?;
    held(answer.rows.len() == 3, "the statement found too few rows")?;
    let cell = |value| match plain_json(value) {
        serde_json::Value::String(text) => text,
        other => other.to_string(),
    };
    let rows = answer.rows.iter();
    let rows = rows.map(|row| row.values.iter().map(cell).collect());
    let columns = Vec::from_iter(answer.columns.iter().map(String::as_str));
    line(&indent(&table(&columns, rows)))
}
