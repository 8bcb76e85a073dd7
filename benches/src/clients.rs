//! Clients that each wait for an answer before they call again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use engram_cluster::seams::Clock;
use engram_cluster::seams::Seams;

use crate::latency::Latencies;

/// What one round of load has brought.
pub struct Load {
    pub latencies: Latencies,
    pub time: Duration,
}

impl Load {
    #[must_use]
    pub fn per_second(&self) -> f64 {
        self.latencies.percentiles().count as f64 / self.time.as_secs_f64()
    }
}

/// Calls until the time is over. `call` is given a client and a number that no other call has.
///
/// # Errors
/// When a call fails, or none has ended.
pub async fn load<F>(
    clients: u64,
    seconds: u64,
    seams: &Seams,
    call: impl Fn(u64, u64) -> F + Clone + Send + 'static,
) -> anyhow::Result<Load>
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let (stop, numbers) = (
        Arc::new(AtomicBool::new(false)),
        Arc::new(AtomicU64::new(0)),
    );
    let (done, mut results) = tokio::sync::mpsc::channel(clients as usize);
    let began = seams.clock.monotonic();
    for client in 0..clients {
        let (call, done) = (call.clone(), done.clone());
        let (stop, numbers, clock) = (stop.clone(), numbers.clone(), seams.clock.clone());
        seams.spawn("load", async move {
            let result = one_client(client, call, &stop, &numbers, &*clock).await;
            drop(done.send(result).await);
        });
    }
    drop(done);
    seams.clock.sleep(Duration::from_secs(seconds)).await;
    stop.store(true, Ordering::Relaxed);
    let mut latencies = Latencies::new()?;
    while let Some(result) = results.recv().await {
        latencies.add(&result?)?;
    }
    let time = seams.clock.monotonic() - began;
    ensure!(latencies.percentiles().count > 0, "no call was answered");
    Ok(Load { latencies, time })
}

async fn one_client<F>(
    client: u64,
    call: impl Fn(u64, u64) -> F + Send,
    stop: &AtomicBool,
    numbers: &AtomicU64,
    clock: &dyn Clock,
) -> anyhow::Result<Latencies>
where
    F: Future<Output = anyhow::Result<()>>,
{
    let mut latencies = Latencies::new()?;
    while !stop.load(Ordering::Relaxed) {
        let number = numbers.fetch_add(1, Ordering::Relaxed);
        let began = clock.monotonic();
        call(client, number).await?;
        latencies.record(clock.monotonic() - began);
    }
    Ok(latencies)
}
