//! One shard during an algorithm, and the rounds that connect it to the others.

use std::ops::Range;

use super::components::Forest;
use super::places::Places;
use super::ranks::Ranks;
use super::sweeps::{self, Host, Setup};
use super::wire::{Packed, Reader, items, malformed, put_all};
use super::{Edges, Key, Order, Shard, Totals, gather, parcels};
use crate::Result;
use crate::algorithms::{Meter, NONE};

/// A ghost's number, and its key and number in messages.
const GHOST_BYTES: usize = 4 + 16 + 4;
/// A turned edge with its weight, in arrays that double as they grow.
const TURNED_EDGE_BYTES: usize = 2 * 16;

/// For each shard a message. After the last round, the one at the shard's own number is its result.
pub type Outbox = Vec<Vec<u8>>;

pub struct Worker {
    links: Links,
    state: State,
}

enum State {
    Connecting,
    Ranking(Ranks),
    Uniting(Forest),
    Placing(Places, Setup),
    /// `None` in a shard that hosts no block.
    Sweeping(Option<Box<Host>>),
}

/// A shard, and how its slots correspond to the nodes of the others.
pub(super) struct Links {
    pub number: usize,
    pub shard: Shard,
    pub slots: usize,
    /// For each shard, the slots of its nodes here. The first range has the ghosts.
    pub outlets: Vec<Vec<Range<usize>>>,
    /// For each shard, the nodes here that its outlets stand for, or [`NONE`].
    pub inlets: Vec<Vec<u32>>,
    /// For each ghost, its number in its shard, or [`NONE`].
    pub ghost_numbers: Vec<u32>,
    /// If edges are followed backwards: how many at the start of the arrays are followed forwards.
    pub unturned: Option<usize>,
    /// The ascending nodes at which the walks of a personalised PageRank restart.
    pub sources: Vec<u32>,
}

impl Worker {
    pub fn new(number: usize, shard: Shard) -> Self {
        let (mut slots, mut outlets) = (shard.keys.len(), Vec::new());
        for ghosts in &shard.ghosts {
            outlets.push(Vec::from_iter(std::iter::once(slots..slots + ghosts.len())));
            slots += ghosts.len();
        }
        let links = Links {
            number,
            inlets: vec![Vec::new(); outlets.len()],
            shard,
            slots,
            outlets,
            ghost_numbers: Vec::new(),
            unturned: None,
            sources: Vec::new(),
        };
        Self {
            links,
            state: State::Connecting,
        }
    }

    /// `inbox` has what each shard has written for this one, where the order [reads](Order::reads) it.
    pub fn step(
        &mut self,
        order: &Order,
        inbox: &[&[u8]],
        meter: &mut dyn Meter,
    ) -> Result<(Totals, Outbox)> {
        let links = &mut self.links;
        let mut outbox = vec![Vec::new(); links.outlets.len()];
        let (mut totals, own) = (Totals::default(), links.number);
        match (order, &mut self.state) {
            (Order::Announce, State::Connecting) => links.announce(&mut outbox, meter)?,
            (Order::Locate, State::Connecting) => links.locate(inbox, &mut outbox, meter)?,
            (&Order::Connect { forward, backward }, State::Connecting) => {
                totals = links.connect(inbox, meter)?;
                if backward {
                    links.turn_edges(forward, &mut outbox, meter)?;
                }
            }
            (Order::Export, State::Connecting) => outbox[own] = gather::export(links, meter)?,
            (
                &Order::Rank {
                    is_weighted,
                    is_personal,
                },
                State::Connecting,
            ) => {
                links.take_edges(inbox, meter)?;
                self.state = State::Ranking(Ranks::new(links, is_weighted, is_personal, meter)?);
            }
            (Order::Restart(keys), State::Connecting) => {
                totals[0] = links.add_sources(keys, meter)? as i64;
            }
            (
                &Order::Push {
                    gain,
                    restart,
                    unit,
                },
                State::Ranking(ranks),
            ) => {
                ranks.receive(links, inbox)?;
                totals = ranks.update(gain, restart, unit);
                ranks.send(links, &mut outbox, meter)?;
            }
            (Order::Scores(top), State::Ranking(ranks)) => {
                outbox[own] = ranks.result(links, *top, meter)?;
            }
            (Order::Unite, State::Connecting) => {
                let mut forest = Forest::new(links, meter)?;
                totals[0] = forest.tell(&mut outbox);
                self.state = State::Uniting(forest);
            }
            (Order::Merge, State::Uniting(forest)) => {
                forest.merge(inbox, meter)?;
                totals[0] = forest.tell(&mut outbox);
            }
            (Order::Ask, State::Uniting(forest)) => {
                totals[0] = forest.ask(inbox, &mut outbox, meter)?
            }
            (Order::Answer, State::Uniting(forest)) => forest.answer(inbox, &mut outbox, meter)?,
            (Order::Roots, State::Uniting(forest)) => outbox[own] = forest.result(links, meter)?,
            _ => totals = self.step_sweeps(order, inbox, &mut outbox, meter)?,
        }
        Ok((totals, outbox))
    }

