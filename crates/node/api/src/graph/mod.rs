//! Associations: changing them, and following them.

mod conflicts;
pub(super) mod detach;
mod edges;
pub(super) mod neighbors;
pub(super) mod put_edge;
pub(super) mod reach;
mod replace_edges;
pub mod spread;
pub(super) mod walk;

use std::sync::Arc;

use super::base::Base;

/// The operations on associations.
#[derive(Clone)]
pub struct GraphRoom {
    base: Arc<Base>,
    state: Arc<State>,
}

struct State {
    spreads: spread::Registry,
    reach_indexes: reach::Indexes,
}

impl GraphRoom {
    pub fn new(base: Arc<Base>, spreads: spread::Registry) -> Self {
        let state = State {
            spreads,
            reach_indexes: Default::default(),
        };
        Self {
            base,
            state: Arc::new(state),
        }
    }
}
