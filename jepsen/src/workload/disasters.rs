//! Loses a majority and then all nodes under load, and follows docs/guides/operations/disasters.md each time.
//!
//! The value of a `transfer` is the id of its receipt. `held` has the receipts of the survivor, `recover` the transactions
//! that the command names, and `regrown` and `restored` the bank's total with all receipts. It loses acknowledged writes
//! on purpose, so it runs alone.

#[path = "../../../engram-node/tests/it/hosts/store.rs"]
#[allow(
    dead_code,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "the tests of the node use the rest"
)]
mod store;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use async_trait::async_trait;
use engram_client::{Query, SpaceClient, plain_json, types as v1};
use futures::future::{join, join_all};
use rand::RngExt as _;
use rustix::process::Signal;
use serde_json::{Value, json};

use self::store::Store;
use super::{Client, Context, Workload, memory};
use crate::events::History;
use crate::judge::Checked;
use crate::process;

const ACCOUNTS: usize = 16;
const PARTITIONS: u32 = 4;
const MISSING_SECONDS_MAX: f64 = 10.0;
/// Long enough for a follower that has stopped to miss more than it may.
const LOAD_MIN: Duration = Duration::from_secs(15);
const REPOSITORY: &str = "s3://b/followed";

const TRANSFER: &str = "MATCH (a {_id: $from}), (b {_id: $to}) \
    SET a.balance = coalesce(a.balance, 0) - $amount, b.balance = coalesce(b.balance, 0) + $amount \
    CREATE (:Receipt {_id: $id})";
const TOTAL: &str = "MATCH (a:Account) RETURN sum(a.balance)";
const RECEIPTS: &str = "MATCH (r:Receipt) RETURN r._id";

pub struct Disasters;

#[async_trait(?Send)]
impl Workload for Disasters {
    fn name(&self) -> &'static str {
        "disasters"
    }

    fn summary(&self) -> &'static str {
        "a survivor, and then a followed backup, bring a destroyed bank back; runs alone"
    }

    fn required(&self) -> &'static [&'static str] {
        &["transfer"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        context.create_space(PARTITIONS, 3).await?;
        let accounts = (0..ACCOUNTS).map(|number| v1::Memory {
            labels: vec!["Account".to_owned()],
            ..memory(number.to_string(), "an account".to_owned())
        });
        context.store(accounts).await
    }

    async fn run(&self, context: &Context<'_>) {
        let both = async {
            Box::pin(lose_a_majority(context)).await?;
            Box::pin(lose_all(context)).await
        };
        context
            .cluster
            .recorder
            .note_error("a disaster", both.await);
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let (operations, mut checked) = (history.of(self.name()), Checked::default());
        let step = |f: &str| {
            let found = operations
                .iter()
                .find(|it| it.f() == f)
                .and_then(|it| Some((*it, it.ok()?)));
            found.with_context(|| format!("`{f}` has not succeeded"))
        };
        let (regrown, restored, destroyed) =
            (step("regrown")?, step("restored")?, step("destroy-all")?);
        let (held, fates): (BTreeSet<String>, Vec<String>) =
            (step("held")?.1.parse()?, step("recover")?.1.parse()?);
        let (total, kept): (i64, BTreeSet<String>) = regrown.1.parse()?;
        let (last_total, backed_up): (i64, BTreeSet<String>) = restored.1.parse()?;
        if let Some(id) = held.difference(&kept).next() {
            checked.report(
                format!("the survivor had the receipt {id}, which the recovery has lost"),
                &[regrown.0],
            );
        }
        if total != 0 && !fates.iter().any(|it| it == "partial") {
            checked.report(
                format!("wrong total: {total} after a recovery that named no partial transaction"),
                &[regrown.0],
            );
        }
        if last_total != total || !kept.is_subset(&backed_up) {
            checked.report(format!("the backup has the total {last_total} for {total}, or lacks a recovered receipt"), &[restored.0]);
        }
        let transfers = operations
            .iter()
            .filter(|it| it.f() == "transfer" && regrown.0.precedes(it));
        let mut acknowledged = Vec::from_iter(transfers.filter_map(|it| Some((*it, it.ok()?))));
        let count = acknowledged.len();
        ensure!(count > 0 && !held.is_empty(), "a disaster met no load");
        acknowledged.retain(|it| it.1.value.as_str().is_none_or(|id| !backed_up.contains(id)));
        let oldest = acknowledged.iter().min_by_key(|it| it.1.index);
        let missing = oldest.map_or(0.0, |it| destroyed.1.seconds() - it.1.seconds());
        if let Some(oldest) = oldest.filter(|_| missing > MISSING_SECONDS_MAX) {
            checked.report(
                format!("the backup lacks a transfer from {missing:.1} s before the end"),
                &[oldest.0],
            );
        }
        checked.summary = format!(
            "the survivor had {} receipts, and {} transactions were named; the backup lacks {} of {count} transfers, from the last {missing:.1} s",
            held.len(),
            fates.len(),
            acknowledged.len(),
        );
        Ok(checked)
    }
}

