//! Lists, checks and removes backups. Without its identity, an encrypted backup shows its name, time and
//! size, and its files are checked against their hashes.

use std::collections::BTreeSet;

use engram_proto::convert::decode_chunk;
use engram_types::command::Op;
use engram_types::limits::CHUNK_RECORDS_MAX;

use crate::host::Step;
use crate::{
    Backup, BackupError, BackupId, ChunkEntry, ChunkHash, Contents, Host, Identities, OpenError,
    Repository, RepositoryError, Stored, follow,
};

/// A manifest, or why it cannot be read.
type Listed = (BackupId, Result<Stored, RepositoryError>);

/// All manifests, the newest last.
fn manifests(repository: &dyn Repository) -> Result<Vec<Listed>, BackupError> {
    let ids = repository.backups()?.into_iter();
    ids.map(|id| match Stored::read(repository, &id) {
        // An unreachable store says nothing about the manifest.
        Err(error @ RepositoryError::Store { .. }) => Err(error.into()),
        manifest => Ok((id, manifest)),
    })
    .collect()
}

/// A backup's file, and the backup itself unless it needs another key.
type Opened<'a> = (
    BackupId,
    Result<(Stored, Option<Backup<'a>>), RepositoryError>,
);

/// Fails if there are identities, and they open none of the encrypted backups.
fn open_all<'a>(
    listed: Vec<Listed>,
    repository: &'a dyn Repository,
    identities: &'a Identities,
) -> Result<Vec<Opened<'a>>, BackupError> {
    let (mut all, mut wrong, mut any_fits) = (Vec::new(), None, false);
    for (id, stored) in listed {
        let opened = stored.and_then(|stored| match stored.open(repository, identities) {
            Ok(backup) => {
                any_fits |= stored.is_encrypted();
                Ok((stored, Some(backup)))
            }
            Err(OpenError::Repository(error)) => Err(error),
            Err(error) => {
                wrong = Some(error);
                Ok((stored, None))
            }
        });
        all.push((id, opened));
    }
    match wrong.filter(|_| !any_fits && !identities.is_empty()) {
        Some(error) => Err(error.into()),
        None => Ok(all),
    }
}

/// A backup in a listing.
pub struct Summary {
    pub started_millis: u64,
    pub is_encrypted: bool,
    pub bytes: u64,
    /// Those that no earlier backup has.
    pub new_bytes: u64,
    /// `None` without its identity.
    pub contents: Option<Contents>,
}

pub struct Listing {
    pub backups: Vec<(BackupId, Result<Summary, RepositoryError>)>,
    /// The times of the first and the last followed moment.
    pub followed: Option<[u64; 2]>,
    /// The moments before and after each pause of the follower.
    pub gaps: Vec<[u64; 2]>,
}

pub fn list(repository: &dyn Repository, identities: &Identities) -> Result<Listing, BackupError> {
    let _lock = repository.lock_for_reading()?;
    let mut seen = BTreeSet::new();
    let mut summary = |(stored, backup): (Stored, Option<Backup<'_>>)| {
        let (mut bytes, mut new_bytes) = (0_u64, 0_u64);
        for file in stored.files() {
            bytes = bytes.saturating_add(file.bytes);
            if seen.insert(file.hash) {
                new_bytes = new_bytes.saturating_add(file.bytes);
            }
        }
        Summary {
            started_millis: stored.started_millis(),
            is_encrypted: stored.is_encrypted(),
            bytes,
            new_bytes,
            contents: backup.map(|it| it.contents),
        }
    };
    let opened = open_all(manifests(repository)?, repository, identities)?.into_iter();
    let backups = opened.map(|(id, it)| (id, it.map(&mut summary))).collect();
    let followed = follow::span(repository)?;
    let gaps = followed.map_or(Ok(Vec::new()), |[first, _]| follow::gaps(repository, first))?;
    Ok(Listing {
        backups,
        followed,
        gaps,
    })
}

pub struct Verified {
    pub backups: usize,
    pub chunks: usize,
    pub bytes: u64,
    /// What is damaged, and how.
    pub damage: Vec<(String, String)>,
    /// The backups whose files were only checked against their hashes.
    pub not_decrypted: Vec<String>,
}

/// The checks of one `verify`, each made once.
struct Checks<'a> {
    repository: &'a dyn Repository,
    remove_damaged: bool,
    step: Step<'a>,
    /// By file, and by what a manifest says of it.
    done: BTreeSet<(ChunkHash, Option<[u64; 3]>)>,
    files: BTreeSet<ChunkHash>,
    bytes: u64,
    damage: Vec<(String, String)>,
}

