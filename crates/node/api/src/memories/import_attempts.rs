//! The import batches that this node has lately embedded, so that a provider does not bill their repetition.
//!
//! A stream ends at its first failure, and its client repeats every batch that was not acknowledged. A later batch
//! may be stored by then, or still be under way. The embedding cache cannot be relied on for it, because a lookup
//! asks any replica and waits only briefly.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use engram_cluster::routing::Deadline;
use engram_core::types::{ClientId, SpaceId};
use engram_proto::v1;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::OwnedMutexGuard;

use super::MemoriesRoom;
use crate::base::failure::Failure;

/// Batches of spaces with an embedder whose acknowledgements a node keeps for a repetition.
const IMPORT_KEPT_ACKS_MAX: usize = 1_024;
/// Largest acknowledgement that is kept.
const IMPORT_KEPT_ACK_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct BatchId {
    client: ClientId,
    counter: u64,
    space: SpaceId,
    /// The space as the batch names it, with its scope.
    name: String,
    size: usize,
}

/// Locked during an attempt. It holds the acknowledgement once the batch is stored.
type Slot = Arc<tokio::sync::Mutex<Option<v1::ImportAck>>>;

#[derive(Default)]
pub(crate) struct Attempts(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    slots: BTreeMap<BatchId, Slot>,
    oldest_first: VecDeque<BatchId>,
}

/// The only attempt at its batch on this node, until it is dropped. Empty if a repetition would embed nothing.
pub(crate) struct Attempt(Option<OwnedMutexGuard<Option<v1::ImportAck>>>);

impl MemoriesRoom {
    /// Waits for an earlier attempt at the batch, which ends by its own deadline.
    pub(crate) async fn begin_attempt(
        &self,
        batch: &v1::ImportBatch,
        deadline: Deadline,
    ) -> Result<Attempt, Failure> {
        if batch.request.is_none() || (batch.memories.is_empty() && batch.packed_rows.is_empty()) {
            return Ok(Attempt(None));
        }
        let space = self.base.space(&batch.space, deadline).await?;
        if space.embedder().is_none() {
            return Ok(Attempt(None));
        }
        let requester = self.base.requester(batch.request.as_ref())?;
        let slot = self.state.imports.slot(BatchId {
            client: requester.client,
            counter: requester.counter,
            space: space.config.space,
            name: batch.space.clone(),
            size: batch.memories.len() + batch.edges.len() + batch.packed_rows.len(),
        });
        let mut stored = slot.lock_owned().await;
        if !requester.retried {
            *stored = None;
        }
        Ok(Attempt(Some(stored)))
    }
}

impl Attempts {
    fn slot(&self, id: BatchId) -> Slot {
        let mut recent = self.0.lock();
        if let Some(slot) = recent.slots.get(&id) {
            return Arc::clone(slot);
        }
        if recent.slots.len() == IMPORT_KEPT_ACKS_MAX
            && let Some(oldest) = recent.oldest_first.pop_front()
        {
            recent.slots.remove(&oldest);
        }
        recent.oldest_first.push_back(id.clone());
        Arc::clone(recent.slots.entry(id).or_default())
    }
}

impl Attempt {
    /// The acknowledgement, if an earlier attempt has stored the whole batch.
    pub fn stored(&self) -> Option<v1::ImportAck> {
        self.0.as_deref()?.clone()
    }

    pub fn finish(self, ack: &v1::ImportAck) {
        if let Some(mut stored) = self.0
            && ack.encoded_len() <= IMPORT_KEPT_ACK_BYTES_MAX
        {
            *stored = Some(ack.clone());
        }
    }
}
