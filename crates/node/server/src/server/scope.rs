//! The scope of a node's tasks: each carries the node's id into its log lines, and none outlives
//! the node.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_cluster::seams::{BoxFuture, Lane, Seams, Tasks, Turn, Work};
use tokio_util::sync::CancellationToken;
use tracing::Span;
use tracing::span::Entered;

static IS_ONLY_NODE: AtomicBool = AtomicBool::new(false);

thread_local! {
    static STAYS_IN_SPAN: Cell<bool> = const { Cell::new(false) };
}

/// Promises that this process runs no other node. The runtime's threads then enter its span once, and not for each poll.
pub fn declare_only_node() {
    IS_ONLY_NODE.store(true, Ordering::Relaxed);
}

/// Returns `None` if the thread stays in the span.
fn enter(span: &Span) -> Option<Entered<'_>> {
    if STAYS_IN_SPAN.get() {
        return None;
    }
    // A blocking thread must leave the span: when it ends, the subscriber gives its state to another thread.
    if IS_ONLY_NODE.load(Ordering::Relaxed)
        && !span.is_disabled()
        && tokio::task::try_id().is_some()
    {
        std::mem::forget(span.clone().entered());
        STAYS_IN_SPAN.set(true);
        return None;
    }
    Some(span.enter())
}

/// The same seams, with every task inside `span` and dropped when `end` is cancelled.
#[must_use]
pub fn scoped(seams: &Seams, span: Span, end: CancellationToken) -> Seams {
    let tasks = Arc::new(ScopedTasks {
        inner: Arc::clone(&seams.tasks),
        span: Arc::new(span),
        end,
    });
    Seams {
        tasks,
        ..seams.clone()
    }
}

struct ScopedTasks {
    inner: Arc<dyn Tasks>,
    /// Cloning the span itself calls the subscriber.
    span: Arc<Span>,
    end: CancellationToken,
}

impl Tasks for ScopedTasks {
    fn spawn(&self, name: &'static str, mut future: BoxFuture<()>) {
        let (span, end) = (Arc::clone(&self.span), self.end.clone());
        let future = poll_fn(move |context| {
            let _entered = enter(&span);
            future.as_mut().poll(context)
        });
        let scoped = async move {
            tokio::select! {
                biased;
                () = end.cancelled() => {}
                () = future => {}
            }
        };
        self.inner.spawn(name, Box::pin(scoped));
    }

    fn spawn_blocking(&self, work: Work) {
        let span = Arc::clone(&self.span);
        self.inner
            .spawn_blocking(Box::new(move || span.in_scope(work)));
    }

    fn spawn_in(&self, lane: Lane, work: Work) -> Option<Turn> {
        let span = Arc::clone(&self.span);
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
