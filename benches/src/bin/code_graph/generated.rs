//! Queries on a large generated repository.
//!
//! Each Python file has one function, which calls two functions of earlier files. The files form
//! layers, so that every path is short enough for a walk to answer.

use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use anyhow::ensure;
use engram_benches::report::Figure;
use engram_client::types::{FindPathRequest, ReachesRequest};
use engram_code::query::{CodeGraph, ImpactOptions};
use engram_code::schema::relation::CALLS;
use engram_demo::harness::wait::until;
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::{Bench, p95};

const FILES_PER_PACKAGE: u32 = 100;
/// A walk goes at most 16 hops.
const LAYERS: u32 = 16;
const CALLERS_LIMIT: usize = 50;
const INDEX_WAIT: Duration = Duration::from_secs(300);

struct Repository {
    files: u32,
    random: StdRng,
}

impl Repository {
    fn id(number: u32) -> String {
        format!("p{}/m{number}.py:f{number}", number / FILES_PER_PACKAGE)
    }

    fn layer_size(&self) -> u32 {
        self.files.div_ceil(LAYERS)
    }

    /// Of the layer below. Low numbers are preferred, as some functions have many callers.
    fn callee(&mut self, number: u32) -> Option<u32> {
        let below = (number / self.layer_size()).checked_sub(1)?;
        let place = self.random.random::<f64>().powi(2) * f64::from(self.layer_size());
        Some(below * self.layer_size() + place as u32)
    }

    /// Returns the number of calls.
    fn write(&mut self, root: &std::path::Path) -> anyhow::Result<u64> {
        let mut calls = 0;
        for number in 0..self.files {
            let package = root.join(format!("p{}", number / FILES_PER_PACKAGE));
            if number % FILES_PER_PACKAGE == 0 {
                fs::create_dir_all(&package)?;
            }
            let mut callees = Vec::from_iter(
                [self.callee(number), self.callee(number)]
                    .into_iter()
                    .flatten(),
            );
            callees.dedup();
            let (mut imports, mut body) = (String::new(), String::new());
            for callee in callees {
                writeln!(
                    imports,
                    "from p{}.m{callee} import f{callee}",
                    callee / FILES_PER_PACKAGE
                )?;
                writeln!(body, "    value = f{callee}(value)")?;
                calls += 1;
            }
            fs::write(
                package.join(format!("m{number}.py")),
                format!("{imports}\ndef f{number}(value):\n{body}    return value\n"),
            )?;
        }
        Ok(calls)
    }

    fn any(&mut self) -> String {
        Self::id(self.random.random_range(0..self.files))
    }
}

pub async fn measure(bench: &mut Bench<'_>) -> anyhow::Result<()> {
    let mut repository = Repository {
        files: bench.args.generated_files,
        random: StdRng::seed_from_u64(34),
    };
    let calls = repository.write(&bench.root())?;
    let (report, millis) = bench.index(bench.options("repo")).await?;
    // Each call has an import too.
    ensure!(
        report.associations_written >= u64::from(repository.files) + 2 * calls,
        "calls are missing: {report:?}"
    );
    let size = format!(
        "{} files, {} associations",
        report.state.files, report.associations_written
    );
    bench.figures.push(Figure::new(
        "First run of the generated repository in s",
        millis / 1e3,
        size,
    ));

    let graph = CodeGraph::new(&bench.client, "repo");
    time_questions(bench, &graph, "", || repository.any()).await?;
    reaches(bench, &mut repository).await?;
    simultaneous(bench, &graph, &mut repository).await
}

/// Asks for the callers, and then for the impact, of the symbols that `any` gives.
pub async fn time_questions(
    bench: &mut Bench<'_>,
    graph: &CodeGraph,
    place: &str,
    mut any: impl FnMut() -> String,
) -> anyhow::Result<()> {
    for (name, is_impact) in [("Callers", false), ("Impact", true)] {
        let (mut millis, mut found) = (Vec::new(), 0);
        for _ in 0..bench.args.queries {
            let (id, began) = (any(), bench.now());
            found += ask(graph, &id, is_impact).await?;
            millis.push(bench.millis_since(began));
        }
        let remark = format!(
            "{:.1} results on average",
            found as f64 / millis.len() as f64
        );
        bench
            .figures
            .push(p95(&format!("{name}{place}"), millis, &remark).at_most(1_000.0));
    }
    Ok(())
}

