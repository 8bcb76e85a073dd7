//! Moves each node of the default PageRank, and the edges that end at it, to the host of its block.
//!
//! What must hold: a node's edges leave it, and arrive at it, in the order that they have in a [`Graph`] of all nodes.
//! Sums of floats depend on both.

use std::ops::Range;

use super::Edges;
use super::places::{Cut, Places};
use super::sweeps::Setup;
use super::wire::{Packed, Reader, items, malformed, put_array};
use super::worker::{Links, Outbox};
use crate::Result;
use crate::algorithms::page_rank::{Start, fraction};
use crate::algorithms::{Graph, Meter, NONE};

/// A seat, a number in the shard, and a [`Start`].
const NODE_BYTES: usize = 2 * u32::BYTES + 2 * f64::BYTES;
/// A number, a place, and how many edges it has in the parcel.
const SOURCE_BYTES: usize = 3 * u32::BYTES;
const NODES_PER_REPORT: usize = 1024;

/// What one shard has for one host.
struct Parcel {
    nodes: Vec<u8>,
    sources: Vec<[u32; 3]>,
    /// Seats.
    targets: Vec<u32>,
    /// Empty without weights.
    fractions: Vec<f64>,
}

/// Takes the shard's edges.
pub(super) fn pack(
    links: &mut Links,
    (placed, setup): (&Places, &Setup),
    outbox: &mut Outbox,
    meter: &mut dyn Meter,
) -> Result<()> {
    let (count, mut edges) = (
        links.shard.keys.len(),
        std::mem::take(&mut links.shard.edges),
    );
    if let Some(unturned) = links.unturned {
        edges = in_order(&edges, unturned, &placed.numbers, meter)?;
    }
    let hosts = setup.division.hosts as usize;
    let edge_bytes = u32::BYTES + usize::from(setup.is_weighted) * f64::BYTES;
    let sources_max = edges.targets.len().min(count * hosts);
    let bytes = count * NODE_BYTES + sources_max * SOURCE_BYTES + edges.targets.len() * edge_bytes;
    meter.charge(links.slots * 8 + 2 * bytes)?;
    let seats = Vec::from_iter(placed.places.iter().map(|it| match placed.cut.locate(*it) {
        Some((block, seat)) => (setup.division.host(block) as u32, seat),
        None => (NONE, NONE),
    }));
    // Room for an equal part spares most of the copying as the arrays grow.
    let part = edges.targets.len() / hosts;
    let parcel = |_| Parcel {
        nodes: Vec::with_capacity(count / hosts * NODE_BYTES * 9 / 8),
        sources: Vec::with_capacity(part.min(count)),
        targets: Vec::with_capacity(part * 9 / 8),
        fractions: Vec::new(),
    };
    let mut parcels = Vec::from_iter((0..hosts).map(parcel));
    let mut restarting = links.sources.iter().peekable();
    let (mut leaving, mut reported) = (0..0, 0);
    for node in 0..count as u32 {
        let rest = edges.sources[leaving.end..].iter();
        leaving = leaving.end..leaving.end + rest.take_while(|it| **it == node).count();
        if (node as usize).is_multiple_of(NODES_PER_REPORT) {
            meter.work(NODES_PER_REPORT.min(count) + leaving.end - reported)?;
            reported = leaving.end;
        }
        let outflow = match setup.is_weighted {
            true => leaving.clone().map(|it| edges.weight(it)).sum(),
            false => leaving.len() as f64,
        };
        let restarts = !setup.is_personal || restarting.next_if_eq(&&node).is_some();
        let restart_part = if restarts { setup.restart_part } else { 0.0 };
        let start = Start::new(restart_part, outflow, setup.is_weighted, setup.damping);
        let (host, seat) = seats[node as usize];
        let nodes = &mut parcels.get_mut(host as usize).ok_or_else(malformed)?.nodes;
        [seat, node].iter().for_each(|it| it.put(nodes));
        [start.restart_part, start.factor]
            .iter()
            .for_each(|it| it.put(nodes));
        let (number, place) = (placed.numbers[node as usize], placed.places[node as usize]);
        for edge in leaving.clone() {
            let (host, seat) = seats[edges.targets[edge] as usize];
            let parcel = parcels.get_mut(host as usize).ok_or_else(malformed)?;
            match parcel.sources.last_mut() {
                Some([last, _, edges]) if *last == number => *edges += 1,
                _ => parcel.sources.push([number, place, 1]),
            }
            parcel.targets.push(seat);
            if setup.is_weighted {
                parcel.fractions.push(fraction(edges.weight(edge), outflow));
            }
        }
    }
    for (parcel, message) in parcels.into_iter().zip(outbox) {
        let sizes = size_of_val(&*parcel.sources) + parcel.targets.len() * edge_bytes;
        message.reserve_exact(4 * u32::BYTES + parcel.nodes.len() + sizes);
        put_array(parcel.sources.as_flattened(), message);
        put_array(&parcel.targets, message);
        put_array(&parcel.fractions, message);
        message.extend_from_slice(&parcel.nodes);
    }
    Ok(())
}

