//! On a quiet node, the thread that ends blocking work also polls the tasks that its result wakes, and then does the
//! next blocking work that they start. One thread so takes a statement from its execution to its answer (ADR 0016).
//!
//! What must hold: no woken task waits for blocking work. The runtime's threads keep serving sockets and timers.
#![cfg_attr(
    not(feature = "rocksdb"),
    allow(dead_code, reason = "only `os` has threads that relay")
)]

mod task;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures::FutureExt as _;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use self::task::{Host, Task};
use super::{BoxFuture, Work, is_delivering};

/// Woken tasks that wait for one blocking thread. Further ones go to the async threads.
const RELAYED_TASKS_MAX: usize = 8;
/// Polls of tasks by a blocking thread after one piece of work.
const RELAYED_POLLS_MAX: usize = 32;

#[derive(Default)]
struct Relay {
    woken: VecDeque<Arc<Task>>,
    /// Tasks that were started here, and have no host yet.
    started: Vec<Arc<Task>>,
    next: Option<Work>,
}

thread_local! {
    static MAY_RELAY: Cell<bool> = const { Cell::new(false) };
    static IS_POLLING: Cell<bool> = const { Cell::new(false) };
    static RELAY: RefCell<Relay> = RefCell::default();
}

/// Starts a task that relays may poll. Call inside a runtime.
pub fn spawn(future: BoxFuture<()>) {
    let task = Task::new(future, Some(Handle::current()));
    match enqueue(&task) {
        true => RELAY.with_borrow_mut(|relay| relay.started.push(task)),
        false => task.wake_host(),
    }
}

/// As [`spawn`], for a caller that starts the returned future as a task itself.
pub fn hosted<T: Send + 'static>(future: BoxFuture<T>) -> impl Future<Output = T> + Send {
    let (done, mut output) = oneshot::channel();
    let future = future.map(move |value| drop(done.send(value)));
    Host(Task::new(Box::pin(future), None)).map(move |()| {
        (output.try_recv()).unwrap_or_else(|_| unreachable!("a host ends after its future"))
    })
}

/// Keeps blocking work for this thread, or gives it back.
pub fn keep(work: Work) -> Option<Work> {
    if !IS_POLLING.get() {
        return Some(work);
    }
    RELAY.with_borrow_mut(|relay| match relay.next.is_some() {
        true => Some(work),
        false => relay.next.replace(work),
    })
}

/// Does blocking work, and what follows from it.
pub fn run(runtime: &Handle, work: Work) {
    let _inside = runtime.enter();
    MAY_RELAY.set(true);
    let mut next = Some(work);
    while let Some(work) = next {
        // The caller that waits for the work reports its panic.
        drop(catch_unwind(AssertUnwindSafe(work)));
        poll_woken(runtime);
        next = RELAY.with_borrow_mut(|relay| {
            relay.started.retain(|task| task.needs_host());
            relay.next.take()
        });
    }
    MAY_RELAY.set(false);
    while let Some(task) = RELAY.with_borrow_mut(|relay| relay.started.pop()) {
        task.wake_host();
    }
}

fn poll_woken(runtime: &Handle) {
    let next = || RELAY.with_borrow_mut(|relay| relay.woken.pop_front());
    IS_POLLING.set(true);
    for task in std::iter::from_fn(next).take(RELAYED_POLLS_MAX) {
        // This never waits. It gives the task the budget that makes it yield on the runtime's threads.
        if runtime.block_on(async { task.poll() }) {
            task.wake_host();
        }
    }
    IS_POLLING.set(false);
    std::iter::from_fn(next).for_each(|task| task.wake_host());
}

/// Returns whether this thread will poll a task that it wakes.
fn enqueue(task: &Arc<Task>) -> bool {
    let may_begin = || MAY_RELAY.get() && is_delivering() && is_runtime_asleep();
    (IS_POLLING.get() || may_begin())
        && RELAY.with_borrow_mut(|relay| {
            if relay.woken.iter().any(|it| Arc::ptr_eq(it, task)) {
                return true;
            }
            let has_room = relay.woken.len() < RELAYED_TASKS_MAX;
            relay.woken.extend(has_room.then(|| Arc::clone(task)));
            has_room
        })
}

/// A thread that is awake takes a task cheaply, and batches its work with that of others.
#[inline(never)]
fn is_runtime_asleep() -> bool {
    let metrics = Handle::current().metrics();
    (0..metrics.num_workers()).all(|it| metrics.worker_park_unpark_count(it) % 2 == 1)
}
