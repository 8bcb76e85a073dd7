//! The threads of the [`Lane`]s of a real process (ADR 0016).
//!
//! A pool gives each piece of work to another of its threads, which comes with cold caches and from wherever it last ran.
//! A lane is one thread for one kind of work. Called by [`super::os`]. What must hold: a lane that is taken is not waited
//! for. Its work goes to the pool then (`engram_lane_overflows_total`), so that no group holds up another.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};

use crate::seams::{Lane, Turn, Work};

/// The thread of one lane. It ends when this is dropped.
pub struct LaneThread {
    /// Bounded by `free`, and by those who gave up their turn before their work was done.
    queue: mpsc::UnboundedSender<(Handle, Work)>,
    free: Arc<Semaphore>,
}

impl LaneThread {
    pub fn start(lane: Lane) -> Self {
        let (queue, mut waiting) = mpsc::unbounded_channel::<(Handle, Work)>();
        let serve = move || {
            if lane == Lane::Follow {
                give_way();
            }
            while let Some((runtime, work)) = waiting.blocking_recv() {
                let _inside = runtime.enter();
                work();
            }
        };
        let thread = std::thread::Builder::new().name(format!("lane-{lane:?}").to_lowercase());
        if let Err(error) = thread.spawn(serve) {
            tracing::warn!(?lane, %error, "a lane has no thread: the pool does its work");
        }
        Self {
            queue,
            free: Arc::new(Semaphore::new(1)),
        }
    }

    /// Begins `work`, or gives it back: the lane is taken, or has lost its thread to a panic.
    pub fn offer(&self, work: Work) -> Result<Turn, Work> {
        let Ok(turn) = Arc::clone(&self.free).try_acquire_owned() else {
            metrics::counter!("engram_lane_overflows_total").increment(1);
            return Err(work);
        };
        match self.queue.send((Handle::current(), work)) {
            Ok(()) => Ok(turn),
            Err(mpsc::error::SendError((_, work))) => Err(work),
        }
    }
}

/// Leaves this thread about a tenth of a core that another one wants.
fn give_way() {
    if let Err(error) = engram_platform::process::lower_thread_priority(10) {
        tracing::debug!(%error, "followers apply at the usual priority");
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use engram_core::storage::RocksOptions;

    use super::*;
    use crate::os;

    #[tokio::test]
    async fn a_lane_keeps_its_thread_and_is_not_waited_for() {
        let seams = os::seams(RocksOptions::default());
        let own = seams.in_lane(Lane::Apply, || thread::current().id()).await;
        let (release, released) = std::sync::mpsc::channel();
        let long = seams.in_lane(Lane::Apply, move || {
            released.recv().unwrap();
            thread::current().id()
        });
        let short = seams.in_lane(Lane::Apply, move || release.send(()).unwrap());
        assert_eq!(futures::future::join(long, short).await.0, own);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_followers_give_way() {
        let seams = os::seams(RocksOptions::default());
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let usual = niceness();
        assert_eq!(
            seams.in_lane(Lane::Follow, niceness).await,
            (usual + 10).min(19)
        );
        assert_eq!(seams.in_lane(Lane::Log, niceness).await, usual);
        assert_eq!(seams.blocking(niceness).await, usual);
    }
}
