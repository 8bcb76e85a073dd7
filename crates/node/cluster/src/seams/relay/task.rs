//! A future that any thread may poll. It belongs to a task of the runtime, its *host*, which polls it when no relay
//! does, reports its panic, and drops it when it is aborted.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::{Condvar, Mutex};
use tokio::runtime::Handle;

use crate::seams::BoxFuture;

pub(super) struct Task {
    state: Mutex<State>,
    poll_ended: Condvar,
}

#[derive(Default)]
struct State {
    /// `None` while a thread polls it, and once it has ended.
    future: Option<BoxFuture<()>>,
    is_polled: bool,
    /// Another thread came to poll it meanwhile.
    was_missed: bool,
    is_aborted: bool,
    outcome: Option<std::thread::Result<()>>,
    /// Where the host is to start. Starting it wakes the runtime, which a short task never needs.
    unstarted: Option<Handle>,
    /// `None` before the host's first poll.
    host: Option<Waker>,
}

impl Task {
    /// Without a runtime, the caller starts the [`Host`].
    pub fn new(future: BoxFuture<()>, unstarted: Option<Handle>) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                future: Some(future),
                unstarted,
                ..State::default()
            }),
            poll_ended: Condvar::new(),
        })
    }

    /// Polls the future, or has the thread that is polling it wake it again. Returns whether this poll ended it.
    pub fn poll(self: &Arc<Self>) -> bool {
        let mut state = self.state.lock();
        let Some(mut future) = state.future.take() else {
            state.was_missed = true;
            return false;
        };
        state.is_polled = true;
        drop(state);
        let waker = Waker::from(Arc::clone(self));
        let mut context = Context::from_waker(&waker);
        let polled = catch_unwind(AssertUnwindSafe(move || {
            let polled = future.as_mut().poll(&mut context);
            polled.is_pending().then_some(future)
        }));
        // No future is dropped under the lock: that can wake this task.
        let mut state = self.state.lock();
        state.is_polled = false;
        self.poll_ended.notify_one();
        match polled {
            Ok(Some(future)) if state.is_aborted => {
                drop(state);
                drop(future);
            }
            Ok(Some(future)) => {
                state.future = Some(future);
                if std::mem::take(&mut state.was_missed) {
                    drop(state);
                    waker.wake();
                }
            }
            ended => {
                state.outcome = Some(ended.map(drop));
                state.unstarted = None;
                return true;
            }
        }
        false
    }

    pub fn needs_host(&self) -> bool {
        self.state.lock().unstarted.is_some()
    }

    pub fn wake_host(self: &Arc<Self>) {
        let mut state = self.state.lock();
        let (unstarted, host) = (state.unstarted.take(), state.host.clone());
        drop(state);
        if let Some(runtime) = unstarted {
            runtime.spawn(Host(Arc::clone(self)));
        } else if let Some(host) = host {
            host.wake();
        }
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !super::enqueue(self) {
            self.wake_host();
        }
    }
}

pub(super) struct Host(pub Arc<Task>);

impl Future for Host {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let task = &self.0;
        // A task of the runtime keeps its waker.
        (task.state.lock().host).get_or_insert_with(|| context.waker().clone());
        task.poll();
        let outcome = task.state.lock().outcome.take();
        match outcome {
            None => Poll::Pending,
            Some(Ok(())) => Poll::Ready(()),
            Some(Err(panic)) => resume_unwind(panic),
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        // Whoever joins an aborted task relies on its end. A host that never ran may be dropped inside this poll.
        while state.is_polled && state.host.is_some() {
            self.0.poll_ended.wait(&mut state);
        }
        state.is_aborted = true;
        let released = (state.future.take(), state.host.take());
        drop(state);
        drop(released);
    }
}
