//! A merge is applied whole or not at all, also if its node dies, and each observation counts once.
//!
//! Each client adds memories to a branch of its own, adds evidence to that branch's edge, and merges
//! again and again. It gives the branch up at the first unknown outcome, because another merge would
//! complete one that the cluster has left half done. So the space must end with what the branch had at
//! its last acknowledged merge, or at a later one of unknown outcome.

use std::cell::Cell;
use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use async_trait::async_trait;
use engram_client::{Error, Outcome, types as v1};
use futures::future::join_all;
use rand::RngExt as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Client, Context, Workload, export, memory, number};
use crate::events::{History, Kind, Operation};
use crate::judge::Checked;

const ENDS: [&str; 2] = ["from", "to"];
/// What a client does with its branch, again and again.
const ROUND: [&str; 4] = ["add", "observe", "add", "merge"];
/// Share of the merges that are made twice.
const REPEATED: f64 = 0.2;

/// What a branch has written, or what the space has of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Writes {
    memories: u64,
    observations: u64,
}

pub struct Merge;

#[async_trait(?Send)]
impl Workload for Merge {
    fn name(&self) -> &'static str {
        "merge"
    }

    fn summary(&self) -> &'static str {
        "a merge is applied whole or not at all, and each observation counts once"
    }

    fn required(&self) -> &'static [&'static str] {
        &["merge"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        context.create_space(2, 3).await?;
        let ends = ENDS.map(|id| memory(id.to_owned(), id.to_owned()));
        context.store(ends.into_iter()).await
    }

    async fn run(&self, context: &Context<'_>) {
        if context.keep_history().await {
            let (branches, clients) = (Cell::new(0), context.clients(1).into_iter());
            join_all(clients.map(|client| operate(client, &branches))).await;
        }
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let read = async || {
            let space = context.space();
            let source = space.describe_history().await?.merging_from;
            ensure!(source.is_empty(), "{source} is still being merged");
            let exported = export(&space).await?;
            let mut found: BTreeMap<u64, Writes> = BTreeMap::new();
            for memory in exported
                .memories
                .iter()
                .filter(|it| !ENDS.contains(&it.id.as_str()))
            {
                found.entry(number(&memory.content)).or_default().memories += 1;
            }
            for edge in exported.edges {
                let writes = found.entry(number(&edge.relation)).or_default();
                writes.observations = edge.evidence.round() as u64;
            }
            Ok(json!(Vec::from_iter(found)))
        };
        context.insist("read", Value::Null, read).await
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let read = operations.iter().rfind(|it| it.f() == "read");
        let read = read.and_then(Operation::ok).context("no final read")?;
        let found = BTreeMap::from_iter(read.parse::<Vec<(u64, Writes)>>()?);
        let mut branches: BTreeMap<u64, Vec<Operation<'_>>> =
            found.keys().map(|branch| (*branch, Vec::new())).collect();
        for operation in operations.iter().filter(|it| it.f() != "read") {
            let branch = branches.entry(operation.call.parse()?);
            branch.or_default().push(*operation);
        }
        let mut checked = Checked::default();
        for (branch, operations) in &branches {
            let (found, allowed) = (
                found.get(branch).copied().unwrap_or_default(),
                allowed(operations),
            );
            if !allowed.contains(&found) {
                let merges = operations.iter().filter(|it| it.f() == "merge");
                let last = Vec::from_iter(merges.rev().take(2).copied());
                let what =
                    format!("of branch {branch}, the space has {found:?}, not one of {allowed:?}");
                checked.report(what, &last);
            }
        }
        let merges = |kind| {
            operations
                .iter()
                .filter(|it| it.f() == "merge" && it.outcome() == kind)
                .count()
        };
        let (acknowledged, unknown) = (merges(Kind::Ok), merges(Kind::Info));
        checked.summary = format!(
            "{acknowledged} acknowledged and {unknown} unknown merges count whole and once"
        );
        Ok(checked)
    }
}

