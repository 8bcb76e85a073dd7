//! openCypher's conformance suite on a real node: every statement goes through the client, the log and RocksDB.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use engram_client::Query;
use engram_core::types::Value as Stored;
use engram_cypher::{ErrorKind, Map, Value};
use engram_node::local::Local;
use engram_proto::v1;
use engram_server::api::install_procedures;
use engram_tck::{Database, Datum, Failure, MockProcedures, Node, Procedure, Relationship, Table};
use serde_json::{Value as Json, json};

use crate::db::Db;

const SPACE: &str = "tck";

struct Engine {
    runtime: tokio::runtime::Runtime,
    local: Local,
    procedures: MockProcedures,
}

impl Database for Engine {
    fn reset(&mut self) {
        self.procedures = MockProcedures::default();
        install_procedures(None);
        let emptied = self.run("MATCH (n) DETACH DELETE n", &Map::default());
        emptied.expect("an empty graph");
    }

    fn run(&mut self, statement: &str, parameters: &Map) -> Result<Table, Failure> {
        let parameters = parameters.iter();
        let parameters = parameters.map(|(name, it)| (name.to_string(), json_of(it)));
        let (space, query) = (self.local.space(SPACE), Query::new(statement));
        let response = self
            .runtime
            .block_on(space.query(query.parameters(parameters)));
        let v1::QueryResponse { columns, rows, .. } = response.map_err(|it| failure_of(&it))?;
        let datum = |value| datum_of(&Stored::try_from(value).expect("a value"));
        let rows = rows.into_iter();
        let rows = rows.map(|row| row.values.into_iter().map(datum).collect());
        Ok(Table::new(columns, rows.collect()))
    }

    fn install(&mut self, procedure: Procedure) {
        self.procedures.install(procedure);
        let procedures = Arc::new(self.procedures.clone());
        install_procedures(Some((self.procedures.signatures(), procedures)));
    }
}

fn json_of(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(it) => json!(it),
        Value::Int(it) => json!(it),
        Value::Float(it) => json!(it),
        Value::String(it) => json!(**it),
        Value::List(items) => items.iter().map(json_of).collect(),
        Value::Map(map) => (map.iter().map(|(key, it)| (key.to_string(), json_of(it)))).collect(),
        other => panic!("no scenario has the parameter {other}"),
    }
}

fn failure_of(error: &engram_client::Error) -> Failure {
    let kind = match error.code.as_str() {
        "SYNTAX_ERROR" => ErrorKind::Syntax,
        "SEMANTIC_ERROR" => ErrorKind::Semantic,
        "PARAMETER_MISSING" => ErrorKind::ParameterMissing,
        "CONSTRAINT_VIOLATED" => ErrorKind::ConstraintVerificationFailed,
        "ENTITY_NOT_FOUND" => ErrorKind::EntityNotFound,
        "TYPE_ERROR" => ErrorKind::Type,
        "ARGUMENT_ERROR" => ErrorKind::Argument,
        "ARITHMETIC_ERROR" => ErrorKind::Arithmetic,
        "PROCEDURE_ERROR" => ErrorKind::Procedure,
        _ => ErrorKind::Store,
    };
    let message = error.message.clone();
    let detail = message.rsplit_once('(').and_then(|it| it.1.split_once(')'));
    Failure::new(kind, detail.map_or("", |it| it.0), message.clone())
}

fn field<'a>(object: &'a Stored, key: &str) -> &'a Stored {
    match object {
        Stored::Object(fields) => &fields[key],
        other => panic!("{other:?} is no object"),
    }
}

fn items(list: &Stored) -> &[Stored] {
    match list {
        Stored::List(items) => items,
        other => panic!("{other:?} is no list"),
    }
}

fn text(value: &Stored) -> String {
    match value {
        Stored::Text(text) => text.clone(),
        other => panic!("{other:?} is no text"),
    }
}

fn entries(object: &Stored) -> BTreeMap<String, Datum> {
    match object {
        Stored::Object(fields) => {
            (fields.iter().map(|it| (it.0.clone(), datum_of(it.1)))).collect()
        }
        other => panic!("{other:?} is no object"),
    }
}

fn node_of(node: &Stored) -> Node {
    let labels = items(field(node, "labels")).iter().map(text);
    Node::new(labels.collect(), entries(field(node, "properties")))
}

fn relationship_of(it: &Stored) -> Relationship {
    Relationship::new(text(field(it, "type")), entries(field(it, "properties")))
}

fn path_of(path: &Stored) -> Datum {
    let nodes = items(field(path, "nodes")).iter();
    let nodes = Vec::from_iter(nodes.map(|it| field(it, "$node")));
    let steps = items(field(path, "relationships"))
        .iter()
        .zip(nodes.windows(2));
    let steps = steps.map(|(step, ends)| {
        let step = field(step, "$relationship");
        let is_forward = field(step, "start") == field(ends[0], "id");
        (relationship_of(step), is_forward, node_of(ends[1]))
    });
    Datum::Path(node_of(nodes[0]), steps.collect())
}

fn datum_of(value: &Stored) -> Datum {
    match value {
        Stored::Boolean(it) => Datum::Bool(*it),
        Stored::Integer(it) => Datum::Int((*it).try_into().expect("64 bits")),
        Stored::Float(it) => Datum::Float(*it),
        Stored::Text(it) => Datum::String(it.clone()),
        Stored::List(items) => Datum::List(items.iter().map(datum_of).collect()),
        Stored::Object(fields) => match fields.first_key_value().filter(|_| fields.len() == 1) {
            Some((tag, it)) if tag == "$node" => Datum::Node(node_of(it)),
            Some((tag, it)) if tag == "$relationship" => Datum::Relationship(relationship_of(it)),
            Some((tag, it)) if tag == "$path" => path_of(it),
            Some((tag, it)) if tag == "$map" => Datum::Map(entries(it)),
            Some((tag, it)) if tag == "$float" => Datum::Float(text(it).parse().expect("a float")),
            Some((tag, it)) if tag.starts_with('$') => Datum::String(text(it)),
            _ => Datum::Map(entries(value)),
        },
        _ => Datum::Null,
    }
}

#[test]
#[ignore = "it downloads the suite: make test-tck"]
fn the_conformance_suite_passes() {
    let directory = std::env::var_os("ENGRAM_TCK").expect("scripts/test-tck.sh sets ENGRAM_TCK");
    let filters = std::env::var("ENGRAM_TCK_FILTERS").unwrap_or_default();
    let filters = Vec::from_iter(filters.split_whitespace().map(str::to_owned));
    let db = Db::local();
    db.create(SPACE);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let local = runtime.block_on(engram_node::open(db.at("data")));
    let mut engine = Engine {
        local: local.expect("it opens"),
        runtime,
        procedures: MockProcedures::default(),
    };
    let report = engram_tck::run(Path::new(&directory), &filters, &mut engine).expect("readable");
    println!("{report}");
    engine.runtime.block_on(engine.local.close());
    assert!(report.is_success());
}
