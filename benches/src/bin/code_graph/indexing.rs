//! A first run against parsing alone, and an incremental run against the first.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::ensure;
use engram_benches::processor::{process_seconds, seconds_of};
use engram_benches::report::Figure;
use engram_code::index::Report;
use engram_code::languages::parse_only;

use crate::corpus::Corpus;
use crate::{Bench, Part};

/// A node is idle once it uses at most [`IDLE_SECONDS_MAX`] of processor time in such a period.
/// It outlasts the pause that precedes the checkpoint of a small index.
const IDLE_PERIOD: Duration = Duration::from_secs(8);
const IDLE_SECONDS_MAX: f64 = 0.2;
const IDLE_PERIODS_MAX: usize = 200;

/// Leaves the corpus indexed in `repo`.
pub async fn measure(bench: &mut Bench<'_>, corpus: &Corpus) -> anyhow::Result<()> {
    let (own_before, node_before) = (process_seconds(), seconds_of(bench.node));
    let (first, full) = bench.index(bench.options("repo")).await?;
    let indexer = spent(own_before, process_seconds());
    let bytes: usize = indexed(corpus, &first)
        .filter_map(|it| Some(corpus.read(it)?.len()))
        .sum();
    let Report {
        state,
        associations_written,
        ..
    } = &first;
    let size = format!(
        "{} files, {:.0} MB, {} symbols, {associations_written} associations, {} files skipped",
        state.files,
        bytes as f64 / 1e6,
        state.symbols,
        state.skipped
    );
    bench
        .figures
        .push(Figure::new("First run in s", full / 1e3, size));
    if !bench.args.wants(Part::Index) {
        return Ok(());
    }
    let node = spent(node_before, node_seconds_when_idle(bench).await);
    let own_before = process_seconds();
    let parsing = parse_all(bench, corpus, &first);
    let parser = spent(own_before, process_seconds());
    if let (Some(indexer), Some(node), Some(parser)) = (indexer, node, parser) {
        let name = "First run against parsing alone, in processor time";
        let basis = format!("(indexer {indexer:.1} s + node {node:.1} s) / {parser:.1} s");
        let figure = Figure::new(name, (indexer + node) / parser, basis);
        bench.figures.push(figure.at_most(3.0));
    }
    bench
        .figures
        .push(Figure::time_ratio("First run against parsing alone", full, parsing).at_most(3.0));

    let (_, unchanged) = bench.index(bench.options("repo")).await?;
    bench.figures.push(Figure::time_ratio(
        "Run without a change against the first",
        unchanged,
        full,
    ));
    let changed = corpus.change_some()?;
    let (report, millis) = bench.index(bench.options("repo")).await?;
    ensure!(
        report.files_parsed == changed as u64 && !report.compared_all,
        "{changed} files changed: {report:?}"
    );
    let basis = format!(
        "{millis:.0} ms / {full:.0} ms; {changed} files parsed, {} resolved; {} memories added, {} updated",
        report.files_resolved, report.added, report.updated
    );
    bench.figures.push(
        Figure::new(
            "Run with 5 % changed against the first",
            millis / full,
            basis,
        )
        .at_most(0.1),
    );
    Ok(())
}

fn spent(before: Option<f64>, after: Option<f64>) -> Option<f64> {
    Some(after? - before?)
}

/// The checkpoints and compactions that a run leaves behind are part of its cost.
async fn node_seconds_when_idle(bench: &Bench<'_>) -> Option<f64> {
    for _ in 0..IDLE_PERIODS_MAX {
        let before = seconds_of(bench.node)?;
        bench.seams.clock.sleep(IDLE_PERIOD).await;
        if seconds_of(bench.node)? - before <= IDLE_SECONDS_MAX {
            break;
        }
    }
    seconds_of(bench.node)
}

fn indexed<'a>(corpus: &'a Corpus, first: &Report) -> impl Iterator<Item = &'a String> {
    (corpus.files.iter()).filter(|path| {
        first
            .skipped
            .binary_search_by(|it| it.path.cmp(path))
            .is_err()
    })
}

/// Reads and parses the indexed files on all cores. Returns the milliseconds.
fn parse_all(bench: &Bench<'_>, corpus: &Corpus, first: &Report) -> f64 {
    let files = Vec::from_iter(indexed(corpus, first));
    let (next, began) = (AtomicUsize::new(0), bench.now());
    let work = || {
        while let Some(path) = files.get(next.fetch_add(1, Ordering::Relaxed)) {
            if let Some(text) = corpus.read(path) {
                parse_only(path, &text);
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..bench.seams.tasks.cores() {
            scope.spawn(work);
        }
    });
    bench.millis_since(began)
}
