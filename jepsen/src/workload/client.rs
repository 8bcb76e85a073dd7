//! What workloads are made of: paced clients that record their operations.

use std::cell::Cell;
use std::time::Duration;

use anyhow::Result;
use engram_client::{Error, Outcome, SpaceClient, types as v1};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use crate::cluster::Cluster;
use crate::events::{Actor, Event, Kind};

/// Components of an embedding.
pub const DIMENSION: usize = 8;
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub struct Context<'a> {
    pub cluster: &'a Cluster,
    pub workload: &'static str,
    /// Operations per second of all the workload's clients together.
    pub rate: f64,
    pub is_stopped: &'a Cell<bool>,
    /// While it is set, the workload's clients begin no operation.
    pub is_paused: Cell<bool>,
}

impl Context<'_> {
    pub async fn create_space(&self, partitions: u32, replicas: u32) -> Result<()> {
        self.create(self.space_request(partitions, replicas)).await
    }

    pub fn space_request(&self, partitions: u32, replicas: u32) -> v1::CreateSpaceRequest {
        v1::CreateSpaceRequest {
            name: self.workload.to_owned(),
            dimension: DIMENSION as u32,
            metric: v1::Metric::L2.into(),
            partitions,
            replicas,
            if_not_exists: true,
            ..Default::default()
        }
    }

    pub async fn create(&self, request: v1::CreateSpaceRequest) -> Result<()> {
        let create = async || Ok(self.cluster.admin.create_space(request.clone()).await?);
        self.cluster.wait_for("a new space", create).await.map(drop)
    }

    /// The space, for setup and final reads.
    pub fn space(&self) -> SpaceClient {
        self.cluster.admin.space(self.workload)
    }

    /// Stores memories during setup.
    pub async fn store(&self, memories: impl Iterator<Item = v1::Memory>) -> Result<()> {
        for memory in memories {
            let store = async || Ok(self.space().remember(memory.clone()).await?);
            self.cluster.wait_for("a write", store).await?;
        }
        Ok(())
    }

    /// Turns the space's history on. Returns false if the run is over first.
    pub async fn keep_history(&self) -> bool {
        const FOR_EVER: i64 = -1;
        self.retry_under_load(async || self.space().set_retention(FOR_EVER).await)
            .await
    }

    /// Repeats an unrecorded call until it succeeds. Returns false if the run is over first.
    pub async fn retry_under_load(&self, mut call: impl AsyncFnMut() -> Result<(), Error>) -> bool {
        while !self.is_stopped.get() {
            if call().await.is_ok() {
                return true;
            }
            self.cluster.sleep(RETRY_PAUSE).await;
        }
        false
    }

    /// `per_node` clients for each founding node, and as many that choose their node themselves.
    pub fn clients(&self, per_node: usize) -> Vec<Client<'_>> {
        let targets = (0..self.cluster.pinned.len()).map(Some).chain([None]);
        let targets: Vec<_> = targets.flat_map(|it| vec![it; per_node]).collect();
        let interval = Duration::from_secs_f64(targets.len() as f64 / self.rate);
        let client = |slot| Client::new(self, slot, interval);
        targets.into_iter().map(client).collect()
    }

    /// Records an operation of the setup or the final phase, which is repeated until it succeeds.
    pub async fn insist(
        &self,
        f: &str,
        input: Value,
        attempt: impl AsyncFnMut() -> Result<Value>,
    ) -> Result<()> {
        let client = Client::new(self, None, Duration::ZERO);
        client.record(Kind::Invoke, f, input, String::new());
        let what = format!("`{f}` to succeed");
        let output = self.cluster.wait_for(&what, attempt).await?;
        client.record(Kind::Ok, f, output, String::new());
        Ok(())
    }
}

/// One logical process: it has at most one operation in flight.
pub struct Client<'a> {
    context: &'a Context<'a>,
    pub process: u32,
    /// The node that it asks; `None` leaves that to the client library.
    pub slot: Option<usize>,
    pub rng: StdRng,
    interval: Duration,
    due: Duration,
}

impl<'a> Client<'a> {
    fn new(context: &'a Context<'a>, slot: Option<usize>, interval: Duration) -> Self {
        let cluster = context.cluster;
        let process = cluster.recorder.new_process();
        Self {
            context,
            process,
            slot,
            rng: StdRng::seed_from_u64(cluster.settings.seed ^ (u64::from(process) << 40)),
            interval,
            due: cluster.recorder.elapsed(),
        }
    }

    /// The client of the library that it asks with.
    pub fn library(&self) -> &'a engram_client::Client {
        let cluster = self.context.cluster;
        self.slot.map_or(&cluster.routing, |it| &cluster.pinned[it])
    }

    pub fn space(&self) -> SpaceClient {
        self.library().space(self.context.workload)
    }

    /// Waits for the next operation's turn, and returns false when the run is over.
    pub async fn next(&mut self) -> bool {
        let cluster = self.context.cluster;
        let now = cluster.recorder.elapsed();
        // Time lost in a slow operation is not made up for.
        self.due = now.max(self.due + self.interval.mul_f64(self.rng.random_range(0.5..1.5)));
        cluster.sleep(self.due - now).await;
        while self.context.is_paused.get() {
            cluster.sleep(RETRY_PAUSE).await;
        }
        !self.context.is_stopped.get()
    }

    /// Performs and records an operation. `output` makes the value of a success.
    pub async fn call<T>(
        &self,
        f: &str,
        input: Value,
        operation: impl Future<Output = Result<T, Error>>,
        output: impl FnOnce(&T) -> Value,
    ) -> Option<T> {
        self.record(Kind::Invoke, f, input.clone(), String::new());
        let result = operation.await;
        match &result {
            Ok(answer) => self.record(Kind::Ok, f, output(answer), String::new()),
            Err(error) => {
                let kind = match error.outcome {
                    Outcome::NotApplied => Kind::Fail,
                    // An error carries no result to check, even if it says "applied".
                    Outcome::Applied | Outcome::Unknown => Kind::Info,
                };
                self.record(kind, f, input, format!("{}: {}", error.code, error.message));
            }
        }
        result.ok()
    }

    fn record(&self, kind: Kind, f: &str, value: Value, error: String) {
        self.context.cluster.recorder.record(Event {
            workload: self.context.workload.to_owned(),
            node: self.slot.map(|slot| slot + 1),
            error,
            ..Event::new(Actor::Client(self.process), kind, f, value)
        });
    }
}
