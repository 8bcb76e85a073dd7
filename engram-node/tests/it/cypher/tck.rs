//! openCypher's conformance suite on real nodes: every statement goes through the client, the log and RocksDB.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use engram_client::{Client, Query, SpaceClient};
use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_core::types::Value as Stored;
use engram_cypher::{ErrorKind, Map, Value};
use engram_demo::harness::wait::until;
use engram_proto::v1;
use engram_query::install_procedures;
use engram_server::server::{self, Server};
use engram_tck::{Database, Datum, Failure, MockProcedures, Node, Procedure, Relationship, Table};
use serde_json::{Value as Json, json};
use tokio::runtime::Runtime;

use super::support::create;
use crate::db::Db;
use crate::rig::LIMIT;

const SPACE: &str = "tck";
/// The features that run on a cluster unless `TEST_LAYOUT` asks for all.
const CLUSTER_SAMPLE: [&str; 3] = ["Create2[", "Delete2[", "Merge5["];

/// Four partitions on three nodes.
#[derive(Clone, Copy, Debug)]
enum Layout {
    /// Each node has all partitions, and they take turns.
    Cluster,
    /// Two nodes share the partitions, and the third gets all statements.
    Outside,
}

struct Engine<'a> {
    runtime: &'a Runtime,
    /// One client for each node that is asked. They take turns, so every statement must see what another node wrote.
    spaces: Vec<SpaceClient>,
    procedures: MockProcedures,
}

impl Database for Engine<'_> {
    fn reset(&mut self) {
        self.procedures = MockProcedures::default();
        install_procedures(None);
        let emptied = self.run("MATCH (n) DETACH DELETE n", &Map::default());
        emptied.expect("an empty graph");
    }

    fn run(&mut self, statement: &str, parameters: &Map) -> Result<Table, Failure> {
        let parameters = parameters.iter();
        let parameters = parameters.map(|(name, it)| (name.to_string(), json_of(it)));
        self.spaces.rotate_left(1);
        let (space, query) = (&self.spaces[0], Query::new(statement));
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
        Stored::Object(fields) => match fields.iter().next().filter(|_| fields.len() == 1) {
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

fn passes(runtime: &Runtime, spaces: Vec<SpaceClient>, filters: &[String]) -> bool {
    let directory = std::env::var_os("ENGRAM_TCK").expect("scripts/test-tck.sh sets ENGRAM_TCK");
    let mut engine = Engine {
        runtime,
        spaces,
        procedures: MockProcedures::default(),
    };
    let report = engram_tck::run(Path::new(&directory), filters, &mut engine).expect("readable");
    println!("{report}");
    report.is_success()
}

fn on_one_partition(runtime: &Runtime, filters: &[String]) {
    let db = Db::local();
    db.create(SPACE);
    let local = runtime.block_on(engram_node::open(db.at("data")));
    let local = local.expect("it opens");
    let has_passed = passes(runtime, vec![local.space(SPACE)], filters);
    runtime.block_on(local.close());
    assert!(has_passed);
}

/// The nodes run in this process, because the suite installs procedures in them.
async fn start_cluster(directory: &Path) -> (Vec<Server>, Vec<Client>) {
    let (mut servers, mut clients) = (Vec::<Server>::new(), Vec::new());
    let seams = || os::seams(RocksOptions::default());
    for name in ["n1", "n2", "n3"] {
        let free = || Some("127.0.0.1:0".to_owned());
        let args = StartArgs {
            data_dir: Some(directory.join(name)),
            listen: free(),
            peer_listen: free(),
            http_listen: free(),
            join: servers.first().map(|it| vec![it.addresses().peer.clone()]),
            ..StartArgs::default()
        };
        let starting = Box::pin(server::start(args.resolve().expect("valid"), seams()));
        let server = starting.await.expect("it starts");
        let client = Client::builder().endpoint(&server.addresses().client);
        clients.push(
            client
                .routing(false)
                .deadline(LIMIT)
                .build()
                .expect("a client"),
        );
        servers.push(server);
    }
    let clock = seams().clock;
    let alive = async || (clients[0].status().await.ok()?.nodes_alive == 3).then_some(());
    let formed = until(&*clock, LIMIT, "not all nodes were alive", alive).await;
    formed.expect("a cluster");
    (servers, clients)
}

/// Drains a node, so that the space gets no replica there.
async fn create_without(client: &Client, server: &Server) -> SpaceClient {
    let request = v1::SetNodeStateRequest {
        node: server.node().0,
        state: v1::NodeState::Draining.into(),
        ..Default::default()
    };
    let is_drained = async || {
        client
            .set_node_state(request)
            .await
            .ok()?
            .done
            .then_some(())
    };
    let clock = os::seams(RocksOptions::default()).clock;
    let drained = until(&*clock, LIMIT, "the node was not drained", is_drained).await;
    drained.expect("a drained node");
    create(client, SPACE, 4, 1).await
}

async fn assert_holds_nothing(client: &Client, server: &Server) {
    let placed = client
        .partitions(Some(SPACE))
        .await
        .expect("the partitions");
    let holders = BTreeSet::from_iter(placed.iter().flat_map(|it| &it.replicas).map(|it| it.node));
    assert!(
        holders.len() == 2 && !holders.contains(&server.node().0),
        "{placed:?}"
    );
}

fn on_four_partitions(runtime: &Runtime, layout: Layout, filters: &[String]) {
    println!("On four partitions of three nodes ({layout:?}):");
    let directory = tempfile::tempdir().expect("a directory");
    let (servers, clients) = runtime.block_on(Box::pin(start_cluster(directory.path())));
    let has_passed = match layout {
        Layout::Cluster => {
            runtime.block_on(Box::pin(create(&clients[0], SPACE, 4, 3)));
            passes(
                runtime,
                clients.iter().map(|it| it.space(SPACE)).collect(),
                filters,
            )
        }
        Layout::Outside => {
            let space = runtime.block_on(Box::pin(create_without(&clients[2], &servers[2])));
            let has_passed = passes(runtime, vec![space], filters);
            runtime.block_on(Box::pin(assert_holds_nothing(&clients[2], &servers[2])));
            has_passed
        }
    };
    let stops = servers.into_iter().map(|mut server| {
        // No node stays that could take over.
        server.set_shutdown_grace(std::time::Duration::ZERO);
        Box::pin(server.stop())
    });
    runtime.block_on(futures::future::join_all(stops));
    assert!(has_passed);
}

#[test]
#[ignore = "it downloads the suite: make test-tck"]
fn the_conformance_suite_passes() {
    let filters = std::env::var("ENGRAM_TCK_FILTERS").unwrap_or_default();
    let filters = Vec::from_iter(filters.split_whitespace().map(str::to_owned));
    let runtime = Runtime::new().expect("a runtime");
    match std::env::var("TEST_LAYOUT").as_deref() {
        Ok("cluster") => return on_four_partitions(&runtime, Layout::Cluster, &filters),
        Ok("outside") => return on_four_partitions(&runtime, Layout::Outside, &filters),
        Ok(other) => panic!("TEST_LAYOUT is `cluster` or `outside`, not `{other}`"),
        Err(_) => {}
    }
    on_one_partition(&runtime, &filters);
    if filters.is_empty() {
        on_four_partitions(
            &runtime,
            Layout::Cluster,
            &CLUSTER_SAMPLE.map(str::to_owned),
        );
    }
}
