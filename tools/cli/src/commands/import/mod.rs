//! `engram import`.

mod apply;
mod create;
mod dry_run;
mod errors;
mod ignored;
mod neo4j;
mod summary;

use std::path::PathBuf;

use clap::Args;
use engram_client::types as v1;
use engram_import_export::bulk::colocate::{Colocated, colocate};
use engram_import_export::bulk::duplicates;
use engram_import_export::bulk::ends::EndsRule;
use engram_import_export::bulk::input::Input;
use engram_import_export::bulk::load::{Findings, IN_FLIGHT_DEFAULT, Loader, OnError, Rules};
use engram_import_export::bulk::rejects::Rejects;
use engram_import_export::formats::ReadOptions;
use engram_import_export::formats::jsonl::Embeddings;
use engram_import_export::formats::layout::Manifest;
use engram_import_export::formats::records::Kind;
use engram_import_export::formats::source::Source;
use engram_import_export::formats::stream::is_same;
use engram_import_export::import::ids;
use engram_import_export::import::inputs::{Files, Inputs, Named};
use engram_import_export::import::relationships::{self, EqualRows, Target};
use engram_import_export::keywords;
use engram_import_export::neo4j::address::Address;
use engram_seams::Seams;
use engram_types::model::SlotRange;

use self::summary::{Summary, Warnings, report};
use super::space::ShapeArgs;
use crate::context::{ClientArgs, DatabaseUse};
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
    /// Import a directory that `engram export` wrote, or copy a running Neo4j 5 database.
    ///
    /// A directory implies --keep-times; with --create, the space gets the exported settings, of
    /// which --replicas can be overridden. A URL such as bolt://HOST or neo4j+s://HOST copies the
    /// database with its indexes and constraints; the same command resumes an interrupted copy.
    #[arg(long, value_name = "DIR|URL", conflicts_with_all = [
        "memories", "embeddings", "edges", "colocate", "files",
    ])]
    pub from: Option<PathBuf>,
    /// Store each record's created_millis and updated_millis instead of the current time. Records
    /// that already exist are left unchanged
    #[arg(long)]
    pub keep_times: bool,
    /// Let the files overrule the space: their associations replace those with the same ends and
    /// relation, and a memory replaces one with other labels, or an earlier row of its file
    #[arg(long, conflicts_with_all = ["keep_times", "from"])]
    pub replace: bool,
    /// What rows are whose ends, relation and properties equal those of stored relationships
    /// [default: skip, but refuse a file that also has other rows]
    #[arg(long, value_enum, value_name = "ACTION", conflicts_with_all = ["from", "replace"])]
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
    /// User at the server of --from URL. The password is read from NEO4J_PASSWORD, or asked for
    /// [default: NEO4J_USERNAME, or neo4j]
    #[arg(long, value_name = "NAME")]
    pub from_user: Option<String>,
    /// Database to copy from that server [default: NEO4J_DATABASE, or the user's home database]
    #[arg(long, value_name = "NAME")]
    pub from_database: Option<String>,
    /// CA certificate (PEM) used to verify that server, with bolt+s or neo4j+s [default: those of
    /// the system]
    #[arg(long, value_name = "FILE")]
    pub from_ca: Option<PathBuf>,
}

impl ImportArgs {
    pub(super) fn database_use(&self) -> DatabaseUse {
        match (self.dry_run, self.create) {
            (true, _) => DatabaseUse::None,
            (false, true) => DatabaseUse::Create,
            (false, false) => DatabaseUse::Existing,
        }
    }

    fn named(&self) -> Files<'_> {
        Files {
            space: &self.space,
            files: &self.files,
            memories: &self.memories,
            embeddings: self.embeddings.clone(),
            edges: &self.edges,
            from: self.from.as_deref(),
            colocates: self.colocate.is_some(),
            require_ends: self.require_ends,
            create_ends: self.create_ends,
            reading: &self.reading,
        }
    }
}

