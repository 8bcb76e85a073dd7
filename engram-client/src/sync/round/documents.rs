//! The chunks of a document sync one by one, so a conflict over its first chunk leaves a mixture. The device
//! notes such a document, and settles it once the conflict is decided and it has all that the hub has.

use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};

use engram_types::derivation::{Derivation, is_name_id};
use engram_types::device_sync::{Fetch, HubRead, MemoryState, Page, Pending, SyncCommand};
use engram_types::history::Policy;
use engram_types::limits::sync_page_items_max;
use engram_types::model::MemoryHash;

use super::{Link, Linked, Method, Round};
use crate::error::{Error, ErrorKind};
use crate::memories::SpaceClient;

/// Documents that a registration notes until they are settled. With more it would be too long. The sync that finds
/// further ones keeps them in memory, and `resolve` finds them by their conflicts.
pub(in crate::sync) const CONTESTED_MAX: usize = 8_192;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Removal,
    OnlyChunk,
    FirstOfSeveralChunks,
}

pub(super) fn lacking_chunks(documents: &[String]) -> Error {
    let message = format!(
        "the sync is finished, but a conflict has left these documents without their right chunks: {documents:?}"
    );
    Error::new(ErrorKind::Conflict, "INCOMPLETE_DOCUMENT", message)
        .with_hint("engram add for each of them, and sync again")
}

fn note(link: &mut Link, documents: &BTreeSet<MemoryHash>) {
    let room = CONTESTED_MAX.saturating_sub(link.contested.len());
    let new = Vec::from_iter(documents.difference(&link.contested).take(room).copied());
    link.contested.extend(new);
}

/// Returns the documents that still have a conflict, and the ids of those that lack chunks.
pub(in crate::sync) async fn settle(
    space: &SpaceClient,
    documents: &BTreeSet<MemoryHash>,
) -> Result<(BTreeSet<MemoryHash>, Vec<String>), Error> {
    let (mut open, mut incomplete) = (BTreeSet::new(), Vec::new());
    for part in Vec::from_iter(documents.iter().copied()).chunks(sync_page_items_max()) {
        let (policy, after) = (Policy::default(), None);
        let call = (SyncCommand::Resolve { policy, after }, part);
        let answer: (Vec<MemoryHash>, Vec<String>) =
            space.exchange(Method::WriteDevice, &call).await?;
        open.extend(answer.0);
        incomplete.extend(answer.1);
    }
    Ok((open, incomplete))
}

impl Round<'_> {
    pub(super) fn note_changed(&mut self, page: &Pending) {
        for state in page.memories.iter().map(|it| &it.state) {
            let change = match state.document() {
                None if state.image.is_some() => continue,
                None => Change::Removal,
                Some(_) if state.begins_long_document() => Change::FirstOfSeveralChunks,
                Some(_) => Change::OnlyChunk,
            };
            self.changed.insert(state.hash, change);
        }
    }

    /// Takes the chunks and names out of a page of tombstones that a document on the hub needs until its new
    /// text arrives.
    pub(super) async fn keep_documents_whole(&self, page: &mut Pending) -> Result<(), Error> {
        if self.changed.values().all(|it| *it == Change::Removal) {
            return Ok(());
        }
        let mut fetch = Fetch::default();
        let forgotten = page.memories.iter().filter(|it| it.state.purge().is_none());
        (fetch.memories).extend(forgotten.map(|it| (it.state.hash, it.state.slot)));
        let is_needed = |state: &&MemoryState| match state.derivation() {
            Some(Derivation::Chunk(id)) => self.changed.get(&id.hash()) != Some(&Change::Removal),
            Some(Derivation::Name) => true,
            Some(Derivation::Semantic(_)) | None => false,
        };
        let theirs = self.fetch(fetch).await?.memories;
        let needed = BTreeSet::from_iter(theirs.iter().filter(is_needed).map(|it| it.hash));
        page.memories.retain(|it| !needed.contains(&it.state.hash));
        Ok(())
    }

    /// Adds the names that the hub's versions of changed documents link to. If such a version loses, the
    /// device can then forget its names with its links.
    pub(super) async fn add_names(&self, page: &mut Page) -> Result<(), Error> {
        let has = |hash| page.memories.iter().any(|it| it.hash == hash);
        let links = page.edges.iter().filter(|it| {
            self.changed.contains_key(&it.key.from) && has(it.key.from) && !has(it.key.to)
        });
        let mut names = BTreeSet::from_iter(links.filter_map(|it| Some(it.image()?.to)));
        names.retain(|id| is_name_id(id.as_str()));
        let mut fetch = Fetch::default();
        fetch.filter.clone_from(&self.linked.link.filter);
        (fetch.memories).extend(names.iter().map(|id| (id.hash(), id.hash_slot())));
        page.rest.memories.extend(
            fetch
                .memories
                .drain(names.len().min(sync_page_items_max())..),
        );
        if !fetch.is_empty() {
            let (names, ..) = self.read_hub(HubRead::Fetch(fetch)).await?;
            page.memories.extend(names.memories);
            page.rest.memories.extend(names.rest.memories);
        }
        Ok(())
    }

    /// Comes before the device applies the states, so that an interrupted sync leaves a note.
    pub(super) async fn note_contested(&self, states: &[MemoryState]) -> Result<(), Error> {
        let is_contested = |state: &&MemoryState| {
            let is_long = |ours: &Change| {
                *ours == Change::FirstOfSeveralChunks || state.begins_long_document()
            };
            !state.is_outside && self.changed.get(&state.hash).is_some_and(is_long)
        };
        let contested = BTreeSet::from_iter(states.iter().filter(is_contested).map(|it| it.hash));
        if contested.is_empty() {
            return Ok(());
        }
        let space = &self.sync.space;
        let mut linked = Linked::read(space).await?;
        linked.change(space, |link| note(link, &contested)).await?;
        let unnoted = contested
            .iter()
            .filter(|it| !linked.link.contested.contains(it));
        self.unnoted().extend(unnoted);
        Ok(())
    }

    fn unnoted(&self) -> MutexGuard<'_, BTreeSet<MemoryHash>> {
        self.unnoted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Pulls first, unless this round has. Says whether the device may have new changes.
    pub async fn settle_documents(&mut self) -> Result<bool, Error> {
        let space = &self.sync.space;
        self.linked = Linked::read(space).await?;
        if self.linked.link.contested.is_empty() {
            return Ok(false);
        }
        let has_merged = self.pulled.is_none() && Box::pin(self.pull()).await?;
        let mut settled = self.linked.link.contested.clone();
        settled.append(&mut self.unnoted());
        let (open, incomplete) = settle(space, &settled).await?;
        settled.retain(|hash| !open.contains(hash));
        self.incomplete.extend(incomplete);
        let strike = |link: &mut Link| {
            link.contested.retain(|hash| !settled.contains(hash));
            note(link, &open);
        };
        self.linked.change(space, strike).await?;
        Ok(has_merged || !settled.is_empty())
    }
}
