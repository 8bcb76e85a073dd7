//! Associations hold exactly the contributions that the operations allow.
//!
//! Clients on all nodes add to and remove the same edges, with both durabilities. Contribution `n`
//! to an edge has the confidence 4^-n, so digit `n` of the edge's evidence in base 4 says how often
//! it was counted.

use std::cell::Cell;
use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use async_trait::async_trait;
use engram_client::types as v1;
use futures::future::join_all;
use rand::RngExt as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Client, Context, Workload, memory, number};
use crate::cluster::ATTEMPT;
use crate::events::{Event, History, Kind, Operation};
use crate::judge::Checked;
use crate::nemesis::BIT_FLIP;

/// Contributions to one edge. With weights in [`WEIGHT_PARTS`], all products are exact in 32 bits.
const DIGITS: u32 = 10;
const WEIGHT_PARTS: u32 = 1_024;
/// Edges that get contributions at a time.
const OPEN_EDGES: u64 = 8;
const SOURCES: u64 = 16;
const TARGET: &str = "target";
const NEIGHBORS_MAX: u32 = 10_000;
/// The mean is rounded down to a multiple of 2^-32.
const WEIGHT_TOLERANCE: f64 = 1e-9;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Change {
    edge: u64,
    digit: u32,
    weight: u32,
    /// In an invocation the durability asked for; in a completion the one achieved.
    local: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Found {
    edge: u64,
    weight: f64,
    evidence: f64,
}

pub struct Edges;

#[async_trait(?Send)]
impl Workload for Edges {
    fn name(&self) -> &'static str {
        "edges"
    }

    fn summary(&self) -> &'static str {
        "each contribution to an association counts once, unless a removal saw it"
    }

    fn required(&self) -> &'static [&'static str] {
        &["associate"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        let request = v1::CreateSpaceRequest {
            local_fallback: v1::LocalFallback::Allowed.into(),
            ..context.space_request(2, 3)
        };
        context.create(request).await?;
        let ids = (0..SOURCES).map(source).chain([TARGET.to_owned()]);
        context.store(ids.map(|id| memory(id, String::new()))).await
    }

    async fn run(&self, context: &Context<'_>) {
        let contributions = Cell::new(0);
        let clients = context.clients(2).into_iter();
        join_all(clients.map(|client| operate(client, &contributions))).await;
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let read = async || {
            let partitions = context.cluster.admin.partitions(Some(self.name())).await?;
            for replica in partitions.iter().flat_map(|it| &it.replicas) {
                ensure!(
                    replica.reachable && replica.overlay_deltas == 0,
                    "local changes of node {} are not in the log",
                    replica.node
                );
            }
            let mut found = Vec::new();
            for id in (0..SOURCES).map(source) {
                found.extend(read_edges(context, id).await?);
            }
            Ok(json!(found))
        };
        context.insist("read", Value::Null, read).await
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let read = operations.iter().rfind(|it| it.f() == "read");
        let read = read.and_then(Operation::ok).context("no final read")?;
        let mut edges: BTreeMap<u64, Edge<'_>> = BTreeMap::new();
        for found in read.parse::<Vec<Found>>()? {
            edges.entry(found.edge).or_default().found = found;
        }
        for operation in operations.iter().filter(|it| it.f() != "read") {
            let entry = Entry::of(*operation)?;
            let edge = edges.entry(entry.change.edge).or_default();
            match operation.f() {
                "dissociate" => edge.removals.push(entry),
                _ => edge.contributions.push(entry),
            }
        }
        // A local change has one copy at first, and is lost if that copy is damaged.
        let local_is_durable = !history
            .faults()
            .iter()
            .any(|it| it.nemesis == BIT_FLIP.name);
        let mut checked = Checked::default();
        for (number, edge) in &edges {
            if let Some(anomaly) = edge.anomaly(local_is_durable) {
                let entries = edge.contributions.iter().chain(&edge.removals);
                let shown: Vec<_> = entries.map(|it| it.operation).collect();
                checked.report(format!("edge {number}: {anomaly}"), &shown);
            }
        }
        checked.summary = format!("{} edges agree with their operations", edges.len());
        Ok(checked)
    }
}

