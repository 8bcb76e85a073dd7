//! The directory of unique values (ADR 0066). The digest of a value chooses its *home*, a partition that lists which
//! other partitions may have the value. Entries have no values, and are in no digest of the partition.
//!
//! What must hold: while any partition's directory is complete, every other one is open. An open partition gains a listed
//! value only under a lock whose owner enters it before the check, or at its home. Any other write closes the directory first.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Claim;
use crate::command::{InternalCommand, OpOutcome, PartitionCommand};
use crate::keys::{self, Section};
use crate::partition::records::directory::{Directory, DirectoryEntry, DirectoryStage};
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::partition::{Applier, Partition};
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::transaction::{DirectoryCommand, Observation, SCHEMA_LABEL, UniqueKey, schema_hash};
use crate::types::{HashSlot, Hlc, Memory, PartitionId, Values};

/// The values that one transaction enters for one partition. One that gains more closes the directory.
const ENTERED_VALUES_MAX: usize = 200_000;
/// A directory closes when it has so many entries beyond twice its share. That deletes those that nobody has pruned.
const STALE_ENTRIES_MAX: planted::Limit = planted::limit(4_096, 16);

/// A slot of the home of a value, by its [`Claim::digest`].
#[must_use]
pub fn home_slot(digest: u128) -> HashSlot {
    HashSlot((digest >> (u128::BITS - crate::limits::HASH_SLOTS.ilog2())) as u16)
}

/// The constraints of a space's schema under which at most one node has a value.
pub(super) fn listable_keys(schema: &Values) -> impl Iterator<Item = UniqueKey> {
    let of_each_scope = UniqueKey::marked_for_scopes(schema);
    UniqueKey::of_properties(schema)
        .filter(move |it| !it.is_on_edges && !of_each_scope.contains(it))
}

/// Whether a directory may list all of these constraints. It parses the schema only until it has found them.
fn are_listable(keys: &[UniqueKey], schema: Option<&Memory>) -> bool {
    let mut missing = BTreeSet::from_iter(keys);
    let schema = schema.filter(|it| it.labels.contains(SCHEMA_LABEL));
    let mut listable = schema.into_iter().flat_map(|it| listable_keys(&it.values));
    missing.is_empty() || listable.any(|it| missing.remove(&it) && missing.is_empty())
}

impl Directory {
    fn takes_entries(&self) -> bool {
        matches!(
            self.stage,
            DirectoryStage::Filling | DirectoryStage::Complete
        )
    }

    /// Whether readers may rely on it for this value.
    pub(super) fn serves(&self, claim: &Claim) -> bool {
        self.stage == DirectoryStage::Complete && self.keys.iter().any(|it| claim.is_under(it))
    }

    fn is_overgrown(&self, memories: u64) -> bool {
        let share = self.filled.max(memories * self.keys.len() as u64);
        self.stage == DirectoryStage::Complete
            && self.entries > 2 * share + STALE_ENTRIES_MAX.get() as u64
    }

    /// The digests of the listed values that a step gains. `None` if it needs a closed directory in any case: it drops a
    /// listed constraint, or gains a value within a scope, where other scopes may have it too.
    fn gains(&self, step: &Step<'_>) -> Option<Vec<u128>> {
        let mut digests = Vec::new();
        for (hash, touched) in step.changes.memories.iter().filter(|it| it.1.is_changed()) {
            let [before, after] = [touched.before(), touched.now()].map(|it| Some(&it?.memory));
            if *hash == schema_hash(None) {
                are_listable(&self.keys, after).then_some(())?;
            }
            for claim in self.keys.iter().filter_map(|it| Claim::of(after?, it)) {
                if !before.is_some_and(|it| claim.is_held_by(it)) {
                    digests.push((!claim.is_scoped()).then(|| claim.digest())?);
                }
            }
        }
        Some(digests)
    }

