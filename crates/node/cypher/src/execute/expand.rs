//! Finds the relationships of one node, and what all expansions share.

use engram_types::planted;

use super::{Executor, type_error};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::operator::{Hop, PathParts, Scan, Target};
use crate::store::{Direction, Neighbor, Store};
use crate::value::{NodeId, Path, RelationshipId, Value};

/// From this many relationships on, an expansion considers an index lookup of its other end.
pub(super) const HUB_DEGREE_MIN: planted::Limit = planted::limit(64, 6);
/// Checking one node of that lookup costs about as much as testing this many neighbours.
const NEIGHBORS_PER_CANDIDATE: usize = 4;
/// The table of hubs starts anew when it has this many.
const HUBS_MAX: usize = 1 << 14;

impl<'a> Executor<'a> {
    /// Replaces `found` with the relationships that the hop finds for the current row.
    #[inline]
    pub(super) fn find_neighbors(
        &mut self,
        hop: &Hop,
        seek: Option<&Scan>,
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        found.clear();
        // A seek changes no row, and a fragment has no lookups.
        match seek.filter(|_| self.worker.is_none()) {
            Some(seek) => self.neighbors_or_seek(hop, seek, found),
            None if !hop.properties.is_empty()
                && let Target::Check(to) = hop.to
                && let [Value::Node(from), Value::Node(to)] =
                    [&self.row[hop.from], &self.row[to]] =>
            {
                self.parallel_edges(hop, [*from, *to], found)
            }
            None => self.neighbors(hop, found),
        }
    }

    #[inline]
    fn neighbors(&self, hop: &Hop, found: &mut Vec<Neighbor>) -> Result<()> {
        let Some(from) = self.node_in(hop.from)? else {
            return Ok(());
        };
        match hop.to {
            Target::Bind(_) => self
                .graph
                .relationships(from, hop.direction, &hop.types, found),
            Target::Check(slot) => match self.node_in(slot)? {
                Some(to) => {
                    (self.graph).relationships_between(from, to, hop.direction, &hop.types, found)
                }
                None => Ok(()),
            },
        }
    }

    /// Like [`Executor::neighbors`], but from a hub it may leave out nodes that the seek does not find.
    fn neighbors_or_seek(
        &mut self,
        hop: &Hop,
        seek: &Scan,
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let Some(from) = self.node_in(hop.from)? else {
            return Ok(());
        };
        let known_degree = self.hubs.get(&(hop.slot, from)).copied();
        if known_degree.is_none() {
            self.neighbors(hop, found)?;
            if found.len() < HUB_DEGREE_MIN.get() {
                return Ok(());
            }
            self.note_hub(hop, from, found.len());
        }
        let candidates_max = known_degree.unwrap_or(found.len()) / NEIGHBORS_PER_CANDIDATE;
        match self.few_candidates(seek, candidates_max)? {
            Some(candidates) => {
                found.clear();
                candidates.into_iter().try_for_each(|it| {
                    self.graph
                        .relationships_between(from, it, hop.direction, &hop.types, found)
                })?;
                match hop.direction {
                    Direction::Both => self.put_outgoing_first(from, found),
                    _ => Ok(()),
                }
            }
            None if known_degree.is_some() => self.neighbors(hop, found),
            None => Ok(()),
        }
    }

    pub(super) fn note_hub(&mut self, hop: &Hop, node: NodeId, degree: usize) {
        if self.hubs.len() >= HUBS_MAX {
            self.hubs.clear();
        }
        self.hubs.insert((hop.slot, node), degree);
    }

    /// That is the order of a list of relationships.
    fn put_outgoing_first(&self, from: NodeId, found: &mut Vec<Neighbor>) -> Result<()> {
        let mut incoming = Vec::new();
        for neighbor in std::mem::take(found) {
            match self.graph.ends(neighbor.relationship)?.start == from {
                true => found.push(neighbor),
                false => incoming.push(neighbor),
            }
        }
        found.append(&mut incoming);
        Ok(())
    }

    /// The nodes that a scan yields, unless there are more than `count_max`.
    fn few_candidates(&mut self, scan: &Scan, count_max: usize) -> Result<Option<Vec<NodeId>>> {
        let Some(selection) = self.selection(scan)? else {
            return Ok(Some(Vec::new()));
        };
        // Counting a common value at each hub would cost the square of the graph's size.
        if self.graph.store.surely_exceeds(&selection, count_max)?
            || self.graph.estimate(&selection)? > count_max as u64
        {
            return Ok(None);
        }
        let candidates = self.graph.nodes(&selection)?.take(count_max + 1);
        let candidates: Vec<NodeId> = candidates.collect::<Result<_>>()?;
        Ok(Some(candidates).filter(|it| it.len() <= count_max))
    }

    /// The node in a slot; none for null.
    #[inline]
    pub(super) fn node_in(&self, slot: Slot) -> Result<Option<NodeId>> {
        match &self.row[slot] {
            Value::Node(node) => Ok(Some(*node)),
            Value::Null => Ok(None),
            other => Err(type_error("a node", other)),
        }
    }

    /// Binds the target to the node, or says whether it holds that node.
    #[inline]
    pub(super) fn reach(&mut self, target: Target, node: NodeId) -> bool {
        match target {
            Target::Bind(slot) => {
                self.row[slot] = Value::Node(node);
                true
            }
            Target::Check(slot) => matches!(self.row[slot], Value::Node(it) if it == node),
        }
    }

    /// Whether one of the slots holds the relationship, alone or in a list.
    #[inline]
    pub(super) fn is_taken(&self, slots: &[Slot], relationship: RelationshipId) -> bool {
        (slots.iter()).any(|&slot| relationships_in(&self.row[slot]).any(|it| it == relationship))
    }

    pub(super) fn are_disjoint(&self, a: Slot, b: Slot) -> bool {
        !relationships_in(&self.row[a]).any(|it| self.is_taken(&[b], it))
    }

    pub(super) fn build_path(&mut self, parts: &PathParts) -> Result<()> {
        if !self.is_read[parts.slot] {
            return Ok(());
        }
        let mut nodes = Vec::from_iter(self.node_in(parts.start)?);
        let mut relationships = Vec::new();
        for &(link, node) in &parts.steps {
            if let Value::Relationship(relationship) = self.row[link] {
                relationships.push(relationship);
                nodes.extend(self.node_in(node)?);
                continue;
            }
            for relationship in relationships_in(&self.row[link]) {
                let ends = self.graph.ends(relationship)?;
                let is_forward = nodes.last() == Some(&ends.start);
                nodes.push(if is_forward { ends.end } else { ends.start });
                relationships.push(relationship);
            }
        }
        self.budget.work(relationships.len())?;
        let is_complete = nodes.len() == relationships.len() + 1;
        self.row[parts.slot] = is_complete.then(|| Path::new(nodes, relationships)).into();
        Ok(())
    }
}

#[inline]
pub(super) fn relationships_in(value: &Value) -> impl Iterator<Item = RelationshipId> {
    let values = value.as_items();
    values.iter().filter_map(|it| match it {
        Value::Relationship(relationship) => Some(*relationship),
        _ => None,
    })
}
