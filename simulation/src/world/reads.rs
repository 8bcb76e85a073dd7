//! Counts the reads of a simulated store: each lookup, each scan, and each record that a scan returns.

use std::sync::Arc;

use engram_core::storage::{Family, Order, Reader, Records, StorageError};

use super::seams::Ledger;

pub fn count(ledger: &Ledger) {
    ledger.count("store reads", 1);
}

pub fn counted<'a>(ledger: &'a Ledger, records: Records<'a>) -> Records<'a> {
    count(ledger);
    Box::new(records.inspect(|_| count(ledger)))
}

pub struct CountedView {
    pub view: Arc<dyn Reader>,
    pub ledger: Arc<Ledger>,
}

impl Reader for CountedView {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        count(&self.ledger);
        self.view.get(family, key)
    }

    fn get_cached(&self, family: Family, key: &[u8]) -> Option<Vec<u8>> {
        count(&self.ledger);
        self.view.get_cached(family, key)
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        counted(&self.ledger, self.view.scan(family, start, end, order))
    }
}
