//! A side forgets a name with the last link that it knows, while the other may have added one. The hub sees both
//! changes in a push, and writes the name again.

use std::collections::BTreeSet;

use engram_core::device_sync::{EdgeOp, PushedMemory};
use engram_core::types::MemoryId;

use crate::api::Services;
use crate::api::derived::parsed;
use crate::api::failure::Failure;
use crate::api::names::is_name;
use crate::api::reads::Reading;
use crate::api::token::Positions;

impl Services {
    /// The names that a push links to, or forgets together with a link. One that it forgets alone was forgotten by
    /// the user. Asked before the push is applied.
    pub(super) async fn names_in_doubt(
        &self,
        reading: &Reading<'_>,
        memories: &[PushedMemory],
        edges: &[EdgeOp],
    ) -> Result<Vec<MemoryId>, Failure> {
        if reading.space.text.is_none() {
            return Ok(Vec::new());
        }
        let gone = memories.iter().filter(|it| it.state.image.is_none());
        let gone = BTreeSet::from_iter(gone.map(|it| it.state.hash));
        let targets = edges
            .iter()
            .filter_map(|op| Some(&op.addition.as_ref()?.to));
        let targets = targets.filter(|id| is_name(id) && !gone.contains(&id.hash()));
        let mut names = BTreeSet::from_iter(targets.cloned());

        let (hashes, positions) = (Vec::from_iter(gone.clone()), &mut Positions::default());
        let mut forgotten = parsed(&self.ids_of(reading, &hashes, positions).await?)?;
        forgotten.retain(is_name);
        let removals = edges.iter().filter(|op| op.removal.is_some());
        let removed = BTreeSet::from_iter(removals.map(|op| (op.key.from, op.key.to)));
        for (from, link) in self.links_to(reading, &forgotten).await? {
            if gone.contains(&from) || removed.contains(&(from, link.to.hash())) {
                names.insert(link.to);
            }
        }
        Ok(Vec::from_iter(names))
    }

    /// Writes those of the names again that are forgotten, and to which a memory links.
    pub(super) async fn restore_names(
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
}
