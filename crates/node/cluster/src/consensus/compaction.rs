//! Snapshots and shorter logs on demand. Raft's own policy shortens a log that has grown.
//!
//! After a purge, nothing of what was purged may be left in the log ([`Consensus::compact`]): that asks
//! for a snapshot that is newer than a moment, and then for the end of all entries up to that
//! moment; each call is one step, which may be repeated at any time.

use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_core::planted;
use engram_core::types::GroupId;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;

use super::group::Group;
use super::node::{Consensus, Inner};
use super::runtime::Types;
use crate::seams::Seams;

/// How often the node looks for snapshots that must be made again.
const RENEWAL_PERIOD: Duration = Duration::from_secs(1);

/// A log that lacks them cannot bring up a replica that has nothing.
const FIRST_ENTRIES: u64 = 1;

/// How long a new member's snapshot is waited for at once. Its caller has other groups to look after.
const OFFER_WAIT: Duration = Duration::from_millis(500);

/// A replica's log at a moment: indexes of entries, 0 when there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogMoment {
    pub(super) applied: u64,
    pub(super) snapshot: u64,
}

impl LogMoment {
    /// The same, with at least this entry applied.
    pub(super) fn including(self, index: u64) -> Self {
        let applied = self.applied.max(index);
        Self { applied, ..self }
    }

    /// The same, for a compaction that the present snapshot satisfies if it has all that was applied.
    pub(crate) fn with_any_snapshot(self) -> Self {
        Self {
            snapshot: 0,
            ..self
        }
    }
}

/// How far a compaction is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compaction {
    /// The snapshot here is newer than the moment, and the log begins after it.
    Done,
    /// A snapshot was asked for.
    UnderWay,
    /// It is there, and the log is being cut.
    Cutting,
    /// Nothing was applied since the snapshot that was there: any entry will do.
    WantsEntry,
}

impl Consensus {
    /// The log of a group that runs here.
    #[must_use]
    pub(crate) fn log_moment(&self, group: GroupId) -> Option<LogMoment> {
        self.inner().group(group).map(|group| group.positions().0)
    }

    /// Up to which index the log of a group that runs here was cut.
    #[must_use]
    pub fn log_cut(&self, group: GroupId) -> Option<u64> {
        let (now, purged) = self.inner().group(group)?.positions();
        Some(match planted!("load-tables-removed-early") {
            true => now.applied,
            false => purged,
        })
    }

    /// Whether a new member of a group that runs here would begin with a snapshot that is as new as `moment`;
    /// else that is seen to, and waited for a moment. From the log it would have to make anew what the state has:
    /// the links of indexes above all.
    pub(crate) async fn offers_snapshot(&self, group: GroupId, moment: LogMoment) -> bool {
        let Some(group) = self.inner().group(group) else {
            return false;
        };
        let snapshots = &self.inner().snapshots;
        snapshots.note_need(group.id);
        let is_new = |now: LogMoment, _purged| {
            now.snapshot > 0 && now.snapshot >= moment.applied && !snapshots.lacks_file(group.id)
        };
        let (now, purged) = group.positions();
        // While one is being sent no other is made.
        if !is_new(now, purged) && !snapshots.is_sending(group.id) {
            // A log that was cut is of no use to a new member.
            if purged == 0 && !self.has_room_for_snapshot().await {
                tracing::warn!(group = %group.id, "no room for a snapshot: the new member gets the log");
                return true;
            }
            let asked = self.inner().ask_for_snapshot(&group).await;
            if !group.comes_to(asked, is_new).await {
                return false;
            }
        }
        if purged > 0 {
            return true;
        }
        let first = group.positions().0.snapshot.min(FIRST_ENTRIES);
        let asked = group.raft.trigger().purge_log(first).await;
        group.comes_to(asked, |_, purged| purged > 0).await
    }

    /// A snapshot that cannot be written ends its replica. It takes no more than all that is stored, but for
    /// what compression saves.
    async fn has_room_for_snapshot(&self) -> bool {
        let inner = self.inner();
        let disk = Arc::clone(&inner.seams.disk);
        let (storage, directory) = (Arc::clone(&inner.storage), inner.config.data_dir.clone());
        let has_room = move || {
            let free = disk.free_bytes(&directory);
            free.is_ok_and(|free| free / 2 > storage.bytes_on_disk())
        };
        inner.seams.blocking(has_room).await
    }