fn source(edge: u64) -> String {
    format!("source-{}", edge % SOURCES)
}

fn confidence(digit: u32) -> f64 {
    1.0 / f64::from(1_u32 << (2 * digit))
}

async fn read_edges(context: &Context<'_>, id: String) -> Result<Vec<Found>> {
    let request = v1::NeighborsRequest {
        id,
        limit: NEIGHBORS_MAX,
        ..Default::default()
    };
    let answer = context.space().neighbors(request).await?;
    ensure!(!answer.truncated, "too many edges; lower --time or --rate");
    let found = answer.edges.iter().map(|edge| Found {
        edge: number(&edge.relation),
        weight: edge.stored().0,
        evidence: edge.stored().1,
    });
    Ok(found.collect())
}

async fn operate(mut client: Client<'_>, contributions: &Cell<u64>) {
    while client.next().await {
        let count = contributions.get();
        let (round, place) = (count / OPEN_EDGES, count % OPEN_EDGES);
        let first = round / u64::from(DIGITS) * OPEN_EDGES;
        let mut change = Change {
            edge: first + place,
            local: client.rng.random_bool(0.5),
            ..Change::default()
        };
        let f = if client.rng.random_bool(0.06) {
            change.edge = first + client.rng.random_range(0..OPEN_EDGES);
            "dissociate"
        } else {
            contributions.set(count + 1);
            change.digit = (round % u64::from(DIGITS)) as u32;
            change.weight = client.rng.random_range(1..=WEIGHT_PARTS);
            "associate"
        };
        let output = |answer: &v1::EdgeChangeResponse| {
            let local = answer.durability() == v1::Durability::Local;
            json!(Change { local, ..change })
        };
        let operation = apply(&client, f, change);
        client.call(f, json!(change), operation, output).await;
    }
}

async fn apply(
    client: &Client<'_>,
    f: &str,
    change: Change,
) -> Result<v1::EdgeChangeResponse, engram_client::Error> {
    let edge = Some(v1::EdgeRef {
        from: source(change.edge),
        to: TARGET.to_owned(),
        relation: change.edge.to_string(),
    });
    let durability = match change.local {
        true => v1::Durability::Local.into(),
        false => v1::Durability::Unspecified.into(),
    };
    if f == "dissociate" {
        let request = v1::DissociateRequest {
            edge,
            durability,
            ..Default::default()
        };
        return client.space().dissociate(request).await;
    }
    let request = v1::AssociateRequest {
        edge,
        weight: Some(f64::from(change.weight) / f64::from(WEIGHT_PARTS)),
        confidence: Some(confidence(change.digit)),
        durability,
        ..Default::default()
    };
    client.space().associate(request).await
}

struct Entry<'a> {
    operation: Operation<'a>,
    change: Change,
    by_majority: bool,
}

impl<'a> Entry<'a> {
    fn of(operation: Operation<'a>) -> Result<Self> {
        let change: Change = operation.call.parse()?;
        let index = operation.call.index;
        ensure!(
            change.digit < DIGITS,
            "event {index}: the digit is too great"
        );
        let achieved = operation.ok().map(Event::parse::<Change>).transpose()?;
        Ok(Self {
            operation,
            change,
            by_majority: achieved.is_some_and(|it| !it.local),
        })
    }

    /// Whether this removal can have seen a contribution.
    ///
    /// One that was acknowledged as local may have an abandoned first attempt, which can arrive at
    /// any later time (docs/reference/reliability.md, known limitations).
    fn may_remove(&self, contribution: &Self) -> bool {
        let Some(reply) = self.operation.ok() else {
            return self.operation.outcome() == Kind::Info;
        };
        let is_quick = u128::from(reply.time - self.operation.call.time) < ATTEMPT.as_nanos();
        let is_over = self.by_majority || (self.change.local && is_quick);
        !(is_over && self.operation.precedes(&contribution.operation))
    }

