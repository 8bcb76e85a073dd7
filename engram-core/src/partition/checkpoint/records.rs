//! The indexes that are derived from a partition's memories and edges, at one state.

use std::io;
use std::sync::Arc;

use super::index::{RecordIndex, Saving};
use crate::checkpoint::{Garbage, Part, Writer};
use crate::partition::changes::IndexChanges;
use crate::partition::indexes::attributes::Attributes;
use crate::partition::indexes::columns::ColumnIndex;
use crate::partition::indexes::declared::DeclaredIndexes;
use crate::partition::indexes::graph::GraphVersion;
use crate::partition::indexes::text_index::{TextBuilder, TextIndex};
use crate::partition::records::MemoryRecord;
use crate::partition::{Partition, Published};
use crate::storage::{Reader, StorageError};
use crate::types::{MemoryHash, PartitionId, Sequence};

/// A clone shares nearly everything.
#[derive(Clone, Default)]
pub struct RecordIndexes {
    pub attributes: Arc<Attributes>,
    pub text: TextIndex,
    pub graph: GraphVersion,
    pub columns: ColumnIndex,
    pub(in crate::partition) declared: DeclaredIndexes,
}

impl Partition {
    pub(in crate::partition) fn record_indexes(&self, published: &Published) -> RecordIndexes {
        RecordIndexes {
            attributes: Arc::clone(&published.attributes),
            text: self.text.read().clone(),
            graph: published.graph.clone(),
            columns: published.columns.fork(),
            declared: published.declared.fork(),
        }
    }
}

impl RecordIndexes {
    /// Reads all memories. There are no arrays.
    pub fn read(reader: &dyn Reader, partition: PartitionId) -> Result<Self, StorageError> {
        let mut text = TextBuilder::default();
        let attributes = Attributes::read_with(reader, partition, |hash, it| text.add(hash, it))?;
        Ok(Self {
            attributes: Arc::new(attributes),
            text: text.finish(),
            graph: GraphVersion::default(),
            columns: ColumnIndex::default(),
            declared: DeclaredIndexes::default(),
        })
    }

    pub fn apply(&mut self, changes: &IndexChanges) {
        for change in &changes.attributes {
            Arc::make_mut(&mut self.attributes).apply(change);
        }
        changes
            .text
            .iter()
            .for_each(|change| self.text.apply(change));
    }

    pub fn replace_memory(
        &mut self,
        hash: MemoryHash,
        [before, after]: [Option<&MemoryRecord>; 2],
        at: Sequence,
    ) {
        let indexes: [&mut dyn RecordIndex; 4] = [
            &mut self.text,
            &mut self.attributes,
            &mut self.columns,
            &mut self.declared,
        ];
        for index in indexes {
            index.replace_memory(hash, [before, after]);
        }
        if before.is_some() != after.is_some() {
            self.graph.note([hash], at);
        }
    }

    /// The arrays are a part of their own, which is left out if they are from before the last purge.
    pub fn save(
        &self,
        writer: &mut Writer<'_>,
        garbage: Garbage,
        last_purge: Sequence,
    ) -> io::Result<(Part, Option<Part>)> {
        let saving = Saving {
            garbage,
            last_purge,
            attributes: &self.attributes,
        };
        let indexes: [&dyn RecordIndex; 4] =
            [&self.text, &self.attributes, &self.columns, &self.declared];
        indexes
            .iter()
            .try_for_each(|it| it.write(writer, &saving))?;
        let records = writer.finish(garbage)?;
        if !self.graph.has_arrays_since(last_purge) {
            return Ok((records, None));
        }
        self.graph.save(writer)?;
        Ok((records, Some(writer.finish(garbage)?)))
    }

    /// There are no arrays.
    pub fn load(records: &Part) -> io::Result<Self> {
        let mut reader = records.reader();
        Ok(Self {
            text: TextIndex::load(&mut reader)?,
            attributes: Arc::new(Attributes::load(&mut reader)?),
            graph: GraphVersion::default(),
            columns: ColumnIndex::load(&mut reader)?,
            declared: DeclaredIndexes::load(&mut reader)?,
        })
    }
}
