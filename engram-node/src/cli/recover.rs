//! `engram cluster recover`: makes a working cluster of the nodes that are left after the loss of a majority.

use std::path::PathBuf;

use clap::{ArgMatches, Args, FromArgMatches as _};
use engram_cluster::control::NodeRecord;
use engram_cluster::repair::recover::{
    Fate, InDoubt, PartitionReport, Recovery, RecoveryFailure, RecoveryReport,
};
use engram_cluster::seams::Seams;
use engram_core::storage::StorageError;
use engram_seams::time::timestamp;
use serde_json::{Value, json};

use super::failure::{Exit, Failure};
use super::output::{Output, table};
use super::repair::store_settings;
use super::text::escape;

const PARENT: &str = "cluster";
const NAME: &str = "recover";

/// Make a new cluster of the nodes that are left after a majority is lost for good
///
/// Stop the survivors first. Without --yes, this only shows what survives and what may be lost. The nodes that are not
/// named can never join the new cluster. Writes that only they had are lost, even acknowledged ones.
#[derive(Debug, Args)]
pub(super) struct RecoverArgs {
    /// The data directory of a survivor; repeat it for each one
    #[arg(long, required = true, value_name = "DIR")]
    data_dir: Vec<PathBuf>,
    /// Change the directories. This cannot be undone
    #[arg(long)]
    yes: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

/// The other subcommands of `cluster` are clients, and their crate has no storage.
pub(super) fn add_to(engram: clap::Command) -> clap::Command {
    engram.mut_subcommand(PARENT, |it| {
        it.subcommand(RecoverArgs::augment_args(clap::Command::new(NAME)))
    })
}

pub(super) fn parse(matches: &ArgMatches) -> Option<Result<RecoverArgs, clap::Error>> {
    let matches = matches
        .subcommand_matches(PARENT)?
        .subcommand_matches(NAME)?;
    Some(RecoverArgs::from_arg_matches(matches))
}

pub(super) fn run(args: &RecoverArgs, seams: &Seams) -> Result<Exit, Failure> {
    let recovery =
        Recovery::plan(seams, &args.data_dir, store_settings()).map_err(|it| failure(&it))?;
    let report = recovery.report.clone();
    let applies = args.yes && !report.lost_nodes.is_empty();
    if applies {
        recovery.apply(&*seams.disk).map_err(|it| failure(&it))?;
    }
    let nodes = |all: &[NodeRecord]| {
        Vec::from_iter(
            all.iter()
                .map(|it| json!({ "node": it.id.0, "peer_address": it.peer_address })),
        )
    };
    let value = json!({
        "applied": applies,
        "old_cluster": report.old_cluster.to_string(),
        "new_cluster": applies.then(|| report.new_cluster.to_string()),
        "survivors": nodes(&report.survivors),
        "lost_nodes": nodes(&report.lost_nodes),
        "partitions": Vec::from_iter(report.partitions.iter().map(partition_json)),
        "transactions": Vec::from_iter(report.transactions.iter().map(transaction_json)),
    });
    args.output
        .print(&value, || text(&report, applies))
        .map(|()| Exit::Ok)
}

fn failure(error: &RecoveryFailure) -> Failure {
    let next = match error {
        RecoveryFailure::NoMember(_) => "the --data-dir that engram start was given",
        RecoveryFailure::Strangers(..)
        | RecoveryFailure::Twice(..)
        | RecoveryFailure::Unlisted(_) => {
            "name each survivor of one cluster once, and no other directory"
        }
        RecoveryFailure::NoMap => {
            "engram start with an empty --data-dir, and engram restore a backup"
        }
        RecoveryFailure::LaterRelease => "the engram that the nodes ran",
        RecoveryFailure::Storage {
            source: StorageError::Corrupt { .. },
            ..
        } => "engram repair --data-dir for that directory, then this command again",
        RecoveryFailure::Storage { .. } | RecoveryFailure::Io { .. } => {
            "stop the node, check free space and permissions, and run this command again with the same directories"
        }
    };
    Failure::usage(error.to_string(), next)
}

fn state(partition: &PartitionReport) -> &'static str {
    match (partition.kept, partition.is_whole) {
        (None, _) => "lost",
        (Some(_), true) => "whole",
        (Some(_), false) => "may-lack-writes",
    }
}

