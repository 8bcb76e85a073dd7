//! Workloads. Each file holds one workload's clients, its checker, and histories that it must reject.

mod availability;
mod bank;
mod client;
mod disasters;
mod edges;
mod large;
mod merge;
mod recall;
mod register;
mod replicas;
mod session;
mod set;
mod spread;
mod transactions;
mod watch;

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use engram_client::{Error, Query, SpaceClient, plain_json, types as v1};
use serde_json::Value;

pub use self::client::{Client, Context};
use crate::events::History;
use crate::judge::Checked;

/// `replicas` is last, so that it sees the effects of all others.
pub const ALL: &[&dyn Workload] = &[
    &register::Register,
    &set::SET,
    &set::SCOPES,
    &session::Session,
    &edges::Edges,
    &recall::Recall,
    &spread::Spread,
    &watch::Watch,
    &merge::Merge,
    &transactions::Transactions,
    &bank::Bank,
    &replicas::Replicas,
];

/// Not among [`ALL`]. The first destroys the cluster under the others, their load would falsify the times of the second,
/// and the third would starve them.
pub const ALONE: [&dyn Workload; 3] = [&disasters::Disasters, AVAILABILITY, &large::Large];
pub const AVAILABILITY: &dyn Workload = &availability::Availability;

#[async_trait(?Send)]
pub trait Workload {
    /// Also the name of its space.
    fn name(&self) -> &'static str;

    fn summary(&self) -> &'static str;

    /// The operations that must each succeed under load for a run to be valid.
    /// Empty for a workload without clients.
    fn required(&self) -> &'static [&'static str];

    /// Creates the space, before any fault.
    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        context.create_space(2, 3).await
    }

    /// Runs clients until [`Client::next`] returns false.
    async fn run(&self, context: &Context<'_>);

    /// Makes the final reads, after the cluster has recovered.
    async fn finish(&self, _context: &Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Judges a history, with no other knowledge of the run.
    fn check(&self, history: &History) -> Result<Checked>;
}

pub fn find(name: &str) -> Result<&'static dyn Workload> {
    let found = ALL
        .iter()
        .copied()
        .chain(ALONE)
        .find(|it| it.name() == name);
    found.with_context(|| format!("no workload is called {name:?}; see `engram-jepsen list`"))
}

/// All memories and edges of a revision.
async fn export(revision: &SpaceClient) -> Result<v1::ExportBatch> {
    let request = v1::ExportRequest {
        memories: true,
        edges: true,
        ..Default::default()
    };
    let (mut stream, mut all) = (revision.export(request).await?, v1::ExportBatch::default());
    while let Some(batch) = stream.next().await? {
        all.memories.extend(batch.memories);
        all.edges.extend(batch.edges);
    }
    Ok(all)
}

/// The rows of a statement, each as a list.
async fn rows(space: &SpaceClient, query: impl Into<Query>) -> Result<Value, Error> {
    let rows = Box::pin(space.query(query)).await?.rows;
    let rows = rows
        .iter()
        .map(|it| Value::from_iter(it.values.iter().map(plain_json)));
    Ok(rows.collect())
}

fn memory(id: String, content: String) -> v1::Memory {
    v1::Memory {
        id,
        content,
        ..Default::default()
    }
}

/// The number in an id or content that a workload wrote. Anything else becomes a number that no
/// client writes, so that the checker reports it.
fn number(text: &str) -> u64 {
    text.parse().unwrap_or(u64::MAX)
}
