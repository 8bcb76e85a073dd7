//! `engram backup create`: pulls every partition's chunks, several partitions at once, and writes the
//! manifest when all are on disk.

use std::collections::BTreeSet;
use std::sync::Arc;

use clap::Args;
use engram_client::Client;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::source::Source;
use super::{RepositoryArgs, backup_id, history_note, manifest_json, with_credentials};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, rate, thousands};
use engram_backup::{
    BackupId, Brought, MANIFEST_BYTES_MAX, Manifest, PartitionEntry, Pull, PullError, Records,
    Repository, RepositoryError, SpaceEntry,
};
use engram_seams::Seams;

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
    let spaces = chosen(&client, &args.spaces, &status.release).await?;
    let total = spaces.iter().map(|space| space.records).sum();
    let bar = Progress::Shown.bar("back up", Some(total));
    let shown = bar.clone();
    let pull = Pull {
        client,
        chunks: Arc::clone(&repository) as _,
        seams: seams.clone(),
        progress: Box::new(move |records| match records {
            Records::Came(count) => shown.inc(count),
            Records::Void(count) => shown.dec(count),
        }),
    };
    let earlier = earlier(&*repository)?;
    let jobs = spaces.iter().flat_map(|space| {
        let earlier = earlier.as_ref().and_then(|it| it.space(space.name()));
        (0..space.width()).map(move |index| (space, index, earlier))
    });
    let done: Vec<Vec<(PartitionEntry, Brought)>> = stream::iter(jobs)
        .map(|(space, index, earlier)| space.pull(&pull, index, earlier))
        .buffered(usize::from(args.parallel))
        .try_collect()
        .await?;
    bar.finish_and_clear();
    let brought = done
        .iter()
        .flatten()
        .fold(Brought::default(), |sum, (_, one)| Brought {
            chunks: sum.chunks + one.chunks,
            bytes: sum.bytes + one.bytes,
        });
    let mut done = done.into_iter();
    let spaces = spaces.into_iter().map(|space| {
        let pulled = done.by_ref().take(space.width());
        space.into_entry(pulled)
    });
    let manifest = Manifest {
        id,
        cluster: status.cluster_id,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_millis: started,
        finished_millis: seams.clock.wall_millis(),
        spaces: spaces.collect(),
    };
    if manifest.encode().len() as u64 > MANIFEST_BYTES_MAX {
        let message = format!("the manifest would exceed the limit of {MANIFEST_BYTES_MAX} bytes");
        let next = "back up fewer spaces at a time with --space";
        return Err(Failure::new(Exit::Refused, message, next));
    }
    repository.put_manifest(&manifest)?;
    let time = seams.clock.monotonic() - began;
    report(&*repository, &manifest, brought, time, args, client_args)?;
    Ok(Exit::Ok)
}

fn report(
    repository: &dyn Repository,
    manifest: &Manifest,
    brought: Brought,
    time: std::time::Duration,
    args: &CreateArgs,
    client_args: &ClientArgs,
) -> Result<(), Failure> {
    let mut value = with_credentials(manifest_json(manifest), repository);
    let bytes: u64 = manifest.chunks().map(|chunk| chunk.bytes).sum();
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
        format!(
            "backup {}: {} spaces{}, {} memories, {} associations, {} bytes, {} of them new, in \
             {:.1} s ({})\n\nto check it, and to restore it:\n  engram backup verify {place} \
             {}\n  engram restore {place} --id {}",
            manifest.id,
            manifest.spaces.len(),
            history_note(&manifest.spaces),
            thousands(memories),
            thousands(edges),
            thousands(bytes),
            thousands(brought.bytes),
            time.as_secs_f64(),
            rate(memories + edges, time),
            manifest.id,
            manifest.id,
        )
    })
}

/// The spaces to back up, in the order of names.
async fn chosen(client: &Client, names: &[String], release: &str) -> Result<Vec<Source>, Failure> {
    let names: BTreeSet<String> = match names {
        [] => {
            let spaces = client.list_spaces().await?;
            spaces.into_iter().map(|space| space.name).collect()
        }
        names => names.iter().cloned().collect(),
    };
    let mut spaces = Vec::new();
    for name in names {
        spaces.push(Source::describe(client, &name, release).await?);
    }
    Ok(spaces)
}

/// The newest backup that can be read: what it has need not be sent again.
fn earlier(repository: &dyn Repository) -> Result<Option<Manifest>, Failure> {
    for id in repository.backups()?.iter().rev() {
        match repository.manifest(id) {
            Ok(manifest) => return Ok(Some(manifest)),
            Err(error @ RepositoryError::Store { .. }) => return Err(error.into()),
            Err(_) => {}
        }
    }
    Ok(None)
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