    /// From now on, groups of at least this size keep no snapshot file (ADR 0044).
    pub fn keep_snapshots_below(&self, bytes: u64) {
        self.inner().snapshots.keep_below(bytes);
    }

    /// Notes the size of a group. Returns whether its next snapshot would have no file.
    pub(crate) fn note_size(&self, group: GroupId, stored_bytes: u64) -> bool {
        let snapshots = &self.inner().snapshots;
        let is_large = snapshots.is_large(group, || stored_bytes);
        snapshots.note_size(group, is_large);
        is_large && !snapshots.is_needed(group)
    }

    /// Whether a snapshot of the group is being written here.
    #[must_use]
    pub(crate) fn builds_snapshot(&self, group: GroupId) -> bool {
        self.inner().snapshots.is_building(group)
    }

    /// Brings the log and the snapshot of a group that runs here one step further from what they
    /// held at `moment`.
    pub async fn compact(&self, group: GroupId, moment: LogMoment) -> Option<Compaction> {
        let group = self.inner().group(group)?;
        let (now, purged) = group.positions();
        let is_newer = now.snapshot > moment.snapshot && now.snapshot >= moment.applied;
        if is_newer && (purged >= moment.applied || planted!("purge-leaves-log")) {
            return Some(Compaction::Done);
        }
        if !is_newer && now.applied <= moment.snapshot {
            return Some(Compaction::WantsEntry);
        }
        let asked = match is_newer {
            true => group.raft.trigger().purge_log(moment.applied).await,
            false => self.inner().ask_for_snapshot(&group).await,
        };
        if let Err(error) = asked {
            tracing::debug!(group = %group.id, %error, "the log is not compacted: its replica has stopped");
        }
        Some(match is_newer {
            true => Compaction::Cutting,
            false => Compaction::UnderWay,
        })
    }
}

impl Inner {
    pub(super) async fn ask_for_snapshot(&self, group: &Group) -> Result<(), Fatal<Types>> {
        self.snapshots.want(group.id);
        group.raft.trigger().snapshot().await
    }
}

/// Asks for another snapshot wherever the present one will not do, until the node is gone.
pub(super) async fn renew_snapshots(seams: Seams, inner: Weak<Inner>) {
    loop {
        seams.until_next_look(RENEWAL_PERIOD).await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        for group in inner.all_groups() {
            if inner.snapshots.wants_another(group.id)
                && !inner.snapshots.is_building(group.id)
                && let Err(error) = inner.ask_for_snapshot(&group).await
            {
                tracing::debug!(group = %group.id, %error, "no new snapshot: its replica has stopped");
            }
        }
    }
}

impl Group {
    /// Whether what was asked of Raft brings its [positions](Self::positions) so far within [`OFFER_WAIT`].
    pub(super) async fn comes_to(
        &self,
        asked: Result<(), Fatal<Types>>,
        is_there: impl Fn(LogMoment, u64) -> bool,
    ) -> bool {
        let mut changes = self.raft.metrics();
        let reached = async {
            asked?;
            loop {
                let (now, purged) = self.positions();
                if is_there(now, purged) {
                    return Ok(());
                }
                changes
                    .changed()
                    .await
                    .map_err(|_| Fatal::<Types>::Stopped)?;
            }
        };
        let reached: Result<Result<(), Fatal<Types>>, _> =
            self.seams.timeout(OFFER_WAIT, reached).await;
        if let Ok(Err(error)) = &reached {
            tracing::debug!(group = %self.id, %error, "no snapshot for new members: its replica has stopped");
        }
        matches!(reached, Ok(Ok(())))
    }

    /// What is applied and in the snapshot, and up to where the log was compacted.
    pub(super) fn positions(&self) -> (LogMoment, u64) {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: Option<super::runtime::LogId>| id.map_or(0, |id| id.index);
        let moment = LogMoment {
            applied: index(metrics.last_applied),
            snapshot: index(metrics.snapshot),
        };
        (moment, index(metrics.purged))
    }
}
