//! One run: prepare the machine, start a cluster, apply load and faults, recover, read, and judge.

use std::cell::Cell;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use futures::future::{join_all, join3};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Parts, SPARE_SLOTS};
use crate::events::{History, Recorder, Settings};
use crate::judge::{Judgement, judge, lack_of_progress};
use crate::links::Streams;
use crate::nemesis::{self, Need, Nemesis};
use crate::network::{Isolation, Network};
use crate::workload::{self, Context, Workload};
use crate::{edn, process, report, resources, shim};

pub const PROXIES: &str = "proxies";
pub const NAMESPACES: &str = "namespaces";
pub const RESULT_FILE: &str = "result.json";
/// How long the load goes on past its time while a workload has had too little acknowledged.
const PROGRESS_WAIT_MAX: Duration = Duration::from_secs(120);

/// A signal ended the run.
#[derive(Debug, thiserror::Error)]
#[error("interrupted; the nodes were stopped and their data removed")]
pub struct Interrupted;

#[derive(Clone, Debug)]
pub struct Run {
    pub settings: Settings,
    pub binary: PathBuf,
    pub output: PathBuf,
    pub keep_data: bool,
}

/// The runtime for a program's main thread, which runs the clients and starts all processes.
pub fn runtime() -> Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    Ok(builder.worker_threads(1).enable_all().build()?)
}

impl Run {
    /// Call on the only thread of the process, which may move to a network namespace for good.
    pub fn execute(&self) -> Result<Judgement> {
        let isolation = (self.settings.network == NAMESPACES).then(Isolation::enter);
        let history = runtime()?.block_on(async {
            let interruption = process::interruption()?;
            // Dropping the run kills the nodes and then removes their data.
            tokio::select! {
                history = Box::pin(self.record(isolation.transpose())) => history,
                () = interruption => bail!(Interrupted),
            }
        })?;
        write_file(&self.output.join("history.jsonl"), |it| history.write(it))?;
        let judgement = judge(&history);
        write_results(&self.output, &history, &judgement)?;
        Ok(judgement)
    }

    async fn record(&self, isolation: Result<Option<Isolation>>) -> Result<History> {
        let seams = os::seams(RocksOptions::default());
        let recorder = Rc::new(Recorder::new(seams.clock.clone(), &self.settings));
        let nemeses = nemesis::parse(&self.settings.nemesis())?;
        let mut directory = tempfile::Builder::new();
        let directory = directory.prefix("data-").disable_cleanup(self.keep_data);
        let directory = directory.tempdir_in(&self.output)?;
        let scratch = directory.path().canonicalize()?;
        let equipment = match self.equip(&seams, &nemeses, &scratch, isolation).await {
            Ok(equipment) => equipment,
            Err(reason) => {
                recorder.note("skipped", json!(format!("{reason:#}")));
                return recorder.finish();
            }
        };
        let (network, shim_library) = equipment;
        let parts = Parts {
            settings: &self.settings,
            binary: &self.binary,
            shim_library: shim_library.as_deref(),
            scratch: &scratch,
            output: &self.output,
            network,
        };
        let cluster = Cluster::new(parts, &seams, recorder.clone()).await?;
        recorder.note_error("setup", Box::pin(exercise(&cluster, &nemeses)).await);
        cluster.note_crashes();
        recorder.note("end", Value::Null);
        recorder.finish()
    }

    /// The network, and the preloaded library if it is needed. An error is a reason to skip the run.
    async fn equip(
        &self,
        seams: &Seams,
        nemeses: &[&Nemesis],
        scratch: &Path,
        isolation: Result<Option<Isolation>>,
    ) -> Result<(Network, Option<PathBuf>)> {
        let slots = self.settings.nodes + SPARE_SLOTS;
        let network = Network::start(seams, slots, isolation?.as_ref()).await?;
        if needs(nemeses, Need::Delay) {
            network.delay(Duration::from_millis(1)).await?;
            network.heal(Streams::Resume).await?;
        }
        if !needs(nemeses, Need::Shim) {
            return Ok((network, None));
        }
        let library = shim::compile(scratch).await;
        let library = library.context("cannot build the library for disk and clock faults")?;
        Ok((network, Some(library)))
    }
}

