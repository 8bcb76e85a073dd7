//! Moves a point of history forward until it has each transaction whole or not at all.
//!
//! The parts of a transaction are in the change logs of several partitions, each under its own time. A point that has one
//! part takes the others too, and with them all earlier commands of their partitions, which can be parts again.
//!
//! What must hold: a part is dated within [`USUAL_DELAY_MILLIS`] of the start of its transaction, or else its partition's
//! [`Delays`] say how far. So a [`Window`] has all parts of a divided transaction, whatever the clocks did.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::model::{ClientId, Sequence};
use crate::planted;
use crate::transaction::TransactionId;

const USUAL_DELAY_MILLIS: u64 = 1_000;
/// Periods that a partition tells apart. Beyond it the oldest two become one, which only widens windows.
const PERIODS_MAX: usize = 64;
/// A part joins a period that ended at most so many of its delays ago.
const PERIOD_GAP_DELAYS: u64 = 16;

/// A period in which parts were dated up to `delay` before or after the start of their transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Period {
    from: u64,
    until: u64,
    delay: u64,
}

/// The unusual delays of a partition's parts, as after a failure or with a wrong clock. Field order is its stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delays(Vec<Period>);

impl Delays {
    /// False once the partition has applied a piece of a large transaction, or a late part.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a part of this time has to be noted.
    #[must_use]
    pub fn is_unusual(began_millis: u64, millis: u64) -> bool {
        millis.abs_diff(began_millis) > USUAL_DELAY_MILLIS && !planted!("late-part-not-noted")
    }

    /// The times of a partition's parts never go back.
    pub fn note(&mut self, began_millis: u64, millis: u64) {
        let delay = millis.abs_diff(began_millis).checked_next_power_of_two();
        let (delay, periods) = (delay.unwrap_or(u64::MAX), &mut self.0);
        let since = millis.saturating_sub(delay.saturating_mul(PERIOD_GAP_DELAYS));
        let is_open = |it: &&mut Period| it.delay == delay && it.until >= since;
        match periods.iter_mut().rfind(is_open) {
            Some(period) => period.until = millis,
            None => periods.push(Period {
                from: millis,
                until: millis,
                delay,
            }),
        }
        if periods.len() > PERIODS_MAX {
            let (oldest, next) = (periods.remove(0), &mut periods[0]);
            *next = Period {
                from: oldest.from,
                until: oldest.until.max(next.until),
                delay: oldest.delay.max(next.delay),
            };
        }
    }

    /// The latest part of any transaction that has a part up to this time. One step leads to its start, and one back.
    fn latest_sibling(&self, millis: u64) -> u64 {
        let step = |at: u64| {
            let near = (self.0.iter()).filter(|it| it.from.saturating_sub(it.delay) <= at);
            near.map(|it| it.until.min(at).saturating_add(it.delay))
                .fold(at.saturating_add(USUAL_DELAY_MILLIS), u64::max)
        };
        step(step(millis))
    }

    /// The earliest part of any transaction that has a part from this time on.
    fn earliest_sibling(&self, millis: u64) -> u64 {
        let step = |at: u64| {
            let near = (self.0.iter()).filter(|it| it.until.saturating_add(it.delay) >= at);
            near.map(|it| it.from.max(at).saturating_sub(it.delay))
                .fold(at.saturating_sub(USUAL_DELAY_MILLIS), u64::min)
        };
        step(step(millis))
    }
}

/// What a partition has around a point.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Surroundings {
    /// The times of the last change before the point, and of the first after it.
    pub last_millis: u64,
    pub next_millis: Option<u64>,
    /// The time up to which it no longer has its changes.
    pub trimmed_millis: Option<u64>,
    pub delays: Delays,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LoggedCommand {
    pub sequence: Sequence,
    pub millis: u64,
    pub writer: ClientId,
}

impl LoggedCommand {
    /// The same for all parts of a transaction, and for the shares of any command that a split has divided.
    fn unit(&self) -> (ClientId, Option<(Sequence, u64)>) {
        let is_alone = TransactionId::parts_of(self.writer).is_none();
        (
            self.writer,
            is_alone.then_some((self.sequence, self.millis)),
        )
    }
}

/// The times of the commands that a point can have divided, both ends included.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Window {
    /// Of the parts of transactions.
    pub from: u64,
    pub until: u64,
    /// Of other commands, whose shares all have one time.
    others: (u64, u64),
    /// A part up to this time can belong to one that is trimmed.
    orphans_until: Option<u64>,
}

impl Window {
    /// `None` if the point divides nothing.
    #[must_use]
    pub fn around(partitions: &[Surroundings]) -> Option<Self> {
        let last = partitions.iter().map(|it| it.last_millis).max()?;
        let next = partitions.iter().filter_map(|it| it.next_millis).min()?;
        let periods = partitions.iter().flat_map(|it| &it.delays.0);
        let delays = Delays(periods.copied().collect());
        let (from, until) = (delays.earliest_sibling(next), delays.latest_sibling(last));
        let trimmed = partitions.iter().filter_map(|it| it.trimmed_millis).max();
        let orphans_until = (trimmed.filter(|it| *it >= from)).map(|it| delays.latest_sibling(it));
        (from <= last).then(|| Self {
            from,
            until: until.max(orphans_until.map_or(0, |it| delays.latest_sibling(it))),
            others: (next, last),
            orphans_until,
        })
    }

    #[must_use]
    pub fn has(&self, command: &LoggedCommand) -> bool {
        let (from, until) = match TransactionId::parts_of(command.writer) {
            Some(_) => (self.from, self.until),
            None => self.others,
        };
        (from..=until).contains(&command.millis)
    }

