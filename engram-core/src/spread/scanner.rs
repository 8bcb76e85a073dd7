//! One partition's part of a spread over the store: [`super::rules`], for the time
//! until the arrays are built.
//!
//! A hop reads the edges of all its senders in key order, in pieces that threads share, and adds the
//! shares up in hash tables. Sums of integers commute, so neither changes a bit. As on arrays, what
//! stays in the partition is kept here for the next hop.

use parking_lot::Mutex;

use super::board::{BoardError, Outgoing};
use super::crew::Crew;
use super::engine::{Outlet, Sent};
use super::outcome::HopStats;
use super::parameters::SpreadParameters;
use super::wire::Arrival;
use crate::by_hash::ByHash;
use crate::limits::SPREAD_TARGETS_MAX;
use crate::types::{HashSlot, MemoryHash, Relation, Unit};

/// Shares are added up in 2^this tables, by the top bits of their targets, so that threads seldom meet.
const TABLE_BITS: u32 = 6;
const TABLES: usize = 1 << TABLE_BITS;

/// An [`Adjacency`](super::Adjacency) that reads many memories faster than one by one.
pub trait Scan {
    type Error;

    /// As [`Adjacency::resolve`](super::Adjacency::resolve).
    ///
    /// # Errors
    /// When the store cannot be read.
    fn contains(&self, memory: MemoryHash) -> Result<bool, Self::Error>;

    /// Gives `take` the live out-edges of ascending `sources`, in pieces, in any order and from any
    /// threads. `weigh` gives the weight that counts, or leaves an edge out.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn scan(
        &self,
        sources: &[MemoryHash],
        weigh: &(dyn Fn(&Relation, Unit) -> Option<Unit> + Sync),
        crew: &dyn Crew,
        take: &(dyn Fn(ScannedPiece) + Sync),
    ) -> Result<(), Self::Error>;
}

/// The out-edges of consecutive sources.
#[derive(Debug)]
#[non_exhaustive]
pub struct ScannedPiece {
    /// Place of the first one among all sources.
    pub first: usize,
    /// Of each source, by target and then relation.
    pub edges: Vec<Vec<ScannedEdge>>,
}

#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ScannedEdge {
    pub to: MemoryHash,
    /// The target's slot, if it belongs to another partition.
    pub elsewhere: Option<HashSlot>,
    pub weight: Unit,
}

/// The state of one query at one partition.
#[derive(Default)]
pub(super) struct Scanner {
    /// Activated memories, ascending.
    entries: Vec<Entry>,
    /// For the next hop.
    arrivals: Vec<(MemoryHash, u64)>,
}

struct Entry {
    memory: MemoryHash,
    total: u64,
    last_sent: Option<u32>,
}

/// The memories that send in a hop, ascending, and their amounts.
#[derive(Default)]
struct Senders {
    memories: Vec<MemoryHash>,
    amounts: Vec<u64>,
}

/// What the pieces of a hop add up to.
struct Sums {
    tables: [Mutex<ByHash<Sum>>; TABLES],
    tally: Mutex<Tally>,
}

#[derive(Clone, Copy)]
struct Sum {
    amount: u64,
    elsewhere: Option<HashSlot>,
}

#[derive(Default)]
struct Tally {
    followed: u64,
    /// Edges, and the memories that they leave.
    looked_at: u64,
    /// Places of the senders that had a share for some edge.
    sent: Vec<usize>,
}

impl Scanner {
    pub(super) fn activated(&self) -> u64 {
        self.entries.len() as u64
    }

    pub(super) fn totals(&self) -> impl Iterator<Item = (MemoryHash, u64)> {
        self.entries.iter().map(|entry| (entry.memory, entry.total))
    }

    pub(super) fn take(&mut self, arrivals: impl Iterator<Item = Arrival>) {
        let amounts = arrivals.map(|it| (it.target, it.amount));
        self.arrivals.extend(amounts);
    }

    /// Applies the rules to everything that arrived in `hop`.
    pub(super) fn process<E>(
        &mut self,
        store: &dyn Scan<Error = E>,
        parameters: &SpreadParameters,
        hop: u32,
        (crew, outlet): (&dyn Crew, impl Outlet),
    ) -> Result<(HopStats, Sent), BoardError<E>> {
        let counted = self.count(store, parameters, hop);
        let (active, senders) = counted.map_err(BoardError::Adjacency)?;
        let sums = Sums {
            tables: std::array::from_fn(|_| Mutex::default()),
            tally: Mutex::default(),
        };
        let weigh = |relation: &Relation, weight| parameters.effective_weight(relation, weight);
        let take = |piece| sums.add(&piece, &senders.amounts, parameters);
        let scanned = store.scan(&senders.memories, &weigh, crew, &take);
        scanned.map_err(BoardError::Adjacency)?;

        let tally = sums.tally.into_inner();
        for place in tally.sent {
            if let Some(entry) = find(&mut self.entries, senders.memories[place]) {
                entry.last_sent = Some(hop);
            }
        }
        let outgoing = self.sort_out(sums.tables.map(Mutex::into_inner), outlet);
        let sent = Sent {
            outgoing: outgoing.ok_or(BoardError::TooManyTargets)?,
            kept: self.arrivals.len() as u64,
            rounding: tally.looked_at,
        };
        let stats = HopStats {
            hop,
            active,
            edges_followed: tally.followed,
        };
        Ok((stats, sent))
    }

