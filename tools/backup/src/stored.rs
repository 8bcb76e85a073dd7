//! The file of a backup in each of its formats, and reading a backup through it.
//!
//! ```text
//! engram-backup 1 HASH \n manifest
//! engram-backup 2 HASH \n {"manifest": ..., "system": ...}
//! engram-backup 3 HASH \n index \n age(tag key \n a file of format 1 or 2)
//! ```
//!
//! An encrypted chunk is an age file, stored under the hash of its ciphertext. The index lists these
//! files, so they can be checked and pruned without a secret key. It gives each a *tag*: a keyed hash
//! of the plaintext's hash, by which a later backup finds the chunks that it need not store again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::keys::{Identities, Undecrypted};
use super::manifest::{FORMAT, framed, from_json, to_json, unframed};
use super::{
    BackupId, ChunkEntry, ChunkHash, Manifest, ManifestError, Repository, RepositoryError,
    SystemEntry,
};

const FORMAT_WITH_SYSTEM: u32 = 2;
pub(crate) const FORMAT_ENCRYPTED: u32 = 3;

/// Why a backup cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Repository(#[from] RepositoryError),
    #[error("backup {0} is encrypted, and no identity was given")]
    NoIdentity(BackupId),
    #[error("backup {0} is encrypted to other keys than those of the given identity")]
    WrongIdentity(BackupId),
}

/// All that a backup says of itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contents {
    pub manifest: Manifest,
    pub system: SystemEntry,
}

/// The part of an encrypted backup that is not encrypted.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Index {
    pub started_millis: u64,
    /// By tag.
    pub chunks: BTreeMap<ChunkHash, ChunkFile>,
}

/// A chunk as the repository has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChunkFile {
    pub hash: ChunkHash,
    pub bytes: u64,
}

#[derive(Clone, Copy)]
pub(crate) struct TagKey(pub ChunkHash);

impl TagKey {
    pub fn tag(self, chunk: ChunkHash) -> ChunkHash {
        ChunkHash(*blake3::keyed_hash(&self.0.0, &chunk.0).as_bytes())
    }
}

/// A backup as far as it can be read without a secret key.
pub struct Stored {
    id: BackupId,
    form: Form,
}

enum Form {
    Plain(Box<Contents>),
    Encrypted(Index, Vec<u8>),
}

/// A backup whose contents and chunks can be read.
pub struct Backup<'a> {
    pub contents: Contents,
    repository: &'a dyn Repository,
    identities: &'a Identities,
    /// Of an encrypted one: the file of each chunk.
    files: Option<BTreeMap<ChunkHash, ChunkFile>>,
    derived: BTreeMap<ChunkHash, Derivation>,
}

/// Makes a chunk that the repository does not have from those that it has.
type Derivation = Box<dyn Fn(&Backup<'_>) -> Result<Vec<u8>, RepositoryError> + Send + Sync>;

impl Contents {
    #[must_use]
    pub fn new(manifest: Manifest, system: SystemEntry) -> Self {
        Self { manifest, system }
    }

    /// Every chunk that the backup needs; one may come more than once.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkEntry> {
        self.manifest.chunks().chain(self.system.chunks())
    }

    /// In the oldest format that holds it, so that older programs read what they can restore whole.
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self.system == SystemEntry::default() {
            true => self.manifest.encode(),
            false => framed(FORMAT_WITH_SYSTEM, &to_json(self)),
        }
    }

    fn from_body(id: &BackupId, (format, body): (u32, &[u8])) -> Result<Self, ManifestError> {
        let contents = match format {
            FORMAT => Self::new(from_json(body)?, SystemEntry::default()),
            _ => from_json(body)?,
        };
        contents.manifest.check(id)?;
        Ok(contents)
    }
}

fn first_line(bytes: &[u8]) -> Result<(&[u8], &[u8]), ManifestError> {
    let end = bytes.iter().position(|byte| *byte == b'\n');
    let end = end.ok_or(ManifestError::Header)?;
    Ok((&bytes[..end], &bytes[end + 1..]))
}

impl Stored {
    /// # Errors
    /// See [`RepositoryError`].
    pub fn read(repository: &dyn Repository, id: &BackupId) -> Result<Self, RepositoryError> {
        let (bytes, id) = (repository.manifest_bytes(id)?, id.clone());
        Self::decode(&id, &bytes).map_err(|why| RepositoryError::Manifest { id, why })
    }

    /// # Errors
    /// See [`ManifestError`].
    pub fn decode(id: &BackupId, bytes: &[u8]) -> Result<Self, ManifestError> {
        let form = match unframed(bytes, FORMAT_ENCRYPTED)? {
            (FORMAT_ENCRYPTED, body) => {
                let (index, ciphertext) = first_line(body)?;
                Form::Encrypted(from_json(index)?, ciphertext.to_vec())
            }
            plain => Form::Plain(Box::new(Contents::from_body(id, plain)?)),
        };
        let id = id.clone();
        Ok(Self { id, form })
    }

