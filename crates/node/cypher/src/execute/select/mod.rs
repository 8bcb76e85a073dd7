//! The shortest matches of a path pattern, for selectors such as `SHORTEST 2` (ADR 0074).
//!
//! `states` explores the pairs of a node and a place in the pattern outwards from the start, and so learns the length of
//! the shortest walk to each. A walk may repeat a relationship, and a match may not. So `trails` then goes back from
//! each end, guided by those lengths, and yields the matches in order of length.
//!
//! The two take turns, each time on twice as many states, so a near end costs little.

mod states;
mod trails;

use self::states::States;
use self::trails::{Move, Trails};
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::operator::{Select, Target};
use crate::value::{NodeId, Value};

/// What one end has been given.
#[derive(Clone, Default)]
struct Progress {
    /// Paths, or lengths if the selector counts groups.
    count: u64,
    last_length: Option<usize>,
    /// All shorter paths have been tried.
    length_min: usize,
}

impl<'a> Executor<'a> {
    pub(super) fn select(&mut self, op: &Select, sink: Sink<'_, 'a>) -> Result<Flow> {
        let end = op.segments.last().map(|it| it.repeat.hop.to);
        let has_end = match end {
            Some(Target::Check(slot)) if self.node_in(slot)?.is_none() => {
                return Ok(Flow::Continue);
            }
            end => !matches!(end, Some(Target::Bind(_))),
        };
        let Some(start) = self.node_in(op.start)? else {
            return Ok(Flow::Continue);
        };
        let (mut states, mut progress) = (States::new(op, start, self.budget), Vec::new());
        let guesses = self.guessed_reads();
        loop {
            let length_max = states.explore(self)?;
            if self.guessed_reads() > guesses {
                return Ok(Flow::Continue);
            }
            progress.resize(states.ends.len(), Progress::default());
            for (end, progress) in states.ends.iter().zip(&mut progress) {
                if progress.count < op.count {
                    let trails = Trails::new(&states, *end, length_max, self.budget);
                    proceed!(self.offer_trails(op, (start, trails), progress, sink));
                    progress.length_min = length_max.saturating_add(1);
                }
            }
            if length_max == usize::MAX || has_end && progress.iter().any(|it| it.count == op.count)
            {
                return Ok(Flow::Continue);
            }
        }
    }

    fn offer_trails(
        &mut self,
        op: &Select,
        (start, mut trails): (NodeId, Trails<'_, 'a>),
        progress: &mut Progress,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        while let Some((length, moves)) = trails.next()? {
            if length < progress.length_min || !self.store_match(op, start, &moves)? {
                continue;
            }
            let is_new_length = progress.last_length.replace(length) != Some(length);
            progress.count += u64::from(!op.groups || is_new_length);
            proceed!(sink(self));
            if progress.count == op.count {
                if !op.groups {
                    break;
                }
                trails.length_max = length;
            }
        }
        Ok(Flow::Continue)
    }

    /// Fills the slots of the pattern, and returns whether the path satisfies its conditions.
    fn store_match(&mut self, op: &Select, mut node: NodeId, moves: &[Move<'_>]) -> Result<bool> {
        let mut bound = Vec::new();
        // A move without a repetition ends a segment.
        for (segment, moves) in op.segments.iter().zip(moves.split(Option::is_none)) {
            let taken = Vec::from_iter(moves.iter().flatten().copied());
            let steps = Vec::from_iter(taken.iter().flat_map(|it| &it.steps).copied());
            node = taken.last().map_or(node, |it| it.exit);
            self.store_repetitions(&segment.repeat, &steps, &taken.iter().copied())?;
            if segment.is_single {
                self.row[segment.repeat.hop.slot] = Value::Relationship(steps[0]);
            }
            if let Target::Bind(slot) = segment.repeat.hop.to {
                // A variable that occurs twice names one node.
                let target = if bound.contains(&slot) {
                    Target::Check(slot)
                } else {
                    Target::Bind(slot)
                };
                if !self.reach(target, node) {
                    return Ok(false);
                }
                bound.push(slot);
            }
        }
        self.build_path(&op.path)?;
        self.all_hold(&op.conditions)
    }
}
