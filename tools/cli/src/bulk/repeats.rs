//! Counts the rows that repeat an earlier memory or association of the same import.
//!
//! Other tools keep parallel edges apart, and number each table from 1. Here such rows merge, which
//! their owner has to know.

use super::batches::Batch;
use super::items::Keys;

/// Distinct records that are remembered. Repeats of later ones are not counted.
const REPEAT_KEYS_MAX: usize = 3_500_000;

#[derive(Debug, Default)]
pub(crate) struct Repeats {
    seen: Keys,
    pub memories: Repeated,
    pub edges: Repeated,
}

#[derive(Debug, Default)]
pub(crate) struct Repeated {
    pub count: u64,
    /// File and line.
    pub first: Option<(String, u64)>,
}

impl Repeats {
    pub(super) fn note(&mut self, file: &str, batch: &Batch) {
        let repeated = match batch.items.has_edges() {
            false => &mut self.memories,
            true => &mut self.edges,
        };
        for (position, key) in batch.items.heads().iter().map(|it| it.key).enumerate() {
            let is_repeat = match self.seen.len() < REPEAT_KEYS_MAX {
                true => !self.seen.insert(key),
                false => self.seen.contains(&key),
            };
            if is_repeat {
                repeated.count += 1;
                repeated.first.get_or_insert_with(|| {
                    let origin = batch.origins.get(position);
                    (file.to_owned(), origin.map_or(0, |origin| origin.line))
                });
            }
        }
    }
}
