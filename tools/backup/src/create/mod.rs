//! Makes a backup: pulls every partition's chunks, several partitions at once, and writes the manifest when
//! all are on disk.

pub(crate) mod capture;
mod source;
pub(crate) mod system;

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_client::{Client, types as v1};
use engram_types::state::StateKind;

use self::capture::Capture;
use self::source::Source;
use crate::restore::is_unfinished;
use crate::{
    BackupError, BackupId, BackupWriter, Brought, Contents, Event, Host, Manifest, Omission, Pull,
    Recipients, Repository, RepositoryError, Stored,
};

/// The last backups by name, in which a new one looks for its chunks.
const EARLIER_BACKUPS_MAX: usize = 16;

#[derive(Clone)]
pub struct Options {
    /// Empty for all.
    pub spaces: Vec<String>,
    /// Partitions that are pulled at once.
    pub parallel: usize,
    pub recipients: Recipients,
}

/// Without an `id`, the backup is named by its time. Also returns what was new to the repository.
pub async fn run(
    repository: &Arc<dyn Repository>,
    id: Option<BackupId>,
    options: &Options,
    client: Client,
    host: &Host,
) -> Result<(Contents, Brought), BackupError> {
    let (seams, recipients) = (&host.seams, options.recipients.clone());
    let started = seams.clock.wall_millis();
    let id = id.unwrap_or_else(|| BackupId::of_time(started));
    let is_encrypted = !recipients.is_empty();
    let _lock = repository.lock_for_writing()?;
    if repository.backups()?.contains(&id) {
        return Err(RepositoryError::BackupExists { id }.into());
    }
    let status = client.status().await?;
    let writer = BackupWriter::new(Arc::clone(repository), recipients, &status.cluster_id);
    let writer = Arc::new(writer);
    let earlier = earlier(&**repository, &writer, is_encrypted, host)?;
    let observe = Arc::clone(&host.observe);
    let pull = Pull {
        client,
        chunks: Arc::clone(&writer) as _,
        seams: seams.clone(),
        progress: Box::new(move |records| observe(Event::Progress(records))),
    };
    let capture = Capture {
        pull: &pull,
        parallel: options.parallel,
        is_whole: options.spaces.is_empty(),
        earlier: earlier.as_ref().and_then(Stored::manifest),
    };
    let (mut names, unfinished) = chosen(&pull.client, &options.spaces).await?;
    let mut sources = Vec::new();
    for name in &names {
        sources.extend(Box::pin(capture.describe(name)).await?);
    }
    let step = host.step("back up", Some(sources.iter().map(|it| it.records).sum()));
    let saving = system::save(&pull.client, &writer, &sources, options.spaces.is_empty());
    let mut system = Box::pin(saving).await?;
    let mut pulled = Box::pin(capture.run(&mut sources)).await?;
    drop(step);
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
        RepositoryError::TooLarge { .. } => BackupError::ManifestTooLarge(error),
        error => error.into(),
    })?;
    Ok((contents, writer.brought()))
}

/// The spaces to back up, in the order of names, and what is left out because its restore is unfinished.
/// The cluster refuses such a space if it is among `names`.
async fn chosen(
    client: &Client,
    names: &[String],
) -> Result<(BTreeSet<String>, Vec<Omission>), BackupError> {
    let (mut chosen, mut left_out) = (BTreeSet::from_iter(names.iter().cloned()), Vec::new());
    for space in client.list_spaces().await? {
        if names.is_empty() || chosen.contains(&space.name) {
            left_out.extend(omissions_of(&space));
            chosen.extend((!is_unfinished(&space)).then_some(space.name));
        }
    }
    Ok((chosen, left_out))
}

pub(crate) fn omissions_of(space: &v1::Space) -> impl Iterator<Item = Omission> {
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
pub(crate) fn earlier(
    repository: &dyn Repository,
    writer: &BackupWriter,
    is_encrypted: bool,
    host: &Host,
) -> Result<Option<Stored>, BackupError> {
    let mut plain = None;
    for id in repository.backups()?.iter().rev().take(EARLIER_BACKUPS_MAX) {
        match Stored::read(repository, id) {
            Ok(stored) if stored.is_encrypted() && !is_encrypted => {
                let message = format!(
                    "backup {id} of this repository is encrypted, and this one would not be"
                );
                let next = "--recipient KEY, or another repository";
                return Err(BackupError::refused(message, next));
            }
            Ok(stored) if stored.is_encrypted() => writer.reuse(&stored)?,
            Ok(stored) => plain = plain.or(Some(stored)),
            Err(error @ RepositoryError::Store { .. }) => return Err(error.into()),
            Err(_) => {}
        }
    }
    if is_encrypted && plain.is_some() {
        let warning = "the repository also holds backups that are not encrypted; engram backup remove deletes them";
        host.warn(warning);
    }
    Ok(plain)
}
