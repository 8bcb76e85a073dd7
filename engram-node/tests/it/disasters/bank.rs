//! Transfers between accounts in several partitions, which keep their total.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engram_client::SpaceClient;
use engram_cluster::seams::Seams;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::cypher::support::Ask as _;

const ACCOUNTS: usize = 40;
const CLIENTS: usize = 2;
pub const TOTAL: i64 = ACCOUNTS as i64 * 100;
const PAUSE: Duration = Duration::from_millis(10);

/// Dropping it ends the transfers.
pub struct Bank {
    /// The id of each transfer, and when it was acknowledged.
    acknowledged: Arc<Mutex<Vec<(String, u64)>>>,
    _clients: JoinSet<()>,
}

impl Bank {
    pub async fn open(space: &SpaceClient, seams: &Seams) -> Self {
        let last = ACCOUNTS - 1;
        let accounts = format!(
            "UNWIND range(0, {last}) AS i CREATE (:Account {{_id: 'a' + toString(i), balance: 100}})"
        );
        space.run(&accounts).await;
        let (acknowledged, mut clients) = (Arc::<Mutex<Vec<_>>>::default(), JoinSet::new());
        for client in 0..CLIENTS {
            let (space, clock, done) = (
                space.clone(),
                seams.clock.clone(),
                Arc::clone(&acknowledged),
            );
            clients.spawn(async move {
                for number in (client..).step_by(CLIENTS) {
                    let (from, to) = (number % ACCOUNTS, (number + 1 + number % 7) % ACCOUNTS);
                    let text = format!(
                        "MATCH (a {{_id: 'a{from}'}}), (b {{_id: 'a{to}'}}) SET a.balance = a.balance - 3, b.balance = b.balance + 3
                         CREATE (a)-[:SENT]->(:Transfer {{_id: 't{number}'}})"
                    );
                    if Box::pin(space.query(text)).await.is_ok() {
                        done.lock().push((format!("t{number}"), clock.wall_millis()));
                    }
                    clock.sleep(PAUSE).await;
                }
            });
        }
        Self {
            acknowledged,
            _clients: clients,
        }
    }

    pub fn acknowledged(&self) -> Vec<(String, u64)> {
        self.acknowledged.lock().clone()
    }
}

pub async fn total(space: &SpaceClient) -> i64 {
    let total = space.one("MATCH (a:Account) RETURN sum(a.balance)").await;
    total.as_i64().expect("an integer")
}

/// Those that have their relationship.
pub async fn transfers(space: &SpaceClient) -> BTreeSet<String> {
    let ids = space
        .column("MATCH (:Account)-[:SENT]->(t:Transfer) RETURN t._id")
        .await;
    serde_json::from_value(ids).expect("texts")
}
