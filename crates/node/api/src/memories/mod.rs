//! Memories: reading, writing and forgetting them, with all that a write must keep consistent.

pub(super) mod consolidate;
pub mod constraints;
pub mod content;
mod count;
pub mod cypher_values;
mod departures;
pub mod documents;
pub mod duplicates;
pub mod expiry;
pub mod export;
pub(super) mod fact_versions;
mod forget;
mod forget_where;
pub(crate) mod get;
pub(super) mod import;
pub(super) mod import_attempts;
pub(super) mod list;
pub(super) mod load;
mod missing;
pub mod pipeline;
pub(super) mod purge;
pub mod recall;
mod remember;
pub(super) mod turns;
pub mod update;

use std::sync::{Arc, OnceLock};

use tokio::sync::Semaphore;

use super::base::Base;
use super::graph::GraphRoom;

/// The operations on memories.
#[derive(Clone)]
pub struct MemoriesRoom {
    base: Arc<Base>,
    graph: Arc<GraphRoom>,
    state: Arc<State>,
}

struct State {
    imports: import_attempts::Attempts,
    loads: Arc<Semaphore>,
    consolidations: consolidate::Consolidations,
    intents: OnceLock<pipeline::Intents>,
    expiries: expiry::Turns,
    /// Repairs that may begin before all others fail.
    #[cfg(feature = "fakes")]
    repairs_left: std::sync::atomic::AtomicI64,
}

impl MemoriesRoom {
    pub fn new(base: Arc<Base>, graph: Arc<GraphRoom>) -> Self {
        let state = State {
            imports: Default::default(),
            loads: Arc::new(Semaphore::new(load::LOADS_MAX)),
            consolidations: Default::default(),
            intents: OnceLock::new(),
            expiries: Default::default(),
            #[cfg(feature = "fakes")]
            repairs_left: i64::MAX.into(),
        };
        Self {
            base,
            graph,
            state: Arc::new(state),
        }
    }
}
