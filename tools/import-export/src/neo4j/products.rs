//! What differs between the databases that speak Bolt.

use engram_cypher::{Map, Value};

use super::connection::map;
use super::database::Database;
use crate::Error;

/// The statements that read one kind of database.
pub(super) struct Product {
    pub ids: &'static str,
    pub nodes: &'static str,
    pub relationships: &'static str,
    pub labels: &'static str,
    pub types: &'static str,
    pub constraints: &'static str,
    pub indexes: &'static str,
    /// Gives a row of the last two the columns of Neo4j's.
    pub definition: fn(Map) -> Map,
}

pub(super) static NEO4J: Product = Product {
    ids: "MATCH (n) RETURN elementId(n) AS id",
    nodes: "UNWIND $ids AS id MATCH (n) WHERE elementId(n) = id \
            RETURN id, labels(n) AS labels, properties(n) AS properties",
    relationships: "UNWIND $ids AS id MATCH (a) WHERE elementId(a) = id WITH id, a MATCH (a)-[r]->(b) \
                    RETURN id, type(r) AS type, elementId(b) AS target, properties(r) AS properties",
    labels: "CALL db.labels() YIELD label RETURN label",
    types: "CALL db.relationshipTypes() YIELD relationshipType RETURN relationshipType",
    constraints: "SHOW CONSTRAINTS YIELD *",
    indexes: "SHOW INDEXES YIELD *",
    definition: std::convert::identity,
};

/// Memgraph finds a node without a scan only by `id()`.
pub(super) static MEMGRAPH: Product = Product {
    ids: "MATCH (n) RETURN toString(id(n)) AS id",
    nodes: "UNWIND $ids AS id MATCH (n) WHERE id(n) = toInteger(id) \
            RETURN id, labels(n) AS labels, properties(n) AS properties",
    relationships: "UNWIND $ids AS id MATCH (a) WHERE id(a) = toInteger(id) WITH id, a MATCH (a)-[r]->(b) \
                    RETURN id, type(r) AS type, toString(id(b)) AS target, properties(r) AS properties",
    labels: "MATCH (n) UNWIND labels(n) AS label RETURN DISTINCT label",
    types: "MATCH ()-[r]->() RETURN DISTINCT type(r) AS relationshipType",
    constraints: "SHOW CONSTRAINT INFO",
    indexes: "SHOW INDEX INFO",
    definition: memgraph_definition,
};

#[allow(clippy::needless_pass_by_value, reason = "the type of `definition`")]
fn memgraph_definition(row: Map) -> Map {
    let either = |one: &str, other: &str| row.get(one).or(row.get(other));
    let own = either("constraint type", "index type").and_then(Value::as_str);
    let (kind, entity) = match own.unwrap_or_default() {
        "unique" => ("UNIQUENESS", "NODE"),
        "exists" => ("NODE_PROPERTY_EXISTENCE", "NODE"),
        "label" | "edge-type" => ("LOOKUP", "NODE"),
        "label+property" => ("RANGE", "NODE"),
        "edge-type+property" => ("RANGE", "RELATIONSHIP"),
        "point" => ("POINT", "NODE"),
        other => (other, "NODE"),
    };
    let list = |value: Option<&Value>| match value {
        Some(Value::List(items)) => items.to_vec(),
        other => Vec::from_iter(other.cloned()),
    };
    let (labels, properties) = (
        list(row.get("label")),
        list(either("properties", "property")),
    );
    // Memgraph's have no names.
    let words = labels.iter().chain(&properties).filter_map(Value::as_str);
    let name = Vec::from_iter(words.chain(own)).join(" ");
    map([
        ("name", name.into()),
        ("type", kind.into()),
        ("entityType", entity.into()),
        ("labelsOrTypes", labels.into()),
        ("properties", properties.into()),
    ])
}

/// Refuses an Engram whose memories or associations have more than the labels and properties that a copy reads.
pub async fn check_for_fields(database: &mut Database) -> Result<(), Error> {
    const COMPONENTS: &str = "CALL dbms.components() YIELD name RETURN name";
    const FIELDS: [&str; 2] = [
        "MATCH (n) WHERE n._content <> '' OR n._embedding IS NOT NULL OR n._confidence < 1 \
         OR n._expires_at IS NOT NULL RETURN 1 AS found LIMIT 1",
        "MATCH ()-[r]->() WHERE r._weight < 1 RETURN 1 AS found LIMIT 1",
    ];
    let components = match database.rows(COMPONENTS).await {
        Err(Error::Refused { .. }) => return Ok(()),
        rows => rows?,
    };
    let is_engram = |it: &Map| it.get("name").and_then(Value::as_str) == Some("Engram");
    if !components.iter().any(is_engram) {
        return Ok(());
    }
    for statement in FIELDS {
        if !database.rows(statement).await?.is_empty() {
            let message = format!(
                "{} is an Engram with contents, embeddings, confidences, expiry times or weights, which a copy over \
                 Bolt would lose; nothing was stored",
                database.address
            );
            let next = "engram export SPACE --output-dir DIR on that server, and then --from DIR";
            return Err(Error::refused(message, next));
        }
    }
    Ok(())
}
