//! The results of a run, held against the list of known failures.

use std::collections::BTreeMap;
use std::fmt;

use crate::feature::Scenario;
use crate::scenario::Pass;

#[derive(Debug, Default)]
pub struct Report {
    /// Reasons, by the id of the scenario.
    known_failures: BTreeMap<&'static str, &'static str>,
    results: Tally,
    errors: Tally,
    /// Expected errors of the right type, but with another detail code.
    other_codes: usize,
    /// Failures that are not known, and known failures that passed.
    surprises: usize,
    lines: Vec<String>,
}

#[derive(Debug, Default)]
struct Tally {
    passed: usize,
    total: usize,
}

impl Report {
    pub(crate) fn new(known_failures: &'static str) -> Self {
        let entries = known_failures.lines().filter(|line| !line.starts_with('#'));
        Self {
            known_failures: entries.filter_map(|line| line.split_once(": ")).collect(),
            ..Self::default()
        }
    }

    pub(crate) fn record(&mut self, scenario: &Scenario, result: Result<Pass, String>) {
        let tally = if scenario.expects_error() {
            &mut self.errors
        } else {
            &mut self.results
        };
        tally.total += 1;
        tally.passed += usize::from(result.is_ok());
        let known = self.known_failures.get(scenario.id.as_str());
        self.surprises += usize::from(result.is_ok() == known.is_some());
        let (heading, text) = match (result, known) {
            (Ok(Pass { other_code: None }), None) => return,
            (
                Ok(Pass {
                    other_code: Some(difference),
                }),
                None,
            ) => {
                self.other_codes += 1;
                ("OTHER CODE", difference)
            }
            (Ok(_), Some(_)) => ("PASSED", "remove it from tck/known-failures.txt".to_owned()),
            (Err(_), Some(reason)) => ("KNOWN FAILURE", (*reason).to_owned()),
            (Err(reason), None) => ("FAILED", reason),
        };
        self.lines
            .push(format!("{heading} {}\n    {text}", scenario.name()));
    }

    pub fn passed(&self) -> usize {
        self.results.passed + self.errors.passed
    }

    pub fn total(&self) -> usize {
        self.results.total + self.errors.total
    }

    /// Whether any scenario ran, and exactly the known failures failed.
    pub fn is_success(&self) -> bool {
        self.total() > 0 && self.surprises == 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{line}")?;
        }
        let Self {
            results, errors, ..
        } = self;
        writeln!(
            f,
            "Scenarios that expect a result: {} of {} pass",
            results.passed, results.total
        )?;
        writeln!(
            f,
            "Scenarios that expect an error: {} of {} raise its type, {} also with its detail code",
            errors.passed,
            errors.total,
            errors.passed - self.other_codes
        )?;
        let (passed, total, surprises) = (self.passed(), self.total(), self.surprises);
        write!(
            f,
            "In all: {passed} of {total} pass; {surprises} differ from tck/known-failures.txt"
        )
    }
}
