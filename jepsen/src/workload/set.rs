//! A set of memories: nothing is lost, doubled or resurrected.
//!
//! Each element is added once, and removed at most once by the client that added it. In the workload `scopes`, elements
//! of different scopes have the same ids.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use engram_client::{SpaceClient, types as v1};
use futures::future::join_all;
use rand::RngExt as _;
use serde_json::{Value, json};

use super::{Client, Context, Workload, memory, number};
use crate::events::{History, Kind, Operation};
use crate::judge::Checked;

const PAGE: u32 = 1_000;

pub struct Set {
    /// 1: the space is used without scopes.
    scopes: u64,
}

pub const SET: Set = Set { scopes: 1 };
pub const SCOPES: Set = Set { scopes: 16 };

impl Set {
    /// Where an element is, and its id there.
    fn place(&self, space: &SpaceClient, element: u64) -> (SpaceClient, String) {
        let space = match self.scopes {
            1 => space.clone(),
            scopes => space.scope(&format!("user-{}", element % scopes)),
        };
        (space, (element / self.scopes).to_string())
    }

    /// An element of another scope becomes a number that no client writes.
    async fn list(&self, space: &SpaceClient, scope: u64, found: &mut Vec<u64>) -> Result<()> {
        let (space, _) = self.place(space, scope);
        let mut request = v1::ListRequest {
            limit: PAGE,
            ..Default::default()
        };
        loop {
            let page = space.list(request.clone()).await?;
            let elements = page.memories.iter().map(|memory| number(&memory.content));
            found.extend(elements.map(|it| {
                if it % self.scopes == scope {
                    it
                } else {
                    u64::MAX
                }
            }));
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            request.page_token = page.next_page_token;
        }
    }
}

#[async_trait(?Send)]
impl Workload for Set {
    fn name(&self) -> &'static str {
        if self.scopes == 1 { "set" } else { "scopes" }
    }

    fn summary(&self) -> &'static str {
        match self.scopes {
            1 => "no memory is lost, doubled or resurrected, and no refused write applies",
            _ => "as `set`, in scopes that use the same ids",
        }
    }

    fn required(&self) -> &'static [&'static str] {
        &["add"]
    }

    async fn run(&self, context: &Context<'_>) {
        let elements = Cell::new(0);
        let clients = context.clients(2).into_iter();
        join_all(clients.map(|client| operate(self, client, &elements))).await;
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let read = async || {
            let mut found = Vec::new();
            for scope in 0..self.scopes {
                self.list(&context.space(), scope, &mut found).await?;
            }
            Ok(json!(found))
        };
        context.insist("read", Value::Null, read).await
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let read = operations.iter().rfind(|it| it.f() == "read");
        let read = read.and_then(Operation::ok).context("no final read")?;
        let mut elements: BTreeMap<u64, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in operations.iter().filter(|it| it.f() != "read") {
            let element = elements.entry(operation.call.parse()?);
            element.or_default().push(*operation);
        }
        let (mut checked, mut present) = (Checked::default(), BTreeSet::new());
        for element in read.parse::<Vec<u64>>()? {
            elements.entry(element).or_default();
            if !present.insert(element) {
                checked.report(format!("element {element} is listed twice"), &[]);
            }
        }
        for (element, changes) in &elements {
            if let Some(anomaly) = anomaly(changes, present.contains(element)) {
                checked.report(format!("element {element} {anomaly}"), changes);
            }
        }
        let (all, present) = (elements.len(), present.len());
        checked.summary = format!("{all} elements are accounted for, {present} of them present");
        Ok(checked)
    }
}

async fn operate(set: &Set, mut client: Client<'_>, elements: &Cell<u64>) {
    let (space, mut added) = (client.space(), Vec::<u64>::new());
    while client.next().await {
        if !added.is_empty() && client.rng.random_bool(0.25) {
            let element = added.swap_remove(client.rng.random_range(0..added.len()));
            let (space, id) = set.place(&space, element);
            let output =
                |it: &v1::ForgetResponse| json!({"element": element, "changed": it.existed});
            let remove = client.call("remove", json!(element), space.forget(&id), output);
            remove.await;
        } else {
            let element = elements.replace(elements.get() + 1);
            let (space, id) = set.place(&space, element);
            let add = space.remember(memory(id, element.to_string()));
            let output =
                |it: &v1::RememberResponse| json!({"element": element, "changed": it.created});
            let answer = client.call("add", json!(element), add, output).await;
            added.extend(answer.map(|_| element));
        }
    }
}

fn anomaly(changes: &[Operation<'_>], is_present: bool) -> Option<&'static str> {
    let find = |f| changes.iter().find(|it| it.f() == f);
    let outcome = |f| find(f).map(Operation::outcome);
    let had_no_effect = |f| {
        let reply = find(f).and_then(Operation::ok);
        reply.is_some_and(|it| it.value["changed"] == false)
    };
    match (outcome("add"), outcome("remove"), is_present) {
        _ if had_no_effect("add") => Some("was added twice"),
        _ if had_no_effect("remove") => Some("was lost before its removal, or removed twice"),
        (None, _, true) => Some("was never added, but is present"),
        (Some(Kind::Fail), _, true) => Some("was refused, but is present"),
        (_, Some(Kind::Ok), true) => Some("was removed, but is resurrected"),
        (Some(Kind::Ok), None | Some(Kind::Fail), false) => Some("was acknowledged, but is lost"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn findings(script: Script, found: &[u64]) -> String {
        script.ok("read", Value::Null, json!(found)).findings()
    }

    fn add(changed: bool) -> Script {
        Script::new("set").ok("add", json!(1), json!({"changed": changed}))
    }

    #[test]
    fn unknown_changes_may_go_either_way() {
        for found in [&[][..], &[1]] {
            let added = Script::new("set").ends(Kind::Info, "add", json!(1));
            assert_eq!(findings(added, found), "");
            let removed = add(true).ends(Kind::Info, "remove", json!(1));
            assert_eq!(findings(removed, found), "");
        }
    }

    #[test]
    fn wrong_histories_are_rejected() {
        let remove = |changed| add(true).ok("remove", json!(1), json!({"changed": changed}));
        let refused = Script::new("set").ends(Kind::Fail, "add", json!(1));
        for (script, found, expected) in [
            (add(true), &[][..], "is lost"),
            (add(true), &[1, 1], "listed twice"),
            (add(true), &[1, 2], "never added"),
            (add(false), &[1], "added twice"),
            (remove(true), &[1], "resurrected"),
            (remove(false), &[], "lost before"),
            (refused, &[1], "refused"),
        ] {
            assert!(findings(script, found).contains(expected), "{expected}");
        }
    }

    #[test]
    fn there_is_no_verdict_without_a_final_read() {
        assert!(SET.check(&add(true).history()).is_err());
    }
}
