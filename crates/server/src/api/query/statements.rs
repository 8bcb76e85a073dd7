//! Parsed statements, cached by their text.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_cypher::Prepared;
use parking_lot::Mutex;

use super::installed::installed;
use super::{QueryRoom, procedures};
use crate::api::base::failure::Failure;

/// The texts in one half of the cache, in bytes. A parsed statement takes some tens of times as much.
const HALF_BYTES: usize = 256 << 10;
/// A longer text is not cached.
const SHORT_BYTES: usize = 8 << 10;

/// When the newer half is full, it replaces the older one.
#[derive(Default)]
pub struct Cache(Mutex<Halves>);

#[derive(Default)]
struct Halves {
    newer: BTreeMap<String, Arc<Prepared>>,
    older: BTreeMap<String, Arc<Prepared>>,
    newer_bytes: usize,
}

impl Cache {
    fn get(&self, text: &str) -> Option<Arc<Prepared>> {
        let mut halves = self.0.lock();
        if let Some(prepared) = halves.newer.get(text) {
            return Some(Arc::clone(prepared));
        }
        let (text, prepared) = halves.older.remove_entry(text)?;
        halves.insert(text, &prepared);
        Some(prepared)
    }
}

impl Halves {
    fn insert(&mut self, text: String, prepared: &Arc<Prepared>) {
        if self.newer_bytes + text.len() > HALF_BYTES {
            self.older = std::mem::take(&mut self.newer);
            self.newer_bytes = 0;
        }
        self.newer_bytes += text.len();
        self.newer.insert(text, Arc::clone(prepared));
    }
}

impl QueryRoom {
    pub(super) async fn prepared(&self, text: String) -> Result<Arc<Prepared>, Failure> {
        if let Some(installed) = installed() {
            return Ok(Arc::new(engram_cypher::prepare(&text, &installed.0)?));
        }
        let cache = &self.queries.prepared;
        if let Some(prepared) = cache.get(&text) {
            return Ok(prepared);
        }
        let parse = move || {
            (
                engram_cypher::prepare(&text, procedures::signatures()),
                text,
            )
        };
        let (prepared, text) = self.router().seams().blocking(parse).await;
        let prepared = Arc::new(prepared?);
        if text.len() <= SHORT_BYTES {
            cache.0.lock().insert(text, &prepared);
        }
        Ok(prepared)
    }
}
