//! The parts of a partition's reads that packs run too (ADR 0054). They are internal.

pub use super::reads::matching::{
    Bound, FilterIndex, Join, Matches, Side, compile, temporal_within,
};
pub use super::reads::turns::is_turn_within;
pub use super::reads::vertex::{WalkVertex, vertex_kind};
pub use super::transfer::unpacked::{Embeddings, Unpacked, UnpackedRecords};
pub use crate::partition::indexes::text_index::{Hits, Posting, Ranker};
