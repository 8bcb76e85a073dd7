//! What the tests of Cypher share: a node in this process, and results as JSON.

use std::ops::Deref;

use engram_client::{
    Client, Error, Query, Registration, SpaceClient, SyncReport, Transaction, plain_json,
    types as v1,
};
use engram_cluster::os;
use engram_demo::harness::wait::until;
use engram_node::Local;
use serde_json::Value;

use crate::db::Db;
use crate::rig::LIMIT;

/// Every node and every relationship with all that it has, in an order that does not depend on versions or layouts.
const WHOLE_GRAPH: [&str; 2] = [
    "MATCH (n) RETURN n._id, labels(n), properties(n), n._content, n._embedding, n._confidence, n._expires_at
     ORDER BY n._id",
    "MATCH (a)-[r]->(b) RETURN a._id, type(r), b._id, properties(r), r._weight ORDER BY elementId(r)",
];

/// A local directory. The command line of `db` reaches it too.
pub struct Node {
    local: Local,
    pub db: Db,
}

impl Node {
    pub async fn open() -> Self {
        Self::of(Db::local()).await
    }

    async fn of(db: Db) -> Self {
        let local = engram_node::open(db.at("data")).await.expect("it opens");
        Self { local, db }
    }

    pub async fn restart(self) -> Self {
        self.local.close().await;
        Self::of(self.db).await
    }

    pub async fn close(self) {
        self.local.close().await;
    }

    pub async fn create(&self, name: &str) -> SpaceClient {
        create(self, name, 1, 1).await
    }

    /// Waits for its end. The new partitions then build the bases of their columns from all that they hold.
    pub async fn split(&self, name: &str, partitions: u32) {
        let request = v1::SplitSpaceRequest {
            name: name.into(),
            partitions,
            dry_run: false,
        };
        self.split_space(request).await.unwrap();
        let is_split = async || {
            let progress = self.split_progress(name).await.ok()?;
            (progress.partitions == partitions && progress.draining_nodes.is_empty()).then_some(())
        };
        let clock = os::seams(Default::default()).clock;
        until(&*clock, LIMIT, "the split did not end", is_split)
            .await
            .unwrap();
    }

    /// Runs a command, without holding up the node.
    pub fn command(&self, line: &str) -> Value {
        tokio::task::block_in_place(|| self.db.json(line))
    }
}

impl Deref for Node {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.local
    }
}

/// A space with keywords, and vectors of two components.
pub async fn create(client: &Client, name: &str, partitions: u32, replicas: u32) -> SpaceClient {
    let client = client.with_deadline(LIMIT);
    let request = v1::CreateSpaceRequest {
        name: name.into(),
        dimension: 2,
        keywords: true,
        partitions,
        replicas,
        ..Default::default()
    };
    client.create_space(request).await.expect("created");
    client.space(name)
}

/// A space or a transaction.
pub trait Ask {
    async fn ask(&self, query: Query) -> Result<v1::QueryResponse, Error>;

    async fn run(&self, text: &str) -> v1::QueryResponse {
        let answer = Box::pin(self.ask(text.into())).await;
        answer.unwrap_or_else(|error| panic!("{text}: {error:?}"))
    }

    /// Without tags.
    async fn rows(&self, text: &str) -> Value {
        table(&self.run(text).await, plain_json)
    }

    /// The first column.
    async fn column(&self, text: &str) -> Value {
        let rows = self.run(text).await.rows;
        rows.iter().map(|it| plain_json(&it.values[0])).collect()
    }

    /// The only value.
    async fn one(&self, text: &str) -> Value {
        let mut column = self.column(text).await;
        assert_eq!(column.as_array().map(Vec::len), Some(1), "{text}: {column}");
        column[0].take()
    }

    async fn error(&self, text: &str) -> Error {
        let answer = Box::pin(self.ask(text.into())).await;
        answer.expect_err(text)
    }

    /// With tags, so that a date differs from its text.
    async fn graph(&self) -> [Value; 2] {
        let [nodes, relationships] = WHOLE_GRAPH;
        [self.run(nodes).await, self.run(relationships).await]
            .map(|it| table(&it, v1::Value::to_json))
    }
}

