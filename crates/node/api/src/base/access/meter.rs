//! What the [steward](super::steward) of a space knows of its usage, and whether that is enough to decide on a write.
//!
//! What must hold: an admitted write counts until a measurement that began after its end has succeeded.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::tenancy::Quota;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// No write is admitted by an older measurement, which misses what another steward has admitted, and what needs no admission.
const MEASUREMENT_LIFETIME: Duration = Duration::from_secs(1);
/// How long a write waits for measurements and for earlier writes.
pub(super) const QUOTA_WAIT: Duration = Duration::from_secs(3);
pub(super) const MEASURE_PAUSE: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amount {
    pub memories: u64,
    pub bytes: u64,
}

impl Amount {
    pub fn plus(self, other: Self) -> Self {
        Self {
            memories: self.memories.saturating_add(other.memories),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    fn minus(self, other: Self) -> Self {
        Self {
            memories: self.memories.saturating_sub(other.memories),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }

    /// The limit that this usage would pass by growing.
    fn excess(self, quota: Quota, growth: Self) -> Option<Excess> {
        let limits = [
            (
                self.memories,
                growth.memories,
                quota.memories,
                Unit::Memories,
            ),
            (self.bytes, growth.bytes, quota.bytes, Unit::Bytes),
        ];
        limits.into_iter().find(|&(used, more, limit, _)| {
            limit > 0 && more > 0 && used.saturating_add(more) > limit
        })
    }
}

/// The usage, the growth, the limit and the unit.
pub type Excess = (u64, u64, u64, Unit);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unit {
    Memories,
    Bytes,
}

/// What writes add. Only a measurement tells exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Estimate {
    /// A write is refused if this does not fit.
    pub likely: Amount,
    /// Later writes wait for a measurement if this does not fit.
    pub possible: Amount,
}

impl Estimate {
    fn combine(self, other: Self, operation: fn(Amount, Amount) -> Amount) -> Self {
        Self {
            likely: operation(self.likely, other.likely),
            possible: operation(self.possible, other.possible),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Admit,
    Refuse(Excess),
    /// It depends on a measurement, or on writes that are under way.
    Undecided,
}

/// Times are monotonic.
#[derive(Default)]
pub struct Meter {
    measured: Amount,
    /// When the last successful measurement began.
    measured_at: Option<Duration>,
    /// When the running measurement began.
    running_since: Option<Duration>,
    has_failed: bool,
    /// Admitted writes that are under way.
    open: Estimate,
    /// Writes that ended before the running measurement began, and since then.
    ended: [Estimate; 2],
    /// When a write was last admitted by its estimate alone, because it had waited too long.
    admitted_late_at: Option<Duration>,
    pub next_begins: Duration,
    pub is_wanted: bool,
    pub has_task: bool,
}

impl Meter {
    /// On a write that adds `growth` and has waited from `arrived` until `now`.
    pub fn verdict(
        &self,
        quota: Quota,
        growth: Amount,
        arrived: Duration,
        now: Duration,
    ) -> Verdict {
        let add = |sum: Estimate, ended: &Estimate| sum.combine(*ended, Amount::plus);
        let pending = self.ended.iter().fold(self.open, add);
        let excess = |pending| self.measured.plus(pending).excess(quota, growth);
        let is_recent = (self.measured_at).is_some_and(|at| arrived <= at + MEASUREMENT_LIFETIME);
        if is_recent && excess(pending.possible).is_none() {
            return Verdict::Admit;
        }
        let cannot_measure = self.has_failed
            || self.next_begins > now + MEASURE_PAUSE
            || self.running_since.is_some_and(|at| now >= at + QUOTA_WAIT);
        let is_late = now >= arrived + QUOTA_WAIT;
        // Of the writes that have waited together, only one gets in without knowing what the others add.
        let may_pass = is_late && self.admitted_late_at <= Some(arrived);
        let is_fresh = self.measured_at >= Some(arrived);
        match (excess(Amount::default()), excess(pending.likely)) {
            (Some(excess), _) if is_fresh || cannot_measure || is_late => Verdict::Refuse(excess),
            (_, Some(excess)) if self.has_failed => Verdict::Refuse(excess),
            (_, None) if cannot_measure || may_pass => Verdict::Admit,
            _ => Verdict::Undecided,
        }
    }

    /// On more growth of a write that is open itself, so it cannot wait for the open ones to end.
    pub(crate) fn verdict_on_more(
        &self,
        quota: Quota,
        growth: Amount,
        arrived: Duration,
        now: Duration,
    ) -> Verdict {
        let pending = (self.ended.iter()).fold(self.open.likely, |sum, it| sum.plus(it.likely));
        let is_final = self.measured_at >= Some(arrived) || now >= arrived + QUOTA_WAIT;
        match self.measured.plus(pending).excess(quota, growth) {
            None => Verdict::Admit,
            Some(excess) if is_final => Verdict::Refuse(excess),
            Some(_) => Verdict::Undecided,
        }
    }

    /// Whether another measurement would tell more about a write that arrived at this time.
    pub(crate) fn needs_measurement(&self, verdict: Verdict, arrived: Duration) -> bool {
        let newest = self.measured_at.max(self.running_since);
        match verdict {
            Verdict::Admit => newest.is_none_or(|at| arrived > at + MEASUREMENT_LIFETIME / 2),
            Verdict::Refuse(_) => newest < Some(arrived),
            Verdict::Undecided => newest < Some(arrived) || self.ended[1] != Estimate::default(),
        }
    }

    pub(crate) fn begin_measurement(&mut self, now: Duration) {
        let ended = self.ended[0].combine(self.ended[1], Amount::plus);
        (self.ended, self.running_since) = ([ended, Estimate::default()], Some(now));
        self.is_wanted = false;
    }

    /// `None` if it has failed.
    pub(crate) fn end_measurement(&mut self, measured: Option<Amount>) {
        let began = self.running_since.take();
        self.has_failed = measured.is_none();
        if let Some(measured) = measured {
            (self.measured, self.measured_at) = (measured, began);
            self.ended[0] = Estimate::default();
        }
    }

    pub fn admit(&mut self, write: Estimate, arrived: Duration, now: Duration) {
        if now >= arrived + QUOTA_WAIT {
            self.admitted_late_at = Some(now);
        }
        self.open(write);
    }

    pub fn open(&mut self, write: Estimate) {
        self.open = self.open.combine(write, Amount::plus);
    }

    fn close(&mut self, write: Estimate) {
        self.open = self.open.combine(write, Amount::minus);
        self.ended[1] = self.ended[1].combine(write, Amount::plus);
    }
}

#[derive(Default)]
pub struct SharedMeter {
    pub meter: watch::Sender<Meter>,
    /// Undecided writes wait in their order.
    pub turn: tokio::sync::Mutex<()>,
}

/// A write that is open in a meter until this is dropped.
pub struct Room {
    pub shared: Arc<SharedMeter>,
    pub write: Estimate,
}

impl Drop for Room {
    fn drop(&mut self) {
        self.shared.meter.send_modify(|it| it.close(self.write));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memories(memories: u64) -> Amount {
        Amount { memories, bytes: 0 }
    }

    fn verdict(meter: &Meter, more: u64, (arrived, now): (Duration, Duration)) -> Verdict {
        let mut quota = Quota::default();
        quota.memories = 10;
        meter.verdict(quota, memories(more), arrived, now)
    }

    fn measure(meter: &mut Meter, found: Option<u64>, at: Duration) {
        meter.begin_measurement(at);
        meter.end_measurement(found.map(memories));
    }

    const AT: Duration = Duration::from_secs(5);
    const SIX: Amount = Amount {
        memories: 6,
        bytes: 0,
    };
    const WRITE: Estimate = Estimate {
        likely: SIX,
        possible: SIX,
    };

    #[test]
    fn a_write_under_way_outlasts_measurements_and_counts_once() {
        let mut meter = Meter::default();
        meter.open(WRITE);
        for found in [0, 6] {
            measure(&mut meter, Some(found), AT);
            assert_eq!(verdict(&meter, 4 + 6 - found, (AT, AT)), Verdict::Undecided);
        }
        meter.close(WRITE);
        assert!(meter.needs_measurement(Verdict::Undecided, AT));
        measure(&mut meter, Some(6), AT);
        assert_eq!(verdict(&meter, 4, (AT, AT)), Verdict::Admit);
        let refusal = Verdict::Refuse((6, 5, 10, Unit::Memories));
        assert_eq!(verdict(&meter, 5, (AT, AT)), refusal);
    }

    #[test]
    fn of_the_writes_that_wait_too_long_only_one_is_admitted() {
        let (mut meter, late) = (Meter::default(), AT + QUOTA_WAIT);
        let uncertain = Estimate {
            likely: memories(1),
            possible: memories(10),
        };
        measure(&mut meter, Some(0), AT);
        meter.admit(uncertain, AT, AT);
        assert_eq!(verdict(&meter, 1, (AT, AT)), Verdict::Undecided);
        assert_eq!(verdict(&meter, 1, (AT, late)), Verdict::Admit);
        meter.admit(uncertain, AT, late);
        assert_eq!(verdict(&meter, 1, (AT, late)), Verdict::Undecided);
        assert_eq!(
            verdict(&meter, 1, (late, late + QUOTA_WAIT)),
            Verdict::Admit
        );
    }

    #[test]
    fn without_a_measurement_the_estimate_decides() {
        let mut meter = Meter::default();
        assert_eq!(verdict(&meter, 1, (AT, AT)), Verdict::Undecided);
        assert_eq!(verdict(&meter, 1, (AT, AT + QUOTA_WAIT)), Verdict::Admit);
        meter.open(WRITE);
        meter.close(WRITE);
        measure(&mut meter, None, AT);
        assert_eq!(verdict(&meter, 4, (AT, AT)), Verdict::Admit);
        assert!(matches!(verdict(&meter, 5, (AT, AT)), Verdict::Refuse(_)));
    }
}
