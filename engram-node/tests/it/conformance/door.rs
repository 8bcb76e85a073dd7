//! What a case sees: calls in JSON on a space of its own.

use std::collections::BTreeSet;

use engram_client::Client;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use serde_json::{Value, json};

use crate::conformance::{grpc, http};
use crate::rig;

pub enum Transport {
    Grpc(Client),
    /// `HOST:PORT` of the client port.
    Http(String),
}

pub struct Door {
    pub transport: Transport,
    pub partitions: u32,
    pub replicas: u32,
}

#[derive(Debug)]
pub struct Refusal {
    pub code: String,
    pub message: String,
    pub is_not_applied: bool,
}

pub type Ids = BTreeSet<String>;

pub fn ids(words: &str) -> Ids {
    words.split_whitespace().map(str::to_owned).collect()
}

/// The `id` of each member of a list, in order.
pub fn ids_in<T: FromIterator<String>>(list: &Value) -> T {
    let id = |member: &Value| member["id"].as_str().expect("an id").to_owned();
    list.as_array().expect("a list").iter().map(id).collect()
}

pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let clock = os::seams(RocksOptions::default()).clock;
    let waited = until(&*clock, rig::LIMIT, what, async || {
        holds().await.then_some(())
    });
    waited.await.unwrap_or_else(|late| panic!("{late}"));
}

#[derive(Clone, Copy)]
pub struct Space<'a> {
    pub door: &'a Door,
    pub name: &'a str,
}

impl<'a> Space<'a> {
    pub fn new(door: &'a Door, name: &'a str) -> Self {
        Self { door, name }
    }

    /// `method` is `Service/Method`. A stream answers with one message: its result, all of its memories
    /// or differences, or the first changes of a watch.
    pub async fn try_call(&self, method: &str, mut request: Value) -> Result<Value, Refusal> {
        let key = match method.starts_with("Spaces/") {
            true => "name",
            false => "space",
        };
        // These name their spaces in revisions.
        if request.get("revision").or(request.get("target")).is_none() {
            request[key] = self.name.into();
        }
        match &self.door.transport {
            Transport::Grpc(client) => Box::pin(grpc::call(client, method, &request)).await,
            Transport::Http(address) => http::call(address, method, &request).await,
        }
    }

    pub async fn call(&self, method: &str, request: Value) -> Value {
        let answer = self.try_call(method, request.clone()).await;
        answer.unwrap_or_else(|refusal| panic!("{method} {request}: {refusal:?}"))
    }

    /// Asserts that the call fails with `code` and says that nothing was applied. Returns the message.
    pub async fn refused(&self, method: &str, request: Value, code: &str) -> String {
        match self.try_call(method, request.clone()).await {
            Err(refusal) if refusal.code == code && refusal.is_not_applied => refusal.message,
            other => panic!("{method} {request}: expected {code}, got {other:?}"),
        }
    }

    pub async fn create(&self, dimension: u32) {
        let (partitions, replicas) = (self.door.partitions, self.door.replicas);
        let shape = json!({"dimension": dimension, "partitions": partitions, "replicas": replicas});
        self.call("Spaces/CreateSpace", shape).await;
    }

    /// Returns the version.
    pub async fn remember(&self, memory: Value) -> u64 {
        let mut request = json!({});
        request["memory"] = memory;
        let answer = self.call("Memories/Remember", request).await;
        answer["version"].as_u64().expect("a version")
    }

    pub async fn associate(&self, from: &str, relation: &str, to: &str) {
        let edge = json!({"edge": {"from": from, "to": to, "relation": relation}});
        self.call("Memories/Associate", edge).await;
    }

    /// Null if there is none.
    pub async fn get(&self, id: &str) -> Value {
        let request = json!({"ids": [id], "with_embedding": true});
        self.call("Memories/Get", request).await["memories"][0].clone()
    }

    pub async fn count(&self, filter: &str) -> usize {
        let answer = self.call("Lookup/Count", json!({"filter": filter})).await;
        answer["count"].as_u64().expect("a count") as usize
    }

    /// The first page of at most 1,000.
    pub async fn list(&self, filter: &str) -> Ids {
        let request = json!({"filter": filter, "limit": 1000});
        ids_in(&self.call("Lookup/List", request).await["memories"])
    }

    pub async fn recall(&self, filter: &str) -> Ids {
        let request = json!({"vector": {"components": [1, 1]}, "limit": 100, "filter": filter});
        ids_in(&self.call("Memories/Recall", request).await["hits"])
    }

    /// What one hop of a spread activates, with the seed.
    pub async fn spread(&self, seed: &str, filter: &str) -> Ids {
        let request = json!({"seeds": [{"id": seed}], "hops": 1, "limit": 100, "filter": filter});
        ids_in(&self.call("Memories/Spread", request).await["result"]["activated"])
    }

    /// What lies within one hop, with the start.
    pub async fn neighborhood(&self, start: &str, filter: &str) -> Ids {
        let request = json!({"ids": [start], "hops": 1, "filter": filter});
        ids_in(&self.call("Memories/Neighborhood", request).await["members"])
    }

    pub async fn has_path(&self, from: &str, to: &str, filter: &str) -> bool {
        let request = json!({"from": from, "to": to, "filter": filter});
        self.call("Memories/FindPath", request).await["steps"] != json!([])
    }
}
