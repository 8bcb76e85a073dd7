//! `engram restore`: spaces of a backup, created anew with as many partitions as are wanted. Every
//! chunk is read and checked before anything is changed; each record goes to the partition that owns
//! its slot now.

use clap::{ArgMatches, Args};
use engram_client::{BatchReport, Client, Records, SpaceClient, types as v1};
use futures::stream::{self, LocalBoxStream, StreamExt as _};
use serde_json::{Value, json};

use super::history::{Plan, Rebuild};
use super::inventory::Inventory;
use super::system::{self, Parts, Selection};
use super::{
    RepositoryArgs, checked_chunk, encryption, follow, restore_scope, session, with_credentials,
};
use crate::bulk::duplicates;
use crate::commands::space::ensure;
use crate::context::{ClientArgs, DatabaseUse};
use crate::formats::layout::{Settings, UnknownSetting};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::progress::{Progress, count_associations, count_memories, rate, thousands};
use engram_backup::{Backup, Identities, Manifest, Repository, SpaceEntry, SystemEntry};
use engram_seams::Seams;
use engram_types::scope::Scope;
use engram_types::state::StateKind;
use engram_types::time;

/// Chunks that may be unanswered.
const CHUNKS_IN_FLIGHT: usize = 4;
/// Refused records that are told one by one.
const REJECTS_SHOWN: usize = 10;

#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    pub repository: RepositoryArgs,
    /// Name of the backup [default: the newest backup or followed moment]
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Space to restore; may be repeated [default: all spaces in the backup]
    #[arg(long = "space", value_name = "NAME")]
    pub spaces: Vec<String>,
    /// Restore under this name; requires exactly one --space
    #[arg(long = "as", value_name = "NAME", requires = "spaces")]
    pub new_name: Option<String>,
    /// Number of partitions [default: as in the backup]
    #[arg(long)]
    pub partitions: Option<u32>,
    /// Number of replicas of each partition [default: as in the backup]
    #[arg(long)]
    pub replicas: Option<u32>,
    /// Resume an interrupted restore of the same --id; existing records are kept
    #[arg(long, requires = "id")]
    pub resume: bool,
    /// Check the backup and show what would be restored, without changing anything
    #[arg(long)]
    pub dry_run: bool,
}

/// What became of one space.
#[derive(Clone, Debug, Default)]
pub(super) struct Restored {
    pub name: String,
    /// With tags and branches, these count each version that was written.
    pub memories: u64,
    pub edges: u64,
    /// Records that were there already.
    pub present: u64,
    pub rejected: u64,
    pub first_rejects: Vec<String>,
    /// Expired memories that the cluster removed before their tag or fork was created.
    pub expired: u64,
    /// See [`Plan::describe`].
    pub history: Option<(Value, Vec<String>)>,
    pub seconds: f64,
}

impl RestoreArgs {
    pub(crate) fn database_use(&self) -> DatabaseUse {
        match self.dry_run {
            true => DatabaseUse::Existing,
            false => DatabaseUse::Create,
        }
    }
}

pub async fn restore(
    args: &RestoreArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    restore_parsed(args, (None, None), client_args, seams).await
}

/// `matches` has the options of [`encryption::identity_arg`] and [`system::part_args`].
pub async fn restore_parsed(
    args: &RestoreArgs,
    (matches, open): (Option<&ArgMatches>, Option<crate::context::Open>),
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (identities, parts) = (encryption::identities(matches)?, Parts::of(matches));
    let (place, as_of) = (&args.repository.place, follow::as_of_in(matches));
    let is_pack = matches!(place, engram_backup::Place::Directory(path) if path.is_file());
    if is_pack && (as_of.is_some() || client_args.scope().is_some()) {
        return Err(Failure::usage(
            "a pack is restored whole, without --as-of and --scope",
            "engram restore FILE",
        ));
    }
    if client_args.scope().is_some() && (args.spaces.len() != 1 || !parts.has_spaces) {
        return Err(Failure::usage(
            "--scope requires exactly one --space, and excludes --only",
            "engram restore --help",
        ));
    }
    if let (engram_backup::Place::Directory(path), Some(open)) = (place, open)
        && path.is_file()
    {
        return Box::pin(super::restore_pack::run(
            (args, &parts),
            (path, open),
            client_args,
            seams,
        ))
        .await;
    }
    session::run(place, client_args, seams, async |interrupt| {
        let repository = place.open_until(seams, interrupt)?;
        Box::pin(restore_from(
            &*repository,
            &identities,
            (args, &parts, as_of),
            client_args,
            seams,
        ))
        .await
    })
    .await
}

