//! The snapshots that queries read (ADR 0050). A query on this node takes its snapshot out. One on another node leaves
//! it here and sends questions, until it releases the snapshot or stops asking.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use engram_core::partition::{
    ChangePin, GraphAnswer, GraphQuestion, GraphSummary, GraphView, Partition,
};
use engram_core::transaction::{ReadKeys, TransactionId, Verdict, WriteKeys};
use engram_core::types::Sequence;
use serde::{Deserialize, Serialize};

use super::MESSAGE_BYTES_MAX;
use super::expiring::Expiring;
use super::refusal::{Reason, Refusal};
use super::tasks::{NodeTask, TaskServer};
use super::wire::{Answer, Ask, Query, Record};
use crate::seams::Seams;

/// Snapshots that one node keeps for the queries of other nodes.
const SNAPSHOTS_MAX: usize = 16_384;
/// How long a snapshot is kept after the last question. A purge waits for it.
pub const SNAPSHOT_IDLE_MAX: Duration = Duration::from_secs(75);

/// Names a snapshot on one node.
pub type SnapshotId = [u8; 16];

/// Variant order is part of the peer protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SnapshotRequest {
    /// Of the scope with this name, or of the whole partition.
    Pin(Option<String>),
    Ask(SnapshotId, GraphQuestion),
    Release(SnapshotId),
    Since(SnapshotId, Since),
    /// Asks only for the position that comes with every answer.
    Position,
}

/// A question about what has happened in a partition since a snapshot. Variant order is part of the peer protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Since {
    Unsettled,
    /// The lock of this transaction does not count.
    Check(ReadKeys, Option<TransactionId>),
}

impl Since {
    /// `sequence` is that of the snapshot.
    pub async fn answer(
        self,
        seams: &Seams,
        replica: Arc<Partition>,
        (pin, sequence): (ChangePin, Sequence),
    ) -> SnapshotReply {
        let is_unchanged = replica.sequence() == sequence;
        let answer = move || match self {
            Self::Unsettled => SnapshotReply::Unsettled(replica.unsettled(&pin)),
            Self::Check(reads, own) => SnapshotReply::Checked(replica.check(&pin, &reads, own)),
        };
        match is_unchanged {
            true => answer(),
            // The first to ask computes the keys of the changes.
            false => seams.blocking(answer).await,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub enum SnapshotReply {
    Answer(GraphAnswer),
    Gone,
    Pinned(SnapshotId, GraphSummary, WriteKeys),
    Unsettled(WriteKeys),
    Checked(Verdict),
}

impl Ask for SnapshotRequest {
    const NAME: &'static str = "snapshot";
    type Partial = SnapshotReply;
    type Codec = Record;
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Snapshots {
    seams: Seams,
    views: Arc<Expiring<SnapshotId, GraphView>>,
    task_server: Arc<OnceLock<TaskServer>>,
}

impl Snapshots {
    pub(super) fn new(seams: Seams) -> Self {
        let views = Expiring::new(seams.clone(), SNAPSHOTS_MAX, |_: &GraphView| false);
        Self {
            seams,
            views,
            task_server: Arc::default(),
        }
    }

    /// Also renews the snapshot.
    #[must_use]
    pub fn get(&self, id: SnapshotId) -> Option<Arc<GraphView>> {
        self.views.get(&id)
    }

    /// Only the first call counts.
    pub fn serve_tasks(&self, server: TaskServer) {
        self.task_server.get_or_init(|| server);
    }

    pub(super) async fn serve_task(
        &self,
        query: &Query,
        wait: Duration,
    ) -> Result<Answer, Refusal> {
        let NodeTask(task) = NodeTask::parse(query)?.clone();
        let server = self.task_server.get();
        let server = server.ok_or_else(|| Refusal::Stopped("it is starting".into()))?;
        match server(task, wait).await? {
            reply if reply.len() < MESSAGE_BYTES_MAX => Ok(NodeTask::wrap_answer(NodeTask(reply))),
            _ => Err(Refusal::Invalid(Reason::ReplyTooLarge)),
        }
    }

    /// Hands a snapshot to a query of this node.
    #[must_use]
    pub fn take(&self, id: SnapshotId) -> Option<Arc<GraphView>> {
        self.views.remove(&id)
    }

    pub(super) async fn serve(
        &self,
        replica: &Arc<Partition>,
        query: &Query,
    ) -> Result<Answer, Refusal> {
        let request = SnapshotRequest::parse(query)?.clone();
        let reply = match request {
            SnapshotRequest::Pin(scope) => {
                let view = replica.graph_view(scope);
                let locked = view.locked_keys();
                let (id, summary) = self.open(view)?;
                SnapshotReply::Pinned(id, summary, locked)
            }
            SnapshotRequest::Since(id, since) => match self.views.get(&id) {
                Some(view) => {
                    let pinned = (view.pin(), view.summary().sequence);
                    since.answer(&self.seams, Arc::clone(replica), pinned).await
                }
                None => SnapshotReply::Gone,
            },
            SnapshotRequest::Position => SnapshotReply::Gone,
            SnapshotRequest::Ask(id, question) => match self.views.get(&id) {
                Some(view) => {
                    let answer = self.seams.blocking(move || view.answer(&question)).await;
                    SnapshotReply::Answer(answer.map_err(|it| Refusal::Storage(it.to_string()))?)
                }
                None => SnapshotReply::Gone,
            },
            SnapshotRequest::Release(id) => {
                drop(self.take(id));
                SnapshotReply::Gone
            }
        };
        match SnapshotRequest::wrap_answer(reply).encode() {
            reply if reply.len() < MESSAGE_BYTES_MAX => Ok(Answer::received(reply)),
            _ => Err(Refusal::Invalid(Reason::ReplyTooLarge)),
        }
    }

    fn open(&self, view: GraphView) -> Result<(SnapshotId, GraphSummary), Refusal> {
        let summary = view.summary();
        Ok((self.insert(Arc::new(view))?, summary))
    }

    /// The reverse of [`Self::take`].
    ///
    /// # Errors
    /// When the node keeps too many snapshots.
    pub fn insert(&self, view: Arc<GraphView>) -> Result<SnapshotId, Refusal> {
        let id = self.seams.random_id();
        self.views.insert(id, view).map(|_| id).ok_or_else(|| {
            Refusal::Overloaded(format!("it keeps {SNAPSHOTS_MAX} snapshots for queries"))
        })
    }
}
