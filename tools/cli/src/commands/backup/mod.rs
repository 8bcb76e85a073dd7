//! `engram backup create|list|verify|remove`, `engram restore`.
//!
//! The client pulls the chunks of each partition and writes the repository where it runs: nodes need
//! no access to it, and no path is ever sent to a node. Formats are in [`engram_backup`].

mod capture;
mod create;
mod encryption;
mod follow;
mod history;
mod inspect;
mod inventory;
mod restore;
mod restore_pack;
mod restore_scope;
pub(crate) mod restoring;
mod session;
mod source;
mod system;

use std::collections::BTreeSet;

use clap::{ArgMatches, Args, Subcommand};
use engram_proto::convert::decode_chunk;
use engram_types::command::Op;
use serde_json::{Value, json};

pub(super) use encryption::identity_arg;
pub(super) use follow::as_of_arg;
pub use restore::RestoreArgs;
pub(super) use restore::restore_parsed;
pub(super) use system::part_args;

use self::session::with_credentials;
use crate::context::{ClientArgs, DatabaseUse};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{counted, thousands};
use engram_backup::{
    Backup, BackupId, ChunkEntry, Manifest, Place, Repository, RepositoryError, SpaceEntry, Stored,
};
use engram_seams::Seams;
use engram_types::limits::CHUNK_RECORDS_MAX;

#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    #[command(subcommand)]
    pub command: BackupCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// Back up spaces incrementally, each as it was at one moment
    Create(create::CreateArgs),
    /// List the backups of a repository
    #[command(arg = identity_arg())]
    List(RepositoryArgs),
    /// Read every chunk of a backup and check its integrity
    #[command(arg = identity_arg())]
    Verify {
        #[command(flatten)]
        repository: RepositoryArgs,
        /// Name of the backup [default: all backups]
        #[arg(value_name = "ID")]
        id: Option<String>,
        /// Delete damaged chunks, so that the next backup fetches them again
        #[arg(long)]
        remove_damaged: bool,
    },
    /// Delete a backup, and the chunks that no other backup needs
    Remove {
        #[command(flatten)]
        repository: RepositoryArgs,
        /// Name of the backup
        #[arg(value_name = "ID")]
        id: String,
    },
    /// Remove locks that killed commands left in a bucket; no other command may be running
    Unlock(RepositoryArgs),
}

#[derive(Clone, Debug, Args)]
pub struct RepositoryArgs {
    /// Backup repository: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "PLACE")]
    pub place: Place,
}

impl From<RepositoryError> for Failure {
    fn from(error: RepositoryError) -> Self {
        use RepositoryError as E;
        let (exit, next) = match &error {
            E::Io { .. } => (Exit::Usage, ""),
            E::NotARepository { .. } => (
                Exit::Usage,
                "check the location; a new repository needs an empty or nonexistent one",
            ),
            E::NoSuchPlace { .. } => (Exit::Usage, "engram backup --help"),
            E::Store { .. } => (
                Exit::Unavailable,
                "check the credentials (AWS_PROFILE or AWS_ACCESS_KEY_ID), AWS_REGION and AWS_ENDPOINT_URL",
            ),
            E::NoBackup { .. } => (Exit::Refused, "engram backup list PLACE"),
            E::BackupExists { .. } => (Exit::Refused, "choose another --id, or retry in a second"),
            E::Locked { .. } => (Exit::Refused, "retry when the other command has finished"),
            E::LockedSince { .. } => (
                Exit::Refused,
                "retry when it has finished; if it was killed, run engram backup unlock PLACE",
            ),
            E::Newer { .. } => (Exit::Refused, "upgrade engram"),
            E::Unsafe { .. } | E::TooLarge { .. } => (
                Exit::Refused,
                "use an intact copy of the repository that contains only regular files",
            ),
            E::NoChunk { .. } | E::DamagedChunk { .. } | E::Manifest { .. } => {
                (Exit::Refused, "engram backup verify PLACE")
            }
        };
        Self::new(exit, error.to_string(), next)
    }
}

