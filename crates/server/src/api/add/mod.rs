//! Add: stores documents as chunks with their links.
//!
//! A call first plans and embeds, which changes nothing, and then writes ([`store`]). It keeps no
//! state: what is stored says what is left to do, so any repetition finishes the work.

mod document;
mod guard;
mod store;

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::Op;
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::types::{MemoryId, Value, Values};
use engram_proto::peer::CountQuery;
use engram_proto::v1;

use self::document::{CHUNK_DIGEST, COPIED_PROPERTIES_BYTES_MAX, Document, PlannedChunk, mark};
pub(super) use self::document::{chunks_of, is_part_of_document};
use super::Services;
use super::failure::{Failure, InputError};
use super::history::HistoryFailure;
use super::input;
use super::list::PageQuery;
use super::reads::Reading;
use super::token::{Freshness, Positions};
use engram_cluster::routing::Deadline;

/// Documents that one call adds, and that it removes.
const DOCUMENTS_PER_ADD_MAX: usize = 1_024;
/// Chunks that one call writes. The documents that are left are reported as not done.
const CHUNKS_PER_ADD_MAX: usize = 4_096;
/// Chunks that are embedded first. While the embedder is fast, each round takes twice as many.
const ROUND_CHUNKS: usize = 32;

/// What is to be written for one document that has changed.
struct Change {
    /// Its position in the request.
    place: usize,
    document: Document,
    chunks: usize,
    /// The chunks that are not stored like this. The document's first chunk is always the first.
    writes: Vec<PlannedChunk>,
    /// Stored chunks that the document no longer has.
    gone: Vec<MemoryId>,
    /// The stored chunks, which may be the last to link to a name.
    stored: Vec<MemoryId>,
}

impl Change {
    /// One write changes the whole document, so it needs no second one to mark it complete.
    fn is_atomic(&self) -> bool {
        self.chunks <= 1 && self.gone.is_empty()
    }

    fn marks(&self, chunk: &PlannedChunk) -> Values {
        match self.is_atomic() {
            true => self.document.completed(&chunk.marks, self.chunks),
            false => chunk.marks.clone(),
        }
    }
}

/// The changes that this call makes.
#[derive(Default)]
struct Plan {
    changes: Vec<Change>,
    /// The memories of the `writes` of all changes, in order. Time may run out before the last.
    embedded: Vec<Op>,
    waiting: Vec<Op>,
    /// Of the labels and properties of all chunks.
    property_bytes: usize,
}

