//! The edges of a memory in a [`GraphView`]: from the columns if it has them, otherwise from the store.

use super::GraphView;

use crate::keys::{self, KeyRange};
use crate::partition::Direction;
use crate::partition::indexes::columns::ColumnView;
use crate::partition::records::read;

use crate::planted;
use crate::storage::{Family, StorageError};
use crate::transaction::{Heading, Observation};
use crate::types::{EdgeKey, HashSlot, MemoryHash, Relation, Unit};

/// The far ends that one read of edges lists. A read with more conflicts with any change.
const FAR_ENDS_MAX: usize = 1 << 17;

/// The other ends of some edges, each with its slot if another partition has it. `None` if they are too many.
pub type FarEnds = Option<Vec<(MemoryHash, Option<HashSlot>)>>;

/// The other end of an edge.
#[derive(Clone, Copy, Debug)]
pub struct Neighbor<'a> {
    pub memory: MemoryHash,
    /// The slot of a target in another partition, which has to say whether it exists.
    pub elsewhere: Option<HashSlot>,
    pub relation: &'a Relation,
    /// After decay.
    pub weight: Unit,
}

fn is_wanted(types: &[String], relation: &Relation) -> bool {
    types.is_empty() || types.iter().any(|it| it == relation.type_name())
}

/// Includes the edges whose other end is missing.
fn column_edges(
    columns: &ColumnView,
    (memory, heading): (MemoryHash, Heading),
    types: &[String],
) -> Vec<u32> {
    let mut types = Vec::from_iter(types.iter().map(|it| columns.name(it)));
    types.sort_unstable();
    types.dedup();
    let mut edges = Vec::new();
    if let Some(vertex) = columns.vertex(memory) {
        columns.all_edges((vertex, heading), &types, &mut edges);
    }
    edges
}

impl GraphView {
    /// Visits the edges of these types, or of any, whose other end is not known to be missing. They come in the order of
    /// that end, then of their relation. Returns whether it has left an edge out.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn edges(
        &self,
        (memory, heading): (MemoryHash, Heading),
        types: &[String],
        visit: &mut dyn FnMut(Neighbor<'_>),
    ) -> Result<bool, StorageError> {
        let mut lacks_end = false;
        let Some(columns) = self.columns()? else {
            self.stored_edges(
                (memory, heading),
                types,
                &mut |it| match it.elsewhere.is_some() || self.exists(it.memory) {
                    true => visit(it),
                    false => lacks_end = true,
                },
            )?;
            return Ok(lacks_end);
        };
        let edges = column_edges(columns, (memory, heading), types);
        let may_leave = heading == Heading::Out && self.scope.is_none();
        for run in edges.chunk_by(|a, b| columns.relation(*a) == columns.relation(*b)) {
            let relation = Relation::new(&columns.text(columns.relation(run[0])));
            let relation = &relation.ok_or_else(|| read::bad_key("an edge"))?;
            for &edge in run {
                let other = columns.other_end(edge, heading);
                let elsewhere = columns.remote_slot(edge).filter(|_| may_leave);
                if elsewhere.is_some() || columns.shows(other) {
                    visit(Neighbor {
                        memory: columns.hash(other),
                        elsewhere,
                        relation,
                        weight: columns.weight(edge),
                    });
                } else {
                    lacks_end = true;
                }
            }
        }
        Ok(lacks_end)
    }

    /// The memories whose existence decides which edges an observation finds, the missing ones too.
    pub(super) fn far_ends(&self, observation: &Observation) -> Result<FarEnds, StorageError> {
        let mut ends = Vec::new();
        let (memory, heading, types) = match observation {
            Observation::Edges(memory, heading, types) if !planted!("far-ends-unobserved") => {
                (*memory, *heading, types)
            }
            _ => return Ok(Some(ends)),
        };
        if let Some(columns) = self.columns()? {
            for edge in column_edges(columns, (memory, heading), types) {
                let slot = columns
                    .remote_slot(edge)
                    .filter(|_| heading == Heading::Out);
                let other = columns.hash(columns.other_end(edge, heading));
                ends.push((other, slot.and_then(|it| self.elsewhere(it))));
            }
        } else {
            self.stored_edges((memory, heading), types, &mut |it| {
                ends.push((it.memory, it.elsewhere))
            })?;
        }
        Ok((ends.len() <= FAR_ENDS_MAX).then_some(ends))
    }

    fn elsewhere(&self, slot: HashSlot) -> Option<HashSlot> {
        Some(slot).filter(|slot| self.scope.is_none() && !self.view.state.slots.contains(*slot))
    }

    /// Also visits the edges whose other end is missing.
    fn stored_edges(
        &self,
        (memory, heading): (MemoryHash, Heading),
        types: &[String],
        visit: &mut dyn FnMut(Neighbor<'_>),
    ) -> Result<(), StorageError> {
        let direction = match heading {
            Heading::Out => Direction::Out,
            Heading::In => Direction::In,
        };
        for key in self.view.edge_keys(memory, direction)? {
            if !is_wanted(types, &key.relation) {
                continue;
            }
            let Some((slot, weight)) = self.live_edge(&key)? else {
                continue;
            };
            let (other, elsewhere) = match heading {
                Heading::Out => (key.to, self.elsewhere(slot)),
                Heading::In => (key.from, None),
            };
            visit(Neighbor {
                memory: other,
                elsewhere,
                relation: &key.relation,
                weight,
            });
        }
        Ok(())
    }

    /// The slot of its target and its weight, if the edge has evidence.
    pub(super) fn live_edge(
        &self,
        key: &EdgeKey,
    ) -> Result<Option<(HashSlot, Unit)>, StorageError> {
        let (decay, now_millis) = (&self.view.state.config.decay, self.view.now_millis);
        Ok((self.view.live_edge(key)?)
            .map(|(to, value)| (to.hash_slot(), value.weight(decay, now_millis))))
    }

    /// The relations of the edges from one memory to another, whatever has become of the two.
    pub(super) fn between(
        &self,
        from: MemoryHash,
        to: MemoryHash,
    ) -> Result<Vec<Relation>, StorageError> {
        if let Some(columns) = self.columns()? {
            let mut edges = Vec::new();
            if let Some(ends) = columns.vertex(from).zip(columns.vertex(to)) {
                columns.edges_between(ends.into(), &[], &mut edges);
            }
            return Ok(edges
                .into_iter()
                .filter_map(|it| Relation::new(&columns.text(columns.relation(it))))
                .collect());
        }
        let (view, mut prefix) = (&self.view, Vec::new());
        keys::put_edge(&mut prefix, view.partition, (from, to), "");
        let mut edges = Vec::from_iter(view.overlay.out_edges(from).cloned());
        edges.retain(|key| key.to == to);
        for entry in read::range(&*view.reader, Family::Edges, &KeyRange::of_prefix(prefix)) {
            edges.push(keys::parse_edge(&entry?.0).ok_or_else(|| read::bad_key("an edge"))?);
        }
        let mut relations = Vec::new();
        for key in edges {
            if self.live_edge(&key)?.is_some() {
                relations.push(key.relation);
            }
        }
        relations.sort_unstable();
        relations.dedup();
        Ok(relations)
    }
}
