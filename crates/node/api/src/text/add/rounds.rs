//! The embedding of an `add`, in rounds that grow while the embedder is fast.

use std::collections::VecDeque;
use std::time::Duration;

use engram_cluster::routing::{Deadline, Router};
use engram_cluster::seams::Seams;
use engram_core::command::Op;
use engram_proto::v1;

use super::Change;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::embedding::EmbedErrorKind;
use crate::memories::content::vectors::Embedder;
use crate::memories::documents::document::{COPIED_PROPERTIES_BYTES_MAX, Document, PlannedChunk};
use crate::text::TextRoom;

/// Chunks that are written together. After that a call only finishes the documents that it has
/// begun, and reports the others as not done.
const CHUNKS_PER_ADD_MAX: usize = 4_096;
/// Chunks that are embedded first. While the embedder is fast, each round takes twice as many.
const ROUND_CHUNKS: usize = 32;

/// What a call has left to do, and the time for it.
pub(super) struct Plan {
    /// The changed documents that are not chunked yet, each with its position in the request.
    pub documents: VecDeque<(usize, Document)>,
    pub changes: Vec<Change>,
    /// Of the labels and properties of all chunks.
    property_bytes: usize,
    round: usize,
    budget: Duration,
    /// No round begins after this.
    last_start: Deadline,
    /// A round ends here if earlier ones have vectors to store.
    last_end: Deadline,
}

impl Plan {
    pub fn new(router: &Router, deadline: Deadline) -> Self {
        let budget = deadline.left(router.seams());
        Self {
            documents: VecDeque::new(),
            changes: Vec::new(),
            property_bytes: 0,
            round: ROUND_CHUNKS,
            budget,
            last_start: router.deadline(budget / 2),
            last_end: router.deadline(budget * 3 / 4),
        }
    }

    pub fn is_late(&self, seams: &Seams) -> bool {
        self.last_start.has_passed(seams)
    }

    /// The first chunks that wait, each with the position of its change.
    fn waiting(&self, count: usize) -> impl Iterator<Item = (usize, &PlannedChunk)> {
        let changes = self.changes.iter().enumerate();
        let chunks = changes.flat_map(|(at, it)| it.waiting.iter().map(move |chunk| (at, chunk)));
        chunks.take(count)
    }

    /// The memories of the chosen ones among the first chunks that wait.
    fn memories(&self, chosen: &[bool]) -> Result<Vec<Op>, Failure> {
        let mut memories = Vec::new();
        for ((at, chunk), _) in self.waiting(chosen.len()).zip(chosen).filter(|it| *it.1) {
            let change = &self.changes[at];
            memories.push(change.document.remember(chunk, change.marks(chunk))?);
        }
        Ok(memories)
    }

    /// Gives the chosen chunks their embedded memories. The others go on waiting.
    fn make_ready(&mut self, chosen: &[bool], memories: Vec<Op>) {
        let places = Vec::from_iter(self.waiting(chosen.len()).map(|(at, _)| at));
        let (mut memories, mut left) = (memories.into_iter(), Vec::new());
        for (at, is_chosen) in places.into_iter().zip(chosen) {
            let change = &mut self.changes[at];
            let chunk = change.waiting.pop_front();
            match is_chosen {
                true => change.ready.extend(chunk.zip(memories.next())),
                false => left.extend(chunk.map(|chunk| (at, chunk))),
            }
        }
        for (at, chunk) in left.into_iter().rev() {
            self.changes[at].waiting.push_front(chunk);
        }
    }

    /// A stored first chunk vouches for its document, so no other chunk may be written before it.
    fn keep_order(&self, chosen: &mut [bool]) {
        let mut blocked = None;
        for ((at, chunk), is_chosen) in self.waiting(chosen.len()).zip(chosen) {
            let Change {
                document, stored, ..
            } = &self.changes[at];
            if !*is_chosen && chunk.id == document.id && stored.contains(&chunk.id) {
                blocked = Some(at);
            }
            *is_chosen &= blocked != Some(at);
        }
    }
}

