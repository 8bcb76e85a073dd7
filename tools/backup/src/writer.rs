//! Writes the chunks and then the file of one backup, encrypted if it has recipients.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::manifest::framed;
use super::stored::{ChunkFile, Contents, FORMAT_ENCRYPTED, Index, Stored, TagKey};
use super::{
    CHUNK_FILE_BYTES_MAX, ChunkHash, Chunks, MANIFEST_BYTES_MAX, Recipients, Repository,
    RepositoryError,
};

const TAG_KEY_CONTEXT: &str = "Engram backups, format 3: the key of chunk tags";

/// What a run has brought.
#[derive(Clone, Copy, Debug, Default)]
pub struct Brought {
    /// Chunks and bytes that were not kept before.
    pub chunks: u64,
    pub bytes: u64,
}

pub struct BackupWriter {
    repository: Arc<dyn Repository>,
    encryption: Option<Encryption>,
    brought: Mutex<Brought>,
}

struct Encryption {
    recipients: Recipients,
    key: TagKey,
    /// By tag.
    files: Mutex<BTreeMap<ChunkHash, ChunkFile>>,
}

fn failed(source: io::Error) -> RepositoryError {
    let path = "the encrypted backup".into();
    RepositoryError::Io { path, source }
}

fn within(what: &str, bytes: &[u8], max: u64) -> Result<u64, RepositoryError> {
    let (path, bytes) = (what.into(), bytes.len() as u64);
    match bytes <= max {
        true => Ok(bytes),
        false => Err(RepositoryError::TooLarge { path, bytes, max }),
    }
}

impl BackupWriter {
    /// `cluster` is the cluster's random id. The repository has it only encrypted, so a reader of the
    /// repository cannot compute tags. Other recipients give other tags, and so share no chunks.
    #[must_use]
    pub fn new(repository: Arc<dyn Repository>, recipients: Recipients, cluster: &str) -> Self {
        let names = recipients.names.iter().map(String::as_str);
        let material = Vec::from_iter(names.chain([cluster])).join("\n");
        let key = TagKey(ChunkHash(blake3::derive_key(
            TAG_KEY_CONTEXT,
            material.as_bytes(),
        )));
        let encryption = (!recipients.is_empty()).then(|| Encryption {
            recipients,
            key,
            files: Mutex::default(),
        });
        Self {
            repository,
            encryption,
            brought: Mutex::default(),
        }
    }

    /// Makes the encrypted chunks of an earlier backup known, as far as the repository still has them.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    pub fn reuse(&self, earlier: &Stored) -> Result<(), RepositoryError> {
        if let Some((encryption, index)) = self.encryption.as_ref().zip(earlier.index()) {
            let mut files = encryption.files.lock();
            for (tag, file) in &index.chunks {
                if !files.contains_key(tag) && self.repository.has_chunk(file.hash, file.bytes)? {
                    files.insert(*tag, *file);
                }
            }
        }
        Ok(())
    }

    /// The chunks that the repository did not have before, and their bytes before encryption.
    #[must_use]
    pub fn brought(&self) -> Brought {
        *self.brought.lock()
    }

    /// Makes the backup visible.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    pub fn finish(&self, contents: &Contents) -> Result<(), RepositoryError> {
        let (manifest, mut bytes) = (&contents.manifest, contents.encode());
        if let Some(Encryption {
            recipients,
            key,
            files,
        }) = &self.encryption
        {
            let (files, mut chunks) = (files.lock(), BTreeMap::new());
            for hash in contents.chunks().map(|chunk| chunk.hash) {
                let file = files.get(&key.tag(hash));
                chunks.insert(
                    key.tag(hash),
                    *file.ok_or(RepositoryError::NoChunk { hash })?,
                );
            }
            let index = Index {
                started_millis: manifest.started_millis,
                chunks,
            };
            let mut body = serde_json::to_vec(&index).map_err(|error| failed(error.into()))?;
            body.push(b'\n');
            let plaintext = [format!("{}\n", key.0).into_bytes(), bytes].concat();
            body.extend(recipients.encrypt(&plaintext).map_err(failed)?);
            bytes = framed(FORMAT_ENCRYPTED, &body);
        }
        within("the manifest", &bytes, MANIFEST_BYTES_MAX)?;
        self.repository.put_manifest_bytes(&manifest.id, &bytes)
    }

    fn put(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError> {
        let Some(encryption) = &self.encryption else {
            return self.repository.put_chunk(hash, bytes);
        };
        if self.has_chunk(hash, bytes.len() as u64)? {
            return Ok(false);
        }
        let ciphertext = encryption.recipients.encrypt(bytes).map_err(failed)?;
        let file = ChunkFile {
            hash: ChunkHash::of(&ciphertext),
            bytes: within("an encrypted chunk", &ciphertext, CHUNK_FILE_BYTES_MAX)?,
        };
        self.repository.put_chunk(file.hash, &ciphertext)?;
        let tag = encryption.key.tag(hash);
        Ok(encryption.files.lock().insert(tag, file).is_none())
    }
}

impl Chunks for BackupWriter {
    fn put_chunk(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError> {
        let is_new = self.put(hash, bytes)?;
        if is_new {
            let mut brought = self.brought.lock();
            brought.chunks += 1;
            brought.bytes += bytes.len() as u64;
        }
        Ok(is_new)
    }

    fn has_chunk(&self, hash: ChunkHash, bytes: u64) -> Result<bool, RepositoryError> {
        match &self.encryption {
            None => self.repository.has_chunk(hash, bytes),
            Some(it) => Ok(it.files.lock().contains_key(&it.key.tag(hash))),
        }
    }

    fn chunk(&self, hash: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        match &self.encryption {
            None => self.repository.chunk(hash),
            Some(_) => Err(failed(io::Error::other("a public key cannot read a chunk"))),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::keys::tests::pair;
    use crate::manifest::tests::manifest;
    use crate::{Identities, OpenError, SystemEntry};

    /// What holds for every kind of repository, which must be empty.
    pub fn encrypts(repository: &Arc<dyn Repository>) {
        let ((recipients, identities), (_, other)) = (pair(), pair());
        let writer = BackupWriter::new(Arc::clone(repository), recipients, "cluster");
        for chunk in [b"one", b"two"] {
            let put = || {
                writer
                    .put_chunk(ChunkHash::of(chunk), chunk)
                    .expect("written")
            };
            assert_eq!([put(), put()], [true, false]);
        }
        let contents = Contents::new(manifest("a"), SystemEntry::default());
        writer.finish(&contents).expect("written");

        let (id, one) = (&contents.manifest.id, ChunkHash::of(b"one"));
        let file = repository.manifest_bytes(id).expect("readable");
        let file = String::from_utf8_lossy(&file);
        assert!(!file.contains("words") && !file.contains(&one.to_string()));
        let stored = Stored::read(&**repository, id).expect("whole");
        let mut files = Vec::from_iter(stored.files().iter().map(|it| it.hash));
        files.sort_unstable();
        assert_eq!(repository.chunks().expect("readable"), files);
        assert!(!files.contains(&one));
        let none = Identities::default();
        let refusal = |keys| stored.open(&**repository, keys).err();
        assert!(matches!(refusal(&none), Some(OpenError::NoIdentity(_))));
        assert!(matches!(refusal(&other), Some(OpenError::WrongIdentity(_))));
        let backup = stored.open(&**repository, &identities).expect("opened");
        assert_eq!(backup.contents, contents);
        assert_eq!(backup.chunk(one).expect("decrypted"), b"one");
    }
}
