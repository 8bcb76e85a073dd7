//! The embeddings that scans have read from the store, as a column in memory. It goes with its base.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use super::ColumnView;
use crate::index::VectorId;

/// Of all such columns in the process.
static USED_BYTES: AtomicUsize = AtomicUsize::new(0);

type Entry = OnceLock<(VectorId, Box<[f32]>)>;

pub struct EmbeddingColumn {
    /// By node of the base.
    entries: Box<[Entry]>,
    bytes: AtomicUsize,
    bytes_max: usize,
}

fn reserve(bytes: usize, bytes_max: usize) -> bool {
    let grow = |used: usize| Some(used + bytes).filter(|it| *it <= bytes_max);
    USED_BYTES
        .try_update(Ordering::Relaxed, Ordering::Relaxed, grow)
        .is_ok()
}

impl EmbeddingColumn {
    pub fn get(&self, node: u32, id: VectorId) -> Option<&[f32]> {
        let (kept, components) = self.entries.get(node as usize)?.get()?;
        (*kept == id).then_some(&**components)
    }

    pub fn keep(&self, node: u32, id: VectorId, components: Vec<f32>) {
        let bytes = size_of_val(&*components);
        if let Some(entry) = self
            .entries
            .get(node as usize)
            .filter(|it| it.get().is_none())
            && reserve(bytes, self.bytes_max)
        {
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
            entry.get_or_init(|| (id, components.into()));
        }
    }
}

impl Drop for EmbeddingColumn {
    fn drop(&mut self) {
        USED_BYTES.fetch_sub(*self.bytes.get_mut(), Ordering::Relaxed);
    }
}

impl ColumnView {
    /// `None` if there is none yet, and all such columns would take more than `bytes_max`.
    pub(in crate::partition) fn embedding_column(
        &self,
        bytes_max: usize,
    ) -> Option<Arc<EmbeddingColumn>> {
        let mut kept = self.version.summaries.embeddings.lock();
        let bytes = self.stored_nodes() as usize * size_of::<Entry>();
        if kept.is_none() && bytes > 0 && reserve(bytes, bytes_max) {
            *kept = Some(Arc::new(EmbeddingColumn {
                entries: (0..self.stored_nodes()).map(|_| Entry::new()).collect(),
                bytes: bytes.into(),
                bytes_max,
            }));
        }
        kept.clone()
    }
}