/// Returns the number of results.
async fn ask(graph: &CodeGraph, id: &str, is_impact: bool) -> anyhow::Result<usize> {
    Ok(match is_impact {
        true => Box::pin(graph.impact(id, &ImpactOptions::default()))
            .await?
            .dependents
            .len(),
        false => Box::pin(graph.callers(id, CALLERS_LIMIT))
            .await?
            .callers
            .len(),
    })
}

/// Every time counts from the common start.
async fn simultaneous(
    bench: &mut Bench<'_>,
    graph: &CodeGraph,
    repository: &mut Repository,
) -> anyhow::Result<()> {
    let ids = Vec::from_iter((0..bench.args.simultaneous).map(|_| repository.any()));
    let (timer, began) = (&*bench, bench.now());
    let timed = async |(number, id): (usize, &String)| {
        ask(graph, id, number % 2 == 1)
            .await
            .map(|_| timer.millis_since(began))
    };
    let millis = try_join_all(ids.iter().enumerate().map(timed)).await?;
    let name = format!("{} simultaneous queries", ids.len());
    bench
        .figures
        .push(p95(&name, millis, "half callers, half impact").at_most(2_000.0));
    Ok(())
}

/// Asks until the index answers. Returns the milliseconds.
pub async fn await_reach_index(bench: &Bench<'_>, request: ReachesRequest) -> anyhow::Result<f64> {
    let (space, began) = (bench.client.space("repo"), bench.now());
    let is_built = async || {
        space
            .reaches(request.clone())
            .await
            .ok()
            .filter(|it| it.indexed)
    };
    let failure = "the reachability index was not built";
    until(&*bench.seams.clock, INDEX_WAIT, failure, is_built).await?;
    Ok(bench.millis_since(began))
}

/// Pairs of any two functions, the higher one first. Both ways of answering must agree.
async fn reaches(bench: &mut Bench<'_>, repository: &mut Repository) -> anyhow::Result<()> {
    let space = bench.client.space("repo");
    let request = |from: u32, to: u32| ReachesRequest {
        from: Repository::id(from),
        to: Repository::id(to),
        relations: vec![CALLS.to_owned()],
        ..Default::default()
    };
    let last = repository.files - 1;
    let building = await_reach_index(bench, request(last, 0)).await?;

    let (mut indexed, mut walked, mut reached) = (0.0, 0.0, 0);
    for _ in 0..bench.args.queries {
        let [a, b] = [(); 2].map(|()| repository.random.random_range(0..=last));
        let asked = request(a.max(b), a.min(b));
        let ReachesRequest {
            from,
            to,
            relations,
            ..
        } = asked.clone();
        let began = bench.now();
        let answer = space.reaches(asked).await?;
        indexed += bench.millis_since(began);
        let began = bench.now();
        let path = space
            .find_path(FindPathRequest {
                from,
                to,
                relations,
                hops_max: LAYERS,
                ..Default::default()
            })
            .await?;
        walked += bench.millis_since(began);
        ensure!(
            answer.indexed && answer.reaches != path.steps.is_empty(),
            "{a} and {b}: {answer:?}, but {path:?}"
        );
        reached += u32::from(answer.reaches);
    }
    let count = f64::from(bench.args.queries);
    let basis = format!(
        "means {:.2} ms / {:.2} ms; {reached} of {count} pairs connected; index ready after {building:.0} ms",
        walked / count,
        indexed / count
    );
    bench
        .figures
        .push(Figure::new("The walk against reaches", walked / indexed, basis).at_least(10.0));
    Ok(())
}
