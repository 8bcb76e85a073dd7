//! Associations: changing them, and following them.

mod conflicts;
pub(super) mod detach;
mod edges;
mod neighbors;
pub(super) mod put_edge;
pub(super) mod reach;
mod replace_edges;
pub(super) mod spread;
pub(super) mod walk;