    /// What the coordinator has to enter for the trial of a `Prepare`, or the outcome that turns that back.
    pub(super) fn entries_of(&self, trial: &Step<'_>) -> Result<Vec<u128>, OpOutcome> {
        if !self.is_open() {
            return Ok(Vec::new());
        }
        let gains = self.gains(trial);
        let gains = gains.filter(|it| it.len() <= ENTERED_VALUES_MAX);
        let mut digests = gains.ok_or(OpOutcome::Unlisted(self.epoch))?;
        digests.retain(|it| !trial.state.slots.contains(home_slot(*it)));
        Ok(digests)
    }
}

impl Partition {
    #[must_use]
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.published.read().directory)
    }

    /// This replica answers no lookup by a unique value while the flag is set, because a repair may have lost entries.
    pub fn doubt_directory_while(&self, flag: Arc<AtomicBool>) {
        self.directory_doubt.get_or_init(|| flag);
    }

    pub(super) fn doubts_directory(&self) -> bool {
        (self.directory_doubt.get()).is_some_and(|it| it.load(Ordering::Acquire))
    }

    /// The epoch of its directory, if that is open although the partition has a scope.
    #[must_use]
    pub fn directory_beside_scopes(&self) -> Option<u64> {
        let published = self.published.read();
        let is_due = published.directory.is_open() && published.attributes.has_scopes();
        is_due.then_some(published.directory.epoch)
    }

    /// The outcome that turns a command back, if its own writes gain a value that the directory would lack.
    pub(in crate::partition) fn unlisted_gain(
        &self,
        step: &Step<'_>,
        applier: &Applier,
        command: &PartitionCommand,
    ) -> Option<OpOutcome> {
        // A command that changes the directory is alone in its run.
        let directory = Some(self.directory()).filter(|it| it.is_open())?;
        let is_vouched_for = |gains: Vec<u128>| {
            let mut vouched = Vec::new();
            match (command, command.internal()) {
                _ if gains.is_empty() => {}
                (PartitionCommand::Commit(commit), _) => {
                    for (observation, _) in commit.premises.observed.iter().flatten() {
                        if let Observation::Unique(label, values) = observation {
                            vouched.push(Claim::new(label.clone(), values.clone()).digest());
                        }
                    }
                    vouched.retain(|it| step.state.slots.contains(home_slot(*it)));
                }
                (_, Some(InternalCommand::Claimed(it)))
                    if applier.locks.get(it.reservation).is_some() =>
                {
                    let free = it.verdicts.iter().filter(|it| it.holder.is_none());
                    vouched.extend(free.map(|it| it.claim));
                }
                _ => {}
            }
            vouched.sort_unstable();
            gains.iter().all(|it| vouched.binary_search(it).is_ok())
        };
        let passes = directory.gains(step).is_some_and(is_vouched_for);
        (!passes && !planted!("directory-stays-open"))
            .then_some(OpOutcome::Unlisted(directory.epoch))
    }

    pub(in crate::partition) fn apply_directory(
        &self,
        step: &mut Step<'_>,
        stamp: Hlc,
        command: &DirectoryCommand,
    ) -> Result<OpOutcome, StorageError> {
        let before = self.directory();
        let mut after = Directory::clone(&before);
        let is_at = |epoch: u64| before.epoch == epoch && before.takes_entries();
        match *command {
            DirectoryCommand::Open { epoch, ref keys } => {
                if before.is_open() || before.epoch >= epoch || !step.has_constraints(keys)? {
                    return Ok(OpOutcome::CONFLICT);
                }
                after = Directory {
                    epoch,
                    stage: DirectoryStage::Filling,
                    keys: keys.clone(),
                    scanned_millis: stamp.millis(),
                    owner: Some(self.id),
                    ..Directory::default()
                };
            }
            DirectoryCommand::Enter {
                scanned: Some(epoch),
                ..
            }
            | DirectoryCommand::Complete { epoch }
                if !is_at(epoch) =>
            {
                return Ok(OpOutcome::CONFLICT);
            }
            // The holder has its lock already, so the scan of a later epoch finds the values.
            DirectoryCommand::Enter { .. } if !before.takes_entries() => {}
            DirectoryCommand::Enter { .. } if before.is_overgrown(step.state.memories) => {
                return Ok(OpOutcome::Unlisted(before.epoch));
            }
            DirectoryCommand::Enter {
                ref entries,
                scanned,
            } => {
                after.entries += step.enter(entries)?;
                if scanned.is_some() {
                    after.scanned_millis = stamp.millis();
                }
            }
            DirectoryCommand::Complete { .. } if before.stage == DirectoryStage::Filling => {
                (after.stage, after.filled) = (DirectoryStage::Complete, before.entries);
            }
            DirectoryCommand::Prune {
                digest,
                seen,
                ref holders,
            } => {
                let entry = DirectoryEntry::read(step.reader, self.id, digest)?;
                if entry.is_none_or(|it| it.written != seen) {
                    return Ok(OpOutcome::CONFLICT);
                }
                after.entries -= u64::from(holders.is_empty());
                step.set_holders(digest, holders.clone());
            }
            DirectoryCommand::Suspend { epoch } if before.epoch <= epoch => {
                after.epoch = epoch;
                if before.is_open() {
                    after.stage = DirectoryStage::Suspended;
                }
            }
            DirectoryCommand::Close { epoch } if before.epoch <= epoch => {
                if before.entries > 0 {
                    let (family, range) = Section::DirectoryEntries.range(self.id);
                    step.batch.delete_range(family, range.start, range.end);
                }
                after = Directory {
                    epoch,
                    ..Directory::default()
                };
            }
            DirectoryCommand::Complete { .. }
            | DirectoryCommand::Suspend { .. }
            | DirectoryCommand::Close { .. } => {}
        }
        if after != *before {
            let (key, record) = (keys::directory(self.id), keys::encode(&after));
            step.batch.put(Family::Metadata, key, record);
            step.changes.directory = Some(Arc::new(after));
        }
        Ok(OpOutcome::DONE)
    }
}

