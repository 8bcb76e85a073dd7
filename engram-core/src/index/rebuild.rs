//! An index from what storage keeps: generations, vectors and deaths, and a snapshot of the links
//! if there is a sound one. Jobs that the snapshot does not have done are offered again.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use super::graph::Graph;
use super::snapshot::Snapshot;
use super::stored_links::{Hole, StoredLinks};
use super::{
    GENERATIONS_HELD_MAX, Generation, IndexShape, PartitionIndex, SnapshotError, SourceError,
    StoredVector, VectorId,
};
use crate::kernel::Row;
use crate::planted;
use crate::types::Sequence;

/// An index that was loaded, and what its snapshot was good for.
pub struct Rebuilt {
    pub index: PartitionIndex,
    pub snapshot: SnapshotUse,
}

/// What became of the snapshot.
#[derive(Debug)]
pub enum SnapshotUse {
    /// There was none; no job is done.
    Absent,
    /// Links came from it.
    Used,
    /// It was not used; no job is done. Searches are exact until the links are back.
    Refused(SnapshotError),
}

/// Why an index cannot be rebuilt: what storage holds is not the state of a partition.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error("a partition has no generation")]
    NoGeneration,
    #[error("generation {found} follows generation {after}")]
    GenerationOrder { after: u64, found: u64 },
    #[error("vector {found} was stored where vector {expected} was to come")]
    VectorMissing { expected: VectorId, found: VectorId },
    #[error("the vectors end before vector {expected}")]
    VectorsEnd { expected: VectorId },
    #[error("vector {id} has {actual} components, the space has dimension {expected}")]
    Dimension {
        id: VectorId,
        actual: usize,
        expected: u32,
    },
    #[error("vector {id} died at sequence 0, before any command")]
    Death { id: VectorId },
    #[error(transparent)]
    Source(#[from] SourceError),
}

impl PartitionIndex {
    /// Rebuilds the index of a partition at rest. `generations` are all that the partition keeps,
    /// ascending; `vectors` all stored ones, ascending; `deaths` all deaths. Without a usable
    /// snapshot only the newest generation is built. `stored` are the links that stand for deleted vectors.
    ///
    /// # Errors
    /// When storage fails, or what it gives is not the state of a partition. A snapshot that is
    /// damaged or does not fit is no error: see [`Rebuilt::snapshot`].
    pub fn rebuild(
        shape: IndexShape,
        generations: Vec<Generation>,
        vectors: &mut dyn Iterator<Item = Result<(VectorId, StoredVector), SourceError>>,
        deaths: &mut dyn Iterator<Item = Result<(VectorId, Sequence), SourceError>>,
        (snapshot, stored): (Option<&mut dyn Read>, Option<&[u8]>),
    ) -> Result<Rebuilt, RebuildError> {
        check_order(&generations)?;
        let stored = match stored.map(|bytes| StoredLinks::read(bytes, shape)) {
            // They are of a generation before a switch of codes, which is not built again.
            Some(Err(SnapshotError::Foreign(_))) => None,
            stored => stored.transpose().map_err(SourceError::new)?,
        };
        let position = stored.as_ref().map(|it| it.snapshot.position(shape));
        let position = position.transpose().map_err(SourceError::new)?;
        let mut usage = SnapshotUse::Absent;
        let mut held = None;
        if let Some(source) = snapshot {
            match read_snapshot(source, shape, &generations) {
                Ok(found) => held = Some(found),
                Err(error) => usage = SnapshotUse::Refused(error),
            }
        }
        let known = held.as_ref().map_or(&[][..], |(_, numbers)| numbers);
        let loaded = worth_loading(generations, known);
        let holes = stored.as_ref().map_or(&[][..], |it| &it.holes);
        let graphs = Vec::from_iter(loaded.into_iter().map(|it| Arc::new(Graph::new(it, shape))));
        let applied = feed(shape, &graphs, (vectors, holes), deaths)?;
        let mut loaded = Loaded { graphs, applied };
        if let Some((snapshot, _)) = held {
            usage = match snapshot.apply(&loaded.graphs, position) {
                Ok(()) => SnapshotUse::Used,
                Err(error) => {
                    loaded.forget_links();
                    SnapshotUse::Refused(error)
                }
            };
        }
        if let Some(stored) = stored.filter(|_| !matches!(usage, SnapshotUse::Used)) {
            let applied = stored.snapshot.apply(&loaded.graphs, position);
            applied.map_err(SourceError::new)?;
        }
        let index = Self::from_graphs(loaded.graphs, loaded.applied);
        Ok(Rebuilt {
            index,
            snapshot: usage,
        })
    }
}

fn check_order(generations: &[Generation]) -> Result<(), RebuildError> {
    if generations.is_empty() {
        return Err(RebuildError::NoGeneration);
    }
    for pair in generations.windows(2) {
        let (after, found) = (pair[0].number, pair[1].number);
        if found != after + 1 {
            return Err(RebuildError::GenerationOrder { after, found });
        }
    }
    Ok(())
}

