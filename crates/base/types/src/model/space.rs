//! A space's configuration: everything that shapes state, so it travels in the log.

use serde::{Deserialize, Serialize};

use super::SpaceId;
use crate::limits;

/// How two embeddings are compared. Smaller distance is nearer for all three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Metric {
    /// Distance 1 - cosine; vectors are normalised when they are stored.
    Cosine,
    /// Distance -dot product.
    Dot,
    /// Squared Euclidean distance.
    L2,
}

/// What decides the topology of the index, besides the vectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct IndexParameters {
    /// Version of the rules by which links are chosen; a change starts a generation.
    pub algorithm: u32,
    /// Links of a memory on upper levels; level 0 has twice as many.
    pub m: u32,
    pub ef_construction: u32,
    /// Hashed with the id into a memory's level, independent of the slot hash.
    pub level_seed: u64,
    pub quantization: Quantization,
}

/// In which form the index compares vectors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Quantization {
    /// As they are, unless the algorithm is [`IndexParameters::ALGORITHM_INT4`].
    #[default]
    None,
    /// As codes of one byte for each component, which the graph is built from and walked with; what
    /// is found is scored again with the full vectors.
    Int8,
    /// As `Int8`, with the full vectors in storage alone.
    Int8OnDisk,
}

/// What the vector index holds of each vector. The order of the variants is part of the logs' format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(doc, non_exhaustive)]
pub enum IndexCodes {
    /// The vector itself.
    F32,
    /// See [`Quantization::Int8`].
    Int8,
    /// See [`Quantization::Int8OnDisk`].
    Int8OnDisk,
    /// Four bits for each component. Candidates are scored again with the full vectors in storage.
    Int4,
}

impl IndexCodes {
    /// From this dimension on, the error of four bits is small against the distances between neighbours.
    pub(crate) const INT4_DIMENSION_MIN: u32 = 256;

    /// The codes of a new space. Under `dot` and `l2`, vectors may share an offset that hides their differences.
    #[must_use]
    pub fn default_for(dimension: u32, metric: Metric) -> Self {
        match metric == Metric::Cosine && dimension >= Self::INT4_DIMENSION_MIN {
            true => Self::Int4,
            false => Self::F32,
        }
    }
}

/// How much an association's weight fades with the age of its newest contribution, at read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Decay {
    #[default]
    None,
    /// Halves every `half_life_millis`.
    Exponential { half_life_millis: u64 },
    /// (1 + age / scale)^-(exponent_thousandths / 1000), after Wixted and Ebbesen (1991).
    PowerLaw {
        scale_millis: u64,
        exponent_thousandths: u32,
    },
}

/// Configuration of a space as its partitions know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceConfig {
    pub space: SpaceId,
    pub name: String,
    pub dimension: u32,
    pub metric: Metric,
    pub index: IndexParameters,
    /// Model that all embeddings must name; empty accepts any, unnamed.
    pub embedding_model: String,
    pub decay: Decay,
}

/// Why a configuration is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpaceConfigError {
    #[error("a space name must be 1 to {max} characters from a-z, A-Z, 0-9, '_', '-', '.' and '/', and must not start with '.'", max = limits::SPACE_NAME_BYTES_MAX)]
    Name,
    #[error("{what} is {actual}; it must be between {min} and {max}")]
    OutOfRange {
        what: &'static str,
        actual: u64,
        min: u64,
        max: u64,
    },
}

impl IndexParameters {
    /// Prunes the candidates for a list by their distance.
    pub(crate) const ALGORITHM_BY_DISTANCE: u32 = 1;
    /// Under [`Metric::Dot`], prunes them by their angle. Release 0.1 does not read it.
    pub const ALGORITHM_BY_ANGLE: u32 = 2;
    /// Algorithm 2 on [`IndexCodes::Int4`]. Releases before 0.3 do not read it.
    pub const ALGORITHM_INT4: u32 = 3;

    /// Algorithm 1, M 16, ef_construction 200.
    #[must_use]
    pub fn new(level_seed: u64) -> Self {
        Self {
            algorithm: Self::ALGORITHM_BY_DISTANCE,
            m: 16,
            ef_construction: 200,
            level_seed,
            quantization: Quantization::None,
        }
    }

    /// The same parameters with the best algorithm for a new space of this metric.
    #[must_use]
    pub fn with_algorithm_for(self, metric: Metric) -> Self {
        let algorithm = match metric {
            Metric::Cosine | Metric::L2 => Self::ALGORITHM_BY_DISTANCE,
            Metric::Dot => Self::ALGORITHM_BY_ANGLE,
        };
        Self { algorithm, ..self }
    }

    #[must_use]
    pub fn codes(self) -> IndexCodes {
        match self.quantization {
            _ if self.algorithm == Self::ALGORITHM_INT4 => IndexCodes::Int4,
            Quantization::None => IndexCodes::F32,
            Quantization::Int8 => IndexCodes::Int8,
            Quantization::Int8OnDisk => IndexCodes::Int8OnDisk,
        }
    }

    /// The same parameters with these codes, and the best algorithm for them.
    #[must_use]
    pub fn with_codes(self, codes: IndexCodes, metric: Metric) -> Self {
        let usual = self.with_algorithm_for(metric).algorithm;
        let (algorithm, quantization) = match codes {
            IndexCodes::F32 => (usual, Quantization::None),
            IndexCodes::Int8 => (usual, Quantization::Int8),
            IndexCodes::Int8OnDisk => (usual, Quantization::Int8OnDisk),
            IndexCodes::Int4 => (Self::ALGORITHM_INT4, Quantization::None),
        };
        Self {
            algorithm,
            quantization,
            ..self
        }
    }
}

fn in_range(what: &'static str, actual: u32, min: u32, max: u32) -> Result<(), SpaceConfigError> {
    if (min..=max).contains(&actual) {
        return Ok(());
    }
    let [actual, min, max] = [actual, min, max].map(u64::from);
    Err(SpaceConfigError::OutOfRange {
        what,
        actual,
        min,
        max,
    })
}

impl SpaceConfig {
    /// # Errors
    /// The first part that is out of its range.
    pub fn check(&self) -> Result<(), SpaceConfigError> {
        let name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte);
        let name_fits = (1..=limits::SPACE_NAME_BYTES_MAX).contains(&self.name.len());
        if !name_fits || self.name.starts_with('.') || !self.name.bytes().all(name_byte) {
            return Err(SpaceConfigError::Name);
        }
        in_range(
            "dimension",
            // 0: the space holds no embeddings.
            self.dimension.max(limits::DIMENSION_MIN),
            limits::DIMENSION_MIN,
            limits::DIMENSION_MAX,
        )?;
        in_range("m", self.index.m, 4, 64)?;
        in_range("ef_construction", self.index.ef_construction, 8, 2_000)?;
        in_range(
            "index algorithm",
            self.index.algorithm,
            IndexParameters::ALGORITHM_BY_DISTANCE,
            IndexParameters::ALGORITHM_INT4,
        )
    }
}
