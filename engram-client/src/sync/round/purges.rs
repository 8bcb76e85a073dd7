//! Purges go first, in either direction (ADR 0039). The side that hears of one removes what it has made
//! from the memory, and so never sends that to the side that has purged.

use std::collections::{BTreeMap, BTreeSet};

use engram_types::derivation::Derivation;
use engram_types::device_sync::{HubRead, MemoryState, Pending, Sourced, Ticks};
use engram_types::model::{MemoryHash, MemoryId};

use super::{Answered, Method, Round, Scope};
use crate::error::Error;

/// Memories that one call asks the hub about.
const MEMORIES_PER_CALL: usize = 1_024;

/// For some memories, the time of the last purge that a side knows; 0 if there is none.
type PurgeTimes = BTreeMap<Sourced<MemoryHash>, u64>;

/// The memories that a page changes, links, or has made others from. A name comes with its links.
fn concerned(page: &Pending) -> PurgeTimes {
    let unknown = |id: &MemoryId| ((id.hash(), id.hash_slot()), 0);
    let mut times = PurgeTimes::new();
    for op in &page.edges {
        if let Some(addition) = &op.addition {
            times.extend([((op.key.from, op.slot), 0), unknown(&addition.to)]);
        }
    }
    let states = || page.memories.iter().map(|memory| &memory.state);
    for derivation in states().filter_map(|state| state.derivation()) {
        times.extend(Derivation::sources(&derivation).iter().map(unknown));
    }
    times.extend(states().map(|it| ((it.hash, it.slot), it.version.purged_millis)));
    times
}

fn is_recreated_document(state: &MemoryState) -> bool {
    state.purge().is_some() && state.document().is_some()
}

impl Scope {
    pub(super) fn narrow(self, page: &mut Pending) {
        match self {
            Self::All => {}
            Self::BeforeRecreated => page.memories.retain(|it| !is_recreated_document(&it.state)),
            Self::Removals => {
                page.edges.clear();
                page.memories.retain(|it| it.state.image.is_none());
            }
            Self::Purges => {
                page.edges.clear();
                (page.memories).retain(|it| it.state.purge().is_some_and(|it| !it.is_recreated));
            }
        }
    }
}

impl Round<'_> {
    /// Applies the hub's purges that concern the pending changes. Says whether one of these changes is a
    /// document that was added again after a purge.
    pub(super) async fn pull_purges(&mut self) -> Result<bool, Error> {
        let mut has_recreated = false;
        let (mut purged, mut ticks) = (BTreeSet::new(), Some(Ticks::new()));
        self.changed.clear();
        while let Some(after) = ticks {
            let (page, next) = self.pending(&after).await?;
            self.note_changed(&page);
            self.unsent.note(&page);
            has_recreated |= page
                .memories
                .iter()
                .any(|it| is_recreated_document(&it.state));
            let ours = concerned(&page);
            let theirs = self.purges_on_hub(&ours).await?;
            for (memory, millis) in ours {
                if theirs.get(&memory.0).is_some_and(|theirs| *theirs > millis) {
                    purged.insert(memory);
                }
            }
            ticks = page.has_more.then_some(next);
        }
        let (purged, has_semantic) = (Vec::from_iter(purged), self.unsent.has_semantic);
        Box::pin(self.compare_successors()).await?;
        for part in purged.chunks(MEMORIES_PER_CALL) {
            let mut answered = Answered::default();
            answered.fetch.memories = part.to_vec();
            self.seal(&answered).await?;
            let received = Box::pin(self.apply(answered)).await?;
            self.note(&received);
        }
        if has_semantic && !purged.is_empty() {
            // The device may have followed those purges with successors.
            let mut ticks = Some(Ticks::new());
            while let Some(after) = ticks {
                let (page, next) = self.pending(&after).await?;
                self.unsent.note(&page);
                ticks = page.has_more.then_some(next);
            }
            Box::pin(self.compare_successors()).await?;
        }
        Ok(has_recreated)
    }

    /// Sends the device's purges that the hub lacks.
    pub(super) async fn push_purges(&mut self) -> Result<(), Error> {
        let (mut lacking, mut ticks) = (Vec::new(), Some(Ticks::new()));
        self.changed.clear();
        while let Some(after) = ticks {
            let (page, next) = self.pending(&after).await?;
            self.note_changed(&page);
            self.unsent.note(&page);
            let (mut ours, mut purges) = (PurgeTimes::new(), Vec::new());
            for state in page.memories.iter().map(|memory| &memory.state) {
                if let Some(purge) = state.purge() {
                    ours.insert((state.hash, state.slot), purge.millis);
                    purges.push(purge);
                }
            }
            let theirs = self.purges_on_hub(&ours).await?;
            purges.retain(|it| {
                theirs
                    .get(&it.hash)
                    .is_none_or(|theirs| *theirs < it.millis)
            });
            lacking.extend(purges);
            ticks = page.has_more.then_some(next);
        }
        Box::pin(self.compare_successors()).await?;
        if lacking.iter().any(|purge| purge.is_recreated) {
            // Such a purge travels in the new version, which must not arrive without its chunks.
            Box::pin(self.push()).await
        } else if lacking.is_empty() {
            Ok(())
        } else {
            Box::pin(self.push_passes(Scope::Purges)).await
        }
    }

    async fn purges_on_hub(
        &self,
        memories: &PurgeTimes,
    ) -> Result<BTreeMap<MemoryHash, u64>, Error> {
        let (memories, mut times) = (Vec::from_iter(memories.keys().copied()), BTreeMap::new());
        for part in memories.chunks(MEMORIES_PER_CALL) {
            let read = HubRead::Purges(part.to_vec());
            let call = (self.linked.link.device, &self.linked.model, read);
            let found: Vec<(MemoryHash, u64)> = self.hub.exchange(Method::Pull, &call).await?;
            times.extend(found);
        }
        Ok(times)
    }
}
