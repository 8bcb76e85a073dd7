//! Finds the ends of paths of variable length, each once, without listing the paths. No path repeats a relationship.

use rustc_hash::{FxHashMap, FxHashSet};

use super::paths::Walk;
use super::table::ENTRY_BYTES;
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::operator::Target;
use crate::store::Direction;
use crate::value::{NodeId, RelationshipId};

/// Takes the end of a path, and its distance from the start.
type Arrive<'v, 'a> = &'v mut dyn FnMut(&mut Executor<'a>, NodeId, usize) -> Result<Flow>;

impl<'a> Executor<'a> {
    pub(super) fn search(
        &mut self,
        walk: Walk<'_>,
        start: NodeId,
        (min, max): (usize, usize),
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let mut flow = Flow::Continue;
        let mut arrive = |it: &mut Self, node: NodeId, _| {
            if !it.reach(walk.hop.to, node) {
                return Ok(Flow::Continue);
            }
            flow = sink(it)?;
            Ok(match walk.hop.to {
                Target::Bind(_) => flow,
                Target::Check(_) => Flow::Stop,
            })
        };
        let _ = match min {
            0 | 1 => self.breadth_first(walk, start, (min, max), &[], &mut arrive)?,
            _ => self.beyond_prefixes(walk, start, (min, max), &mut arrive)?,
        };
        Ok(flow)
    }

    /// A path is a prefix of `min - 1` steps, and at least one more step that avoids it. So the ends are those of a
    /// search behind each prefix. Only nodes nearer than `min` need more than one, since a shortest path serves the
    /// others.
    fn beyond_prefixes(
        &mut self,
        walk: Walk<'_>,
        start: NodeId,
        (min, max): (usize, usize),
        arrive: Arrive<'_, 'a>,
    ) -> Result<Flow> {
        let (mut ends, mut held) = (FxHashSet::default(), self.budget.reserve());
        let mut arrive = |it: &mut Self, ends: &mut FxHashSet<NodeId>, node, distance| {
            if !ends.insert(node) {
                return Ok(Flow::Continue);
            }
            held.grow(ENTRY_BYTES)?;
            arrive(it, node, distance)
        };
        let (mut near, mut near_held) = (None::<Vec<NodeId>>, self.budget.reserve());
        self.trails(walk, start, (min - 1, min - 1), &mut |it, from, prefix| {
            proceed!(it.breadth_first(
                walk,
                from,
                (1, max - (min - 1)),
                prefix,
                &mut |it, node, distance| { arrive(it, &mut ends, node, distance) }
            ));
            let is_first = near.is_none();
            let near = near.get_or_insert_default();
            if is_first {
                proceed!(it.breadth_first(
                    walk,
                    start,
                    (1, max),
                    &[],
                    &mut |it, node, distance| {
                        if distance >= min {
                            return arrive(it, &mut ends, node, distance);
                        }
                        near.extend(it.reach(walk.hop.to, node).then_some(node));
                        near_held
                            .cover(size_of_val(&**near))
                            .map(|()| Flow::Continue)
                    }
                ));
            }
            while near.pop_if(|it| ends.contains(it)).is_some() {}
            Ok(if near.is_empty() {
                Flow::Stop
            } else {
                Flow::Continue
            })
        })
    }

    /// Visits each end of a path that avoids the relationships `used`. `min` is 0 or 1.
    fn breadth_first(
        &mut self,
        walk: Walk<'_>,
        start: NodeId,
        (min, max): (usize, usize),
        used: &[RelationshipId],
        arrive: Arrive<'_, 'a>,
    ) -> Result<Flow> {
        let mut has_start = min == 0;
        if has_start {
            proceed!(arrive(self, start, 0));
        }
        // The distance of each node but the start, and the first step of the path to it.
        let mut seen = FxHashMap::<NodeId, (usize, RelationshipId)>::default();
        let (mut frontier, mut next, mut found) = (vec![(start, None)], Vec::new(), Vec::new());
        let (mut held, guesses) = (self.budget.reserve(), self.guessed_reads());
        for distance in 0..max {
            self.prefetch_steps(walk, frontier.iter().map(|it| it.0))?;
            for (node, first) in frontier.drain(..) {
                self.steps(walk, node, &mut found)?;
                self.budget.work(found.len() * used.len() / 16)?;
                held.cover((seen.len() + found.len()) * 2 * ENTRY_BYTES)?;
                for step in found.iter().filter(|it| !used.contains(&it.relationship)) {
                    // Without a direction, a way back to the start must not begin and end with one relationship.
                    let is_undirected = walk.direction == Direction::Both;
                    let closes_cycle = if step.node == start {
                        first != Some(step.relationship)
                    } else if let Some(&(other_distance, other_first)) = seen.get(&step.node) {
                        is_undirected
                            && other_first != first.unwrap_or(step.relationship)
                            && distance + other_distance < max
                    } else {
                        let first = first.unwrap_or(step.relationship);
                        seen.insert(step.node, (distance + 1, first));
                        next.push((step.node, Some(first)));
                        proceed!(arrive(self, step.node, distance + 1));
                        false
                    };
                    if closes_cycle && !std::mem::replace(&mut has_start, true) {
                        proceed!(arrive(self, start, 0));
                    }
                }
            }
            if next.is_empty() || self.guessed_reads() > guesses {
                break;
            }
            std::mem::swap(&mut frontier, &mut next);
        }
        Ok(Flow::Continue)
    }
}
