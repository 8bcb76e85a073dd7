//! Applies the commands of sync.

use super::records::{LinkRecord, Role};
use super::syncing::Syncing;
use crate::command::OpOutcome;
use crate::device_sync::{Model, Place, SyncCommand, SyncOutcome, SyncRefusal};
use crate::keys::device_sync as keys;
use crate::partition::writes::step::Step;
use crate::storage::StorageError;
use crate::types::{ClientId, Hlc};

impl Step<'_> {
    pub(crate) fn apply_sync(
        &mut self,
        stamp: Hlc,
        command: &SyncCommand,
    ) -> Result<OpOutcome, StorageError> {
        let (model, writes) = match command {
            SyncCommand::Push(model, push) => {
                self.changes.writer = ClientId(push.device.0);
                (Some(model), true)
            }
            SyncCommand::Receive(model, _) => (Some(model), true),
            command => (None, matches!(command, SyncCommand::Resolve { .. })),
        };
        let has_switched = model.is_some_and(|model| *model != Model::of(&self.state.config));
        if has_switched || writes && self.reembed.is_sealed() {
            return Ok(OpOutcome::ModelChanging);
        }
        self.changes.stamp = stamp;
        let mut sync = Syncing::open(self, stamp)?;
        let outcome = sync.apply(command)?;
        sync.finish();
        Ok(OpOutcome::Sync(outcome))
    }
}

impl Syncing<'_, '_> {
    fn apply(&mut self, command: &SyncCommand) -> Result<SyncOutcome, StorageError> {
        use SyncCommand as Command;
        let refused = SyncOutcome::Refused;
        Ok(match (command, self.settings.role) {
            (Command::BecomeHub | Command::Restore(_), Role::Device { .. })
            | (
                Command::SaveLink { .. } | Command::BecomeDevice { .. } | Command::Unregister,
                Role::Hub,
            ) => refused(SyncRefusal::OtherRole),
            (Command::BecomeHub, _) => {
                self.settings.role = Role::Hub;
                SyncOutcome::Done
            }
            (Command::CheckIn(call), Role::Hub) => self.check_in(call)?,
            (Command::Retire(device), Role::Hub) => self.retire(*device)?,
            (Command::Push(_, push), Role::Hub) => SyncOutcome::Pushed(self.push(push)?),
            (Command::CheckIn(_) | Command::Retire(_) | Command::Push(..), _) => {
                refused(SyncRefusal::UnknownDevice)
            }
            (Command::SaveLink { revision, link }, _) => self.save_link(*revision, link)?,
            (&Command::BecomeDevice { lineage, device }, role) => {
                if matches!(role, Role::Device { lineage: own, .. } if own != lineage) {
                    self.leave()?;
                }
                let id = device;
                self.settings.role = Role::Device { lineage, id };
                match self.backfill()? {
                    true => SyncOutcome::Done,
                    false => SyncOutcome::Again,
                }
            }
            (Command::Receive(_, receive), Role::Device { lineage, .. })
                if lineage == receive.lineage
                    && matches!(self.settings.backfill, Place::Changes { .. }) =>
            {
                SyncOutcome::Received(self.receive(receive)?)
            }
            (Command::Resolve { policy, after }, Role::Device { .. }) => {
                let (resolved, next) = self.resolve(policy, *after)?;
                SyncOutcome::Resolved(resolved, next)
            }
            (Command::Rejoin(rejoin), Role::Device { lineage, .. })
                if lineage == rejoin.lineage =>
            {
                self.rejoin(rejoin)?;
                SyncOutcome::Done
            }
            (Command::Restore(records), _) => {
                self.restore(records)?;
                SyncOutcome::Done
            }
            (Command::Incoming(rulings), Role::Device { .. }) => {
                SyncOutcome::Resolved(self.follow_rulings(rulings)?, None)
            }
            (
                Command::Receive(..)
                | Command::Resolve { .. }
                | Command::Rejoin(_)
                | Command::Incoming(_),
                _,
            ) => refused(SyncRefusal::NotRegistered),
            (Command::Unregister, _) => {
                self.leave()?;
                SyncOutcome::Done
            }
        })
    }

    /// Deletes all but the registration, which its client changes.
    fn leave(&mut self) -> Result<(), StorageError> {
        let link: Option<LinkRecord> = self.get(keys::link(self.partition))?;
        self.empty();
        link.map_or(Ok(()), |link| self.put(keys::link(self.partition), &link))
    }

    fn save_link(&mut self, revision: u64, link: &[u8]) -> Result<SyncOutcome, StorageError> {
        let stored: LinkRecord = self.get(keys::link(self.partition))?.unwrap_or_default();
        let (revision, link) = (revision.saturating_add(1), link.to_vec());
        let next = LinkRecord { revision, link };
        if stored.revision + 1 != revision && stored != next {
            return Ok(SyncOutcome::Again);
        }
        self.put(keys::link(self.partition), &next)?;
        Ok(SyncOutcome::Done)
    }
}
