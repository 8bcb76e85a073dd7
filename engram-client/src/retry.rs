//! When a failed attempt is worth another, and how long to wait before it.
//!
//! Pure decisions; the loop that acts on them is in `call`. What must hold: an attempt is repeated
//! only when repeating cannot apply a change twice, and the retries of all calls together stay
//! within a budget, so that clients do not drown a cluster that is short of nodes.

use std::time::Duration;

use engram_types::backoff::Backoff;
use parking_lot::Mutex;

use crate::error::{Error, ErrorKind, Outcome};

/// Retries that may be open at once before calls fail instead, unless the builder says otherwise.
pub(crate) const BUDGET_RETRIES: u32 = 256;
/// Retries earned by a success.
const BUDGET_PER_SUCCESS: f64 = 0.5;
/// Waits between attempts, before jitter.
pub(crate) const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(15)).up_to(BACKOFF_MAX);
/// Longest wait between two attempts.
const BACKOFF_MAX: Duration = Duration::from_millis(400);

/// A longer pause for an embedding provider's rate limit is not waited for. A node asks for one when
/// its provider has refused everything for minutes.
const EMBEDDER_PAUSE_MAX: Duration = Duration::from_secs(120);
/// All such pauses of one request.
const EMBEDDER_PAUSES_MAX: Duration = Duration::from_secs(1_800);

/// What may be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Safety {
    /// Changes nothing.
    Read,
    /// Carries a request id, or is idempotent by nature.
    Repeatable,
    /// Only when it is certain that the attempt changed nothing.
    Once,
}

/// What to do after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    GiveUp,
    /// Another node was named: ask it at once.
    Follow,
    Wait(Duration),
}

/// `attempt` counts from 0; `followed` says whether the failed attempt had followed a hint, so that
/// two nodes which name each other are not asked in a tight loop.
pub(crate) fn next(error: &Error, safety: Safety, attempt: u32, followed: bool) -> Next {
    let repeatable = match safety {
        Safety::Read | Safety::Repeatable => true,
        Safety::Once => error.outcome == Outcome::NotApplied,
    };
    if !error.retryable || !repeatable {
        return Next::GiveUp;
    }
    if error.leader_hint.is_some() && !followed {
        return Next::Follow;
    }
    Next::Wait(BACKOFF.pause(attempt))
}

/// The time that a request has waited for the rate limit of an embedding provider. For a batch it
/// does not count against the deadline: the node keeps the vectors that each attempt gets.
#[derive(Default)]
pub(crate) struct EmbedderPauses(Duration);

impl EmbedderPauses {
    /// Whether to wait for the `pause` that came with `error`.
    pub(crate) fn take(&mut self, error: &Error, pause: Duration) -> bool {
        let is_asked = error.code == "EMBEDDER_BUSY" && !pause.is_zero();
        if !is_asked || pause > EMBEDDER_PAUSE_MAX {
            return false;
        }
        self.0 += pause;
        self.0 <= EMBEDDER_PAUSES_MAX
    }
}

/// Time that must be left for a further attempt.
const ATTEMPT_MIN: Duration = Duration::from_millis(100);

/// The time that a further attempt needs in a call with this `deadline`, after the `pause` that a node asked for. An
/// attempt that runs out of time would turn a plain refusal into an unknown outcome.
pub(crate) fn time_needed(deadline: Duration, pause: Duration) -> Duration {
    match pause.is_zero() {
        // A call with a short deadline must still be able to try another node.
        true => ATTEMPT_MIN.min(deadline / 4),
        false => ATTEMPT_MIN,
    }
}

/// A memory has another version than the write expected: recorded for the request in the partition's log.
const VERSION_MISMATCH: &str = "VERSION_MISMATCH";

/// The outcome of a whole call whose last attempt failed with `last`.
///
/// An earlier attempt of unknown outcome makes the whole unknown, unless the last answer holds for it, too:
/// the request is wrong, or it was answered with what had been recorded for it. Other refusals say how
/// things are now, and nothing of what an earlier attempt has done or will do.
pub(crate) fn outcome(last: &Error, earlier_unknown: bool, safety: Safety) -> Outcome {
    if safety == Safety::Read {
        return Outcome::NotApplied;
    }
    let decided = last.kind == ErrorKind::Invalid || last.code == VERSION_MISMATCH;
    if earlier_unknown && !decided {
        Outcome::Unknown
    } else {
        last.outcome
    }
}

/// A bucket of retries: successes fill it, retries empty it.
pub(crate) struct Budget {
    most: u32,
    left: Mutex<f64>,
}

impl Budget {
    pub(crate) fn full(most: u32) -> Self {
        Self {
            most,
            left: Mutex::new(f64::from(most)),
        }
    }

    pub(crate) fn most(&self) -> u32 {
        self.most
    }

    pub(crate) fn succeeded(&self) {
        let mut left = self.left.lock();
        *left = (*left + BUDGET_PER_SUCCESS).min(f64::from(self.most));
    }

    /// Takes one retry; false when there is none left.
    pub(crate) fn take(&self) -> bool {
        let mut left = self.left.lock();
        if *left < 1.0 {
            return false;
        }
        *left -= 1.0;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(retryable: bool, outcome: Outcome) -> Error {
        let mut error = Error::new(ErrorKind::Unavailable, "X", "x");
        error.retryable = retryable;
        error.outcome = outcome;
        error
    }

    #[test]
    fn only_what_cannot_apply_twice_is_repeated() {
        let unknown = failed(true, Outcome::Unknown);
        assert!(matches!(
            next(&unknown, Safety::Repeatable, 0, false),
            Next::Wait(_)
        ));
        assert_eq!(next(&unknown, Safety::Once, 0, false), Next::GiveUp);
        let refused = failed(true, Outcome::NotApplied);
        assert!(matches!(
            next(&refused, Safety::Once, 0, false),
            Next::Wait(_)
        ));
        assert_eq!(
            next(&failed(false, Outcome::NotApplied), Safety::Read, 0, false),
            Next::GiveUp
        );
    }

    #[test]
    fn a_hint_is_followed_once_without_waiting() {
        let mut error = failed(true, Outcome::NotApplied);
        error.leader_hint = Some("n2".into());
        assert_eq!(next(&error, Safety::Read, 0, false), Next::Follow);
        assert!(matches!(next(&error, Safety::Read, 1, true), Next::Wait(_)));
    }

    #[test]
    fn an_earlier_unknown_attempt_taints_the_call() {
        let refused = failed(true, Outcome::NotApplied);
        assert_eq!(
            outcome(&refused, true, Safety::Repeatable),
            Outcome::Unknown
        );
        assert_eq!(
            outcome(&refused, false, Safety::Repeatable),
            Outcome::NotApplied
        );
        assert_eq!(outcome(&refused, true, Safety::Read), Outcome::NotApplied);
        let conflict = |code| Error::new(ErrorKind::Conflict, code, "x");
        let after_unknown = |code| outcome(&conflict(code), true, Safety::Repeatable);
        assert_eq!(after_unknown(VERSION_MISMATCH), Outcome::NotApplied);
        assert_eq!(after_unknown("TOO_FEW_NODES"), Outcome::Unknown);
    }

    #[test]
    fn the_budget_runs_out_and_refills() {
        let budget = Budget::full(BUDGET_RETRIES);
        while budget.take() {}
        assert!(!budget.take());
        budget.succeeded();
        budget.succeeded();
        assert!(budget.take());
    }

    #[test]
    fn a_budget_of_none_stays_so() {
        let budget = Budget::full(0);
        budget.succeeded();
        budget.succeeded();
        assert!(!budget.take());
    }
}
