//! The calls that take text: documents, conversations, search, and changes of model.

mod add;
mod context;
pub(super) mod conversations;
mod index_keywords;
pub(super) mod reembed;
pub(super) mod search;
pub(super) mod supersede;
