//! Each side of a sync forgets a name with the last link that it knows, while the other may add or remove one. The
//! hub sees both changes in a push, and puts the name right.

use std::collections::BTreeSet;

use engram_core::device_sync::{EdgeOp, PushedMemory};
use engram_core::text::is_name_link;

use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::history::HistoryRoom;
use crate::memories::content::names::is_name;
use crate::memories::pipeline::Repair;
use crate::memories::purge::parsed;

impl HistoryRoom {
    /// Asked before the push is applied. It wants the names that it links to, or forgets together with a link. A name
    /// that it forgets alone was forgotten by the user.
    pub(super) async fn pushed_names(
        &self,
        reading: &Reading<'_>,
        memories: &[PushedMemory],
        edges: &[EdgeOp],
    ) -> Result<Repair<'static>, Failure> {
        let mut repair = Repair::default();
        if reading.space.text.is_none() {
            return Ok(repair);
        }
        let gone = memories.iter().filter(|it| it.state.image.is_none());
        let gone = BTreeSet::from_iter(gone.map(|it| it.state.hash));
        let mut removed = BTreeSet::new();
        for op in edges.iter().filter(|op| is_name_link(&op.key.relation)) {
            match &op.addition {
                None => drop(removed.insert((op.key.from, op.key.to))),
                Some(it) if is_name(&it.to) && !gone.contains(&op.key.to) => {
                    repair.wanted_names.insert(it.to.clone());
                }
                Some(_) => {}
            }
        }
        let (hashes, positions) = (Vec::from_iter(gone.clone()), &mut Positions::default());
        let mut forgotten = parsed(&self.memories.ids_of(reading, &hashes, positions).await?)?;
        forgotten.retain(is_name);
        for (from, link) in self.memories.links_to(reading, &forgotten).await? {
            if gone.contains(&from) || removed.contains(&(from, link.to.hash())) {
                repair.wanted_names.insert(link.to);
            }
        }
        repair
            .unlinked_by_push
            .extend(removed.iter().map(|(_, to)| *to));
        (repair.unlinked_by_push).extend(self.memories.targets_of(reading, &hashes).await?);
        Ok(repair)
    }
}
