//! `engram import`.

mod apply;
mod create;
mod dry_run;
mod ids;
mod ignored;
mod inputs;
mod neo4j;
mod relationships;
mod summary;

use std::path::PathBuf;

use clap::Args;
use engram_client::types as v1;
use engram_seams::Seams;
use engram_types::model::SlotRange;

use self::inputs::{Inputs, Named};
use self::relationships::{EqualRows, Target};
use self::summary::{Counts, Warnings, report, warn_of_unsearched};
use super::space::ShapeArgs;
use crate::bulk::colocate::{Colocated, colocate_sources};
use crate::bulk::duplicates;
use crate::bulk::ends::EndsRule;
use crate::bulk::load::{
    Findings, IN_FLIGHT_DEFAULT, Input, LoadError, Loaded, Loader, OnError, Rules,
};
use crate::bulk::rejects::Rejects;
use crate::context::{ClientArgs, DatabaseUse};
use crate::formats::ReadOptions;
use crate::formats::jsonl::Embeddings;
use crate::formats::layout::Manifest;
use crate::formats::records::Kind;
use crate::formats::source::{Source, is_same};
use crate::options::vector::metric_of;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::Progress;

#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    /// Name of the space
    pub space: String,
    /// Files of memories or associations, in any order; - reads standard input. NAME labels the
    /// file's memories, or is the relation of its associations that name none. As for neo4j-admin, a
    /// FILE may be HEADER,ROWS,.. and the NAME of its files LABEL:LABEL
    #[arg(value_name = "[NAME=]FILE")]
    pub files: Vec<PathBuf>,
    /// A file that holds memories
    #[arg(long, value_name = "[LABEL=]FILE", required_unless_present_any = ["files", "edges", "from"])]
    pub memories: Vec<PathBuf>,
    /// Embeddings, one row for each memory
    #[arg(long, value_name = "FILE.npy", requires = "memories")]
    pub embeddings: Option<PathBuf>,
    /// A file that holds associations
    #[arg(long, value_name = "[RELATION=]FILE")]
    pub edges: Vec<PathBuf>,
    /// Import a directory that `engram export` wrote. Implies --keep-times; with --create, the
    /// space gets the exported settings, of which --replicas can be overridden. With a URL such as
    /// bolt://HOST or neo4j+s://HOST, copy a running Neo4j 5 database with its indexes and
    /// constraints; the same command resumes an interrupted copy
    #[arg(long, value_name = "DIR|URL", conflicts_with_all = [
        "memories", "embeddings", "edges", "colocate", "bulk", "files",
    ])]
    pub from: Option<PathBuf>,
    /// Store each record's created_millis and updated_millis instead of the current time. Records
    /// that already exist are left unchanged
    #[arg(long, conflicts_with = "bulk")]
    pub keep_times: bool,
    /// Let the files overrule the space: their associations replace those with the same ends and
    /// relation, and a memory replaces one with other labels, or an earlier row of its file
    #[arg(long, conflicts_with_all = ["bulk", "keep_times", "from"])]
    pub replace: bool,
    /// What rows are whose ends, relation and properties equal those of stored relationships
    /// [default: skip, but refuse a file that also has other rows]
    #[arg(long, value_enum, value_name = "ACTION", conflicts_with_all = ["bulk", "from", "replace"])]
    pub equal_rows: Option<EqualRows>,
    /// Reject an association unless both of its memories exist or are in this import
    #[arg(long)]
    pub require_ends: bool,
    /// Create an empty memory for each end of an association that does not exist [default: only
    /// for edge lists]
    #[arg(long, conflicts_with = "require_ends")]
    pub create_ends: bool,
    /// Show how the files are understood and check their records, without contacting a node
    #[arg(long)]
    pub dry_run: bool,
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
    #[command(flatten)]
    pub reading: ReadOptions,
}

impl ImportArgs {
    pub(super) fn database_use(&self) -> DatabaseUse {
        match (self.dry_run, self.create) {
            (true, _) => DatabaseUse::None,
            (false, true) => DatabaseUse::Create,
            (false, false) => DatabaseUse::Existing,
        }
    }
}

