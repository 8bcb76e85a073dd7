//! `load [--memories N] [--edges N]`: a graph from rows in memory into a store on disk by tables, as
//! the node that loads a partition does it: rows, order, tables, then the command that takes them in.
//!
//! Drawing the graph is not counted. The processor time is that of all threads.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use engram_benches::processor::{peak_bytes, process_seconds, resident_bytes, thread_seconds};
use engram_benches::rmat::{Edge, Edges, id};
use engram_core::command::{Expected, Load, LoadId, PartitionCommand, Remember};
use engram_core::load::{LoadEdge, LoadJob, LoadPart, Loader, SealedLoad};
use engram_core::partition::Partition;
use engram_core::storage::{Batch, Durability, RocksOptions, RocksStorage, Storage, StorageError};
use engram_core::types::{
    Decay, Hlc, IndexParameters, MemoryId, Metric, PartitionId, SlotRange, SpaceConfig, SpaceId,
    Unit,
};

#[derive(Parser)]
struct Arguments {
    /// Directory for the store; it is left behind
    #[arg(long)]
    out: PathBuf,
    #[arg(long, default_value_t = 2_000_000)]
    memories: u64,
    #[arg(long, default_value_t = 10_000_000)]
    edges: u64,
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Read everything again and add up its digests
    #[arg(long)]
    scrub: bool,
}

const PARTITION: PartitionId = PartitionId(1);
/// Rows that are drawn, then pushed.
const ROWS_AT_ONCE: usize = 1 << 16;
const LOADER_BYTES_MAX: usize = 12 << 30;

/// Prints what a part of the work took, and starts the next.
struct Phases {
    rows: f64,
    clock: Instant,
    processor: f64,
}

impl Phases {
    fn new(rows: u64) -> Self {
        Self {
            rows: rows as f64,
            clock: Instant::now(),
            processor: process_seconds().unwrap_or_default(),
        }
    }

    fn line(&self, name: &str, seconds: f64, processor: f64) {
        let each = processor / self.rows * 1e6;
        let resident = resident_bytes().unwrap_or_default() as f64 / 1e9;
        println!(
            "{name:<10} {seconds:>8.2} s {processor:>8.2} s of processors {each:>7.3} us a row {resident:>6.2} GB"
        );
    }

    fn end(&mut self, name: &str) -> (f64, f64) {
        let now = process_seconds().unwrap_or_default();
        let took = (self.clock.elapsed().as_secs_f64(), now - self.processor);
        self.line(name, took.0, took.1);
        *self = Self::new(self.rows as u64);
        took
    }
}

fn memory(number: u64) -> Result<Remember> {
    Ok(Remember {
        id: MemoryId::new(id(number))?,
        content: format!("memory {number}"),
        embedding: None,
        embedding_model: String::new(),
        labels: Default::default(),
        properties: Default::default(),
        confidence: Unit::ONE,
        edges: Vec::new(),
        expected: Expected::Anything,
        values: Default::default(),
        expires_at_millis: None,
    })
}

/// Pushes all rows; the seconds that this alone took.
fn push(loader: &mut Loader, arguments: &Arguments) -> Result<f64> {
    let seconds = || thread_seconds().context("Linux tells the time of threads");
    let mut took = 0.0;
    let mut next = 0;
    while next < arguments.memories {
        let end = arguments.memories.min(next + ROWS_AT_ONCE as u64);
        let rows: Vec<Remember> = (next..end).map(memory).collect::<Result<_>>()?;
        let before = seconds()?;
        rows.into_iter()
            .try_for_each(|row| loader.memory(row, &[], None))?;
        took += seconds()? - before;
        next = end;
    }
    let mut edges = Edges::new(arguments.memories).take(arguments.edges as usize);
    loop {
        let row = |edge: Edge| -> Result<_> {
            let weight = Unit::from_f64(edge.weight as f64 / 1000.0)?;
            Ok((id(edge.from), id(edge.to), weight))
        };
        let rows = edges.by_ref().take(ROWS_AT_ONCE).map(row);
        let rows: Vec<(String, String, Unit)> = rows.collect::<Result<_>>()?;
        if rows.is_empty() {
            return Ok(took);
        }
        let before = seconds()?;
        for (from, to, weight) in &rows {
            loader.edge(
                LoadEdge {
                    from,
                    to,
                    relation: "r",
                    weight: *weight,
                    confidence: Unit::ONE,
                },
                Default::default(),
            )?;
        }
        took += seconds()? - before;
    }
}