async fn restore_from(
    repository: &dyn Repository,
    identities: &Identities,
    (args, parts, as_of): (&RestoreArgs, &Parts, Option<u64>),
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let _lock = repository.lock_for_reading()?;
    let (backup, current_millis) = follow::open(repository, identities, args, as_of)?;
    let (manifest, origin) = (
        &backup.contents.manifest,
        Origin {
            repository,
            manifest: &backup.contents.manifest,
            current_millis,
        },
    );
    let mut spaces = chosen(args, manifest)?;
    if let Some(scope) = client_args.scope().and_then(|it| Scope::new(it).ok()) {
        return Box::pin(restore_one_scope(
            (&backup, &origin),
            (spaces[0], &scope),
            args,
            client_args,
            seams,
        ))
        .await;
    }
    let mut creations = spaces
        .iter()
        .map(|space| creation(args, space))
        .collect::<Result<Vec<_>, _>>()?;
    refuse_repeated(&creations)?;
    let names = spaces.iter().zip(&creations);
    let selection = Selection {
        names: names
            .map(|(old, new)| (old.name.as_str(), new.name.as_str()))
            .collect(),
        is_whole: args.spaces.is_empty(),
    };
    let mut system = selection.apply(&backup);
    parts.narrow(&mut system);
    if !parts.has_spaces {
        spaces.clear();
        creations.clear();
    }
    check(&backup, &spaces, &system)?;
    let mut inventory = Inventory::of(spaces.iter().copied(), &system);
    if args.dry_run {
        let plans = plans(&backup, &spaces, true)?;
        let planned = (&spaces[..], &plans[..], &inventory);
        return dry_run(&origin, planned, &creations, client_args);
    }
    let client = client_args.connect()?;
    refuse_existing(args, &client, &creations).await?;
    let keeps_merges = keeps_merges(&client, &spaces, &mut inventory).await?;
    let plans = plans(&backup, &spaces, keeps_merges)?;
    let mut restored = Vec::new();
    for ((space, plan), creation) in spaces.iter().zip(&plans).zip(creations) {
        let name = creation.name.clone();
        let not_created = |failure| not_created(failure, &name, &restored, manifest);
        if args.resume {
            let ensured = ensure::with_settings(&client, creation).await;
            ensured.map_err(not_created)?;
        } else {
            let created = client.create_space(creation).await;
            created.map_err(|error| not_created(error.into()))?;
        }
        system::keep_ids(&client, &name, (&backup, &space.name)).await?;
        let filled = match plan {
            None => {
                if args.resume {
                    refuse_purged(&client.describe_space(&name).await?, &name)?;
                }
                fill(&client, &backup, space, &name, seams).await
            }
            Some(plan) => {
                let rebuild = Rebuild::begin(&client, manifest, plan, &name).await?;
                let rebuilt = Box::pin(rebuild.run(&backup, seams)).await;
                rebuilt.map_err(|failure| interrupted(failure, &name))
            }
        };
        let failed = |mut failure: Failure| {
            if failure.code == "QUOTA_EXCEEDED" {
                failure.next = format!("engram quota {name} --memories none --bytes none");
            }
            resumable(failure, manifest)
        };
        restored.push(filled.map_err(failed)?);
    }
    let rest = Box::pin(system::restore(&client, &backup, &system, &mut inventory)).await;
    rest.map_err(|mut failure| {
        if !parts.has_spaces {
            return failure;
        }
        failure.message +=
            "; the spaces are restored, but not all keys, quotas, schedules and devices";
        resumable(failure, manifest)
    })?;
    let (warnings, is_broken) = duplicates_of(&client, &restored).await;
    let result = (&restored[..], &inventory, &warnings[..]);
    report(&origin, result, client_args)?;
    let refused = restored.iter().any(|it| it.rejected + it.expired > 0);
    Ok(Exit::answer(!refused && !is_broken))
}

