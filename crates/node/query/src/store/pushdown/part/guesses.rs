//! During a dry run, notes what a read lacks instead of fetching it, so that one round serves all rows (ADR 0078).
//!
//! What must hold: no guess is kept as a fact.

use engram_core::transaction::Heading;
use engram_cypher::Result;
use engram_cypher::store::pushdown::{WantedHop, Wants};
use engram_cypher::store::{Direction, Token, Way};
use rustc_hash::FxHashSet;

use super::PartStore;
use super::fetch::{ascending, plain_hop};
use super::rounds::Need;
use crate::store::pushdown::messages::Field;

/// What is unknown of a node, an edge or a pair of nodes. A number is a position in `Foreign::ways`.
#[derive(Clone, Copy, PartialEq)]
pub enum Lack {
    NodeField(Field<Token>),
    EdgeField(Field<Token>),
    List(usize),
    /// With the position of its counts.
    Degree(usize, usize),
    Pair(usize),
    /// Whether a node exists.
    End,
}

#[derive(Default)]
pub struct Guesses {
    is_on: bool,
    misses: usize,
    /// Only a pair needs the second handle.
    lacking: Vec<(Lack, FxHashSet<[u32; 2]>)>,
}

impl PartStore<'_> {
    pub fn start_guessing(&self) {
        self.guesses.borrow_mut().is_on = true;
    }

    pub(super) fn is_guessing(&self) -> bool {
        self.guesses.borrow().is_on
    }

    pub fn misses(&self) -> usize {
        self.guesses.borrow().misses
    }

    pub fn guesses(&self) -> usize {
        (self.guesses.borrow().lacking.iter().map(|it| it.1.len())).sum()
    }

    /// To be called by a read that lacks something. Returns whether it should guess that, and not fetch it.
    pub(super) fn may_guess(&self, lack: Lack, items: impl IntoIterator<Item = [u32; 2]>) -> bool {
        let guesses = &mut *self.guesses.borrow_mut();
        guesses.misses += 1;
        if guesses.is_on {
            match guesses.lacking.iter_mut().find(|it| it.0 == lack) {
                Some((_, known)) => known.extend(items),
                None => guesses.lacking.push((lack, items.into_iter().collect())),
            }
        }
        guesses.is_on
    }

    pub fn fetch_guessed(&self) -> Result<()> {
        self.guesses.borrow_mut().is_on = false;
        let (all, mut requests) = (
            std::mem::take(&mut self.guesses.borrow_mut().lacking),
            Vec::new(),
        );
        let ends = all.iter().find(|it| it.0 == Lack::End);
        self.meet_edges(ends.map_or(0, |it| it.1.len()))?;
        for (lack, items) in &all {
            let mut handles = ascending(items.iter().map(|it| it[0]).collect());
            requests.extend(match *lack {
                Lack::NodeField(field) => {
                    self.open_mirrors(&[field], handles.len())?;
                    self.fact_requests(&handles, &[field], Need::All)
                }
                Lack::EdgeField(field) => self.edge_fact_requests(&handles, field, Need::All),
                Lack::List(way) => self.hop_requests(&handles, &self.hop_of(way, None), Need::All),
                Lack::Degree(way, counts) => {
                    self.hop_requests(&handles, &self.hop_of(way, Some(counts)), Need::All)
                }
                Lack::Pair(way) => self.pair_requests(items.iter().copied().collect(), way, &[]),
                Lack::End => {
                    // The answer about a field tells that too.
                    for (_, asked) in all.iter().filter(|it| matches!(it.0, Lack::NodeField(_))) {
                        handles.retain(|it| !asked.contains(&[*it, 0]));
                    }
                    self.fact_requests(&handles, &[], Need::All)
                }
            });
        }
        self.run(requests)
    }

    /// Wants the lists of a way, or one of its counts.
    pub(super) fn hop_of(&self, way: usize, counts: Option<usize>) -> WantedHop {
        let lists = &self.foreign.borrow().ways[way];
        let (types, direction) = match lists.heading {
            Heading::Out => (&lists.types, Direction::Outgoing),
            Heading::In => (&lists.types, Direction::Incoming),
        };
        WantedHop {
            is_counted: counts.is_some(),
            far: Wants {
                labels: counts.map_or_else(Vec::new, |it| lists.counts[it].labels.clone()),
                ..Wants::default()
            },
            ..plain_hop(Way { direction, types })
        }
    }
}
