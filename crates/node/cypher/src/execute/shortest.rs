//! Shortest paths between two known nodes, by a breadth-first search from both.

use rustc_hash::FxHashMap;

use super::batch::Demand;
use super::paths::{Walk, length_range};
use super::table::ENTRY_BYTES;
use super::{Executor, Flow, Sink};
use crate::budget::Reservation;
use crate::error::{Error, ErrorKind, Result};
use crate::plan::operator::{Shortest, Target};
use crate::value::{NodeId, RelationshipId};

/// The search from one end.
struct Side<'p> {
    walk: Walk<'p>,
    /// The distance of the frontier.
    distance: usize,
    frontier: Vec<NodeId>,
    seen: FxHashMap<NodeId, Reached>,
    links: Vec<Link>,
}

#[derive(Clone, Copy)]
struct Reached {
    distance: usize,
    /// The first of its links; none for the end itself.
    link: Option<usize>,
}

/// The last step of a shortest path to a node.
#[derive(Clone, Copy)]
struct Link {
    relationship: RelationshipId,
    /// The first link of the node before the step.
    previous: Option<usize>,
    /// Another link of the same node.
    sibling: Option<usize>,
}

impl<'p> Side<'p> {
    fn new(walk: Walk<'p>, end: NodeId) -> Self {
        let (distance, link) = (0, None);
        Self {
            walk,
            distance,
            frontier: vec![end],
            seen: [(end, Reached { distance, link })].into_iter().collect(),
            links: Vec::new(),
        }
    }

    /// The links of the first route from a node of the frontier back to the end.
    fn first_route(&self, node: NodeId) -> Vec<usize> {
        let mut route = Vec::from_iter(self.seen[&node].link);
        self.complete(&mut route);
        route
    }

    fn complete(&self, route: &mut Vec<usize>) {
        while let Some(link) = route.last().and_then(|&it| self.links[it].previous) {
            route.push(link);
        }
    }

    /// Moves to the next route, and returns false after the last.
    fn advance(&self, route: &mut Vec<usize>) -> bool {
        while let Some(link) = route.pop() {
            if let Some(sibling) = self.links[link].sibling {
                route.push(sibling);
                self.complete(route);
                return true;
            }
        }
        false
    }
}

/// What became of the paths that were offered.
struct Offers<'s, 'a> {
    sink: Sink<'s, 'a>,
    has_passed: bool,
    flow: Flow,
}

impl<'a> Executor<'a> {
    pub(super) fn shortest(&mut self, op: &Shortest, sink: Sink<'_, 'a>) -> Result<Flow> {
        let (Target::Bind(to) | Target::Check(to)) = op.hop.to;
        let (min, max) = length_range(op.bounds);
        let Some((start, end)) = self.node_in(op.hop.from)?.zip(self.node_in(to)?) else {
            return Ok(Flow::Continue);
        };
        if min > max
            || !self.allows_node(&op.filter, start)?
            || !self.allows_node(&op.filter, end)?
        {
            return Ok(Flow::Continue);
        }
        let mut offers = Offers {
            sink,
            has_passed: false,
            flow: Flow::Continue,
        };
        if let Some(distance) = self.offer_nearest(op, (start, end), &mut offers)? {
            self.offer_longer(op, (start, end), min.max(distance + 1)..=max, &mut offers)?;
        }
        Ok(offers.flow)
    }

    /// Passes a path on if it satisfies the conditions. Returns whether more are wanted.
    fn offer(
        &mut self,
        op: &Shortest,
        steps: &[RelationshipId],
        offers: &mut Offers<'_, 'a>,
    ) -> Result<bool> {
        self.budget.work(1)?;
        self.store_steps(&op.hop, steps)?;
        offers.flow = self.run(&op.check, Demand::ALL, &mut |it| {
            offers.has_passed = true;
            (offers.sink)(it)
        })?;
        Ok(offers.flow == Flow::Continue && (op.all || !offers.has_passed))
    }

