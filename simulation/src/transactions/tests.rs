use std::collections::BTreeMap;

use engram_serializability::Shape;

use super::*;
use crate::thread::on_own_thread;

fn of(seed: u64) -> Report {
    crate::run::warm_up();
    on_own_thread(seed, move || run(seed))
}

/// Returns how often each outcome occurred.
fn check_seeds(seeds: std::ops::Range<u64>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::<String, usize>::new();
    let mut count = |what: &str, more| *counts.entry(what.to_owned()).or_default() += more;
    for seed in seeds {
        let report = of(seed);
        assert!(
            report.violations.is_empty(),
            "seed {seed}: {:#?}",
            report.violations
        );
        println!("seed {seed}: {} transactions", report.history.len());
        for record in &report.history {
            match &record.outcome {
                Outcome::Committed(..) => count("committed", 1),
                Outcome::Refused(code) => count(code, 1),
                Outcome::Unknown => count("unknown", 1),
            }
        }
        for (shape, values) in &report.verdict.appended {
            count(&format!("{shape:?}"), *values);
        }
        count("totals", report.verdict.totals);
        count("recovered", report.verdict.recovered);
    }
    println!("{counts:?}");
    // Runs without these would prove nothing.
    let shapes = Shape::ALL.map(|it| format!("{it:?}"));
    let shapes = shapes.iter().map(String::as_str);
    for what in shapes.chain(["totals", "TRANSACTION_CONFLICT"]) {
        assert!(counts.get(what) > Some(&0), "no {what} in {counts:?}");
    }
    counts
}

#[test]
fn transactions_are_serializable_under_faults() {
    check_seeds(0..1);
}

#[test]
#[ignore = "long: part of make test-long"]
fn transactions_are_serializable_in_three_hundred_runs() {
    // A failure names its seed, and the run can go on from there.
    let first = std::env::var("ENGRAM_FIRST_SEED").map_or(0, |it| it.parse().unwrap());
    let counts = check_seeds(first..300);
    assert!(0 < counts["recovered"] && counts["recovered"] < counts["unknown"]);
}

#[test]
#[ignore = "long: part of make test-long"]
fn a_seed_decides_a_history() {
    assert_eq!(of(3).history, of(3).history);
    assert_ne!(of(3).history, of(4).history);
}

#[cfg(feature = "planted")]
#[test]
fn planted_bugs_are_found() {
    const SEEDS: u64 = 20;
    crate::run::warm_up();
    for (bug, anomaly) in [
        ("commit-ignores-versions", "lost update"),
        ("commit-ignores-lookups", "write skew"),
    ] {
        let found = (0..SEEDS).find_map(|seed| {
            // A bug is active only in the thread that activates it.
            let report = on_own_thread(seed, move || {
                let _active = engram_core::planted::activate(bug).expect("it is registered");
                run(seed)
            });
            let mut violations = report.violations.into_iter();
            Some((seed, violations.find(|it| it.starts_with(anomaly))?))
        });
        let (seed, what) = found.unwrap_or_else(|| panic!("{bug} was not found"));
        println!("{bug}: seed {seed}: {what}");
    }
}
