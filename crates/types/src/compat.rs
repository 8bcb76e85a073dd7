//! Fits [`InternalCommand`] and its outcomes into the released enums, as commands and outcomes of history (ADR 0037).

use std::borrow::Cow;

use crate::command::{
    InternalCommand, InternalOutcome, OpOutcome, PartitionCommand, Rejection, Write,
};
use crate::history::{HistoryCommand, HistoryOutcome};
use crate::model::{EdgeKey, Hlc};
use crate::transaction::{Commit, EdgeEdit, TransactionId};

impl InternalCommand {
    fn write(&self) -> Option<&Write> {
        match self {
            Self::Commit(commit) => Some(&commit.write),
            Self::Prepare(prepare) => Some(&prepare.write),
            Self::Claimed(claimed) => Some(&claimed.write),
            _ => None,
        }
    }
}

impl From<InternalCommand> for PartitionCommand {
    fn from(command: InternalCommand) -> Self {
        let stamp = command.write().map(|it| it.stamp).unwrap_or_default();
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
            _ => self.carried()?.write(),
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn write_mut(&mut self) -> Option<&mut Write> {
        match self {
            Self::Write(write) => Some(write),
            Self::History {
                command: HistoryCommand::Internal(command),
                ..
            } => match command {
                InternalCommand::Commit(commit) => Some(&mut commit.write),
                InternalCommand::Prepare(prepare) => Some(&mut prepare.write),
                InternalCommand::Claimed(claimed) => Some(&mut claimed.write),
                _ => None,
            },
            _ => None,
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn commit(&self) -> Option<&Commit> {
        match self.carried()? {
            InternalCommand::Commit(commit) => Some(commit),
            _ => None,
        }
    }

    /// The edits that a transaction applies before its [`Self::write`].
    #[doc(hidden)]
    #[must_use]
    pub fn edge_edits(&self) -> &[(EdgeKey, EdgeEdit)] {
        match self.carried() {
            Some(InternalCommand::Commit(commit)) => &commit.edges,
            Some(InternalCommand::Prepare(prepare)) => &prepare.edges,
            _ => &[],
        }
    }

    /// Borrows the internal command, unless it is `SetCodes`.
    #[doc(hidden)]
    #[must_use]
    pub fn carried(&self) -> Option<&InternalCommand> {
        match self {
            Self::History {
                command: HistoryCommand::Internal(command),
                ..
            } => Some(command),
            _ => None,
        }
    }
}

/// Marks the rejection that stands for [`OpOutcome::unclaimed`]. An [`InternalOutcome`] is `Copy`, so it holds no list.
const UNCLAIMED: &str = "a reservation of its unique values";

impl OpOutcome {
    /// An internal command was applied.
    #[doc(hidden)]
    pub const DONE: Self = Self::History(HistoryOutcome::Done);
    /// What a transaction has read has changed, so nothing of it was applied.
    #[doc(hidden)]
    pub const CONFLICT: Self = Self::History(HistoryOutcome::Conflict);
    /// The home has forgotten the transaction. If it was committed, it holds no lock any more.
    #[doc(hidden)]
    pub const COMMIT_UNKNOWN: Self =
        Self::History(HistoryOutcome::Internal(InternalOutcome::CommitUnknown));
    /// The command has to follow [`InternalCommand::AnnounceIdProperties`]. Nothing was applied or recorded.
    #[doc(hidden)]
    pub const UNANNOUNCED: Self =
        Self::History(HistoryOutcome::Internal(InternalOutcome::Unannounced));

    /// A plain write gains these encoded unique values, which other partitions may hold. Nothing was applied or recorded.
    #[doc(hidden)]
    #[must_use]
    pub fn unclaimed(claims: &[u8]) -> Self {
        Self::Rejected(Rejection::VersionMismatch {
            expected: UNCLAIMED.to_owned(),
            found: claims.iter().copied().map(char::from).collect(),
        })
    }

    /// The inverse of [`Self::unclaimed`].
    #[doc(hidden)]
    #[must_use]
    pub fn claims(&self) -> Option<Vec<u8>> {
        match self {
            Self::Rejected(Rejection::VersionMismatch { expected, found })
                if expected == UNCLAIMED =>
            {
                found.chars().map(|it| u8::try_from(it).ok()).collect()
            }
            _ => None,
        }
    }

    /// The command has to wait until the directory of this epoch is closed. Nothing was applied or recorded.
    #[doc(hidden)]
    #[must_use]
    pub fn unlisted(epoch: u64) -> Self {
        Self::History(HistoryOutcome::Internal(InternalOutcome::Unlisted(epoch)))
    }

    /// The inverse of [`Self::unlisted`].
    #[doc(hidden)]
    #[must_use]
    pub fn directory_epoch(&self) -> Option<u64> {
        match self {
            Self::History(HistoryOutcome::Internal(InternalOutcome::Unlisted(epoch))) => {
                Some(*epoch)
            }
            _ => None,
        }
    }

    /// The command has met this transaction's lock. Nothing was applied or recorded, so it can be proposed again.
    #[doc(hidden)]
    #[must_use]
    pub fn locked(holder: TransactionId) -> Self {
        Self::History(HistoryOutcome::Internal(InternalOutcome::Locked(holder)))
    }

    /// The inverse of [`Self::locked`].
    #[doc(hidden)]
    #[must_use]
    pub fn lock_holder(&self) -> Option<TransactionId> {
        match self {
            Self::History(HistoryOutcome::Internal(InternalOutcome::Locked(holder))) => {
                Some(*holder)
            }
            _ => None,
        }
    }
}