fn fate(transaction: &InDoubt) -> &'static str {
    match transaction.fate {
        Fate::RolledBack => "rolled-back",
        Fate::Partial => "partial",
    }
}

fn partition_json(it: &PartitionReport) -> Value {
    json!({
        "space": it.space,
        "partition": it.partition.0,
        "state": state(it),
        "node": it.kept.map(|it| it.0.0),
        "kept_index": it.kept.map(|it| it.1),
        "last_write_millis": it.written_millis,
    })
}

fn transaction_json(it: &InDoubt) -> Value {
    json!({
        "id": it.id.to_string(),
        "space": it.space,
        "millis": it.millis,
        "fate": fate(it),
        "missing_in": Vec::from_iter(it.missing.iter().map(|it| it.0)),
    })
}

fn explanation(word: &str) -> &'static str {
    match word {
        "lost" => {
            "no survivor has this partition, so it begins empty. Restore its space from a backup."
        }
        "whole" => "the survivors have every acknowledged write.",
        "may-lack-writes" => {
            "writes after the last one shown may have reached only the lost nodes."
        }
        "rolled-back" => {
            "its decision is lost, so it is rolled back, even if its client was told that it committed."
        }
        _ => {
            "it committed, but the partitions shown have lost their part. Check and correct what it wrote."
        }
    }
}

fn text(report: &RecoveryReport, is_applied: bool) -> String {
    if report.lost_nodes.is_empty() {
        return "These are all nodes of the cluster, so it needs no recovery. Start them.".into();
    }
    let nodes = |all: &[NodeRecord]| {
        let named = all
            .iter()
            .map(|it| format!("{} ({})", it.id, escape(&it.peer_address)));
        Vec::from_iter(named).join(", ")
    };
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    let rows = report.partitions.iter().map(|it| {
        vec![
            escape(&it.space).into_owned(),
            it.partition.to_string(),
            or_dash(it.kept.map(|it| it.0.to_string())),
            or_dash(it.written_millis.map(timestamp)),
            state(it).to_owned(),
        ]
    });
    let mut parts = vec![
        format!(
            "Surviving nodes: {}\nLost nodes: {}",
            nodes(&report.survivors),
            nodes(&report.lost_nodes)
        ),
        table(
            &["SPACE", ">PARTITION", ">FROM NODE", "LAST WRITE", "STATE"],
            rows,
        ),
    ];
    if !report.transactions.is_empty() {
        let rows = report.transactions.iter().map(|it| {
            let missing = Vec::from_iter(it.missing.iter().map(ToString::to_string));
            vec![
                it.id.to_string(),
                escape(&it.space).into_owned(),
                timestamp(it.millis),
                missing.join(" "),
                fate(it).to_owned(),
            ]
        });
        parts.push(table(
            &["TRANSACTION", "SPACE", "TIME", "MISSING IN", "FATE"],
            rows,
        ));
    }
    let words = (report.partitions.iter().map(state)).chain(report.transactions.iter().map(fate));
    let words = std::collections::BTreeSet::from_iter(words).into_iter();
    parts.push(Vec::from_iter(words.map(|it| format!("{it}: {}", explanation(it)))).join("\n"));
    parts.push(match is_applied {
        true => format!(
            "Recovered as cluster {}. Start the survivors, then add empty nodes with --join.",
            report.new_cluster
        ),
        false => "Nothing was changed. If the lost nodes are gone for good, run this command again with --yes.".into(),
    });
    parts.retain(|it| !it.is_empty());
    parts.join("\n\n")
}
