//! The directory of unique values (ADR 0066), as a node uses it.
//!
//! ```text
//! mod       the question of a statement, and the entries of a writer
//! known     for which keys and ids this node asks, and when it looks again
//! filling   opens the directory in all partitions, scans them, and completes it
//! preparing fills it before the first lookup, and announces properties `_id`
//! closing   closes it in the background
//! ```
//!
//! What must hold: a writer enters a value after it has its lock, and before it checks that nobody else has the value.

mod closing;
pub(crate) mod filling;
mod known;
mod preparing;

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::command::{Applied, OpOutcome};
use engram_core::keys::decode;
use engram_core::partition::{Excerpted, Intent, Lock, Partition, ReadError, Sought, home_slot};
use engram_core::planted;
use engram_core::transaction::DirectoryCommand;
use engram_core::types::PartitionId;
use futures::future::try_join_all;

pub(super) use self::known::Known;
use super::Base;
use super::partition_read::PartitionRead;

pub(crate) const JOB: &str = "unique-directory";
/// The entries in one log command.
const ENTRIES_PER_COMMAND: usize = 50_000;
/// How long a writer keeps its locks while the home of a value does not answer.
const ENTER_WAIT_MAX: Duration = Duration::from_secs(5);

/// The digest of a value, and a partition that may have it.
pub type Entry = (u128, PartitionId);

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub struct ExcerptQuery {
    pub sought: Sought,
    pub intent: Intent,
}

impl PartitionRead for ExcerptQuery {
    fn answer(&self, partition: &Partition) -> Result<Excerpted, Refusal> {
        let excerpt = partition.excerpt(&self.sought, self.intent);
        Ok(excerpt.map_err(ReadError::from)?)
    }

    fn answer_within(&self, partition: &Partition, _: usize) -> Option<Excerpted> {
        partition.cached_excerpt(&self.sought, self.intent)
    }

    /// It reports the locks that concern it.
    fn awaits(&self, _: &Lock) -> bool {
        false
    }
}

/// The digests that a `Prepare` has asked to be entered. `None` if the partition's directory is closed.
pub fn digests_in(applied: &Applied) -> Result<Option<Vec<u128>>, Refusal> {
    let Some((_, OpOutcome::Unclaimed(encoded))) = applied.outcomes.get(1) else {
        return Ok(None);
    };
    decode(encoded).map(Some).map_err(Refusal::invalid)
}

impl Base {
    /// Enters what a writer with a lock in `place` is about to gain.
    pub async fn enter_gains(
        &self,
        place: PartitionRecord,
        entries: Vec<Entry>,
        deadline: Deadline,
    ) -> Result<(), Refusal> {
        if entries.is_empty() || planted!("directory-entry-skipped") {
            return Ok(());
        }
        let deadline = deadline.min(self.router().deadline(ENTER_WAIT_MAX));
        Box::pin(self.enter(place, entries, None, deadline)).await
    }

    /// Sends each entry to the home of its value, in the space of `place`.
    async fn enter(
        &self,
        place: PartitionRecord,
        entries: Vec<Entry>,
        scanned: Option<u64>,
        deadline: Deadline,
    ) -> Result<(), Refusal> {
        let (router, mut by_home) = (self.router(), BTreeMap::new());
        let map = router.map();
        let (space, _) = map.partition(place.id).ok_or(Refusal::NoReplica)?;
        for (digest, holder) in entries {
            let home = space.partition_of(home_slot(digest));
            if home.id != holder {
                let (_, own) = by_home.entry(home.id).or_insert((home, Vec::new()));
                own.push((digest, holder));
            }
        }
        let mut told = Vec::new();
        for (home, own) in by_home.values() {
            for entries in own.chunks(ENTRIES_PER_COMMAND).map(<[Entry]>::to_vec) {
                let enter = DirectoryCommand::Enter { entries, scanned };
                told.push(router.tell_directory(*home, enter, deadline));
            }
        }
        try_join_all(told).await.map(drop)
    }
}
