//! `engram repair`: salvages the data directory of a stopped node.

use std::path::{Path, PathBuf};

use clap::Args;
use engram_cluster::repair::{GroupReport, Outcome, Repair, RepairFailure, Report};
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use engram_core::types::GroupId;
use serde_json::{Value, json};

use super::failure::{Exit, Failure};
use super::output::{Output, table};

/// Memory and file descriptors of each store that a repair or a recovery has open.
const STORE_MEMORY_BYTES: usize = 128 << 20;
const STORE_DESCRIPTORS: usize = 100;

#[derive(Debug, Args)]
#[non_exhaustive]
pub struct RepairArgs {
    /// The node's data directory
    #[arg(long, env = "ENGRAM_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Replace the store with the salvaged one, keeping the original
    #[arg(long)]
    pub apply: bool,
    /// Only report what a repair would do (the default)
    #[arg(long, conflicts_with = "apply")]
    pub dry_run: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

pub(super) fn store_settings() -> RocksOptions {
    RocksOptions::from_budgets(STORE_MEMORY_BYTES, STORE_DESCRIPTORS)
}

pub fn run(args: &RepairArgs, seams: &Seams) -> Result<Exit, Failure> {
    let repair = Repair::plan(&*seams.disk, &args.data_dir, store_settings());
    let repair = repair.map_err(|error| failure(&error))?;
    let report = repair.report.clone();
    let applies = args.apply && report.needs_repair();
    let originals = applies.then(|| repair.apply(&*seams.disk)).transpose();
    let originals = originals.map_err(|error| failure(&error))?;
    let value = json!({
        "needs_repair": report.needs_repair(),
        "applied": applies,
        "originals": originals.as_ref().map(|path| path.display().to_string()),
        "findings": report.findings,
        "tail_lost": report.is_tail_lost,
        "may_split_transactions": report.may_split_transactions(),
        "groups": report.groups.iter().map(group_json).collect::<Vec<_>>(),
    });
    let text = || text(&report, originals.as_deref());
    args.output.print(&value, text).map(|()| Exit::Ok)
}

fn failure(error: &RepairFailure) -> Failure {
    let next = match error {
        RepairFailure::NoStore(_) => "the --data-dir that engram start was given",
        RepairFailure::Unsalvageable(_) => {
            "engram start with an empty --data-dir; then --join a cluster, or engram restore a backup"
        }
        RepairFailure::Storage(_) | RepairFailure::Io(_) => {
            "stop the node, check free space and permissions, and run engram repair again"
        }
    };
    Failure::usage(error.to_string(), next)
}

fn group_json(group: &GroupReport) -> Value {
    let partitions = group.partitions.iter();
    let partitions = partitions.map(|(space, id)| json!({ "space": space, "partition": id.0 }));
    json!({
        "group": group.group.0,
        "partitions": partitions.collect::<Vec<_>>(),
        "kept_index": group.kept_index,
        "lost_entries": group.lost_entries,
        "outcome": group.outcome.name(),
    })
}

fn row(group: &GroupReport, is_tail_lost: bool) -> Vec<String> {
    let partitions = group.partitions.iter();
    let partitions = partitions.map(|(space, id)| format!("{}/{id}", space.escape_debug()));
    vec![
        group.group.to_string(),
        match group.group {
            GroupId::CONTROL => "cluster map".to_owned(),
            _ => partitions.collect::<Vec<_>>().join(" "),
        },
        group.kept_index.map_or("-".into(), |it| it.to_string()),
        match (group.lost_entries, is_tail_lost) {
            (0, true) => "unknown".to_owned(),
            (count, true) => format!("{count} or more"),
            (count, false) => count.to_string(),
        },
        group.outcome.name().to_owned(),
    ]
}

fn explanation(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Fenced => {
            "other replicas restore the lost entries. This one does not vote until then."
        }
        Outcome::Reset => {
            "the replica starts empty and is restored by the others. It does not vote until then."
        }
        Outcome::Continues => {
            "no other voter is known, so lost entries are gone for good. If the group does have \
             other voters, replace this node instead."
        }
        Outcome::Incomplete => {
            "records are missing, and no other voter is known. Export what is readable, then drop \
             the space and import it again or restore a backup."
        }
        Outcome::Removed => "all data of the group is lost. Restore its spaces from a backup.",
    }
}

fn text(report: &Report, originals: Option<&Path>) -> String {
    if !report.needs_repair() {
        return "The store needs no repair. Nothing was changed.".into();
    }
    let findings = report.findings.iter();
    let mut lines: Vec<String> = findings.map(|it| format!("Damage: {it}")).collect();
    let headings = [
        ">GROUP",
        "HOLDS",
        ">KEPT TO ENTRY",
        ">LOST ENTRIES",
        "OUTCOME",
    ];
    let rows = report.groups.iter().map(|it| row(it, report.is_tail_lost));
    let rows = table(&headings, rows);
    lines.push(format!("\n{rows}\n"));
    for group in &report.groups {
        let line = format!("{}: {}", group.outcome.name(), explanation(group.outcome));
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    if report.is_tail_lost {
        lines.push(
            "The end of the log is lost: the newest acknowledged writes may be missing from this node."
                .into(),
        );
    }
    if report.may_split_transactions() {
        lines.push(
            "In a space of several partitions, a recent transaction may now be applied only in part. \
             Check the newest writes, or restore a backup."
                .into(),
        );
    }
    lines.push(
        "An entry holds one or more writes. The counts are lower bounds: damage at the very end of a log \
         leaves no trace of the entries it destroyed.\n"
            .into(),
    );
    lines.push(match originals {
        Some(path) => format!(
            "Repaired. The original files are in {}. Start the node, then run engram verify.",
            path.display()
        ),
        None => {
            "Dry run: nothing was changed. To repair, run this command again with --apply.".into()
        }
    });
    lines.join("\n")
}
