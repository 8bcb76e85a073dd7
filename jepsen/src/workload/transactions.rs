//! Cypher transactions are strictly serializable, on a space of one partition, on a larger one, and in its scopes.
//!
//! The simulation runs the same workload and checker, which are in `engram-serializability`. The value of a call is its
//! transaction, and that of a success is the answers of its statements.

use std::cell::RefCell;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use engram_client::types as v1;
use engram_serializability::{self as shared, Outcome, RACERS, Record, execute};
use futures::future::join_all;
use serde_json::json;

use super::{Client, Context, Workload};
use crate::events::{History, Kind, Operation};
use crate::judge::Checked;

/// The name of the final reads.
const AUDIT: &str = "audit";

pub struct Transactions;

#[async_trait(?Send)]
impl Workload for Transactions {
    fn name(&self) -> &'static str {
        shared::SCOPED_SPACE
    }

    fn summary(&self) -> &'static str {
        "Cypher transactions are strictly serializable: transfers, list appends, racing MERGEs"
    }

    fn required(&self) -> &'static [&'static str] {
        &["append", "transfer"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        // No nemesis splits it, since no workload has its name.
        let single = v1::CreateSpaceRequest {
            name: shared::SINGLE_SPACE.to_owned(),
            ..context.space_request(1, 3)
        };
        context.create(single).await?;
        context.create_space(3, 3).await
    }

    async fn run(&self, context: &Context<'_>) {
        let (workload, mut clients) = (RefCell::default(), context.clients(RACERS));
        join_all(clients.chunks_mut(RACERS).map(|it| race(it, &workload))).await;
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let history = context.cluster.recorder.so_far()?;
        for audit in shared::audits(&records(&history.of(self.name()))?) {
            let read = async || {
                Ok(json!(
                    Box::pin(execute(&context.cluster.admin, &audit)).await?
                ))
            };
            context.insist(AUDIT, json!(audit), read).await?;
        }
        Ok(())
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let records = records(&operations)?;
        let (verdict, mut checked) = (shared::check(&records), Checked::default());
        for violation in verdict.violations {
            let shown = Vec::from_iter(violation.records.iter().map(|at| operations[*at]));
            checked.report(violation.message, &shown);
        }
        let audits = operations.iter().filter(|it| it.f() == AUDIT);
        let is_audited = audits.filter_map(Operation::ok).count() == shared::audits(&records).len();
        ensure!(
            is_audited || !checked.findings.is_empty(),
            "a final read is missing"
        );
        let committed = operations.iter().filter_map(Operation::ok).count();
        let appended: usize = verdict.appended.values().sum();
        checked.summary = format!(
            "{committed} acknowledged and {} unknown transactions that committed are strictly serializable, \
             with {appended} appends and {} totals",
            verdict.recovered, verdict.totals
        );
        Ok(checked)
    }
}

/// The clients ask the same node, and the first sets the pace.
async fn race(clients: &mut [Client<'_>], workload: &RefCell<shared::Workload>) {
    while clients[0].next().await {
        let racers = workload.borrow_mut().race(&mut clients[0].rng);
        let calls = clients.iter().zip(&racers).map(|(client, it)| {
            let sent = Box::pin(execute(client.library(), it));
            client.call(it.name(), json!(it), sent, |answers| json!(answers))
        });
        join_all(calls).await;
    }
}

fn records(operations: &[Operation<'_>]) -> Result<Vec<Record>> {
    let record = |operation: &Operation<'_>| {
        let outcome = match operation.reply {
            Some(it) if it.kind == Kind::Ok => Outcome::Committed(it.index, it.parse()?),
            Some(it) if it.kind == Kind::Fail => {
                Outcome::Refused(it.error.split(':').next().unwrap_or_default().to_owned())
            }
            _ => Outcome::Unknown,
        };
        Ok(Record {
            transaction: operation.call.parse()?,
            began: operation.call.index,
            outcome,
        })
    };
    operations.iter().map(record).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::events::script::Script;

    fn appended(kind: Kind) -> Script {
        let append = json!({"round": 0, "steps": [{"append": [["property", 0], 7]}]});
        let script = Script::new("transactions");
        match kind {
            Kind::Ok => script.ok("append", append, json!([[7]])),
            _ => script.ends(kind, "append", append),
        }
    }

    fn findings(script: Script, found: Value) -> String {
        let read = json!({"round": 0, "steps": [{"read": ["property", 0]}]});
        script.ok(AUDIT, read, Value::Array(vec![found])).findings()
    }

    #[test]
    fn each_outcome_reaches_the_checker() {
        assert_eq!(findings(appended(Kind::Ok), json!([7])), "");
        assert!(findings(appended(Kind::Ok), json!([])).contains("lost append"));
        assert_eq!(findings(appended(Kind::Info), json!([7])), "");
        assert_eq!(findings(appended(Kind::Info), json!([])), "");
        assert!(findings(appended(Kind::Fail), json!([7])).contains("aborted read"));
        let invalid = appended(Kind::Fail).with_error("SYNTAX_ERROR: line 1");
        assert!(findings(invalid, json!([])).contains("wrong error"));
    }

    #[test]
    fn a_history_without_its_final_reads_has_no_verdict() {
        assert!(Transactions.check(&appended(Kind::Ok).history()).is_err());
    }
}
