//! Sends a transaction as Cypher.

use engram_client::{Client, Error, Query, SpaceClient, plain_json, types as v1};

use crate::model::{Answer, List, Shape, Step, Transaction};

/// A space of one partition, which must not be split.
pub const SINGLE_SPACE: &str = "transactions-single";
/// A space of any layout.
pub const SCOPED_SPACE: &str = "transactions";
/// Rounds go to these spaces and scopes in turn.
const PLACES: [(&str, Option<&str>); 5] = [
    (SCOPED_SPACE, None),
    (SINGLE_SPACE, None),
    (SCOPED_SPACE, Some("first")),
    (SCOPED_SPACE, None),
    (SCOPED_SPACE, Some("second")),
];

const DEPOSIT: &str = "MERGE (a:Account {bank: $bank, number: $account}) \
    SET a.balance = coalesce(a.balance, 0) + $amount";
const TRANSFER: &str = "MERGE (a:Account {bank: $bank, number: $from}) \
    MERGE (b:Account {bank: $bank, number: $to}) \
    SET a.balance = coalesce(a.balance, 0) - $amount, b.balance = coalesce(b.balance, 0) + $amount";
const BALANCES: &str = "MATCH (a:Account {bank: $bank}) WHERE $start <= a.number < $end \
    RETURN a.balance ORDER BY a.number";

/// Tries a transaction once.
///
/// # Errors
/// That of its first call that fails, whose outcome is the transaction's.
pub async fn execute(client: &Client, transaction: &Transaction) -> Result<Vec<Answer>, Error> {
    let (space, round) = place(client, transaction.round);
    if let [step] = transaction.steps[..] {
        return Ok(vec![answer(&space.query(query(step, round)).await?)]);
    }
    let (open, mut answers) = (space.begin().await?, Vec::new());
    for step in &transaction.steps {
        answers.push(answer(&open.query(query(*step, round)).await?));
    }
    open.commit().await?;
    Ok(answers)
}

/// Where a round is, and its number there.
fn place(client: &Client, round: u64) -> (SpaceClient, u64) {
    let places = PLACES.len() as u64;
    match PLACES[(round % places) as usize] {
        // Scopes use the same numbers as each other. A statement outside them sees them all, so it uses others.
        (space, Some(scope)) => (client.space(space).scope(scope), round / places * 2),
        (space, None) => (client.space(space), round * 2 + 1),
    }
}

/// Anything but an integer becomes a number that no client writes, so that the checker reports it.
fn answer(response: &v1::QueryResponse) -> Answer {
    let values = response.rows.iter().flat_map(|row| &row.values);
    let numbers = values.map(|value| plain_json(value).as_i64().unwrap_or(i64::MAX));
    numbers.collect()
}

fn query(step: Step, round: u64) -> Query {
    let on_list = |text: String, List(shape, number): List| {
        // Two shapes share their ends, so that a race for a relationship often finds them there.
        Query::new(text)
            .parameter("list", format!("{shape:?}-{round}-{number}"))
            .parameter("ends", format!("{round}-{number}"))
    };
    let on_bank = |text: &str| Query::new(text).parameter("bank", round);
    match step {
        Step::Read(list) => on_list(read(list.0).to_owned(), list),
        Step::Append(list @ List(shape, _), value) => {
            let (append, read) = (append(shape, value), read(shape));
            on_list(format!("{append} WITH count(*) AS written {read}"), list)
                .parameter("value", value)
                .parameter("capacity", shape.capacity())
        }
        Step::Deposit { account, amount } => on_bank(DEPOSIT)
            .parameter("account", account)
            .parameter("amount", amount),
        Step::Transfer { from, to, amount } => on_bank(TRANSFER)
            .parameter("from", from)
            .parameter("to", to)
            .parameter("amount", amount),
        Step::Balances { start, end } => on_bank(BALANCES)
            .parameter("start", start)
            .parameter("end", end),
    }
}

fn read(shape: Shape) -> &'static str {
    match shape {
        Shape::Property => "MATCH (l:List {_id: $list}) UNWIND l.values AS value RETURN value",
        Shape::Nodes => "MATCH (i:Item {list: $list}) RETURN i.value ORDER BY i.position, i.value",
        Shape::Parallel => {
            "MATCH (:End {name: $ends + '-from'})-[i:ITEM]->() RETURN i.value ORDER BY i.position, i.value"
        }
        Shape::Hub => {
            "MATCH (:Hub {list: $list})<-[:OF]-(i) RETURN i.value ORDER BY i.position, i.value"
        }
        Shape::MergedNode => "MATCH (i:Merged {list: $list}) RETURN i.value ORDER BY i.value",
        Shape::MergedRelationship => {
            "MATCH (:End {name: $ends + '-from'})-[i:MERGED]->() RETURN i.value ORDER BY i.value"
        }
    }
}

fn append(shape: Shape, value: i64) -> &'static str {
    match shape {
        Shape::Property => {
            "MERGE (l:List {_id: $list}) SET l.values = coalesce(l.values, []) + $value"
        }
        Shape::Nodes => {
            "MATCH (other:Item {list: $list}) WITH count(other) AS position WHERE position < $capacity \
             CREATE (:Item {list: $list, position: position, value: $value})"
        }
        Shape::Parallel => {
            "MERGE (a:End {name: $ends + '-from'}) MERGE (b:End {name: $ends + '-to'}) \
             WITH a, b OPTIONAL MATCH (a)-[other:ITEM]->(b) WITH a, b, count(other) AS position \
             CREATE (a)-[:ITEM {position: position, value: $value}]->(b)"
        }
        Shape::Hub if value % 2 == 0 => {
            "MERGE (old:Hub {list: $list}) \
             WITH old OPTIONAL MATCH (old)<-[:OF]-(other) WITH old, collect(other) AS others \
             DETACH DELETE old \
             CREATE (hub:Hub {list: $list})<-[:OF]-(:Spoke {position: size(others), value: $value}) \
             FOREACH (other IN others | CREATE (hub)<-[:OF]-(other))"
        }
        Shape::Hub => {
            "MERGE (hub:Hub {list: $list}) \
             WITH hub OPTIONAL MATCH (hub)<-[other:OF]-() WITH hub, count(other) AS position \
             CREATE (hub)<-[:OF]-(:Spoke {position: position, value: $value})"
        }
        Shape::MergedNode => "MERGE (m:Merged {list: $list}) ON CREATE SET m.value = $value",
        Shape::MergedRelationship => {
            "MERGE (a:End {name: $ends + '-from'}) MERGE (b:End {name: $ends + '-to'}) \
             MERGE (a)-[m:MERGED]->(b) ON CREATE SET m.value = $value"
        }
    }
}
