//! Joins a row's node with its neighbours among matches that do not depend on it. Each row starts from the smaller side.

use engram_types::planted;
use rustc_hash::FxHashMap;

use super::batch::Demand;
use super::expand::HUB_DEGREE_MIN;
use super::reuse::Run;
use super::table::ENTRY_BYTES;
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::operator::{Hop, NeighborJoin};
use crate::store::{Neighbor, Store, Way};
use crate::transaction::narrow;
use crate::value::{NodeId, Value};

/// Searching for the relationships to one node costs about as much as listing so many.
const NEIGHBORS_PER_SEARCH: usize = 4;

/// Rows of the build side, in their order.
#[derive(Default)]
pub(super) struct Matches {
    values: Vec<Value>,
    /// The last row with each node, and for each row the one before it with the same.
    last: FxHashMap<NodeId, usize>,
    earlier: Vec<Option<usize>>,
    bytes: usize,
}

impl Matches {
    fn push(&mut self, join: &NeighborJoin, row: &[Value]) {
        if let Value::Node(node) = row[join.key] {
            let values = join.saved.iter().map(|it| &row[*it]);
            self.bytes += ENTRY_BYTES + values.clone().map(Value::size_bytes).sum::<usize>();
            self.values.extend(values.cloned());
            let earlier = self.last.insert(node, self.earlier.len());
            self.earlier.push(earlier);
        }
    }

    fn rows_with(&self, node: NodeId) -> impl Iterator<Item = usize> {
        std::iter::successors(self.last.get(&node).copied(), |it| self.earlier[*it])
    }
}

impl<'a> Executor<'a> {
    pub(super) fn neighbor_join(
        &mut self,
        join: &NeighborJoin,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let Some(from) = self.node_in(join.from)? else {
            return Ok(Flow::Continue);
        };
        let inputs = match planted!("query-join-ignores-inputs") {
            true => &[],
            false => &join.inputs[..],
        };
        let run = || Run::new(join.build[0].number, inputs, &self.row);
        let (version, key) = (self.graph.buffer.version, run());
        let (kept, is_whole) = match self.matches.take(version, run) {
            Some(kept) => (kept, true),
            None => {
                let (mut matches, mut is_whole) = (Matches::default(), true);
                let (bytes_max, mut held) = (self.matches.bytes_max(), self.budget.reserve());
                proceed!(self.run(&join.build, Demand::ALL, &mut |it| {
                    matches.push(join, &it.row);
                    held.cover(matches.bytes)?;
                    if matches.bytes <= bytes_max {
                        return Ok(Flow::Continue);
                    }
                    // Too many to keep, so each row takes them in parts.
                    is_whole = false;
                    let row = it.row.clone();
                    let flow = it.join_row(join, from, &std::mem::take(&mut matches), sink);
                    it.row = row;
                    flow
                }));
                held.clear();
                let bytes = matches.bytes;
                (self.matches.hold(matches, bytes)?, is_whole)
            }
        };
        let flow = self.join_row(join, from, &kept.value, sink)?;
        if is_whole {
            let bytes = key.bytes() + kept.value.bytes;
            self.matches.put(version, key, kept, bytes);
        }
        Ok(flow)
    }

    /// The rows are in the order of the matches, whichever side it starts from.
    fn join_row(
        &mut self,
        join: &NeighborJoin,
        from: NodeId,
        matches: &Matches,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let Some(hop) = &join.hop else {
            for row in Vec::from_iter(matches.rows_with(from)).into_iter().rev() {
                self.budget.work(1)?;
                self.load(&matches.values[row * join.saved.len()..], &join.saved);
                proceed!(sink(self));
            }
            return Ok(Flow::Continue);
        };
        let (mut held, mut pairs) = (self.budget.reserve(), Vec::new());
        let mut found = self.spare_neighbors.pop().unwrap_or_default();
        self.neighbors_among(hop, from, matches, &mut found)?;
        let listed_bytes = size_of_val(&*found);
        for neighbor in found.drain(..) {
            let rows = matches.rows_with(neighbor.node);
            pairs.extend(rows.map(|it| (it, neighbor.relationship)));
            held.cover(listed_bytes + size_of_val(&*pairs))?;
        }
        self.spare_neighbors.push(found);
        pairs.sort_by_key(|it| it.0);
        for (row, relationship) in pairs {
            self.budget.work(1)?;
            self.load(&matches.values[row * join.saved.len()..], &join.saved);
            if !self.is_taken(&hop.distinct_from, relationship) {
                self.row[hop.slot] = Value::Relationship(relationship);
                proceed!(sink(self));
            }
        }
        Ok(Flow::Continue)
    }

    /// Appends at least the relationships that lead to nodes of the matches.
    fn neighbors_among(
        &mut self,
        hop: &Hop,
        from: NodeId,
        matches: &Matches,
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let (direction, types) = (hop.direction, &hop.types[..]);
        let degree = match self.columns() {
            Some(it) => it.degree_bounds(&[narrow(from.0)], Way { direction, types })[0] as usize,
            None => self.hubs.get(&(hop.slot, from)).copied().unwrap_or(0),
        };
        if degree >= NEIGHBORS_PER_SEARCH * matches.last.len() {
            return (matches.last.keys()).try_for_each(|it| {
                (self.graph).relationships_between(from, *it, direction, types, found)
            });
        }
        self.graph.relationships(from, direction, types, found)?;
        if found.len() >= HUB_DEGREE_MIN.get() && self.columns.is_none() {
            self.note_hub(hop, from, found.len());
        }
        Ok(())
    }
}
