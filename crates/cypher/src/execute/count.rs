//! Counts rows by groups. The matches of a pattern's outer branches are multiplied rather than produced.

use rustc_hash::FxHashMap;

use super::table::{ENTRY_BYTES, Groups};
use super::{Executor, Flow, Input, Sink, proceed};
use crate::budget::Reservation;
use crate::error::Result;
use crate::plan::operator::{Branch, Count};
use crate::store::Store;
use crate::value::operators::integer_overflow;
use crate::value::{NodeId, Value};

/// The cache of counts starts anew when it has this many.
const CACHED_COUNTS_MAX: usize = 1 << 18;

/// The matches of each branch at the nodes that were counted so far.
struct Cache<'a> {
    counts: FxHashMap<(usize, NodeId), i64>,
    held: Reservation<'a>,
}

impl<'a> Executor<'a> {
    pub(super) fn count(
        &mut self,
        count: &Count,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (mut groups, mut key) = (Groups::new(self.budget), Vec::new());
        let (mut totals, mut held) = (Vec::<i64>::new(), self.budget.reserve());
        let mut cache = Cache {
            counts: FxHashMap::default(),
            held: self.budget.reserve(),
        };
        if count.keys.is_empty() {
            // Without keys there is one group even if there are no rows.
            totals.resize(groups.number(&mut key)? + 1, 0);
        }
        self.consume(input, |it| {
            let rows = it.rows_of_branches(&count.branches, None, &mut cache)?;
            let mut group = 0;
            if rows > 0 && !count.keys.is_empty() {
                for (_, expr) in &count.keys {
                    key.push(it.evaluate(expr)?);
                }
                group = groups.number(&mut key)?;
                totals.resize(groups.len(), 0);
                held.cover(size_of_val(&*totals))?;
            }
            if let Some(total) = totals.get_mut(group) {
                *total = total.checked_add(rows).ok_or_else(integer_overflow)?;
            }
            Ok(())
        })?;
        for (key, total) in groups.keys().into_iter().zip(totals) {
            self.budget.work(1)?;
            for ((slot, _), value) in count.keys.iter().zip(key) {
                self.row[*slot] = value.clone();
            }
            count
                .slots
                .iter()
                .for_each(|&it| self.row[it] = Value::Int(total));
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// The rows that the branches make of one. They start at `node`, or without it at nodes of the current row.
    #[inline]
    fn rows_of_branches(
        &mut self,
        branches: &[Branch],
        node: Option<NodeId>,
        cache: &mut Cache<'a>,
    ) -> Result<i64> {
        let mut rows = Some(1_i64);
        for branch in branches {
            let matches = match node.map_or_else(|| self.node_in(branch.from), |it| Ok(Some(it)))? {
                Some(from) => self.matches_of_branch(branch, from, cache)?,
                None => 0,
            };
            match matches {
                0 if branch.is_optional => {}
                0 => return Ok(0),
                _ => rows = rows.and_then(|it| it.checked_mul(matches)),
            }
        }
        rows.ok_or_else(integer_overflow)
    }

    fn matches_of_branch(
        &mut self,
        branch: &Branch,
        from: NodeId,
        cache: &mut Cache<'a>,
    ) -> Result<i64> {
        if let Some(&matches) = cache.counts.get(&(branch.number, from)) {
            return Ok(matches);
        }
        let (mut found, mut held) = (
            self.spare_neighbors.pop().unwrap_or_default(),
            self.budget.reserve(),
        );
        self.graph
            .relationships(from, branch.direction, &branch.types, &mut found)?;
        held.grow(size_of_val(&*found))?;
        let mut matches = 0_i64;
        'neighbors: for neighbor in found.drain(..) {
            for &label in &branch.labels {
                if !self.graph.has_label(neighbor.node, label)? {
                    continue 'neighbors;
                }
            }
            let rows = self.rows_of_branches(&branch.branches, Some(neighbor.node), cache)?;
            matches = matches.checked_add(rows).ok_or_else(integer_overflow)?;
        }
        self.spare_neighbors.push(found);
        // A single step that finds nothing costs no more than a lookup in the cache.
        if matches > 0 || !branch.branches.is_empty() {
            // The cache only saves time, so it gives way before it takes much of the memory that is left.
            if cache.counts.len()
                >= CACHED_COUNTS_MAX.min(self.budget.bytes_left() / ENTRY_BYTES / 4)
            {
                cache.counts.clear();
            }
            cache.counts.insert((branch.number, from), matches);
            cache.held.cover(cache.counts.len() * ENTRY_BYTES)?;
        }
        Ok(matches)
    }
}
