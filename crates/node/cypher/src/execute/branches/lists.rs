//! Counts a branch of which the row rules out some matches. Its matches at a node are listed once, sorted by their far
//! ends, and each row subtracts those that it finds in that list.

use std::ops::Range;
use std::rc::Rc;

use engram_types::planted;
use rustc_hash::FxHashMap;

use super::{Cache, sum};
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::execute::Executor;
use crate::execute::expand::relationships_in;
use crate::execute::table::ENTRY_BYTES;
use crate::plan::operator::Branch;
use crate::store::{Neighbor, Store as _};
use crate::transaction::narrow;
use crate::value::{NodeId, RelationshipId};

/// If one list is so many times longer than another, searching it costs less than reading it.
const SEARCHED_RATIO_MIN: planted::Limit = planted::limit(16, 2);
/// The entries that a merge passes in one unit of work.
const MERGED_PER_WORK: usize = 8;

/// The relationships of a branch at one node.
struct List<'a> {
    /// Ascending.
    ends: Vec<NodeId>,
    /// For each end: its relationship, and the matches that begin with that.
    matches: Vec<(RelationshipId, i64)>,
    total: i64,
    held: Reservation<'a>,
}

impl List<'_> {
    fn positions_of(&self, node: NodeId) -> Range<usize> {
        let start = self.ends.partition_point(|it| *it < node);
        start..start + self.ends[start..].partition_point(|it| *it == node)
    }

    /// Appends the positions of the ends that are among `others`, which ascend. Returns the work that this took.
    fn intersect(&self, others: &[NodeId], positions: &mut Vec<usize>) -> usize {
        let (ends, ratio) = (&self.ends[..], SEARCHED_RATIO_MIN.get());
        if others.len() * ratio < ends.len() {
            positions.extend(others.iter().flat_map(|it| self.positions_of(*it)));
            return others.len();
        }
        if ends.len() * ratio < others.len() {
            positions.extend((0..ends.len()).filter(|it| others.binary_search(&ends[*it]).is_ok()));
            return ends.len();
        }
        let (mut own, mut other) = (0, 0);
        while let (Some(a), Some(b)) = (ends.get(own), others.get(other)) {
            positions.extend((a == b).then_some(own));
            // Without a branch, which the processor could not predict.
            (own, other) = (own + usize::from(a <= b), other + usize::from(a > b));
        }
        (own + other) / MERGED_PER_WORK
    }
}

/// By the number of a branch and its node.
pub(super) struct Lists<'a> {
    budget: &'a Budget<'a>,
    lists: FxHashMap<(usize, NodeId), Rc<List<'a>>>,
    bytes: usize,
}

impl<'a> Lists<'a> {
    pub fn new(budget: &'a Budget<'a>) -> Self {
        let (lists, bytes) = Default::default();
        Self {
            budget,
            lists,
            bytes,
        }
    }

    /// The lists only save time, so they give way before they take much of the memory that is left.
    fn insert(&mut self, key: (usize, NodeId), list: Rc<List<'a>>) {
        if self.bytes > self.budget.bytes_left() / 4 {
            (self.lists, self.bytes) = Default::default();
        }
        self.bytes += list.held.bytes();
        self.lists.insert(key, list);
    }
}

impl<'a> Executor<'a> {
    /// The matches of a branch at a node, without those that the current row rules out.
    pub(super) fn listed_matches(
        &mut self,
        branch: &Branch,
        from: NodeId,
        cache: &mut Cache<'a>,
    ) -> Result<i64> {
        let (list, mut excluded) = (self.list(branch, from, cache)?, Vec::new());
        self.budget.work(1)?;
        if list.total == 0 {
            return Ok(0);
        }
        for used in (branch.distinct_from.iter()).flat_map(|it| relationships_in(&self.row[*it])) {
            let ends = self.graph.ends(used)?;
            let end = if ends.start == from {
                ends.end
            } else {
                ends.start
            };
            excluded.extend(
                list.positions_of(end)
                    .filter(|it| list.matches[*it].0 == used),
            );
        }
        for slot in &branch.other_than {
            excluded.extend(
                self.node_in(*slot)?
                    .into_iter()
                    .flat_map(|it| list.positions_of(it)),
            );
        }
        for unless in &branch.unless {
            if let Some(node) = self.node_in(unless.from)? {
                self.find_reached((unless, node), &list, cache, &mut excluded)?;
            }
        }
        excluded.sort_unstable();
        if !planted!("query-count-subtracts-twice") {
            excluded.dedup();
        }
        Ok(list.total - excluded.iter().map(|it| list.matches[*it].1).sum::<i64>())
    }

    /// Appends the positions in `list` of the nodes that a branch reaches from a node.
    fn find_reached(
        &mut self,
        (branch, from): (&Branch, NodeId),
        list: &List<'_>,
        cache: &mut Cache<'a>,
        positions: &mut Vec<usize>,
    ) -> Result<()> {
        let is_hub = !cache.lists.lists.contains_key(&(branch.number, from))
            && self.columns.is_some()
            && (self.degrees(branch, &[narrow(from.0)], false))
                .is_some_and(|it| it[0] as usize > list.ends.len() * SEARCHED_RATIO_MIN.get());
        if !is_hub {
            let reached = self.list(branch, from, cache)?;
            return self.budget.work(list.intersect(&reached.ends, positions));
        }
        let mut found = Vec::<Neighbor>::new();
        for (at, end) in list.ends.iter().enumerate() {
            found.clear();
            self.budget.work(1)?;
            (self.graph).relationships_between(
                from,
                *end,
                branch.direction,
                &branch.types,
                &mut found,
            )?;
            positions.extend((!found.is_empty()).then_some(at));
        }
        Ok(())
    }

    fn list(
        &mut self,
        branch: &Branch,
        from: NodeId,
        cache: &mut Cache<'a>,
    ) -> Result<Rc<List<'a>>> {
        if let Some(list) = cache.lists.lists.get(&(branch.number, from)) {
            return Ok(Rc::clone(list));
        }
        let (mut found, mut held) = (Vec::new(), self.budget.reserve());
        (self.graph).relationships(from, branch.direction, &branch.types, &mut found)?;
        held.grow(size_of::<List<'_>>() + ENTRY_BYTES + size_of_val(&*found))?;
        found.sort_by_key(|it| it.node);
        let rows = self.rows_at_neighbors(branch, &found, cache)?;
        let list = Rc::new(List {
            ends: found.iter().map(|it| it.node).collect(),
            total: sum(rows.iter().copied())?,
            matches: found.iter().map(|it| it.relationship).zip(rows).collect(),
            held,
        });
        cache.lists.insert((branch.number, from), Rc::clone(&list));
        Ok(list)
    }
}
