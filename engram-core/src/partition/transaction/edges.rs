//! The edges of a memory in a [`GraphView`]: from the arrays where they are complete, otherwise from the store.

use super::GraphView;
use crate::edges::decayed;
use crate::keys::{self, KeyRange};
use crate::partition::Direction;
use crate::partition::records::read;
use crate::spread::{ProjectedEdge, Projection};
use crate::storage::{Family, StorageError};
use crate::transaction::Heading;
use crate::types::{EdgeKey, HashSlot, MemoryHash, Relation, Unit};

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

impl GraphView {
    /// Visits the edges of these types, or of any, whose other end is not known to be missing. They come in the order of
    /// that end, then of their relation.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn edges(
        &self,
        (memory, heading): (MemoryHash, Heading),
        types: &[String],
        visit: &mut dyn FnMut(Neighbor<'_>),
    ) -> Result<(), StorageError> {
        match (self.arrays_for(memory, heading), heading) {
            (Some((arrays, vertex)), Heading::Out) => {
                for edge in arrays.out_edges(vertex) {
                    if is_wanted(types, edge.relation) {
                        let elsewhere = self.elsewhere(edge.slot);
                        if elsewhere.is_some() || self.shows(arrays, edge.to) {
                            visit(Neighbor {
                                memory: arrays.name(edge.to),
                                elsewhere,
                                relation: edge.relation,
                                weight: self.weight_of(&edge),
                            });
                        }
                    }
                }
            }
            (Some((arrays, vertex)), Heading::In) => {
                for same in arrays.in_sources(vertex).chunk_by(|a, b| a == b) {
                    for edge in arrays.edges_between(same[0], vertex) {
                        if is_wanted(types, edge.relation) && self.shows(arrays, same[0]) {
                            visit(Neighbor {
                                memory: arrays.name(same[0]),
                                elsewhere: None,
                                relation: edge.relation,
                                weight: self.weight_of(&edge),
                            });
                        }
                    }
                }
            }
            (None, _) => self.stored_edges((memory, heading), types, visit)?,
        }
        Ok(())
    }

    /// The arrays and the memory's vertex, if they have all of these edges as they are now.
    fn arrays_for(&self, memory: MemoryHash, heading: Heading) -> Option<(&Projection, u32)> {
        let arrays = self.graph.arrays()?;
        let vertex = arrays.find(memory)?;
        let has_changed = match heading {
            Heading::Out => self.graph.changed().contains(vertex),
            Heading::In => {
                self.graph.has_changed_in_edges(memory)
                    || self.view.overlay.in_edges(memory).next().is_some()
            }
        };
        (!has_changed && !arrays.has_weightless_edge(memory)).then_some((arrays, vertex))
    }

    fn shows(&self, arrays: &Projection, vertex: u32) -> bool {
        let is_plain = self.scope.is_none() && !self.graph.changed().contains(vertex);
        match self.hidden().few().filter(|_| is_plain) {
            Some(hidden) => arrays.is_here(vertex) && !hidden.contains(&arrays.name(vertex)),
            None => self.exists(arrays.name(vertex)),
        }
    }

    fn weight_of(&self, edge: &ProjectedEdge<'_>) -> Unit {
        let (decay, now_millis) = (&self.view.state.config.decay, self.view.now_millis);
        decayed(edge.weight, decay, now_millis, edge.stamp_millis)
    }

    fn elsewhere(&self, slot: HashSlot) -> Option<HashSlot> {
        Some(slot).filter(|slot| self.scope.is_none() && !self.view.state.slots.contains(*slot))
    }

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
            if elsewhere.is_some() || self.exists(other) {
                visit(Neighbor {
                    memory: other,
                    elsewhere,
                    relation: &key.relation,
                    weight,
                });
            }
        }
        Ok(())
    }

    /// The slot of its target and its weight, if the edge has evidence.
    pub(super) fn live_edge(
        &self,
        key: &EdgeKey,
    ) -> Result<Option<(HashSlot, Unit)>, StorageError> {
        let view = &self.view;
        let record = read::edge(&*view.reader, view.partition, key)?;
        let beside = view.overlay.of_edge(key).first();
        let removals = match beside {
            None => None,
            Some(_) => read::source_removals(&*view.reader, view.partition, key.from)?,
        };
        let value = view.value(key, record.as_ref(), removals.as_ref())?;
        let weight = value.weight(&view.state.config.decay, view.now_millis);
        let to = record.as_ref().map(|it| &it.to).or(beside.map(|it| &it.to));
        Ok(to
            .filter(|_| value.is_live())
            .map(|to| (to.hash_slot(), weight)))
    }

    /// The relations of the edges from one memory to another, whatever has become of the two.
    pub(super) fn between(
        &self,
        from: MemoryHash,
        to: MemoryHash,
    ) -> Result<Vec<Relation>, StorageError> {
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
