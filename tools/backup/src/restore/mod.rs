//! Restores spaces of a backup, created anew with as many partitions as are wanted. Every
//! chunk is read and checked before anything is changed; each record goes to the partition that owns
//! its slot now.

pub(crate) mod history;
mod mark;
mod pack;
mod parts;
mod scope;
mod system;

use std::collections::BTreeMap;
use std::fmt::Debug;

use engram_client::{BatchReport, Client, Records, SpaceClient, types as v1};
use engram_types::scope::Scope;
use futures::stream::{self, LocalBoxStream, StreamExt as _};

pub use self::history::History;
use self::history::{Plan, Rebuild};
pub use self::mark::Restoring;
use self::mark::fingerprint;
pub(crate) use self::mark::is_unfinished;
pub use self::pack::from_pack;
pub use self::parts::{KINDS, Parts};
use self::system::Selection;
use crate::host::Step;
use crate::inspect::checked_chunk;
use crate::settings::UnknownSetting;
use crate::{
    Backup, BackupError, BackupId, Host, Identities, Inventory, Manifest, Repository, SpaceEntry,
    SystemEntry, follow,
};

/// Chunks that may be unanswered.
const CHUNKS_IN_FLIGHT: usize = 4;
/// Precedes the backup's id in the mark of an unfinished restore.
const ORIGIN_PREFIX: &str = "backup ";
/// Refused records that are told one by one.
const REJECTS_SHOWN: usize = 10;

#[derive(Clone)]
pub struct Options {
    /// A backup or a followed moment. Without it and `as_of`, the newest.
    pub id: Option<BackupId>,
    pub as_of: Option<u64>,
    /// Empty for all. `new_name` and `scope` need exactly one.
    pub spaces: Vec<String>,
    pub new_name: Option<String>,
    pub scope: Option<Scope>,
    pub partitions: Option<u32>,
    pub replicas: Option<u32>,
    pub parts: Parts,
    pub dry_run: bool,
    /// The same text for each repetition of one command, which then continues from the same backup.
    pub command: String,
}

pub struct Report {
    pub id: BackupId,
    /// Of a followed moment: it has every write that was acknowledged before.
    pub current_millis: Option<u64>,
    /// Only of a dry run.
    pub planned: Vec<Planned>,
    pub restored: Vec<Restored>,
    pub inventory: Inventory,
}

/// What a restore would make of one space.
pub struct Planned {
    pub creation: v1::CreateSpaceRequest,
    pub memories: u64,
    pub edges: u64,
    pub history: Option<History>,
}

/// What became of one space.
#[derive(Default)]
pub struct Restored {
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
    pub history: Option<History>,
    pub seconds: f64,
}

/// Afterwards `client` and its clones reach no space but those of this restore.
pub async fn run(
    repository: &dyn Repository,
    identities: &Identities,
    options: &Options,
    client: &Client,
    host: &Host,
) -> Result<Report, BackupError> {
    let _lock = repository.lock_for_reading()?;
    let (mut options, parts) = (options.clone(), &options.parts);
    options.command = fingerprint(&options.command);
    if !options.dry_run && parts.has_spaces && options.id.is_none() {
        options.id = backup_chosen_by(&options.command, client).await?;
    }
    let options = &options;
    let (backup, current_millis) = follow::open((repository, identities), options, host).await?;
    let manifest = &backup.contents.manifest;
    let report = |planned, restored, inventory| Report {
        id: manifest.id.clone(),
        current_millis,
        planned,
        restored,
        inventory,
    };
    let mut spaces = chosen(options, manifest)?;
    if let Some(scope) = &options.scope {
        let space = spaces[0];
        let (space, creation) = (
            scope::narrow(&backup, space, scope)?,
            creation(options, space)?,
        );
        let inventory = Inventory::of([&space].into_iter(), &SystemEntry::default());
        if options.dry_run {
            let target = Target {
                space: &space,
                plan: None,
                creation,
            };
            return Ok(report(vec![target.planned()], Vec::new(), inventory));
        }
        let client = client.without_scope();
        let restoring = restoring(&client, manifest, &space.name, options);
        let restored = scope::restore(
            (&client, &restoring, creation),
            (&backup, &space, scope),
            host,
        );
        return Ok(report(
            Vec::new(),
            vec![Box::pin(restored).await?],
            inventory,
        ));
    }
    let creations = spaces
        .iter()
        .map(|space| creation(options, space))
        .collect::<Result<Vec<_>, _>>()?;
    refuse_repeated(&creations)?;
    let names = spaces.iter().zip(&creations);
    let selection = Selection {
        names: names
            .map(|(old, new)| (old.name.as_str(), new.name.as_str()))
            .collect(),
        is_whole: options.spaces.is_empty(),
    };
    let mut system = selection.apply(&backup);
    parts.narrow(&mut system);
    if !parts.has_spaces {
        spaces.clear();
    }
    check(&backup, &spaces, &system, host)?;
    let mut inventory = Inventory::of(spaces.iter().copied(), &system);
    let mut targets = Vec::new();
    for (space, creation) in spaces.into_iter().zip(creations.clone()) {
        let plan = space
            .has_tags_or_branches()
            .then(|| Plan::new(&backup, space));
        targets.push(Target {
            space,
            plan: plan.transpose()?,
            creation,
        });
    }
    if options.dry_run {
        let planned = targets.iter().map(Target::planned).collect();
        return Ok(report(planned, Vec::new(), inventory));
    }
    let restoring = restoring(client, manifest, &selection.names, options);
    let targets = begin(client, &restoring, targets).await?;
    let mut restored = Vec::new();
    for (at, target) in targets.iter().enumerate() {
        let name = &target.creation.name;
        let whole = async {
            restored.push(Box::pin(target.fill(client, &backup, host)).await?);
            system::restore_lines(client, &backup, (&system, Some(name)), &mut inventory).await?;
            // While the last space is unfinished, the same command can still add them.
            if at + 1 == targets.len() {
                system::restore_tenancy(client, &system, &mut inventory).await?;
            }
            restoring.finish(name).await
        };
        Box::pin(whole).await.map_err(|it| it.interrupting(name))?;
    }
    if targets.is_empty() {
        Box::pin(system::restore_lines(
            client,
            &backup,
            (&system, None),
            &mut inventory,
        ))
        .await?;
        Box::pin(system::restore_tenancy(client, &system, &mut inventory)).await?;
    }
    Ok(report(Vec::new(), restored, inventory))
}

