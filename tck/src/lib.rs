//! Runs openCypher's Technology Compatibility Kit (TCK) against a [`Database`].
//!
//! `scripts/test-tck.sh` downloads the TCK, and names its directory in `ENGRAM_TCK`.

mod database;
mod datum;
mod feature;
#[cfg(test)]
mod memory;
mod notation;
mod procedure;
mod report;
mod scenario;
mod side_effects;
#[cfg(test)]
mod tests;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::{fs, io};

pub use database::{Database, Failure, Table};
pub use datum::{Datum, Node, Relationship};
pub use procedure::{MockProcedures, Procedure};
pub use report::Report;

use crate::feature::Scenario;

/// The scenarios of openCypher 2024.3, with each example of an outline counted.
pub const SCENARIOS: usize = 3897;

/// Runs the scenarios of the TCK in `directory` whose name contains one of `filters`, or all of them
/// if there is no filter. A name looks like `Match1[7]#2 Fail when ..`.
pub fn run(
    directory: &Path,
    filters: &[String],
    database: &mut dyn Database,
) -> io::Result<Report> {
    let mut scenarios = Vec::new();
    read_features(&directory.join("features"), &mut scenarios)?;
    if scenarios.len() != SCENARIOS {
        let (count, directory) = (scenarios.len(), directory.display());
        let message = format!("{directory} has {count} scenarios, not the {SCENARIOS} of 2024.3");
        return Err(io::Error::other(message));
    }
    let mut report = Report::new(include_str!("../known-failures.txt"));
    for scenario in &scenarios {
        let name = scenario.name();
        if filters.is_empty() || filters.iter().any(|filter| name.contains(filter)) {
            record(scenario, directory, database, &mut report);
        }
    }
    Ok(report)
}

fn record(scenario: &Scenario, tck: &Path, database: &mut dyn Database, report: &mut Report) {
    let attempt = AssertUnwindSafe(|| scenario::run(scenario, tck, database));
    let result = catch_unwind(attempt).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(format!("panicked: {}", text.unwrap_or_default()))
    });
    report.record(scenario, result);
}

fn read_features(directory: &Path, scenarios: &mut Vec<Scenario>) -> io::Result<()> {
    let entries = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if let Some(feature) = name.strip_suffix(".feature") {
            scenarios.extend(feature::parse(feature, &fs::read_to_string(&path)?));
        } else if path.is_dir() {
            read_features(&path, scenarios)?;
        }
    }
    Ok(())
}
