//! Associations: changing them, and following them.

mod conflicts;
pub(super) mod detach;
mod edges;
pub(super) mod neighbors;
pub(super) mod put_edge;
pub(super) mod reach;
mod replace_edges;
pub(super) mod spread;
pub(super) mod walk;

use std::sync::Arc;

use super::base::Base;
use super::stands_on;

/// The operations on associations.
#[derive(Clone)]
pub struct GraphRoom {
    below: Arc<Base>,
    state: Arc<State>,
}

stands_on!(GraphRoom, Base);

struct State {
    spreads: spread::Registry,
    reach_indexes: reach::Indexes,
}

impl GraphRoom {
    pub(super) fn new(below: Base, spreads: spread::Registry) -> Self {
        let state = State {
            spreads,
            reach_indexes: Default::default(),
        };
        Self {
            below: Arc::new(below),
            state: Arc::new(state),
        }
    }
}
