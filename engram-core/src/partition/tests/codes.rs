//! A switch of codes changes no answer, and an answer without records is that of one with them.

use std::sync::Arc;

use super::support::*;
use crate::command::Op;
use crate::filter::Filter;
use crate::partition::{Partition, RecallQuery, Verify};
use crate::storage::{Batch, MemoryStorage};
use crate::types::IndexCodes;

fn filled() -> Driven {
    let mut driven = Driven::new();
    for number in 0..600_u16 {
        let hash = id(&number.to_string()).hash().0;
        let point = [0, 1, 2, 3].map(|at| f32::from(hash[at]) - 128.0);
        let mut memory = remember(&format!("m{number}"), Some(point));
        memory.confidence = unit(f64::from(number % 5) / 4.0);
        memory.labels.insert(format!("l{}", number % 50));
        driven.op(Op::Remember(memory));
    }
    driven.run_jobs();
    driven
}

fn query(filter: Option<&Filter>) -> RecallQuery<'_> {
    RecallQuery {
        filter,
        effort: 600,
        ..RecallQuery::new(&[9.0, -40.0, 3.0, 70.0], 5)
    }
}

#[test]
fn every_switch_keeps_the_answers_through_restarts_and_snapshots() {
    let mut driven = filled();
    let answer = |it: &Partition| it.nearest(&query(None)).unwrap();
    let expected = answer(&driven.partition);
    for (map_index, codes) in (1..).zip([3, 1, 3, 2, 0, 3].map(|it| CODES[it])) {
        driven.apply(set_codes(codes, map_index));
        for is_linked in [false, true] {
            assert_eq!(driven.partition.settled_codes(), is_linked.then_some(codes));
            assert_eq!(answer(&driven.partition), expected);
            driven.checkpoint();
            driven.reopen_checkpointed(Verify::AtOnce);
            assert_eq!(answer(&driven.partition), expected);

            let mut bytes = Vec::new();
            driven
                .partition
                .snapshot()
                .unwrap()
                .write_to(&mut bytes)
                .unwrap();
            let storage = Arc::new(MemoryStorage::new());
            let copy = Partition::install_among(
                storage,
                P,
                &mut &bytes[..],
                Batch::new(),
                (driven.options, &|_| None),
            );
            assert_eq!(answer(&copy.unwrap()), expected);
            driven.run_jobs();
        }
        driven.assert_scrubs();
    }
}

#[test]
fn a_switch_by_an_older_map_is_ignored() {
    let mut driven = filled();
    driven.apply(set_codes(IndexCodes::Int4, 9));
    driven.apply(set_codes(IndexCodes::Int8, 8));
    driven.run_jobs();
    assert_eq!(driven.partition.settled_codes(), Some(IndexCodes::Int4));
    assert!(!driven.partition.lacks_codes(IndexCodes::Int8, 8));
    assert!(driven.partition.lacks_codes(IndexCodes::Int8, 10));
}

#[test]
fn a_short_recall_declines_before_its_scan_if_it_could_not_rescore() {
    let (mut driven, filter) = (filled(), Filter::parse("label = 'l7'").unwrap());
    let is_short = |it: &Driven| {
        it.partition
            .recall_ids_within(&query(Some(&filter)), 25_000)
            .is_some()
    };
    assert!(is_short(&driven));
    driven.apply(set_codes(IndexCodes::Int4, 1));
    driven.run_jobs();
    assert!(!is_short(&driven));
}

#[test]
fn a_recall_of_ids_tells_what_the_records_do() {
    let (mut driven, filter) = (filled(), Filter::parse("label = 'l7'").unwrap());
    for (map_index, codes) in (1..).zip(CODES) {
        driven.apply(set_codes(codes, map_index));
        driven.run_jobs();
        driven.checkpoint();
        for query in [query(None), query(Some(&filter))] {
            let full = driven.partition.recall(&query).unwrap().hits;
            let full = full
                .iter()
                .map(|it| (it.memory.id.as_str(), it.distance, it.memory.confidence));
            let ids = driven.partition.recall_ids(&query).unwrap();
            assert!(
                full.eq(ids
                    .iter()
                    .map(|it| (it.id.as_str(), it.distance, it.confidence)))
            );
            let at_once = driven.partition.recall_ids_within(&query, usize::MAX);
            assert_eq!(at_once, query.filter.map(|_| ids));
        }
    }
}
