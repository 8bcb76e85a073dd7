//! `engram import`.

use std::path::{Path, PathBuf};

use clap::Args;
use engram_client::{Client, types as v1};
use engram_core::types::SlotRange;
use serde_json::{Value, json};

use super::bulk::colocate::{Colocated, colocate_sources};
use super::bulk::ends::EndsRule;
use super::bulk::fill::{Filled, Filler};
use super::bulk::jsonl::Embeddings;
use super::bulk::layout::{self, Manifest};
use super::bulk::load::{
    Findings, IN_FLIGHT_DEFAULT, Input, LoadError, Loaded, Loader, OnError, Rules, Source,
};
use super::bulk::progress::{Progress, rate, thousands};
use super::bulk::record::{MemoryRecord, read};
use super::bulk::rejects::Rejects;
use super::bulk::source::is_same;
use super::context::ClientArgs;
use super::failure::{Exit, Failure};
use super::space::ShapeArgs;
use super::text::{escape, shell_word};
use super::vector::metric_of;
use engram_seams::Seams;

#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    /// Name of the space
    pub space: String,
    /// Memories, as JSON Lines or a JSON array; - reads standard input
    #[arg(long, value_name = "FILE.jsonl", required_unless_present_any = ["edges", "from"])]
    pub memories: Option<PathBuf>,
    /// Embeddings, one row for each memory
    #[arg(long, value_name = "FILE.npy", requires = "memories")]
    pub embeddings: Option<PathBuf>,
    /// Associations, as JSON Lines or a JSON array; - reads standard input
    #[arg(long, value_name = "FILE.jsonl")]
    pub edges: Option<PathBuf>,
    /// Import a directory that `engram export` wrote. Implies --keep-times; with --create, the
    /// space gets the exported settings, of which --replicas can be overridden
    #[arg(long, value_name = "DIR", conflicts_with_all = [
        "memories", "embeddings", "edges", "colocate", "bulk", "dimension", "metric", "partitions",
        "embedding_model",
    ])]
    pub from: Option<PathBuf>,
    /// Store each record's created_millis and updated_millis instead of the current time. Records
    /// that already exist are left unchanged
    #[arg(long, conflicts_with = "bulk")]
    pub keep_times: bool,
    /// Replace the evidence and properties of each listed association instead of adding to them,
    /// so that the import can be repeated. Several lines for one association still add up
    #[arg(long, conflicts_with_all = ["bulk", "keep_times", "from"])]
    pub replace: bool,
    /// Reject an association unless both of its memories exist or are in this import
    #[arg(long)]
    pub require_ends: bool,
    /// Place associated memories in the same partition by renaming their ids to {tag}id. The
    /// rewritten files and the mapping of ids are written to this directory
    #[arg(long, value_name = "DIR", requires = "memories", requires = "edges")]
    pub colocate: Option<PathBuf>,
    /// Bypass the Raft log, which is faster. Requires a space that has never been written to, and
    /// memories without embeddings
    #[arg(long, conflicts_with_all = ["embeddings", "in_flight"])]
    pub bulk: bool,
    /// Resume the interrupted bulk load with this id, using the same files
    #[arg(long, value_name = "UUID", requires = "bulk")]
    pub load: Option<uuid::Uuid>,
    /// What to do when a record is rejected
    #[arg(long, value_enum, default_value_t)]
    pub on_error: OnError,
    /// File to write rejected records to [default: SPACE-rejected.jsonl]
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Maximum number of unacknowledged batches
    #[arg(long, value_name = "BATCHES", default_value_t = IN_FLIGHT_DEFAULT)]
    pub in_flight: usize,
    /// Create the space if it does not exist
    #[arg(long)]
    pub create: bool,
    /// Embedding dimension, with --create [default: taken from the data]
    #[arg(long, requires = "create")]
    pub dimension: Option<u32>,
    #[command(flatten)]
    pub shape: ShapeArgs,
}