    /// Adds the arrivals to the totals. Gives how many counted, and those that send.
    fn count<E>(
        &mut self,
        store: &dyn Scan<Error = E>,
        parameters: &SpreadParameters,
        hop: u32,
    ) -> Result<(u64, Senders), E> {
        let mut arrivals = std::mem::take(&mut self.arrivals);
        arrivals.sort_unstable_by_key(|(target, _)| *target);
        let (known, mut active) = (self.entries.len(), 0);
        let mut senders = Senders::default();
        for same in arrivals.chunk_by(|a, b| a.0 == b.0) {
            let memory = same[0].0;
            let arrived = same.iter().fold(0_u64, |sum, it| sum.saturating_add(it.1));
            let entry = find(&mut self.entries[..known], memory);
            let Some(amount) = parameters.counted(arrived, entry.is_some()) else {
                continue;
            };
            let last_sent = entry.as_ref().and_then(|entry| entry.last_sent);
            match entry {
                Some(entry) => entry.total = entry.total.saturating_add(amount),
                None if store.contains(memory)? => self.entries.push(Entry {
                    memory,
                    total: amount,
                    last_sent: None,
                }),
                None => continue,
            }
            active += 1;
            if parameters.may_send(hop, last_sent) {
                senders.memories.push(memory);
                senders.amounts.push(amount);
            }
        }
        // The stable sort merges the two ascending runs in one pass.
        self.entries.sort_by_key(|entry| entry.memory);
        Ok((active, senders))
    }

    /// Keeps what stays in the partition and sends the rest, both ascending. Returns how many it has sent; `None` when that is too many.
    fn sort_out(
        &mut self,
        tables: [ByHash<Sum>; TABLES],
        mut outlet: impl Outlet,
    ) -> Option<usize> {
        let mut outgoing = 0;
        for table in tables {
            let mut sums: Vec<(MemoryHash, Sum)> = table.into_iter().collect();
            sums.sort_unstable_by_key(|(target, _)| *target);
            for (target, Sum { amount, elsewhere }) in sums {
                let Some(slot) = elsewhere else {
                    self.arrivals.push((target, amount));
                    continue;
                };
                let arrival = Arrival {
                    target,
                    amount,
                    best: None,
                };
                outgoing += 1;
                outlet.send(Outgoing { slot, arrival });
            }
            if outgoing > SPREAD_TARGETS_MAX {
                return None;
            }
        }
        Some(outgoing)
    }
}

fn find(entries: &mut [Entry], memory: MemoryHash) -> Option<&mut Entry> {
    let place = entries.binary_search_by_key(&memory, |entry| entry.memory);
    entries.get_mut(place.ok()?)
}

impl Sums {
    fn add(&self, piece: &ScannedPiece, amounts: &[u64], parameters: &SpreadParameters) {
        let mut by_table: [Vec<(MemoryHash, Sum)>; TABLES] = std::array::from_fn(|_| Vec::new());
        let (mut own, mut shares) = (Tally::default(), Vec::new());
        for (place, edges) in (piece.first..).zip(&piece.edges) {
            shares.clear();
            let weights = edges.iter().map(|edge| edge.weight.bits());
            shares.extend(weights.zip(0..edges.len()));
            // Edges are by target and relation, so their places break ties.
            parameters.divide(amounts[place], &mut shares, usize::cmp);
            own.looked_at += edges.len() as u64 + 1;
            own.followed += shares.len() as u64;
            own.sent.extend((!shares.is_empty()).then_some(place));
            for &(amount, edge) in &shares {
                let ScannedEdge { to, elsewhere, .. } = edges[edge];
                let table = usize::from(to.0[0] >> (u8::BITS - TABLE_BITS));
                by_table[table].push((to, Sum { amount, elsewhere }));
            }
        }
        for (table, shares) in self.tables.iter().zip(by_table) {
            let mut table = table.lock();
            for (target, share) in shares {
                let sum = table.entry(target).or_insert(Sum { amount: 0, ..share });
                sum.amount = sum.amount.saturating_add(share.amount);
            }
        }
        let mut tally = self.tally.lock();
        tally.followed += own.followed;
        tally.looked_at += own.looked_at;
        tally.sent.append(&mut own.sent);
    }
}