/// The snapshot, and the numbers of the generations in it.
fn read_snapshot(
    source: &mut dyn Read,
    shape: IndexShape,
    generations: &[Generation],
) -> Result<(Snapshot, Vec<u64>), SnapshotError> {
    let snapshot = Snapshot::read(source, shape)?;
    let numbers = snapshot.numbers(shape)?;
    let is_kept = |number: &u64| generations.iter().any(|kept| kept.number == *number);
    // The oldest may have been let go since.
    if !numbers.iter().any(is_kept) {
        return Err(SnapshotError::Foreign("none of its generations is kept"));
    }
    Ok((snapshot, numbers))
}

/// Of all generations those that an index holds: what links are `known` of, and the newest.
pub(super) fn worth_loading(mut generations: Vec<Generation>, known: &[u64]) -> Vec<Generation> {
    let newest = generations.pop();
    generations.retain(|generation| known.contains(&generation.number));
    generations.truncate(GENERATIONS_HELD_MAX - 1);
    generations.extend(newest);
    generations
}

struct Loaded {
    graphs: Vec<Arc<Graph>>,
    applied: Sequence,
}

impl Loaded {
    /// Replaces the graphs by the newest one without links, with the same rows.
    fn forget_links(&mut self) {
        let Some(newest) = self.graphs.last() else {
            return;
        };
        let bare = newest.without_links();
        self.graphs = vec![Arc::new(bare)];
    }
}

pub(crate) type Vectors<'a> =
    dyn Iterator<Item = Result<(VectorId, StoredVector), SourceError>> + 'a;
pub(super) type Deaths<'a> = &'a mut dyn Iterator<Item = Result<(VectorId, Sequence), SourceError>>;

/// Gives the graphs the vectors that they lack, and all deaths. Returns the last command among these.
pub(super) fn feed(
    shape: IndexShape,
    graphs: &[Arc<Graph>],
    (vectors, holes): (&mut Vectors<'_>, &[Hole]),
    deaths: Deaths<'_>,
) -> Result<Sequence, RebuildError> {
    let starts = graphs.iter().map(|graph| graph.generation.start);
    let mut applied = starts.max().unwrap_or_default();
    let mut holes = holes.iter().peekable();
    for vector in vectors {
        let (id, vector) = vector?;
        while let Some(hole) = holes.next_if(|hole| hole.id < id) {
            push_hole(shape, graphs, hole)?;
        }
        applied = applied.max(vector.sequence);
        push(shape, graphs, id, &vector)?;
    }
    holes.try_for_each(|hole| push_hole(shape, graphs, hole))?;
    for graph in graphs {
        if u64::from(graph.published()) < graph.generation.base_len() {
            return Err(RebuildError::VectorsEnd {
                expected: graph.next_id(),
            });
        }
    }
    // Ordered, so that of two deaths of a vector the first counts, as when they were applied.
    let mut ordered = BTreeMap::<VectorId, Sequence>::new();
    for death in deaths {
        let (id, at) = death?;
        if at == Sequence(0) {
            return Err(RebuildError::Death { id });
        }
        ordered
            .entry(id)
            .and_modify(|first| *first = at.min(*first))
            .or_insert(at);
    }
    for (id, at) in ordered {
        applied = applied.max(at);
        graphs.iter().for_each(|graph| graph.kill(id, at));
    }
    Ok(applied)
}

fn check_next(graph: &Graph, found: VectorId) -> Result<(), RebuildError> {
    match graph.next_id() {
        expected if expected == found => Ok(()),
        expected => Err(RebuildError::VectorMissing { expected, found }),
    }
}

/// Its row is never read.
fn push_hole(shape: IndexShape, graphs: &[Arc<Graph>], hole: &Hole) -> Result<(), RebuildError> {
    let row = Row::new(&vec![0.0; shape.dimension as usize]);
    for graph in graphs {
        if graph.generation.slot_of(hole.id).is_some() {
            check_next(graph, hole.id)?;
            graph.push(hole.id, &row, hole.level, hole.seal);
        }
    }
    Ok(())
}

fn push(
    shape: IndexShape,
    graphs: &[Arc<Graph>],
    id: VectorId,
    vector: &StoredVector,
) -> Result<(), RebuildError> {
    let holds = |graph: &&Arc<Graph>| graph.generation.slot_of(id).is_some();
    let mut row = None;
    for graph in graphs.iter().filter(holds) {
        let fills_base = graph.missing_in_base() == Some(id);
        if !fills_base {
            // A checkpoint had it.
            if id < graph.next_id() {
                continue;
            }
            check_next(graph, id)?;
        }
        if vector.components.len() != shape.dimension as usize {
            let (actual, expected) = (vector.components.len(), shape.dimension);
            return Err(RebuildError::Dimension {
                id,
                actual,
                expected,
            });
        }
        let row = row.get_or_insert_with(|| Row::new(&vector.components));
        if fills_base {
            graph.vectors.push_base(row);
            continue;
        }
        let (level, mut sequence) = (graph.level_of(vector.owner), vector.sequence);
        if planted!("window-sealed-late-on-replay") {
            sequence = sequence.next();
        }
        graph.push(id, row, level, sequence);
    }
    Ok(())
}
