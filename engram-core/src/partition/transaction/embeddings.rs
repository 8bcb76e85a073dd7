//! The embeddings of a [`GraphView`], from the vector indexes where they have them.

use std::borrow::Cow;

use super::GraphView;
use crate::index::{LentVectors, VectorId};
use crate::partition::records::read;
use crate::partition::{ColumnView, Partition};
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
    pub fn embedding(&self, memory: MemoryHash) -> Result<Option<Cow<'_, [f32]>>, StorageError> {
        self.vector(self.vector_id(memory))
    }

    /// Shows `visit` the embeddings of nodes, each with its position in a batch. Those from the store are kept for later
    /// scans, within `bytes_max` for the process. `None` if `visit` gives up, or storage cannot be read.
    pub fn scan_embeddings(
        &self,
        (columns, nodes): (&ColumnView, &[(usize, u32)]),
        bytes_max: usize,
        visit: &mut dyn FnMut(usize, &[f32]) -> Option<()>,
    ) -> Option<()> {
        let ids = nodes
            .iter()
            .filter_map(|&(at, node)| Some((at, node, self.vector_id(columns.hash(node))?)));
        let ids = Vec::from_iter(ids);
        let column = ids
            .first()
            .and_then(|_| columns.embedding_column(bytes_max));
        for (at, node, id) in ids {
            // A branch and its parent share the column, and may give one id to different new vectors.
            let column = column.as_ref().filter(|_| !columns.is_changed(node));
            if let Some(components) = column.and_then(|it| it.get(node, id)) {
                visit(at, components)?;
            } else if let Some(components) = self.vector(Some(id)).ok()? {
                visit(at, &components)?;
                if let (Some(column), Cow::Owned(components)) = (column, components) {
                    column.keep(node, id, components);
                }
            }
        }
        Some(())
    }

    fn vector_id(&self, memory: MemoryHash) -> Option<VectorId> {
        self.attributes.vector(self.attributes.row_of(memory)?)
    }

    fn vector(&self, id: Option<VectorId>) -> Result<Option<Cow<'_, [f32]>>, StorageError> {
        match id.and_then(|id| self.vectors.iter().find(|it| id < it.1)?.0.get(id)) {
            Some(components) => Ok(Some(Cow::Borrowed(components))),
            None => {
                Ok(read::embedding(&*self.view.reader, self.view.partition, id)?.map(Cow::Owned))
            }
        }
    }
}
