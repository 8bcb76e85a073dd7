//! What an import says when it has ended.

use engram_import_export::bulk::colocate::Colocated;
use engram_import_export::bulk::load::{Findings, Loaded};
use engram_import_export::bulk::rejects::Rejects;
use serde_json::json;

use super::ImportArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::Failure;
use crate::terminal::output::Output;
use crate::terminal::progress::{counted, rate, thousands};
use crate::terminal::text::escape;

/// Printed as they arise, and listed in the JSON of the summary.
pub(super) struct Warnings {
    output: Output,
    pub all: Vec<String>,
}

impl Warnings {
    pub fn new(output: Output) -> Self {
        let all = Vec::new();
        Self { output, all }
    }

    pub fn add(&mut self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            self.output.warn(&warning);
            self.all.push(warning);
        }
    }
}

/// What an import has done.
#[derive(Default)]
pub(super) struct Summary {
    /// Whether it had files of memories, and of associations.
    pub kinds: [bool; 2],
    pub loaded: Loaded,
    pub findings: Findings,
    /// The records of associations that were left out, if they were compared with the space.
    pub edges_present: Option<u64>,
    pub colocated: Option<Colocated>,
}

fn counts(summary: &Summary) -> Vec<String> {
    let (loaded, [has_memories, has_edges]) = (&summary.loaded, summary.kinds);
    // Created ends have a line of their own, and their time is that of the associations.
    let memories = loaded.memories - summary.findings.ends_created;
    let parts = [
        ("memories", has_memories, memories, loaded.memories_time),
        ("associations", has_edges, loaded.edges, loaded.edges_time),
    ];
    let asked = parts.into_iter().filter(|(_, asked, ..)| *asked);
    let mut lines = Vec::from_iter(asked.map(|(what, _, count, time)| {
        let (seconds, rate) = (time.as_secs_f64(), rate(count, time));
        format!("{} {what} in {seconds:.1} s ({rate})", thousands(count))
    }));
    if let Some(count @ 1..) = summary.edges_present {
        let count = counted(count, "association was", "associations were");
        lines.push(format!(
            "{count} in the space already, with the same properties"
        ));
    }
    lines
}

fn warn_of_gaps(args: &ImportArgs, findings: &Findings, warnings: &mut Warnings) {
    // An export may well have gaps and empty files.
    if args.from.is_none() {
        warnings.add(findings.gaps.warnings());
        // An empty input is often a failed command before the pipe.
        for file in &findings.empty_files {
            warnings.output.warn(&format!("{file} has no records"));
        }
    }
    if findings.untimed > 0 {
        let count = counted(findings.untimed, "record has", "records have");
        warnings.add([format!(
            "{count} no timestamp that --keep-times could keep, so it is the current time"
        )]);
    }
}

pub(super) fn report(
    args: &ImportArgs,
    client_args: &ClientArgs,
    summary: &Summary,
    mut warnings: Warnings,
    rejects: &Rejects,
) -> Result<(), Failure> {
    let (loaded, findings, colocated) = (
        &summary.loaded,
        &summary.findings,
        summary.colocated.as_ref(),
    );
    warn_of_gaps(args, findings, &mut warnings);
    warn_of_unsearched(args, client_args, findings);
    let mut value = json!({
        "memories": loaded.memories,
        "memories_seconds": loaded.memories_time.as_secs_f64(),
        "edges": loaded.edges,
        "edges_seconds": loaded.edges_time.as_secs_f64(),
    });
    if let Some(count) = summary.edges_present {
        value["edges_present"] = json!(count);
    }
    value["warnings"] = json!(warnings.all);
    let is_checked = findings.ends.unchecked.is_none();
    value["space"] = json!(args.space);
    value["rejected"] = json!(rejects.count());
    value["report"] = json!((rejects.count() > 0).then(|| rejects.path().to_string_lossy()));
    value["colocated"] = json!(colocated);
    value["ends_checked"] = json!(is_checked);
    value["edges_with_missing_end"] = json!(is_checked.then_some(findings.ends.count));
    value["first_missing_end"] = json!(findings.ends.first);
    value["empty_files"] = json!(findings.empty_files);
    if findings.truncated > 0 {
        value["truncated"] = json!(findings.truncated);
    }
    value["present"] = json!(findings.present);
    value["timestamps_ignored"] = json!(findings.dropped_times);
    value["ends_created"] = json!(findings.ends_created);
    let mut lines = counts(summary);
    lines.extend(remarks(args, findings));
    lines.push(refusals(rejects));
    lines.extend(colocated.map(placement));
    client_args.output.print(&value, || lines.join("\n"))
}

fn remarks(args: &ImportArgs, findings: &Findings) -> Vec<String> {
    let mut lines = Vec::new();
    if findings.ends_created > 0 {
        let count = counted(
            findings.ends_created,
            "empty memory was",
            "empty memories were",
        );
        lines.push(format!("{count} created for the ends of associations"));
    }
    if let Some(first) = &findings.ends.first {
        let count = counted(findings.ends.count, "association has", "associations have");
        let effect = match args.require_ends {
            true => "rejected",
            false => "stored, but hidden until the memory exists; --require-ends rejects these",
        };
        let (file, line, id) = (escape(&first.file), first.line, escape(&first.id));
        lines.push(format!("{count} a missing end ({effect})"));
        lines.push(format!(
            "the first: {file}, line {line}: memory \"{id}\" does not exist"
        ));
    }
    if let Some(cause) = &findings.ends.unchecked {
        lines.push(format!(
            "not all associations were checked for missing ends: {}",
            escape(cause)
        ));
    }
    if findings.present > 0 {
        let count = counted(findings.present, "record was", "records were");
        lines.push(format!(
            "{count} not stored: the space already has that memory or association"
        ));
    }
    if findings.dropped_times > 0 {
        lines.push(format!(
            "the timestamps of {} were replaced by the current time; --keep-times or --from DIR keeps them",
            counted(findings.dropped_times, "record", "records"),
        ));
    }
    lines
}

fn placement(colocated: &Colocated) -> String {
    let all = colocated.associations.max(1) as f64;
    let share = |crossing: u64| crossing as f64 * 100.0 / all;
    format!(
        "{:.1} % of the associations cross partitions ({:.1} % without --colocate); the largest partition has {:.2} times the mean number of memories\nold and new ids: {}",
        share(colocated.crossing),
        share(colocated.crossing_by_hash),
        colocated.fullest,
        escape(&colocated.mapping.to_string_lossy()),
    )
}

pub(super) fn refusals(rejects: &Rejects) -> String {
    let Some(first) = rejects.first() else {
        return "nothing was refused".to_owned();
    };
    let count = counted(rejects.count(), "line was", "lines were");
    let report = rejects.path().to_string_lossy();
    let (file, line, reason) = (escape(&first.file), first.line, escape(&first.reason));
    format!(
        "{count} refused; see {}\nthe first: {file}, line {line}: {reason}",
        escape(&report)
    )
}

fn warn_of_unsearched(args: &ImportArgs, client_args: &ClientArgs, findings: &Findings) {
    if findings.truncated > 0 {
        let count = counted(findings.truncated, "memory is", "memories are");
        client_args.output.warn(&format!(
            "{count} stored whole, but only the beginning is searched; `engram add` splits long texts"
        ));
    }
    // In an export, a memory without an embedding is meant to have none.
    if findings.unembedded > 0 && args.from.is_none() {
        let count = counted(findings.unembedded, "memory has", "memories have");
        client_args.output.warn(&format!(
            "{count} no embedding, because --keep-times stores records as they are"
        ));
    }
}
