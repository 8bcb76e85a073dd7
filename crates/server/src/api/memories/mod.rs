//! Memories: reading, writing and forgetting them, with all that a write must keep consistent.

pub(super) mod consolidate;
pub(super) mod constraints;
pub(super) mod content;
mod count;
pub(super) mod cypher_values;
mod departures;
pub(super) mod documents;
pub(super) mod duplicates;
pub(super) mod expiry;
pub(super) mod export;
pub(super) mod fact_versions;
mod forget;
mod forget_where;
mod get;
pub(super) mod import;
pub(super) mod import_attempts;
pub(super) mod list;
pub(super) mod load;
mod missing;
pub(super) mod pipeline;
pub(super) mod purge;
pub(super) mod recall;
mod remember;
pub(super) mod turns;
pub(super) mod update;

use std::sync::{Arc, OnceLock};

use tokio::sync::Semaphore;

use super::graph::GraphRoom;
use super::stands_on;

/// The operations on memories.
#[derive(Clone)]
pub struct MemoriesRoom {
    below: Arc<GraphRoom>,
    state: Arc<State>,
}

stands_on!(MemoriesRoom, GraphRoom);

struct State {
    imports: import_attempts::Attempts,
    loads: Semaphore,
    consolidations: consolidate::Consolidations,
    intents: OnceLock<pipeline::Intents>,
    expiries: expiry::Turns,
    /// Repairs that may begin before all others fail.
    #[cfg(all(test, feature = "rocksdb"))]
    repairs_left: std::sync::atomic::AtomicI64,
}

impl MemoriesRoom {
    pub(super) fn new(below: GraphRoom) -> Self {
        let state = State {
            imports: Default::default(),
            loads: Semaphore::new(load::LOADS_MAX),
            consolidations: Default::default(),
            intents: OnceLock::new(),
            expiries: Default::default(),
            #[cfg(all(test, feature = "rocksdb"))]
            repairs_left: i64::MAX.into(),
        };
        Self {
            below: Arc::new(below),
            state: Arc::new(state),
        }
    }
}