    /// Moves the point, which is a sequence for each partition. `logs` has their commands in this window, in order.
    /// If it has moved, the window around the new point can show more.
    pub fn complete(&self, point: &mut [Sequence], logs: &[Vec<LoggedCommand>]) {
        let mut units = BTreeMap::<_, Vec<(usize, LoggedCommand)>>::new();
        for (partition, log) in logs.iter().enumerate() {
            for command in log {
                (units.entry(command.unit()).or_default()).push((partition, *command));
            }
        }
        let mut wanted = Vec::from_iter(point.iter().copied().enumerate());
        let orphans = units.values().filter(|parts| self.may_be_orphans(parts));
        wanted.extend(orphans.flatten().map(|(at, it)| (*at, it.sequence)));
        let mut rest = Vec::from_iter(logs.iter().map(|log| log.iter().peekable()));
        while let Some((partition, sequence)) = wanted.pop() {
            point[partition] = point[partition].max(sequence);
            while let Some(command) = rest[partition].next_if(|it| it.sequence <= sequence) {
                let parts = units.remove(&command.unit()).into_iter().flatten();
                wanted.extend(parts.map(|(at, it)| (at, it.sequence)));
            }
        }
    }

    /// Whether a part of the transaction may be trimmed, and so lie before every point.
    fn may_be_orphans(&self, parts: &[(usize, LoggedCommand)]) -> bool {
        let (_, first) = parts[0];
        let count = TransactionId::parts_of(first.writer).map_or(0, usize::from);
        parts
            .iter()
            .all(|(_, it)| Some(it.millis) <= self.orphans_until)
            && BTreeSet::from_iter(parts.iter().map(|(_, it)| it)).len() < count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition's commands, each as the number of its transaction or 0, and its time.
    type Log<'a> = &'a [(u64, u64)];

    fn commands(log: Log<'_>) -> Vec<LoggedCommand> {
        let command = |(sequence, &(counter, millis)): (u64, &(u64, u64))| {
            let client = ClientId([1; 16]);
            LoggedCommand {
                sequence: Sequence(sequence),
                millis,
                writer: match counter {
                    0 => client,
                    _ => TransactionId { client, counter }.as_writer(2),
                },
            }
        };
        (1..).zip(log).map(command).collect()
    }

    /// Each transaction began at the time of its number. The commands up to `trimmed` are gone.
    fn whole(logs: &[Log<'_>], point: &[u64], trimmed: Option<u64>) -> Vec<u64> {
        let mut point = Vec::from_iter(point.iter().copied().map(Sequence));
        loop {
            let around = logs.iter().zip(&point).map(|(log, at)| {
                let (before, after) = log.split_at(at.0 as usize);
                let mut delays = Delays::default();
                let parts = log.iter().filter(|it| it.0 > 0);
                for (began, millis) in parts.filter(|it| Delays::is_unusual(it.0, it.1)) {
                    delays.note(*began, *millis);
                }
                Surroundings {
                    last_millis: before.last().map_or(0, |it| it.1),
                    next_millis: after.first().map(|it| it.1),
                    trimmed_millis: trimmed,
                    delays,
                }
            });
            let before = point.clone();
            if let Some(window) = Window::around(&Vec::from_iter(around)) {
                let mut logs = Vec::from_iter(logs.iter().copied().map(commands));
                for log in &mut logs {
                    log.retain(|it| window.has(it) && Some(it.millis) > trimmed);
                }
                window.complete(&mut point, &logs);
            }
            if point == before {
                return point.iter().map(|it| it.0).collect();
            }
        }
    }

    #[test]
    fn a_point_takes_the_transactions_that_it_overtakes() {
        let logs: [Log<'_>; 2] = [
            &[(1, 10), (2, 13), (3, 20)],
            &[(2, 11), (1, 12), (0, 14), (3, 21)],
        ];
        assert_eq!(whole(&logs, &[0, 0], None), [0, 0]);
        assert_eq!(whole(&logs, &[1, 0], None), [2, 2]);
        assert_eq!(whole(&logs, &[2, 3], None), [2, 3]);
    }

    #[test]
    fn a_part_is_found_hours_before_or_after_the_other() {
        const HOUR: u64 = 3_600_000;
        for other in [HOUR, 9 * HOUR] {
            let logs: [Log<'_>; 2] = [
                &[(5 * HOUR, 5 * HOUR), (0, 6 * HOUR)],
                &[(0, other - HOUR / 2), (5 * HOUR, other), (0, 10 * HOUR)],
            ];
            assert_eq!(whole(&logs, &[2, 0], None), [2, 2]);
            assert_eq!(whole(&logs, &[0, 3], None), [1, 3]);
        }
    }

    #[test]
    fn the_children_of_a_split_move_past_a_command_together() {
        let logs: [Log<'_>; 3] = [&[(1, 10)], &[(0, 11), (1, 12)], &[(0, 11), (0, 15)]];
        assert_eq!(whole(&logs, &[1, 0, 0], None), [1, 2, 1]);
    }

    #[test]
    fn a_trimmed_part_brings_the_other() {
        let logs: [Log<'_>; 2] = [&[(1, 10), (2, 30)], &[(1, 20), (2, 31)]];
        assert_eq!(whole(&logs, &[1, 0], Some(10)), [1, 1]);
    }

    #[test]
    fn steady_delays_keep_a_window_narrow_and_rare_ones_stay_covered() {
        let (mut steady, mut rare) = (Delays::default(), Delays::default());
        for second in 10..10_000 {
            steady.note(second * 1_000 - 3_000, second * 1_000);
            rare.note(second * 1_000_000 - 3_000, second * 1_000_000);
        }
        assert!(steady.latest_sibling(5_000_000) < 5_010_000);
        assert_eq!(rare.0.len(), PERIODS_MAX);
        assert!(rare.earliest_sibling(20_000_000) <= 19_997_000);
    }
}
