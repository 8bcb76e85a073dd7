//! PageRank that passes on changes, in whole units.
//!
//! Each node has a *residual*: the part of its score that it has not passed on yet. A round passes on whole multiples of
//! a unit that shrinks with the residuals, and the remainder waits. So the sums at a target are small integers, which
//! combine in any order and travel in about two bytes, and yet nothing is lost to rounding.

use super::rows::{Handles, Kind, NodeRows, put_scores};
use super::wire::{SUM_BYTES_MAX, add_sums, put_sums};
use super::worker::{Links, Outbox};
use super::{Key, Order, Shards, Top, Totals, Ways, connect};
use crate::Result;
use crate::algorithms::graph::invalid_weight;
use crate::algorithms::page_rank::{SWEEPS_MAX, no_convergence};
use crate::algorithms::{Meter, PageRank};

/// The remainders of a round are at most the residuals times the probability of a restart, divided by this.
const REMAINDER_DIVISOR: f64 = 32.0;
/// The residuals are at most so many units. They can double in a round, and still no sum overflows.
const UNITS_MAX: f64 = (1_u64 << 60) as f64;
/// A lower tolerance changes no score that a sum of scores can tell from 0, and the unit must not underflow.
const TOLERANCE_MIN: f64 = 1e-30;
const SOURCES_PER_ROUND: usize = 1 << 16;
const EDGES_PER_REPORT: usize = 1 << 16;

pub(crate) struct Settings {
    pub damping: f64,
    pub tolerance: f64,
    pub ways: Ways,
    /// Ascending and distinct. Empty for all nodes.
    pub sources: Vec<Key>,
    pub top: Option<Top>,
}

impl Settings {
    pub fn new(walk: &PageRank, ways: Ways, mut sources: Vec<Key>, top: Option<Top>) -> Self {
        sources.sort_unstable();
        sources.dedup();
        Self {
            damping: walk.damping,
            tolerance: walk.tolerance,
            ways,
            sources,
            top,
        }
    }
}

/// Tells the shards at which nodes walks restart. Returns whether they have all of them.
pub(super) fn mark_sources(
    shards: &mut dyn Shards,
    sources: &[Key],
    meter: &mut dyn Meter,
) -> Result<bool> {
    let mut found = 0;
    for keys in sources.chunks(SOURCES_PER_ROUND) {
        found += shards.step(&Order::Restart(keys.to_vec()), meter)?[0];
    }
    Ok(found == sources.len() as i64)
}

/// `None` if a source is not in the graph.
pub(crate) fn page_rank<'a>(
    (mut shards, handles): (Box<dyn Shards + 'a>, Handles<'a>),
    settings: &Settings,
    meter: &mut dyn Meter,
) -> Result<Option<NodeRows<'a>>> {
    let has_sources = mark_sources(&mut *shards, &settings.sources, meter)?;
    let census = connect(&mut *shards, settings.ways, meter)?;
    if census.has_invalid_weights {
        return Err(invalid_weight());
    }
    if !has_sources {
        return Ok(None);
    }
    let (is_weighted, is_personal) = (census.is_weighted, !settings.sources.is_empty());
    shards.step(
        &Order::Rank {
            is_weighted,
            is_personal,
        },
        meter,
    )?;
    let sources = match is_personal {
        true => settings.sources.len() as f64,
        false => census.nodes.max(1) as f64,
    };
    // The remainders of all nodes are less than so many units.
    let slack = (census.nodes + if is_weighted { 0 } else { census.edges }).max(1) as f64;
    // A weighted edge drops the fraction of a unit, so there the unit is as small as it can be.
    let units = match is_weighted {
        true => UNITS_MAX,
        false => UNITS_MAX.min(REMAINDER_DIVISOR * slack / (1.0 - settings.damping)),
    };
    let (mut gain, mut restart, mut residuals) = (0.0, 1.0 / sources, 1.0);
    for _ in 0..SWEEPS_MAX {
        let unit = residuals / units;
        let [passed, followed, ..] = shards.step(
            &Order::Push {
                gain,
                restart,
                unit,
            },
            meter,
        )?;
        residuals = (passed as f64 + slack) * unit;
        if residuals <= settings.tolerance.max(TOLERANCE_MIN) {
            shards.step(&Order::Scores(settings.top), meter)?;
            return NodeRows::new((shards, handles), Kind::Scores, census.nodes, meter).map(Some);
        }
        gain = settings.damping * unit;
        // What follows an edge does not restart. This keeps the sum of the scores at 1.
        restart = -gain * followed as f64 / sources;
    }
    Err(no_convergence())
}

pub(super) struct Ranks {
    /// How many shares a node passes on: one for each edge, or with weights one for all. 0 if it has no edge to follow.
    degrees: Vec<u32>,
    scores: Vec<f64>,
    residuals: Vec<f64>,
    /// In units.
    shares: Vec<i64>,
    /// By slot: the units that have arrived.
    sums: Vec<i64>,
    /// `None` for all nodes.
    sources: Option<Vec<u32>>,
    /// Whether other shards have sent sums yet.
    has_sent: bool,
}

