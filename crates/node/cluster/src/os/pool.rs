//! The threads for the blocking work of a server.
//!
//! Tokio's pool takes its idle threads in turns, so under steady work none ever ends, and each keeps megabytes in its own
//! heap of the allocator. A node's memory then grows with the largest burst that it has seen. This pool takes the thread
//! that became idle last, so those of a burst end soon after it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::Handle;

use crate::seams::Work;
use crate::seams::relay;

/// Threads for blocking work. Further work waits.
const BLOCKING_THREADS_MAX: usize = 512;
/// So many threads wait long for work, so that a call on a quiet node starts none.
const LASTING_THREADS: usize = 3;
const LASTING_IDLE: Duration = Duration::from_secs(10);
/// Outlasts the gap between recurring bursts, such as the statements that share a cut, so that they start no threads.
const SURPLUS_IDLE: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
pub struct Pool(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    waiting: VecDeque<(Handle, Work)>,
    /// The last became idle last. Each piece of work takes one from here, or starts a thread.
    idle: Vec<Arc<Condvar>>,
    threads: usize,
}

impl Pool {
    pub fn run(&self, work: Work) {
        let mut state = self.0.lock();
        state.waiting.push_back((Handle::current(), work));
        if let Some(thread) = state.idle.pop() {
            thread.notify_one();
        } else if state.threads < BLOCKING_THREADS_MAX {
            state.threads += 1;
            drop(state);
            let (pool, thread) = (self.clone(), std::thread::Builder::new());
            if let Err(error) = thread.name("blocking".into()).spawn(move || pool.serve()) {
                let mut state = self.0.lock();
                state.threads -= 1;
                assert!(state.threads > 0, "no thread can be started: {error}");
            }
        }
    }

    fn serve(&self) {
        let (mut state, wake) = (self.0.lock(), Arc::new(Condvar::new()));
        loop {
            while let Some((runtime, work)) = state.waiting.pop_front() {
                MutexGuard::unlocked(&mut state, move || {
                    relay::run(&runtime, work);
                });
            }
            state.idle.push(Arc::clone(&wake));
            let is_lasting = state.threads <= LASTING_THREADS;
            wake.wait_for(
                &mut state,
                if is_lasting {
                    LASTING_IDLE
                } else {
                    SURPLUS_IDLE
                },
            );
            if let Some(place) = state.idle.iter().position(|it| Arc::ptr_eq(it, &wake)) {
                state.idle.remove(place);
                if is_lasting || state.threads > LASTING_THREADS {
                    state.threads -= 1;
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, mpsc};

    use super::*;

    #[tokio::test]
    async fn the_threads_of_a_burst_end_under_steady_work() {
        const BURST: usize = 24;
        let (pool, (done, finished)) = (Pool::default(), mpsc::channel());
        let together = Arc::new(Barrier::new(BURST + 1));
        pool.run(Box::new(|| panic!("the pool survives this")));
        for _ in 0..BURST {
            let together = Arc::clone(&together);
            pool.run(Box::new(move || _ = together.wait()));
        }
        together.wait();
        // Taken in turns, no thread would be idle for long enough.
        for _ in 0..20_000 {
            let done = done.clone();
            pool.run(Box::new(move || done.send(()).unwrap()));
            finished.recv().unwrap();
            if pool.0.lock().threads <= LASTING_THREADS {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        panic!("{} threads are left", pool.0.lock().threads);
    }
}