/// What the space may have of a branch after these operations.
fn allowed(operations: &[Operation<'_>]) -> Vec<Writes> {
    let (mut written, mut allowed) = (Writes::default(), vec![Writes::default()]);
    for operation in operations {
        match (operation.f(), operation.outcome()) {
            ("add", Kind::Ok) => written.memories += 1,
            ("observe", Kind::Ok) => written.observations += 1,
            ("merge", Kind::Ok) => allowed = vec![written],
            ("merge", Kind::Info) => allowed.push(written),
            _ => {}
        }
    }
    allowed
}

async fn operate(mut client: Client<'_>, branches: &Cell<u64>) {
    while client.next().await {
        let branch = branches.replace(branches.get() + 1);
        let (space, name) = (client.space(), branch.to_string());
        let fork = space.create_branch(&name);
        let Some(created) = client
            .call("fork", json!(branch), fork, |_| json!(branch))
            .await
        else {
            continue;
        };
        if use_branch(&mut client, branch, &created.name).await {
            // It is refused while the branch is being merged.
            let library = client.library();
            let dropping = library.drop_space(&created.name);
            client
                .call("drop", json!(branch), dropping, |()| json!(branch))
                .await;
        }
    }
}

/// Returns true at the first unknown outcome, and false when the run is over.
async fn use_branch(client: &mut Client<'_>, branch: u64, name: &str) -> bool {
    let is_unknown = Cell::new(false);
    for (step, f) in ROUND.into_iter().cycle().enumerate() {
        let is_repeated = f == "merge" && client.rng.random_bool(REPEATED);
        for _ in 0..=u8::from(is_repeated) {
            if !client.next().await {
                return false;
            }
            let sent = async {
                let result = Box::pin(send(client, f, (branch, name), step)).await;
                result.inspect_err(|error| is_unknown.set(error.outcome != Outcome::NotApplied))
            };
            client
                .call(f, json!(branch), sent, |()| json!(branch))
                .await;
            if is_unknown.get() {
                return true;
            }
        }
    }
    false
}

async fn send(
    client: &Client<'_>,
    f: &str,
    (branch, name): (u64, &str),
    step: usize,
) -> Result<(), Error> {
    let (library, number) = (client.library(), branch.to_string());
    let space = library.space(name);
    match f {
        "add" => space
            .remember(memory(format!("{branch}-{step}"), number))
            .await
            .map(drop),
        "observe" => {
            let [from, to] = ENDS.map(str::to_owned);
            let request = v1::AssociateRequest {
                edge: Some(v1::EdgeRef {
                    from,
                    to,
                    relation: number,
                }),
                weight: Some(1.0),
                confidence: Some(1.0),
                durability: v1::Durability::Majority.into(),
                ..Default::default()
            };
            space.associate(request).await.map(drop)
        }
        _ => {
            // The cursor fixes what is merged, however late an attempt arrives.
            let cursor = space.cursor().await.map_err(|mut error| {
                error.outcome = Outcome::NotApplied;
                error
            })?;
            let request = v1::MergeRequest {
                source: format!("{name}:{cursor}"),
                target: Merge.name().to_owned(),
                ..Default::default()
            };
            library.merge(request).await.map(drop)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    /// Two rounds, each with two memories and one observation. The first merge is acknowledged.
    fn is_accepted(second_merge: Kind, memories: u64, observations: u64) -> bool {
        let round = |script: Script, merge| {
            let kind = |f| if f == "merge" { merge } else { Kind::Ok };
            (ROUND.into_iter()).fold(script, |script, f| script.ends(kind(f), f, json!(5)))
        };
        let script = round(round(Script::new("merge"), Kind::Ok), second_merge);
        let found = json!([(
            5,
            Writes {
                memories,
                observations
            }
        )]);
        script.ok("read", Value::Null, found).findings().is_empty()
    }

    #[test]
    fn an_unknown_merge_is_whole_or_absent() {
        assert!(is_accepted(Kind::Info, 2, 1) && is_accepted(Kind::Info, 4, 2));
        assert!(!is_accepted(Kind::Info, 3, 2) && !is_accepted(Kind::Info, 4, 1));
    }

    #[test]
    fn a_lost_a_doubled_or_a_refused_merge_is_rejected() {
        assert!(is_accepted(Kind::Ok, 4, 2) && is_accepted(Kind::Fail, 2, 1));
        assert!(!is_accepted(Kind::Ok, 2, 1), "lost");
        assert!(!is_accepted(Kind::Ok, 4, 3), "an observation counts twice");
        assert!(!is_accepted(Kind::Fail, 4, 2), "refused");
    }
}
