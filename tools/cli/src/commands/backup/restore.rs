//! `engram restore`: spaces of a backup, created anew with as many partitions as are wanted. Every
//! chunk is read and checked before anything is changed; each record goes to the partition that owns
//! its slot now.

use std::collections::BTreeMap;
use std::fmt::Debug;

use clap::{ArgMatches, Args};
use engram_client::{BatchReport, Client, Records, SpaceClient, types as v1};
use futures::stream::{self, LocalBoxStream, StreamExt as _};
use serde_json::{Value, json};

use super::history::{Plan, Rebuild};
use super::inventory::Inventory;
use super::restoring::{Restoring, fingerprint, interrupted};
use super::system::{self, Parts, Selection};
use super::{
    RepositoryArgs, checked_chunk, encryption, follow, restore_scope, session, with_credentials,
};
use crate::bulk::duplicates;
use crate::context::{ClientArgs, DatabaseUse};
use crate::formats::layout::{Settings, UnknownSetting};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::progress::{Progress, count_associations, count_memories, rate, thousands};
use engram_backup::{Backup, Identities, Manifest, Repository, SpaceEntry, SystemEntry};
use engram_seams::Seams;
use engram_types::scope::Scope;
use engram_types::time;

/// Chunks that may be unanswered.
const CHUNKS_IN_FLIGHT: usize = 4;
/// Precedes the backup's id in the mark of an unfinished restore.
const ORIGIN_PREFIX: &str = "backup ";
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
    /// Number of replicas of each partition [default: as in the backup; if that has one, as for a new space]
    #[arg(long)]
    pub replicas: Option<u32>,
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
        let command = (
            place.to_string(),
            follow::as_of_text(matches),
            client_args.scope(),
        );
        let command = fingerprint(&(command, &args.id, &args.spaces, &args.new_name));
        Box::pin(restore_from(
            &*repository,
            &identities,
            (args, &parts, as_of, command),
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
    (args, parts, as_of, command): (&RestoreArgs, &Parts, Option<u64>, String),
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let _lock = repository.lock_for_reading()?;
    let args = &RestoreArgs {
        id: match args.dry_run || !parts.has_spaces || args.id.is_some() {
            true => args.id.clone(),
            false => backup_chosen_by(&command, client_args).await?,
        },
        ..args.clone()
    };
    let (backup, current_millis) =
        follow::open((repository, identities), args, as_of, seams).await?;
    let (manifest, origin) = (
        &backup.contents.manifest,
        Origin {
            repository,
            manifest: &backup.contents.manifest,
            current_millis,
            command,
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
    let creations = spaces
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
    }
    check(&backup, &spaces, &system)?;
    let mut inventory = Inventory::of(spaces.iter().copied(), &system);
    if args.dry_run {
        let plans = plans(&backup, &spaces)?;
        let planned = (&spaces[..], &plans[..], &inventory);
        return dry_run(&origin, planned, &creations, client_args);
    }
    let client = client_args.connect()?;
    let restoring = origin.restoring(&client, &selection.names, None);
    let targets = spaces.iter().zip(plans(&backup, &spaces)?).zip(creations);
    let targets = targets.map(|((space, plan), creation)| Target {
        space,
        plan,
        creation,
    });
    let targets = begin(&client, &restoring, targets.collect()).await?;
    let mut restored = Vec::new();
    for (at, target) in targets.iter().enumerate() {
        let name = &target.creation.name;
        let whole = async {
            restored.push(Box::pin(target.fill(&client, &backup, seams)).await?);
            system::restore_lines(&client, &backup, (&system, Some(name)), &mut inventory).await?;
            // While the last space is unfinished, the same command can still add them.
            if at + 1 == targets.len() {
                system::restore_tenancy(&client, &system, &mut inventory).await?;
            }
            restoring.finish(name).await
        };
        Box::pin(whole).await.map_err(|it| interrupted(it, name))?;
    }
    if targets.is_empty() {
        Box::pin(system::restore_lines(
            &client,
            &backup,
            (&system, None),
            &mut inventory,
        ))
        .await?;
        Box::pin(system::restore_tenancy(&client, &system, &mut inventory)).await?;
    }
    let (warnings, is_broken) = duplicates_of(&client_args.connect()?, &restored).await;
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
    let restoring = origin.restoring(&client, &space.name, Some(scope.name()));
    let target = (&client, &restoring, creation);
    let restored = restore_scope::restore(target, (backup, &space, scope), seams);
    let restored = [restored.await?];
    let (warnings, is_broken) =
        duplicates_of(&client_args.connect()?.without_scope(), &restored).await;
    report(origin, (&restored, &inventory, &warnings), client_args)?;
    Ok(Exit::answer(restored[0].rejected == 0 && !is_broken))
}

/// What a restore reads.
struct Origin<'a> {
    repository: &'a dyn Repository,
    manifest: &'a Manifest,
    /// Of a followed moment: it has every write that was acknowledged before.
    current_millis: Option<u64>,
    /// The fingerprint of the command line.
    command: String,
}

impl Origin<'_> {
    /// `names` are those of the spaces in the backup and in the cluster.
    fn restoring(&self, client: &Client, names: &impl Debug, scope: Option<&str>) -> Restoring {
        let Manifest {
            id,
            cluster,
            started_millis,
            ..
        } = self.manifest;
        let source = (id.as_str(), cluster, started_millis, names);
        Restoring::new(client, format!("{ORIGIN_PREFIX}{id}"), &source)
            .by_command(self.command.clone(), scope)
    }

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

/// The backup that an interrupted run of the same command chose, which may no longer be the newest.
async fn backup_chosen_by(
    command: &str,
    client_args: &ClientArgs,
) -> Result<Option<String>, Failure> {
    let spaces = client_args.connect()?.list_spaces().await?;
    let mut restores = spaces.iter().flat_map(|it| &it.restores);
    let found = restores.find(|it| it.command == command);
    Ok(found.and_then(|it| Some(it.origin.strip_prefix(ORIGIN_PREFIX)?.to_owned())))
}

/// One space of a restore.
struct Target<'a> {
    space: &'a SpaceEntry,
    plan: Option<Plan<'a>>,
    creation: v1::CreateSpaceRequest,
}

