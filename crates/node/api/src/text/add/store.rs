//! The writes of an `add`, in an order that any repetition can finish.
//!
//! 1. The names, so that no link points to nothing.
//! 2. Each document's first chunk, which thereby loses the mark that the document is complete.
//! 3. The other chunks, and the removal of those that are gone.
//! 4. The mark, under compare-and-set: if another call has begun to write the document meanwhile,
//!    it is not done.

use std::collections::{BTreeSet, HashMap};

use engram_core::command::{Expected, Op, OpOutcome, Rejection, Update};
use engram_core::text::document::PROPERTY;
use engram_core::types::{MemoryId, Value};
use engram_proto::v1;

use super::Change;
use crate::base::access::rules::stored_bytes;
use crate::base::access::{Additions, Reservation};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::base::writes::unfit;
use crate::memories::documents::keep;
use crate::memories::pipeline::{Repair, forgotten_by};
use crate::text::TextRoom;

/// Stored chunks that are read at once for what users have set on them.
const KEPT_PER_READ: usize = 64;

/// The operations of steps 1 to 3.
#[derive(Default)]
struct Steps {
    names: BTreeSet<MemoryId>,
    first: Vec<Op>,
    others: Vec<Op>,
    /// Stored chunks that are rewritten or removed.
    replaced: Vec<MemoryId>,
}

impl Steps {
    /// Takes the chunks that are ready. Returns the position of the first chunk in `first`, if it is one.
    fn take(&mut self, change: &mut Change) -> Result<Option<usize>, Failure> {
        let mut first = None;
        for (chunk, memory) in change.ready.drain(..) {
            // The memory comes after its links, since its digest vouches for them.
            if chunk.id == change.document.id {
                self.first.extend([chunk.links(), memory]);
                first = Some(self.first.len() - 1);
            } else {
                self.others.extend([chunk.links(), memory]);
            }
            self.replaced.extend(change.stored.get(&chunk.id).cloned());
            self.names.extend(chunk.names);
        }
        if change.waiting.is_empty() {
            self.forget(&change.document.id, &change.gone)?;
            self.replaced.extend_from_slice(&change.gone);
        }
        Ok(first)
    }

    fn forget(&mut self, document: &MemoryId, chunks: &[MemoryId]) -> Result<(), Failure> {
        for id in chunks {
            let step = if id == document {
                &mut self.first
            } else {
                &mut self.others
            };
            step.push(Op::Forget(input::forget(id.as_str(), None, false)?));
        }
        Ok(())
    }
}

impl TextRoom {
    /// Holds room in the quota for all that the changes have left to write, so that a document which does not fit
    /// is not begun.
    pub(super) async fn reserve_changes(
        &self,
        reading: &Reading<'_>,
        changes: &[Change],
    ) -> Result<Option<Reservation>, Failure> {
        if !self.base.has_quota(reading.space) {
            return Ok(None);
        }
        let dimension = reading
            .space
            .embedder()
            .map_or(0, |_| reading.space.config.dimension);
        let (mut names, mut added) = (BTreeSet::new(), Additions::default());
        for change in changes {
            for chunk in change.ready.iter().map(|it| &it.0).chain(&change.waiting) {
                let is_new = !change.stored.contains(&chunk.id);
                let bytes = chunk.content.len() + change.document.copied_bytes(1);
                let bytes = bytes + dimension as usize * size_of::<f32>();
                let bytes = stored_bytes(1 + chunk.names.len(), bytes);
                added.add(chunk.id.as_str(), is_new.into(), bytes);
                names.extend(chunk.names.iter().cloned());
            }
            change.gone.iter().for_each(|id| added.free(id.as_str()));
        }
        let positions = &mut Positions::default();
        let names = self
            .memories
            .missing_names(reading, names, positions)
            .await?;
        for name in names.iter().filter_map(Op::memory) {
            added.add(name.id.as_str(), 1, stored_bytes(1, 0));
        }
        self.base.reserve_planned(reading.space, &added).await
    }

    /// Writes the chunks that are ready. The changes that have more to write stay.
    pub(super) async fn store(
        &self,
        reading: &Reading<'_>,
        changes: &mut Vec<Change>,
        response: &mut v1::AddResponse,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (mut steps, mut places) = (Steps::default(), Vec::new());
        for part in changes.chunks_mut(KEPT_PER_READ) {
            Box::pin(self.keep_what_users_set(reading, part, positions)).await?;
        }
        for change in changes.iter_mut() {
            places.push(steps.take(change)?);
        }
        let first = self
            .write_steps(reading, steps, response, positions)
            .await?;
        let (mut marks, mut marked) = (Vec::new(), Vec::new());
        for (mut change, place) in std::mem::take(changes).into_iter().zip(places) {
            match place.map(|place| &first[place]) {
                None => {}
                Some(OpOutcome::Remembered { version, .. }) => {
                    change.begun = Some(Expected::Version(*version));
                }
                Some(other) => return Err(unfit(other)),
            }
            if !change.waiting.is_empty() {
                changes.push(change);
                continue;
            }
            response.documents[change.place].chunks = change.chunks as u32;
            match change.begun.take().filter(|_| !change.is_atomic()) {
                None => response.documents[change.place].done = true,
                Some(expected) => {
                    marks.push(mark_complete(&change, expected));
                    marked.push(change.place);
                }
            }
        }
        let outcomes = self
            .memories
            .write_all(reading.space, marks, reading.deadline, positions);
        for (place, outcome) in marked.into_iter().zip(outcomes.await?) {
            response.documents[place].done = match outcome {
                OpOutcome::Remembered { .. } => true,
                OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => false,
                other => return Err(unfit(&other)),
            };
        }
        Ok(())
    }

