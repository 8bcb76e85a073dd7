//! A transaction over two partitions, which is open when the primary of one of them dies.

use engram_cli::failure::Failure;
use engram_cli::output::line;
use engram_client::{Error, Outcome, Query, SpaceClient, Transaction, plain_json, types as v1};
use engram_types::model::HashSlot;

use crate::tour::{held, indent};

const OPEN_ACCOUNTS: &str =
    "UNWIND [$from, $to] AS id MERGE (a:Account {_id: id}) SET a.balance = 100";
const TRANSFER: &str = "\
MATCH (a:Account {_id: $from}), (b:Account {_id: $to})
SET a.balance = a.balance - 30, b.balance = b.balance + 30";
const BALANCES: &str = "MATCH (a {_id: $from}), (b {_id: $to}) RETURN a.balance, b.balance";

pub struct Transfer {
    space: SpaceClient,
    accounts: [String; 2],
    open: Transaction,
}

impl Transfer {
    /// Opens an account in each partition, and moves money between them without committing.
    pub async fn begin(
        space: SpaceClient,
        partitions: [&v1::Partition; 2],
    ) -> Result<Self, Failure> {
        let accounts = partitions.map(account_in);
        space.query(query(OPEN_ACCOUNTS, &accounts)).await?;
        let [from, to] =
            partitions.map(|it| format!("partition {} (primary on node {})", it.id, it.primary));
        line(&format!(
            "   a transaction is open, with a transfer from {from} to {to}:"
        ))?;
        line(&indent(&indent(TRANSFER)))?;
        let open = space.begin().await?;
        open.query(query(TRANSFER, &accounts)).await?;
        Ok(Self {
            space,
            accounts,
            open,
        })
    }

    /// Commits, and checks that both halves were applied once.
    pub async fn commit(self) -> Result<(), Failure> {
        let accounts = &self.accounts;
        match self.open.commit().await {
            Err(error) if error.retryable && matches!(error.outcome, Outcome::NotApplied) => {
                line(
                    "   the transaction was rolled back during the election, so the client repeats it",
                )?;
                let again =
                    |open: Transaction| async move { open.query(query(TRANSFER, accounts)).await };
                Box::pin(self.space.transact::<_, Error, _>(again)).await?;
            }
            answer => _ = answer?,
        }
        let rows = self.space.query(query(BALANCES, accounts)).await?.rows;
        let values = rows.iter().flat_map(|it| &it.values);
        let balances = Vec::from_iter(values.filter_map(|it| plain_json(it).as_i64()));
        held(
            balances == [70, 130],
            "the transfer was not applied exactly once",
        )?;
        line(
            "   the transaction has committed on the other nodes: the balances went from 100 and 100 to 70 and 130",
        )
    }
}

fn query(text: &str, [from, to]: &[String; 2]) -> Query {
    Query::new(text)
        .parameter("from", from.as_str())
        .parameter("to", to.as_str())
}

fn account_in(partition: &v1::Partition) -> String {
    let slots = partition.slot_start..partition.slot_end;
    let mut ids = (1..u32::MAX).map(|number| format!("account-{number}"));
    ids.find(|id| slots.contains(&u32::from(HashSlot::of(id).0)))
        .unwrap_or_default()
}