/// `names` are those of the spaces in the backup and in the cluster.
fn restoring(
    client: &Client,
    manifest: &Manifest,
    names: &impl Debug,
    options: &Options,
) -> Restoring {
    let Manifest {
        id,
        cluster,
        started_millis,
        ..
    } = manifest;
    let source = (id.as_str(), cluster, started_millis, names);
    let scope = options.scope.as_ref().map(Scope::name);
    Restoring::new(client, format!("{ORIGIN_PREFIX}{id}"), &source)
        .by_command(options.command.clone(), scope)
}

/// The backup that an interrupted run of the same command chose, which may no longer be the newest.
async fn backup_chosen_by(command: &str, client: &Client) -> Result<Option<BackupId>, BackupError> {
    let spaces = client.list_spaces().await?;
    let mut restores = spaces.iter().flat_map(|it| &it.restores);
    let found = restores.find(|it| it.command == command);
    Ok(found.and_then(|it| BackupId::new(it.origin.strip_prefix(ORIGIN_PREFIX)?)))
}

/// One space of a restore.
struct Target<'a> {
    space: &'a SpaceEntry,
    plan: Option<Plan<'a>>,
    creation: v1::CreateSpaceRequest,
}

impl Target<'_> {
    fn planned(&self) -> Planned {
        Planned {
            creation: self.creation.clone(),
            memories: self.space.memories(),
            edges: self.space.edges(),
            history: self
                .plan
                .as_ref()
                .map(|it| it.describe(&self.creation.name)),
        }
    }

    async fn fill(
        &self,
        client: &Client,
        backup: &Backup<'_>,
        host: &Host,
    ) -> Result<Restored, BackupError> {
        let name = &self.creation.name;
        system::keep_ids(client, name, (backup, &self.space.name)).await?;
        if let Some(plan) = &self.plan {
            return Rebuild::begin(client, plan, name)
                .await?
                .run(backup, host)
                .await;
        }
        let total = self.space.memories() + self.space.edges();
        let chunks = self
            .space
            .chunks()
            .map(|it| Ok(Records::Chunk(backup.chunk(it.hash)?.into())));
        let restored = Restored::fill(
            &client.space(name),
            stream::iter(chunks).boxed_local(),
            total,
            host,
        )
        .await?;
        restored.check_answered(total).map(|()| restored)
    }
}

/// Creates all spaces, or continues in them. Returns those that an earlier run has not finished.
async fn begin<'a>(
    client: &Client,
    restoring: &Restoring,
    targets: Vec<Target<'a>>,
) -> Result<Vec<Target<'a>>, BackupError> {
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
        beginning.await.map_err(|cause| {
            let failure = BackupError::NotBegun(target.creation.name.clone(), Box::new(cause));
            match begun.first() {
                Some(Target { creation, .. }) => failure.interrupting(&creation.name),
                None => failure,
            }
        })?;
        begun.push(target);
    }
    Ok(begun)
}

