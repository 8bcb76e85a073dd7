//! `exact` spreads whose nodes die: the others end, and the answer says what it lacks.

use proptest::prelude::*;

use super::super::{INJECTED_MAX, SpreadParameters};
use super::cluster::{Bug, Faults, layout, plan, run};
use super::graph::{Graph, graphs, parameters, seeds};
use super::truth;
use crate::cases::cases;

const LAYOUTS: [(u32, u64); 6] = [(1, 1), (2, 2), (3, 3), (8, 3), (8, 8), (32, 5)];

fn check(
    graph: &Graph,
    rules: &SpreadParameters,
    seeds: &[(usize, u64)],
    layout_of: usize,
    schedule: u64,
) -> Result<(), String> {
    let (partitions, nodes) = LAYOUTS[layout_of];
    let plan = plan(layout(partitions, nodes), rules.clone(), seeds);
    let faults = Faults {
        deaths: 1 + schedule as usize % 2,
        gives_up: schedule.is_multiple_of(3),
    };
    let finished = run(graph, plan, schedule, (Bug::None, faults))?;
    let accounting = &finished.accounting;
    if accounting.bound.is_none() {
        return Ok(());
    }
    let truth = truth::truth(graph, rules, seeds);
    truth::check(graph, &layout(partitions, nodes), &truth, &finished)?;
    if accounting.missing.is_empty() {
        let lacks = accounting
            .bound
            .as_ref()
            .is_none_or(|bound| bound.total > 0);
        let same = finished.outcome.activated.len() == truth.len();
        if lacks || !same {
            return Err("nothing is missing, and yet it is not the truth".into());
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(cases(1_500))]

    /// Linear rules: with a bound that holds.
    #[test]
    fn the_bound_holds_when_nodes_die(
        graph in graphs(), rules in parameters(), seeds in seeds(), layout in 0..LAYOUTS.len(), schedule in any::<u64>(),
    ) {
        let rules = SpreadParameters {
            hops: rules.hops,
            decay: rules.decay,
            relations: rules.relations,
            relation_factors: rules.relation_factors,
            limit: usize::MAX,
            ..SpreadParameters::default()
        };
        let each = INJECTED_MAX / 8;
        let seeds: Vec<_> = seeds.into_iter().map(|(seed, amount)| (seed, amount.min(each))).collect();
        check(&graph, &rules, &seeds, layout, schedule).map_err(TestCaseError::fail)?;
    }

    /// Any rules: it ends, and gives no bound where it cannot.
    #[test]
    fn whatever_the_rules_it_ends(
        graph in graphs(), rules in parameters(), seeds in seeds(), layout in 0..LAYOUTS.len(), schedule in any::<u64>(),
    ) {
        let (partitions, nodes) = LAYOUTS[layout];
        let plan = plan(super::cluster::layout(partitions, nodes), rules, &seeds);
        let faults = Faults { deaths: 2, gives_up: schedule.is_multiple_of(2) };
        let finished = run(&graph, plan, schedule, (Bug::None, faults));
        prop_assert!(finished.is_ok(), "{finished:?}");
    }
}
