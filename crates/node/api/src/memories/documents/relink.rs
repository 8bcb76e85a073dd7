//! Gives stored documents the links of their present text, after a write other than `add`.

mod synced;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use engram_core::command::OutEdge;
use engram_core::derivation::{Derivation, is_name_id};
use engram_core::device_sync::{Conflict, ConflictsAfter, SyncQuestion};
use engram_core::text::is_name_link;
use engram_core::types::{MemoryHash, MemoryId};
use engram_core::walk::Heading;
use engram_proto::v1;

use super::document::{
    Links, chunks_of, found_links, is_first_chunk, is_part_of_document, replace_links,
};
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::pipeline::Repair;

/// Memories that one read takes, so that its answer fits a message.
pub(super) const MEMORIES_PER_READ: usize = 32;
/// Times that a document is linked while other calls keep changing it.
pub(super) const LINK_ATTEMPTS_MAX: usize = 4;
/// Associations of a first chunk that are checked for stale links.
const CHECKED_EDGES_MAX: usize = 1_024;

/// Whether the memory begins a document whose links follow from its text.
pub(super) fn has_found_links(memory: &v1::Memory) -> bool {
    is_first_chunk(memory) && Links::of(memory) == Links::Found
}

impl MemoriesRoom {
    /// A document that is gone loses its links. Names that lose their last link are forgotten.
    pub(in crate::memories) async fn relink(
        &self,
        reading: &Reading<'_>,
        documents: &[String],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        for ids in documents.chunks(MEMORIES_PER_READ) {
            let mut ids = ids.to_vec();
            let mut firsts = self.stored(reading, &ids, false, positions).await?;
            // Links carry no version. Whoever writes them last reads the newest text afterwards.
            for _ in 0..LINK_ATTEMPTS_MAX {
                Box::pin(self.link(reading, &ids, &firsts, positions)).await?;
                let now = self.stored(reading, &ids, false, positions).await?;
                ids.retain(|id| {
                    now.get(id).map(|it| &it.content) != firsts.get(id).map(|it| &it.content)
                });
                if ids.is_empty() {
                    break;
                }
                firsts = now;
            }
        }
        Ok(())
    }

    /// The documents whose first chunk links to names that its text does not have, with those names.
    pub(crate) async fn stale_links(
        &self,
        reading: &Reading<'_>,
        documents: &[String],
    ) -> Result<BTreeMap<String, Vec<MemoryHash>>, Failure> {
        let (mut stale, mut positions) = (BTreeMap::<_, Vec<_>>::new(), Positions::default());
        for ids in documents.chunks(MEMORIES_PER_READ) {
            let mut stored = self.stored(reading, ids, false, &mut positions).await?;
            let mut firsts = Vec::new();
            for id in ids {
                firsts.extend(stored.remove(id).filter(has_found_links).map(|it| vec![it]));
            }
            let links = self.links_of(firsts).await?;
            let hashes = Vec::from_iter(links.iter().map(|(id, _)| id.hash()));
            let asked = (hashes.as_slice(), CHECKED_EDGES_MAX);
            let around = self
                .surroundings(reading, "", asked, &mut positions)
                .await?;
            for ((id, found), around) in links.iter().zip(around) {
                let found = BTreeSet::from_iter(found.iter().map(|edge| edge.to.hash()));
                for edge in around.edges {
                    if edge.heading != Heading::In
                        && is_name_link(&edge.relation)
                        && !found.contains(&edge.other)
                    {
                        stale.entry(id.to_string()).or_default().push(edge.other);
                    }
                }
            }
        }
        Ok(stale)
    }

    pub(crate) async fn sync_conflicts(
        &self,
        reading: &Reading<'_>,
        after: ConflictsAfter,
    ) -> Result<(Vec<Conflict>, ConflictsAfter), Failure> {
        let places = reading.space.partitions.iter();
        let mut places = places.skip_while(|place| after.is_some_and(|(id, _)| id != place.id));
        let Some(place) = places.next() else {
            return Ok((Vec::new(), None));
        };
        let question = SyncQuestion::Conflicts(after.and_then(|(_, hash)| hash));
        let (page, has_more): (Vec<Conflict>, bool) =
            self.base.ask_sync(reading, *place, &question).await?;
        let next = match has_more {
            true => Some((place.id, page.last().map(|conflict| conflict.theirs.hash))),
            false => places.next().map(|place| (place.id, None)),
        };
        Ok((page, next))
    }

    pub(crate) async fn documents_in_conflict(
        &self,
        reading: &Reading<'_>,
    ) -> Result<BTreeSet<String>, Failure> {
        let (mut documents, mut after) = (BTreeSet::new(), None);
        if reading.space.text.is_none() {
            return Ok(documents);
        }
        loop {
            let (page, next) = self.sync_conflicts(reading, after).await?;
            for conflict in &page {
                let document = conflict.ours.document().or(conflict.theirs.document());
                documents.extend(document.map(ToString::to_string));
                let derivation = conflict.ours.derivation().or(conflict.theirs.derivation());
                if let Some(Derivation::Chunk(document)) = derivation {
                    documents.insert(document.to_string());
                }
            }
            after = next;
            if after.is_none() {
                return Ok(documents);
            }
        }
    }

    async fn link(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        firsts: &HashMap<String, v1::Memory>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (mut links, mut short) = (Vec::new(), Vec::new());
        for id in ids {
            match firsts.get(id) {
                None => links.push((input::memory_id("id", id)?, Vec::new())),
                Some(first) if !has_found_links(first) => {}
                Some(first) if is_part_of_document(first) => {
                    let chunks = self.all_chunks(reading, id, false, positions).await?;
                    links.extend(self.links_of(vec![chunks]).await?);
                }
                Some(first) => short.push(vec![first.clone()]),
            }
        }
        links.extend(self.links_of(short).await?);
        let (mut hashes, mut names, mut ops) = (Vec::new(), BTreeSet::new(), Vec::new());
        for (from, edges) in &links {
            hashes.push(from.hash());
            names.extend(edges.iter().map(|edge| edge.to.clone()));
            ops.push(replace_links(from, edges));
        }
        names.retain(|id| is_name_id(id.as_str()));
        // Once the links are replaced, nothing else leads to the old names.
        let repair = Repair::of_names(self.targets_of(reading, &hashes).await?);
        let intent = self.intend(reading.space, &repair).await;
        self.create_names(reading, names, positions).await?;
        self.write_or_fail(reading, ops, positions).await?;
        self.fulfil(reading, (repair, intent), positions).await
    }

    /// The links of each chunk of each document.
    pub(super) async fn links_of(
        &self,
        documents: Vec<Vec<v1::Memory>>,
    ) -> Result<Vec<(MemoryId, Vec<OutEdge>)>, InputError> {
        let find = move || {
            let links = documents.into_iter().map(found_links);
            links.collect::<Result<Vec<_>, InputError>>()
        };
        let links = self.base.seams().blocking(find).await?;
        Ok(links.into_iter().flatten().collect())
    }

    pub(crate) async fn all_chunks(
        &self,
        reading: &Reading<'_>,
        document: &str,
        with_embedding: bool,
        positions: &mut Positions,
    ) -> Result<Vec<v1::Memory>, Failure> {
        let (filter, mut chunks) = (chunks_of(document), Vec::new());
        let mut note = |chunk| chunks.push(chunk);
        self.visit_pages(reading, (&filter, with_embedding), &mut note, positions)
            .await?;
        Ok(chunks)
    }
}
