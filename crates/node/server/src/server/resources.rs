//! Fits a node to the memory and the open files that its process may use.

use engram_cluster::config::Config;
use engram_cluster::memory::{self, MemoryBudget, MemoryOptions};
use engram_cluster::seams::descriptors::Budget;
use engram_core::storage::RocksOptions;

/// Fills in the limits of `config`, and returns the store's share.
pub fn plan(config: &mut Config) -> RocksOptions {
    let descriptors = Budget::claim();
    config.connections = config.connections.within(descriptors.connections);
    let detected = memory::detect_limit(|path| std::fs::read_to_string(path).ok());
    let budget = plan_memory(&mut config.memory, detected);
    let store_bytes = usize::try_from(budget.store_bytes()).unwrap_or(usize::MAX);
    RocksOptions::from_budgets(store_bytes, descriptors.store)
}

/// Fills in the `detected` limit unless an option sets one.
fn plan_memory(options: &mut MemoryOptions, detected: Option<u64>) -> MemoryBudget {
    let limit = options.memory_limit_bytes.or(detected);
    options.memory_limit_bytes = limit;
    let budget = options.budget();
    let (store_bytes, data_bytes) = (budget.store_bytes(), budget.data_bytes());
    tracing::info!(
        limit_bytes = limit,
        store_bytes,
        data_bytes,
        "memory budget"
    );
    if let Some(available) = detected.filter(|it| limit > Some(*it) || store_bytes > it / 2) {
        tracing::warn!(
            available,
            "the memory options exceed what this process may use"
        );
    }
    budget
}