pub async fn run(
    args: &ImportArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let mut rejects = Rejects::new(report_path(args)?);
    let (mut input, more, exported) = match &args.from {
        Some(directory) => {
            let (input, more, request) = open_export(args, directory)?;
            (input, Some(more), Some(request))
        }
        None => {
            let (memories, edges) = (args.memories.as_deref(), args.edges.as_deref());
            (
                Input::open(memories, args.embeddings.as_deref(), edges)?,
                None,
                None,
            )
        }
    };
    // A bulk load stores nothing unless all of its input can be read.
    if !args.bulk {
        input.check()?;
    }
    let client = client_args.connect()?;
    if args.create {
        create(args, &client, &mut input, exported).await?;
    }
    let described = client.describe_space(&args.space).await?;
    let space = described.space.unwrap_or_default();
    let colocated = colocated(args, &described.partitions, &mut input)?;
    let embeddings = Embeddings {
        dimension: space.dimension,
        metric: metric_of(space.metric()),
    };
    let rules = Rules {
        missing_ends: match (args.require_ends, has_edges(args)) {
            (_, false) => EndsRule::Ignore,
            (true, true) => EndsRule::Reject,
            (false, true) => EndsRule::Count,
        },
        keep_times: args.keep_times || args.from.is_some(),
        replace: args.replace,
        embedding_model: space.embedding_model,
        has_embedder: !space.embedder.is_empty(),
    };
    let (counts, findings) = if args.bulk {
        let filler = Filler {
            space: client.space(&args.space),
            embeddings,
            on_error: args.on_error,
            progress: Progress::Shown,
            seams: seams.clone(),
            load: args
                .load
                .map_or_else(|| seams.random_id(), uuid::Uuid::into_bytes),
        };
        let (filled, findings) = filler.fill_with(input, &rules, &mut rejects).await?;
        (Counts::of_bulk_load(&filled), findings)
    } else {
        let loader = Loader {
            space: client.space(&args.space),
            embeddings,
            on_error: args.on_error,
            in_flight: args.in_flight,
            progress: Progress::Shown,
            seams: seams.clone(),
        };
        let inputs = std::iter::once(input).chain(more).collect();
        let (loaded, findings) = loader.load_all(inputs, &rules, &mut rejects).await?;
        (Counts::of_import(args, &loaded), findings)
    };
    if space.keywords {
        // Records with timestamps, and those of a bulk load, are indexed in the background.
        super::keywords::build(&client.space(&args.space), None, seams).await?;
    }
    warn_of_unsearched(args, client_args, &findings);
    // An empty input is often a failed command before the pipe. An export may well have one.
    for file in findings.empty_files.iter().filter(|_| args.from.is_none()) {
        client_args.output.warn(&format!("{file} has no records"));
    }
    report(
        args,
        client_args,
        counts,
        &findings,
        &rejects,
        colocated.as_ref(),
    )?;
    Ok(match rejects.count() + findings.present {
        0 => Exit::Ok,
        _ => Exit::Negative,
    })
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

fn has_edges(args: &ImportArgs) -> bool {
    args.edges.is_some() || args.from.is_some()
}

fn report_path(args: &ImportArgs) -> Result<PathBuf, Failure> {
    let default = || PathBuf::from(format!("{}-rejected.jsonl", args.space.replace('/', "_")));
    let path = args.report.clone().unwrap_or_else(default);
    let inputs = [&args.memories, &args.embeddings, &args.edges];
    if path.is_file()
        && inputs
            .into_iter()
            .flatten()
            .any(|input| is_same(input, &path))
    {
        let message = format!(
            "{} is an input; the report would overwrite it",
            path.display()
        );
        return Err(Failure::usage(message, "another --report FILE"));
    }
    Ok(path)
}

/// The main files of an export, its optional ones, and the request that creates a copy of its space.
fn open_export(
    args: &ImportArgs,
    directory: &Path,
) -> Result<(Input, Input, v1::CreateSpaceRequest), Failure> {
    let path = |name: &str| directory.join(name);
    let Some(manifest) = Manifest::read(directory)? else {
        let word = |name: &str| shell_word(&path(name).to_string_lossy()).into_owned();
        return Err(Failure::usage(
            format!("{} does not exist", path(layout::MANIFEST).display()),
            format!(
                "for an export of Engram 0.1, which has no settings: --memories {} --embeddings {} --edges {}",
                word(layout::MEMORIES),
                word(layout::EMBEDDINGS),
                word(layout::EDGES),
            ),
        ));
    };
    let mut request = manifest.settings.request(&args.space).map_err(|reason| {
        let message = format!("{}: {reason}", path(layout::MANIFEST).display());
        Failure::usage(message, "the release of engram that wrote the export")
    })?;
    if args.shape.replicas != 0 {
        request.replicas = args.shape.replicas;
    }
    let main = Input::open(
        Some(&path(layout::MEMORIES)),
        (request.dimension > 0)
            .then(|| path(layout::EMBEDDINGS))
            .as_deref(),
        Some(&path(layout::EDGES)),
    )?;
    let listed = |name: &str| {
        manifest
            .files
            .iter()
            .any(|file| file == name)
            .then(|| path(name))
    };
    let more = Input::open(
        listed(layout::BARE_MEMORIES).as_deref(),
        None,
        listed(layout::DANGLING_EDGES).as_deref(),
    )?;
    Ok((main, more, request))
}

/// With `--colocate`, rewrites the memories and associations of `input` for these partitions.
fn colocated(
    args: &ImportArgs,
    partitions: &[v1::Partition],
    input: &mut Input,
) -> Result<Option<Colocated>, Failure> {
    let (Some(directory), Some(memories), Some(edges)) =
        (&args.colocate, &args.memories, &args.edges)
    else {
        return Ok(None);
    };
    let Some(sources) = input.memories.take().zip(input.edges.take()) else {
        return Ok(None);
    };
    let range = |partition: &v1::Partition| {
        let start = u16::try_from(partition.slot_start).ok()?;
        let end = u16::try_from(partition.slot_end).ok()?;
        Some(SlotRange { start, end })
    };
    let ranges: Option<Vec<SlotRange>> = partitions.iter().map(range).collect();
    let ranges = ranges.filter(|ranges| !ranges.is_empty());
    let ranges = ranges.ok_or_else(|| {
        Failure::usage(
            "the cluster did not report the partitions of the space",
            "engram cluster partitions",
        )
    })?;
    let written = colocate_sources((memories, edges), sources, &ranges, directory);
    let written = written.map_err(|error| Failure::usage(error.to_string(), ""))?;
    input.memories = Some(Source::open(&written.memories)?);
    input.edges = Some(Source::open(&written.edges)?);
    Ok(Some(written))
}

async fn create(
    args: &ImportArgs,
    client: &Client,
    input: &mut Input,
    exported: Option<v1::CreateSpaceRequest>,
) -> Result<(), Failure> {
    if let Some(request) = exported {
        let replicas = request.replicas;
        if let Err(error) = client.create_space(request).await {
            let mut failure = Failure::from(error);
            if failure.code == "TOO_FEW_NODES" {
                failure.next = format!("--replicas N, with fewer than the {replicas} requested");
            }
            return Err(failure);
        }
        return Ok(());
    }
    let dimension = match (args.dimension, &input.embeddings, &mut input.memories) {
        (Some(dimension), _, _) => dimension,
        (None, Some(rows), _) => rows.dimension() as u32,
        (None, None, Some(source)) => dimension_of_first(source)?,
        (None, None, None) => 0,
    };
    let request = v1::CreateSpaceRequest {
        if_not_exists: true,
        ..args.shape.request(&args.space, dimension)
    };
    client.create_space(request).await?;
    Ok(())
}

fn unknown_dimension(cause: &str) -> Failure {
    let message = format!("cannot infer the embedding dimension: {cause}");
    Failure::usage(message, "--dimension N")
}

/// The dimension of the first embedding, or 0. If there is none, a record that cannot be read may hide
/// it, and is reported as the cause.
fn dimension_of_first(source: &mut Source) -> Result<u32, Failure> {
    let file = source.name.clone();
    let unreadable = |error| LoadError::Io {
        file: file.clone(),
        error,
    };
    let mut lines = source.preview().map_err(unreadable)?;
    let (mut malformed, mut is_empty) = (None, true);
    while let Some(line) = lines.next_line().map_err(unreadable)? {
        is_empty = false;
        let text = line.text.map_err(|error| error.to_string());
        match text.and_then(|text| read::<MemoryRecord>(text).map_err(|bad| bad.reason)) {
            Ok(memory) if memory.embedding.is_empty() => {}
            Ok(memory) => return Ok(memory.embedding.len() as u32),
            Err(reason) => {
                malformed.get_or_insert((line.number, reason));
            }
        }
    }
    Err(match malformed {
        Some((line, reason)) => Failure::usage(
            format!("{file}, line {line}: {reason}"),
            "correct the line; `engram help import` describes the format",
        ),
        None if is_empty => unknown_dimension(&format!("{file} is empty")),
        None => return Ok(0),
    })
}

/// The part of the summary in which a bulk load differs from an import through the log.
struct Counts {
    json: Value,
    lines: Vec<String>,
}

impl Counts {
    fn of_import(args: &ImportArgs, loaded: &Loaded) -> Self {
        let has_memories = args.memories.is_some() || args.from.is_some();
        let parts = [
            (
                "memories",
                has_memories,
                loaded.memories,
                loaded.memories_time,
            ),
            (
                "associations",
                has_edges(args),
                loaded.edges,
                loaded.edges_time,
            ),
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

    fn of_bulk_load(filled: &Filled) -> Self {
        let stored = filled.memories + filled.edges;
        Self {
            json: json!({
                "memories": filled.memories,
                "edges": filled.edges,
                "seconds": filled.time.as_secs_f64(),
                "reading_seconds": filled.reading_time.as_secs_f64(),
            }),
            lines: vec![format!(
                "{} memories and {} associations in {:.1} s ({})",
                thousands(filled.memories),
                thousands(filled.edges),
                filled.time.as_secs_f64(),
                rate(stored, filled.time),
            )],
        }
    }
}

fn report(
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
    lines.extend(remarks(args, findings));
    lines.push(refusals(rejects));
    lines.extend(colocated.map(placement));
    client_args.output.print(&value, || lines.join("\n"))
}

fn remarks(args: &ImportArgs, findings: &Findings) -> Vec<String> {
    let mut lines = Vec::new();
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

pub(crate) fn counted(count: u64, one: &str, many: &str) -> String {
    format!(
        "{} {}",
        thousands(count),
        if count == 1 { one } else { many }
    )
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

fn refusals(rejects: &Rejects) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dimension_is_that_of_the_first_embedding() {
        let dimension = |text: &'static str| {
            dimension_of_first(&mut Source::embedded("m.jsonl", text.as_bytes())).ok()
        };
        assert_eq!(
            dimension("nonsense\n{\"id\":\"a\"}\n{\"id\":\"b\",\"embedding\":[1,2,3]}\n"),
            Some(3)
        );
        assert_eq!(dimension("{\"id\":\"a\"}\n"), Some(0));
        assert_eq!(dimension("nonsense\n"), None);
    }
}
