//! `simulate scenario`.

use clap::Args;
use engram_simulation::scenario::{self, Scenario};

use super::pool;

#[derive(Args)]
pub struct Arguments {
    #[arg(value_name = "NAME", value_parser = parse_name)]
    scenario: &'static Scenario,
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    #[arg(long, default_value_t = 1)]
    first: u64,
    #[arg(long, default_value_t = 2)]
    jobs: usize,
}

fn parse_name(name: &str) -> Result<&'static Scenario, String> {
    let known = scenario::ALL.iter().find(|it| it.name == name);
    known.ok_or_else(|| {
        let names = Vec::from_iter(scenario::ALL.iter().map(|it| it.name));
        format!("one of {}", names.join(", "))
    })
}

pub fn run(arguments: &Arguments) -> bool {
    let (mut passed, mut failed) = (0, 0);
    pool::each(
        arguments.first..arguments.first.saturating_add(arguments.seeds),
        arguments.jobs,
        |seed| scenario::violations(arguments.scenario.run, seed),
        |done| {
            let violations = done.result.unwrap_or_else(|panic| vec![panic]);
            for violation in &violations {
                eprintln!("seed {}: {violation}", done.item);
            }
            match violations.is_empty() {
                true => passed += 1,
                false => failed += 1,
            }
            true
        },
    );
    println!(
        "{}: {passed} passed, {failed} failed",
        arguments.scenario.name
    );
    failed == 0
}
