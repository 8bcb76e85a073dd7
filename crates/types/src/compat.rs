//! Fits [`InternalCommand`] and its outcomes into the released enums, as commands and outcomes of history (ADR 0037).

use std::borrow::Cow;

use crate::command::{InternalCommand, OpOutcome, PartitionCommand, Write};
use crate::history::{HistoryCommand, HistoryOutcome};
use crate::model::Hlc;
use crate::transaction::Commit;

impl From<InternalCommand> for PartitionCommand {
    fn from(command: InternalCommand) -> Self {
        let stamp = match &command {
            InternalCommand::Commit(commit) => commit.write.stamp,
            _ => Hlc::default(),
        };
        let command = match command {
            InternalCommand::SetCodes { codes, map_index } => {
                HistoryCommand::SetCodes { codes, map_index }
            }
            other => HistoryCommand::Internal(other),
        };
        Self::History { stamp, command }
    }
}

impl PartitionCommand {
    /// Returns the internal command that it carries. The stamp is the leader's, unless the command has a [`Write`].
    #[doc(hidden)]
    #[must_use]
    pub fn internal(&self) -> Option<(Hlc, Cow<'_, InternalCommand>)> {
        let Self::History { stamp, command } = self else {
            return None;
        };
        let command = match command {
            HistoryCommand::Internal(command) => Cow::Borrowed(command),
            &HistoryCommand::SetCodes { codes, map_index } => {
                Cow::Owned(InternalCommand::SetCodes { codes, map_index })
            }
            _ => return None,
        };
        Some((*stamp, command))
    }

    /// The operations of a client's request that it carries, by themselves or in a transaction.
    #[doc(hidden)]
    #[must_use]
    pub fn write(&self) -> Option<&Write> {
        match self {
            Self::Write(write) => Some(write),
            _ => self.commit().map(|commit| &commit.write),
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn write_mut(&mut self) -> Option<&mut Write> {
        match self {
            Self::Write(write) => Some(write),
            Self::History {
                command: HistoryCommand::Internal(InternalCommand::Commit(commit)),
                ..
            } => Some(&mut commit.write),
            _ => None,
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn commit(&self) -> Option<&Commit> {
        match self.internal()? {
            (_, Cow::Borrowed(InternalCommand::Commit(commit))) => Some(commit),
            _ => None,
        }
    }
}

impl OpOutcome {
    /// An internal command was applied.
    #[doc(hidden)]
    pub const DONE: Self = Self::History(HistoryOutcome::Done);
    /// What a transaction has read has changed, so nothing of it was applied.
    #[doc(hidden)]
    pub const CONFLICT: Self = Self::History(HistoryOutcome::Conflict);
}
