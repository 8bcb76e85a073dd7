//! Makes documents whole after a merge.
//!
//! A merge combines chunks and links one by one. Where both sides changed a document, the side that
//! wins the conflict over its first chunk decides all of it.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Expected, Op};
use engram_core::derivation::is_name_id;
use engram_core::text::document::PROPERTY;
use engram_core::types::MemoryHash;
use engram_proto::v1;

use super::document::{
    Links, TITLED_CHUNKS_MAX, claim_link, document_of, is_first_chunk, is_part_of_document,
    link_of, marks_of, position, replace_links,
};
use super::relink::{MEMORIES_PER_READ, has_found_links};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

/// What a merge has done to documents.
pub struct Merged<'a> {
    /// The target before the merge, and the source.
    pub sides: [&'a Reading<'a>; 2],
    pub documents: &'a [MergedDocument],
    /// The chunks whose links to names the merge has dropped. They come back: the other side had only forgotten a
    /// name that it did not use.
    pub dropped: &'a [MemoryHash],
}

/// A document that differs between the sides of a conflict.
pub struct MergedDocument {
    pub id: String,
    /// One side has several chunks.
    is_chunked: bool,
    /// The conflict is over the first chunk's content, and not only over its marks.
    is_over_content: bool,
}

impl MergedDocument {
    pub fn of(conflict: &v1::MergeConflict) -> Option<Self> {
        let (ours, theirs) = (conflict.ours.as_ref(), conflict.theirs.as_ref());
        let sides = || ours.into_iter().chain(theirs);
        let is_same = ours.zip(theirs).is_some_and(|(a, b)| has_same_text(a, b));
        (!is_same && sides().any(is_first_chunk)).then(|| Self {
            id: conflict.id.clone(),
            is_chunked: sides().any(is_part_of_document),
            is_over_content: conflict.fields.iter().any(|field| field == "content"),
        })
    }

    fn is_won_by(&self, side: Option<&v1::Memory>, merged: Option<&v1::Memory>) -> bool {
        match (side, merged) {
            (Some(side), Some(merged)) if self.is_over_content => side.content == merged.content,
            (Some(side), Some(merged)) => marks_of(side) == marks_of(merged),
            (side, merged) => side.is_none() && merged.is_none(),
        }
    }
}

fn has_same_text(one: &v1::Memory, other: &v1::Memory) -> bool {
    one.content == other.content && marks_of(one) == marks_of(other)
}

impl MemoriesRoom {
    pub(in crate::memories) async fn settle_merged(
        &self,
        target: &Reading<'_>,
        merged: &Merged<'_>,
        stale: &mut BTreeSet<String>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let sides = merged.sides;
        for document in merged.documents {
            Box::pin(self.keep_winner(target, sides, document, positions)).await?;
            Box::pin(self.reclaim_links(target, sides[0], &document.id, positions)).await?;
            stale.insert(document.id.clone());
        }
        let documents = self.documents_of_chunks(target, merged.dropped, positions);
        stale.extend(documents.await?);
        Ok(())
    }

    pub(in crate::memories) async fn documents_of_chunks(
        &self,
        reading: &Reading<'_>,
        chunks: &[MemoryHash],
        positions: &mut Positions,
    ) -> Result<BTreeSet<String>, Failure> {
        let mut documents = BTreeSet::new();
        for chunks in chunks.chunks(MEMORIES_PER_READ) {
            let ids = self.ids_of(reading, chunks, positions).await?;
            let stored = self.stored(reading, &ids, false, positions).await?;
            documents.extend(stored.values().filter_map(document_of));
        }
        Ok(documents)
    }

    /// An earlier attempt may have stopped between a link and its name. The sides still lead to the name.
    pub(in crate::memories) async fn targets_in_sides(
        &self,
        merged: &Merged<'_>,
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        let (mut targets, read) = (BTreeSet::new(), &mut Positions::default());
        for document in merged.documents {
            for side in merged.sides {
                let chunks = self.all_chunks(side, &document.id, false, read).await?;
                let chunks = Vec::from_iter(chunks.iter().map(|it| MemoryHash::of(&it.id)));
                targets.extend(self.targets_of(side, &chunks).await?);
            }
        }
        Ok(targets)
    }