/// Orders edges as [`Graph::reversed`] and [`Graph::undirected`] do: those of one node by the number of the node at
/// which they are stored, and then as they are there. All edges after the first `unturned` have been turned.
fn in_order(
    edges: &Edges,
    unturned: usize,
    numbers: &[u32],
    meter: &mut dyn Meter,
) -> Result<Edges> {
    let count = edges.targets.len();
    meter.charge(count * (3 + 2) * u32::BYTES + size_of_val(&*edges.weights))?;
    meter.work(count)?;
    let mut order = Vec::with_capacity(count);
    for (edge, (&source, &target)) in (0_u32..).zip(edges.sources.iter().zip(&edges.targets)) {
        // The two copies of a loop are neighbours.
        let (stored_at, copies) = match ((edge as usize) < unturned, source == target) {
            (true, is_loop) => (source, 1 + usize::from(is_loop)),
            (false, is_loop) => (target, usize::from(!is_loop || unturned == 0)),
        };
        order.extend(std::iter::repeat_n(
            (source, numbers[stored_at as usize], edge),
            copies,
        ));
    }
    order.sort_unstable();
    let weights = order
        .iter()
        .filter_map(|it| edges.weights.get(it.2 as usize));
    Ok(Edges {
        sources: order.iter().map(|it| it.0).collect(),
        targets: order
            .iter()
            .map(|it| edges.targets[it.2 as usize])
            .collect(),
        weights: weights.copied().collect(),
        relations: Vec::new(),
    })
}

/// The parcels of one host. Its *slots* are its seats, and then the sources of its edges that other hosts have.
pub(super) struct Unpacked {
    /// By seat. Its targets are slots.
    pub incoming: Graph,
    pub starts: Vec<Start>,
    /// By seat: the node's shard, and its number there.
    pub homes: Vec<(u32, u32)>,
    /// For each slot after the seats, its seat at its own host.
    pub foreign_seats: Vec<u32>,
    /// For each block, the slots of its nodes among those.
    pub foreign_slots: Vec<Range<usize>>,
}

#[derive(Clone, Copy)]
struct Source {
    number: u32,
    /// Its place, until it has a slot.
    slot: u32,
    sender: u32,
    edges: u32,
}

