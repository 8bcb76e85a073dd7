//! Decodes the records of a job ahead of a statement that writes.
//!
//! A write reads each entity that it changes. The store reads those with the next handles in the same round, so these
//! handles must exist by then.

use std::collections::VecDeque;

use engram_cypher::store::pushdown::{Next, Records};
use engram_cypher::{Result, Value};

use crate::store::RECORDS_AHEAD;

pub struct Ahead<R> {
    records: R,
    decoded: VecDeque<(Next, Vec<Value>)>,
}

impl<R> Ahead<R> {
    pub fn of(records: R) -> Self {
        let decoded = VecDeque::new();
        Self { records, decoded }
    }
}

impl<R: Records> Records for Ahead<R> {
    fn next(&mut self, record: &mut Vec<Value>) -> Result<Next> {
        loop {
            if let Some((next, values)) = self.decoded.pop_front() {
                *record = values;
                return Ok(next);
            }
            for _ in 0..RECORDS_AHEAD {
                let mut values = Vec::new();
                let next = self.records.next(&mut values)?;
                self.decoded.push_back((next, values));
                if !matches!(next, Next::Record(_)) {
                    break;
                }
            }
        }
    }

    fn row_counts(&self) -> &[u64] {
        self.records.row_counts()
    }
}
