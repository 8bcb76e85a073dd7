//! The index against a plain search.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;

use super::{GraphPage, ReachIndex};
use crate::cases::cases;
use crate::types::MemoryHash;

fn hash(number: usize) -> MemoryHash {
    MemoryHash::of(&number.to_string())
}

fn index_of(memories: usize, edges: &[(usize, usize)]) -> ReachIndex {
    ReachIndex::build(vec![GraphPage {
        memories: (0..memories).map(hash).collect(),
        edges: edges
            .iter()
            .map(|(from, to)| (hash(*from), hash(*to)))
            .collect(),
        next: None,
    }])
}

proptest! {
    #![proptest_config(cases(24))]

    /// Some edges lead to no memory. There are more components than landmarks and than bits of a filter.
    #[test]
    fn it_agrees_with_a_search_on_every_pair(edges in vec((0..300_usize, 0..310_usize), 0..700)) {
        let index = index_of(300, &edges);
        let components = Vec::from_iter((0..300).map(|it| index.find(hash(it)).expect("a memory")));
        let sorted = BTreeSet::from_iter(edges.into_iter().filter(|(_, to)| *to < 300));
        for from in 0..300 {
            let (mut open, mut reached) = (vec![from], BTreeSet::from([from]));
            while let Some(next) = open.pop() {
                let targets = sorted.range((next, 0)..(next + 1, 0)).map(|(_, to)| *to);
                open.extend(targets.filter(|to| reached.insert(*to)));
            }
            for to in 0..300 {
                prop_assert_eq!(index.reaches(components[from], components[to]), reached.contains(&to));
            }
        }
        prop_assert_eq!(index.find(hash(305)), None);
    }
}

#[test]
fn a_long_chain_and_an_empty_graph_are_indexed() {
    let index = index_of(
        100_001,
        &Vec::from_iter((0..100_000).map(|it| (it, it + 1))),
    );
    let [first, last] = [0, 100_000].map(|it| index.find(hash(it)).expect("a memory"));
    assert!(index.reaches(first, last) && !index.reaches(last, first));
    assert_eq!(index_of(0, &[]).find(hash(0)), None);
}
