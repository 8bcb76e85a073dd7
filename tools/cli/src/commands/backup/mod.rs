//! `engram backup create|list|verify|remove`, `engram restore`.
//!
//! The client pulls the chunks of each partition and writes the repository where it runs: nodes need
//! no access to it, and no path is ever sent to a node. [`engram_backup`] does the work.

mod create;
mod encryption;
mod errors;
mod inspect;
mod report;
mod restore;
mod session;

use std::sync::Arc;

use clap::{Args, Subcommand};
use engram_backup::{BackupId, Event, Host, Place, Records, Repository};
use engram_seams::Seams;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use serde_json::json;

use self::encryption::IdentityArgs;
pub(super) use self::restore::{RestoreArgs, restore};
use self::session::with_credentials;
use crate::context::{ClientArgs, DatabaseUse};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::Output;
use crate::terminal::progress::{Progress, counted, thousands};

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
    List {
        #[command(flatten)]
        repository: RepositoryArgs,
        #[command(flatten)]
        identity: IdentityArgs,
    },
    /// Read every chunk of a backup and check its integrity
    Verify {
        #[command(flatten)]
        repository: RepositoryArgs,
        /// Name of the backup [default: all backups]
        #[arg(value_name = "ID")]
        id: Option<String>,
        /// Delete damaged chunks, so that the next backup fetches them again
        #[arg(long)]
        remove_damaged: bool,
        #[command(flatten)]
        identity: IdentityArgs,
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

impl BackupArgs {
    pub(super) fn database_use(&self) -> DatabaseUse {
        match self.command {
            BackupCommand::Create(_) => DatabaseUse::Existing,
            _ => DatabaseUse::None,
        }
    }
}

pub(super) async fn run(
    args: &BackupArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let place = match &args.command {
        BackupCommand::Create(create) => &create.repository.place,
        BackupCommand::List { repository, .. }
        | BackupCommand::Verify { repository, .. }
        | BackupCommand::Remove { repository, .. }
        | BackupCommand::Unlock(repository) => &repository.place,
    };
    let (host, output) = (host(seams, client_args.output), client_args.output);
    session::run(place, client_args, seams, async |interrupt| {
        let open = || place.open(seams, interrupt);
        match &args.command {
            BackupCommand::Create(create) => {
                Box::pin(create::run(create, client_args, &host, interrupt)).await
            }
            BackupCommand::List { identity, .. } => {
                inspect::list(&identity.read()?, &*open()?, output)
            }
            BackupCommand::Verify {
                id,
                remove_damaged,
                identity,
                ..
            } => {
                let (identities, id) =
                    (identity.read()?, id.as_deref().map(backup_id).transpose()?);
                let repository = open()?;
                let verified = engram_backup::inspect::verify(
                    &*repository,
                    &identities,
                    id.as_ref(),
                    *remove_damaged,
                    &host,
                )?;
                inspect::print_verified(&verified, &*repository, output)
            }
            BackupCommand::Remove { id, .. } => remove(&*open()?, id, client_args),
            BackupCommand::Unlock(_) => unlock(&*open()?, client_args),
        }
    })
    .await
}

/// Shows what a backup or a restore reports while it runs.
fn host(seams: &Seams, output: Output) -> Host {
    let bar = Mutex::new(ProgressBar::hidden());
    let observe = move |event| match event {
        Event::Step(name, total) => *bar.lock() = Progress::Shown.bar(name, total),
        Event::Progress(Records::Came(count)) => bar.lock().inc(count),
        Event::Progress(Records::Void(count)) => bar.lock().dec(count),
        Event::StepEnded => bar.lock().finish_and_clear(),
        Event::Warning(warning) => output.warn(&warning),
        Event::NotRenewed(error) => {
            let Failure { message, next, .. } = error.into();
            output.warn(&format!(
                "cannot renew the full backup: {message}; next: {next}"
            ));
        }
        Event::Following {
            base,
            lines,
            current_millis,
        } => {
            let value =
                json!({ "base": base.as_str(), "lines": lines, "current_millis": current_millis });
            let text = || format!("following from backup {base}; spaces and branches: {lines}");
            drop(output.print(&value, text));
        }
    };
    Host {
        seams: seams.clone(),
        observe: Arc::new(observe),
    }
}

fn backup_id(text: &str) -> Result<BackupId, Failure> {
    BackupId::new(text).ok_or_else(|| {
        let message = format!("{text:?} is not a valid backup name");
        Failure::usage(message, "engram backup list PLACE")
    })
}

fn unlock(repository: &dyn Repository, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let ended = repository.unlock()?;
    let value = with_credentials(json!({ "locks_removed": ended }), repository);
    client_args
        .output
        .print(&value, || format!("removed {} locks", thousands(ended)))?;
    Ok(Exit::Ok)
}

fn remove(
    repository: &dyn Repository,
    id: &str,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let id = backup_id(id)?;
    let removed = engram_backup::inspect::remove(repository, &id)?;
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
