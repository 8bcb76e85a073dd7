//! The keyword index of a branch or a past state. It cannot share its parent's, so it is built at
//! the first use, beside the commands that go on.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::record::MemoryRecord;
use super::text_index::{IndexedText, TextChange, TextIndex};
use super::view::{PartitionView, ReadError};
use super::{Partition, read};
use crate::keys;
use crate::storage::{Family, StorageError};

#[derive(Default)]
pub struct LazyText {
    is_missing: AtomicBool,
    building: Mutex<()>,
    /// The changes since the view from which it is being built.
    pending: Mutex<Option<Vec<TextChange>>>,
}

impl LazyText {
    pub fn new(is_missing: bool) -> Self {
        Self {
            is_missing: AtomicBool::new(is_missing),
            ..Self::default()
        }
    }

    pub fn is_missing(&self) -> bool {
        self.is_missing.load(Ordering::Acquire)
    }
}

impl Partition {
    /// Builds the keyword index if it is missing. Call it before a search by text in a branch or a
    /// past state.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn prepare_text(&self) -> Result<(), ReadError> {
        let lazy = &self.lazy_text;
        if !lazy.is_missing() {
            return Ok(());
        }
        let _building = lazy.building.lock();
        if !lazy.is_missing() {
            return Ok(());
        }
        let view = {
            let published = self.published.read();
            *lazy.pending.lock() = Some(Vec::new());
            self.view_of(&published)
        };
        let index = read_index(&view);
        let _no_commands = self.published.read();
        let pending = lazy.pending.lock().take().unwrap_or_default();
        let mut index = index?;
        pending.iter().for_each(|change| index.apply(change));
        *self.text.write() = index;
        lazy.is_missing.store(false, Ordering::Release);
        Ok(())
    }

    /// To be called while `published` is held for writing.
    pub(super) fn show_text(&self, changes: Vec<TextChange>) {
        if !self.lazy_text.is_missing() {
            changes.iter().for_each(|it| self.text.write().apply(it));
        } else if let Some(pending) = &mut *self.lazy_text.pending.lock() {
            pending.extend(changes);
        }
    }
}

fn read_index(view: &PartitionView) -> Result<TextIndex, StorageError> {
    let (mut index, range) = (
        TextIndex::default(),
        keys::partition_records(view.partition),
    );
    for entry in read::range(&*view.reader, Family::Memories, &range) {
        let (key, value) = entry?;
        let hash = keys::parse_hash(&key).ok_or_else(|| read::bad_key("a memory"))?;
        IndexedText::of(&MemoryRecord::decode(&value)?).inspect(|text| index.insert(hash, text));
    }
    Ok(index)
}
