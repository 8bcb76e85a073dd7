//! A session reads its own writes and never goes back, whichever node it asks.
//!
//! Each client is one session, and moves to a random node for every operation.

use std::collections::BTreeMap;

use anyhow::Result;
use async_trait::async_trait;
use engram_client::types as v1;
use futures::future::join_all;
use rand::RngExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Client, Context, Workload, memory};
use crate::events::{Actor, History, Operation};
use crate::judge::Checked;

const KEYS: u64 = 4;

/// What a write made, or a read found. Version 0 is an absent key.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    key: u64,
    version: u64,
    value: String,
}

pub struct Session;

#[async_trait(?Send)]
impl Workload for Session {
    fn name(&self) -> &'static str {
        "session"
    }

    fn summary(&self) -> &'static str {
        "a session reads its writes, and its reads and writes never go back"
    }

    fn required(&self) -> &'static [&'static str] {
        &["read", "write"]
    }

    async fn run(&self, context: &Context<'_>) {
        let nodes = context.cluster.pinned.len();
        let clients = context.clients(2).into_iter();
        join_all(clients.map(|client| operate(client, nodes))).await;
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let mut checked = Checked::default();
        // By session and key, and by key and version.
        let mut newest: BTreeMap<(u32, u64), (u64, Operation<'_>)> = BTreeMap::new();
        let mut values: BTreeMap<(u64, u64), (String, Operation<'_>)> = BTreeMap::new();
        let mut count = 0;
        for operation in history.of(self.name()) {
            let (Some(reply), Actor::Client(session)) = (operation.ok(), operation.call.process)
            else {
                continue;
            };
            let State {
                key,
                version,
                value,
            } = reply.parse()?;
            let is_write = operation.f() == "write";
            if let Some((seen, earlier)) = newest.insert((session, key), (version, operation))
                && (version < seen || (is_write && version == seen))
            {
                let (now, then) = (operation.f(), earlier.f());
                let message = format!(
                    "session {session}, key {key}: a {now} of version {version} follows a {then} of version {seen}"
                );
                checked.report(message, &[earlier, operation]);
            }
            let first = values.entry((key, version));
            let (known, first) = first.or_insert_with(|| (value.clone(), operation));
            if *known != value {
                let message = format!("version {version} of key {key} has two values");
                checked.report(message, &[*first, operation]);
            }
            count += 1;
        }
        checked.summary = format!("{count} operations keep the order of their sessions");
        Ok(checked)
    }
}

async fn operate(mut client: Client<'_>, nodes: usize) {
    let (mut token, mut writes) = (v1::SessionToken::default(), 0);
    while client.next().await {
        client.slot = Some(client.rng.random_range(0..nodes));
        let key = client.rng.random_range(0..KEYS);
        let seen = if client.rng.random_bool(0.3) {
            writes += 1;
            write(&client, key, format!("{}-{writes}", client.process)).await
        } else {
            read(&client, key, token.clone()).await
        };
        for position in seen.into_iter().flat_map(|seen| seen.positions) {
            let mut known = token.positions.iter_mut();
            match known.find(|it| it.partition == position.partition) {
                Some(known) => known.sequence = known.sequence.max(position.sequence),
                None => token.positions.push(position),
            }
        }
    }
}

async fn write(client: &Client<'_>, key: u64, value: String) -> Option<v1::SessionToken> {
    let (space, input) = (client.space(), json!({"key": key, "value": value}));
    let write = space.remember(memory(key.to_string(), value.clone()));
    let output = |answer: &v1::RememberResponse| {
        let version = answer.version;
        json!(State {
            key,
            version,
            value
        })
    };
    client.call("write", input, write, output).await?.token
}

async fn read(client: &Client<'_>, key: u64, token: v1::SessionToken) -> Option<v1::SessionToken> {
    let space = client.space();
    let read = space.get_with(v1::GetRequest {
        ids: vec![key.to_string()],
        consistency: v1::Consistency::Session.into(),
        token: Some(token),
        ..Default::default()
    });
    let output = |answer: &v1::GetResponse| {
        let found = answer.memories.first().cloned().unwrap_or_default();
        let (version, value) = (found.version, found.content);
        json!(State {
            key,
            version,
            value
        })
    };
    let answer = client.call("read", json!({"key": key}), read, output);
    answer.await?.token
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Kind;
    use crate::events::script::Script;

    fn findings(steps: &[(u32, &str, u64, &str)]) -> String {
        let step = |script: Script, (session, f, version, value): &(u32, &str, u64, &str)| {
            let state = json!({"key": 0, "version": version, "value": value});
            let begun = script.event(*session, Kind::Invoke, f, json!({"key": 0}));
            begun.event(*session, Kind::Ok, f, state)
        };
        steps.iter().fold(Script::new("session"), step).findings()
    }

    #[test]
    fn another_session_may_be_behind() {
        assert_eq!(findings(&[(0, "write", 2, "b"), (1, "read", 1, "a")]), "");
    }

    #[test]
    fn a_session_that_goes_back_is_rejected() {
        for first in ["read", "write"] {
            for second in ["read", "write"] {
                let found = findings(&[(0, first, 2, "b"), (0, second, 1, "a")]);
                assert!(found.contains("version 1 follows"), "{first}, {second}");
            }
        }
        let found = findings(&[(0, "write", 2, "b"), (1, "read", 2, "c")]);
        assert!(found.contains("two values"));
    }
}
