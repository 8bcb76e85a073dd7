//! `engram restore`.

use std::path::Path;

use clap::Args;
use engram_backup::restore::{self, History, KINDS, Options, Parts, Planned, Report, Restored};
use engram_backup::{Host, Place, Repository};
use engram_seams::Seams;
use engram_types::state::StateKind;
use engram_types::time;
use serde_json::{Value, json};

use super::encryption::IdentityArgs;
use super::report::{add_inventory, inventory_text};
use super::{RepositoryArgs, backup_id, host, session, with_credentials};
use crate::context::{ClientArgs, DatabaseUse, Open};
use crate::options::point::parse_millis;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::progress::{count_associations, count_memories, counted, rate, thousands};
use engram_import_export::bulk::duplicates;

#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the backup [default: the newest backup or followed moment]
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// Space to restore; may be repeated [default: all spaces in the backup]
    #[arg(long = "space", value_name = "NAME")]
    spaces: Vec<String>,
    /// Restore under this name; requires exactly one --space
    #[arg(long = "as", value_name = "NAME", requires = "spaces")]
    new_name: Option<String>,
    /// Number of partitions [default: as in the backup]
    #[arg(long)]
    partitions: Option<u32>,
    /// Number of replicas of each partition [default: as in the backup; if that has one, as for a new space]
    #[arg(long)]
    replicas: Option<u32>,
    /// Check the backup and show what would be restored, without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    identity: IdentityArgs,
    /// Restore only this, for spaces that exist, and no records; may be repeated
    #[arg(long, value_name = "KIND", value_parser = KINDS.map(StateKind::name), conflicts_with = "without")]
    only: Vec<String>,
    /// Leave this out; may be repeated
    #[arg(long, value_name = "KIND", value_parser = KINDS.map(StateKind::name))]
    without: Vec<String>,
    /// Restore the last consistent moment before this time: 2026-05-01T12:00:00Z, a date, or an age such as "2h ago"
    #[arg(long, value_name = "TIME", value_parser = parse_as_of, conflicts_with = "id")]
    as_of: Option<(String, u64)>,
}

/// It keeps the text too, because an age means another time when the command is repeated.
fn parse_as_of(text: &str) -> Result<(String, u64), String> {
    Ok((text.to_owned(), parse_millis(text)?))
}

impl RestoreArgs {
    pub(crate) fn database_use(&self) -> DatabaseUse {
        match self.dry_run {
            true => DatabaseUse::Existing,
            false => DatabaseUse::Create,
        }
    }

    fn options(&self, client_args: &ClientArgs) -> Result<Options, Failure> {
        let (scope, is_of_one) = (client_args.scope(), self.spaces.len() == 1);
        let wrong = |message| Err(Failure::usage(message, "engram restore --help"));
        if scope.is_some() && !(is_of_one && self.only.is_empty()) {
            return wrong("--scope requires exactly one --space, and excludes --only");
        }
        if self.new_name.is_some() && !is_of_one {
            return wrong("--as requires exactly one --space");
        }
        let (as_of_text, as_of) = self.as_of.clone().unzip();
        let place = self.repository.place.to_string();
        let command = (
            place,
            as_of_text,
            scope,
            &self.id,
            &self.spaces,
            &self.new_name,
        );
        Ok(Options {
            id: self.id.as_deref().map(backup_id).transpose()?,
            as_of,
            spaces: self.spaces.clone(),
            new_name: self.new_name.clone(),
            scope: client_args.scope.clone(),
            partitions: self.partitions,
            replicas: self.replicas,
            parts: Parts::new(&self.only, &self.without),
            dry_run: self.dry_run,
            command: format!("{command:?}"),
        })
    }
}

pub async fn restore(
    args: &RestoreArgs,
    open: Open,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (place, identities) = (&args.repository.place, args.identity.read()?);
    let host = host(seams, client_args.output);
    if let Place::Directory(path) = place
        && path.is_file()
    {
        return Box::pin(restore_pack(args, (path, open), client_args, &host)).await;
    }
    let options = args.options(client_args)?;
    session::run(place, client_args, seams, async |interrupt| {
        let (repository, client) = (place.open(seams, interrupt)?, client_args.connect()?);
        let report = Box::pin(restore::run(
            &*repository,
            &identities,
            &options,
            &client,
            &host,
        ))
        .await?;
        Box::pin(print_report(
            &report,
            args.dry_run,
            &*repository,
            client_args,
        ))
        .await
    })
    .await
}

