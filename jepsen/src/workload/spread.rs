//! A complete spread equals the oracle; a partial one lacks no more than it says.
//!
//! The graph is fixed during setup and recorded in the history. The oracle uses floats and none of
//! the engine's code, so exact answers are also compared with each other, bit by bit.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use engram_client::types as v1;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Client, Context, Workload, memory, number};
use crate::events::{History, Operation};
use crate::judge::Checked;

const MEMORIES: u64 = 24;
const HOPS: u32 = 3;
const DECAY: f64 = 0.75;
/// The integer that stands for an activation of 1.
const ONE: f64 = (1_u64 << 32) as f64;
/// Covers the engine's rounding: less than 2^-32 per edge and hop.
const TOLERANCE: f64 = 1e-6;

/// From, to and weight.
type Graph = Vec<(u64, u64, f64)>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Query {
    seed: u64,
    exact: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    /// Memory, activation, and the upper bound on its true activation.
    activated: Vec<(u64, u64, Option<u64>)>,
    complete: bool,
    bound: Option<f64>,
    bound_per_memory: Option<f64>,
}

pub struct Spread;

#[async_trait(?Send)]
impl Workload for Spread {
    fn name(&self) -> &'static str {
        "spread"
    }

    fn summary(&self) -> &'static str {
        "spreads equal an oracle, or stay within the bound that they state"
    }

    fn required(&self) -> &'static [&'static str] {
        &["spread"]
    }

    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        context.create_space(4, 3).await?;
        let graph = random_graph(context.cluster.settings.seed);
        // Storing an edge again doubles its evidence and leaves its weight.
        let store = async || {
            for id in 0..MEMORIES {
                context.space().remember_with(vertex(&graph, id)).await?;
            }
            Ok(json!(graph))
        };
        context.insist("store", Value::Null, store).await
    }

    async fn run(&self, context: &Context<'_>) {
        let whole = v1::GetRequest {
            ids: (0..MEMORIES).map(|id| id.to_string()).collect(),
            ..Default::default()
        };
        let read = async || Ok(context.space().get_with(whole.clone()).await?.token);
        // Without the token nothing runs, which makes the run invalid.
        if let Ok(Some(token)) = context.cluster.wait_for("a token", read).await {
            let clients = context.clients(2).into_iter();
            join_all(clients.map(|client| operate(client, &token))).await;
        }
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let store = operations.iter().find(|it| it.f() == "store");
        let graph: Graph = store.and_then(Operation::ok).context("no graph")?.parse()?;
        let (mut checked, mut count, mut partial) = (Checked::default(), 0, 0);
        let mut first_exact = BTreeMap::new();
        for operation in operations.iter().filter(|it| it.f() == "spread") {
            let Some(reply) = operation.ok() else {
                continue;
            };
            let Query { seed, exact } = operation.call.parse()?;
            let answer: Answer = reply.parse()?;
            (count, partial) = (count + 1, partial + usize::from(!answer.complete));
            if let Some(anomaly) = anomaly(&oracle(&graph, seed), &answer, exact) {
                checked.report(format!("spread from {seed}: {anomaly}"), &[*operation]);
            } else if exact && answer.complete {
                let bits: Vec<_> = answer.activated.iter().map(|it| (it.0, it.1)).collect();
                let first = first_exact.entry(seed);
                let (expected, first) = first.or_insert_with(|| (bits.clone(), *operation));
                if *expected != bits {
                    let message = format!("two exact spreads from {seed} differ");
                    checked.report(message, &[*first, *operation]);
                }
            }
        }
        checked.summary =
            format!("{count} spreads agree with the oracle, {partial} of them partial");
        Ok(checked)
    }
}

/// Three edges from each memory, to different targets.
fn random_graph(seed: u64) -> Graph {
    let (mut rng, mut graph) = (StdRng::seed_from_u64(seed), Graph::new());
    for from in 0..MEMORIES {
        for distances in [1..8, 8..16, 16..MEMORIES] {
            let to = (from + rng.random_range(distances)) % MEMORIES;
            graph.push((from, to, f64::from(rng.random_range(1..=8_u8)) / 8.0));
        }
    }
    graph
}

fn vertex(graph: &Graph, id: u64) -> v1::RememberRequest {
    let edges = graph.iter().filter(|edge| edge.0 == id);
    let edges = edges.map(|(_, to, weight)| v1::OutEdge {
        to: to.to_string(),
        relation: "to".to_owned(),
        weight: Some(*weight),
        confidence: None,
    });
    v1::RememberRequest {
        memory: Some(memory(id.to_string(), String::new())),
        edges: edges.collect(),
        ..Default::default()
    }
}

