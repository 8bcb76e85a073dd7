//! The directory that `engram export` writes and `engram import --from` reads.

use std::io::Read as _;
use std::path::Path;

use engram_backup::settings::{UnknownSetting, decay_entry};
use engram_backup::{DecayEntry, SpaceEntry};
use engram_client::types as v1;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::decode::{invalid, utf8};
use super::error::{LoadError, io_error};
use engram_backup::settings::{metric_name, quantization_name};

pub const MEMORIES: &str = "memories.jsonl";
pub const EMBEDDINGS: &str = "embeddings.f32.npy";
/// Memories without an embedding have no row, so they cannot share a file with the others.
pub(crate) const BARE_MEMORIES: &str = "memories-without-embedding.jsonl";
pub const EDGES: &str = "edges.jsonl";
/// Associations whose target does not exist. No read shows them, but they take their share of a
/// spread, and they reappear when the target is stored.
pub const DANGLING_EDGES: &str = "edges-without-target.jsonl";
/// The indexes and constraints: a record for the space, and one for each scope that has its own.
pub(crate) const SCHEMAS: &str = "schemas.jsonl";
/// Release 0.1 did not write this file.
pub const MANIFEST: &str = "space.json";

const SPACE_FILE_BYTES_MAX: u64 = 1 << 20;

/// An unknown field is an error: it may be a setting that the copy would lose.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// False until the export has written everything.
    pub complete: bool,
    /// Names of the data files, so that a lost one is noticed.
    pub files: Vec<String>,
    pub settings: Settings,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    dimension: u32,
    metric: String,
    partitions: u32,
    replicas: u32,
    m: u32,
    ef_construction: u32,
    quantization: String,
    embedding_model: String,
    decay: Option<DecayEntry>,
    /// Of releases up to 0.4, whose spaces now all refuse it.
    #[serde(default, skip_serializing, rename = "refuse_local_fallback")]
    _refuse_local_fallback: IgnoredAny,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allow_local_fallback: bool,
    /// This and `keywords` are written only for a space that has them, so that earlier programs
    /// read the other exports.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    embedder: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    keywords: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refractory_millis: Option<u64>,
}

impl Manifest {
    /// `None` for an export of release 0.1.
    pub fn read(directory: &Path) -> Result<Option<Self>, LoadError> {
        let path = directory.join(MANIFEST);
        let read = || -> std::io::Result<Option<Self>> {
            if !path.try_exists()? {
                return Ok(None);
            }
            let mut text = Vec::new();
            let file = utf8(Box::new(std::fs::File::open(&path)?))?;
            file.take(SPACE_FILE_BYTES_MAX).read_to_end(&mut text)?;
            let manifest: Self = serde_json::from_slice(&text)?;
            if !manifest.complete {
                return Err(invalid("the export did not finish; export the space again"));
            }
            Ok(Some(manifest))
        };
        read().map_err(io_error(&path.display().to_string()))
    }

    /// Differs for another export, also into the same directory.
    pub fn identity(directory: &Path) -> std::io::Result<impl std::fmt::Debug + use<>> {
        let path = directory.join(MANIFEST).canonicalize()?;
        Ok((path.metadata()?.modified()?, path))
    }

    pub fn write(&self, directory: &Path) -> std::io::Result<()> {
        std::fs::write(
            directory.join(MANIFEST),
            serde_json::to_string_pretty(self)? + "\n",
        )
    }
}

impl Settings {
    pub fn of(space: &v1::Space) -> Self {
        // No `..`: a new setting must not compile until it is exported.
        let v1::Space {
            id: _,
            name: _,
            dimension,
            metric: _,
            partitions,
            replicas,
            m,
            ef_construction,
            embedding_model,
            decay,
            quantization: _,
            local_fallback: _,
            embedder,
            keywords,
            // An export holds one state and no history, so its copy starts with the default.
            history_millis: _,
            refractory_millis,
            restores: _,
        } = space.clone();
        Self {
            dimension,
            metric: metric_name(space.metric()).to_owned(),
            partitions,
            replicas,
            m,
            ef_construction,
            quantization: quantization_name(space.quantization()).to_owned(),
            embedding_model,
            decay: decay.and_then(|decay| decay.law).map(decay_entry),
            _refuse_local_fallback: IgnoredAny,
            allow_local_fallback: space.local_fallback() == v1::LocalFallback::Allowed,
            embedder,
            keywords,
            refractory_millis: (refractory_millis > 0).then_some(refractory_millis),
        }
    }

    /// The request that creates a space with these settings.
    pub fn request(&self, name: &str) -> Result<v1::CreateSpaceRequest, UnknownSetting> {
        let entry = SpaceEntry {
            dimension: self.dimension,
            metric: self.metric.clone(),
            replicas: self.replicas,
            m: self.m,
            ef_construction: self.ef_construction,
            quantization: self.quantization.clone(),
            embedding_model: self.embedding_model.clone(),
            decay: self.decay.clone(),
            allows_local_fallback: self.allow_local_fallback,
            embedder: self.embedder.clone(),
            keywords: self.keywords,
            refractory_millis: self.refractory_millis,
            ..SpaceEntry::default()
        };
        Ok(v1::CreateSpaceRequest {
            partitions: self.partitions,
            ..entry.request(name)?
        })
    }
}
