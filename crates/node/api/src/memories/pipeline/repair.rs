//! The repair of documents after a write: first their chunks, then their links, then the names.
//!
//! Each step reads what is stored and may add work for the later ones, so a repair can be repeated.
//! An intent stores the types of this file, so the order of their fields and variants is a format.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_core::command::OutEdge;
use engram_core::types::{MemoryHash, MemoryId, PartitionId};
use engram_proto::peer::StatusQuery;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::base::access::Reservation;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::consolidate::follow::Touched;
use crate::memories::documents::{Forgotten, Merged, Revision, Spread};

/// What decides which chunks some documents should have.
#[derive(Serialize, Deserialize)]
pub enum Chunks<'a> {
    /// Their new text.
    Revised(Vec<Revision>),
    /// The newest chunk at each position.
    Imported(BTreeSet<String>),
    /// The first chunk is gone, so all go.
    Forgotten(Forgotten),
    /// The first chunk, for the labels and properties that an update has named.
    Spread(Spread),
    /// Nothing: these memories were changed, and what points to them or was consolidated from them has to follow.
    Touched(Touched),
    /// The side that has won the conflict over the first chunk. It needs no intent: the merge job resumes it.
    #[serde(skip)]
    Merged(Merged<'a>),
    /// The list in the first chunk, after a conflict in a sync. It needs no intent: the device's registration notes it.
    #[serde(skip)]
    Listed(&'a [MemoryHash]),
}

/// What a write may have left wrong, in the order in which it is put right.
#[derive(Default, Serialize, Deserialize)]
pub struct Repair<'a> {
    pub chunks: Vec<Chunks<'a>>,
    /// Links that went with a purged name, each with a source that may still need it. A resumed repair links the
    /// present text of the sources instead.
    #[serde(skip)]
    pub lost_links: Vec<(MemoryHash, OutEdge)>,
    /// Documents that are linked again only if they link to a name which their text lacks.
    pub maybe_stale: Vec<String>,
    /// Documents that get the links of their present text.
    pub stale: BTreeSet<String>,
    /// Whether documents that have an open conflict in a sync keep their links.
    pub spares_conflicts: bool,
    /// Names that come back if a sync has forgotten them and a memory links to them.
    pub wanted_names: BTreeSet<MemoryId>,
    /// As `unlinked`, but only the names that the hub has written go.
    pub unlinked_by_push: BTreeSet<MemoryHash>,
    /// The targets of removed links. Those that are names go, unless another memory links to them. Superseded ones may hold again.
    pub unlinked: Vec<MemoryHash>,
    /// Whether these names are purged.
    pub purge: bool,
    /// Held in the quota for the new chunks and names.
    #[serde(skip)]
    pub room: Option<Reservation>,
    /// [`MemoriesRoom::last_purges`] before the write, if the repair has chunks to write.
    pub last_purges: BTreeMap<PartitionId, u64>,
}

impl<'a> Repair<'a> {
    pub(crate) fn of_chunks(chunks: Chunks<'a>) -> Self {
        Self {
            chunks: vec![chunks],
            ..Self::default()
        }
    }

    pub fn of_names(unlinked: Vec<MemoryHash>) -> Self {
        Self {
            unlinked,
            ..Self::default()
        }
    }

    /// Only a space with a keyword index has chunks and names.
    pub(super) fn applies_to(&self, space: &SpaceRecord) -> bool {
        space.text.is_some() || matches!(self.chunks[..], [Chunks::Touched(_)])
    }

    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
            && self.lost_links.is_empty()
            && self.maybe_stale.is_empty()
            && self.stale.is_empty()
            && self.wanted_names.is_empty()
            && self.unlinked_by_push.is_empty()
            && self.unlinked.is_empty()
    }
}

