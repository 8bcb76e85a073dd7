//! Replicas of one partition around one log: the production state machine, index, edges and
//! snapshots over the in-memory store, which loses what was not synced when a replica crashes. Checkpoint files are
//! lost, torn and corrupted then.
//!
//! What must hold: replicas that applied the same log are equal in every digest and answer, whatever crashed,
//! was restored or was delayed on the way; and a planted fault is found.

mod answers;
pub mod workload;
pub mod world;

/// Only builds that can plant bugs keep so small an index after a purge.
#[cfg(all(test, feature = "planted"))]
mod tests {
    use super::world::{Setup, run};

    fn broken(seed: u64) -> Option<String> {
        // Unverified bytes may send an index out of its bounds.
        let report = std::panic::catch_unwind(|| run(Setup::of(seed)));
        report.map_or(Some("a panic".into()), |it| {
            it.differences.into_iter().next()
        })
    }

    #[test]
    #[ignore = "takes a minute: make test-long"]
    fn replicas_are_equal_in_three_hundred_runs() {
        for seed in 0..300 {
            assert_eq!(broken(seed), None, "seed {seed}");
        }
    }

    #[test]
    fn planted_bugs_are_found() {
        crate::hunt::each_is_found(
            &[
                "checkpoint-not-verified",
                "dead-vector-guides-linking",
                "journal-replays-last-image",
                "switch-keeps-old-codes",
            ],
            20,
            broken,
        );
    }
}
