//! Recall and filters find every acknowledged memory, and nothing else.
//!
//! Memory `n` has an embedding derived from `n`, the property `n`, and the label `n % CLASSES`.
//! `nearest` searches for the embedding of one memory. `recall` and `list` filter by its label and
//! by a range of `n` around it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use anyhow::Result;
use async_trait::async_trait;
use engram_client::types as v1;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::client::DIMENSION;
use super::{Client, Context, Workload, memory, number};
use crate::events::{History, Kind, Operation};
use crate::judge::Checked;

const CLASSES: u64 = 4;
/// A filter's range reaches this far to each side.
const REACH: u64 = 20;
/// More than a filter can match.
const LIMIT: u32 = 16;
/// So high that the index does not miss a vector that equals the query.
const EFFORT: u32 = 512;
/// Half of the queries are for one of the newest memories.
const RECENT: usize = 5;

pub struct Recall;

#[async_trait(?Send)]
impl Workload for Recall {
    fn name(&self) -> &'static str {
        "recall"
    }

    fn summary(&self) -> &'static str {
        "recall and filters find what was acknowledged, and only what matches"
    }

    fn required(&self) -> &'static [&'static str] {
        &["add", "nearest", "recall"]
    }

    async fn run(&self, context: &Context<'_>) {
        let (next, added) = (Cell::new(0), RefCell::default());
        let clients = context.clients(2).into_iter();
        join_all(clients.map(|client| operate(client, &next, &added))).await;
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let mut adds = BTreeMap::new();
        for add in operations.iter().filter(|it| it.f() == "add") {
            adds.insert(add.call.parse::<u64>()?, *add);
        }
        let (mut checked, mut count) = (Checked::default(), 0);
        for query in operations.iter().filter(|it| it.f() != "add") {
            if let Some(reply) = query.ok() {
                check_query(query, &reply.parse::<Vec<u64>>()?, &adds, &mut checked)?;
                count += 1;
            }
        }
        checked.summary = format!("{count} answers are right about {} memories", adds.len());
        Ok(checked)
    }
}

fn embedding(element: u64) -> Vec<f32> {
    let mut rng = StdRng::seed_from_u64(element);
    let component = |_| rng.random_range(-1.0..1.0);
    (0..DIMENSION).map(component).collect()
}

fn range(around: u64) -> RangeInclusive<u64> {
    around.saturating_sub(REACH)..=around.saturating_add(REACH)
}

fn filter(around: u64) -> String {
    let (class, (low, high)) = (around % CLASSES, range(around).into_inner());
    format!("label = \"{class}\" and property.n >= {low} and property.n <= {high}")
}

async fn operate(mut client: Client<'_>, next: &Cell<u64>, added: &RefCell<Vec<u64>>) {
    while client.next().await {
        let count = added.borrow().len();
        if count == 0 || client.rng.random_bool(0.5) {
            let element = next.replace(next.get() + 1);
            if add(&client, element).await {
                added.borrow_mut().push(element);
            }
            continue;
        }
        let oldest = match client.rng.random_bool(0.5) {
            true => count.saturating_sub(RECENT),
            false => 0,
        };
        let around = added.borrow()[client.rng.random_range(oldest..count)];
        match client.rng.random_range(0..3) {
            0 => recall(&client, "nearest", around, String::new()).await,
            1 => recall(&client, "recall", around, filter(around)).await,
            _ => list(&client, around).await,
        }
    }
}

async fn add(client: &Client<'_>, element: u64) -> bool {
    let space = client.space();
    let add = space.remember(v1::Memory {
        embedding: embedding(element),
        labels: vec![(element % CLASSES).to_string()],
        properties: [("n".to_owned(), json!(element as f64).into())].into(),
        ..memory(element.to_string(), String::new())
    });
    let answer = client.call("add", json!(element), add, |_| json!(element));
    answer.await.is_some()
}

async fn recall(client: &Client<'_>, f: &str, around: u64, filter: String) {
    let (space, components) = (client.space(), embedding(around));
    let recall = space.recall(v1::RecallRequest {
        query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
        limit: LIMIT,
        effort: EFFORT,
        filter,
        ..Default::default()
    });
    let output = |it: &v1::RecallResponse| it.hits.iter().map(|hit| number(&hit.id)).collect();
    client.call(f, json!(around), recall, output).await;
}

async fn list(client: &Client<'_>, around: u64) {
    let space = client.space();
    let list = space.list(v1::ListRequest {
        filter: filter(around),
        ..Default::default()
    });
    let output = |it: &v1::ListResponse| it.memories.iter().map(|it| number(&it.id)).collect();
    client.call("list", json!(around), list, output).await;
}

fn check_query<'a>(
    query: &Operation<'a>,
    found: &[u64],
    adds: &BTreeMap<u64, Operation<'a>>,
    checked: &mut Checked,
) -> Result<()> {
    let (f, around) = (query.f(), query.call.parse::<u64>()?);
    let is_filtered = f != "nearest";
    let matches = |it: &u64| range(around).contains(it) && it % CLASSES == around % CLASSES;
    let mut report = |element: u64, anomaly: &str| {
        let shown: Vec<_> = adds
            .get(&element)
            .into_iter()
            .chain([query])
            .copied()
            .collect();
        checked.report(
            format!("{f} around {around}: memory {element} {anomaly}"),
            &shown,
        );
    };
    let mut seen = BTreeSet::new();
    for element in found {
        if !seen.insert(*element) {
            report(*element, "is returned twice");
        } else if adds
            .get(element)
            .is_none_or(|it| it.outcome() == Kind::Fail)
        {
            report(*element, "was never stored");
        } else if is_filtered && !matches(element) {
            report(*element, "does not match the filter");
        }
    }
    for (element, add) in adds.range(range(around)) {
        let is_wanted = *element == around || (is_filtered && matches(element));
        if is_wanted && add.precedes(query) && !seen.contains(element) {
            report(*element, "was acknowledged, but is not found");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn findings(f: &str, found: &[u64]) -> String {
        let adds = [
            (0, Kind::Ok),
            (1, Kind::Ok),
            (4, Kind::Ok),
            (8, Kind::Info),
            (12, Kind::Fail),
        ];
        let add = |script: Script, (element, kind)| script.ends(kind, "add", json!(element));
        let script = adds.into_iter().fold(Script::new("recall"), add);
        script.ok(f, json!(0), json!(found)).findings()
    }

    #[test]
    fn a_memory_of_unknown_outcome_is_optional() {
        assert_eq!(findings("list", &[0, 4]), "");
        assert_eq!(findings("recall", &[0, 4, 8]), "");
        assert_eq!(findings("nearest", &[0, 1]), "");
    }

    #[test]
    fn wrong_answers_are_rejected() {
        for (f, found, expected) in [
            ("nearest", &[1, 4][..], "0 was acknowledged"),
            ("list", &[0], "4 was acknowledged"),
            ("recall", &[0, 1, 4], "does not match"),
            ("recall", &[0, 4, 12], "never stored"),
            ("list", &[0, 4, 4], "twice"),
        ] {
            assert!(findings(f, found).contains(expected), "{expected}");
        }
    }
}