async fn restore_pack(
    args: &RestoreArgs,
    (path, open): (&Path, Open),
    client_args: &ClientArgs,
    host: &Host,
) -> Result<Exit, Failure> {
    if args.as_of.is_some() || client_args.scope.is_some() {
        let message = "a pack is restored whole, without --as-of and --scope";
        return Err(Failure::usage(message, "engram restore FILE"));
    }
    if args.id.is_some() || !args.only.is_empty() {
        let message = "a pack holds one state of one space, and nothing else";
        return Err(Failure::usage(
            message,
            "the same command without --id and --only",
        ));
    }
    let (options, client) = (args.options(client_args)?, client_args.connect()?);
    let database = open(path.to_owned(), DatabaseUse::Pack, client_args.deadline).await?;
    let ended = match database
        .client_builder()
        .deadline(client_args.deadline)
        .build()
    {
        Ok(pack) => Box::pin(restore::from_pack((path, &pack), &options, &client, host)).await,
        Err(error) => Err(error.into()),
    };
    database.close().await;
    let (
        Planned {
            creation,
            memories,
            edges,
            ..
        },
        restored,
    ) = ended?;
    if let Some(restored) = restored {
        return print_restored(&[restored], json!({}), |lines| lines, client_args).await;
    }
    let name = creation.name;
    let value =
        json!({ "would_restore": [{ "space": name, "memories": memories, "edges": edges }] });
    let (memories, edges) = (count_memories(memories), count_associations(edges));
    let text =
        || format!("the records of the pack are intact; {name} would get {memories} and {edges}");
    client_args.output.print(&value, text).map(|()| Exit::Ok)
}

async fn print_report(
    report: &Report,
    is_dry_run: bool,
    repository: &dyn Repository,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let mut value = with_credentials(json!({ "id": report.id.as_str() }), repository);
    let mut origin = format!("backup {}", report.id);
    if let Some(millis) = report.current_millis {
        value["current_millis"] = json!(millis);
        origin += &format!(", with all writes before {}", time::format(millis as i64));
    }
    add_inventory(&mut value, &report.inventory);
    if !is_dry_run {
        let restored = inventory_text(&report.inventory, "restored");
        let framed = |lines| [vec![format!("from {origin}")], lines, vec![restored]].concat();
        return print_restored(&report.restored, value, framed, client_args).await;
    }
    value["would_restore"] = report.planned.iter().map(planned_json).collect();
    client_args.output.print(&value, || {
        let (planned, all) = (
            planned_text(&report.planned),
            inventory_text(&report.inventory, "in all"),
        );
        format!("{origin} is intact; it would restore:\n\n{planned}\n\n{all}")
    })?;
    Ok(Exit::Ok)
}

/// Also warns of broken constraints. `value` and `framed` add what is to be said of the source.
async fn print_restored(
    restored: &[Restored],
    mut value: Value,
    framed: impl FnOnce(Vec<String>) -> Vec<String>,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    // The client of the restore no longer reaches the finished spaces.
    let client = client_args.connect()?.without_scope();
    let (mut warnings, mut is_whole) = (Vec::new(), true);
    for it in restored {
        let (found, is_broken) = duplicates::warnings(&client.space(&it.name)).await;
        warnings.extend(found.iter().map(|why| format!("space {}: {why}", it.name)));
        is_whole &= !is_broken && it.rejected + it.expired == 0;
    }
    warnings.iter().for_each(|it| client_args.output.warn(it));
    value["restored"] = restored.iter().map(restored_json).collect();
    value["warnings"] = json!(warnings);
    let text = || framed(restored.iter().flat_map(lines).collect()).join("\n");
    client_args.output.print(&value, text)?;
    Ok(Exit::answer(is_whole))
}

