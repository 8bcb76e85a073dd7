//! The arrays and their notes in a checkpoint.

use std::io;
use std::sync::Arc;

use super::{GraphVersion, Notes};
use crate::checkpoint::{Reader, Writer, ensure};
use crate::spread::StoredProjection;
use crate::types::{MemoryHash, Sequence};

impl GraphVersion {
    /// Whether changes are noted.
    pub fn takes_notes(&self) -> bool {
        self.notes.is_some()
    }

    /// Whether there are arrays, and they hold nothing that a purge at this command removed.
    pub fn has_arrays_since(&self, purge: Sequence) -> bool {
        self.vertices().is_some() && self.takes_notes() && self.built_at >= purge
    }

    pub fn resident_bytes(&self) -> usize {
        let arrays = self.arrays.as_ref().filter(|_| self.stored.is_none());
        arrays.map_or(0, |it| it.bytes().vertices + it.bytes().edges)
    }

    /// Writes the arrays, and which memories are noted.
    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        match (&self.stored, &self.arrays) {
            (Some(stored), _) => stored.save(writer)?,
            (None, Some(arrays)) => arrays.save(writer)?,
            (None, None) => ensure(false, "there are no arrays to save")?,
        }
        writer.separate()?;
        writer.value(&self.built_at);
        let noted = self.notes.iter().flat_map(Notes::memories);
        let targets = self.targets.shards.iter().flat_map(|shard| shard.keys());
        writer.block(&Vec::from_iter(noted.map(|memory| memory.0)))?;
        writer.block(&Vec::from_iter(targets.map(|memory| memory.0)))
    }

    /// Reads what [`Self::save`] wrote, for a partition at `sequence`. The arrays stay unread.
    pub fn load(reader: &mut Reader<'_>, sequence: Sequence) -> io::Result<Self> {
        let mut graph = Self {
            stored: Some(Arc::new(StoredProjection::load(reader)?)),
            built_at: reader.value()?,
            notes: Some(Notes::new()),
            ..Self::default()
        };
        graph.note(reader.items()?.iter().copied().map(MemoryHash), sequence);
        graph.note_targets(reader.items()?.iter().copied().map(MemoryHash), sequence);
        Ok(graph)
    }

    /// This version as `reader` has it, without notes. Its arrays are read if these are.
    pub fn reload(&self, reader: &mut Reader<'_>) -> io::Result<Self> {
        let stored = StoredProjection::load(reader)?;
        Ok(Self {
            arrays: self
                .arrays
                .as_ref()
                .and_then(|_| stored.open())
                .map(Arc::new),
            stored: Some(Arc::new(stored)),
            built_at: self.built_at,
            era: self.era,
            ..Self::default()
        })
    }

    /// Goes on with the arrays of [`Self::reload`], unless others were built meanwhile.
    pub fn adopt(&mut self, saved: Self) {
        if (self.era, self.built_at) == (saved.era, saved.built_at) && self.vertices().is_some() {
            self.stored = saved.stored;
            if self.arrays.is_some() && saved.arrays.is_some() {
                self.arrays = saved.arrays;
            }
        }
    }
}
