//! Sends work to the nodes that keep a statement's snapshots, and serves the work of other nodes (ADR 0065).

use std::sync::Arc;

use bytes::Bytes;
use engram_api::base::failure::Failure;
use engram_api::base::reads::unfit;
use engram_api::base::views::{Address, VIEW_LOST};
use engram_cluster::routing::tasks::NodeTask;
use engram_cluster::routing::wire::Ask as _;
use engram_cluster::routing::{Deadline, ReadAt, Refusal};
use engram_core::partition::GraphView;
use futures::FutureExt as _;

use super::{QueryRoom, store};

/// The first byte of a task. A released number keeps its meaning.
pub type Kind = u8;

impl QueryRoom {
    /// The room holds the router, so the router gets only a weak reference to the room.
    pub(super) fn serve_tasks(self: &Arc<Self>) {
        let room = Arc::downgrade(self);
        let snapshots = self.base.router().here().snapshots();
        snapshots.serve_tasks(Box::new(move |task, wait| {
            let room = room.upgrade();
            async move {
                let stopped = || Refusal::Stopped("it is shutting down".into());
                let room = Arc::unwrap_or_clone(room.ok_or_else(stopped)?);
                let deadline = Deadline::after(room.base.seams(), wait);
                room.serve_task(task, deadline).await
            }
            .boxed()
        }));
    }

    async fn serve_task(self, task: Bytes, deadline: Deadline) -> Result<Bytes, Refusal> {
        let (kind, body) = (task.first().copied(), task.slice(task.len().min(1)..));
        match kind {
            Some(store::PUSHDOWN) => store::serve_pushdown(self, body, deadline).await,
            Some(super::algorithms::TASK) => Box::pin(self.serve_algorithm(body, deadline)).await,
            _ => Err(Refusal::Invalid("unknown kind of task".into())),
        }
    }

    /// Sends a task to the node of a snapshot, which may be this one. The task begins with its [`Kind`].
    pub(super) async fn send_task(
        &self,
        to: Address,
        task: Bytes,
        deadline: Deadline,
    ) -> Result<Bytes, Failure> {
        let (router, query) = (self.base.router(), NodeTask(task).into_read_query());
        let wait = deadline.left(router.seams());
        let read = router.read_at(to.node, to.partition, &query, &ReadAt::Stale, wait);
        let read = Box::pin(read).await.map_err(|it| to.failure(it))?;
        let reply = NodeTask::unwrap_answer(read.answer);
        reply.map(|it| it.0).ok_or_else(|| unfit("a task"))
    }

    /// A snapshot that this node keeps. Asking for it renews it.
    pub(super) fn kept_view(&self, address: Address) -> Result<Arc<GraphView>, Refusal> {
        let view = self.base.router().here().snapshots().get(address.id);
        view.ok_or_else(|| Refusal::Stopped(VIEW_LOST.into()))
    }
}
