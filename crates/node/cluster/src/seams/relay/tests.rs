use std::sync::mpsc;
use std::task::Poll;
use std::thread;

use tokio::runtime::{Builder, Runtime};

use super::*;
use crate::seams::with_result;

fn runtime() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).build().unwrap()
}

/// Starts a task that waits for blocking work and then runs `rest`. This thread does the work.
fn after_work<T: Send + 'static>(
    runtime: &Runtime,
    rest: impl Future<Output = T> + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    let (begin, begun) = mpsc::channel();
    let (work, result) = with_result(move || {
        begun.recv().unwrap();
        while !is_runtime_asleep() {
            thread::yield_now();
        }
    });
    let task = runtime.spawn(hosted(Box::pin(async move {
        begin.send(()).unwrap();
        result.await;
        rest.await
    })));
    run(runtime.handle(), work);
    task
}

/// Returns the output of `rest` in the first attempt in which this thread relays. A runtime can wake without a cause.
fn relayed<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    rest: fn() -> F,
) -> Result<T, tokio::task::JoinError> {
    let runtime = runtime();
    let attempt = |_| {
        let task = after_work(&runtime, async move {
            match IS_POLLING.get() {
                true => Some(rest().await),
                false => None,
            }
        });
        runtime.block_on(task).transpose()
    };
    (0..100).find_map(attempt).expect("no attempt was relayed")
}

#[test]
fn one_thread_takes_a_task_through_its_next_work() {
    let threads = relayed(|| async {
        let (work, result) = with_result(|| thread::current().id());
        assert!(keep(work).is_none());
        assert!(keep(Box::new(|| ())).is_some(), "work waits for no other");
        let (done, child) = oneshot::channel();
        spawn(Box::pin(async move {
            done.send(thread::current().id()).unwrap();
        }));
        [child.await.unwrap(), result.await]
    });
    assert_eq!(threads.unwrap(), [thread::current().id(); 2]);
}

#[test]
fn kept_work_can_wait_for_a_task_without_a_host() {
    let answer = relayed(|| async {
        let ((ask, asked), (answer, answered)) = (oneshot::channel(), mpsc::channel());
        spawn(Box::pin(async move {
            let question: u8 = asked.await.unwrap();
            answer.send(question + 1).unwrap();
        }));
        let (work, result) = with_result(move || {
            ask.send(1).unwrap();
            answered.recv().unwrap()
        });
        assert!(keep(work).is_none());
        result.await
    });
    assert_eq!(answer.unwrap(), 2);
}

#[test]
fn a_busy_task_returns_to_the_runtime() {
    let polls = relayed(|| async {
        let mut polls = 0;
        while IS_POLLING.get() {
            polls += 1;
            tokio::task::yield_now().await;
        }
        polls
    });
    assert!((1..=RELAYED_POLLS_MAX).contains(&polls.unwrap()));
}

#[test]
fn the_host_reports_a_panic() {
    let ended = relayed(|| async { assert!(!IS_POLLING.get()) });
    assert!(ended.unwrap_err().is_panic());
}

#[test]
fn a_poll_that_meets_another_is_repeated_and_an_abort_drops_the_future() {
    let ((enter, entered), (leave, left)) = (mpsc::channel(), mpsc::channel());
    let future = std::future::poll_fn(move |_| {
        enter.send(()).unwrap();
        left.recv().unwrap();
        Poll::Pending
    });
    let (runtime, task) = (runtime(), Task::new(Box::pin(future), None));
    let host = runtime.spawn(Host(Arc::clone(&task)));
    entered.recv().unwrap();
    assert!(!task.poll());
    leave.send(()).unwrap();
    entered.recv().unwrap();
    host.abort();
    leave.send(()).unwrap();
    assert!(entered.recv().is_err());
}

#[test]
fn an_abort_ends_only_after_the_poll_of_a_relay() {
    let (enter, entered) = mpsc::channel();
    let future = std::future::poll_fn(move |_| {
        enter.send(()).unwrap();
        (0..20).for_each(|_| thread::yield_now());
        Poll::Pending
    });
    let task = Task::new(Box::pin(future), None);
    let mut host = Host(Arc::clone(&task));
    assert!((&mut host).now_or_never().is_none());
    entered.recv().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| task.poll());
        entered.recv().unwrap();
        drop(host);
        assert_eq!(entered.try_recv(), Err(mpsc::TryRecvError::Disconnected));
    });
}
