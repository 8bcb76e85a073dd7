//! `engram backup create`: pulls every partition's chunks, several partitions at once, and writes the
//! manifest when all are on disk.

use std::collections::BTreeSet;
use std::sync::Arc;

use clap::Args;
use engram_client::{Client, types as v1};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::capture::Capture;
use super::encryption::RecipientArgs;
use super::inventory::Inventory;
use super::restoring::is_unfinished;
use super::source::Source;
use super::{RepositoryArgs, backup_id, history_note, manifest_json, system, with_credentials};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{
    Progress, count_associations, count_memories, counted, rate, thousands,
};
use engram_backup::{
    BackupId, BackupWriter, Brought, Contents, Manifest, Omission, Pull, PullError, Records,
    Repository, RepositoryError, SpaceEntry, Stored,
};
use engram_seams::Seams;
use engram_types::state::StateKind;

/// The last backups by name, in which a new one looks for its chunks.
const EARLIER_BACKUPS_MAX: usize = 16;

#[derive(Clone, Debug, Args)]
pub struct CreateArgs {
    #[command(flatten)]
    pub repository: RepositoryArgs,
    /// Space to back up with its tags and branches, or one SPACE@BRANCH or SPACE:TAG; may be repeated [default: all spaces]
    #[arg(long = "space", value_name = "NAME")]
    pub spaces: Vec<String>,
    /// Name of the backup [default: the current UTC time]
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Number of partitions to fetch in parallel
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub parallel: u8,
    #[command(flatten)]
    pub encryption: RecipientArgs,
    /// Keep running, and append the cluster's changes every few seconds, for `restore --as-of`
    #[arg(long, conflicts_with = "id")]
    #[doc(hidden)]
    pub follow: bool,
    /// How far back a following backup can be restored; it deletes what is older
    #[arg(long, value_name = "TIME", default_value = "7d", requires = "follow", value_parser = humantime::parse_duration)]
    #[doc(hidden)]
    pub retention: std::time::Duration,
}

pub async fn run(
    args: &CreateArgs,
    client_args: &ClientArgs,
    seams: &Seams,
    interrupt: &CancellationToken,
) -> Result<Exit, Failure> {
    let started = seams.clock.wall_millis();
    let began = seams.clock.monotonic();
    let id = match &args.id {
        Some(text) => backup_id(text)?,
        None => BackupId::of_time(started),
    };
    let recipients = args.encryption.read()?;
    let is_encrypted = !recipients.is_empty();
    let repository = args
        .repository
        .place
        .open_or_create_until(seams, interrupt)?;
    let _lock = repository.lock_for_writing()?;
    if repository.backups()?.contains(&id) {
        return Err(RepositoryError::BackupExists { id }.into());
    }
    let client = client_args.connect()?;
    let status = client.status().await?;
    let writer = BackupWriter::new(Arc::clone(&repository), recipients, &status.cluster_id);
    let writer = Arc::new(writer);
    let earlier = earlier(&*repository, &writer, is_encrypted, client_args)?;
    let bar = Progress::Shown.bar("back up", Some(0));
    let shown = bar.clone();
    let pull = Pull {
        client,
        chunks: Arc::clone(&writer) as _,
        seams: seams.clone(),
        progress: Box::new(move |records| match records {
            Records::Came(count) => shown.inc(count),
            Records::Void(count) => shown.dec(count),
        }),
    };
    let capture = Capture {
        pull: &pull,
        parallel: usize::from(args.parallel),
        is_whole: args.spaces.is_empty(),
        earlier: earlier.as_ref().and_then(Stored::manifest),
    };
    let (mut names, unfinished) = chosen(&pull.client, &args.spaces).await?;
    let mut sources = Vec::new();
    for name in &names {
        sources.extend(Box::pin(capture.describe(name)).await?);
    }
    bar.set_length(sources.iter().map(|source| source.records).sum());
    let saving = system::save(&pull.client, &writer, &sources, args.spaces.is_empty());
    let mut system = Box::pin(saving).await?;
    let mut pulled = Box::pin(capture.run(&mut sources)).await?;
    bar.finish_and_clear();
    // A branch may have been dropped meanwhile.
    let lines = BTreeSet::from_iter(sources.iter().flat_map(Source::lines).map(|(name, _)| name));
    system.lines.retain(|name, _| lines.contains(name.as_str()));
    system
        .left_out
        .extend(sources.iter().flat_map(Source::omissions));
    names.retain(|name| sources.iter().all(|it| it.name() != name));
    let dropped = |name| format!("{name} was dropped during the backup");
    let omission = |name| Omission::new(StateKind::SpaceSettings.name(), dropped(name));
    system.left_out.extend(names.into_iter().map(omission));
    system.left_out.extend(unfinished);
    let spaces = sources.into_iter().map(|it| it.into_entry(&mut pulled));
    let manifest = Manifest {
        id,
        cluster: status.cluster_id,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_millis: started,
        finished_millis: seams.clock.wall_millis(),
        spaces: spaces.collect(),
    };
    let contents = Contents::new(manifest, system);
    writer.finish(&contents).map_err(|error| match error {
        RepositoryError::TooLarge { .. } => Failure {
            next: "back up fewer spaces at a time with --space".to_owned(),
            ..Failure::from(error)
        },
        error => Failure::from(error),
    })?;
    let time = seams.clock.monotonic() - began;
    let written = (&contents, writer.brought(), is_encrypted);
    report(&*repository, written, time, args, client_args)?;
    Ok(Exit::Ok)
}

