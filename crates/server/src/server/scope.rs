//! The scope of a node's tasks: each carries the node's id into its log lines, and none outlives
//! the node.

use std::pin::Pin;
use std::sync::Arc;

use engram_cluster::seams::{BoxFuture, Lane, Seams, Tasks, Turn, Work};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, Span};

/// The same seams, with every task inside `span` and dropped when `end` is cancelled.
#[must_use]
pub fn scoped(seams: &Seams, span: Span, end: CancellationToken) -> Seams {
    let tasks = Arc::new(ScopedTasks {
        inner: Arc::clone(&seams.tasks),
        span,
        end,
    });
    Seams {
        tasks,
        ..seams.clone()
    }
}

struct ScopedTasks {
    inner: Arc<dyn Tasks>,
    span: Span,
    end: CancellationToken,
}

impl Tasks for ScopedTasks {
    fn spawn(&self, name: &'static str, future: BoxFuture<()>) {
        let end = self.end.clone();
        let scoped = async move {
            tokio::select! {
                biased;
                () = end.cancelled() => {}
                () = future => {}
            }
        };
        self.inner
            .spawn(name, Box::pin(scoped.instrument(self.span.clone())));
    }

    fn spawn_blocking(&self, work: Work) {
        let span = self.span.clone();
        self.inner
            .spawn_blocking(Box::new(move || span.in_scope(work)));
    }

    fn spawn_in(&self, lane: Lane, work: Work) -> Option<Turn> {
        let span = self.span.clone();
        self.inner
            .spawn_in(lane, Box::new(move || span.in_scope(work)))
    }

    fn wait(&self, ready: Pin<&mut dyn Future<Output = ()>>) {
        self.inner.wait(ready);
    }

    fn work_can_wait(&self) -> bool {
        self.inner.work_can_wait()
    }

    fn cores(&self) -> usize {
        self.inner.cores()
    }
}
