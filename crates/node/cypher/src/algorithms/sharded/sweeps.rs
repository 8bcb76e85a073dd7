//! The default PageRank on shards, with the bits that [`page_rank`](crate::algorithms::page_rank) gives.
//!
//! A sweep visits all nodes in one order, uses each new score at once, and adds floats in that order. So the order is
//! cut into *blocks* of equal size, and each moves to one shard, its *host*. The hosts take turns. Each reads the shares
//! that have changed since its last turn, sweeps its next block, and hands the running sums on.

use std::ops::Range;

use engram_types::planted::{Limit, limit};

use super::parcels::unpack;
use super::places::{Cut, Division, NODE_SIZE};
use super::ranks::{Settings, mark_sources};
use super::rows::{Handles, Kind, NodeRows, put_scores};
use super::wire::{Packed, Reader, items, malformed, put_array};
use super::worker::{Links, Outbox};
use super::{Order, Shards, Top, Totals, Ways, connect};
use crate::Result;
use crate::algorithms::graph::invalid_weight;
use crate::algorithms::page_rank::{SWEEPS_MAX, Sums, Walk, no_convergence};
use crate::algorithms::{Meter, NONE};
use crate::store::too_many_nodes;

/// A turn fetches a message from each host, and its block has about so many edges for each message. So a small graph has
/// fewer hosts, and a large one has more blocks.
const SIZE_PER_MESSAGE: Limit<u64> = limit(1 << 15, 8);
/// No sum of weights up to this one overflows.
const WEIGHT_MAX: f64 = 1e280;
/// A number in a shard, and a score.
const SCORE_BYTES: usize = u32::BYTES + f64::BYTES;

/// What every shard must know before it sends its nodes to their hosts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Setup {
    pub division: Division,
    pub damping: f64,
    /// Of a node at which walks restart.
    pub restart_part: f64,
    pub is_weighted: bool,
    pub is_personal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Turn {
    pub division: Division,
    pub block: u32,
    /// The score that restarts. `None` in the first pass, which only adds that up and publishes the first shares.
    pub restarts: Option<f64>,
    /// Of the blocks before this one.
    pub sums: Sums,
}

impl Turn {
    pub fn host(&self) -> usize {
        self.division.host(self.block as usize)
    }
}

/// Reports the nodes, the edges, and whether the sum of the weights might overflow.
pub(super) fn measure(links: &Links) -> Totals {
    let (nodes, edges) = (links.shard.keys.len(), &links.shard.edges);
    let may_overflow = edges.weights.iter().any(|it| *it > WEIGHT_MAX);
    [
        nodes as i64,
        edges.targets.len() as i64,
        may_overflow.into(),
        0,
    ]
}

/// `None` if the graph should be gathered: it is too small for two hosts, or only one sum of all its weights can tell
/// whether they are too large.
pub(crate) fn divide(
    shards: &mut dyn Shards,
    ways: Ways,
    meter: &mut dyn Meter,
) -> Result<Option<Division>> {
    let [nodes, edges, may_overflow, _] = shards.step(&Order::Measure, meter)?.map(|it| it as u64);
    let size = nodes * NODE_SIZE + edges * (u64::from(ways.forward) + u64::from(ways.backward));
    let hosts = (size / SIZE_PER_MESSAGE.get()).isqrt();
    if hosts < 2 || may_overflow > 0 {
        return Ok(None);
    }
    let hosts = hosts.min(shards.count() as u64);
    Ok(Some(Division {
        hosts: hosts as u32,
        laps: (size / (hosts * hosts * SIZE_PER_MESSAGE.get())) as u32,
    }))
}

