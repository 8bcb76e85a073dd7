//! `engram import --from bolt://HOST`: copies a running database with its indexes and constraints.

use std::time::Duration;

use engram_import_export::bulk::load::Loader;
use engram_import_export::bulk::rejects::Rejects;
use engram_import_export::formats::jsonl::Embeddings;
use engram_import_export::import::inputs::Inputs;
use engram_import_export::neo4j::address::Address;
use engram_import_export::neo4j::counts::{self, Count};
use engram_import_export::neo4j::database::{Database, Login};
use engram_import_export::neo4j::journal::Journal;
use engram_import_export::neo4j::products;
use engram_import_export::neo4j::schema::{self, Definition};
use engram_import_export::neo4j::transfer::Transfer;
use engram_seams::Seams;
use serde_json::json;

use super::summary::{Warnings, refusals};
use super::{ImportArgs, create, errors, ignored};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note, table};
use crate::terminal::progress::{Progress, counted, thousands};
use crate::terminal::text::escape;

/// For a constraint or a count, which reads all nodes of a label, unless `--deadline` is longer.
const SCAN_DEADLINE: Duration = Duration::from_secs(600);

pub(super) async fn run(
    address: Address,
    mut rejects: Rejects,
    args: &ImportArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let mut warnings = Warnings::new(client_args.output);
    warnings.add(ignored::for_database(args));
    let login = Login {
        user: args.from_user.clone(),
        database: args.from_database.clone(),
        ca: args.from_ca.as_deref(),
        ask_password,
    };
    let mut database = Database::open(address, login, seams).await?;
    if database.exposes_password() {
        warnings.add([
            "the password and the data cross the network unencrypted; bolt+s:// uses TLS"
                .to_owned(),
        ]);
    }
    // This also finds a wrong name of the database before a space is created.
    let nodes = counts::in_source(&mut database, counts::NODES).await?;
    products::check_for_fields(&mut database).await?;
    let mut definitions = schema::read(&mut database).await?;
    if args.dry_run {
        let relationships = counts::in_source(&mut database, counts::RELATIONSHIPS).await?;
        return dry_run(
            [nodes, relationships],
            &definitions,
            warnings,
            args,
            client_args,
        );
    }
    let client = client_args.connect()?;
    let source = (database.address.to_string(), &database.name, &database.user);
    let restoring = create::restoring(args, &client, ("another database", &source)).await?;
    if args.create {
        create::space(
            args,
            (&client, restoring.as_ref()),
            &mut Inputs::default(),
            &mut warnings,
        )
        .await?;
    }
    let space = client
        .describe_space(&args.space)
        .await?
        .space
        .unwrap_or_default();
    let target = (
        &client_args.endpoint,
        &client_args.local,
        &args.space,
        &space.id,
        client_args.scope(),
    );
    let journal = Journal::open(&format!("{source:?} {target:?}"))?;
    let loader = Loader {
        space: client.space(&args.space),
        embeddings: Embeddings::new(space.dimension, space.metric()),
        on_error: args.on_error,
        in_flight: args.in_flight,
        progress: Progress::Hidden.bars(),
        seams: seams.clone(),
    };
    let started = seams.clock.monotonic();
    let mut transfer = Transfer {
        loader: &loader,
        journal: &journal,
        rejects: &mut rejects,
        progress: Progress::Shown.bars(),
        say: match client_args.output {
            // A program may read JSON errors from there.
            Output::Json => |_| (),
            _ => note,
        },
    };
    let (place, is_resumed) = Box::pin(transfer.run(&mut database))
        .await
        .map_err(|error| errors::resumable(error, "resumes the copy"))?;
    // After the data, each constraint is checked once instead of with every batch.
    let patient = client
        .with_deadline(SCAN_DEADLINE.max(client_args.deadline))
        .space(&args.space);
    schema::create(&mut definitions, &patient).await?;
    let counts = Box::pin(counts::compare(&mut database, &patient)).await?;
    if let Some((restoring, _)) = restoring {
        restoring.finish(&args.space).await?;
    }
    journal.remove()?;

    let seconds = (seams.clock.monotonic() - started).as_secs_f64();
    let are_equal = counts.iter().all(|it| it.source == it.space);
    let value = json!({
        "space": args.space,
        "source": database.address.to_string(),
        "memories": place.nodes,
        "edges": place.relationships,
        "seconds": seconds,
        "resumed": is_resumed,
        "rejected": place.rejected,
        "report": (rejects.count() > 0).then(|| rejects.path().to_string_lossy()),
        "schema": definitions,
        "counts": counts,
        "counts_match": are_equal,
        "warnings": warnings.all,
    });
    let mut lines = vec![format!(
        "{} in {seconds:.1} s",
        copied([place.nodes, place.relationships], &definitions)
    )];
    lines.extend(left_out(&definitions));
    if rejects.count() > 0 {
        lines.push(refusals(&rejects));
    }
    lines.push(comparison(&counts));
    client_args.output.print(&value, || lines.join("\n"))?;
    let has_schema = definitions.iter().all(|it| it.error.is_none());
    Ok(Exit::answer(are_equal && has_schema && place.rejected == 0))
}

