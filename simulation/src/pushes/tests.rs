use super::*;

fn of(seed: u64) -> Report {
    run(Setup::of(seed))
}

fn check(seeds: std::ops::Range<u64>) {
    let reports: Vec<Report> = seeds.map(of).collect();
    for (seed, report) in reports.iter().enumerate() {
        assert!(report.violations.is_empty(), "seed {seed}: {report:#?}");
    }
    let sum = |count: fn(&Report) -> usize| reports.iter().map(count).sum::<usize>();
    // Without these it would prove nothing.
    assert!(sum(|it| it.lost) > 0 && sum(|it| it.doubled) > 0 && sum(|it| it.deaths) > 0);
    assert!(sum(|it| it.given_up) > 0 && sum(|it| it.uncertain) > 0);
}

#[test]
fn answers_that_lack_something_say_how_much() {
    check(0..20);
}

#[test]
#[ignore = "long: part of make test-long"]
fn answers_say_how_much_in_five_thousand_runs() {
    check(0..5_000);
}

#[test]
fn a_seed_decides_a_run() {
    assert_eq!(of(3), of(3));
    assert_ne!(of(3), of(4));
}

/// Bugs of production code that this world is expected to find.
#[cfg(feature = "planted")]
#[test]
fn planted_bugs_are_found() {
    let broken = |seed| of(seed).violations.into_iter().next();
    let names = [
        "rank-without-its-partition",
        "spread-bound-of-one-hop",
        "spread-frame-doubled",
    ];
    crate::hunt::each_is_found(&names, 20, broken);
}