async fn restore_one_scope(
    (backup, origin): (&Backup<'_>, &Origin<'_>),
    (space, scope): (&SpaceEntry, &Scope),
    args: &RestoreArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (space, creation) = (
        restore_scope::narrow(backup, space, scope)?,
        creation(args, space)?,
    );
    let inventory = Inventory::of([&space].into_iter(), &SystemEntry::default());
    if args.dry_run {
        return dry_run(
            origin,
            (&[&space], &[None], &inventory),
            &[creation],
            client_args,
        );
    }
    let client = client_args.connect()?.without_scope();
    let restored =
        restore_scope::restore((&client, seams), (backup, &space, scope), creation, args);
    let restored = [restored.await?];
    let (warnings, is_broken) = duplicates_of(&client, &restored).await;
    report(origin, (&restored, &inventory, &warnings), client_args)?;
    Ok(Exit::answer(restored[0].rejected == 0 && !is_broken))
}

/// What a restore reads.
struct Origin<'a> {
    repository: &'a dyn Repository,
    manifest: &'a Manifest,
    /// Of a followed moment: it has every write that was acknowledged before.
    current_millis: Option<u64>,
}

impl Origin<'_> {
    fn name(&self) -> String {
        let until = self
            .current_millis
            .map(|it| format!(", with all writes before {}", time::format(it as i64)));
        format!("backup {}{}", self.manifest.id, until.unwrap_or_default())
    }

    fn add_to(&self, mut value: Value) -> Value {
        if let Some(millis) = self.current_millis {
            value["current_millis"] = json!(millis);
        }
        with_credentials(value, self.repository)
    }
}

/// As [`duplicates::warnings`], for all spaces.
pub(super) async fn duplicates_of(client: &Client, restored: &[Restored]) -> (Vec<String>, bool) {
    let (mut all, mut is_any_broken) = (Vec::new(), false);
    for Restored { name, .. } in restored {
        let (warnings, is_broken) = duplicates::warnings(&client.space(name)).await;
        all.extend(warnings.iter().map(|it| format!("space {name}: {it}")));
        is_any_broken |= is_broken;
    }
    (all, is_any_broken)
}

fn not_created(mut failure: Failure, name: &str, before: &[Restored], of: &Manifest) -> Failure {
    failure.message = format!("space {name}: {}", failure.message);
    let Some(last) = before.last() else {
        return failure;
    };
    failure.message += &format!("; the spaces up to {} are restored", last.name);
    resumable(failure, of)
}

fn resumable(failure: Failure, manifest: &Manifest) -> Failure {
    let resume = format!("repeat the command with --id {} --resume", manifest.id);
    let next = match failure.exit {
        Exit::Refused if !failure.next.is_empty() => format!("{}; then {resume}", failure.next),
        _ => resume,
    };
    Failure { next, ..failure }
}

/// For each space; `None` if it has neither tags nor branches.
fn plans<'a>(
    backup: &Backup<'_>,
    spaces: &[&'a SpaceEntry],
    keeps_merges: bool,
) -> Result<Vec<Option<Plan<'a>>>, Failure> {
    let plans = spaces.iter().map(|&space| {
        let plan = || Plan::new(backup, space, keeps_merges);
        space.has_tags_or_branches().then(plan).transpose()
    });
    plans.collect()
}

