//! Deletes what a group has on this node: all of it when the group is gone, all but its vote and its mark
//! when the group lives on.
//!
//! A replica that begins anew ([`super::leaving`], [`super::damage`]) must not know less than the one
//! before it: members that are behind may still count this node, and ask it to vote. What must hold: nobody
//! gets a second vote in a term, nor a vote that the earlier log would have refused
//! ([`super::recovery`] sees to that, by the mark).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_core::storage::{Batch, Family, Order, Storage};
use engram_core::types::GroupId;
use parking_lot::Mutex;

use super::log::Mark;
use super::{Consensus, Inner, StartError, keys, state};

/// Groups whose deletions are counted; of those beyond, the oldest are forgotten.
const DELETIONS_KEPT: usize = 4_096;

/// Groups that are on this node's disk and do not run.
#[derive(Debug, Default)]
pub struct Absent {
    /// Something may be there: not started yet, or removed by halves.
    pub remains: BTreeSet<GroupId>,
    /// Nothing but the vote and the mark of a replica that was here.
    pub left: BTreeSet<GroupId>,
}

/// What stays of a group that is deleted.
enum Stays {
    Nothing,
    /// The vote, and where the log has to come before another replica here is one like any other.
    Vote {
        mark: Option<Mark>,
    },
}

/// How often what there was of each group was deleted here.
#[derive(Default)]
pub struct Deletions(Mutex<BTreeMap<GroupId, u64>>);

impl Deletions {
    fn note(&self, group: GroupId) {
        let mut deletions = self.0.lock();
        *deletions.entry(group).or_default() += 1;
        if deletions.len() > DELETIONS_KEPT {
            // Ids are not used again: the least belongs to a group that is gone.
            deletions.pop_first();
        }
    }

    pub fn of(&self, group: GroupId) -> u64 {
        self.0.lock().get(&group).copied().unwrap_or(0)
    }
}

impl Consensus {
    /// Stops the group here and deletes all that there is of it. Idempotent. For groups that are gone: of
    /// one that lives on, its replica leaves ([`Self::leave_group`]).
    ///
    /// # Errors
    /// When something could not be deleted: to be called again. Until then the group is among the
    /// [`Self::remains`].
    pub(crate) async fn remove_group(&self, group: GroupId) -> Result<(), StartError> {
        let inner = &self.inner;
        let _admin = inner.admin.lock().await;
        inner.take_down(group, "the group is gone").await?;
        inner.delete(group, Stays::Nothing).await?;
        inner.writer.marks.forget(group);
        inner.note_deleted(group);
        inner.damages.forget(group);
        inner.absent.lock().left.remove(&group);
        Ok(())
    }

    /// Groups of which something may be on disk although they do not run: not started yet, removed
    /// by halves, or gone while this node was down.
    #[must_use]
    pub fn remains(&self) -> Vec<GroupId> {
        without_control(&self.inner.absent.lock().remains)
    }

    /// Groups that had a replica here, of which only the vote is left.
    #[must_use]
    pub fn left(&self) -> Vec<GroupId> {
        without_control(&self.inner.absent.lock().left)
    }
}

impl Inner {
    /// Stops a group that lives on, and deletes log, state and snapshots; its vote stays, and
    /// `mark` for the next replica here.
    pub(super) async fn clear_group(
        &self,
        group: GroupId,
        mark: Option<Mark>,
        reason: &str,
    ) -> Result<(), StartError> {
        let _admin = self.admin.lock().await;
        self.take_down(group, reason).await?;
        self.delete(group, Stays::Vote { mark }).await?;
        self.note_deleted(group);
        self.absent.lock().left.insert(group);
        Ok(())
    }

    /// Stops the group, which is among the remains from then on.
    pub(super) async fn take_down(&self, group: GroupId, reason: &str) -> Result<(), StartError> {
        self.absent.lock().remains.insert(group);
        let running = self.groups.write().remove(&group);
        metrics::gauge!("engram_groups").set(self.groups.read().len() as f64);
        if let Some(running) = running {
            running.stop(reason).await;
        }
        self.settle_log(group).await
    }

    fn note_deleted(&self, group: GroupId) {
        self.deletions.note(group);
        self.failed.lock().remove(&group);
        self.absent.lock().remains.remove(&group);
    }

    /// Deletes what a stopped group has in the store, but for what stays.
    async fn delete(&self, group: GroupId, stays: Stays) -> Result<(), StartError> {
        let (machines, snapshots) = (Arc::clone(&self.machines), self.snapshots.clone());
        let (storage, marks) = (Arc::clone(&self.storage), self.writer.marks.clone());
        let work = move || {
            let vote = match stays {
                Stays::Nothing => None,
                Stays::Vote { mark } => {
                    // Who cannot tell whom it voted for must not come back under the same name.
                    let vote = storage.get(Family::Log, &keys::vote(group));
                    let vote = vote.map_err(|error| error.to_string())?;
                    marks.begin_anew(group, mark);
                    marks.save().map_err(|error| error.to_string())?;
                    vote
                }
            };
            let mut batch = Batch::new();
            state::forget(group, &snapshots, &mut batch).map_err(|error| error.to_string())?;
            if let Some(vote) = vote {
                batch.put(Family::Log, keys::vote(group), vote);
            }
            let destroyed = machines.destroy(group, batch);
            destroyed.map_err(|error| error.to_string())
        };
        let deleted = self.seams.blocking(work).await;
        deleted.map_err(|reason| StartError::Storage { group, reason })
    }
}

/// The cluster map has no record of the control group, which is never gone.
fn without_control(groups: &BTreeSet<GroupId>) -> Vec<GroupId> {
    let data = groups.iter().filter(|group| **group != GroupId::CONTROL);
    data.copied().collect()
}

/// The groups that the store knows anything of. Blocks.
pub fn groups_on_disk(storage: &dyn Storage) -> Absent {
    let mut found = Absent::default();
    for (family, mut start, end) in keys::all_groups() {
        // The first key of each group is enough, or the two first: a vote alone is of a replica that left.
        while let Some(record) = storage.scan(family, &start, &end, Order::Ascending).next() {
            let key = match record {
                Ok((key, _)) => key,
                // Whose record it is cannot be told; the group says so itself when it starts.
                Err(error) => {
                    tracing::warn!(%error, "not all that removed groups left here can be found");
                    break;
                }
            };
            let Some((group, next)) = keys::group_of(family, &key) else {
                break;
            };
            let first_record = keys::record(group, 0);
            let has_more = || {
                let mut others = storage.scan(family, &first_record, &next, Order::Ascending);
                others.next().is_some()
            };
            match family == Family::Log && key == keys::vote(group).into() && !has_more() {
                true => found.left.insert(group),
                false => found.remains.insert(group),
            };
            start = next;
        }
    }
    found.left.retain(|group| !found.remains.contains(group));
    found
}
