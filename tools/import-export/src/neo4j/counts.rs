//! Compares the numbers of nodes and relationships. Neo4j answers each of these statements without a scan.

use engram_client::{Query, SpaceClient, plain_json};
use serde::Serialize;

use super::database::Database;
use super::schema::quoted;
use crate::Error;

pub const NODES: &str = "MATCH (n) RETURN count(n) AS count";
pub const RELATIONSHIPS: &str = "MATCH ()-[r]->() RETURN count(r) AS count";

#[derive(Serialize)]
pub struct Count {
    /// `nodes`, `relationships`, `(:Label)` or `[:TYPE]`.
    pub of: String,
    pub source: u64,
    pub space: u64,
}

pub async fn in_source(database: &mut Database, statement: &str) -> Result<u64, Error> {
    let rows = database.rows(statement).await?;
    let count = rows.first().and_then(|it| it.get("count")?.as_int());
    Ok(count.unwrap_or(0).unsigned_abs())
}

/// Of all nodes, all relationships, and each label and type of the source.
pub async fn compare(database: &mut Database, space: &SpaceClient) -> Result<Vec<Count>, Error> {
    let mut statements = vec![
        ("nodes".to_owned(), NODES.to_owned()),
        ("relationships".to_owned(), RELATIONSHIPS.to_owned()),
    ];
    let labels = database.rows(database.product.labels).await?;
    for name in labels.iter().filter_map(|it| it.get("label")?.as_str()) {
        let statement = format!("MATCH (n:{}) RETURN count(n) AS count", quoted(name));
        statements.push((format!("(:{name})"), statement));
    }
    let types = database.rows(database.product.types).await?;
    for name in types
        .iter()
        .filter_map(|it| it.get("relationshipType")?.as_str())
    {
        let statement = format!("MATCH ()-[r:{}]->() RETURN count(r) AS count", quoted(name));
        statements.push((format!("[:{name}]"), statement));
    }
    let mut counts = Vec::new();
    for (of, statement) in statements {
        let source = in_source(database, &statement).await?;
        let rows = Box::pin(space.query(Query::new(statement).read_only()))
            .await?
            .rows;
        let space = rows
            .first()
            .and_then(|it| plain_json(it.values.first()?).as_u64());
        counts.push(Count {
            of,
            source,
            space: space.unwrap_or(0),
        });
    }
    Ok(counts)
}