/// Whether the cluster can be told of merge bases.
async fn keeps_merges(
    client: &Client,
    spaces: &[&SpaceEntry],
    inventory: &mut Inventory,
) -> Result<bool, Failure> {
    let mut branches = spaces.iter().flat_map(|space| &space.branches);
    if !branches.any(|branch| branch.merges.is_some()) {
        return Ok(false);
    }
    let is_older = ["", "0.1", "0.2"].contains(&client.status().await?.release.as_str());
    if is_older {
        inventory.omit(StateKind::MergeRecord, u64::MAX, system::OLDER_CLUSTER);
    }
    Ok(!is_older)
}

fn chosen<'a>(args: &RestoreArgs, manifest: &'a Manifest) -> Result<Vec<&'a SpaceEntry>, Failure> {
    if args.new_name.is_some() && args.spaces.len() != 1 {
        let message = "--as requires exactly one --space";
        return Err(Failure::usage(message, "engram restore --help"));
    }
    if args.spaces.is_empty() {
        return Ok(manifest.spaces.iter().collect());
    }
    let find = |name: &String| {
        manifest.space(name).ok_or_else(|| {
            let message = format!("backup {} has no space {name:?}", manifest.id);
            Failure::new(Exit::Refused, message, "engram backup list PLACE -o json")
        })
    };
    args.spaces.iter().map(find).collect()
}

/// The space as it is to be created.
fn creation(args: &RestoreArgs, space: &SpaceEntry) -> Result<v1::CreateSpaceRequest, Failure> {
    let unknown = |UnknownSetting(what, name)| {
        let message = format!(
            "space {}: this version does not support the {what} {name:?}",
            space.name
        );
        Failure::new(Exit::Refused, message, "upgrade engram")
    };
    // The backup of one branch or tag has the name of that revision.
    let name = (args.new_name.clone()).unwrap_or_else(|| space.name.replace(['@', ':', '+'], "-"));
    let saved = Settings::of_backup(space).request(&name).map_err(unknown)?;
    Ok(v1::CreateSpaceRequest {
        partitions: args.partitions.unwrap_or(saved.partitions),
        replicas: args.replicas.unwrap_or(saved.replicas),
        history_millis: space.history_millis,
        if_not_exists: args.resume,
        ..saved
    })
}

/// Reads every chunk: what is damaged is found before anything is changed.
fn check(backup: &Backup<'_>, spaces: &[&SpaceEntry], system: &SystemEntry) -> Result<(), Failure> {
    let total = spaces
        .iter()
        .map(|space| space.all_chunks().count() as u64)
        .sum();
    let bar = Progress::Shown.bar("check", Some(total));
    for chunk in spaces.iter().flat_map(|space| space.all_chunks()) {
        if let Err(error) = checked_chunk(backup, chunk) {
            let error = error.unless_unreachable()?;
            let message = format!(
                "chunk {}: {error}; nothing was restored",
                backup.file_of(chunk.hash)
            );
            let next = "engram backup verify PLACE, or choose another --id";
            return Err(Failure::new(Exit::Refused, message, next));
        }
        bar.inc(1);
    }
    for page in system.chunks() {
        backup.chunk(page.hash)?;
    }
    bar.finish_and_clear();
    Ok(())
}

fn refuse_repeated(creations: &[v1::CreateSpaceRequest]) -> Result<(), Failure> {
    let mut names = std::collections::BTreeSet::new();
    match creations.iter().find(|it| !names.insert(&it.name)) {
        None => Ok(()),
        Some(creation) => {
            let message = format!("two spaces would be restored as {:?}", creation.name);
            let next = "restore each with --space NAME --as NEW-NAME";
            Err(Failure::new(Exit::Refused, message, next))
        }
    }
}

