//! Transfers between partitions keep the bank's total, in every read and in every backup.
//!
//! Accounts begin with 0 and may be overdrawn. The value of a `transfer` is `[from, to, amount]`. A successful
//! `balances`, `audit` or `restore` has one row for each account. Backups are taken under the faults, and restored at
//! the end.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use engram_client::{Error, Query, SpaceClient, types as v1};
use futures::future::{join, join_all};
use rand::RngExt as _;
use serde_json::{Value, json};

use super::client::RETRY_PAUSE;
use super::{Client, Context, Workload, memory, rows};
use crate::events::History;
use crate::judge::Checked;
use crate::process;

const ACCOUNTS: usize = 16;
const PARTITIONS: u32 = 4;
/// Backups follow the workload's rate, up to about this many in a run.
const BACKUPS_MAX: f64 = 40.0;
const OPERATIONS_PER_BACKUP: f64 = 40.0;

const DEPOSITS: &str = "UNWIND $deposits AS deposit MATCH (a {_id: toString(deposit[0])}) \
    SET a.balance = coalesce(a.balance, 0) + deposit[1]";
const BALANCES: &str = "MATCH (a:Account) RETURN coalesce(a.balance, 0) ORDER BY toInteger(a._id)";

pub struct Bank;

#[async_trait(?Send)]
impl Workload for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn summary(&self) -> &'static str {
        "transfers between partitions keep the total, in every read and every backup"
    }

    fn required(&self) -> &'static [&'static str] {
        &["transfer", "balances"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        fs::create_dir(backups(context))?;
        context.create_space(PARTITIONS, 3).await?;
        let accounts = (0..ACCOUNTS).map(|number| v1::Memory {
            labels: vec!["Account".to_owned()],
            ..memory(number.to_string(), "an account".to_owned())
        });
        context.store(accounts).await
    }

    async fn run(&self, context: &Context<'_>) {
        let clients = join_all(context.clients(1).into_iter().map(work));
        let (_, backed_up) = join(clients, back_up(context)).await;
        context.cluster.recorder.note_error("backup", backed_up);
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let audit = async || Ok(rows(&context.space(), BALANCES).await?);
        context.insist("audit", Value::Null, audit).await?;
        for backup in fs::read_dir(backups(context))? {
            let backup = backup?;
            let rows = restore(context, &backup.path()).await?;
            let name = json!(backup.file_name().to_string_lossy());
            context
                .insist("restore", name, async || Ok(rows.clone()))
                .await?;
        }
        Ok(())
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let (operations, mut checked) = (history.of(self.name()), Checked::default());
        for read in operations.iter().filter(|it| it.f() != "transfer") {
            let Some(reply) = read.ok() else { continue };
            let rows: Vec<[i64; 1]> = reply.parse()?;
            let total: i128 = rows.iter().map(|it| i128::from(it[0])).sum();
            let (f, accounts) = (read.f(), rows.len());
            if (total, accounts) != (0, ACCOUNTS) {
                let message = format!("wrong total: `{f}` found {total} in {accounts} accounts");
                checked.report(message, &[*read]);
            }
        }
        let count = |f| {
            operations
                .iter()
                .filter(|it| it.f() == f && it.ok().is_some())
                .count()
        };
        let [transfers, reads, audits, backups] =
            ["transfer", "balances", "audit", "restore"].map(count);
        ensure!(
            (audits > 0 && backups > 0) || !checked.findings.is_empty(),
            "the final read is missing, or no backup was restored"
        );
        checked.summary =
            format!("{reads} reads and {backups} backups keep the total of {transfers} transfers");
        Ok(checked)
    }
}

async fn work(mut client: Client<'_>) {
    while client.next().await {
        let (space, rng) = (client.space(), &mut client.rng);
        if rng.random_ratio(1, 4) {
            let balances = rows(&space, BALANCES);
            client
                .call("balances", Value::Null, balances, Value::clone)
                .await;
            continue;
        }
        let from = rng.random_range(0..ACCOUNTS);
        let to = (from + rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
        let order = (from, to, rng.random_range(1..=100_i64));
        let sent = Box::pin(transfer(&space, order, rng.random_bool(0.5)));
        client
            .call("transfer", json!(order), sent, |()| json!(order))
            .await;
    }
}

async fn transfer(
    space: &SpaceClient,
    (from, to, amount): (usize, usize, i64),
    is_explicit: bool,
) -> Result<(), Error> {
    let deposits = [(from, -amount), (to, amount)];
    let query = |some: &[(usize, i64)]| Query::new(DEPOSITS).parameter("deposits", json!(some));
    if !is_explicit {
        return space.query(query(&deposits)).await.map(drop);
    }
    let open = space.begin().await?;
    for half in deposits.chunks(1) {
        open.query(query(half)).await?;
    }
    open.commit().await.map(drop)
}

/// Holds one repository for each backup that succeeded, named after the millisecond when it began.
fn backups(context: &Context<'_>) -> PathBuf {
    context.cluster.scratch.join("bank-backups")
}

async fn back_up(context: &Context<'_>) -> Result<()> {
    let cluster = context.cluster;
    let pause =
        (OPERATIONS_PER_BACKUP / context.rate).max(cluster.settings.seconds as f64 / BACKUPS_MAX);
    let mut due = Duration::ZERO;
    while !context.is_stopped.get() {
        let now = cluster.recorder.elapsed();
        if now >= due && !context.is_paused.get() {
            let attempt = tempfile::tempdir_in(&cluster.scratch)?;
            let (repository, mut command) = (attempt.path().join("backup"), cluster.command());
            command
                .args(["backup", "create", "--space", context.workload])
                .arg(&repository);
            if process::output(command).await.is_ok() {
                fs::rename(
                    repository,
                    backups(context).join(now.as_millis().to_string()),
                )?;
                due = now + Duration::from_secs_f64(pause);
            }
        }
        cluster.sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

/// Returns the balances in a backup, from a local database that the faults have not touched.
async fn restore(context: &Context<'_>, repository: &Path) -> Result<Value> {
    let directory = tempfile::tempdir_in(&context.cluster.scratch)?;
    let [mut restore, mut query] = ["restore", "query"].map(|name| {
        let mut command = process::command(&context.cluster.binary);
        command.env("ENGRAM_LOCAL", directory.path().join("data"));
        command.args([name, "--output=json"]);
        command
    });
    restore
        .arg(repository)
        .args(["--partitions=1", "--replicas=1"]);
    process::output(restore).await?;
    query.args([context.workload, BALANCES]);
    let mut answer: Value = serde_json::from_str(&process::output(query).await?)?;
    Ok(answer["rows"].take())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn audited() -> Script {
        Script::new("bank").ok("audit", Value::Null, json!(vec![[0]; ACCOUNTS]))
    }

    #[test]
    fn a_backup_needs_every_account_and_both_halves_of_a_transfer() {
        let findings =
            |rows: &[[i64; 1]]| audited().ok("restore", json!("7"), json!(rows)).findings();
        let mut rows = [[0]; ACCOUNTS];
        assert!(findings(&rows[1..]).contains("0 in 15 accounts"));
        rows[0] = [-5];
        assert!(findings(&rows).contains("`restore` found -5"));
        rows[9] = [5];
        assert_eq!(findings(&rows), "");
    }

    #[test]
    fn a_history_without_a_backup_has_no_verdict() {
        assert!(Bank.check(&audited().history()).is_err());
    }
}
