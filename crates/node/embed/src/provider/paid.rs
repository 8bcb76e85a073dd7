//! Vectors that a provider has billed, and that no caller has received because its call failed or
//! was cancelled. They wait in memory for the call's repetition.
//!
//! A vector leaves when it is delivered, so this holds nothing that a space has stored or forgotten.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::embedder::{Embedded, Purpose};

/// Of one embedder. Beyond it, the older half is dropped.
const UNCLAIMED_BYTES_MAX: usize = 128 << 20;
const UNCLAIMED_AGE_MAX: Duration = Duration::from_secs(3_600);
/// All of an entry but its vector.
const ENTRY_BYTES: usize = 128;

pub type TextKey = blake3::Hash;

pub fn key_of(purpose: Purpose, text: &str) -> TextKey {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&[u8::from(purpose == Purpose::Query)]);
    hasher.update(text.as_bytes()).finalize()
}

/// A vector on its way to a caller. Dropping it undelivered leaves it with [`Unclaimed`].
pub struct Paid {
    key: TextKey,
    embedded: Option<Embedded>,
    unclaimed: Unclaimed,
}

impl Paid {
    pub fn deliver(mut self) -> Option<Embedded> {
        self.embedded.take()
    }
}

impl Drop for Paid {
    fn drop(&mut self) {
        if let Some(embedded) = self.embedded.take() {
            self.unclaimed.keep(self.key, embedded);
        }
    }
}

#[derive(Clone, Default)]
pub struct Unclaimed(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    entries: HashMap<TextKey, Entry>,
    /// Entries that were ever made.
    count: usize,
    /// The texts of each request under way, and a channel that closes at its end.
    requests: Vec<(HashSet<TextKey>, watch::Receiver<()>)>,
}

struct Entry {
    embedded: Embedded,
    number: usize,
    at: Instant,
}

impl Unclaimed {
    pub fn paid(&self, key: TextKey, embedded: Embedded) -> Paid {
        Paid {
            key,
            embedded: Some(embedded),
            unclaimed: self.clone(),
        }
    }

    pub fn has(&self, key: &TextKey) -> bool {
        self.0.lock().entries.contains_key(key)
    }

    /// Until the result is dropped, [`Self::claim`] waits for these texts.
    pub fn expect(&self, keys: HashSet<TextKey>) -> watch::Sender<()> {
        let (under_way, ended) = watch::channel(());
        let mut state = self.0.lock();
        state.requests.retain(|(_, it)| it.has_changed().is_ok());
        state.requests.push((keys, ended));
        under_way
    }

    /// Takes the vectors that are here, after the end of the requests that may bring more.
    pub async fn claim(&self, keys: &[TextKey]) -> Vec<Option<Paid>> {
        for mut request in self.requests_for(keys) {
            while request.changed().await.is_ok() {}
        }
        let mut state = self.0.lock();
        let taken = Vec::from_iter(keys.iter().map(|key| state.entries.remove(key)));
        (state.entries).retain(|_, entry| entry.at.elapsed() < UNCLAIMED_AGE_MAX);
        drop(state);
        let entries = keys.iter().zip(taken);
        entries
            .map(|(key, entry)| entry.map(|it| self.paid(*key, it.embedded)))
            .collect()
    }

    fn requests_for(&self, keys: &[TextKey]) -> Vec<watch::Receiver<()>> {
        let state = self.0.lock();
        let requests = state.requests.iter();
        requests
            .filter(|(texts, _)| keys.iter().any(|key| texts.contains(key)))
            .map(|(_, ended)| ended.clone())
            .collect()
    }

    fn keep(&self, key: TextKey, embedded: Embedded) {
        let entries_max = UNCLAIMED_BYTES_MAX / (ENTRY_BYTES + size_of_val(&embedded.vector[..]));
        let mut state = self.0.lock();
        let (number, at) = (state.count, Instant::now());
        state.count += 1;
        if state.entries.len() >= entries_max {
            (state.entries).retain(|_, entry| number - entry.number <= entries_max / 2);
        }
        let entry = Entry {
            embedded,
            number,
            at,
        };
        state.entries.insert(key, entry);
    }
}
