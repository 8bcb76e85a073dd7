//! What operations do to memories and edges. They change a `step`, which `partition::apply` then writes.

pub(super) mod apply_op;
mod edge_images;
pub(super) mod edge_properties;
pub(super) mod read_ahead;
mod replace_edges;
pub(super) mod step;
pub(super) mod step_edges;