impl Ask for SpaceClient {
    async fn ask(&self, query: Query) -> Result<v1::QueryResponse, Error> {
        self.query(query).await
    }
}

impl Ask for Transaction {
    async fn ask(&self, query: Query) -> Result<v1::QueryResponse, Error> {
        self.query(query).await
    }
}

pub fn table(response: &v1::QueryResponse, json: fn(&v1::Value) -> Value) -> Value {
    let row = |row: &v1::QueryRow| Value::from_iter(row.values.iter().map(json));
    response.rows.iter().map(row).collect()
}

pub fn memory(id: &str, labels: &[&str], properties: Value) -> v1::Memory {
    let Value::Object(properties) = properties else {
        panic!("the properties of {id} are no object");
    };
    v1::Memory {
        id: id.into(),
        labels: labels.iter().map(|&it| it.to_owned()).collect(),
        properties: (properties.into_iter().map(|(key, it)| (key, it.into()))).collect(),
        ..Default::default()
    }
}

pub fn edge(from: &str, relation: &str, to: &str) -> Option<v1::EdgeRef> {
    let [from, relation, to] = [from, relation, to].map(str::to_owned);
    Some(v1::EdgeRef { from, to, relation })
}

pub async fn associate(space: &SpaceClient, edge: Option<v1::EdgeRef>, weight: f64) {
    let request = v1::AssociateRequest {
        edge,
        weight: Some(weight),
        ..Default::default()
    };
    space.associate(request).await.expect("associated");
}

pub async fn dissociate(space: &SpaceClient, edge: Option<v1::EdgeRef>) {
    let request = v1::DissociateRequest {
        edge,
        ..Default::default()
    };
    space.dissociate(request).await.expect("dissociated");
}

/// The ids that pass a filter, sorted.
pub async fn listed(space: &SpaceClient, filter: &str) -> Vec<String> {
    let request = v1::ListRequest {
        filter: filter.into(),
        ..Default::default()
    };
    let memories = space.list(request).await.expect("a list").memories;
    let mut ids = Vec::from_iter(memories.into_iter().map(|it| it.id));
    ids.sort();
    ids
}

/// The ids that a search by keywords finds.
pub async fn found(space: &SpaceClient, words: &str) -> Vec<String> {
    let request = v1::SearchRequest {
        query: words.into(),
        mode: v1::SearchMode::Keyword.into(),
        ..Default::default()
    };
    let hits = space.search(request).await.expect("hits").hits;
    hits.into_iter().map(|it| it.id).collect()
}

/// Merges `source` into `target`.
pub async fn merge(
    client: &Client,
    source: &str,
    target: &str,
) -> Result<v1::MergeResponse, Error> {
    let request = v1::MergeRequest {
        source: source.into(),
        target: target.into(),
        ..Default::default()
    };
    client.merge(request).await
}

/// A node whose space `s` has synced with that of the hub.
pub async fn device_of(hub: &Node, name: &str) -> Node {
    let device = Node::open().await;
    let sync = device.space("s").sync();
    let registered = Box::pin(sync.register(hub, Registration::new(name))).await;
    registered.expect("registered");
    synced(&device, hub).await;
    device
}

pub async fn synced(device: &Node, hub: &Node) -> SyncReport {
    let sync = device.space("s").sync();
    Box::pin(sync.all(hub)).await.expect("synced")
}

/// The relations of the associations out of a memory with their evidence, in the order of the relations.
pub async fn evidence(space: &SpaceClient, id: &str, relations: &[&str]) -> Vec<(String, f64)> {
    let request = v1::NeighborsRequest {
        id: id.into(),
        relations: relations.iter().map(|&it| it.to_owned()).collect(),
        ..Default::default()
    };
    let edges = space.neighbors(request).await.expect("neighbours").edges;
    let mut found = Vec::from_iter(edges.into_iter().map(|it| (it.relation, it.evidence)));
    found.sort_by(|a, b| a.0.cmp(&b.0));
    found
}

/// Forgets a memory as a restore does, which leaves the associations that point to it without their end.
pub async fn forget_without_detaching(space: &SpaceClient, id: &str) {
    let request = v1::ForgetRequest {
        id: id.into(),
        replay: true,
        ..Default::default()
    };
    space.forget_with(request).await.unwrap();
}
