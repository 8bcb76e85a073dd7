//! What the statements of each shape have cost on this node since it started.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::time::Duration;

use engram_api::base::access::Principal;
use engram_cluster::control::tenancy::root_space;
use engram_core::scope::split_space;
use engram_proto::v1;
use rustc_hash::FxBuildHasher;

/// Shapes, for each space and caller, that a node counts. At this number it forgets the cheaper half.
pub const STATEMENT_SHAPES_MAX: usize = 1_024;

pub struct Cost {
    pub time: Duration,
    pub memory_bytes: usize,
    pub has_failed: bool,
}

/// By a hash, so that counting a known shape allocates nothing.
#[derive(Default)]
pub struct Statistics(BTreeMap<u64, v1::StatementStatistics>);

pub fn merge(sum: &mut v1::StatementStatistics, more: &v1::StatementStatistics) {
    sum.calls += more.calls;
    sum.failures += more.failures;
    sum.total_micros += more.total_micros;
    sum.max_micros = sum.max_micros.max(more.max_micros);
    sum.max_memory_bytes = sum.max_memory_bytes.max(more.max_memory_bytes);
}

impl Statistics {
    pub fn add(&mut self, shape: &str, space: &str, caller: &Principal, cost: &Cost) {
        let space = root_space(split_space(space).0);
        let key = FxBuildHasher.hash_one((shape, space, caller.tenant()));
        if self.0.len() >= STATEMENT_SHAPES_MAX && !self.0.contains_key(&key) {
            let mut costs = Vec::from_iter(self.0.iter().map(|(key, it)| (it.total_micros, *key)));
            let median = *costs.select_nth_unstable(STATEMENT_SHAPES_MAX / 2).1;
            self.0.retain(|key, it| (it.total_micros, *key) >= median);
        }
        let sum = self
            .0
            .entry(key)
            .or_insert_with(|| v1::StatementStatistics {
                shape: shape.to_owned(),
                space: space.to_owned(),
                caller: caller.label(),
                ..Default::default()
            });
        let micros = cost.time.as_micros() as u64;
        let one = v1::StatementStatistics {
            calls: 1,
            failures: cost.has_failed.into(),
            total_micros: micros,
            max_micros: micros,
            max_memory_bytes: cost.memory_bytes as u64,
            ..Default::default()
        };
        merge(sum, &one);
    }

    pub fn all(&self) -> Vec<v1::StatementStatistics> {
        self.0.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_cheap_shapes_keeps_the_costly_one() {
        let (mut statistics, caller) = (
            Statistics::default(),
            Principal::of(&tonic::Request::new(())),
        );
        let mut add = |shape: &str, space, millis| {
            let cost = Cost {
                time: Duration::from_millis(millis),
                memory_bytes: 0,
                has_failed: false,
            };
            statistics.add(shape, space, &caller, &cost);
        };
        add("costly", "s", 5);
        (0..3 * STATEMENT_SHAPES_MAX).for_each(|it| add(&it.to_string(), "s", 1));
        add("costly", "s@b{ann}", 7);
        let all = statistics.all();
        let costly = all.iter().find(|it| it.shape == "costly").unwrap();
        assert_eq!(
            (costly.calls, costly.total_micros, costly.max_micros),
            (2, 12_000, 7_000)
        );
        assert!(all.len() <= STATEMENT_SHAPES_MAX);
    }
}
