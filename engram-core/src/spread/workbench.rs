//! One partition's part of a spread, on arrays where the adjacency has them.

use super::Adjacency;
use super::board::{Board, BoardError};
use super::crew::Crew;
use super::engine::{Engine, Outlet, Sent};
use super::numbered::Numbered;
use super::outcome::{HopStats, most_activated};
use super::parameters::SpreadParameters;
use super::projection::Projected;
use super::scanner::Scanner;
use super::wire::{Arrival, TraceEntry};
use crate::types::MemoryHash;

pub(super) enum Workbench {
    /// With what has arrived for the next hop.
    Plain(Board, Vec<Arrival>),
    Arrays(Box<Engine>),
    Store(Scanner),
}

impl Workbench {
    /// Paths need every single share, which only the board keeps.
    pub(super) fn new<A: Adjacency>(adjacency: &A, parameters: &SpreadParameters) -> Self {
        match adjacency.projected() {
            Some(projected) if !parameters.explain => {
                Self::Arrays(Box::new(Engine::new(projected, parameters)))
            }
            None if !parameters.explain && adjacency.scanned().is_some() => {
                Self::Store(Scanner::default())
            }
            _ => Self::plain(),
        }
    }

    /// Without arrays, whether or not there are any.
    pub(super) fn plain() -> Self {
        Self::Plain(Board::default(), Vec::new())
    }

    /// Takes in what others sent here for the next hop, in any order.
    pub(super) fn take(&mut self, arrivals: impl IntoIterator<Item = Arrival>) {
        let arrivals = arrivals.into_iter();
        match self {
            Self::Plain(_, held) => held.extend(arrivals),
            Self::Arrays(engine) => engine.take(arrivals),
            Self::Store(scanner) => scanner.take(arrivals),
        }
    }

    /// The arrays that it works on.
    pub(super) fn projected(&self) -> Option<&Projected> {
        match self {
            Self::Plain(..) | Self::Store(_) => None,
            Self::Arrays(engine) => Some(engine.projected()),
        }
    }

    /// As [`Self::take`]. The numbers must be those of [`Self::projected`].
    pub(super) fn take_numbered(&mut self, arrivals: &Numbered) {
        match self {
            Self::Plain(..) | Self::Store(_) => unreachable!("only arrays have vertex numbers"),
            Self::Arrays(engine) => engine.take_numbered(arrivals),
        }
    }

    /// See [`Engine::ahead`].
    pub(super) fn ahead(
        &self,
        parameters: &SpreadParameters,
        hop: u32,
        enough: u64,
    ) -> Option<u64> {
        match self {
            Self::Plain(..) | Self::Store(_) => None,
            Self::Arrays(engine) => engine.ahead(parameters, hop, enough),
        }
    }

    /// Applies the rules to everything that arrived in `hop`: what was taken in, complete, and what
    /// the hop before kept here.
    pub(super) fn process<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
        (crew, mut outlet): (&dyn Crew, impl Outlet),
    ) -> Result<(HopStats, Sent), BoardError<A::Error>> {
        match self {
            Self::Plain(board, arrivals) => {
                let arrivals = std::mem::take(arrivals);
                let (stats, outgoing) = board.process(adjacency, parameters, hop, arrivals)?;
                let rounding = board.rounding();
                let sent = Sent {
                    outgoing: outgoing.len(),
                    kept: 0,
                    rounding,
                };
                outgoing.into_iter().for_each(|it| outlet.send(it));
                Ok((stats, sent))
            }
            Self::Arrays(engine) => engine.process(adjacency, parameters, hop, (crew, outlet)),
            Self::Store(scanner) => match adjacency.scanned() {
                Some(store) => scanner.process(store, parameters, hop, (crew, outlet)),
                None => unreachable!("an adjacency changed during a spread"),
            },
        }
    }

    pub(super) fn activated(&self) -> u64 {
        match self {
            Self::Plain(board, _) => board.activated(),
            Self::Arrays(engine) => engine.activated(),
            Self::Store(scanner) => scanner.activated(),
        }
    }

    /// The most activated: greatest total, then least hash.
    pub(super) fn top(&self, limit: usize) -> Vec<(MemoryHash, u64)> {
        match self {
            Self::Plain(board, _) => most_activated(board.totals(), limit),
            Self::Arrays(engine) => engine.top(limit),
            Self::Store(scanner) => most_activated(scanner.totals(), limit),
        }
    }

    /// What is to be explained; leaves none behind.
    pub(super) fn take_trace(&mut self) -> Vec<TraceEntry> {
        match self {
            Self::Plain(board, _) => board.take_trace(),
            Self::Arrays(_) | Self::Store(_) => Vec::new(),
        }
    }
}
