//! The tools of `--cypher`, which only read: `cypher_query` and `cypher_schema`.

use std::sync::Arc;

use engram_client::{Query, SpaceClient, plain_json, types};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{About, Context, Effect, Reply, Tool, json_bytes};
use crate::error::Error;
use crate::limits::{SCHEMA_ENTITIES_MAX, SCHEMA_ROWS_MAX};

/// What an answer needs besides its lists: keys and a note.
const ANSWER_OVERHEAD: usize = 512;
/// Of the example of a property.
const EXAMPLE_BYTES_MAX: usize = 60;

pub(super) fn tools() -> Vec<Tool> {
    vec![Tool::new(&QUERY, query), Tool::new(&SCHEMA, schema)]
}

async fn space(context: &Context, name: &str) -> Result<SpaceClient, Error> {
    let space = context.space(name).await?;
    Ok(match context.options.query_deadline {
        Some(deadline) => context.client.with_deadline(deadline).space(space.name()),
        None => space,
    })
}

/// The first items that fit into `room`, which shrinks by their size.
fn fitting<T: Serialize>(items: impl IntoIterator<Item = T>, room: &mut usize) -> Vec<T> {
    let fits = |item: &T| {
        let left = room.checked_sub(json_bytes(item) + 1);
        left.inspect(|left| *room = *left).is_some()
    };
    items.into_iter().take_while(fits).collect()
}