/// Runs all jobs on so many threads.
fn write(mut sealed: SealedLoad, storage: &dyn Storage, threads: usize) -> Result<Load> {
    let jobs = std::sync::Mutex::new(sealed.jobs());
    let next = || -> Option<LoadJob> { jobs.lock().ok()?.pop() };
    let work = || -> Result<Vec<LoadPart>, StorageError> {
        std::iter::from_fn(next)
            .map(|job| job.run(storage))
            .collect()
    };
    let parts = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let joined = threads.into_iter().map(|thread| thread.join());
        joined.collect::<Result<Vec<_>, _>>()
    });
    let parts = parts.map_err(|_| anyhow::anyhow!("a thread failed"))?;
    let parts: Vec<Vec<LoadPart>> = parts.into_iter().collect::<Result<_, _>>()?;
    Ok(sealed.finish(LoadId([1; 16]), parts.into_iter().flatten().collect()))
}

fn create(storage: &Arc<dyn Storage>) -> Result<Arc<Partition>> {
    let mut batch = Batch::new();
    let config = SpaceConfig {
        space: SpaceId(1),
        name: "load".into(),
        dimension: 1,
        metric: Metric::L2,
        index: IndexParameters::new(1),
        embedding_model: String::new(),
        decay: Decay::None,
    };
    let partition = Partition::create(
        Arc::clone(storage),
        PARTITION,
        config,
        SlotRange::ALL,
        &mut batch,
    );
    storage.write(batch, Durability::Sync)?;
    Ok(partition)
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let storage = RocksStorage::open(&arguments.out, RocksOptions::default())?;
    let storage: Arc<dyn Storage> = Arc::new(storage);
    let partition = create(&storage)?;
    let rows = arguments.memories + arguments.edges;
    let mut loader = Loader::new(
        PARTITION,
        SlotRange::ALL,
        Hlc::from_millis(1_700_000_000_000),
        LOADER_BYTES_MAX,
    );
    let pushed = push(&mut loader, &arguments)?;
    let mut phases = Phases::new(rows);
    phases.line("rows", pushed, pushed);
    println!("estimated {:.2} GB", loader.bytes() as f64 / 1e9);
    let mut total = (pushed, pushed);
    let mut add = |took: (f64, f64)| total = (total.0 + took.0, total.1 + took.1);
    let sealed = loader.seal();
    add(phases.end("order"));
    let load = write(sealed, &*storage, arguments.threads)?;
    add(phases.end("tables"));
    let (tables, bytes) = (
        load.tables.len(),
        load.tables.iter().map(|it| it.bytes).sum::<u64>(),
    );
    partition.apply(&PartitionCommand::Load(load), b"load", Batch::new())?;
    add(phases.end("taking in"));
    let found = partition.get(&[MemoryId::new(id(1))?], false)?;
    ensure!(
        found.memories.iter().flatten().count() == 1,
        "a loaded memory is not there"
    );
    let status = partition.status();
    ensure!(
        status.memories == arguments.memories,
        "memories are missing"
    );
    println!(
        "{} memories, {} edges of {} rows in {tables} tables of {:.2} GB: {:.0} rows a second, {:.3} us of a processor a row, peak {:.2} GB",
        status.memories,
        status.edges,
        arguments.edges,
        bytes as f64 / 1e9,
        rows as f64 / total.0,
        total.1 / rows as f64 * 1e6,
        peak_bytes().unwrap_or_default() as f64 / 1e9,
    );
    if arguments.scrub {
        let (found, view) = partition.recompute_digests()?;
        ensure!(found == view.digests(), "the disk holds something else");
        phases.end("scrub");
    }
    Ok(())
}
