//! Links that are stored as records, in place of the dead vectors from which they were computed (ADR 0040).
//!
//! ```text
//! count u64   (vector id u64  seal u64  level u8) ...   a snapshot of the one generation
//! ```

use std::sync::Arc;

use super::graph::Graph;
use super::snapshot::{self, Cursor, Snapshot};
use super::{IndexShape, PartitionIndex, SnapshotError, VectorId};
use crate::types::Sequence;

/// A slot whose vector is deleted, with what a rebuild took from its record.
pub(super) struct Hole {
    pub(super) id: VectorId,
    /// Of its window; 0 if that was not sealed.
    pub(super) seal: Sequence,
    pub(super) level: u8,
}

/// With these bytes, a generation is rebuilt without the vectors that were dead after `upto`.
pub(crate) struct LinksToStore {
    pub generation: u64,
    pub upto: Sequence,
    pub bytes: Vec<u8>,
}

pub(super) struct StoredLinks {
    /// Ascending.
    pub(super) holes: Vec<Hole>,
    pub(super) snapshot: Snapshot,
}

impl StoredLinks {
    pub(super) fn read(bytes: &[u8], shape: IndexShape) -> Result<Self, SnapshotError> {
        let (mut cursor, mut holes) = (Cursor(bytes), Vec::new());
        for _ in 0..cursor.u64()? {
            let (id, seal) = (VectorId(cursor.u64()?), Sequence(cursor.u64()?));
            let level = cursor.u8()?;
            if level > super::level::LEVEL_MAX {
                return Err(SnapshotError::Damaged("a level is out of range"));
            }
            holes.push(Hole { id, seal, level });
        }
        let snapshot = Snapshot::read(&mut cursor.0, shape)?;
        Ok(Self { holes, snapshot })
    }
}

impl PartitionIndex {
    /// `None` while a job that reads a vector which was dead after `dead_at` may be still to come. The index has all
    /// commands up to `applied`.
    pub(crate) fn links_to_store(
        &self,
        dead_at: Sequence,
        applied: Sequence,
    ) -> Option<LinksToStore> {
        let graph = self.only_graph()?;
        let next_seal = graph.window(graph.jobs_done()).map(|window| window.seal);
        let upto = next_seal.map_or(applied, |seal| seal.min(applied));
        if upto < dead_at || !graph.has_stand_ins_at(upto) {
            return None;
        }
        let mut bytes = encode_holes(&graph, upto);
        // Jobs that are committed meanwhile only add to what it holds.
        let saved = snapshot::save(graph.shape, &[Arc::clone(&graph)], &mut bytes);
        assert!(saved.is_ok(), "writing to memory failed: {saved:?}");
        Some(LinksToStore {
            generation: graph.generation.number,
            upto,
            bytes,
        })
    }
}

fn encode_holes(graph: &Graph, upto: Sequence) -> Vec<u8> {
    let dead = Vec::from_iter((0..graph.published()).filter(|slot| !graph.is_live_at(*slot, upto)));
    let mut bytes = Vec::from((dead.len() as u64).to_le_bytes());
    for slot in dead {
        bytes.extend(graph.id(slot).0.to_le_bytes());
        bytes.extend(graph.seal_of(slot).unwrap_or_default().0.to_le_bytes());
        bytes.push(graph.level(slot));
    }
    bytes
}
