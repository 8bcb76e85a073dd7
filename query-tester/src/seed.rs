//! What one seed does: it draws a graph, loads it, and sends a fixed number of queries.

use crate::cluster::Cluster;
use crate::evaluate::evaluate;
use crate::generate::Generator;
use crate::graph::Graph;
use crate::print::{REWRITES, Rewrite};
use crate::session::{Layout, Session, Setup, Step};
use crate::shrink::{self, Case};

pub const QUERIES_PER_SEED: u64 = 100;
/// So many of the last queries mostly count the matches of a tree.
const COUNTED_TREES: u64 = 6;
const WRITE_PERCENT: usize = 4;
/// The share of the reads that are a chain from a key.
const CHAIN_PERCENT: usize = 6;
/// Of the queries that return no row, only so many are sent.
const EMPTY_PERCENT: usize = 15;

#[derive(Default)]
pub struct Counts {
    pub queries: u64,
    pub writes: u64,
    /// Queries whose answer has rows.
    pub with_rows: u64,
    /// Queries that went to both spaces.
    pub on_both: u64,
}

/// What is checked besides the answers of one partition.
#[derive(Clone, Copy)]
pub struct Checks {
    /// The share of the reads that go to the second space too.
    pub spread_percent: usize,
    pub compares_work: bool,
}

/// Fails with the description of a shrunken case.
pub fn run(
    cluster: &Cluster,
    seed: u64,
    checks: Checks,
    counts: &mut Counts,
) -> Result<(), String> {
    let mut generator = Generator::new(seed);
    let (setup, graph) = (draw_setup(&mut generator), generator.graph());
    let mut case = Case {
        setup,
        graph,
        steps: Vec::new(),
    };
    let mut session = match Session::open(cluster, setup, &case.graph) {
        Ok(session) => session,
        Err(failure) => return Err(shrink::report(cluster, case.clone(), case.graph, failure)),
    };
    case.graph.numbers.clone_from(&session.graph.numbers);
    for number in 0..QUERIES_PER_SEED {
        let writes = generator.percent(WRITE_PERCENT);
        let (query, outcome) = loop {
            let query = match writes {
                true => generator.write(),
                false if number + COUNTED_TREES >= QUERIES_PER_SEED && generator.percent(90) => {
                    generator.counted_tree()
                }
                false if generator.percent(CHAIN_PERCENT) => generator.chain_from_key(),
                false => generator.read(),
            };
            if let Ok(outcome) = evaluate(&query, &session.graph)
                && outcome
                    .1
                    .as_ref()
                    .is_none_or(|it| is_alike(it, &case.graph))
                && (!outcome.0.is_empty()
                    || writes && query.columns().is_empty()
                    || generator.percent(EMPTY_PERCENT))
            {
                break (query, outcome);
            }
        };
        let mut sends = draw_sends(&mut generator);
        if !generator.percent(checks.spread_percent) && !writes {
            sends.truncate(1);
        }
        let step = Step {
            query,
            sends,
            compares_work: checks.compares_work,
        };
        counts.queries += 1;
        counts.writes += u64::from(writes);
        counts.with_rows += u64::from(!outcome.0.is_empty());
        counts.on_both += u64::from(step.sends.len() > 1);
        let before = writes.then(|| session.graph.clone());
        let checked = session.check(&step, outcome);
        case.steps
            .extend((writes || checked.is_err()).then_some(step));
        if let Err(failure) = checked {
            let reached = before.unwrap_or_else(|| session.graph.clone());
            return Err(shrink::report(cluster, case, reached, failure));
        }
    }
    Ok(())
}

fn draw_setup(generator: &mut Generator) -> Setup {
    Setup {
        partitions: generator.pick(&[1, 2, 3, 3, 3, 3, 4, 5]),
        replicas: generator.pick(&[1, 1, 1, 1, 1, 1, 2, 3]),
        is_scoped: generator.percent(10),
        declares_indexes: generator.percent(40),
        is_imported: generator.percent(60),
    }
}

/// One for each space. Either is rewritten, or both are.
fn draw_sends(generator: &mut Generator) -> Vec<(Layout, Vec<Rewrite>)> {
    let layouts = [
        Layout::OnePartition,
        generator.pick(&[Layout::Spread, Layout::Outside]),
    ];
    let plain = generator.below(3);
    let sends = layouts.into_iter().enumerate().map(|(at, layout)| {
        (
            layout,
            Vec::from_iter(
                REWRITES
                    .into_iter()
                    .filter(|_| at != plain && generator.percent(25)),
            ),
        )
    });
    sends.collect()
}

/// Whether writes have kept a graph between half and twice its first size.
fn is_alike(graph: &Graph, first: &Graph) -> bool {
    let sizes = |it: &Graph| [it.nodes.len(), it.relationships.len()];
    (sizes(graph).into_iter().zip(sizes(first)))
        .all(|(now, first)| (first / 2..=2 * first).contains(&now))
}
