//! Warnings of options that have no effect on the files at hand.

use engram_import_export::bulk::load::{IN_FLIGHT_DEFAULT, OnError};
use engram_import_export::formats::records::Kind;
use engram_import_export::import::inputs::Inputs;

use super::ImportArgs;
use crate::commands::space::MetricArg;
use crate::terminal::failure::Failure;

pub(super) fn for_records(args: &ImportArgs, inputs: &Inputs) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    let unused = args.reading.without_effect(&inputs.readings);
    if !unused.is_empty() && !inputs.is_empty()? {
        warnings.extend(warning(unused, "on files of this format or kind"));
    }
    if !inputs.has(Kind::Edges) {
        let options = [
            ("--require-ends", args.require_ends),
            ("--create-ends", args.create_ends),
            ("--equal-rows", args.equal_rows.is_some()),
        ];
        warnings.extend(warning(given(&options), "without associations"));
    }
    if !args.create && !args.dry_run {
        warnings.extend(warning(shape(args), "without --create"));
    }
    warnings.extend(warning(server(args), "without --from URL"));
    Ok(warnings)
}

pub(super) fn for_database(args: &ImportArgs) -> Vec<String> {
    let mut unused = given(&[
        ("--keep-times", args.keep_times),
        ("--require-ends", args.require_ends),
        ("--create-ends", args.create_ends),
        ("--column", args.reading.unused_column(&[]).is_some()),
    ]);
    unused.extend(args.reading.without_effect(&[]));
    let mut warnings = Vec::from_iter(warning(unused, "on a copy of a database"));
    if !args.create && !args.dry_run {
        warnings.extend(warning(shape(args), "without --create"));
    }
    warnings
}

/// The options that contradict what an export says of its space and its records.
pub(super) fn against_export(args: &ImportArgs) -> Vec<&'static str> {
    let mut options = shape(args);
    options.retain(|it| *it != "--replicas");
    options.extend(given(&[("--dimension", args.dimension.is_some())]));
    options
}

fn server(args: &ImportArgs) -> Vec<&'static str> {
    given(&[
        ("--from-user", args.from_user.is_some()),
        ("--from-database", args.from_database.is_some()),
        ("--from-ca", args.from_ca.is_some()),
    ])
}

pub(super) fn for_diff(args: &ImportArgs) -> Option<String> {
    let mut unused = given(&[
        ("--replace", args.replace),
        ("--equal-rows", args.equal_rows.is_some()),
        ("--on-error", args.on_error != OnError::default()),
        ("--report", args.report.is_some()),
        ("--in-flight", args.in_flight != IN_FLIGHT_DEFAULT),
    ]);
    unused.extend(shape(args));
    unused.extend(args.reading.without_effect(&[]));
    warning(unused, "on a diff")
}

fn shape(args: &ImportArgs) -> Vec<&'static str> {
    let shape = &args.shape;
    given(&[
        ("--metric", shape.metric != MetricArg::default()),
        ("--partitions", shape.partitions != 1),
        ("--replicas", shape.replicas != 0),
        ("--embedding-model", !shape.embedding_model.is_empty()),
    ])
}

fn given(options: &[(&'static str, bool)]) -> Vec<&'static str> {
    options.iter().filter(|it| it.1).map(|it| it.0).collect()
}

fn warning(options: impl IntoIterator<Item = &'static str>, when: &str) -> Option<String> {
    let options = Vec::from_iter(options);
    let verb = if options.len() == 1 { "has" } else { "have" };
    (!options.is_empty()).then(|| format!("{} {verb} no effect {when}", options.join(", ")))
}
