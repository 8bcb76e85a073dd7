//! Runs the graph algorithms for `benches/query/algorithms.py`, which compares them with igraph.
//!
//! `algorithms DIRECTORY` reads a graph from the files `offsets`, `targets` and `weights` there. It then runs the
//! algorithm that each line of its input names, writes the result to the file `result`, and answers with the
//! seconds of CPU time that the algorithm took. All files are arrays of little-endian doubles.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use engram_cypher::algorithms::{self, Graph, Meter, PageRank, PathSearch};
use engram_cypher::store::Topology;
use rustix::time::{ClockId, clock_gettime};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

struct Unlimited;

impl Meter for Unlimited {
    fn charge(&mut self, _: usize) -> engram_cypher::Result<()> {
        Ok(())
    }

    fn work(&self, _: usize) -> engram_cypher::Result<()> {
        Ok(())
    }
}

fn main() -> Result<()> {
    let directory = PathBuf::from(env::args_os().nth(1).ok_or("usage: algorithms DIRECTORY")?);
    let mut topology = Topology::default();
    topology.offsets = read(&directory.join("offsets"))?
        .into_iter()
        .map(|it| it as usize)
        .collect();
    topology.targets = read(&directory.join("targets"))?
        .into_iter()
        .map(|it| it as u32)
        .collect();
    let (plain, _) = Graph::from_topology(topology.clone())?;
    topology.weights = read(&directory.join("weights"))?;
    let (weighted, _) = Graph::from_topology(topology)?;
    for name in io::stdin().lines() {
        let start = cpu_seconds();
        let result = run(&name?, &plain, &weighted)?;
        let seconds = cpu_seconds() - start;
        fs::write(
            directory.join("result"),
            result
                .into_iter()
                .flat_map(f64::to_le_bytes)
                .collect::<Vec<_>>(),
        )?;
        println!("{seconds}");
    }
    Ok(())
}

fn run(name: &str, plain: &Graph, weighted: &Graph) -> Result<Vec<f64>> {
    let meter = &mut Unlimited;
    let floats = |groups: Vec<u32>| groups.into_iter().map(f64::from).collect();
    let mut settings = PageRank::default();
    Ok(match name {
        "PageRank" => algorithms::page_rank(plain, &settings, meter)?,
        "weighted PageRank" => algorithms::page_rank(weighted, &settings, meter)?,
        "personalised PageRank" => {
            settings.sources = (0..10).collect();
            algorithms::page_rank(plain, &settings, meter)?
        }
        "weak components" => floats(algorithms::weak_components(plain, meter)?),
        "strong components" => floats(algorithms::strong_components(plain, meter)?),
        "communities" => floats(algorithms::communities(weighted, 1.0, meter)?.membership),
        "shortest paths" => {
            let graph = weighted.undirected(meter)?;
            let tree = algorithms::shortest_paths(&graph, &PathSearch::from_source(0), meter)?;
            let mut costs = vec![f64::INFINITY; graph.node_count()];
            tree.reached()
                .iter()
                .for_each(|node| costs[*node as usize] = tree.cost(*node));
            costs
        }
        _ => return Err(format!("unknown algorithm {name}").into()),
    })
}

fn read(path: &Path) -> Result<Vec<f64>> {
    Ok(fs::read(path)?
        .as_chunks()
        .0
        .iter()
        .copied()
        .map(f64::from_le_bytes)
        .collect())
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 * 1e-9
}