fn needs(nemeses: &[&Nemesis], need: Need) -> bool {
    nemeses.iter().any(|nemesis| nemesis.needs.contains(&need))
}

/// Fails if the setup does. Later errors are recorded, and the run goes on to find what it can.
async fn exercise(cluster: &Cluster, nemeses: &[&Nemesis]) -> Result<()> {
    let (recorder, is_stopped) = (&cluster.recorder, Cell::new(false));
    let workloads = contexts(cluster, &is_stopped)?;
    cluster.found().await?;
    let setups = workloads.iter().map(|(it, context)| it.setup(context));
    futures::future::try_join_all(setups).await?;
    if needs(nemeses, Need::SpareNode) {
        cluster.start(&[cluster.spare()]).await?;
    }
    cluster.wait_healthy().await?;

    recorder.note("load", Value::Null);
    let end = recorder.elapsed() + Duration::from_secs(cluster.settings.seconds);
    let faults = async {
        let harm = async |it: &Nemesis| recorder.note_error(it.name, it.run(cluster, end).await);
        join_all(nemeses.iter().map(|it| harm(it))).await;
        cluster.sleep(end.saturating_sub(recorder.elapsed())).await;
        // A slow machine may have acknowledged too little between the faults to judge. Then the workloads
        // that lack progress get the machine, and one more round of faults puts what they achieve at risk.
        let pause_all_but_lacking = || {
            let history = recorder.so_far().ok();
            let mut has_lacking = false;
            for (workload, context) in &workloads {
                let lack = history
                    .as_ref()
                    .and_then(|it| lack_of_progress(*workload, it));
                context.is_paused.set(lack.is_none());
                has_lacking |= lack.is_some();
            }
            has_lacking
        };
        let is_extended = pause_all_but_lacking();
        while pause_all_but_lacking() && recorder.elapsed() < end + PROGRESS_WAIT_MAX {
            cluster.sleep(Duration::from_secs(1)).await;
        }
        for (_, context) in &workloads {
            context.is_paused.set(false);
        }
        if is_extended {
            join_all(nemeses.iter().map(|it| harm(it))).await;
        }
        is_stopped.set(true);
    };
    let load = join_all(workloads.iter().map(|(it, context)| it.run(context)));
    join3(load, faults, resources::watch(cluster, end)).await;

    recorder.note("settle", Value::Null);
    recorder.note_error("recovery", cluster.settle().await);
    for (workload, context) in &workloads {
        recorder.note_error(workload.name(), workload.finish(context).await);
    }
    Ok(())
}

/// The workloads, which share the rate equally.
fn contexts<'a>(
    cluster: &'a Cluster,
    is_stopped: &'a Cell<bool>,
) -> Result<Vec<(&'static dyn Workload, Context<'a>)>> {
    let names = cluster.settings.workloads.iter();
    let workloads: Vec<_> = names.map(|it| workload::find(it)).collect::<Result<_>>()?;
    let with_clients = workloads.iter().filter(|it| !it.required().is_empty());
    let rate = f64::from(cluster.settings.rate) / with_clients.count().max(1) as f64;
    let context = |workload: &dyn Workload| Context {
        cluster,
        workload: workload.name(),
        rate,
        is_stopped,
        is_paused: Cell::new(false),
    };
    Ok(workloads.into_iter().map(|it| (it, context(it))).collect())
}

/// Writes all that follows from a history.
pub fn write_results(directory: &Path, history: &History, judgement: &Judgement) -> Result<()> {
    write_file(&directory.join("history.edn"), |it| edn::write(history, it))?;
    write_file(&directory.join("report.html"), |file| {
        Ok(file.write_all(report::render(history, judgement).as_bytes())?)
    })?;
    write_file(&directory.join(RESULT_FILE), |file| {
        Ok(serde_json::to_writer_pretty(file, judgement)?)
    })
}

fn write_file(path: &Path, write: impl FnOnce(&mut BufWriter<File>) -> Result<()>) -> Result<()> {
    let attempt = || -> Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        write(&mut file)?;
        Ok(file.flush()?)
    };
    attempt().with_context(|| format!("cannot write {}", path.display()))
}
