//! Blocking work on a stack of its own, so that it can wait for a task without stopping the world's only thread.
//!
//! What must hold: dropping the task unwinds the work where it waits, as a crash ends a thread.

#![allow(
    unsafe_code,
    reason = "a coroutine is reached from deep inside its work"
)]

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use engram_cluster::seams::Work;

/// Enough for code that is not optimised. Only the pages in use take memory.
const STACK_BYTES: usize = 16 << 20;

thread_local! {
    /// Of the coroutine that is running. [`run`] clears it whenever that stops.
    static RUNNING: Cell<Option<(*const Yielder<Waker, ()>, Waker)>> = const { Cell::new(None) };
    /// Mapping a stack costs more than most work.
    static FREE_STACKS: RefCell<Vec<DefaultStack>> = const { RefCell::new(Vec::new()) };
}

struct Suspended(Coroutine<Waker, (), (), DefaultStack>);

// SAFETY: the runtime of a process is made, run and dropped on its world's thread, so no task changes threads.
unsafe impl Send for Suspended {}

/// Clears [`RUNNING`], also after a panic.
struct Resumed;

impl Drop for Resumed {
    fn drop(&mut self) {
        RUNNING.set(None);
    }
}

impl Suspended {
    fn new(work: Work) -> Self {
        let stack = FREE_STACKS.with_borrow_mut(Vec::pop);
        let stack =
            stack.unwrap_or_else(|| DefaultStack::new(STACK_BYTES).expect("memory for a stack"));
        Self(Coroutine::with_stack(
            stack,
            move |yielder: &Yielder<Waker, ()>, waker: Waker| {
                RUNNING.set(Some((std::ptr::from_ref(yielder), waker)));
                work();
            },
        ))
    }

    fn resume(&mut self, waker: &Waker) -> Poll<()> {
        let _resumed = Resumed;
        match self.0.resume(waker.clone()) {
            CoroutineResult::Yield(()) => Poll::Pending,
            CoroutineResult::Return(()) => Poll::Ready(()),
        }
    }
}

/// Does the work. Once the process is dead this never ends, since nobody may hear that the work was given up.
pub async fn run(work: Work, is_dead: impl Fn() -> bool) {
    let mut work = Suspended::new(work);
    let done = poll_fn(|context| match is_dead() {
        true => Poll::Pending,
        false => work.resume(context.waker()),
    });
    done.await;
    let stack = work.0.into_stack();
    FREE_STACKS.with_borrow_mut(|stacks| stacks.push(stack));
}

/// Lets other tasks run until `ready` is.
///
/// # Panics
/// Outside the work of [`run`].
pub fn wait(mut ready: Pin<&mut dyn Future<Output = ()>>) {
    let (yielder, mut waker) = RUNNING.take().expect("only blocking work waits");
    while ready
        .as_mut()
        .poll(&mut Context::from_waker(&waker))
        .is_pending()
    {
        // SAFETY: this code runs inside the coroutine that set the pointer, whose yielder lives as long as it does.
        waker = unsafe { &*yielder }.suspend(());
    }
    RUNNING.set(Some((yielder, waker)));
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use futures::FutureExt as _;
    use futures::channel::oneshot;

    use super::*;

    #[test]
    fn waiting_work_goes_on_when_woken_and_unwinds_when_dropped() {
        let held = Arc::new(());
        let [(wake, mut woken), (_never, mut dropped)] = [(); 2].map(|()| {
            let ((wake, ready), held) = (oneshot::channel::<()>(), Arc::clone(&held));
            let work = move || {
                wait(pin!(ready.map(drop)));
                drop(held);
            };
            (wake, Box::pin(run(Box::new(work), || false)))
        });
        assert_eq!(woken.as_mut().now_or_never(), None);
        assert_eq!(dropped.as_mut().now_or_never(), None);
        drop(wake);
        assert_eq!(woken.now_or_never(), Some(()));
        assert_eq!(Arc::strong_count(&held), 2);
        drop(dropped);
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