impl BackupArgs {
    pub(super) fn database_use(&self) -> DatabaseUse {
        match self.command {
            BackupCommand::Create(_) => DatabaseUse::Existing,
            _ => DatabaseUse::None,
        }
    }
}

pub async fn run(
    args: &BackupArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    run_parsed(args, None, client_args, seams).await
}

/// `matches` has the option of [`identity_arg`].
pub(super) async fn run_parsed(
    args: &BackupArgs,
    matches: Option<&ArgMatches>,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let identities = encryption::identities(matches)?;
    let place = match &args.command {
        BackupCommand::Create(create) => &create.repository.place,
        BackupCommand::List(repository)
        | BackupCommand::Verify { repository, .. }
        | BackupCommand::Remove { repository, .. }
        | BackupCommand::Unlock(repository) => &repository.place,
    };
    session::run(place, client_args, seams, async |interrupt| {
        let open = || place.open_until(seams, interrupt);
        match &args.command {
            BackupCommand::Create(create) if create.follow => {
                Box::pin(follow::run(create, client_args, seams, interrupt)).await
            }
            BackupCommand::Create(create) => {
                Box::pin(create::run(create, client_args, seams, interrupt)).await
            }
            BackupCommand::List(_) => inspect::list(&*open()?, &identities, client_args),
            BackupCommand::Verify {
                id, remove_damaged, ..
            } => inspect::verify(
                &*open()?,
                &identities,
                (id.as_deref(), *remove_damaged),
                client_args,
            ),
            BackupCommand::Remove { id, .. } => remove(&*open()?, id, client_args),
            BackupCommand::Unlock(_) => unlock(&*open()?, client_args),
        }
    })
    .await
}

fn backup_id(text: &str) -> Result<BackupId, Failure> {
    BackupId::new(text).ok_or_else(|| {
        let message = format!("{text:?} is not a valid backup name");
        Failure::usage(message, "engram backup list PLACE")
    })
}

/// A manifest, or why it cannot be read.
type Listed = (BackupId, Result<Stored, RepositoryError>);

/// All manifests, the newest last.
fn manifests(repository: &dyn Repository) -> Result<Vec<Listed>, Failure> {
    let ids = repository.backups()?.into_iter();
    ids.map(|id| match Stored::read(repository, &id) {
        // An unreachable store says nothing about the manifest.
        Err(error @ RepositoryError::Store { .. }) => Err(error.into()),
        manifest => Ok((id, manifest)),
    })
    .collect()
}

/// Follows the spaces of a backup in a table or a sentence; empty without tags and branches.
fn history_note(spaces: &[SpaceEntry]) -> String {
    let branches = spaces.iter().flat_map(|space| &space.branches);
    let own: usize = spaces.iter().map(|space| space.tags.len()).sum();
    let of_branches: usize = branches.clone().map(|branch| branch.tags.len()).sum();
    match (own + of_branches, branches.count()) {
        (0, 0) => String::new(),
        (tags, branches) => format!(
            " ({}, {})",
            counted(tags as u64, "tag", "tags"),
            counted(branches as u64, "branch", "branches")
        ),
    }
}

fn manifest_json(manifest: &Manifest) -> Value {
    let partition = |part: &engram_backup::PartitionEntry| {
        json!({
            "partition": part.partition,
            "sequence": part.sequence,
            "memories": part.memories,
            "edges": part.edges,
            "local_changes": part.local_changes,
            "edges_without_source": part.edges_without_source,
        })
    };
    let space = |space: &SpaceEntry| {
        let mut value = json!({
            "name": space.name,
            "memories": space.memories(),
            "edges": space.edges(),
            "partitions": space.partitions.iter().map(partition).collect::<Vec<_>>(),
        });
        if space.has_tags_or_branches() {
            value["history"] = history::names_json(space, &space.name);
        }
        value
    };
    json!({
        "id": manifest.id.as_str(),
        "cluster": manifest.cluster,
        "version": manifest.version,
        "started_millis": manifest.started_millis,
        "finished_millis": manifest.finished_millis,
        "spaces": manifest.spaces.iter().map(space).collect::<Vec<_>>(),
    })
}

