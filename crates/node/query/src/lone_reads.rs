//! Predicts which transactions have a single statement, from the earlier ones that began with the same text.
//!
//! The node can repeat a first statement after a conflict, so such a reader needs no cut and delays no writer. A statement
//! about one node needs no snapshot at all. After a wrong prediction the later statements are still checked: they may conflict, but never see a torn state.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::turns::Opening;

/// How often a statement must have been alone in its transaction.
const TIMES_ALONE: u8 = 16;
/// With more first statements than this, learning starts again.
const OPENINGS_KEPT: usize = 16_384;

/// How often each opening was alone. `None` once another statement has followed it.
#[derive(Default)]
pub struct LoneReads(Mutex<BTreeMap<Opening, Option<u8>>>);

impl LoneReads {
    pub fn is_lone(&self, opening: Opening) -> bool {
        self.0.lock().get(&opening).copied().flatten() >= Some(TIMES_ALONE)
    }

    pub fn note_commit(&self, opening: Opening) {
        self.update(opening, |times| times.map(|it| it.saturating_add(1)));
    }

    pub fn note_further_statement(&self, opening: Opening) {
        self.update(opening, |_| None);
    }

    fn update(&self, opening: Opening, change: fn(Option<u8>) -> Option<u8>) {
        let mut openings = self.0.lock();
        if openings.len() >= OPENINGS_KEPT {
            openings.clear();
        }
        let times = openings.entry(opening).or_insert(Some(0));
        *times = change(*times);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_is_lone_until_another_follows_it_once() {
        let (reads, opening) = (LoneReads::default(), Opening::of("s", "RETURN 1"));
        for _ in 0..TIMES_ALONE {
            assert!(!reads.is_lone(opening));
            reads.note_commit(opening);
        }
        assert!(reads.is_lone(opening));
        assert!(!reads.is_lone(Opening::of("s", "RETURN 2")));
        reads.note_further_statement(opening);
        (0..=TIMES_ALONE).for_each(|_| reads.note_commit(opening));
        assert!(!reads.is_lone(opening));
    }
}
