//! A partition's part in a split (ADR 0029), as a parent or as a child.
//!
//! [`SplitSource`] reads a parent and its branches as pages for the children: first all records, then
//! those that the change tracker has noted meanwhile. `route` decides which child gets each. A child stores
//! them unread, and `finish` derives its state from them.
//!
//! What must hold: a parent changes nothing once it is sealed; a child continues its parent's
//! sequence, so versions, dots, cursors and session tokens stay valid.

mod finish;
mod route;
mod source;

pub use source::{SourceError, SplitPage, SplitSource};

use super::{Logged, Partition};
use crate::command::{Applied, OpOutcome, OverlayDelta, PartitionCommand};
use crate::keys;
use crate::partition::records::read;
use crate::planted;
use crate::split::{SplitCommand, SplitOrigin, SplitOutcome, SplitStage, SplitState};
use crate::storage::{Batch, Durability, Family, Reader, StorageError};
use crate::types::PartitionId;

impl Partition {
    #[must_use]
    pub fn split_state(&self) -> SplitState {
        self.published.read().split
    }

    /// False for a parent whose children have taken over, and for a child that is incomplete.
    #[must_use]
    pub fn serves_reads(&self) -> bool {
        match self.split_state().stage {
            SplitStage::Serving | SplitStage::Sealed => true,
            SplitStage::Retired => planted!("split-parent-still-read"),
            SplitStage::Filling => false,
        }
    }

    /// Whether commands other than those of a split are applied.
    #[must_use]
    pub fn takes_changes(&self) -> bool {
        match self.split_state().stage {
            SplitStage::Serving => true,
            SplitStage::Sealed => planted!("split-seal-ignored"),
            SplitStage::Retired | SplitStage::Filling => false,
        }
    }

    /// What the children of a sealed parent continue.
    #[must_use]
    pub fn split_origin(&self) -> SplitOrigin {
        let state = &self.published.read().state;
        SplitOrigin {
            sequence: state.sequence,
            log_hash: state.log_hash,
            next_vector: state.next_vector,
            dropped_client: state.dropped_client,
        }
    }

    /// From now on this replica takes no edge changes beside the log, also after a restart. Waits for
    /// those that are being written.
    ///
    /// # Errors
    /// When storage cannot be written.
    pub fn close_overlay(&self) -> Result<(), StorageError> {
        let _writer = self.overlay_writer.lock();
        if self.published.read().dropped || self.is_overlay_closed()? {
            return Ok(());
        }
        let (mut batch, key) = (Batch::new(), keys::split::overlay_closed(self.id));
        batch.put(Family::Metadata, key, keys::encode(&()));
        self.store.write(batch, Durability::Sync)
    }

    /// The edge changes that a store holds beside the log of a partition, whether that is open or not.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn stored_overlay(
        store: &dyn Reader,
        id: PartitionId,
    ) -> Result<Vec<OverlayDelta>, StorageError> {
        let records = read::range(store, Family::Edges, &keys::overlays(id));
        let decode =
            |value: &[u8]| keys::decode(value).map_err(|error| error.at("an overlay delta"));
        records.map(|record| decode(&record?.1)).collect()
    }

    pub(super) fn is_overlay_closed(&self) -> Result<bool, StorageError> {
        let key = keys::split::overlay_closed(self.id);
        Ok(self.store.get(Family::Metadata, &key)?.is_some())
    }

    /// Applies a split command, or refuses other commands while the partition does not serve. `None`,
    /// with `batch` untouched, if neither is the case. The caller holds the applier.
    pub(super) fn apply_split(
        &self,
        run: &[Logged<'_>],
        batch: &mut Batch,
        durability: Durability,
    ) -> Result<Option<Vec<Applied>>, StorageError> {
        let before = self.split_state();
        let outcome = match run {
            [(PartitionCommand::Split(command), _)] => match before.after(command) {
                Some(after)
                    if after.stage == SplitStage::Sealed
                        && let Some(holder) = self.unfinished_transaction() =>
                {
                    self.store.write(std::mem::take(batch), durability)?;
                    return Ok(Some(vec![Applied {
                        sequence: self.sequence(),
                        outcomes: vec![(0, OpOutcome::Locked(holder))],
                    }]));
                }
                Some(after) if after != before => {
                    self.enter(after, command, std::mem::take(batch), durability)?;
                    return Ok(Some(vec![self.answer(SplitOutcome::Done(after))]));
                }
                Some(same) => SplitOutcome::Done(same),
                None => SplitOutcome::Outdated(before),
            },
            _ if self.takes_changes() => return Ok(None),
            _ => SplitOutcome::NotServing,
        };
        self.store.write(std::mem::take(batch), durability)?;
        Ok(Some(vec![self.answer(outcome); run.len()]))
    }

    fn answer(&self, outcome: SplitOutcome) -> Applied {
        Applied {
            sequence: self.sequence(),
            outcomes: vec![(0, OpOutcome::Split(outcome))],
        }
    }

    /// A command that replaces the state retires this object: the caller opens the partition again.
    fn enter(
        &self,
        state: SplitState,
        command: &SplitCommand,
        mut batch: Batch,
        durability: Durability,
    ) -> Result<(), StorageError> {
        match command {
            SplitCommand::Create { .. }
            | SplitCommand::Begin { .. }
            | SplitCommand::Seal { .. }
            | SplitCommand::Retire { .. } => {}
            SplitCommand::Reset { .. } => {
                let (store, config) = (std::sync::Arc::clone(&self.store), self.config());
                // The overlay stays: a replica that is behind may have taken changes for the finished child.
                for (family, range) in crate::partition::transfer::snapshot::ranges(self.id) {
                    batch.delete_range(family, range.start, range.end);
                }
                Self::create(store, self.id, config, self.slots(), &mut batch);
            }
            SplitCommand::Fill { records, .. } => {
                for record in records {
                    let mut key = keys::split::prefix(self.id, record.family);
                    key.extend(&record.name);
                    match &record.value {
                        Some(value) => batch.put(record.family, key, value.as_slice()),
                        None => batch.delete(record.family, key),
                    }
                }
            }
            SplitCommand::Open {
                origin,
                forked_from,
                ..
            } => self.finish_child(origin, *forked_from, &mut batch)?,
        }
        batch.put(
            Family::Metadata,
            keys::split::state(self.id),
            keys::encode(&state),
        );
        let _overlay_writer = self.overlay_writer.lock();
        let mut published = self.published.write();
        let before = self.storage.view();
        self.store.write(batch, durability)?;
        match command {
            SplitCommand::Reset { .. } | SplitCommand::Open { .. } => published.retire(before),
            _ => published.split = state,
        }
        Ok(())
    }
}
