//! `engram import --dry-run`: shows how the files are understood, and contacts no node.

use engram_import_export::bulk::gaps::Gaps;
use engram_import_export::bulk::rehearse::{Rehearsal, Rehearsed};
use engram_import_export::formats::Reading;
use engram_import_export::formats::jsonl::Embeddings;
use engram_import_export::formats::records::Kind;
use engram_import_export::import::inputs::Inputs;
use engram_seams::Seams;
use serde_json::{Value, json};

use super::ImportArgs;
use super::summary::Warnings;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{shorten, table};
use crate::terminal::progress::counted;
use crate::terminal::text::escape;

const RECORD_CHARACTERS: usize = 300;

pub(super) async fn run(
    args: &ImportArgs,
    inputs: Inputs,
    mut warnings: Warnings,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    // If the data does not tell, its records say why below.
    let dimension = args
        .dimension
        .unwrap_or_else(|| inputs.dimension().ok().flatten().unwrap_or(0));
    let space = (inputs.exported).unwrap_or_else(|| args.shape.request(&args.space, dimension));
    let mut rehearsal = Rehearsal {
        seams,
        embeddings: Embeddings::new(space.dimension, space.metric()),
        gaps: Gaps::default(),
    };
    let (mut files, mut lines) = (Vec::new(), Vec::new());
    let (mut memories, mut edges, mut rejected) = (0, 0, 0);
    for (input, reading) in inputs.all.into_iter().zip(&inputs.readings) {
        let creates_ends = input.source.creates_ends;
        let rehearsed = rehearsal.of(input).await?;
        match reading.kind {
            Kind::Memories => memories += rehearsed.accepted,
            Kind::Edges => edges += rehearsed.accepted,
        }
        rejected += rehearsed.rejected;
        if rehearsed.accepted + rehearsed.rejected == 0 && args.from.is_none() {
            client_args
                .output
                .warn(&format!("{} has no records", reading.file));
        }
        lines.push(described(reading, &rehearsed, creates_ends));
        let mut file = json!(reading);
        file["records"] = json!(rehearsed.accepted);
        file["rejected"] = json!(rehearsed.rejected);
        file["creates_ends"] = json!(creates_ends);
        file["first_record"] = json!(rehearsed.first.and_then(|it| it.parse::<Value>().ok()));
        file["first_rejected"] = json!(rehearsed.first_reject);
        files.push(file);
    }
    if args.from.is_none() {
        warnings.add(rehearsal.gaps.warnings());
    }
    let value = json!({
        "dry_run": true,
        "space": args.space,
        "dimension": space.dimension,
        "memories": memories,
        "edges": edges,
        "rejected": rejected,
        "files": files,
        "warnings": warnings.all,
    });
    lines.push(format!(
        "{} and {} would be imported, and {} refused; nothing was written",
        counted(memories, "memory", "memories"),
        counted(edges, "association", "associations"),
        counted(rejected, "line", "lines"),
    ));
    client_args.output.print(&value, || lines.join("\n"))?;
    Ok(Exit::answer(rejected == 0))
}

fn described(reading: &Reading, rehearsed: &Rehearsed, creates_ends: bool) -> String {
    let (count, name) = match reading.kind {
        Kind::Memories => (counted(rehearsed.accepted, "memory", "memories"), "label"),
        Kind::Edges => (
            counted(rehearsed.accepted, "association", "associations"),
            "default relation",
        ),
    };
    let mut facts = vec![count];
    facts.extend(
        reading
            .name
            .as_ref()
            .map(|it| format!("{name} \"{}\"", escape(it))),
    );
    facts.extend(creates_ends.then(|| "missing ends are created".to_owned()));
    let mut lines = vec![facts.join(", ")];
    if !reading.columns.is_empty() {
        let rows = reading
            .columns
            .iter()
            .map(|it| vec![it.column.clone(), it.used_as.clone()]);
        lines.push(table(&["column", "use"], rows));
    }
    lines.extend(
        rehearsed
            .first
            .as_ref()
            .map(|it| format!("first: {}", shorten(it, RECORD_CHARACTERS))),
    );
    lines.extend(rehearsed.first_reject.as_ref().map(|first| {
        let (count, line) = (rehearsed.rejected, first.line);
        format!(
            "{count} refused, first line {line}: {}",
            escape(&first.reason)
        )
    }));
    let body = lines.join("\n").replace('\n', "\n  ");
    format!("{}: {}\n  {body}\n", escape(&reading.file), reading.format)
}