impl TextRoom {
    /// Embeds as many chunks as are written together, or until half of the call's time is over.
    /// After a failure, the chunks that have a vector are ready all the same.
    pub(super) async fn embed_slice(
        &self,
        reading: &Reading<'_>,
        plan: &mut Plan,
        response: &mut v1::AddResponse,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (seams, mut room) = (self.base.seams(), CHUNKS_PER_ADD_MAX);
        loop {
            let (began, wanted) = (seams.clock.monotonic(), plan.round.min(room));
            let mut count = plan.waiting(wanted).count();
            while count < wanted
                && plan.property_bytes < COPIED_PROPERTIES_BYTES_MAX
                && let Some(document) = plan.documents.pop_front()
            {
                let change = self.change(reading, document, positions).await?;
                plan.property_bytes += change.document.copied_bytes(change.chunks);
                count = wanted.min(count + change.waiting.len());
                plan.changes.push(change);
            }
            if count == 0 {
                return Ok(());
            }
            let deadline = match response.embedded {
                0 => reading.deadline,
                _ => plan.last_end,
            };
            let all = vec![true; count];
            let round = self.embed_round(reading, plan, (&all, deadline), response);
            let is_mostly_new = match round.await {
                Ok(is_mostly_new) => is_mostly_new,
                Err(failure) if is_refusal(&failure) => return Err(failure),
                Err(failure) => {
                    Box::pin(self.salvage(reading, plan, count, response)).await;
                    return Err(failure);
                }
            };
            room -= count;
            if room == 0 || plan.is_late(seams) {
                return Ok(());
            }
            // Only the model's speed counts: a larger round may find less in the cache.
            if is_mostly_new && seams.clock.monotonic().saturating_sub(began) < plan.budget / 16 {
                plan.round = CHUNKS_PER_ADD_MAX.min(plan.round * 2);
            }
        }
    }

    /// Returns whether the cache had no more than half of the vectors.
    async fn embed_round(
        &self,
        reading: &Reading<'_>,
        plan: &mut Plan,
        (chosen, deadline): (&[bool], Deadline),
        response: &mut v1::AddResponse,
    ) -> Result<bool, Failure> {
        let memories = plan.memories(chosen)?;
        let prepared = Box::pin(self.memories.prepare(reading.space, memories, deadline)).await?;
        response.embedded += prepared.embedded;
        response.cache_hits += prepared.cache_hits;
        plan.make_ready(chosen, prepared.ops);
        Ok(prepared.cache_hits <= prepared.embedded)
    }

    /// Makes ready the chunks of a failed round whose vectors the provider has sent.
    async fn salvage(
        &self,
        reading: &Reading<'_>,
        plan: &mut Plan,
        count: usize,
        response: &mut v1::AddResponse,
    ) {
        let Some(embedder) = Embedder::of(reading.space) else {
            return;
        };
        let Ok(memories) = plan.memories(&vec![true; count]) else {
            return;
        };
        let texts = Vec::from_iter(memories.iter().map(content_of));
        if let Some(mut chosen) = self
            .memories
            .at_hand(embedder, &texts, reading.deadline)
            .await
        {
            plan.keep_order(&mut chosen);
            let round = self.embed_round(reading, plan, (&chosen, reading.deadline), response);
            // The failure of the round itself is the one to report.
            drop(round.await);
        }
    }
}

/// Whether the failure is due to the texts, and would recur.
pub(super) fn is_refusal(failure: &Failure) -> bool {
    match failure {
        Failure::Embedder(error) => error.kind == EmbedErrorKind::Input,
        other => matches!(other, Failure::Input(_)),
    }
}

fn content_of(memory: &Op) -> &str {
    match memory {
        Op::Remember(memory) => &memory.content,
        _ => "",
    }
}