async fn transfer(mut client: Client<'_>, is_over: &Cell<bool>) {
    for number in (0_u64..).take_while(|_| !is_over.get()) {
        // The disasters may outlast the run's time, and need their load all the same.
        client.next().await;
        let (id, rng) = (format!("{}-{number}", client.process), &mut client.rng);
        let from = rng.random_range(0..ACCOUNTS);
        let to = (from + rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
        let query = Query::new(TRANSFER).parameter("amount", rng.random_range(1..=100));
        let query = (query.parameter("from", from.to_string()))
            .parameter("to", to.to_string())
            .parameter("id", id.clone());
        let space = client.space();
        client
            .call("transfer", json!(id), Box::pin(space.query(query)), |_| {
                json!(id)
            })
            .await;
    }
}

/// Kills these nodes while clients transfer, deletes their data, and records that as `f`.
async fn destroy_under_load(context: &Context<'_>, f: &str, slots: &[usize]) -> Result<()> {
    let (cluster, is_over) = (context.cluster, Cell::new(false));
    let clients = join_all(
        context
            .clients(1)
            .into_iter()
            .map(|it| transfer(it, &is_over)),
    );
    let disaster = async {
        cluster
            .sleep(LOAD_MIN.max(Duration::from_secs(cluster.settings.seconds) / 3))
            .await;
        is_over.set(true);
        let kill = async || Ok(json!(cluster.kill(slots)?));
        context.insist(f, json!(cluster.names(slots)), kill).await
    };
    join(clients, disaster).await.1?;
    slots
        .iter()
        .try_for_each(|slot| cluster.nodes[*slot].erase())
}

async fn column(space: &SpaceClient, query: Query) -> Result<Value> {
    let rows = Box::pin(space.query(query)).await?.rows;
    Ok(rows.iter().map(|it| plain_json(&it.values[0])).collect())
}

async fn audit(context: &Context<'_>, f: &str) -> Result<()> {
    let read = async || {
        let (space, [total, receipts]) = (context.space(), [TOTAL, RECEIPTS].map(Query::new));
        Ok(json!([
            column(&space, total).await?[0],
            column(&space, receipts).await?
        ]))
    };
    context.insist(f, Value::Null, read).await
}

async fn lose_a_majority(context: &Context<'_>) -> Result<()> {
    let (cluster, mut lost) = (context.cluster, context.cluster.members());
    ensure!(
        lost.len() == 3,
        "it needs three nodes, so that one has all partitions"
    );
    let survivor = lost.remove(cluster.settings.seed as usize % lost.len());
    destroy_under_load(context, "destroy-majority", &lost).await?;
    let space = cluster.pinned[survivor].space(context.workload);
    let held = async || {
        column(
            &space,
            Query::new(RECEIPTS).consistency(v1::Consistency::Stale),
        )
        .await
    };
    context.insist("held", Value::Null, held).await?;

    cluster.kill(&[survivor])?;
    let mut recover = process::command(&cluster.binary);
    recover
        .args(["cluster", "recover", "--yes", "--output=json", "--data-dir"])
        .arg(&cluster.nodes[survivor].data);
    let report: Value = serde_json::from_str(&process::output(recover).await?)?;
    let named = report["transactions"].as_array().into_iter().flatten();
    let fates = Value::from_iter(named.map(|it| it["fate"].clone()));
    context
        .insist("recover", Value::Null, async || Ok(fates.clone()))
        .await?;
    for slot in [survivor].into_iter().chain(lost) {
        cluster.start(&[slot]).await?;
    }
    let is_regrown = async || {
        let partitions = cluster.admin.partitions(None).await?;
        ensure!(
            partitions.iter().all(|it| it.replicas.len() == 3),
            "replicas are missing"
        );
        Ok(())
    };
    cluster.wait_for("three replicas", is_regrown).await?;
    cluster.wait_healthy().await?;
    audit(context, "regrown").await
}

async fn lose_all(context: &Context<'_>) -> Result<()> {
    let (cluster, store) = (context.cluster, Store::start().await);
    let in_bucket = |words: &[&str]| -> Command {
        let mut command = cluster.command();
        let settings = std::env::vars_os().map(|it| it.0);
        for name in settings.filter(|it| it.as_encoded_bytes().starts_with(b"AWS_")) {
            command.env_remove(name);
        }
        command.envs([
            ("AWS_ACCESS_KEY_ID", "dummy"),
            ("AWS_SECRET_ACCESS_KEY", "dummy"),
            ("AWS_ALLOW_HTTP", "true"),
        ]);
        command
            .env("AWS_ENDPOINT_URL", format!("http://{}", store.address))
            .args(words);
        command
    };
    let mut follow = in_bucket(&["backup", "create", REPOSITORY, "--follow"]);
    process::die_with_parent(
        follow.stdout(Stdio::null()).stderr(Stdio::null()),
        Signal::KILL,
    );
    let mut follower = tokio::process::Command::from(follow)
        .kill_on_drop(true)
        .spawn()?;
    let members = cluster.members();
    destroy_under_load(context, "destroy-all", &members).await?;
    follower.kill().await?;
    cluster.found().await?;
    process::output(in_bucket(&["restore", REPOSITORY])).await?;
    audit(context, "restored").await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn findings(fates: &[&str], regrown: Value, restored: Value) -> String {
        let script = Script::new("disasters").ok("held", Value::Null, json!(["a"]));
        let script =
            script
                .ok("recover", Value::Null, json!(fates))
                .ok("regrown", Value::Null, regrown);
        let script =
            script
                .ok("transfer", json!("b"), json!("b"))
                .ok("destroy-all", Value::Null, json!(3));
        script.ok("restored", Value::Null, restored).findings()
    }

    #[test]
    fn a_lost_receipt_or_a_wrong_total_is_found() {
        let bank = |total: i64| json!([total, ["a"]]);
        assert_eq!(findings(&[], bank(0), bank(0)), "");
        assert_eq!(findings(&["partial"], bank(5), bank(5)), "");
        assert!(findings(&["rolled-back"], bank(5), bank(5)).contains("wrong total"));
        assert!(findings(&[], bank(0), bank(5)).contains("the backup has the total 5"));
        assert!(findings(&[], json!([0, []]), bank(0)).contains("the survivor had"));
    }
}