impl Ranks {
    pub fn new(
        links: &mut Links,
        is_weighted: bool,
        is_personal: bool,
        meter: &mut dyn Meter,
    ) -> Result<Self> {
        let count = links.shard.keys.len();
        // The messages of two rounds are kept.
        let message_bytes = 2 * (links.slots - count) * SUM_BYTES_MAX;
        meter.charge(count * (4 + 3 * 8) + links.slots * 8 + message_bytes)?;
        meter.work(links.shard.edges.sources.len())?;
        let mut degrees = vec![0_u32; count];
        if is_weighted {
            divide_weights(links, &mut degrees, meter)?;
        } else {
            (links.shard.edges.sources.iter()).for_each(|it| degrees[*it as usize] += 1);
        }
        Ok(Self {
            degrees,
            scores: vec![0.0; count],
            residuals: vec![0.0; count],
            shares: vec![0; count],
            sums: vec![0; links.slots],
            sources: is_personal.then(|| std::mem::take(&mut links.sources)),
            has_sent: false,
        })
    }

    pub fn receive(&mut self, links: &Links, inbox: &[&[u8]]) -> Result<()> {
        if !self.has_sent {
            return Ok(());
        }
        (inbox.iter().zip(&links.inlets))
            .try_for_each(|(message, inlets)| add_sums(message, inlets, &mut self.sums))
    }

    /// Reports the units that are passed on, whatever their signs, and the sum of those that follow an edge.
    pub fn update(&mut self, gain: f64, restart: f64, unit: f64) -> Totals {
        for source in self.sources.iter().flatten() {
            self.scores[*source as usize] += restart;
            self.residuals[*source as usize] += restart;
        }
        let everywhere = if self.sources.is_none() { restart } else { 0.0 };
        let count = self.degrees.len();
        let (scores, residuals) = (&mut self.scores[..count], &mut self.residuals[..count]);
        let (shares, sums) = (&mut self.shares[..count], &mut self.sums[..count]);
        let (mut passed, mut followed) = (0_i64, 0_i64);
        for (node, degree) in self.degrees.iter().enumerate() {
            let arrived = std::mem::take(&mut sums[node]) as f64 * gain + everywhere;
            let (residual, parts) = (residuals[node] + arrived, (*degree).max(1));
            let step = unit * f64::from(parts);
            let share = (residual / step) as i64;
            scores[node] += arrived;
            (residuals[node], shares[node]) = (residual - share as f64 * step, share);
            passed += share.abs() * i64::from(parts);
            followed += share * i64::from(*degree);
        }
        [passed, followed, 0, 0]
    }

    pub fn send(&mut self, links: &Links, outbox: &mut Outbox, meter: &dyn Meter) -> Result<()> {
        let (edges, shares, sums) = (&links.shard.edges, &self.shares[..], &mut self.sums[..]);
        for start in (0..edges.sources.len()).step_by(EDGES_PER_REPORT) {
            let range = start..edges.sources.len().min(start + EDGES_PER_REPORT);
            meter.work(range.len())?;
            let ends = edges.sources[range.clone()]
                .iter()
                .zip(&edges.targets[range.clone()]);
            if let Some(fractions) = edges.weights.get(range) {
                for ((source, target), fraction) in ends.zip(fractions) {
                    sums[*target as usize] += (shares[*source as usize] as f64 * fraction) as i64;
                }
            } else {
                for (source, target) in ends {
                    sums[*target as usize] += shares[*source as usize];
                }
            }
        }
        for (outlets, message) in links.outlets.iter().zip(outbox) {
            outlets
                .iter()
                .for_each(|it| put_sums(&sums[it.clone()], message));
        }
        sums[shares.len()..].fill(0);
        self.has_sent = true;
        meter.work(sums.len())
    }

    pub fn result(
        &mut self,
        links: &Links,
        top: Option<Top>,
        meter: &mut dyn Meter,
    ) -> Result<Vec<u8>> {
        // Changes have either sign, so a score within the tolerance of 0 may be below it.
        (self.scores.iter_mut()).for_each(|it| *it = if *it > 0.0 { *it } else { 0.0 });
        put_scores(&links.shard, &self.scores, top, meter)
    }
}

/// Replaces each weight by its fraction of all that leave its source. That sum is of integers, so it has no order.
fn divide_weights(links: &mut Links, degrees: &mut [u32], meter: &mut dyn Meter) -> Result<()> {
    let edges = &mut links.shard.edges;
    let missing = edges.sources.len() - edges.weights.len();
    meter.charge(missing * 8 + degrees.len() * (8 + 16))?;
    edges.weights.resize(edges.sources.len(), 1.0);
    let sources = edges.sources.iter().map(|it| *it as usize);
    let (mut largest, mut totals) = (vec![0.0_f64; degrees.len()], vec![0_u128; degrees.len()]);
    for (source, weight) in sources.clone().zip(&edges.weights) {
        largest[source] = largest[source].max(*weight);
    }
    for (source, weight) in sources.clone().zip(&mut edges.weights) {
        if *weight > 0.0 {
            *weight = *weight / largest[source] * UNITS_MAX;
            totals[source] += u128::from(*weight as u64);
            degrees[source] = 1;
        }
    }
    let mut outflows = largest;
    for (outflow, total) in outflows.iter_mut().zip(totals) {
        *outflow = total.max(1) as f64;
    }
    (sources.zip(&mut edges.weights)).for_each(|(source, weight)| *weight /= outflows[source]);
    Ok(())
}
