//! Request ids: what makes a retried mutation apply once.
//!
//! What must hold: the oldest unanswered counter and the newest are less than
//! [`REQUESTS_PER_CLIENT`] apart, because the server remembers no more. A caller waits for its id
//! until that is so. And an identity is young: a partition forgets those that have not written to it for
//! long, and refuses them from then on.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engram_proto::v1;
use engram_types::limits::REQUESTS_PER_CLIENT;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::machine::{Deadline, Source};

/// New requests get another identity after this.
const IDENTITY_KEPT: Duration = Duration::from_secs(600);

/// The ids of one client instance.
pub(crate) struct RequestIds {
    source: Source,
    state: Mutex<State>,
    answered: Notify,
}

/// The identity of now.
struct State {
    client: [u8; 16],
    kept: Deadline,
    next: u64,
    unanswered: BTreeSet<u64>,
}

impl State {
    fn new(source: &Source) -> Self {
        Self {
            client: source.new_uuid().into_bytes(),
            kept: Deadline::after(IDENTITY_KEPT),
            next: 1,
            unanswered: BTreeSet::new(),
        }
    }
}

/// A request id in use; dropping it says that the request will not be sent again.
pub(crate) struct Ticket {
    ids: Arc<RequestIds>,
    client: [u8; 16],
    counter: u64,
}

impl RequestIds {
    pub(crate) fn new(source: Source) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State::new(&source)),
            source,
            answered: Notify::new(),
        })
    }

    /// The next id, once the window allows it.
    pub(crate) async fn issue(self: &Arc<Self>) -> Ticket {
        loop {
            let answered = self.answered.notified();
            tokio::pin!(answered);
            // Registered before the look, so that an answer in between is not missed.
            answered.as_mut().enable();
            if let Some(ticket) = self.try_issue() {
                return ticket;
            }
            answered.await;
        }
    }

    fn try_issue(self: &Arc<Self>) -> Option<Ticket> {
        let mut state = self.state.lock();
        if state.kept.passed() {
            *state = State::new(&self.source);
        }
        let counter = state.next;
        let oldest = state.unanswered.first().copied().unwrap_or(counter);
        if counter - oldest >= REQUESTS_PER_CLIENT as u64 {
            return None;
        }
        state.next += 1;
        state.unanswered.insert(counter);
        Some(Ticket {
            ids: self.clone(),
            client: state.client,
            counter,
        })
    }
}

impl Ticket {
    pub(crate) fn counter(&self) -> u64 {
        self.counter
    }

    pub(crate) fn id(&self, retried: bool) -> v1::RequestId {
        v1::RequestId {
            client: bytes::Bytes::copy_from_slice(&self.client),
            counter: self.counter,
            retried,
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut state = self.ids.state.lock();
        if state.client == self.client {
            state.unanswered.remove(&self.counter);
        }
        drop(state);
        self.ids.answered.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_start_at_one_and_grow_by_one() {
        let ids = RequestIds::new(Source::default());
        let counters: Vec<u64> = (0..3)
            .filter_map(|_| ids.try_issue())
            .map(|ticket| ticket.counter())
            .collect();
        assert_eq!(counters, [1, 2, 3]);
    }

    #[test]
    fn the_window_closes_until_the_oldest_is_answered() {
        let ids = RequestIds::new(Source::default());
        let oldest = ids.try_issue().expect("the window is open");
        let mut held = Vec::new();
        while let Some(ticket) = ids.try_issue() {
            held.push(ticket);
        }
        assert_eq!(held.len(), REQUESTS_PER_CLIENT - 1);
        held.clear();
        assert!(ids.try_issue().is_none(), "the oldest is still unanswered");
        drop(oldest);
        assert!(ids.try_issue().is_some());
    }

    #[test]
    fn an_identity_is_left_in_time_and_its_requests_keep_it() {
        let ids = RequestIds::new(Source::default());
        let early = ids.try_issue().expect("the window is open");
        ids.state.lock().kept = Deadline::after(Duration::ZERO);
        let late = ids.try_issue().expect("the window is open");
        assert_ne!(early.id(true).client, late.id(false).client);
        assert_eq!((early.counter(), late.counter()), (1, 1));
        drop(early);
        assert_eq!(ids.state.lock().unanswered.len(), 1, "the other's stays");
    }

    #[tokio::test]
    async fn a_waiting_caller_gets_its_id_when_the_window_opens() {
        let ids = RequestIds::new(Source::default());
        let mut held: Vec<Ticket> = std::iter::from_fn(|| ids.try_issue()).collect();
        let waiting = ids.issue();
        tokio::pin!(waiting);
        assert!(futures::poll!(waiting.as_mut()).is_pending());
        held.clear();
        assert_eq!(waiting.await.counter(), REQUESTS_PER_CLIENT as u64 + 1);
    }
}