impl Checks<'_> {
    fn check(
        &mut self,
        (file, bytes, claim): (ChunkHash, u64, Option<[u64; 3]>),
        check: impl FnOnce() -> Result<(), ChunkDamage>,
    ) -> Result<(), BackupError> {
        if !self.done.insert((file, claim)) {
            return Ok(());
        }
        if self.files.insert(file) {
            self.bytes = self.bytes.saturating_add(bytes);
            self.step.inc(1);
        }
        if let Err(error) = check() {
            let error = error.unless_unreachable()?;
            let removed = self.remove_damaged && error.is_of_the_file();
            if removed {
                self.repository.remove_chunk(file)?;
            }
            let what = if removed { " (removed)" } else { "" };
            self.damage
                .push((format!("chunk {file}"), format!("{error}{what}")));
        }
        Ok(())
    }

    fn contents(&mut self, backup: &Backup<'_>) -> Result<(), BackupError> {
        for entry in backup.contents.manifest.chunks() {
            let claim = Some([entry.bytes, entry.memories, entry.edges]);
            let chunk = (backup.file_of(entry.hash), entry.bytes, claim);
            self.check(chunk, || checked_chunk(backup, entry).map(drop))?;
        }
        for page in backup.contents.system.chunks() {
            let chunk = (backup.file_of(page.hash), page.bytes, None);
            self.check(chunk, || Ok(backup.chunk(page.hash).map(drop)?))?;
        }
        Ok(())
    }

    fn files(&mut self, stored: &Stored) -> Result<(), BackupError> {
        let repository = self.repository;
        stored.files().into_iter().try_for_each(|file| {
            self.check((file.hash, file.bytes, None), || {
                Ok(repository.chunk(file.hash).map(drop)?)
            })
        })
    }
}

/// Checks one backup, or else all backups and the followed changes.
pub fn verify(
    repository: &dyn Repository,
    identities: &Identities,
    id: Option<&BackupId>,
    remove_damaged: bool,
    host: &Host,
) -> Result<Verified, BackupError> {
    let _lock = match remove_damaged {
        true => repository.lock_for_writing()?,
        false => repository.lock_for_reading()?,
    };
    let listed = match id {
        Some(id) => vec![(id.clone(), Ok(Stored::read(repository, id)?))],
        None => manifests(repository)?,
    };
    let stored = listed.iter().filter_map(|(_, it)| it.as_ref().ok());
    let total = BTreeSet::from_iter(stored.flat_map(Stored::files)).len() as u64;
    let found = open_all(listed, repository, identities)?;
    let mut checks = Checks {
        repository,
        remove_damaged,
        step: host.step("verify", Some(total)),
        done: BTreeSet::new(),
        files: BTreeSet::new(),
        bytes: 0,
        damage: Vec::new(),
    };
    let mut not_decrypted = Vec::new();
    for (id, opened) in &found {
        match opened {
            Ok((_, Some(backup))) => checks.contents(backup)?,
            Ok((stored, None)) => {
                checks.files(stored)?;
                not_decrypted.push(id.to_string());
            }
            Err(error) => checks
                .damage
                .push((format!("backup {id}"), error.to_string())),
        }
    }
    if id.is_none() {
        let problems = follow::check_segments(repository)?.into_iter();
        (checks.damage).extend(problems.map(|why| ("followed changes".to_owned(), why)));
    }
    Ok(Verified {
        backups: found.len(),
        chunks: checks.files.len(),
        bytes: checks.bytes,
        damage: checks.damage,
        not_decrypted,
    })
}

/// Returns how many chunks no other backup needed.
pub fn remove(repository: &dyn Repository, id: &BackupId) -> Result<u64, BackupError> {
    let _lock = repository.lock_for_writing()?;
    follow::refuse_removing_base(repository, id)?;
    remove_backups(repository, std::slice::from_ref(id))
}

/// Needs the lock for writing. Returns how many chunks no other backup needed.
pub(crate) fn remove_backups(
    repository: &dyn Repository,
    ids: &[BackupId],
) -> Result<u64, BackupError> {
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

/// Reads a chunk and checks that it holds what the manifest says. Its records, in order.
pub(crate) fn checked_chunk(
    backup: &Backup<'_>,
    entry: &ChunkEntry,
) -> Result<Vec<Op>, ChunkDamage> {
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
    Ok(ops)
}

/// What is wrong with a chunk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChunkDamage {
    #[error(transparent)]
    Repository(#[from] RepositoryError),
    #[error("{0}")]
    Content(String),
}

impl ChunkDamage {
    /// Separates a failure of the store, which says nothing about the chunk.
    pub fn unless_unreachable(self) -> Result<Self, RepositoryError> {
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
