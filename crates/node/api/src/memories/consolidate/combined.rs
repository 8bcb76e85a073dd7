//! Follows episodes after a merge or a sync. Each side has kept its own semantic memories in step, but one side may
//! have consolidated an episode that the other has changed or forgotten meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::routing::Refusal;
use engram_core::consolidate::Record;
use engram_core::derivation::{Derivation, semantic_filter};
use engram_core::device_sync::{DeviceId, MemoryState};
use engram_core::partition::Partition;
use engram_core::types::{MemoryHash, MemoryId};
use engram_proto::v1;
use serde::{Deserialize, Serialize};

use super::follow::Touched;
use super::lineage::MergeSides;
use super::stored::record_of;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

/// Semantic memories that one step of a merge compares.
const COMPARED_PER_STEP: usize = 64;

/// Asks for the identity of a device.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct OwnDevice;

impl PartitionRead for OwnDevice {
    fn answer(&self, partition: &Partition) -> Result<Option<DeviceId>, Refusal> {
        (partition.own_device()).map_err(|error| Refusal::Storage(error.to_string()))
    }
}

/// The semantic memories of a page, each with the episodes that its sender may have known in an earlier state.
pub(crate) type Arriving = BTreeMap<MemoryHash, Touched>;

fn episodes_of(record: &Record) -> BTreeSet<String> {
    record.members().map(|it| it.id.to_string()).collect()
}

impl MemoriesRoom {
    pub(crate) async fn follow_merged(
        &self,
        target: &Reading<'_>,
        sides: &MergeSides<'_>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let mut ids = Vec::new();
        if target.space.config.dimension > 0 {
            let mut note = |memory: v1::Memory| ids.push(memory.id);
            (self.visit_matches(target, &semantic_filter(), &mut note)).await?;
        }
        if !ids.is_empty() {
            self.note_semantics(target, true).await?;
        }
        for part in ids.chunks(COMPARED_PER_STEP) {
            let suspects = Box::pin(self.differing(sides, part)).await?;
            let suspects = suspects.iter().map(|(id, it)| (id.clone(), it)).collect();
            Box::pin(self.revise_semantics(target, suspects, positions)).await?;
        }
        Ok(())
    }

    /// Those of the semantic memories whose episodes differ between the sides. An episode that a side lists and lacks
    /// was forgotten by consolidation, so its absence does not count.
    async fn differing(
        &self,
        sides: &MergeSides<'_>,
        ids: &[String],
    ) -> Result<Vec<(String, Touched)>, Failure> {
        let read = &mut Positions::default();
        let ours = self.stored(&sides.ours, ids, false, read).await?;
        let theirs = self.stored(&sides.theirs, ids, false, read).await?;
        let mut suspects = Vec::new();
        for id in ids {
            let records = [&ours, &theirs].map(|it| it.get(id).and_then(record_of));
            let records = records.map(Option::unwrap_or_default);
            if records[0].settled == records[1].settled {
                continue;
            }
            let (mut written, mut retired) = (BTreeSet::new(), BTreeSet::new());
            for (side, record) in [&sides.ours, &sides.theirs].into_iter().zip(&records) {
                let listed = episodes_of(record);
                retired.extend(&listed - &self.base.existing(side, listed.clone(), read).await?);
                written.extend(listed);
            }
            let removed = &written - &retired;
            suspects.push((id.clone(), Touched { written, removed }));
        }
        Ok(suspects)
    }

    /// Comes before a page of a sync is applied. Finds the episodes that its semantic memories have gained, and that
    /// the sender has not written last. `pusher` is the sender, unless that is the hub.
    pub(crate) async fn arriving_semantics(
        &self,
        reading: &Reading<'_>,
        states: Vec<&MemoryState>,
        pusher: Option<DeviceId>,
    ) -> Result<Arriving, Failure> {
        let mut gained = BTreeMap::<MemoryHash, Vec<MemoryId>>::new();
        for state in states {
            if let Some(Derivation::Semantic(sources)) = state.derivation() {
                gained.insert(state.hash, sources);
            }
        }
        if gained.is_empty() {
            return Ok(Arriving::new());
        }
        self.note_semantics(reading, true).await?;
        let (hashes, read) = (
            Vec::from_iter(gained.keys().copied()),
            &mut Positions::default(),
        );
        let known = self.ids_of(reading, &hashes, read).await?;
        for (id, stored) in self.stored_in_parts(reading, known).await? {
            let listed = episodes_of(&record_of(&stored).unwrap_or_default());
            let sources = gained.entry(MemoryHash::of(&id)).or_default();
            sources.retain(|it| !listed.contains(it.as_str()));
        }
        let asked = Vec::from_iter(
            gained
                .values()
                .flatten()
                .map(|id| (id.hash(), id.hash_slot())),
        );
        let mut versions = self.sync_versions(reading, &asked).await?;
        // On a device, what others have written may have come with an earlier page.
        let own = self
            .base
            .read_one(reading, reading.space.partitions[0], OwnDevice);
        let own = own.await?.answer;
        versions.retain(|_, it| match pusher {
            Some(pusher) => it.version.device != pusher,
            None => Some(it.version.device) == own,
        });
        let mut arriving = Arriving::new();
        for (hash, sources) in gained {
            let sources = sources
                .iter()
                .filter(|id| versions.contains_key(&id.hash()));
            let written = BTreeSet::from_iter(sources.map(ToString::to_string));
            arriving.entry(hash).or_default().written = written;
        }
        let ids = Vec::from_iter(arriving.values().flat_map(|it| it.written.clone()));
        let existing = self.base.existing(reading, ids, read).await?;
        for touched in arriving.values_mut() {
            touched.removed = &touched.written - &existing;
        }
        arriving.retain(|_, it| !it.is_empty());
        Ok(arriving)
    }

    /// Comes after the page is applied. Returns how many semantic memories it has changed.
    pub(crate) async fn follow_arrived(
        &self,
        reading: &Reading<'_>,
        arrived: &Arriving,
    ) -> Result<u64, Failure> {
        let (hashes, positions) = (
            Vec::from_iter(arrived.keys().copied()),
            &mut Positions::default(),
        );
        let followed = async {
            let ids = self.ids_of(reading, &hashes, positions).await?;
            let suspect = |id: String| arrived.get(&MemoryHash::of(&id)).map(|it| (id, it));
            let suspects = Vec::from_iter(ids.into_iter().filter_map(suspect));
            Box::pin(self.revise_semantics(reading, suspects, positions)).await
        };
        followed.await.map_err(|cause| Failure::Incomplete {
            what: "the changes are stored, but their semantic memories are not up to date",
            cause: cause.to_string(),
        })
    }
}