pub async fn run(
    args: &ImportArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let mut rejects = Rejects::new(report_path(args)?);
    if let Some(address) = args.from.as_deref().and_then(neo4j::Address::parse) {
        return Box::pin(neo4j::run(address?, rejects, args, client_args, seams)).await;
    }
    let mut inputs = Inputs::open(args)?;
    if let Some(diff) = inputs.diff.take() {
        return Box::pin(apply::run(*diff, args, client_args)).await;
    }
    inputs.all.iter_mut().try_for_each(Input::check)?;
    // An export has each memory and each association once, under the name that it must get again.
    let is_copy = args.from.is_some();
    if !is_copy {
        ids::check_files(&mut inputs, args.replace)?;
    }
    let mut warnings = Warnings::new(client_args.output);
    warnings.add(inputs.warnings());
    warnings.add(ignored::for_records(args, &mut inputs)?);
    if args.dry_run {
        if !is_copy {
            relationships::keep_apart(&mut inputs.all, None).await?;
        }
        return dry_run::run(args, inputs, warnings, client_args, seams).await;
    }
    let kinds = [Kind::Memories, Kind::Edges].map(|kind| inputs.has(kind));
    let client = client_args.connect()?;
    let mut restoring = None;
    if let Some(directory) = &args.from {
        let source = Manifest::identity(directory)?;
        restoring = create::restoring(args, &client, ("an export", &source)).await?;
    }
    let target = (&client, restoring.as_ref());
    if args.create && !create::space(args, target, &mut inputs, &mut warnings).await? {
        let findings = Findings {
            empty_files: inputs.readings.into_iter().map(|it| it.file).collect(),
            ..Findings::default()
        };
        let counts = Counts::of_import(kinds, &Loaded::default(), &findings);
        let counts = counts.with_warnings(args, &findings, warnings);
        report(args, client_args, counts, &findings, &rejects, None)?;
        return Ok(Exit::Ok);
    }
    let described = client.describe_space(&args.space).await?;
    let space = described.space.unwrap_or_default();
    let colocated = colocated(args, &described.partitions, &mut inputs.all)?;
    let mut present = None;
    if !is_copy {
        // A bulk load needs an empty space, and must send the same records when it is resumed.
        let stored = (!args.replace && !args.bulk).then(|| client.space(&args.space));
        if let Some(space) = stored.as_ref().filter(|_| colocated.is_none()) {
            Box::pin(ids::check_space(&mut inputs, space)).await?;
        }
        let (id, equal_rows) = (space.id, args.equal_rows);
        let target = stored.as_ref().map(|space| Target {
            space,
            id,
            equal_rows,
        });
        present
            .insert(relationships::keep_apart(&mut inputs.all, target).await?)
            .begin();
    }
    let embeddings = Embeddings {
        dimension: space.dimension,
        metric: metric_of(space.metric()),
    };
    let rules = Rules {
        missing_ends: match (args.require_ends, inputs.has(Kind::Edges)) {
            (_, false) => EndsRule::Ignore,
            (true, true) => EndsRule::Reject,
            (false, true) => EndsRule::Count,
        },
        keep_times: args.keep_times || args.from.is_some(),
        replace: args.replace,
        embedding_model: space.embedding_model,
        has_embedder: !space.embedder.is_empty(),
        ..Rules::default()
    };
    let loader = Loader {
        space: client.space(&args.space),
        embeddings,
        on_error: args.on_error,
        in_flight: args.in_flight,
        progress: Progress::Shown,
        seams: seams.clone(),
    };
    let (mut counts, mut findings) = if args.bulk {
        let id = args
            .load
            .map_or_else(|| seams.random_id(), uuid::Uuid::into_bytes);
        let filling = loader.fill(id, inputs.all, rules.missing_ends, &mut rejects);
        let (filled, findings) = filling.await?;
        (Counts::of_bulk_load(&filled), findings)
    } else {
        let importing = loader.import(inputs.all, &rules, &described.partitions, &mut rejects);
        let (loaded, findings) = Box::pin(importing)
            .await
            .map_err(|it| failure_of(it, is_copy))?;
        (Counts::of_import(kinds, &loaded, &findings), findings)
    };
    if let Some(present) = present {
        findings
            .empty_files
            .retain(|file| !present.files.contains(file));
        counts.add_present(present.count);
        if rejects.count() + findings.present == 0 {
            present.finish();
        }
    }
    // Records with timestamps, and those of a bulk load, are indexed in the background.
    if space.keywords && (args.bulk || rules.keep_times || findings.ends_created > 0) {
        super::space::keywords::wait(&client.space(&args.space), seams).await?;
    }
    // The cluster checks a bulk load itself.
    let (duplicates, is_broken) = match args.bulk {
        true => (Vec::new(), false),
        false => duplicates::warnings(&client.space(&args.space)).await,
    };
    if let Some((restoring, is_continued)) = restoring {
        restoring.finish(&args.space).await?;
        // Only the earlier run can have written them.
        if is_continued {
            findings.present = 0;
        }
    }
    warnings.add(duplicates);
    let counts = counts.with_warnings(args, &findings, warnings);
    warn_of_unsearched(args, client_args, &findings);
    report(
        args,
        client_args,
        counts,
        &findings,
        &rejects,
        colocated.as_ref(),
    )?;
    Ok(Exit::answer(
        rejects.count() + findings.present == 0 && !is_broken,
    ))
}

fn failure_of(error: LoadError, is_copy: bool) -> Failure {
    match error {
        LoadError::Client { error } if !is_copy => {
            let mut failure = Failure::of_steps(error);
            failure.next += "; the same command then stores what is missing";
            failure
        }
        other => other.into(),
    }
}

fn report_path(args: &ImportArgs) -> Result<PathBuf, Failure> {
    let default = || PathBuf::from(format!("{}-rejected.jsonl", args.space.replace('/', "_")));
    let path = args.report.clone().unwrap_or_else(default);
    let files = Named::all(args).into_iter().map(|file| file.path);
    let mut inputs = files.chain(args.embeddings.clone());
    if path.is_file() && inputs.any(|input| is_same(&input, &path)) {
        let message = format!(
            "{} is an input; the report would overwrite it",
            path.display()
        );
        return Err(Failure::usage(message, "another --report FILE"));
    }
    Ok(path)
}

/// With `--colocate`, rewrites the memories and associations of `inputs` for these partitions.
fn colocated(
    args: &ImportArgs,
    partitions: &[v1::Partition],
    inputs: &mut [Input],
) -> Result<Option<Colocated>, Failure> {
    let files = Named::all(args);
    let (Some(directory), [memories, edges], [first, second]) =
        (&args.colocate, &files[..], inputs)
    else {
        return Ok(None);
    };
    let Some(sources) = first.memories.take().zip(second.edges.take()) else {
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
    let (creates_ends, lists_relationships) =
        (sources.1.creates_ends, sources.1.lists_relationships);
    let written = colocate_sources((&memories.path, &edges.path), sources, &ranges, directory);
    let written = written.map_err(|error| Failure::usage(error.to_string(), ""))?;
    first.memories = Some(Source::open(&written.memories)?);
    let edges = second.edges.insert(Source::open(&written.edges)?);
    (edges.creates_ends, edges.lists_relationships) = (creates_ends, lists_relationships);
    Ok(Some(written))
}