/// `None` without a terminal.
fn ask_password(prompt: &str) -> std::io::Result<Option<String>> {
    let terminal = console::Term::stderr();
    if !terminal.is_term() {
        return Ok(None);
    }
    terminal.write_str(&escape(prompt))?;
    terminal.read_secure_line().map(Some)
}

fn dry_run(
    [nodes, relationships]: [u64; 2],
    definitions: &[Definition],
    warnings: Warnings,
    args: &ImportArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let Warnings { all: warnings, .. } = warnings;
    let value = json!({
        "dry_run": true,
        "space": args.space,
        "memories": nodes,
        "edges": relationships,
        "schema": definitions,
        "warnings": warnings,
    });
    let statements = definitions.iter().filter_map(|it| it.statement.as_ref());
    let mut lines = Vec::from_iter(statements.map(|it| format!("{};", escape(it))));
    lines.extend(left_out(definitions));
    lines.push(format!(
        "{} would be copied; nothing was written",
        copied([nodes, relationships], definitions)
    ));
    client_args.output.print(&value, || lines.join("\n"))?;
    Ok(Exit::answer(
        definitions.iter().all(|it| it.error.is_none()),
    ))
}

fn copied([nodes, relationships]: [u64; 2], definitions: &[Definition]) -> String {
    let count = |is_constraint: bool| {
        let sound = definitions.iter().filter(|it| it.error.is_none());
        sound.filter(|it| it.is_constraint == is_constraint).count() as u64
    };
    format!(
        "{}, {}, {} and {}",
        counted(nodes, "node", "nodes"),
        counted(relationships, "relationship", "relationships"),
        counted(count(false), "index", "indexes"),
        counted(count(true), "constraint", "constraints"),
    )
}

fn left_out(definitions: &[Definition]) -> impl Iterator<Item = String> {
    definitions.iter().filter_map(|it| {
        let kind = if it.is_constraint {
            "constraint"
        } else {
            "index"
        };
        Some(format!(
            "{kind} {} is left out: {}",
            escape(&it.name),
            escape(it.error.as_ref()?)
        ))
    })
}

fn comparison(counts: &[Count]) -> String {
    let differing = counts.iter().filter(|it| it.source != it.space);
    let rows = Vec::from_iter(
        differing.map(|it| vec![it.of.clone(), thousands(it.source), thousands(it.space)]),
    );
    if rows.is_empty() {
        return "the counts of all labels and relationship types match the source".to_owned();
    }
    format!(
        "{}\nthese counts differ: records were refused, the space has other data, or a side was written to meanwhile; \
         stop the writers, and copy into a new space",
        table(&["count of", "source", "space"], rows)
    )
}