    /// The rounds of the default PageRank.
    fn step_sweeps(
        &mut self,
        order: &Order,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<Totals> {
        let (own, links) = (self.links.number, &mut self.links);
        match (order, &mut self.state) {
            (Order::Measure, State::Connecting) => return Ok(sweeps::measure(links)),
            (Order::Tally(setup), State::Connecting)
                if setup.division.hosts as usize <= outbox.len() =>
            {
                links.take_edges(inbox, meter)?;
                self.state = State::Placing(Places::tally(links, outbox, meter)?, *setup);
            }
            (Order::Deal, State::Placing(places, _)) => places.deal(links, inbox, outbox, meter)?,
            (Order::Sort, State::Placing(places, _)) => places.sort(inbox, outbox, meter)?,
            (Order::Place, State::Placing(places, setup)) => {
                places.place((own, setup.division), inbox, outbox, meter)?;
            }
            (Order::Publish, State::Placing(places, setup)) => {
                places.publish((links, setup.division), inbox, outbox, meter)?;
            }
            (Order::Pack, State::Placing(places, setup)) => {
                places.learn(links, inbox)?;
                parcels::pack(links, (places, setup), outbox, meter)?;
            }
            (Order::Unpack, State::Placing(places, setup)) => {
                let (cut, is_host) = (
                    std::mem::take(places).cut,
                    own < setup.division.hosts as usize,
                );
                let host = is_host.then(|| Host::new((own, cut, setup), inbox, outbox, meter));
                self.state = State::Sweeping(host.transpose()?.map(Box::new));
            }
            (Order::Subscribe, State::Sweeping(Some(host))) => host.subscribe(inbox, meter)?,
            (Order::Turn(turn), State::Sweeping(Some(host))) if turn.host() == own => {
                return host.take_turn(turn, inbox, outbox, meter);
            }
            (&Order::Return { total }, State::Sweeping(Some(host))) => {
                host.return_scores(total, outbox, meter)?;
            }
            (Order::Subscribe | Order::Turn(_) | Order::Return { .. }, State::Sweeping(None)) => {}
            (Order::Collect(top), State::Sweeping(host)) => {
                *host = None;
                outbox[own] = sweeps::collect(links, inbox, *top, meter)?;
            }
            _ => return Err(malformed()),
        }
        Ok(Totals::default())
    }
}

impl Links {
    /// The number of each of these ascending keys, or [`NONE`].
    pub fn numbers_of(&self, keys: impl Iterator<Item = Key>) -> Vec<u32> {
        let (own, mut at) = (&self.shard.keys, 0);
        let number = |key: Key| {
            let (rest, mut end) = (&own[at..], 4);
            while end < rest.len() && rest[end - 1] < key {
                end *= 2;
            }
            at += rest[..end.min(rest.len())].partition_point(|it| *it < key);
            if own.get(at) == Some(&key) {
                at as u32
            } else {
                NONE
            }
        };
        keys.map(number).collect()
    }

    /// The shard and the number of each ghost.
    pub fn ghosts(&self) -> impl Iterator<Item = (usize, u32)> {
        let homes = self.outlets.iter().enumerate();
        let homes = homes.flat_map(|(home, slots)| std::iter::repeat_n(home, slots[0].len()));
        homes.zip(self.ghost_numbers.iter().copied())
    }

    /// Returns how many of the keys the shard has.
    fn add_sources(&mut self, keys: &[Key], meter: &mut dyn Meter) -> Result<usize> {
        meter.charge(keys.len() * size_of::<u32>())?;
        let mut numbers = self.numbers_of(keys.iter().copied());
        numbers.retain(|it| *it != NONE);
        self.sources.extend(&numbers);
        Ok(numbers.len())
    }

    fn announce(&mut self, outbox: &mut Outbox, meter: &mut dyn Meter) -> Result<()> {
        meter.charge((self.slots - self.shard.keys.len()) * GHOST_BYTES)?;
        for (keys, message) in std::mem::take(&mut self.shard.ghosts).iter().zip(outbox) {
            put_all(keys, message);
        }
        Ok(())
    }

    fn locate(
        &mut self,
        inbox: &[&[u8]],
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        for (from, message) in inbox.iter().enumerate() {
            let keys = items::<Key>(message);
            meter.charge(keys.len() * 2 * u32::BYTES)?;
            meter.work(keys.len())?;
            self.inlets[from] = self.numbers_of(keys);
            put_all(&self.inlets[from], &mut outbox[from]);
        }
        Ok(())
    }

