//! Which seeds have read replicas (ADR 0047).

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::{REPLICAS, insert, millis};
use crate::plan::{Fault, Plan};

/// Share of the seeds with a spare node in which spaces have read replicas.
const READ_REPLICAS: f64 = 0.3;

/// Each space gets some early, and another number later.
pub(super) fn add_read_replicas(rng: &mut StdRng, plan: &mut Plan) {
    if plan.nodes <= REPLICAS || !rng.random_bool(READ_REPLICAS) {
        return;
    }
    for space in Vec::from_iter(plan.spaces.iter().map(|it| it.name.clone())) {
        for (begins, counts) in [(2_000..=8_000, 1..=2), (40_000..=55_000, 0..=2)] {
            let (space, count) = (space.clone(), rng.random_range(counts));
            insert(
                plan,
                millis(rng, begins),
                Fault::ReadReplicas { space, count },
            );
        }
    }
}