    fn must_remove(&self, contribution: &Self) -> bool {
        self.by_majority
            && contribution.by_majority
            && contribution.operation.precedes(&self.operation)
    }
}

#[derive(Default)]
struct Edge<'a> {
    contributions: Vec<Entry<'a>>,
    removals: Vec<Entry<'a>>,
    found: Found,
}

impl Edge<'_> {
    fn anomaly(&self, local_is_durable: bool) -> Option<String> {
        let Found {
            weight, evidence, ..
        } = self.found;
        let (mut sum, mut weighted) = (0.0, 0.0);
        for entry in &self.contributions {
            let Change { digit, weight, .. } = entry.change;
            let count = (evidence / confidence(digit)) as u64 % 4;
            if let Some(anomaly) = self.miscount(entry, count, local_is_durable) {
                return Some(format!("contribution {digit} {anomaly}"));
            }
            let share = count as f64 * confidence(digit);
            sum += share;
            weighted += share * f64::from(weight) / f64::from(WEIGHT_PARTS);
        }
        if sum != evidence {
            return Some(format!(
                "the evidence is {evidence}, of which {sum} was contributed"
            ));
        }
        let expected = if sum > 0.0 { weighted / sum } else { 0.0 };
        ((weight - expected).abs() > WEIGHT_TOLERANCE)
            .then(|| format!("the weight is {weight} instead of {expected}"))
    }

    fn miscount(
        &self,
        entry: &Entry<'_>,
        count: u64,
        local_is_durable: bool,
    ) -> Option<&'static str> {
        let may_be_gone = self.removals.iter().any(|it| it.may_remove(entry))
            || !(entry.by_majority || local_is_durable);
        let must_be_gone = self.removals.iter().any(|it| it.must_remove(entry));
        match (count, entry.operation.outcome()) {
            (2.., _) => Some("counts more than once"),
            (1, Kind::Fail) => Some("was refused, but counts"),
            (1, _) if must_be_gone => Some("survived a removal that saw it"),
            (0, Kind::Ok) if !may_be_gone => Some("was acknowledged, but is lost"),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn add(script: Script, kind: Kind, digit: u32, local: bool) -> Script {
        let change = json!({"digit": digit, "weight": 512, "local": local});
        script.ends(kind, "associate", change)
    }

    fn remove(script: Script, kind: Kind) -> Script {
        script.ends(kind, "dissociate", json!({}))
    }

    fn added(local: bool) -> Script {
        add(Script::new("edges"), Kind::Ok, 0, local)
    }

    fn findings(script: Script, weight: f64, evidence: f64) -> String {
        let found = json!([{"edge": 0, "weight": weight, "evidence": evidence}]);
        script.ok("read", Value::Null, found).findings()
    }

    #[test]
    fn a_removal_may_miss_a_local_contribution_and_an_unknown_one_may_come_late() {
        for (weight, evidence) in [(0.0, 0.0), (0.5, 1.0)] {
            assert_eq!(
                findings(remove(added(true), Kind::Ok), weight, evidence),
                ""
            );
            let late = add(remove(Script::new("edges"), Kind::Info), Kind::Ok, 0, false);
            assert_eq!(findings(late, weight, evidence), "");
        }
    }

    #[test]
    fn wrong_histories_are_rejected() {
        let after_removal = add(remove(added(false), Kind::Ok), Kind::Ok, 1, false);
        for (script, weight, evidence, expected) in [
            (added(true), 0.0, 0.0, "is lost"),
            (after_removal, 0.0, 0.0, "1 was acknowledged"),
            (added(false), 0.5, 2.0, "more than once"),
            (added(false), 0.5, 1.25, "the evidence is"),
            (added(false), 0.4, 1.0, "the weight is"),
            (remove(added(false), Kind::Ok), 0.5, 1.0, "survived"),
            (add(added(false), Kind::Fail, 1, true), 0.5, 1.25, "refused"),
        ] {
            let found = findings(script, weight, evidence);
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }
}
