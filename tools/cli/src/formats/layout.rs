//! The directory that `engram export` writes and `engram import --from` reads.

use std::io::Read as _;
use std::path::Path;

use engram_backup::{DecayEntry, SpaceEntry};
use engram_client::types as v1;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use v1::decay::{Exponential, Law, PowerLaw};

use super::decode::{invalid, utf8};
use super::error::{LoadError, io_error};
use crate::terminal::output::{metric_name, quantization_name};

pub const MEMORIES: &str = "memories.jsonl";
pub const EMBEDDINGS: &str = "embeddings.f32.npy";
/// Memories without an embedding have no row, so they cannot share a file with the others.
pub const BARE_MEMORIES: &str = "memories-without-embedding.jsonl";
pub const EDGES: &str = "edges.jsonl";
/// Associations whose target does not exist. No read shows them, but they take their share of a
/// spread, and they reappear when the target is stored.
pub const DANGLING_EDGES: &str = "edges-without-target.jsonl";
/// The indexes and constraints: a record for the space, and one for each scope that has its own.
pub const SCHEMAS: &str = "schemas.jsonl";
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

/// A setting, and its value that this release does not know.
#[derive(Debug, thiserror::Error)]
#[error("unknown {0} {1:?}")]
pub struct UnknownSetting(pub &'static str, pub String);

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

    pub fn of_backup(space: &SpaceEntry) -> Self {
        Self {
            dimension: space.dimension,
            metric: space.metric.clone(),
            partitions: space.partitions.len() as u32,
            replicas: space.replicas,
            m: space.m,
            ef_construction: space.ef_construction,
            quantization: space.quantization.clone(),
            embedding_model: space.embedding_model.clone(),
            decay: space.decay.clone(),
            _refuse_local_fallback: IgnoredAny,
            allow_local_fallback: space.allows_local_fallback,
            embedder: space.embedder.clone(),
            keywords: space.keywords,
            refractory_millis: space.refractory_millis,
        }
    }

    /// The request that creates a space with these settings.
    pub fn request(&self, name: &str) -> Result<v1::CreateSpaceRequest, UnknownSetting> {
        let mut metrics = [v1::Metric::Cosine, v1::Metric::Dot, v1::Metric::L2].into_iter();
        let metric = metrics.find(|it| metric_name(*it) == self.metric);
        let metric = metric.ok_or_else(|| UnknownSetting("metric", self.metric.clone()))?;
        let quantization = (0..)
            .map_while(|number| v1::Quantization::try_from(number).ok())
            .find(|it| quantization_name(*it) == self.quantization)
            .ok_or_else(|| UnknownSetting("quantization", self.quantization.clone()))?;
        let law = self.decay.as_ref().map(|decay| match *decay {
            DecayEntry::Exponential { half_life_millis } => {
                Law::Exponential(Exponential { half_life_millis })
            }
            DecayEntry::PowerLaw {
                scale_millis,
                exponent,
            } => Law::PowerLaw(PowerLaw {
                scale_millis,
                exponent,
            }),
        });
        Ok(v1::CreateSpaceRequest {
            name: name.to_owned(),
            dimension: self.dimension,
            metric: metric.into(),
            partitions: self.partitions,
            // One replica is all that a local space or a small cluster can have, so the target decides.
            replicas: if self.replicas == 1 { 0 } else { self.replicas },
            restore: None,
            m: self.m,
            ef_construction: self.ef_construction,
            embedding_model: self.embedding_model.clone(),
            decay: law.map(|law| v1::Decay { law: Some(law) }),
            embedder: self.embedder.clone(),
            keywords: self.keywords,
            history_millis: None,
            refractory_millis: self.refractory_millis.unwrap_or(0),
            if_not_exists: true,
            quantization: quantization.into(),
            local_fallback: match self.allow_local_fallback {
                true => v1::LocalFallback::Allowed.into(),
                false => v1::LocalFallback::Refused.into(),
            },
        })
    }
}

/// A law of decay as exports and backups store it.
pub fn decay_entry(law: Law) -> DecayEntry {
    match law {
        Law::Exponential(law) => DecayEntry::Exponential {
            half_life_millis: law.half_life_millis,
        },
        Law::PowerLaw(law) => DecayEntry::PowerLaw {
            scale_millis: law.scale_millis,
            exponent: law.exponent,
        },
    }
}