/// The edges of the shards are ordered where they have weights. `None` if a source is not in the graph.
pub(crate) fn swept_page_rank<'a>(
    (mut shards, handles): (Box<dyn Shards + 'a>, Handles<'a>),
    division: Division,
    settings: &Settings,
    meter: &mut dyn Meter,
) -> Result<Option<NodeRows<'a>>> {
    let has_sources = mark_sources(&mut *shards, &settings.sources, meter)?;
    let census = connect(&mut *shards, settings.ways, meter)?;
    if census.nodes >= NONE as usize {
        return Err(too_many_nodes());
    }
    if census.has_invalid_weights {
        return Err(invalid_weight());
    }
    if !has_sources {
        return Ok(None);
    }
    let is_personal = !settings.sources.is_empty();
    let sources = if is_personal {
        settings.sources.len()
    } else {
        census.nodes
    };
    let setup = Setup {
        division,
        damping: settings.damping,
        restart_part: 1.0 / sources as f64,
        is_weighted: census.is_weighted,
        is_personal,
    };
    for order in [
        Order::Tally(setup),
        Order::Deal,
        Order::Sort,
        Order::Place,
        Order::Publish,
        Order::Pack,
        Order::Unpack,
        Order::Subscribe,
    ] {
        shards.step(&order, meter)?;
    }
    let mut sums = pass(&mut *shards, division, None, meter)?;
    for _ in 0..SWEEPS_MAX {
        sums = pass(&mut *shards, division, Some(sums.restarts), meter)?;
        if sums.has_converged(settings.tolerance) {
            shards.step(&Order::Return { total: sums.total }, meter)?;
            shards.step(&Order::Collect(settings.top), meter)?;
            return NodeRows::new((shards, handles), Kind::Scores, census.nodes, meter).map(Some);
        }
    }
    Err(no_convergence())
}

/// Gives each block its turn.
fn pass(
    shards: &mut dyn Shards,
    division: Division,
    restarts: Option<f64>,
    meter: &mut dyn Meter,
) -> Result<Sums> {
    let mut sums = Sums::default();
    for block in 0..division.blocks() as u32 {
        let turn = Turn {
            division,
            block,
            restarts,
            sums,
        };
        // A round includes the shards that host nothing, which keeps their snapshots alive.
        let is_last = turn.host() + 1 == division.hosts as usize;
        let end = if is_last {
            shards.count()
        } else {
            turn.host() + 1
        };
        let totals = shards.step_some(turn.host()..end, &Order::Turn(turn), meter)?;
        let [changes, total, restarts, _] = totals.map(|it| f64::from_bits(it as u64));
        sums = Sums {
            changes,
            total,
            restarts,
        };
    }
    Ok(sums)
}

/// The blocks that one shard sweeps. One method for each round, in their order.
pub(super) struct Host {
    cut: Cut,
    division: Division,
    walk: Walk,
    /// By seat: the node's shard, and its number there.
    homes: Vec<(u32, u32)>,
    /// For each block of another host, the slots that its message fills.
    inlets: Vec<Range<usize>>,
    /// By host and lap: the seats whose shares that host reads.
    outlets: Vec<Vec<Vec<u32>>>,
}

