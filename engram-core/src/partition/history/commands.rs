//! Applies the commands of history, and tells a leader which are due.

use std::collections::BTreeMap;

use super::merge_base::RestorePin;
use super::past::LATEST;
use crate::history::{Fork, HistoryCommand, HistoryError, HistoryOutcome, MergeProgress, PinId};
use crate::keys;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::storage::{Family, StorageError};
use crate::types::{Hlc, Sequence};

/// A trim waits until it has this share of the retention to delete, so that trims stay rare.
const TRIM_SLACK_SHARE: u64 = 16;
const TRIM_SLACK_MILLIS_MAX: u64 = 60_000;

/// The age of a change at which it is trimmed.
fn kept_millis(retention_millis: u64) -> u64 {
    let slack = (retention_millis / TRIM_SLACK_SHARE).min(TRIM_SLACK_MILLIS_MAX);
    retention_millis.saturating_add(slack)
}

/// What a partition's history holds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct HistoryStatus {
    pub is_on: bool,
    pub sequence: Sequence,
    /// The oldest state that can be read, and since when the partition had it.
    pub floor: Sequence,
    pub floor_millis: Option<u64>,
    pub changes: u64,
    pub bytes: u64,
    pub pins: BTreeMap<PinId, Sequence>,
    pub merge: MergeProgress,
}

impl Partition {
    #[must_use]
    pub fn history_status(&self) -> HistoryStatus {
        let published = self.published.read();
        let (settings, totals) = (&published.history.settings, published.history.totals);
        let named = settings
            .pins
            .iter()
            .filter(|(pin, _)| RestorePin::owner(**pin) == **pin);
        HistoryStatus {
            is_on: settings.is_on,
            sequence: published.state.sequence,
            floor: settings.floor,
            floor_millis: settings.floor_millis,
            changes: totals.changes,
            bytes: totals.bytes,
            pins: named.map(|(pin, at)| (*pin, *at)).collect(),
            merge: settings.merge,
        }
    }

    #[must_use]
    pub fn has_pin(&self, pin: PinId) -> bool {
        self.published
            .read()
            .history
            .settings
            .pins
            .contains_key(&pin)
    }

    /// Where the partition begins, if it belongs to a branch.
    #[must_use]
    pub fn fork(&self) -> Option<Fork> {
        self.published.read().history.settings.fork
    }

    /// The next command that brings the history in line with its space's retention (`None`: no
    /// history) and pins. It reads no storage.
    #[must_use]
    pub fn due_history_command(
        &self,
        (retention_millis, map_index): (Option<u64>, u64),
        is_released: impl Fn(PinId) -> bool,
        now_millis: u64,
    ) -> Option<HistoryCommand> {
        let published = self.published.read();
        let (settings, totals) = (&published.history.settings, published.history.totals);
        if let Some(pin) = settings
            .pins
            .keys()
            .copied()
            .find(|pin| is_released(RestorePin::owner(*pin)))
        {
            return Some(HistoryCommand::Unpin { pin });
        }
        let is_on = retention_millis.is_some();
        if map_index < settings.map_index {
            return None;
        }
        if is_on != settings.is_on && (is_on || settings.pinned().is_none()) {
            return Some(HistoryCommand::Configure { is_on, map_index });
        }
        let retention_millis = retention_millis.unwrap_or(u64::MAX);
        let before = now_millis.saturating_sub(kept_millis(retention_millis));
        let pinned = settings.pinned().unwrap_or(LATEST);
        let is_due = |(sequence, millis)| {
            sequence <= settings.floor || sequence <= pinned && millis < before
        };
        let is_undated = settings.is_on && settings.floor_millis.is_none();
        (is_undated || totals.oldest.is_some_and(is_due))
            .then_some(HistoryCommand::Trim { retention_millis })
    }

    /// Whether it has settings or pins that the cluster map of this index does not know yet.
    #[must_use]
    pub fn is_ahead_of_map(&self, map_index: u64) -> bool {
        let settings = &self.published.read().history.settings;
        let mut pins = settings.pins.keys().map(|pin| RestorePin::owner(*pin));
        settings.map_index > map_index || pins.any(|pin| pin > map_index)
    }