fn report(
    repository: &dyn Repository,
    (contents, brought, is_encrypted): (&Contents, Brought, bool),
    time: std::time::Duration,
    args: &CreateArgs,
    client_args: &ClientArgs,
) -> Result<(), Failure> {
    let manifest = &contents.manifest;
    let mut value = with_credentials(manifest_json(manifest), repository);
    let bytes: u64 = contents.chunks().map(|chunk| chunk.bytes).sum();
    let inventory = Inventory::of(manifest.spaces.iter(), &contents.system);
    inventory.add_to(&mut value);
    value["encrypted"] = json!(is_encrypted);
    value["bytes"] = json!(bytes);
    value["new_chunks"] = json!(brought.chunks);
    value["new_bytes"] = json!(brought.bytes);
    value["seconds"] = json!(time.as_secs_f64());
    client_args.output.print(&value, || {
        let memories = manifest
            .spaces
            .iter()
            .map(SpaceEntry::memories)
            .sum::<u64>();
        let edges = manifest.spaces.iter().map(SpaceEntry::edges).sum::<u64>();
        let place = &args.repository.place;
        let (saved, identity) = match is_encrypted {
            true => (inventory.text("saved and encrypted"), " --identity FILE"),
            false => (inventory.text("saved"), ""),
        };
        format!(
            "backup {}: {}{}, {}, {}, {} bytes, {} of them new, in \
             {:.1} s ({})\n{saved}\n\nto check it, and to restore it:\n  engram backup verify {place} \
             {}{identity}\n  engram restore {place} --id {}{identity}",
            manifest.id,
            counted(manifest.spaces.len() as u64, "space", "spaces"),
            history_note(&manifest.spaces),
            count_memories(memories),
            count_associations(edges),
            thousands(bytes),
            thousands(brought.bytes),
            time.as_secs_f64(),
            rate(memories + edges, time),
            manifest.id,
            manifest.id,
        )
    })
}

/// The spaces to back up, in the order of names, and what is left out because its restore is unfinished.
/// The cluster refuses such a space if it is among `names`.
async fn chosen(
    client: &Client,
    names: &[String],
) -> Result<(BTreeSet<String>, Vec<Omission>), Failure> {
    let (mut chosen, mut left_out) = (BTreeSet::from_iter(names.iter().cloned()), Vec::new());
    for space in client.list_spaces().await? {
        if names.is_empty() || chosen.contains(&space.name) {
            left_out.extend(omissions_of(&space));
            chosen.extend((!is_unfinished(&space)).then_some(space.name));
        }
    }
    Ok((chosen, left_out))
}

pub fn omissions_of(space: &v1::Space) -> impl Iterator<Item = Omission> {
    space.restores.iter().map(|it| {
        let what = match it.scope.as_str() {
            "" => format!("all of {}", space.name),
            scope => format!("a part of the scope {scope:?} of {}", space.name),
        };
        let reason = format!("{what}, whose restore from {} has not finished", it.origin);
        Omission::new(StateKind::Memory.name(), reason)
    })
}

/// Tells the writer of the encrypted chunks that it can reuse, and returns the last backup in the clear.
pub fn earlier(
    repository: &dyn Repository,
    writer: &BackupWriter,
    is_encrypted: bool,
    client_args: &ClientArgs,
) -> Result<Option<Stored>, Failure> {
    let mut plain = None;
    for id in repository.backups()?.iter().rev().take(EARLIER_BACKUPS_MAX) {
        match Stored::read(repository, id) {
            Ok(stored) if stored.is_encrypted() && !is_encrypted => {
                let message = format!(
                    "backup {id} of this repository is encrypted, and this one would not be"
                );
                let next = "--recipient KEY, or another repository";
                return Err(Failure::new(Exit::Refused, message, next));
            }
            Ok(stored) if stored.is_encrypted() => writer.reuse(&stored)?,
            Ok(stored) => plain = plain.or(Some(stored)),
            Err(error @ RepositoryError::Store { .. }) => return Err(error.into()),
            Err(_) => {}
        }
    }
    if is_encrypted && plain.is_some() {
        let warning = "the repository also holds backups that are not encrypted; engram backup remove deletes them";
        client_args.output.warn(warning);
    }
    Ok(plain)
}

impl From<PullError> for Failure {
    fn from(error: PullError) -> Self {
        match error {
            PullError::Client(error) => error.into(),
            PullError::Repository(error) => error.into(),
            PullError::Unfit(_) => Self::new(
                Exit::Unavailable,
                error.to_string(),
                "engram cluster nodes, to compare versions",
            ),
        }
    }
}