fn exists(saved: &str, name: &str) -> BackupError {
    let message = format!("space {name:?} already exists; nothing was restored");
    let next = format!("--space {saved} --as NEW-NAME, or engram space drop {name} --yes");
    BackupError::refused(message, next)
}

fn chosen<'a>(
    options: &Options,
    manifest: &'a Manifest,
) -> Result<Vec<&'a SpaceEntry>, BackupError> {
    if options.spaces.is_empty() {
        return Ok(manifest.spaces.iter().collect());
    }
    let find = |name: &String| {
        manifest.space(name).ok_or_else(|| {
            let message = format!("backup {} has no space {name:?}", manifest.id);
            BackupError::refused(message, "engram backup list PLACE -o json")
        })
    };
    options.spaces.iter().map(find).collect()
}

/// The space as it is to be created.
fn creation(options: &Options, space: &SpaceEntry) -> Result<v1::CreateSpaceRequest, BackupError> {
    let unknown = |UnknownSetting(what, name)| {
        let message = format!(
            "space {}: this version does not support the {what} {name:?}",
            space.name
        );
        BackupError::refused(message, "upgrade engram")
    };
    // The backup of one branch or tag has the name of that revision.
    let name =
        (options.new_name.clone()).unwrap_or_else(|| space.name.replace(['@', ':', '+'], "-"));
    let saved = space.request(&name).map_err(unknown)?;
    Ok(v1::CreateSpaceRequest {
        partitions: options.partitions.unwrap_or(saved.partitions),
        replicas: options.replicas.unwrap_or(saved.replicas),
        ..saved
    })
}

/// Reads every chunk: what is damaged is found before anything is changed.
fn check(
    backup: &Backup<'_>,
    spaces: &[&SpaceEntry],
    system: &SystemEntry,
    host: &Host,
) -> Result<(), BackupError> {
    let total = spaces
        .iter()
        .map(|space| space.all_chunks().count() as u64)
        .sum();
    let step = host.step("check", Some(total));
    for chunk in spaces.iter().flat_map(|space| space.all_chunks()) {
        if let Err(error) = checked_chunk(backup, chunk) {
            let error = error.unless_unreachable()?;
            let message = format!(
                "chunk {}: {error}; nothing was restored",
                backup.file_of(chunk.hash)
            );
            let next = "engram backup verify PLACE, or choose another --id";
            return Err(BackupError::refused(message, next));
        }
        step.inc(1);
    }
    for page in system.chunks() {
        backup.chunk(page.hash)?;
    }
    Ok(())
}

fn refuse_repeated(creations: &[v1::CreateSpaceRequest]) -> Result<(), BackupError> {
    let mut names = std::collections::BTreeSet::new();
    match creations.iter().find(|it| !names.insert(&it.name)) {
        None => Ok(()),
        Some(creation) => {
            let message = format!("two spaces would be restored as {:?}", creation.name);
            let next = "restore each with --space NAME --as NEW-NAME";
            Err(BackupError::refused(message, next))
        }
    }
}

impl Restored {
    fn of(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }

    fn answered(&self) -> u64 {
        self.memories + self.edges + self.present + self.rejected
    }

    fn check_answered(&self, total: u64) -> Result<(), BackupError> {
        let answered = self.answered();
        if answered != total {
            return Err(BackupError::Unacknowledged { answered, total });
        }
        Ok(())
    }

    /// Loads about `total` records as one step.
    async fn fill(
        target: &SpaceClient,
        chunks: LocalBoxStream<'_, Result<Records, BackupError>>,
        total: u64,
        host: &Host,
    ) -> Result<Self, BackupError> {
        let (mut restored, began) = (Self::of(target.name()), host.seams.clock.monotonic());
        restored
            .load(target, chunks, &host.step("restore", Some(total)))
            .await?;
        restored.seconds = (host.seams.clock.monotonic() - began).as_secs_f64();
        Ok(restored)
    }

    /// Sends the chunks of a backup or a pack, and counts what became of their records.
    async fn load(
        &mut self,
        target: &SpaceClient,
        chunks: LocalBoxStream<'_, Result<Records, BackupError>>,
        step: &Step<'_>,
    ) -> Result<(), BackupError> {
        let count = |report: BatchReport| {
            let rejected = report.rejected.len() as u64;
            step.inc(report.memories + report.edges + report.present + rejected);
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
        importer.load(chunks, count, BackupError::Load).await
    }
}
