//! The indexes that a partition derives from its records: `attributes` for labels and properties, `text_index` for
//! keywords, and `graph` for the edges as arrays. The vector index is [`crate::index`].

pub(super) mod attributes;
pub(super) mod graph;
pub(super) mod names;
pub(super) mod text_index;
