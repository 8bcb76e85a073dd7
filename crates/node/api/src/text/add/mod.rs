//! Add: stores documents as chunks with their links.
//!
//! A call first plans and embeds ([`rounds`]), which changes nothing, and then writes ([`store`]); for
//! a long document it alternates between the two. It keeps no state: what is stored says what is
//! left to do, so any repetition finishes the work.

mod constraints;
mod rounds;
mod store;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use engram_core::command::{Expected, Op, Rejection};
use engram_core::scope::Scope;
use engram_core::time::Validity;
use engram_core::types::{MemoryId, Value, Values};
use engram_proto::peer::CountQuery;
use engram_proto::v1;

use self::rounds::{Plan, is_refusal};
use super::TextRoom;
use crate::base::failure::{Failure, HistoryFailure, InputError, QueryFailure};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::memories::documents::document::{CHUNK_DIGEST, Document, PlannedChunk, chunks_of, mark};
use engram_cluster::routing::Deadline;

/// Documents that one call adds, and that it removes.
const DOCUMENTS_PER_ADD_MAX: usize = 1_024;

/// What is to be written for one document that has changed.
struct Change {
    /// Its position in the request.
    place: usize,
    document: Document,
    chunks: usize,
    /// The chunks that are not stored like this, and wait for their vectors. The document's first
    /// chunk is written in any case, and is first here.
    waiting: VecDeque<PlannedChunk>,
    /// The chunks that can be written, each with its memory.
    ready: Vec<(PlannedChunk, Op)>,
    first_marks: Values,
    /// The version of the first chunk, once this call has written it.
    begun: Option<Expected>,
    /// Stored chunks that the document no longer has.
    gone: Vec<MemoryId>,
    stored: BTreeSet<MemoryId>,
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

impl TextRoom {
    pub(crate) async fn add(
        &self,
        request: v1::AddRequest,
        deadline: Deadline,
    ) -> Result<v1::AddResponse, Failure> {
        let space = self
            .memories
            .text_space(&request.space, &Freshness::Linearizable, deadline)
            .await?;
        if space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(request.space).into());
        }
        let reading = &Reading::new(&space, &Freshness::Linearizable, deadline);
        let scope = space.scope().cloned();
        let check = move || checked(request, scope.as_ref());
        let (documents, removals) = self.base.seams().blocking(check).await?;
        if space.embedder().is_some() && !documents.is_empty() {
            self.base.inner.room.admit_embeddings().await?;
        }
        let (mut response, mut positions) = (v1::AddResponse::default(), Positions::default());
        let mut plan = Plan::new(self.base.router(), deadline);
        let changed = self.changed(reading, documents, &mut response, &mut positions);
        plan.documents = Box::pin(changed).await?;
        let incomplete = |cause: Failure| Failure::Incomplete {
            what: "the documents may have been stored in part",
            cause: cause.to_string(),
        };
        loop {
            let embedding = self.embed_slice(reading, &mut plan, &mut response, &mut positions);
            let goes_on = match Box::pin(embedding).await {
                Ok(()) => true,
                Err(failure) => {
                    // No repetition could finish a document that is refused, so it stays as it was.
                    if is_refusal(&failure) {
                        plan.changes.retain(|change| change.waiting.is_empty());
                    }
                    let has_paid = response.embedded > 0 && !plan.changes.is_empty();
                    if !has_paid && response.chunks_written == 0 {
                        return Err(failure);
                    }
                    // What was paid for is stored. If the failure lasts, the next call reports it.
                    false
                }
            };
            Box::pin(self.check_unique_keys(reading, &plan.changes)).await?;
            let room = match Box::pin(self.reserve_changes(reading, &plan.changes)).await {
                Err(failure) if response.chunks_written > 0 => return Err(incomplete(failure)),
                room => room?,
            };
            let storing = self.store(reading, &mut plan.changes, &mut response, &mut positions);
            Box::pin(storing).await.map_err(|failure| match failure {
                Failure::Rejected(Rejection::Constraint { .. }) if response.chunks_written == 0 => {
                    failure
                }
                Failure::Rejected(broken @ Rejection::Constraint { .. }) => {
                    let what =
                        "a document breaks a constraint, and others are stored, perhaps in part";
                    let cause = broken.to_string();
                    QueryFailure::PartlyCommitted { what, cause }.into()
                }
                other => incomplete(other),
            })?;
            drop(room);
            if !goes_on || plan.changes.is_empty() || plan.is_late(self.base.seams()) {
                break;
            }
            // Another call would have to plan the open documents again; the others lose nothing.
            plan.documents.clear();
        }
        // After the additions, so that a document that was renamed finds its vectors.
        if response.documents.iter().all(|document| document.done) {
            let removing = self.remove_documents(reading, &removals, &mut response, &mut positions);
            Box::pin(removing).await.map_err(incomplete)?;
            response.complete = true;
        }
        response.token = Some(positions.token());
        Ok(response)
    }

    /// Lists all documents in the response, and returns those that are not stored as they are given.
    async fn changed(
        &self,
        reading: &Reading<'_>,
        documents: Vec<Document>,
        response: &mut v1::AddResponse,
        positions: &mut Positions,
    ) -> Result<VecDeque<(usize, Document)>, Failure> {
        let ids = Vec::from_iter(documents.iter().map(|it| it.id.to_string()));
        let stored = self
            .memories
            .stored(reading, &ids, false, positions)
            .await?;
        let mut changed = VecDeque::new();
        for (place, mut document) in documents.into_iter().enumerate() {
            let first = stored.get(document.id.as_str());
            document.check_replaces(first)?;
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
                let mut validity = first.map(v1::Memory::validity);
                if let (None, Some(former)) = (first, document.former_ids.get(..1)) {
                    let former = self
                        .memories
                        .stored(reading, former, false, positions)
                        .await?;
                    validity = former.values().next().map(v1::Memory::validity);
                }
                document.keep_validity(validity.unwrap_or_default());
                changed.push_back((place, document));
            }
        }
        Ok(changed)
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
                    .base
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
        let parts =
            self.base
                .embedders()
                .chunk(reading.space.embedder(), title, text, document.format);
        let parts = self.memories.before(reading.deadline, parts).await?;
        let plan = move || document.plan(parts).map(|chunks| (document, chunks));
        let (document, mut writes) = self.base.seams().blocking(plan).await?;
        let mut stored = self.stored_chunks(reading, &document.id, positions).await?;
        // Superseding changes the validity of chunks, and not their digests.
        let validity = document.validity();
        let (chunks, stored_ids) = (writes.len(), stored.keys().cloned().collect());
        writes.retain(|chunk| {
            let is_stored = stored.remove(&chunk.id)
                == Some((Some(Value::Text(chunk.digest.clone())), validity));
            // A file that was renamed over another brings its labels to the chunks that both have.
            chunk.id == document.id || !is_stored || !document.former_ids.is_empty()
        });
        Ok(Change {
            place,
            document,
            chunks,
            first_marks: writes
                .first()
                .map(|it| it.marks.clone())
                .unwrap_or_default(),
            waiting: writes.into(),
            ready: Vec::new(),
            begun: None,
            gone: stored.into_keys().collect(),
            stored: stored_ids,
        })
    }

    /// The stored chunks of a document, each with its digest and its validity.
    async fn stored_chunks(
        &self,
        reading: &Reading<'_>,
        document: &MemoryId,
        positions: &mut Positions,
    ) -> Result<BTreeMap<MemoryId, (Option<Value>, Validity)>, Failure> {
        let (filter, mut chunks) = (chunks_of(document.as_str()), Vec::new());
        let mut note = |memory: v1::Memory| {
            let marks = (mark(&memory, CHUNK_DIGEST), memory.validity());
            chunks.push((memory.id, marks));
        };
        self.memories
            .visit_pages(reading, (&filter, false), &mut note, positions)
            .await?;
        let with_id = |(id, marks): (String, _)| Ok((input::memory_id("id", &id)?, marks));
        chunks.into_iter().map(with_id).collect()
    }
}

/// The documents, and the ids to remove.
fn checked(
    request: v1::AddRequest,
    scope: Option<&Scope>,
) -> Result<(Vec<Document>, Vec<MemoryId>), InputError> {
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
        .map(|it| Document::new(it, has_links, scope));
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
