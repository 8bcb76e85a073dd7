//! A spread on one partition, without messages: the oracle, and the same on arrays.

use super::crew::{Alone, Crew};
use super::engine::{Engine, Outgoing};
use super::outcome::{Activated, HopStats, SpreadOutcome, Trace, edges_followed};
use super::parameters::{SpreadParameters, SpreadParametersError};
use super::wire::{Arrival, ReportEnd};
use super::{Adjacency, OutEdge};
use crate::limits;
use crate::types::{EdgeContext, MemoryHash, MemoryId, SlotRange};

/// Why a spread failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpreadError<E> {
    #[error(transparent)]
    Parameters(#[from] SpreadParametersError),
    #[error("the spread has {actual} seeds; at most {max} are allowed", max = limits::SEEDS_MAX)]
    TooManySeeds { actual: usize },
    /// RESOURCE_EXHAUSTED: what was complete is in `complete`.
    #[error("the spread exceeded the limit on activated memories after hop {hop}")]
    TooManyActivated {
        hop: u32,
        complete: Box<SpreadOutcome>,
    },
    #[error("one hop reaches more than {max} memories", max = limits::SPREAD_TARGETS_MAX)]
    TooManyTargets,
    #[error("reading the graph failed")]
    Adjacency(E),
}

/// An adjacency without its arrays and its other quick ways.
struct OneByOne<'a, A>(&'a A);

impl<A: Adjacency> Adjacency for OneByOne<'_, A> {
    type Error = A::Error;

    fn resolve(&self, memory: MemoryHash) -> Result<bool, A::Error> {
        self.0.resolve(memory)
    }

    fn out_edges(&self, memory: MemoryHash, sink: &mut Vec<OutEdge>) -> Result<(), A::Error> {
        self.0.out_edges(memory, sink)
    }

    fn id(&self, memory: MemoryHash) -> Result<MemoryId, A::Error> {
        self.0.id(memory)
    }

    fn pinned(&self) -> EdgeContext {
        self.0.pinned()
    }
}

/// Spreads from `seeds` (amounts of [`super::ONE`] per 1.0; repeated seeds add up) over the whole
/// graph behind `adjacency`: the oracle, which reads it memory by memory.
///
/// # Errors
/// Parameters out of range, too many seeds or active memories, or a failing adjacency.
pub fn spread<A: Adjacency>(
    adjacency: &A,
    parameters: &SpreadParameters,
    seeds: &[(MemoryHash, u64)],
) -> Result<SpreadOutcome, SpreadError<A::Error>> {
    run(&OneByOne(adjacency), parameters, seeds, &Alone)
}

/// As [`spread`], bit by bit, on arrays where the adjacency has them and no paths are asked for.
///
/// # Errors
/// As [`spread`].
pub fn run<A: Adjacency>(
    adjacency: &A,
    parameters: &SpreadParameters,
    seeds: &[(MemoryHash, u64)],
    crew: &dyn Crew,
) -> Result<SpreadOutcome, SpreadError<A::Error>> {
    let (mut engine, hops, end) = hop_by_hop(adjacency, parameters, seeds, crew)?;
    let seeds = seeds.iter().map(|(memory, _)| *memory);
    let outcome = outcome(adjacency, parameters, &mut engine, hops, seeds);
    let outcome = outcome.map_err(SpreadError::Adjacency)?;
    match end {
        ReportEnd::Complete => Ok(outcome),
        ReportEnd::TooManyActivated { hop } => Err(SpreadError::TooManyActivated {
            hop,
            complete: Box::new(outcome),
        }),
    }
}

/// What a spread did, before anything has a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activation {
    /// At most the query's limit: greatest total, then least hash.
    pub activated: Vec<(MemoryHash, u64)>,
    /// Memories activated in all.
    pub activated_total: u64,
    /// From hop 0; ends early when nothing was sent on.
    pub hops: Vec<HopStats>,
    pub end: ReportEnd,
}

/// As [`run`], without reading a name, paths or missing seeds: what it takes to spread.
///
/// # Errors
/// As [`spread`], but that too many active memories are told in the answer.
pub fn activate<A: Adjacency>(
    adjacency: &A,
    parameters: &SpreadParameters,
    seeds: &[(MemoryHash, u64)],
    crew: &dyn Crew,
) -> Result<Activation, SpreadError<A::Error>> {
    let (engine, hops, end) = hop_by_hop(adjacency, parameters, seeds, crew)?;
    Ok(Activation {
        activated: engine.top(parameters.limit),
        activated_total: engine.activated(),
        hops,
        end,
    })
}

/// The kernel after its last hop, what happened in each hop, and why no other followed.
type Ended = (Engine, Vec<HopStats>, ReportEnd);

fn hop_by_hop<A: Adjacency>(
    adjacency: &A,
    parameters: &SpreadParameters,
    seeds: &[(MemoryHash, u64)],
    crew: &dyn Crew,
) -> Result<Ended, SpreadError<A::Error>> {
    parameters.check()?;
    if seeds.len() > limits::SEEDS_MAX {
        return Err(SpreadError::TooManySeeds {
            actual: seeds.len(),
        });
    }
    let inject = |(target, amount): &(MemoryHash, u64)| Arrival {
        target: *target,
        amount: *amount,
        best: None,
    };
    let mut engine = Engine::new(adjacency.projected(), SlotRange::ALL, parameters);
    engine.take(seeds.iter().map(inject));
    let mut hops = Vec::with_capacity(parameters.hops as usize + 1);
    loop {
        let hop = hops.len() as u32;
        let sent = engine.process(adjacency, parameters, hop, (crew, drop::<Outgoing>))?;
        hops.push(sent.stats);
        if let Some(end) = parameters.end_after(hop, sent.kept, engine.activated()) {
            return Ok((engine, hops, end));
        }
    }
}

/// Those that do not resolve, once each, by hash.
pub(super) fn missing<A: Adjacency>(
    adjacency: &A,
    seeds: impl Iterator<Item = MemoryHash>,
) -> Result<Vec<MemoryHash>, A::Error> {
    let mut missing = Vec::new();
    for memory in seeds {
        if !adjacency.resolve(memory)? {
            missing.push(memory);
        }
    }
    missing.sort_unstable();
    missing.dedup();
    Ok(missing)
}

/// The answer of a kernel that has seen the whole graph.
pub(super) fn outcome<A: Adjacency>(
    adjacency: &A,
    parameters: &SpreadParameters,
    engine: &mut Engine,
    hops: Vec<HopStats>,
    seeds: impl Iterator<Item = MemoryHash>,
) -> Result<SpreadOutcome, A::Error> {
    let (mut trace, mut activated) = (Trace::default(), Vec::new());
    trace.extend(std::mem::take(&mut engine.trace));
    for (memory, total) in engine.top(parameters.limit) {
        let mut path = Vec::new();
        for step in trace.path(memory) {
            let id = adjacency.id(step.memory)?;
            path.push(step.named(id));
        }
        activated.push(Activated {
            memory,
            id: adjacency.id(memory)?,
            total,
            path,
        });
    }
    Ok(SpreadOutcome {
        activated,
        activated_total: engine.activated(),
        edges_followed: edges_followed(&hops),
        hops,
        missing_seeds: missing(adjacency, seeds)?,
    })
}