const QUERY: About = About {
    name: "cypher_query",
    title: "Query with Cypher",
    effect: Effect::Reads,
    description: "Run one openCypher statement that only reads: match patterns, count, group and \
        sort. Memories are nodes, with their text in _content, and associations are relationships. \
        Call cypher_schema first to learn the names, and use LIMIT.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Statement {
    /// The statement, such as: MATCH (p:Person {name: $name})-[:KNOWS]->(f) RETURN f.name LIMIT 20
    query: String,
    /// The values of its parameters, by name without the $.
    #[serde(default)]
    parameters: Map<String, Value>,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

#[derive(Serialize, JsonSchema)]
struct Rows {
    columns: Vec<String>,
    /// Each has one value for each column.
    rows: Vec<Vec<Value>>,
    /// The steps of EXPLAIN or PROFILE, each before its inputs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    plan: Vec<String>,
    /// Whether the result has more than is shown.
    truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

impl Reply for Rows {}

async fn query(context: Arc<Context>, given: Statement) -> Result<Rows, Error> {
    let query = Query::new(given.query).parameters(given.parameters);
    let space = space(&context, &given.space).await?;
    let result = space.query(query.read_only()).await?;
    Rows::within(result, context.options.page_bytes)
}

impl Rows {
    fn within(result: types::QueryResponse, page_bytes: usize) -> Result<Self, Error> {
        let room = page_bytes.checked_sub(ANSWER_OVERHEAD + json_bytes(&result.columns));
        let mut room = room.ok_or_else(|| {
            Error::Invalid("the names of the columns exceed a page; shorten them with AS".into())
        })?;
        let plan = fitting(result.plan.iter().map(step_text), &mut room);
        let row = |row: &types::QueryRow| row.values.iter().map(plain_json).collect();
        let rows: Vec<Vec<Value>> = fitting(result.rows.iter().map(row), &mut room);
        let (shown, all) = (rows.len(), result.rows.len());
        let note = match shown < all {
            true => Some(format!(
                "Only the first {shown} of {all} rows fit. Aggregate, return single properties \
                 instead of nodes, shorten texts with left(), or page with ORDER BY, SKIP and LIMIT."
            )),
            false => (plan.len() < result.plan.len())
                .then(|| "Only the beginning of the plan fits.".to_owned()),
        };
        Ok(Self {
            columns: result.columns,
            rows,
            plan,
            truncated: note.is_some(),
            note,
        })
    }
}

fn step_text(step: &types::PlanOperator) -> String {
    let rows = match step.rows {
        Some(rows) => format!("{rows} rows"),
        None => format!("about {:.0} rows", step.estimated_rows),
    };
    format!("{}: {} {} ({rows})", step.depth, step.name, step.details)
}

const SCHEMA: About = About {
    name: "cypher_schema",
    title: "Describe the graph",
    effect: Effect::Reads,
    description: "List the labels, the relationship types with the labels that they connect, and \
        the properties of both, with counts and example values, the most frequent first.",
};

const NODES: &str = "MATCH (n) RETURN count(*)";
const RELATIONSHIPS: &str = "MATCH ()-[r]->() RETURN count(*)";
const LABELS: &str = "MATCH (n) WITH n LIMIT $entities UNWIND labels(n) AS label \
    RETURN label, count(*) AS total ORDER BY total DESC, label LIMIT $rows";
const RELATIONS: &str = "MATCH (a)-[r]->(b) WITH a, r, b LIMIT $entities \
    RETURN labels(a) AS source, type(r) AS relation, labels(b) AS target, count(*) AS total \
    ORDER BY total DESC, relation, source, target LIMIT $rows";
const NODE_PROPERTIES: &str = "MATCH (n) WITH n LIMIT $entities \
    UNWIND CASE WHEN size(labels(n)) = 0 THEN [''] ELSE labels(n) END AS owner UNWIND keys(n) AS name \
    RETURN owner, name, count(*) AS total, min(n[name]) AS example \
    ORDER BY total DESC, owner, name LIMIT $rows";
const RELATIONSHIP_PROPERTIES: &str = "MATCH ()-[r]->() WITH r LIMIT $entities UNWIND keys(r) AS name \
    RETURN type(r) AS owner, name, count(*) AS total, min(r[name]) AS example \
    ORDER BY total DESC, owner, name LIMIT $rows";

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Describe {
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

#[derive(Serialize, JsonSchema)]
struct Description {
    nodes: u64,
    relationships: u64,
    labels: Vec<Label>,
    relations: Vec<Relation>,
    node_properties: Vec<Property>,
    relationship_properties: Vec<Property>,
    /// Whether the graph has more than is described.
    truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

impl Reply for Description {}

// The fields of these three are in the order of their statements' columns.

#[derive(Serialize, Deserialize, JsonSchema)]
struct Label {
    label: String,
    count: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Relation {
    /// The labels of the nodes at which it starts.
    from: Vec<String>,
    #[serde(rename = "type")]
    kind: String,
    to: Vec<String>,
    count: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Property {
    /// A label or a relationship type. Empty for nodes without labels.
    of: String,
    name: String,
    count: u64,
    /// The beginning of one value, as JSON. A tag such as $date names a type that JSON lacks.
    #[serde(deserialize_with = "example")]
    #[schemars(with = "String")]
    example: String,
}

fn example<'de, D: serde::Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    let mut text = Value::deserialize(value)?.to_string();
    if text.len() > EXAMPLE_BYTES_MAX {
        text.truncate(text.floor_char_boundary(EXAMPLE_BYTES_MAX));
        text.push('…');
    }
    Ok(text)
}

/// Runs the statements of a description, and shares a page among their results.
struct Survey {
    space: SpaceClient,
    room: usize,
    is_cut: bool,
}

impl Survey {
    async fn rows<T: DeserializeOwned>(&self, text: &str) -> Result<Vec<T>, Error> {
        let query = Query::new(text)
            .parameter("entities", SCHEMA_ENTITIES_MAX)
            .parameter("rows", SCHEMA_ROWS_MAX + 1);
        let result = self.space.query(query.read_only()).await?;
        let rows = result.rows.iter().map(|row| {
            serde_json::from_value(row.values.iter().map(types::Value::to_json).collect())
        });
        rows.collect::<Result<_, _>>()
            .map_err(|error| Error::Invalid(format!("a row has an unexpected form: {error}")))
    }

    async fn count(&self, text: &str) -> Result<u64, Error> {
        let rows: Vec<(u64,)> = self.rows(text).await?;
        Ok(rows.first().map_or(0, |row| row.0))
    }

    /// Takes at most an equal share of the room that is left for `lists` lists.
    async fn list<T>(&mut self, text: &str, lists: usize) -> Result<Vec<T>, Error>
    where
        T: Serialize + DeserializeOwned,
    {
        let rows: Vec<T> = self.rows(text).await?;
        let (all, mut share) = (rows.len(), self.room / lists);
        self.room -= share;
        let shown = fitting(rows.into_iter().take(SCHEMA_ROWS_MAX), &mut share);
        self.room += share;
        self.is_cut |= shown.len() < all;
        Ok(shown)
    }
}

async fn schema(context: Arc<Context>, given: Describe) -> Result<Description, Error> {
    let mut survey = Survey {
        space: space(&context, &given.space).await?,
        room: context.options.page_bytes.saturating_sub(ANSWER_OVERHEAD),
        is_cut: false,
    };
    let nodes = survey.count(NODES).await?;
    let relationships = survey.count(RELATIONSHIPS).await?;
    let labels = survey.list(LABELS, 4).await?;
    let relationship_properties = survey.list(RELATIONSHIP_PROPERTIES, 3).await?;
    let relations = survey.list(RELATIONS, 2).await?;
    let node_properties = survey.list(NODE_PROPERTIES, 1).await?;
    let mut notes = Vec::new();
    if nodes.max(relationships) > SCHEMA_ENTITIES_MAX {
        notes.push(format!(
            "The lists cover only {SCHEMA_ENTITIES_MAX} of the nodes and of the relationships."
        ));
    }
    if survey.is_cut {
        notes.push("Only the most frequent entries fit. Ask cypher_query for others.".to_owned());
    }
    Ok(Description {
        nodes,
        relationships,
        labels,
        relations,
        node_properties,
        relationship_properties,
        truncated: !notes.is_empty(),
        note: Some(notes.join(" ")).filter(|note| !note.is_empty()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::limits::PAGE_BYTES_MIN;

    fn result(rows: usize, text: &str) -> types::QueryResponse {
        let values = vec![json!(text).into()];
        types::QueryResponse {
            columns: vec!["text".into()],
            rows: vec![types::QueryRow { values }; rows],
            ..Default::default()
        }
    }

    #[test]
    fn a_result_that_exceeds_a_page_is_cut_and_says_so() {
        let whole = Rows::within(result(3, "a"), PAGE_BYTES_MIN).unwrap();
        assert_eq!((whole.rows.len(), whole.truncated), (3, false));
        for (rows, text) in [(5_000, "\"é".to_owned()), (1, "a".repeat(PAGE_BYTES_MIN))] {
            let cut = Rows::within(result(rows, &text), PAGE_BYTES_MIN).unwrap();
            assert!(cut.truncated && json_bytes(&cut) <= PAGE_BYTES_MIN);
            let counts = format!("first {} of {rows} rows", cut.rows.len());
            assert!(cut.note.unwrap().contains(&counts));
        }
    }

    #[test]
    fn an_example_is_the_beginning_of_a_value() {
        let row = json!(["Person", "bio", 2, "é".repeat(100)]);
        let property: Property = serde_json::from_value(row).unwrap();
        assert_eq!(property.example, format!("\"{}…", "é".repeat(29)));
    }
}