impl Step<'_> {
    /// Whether the schema has these constraints, and no prepared transaction changes it.
    fn has_constraints(&self, keys: &[UniqueKey]) -> Result<bool, StorageError> {
        let hash = schema_hash(None);
        let schema = read::memory(self.reader, self.partition, hash)?;
        let is_locked = self.locks.iter().any(|it| it.holds_memory(hash));
        Ok(!is_locked && are_listable(keys, schema.as_ref().map(|it| &it.memory)))
    }

    /// Returns how many entries are new. It writes the others too, so that an earlier `Prune` misses them.
    fn enter(&mut self, entries: &[(u128, PartitionId)]) -> Result<u64, StorageError> {
        let mut entries = entries.to_vec();
        entries.sort_unstable();
        let values = Vec::from_iter(entries.chunk_by(|a, b| a.0 == b.0));
        let keys = values
            .iter()
            .map(|it| keys::directory_entry(self.partition, it[0].0));
        let stored = self
            .reader
            .get_sorted(Family::Metadata, &Vec::from_iter(keys))?;
        let mut created = 0;
        for (entered, bytes) in values.into_iter().zip(stored) {
            let entry = bytes.as_deref().map(keys::decode::<DirectoryEntry>);
            let entry = entry.transpose().map_err(|it| it.at("a directory entry"))?;
            created += u64::from(entry.is_none());
            let mut holders = entry.map(|it| it.holders).unwrap_or_default();
            holders.extend(entered.iter().map(|it| it.1));
            holders.sort_unstable();
            holders.dedup();
            self.set_holders(entered[0].0, holders);
        }
        Ok(created)
    }

    fn set_holders(&mut self, digest: u128, holders: Vec<PartitionId>) {
        let key = keys::directory_entry(self.partition, digest);
        if holders.is_empty() {
            return self.batch.delete(Family::Metadata, key);
        }
        let written = self.sequence();
        let entry = keys::encode(&DirectoryEntry { written, holders });
        self.batch.put(Family::Metadata, key, entry);
    }
}