/// `token` covers the whole graph. With it, replicas without a majority answer, too.
async fn operate(mut client: Client<'_>, token: &v1::SessionToken) {
    let space = client.space();
    while client.next().await {
        let query = Query {
            seed: client.rng.random_range(0..MEMORIES),
            exact: client.rng.random_bool(0.6),
        };
        let mut request = v1::SpreadRequest {
            seeds: vec![v1::Seed {
                id: query.seed.to_string(),
                activation: None,
            }],
            hops: HOPS,
            decay: Some(DECAY),
            ..Default::default()
        };
        if !query.exact {
            request.set_mode(v1::SpreadMode::Async);
            // The least cut-off drops nothing, and keeps a small spread from running in rounds.
            request.cut_off = f64::from(client.rng.random_range(0..2_u8)) / 2_f64.powi(32);
        }
        if client.rng.random_bool(0.5) {
            request.set_consistency(v1::Consistency::Session);
            request.token = Some(token.clone());
        }
        let spread = space.spread(request);
        client.call("spread", json!(query), spread, answer).await;
    }
}

fn answer(result: &v1::SpreadResult) -> Value {
    let accounting = result.accounting.clone().unwrap_or_default();
    let activated = result.activated.iter();
    let activated = activated.map(|it| (number(&it.id), it.activation, it.activation_at_most));
    json!(Answer {
        activated: activated.collect(),
        complete: accounting.missing == 0.0 && accounting.excluded_partitions.is_empty(),
        bound: accounting.error_bound,
        bound_per_memory: accounting.error_bound_per_memory,
    })
}

/// Each memory's activation, summed over the hops.
fn oracle(graph: &Graph, seed: u64) -> BTreeMap<u64, f64> {
    let mut frontier = BTreeMap::from([(seed, 1.0)]);
    let mut totals = frontier.clone();
    for _ in 0..HOPS {
        for (id, activation) in std::mem::take(&mut frontier) {
            let edges = graph.iter().filter(|edge| edge.0 == id);
            let fan: f64 = edges.clone().map(|edge| edge.2).sum();
            for (_, to, weight) in edges {
                let share = activation * DECAY * weight / fan;
                *frontier.entry(*to).or_default() += share;
                *totals.entry(*to).or_default() += share;
            }
        }
    }
    totals
}

fn anomaly(truth: &BTreeMap<u64, f64>, answer: &Answer, is_exact: bool) -> Option<String> {
    let (bound, bound_per_memory) = match (answer.bound, answer.bound_per_memory) {
        _ if is_exact && answer.complete => (0.0, 0.0),
        (Some(all), Some(each)) => (all, each),
        _ => return Some("no bound is stated".to_owned()),
    };
    let mut lacks = truth.clone();
    for (id, activation, at_most) in &answer.activated {
        *lacks.entry(*id).or_default() -= *activation as f64 / ONE;
        let true_value = truth.get(id).copied().unwrap_or(0.0);
        if at_most.is_some_and(|most| true_value > most as f64 / ONE + TOLERANCE) {
            return Some(format!(
                "memory {id} truly has {true_value}, above its upper bound"
            ));
        }
    }
    for (id, lack) in &lacks {
        if *lack < -TOLERANCE {
            return Some(format!("memory {id} has {} too much", -lack));
        }
        if *lack > bound_per_memory + TOLERANCE {
            return Some(format!(
                "memory {id} lacks {lack}; the bound is {bound_per_memory}"
            ));
        }
    }
    let lack: f64 = lacks.values().sum();
    (lack > bound + TOLERANCE).then(|| format!("{lack} is missing in all; the bound is {bound}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    const SEED: u64 = 1 << 32;
    /// What each of the seed's two neighbours gets: half of 0.75.
    const SHARE: u64 = 3 << 29;

    fn spread(script: Script, activations: &[u64], bounds: Option<(f64, f64)>) -> Script {
        let answer = Answer {
            activated: (0..)
                .zip(activations)
                .map(|(id, it)| (id, *it, None))
                .collect(),
            complete: bounds.is_none(),
            bound: bounds.map(|it| it.0),
            bound_per_memory: bounds.map(|it| it.1),
        };
        script.ok("spread", json!({"seed": 0, "exact": true}), json!(answer))
    }

    fn fork() -> Script {
        Script::new("spread").ok("store", Value::Null, json!([[0, 1, 0.5], [0, 2, 0.5]]))
    }

    #[test]
    fn complete_and_bounded_answers_are_accepted() {
        let script = spread(fork(), &[SEED, SHARE, SHARE], None);
        assert_eq!(spread(script, &[SEED], Some((0.75, 0.375))).findings(), "");
    }

    #[test]
    fn wrong_answers_are_rejected() {
        for (activations, bounds, expected) in [
            (&[SEED, SHARE][..], None, "2 lacks"),
            (&[SEED, SHARE, 2 * SHARE], None, "too much"),
            (&[SEED], Some((0.75, 0.3)), "1 lacks"),
            (&[SEED], Some((0.7, 0.375)), "missing in all"),
        ] {
            let found = spread(fork(), activations, bounds).findings();
            assert!(found.contains(expected), "{expected}: {found}");
        }
        let script = spread(fork(), &[SEED, SHARE, SHARE], None);
        let one_bit_less = spread(script, &[SEED, SHARE, SHARE - 1], None);
        assert!(one_bit_less.findings().contains("differ"));
    }
}