pub(super) fn unpack(
    (own, cut, setup): (usize, &Cut, &Setup),
    inbox: &[&[u8]],
    meter: &mut dyn Meter,
) -> Result<Unpacked> {
    let last_block = setup.division.blocks() - setup.division.hosts as usize + own;
    let count = cut.seats(last_block).ok_or_else(malformed)?.end;
    meter.charge(count * (8 + size_of::<Start>() + size_of::<usize>()))?;
    let mut unpacked = Unpacked {
        incoming: Graph {
            offsets: Vec::new(),
            targets: Vec::new(),
            weights: Vec::new(),
            relationships: Vec::new(),
        },
        starts: vec![Start::default(); count],
        homes: vec![(NONE, NONE); count],
        foreign_seats: Vec::new(),
        foreign_slots: vec![0..0; setup.division.blocks()],
    };
    let (mut sources, mut edges) = (Vec::new(), Vec::new());
    for (sender, message) in (0..).zip(inbox) {
        let mut from = Reader(message);
        let listed = from.array::<u32>()?.as_chunks::<SOURCE_BYTES>().0.iter();
        meter.charge(listed.len() * (size_of::<Source>() + u64::BYTES + u32::BYTES))?;
        meter.work(listed.len())?;
        sources.extend(listed.map(|it| Source {
            number: u32::of(&it[..4]),
            slot: u32::of(&it[4..8]),
            sender,
            edges: u32::of(&it[8..]),
        }));
        edges.push([Reader(from.array::<u32>()?), Reader(from.array::<f64>()?)]);
        while !from.0.is_empty() {
            let seat = from.one::<u32>()? as usize;
            *unpacked.homes.get_mut(seat).ok_or_else(malformed)? = (sender, from.one()?);
            unpacked.starts[seat] = Start {
                restart_part: from.one()?,
                factor: from.one()?,
            };
        }
    }
    unpacked.give_slots((own, cut, setup), &mut sources)?;
    meter.work(sources.len())?;
    // The stable sort merges sorted runs.
    sources.sort_by_key(|it| it.number);
    unpacked.add_edges(&sources, &mut edges, setup, meter)?;
    Ok(unpacked)
}

impl Unpacked {
    /// Foreign sources get their slots in the order of their places, so a message fills adjacent ones.
    fn give_slots(
        &mut self,
        (own, cut, setup): (usize, &Cut, &Setup),
        sources: &mut [Source],
    ) -> Result<()> {
        let mut by_place = Vec::from_iter(sources.iter().map(|it| it.slot).zip(0_u32..));
        by_place.sort_unstable_by_key(|it| it.0);
        for (place, source) in by_place {
            let (block, mut slot) = cut.locate(place).ok_or_else(malformed)?;
            if setup.division.host(block) != own {
                let next = self.homes.len() + self.foreign_seats.len();
                let slots = &mut self.foreign_slots[block];
                *slots = next - slots.len()..next + 1;
                self.foreign_seats
                    .push(std::mem::replace(&mut slot, next as u32));
            }
            sources[source as usize].slot = slot;
        }
        Ok(())
    }

    /// A counting sort by target. `edges` has each sender's targets and fractions.
    fn add_edges(
        &mut self,
        sources: &[Source],
        edges: &mut [[Reader<'_>; 2]],
        setup: &Setup,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let count = edges
            .iter()
            .map(|it| it[0].0.len() / u32::BYTES)
            .sum::<usize>();
        let fractions = count * usize::from(setup.is_weighted);
        meter.charge(count * u32::BYTES + fractions * f64::BYTES)?;
        meter.work(count)?;
        // Each seat's count goes two places on, so that filling its edges leaves its end one place on.
        let mut offsets = vec![0; self.homes.len() + 2];
        for [targets, _] in &*edges {
            for target in items::<u32>(targets.0) {
                *offsets[2..]
                    .get_mut(target as usize)
                    .ok_or_else(malformed)? += 1;
            }
        }
        for at in 1..offsets.len() {
            offsets[at] += offsets[at - 1];
        }
        let (mut slots, mut weights) = (vec![0; count], vec![0.0; fractions]);
        for sources in sources.chunks(NODES_PER_REPORT) {
            meter.work(sources.len())?;
            for source in sources {
                let [targets, fractions] = &mut edges[source.sender as usize];
                for target in items::<u32>(targets.bytes(source.edges as usize * u32::BYTES)?) {
                    let end = &mut offsets[target as usize + 1];
                    slots[*end] = source.slot;
                    if setup.is_weighted {
                        weights[*end] = fractions.one()?;
                    }
                    *end += 1;
                }
            }
        }
        offsets.pop();
        (
            self.incoming.offsets,
            self.incoming.targets,
            self.incoming.weights,
        ) = (offsets, slots, weights);
        edges
            .iter()
            .all(|it| it[0].0.is_empty())
            .then_some(())
            .ok_or_else(malformed)
    }
}