/// Reads a chunk and checks that it holds what the manifest says. Its records, in order.
fn checked_chunk(
    backup: &Backup<'_>,
    entry: &ChunkEntry,
) -> Result<(Vec<u8>, Vec<Op>), ChunkDamage> {
    let bytes = backup.chunk(entry.hash)?;
    if bytes.len() as u64 != entry.bytes {
        return Err(ChunkDamage::Content(
            "its size differs from the manifest".to_owned(),
        ));
    }
    let ops = decode_chunk(&bytes, CHUNK_RECORDS_MAX)
        .map_err(|error| ChunkDamage::Content(error.to_string()))?;
    let memories = ops
        .iter()
        .filter(|op| matches!(op, Op::RestoreMemory(_) | Op::RestoreText(..)))
        .count() as u64;
    let edges = ops.len() as u64 - memories;
    if (memories, edges) != (entry.memories, entry.edges) {
        return Err(ChunkDamage::Content(
            "its record counts differ from the manifest".to_owned(),
        ));
    }
    Ok((bytes, ops))
}

/// What is wrong with a chunk.
#[derive(Debug, thiserror::Error)]
enum ChunkDamage {
    #[error(transparent)]
    Repository(#[from] RepositoryError),
    #[error("{0}")]
    Content(String),
}

impl ChunkDamage {
    /// Separates a failure of the store, which says nothing about the chunk.
    fn unless_unreachable(self) -> Result<Self, RepositoryError> {
        match self {
            Self::Repository(error @ RepositoryError::Store { .. }) => Err(error),
            damage => Ok(damage),
        }
    }

    /// Whether the chunk's file is what is wrong, so that another copy would help.
    fn is_of_the_file(&self) -> bool {
        matches!(
            self,
            Self::Repository(
                RepositoryError::DamagedChunk { .. } | RepositoryError::TooLarge { .. }
            )
        )
    }
}

fn unlock(repository: &dyn Repository, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let ended = repository.unlock()?;
    let value = with_credentials(json!({ "locks_removed": ended }), repository);
    client_args
        .output
        .print(&value, || format!("removed {} locks", thousands(ended)))?;
    Ok(Exit::Ok)
}

/// Needs the lock for writing. Returns how many chunks no other backup needed.
fn remove_backups(repository: &dyn Repository, ids: &[BackupId]) -> Result<u64, Failure> {
    let mut needed = BTreeSet::new();
    for other in repository.backups()?.iter().filter(|it| !ids.contains(it)) {
        // One that cannot be read may need any chunk: nothing is removed then.
        let files = Stored::read(repository, other)?.files();
        needed.extend(files.into_iter().map(|file| file.hash));
    }
    ids.iter()
        .try_for_each(|id| repository.remove_manifest(id))?;
    let mut removed = 0;
    for hash in repository.chunks()? {
        if !needed.contains(&hash) {
            repository.remove_chunk(hash)?;
            removed += 1;
        }
    }
    Ok(removed)
}

fn remove(
    repository: &dyn Repository,
    id: &str,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let _lock = repository.lock_for_writing()?;
    let id = backup_id(id)?;
    follow::refuse_removing_base(repository, &id)?;
    let removed = remove_backups(repository, std::slice::from_ref(&id))?;
    let value = json!({ "removed": id.as_str(), "chunks_removed": removed });
    let value = with_credentials(value, repository);
    client_args.output.print(&value, || {
        format!(
            "removed backup {id} and {}",
            counted(removed, "chunk", "chunks")
        )
    })?;
    Ok(Exit::Ok)
}
