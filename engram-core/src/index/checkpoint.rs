//! The index in a checkpoint: one part for each generation that it holds.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::graph::Graph;
use super::rebuild::{Deaths, Vectors, feed, worth_loading};
use super::{Generation, IndexShape, PartitionIndex, VectorId};
use crate::checkpoint::{Garbage, Part, Writer, ensure};
use crate::types::{IndexParameters, Metric, Sequence};

/// The generations at one command, each with its slots.
pub(crate) struct PinnedIndex {
    graphs: Vec<(Arc<Graph>, u32)>,
}

pub(crate) struct SavedIndex {
    parts: Vec<Part>,
    /// The first death of a vector that the parts still hold.
    pub first_death: Option<Sequence>,
    /// Each generation, and its equal in the new files.
    graphs: Vec<(Arc<Graph>, Arc<Graph>)>,
}

/// What storage gives an index that opens from a checkpoint.
pub(crate) struct Stored<'a> {
    /// All that the partition keeps, ascending.
    pub generations: Vec<Generation>,
    pub next_vector: VectorId,
    pub deaths: Deaths<'a>,
}

impl PinnedIndex {
    /// `deleted_upto`: storage has no vector that was dead after this command.
    pub fn save(
        self,
        writer: &mut Writer<'_>,
        garbage: Garbage,
        deleted_upto: Sequence,
    ) -> io::Result<SavedIndex> {
        let (mut parts, mut deaths, mut graphs) = (Vec::new(), Vec::new(), Vec::new());
        for (graph, slots) in self.graphs.into_iter().filter(|(_, slots)| *slots > 0) {
            writer.value(&(describe(graph.shape), graph.generation.number));
            deaths.extend(graph.save(writer, slots, deleted_upto)?);
            let part = writer.finish(garbage)?;
            let mut reader = part.reader();
            reader.value::<(Description, u64)>()?;
            let saved = Graph::load(&mut reader, graph.generation.clone(), graph.shape)?;
            saved.catch_up(&graph);
            graphs.push((graph, Arc::new(saved)));
            parts.push(part);
        }
        Ok(SavedIndex {
            parts,
            first_death: deaths.into_iter().min(),
            graphs,
        })
    }
}

impl SavedIndex {
    pub fn into_parts(self) -> Vec<Part> {
        self.parts
    }
}

type Description = (IndexParameters, u32, Metric);

fn describe(shape: IndexShape) -> Description {
    (shape.parameters, shape.dimension, shape.metric)
}

/// The shape of a saved generation, which may be older than a switch of codes.
fn shape_of(described: Description, newest: IndexShape) -> io::Result<IndexShape> {
    let parameters = IndexParameters {
        algorithm: described.0.algorithm,
        quantization: described.0.quantization,
        ..newest.parameters
    };
    let shape = IndexShape {
        parameters,
        ..newest
    };
    ensure(
        described == describe(shape),
        "parameters, dimension or metric differ",
    )?;
    Ok(shape)
}

impl PartitionIndex {
    /// Keeps jobs from committing until the guard is dropped. Pin, save and adopt under one guard.
    pub(crate) fn pause_commits(&self) -> impl Sized + '_ {
        struct Paused<'a>(&'a AtomicBool);
        impl Drop for Paused<'_> {
            fn drop(&mut self) {
                self.0.store(false, Ordering::Relaxed);
            }
        }
        self.is_paused.store(true, Ordering::Relaxed);
        (self.committing.lock(), Paused(&self.is_paused))
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// To be called while no command is applied.
    pub(crate) fn pin(&self) -> PinnedIndex {
        let graphs = self.graphs.load();
        PinnedIndex {
            graphs: (graphs.iter().map(|it| (Arc::clone(it), it.published()))).collect(),
        }
    }

    /// Goes on with the generations in the new files. To be called while no command is applied.
    pub(crate) fn adopt(&self, saved: &SavedIndex) {
        let _replacing = self.replacing.lock();
        let mut graphs = self.graphs.load().to_vec();
        for (old, new) in &saved.graphs {
            if let Some(place) = graphs.iter().position(|it| Arc::ptr_eq(it, old)) {
                new.catch_up(old);
                new.progress.lock().lease = old.progress.lock().lease.clone();
                new.fill_from(&graphs[0]);
                graphs[place] = Arc::clone(new);
            }
        }
        self.graphs.store(Arc::new(graphs));
    }

    /// Opens the generations of a checkpoint, and adds what followed it. `vectors_from` reads the stored vectors from
    /// an id on. Returns the index, and how many vectors were read.
    pub(crate) fn restore<'a>(
        shape: IndexShape,
        parts: &[Part],
        stored: Stored<'_>,
        vectors_from: impl FnOnce(VectorId) -> Box<Vectors<'a>>,
    ) -> io::Result<(Self, u64)> {
        let mut readers = Vec::new();
        for mut reader in parts.iter().map(Part::reader) {
            let (described, number): (Description, u64) = reader.value()?;
            let is_newest = stored
                .generations
                .last()
                .is_some_and(|it| it.number == number);
            ensure(
                !is_newest || described == describe(shape),
                "the codes differ",
            )?;
            readers.push((number, (reader, shape_of(described, shape)?)));
        }
        let known = Vec::from_iter(readers.iter().map(|(number, _)| *number));
        let is_kept = stored
            .generations
            .iter()
            .any(|it| known.contains(&it.number));
        ensure(is_kept, "none of its generations is kept")?;
        let mut graphs: Vec<Arc<Graph>> = Vec::new();
        for generation in worth_loading(stored.generations, &known) {
            let graph = match readers
                .iter_mut()
                .find(|(number, _)| *number == generation.number)
            {
                Some((_, (reader, shape))) => {
                    let graph = Graph::load(reader, generation, *shape)?;
                    graphs.first().inspect(|serving| graph.fill_from(serving));
                    graph
                }
                None => Graph::new(generation, shape),
            };
            graphs.push(Arc::new(graph));
        }
        let wanted = |graph: &Arc<Graph>| graph.missing_in_base().unwrap_or(graph.next_id());
        let first = graphs.iter().map(wanted).min().unwrap_or_default();
        let mut read = 0;
        let mut vectors = vectors_from(first).inspect(|_| read += 1);
        let applied = feed(shape, &graphs, (&mut vectors, &[]), stored.deaths);
        let applied = applied.map_err(io::Error::other)?;
        drop(vectors);
        let is_whole = graphs.iter().all(|it| wanted(it) == stored.next_vector);
        ensure(is_whole, "the stored vectors do not continue it")?;
        Ok((Self::from_graphs(graphs, applied), read))
    }
}
