//! A memory was created when it was first written, for as long as it is not forgotten:
//! every answer says the same time.
//!
//! Broken by: a write that takes what it replaces for nothing; a snapshot, a move or a bulk load that makes
//! memories anew.

use std::collections::{BTreeMap, BTreeSet};

use super::acknowledged::dropped_spaces;
use super::{Ended, Findings};
use crate::history::Op;

/// When each memory was created, by space and id, as the answers said.
pub type Births = BTreeMap<(String, String), BTreeSet<i64>>;

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let dropped = dropped_spaces(ended.records);
    let forgotten: BTreeSet<(&str, &str)> = ended
        .records
        .iter()
        .filter(|record| record.may_have_happened())
        .filter_map(|record| match &record.op {
            Op::Forget { id, .. } => Some((record.space.as_str(), id.as_str())),
            _ => None,
        })
        .collect();
    for ((space, id), born) in ended.births {
        let one = (space.as_str(), id.as_str());
        if born.len() > 1 && !forgotten.contains(&one) && !dropped.contains(one.0) {
            findings.report(format!("{id} of {space} was created at {born:?}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::history::{Record, Stamp, build};

    fn found(records: &[Record], born: &[i64]) -> usize {
        let births = [(
            ("s".to_owned(), "a".to_owned()),
            born.iter().copied().collect(),
        )]
        .into();
        let ended = Ended {
            records,
            audit: Stamp(1_000),
            has_lost: false,
            repaired: BTreeSet::new(),
            births: &births,
        };
        let mut found = Vec::new();
        judge(
            &ended,
            &mut Findings::new("trial", Duration::ZERO, &mut found),
        );
        found.len()
    }

    #[test]
    fn only_who_was_forgotten_is_created_again() {
        let op = Op::Forget {
            id: "a".into(),
            purge: false,
        };
        let forgotten = build::unknown(0, 1, op);
        assert_eq!(found(&[], &[5]), 0);
        assert_eq!(found(&[], &[5, 6]), 1);
        assert_eq!(found(&[forgotten], &[5, 6]), 0);
    }
}
