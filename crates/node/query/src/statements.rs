//! Parsed statements, cached by their text.

use std::sync::Arc;

use engram_api::base::failure::Failure;
use engram_core::cache;
use engram_cypher::Prepared;
use parking_lot::Mutex;

use super::installed::installed;
use super::{QueryRoom, procedures};

/// The texts in the cache, in bytes. A parsed statement takes some tens of times as much.
const CACHED_BYTES: usize = 512 << 10;
/// A longer text is not cached.
const SHORT_BYTES: usize = 8 << 10;

pub struct Cache(Mutex<cache::Cache<String>>);

impl Default for Cache {
    fn default() -> Self {
        Self(Mutex::new(cache::Cache::new(CACHED_BYTES)))
    }
}

impl QueryRoom {
    /// `None` unless the statement is in the cache.
    pub(super) fn cached_statement(&self, text: &String) -> Option<Arc<Prepared>> {
        let cached = self.queries.prepared.0.lock().get(text);
        cached.filter(|_| installed().is_none())
    }

    pub(super) async fn prepared(&self, text: String) -> Result<Arc<Prepared>, Failure> {
        if let Some(installed) = installed() {
            return Ok(Arc::new(engram_cypher::prepare(&text, &installed.0)?));
        }
        let cache = &self.queries.prepared.0;
        if let Some(prepared) = cache.lock().get(&text) {
            return Ok(prepared);
        }
        let parse = move || {
            (
                engram_cypher::prepare(&text, procedures::signatures()),
                text,
            )
        };
        let (prepared, text) = self.base.seams().blocking(parse).await;
        let prepared = Arc::new(prepared?);
        if text.len() <= SHORT_BYTES {
            let bytes = text.len();
            cache.lock().insert(text, Arc::clone(&prepared) as _, bytes);
        }
        Ok(prepared)
    }
}
