//! Callers that wait for the same question share its answer.
//!
//! What must hold: a caller gets only the answer to a question that was asked after it came.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use engram_core::planted;
use parking_lot::Mutex;

pub(super) struct Shared<K, A>(Mutex<BTreeMap<K, Weak<Queue<A>>>>);

#[derive(Default)]
struct Queue<A> {
    arrivals: AtomicU64,
    /// The last answer, and the arrivals before its question. Held while a question is asked.
    last: tokio::sync::Mutex<(u64, A)>,
}

impl<K, A> Default for Shared<K, A> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord, A: Clone + Default> Shared<K, A> {
    pub async fn answer<F: Future<Output = A>>(&self, question: K, ask: impl FnOnce() -> F) -> A {
        let queue = self.queue(question);
        let earlier = queue.arrivals.fetch_add(1, Ordering::SeqCst);
        let mut last = queue.last.lock().await;
        if last.0 <= earlier {
            let arrivals = queue.arrivals.load(Ordering::SeqCst);
            *last = (arrivals, ask().await);
            if planted!("confirmation-shared-with-later-reads") {
                last.0 = queue.arrivals.load(Ordering::SeqCst);
            }
        }
        last.1.clone()
    }

    fn queue(&self, question: K) -> Arc<Queue<A>> {
        let mut queues = self.0.lock();
        queues
            .get(&question)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let queue = Arc::default();
                queues.retain(|_, it| it.strong_count() > 0);
                queues.insert(question, Arc::downgrade(&queue));
                queue
            })
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn those_who_come_during_a_question_share_the_next_one() {
        let (shared, asked) = (Shared::default(), AtomicU64::new(0));
        let ask = async || {
            tokio::task::yield_now().await;
            asked.fetch_add(1, Ordering::SeqCst)
        };
        let answers = join_all((0..4).map(|_| shared.answer("one", ask))).await;
        assert_eq!(answers, [0, 1, 1, 1]);
        assert_eq!(shared.answer("one", ask).await, 2);
    }
}