    /// A link that the source removed and the target wrote again survives a merge without its `source`
    /// property, so nothing would replace it.
    async fn reclaim_links(
        &self,
        target: &Reading<'_>,
        before: &Reading<'_>,
        document: &str,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let merged = self.all_chunks(target, document, false, positions).await?;
        let mut read = Positions::default();
        let ours = self.all_chunks(before, document, false, &mut read).await?;
        if !merged.iter().any(has_found_links) || !ours.iter().any(has_found_links) {
            return Ok(());
        }
        let kept = BTreeSet::from_iter(merged.into_iter().map(|chunk| chunk.id));
        let mut ops = Vec::new();
        for (from, edges) in self.links_of(vec![ours]).await? {
            if kept.contains(from.as_str()) {
                ops.extend(edges.into_iter().map(|edge| claim_link(&from, edge)));
            }
        }
        self.write_or_fail(target, ops, positions).await
    }

    async fn keep_winner(
        &self,
        target: &Reading<'_>,
        sides: [&Reading<'_>; 2],
        document: &MergedDocument,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (id, ids) = (&document.id, std::slice::from_ref(&document.id));
        let merged = self.stored(target, ids, false, positions).await?;
        for side in sides {
            let mut read = Positions::default();
            let first = self.stored(side, ids, false, &mut read).await?;
            if !document.is_won_by(first.get(id), merged.get(id)) {
                continue;
            }
            if document.is_chunked {
                let chunks = self.all_chunks(side, id, true, &mut read).await?;
                Box::pin(self.set_chunks(target, id, chunks, positions)).await?;
            }
            if merged.get(id).map(Links::of) == Some(Links::Given) {
                Box::pin(self.copy_links(target, (side, sides), id, positions)).await?;
            }
            break;
        }
        Ok(())
    }

    /// Listed names cannot be found in the text again, so the chunks that have them on either side get the winner's links.
    async fn copy_links(
        &self,
        target: &Reading<'_>,
        (winner, sides): (&Reading<'_>, [&Reading<'_>; 2]),
        document: &str,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (mut ids, mut read) = (BTreeSet::new(), Positions::default());
        for side in sides {
            let mut chunks = self.all_chunks(side, document, false, &mut read).await?;
            chunks.retain(|it| position(it) < TITLED_CHUNKS_MAX as i128);
            ids.extend(chunks.into_iter().map(|it| it.id));
        }
        let (mut names, mut ops) = (BTreeSet::new(), Vec::new());
        for id in ids {
            let mut edges = Box::pin(self.graph.associations_of(winner, &id)).await?;
            edges.retain(|it| it.from == id);
            let links = edges.into_iter().filter_map(link_of);
            let links = links.collect::<Result<Vec<_>, _>>()?;
            names.extend(links.iter().map(|it| it.to.clone()));
            ops.push(replace_links(&input::memory_id("id", &id)?, &links));
        }
        names.retain(|id| is_name_id(id.as_str()));
        self.create_names(target, names, positions).await?;
        self.write_or_fail(target, ops, positions).await
    }

    /// The first chunk keeps the labels and properties that the merge gave it.
    async fn set_chunks(
        &self,
        target: &Reading<'_>,
        document: &str,
        wanted: Vec<v1::Memory>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (space, deadline) = (target.space, target.deadline);
        let stored = self.all_chunks(target, document, false, positions).await?;
        let mut stored = BTreeMap::from_iter(stored.into_iter().map(|it| (it.id.clone(), it)));
        let (request, mut ops) = (self.base.requester(None)?.request_id(0), Vec::new());
        for mut chunk in wanted {
            match stored.remove(&chunk.id) {
                Some(merged) if has_same_text(&merged, &chunk) => continue,
                Some(mut merged) if merged.id == document => {
                    merged
                        .properties
                        .extend(chunk.properties.remove_entry(PROPERTY));
                    chunk = v1::Memory {
                        content: chunk.content,
                        embedding: chunk.embedding,
                        embedding_model: chunk.embedding_model,
                        ..merged
                    };
                }
                _ => {}
            }
            let memory = input::remember(&space.config, request, chunk, &[], Expected::Anything)?;
            ops.push(Op::Remember(memory));
        }
        let ops = Box::pin(self.prepare(space, ops, deadline)).await?.ops;
        self.write_or_fail(target, ops, positions).await?;
        let gone = Vec::from_iter(stored.values());
        self.forget_chunks(target, &gone, positions).await
    }
}
