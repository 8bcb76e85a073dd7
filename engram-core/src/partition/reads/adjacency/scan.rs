//! The out-edges of many memories from the store: one cursor for a piece of sources, and the pieces
//! on all threads of a crew.

use parking_lot::Mutex;

use super::PartitionAdjacency;
use crate::keys;
use crate::partition::reads::view::ReadError;
use crate::partition::records::read;
use crate::spread::{Adjacency as _, Crew, Scan, ScannedEdge, ScannedPiece};
use crate::types::{HashSlot, MemoryHash, Relation, SlotRange, Unit};

/// Sources that share a cursor. A query that is called off ends after their edges.
const PIECE_SOURCES: usize = if cfg!(test) { 2 } else { 256 };

type Weigh<'a> = &'a (dyn Fn(&Relation, Unit) -> Option<Unit> + Sync);

impl Scan for PartitionAdjacency {
    type Error = ReadError;

    fn contains(&self, memory: MemoryHash) -> Result<bool, ReadError> {
        match (&self.selection, &self.attributes) {
            (None, Some((attributes, health))) => {
                let row = attributes.row_of(memory);
                let exists = row.is_some_and(|row| !attributes.is_schema(row));
                health.check()?;
                Ok(exists)
            }
            _ => self.resolve(memory),
        }
    }

    fn scan(
        &self,
        sources: &[MemoryHash],
        weigh: Weigh<'_>,
        crew: &dyn Crew,
        take: &(dyn Fn(ScannedPiece) + Sync),
    ) -> Result<(), ReadError> {
        let failure = Mutex::new(None);
        crew.run(sources.len().div_ceil(PIECE_SOURCES), &|number| {
            if failure.lock().is_some() {
                return;
            }
            let first = number * PIECE_SOURCES;
            let piece = &sources[first..sources.len().min(first + PIECE_SOURCES)];
            match self.read_piece(piece, weigh) {
                Ok(edges) => take(ScannedPiece { first, edges }),
                Err(error) => *failure.lock() = Some(error),
            }
        });
        failure.into_inner().map_or(Ok(()), Err)
    }
}

impl PartitionAdjacency {
    fn read_piece(
        &self,
        sources: &[MemoryHash],
        weigh: Weigh<'_>,
    ) -> Result<Vec<Vec<ScannedEdge>>, ReadError> {
        self.check()?;
        let view = &self.view;
        let (decay, slots) = (self.decay(), view.state.slots);
        let mut edges = vec![Vec::new(); sources.len()];
        let (mut places, mut ranges) = (Vec::new(), Vec::new());
        for (place, source) in sources.iter().enumerate() {
            if view.overlay.out_edges(*source).next().is_some() {
                edges[place] = self.read_with_overlay(*source, weigh)?;
            } else {
                places.push(place);
                ranges.push(keys::out_edges(view.partition, *source));
            }
        }
        read::visit_edges::<ReadError>(&*view.reader, &ranges, |number, edge| {
            let weight = edge.value.weight(&decay, self.ages.now_millis);
            if edge.value.is_live()
                && self.follows(edge.relation)
                && let Some(weight) = weigh(edge.relation, weight)
            {
                let slot = (slots != SlotRange::ALL).then(|| HashSlot::of(edge.to_id));
                edges[places[number]].push(ScannedEdge {
                    to: edge.to,
                    elsewhere: slot.filter(|slot| !slots.contains(*slot)),
                    weight,
                });
            }
            Ok(())
        })?;
        Ok(edges)
    }

    fn read_with_overlay(
        &self,
        source: MemoryHash,
        weigh: Weigh<'_>,
    ) -> Result<Vec<ScannedEdge>, ReadError> {
        let mut edges = Vec::new();
        self.out_edges(source, &mut edges)?;
        edges.sort_unstable_by(|a, b| (a.to, &a.relation).cmp(&(b.to, &b.relation)));
        let slots = self.view.state.slots;
        let scanned = edges.iter().filter_map(|edge| {
            Some(ScannedEdge {
                to: edge.to,
                elsewhere: (!slots.contains(edge.slot)).then_some(edge.slot),
                weight: weigh(&edge.relation, edge.weight)?,
            })
        });
        Ok(scanned.collect())
    }
}
