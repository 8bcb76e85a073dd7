//! `SHOW TRANSACTIONS` and `TERMINATE TRANSACTIONS`, which the parser turns into calls of two procedures.

use std::time::UNIX_EPOCH;

use engram_cypher::procedures::transactions::{
    LIST, LIST_COLUMNS, TERMINATE, TERMINATE_COLUMNS, UNMEASURED_COLUMNS,
};
use engram_cypher::procedures::{Context, FieldType, Procedures, Rows, Signature};
use engram_cypher::temporal::Duration;
use engram_cypher::{Error, ErrorKind, Value};
use engram_proto::v1::{self, TerminationOutcome};

use crate::link::Link;

pub fn signatures() -> [Signature; 2] {
    let with = |columns: &[&str], signature: Signature| {
        (columns.iter()).fold(signature, |it, column| it.output(column, FieldType::Any))
    };
    let list = Signature::new(LIST, "The same as SHOW TRANSACTIONS.");
    let terminate = Signature::new(TERMINATE, "The same as TERMINATE TRANSACTIONS.");
    [
        with(
            &[&LIST_COLUMNS[..], &UNMEASURED_COLUMNS].concat(),
            list.optional_input("ids", FieldType::List, Value::Null),
        ),
        with(&TERMINATE_COLUMNS, terminate.input("ids", FieldType::List)),
    ]
}

pub struct TransactionProcedures<'a>(pub &'a Link);

/// Each item is an id, or a list of ids such as a parameter gives.
fn ids_in(given: &Value) -> Result<Vec<String>, Error> {
    let items = given.as_list().into_iter().flat_map(|it| it.iter());
    let items = items.flat_map(|it| {
        it.as_list()
            .map_or(std::slice::from_ref(it), |list| &list[..])
    });
    let ids = items.map(|it| it.as_str().map(str::to_owned));
    ids.collect::<Option<_>>().ok_or_else(|| {
        let message = "the id of a transaction is a string, as SHOW TRANSACTIONS gives it";
        Error::new(ErrorKind::Type, "InvalidArgumentType", message)
    })
}

/// In the order of [`LIST_COLUMNS`].
fn row_of(it: v1::RunningTransaction) -> Result<Vec<Value>, Error> {
    let started = UNIX_EPOCH + std::time::Duration::from_millis(it.started_millis);
    let millis = it.elapsed_millis as i64;
    let query_id = (!it.statement.is_empty()).then(|| it.id.replace("transaction", "query"));
    // Neo4j's tools look for "Running" and "Blocked".
    let status = match it.status.as_str() {
        "running" | "idle" => "Running".to_owned(),
        "committing" => "Closing".to_owned(),
        "terminating" => "Terminated".to_owned(),
        wait => format!("Blocked: {wait}"),
    };
    Ok(vec![
        it.space.into(),
        it.id.into(),
        query_id.unwrap_or_default().into(),
        "".into(),
        it.address.into(),
        it.caller.into(),
        it.statement.into(),
        humantime::format_rfc3339_millis(started).to_string().into(),
        status.into(),
        Duration::new(0, 0, millis / 1_000, millis % 1_000 * 1_000_000)?.into(),
        (it.memory_bytes as i64).into(),
    ])
}

/// In the order of [`TERMINATE_COLUMNS`].
fn row_of_termination(it: v1::Termination) -> Vec<Value> {
    let message = match it.outcome() {
        TerminationOutcome::Terminated => "Transaction terminated.",
        TerminationOutcome::NotFound => "Transaction not found.",
        TerminationOutcome::Committing => "Transaction is committing, and may still succeed.",
        TerminationOutcome::Unspecified => {
            "Its node did not answer, so the transaction may still run."
        }
    };
    let caller = Some(it.caller).filter(|it| !it.is_empty());
    vec![it.id.into(), caller.into(), message.into()]
}

impl TransactionProcedures<'_> {
    pub fn has(signature: &Signature) -> bool {
        [LIST, TERMINATE].contains(&signature.name.as_str())
    }

    fn list(&self, given: &Value) -> Result<Rows, Error> {
        let ids = ids_in(given)?;
        let mut all = self.0.wait(|link| async move {
            let request = v1::ListTransactionsRequest::default();
            (link
                .call
                .services
                .list_transactions(request, link.deadline(), &link.call.caller))
            .await
        })?;
        all.transactions
            .retain(|it| given.is_null() || ids.contains(&it.id));
        let mut rows = (all.transactions.into_iter().map(row_of)).collect::<Result<Rows, _>>()?;
        // A result has no other way to say that it is incomplete.
        let silent = all
            .silent_nodes
            .iter()
            .map(|node| format!("Unknown: node {node} did not answer"));
        let omitted =
            (all.omitted > 0).then(|| format!("Unknown: {} more are left out", all.omitted));
        rows.extend(silent.chain(omitted).map(|gap| {
            let value = |column: &&str| (*column == "status").then(|| gap.clone()).into();
            LIST_COLUMNS.iter().map(value).collect()
        }));
        Ok(rows)
    }

    fn terminate(&self, given: &Value) -> Result<Rows, Error> {
        let request = v1::TerminateTransactionsRequest {
            ids: ids_in(given)?,
        };
        let ended = self.0.wait(|link| async move {
            (link
                .call
                .services
                .terminate_transactions(request, link.deadline(), &link.call.caller))
            .await
        })?;
        Ok(ended
            .terminations
            .into_iter()
            .map(row_of_termination)
            .collect())
    }
}

impl Procedures for TransactionProcedures<'_> {
    fn call(
        &self,
        signature: &Signature,
        arguments: &[Value],
        _context: &mut Context<'_, '_>,
    ) -> Result<Rows, Error> {
        match (signature.name.as_str(), arguments) {
            (LIST, [ids]) => self.list(ids),
            (TERMINATE, [ids]) => self.terminate(ids),
            (name, _) => {
                let message = format!("the procedure `{name}` is not available here");
                Err(Error::new(
                    ErrorKind::Procedure,
                    "ProcedureNotFound",
                    message,
                ))
            }
        }
    }
}