    /// Reads the stored chunks as late as it can, since embedding takes long and an update may come meanwhile.
    async fn keep_what_users_set(
        &self,
        reading: &Reading<'_>,
        changes: &mut [Change],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let mut ids = Vec::new();
        for change in changes.iter().filter(|it| !it.ready.is_empty()) {
            let own = change
                .ready
                .iter()
                .map(|it| &it.0.id)
                .chain([&change.document.id]);
            ids.extend(
                own.filter(|id| change.stored.contains(*id))
                    .map(MemoryId::to_string),
            );
            ids.extend_from_slice(&change.document.former_ids);
        }
        // Equal files share their former ids.
        ids.sort_unstable();
        ids.dedup();
        let mut stored = HashMap::new();
        for ids in ids.chunks(KEPT_PER_READ) {
            stored.extend(self.memories.stored(reading, ids, false, positions).await?);
        }
        for change in changes {
            let first = stored.get(change.document.id.as_str());
            for (chunk, op) in &mut change.ready {
                let own = stored
                    .get(chunk.id.as_str())
                    .filter(|_| chunk.id != change.document.id);
                if let Op::RememberText(memory, _) = op {
                    let former = change.document.former_ids.iter();
                    own.into_iter()
                        .chain(first)
                        .chain(former.filter_map(|id| stored.get(id)))
                        .try_for_each(|it| keep(memory, it))?;
                }
            }
        }
        Ok(())
    }

    pub(super) async fn remove_documents(
        &self,
        reading: &Reading<'_>,
        documents: &[MemoryId],
        response: &mut v1::AddResponse,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let mut steps = Steps::default();
        for document in documents {
            let chunks = self.stored_chunks(reading, document, positions).await?;
            let chunks = Vec::from_iter(chunks.into_keys());
            steps.forget(document, &chunks)?;
            steps.replaced.extend(chunks);
        }
        let forgotten = steps.first.iter().filter_map(forgotten_by);
        let departure = self.memories.departure_of(reading, forgotten).await?;
        self.memories
            .settle_departure(reading, departure, false)
            .await?;
        self.write_steps(reading, steps, response, positions)
            .await?;
        let removed = Vec::from_iter(documents.iter().map(MemoryId::hash));
        self.graph
            .detach_if_needed(reading, &removed, positions)
            .await
    }

    /// Steps 1 to 3, and then the names that are no longer used go. Returns the outcomes of step 2.
    async fn write_steps(
        &self,
        reading: &Reading<'_>,
        steps: Steps,
        response: &mut v1::AddResponse,
        positions: &mut Positions,
    ) -> Result<Vec<OpOutcome>, Failure> {
        let (space, deadline) = (reading.space, reading.deadline);
        let replaced = Vec::from_iter(steps.replaced.iter().map(MemoryId::hash));
        let repair = Repair::of_names(self.memories.targets_of(reading, &replaced).await?);
        let intent = self.memories.intend(space, &repair).await;
        let names = Vec::from_iter(steps.names.iter().map(MemoryId::hash));
        self.memories
            .create_names(reading, steps.names, positions)
            .await?;
        let first = self
            .memories
            .write_all(space, steps.first, deadline, positions)
            .await?;
        if let Err(refusal) = count(&first, response) {
            // The names of a refused document would stay without a link.
            self.memories
                .repair(reading, Repair::of_names(names), positions)
                .await?;
            return Err(refusal);
        }
        count(
            &self
                .memories
                .write_all(space, steps.others, deadline, positions)
                .await?,
            response,
        )?;
        self.memories
            .fulfil(reading, (repair, intent), positions)
            .await?;
        Ok(first)
    }
}

fn count(outcomes: &[OpOutcome], response: &mut v1::AddResponse) -> Result<(), Failure> {
    let mut counted = Ok(());
    for outcome in outcomes {
        match outcome {
            OpOutcome::Remembered { .. } => response.chunks_written += 1,
            OpOutcome::Forgotten { existed } => response.chunks_removed += u64::from(*existed),
            OpOutcome::EdgesReplaced { .. } => {}
            OpOutcome::Rejected(rejection) => counted = Err(rejection.clone().into()),
            other => return Err(unfit(other)),
        }
    }
    counted
}

fn mark_complete(change: &Change, expected: Expected) -> Op {
    let marks = change
        .document
        .completed(&change.first_marks, change.chunks);
    let mut update = Update::new(change.document.id.clone());
    update.expected = expected;
    update
        .set_properties
        .insert(PROPERTY.into(), Value::Object(marks));
    Op::Update(update)
}