impl MemoriesRoom {
    /// Returns the documents that still lack chunks, which only [`Chunks::Listed`] can leave.
    pub(crate) fn repair<'a>(
        &'a self,
        reading: &'a Reading<'a>,
        mut repair: Repair<'a>,
        positions: &'a mut Positions,
    ) -> BoxFuture<'a, Result<Vec<String>, Failure>> {
        Box::pin(async move {
            if !repair.applies_to(reading.space) {
                return Ok(Vec::new());
            }
            #[cfg(feature = "fakes")]
            self.count_repair()?;
            if repair.is_empty() {
                return Ok(Vec::new());
            }
            let incomplete = self.repair_chunks(reading, &mut repair, positions).await?;

            Box::pin(self.restore_links(reading, repair.lost_links)).await?;
            let found = Box::pin(self.stale_links(reading, &repair.maybe_stale)).await?;
            repair.stale.extend(found.into_keys());
            if repair.spares_conflicts && !repair.stale.is_empty() {
                let open = Box::pin(self.documents_in_conflict(reading)).await?;
                repair.stale.retain(|id| !open.contains(id));
            }
            Box::pin(self.relink(reading, &Vec::from_iter(repair.stale), positions)).await?;
            drop(repair.room);

            if !repair.wanted_names.is_empty() {
                Box::pin(self.restore_names(reading, Vec::from_iter(repair.wanted_names))).await?;
            }
            if !repair.unlinked_by_push.is_empty() {
                let targets = Vec::from_iter(repair.unlinked_by_push);
                let own = Box::pin(self.unused_names_of_hub(reading, &targets)).await?;
                repair.unlinked.extend(own);
            }
            if !repair.unlinked.is_empty() {
                Box::pin(self.reopen_versions(reading, &repair.unlinked, positions)).await?;
                let names = (&repair.unlinked[..], &[][..]);
                Box::pin(self.forget_unused_names(reading, names, repair.purge, positions)).await?;
            }
            Ok(incomplete)
        })
    }

    async fn repair_chunks(
        &self,
        reading: &Reading<'_>,
        repair: &mut Repair<'_>,
        positions: &mut Positions,
    ) -> Result<Vec<String>, Failure> {
        let (mut incomplete, stale) = (Vec::new(), &mut repair.stale);
        for chunks in std::mem::take(&mut repair.chunks) {
            match chunks {
                Chunks::Revised(revisions) => {
                    Box::pin(self.settle_revised(reading, revisions, positions)).await?;
                }
                Chunks::Imported(documents) => {
                    Box::pin(self.settle_imported(reading, documents, positions)).await?;
                }
                Chunks::Touched(touched) => {
                    Box::pin(self.repair_touched(reading, &touched, positions)).await?;
                }
                Chunks::Merged(merged) => {
                    Box::pin(self.settle_merged(reading, &merged, stale, positions)).await?;
                    let targets = Box::pin(self.targets_in_sides(&merged)).await?;
                    repair.unlinked.extend(targets);
                }
                Chunks::Spread(spread) => {
                    Box::pin(self.settle_spread(reading, &spread, positions)).await?;
                }
                Chunks::Listed(hashes) => {
                    incomplete.extend(Box::pin(self.settle_listed(reading, hashes, stale)).await?);
                }
                Chunks::Forgotten(first) => {
                    if Box::pin(self.settle_forgotten(reading, &first, positions)).await? {
                        repair.unlinked.extend(first.targets);
                        repair.purge |= first.purge;
                    }
                }
            }
        }
        Ok(incomplete)
    }

    /// Takes out of a resumed repair what would undo the calls that have come since.
    pub(super) async fn drop_overtaken(
        &self,
        reading: &Reading<'_>,
        repair: &mut Repair<'_>,
    ) -> Result<(), Failure> {
        for mut chunks in std::mem::take(&mut repair.chunks) {
            match &mut chunks {
                Chunks::Revised(revisions) => {
                    let had_purge = self.last_purges(reading).await? != repair.last_purges;
                    for revision in revisions {
                        Box::pin(self.keep_unwritten(reading, revision, had_purge)).await?;
                    }
                }
                Chunks::Forgotten(first) => {
                    repair.unlinked.append(&mut first.targets);
                    // An import may bring later chunks before their first one.
                    if self.newest_chunk_millis(reading, &first.id).await? > first.newest_millis {
                        continue;
                    }
                }
                Chunks::Imported(_)
                | Chunks::Spread(_)
                | Chunks::Touched(_)
                | Chunks::Merged(_)
                | Chunks::Listed(_) => {}
            }
            repair.chunks.push(chunks);
        }
        Ok(())
    }

    /// The sequence of the last purge in each partition that has had one.
    pub(super) async fn last_purges(
        &self,
        reading: &Reading<'_>,
    ) -> Result<BTreeMap<PartitionId, u64>, Failure> {
        let answers = self.base.ask_all(reading, StatusQuery::default()).await?;
        let places = reading.space.partitions.iter().zip(answers);
        let purges = places.map(|(place, status)| (place.id, status.purge_last));
        Ok(purges.filter(|(_, last)| *last > 0).collect())
    }
}

#[cfg(feature = "fakes")]
impl MemoriesRoom {
    /// Lets so many repairs begin, and interrupts all later ones.
    pub fn allow_repairs(&self, count: i64) {
        use std::sync::atomic::Ordering;
        self.state.repairs_left.store(count, Ordering::SeqCst);
    }

    fn count_repair(&self) -> Result<(), Failure> {
        use std::sync::atomic::Ordering;
        match self.state.repairs_left.fetch_sub(1, Ordering::SeqCst) {
            1.. => Ok(()),
            _ => Err(Failure::Internal("the test interrupts the repair".into())),
        }
    }
}
