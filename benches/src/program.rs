//! What the programs that measure clusters share: a runtime, and the clock and disks of a real node.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::time::Duration;

use engram_client::Client;
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;

use crate::report::{self, Figure};

/// Longest wait for all nodes to be alive.
const ALIVE_WAIT: Duration = Duration::from_secs(60);

/// As in the binary `engram`, whose command line is a client too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs a measurement to its end.
///
/// # Errors
/// Those of the measurement, or that there is no runtime.
pub fn run(measure: impl AsyncFnOnce(&Seams) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let seams = os::seams(RocksOptions::default());
    runtime.block_on(Box::pin(measure(&seams)))
}

/// Measures the parts in turn and prints their figures. A part that fails does not cost those of the others.
///
/// # Errors
/// When a part failed.
pub async fn measure_parts<P: Copy + Debug>(
    parts: &[P],
    seams: &Seams,
    measure: impl AsyncFn(P) -> anyhow::Result<Vec<Figure>>,
) -> anyhow::Result<()> {
    let (mut figures, mut failed) = (Vec::new(), Vec::new());
    for &part in parts {
        let began = seams.clock.monotonic();
        match Box::pin(measure(part)).await {
            Ok(measured) => figures.extend(measured),
            Err(error) => {
                eprintln!("{part:?}: {error:#}");
                failed.push(part);
            }
        }
        eprintln!("{part:?} took {:.0?}", seams.clock.monotonic() - began);
    }
    report::print(&figures)?;
    anyhow::ensure!(failed.is_empty(), "these parts failed: {failed:?}");
    Ok(())
}

/// Nodes in a directory that goes when they do.
pub struct Nodes {
    pub cluster: LocalCluster,
    pub client: Client,
    directory: PathBuf,
}

impl Nodes {
    /// Starts processes of `binary` and waits until all are alive. `name` tells the measurement, `options` are
    /// those of `engram start`.
    ///
    /// # Errors
    /// When they do not start.
    pub async fn start(
        name: &str,
        binary: &Path,
        count: usize,
        options: &[&str],
        seams: &Seams,
    ) -> anyhow::Result<Self> {
        let directory = std::env::temp_dir().join(format!("engram-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&directory)?;
        let clock = seams.clock.clone();
        let mut cluster =
            LocalCluster::new(binary, &directory, count, Fate::Bound, clock).with_options(options);
        cluster.start().await?;
        let client = cluster.client()?;
        let ready = async || {
            let status = client.status().await.ok()?;
            (status.nodes_alive as usize == count).then_some(())
        };
        until(&*seams.clock, ALIVE_WAIT, "not all nodes were alive", ready).await?;
        Ok(Self {
            cluster,
            client,
            directory,
        })
    }

    /// # Errors
    /// When the directory cannot be removed.
    pub fn end(self) -> std::io::Result<()> {
        drop(self.cluster);
        std::fs::remove_dir_all(&self.directory)
    }
}
