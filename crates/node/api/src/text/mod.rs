//! The calls that take text: documents, conversations, search, and changes of model.

mod add;
pub(super) mod contents;
mod context;
pub(super) mod conversations;
mod index_keywords;
pub(super) mod reembed;
pub mod search;
pub(super) mod supersede;

use std::sync::Arc;

use super::base::Base;
use super::graph::GraphRoom;
use super::memories::MemoriesRoom;

/// The operations on text. They keep no state.
#[derive(Clone)]
pub struct TextRoom {
    base: Arc<Base>,
    graph: Arc<GraphRoom>,
    memories: Arc<MemoriesRoom>,
}

impl TextRoom {
    pub fn new(base: Arc<Base>, graph: Arc<GraphRoom>, memories: Arc<MemoriesRoom>) -> Self {
        Self {
            base,
            graph,
            memories,
        }
    }
}