async fn refuse_existing(
    args: &RestoreArgs,
    client: &Client,
    creations: &[v1::CreateSpaceRequest],
) -> Result<(), Failure> {
    if args.resume {
        return Ok(());
    }
    let there = client.list_spaces().await?;
    let clash = creations
        .iter()
        .find(|creation| there.iter().any(|space| space.name == creation.name));
    match clash {
        None => Ok(()),
        Some(creation) => {
            let name = &creation.name;
            let message = format!("space {name:?} already exists; nothing was restored");
            let next = format!(
                "--space {name} --as NEW-NAME; --id ID --resume to continue an interrupted restore; \
                 or engram space drop {name} --yes"
            );
            Err(Failure::new(Exit::Refused, message, next))
        }
    }
}

/// Resuming would bring back what was purged since the restore began.
pub(super) fn refuse_purged(space: &v1::DescribeSpaceResponse, name: &str) -> Result<(), Failure> {
    let mut replicas = space.partitions.iter().flat_map(|it| &it.replicas);
    if replicas.all(|it| it.purge_last == 0) {
        return Ok(());
    }
    let message = format!(
        "space {name:?} has had a purge, which this restore would undo; it was left unchanged"
    );
    let next = format!(
        "--only KIND to add keys, quotas, schedules or devices; --space {name} --as NEW-NAME for the records"
    );
    Err(Failure::new(Exit::Refused, message, next))
}

/// Whoever calls it says what to try after a failure.
async fn fill(
    client: &Client,
    backup: &Backup<'_>,
    space: &SpaceEntry,
    name: &str,
    seams: &Seams,
) -> Result<Restored, Failure> {
    let began = seams.clock.monotonic();
    let total = space.memories() + space.edges();
    let bar = Progress::Shown.bar("restore", Some(total));
    let mut restored = Restored::of(name);
    let chunks = space
        .chunks()
        .map(|it| Ok(Records::Chunk(backup.chunk(it.hash)?.into())));
    let (target, chunks) = (client.space(name), stream::iter(chunks).boxed_local());
    let failed = |error| interrupted(Failure::of_steps(error), name);
    restored.load(&target, chunks, &bar, &failed).await?;
    bar.finish_and_clear();
    restored.seconds = (seams.clock.monotonic() - began).as_secs_f64();
    restored.check_answered(total)?;
    Ok(restored)
}

pub(super) fn interrupted(mut failure: Failure, name: &str) -> Failure {
    failure.message = format!(
        "{}; space {name} is only partially restored",
        failure.message
    );
    failure
}

impl Restored {
    pub fn of(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }

    pub fn answered(&self) -> u64 {
        self.memories + self.edges + self.present + self.rejected
    }

    pub fn check_answered(&self, total: u64) -> Result<(), Failure> {
        let answered = self.answered();
        if answered != total {
            let message = format!("the cluster acknowledged only {answered} of {total} records");
            return Err(Failure::new(Exit::Unavailable, message, ""));
        }
        Ok(())
    }

    /// Sends the chunks of a backup or a pack, and counts what became of their records.
    pub async fn load(
        &mut self,
        target: &SpaceClient,
        chunks: LocalBoxStream<'_, Result<Records, Failure>>,
        bar: &indicatif::ProgressBar,
        failed: &dyn Fn(engram_client::Error) -> Failure,
    ) -> Result<(), Failure> {
        let count = |report: BatchReport| {
            let rejected = report.rejected.len() as u64;
            bar.inc(report.memories + report.edges + report.present + rejected);
            self.memories += report.memories;
            self.edges += report.edges;
            self.present += report.present;
            self.rejected += rejected;
            let room = REJECTS_SHOWN.saturating_sub(self.first_rejects.len());
            let shown = report.rejected.iter().take(room);
            self.first_rejects
                .extend(shown.map(|reject| format!("{}: {}", reject.code, reject.reason)));
            Ok(())
        };
        let mut importer = target.importer().in_flight(CHUNKS_IN_FLIGHT);
        importer.load(chunks, count, failed).await
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let time = std::time::Duration::from_secs_f64(self.seconds);
        lines.push(format!(
            "{}: {} and {} in {:.1} s ({})",
            self.name,
            count_memories(self.memories),
            count_associations(self.edges),
            self.seconds,
            rate(self.memories + self.edges, time),
        ));
        if self.history.is_some() {
            lines.push("  these count each version that a tag or branch has".to_owned());
        }
        let history = self.history.iter().flat_map(|(_, lines)| lines);
        lines.extend(history.map(|line| format!("  {line}")));
        if self.expired > 0 {
            let expired = thousands(self.expired);
            lines.push(format!(
                "  {expired} memories that have expired since are MISSING from tags or forks"
            ));
        }
        if self.present > 0 {
            let present = thousands(self.present);
            lines.push(format!("  {present} already existed and were kept"));
        }
        if self.rejected > 0 {
            lines.push(format!("  {} were REFUSED:", thousands(self.rejected)));
            lines.extend(self.first_rejects.iter().map(|why| format!("  {why}")));
        }
        lines
    }