impl Target<'_> {
    async fn fill(
        &self,
        client: &Client,
        backup: &Backup<'_>,
        seams: &Seams,
    ) -> Result<Restored, Failure> {
        let name = &self.creation.name;
        system::keep_ids(client, name, (backup, &self.space.name)).await?;
        match &self.plan {
            None => fill(client, backup, self.space, name, seams).await,
            Some(plan) => {
                Rebuild::begin(client, plan, name)
                    .await?
                    .run(backup, seams)
                    .await
            }
        }
    }
}

/// Creates all spaces, or continues in them. Returns those that an earlier run has not finished.
async fn begin<'a>(
    client: &Client,
    restoring: &Restoring,
    targets: Vec<Target<'a>>,
) -> Result<Vec<Target<'a>>, Failure> {
    let there = client.list_spaces().await?;
    let there = BTreeMap::from_iter(there.iter().map(|it| (&it.name, it)));
    let is_unfinished = |it: &Target<'_>| {
        let space = there.get(&it.creation.name);
        space.map(|it| restoring.continues_in(it)).transpose()
    };
    let found = (targets.iter().map(is_unfinished)).collect::<Result<Vec<_>, _>>()?;
    // The last space is created last and finished last. So if it is unfinished, this restore has made the others.
    if found.last() != Some(&Some(true))
        && let Some(at) = found.iter().position(|it| *it == Some(false))
    {
        return Err(exists(&targets[at].space.name, &targets[at].creation.name));
    }
    let mut begun = Vec::new();
    for (target, found) in targets
        .into_iter()
        .zip(found)
        .filter(|it| it.1 != Some(false))
    {
        let beginning = restoring.begin(target.creation.clone(), found.is_some());
        beginning.await.map_err(|mut failure| {
            failure.message = format!("space {}: {}", target.creation.name, failure.message);
            match begun.first() {
                Some(Target { creation, .. }) => interrupted(failure, &creation.name),
                None => failure,
            }
        })?;
        begun.push(target);
    }
    Ok(begun)
}

fn exists(saved: &str, name: &str) -> Failure {
    let message = format!("space {name:?} already exists; nothing was restored");
    let next = format!("--space {saved} --as NEW-NAME, or engram space drop {name} --yes");
    Failure::new(Exit::Refused, message, next)
}

/// For each space; `None` if it has neither tags nor branches.
fn plans<'a>(
    backup: &Backup<'_>,
    spaces: &[&'a SpaceEntry],
) -> Result<Vec<Option<Plan<'a>>>, Failure> {
    let plans = spaces.iter().map(|&space| {
        let plan = || Plan::new(backup, space);
        space.has_tags_or_branches().then(plan).transpose()
    });
    plans.collect()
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
    restored
        .load(&target, chunks, &bar, &Failure::of_steps)
        .await?;
    bar.finish_and_clear();
    restored.seconds = (seams.clock.monotonic() - began).as_secs_f64();
    restored.check_answered(total)?;
    Ok(restored)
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
            "replicas": Some(creation.replicas).filter(|it| *it > 0),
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
                match creation.replicas {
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