    /// When time alone makes a trim due.
    #[must_use]
    pub fn next_trim_millis(&self, retention_millis: u64) -> Option<u64> {
        let history = &self.published.read().history;
        let (sequence, millis) = history.totals.oldest?;
        let due = millis
            .checked_add(kept_millis(retention_millis))?
            .checked_add(1);
        due.filter(|_| sequence <= history.settings.pinned().unwrap_or(LATEST))
    }

    pub(in crate::partition) fn apply_history(
        &self,
        step: &mut Step<'_>,
        stamp: Hlc,
        command: &HistoryCommand,
    ) -> Result<HistoryOutcome, StorageError> {
        let (sequence, millis) = (step.sequence(), stamp.millis());
        step.note_time(stamp);
        let merged = match command {
            HistoryCommand::Configure { is_on, map_index } => {
                step.configure(*is_on, *map_index, millis);
                Ok(HistoryOutcome::Done)
            }
            HistoryCommand::Trim { retention_millis } => {
                step.trim(millis.saturating_sub(*retention_millis))?;
                Ok(HistoryOutcome::Done)
            }
            HistoryCommand::Pin { pin, at } => Ok(step.pin(*pin, at.unwrap_or(sequence))),
            HistoryCommand::Unpin { pin } => {
                step.unpin(*pin)?;
                Ok(HistoryOutcome::Done)
            }
            HistoryCommand::Merge(spec) => step.merge_page(&self.store.view(), spec),
            HistoryCommand::DropEdges(spec) => step.drop_edges(&self.store.view(), spec),
            HistoryCommand::Announce(spec, memories) => {
                step.announce(&self.store.view(), spec, memories)
            }
        };
        match merged {
            Ok(outcome) => Ok(outcome),
            Err(HistoryError::Storage(error)) => Err(error),
            Err(HistoryError::Off) => Ok(HistoryOutcome::Off),
            Err(_) => Ok(HistoryOutcome::Expired),
        }
    }
}

impl Step<'_> {
    /// Takes the leader's stamp as the time of the command, and of the oldest kept state if that has none.
    pub(in crate::partition) fn note_time(&mut self, stamp: Hlc) {
        self.changes.stamp = stamp;
        if self.history.settings.is_on && self.history.settings.floor_millis.is_none() {
            self.change_settings(|settings| settings.floor_millis = Some(stamp.millis()));
        }
    }

    fn configure(&mut self, is_on: bool, map_index: u64, millis: u64) {
        let sequence = self.sequence();
        self.change_settings(|settings| {
            if map_index < settings.map_index {
                return;
            }
            settings.map_index = map_index;
            if is_on != settings.is_on && (is_on || settings.pinned().is_none()) {
                settings.is_on = is_on;
                (settings.floor, settings.floor_millis) = (sequence, Some(millis));
            }
        });
    }

    fn pin(&mut self, pin: PinId, at: Sequence) -> HistoryOutcome {
        let settings = &self.history.settings;
        if let Some(pinned) = settings.pins.get(&pin) {
            return HistoryOutcome::Pinned(*pinned);
        }
        if !settings.is_on {
            return HistoryOutcome::Off;
        }
        if at < settings.floor || at > self.sequence() {
            return HistoryOutcome::Expired;
        }
        self.change_settings(|settings| settings.pins.extend([(pin, at)]));
        HistoryOutcome::Pinned(at)
    }

    fn unpin(&mut self, pin: PinId) -> Result<(), StorageError> {
        self.change_settings(|settings| {
            settings.pins.remove(&pin);
            settings.merged_through.remove(&pin);
        });
        let (reader, marks) = (self.reader, keys::history::all_merged(self.partition, pin));
        for record in read::range(reader, Family::Edges, &marks) {
            let (key, value) = record?;
            self.delete_history(&key, &value);
        }
        Ok(())
    }
}
