//! What an import says when it has ended.

use serde_json::{Value, json};

use super::ImportArgs;
use crate::bulk::colocate::Colocated;
use crate::bulk::fill::Filled;
use crate::bulk::load::{Findings, Loaded};
use crate::bulk::rejects::Rejects;
use crate::context::ClientArgs;
use crate::terminal::failure::Failure;
use crate::terminal::output::Output;
use crate::terminal::progress::{count_associations, count_memories, counted, rate, thousands};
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

/// The part of the summary in which a bulk load differs from an import through the log.
pub(super) struct Counts {
    json: Value,
    lines: Vec<String>,
}

impl Counts {
    pub fn of_import(
        [has_memories, has_edges]: [bool; 2],
        loaded: &Loaded,
        findings: &Findings,
    ) -> Self {
        let parts = [
            (
                "memories",
                has_memories,
                // Created ends have a line of their own, and their time is that of the associations.
                loaded.memories - findings.ends_created,
                loaded.memories_time,
            ),
            ("associations", has_edges, loaded.edges, loaded.edges_time),
        ];
        let asked = parts.into_iter().filter(|(_, asked, ..)| *asked);
        let lines = asked.map(|(what, _, count, time)| {
            let (seconds, rate) = (time.as_secs_f64(), rate(count, time));
            format!("{} {what} in {seconds:.1} s ({rate})", thousands(count))
        });
        Self {
            json: json!({
                "memories": loaded.memories,
                "memories_seconds": loaded.memories_time.as_secs_f64(),
                "edges": loaded.edges,
                "edges_seconds": loaded.edges_time.as_secs_f64(),
            }),
            lines: lines.collect(),
        }
    }

    /// The records of associations that were left out.
    pub fn add_present(&mut self, count: u64) {
        self.json["edges_present"] = json!(count);
        if count > 0 {
            let count = counted(count, "association was", "associations were");
            self.lines.push(format!(
                "{count} in the space already, with the same properties"
            ));
        }
    }

    pub fn with_warnings(
        mut self,
        args: &ImportArgs,
        findings: &Findings,
        mut warnings: Warnings,
    ) -> Self {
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
        self.json["warnings"] = json!(warnings.all);
        self
    }

    pub fn of_bulk_load(filled: &Filled) -> Self {
        let stored = filled.memories + filled.edges;
        Self {
            json: json!({
                "memories": filled.memories,
                "edges": filled.edges,
                "seconds": filled.time.as_secs_f64(),
                "reading_seconds": filled.reading_time.as_secs_f64(),
            }),
            lines: vec![format!(
                "{} and {} in {:.1} s ({})",
                count_memories(filled.memories),
                count_associations(filled.edges),
                filled.time.as_secs_f64(),
                rate(stored, filled.time),
            )],
        }
    }
}

pub(super) fn report(
    args: &ImportArgs,
    client_args: &ClientArgs,
    counts: Counts,
    findings: &Findings,
    rejects: &Rejects,
    colocated: Option<&Colocated>,
) -> Result<(), Failure> {
    let (mut value, mut lines) = (counts.json, counts.lines);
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

pub(super) fn warn_of_unsearched(args: &ImportArgs, client_args: &ClientArgs, findings: &Findings) {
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