    pub fn json(&self) -> Value {
        let mut value = json!({
            "space": self.name,
            "memories": self.memories,
            "edges": self.edges,
            "present": self.present,
            "rejected": self.rejected,
            "first_rejects": self.first_rejects,
            "seconds": self.seconds,
        });
        if let Some((history, _)) = &self.history {
            value["history"] = history.clone();
            value["history"]["expired"] = json!(self.expired);
        }
        value
    }
}

fn dry_run(
    origin: &Origin<'_>,
    (spaces, plans, inventory): (&[&SpaceEntry], &[Option<Plan<'_>>], &Inventory),
    creations: &[v1::CreateSpaceRequest],
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let pairs = || spaces.iter().zip(creations);
    let mut notes = String::new();
    let planned = pairs().zip(plans).map(|((space, creation), plan)| {
        let mut value = json!({
            "space": creation.name,
            "memories": space.memories(),
            "edges": space.edges(),
            "partitions": creation.partitions,
            "replicas": creation.replicas,
        });
        if let Some((history, lines)) = plan.as_ref().map(|it| it.describe(&creation.name)) {
            value["history"] = history;
            notes += &format!("\n\n{}:\n  {}", creation.name, lines.join("\n  "));
        }
        value
    });
    let value =
        json!({ "id": origin.manifest.id.as_str(), "would_restore": planned.collect::<Vec<_>>() });
    let mut value = origin.add_to(value);
    inventory.add_to(&mut value);
    client_args.output.print(&value, || {
        let rows = pairs().map(|(space, creation)| {
            vec![
                creation.name.clone(),
                thousands(space.memories()),
                thousands(space.edges()),
                creation.partitions.to_string(),
                creation.replicas.to_string(),
            ]
        });
        let headings = [
            "SPACE",
            ">MEMORIES",
            ">ASSOCIATIONS",
            ">PARTITIONS",
            ">REPLICAS",
        ];
        format!(
            "{} is intact; it would restore:\n\n{}{notes}\n\n{}",
            origin.name(),
            table(&headings, rows),
            inventory.text("in all")
        )
    })?;
    Ok(Exit::Ok)
}

fn report(
    origin: &Origin<'_>,
    (restored, inventory, warnings): (&[Restored], &Inventory, &[String]),
    client_args: &ClientArgs,
) -> Result<(), Failure> {
    let value = json!({
        "id": origin.manifest.id.as_str(),
        "restored": restored.iter().map(Restored::json).collect::<Vec<_>>(),
        "warnings": warnings,
    });
    warnings.iter().for_each(|it| client_args.output.warn(it));
    let mut value = origin.add_to(value);
    inventory.add_to(&mut value);
    client_args.output.print(&value, || {
        let mut lines = vec![format!("from {}", origin.name())];
        lines.extend(restored.iter().flat_map(Restored::lines));
        lines.push(inventory.text("restored"));
        lines.join("\n")
    })
}
