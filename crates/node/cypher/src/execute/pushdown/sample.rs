//! Decides whether a partition gains from grouping its rows, or leaves that to the statement's node.

use engram_types::planted;

/// The first rows of a page, which are always grouped.
const SAMPLED_ROWS: planted::Limit = planted::limit(8 << 10, 4);
/// Seeds come in the order of their hashes. So if fewer than one in so many of those rows repeat a key, there are more
/// keys than a page has room for.
const ROWS_PER_REPEAT: usize = 100;

/// Counts the rows that a partition has grouped.
#[derive(Default)]
pub(in crate::execute) struct Sample {
    rows: usize,
}

impl Sample {
    /// Takes further rows. Once, when they complete the sample, it returns from how many keys on grouping does not pay.
    pub fn add(&mut self, rows: usize) -> Option<usize> {
        let before = self.rows;
        self.rows += rows;
        (before < SAMPLED_ROWS.get() && self.rows >= SAMPLED_ROWS.get())
            .then(|| self.rows - self.rows / ROWS_PER_REPEAT)
    }
}