    /// `None` if it is encrypted.
    #[must_use]
    pub fn manifest(&self) -> Option<&Manifest> {
        match &self.form {
            Form::Plain(contents) => Some(&contents.manifest),
            Form::Encrypted(..) => None,
        }
    }

    pub(crate) fn index(&self) -> Option<&Index> {
        match &self.form {
            Form::Plain(_) => None,
            Form::Encrypted(index, _) => Some(index),
        }
    }

    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.index().is_some()
    }

    #[must_use]
    pub fn started_millis(&self) -> u64 {
        match &self.form {
            Form::Plain(contents) => contents.manifest.started_millis,
            Form::Encrypted(index, _) => index.started_millis,
        }
    }

    /// The files that it needs; one may come more than once.
    #[must_use]
    pub fn files(&self) -> Vec<ChunkFile> {
        match &self.form {
            Form::Plain(contents) => Vec::from_iter(contents.chunks().map(|it| ChunkFile {
                hash: it.hash,
                bytes: it.bytes,
            })),
            Form::Encrypted(index, _) => index.chunks.values().copied().collect(),
        }
    }

    /// # Errors
    /// See [`OpenError`].
    pub fn open<'a>(
        &self,
        repository: &'a dyn Repository,
        identities: &'a Identities,
    ) -> Result<Backup<'a>, OpenError> {
        let id = self.id.clone();
        let (contents, files) = match &self.form {
            Form::Plain(contents) => (Contents::clone(contents), None),
            Form::Encrypted(..) if identities.is_empty() => return Err(OpenError::NoIdentity(id)),
            Form::Encrypted(index, ciphertext) => {
                let decoded = match identities.decrypt(ciphertext) {
                    Ok(plaintext) => self.decode_plaintext(index, &plaintext),
                    Err(Undecrypted::OtherKey) => return Err(OpenError::WrongIdentity(id)),
                    Err(Undecrypted::Damaged) => Err(ManifestError::Damaged),
                };
                let (contents, files) =
                    decoded.map_err(|why| RepositoryError::Manifest { id, why })?;
                (contents, Some(files))
            }
        };
        Ok(Backup {
            contents,
            repository,
            identities,
            files,
            derived: BTreeMap::new(),
        })
    }

    fn decode_plaintext(
        &self,
        index: &Index,
        plaintext: &[u8],
    ) -> Result<(Contents, BTreeMap<ChunkHash, ChunkFile>), ManifestError> {
        let (key, file) = first_line(plaintext)?;
        let key = std::str::from_utf8(key).ok().and_then(ChunkHash::parse);
        let key = TagKey(key.ok_or(ManifestError::Header)?);
        let contents = Contents::from_body(&self.id, unframed(file, FORMAT_WITH_SYSTEM)?)?;
        let chunks = contents.chunks();
        let files = chunks.map(|it| Some((it.hash, *index.chunks.get(&key.tag(it.hash))?)));
        let files: Option<BTreeMap<_, _>> = files.collect();
        let lacking = ManifestError::Impossible("the index lacks a chunk of the manifest");
        Ok((contents, files.ok_or(lacking)?))
    }
}

impl Backup<'_> {
    /// The name under which the repository has a chunk of the manifest.
    #[must_use]
    pub(crate) fn file_of(&self, chunk: ChunkHash) -> ChunkHash {
        let file = self.files.as_ref().and_then(|files| files.get(&chunk));
        file.map_or(chunk, |file| file.hash)
    }

    /// From now on it has a chunk with this hash, which `derive` makes from its others.
    pub(crate) fn derive_chunk(&mut self, hash: ChunkHash, derive: Derivation) {
        self.derived.insert(hash, derive);
    }

    /// The plaintext of a chunk, which has that hash.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    pub fn chunk(&self, chunk: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        match self.derived.get(&chunk) {
            Some(derive) => derive(self),
            None => self.stored_chunk(chunk),
        }
    }

    /// As [`Self::chunk`], of those that the repository has.
    pub(crate) fn stored_chunk(&self, chunk: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        let hash = self.file_of(chunk);
        let bytes = self.repository.chunk(hash)?;
        if self.files.is_none() {
            return Ok(bytes);
        }
        let plaintext = self.identities.decrypt(&bytes).ok();
        let plaintext = plaintext.filter(|it| ChunkHash::of(it) == chunk);
        plaintext.ok_or(RepositoryError::DamagedChunk { hash })
    }
}