pub async fn run(
    args: &ImportArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let mut rejects = Rejects::new(report_path(args)?);
    if let Some(address) = args.from.as_deref().and_then(Address::parse) {
        return Box::pin(neo4j::run(address?, rejects, args, client_args, seams)).await;
    }
    let mut inputs = open(args)?;
    if let Some(diff) = inputs.diff.take() {
        return Box::pin(apply::run(&diff, args, client_args)).await;
    }
    inputs.all.iter_mut().try_for_each(Input::check)?;
    // An export has each memory and each association once, under the name that it must get again.
    let is_copy = args.from.is_some();
    if !is_copy {
        ids::check_files(&inputs, args.replace)?;
    }
    let mut warnings = Warnings::new(client_args.output);
    warnings.add(inputs.warnings());
    warnings.add(ignored::for_records(args, &inputs)?);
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
        let summary = Summary {
            kinds,
            findings,
            ..Summary::default()
        };
        report(args, client_args, &summary, warnings, &rejects)?;
        return Ok(Exit::Ok);
    }
    let described = client.describe_space(&args.space).await?;
    let space = described.space.unwrap_or_default();
    let colocated = colocated(args, &described.partitions, &mut inputs.all)?;
    let mut present = None;
    if !is_copy {
        let stored = (!args.replace).then(|| client.space(&args.space));
        if let Some(space) = stored.as_ref().filter(|_| colocated.is_none()) {
            Box::pin(ids::check_space(&inputs, space)).await?;
        }
        let (id, equal_rows) = (space.id, args.equal_rows);
        let target = stored.as_ref().map(|space| Target {
            space,
            id,
            equal_rows,
            progress: Progress::Shown.bars(),
        });
        present
            .insert(relationships::keep_apart(&mut inputs.all, target).await?)
            .begin();
    }
    let embeddings = Embeddings::new(space.dimension, space.metric());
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
    };
    let loader = Loader {
        space: client.space(&args.space),
        embeddings,
        on_error: args.on_error,
        in_flight: args.in_flight,
        progress: Progress::Shown.bars(),
        seams: seams.clone(),
    };
    let importing = loader.load(inputs.all, &rules, &mut rejects);
    let (loaded, mut findings) = Box::pin(importing).await.map_err(|error| match is_copy {
        true => error.into(),
        false => errors::resumable(error.into(), "then stores what is missing"),
    })?;
    if let Some(present) = &present {
        findings
            .empty_files
            .retain(|file| !present.files.contains(file));
        if rejects.count() + findings.present == 0 {
            present.finish();
        }
    }
    // Records with timestamps, and created ends, are indexed in the background.
    if space.keywords && (rules.keep_times || findings.ends_created > 0) {
        let spinner = Progress::Shown.spinner("keywords");
        keywords::wait(&client.space(&args.space), seams, &spinner).await?;
    }
    let (duplicates, is_broken) = duplicates::warnings(&client.space(&args.space)).await;
    if let Some((restoring, is_continued)) = restoring {
        restoring.finish(&args.space).await?;
        // Only the earlier run can have written them.
        if is_continued {
            findings.present = 0;
        }
    }
    warnings.add(duplicates);
    let is_whole = rejects.count() + findings.present == 0 && !is_broken;
    let summary = Summary {
        kinds,
        loaded,
        findings,
        edges_present: present.map(|it| it.count),
        colocated,
    };
    report(args, client_args, &summary, warnings, &rejects)?;
    Ok(Exit::answer(is_whole))
}

fn open(args: &ImportArgs) -> Result<Inputs, Failure> {
    if args.from.is_some()
        && let Some(option) = ignored::against_export(args).first()
    {
        let message = format!(
            "{option} cannot be used with --from DIR, which copies the exported space as it is"
        );
        let next = format!("the same command without {option}");
        return Err(Failure::usage(message, next));
    }
    let mut inputs = Inputs::open(&args.named())?;
    if let Some(request) = inputs
        .exported
        .as_mut()
        .filter(|_| args.shape.replicas != 0)
    {
        request.replicas = args.shape.replicas;
    }
    Ok(inputs)
}

fn report_path(args: &ImportArgs) -> Result<PathBuf, Failure> {
    let default = || PathBuf::from(format!("{}-rejected.jsonl", args.space.replace('/', "_")));
    let path = args.report.clone().unwrap_or_else(default);
    let files = Named::all(&args.named()).into_iter().map(|file| file.path);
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
    inputs: &mut Vec<Input>,
) -> Result<Option<Colocated>, Failure> {
    let files = Named::all(&args.named());
    let kinds = Vec::from_iter(inputs.iter().map(|it| it.source.kind));
    let (Some(directory), [memories, edges], [Kind::Memories, Kind::Edges]) =
        (&args.colocate, &files[..], &kinds[..])
    else {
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
    let (old, first) = (inputs.remove(1).source, inputs.remove(0));
    let flags = (old.creates_ends, old.lists_relationships);
    let written = colocate(
        (&memories.path, first.source),
        (&edges.path, old),
        &ranges,
        directory,
    )?;
    let mut edges = Source::open(&written.edges)?;
    (edges.creates_ends, edges.lists_relationships) = flags;
    *inputs = vec![
        Input::memories(Source::open(&written.memories)?, first.embeddings),
        Input::edges(edges),
    ];
    Ok(Some(written))
}