impl Host {
    /// Asks the other hosts for the shares of the nodes at which its edges start.
    pub fn new(
        (own, cut, setup): (usize, Cut, &Setup),
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<Self> {
        let unpacked = unpack((own, &cut, setup), inbox, meter)?;
        let (count, foreign) = (unpacked.homes.len(), &unpacked.foreign_seats);
        meter.charge(count * Walk::NODE_BYTES + foreign.len() * (f64::BYTES + u32::BYTES))?;
        for (block, slots) in unpacked.foreign_slots.iter().enumerate() {
            let seats = &foreign[slots.start.saturating_sub(count)..][..slots.len()];
            put_array(seats, &mut outbox[setup.division.host(block)]);
        }
        let (slots, start) = (count + foreign.len(), |seat: usize| unpacked.starts[seat]);
        Ok(Self {
            cut,
            division: setup.division,
            walk: Walk::new(unpacked.incoming, slots, start, setup.damping, meter)?,
            homes: unpacked.homes,
            inlets: unpacked.foreign_slots,
            outlets: Vec::new(),
        })
    }

    pub fn subscribe(&mut self, inbox: &[&[u8]], meter: &mut dyn Meter) -> Result<()> {
        for message in inbox.iter().take(self.division.hosts as usize) {
            let (mut from, mut laps) = (Reader(message), Vec::new());
            meter.charge(message.len())?;
            for _ in 0..self.division.laps {
                laps.push(Vec::from_iter(items::<u32>(from.array::<u32>()?)));
            }
            if laps
                .iter()
                .flatten()
                .any(|it| *it as usize >= self.homes.len())
            {
                return Err(malformed());
            }
            // The messages of two rounds are kept while a third is written.
            let longest = laps.iter().map(Vec::len).max().unwrap_or(0);
            meter.charge(laps.len().min(3) * longest * f64::BYTES)?;
            self.outlets.push(laps);
        }
        Ok(())
    }

    /// Reports the bits of the sums. A message has the number of a block and then shares, or is empty.
    pub fn take_turn(
        &mut self,
        turn: &Turn,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &dyn Meter,
    ) -> Result<Totals> {
        for message in inbox.iter().filter(|it| !it.is_empty()) {
            let mut from = Reader(message);
            let slots = self.inlets.get(from.one::<u32>()? as usize);
            let slots = slots.filter(|it| it.len() * f64::BYTES == from.0.len());
            let shares = &mut self.walk.shares[slots.ok_or_else(malformed)?.clone()];
            (shares.iter_mut().zip(items::<f64>(from.0))).for_each(|(it, share)| *it = share);
        }
        let seats = self.cut.seats(turn.block as usize);
        let seats = seats
            .filter(|_| turn.division == self.division)
            .ok_or_else(malformed)?;
        let sums = match turn.restarts {
            Some(restarts) => self.walk.sweep(seats, restarts, turn.sums, meter)?,
            None => self.walk.first_sums(seats, turn.sums),
        };
        let (lap, shares) = (
            (turn.block / self.division.hosts) as usize,
            &self.walk.shares[..],
        );
        for (outlets, message) in self.outlets.iter().zip(outbox) {
            let seats = &outlets[lap];
            if !seats.is_empty() {
                *message = vec![0; u32::BYTES + seats.len() * f64::BYTES];
                let (block, rest) = message.split_at_mut(u32::BYTES);
                block.copy_from_slice(&turn.block.to_le_bytes());
                for (bytes, seat) in rest
                    .as_chunks_mut::<{ f64::BYTES }>()
                    .0
                    .iter_mut()
                    .zip(seats)
                {
                    bytes.copy_from_slice(&shares[*seat as usize].to_le_bytes());
                }
            }
        }
        Ok([sums.changes, sums.total, sums.restarts, 0.0].map(|it| it.to_bits() as i64))
    }

    /// Sends each score to the shard of its node.
    pub fn return_scores(
        &self,
        total: f64,
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        meter.charge(self.homes.len() * SCORE_BYTES)?;
        meter.work(self.homes.len())?;
        for ((home, node), score) in self.homes.iter().zip(&self.walk.scores) {
            let message = outbox.get_mut(*home as usize).ok_or_else(malformed)?;
            node.put(message);
            (score / total).put(message);
        }
        Ok(())
    }
}

/// The shard's result, from the messages of [`Host::return_scores`].
pub(super) fn collect(
    links: &Links,
    inbox: &[&[u8]],
    top: Option<Top>,
    meter: &mut dyn Meter,
) -> Result<Vec<u8>> {
    let count = links.shard.keys.len();
    if inbox.iter().map(|it| it.len()).sum::<usize>() != count * SCORE_BYTES {
        return Err(malformed());
    }
    meter.charge(count * f64::BYTES)?;
    meter.work(count)?;
    let mut scores = vec![0.0; count];
    for bytes in inbox
        .iter()
        .flat_map(|it| it.as_chunks::<SCORE_BYTES>().0.iter())
    {
        let (node, score) = bytes.split_at(u32::BYTES);
        *scores
            .get_mut(u32::of(node) as usize)
            .ok_or_else(malformed)? = f64::of(score);
    }
    put_scores(&links.shard, &scores, top, meter)
}
