//! Whether the cluster responds, for programs that tell their user about a wait.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::client::Client;
use crate::error::Error;

/// The result of the latest attempt by a client or one of its clones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Contact {
    /// No request has been made yet.
    #[default]
    Idle,
    /// The first request is in flight.
    Connecting,
    /// A node responded.
    Answered,
    /// No node was reached, or it did not respond in time.
    Unreachable(Error),
    /// A node responded with an error that the client retries.
    Retrying(Error),
}

#[derive(Default)]
pub(crate) struct LatestContact {
    /// Spares successful calls the lock.
    is_answered: AtomicBool,
    state: Mutex<Contact>,
}

impl LatestContact {
    pub(crate) fn begin(&self) {
        if !self.is_answered.load(Ordering::Relaxed) {
            let mut state = self.state.lock();
            if *state == Contact::Idle {
                *state = Contact::Connecting;
            }
        }
    }

    pub(crate) fn answered(&self) {
        if !self.is_answered.load(Ordering::Relaxed) {
            self.set(Contact::Answered);
        }
    }

    pub(crate) fn failed(&self, error: &Error) {
        let is_silent = error.is_connection() || error.code == "DEADLINE_EXCEEDED";
        self.set(match (error.retryable, is_silent) {
            (false, _) => Contact::Answered,
            (true, true) => Contact::Unreachable(error.clone()),
            (true, false) => Contact::Retrying(error.clone()),
        });
    }

    fn set(&self, contact: Contact) {
        let mut state = self.state.lock();
        let is_answered = contact == Contact::Answered;
        self.is_answered.store(is_answered, Ordering::Relaxed);
        *state = contact;
    }
}

impl Client {
    /// The result of the latest attempt. Sends nothing.
    #[must_use]
    pub fn contact(&self) -> Contact {
        self.inner.contact.state.lock().clone()
    }
}