impl Services {
    pub(crate) async fn add(
        &self,
        request: v1::AddRequest,
        deadline: Deadline,
    ) -> Result<v1::AddResponse, Failure> {
        let space = self
            .text_space(&request.space, &Freshness::Linearizable, deadline)
            .await?;
        if space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(request.space).into());
        }
        let reading = &Reading::new(&space, &Freshness::Linearizable, deadline);
        let check = move || checked(request);
        let (documents, removals) = self.router().seams().blocking(check).await?;
        if space.embedder().is_some() && !documents.is_empty() {
            self.inner.room.admit_embeddings()?;
        }
        let (mut response, mut positions) = (v1::AddResponse::default(), Positions::default());
        let plan = Box::pin(self.plan(reading, documents, &mut response, &mut positions)).await?;
        let writing = async {
            self.store(reading, plan, &mut response, &mut positions)
                .await?;
            // After the additions, so that a document that was renamed finds its vectors.
            if response.documents.iter().all(|document| document.done) {
                self.remove_documents(reading, &removals, &mut response, &mut positions)
                    .await?;
                response.complete = true;
            }
            Ok(())
        };
        Box::pin(writing)
            .await
            .map_err(|cause: Failure| Failure::Incomplete {
                what: "the documents may have been stored in part",
                cause: cause.to_string(),
            })?;
        response.token = Some(positions.token());
        Ok(response)
    }

    /// Chunks and embeds for half of the call's time.
    async fn plan(
        &self,
        reading: &Reading<'_>,
        documents: Vec<Document>,
        response: &mut v1::AddResponse,
        positions: &mut Positions,
    ) -> Result<Plan, Failure> {
        let seams = self.router().seams();
        let budget = reading.deadline.left(seams);
        let last_start = self.router().deadline(budget / 2);
        let ids = Vec::from_iter(documents.iter().map(|it| it.id.to_string()));
        let stored = self.stored(reading, &ids, false, positions).await?;
        let mut changed = Vec::new();
        for (place, document) in documents.into_iter().enumerate() {
            let first = stored.get(document.id.as_str());
            let chunks = self
                .intact_chunks(reading, &document, first, positions)
                .await?;
            response.documents.push(v1::AddedDocument {
                id: document.id.to_string(),
                done: chunks.is_some(),
                unchanged: chunks.is_some(),
                chunks: chunks.unwrap_or(0) as u32,
            });
            if chunks.is_none() {
                changed.push((place, document));
            }
        }
        let (mut plan, mut round, mut changed) =
            (Plan::default(), ROUND_CHUNKS, changed.into_iter());
        loop {
            let began = seams.clock.monotonic();
            while plan.waiting.len() < round
                && plan.property_bytes < COPIED_PROPERTIES_BYTES_MAX
                && let Some(document) = changed.next()
            {
                let change = self.change(reading, document, positions).await?;
                plan.property_bytes += change.document.copied_bytes(change.chunks);
                for chunk in &change.writes {
                    plan.waiting
                        .push(change.document.remember(chunk, change.marks(chunk))?);
                }
                plan.changes.push(change);
            }
            let ops = Vec::from_iter(plan.waiting.drain(..round.min(plan.waiting.len())));
            if ops.is_empty() {
                return Ok(plan);
            }
            let prepared = self.prepare(reading.space, ops, reading.deadline).await?;
            response.embedded += prepared.embedded;
            response.cache_hits += prepared.cache_hits;
            plan.embedded.extend(prepared.ops);
            if last_start.has_passed(seams) || plan.embedded.len() >= CHUNKS_PER_ADD_MAX {
                return Ok(plan);
            }
            // Only the model's speed counts: a larger round may find less in the cache.
            let is_fast = seams.clock.monotonic().saturating_sub(began) < budget / 16;
            if is_fast && prepared.cache_hits <= prepared.embedded {
                round *= 2;
            }
            round = round.min(CHUNKS_PER_ADD_MAX - plan.embedded.len());
        }
    }

    /// The number of the document's chunks, if all of them are stored as it is given.
    async fn intact_chunks(
        &self,
        reading: &Reading<'_>,
        document: &Document,
        first: Option<&v1::Memory>,
        positions: &mut Positions,
    ) -> Result<Option<u64>, Failure> {
        match first.and_then(|first| document.completed_chunks(first)) {
            // One of them may have been forgotten since.
            Some(chunks) if chunks > 1 => {
                let filter = chunks_of(document.id.as_str());
                let stored = self
                    .gather(reading, CountQuery { filter }, positions)
                    .await?
                    .count;
                Ok((stored == chunks).then_some(chunks))
            }
            chunks => Ok(chunks),
        }
    }

    /// Compares a document's chunks with those that are stored.
    async fn change(
        &self,
        reading: &Reading<'_>,
        (place, mut document): (usize, Document),
        positions: &mut Positions,
    ) -> Result<Change, Failure> {
        let (title, text) = (document.title.clone(), std::mem::take(&mut document.text));
        let parts = self
            .embedders()
            .chunk(reading.space.embedder(), title, text, document.format);
        let parts = self.before(reading.deadline, parts).await?;
        let plan = move || document.plan(parts).map(|chunks| (document, chunks));
        let (document, mut writes) = self.router().seams().blocking(plan).await?;
        let mut stored = self.stored_chunks(reading, &document.id, positions).await?;
        let (chunks, stored_ids) = (writes.len(), stored.keys().cloned().collect());
        writes.retain(|chunk| {
            let is_stored =
                stored.remove(&chunk.id).flatten() == Some(Value::Text(chunk.digest.clone()));
            chunk.id == document.id || !is_stored
        });
        Ok(Change {
            place,
            document,
            chunks,
            writes,
            gone: stored.into_keys().collect(),
            stored: stored_ids,
        })
    }

    /// The stored chunks of a document, each with its digest.
    async fn stored_chunks(
        &self,
        reading: &Reading<'_>,
        document: &MemoryId,
        positions: &mut Positions,
    ) -> Result<BTreeMap<MemoryId, Option<Value>>, Failure> {
        let mut query = PageQuery {
            filter: &chunks_of(document.as_str()),
            after: None,
            limit: LIST_LIMIT_MAX,
            with_embedding: false,
        };
        let mut chunks = BTreeMap::new();
        loop {
            let page = self.page(reading, &query, positions).await?;
            for memory in &page.memories {
                chunks.insert(
                    input::memory_id("id", &memory.id)?,
                    mark(memory, CHUNK_DIGEST),
                );
            }
            query.after = page.next;
            if page.next.is_none() {
                return Ok(chunks);
            }
        }
    }
}

/// The documents, and the ids to remove.
fn checked(request: v1::AddRequest) -> Result<(Vec<Document>, Vec<MemoryId>), InputError> {
    input::at_most(
        "documents",
        "documents",
        request.documents.len(),
        DOCUMENTS_PER_ADD_MAX,
    )?;
    input::at_most(
        "remove",
        "documents",
        request.remove.len(),
        DOCUMENTS_PER_ADD_MAX,
    )?;
    let has_links = !request.without_links;
    let documents = request
        .documents
        .into_iter()
        .map(|it| Document::new(it, has_links));
    let documents: Vec<Document> = documents.collect::<Result<_, _>>()?;
    let removals = request
        .remove
        .iter()
        .map(|id| input::memory_id("remove", id));
    let removals: Vec<MemoryId> = removals.collect::<Result<_, _>>()?;
    let mut seen = BTreeSet::new();
    let mut ids = documents.iter().map(|it| &it.id).chain(&removals);
    match ids.find(|id| !seen.insert(*id)) {
        Some(twice) => Err(InputError::Invalid(format!(
            "the document {:?} is listed twice",
            twice.to_string()
        ))),
        None => Ok((documents, removals)),
    }
}
