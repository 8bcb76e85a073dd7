//! Each side of a sync forgets a name with the last link that it knows, while the other may add or remove one. The
//! hub sees both changes in a push, and puts the name right.

use std::collections::BTreeSet;

use engram_core::device_sync::{DeviceId, EdgeOp, PushedMemory};
use engram_core::text::is_name_link;
use engram_core::types::{MemoryHash, MemoryId};

use crate::api::base::failure::Failure;
use crate::api::base::reads::Reading;
use crate::api::base::token::Positions;
use crate::api::history::HistoryRoom;
use crate::api::memories::content::names::is_name;
use crate::api::memories::purge::parsed;

/// The names that a push concerns.
#[derive(Default)]
pub(super) struct PushedNames {
    /// It links to them, or forgets them together with a link. A name that it forgets alone was forgotten by the user.
    wanted: BTreeSet<MemoryId>,
    /// It takes links away from them.
    unlinked: BTreeSet<MemoryHash>,
}

impl HistoryRoom {
    /// Asked before the push is applied.
    pub(super) async fn pushed_names(
        &self,
        reading: &Reading<'_>,
        memories: &[PushedMemory],
        edges: &[EdgeOp],
    ) -> Result<PushedNames, Failure> {
        let mut names = PushedNames::default();
        if reading.space.text.is_none() {
            return Ok(names);
        }
        let gone = memories.iter().filter(|it| it.state.image.is_none());
        let gone = BTreeSet::from_iter(gone.map(|it| it.state.hash));
        let mut removed = BTreeSet::new();
        for op in edges.iter().filter(|op| is_name_link(&op.key.relation)) {
            match &op.addition {
                None => drop(removed.insert((op.key.from, op.key.to))),
                Some(it) if is_name(&it.to) && !gone.contains(&op.key.to) => {
                    names.wanted.insert(it.to.clone());
                }
                Some(_) => {}
            }
        }
        let (hashes, positions) = (Vec::from_iter(gone.clone()), &mut Positions::default());
        let mut forgotten = parsed(&self.ids_of(reading, &hashes, positions).await?)?;
        forgotten.retain(is_name);
        for (from, link) in self.links_to(reading, &forgotten).await? {
            if gone.contains(&from) || removed.contains(&(from, link.to.hash())) {
                names.wanted.insert(link.to);
            }
        }
        names.unlinked.extend(removed.iter().map(|(_, to)| *to));
        (names.unlinked).extend(self.targets_of(reading, &hashes).await?);
        Ok(names)
    }

    pub(super) async fn settle_names(
        &self,
        reading: &Reading<'_>,
        names: PushedNames,
    ) -> Result<(), Failure> {
        Box::pin(self.restore_names(reading, Vec::from_iter(names.wanted))).await?;
        Box::pin(self.forget_own_names(reading, &Vec::from_iter(names.unlinked))).await
    }

    /// Writes those of the names again that are forgotten, and to which a memory links.
    async fn restore_names(
        &self,
        reading: &Reading<'_>,
        mut names: Vec<MemoryId>,
    ) -> Result<(), Failure> {
        let positions = &mut Positions::default();
        // A name without a version is new, and comes on another page.
        let asked = Vec::from_iter(names.iter().map(|id| (id.hash(), id.hash_slot())));
        let mut versions = self.sync_versions(reading, &asked).await?;
        versions.retain(|_, it| it.version.purged_millis < it.version.millis);
        names.retain(|id| versions.contains_key(&id.hash()));
        if names.is_empty() {
            return Ok(());
        }
        let ids = Vec::from_iter(names.iter().map(MemoryId::to_string));
        let existing = self.existing(reading, ids, positions).await?;
        names.retain(|id| !existing.contains(id.as_str()));
        let links = self.links_to(reading, &names).await?;
        let linked = BTreeSet::from_iter(links.into_iter().map(|(_, link)| link.to));
        let writes = self.missing_names(reading, linked, positions).await?;
        self.write_all(reading.space, writes, reading.deadline, positions)
            .await
            .map(drop)
    }

    /// Forgets those of `targets` that are unused names and that the hub has written, maybe after the device had
    /// forgotten them.
    async fn forget_own_names(
        &self,
        reading: &Reading<'_>,
        targets: &[MemoryHash],
    ) -> Result<(), Failure> {
        let positions = &mut Positions::default();
        let unused = self.unused_name_ids(reading, (targets, &[]), positions);
        let unused = parsed(&Box::pin(unused).await?)?;
        let asked = Vec::from_iter(unused.iter().map(|id| (id.hash(), id.hash_slot())));
        let mut versions = self.sync_versions(reading, &asked).await?;
        versions.retain(|_, it| it.version.device == DeviceId::HUB);
        let own = Vec::from_iter(versions.into_keys());
        Box::pin(self.forget_unused_names(reading, (&own, &[]), false, positions)).await
    }
}
