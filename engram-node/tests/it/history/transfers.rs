//! Every past point has whole transactions: transfers between accounts never change their total.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use engram_client::{Error, Query, SpaceClient, plain_json, types as v1};
use engram_core::history::{Cursor, Position};
use engram_core::limits::HASH_SLOTS;
use engram_core::types::{HashSlot, PartitionId, Sequence};

use crate::rig::{self, LIMIT};

const ACCOUNTS: u64 = 8;
pub const TOTAL: i64 = 800;

/// Each quarter of the slots has two accounts.
fn account(number: u64) -> String {
    let quarter = |id: &String| u64::from(HashSlot::of(id).0 / (HASH_SLOTS / 4));
    let mut ids = (0..1_000).map(|it| format!("a{number}-{it}"));
    ids.find(|id| quarter(id) == number % 4).expect("an id")
}

pub async fn open_accounts(space: &SpaceClient) -> Result<(), Error> {
    let text = "UNWIND $ids AS id CREATE (:Account {_id: id, balance: 100})";
    let query = Query::new(text).parameter("ids", Vec::from_iter((0..ACCOUNTS).map(account)));
    Box::pin(space.query(query)).await.map(drop)
}

/// Three clients make transfers at once. Some meet a conflict, and change nothing.
pub async fn transfer(space: &SpaceClient, numbers: std::ops::Range<u64>) -> Result<(), Error> {
    let text = "MATCH (a {_id: $from}), (b {_id: $to}) SET a.balance = a.balance - $amount, b.balance = b.balance + $amount";
    let client = async |client: u64| {
        for number in numbers.clone().filter(|it| it % 3 == client) {
            let (from, step) = (number * 5 % ACCOUNTS, 1 + number % (ACCOUNTS - 1));
            let query = Query::new(text)
                .parameter("from", account(from))
                .parameter("to", account((from + step) % ACCOUNTS))
                .parameter("amount", 1 + number % 50);
            match Box::pin(space.query(query)).await {
                // A split can end a partition while a commit is on its way there.
                Err(error) if !error.retryable && error.code != "COMMIT_UNKNOWN" => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Ok(())
    };
    futures::future::try_join_all((0..3).map(client))
        .await
        .map(drop)
}

pub async fn total(space: &SpaceClient) -> Result<i64, Error> {
    let rows = Box::pin(space.query("MATCH (a:Account) RETURN sum(a.balance)"))
        .await?
        .rows;
    Ok(plain_json(&rows[0].values[0]).as_i64().expect("a number"))
}

/// The changes of all accounts, the oldest first.
pub async fn changes(space: &SpaceClient) -> Result<Vec<v1::Change>, Error> {
    let mut changes = Vec::new();
    for number in 0..ACCOUNTS {
        let request = v1::ListVersionsRequest {
            id: account(number),
            ..Default::default()
        };
        changes.extend(space.versions(request).await?.changes);
    }
    changes.sort_by_key(|it| (it.millis, it.sequence));
    Ok(changes)
}

pub fn time_of(change: &v1::Change) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(change.millis.unsigned_abs());
    humantime::format_rfc3339_millis(time).to_string()
}

/// The time of each change, and the cursor that a watch would have after it.
pub fn points(changes: &[v1::Change]) -> BTreeSet<String> {
    let partitions = changes
        .iter()
        .map(|it| (PartitionId(it.partition), Sequence(1)));
    let (mut cursor, mut points) = (Cursor::new(0, partitions), BTreeSet::new());
    for change in changes {
        let position = Position::after(Sequence(change.sequence));
        cursor
            .positions
            .insert(PartitionId(change.partition), position);
        points.extend([time_of(change), cursor.to_string()]);
    }
    points
}

/// A time between the parts of one transfer.
fn dividing_time(changes: &[v1::Change]) -> String {
    let is_first_part = |it: &&v1::Change| {
        it.kind() == v1::change::Kind::MemoryUpdated
            && (changes.iter()).any(|other| other.writer == it.writer && other.millis > it.millis)
            && it.writer.starts_with("ffffffff")
    };
    time_of(
        changes
            .iter()
            .find(is_first_part)
            .expect("a transfer spans partitions"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_time_and_cursor_has_whole_transfers() -> Result<(), Error> {
    let rig = rig::rig(3, 1, &[]).await;
    let client = rig.client.with_deadline(LIMIT);
    let request = v1::CreateSpaceRequest {
        name: "bank".into(),
        partitions: 4,
        replicas: 1,
        ..Default::default()
    };
    client.create_space(request).await?;
    let bank = client.space("bank");
    open_accounts(&bank).await?;
    transfer(&bank, 0..18).await?;
    let changes = changes(&bank).await?;
    assert_eq!(
        BTreeSet::from_iter(changes.iter().map(|it| it.partition)).len(),
        4
    );
    for point in points(&changes) {
        assert_eq!(total(&bank.as_of(&point)).await?, TOTAL, "{point}");
    }

    let past = bank.as_of(&dividing_time(&changes));
    past.create_tag("then").await?;
    past.create_branch("then").await?;
    let db = crate::db::Db::of(&rig);
    assert_ne!(db.export("bank"), db.export("bank:then"));
    assert_eq!(db.export(past.name()), db.export("bank:then"));
    assert_eq!(
        db.text(&format!("diff {} bank@then", past.name()), 0),
        db.text("diff bank:then bank:then", 0)
    );
    let request = v1::RevertRequest {
        revision: past.name().into(),
        ..Default::default()
    };
    client.revert(request).await?;
    for name in ["bank:then", "bank@then", "bank"] {
        assert_eq!(total(&client.space(name)).await?, TOTAL, "{name}");
    }
    Ok(())
}
