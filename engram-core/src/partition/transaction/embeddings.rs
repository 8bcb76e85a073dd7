//! The embeddings of a [`GraphView`], from the vector indexes where they have them.

use std::borrow::Cow;

use super::GraphView;
use crate::index::{LentVectors, VectorId};
use crate::partition::Partition;
use crate::partition::records::read;
use crate::storage::StorageError;
use crate::types::MemoryHash;

/// The indexes of a partition's ancestors and its own, each with the id at which the next one takes over.
pub type VectorSources = Vec<(LentVectors, VectorId)>;

impl Partition {
    pub(super) fn vector_sources(&self) -> VectorSources {
        let own = (LentVectors::new(&self.index), VectorId(u64::MAX));
        self.inherited
            .iter()
            .map(|it| it.lend())
            .chain([own])
            .collect()
    }
}

impl GraphView {
    /// The embedding of a memory that the view shows, without reading its record.
    ///
    /// # Errors
    /// When storage cannot be read.
    #[doc(hidden)]
    pub fn embedding(&self, memory: MemoryHash) -> Result<Option<Cow<'_, [f32]>>, StorageError> {
        let id = self
            .attributes
            .row_of(memory)
            .and_then(|it| self.attributes.vector(it));
        match id.and_then(|id| self.vectors.iter().find(|it| id < it.1)?.0.get(id)) {
            Some(components) => Ok(Some(Cow::Borrowed(components))),
            None => {
                Ok(read::embedding(&*self.view.reader, self.view.partition, id)?.map(Cow::Owned))
            }
        }
    }
}