    /// Reports the nodes, the edges, whether a weight is not 1, and whether one is invalid.
    fn connect(&mut self, inbox: &[&[u8]], meter: &mut dyn Meter) -> Result<Totals> {
        for (message, slots) in inbox.iter().zip(&self.outlets) {
            if message.len() != slots[0].len() * u32::BYTES {
                return Err(malformed());
            }
            self.ghost_numbers.extend(items::<u32>(message));
        }
        let (count, edges) = (self.shard.keys.len(), &mut self.shard.edges);
        meter.work(edges.targets.len())?;
        if self.ghost_numbers.contains(&NONE) {
            let exists = |target: &u32| {
                let ghost = (*target as usize).checked_sub(count);
                ghost.is_none_or(|it| self.ghost_numbers[it] != NONE)
            };
            retain_by(&mut edges.sources, edges.targets.iter().map(exists));
            retain_by(&mut edges.weights, edges.targets.iter().map(exists));
            retain_by(&mut edges.relations, edges.targets.iter().map(exists));
            edges.targets.retain(exists);
        }
        if edges.weights.iter().all(|it| *it == 1.0) {
            edges.weights = Vec::new();
        }
        let is_invalid = |weight: &f64| !weight.is_finite() || *weight < 0.0;
        Ok([
            count as i64,
            edges.targets.len() as i64,
            (!edges.weights.is_empty()).into(),
            edges.weights.iter().any(is_invalid).into(),
        ])
    }

    /// Gives each edge, turned around, to the shard of its target. Its source becomes a further inlet from there.
    ///
    /// A message says whether it has weights. Each edge then has the position of its ghost, and of that inlet.
    fn turn_edges(
        &mut self,
        keeps: bool,
        outbox: &mut Outbox,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let (count, edges) = (self.shard.keys.len(), &mut self.shard.edges);
        meter.charge(edges.targets.len() * TURNED_EDGE_BYTES)?;
        meter.work(edges.targets.len())?;
        let (mut turned, mut added) = (Edges::default(), vec![Vec::new(); outbox.len()]);
        let has_weights = !edges.weights.is_empty();
        for (edge, (&source, &target)) in edges.sources.iter().zip(&edges.targets).enumerate() {
            let slot = target as usize;
            if slot < count {
                turned.push(target, source, edges.weight(edge));
                continue;
            }
            let home = self.outlets.partition_point(|it| it[0].end <= slot);
            let (message, inlets) = (&mut outbox[home], &mut added[home]);
            if inlets.is_empty() {
                message.push(has_weights.into());
            }
            if inlets.last() != Some(&source) {
                inlets.push(source);
            }
            ((slot - self.outlets[home][0].start) as u32).put(message);
            (inlets.len() as u32 - 1).put(message);
            if has_weights {
                edges.weights[edge].put(message);
            }
        }
        self.unturned = Some(if keeps { edges.targets.len() } else { 0 });
        if keeps {
            for edge in 0..turned.sources.len() {
                edges.push(
                    turned.sources[edge],
                    turned.targets[edge],
                    turned.weight(edge),
                );
            }
        } else {
            *edges = turned;
        }
        for (inlets, added) in self.inlets.iter_mut().zip(added) {
            inlets.extend(added);
        }
        Ok(())
    }

    /// Reads the messages of [`Self::turn_edges`].
    fn take_edges(&mut self, inbox: &[&[u8]], meter: &mut dyn Meter) -> Result<()> {
        for (sender, message) in inbox.iter().enumerate().filter(|it| !it.1.is_empty()) {
            let (mut from, first) = (Reader(message), self.slots);
            let has_weights = from.one::<u8>()? != 0;
            let count = from.0.len() / if has_weights { 16 } else { 8 };
            meter.charge(count * TURNED_EDGE_BYTES)?;
            meter.work(count)?;
            for _ in 0..count {
                let source = self.inlets[sender].get(from.one::<u32>()? as usize);
                let source = *source.filter(|it| **it != NONE).ok_or_else(malformed)?;
                let slot = first + from.one::<u32>()? as usize;
                let weight = if has_weights { from.one()? } else { 1.0 };
                let target = u32::try_from(slot).map_err(|_| malformed())?;
                self.shard.edges.push(source, target, weight);
                self.slots = self.slots.max(slot + 1);
            }
            self.outlets[sender].push(first..self.slots);
        }
        Ok(())
    }
}

fn retain_by<T>(items: &mut Vec<T>, mut keeps: impl Iterator<Item = bool>) {
    items.retain(|_| keeps.next() == Some(true));
}
