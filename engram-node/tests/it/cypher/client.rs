//! Statements and transactions of the Rust client, on a cluster and on a directory.

use std::time::Duration;

use engram_client::{Client, Error, Outcome, Query, SpaceClient, Transaction, types as v1};
use serde_json::{Value, json};

use crate::rig;

const READ: &str = "MATCH (c:Counter) RETURN c.n";

fn single(result: &v1::QueryResponse) -> Value {
    result.rows[0].values[0].to_json()
}

fn set(value: i64) -> Query {
    Query::new("MATCH (c:Counter) SET c.n = $n").parameter("n", value)
}

async fn increment(transaction: Transaction) -> Result<(), Error> {
    let before = single(&transaction.query(READ).await?);
    transaction.query(set(before.as_i64().unwrap() + 1)).await?;
    Ok(())
}

async fn counter(client: &Client) -> SpaceClient {
    let client = client.with_deadline(Duration::from_secs(60));
    let request = v1::CreateSpaceRequest {
        name: "s".into(),
        partitions: 1,
        ..Default::default()
    };
    client.create_space(request).await.unwrap();
    let space = client.space("s");
    space.query("CREATE (:Counter {n: 0})").await.unwrap();
    space
}

async fn transactions_are_isolated_and_repeated(client: &Client) {
    let space = Box::pin(counter(client)).await;
    let value = async || single(&space.query(READ).await.unwrap());

    let dropped = space.begin().await.unwrap();
    dropped.query(set(100)).await.unwrap();
    assert_eq!(single(&dropped.query(READ).await.unwrap()), json!(100));
    drop(dropped);
    assert_eq!(value().await, json!(0));

    let loser = space.begin().await.unwrap();
    increment(loser.clone()).await.unwrap();
    space.query(set(10)).await.unwrap();
    let error = loser.commit().await.unwrap_err();
    assert_eq!(error.code, "TRANSACTION_CONFLICT");
    assert_eq!(
        (error.outcome, error.retryable),
        (Outcome::NotApplied, true)
    );

    let racing = (0..8).map(|_| space.transact(increment));
    futures::future::try_join_all(racing).await.unwrap();
    assert_eq!(value().await, json!(18));
}

#[tokio::test]
async fn transactions_work_on_a_cluster() {
    let rig = rig::rig(3, 3, &[]).await;
    Box::pin(transactions_are_isolated_and_repeated(&rig.client)).await;
}

#[tokio::test]
async fn transactions_work_on_a_directory() {
    let scratch = tempfile::tempdir().unwrap();
    let local = engram_node::open(scratch.path().join("data"));
    let local = local.await.unwrap();
    Box::pin(transactions_are_isolated_and_repeated(&local)).await;
}
