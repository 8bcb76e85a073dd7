//! The calls that take text: documents, conversations, search, and changes of model.

mod add;
pub(super) mod contents;
mod context;
pub(super) mod conversations;
mod index_keywords;
pub(super) mod reembed;
pub(super) mod search;
pub(super) mod supersede;

use std::sync::Arc;

use super::memories::MemoriesRoom;
use super::stands_on;

/// The operations on text. They keep no state.
#[derive(Clone)]
pub struct TextRoom {
    below: Arc<MemoriesRoom>,
}

stands_on!(TextRoom, MemoriesRoom);

impl TextRoom {
    pub(super) fn new(below: MemoriesRoom) -> Self {
        Self {
            below: Arc::new(below),
        }
    }
}
