//! The indexes that a partition derives from its records: `attributes` for labels and properties, `text_index` for
//! keywords, `graph` for the arrays of spreads and walks, and `columns` and `declared` for Cypher.
//! The vector index is [`crate::index`].

pub(super) mod attributes;
pub(super) mod columns;
pub mod declared;
pub(super) mod graph;
pub(super) mod names;
pub(super) mod text_index;
