//! The walks to one state that repeat no relationship, shortest first: a best-first search over their last parts.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashSet;

use super::states::{Link, START, States};
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::execute::paths::Repetition;
use crate::execute::table::ENTRY_BYTES;
use crate::value::RelationshipId;

/// A repetition of a segment, or `None` for the end of one.
pub(super) type Move<'s> = Option<&'s Repetition>;

/// The last part of a walk. Its first move is link `choice` of `state`.
#[derive(Clone, Copy)]
struct Suffix {
    state: usize,
    choice: usize,
    /// The part after that move, and its length.
    rest: Option<usize>,
    rest_length: usize,
}

pub(super) struct Trails<'s, 'a> {
    states: &'s States<'s, 'a>,
    pub length_max: usize,
    suffixes: Vec<Suffix>,
    /// By the least length of a whole walk. Of equal ones the latest is first, so the search goes deep.
    waiting: BinaryHeap<(Reverse<usize>, usize)>,
    /// A pattern of one node has the empty path.
    has_empty_path: bool,
    budget: &'a Budget<'a>,
    held: Reservation<'a>,
}

impl<'s, 'a> Trails<'s, 'a> {
    pub fn new(
        states: &'s States<'s, 'a>,
        end: usize,
        length_max: usize,
        budget: &'a Budget<'a>,
    ) -> Self {
        let mut trails = Self {
            states,
            length_max,
            suffixes: Vec::new(),
            waiting: BinaryHeap::new(),
            has_empty_path: end == START,
            budget,
            held: budget.reserve(),
        };
        trails.add(Suffix {
            state: end,
            choice: 0,
            rest: None,
            rest_length: 0,
        });
        trails
    }

    /// The length and the moves of the next walk.
    pub fn next(&mut self) -> Result<Option<(usize, Vec<Move<'s>>)>> {
        if std::mem::take(&mut self.has_empty_path) {
            return Ok(Some((0, Vec::new())));
        }
        while let Some((Reverse(least), number)) = self.waiting.pop() {
            if least > self.length_max {
                break;
            }
            let suffix = self.suffixes[number];
            self.budget.work(1 + suffix.rest_length)?;
            self.held.cover(self.suffixes.len() * 2 * ENTRY_BYTES)?;
            self.add(Suffix {
                choice: suffix.choice + 1,
                ..suffix
            });
            let link = self.link(suffix);
            let steps = self.states.steps(link);
            let is_detour = link.distance > self.states.all[suffix.state].distance;
            if self.steps_of(suffix.rest).any(|it| steps.contains(&it))
                || is_detour && !self.can_complete(number)?
            {
                continue;
            }
            let rest_length = suffix.rest_length + steps.len();
            self.add(Suffix {
                state: link.from,
                choice: 0,
                rest: Some(number),
                rest_length,
            });
            if link.from == START {
                let states = self.states;
                let moves = self.links_of(Some(number)).map(|it| states.repetition(it));
                return Ok(Some((rest_length, moves.collect())));
            }
        }
        Ok(None)
    }

    /// Does nothing if the state has no such link.
    fn add(&mut self, suffix: Suffix) {
        if let Some(link) = self.states.all[suffix.state].links.get(suffix.choice) {
            self.waiting.push((
                Reverse(link.distance + suffix.rest_length),
                self.suffixes.len(),
            ));
            self.suffixes.push(suffix);
        }
    }

    fn link(&self, suffix: Suffix) -> Link {
        self.states.all[suffix.state].links[suffix.choice]
    }

    fn links_of(&self, suffix: Option<usize>) -> impl Iterator<Item = Link> {
        let numbers = std::iter::successors(suffix, |it| self.suffixes[*it].rest);
        numbers.map(|it| self.link(self.suffixes[it]))
    }

    fn steps_of(&self, suffix: Option<usize>) -> impl Iterator<Item = RelationshipId> {
        self.links_of(suffix)
            .flat_map(|it| self.states.steps(it))
            .copied()
    }

    /// Whether any walk from the start reaches a suffix without its relationships. Without this test, a detour behind
    /// a bridge would try every trail on that side.
    fn can_complete(&self, suffix: usize) -> Result<bool> {
        let used = FxHashSet::from_iter(self.steps_of(Some(suffix)));
        let first = self.link(self.suffixes[suffix]).from;
        let mut seen = FxHashSet::from_iter([first]);
        let mut stack = vec![self.states.all[first].links.iter()];
        while !seen.contains(&START) {
            self.budget.work(1)?;
            match stack.last_mut().map(Iterator::next) {
                None => return Ok(false),
                Some(None) => drop(stack.pop()),
                Some(Some(link)) => {
                    if !self.states.steps(*link).iter().any(|it| used.contains(it))
                        && seen.insert(link.from)
                    {
                        stack.push(self.states.all[link.from].links.iter());
                    }
                }
            }
        }
        Ok(true)
    }
}
