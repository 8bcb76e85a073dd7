//! The queries that a partition answers. Each reads one `view`, and `select` applies its filter.

pub(super) mod adjacency;
pub(super) mod compare;
mod expand;
pub(super) mod matching;
pub(super) mod recall;
pub(super) mod search;
pub(super) mod search_edges;
pub(super) mod select;
pub(super) mod turns;
pub(super) mod vertex;
pub(super) mod view;
