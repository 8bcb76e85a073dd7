//! Opening the indexes from a checkpoint. Whatever part does not fit is left out, and derived from the records.

use std::io;
use std::sync::Arc;

use super::records::RecordIndexes;
use super::{
    ARRAYS_PART, Checkpoints, Digests, FIRST_GENERATION_PART, Head, RECORDS_PART, RELEASE, Saved,
    hash_of_vector, journal,
};
use crate::checkpoint::{Files, Health, Manifest, Part, Segment, ensure};
use crate::index::{
    GENERATIONS_HELD_MAX, Generation, IndexShape, PartitionIndex, SourceError, Stored, VectorId,
};
use crate::partition::indexes::graph::GraphVersion;
use crate::partition::records::{StateRecord, read};
use crate::storage::Reader;
use crate::types::PartitionId;

/// When the checksums of a checkpoint are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verify {
    AtFirstUse,
    /// While the partition opens, so that a damaged index is rebuilt then.
    AtOnce,
}

/// What became of a partition's checkpoint when it was opened.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Restored {
    pub has_vector_index: bool,
    /// The attribute and keyword indexes.
    pub has_record_indexes: bool,
    /// What was not used, each with the reason.
    pub refused: Vec<(&'static str, io::Error)>,
}

/// The checkpoint of a partition that is being opened.
pub(in crate::partition) struct Restoring<'a> {
    store: (&'a dyn Reader, &'a StateRecord),
    source: Option<Source<'a>>,
    /// Of the parts that are used.
    segments: Vec<Arc<Segment>>,
    pub replayed: u64,
    pub restored: Restored,
}

struct Source<'a> {
    files: &'a dyn Files,
    health: &'a Health,
    verify: Verify,
    manifest: Manifest<Head>,
    saved: Saved,
}

impl Source<'_> {
    fn part(&mut self, place: usize) -> io::Result<Option<Part>> {
        let part = self
            .manifest
            .take_part(place, self.files, self.health)
            .transpose()?;
        if let Some(part) = part.as_ref().filter(|_| self.verify == Verify::AtOnce) {
            part.verify()?;
        }
        Ok(part)
    }
}

fn read_manifest(
    files: &dyn Files,
    id: PartitionId,
    (reader, state): (&dyn Reader, &StateRecord),
) -> io::Result<Manifest<Head>> {
    let manifest = Manifest::<Head>::read(files)?;
    let head = &manifest.head;
    ensure(
        head.owner == (id, state.config.space, state.slots),
        "it is of another partition",
    )?;
    let is_now = head.sequence == state.sequence && head.digests == Digests::of(state);
    ensure(
        head.sequence < state.sequence || is_now,
        "it is of a state that the store does not have",
    )?;
    if let Some((vector, hash)) = head.last_vector {
        let stored = hash_of_vector(reader, id, vector).map_err(io::Error::other)?;
        ensure(
            stored.is_none_or(|it| it == hash),
            "it is of another history",
        )?;
    }
    Ok(manifest)
}

impl<'a> Restoring<'a> {
    pub fn begin(
        files: Option<(&'a dyn Files, Verify)>,
        health: &'a Health,
        id: PartitionId,
        store: (&'a dyn Reader, &'a StateRecord),
    ) -> Self {
        let mut restoring = Self {
            store,
            source: None,
            segments: Vec::new(),
            replayed: 0,
            restored: Restored::default(),
        };
        if let Some((files, verify)) = files.filter(|(files, _)| !files.names().is_empty()) {
            let manifest = restoring.or_refuse("the checkpoint", read_manifest(files, id, store));
            restoring.source = manifest.map(|manifest| Source {
                files,
                health,
                verify,
                saved: Saved {
                    names: manifest.names(),
                    sequence: manifest.head.sequence,
                    clean_upto: manifest.head.clean_upto,
                    ..Saved::default()
                },
                manifest,
            });
        }
        restoring
    }

    fn or_refuse<T>(&mut self, what: &'static str, outcome: io::Result<T>) -> Option<T> {
        outcome
            .map_err(|error| self.restored.refused.push((what, error)))
            .ok()
    }

    fn keep(&mut self, part: &Part) {
        self.segments.extend_from_slice(part.segments());
    }

    pub fn vector_index(
        &mut self,
        shape: IndexShape,
        generations: &[Generation],
    ) -> Option<PartitionIndex> {
        let (source, (reader, state)) = (self.source.as_mut()?, self.store);
        let id = source.manifest.head.owner.0;
        let places = FIRST_GENERATION_PART..FIRST_GENERATION_PART + GENERATIONS_HELD_MAX;
        let parts: io::Result<Vec<Part>> = places
            .filter_map(|it| source.part(it).transpose())
            .collect();
        let parts = self
            .or_refuse("the vector index", parts)
            .filter(|it| !it.is_empty())?;
        let stored = Stored {
            generations: generations.to_vec(),
            next_vector: VectorId(state.next_vector),
            deaths: &mut read::deaths(reader, id).map(|entry| entry.map_err(SourceError::new)),
        };
        let index = PartitionIndex::restore(shape, &parts, stored, |first| {
            Box::new(read::vectors(reader, id, first))
        });
        let (index, read) = self.or_refuse("the vector index", index)?;
        parts.iter().for_each(|part| self.keep(part));
        let segments = parts.iter().flat_map(Part::segments).cloned();
        self.source.as_mut()?.saved.vector_segments = segments.collect();
        self.replayed += journal::vector_changes(read, shape.dimension);
        self.restored.has_vector_index = true;
        Some(index)
    }

    pub fn record_indexes(&mut self) -> Option<RecordIndexes> {
        let (source, sequence) = (self.source.as_mut()?, self.store.1.sequence);
        let is_own = ensure(
            source.manifest.head.release == RELEASE,
            "another release wrote them",
        );
        let records = is_own
            .and_then(|()| source.part(RECORDS_PART))
            .transpose()?;
        let arrays = source.part(ARRAYS_PART).transpose().map(|part| {
            let part = part?;
            Ok((GraphVersion::load(&mut part.reader(), sequence)?, part))
        });
        let what = "the attribute and keyword indexes";
        let records = self.or_refuse(what, records)?;
        let mut indexes = self.or_refuse(what, RecordIndexes::load(&records))?;
        let mut parts = vec![records];
        if let Some((graph, part)) = arrays.and_then(|it| self.or_refuse("the graph arrays", it)) {
            indexes.graph = graph;
            parts.push(part);
        }
        let replayed = journal::replay(
            &mut indexes,
            &self.source.as_ref()?.manifest.head,
            self.store,
        );
        self.replayed += self.or_refuse(what, replayed)?;
        parts.iter().for_each(|part| self.keep(part));
        self.restored.has_record_indexes = true;
        Some(indexes)
    }

    pub fn finish(self) -> (Checkpoints, Restored) {
        let is_used = self.restored.has_vector_index || self.restored.has_record_indexes;
        let saved = self.source.filter(|_| is_used).map(|source| Saved {
            segments: self.segments,
            ..source.saved
        });
        let checkpoints = Checkpoints {
            saved: saved.unwrap_or_default().into(),
            unsaved: Arc::new(self.replayed.into()),
            ..Checkpoints::default()
        };
        (checkpoints, self.restored)
    }
}

impl Checkpoints {
    /// Removes the files that the checkpoint in use does not name. One that stays holds up purges until it is gone.
    pub fn remove_unused(&self, files: &dyn Files) {
        let saved = self.saved.lock().clone();
        drop(saved.remove_others(files));
    }
}