    /// Offers the paths of the least length, if that is allowed. Returns it, or none if the nodes are too far apart.
    fn offer_nearest(
        &mut self,
        op: &Shortest,
        (start, end): (NodeId, NodeId),
        offers: &mut Offers<'_, 'a>,
    ) -> Result<Option<usize>> {
        let (min, max) = length_range(op.bounds);
        let walk = Walk::new(&op.hop, &op.filter);
        let direction = walk.direction.reversed();
        let (mut forward, mut backward) = (
            Side::new(walk, start),
            Side::new(Walk { direction, ..walk }, end),
        );
        let mut meetings = Vec::from_iter((start == end).then_some(start));
        let (mut held, wants_all) = (self.budget.reserve(), op.all || op.has_conditions);
        let guesses = self.guessed_reads();
        while meetings.is_empty() {
            let is_exhausted = forward.frontier.is_empty() || backward.frontier.is_empty();
            let is_guessed = self.guessed_reads() > guesses;
            if is_exhausted || is_guessed || forward.distance + backward.distance >= max {
                return Ok(None);
            }
            meetings = if forward.frontier.len() <= backward.frontier.len() {
                self.widen(&mut forward, &backward, wants_all, &mut held)?
            } else {
                self.widen(&mut backward, &forward, wants_all, &mut held)?
            };
        }
        let distance = forward.distance + backward.distance;
        for node in meetings.into_iter().filter(|_| distance >= min) {
            let (mut before, mut after) = (forward.first_route(node), backward.first_route(node));
            loop {
                let first = before
                    .iter()
                    .rev()
                    .map(|&it| forward.links[it].relationship);
                let steps = Vec::from_iter(
                    first.chain(after.iter().map(|&it| backward.links[it].relationship)),
                );
                if !self.offer(op, &steps, offers)? {
                    return Ok(Some(distance));
                }
                if !backward.advance(&mut after) {
                    if !forward.advance(&mut before) {
                        break;
                    }
                    after = backward.first_route(node);
                }
            }
        }
        Ok(Some(distance))
    }

    /// Moves a side's frontier one step on, and returns the nodes at which it meets the other side.
    fn widen(
        &mut self,
        side: &mut Side<'_>,
        other: &Side<'_>,
        wants_all: bool,
        held: &mut Reservation<'a>,
    ) -> Result<Vec<NodeId>> {
        let frontier = std::mem::take(&mut side.frontier);
        let (mut meetings, mut found) = (Vec::new(), Vec::new());
        self.prefetch_steps(side.walk, frontier.iter().copied())?;
        side.distance += 1;
        for node in frontier {
            self.steps(side.walk, node, &mut found)?;
            held.cover((side.links.len() + other.links.len() + found.len()) * 2 * ENTRY_BYTES)?;
            let previous = side.seen[&node].link;
            for step in &found {
                let (distance, link) = (side.distance, None);
                let reached = side
                    .seen
                    .entry(step.node)
                    .or_insert(Reached { distance, link });
                if reached.distance < distance || (reached.link.is_some() && !wants_all) {
                    continue;
                }
                let sibling = reached.link.replace(side.links.len());
                side.links.push(Link {
                    relationship: step.relationship,
                    previous,
                    sibling,
                });
                if sibling.is_none() {
                    side.frontier.push(step.node);
                    meetings.extend(Some(step.node).filter(|it| other.seen.contains_key(it)));
                }
            }
            if !wants_all && !meetings.is_empty() {
                break;
            }
        }
        Ok(meetings)
    }

    /// Tries all paths of each length in turn, until one passes. This takes exponential time.
    fn offer_longer(
        &mut self,
        op: &Shortest,
        (start, end): (NodeId, NodeId),
        lengths: std::ops::RangeInclusive<usize>,
        offers: &mut Offers<'_, 'a>,
    ) -> Result<()> {
        if offers.has_passed || lengths.is_empty() {
            return Ok(());
        }
        let walk = Walk::new(&op.hop, &op.filter);
        if start == end {
            if op.refuses_cycles && op.bounds.min > 0 {
                return Err(same_ends());
            }
            // Where there is no cycle, this finds it out in linear time.
            if self.search(walk, start, (1, *lengths.end()), &mut |_| Ok(Flow::Stop))?
                == Flow::Continue
            {
                return Ok(());
            }
        }
        for length in lengths {
            let mut has_paths = false;
            let _ = self.trails(walk, start, (length, length), &mut |it, node, steps| {
                has_paths = true;
                let wants_more = node != end || it.offer(op, steps, offers)?;
                Ok(if wants_more {
                    Flow::Continue
                } else {
                    Flow::Stop
                })
            })?;
            if offers.has_passed || !has_paths {
                break;
            }
        }
        Ok(())
    }
}

fn same_ends() -> Error {
    let message = "a shortest path needs two different nodes; exclude equal ends with WHERE a <> b, or allow the \
                   empty path with *0..";
    Error::new(ErrorKind::Argument, "ShortestPathCommonEndNodes", message)
}