fn planned_json(planned: &Planned) -> Value {
    let creation = &planned.creation;
    let mut value = json!({
        "space": creation.name,
        "memories": planned.memories,
        "edges": planned.edges,
        "partitions": creation.partitions,
        "replicas": Some(creation.replicas).filter(|it| *it > 0),
    });
    if let Some(history) = &planned.history {
        value["history"] = history_json(history);
    }
    value
}

fn planned_text(planned: &[Planned]) -> String {
    let rows = planned.iter().map(|it| {
        vec![
            it.creation.name.clone(),
            thousands(it.memories),
            thousands(it.edges),
            it.creation.partitions.to_string(),
            match it.creation.replicas {
                0 => "default".to_owned(),
                replicas => replicas.to_string(),
            },
        ]
    });
    let headings = [
        "SPACE",
        ">MEMORIES",
        ">ASSOCIATIONS",
        ">PARTITIONS",
        ">REPLICAS",
    ];
    let notes = planned.iter().filter_map(|it| {
        let lines = history_lines(it.history.as_ref()?);
        Some(format!(
            "\n\n{}:\n  {}",
            it.creation.name,
            lines.join("\n  ")
        ))
    });
    table(&headings, rows) + &String::from_iter(notes)
}

fn lines(restored: &Restored) -> Vec<String> {
    let mut lines = Vec::new();
    let time = std::time::Duration::from_secs_f64(restored.seconds);
    lines.push(format!(
        "{}: {} and {} in {:.1} s ({})",
        restored.name,
        count_memories(restored.memories),
        count_associations(restored.edges),
        restored.seconds,
        rate(restored.memories + restored.edges, time),
    ));
    if restored.history.is_some() {
        lines.push("  these count each version that a tag or branch has".to_owned());
    }
    let history = restored.history.iter().flat_map(history_lines);
    lines.extend(history.map(|line| format!("  {line}")));
    if restored.expired > 0 {
        let expired = thousands(restored.expired);
        lines.push(format!(
            "  {expired} memories that have expired since are MISSING from tags or forks"
        ));
    }
    if restored.present > 0 {
        let present = thousands(restored.present);
        lines.push(format!("  {present} already existed and were kept"));
    }
    if restored.rejected > 0 {
        lines.push(format!("  {} were REFUSED:", thousands(restored.rejected)));
        lines.extend(restored.first_rejects.iter().map(|why| format!("  {why}")));
    }
    lines
}

fn restored_json(restored: &Restored) -> Value {
    let mut value = json!({
        "space": restored.name,
        "memories": restored.memories,
        "edges": restored.edges,
        "present": restored.present,
        "rejected": restored.rejected,
        "first_rejects": restored.first_rejects,
        "seconds": restored.seconds,
    });
    if let Some(history) = &restored.history {
        value["history"] = history_json(history);
        value["history"]["expired"] = json!(restored.expired);
    }
    value
}

fn history_json(history: &History) -> Value {
    let mut not_kept = vec!["changes", "writers"];
    if history.branches.is_empty() || !history.restarted.is_empty() {
        not_kept.push("merges");
    }
    let unmergeable = history.unmergeable.iter().map(|(branch, associations, base)| {
        json!({ "branch": branch, "associations": associations, "base": base })
    });
    json!({
        "tags": history.tags,
        "branches": history.branches,
        "not_kept": not_kept,
        "unmergeable": Value::from_iter(unmergeable),
    })
}

fn history_lines(history: &History) -> Vec<String> {
    let tags = counted(history.tags.len() as u64, "tag", "tags");
    let branches = counted(history.branches.len() as u64, "branch", "branches");
    let mut lines = vec![
        format!("with {tags} and {branches}"),
        "not kept: the changes between these states, and their writers".to_owned(),
    ];
    if !history.restarted.is_empty() {
        lines.push(format!(
            "the next merge of {} starts at the fork again; check it with --dry-run",
            history.restarted.join(", ")
        ));
    }
    for (branch, associations, base) in &history.unmergeable {
        let advice = match base {
            Some(base) => format!(
                "its parent is now {base}, its fork point; see its changes with: engram diff {base} {branch}"
            ),
            None => "DO NOT MERGE IT".to_owned(),
        };
        lines.push(format!(
            "{branch}: a merge with its parent would miscount {} associations that both changed; {advice}",
            thousands(*associations)
        ));
    }
    lines
}
