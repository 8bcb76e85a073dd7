//! The `indexConfig` of vector and full-text indexes. Keys that mean nothing here are kept, so that an export of Neo4j runs.

use super::{ConstraintKind, Definition, DefinitionKind};
use crate::fulltext::Analyser;
use crate::store::{NODE_FIELDS, RELATIONSHIP_FIELDS};
use crate::value::{Map, Value};
use crate::{Error, ErrorKind, Result};

/// Components of a vector in a declared index.
pub const VECTOR_DIMENSION_MAX: usize = 4_096;

const CONFIG: &str = "indexConfig";
const SIMILARITY: &str = "vector.similarity_function";
const ANALYSER: &str = "fulltext.analyzer";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Similarity {
    Cosine,
    Euclidean,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VectorSettings {
    /// Without one, a query finds the vectors of its own length.
    pub dimension: Option<usize>,
    pub similarity: Similarity,
    /// Whether the index may hold approximations. Scores are exact in any case.
    pub may_quantize: bool,
    pub links: usize,
    pub effort_of_linking: usize,
}

impl Similarity {
    /// From 0 to 1, as `vector.similarity.cosine` and `vector.similarity.euclidean` have it. `None` for a vector without
    /// a direction, which has no cosine.
    pub fn of(self, pairs: impl Iterator<Item = (f64, f64)>) -> Option<f64> {
        if self == Self::Euclidean {
            return Some(1.0 / (1.0 + pairs.map(|(a, b)| (a - b) * (a - b)).sum::<f64>()));
        }
        let (mut dot, mut squares_a, mut squares_b) = (0.0, 0.0, 0.0_f64);
        for (a, b) in pairs {
            dot += a * b;
            squares_a += a * a;
            squares_b += b * b;
        }
        let lengths = Some((squares_a * squares_b).sqrt()).filter(|it| it.is_normal())?;
        Some(1.0_f64.midpoint(dot / lengths).clamp(0.0, 1.0))
    }
}

impl Definition {
    pub fn vector_settings(&self) -> Result<VectorSettings> {
        let integer = |key, max: usize| {
            let read = |it: &Value| usize::try_from(it.as_whole()?).ok();
            let expected = format!("an integer from 1 to {max}");
            self.setting(key, &expected, |it| {
                read(it).filter(|it| (1..=max).contains(it))
            })
        };
        let similarity = self.setting(SIMILARITY, "'cosine' or 'euclidean'", |it| {
            match it.as_str()?.to_ascii_lowercase().as_str() {
                "cosine" => Some(Similarity::Cosine),
                "euclidean" => Some(Similarity::Euclidean),
                _ => None,
            }
        })?;
        let quantizes = self.setting("vector.quantization.enabled", "a boolean", Value::as_bool)?;
        Ok(VectorSettings {
            dimension: integer("vector.dimensions", VECTOR_DIMENSION_MAX)?,
            similarity: similarity.unwrap_or(Similarity::Cosine),
            may_quantize: quantizes.unwrap_or(true),
            links: integer("vector.hnsw.m", 512)?.unwrap_or(16),
            effort_of_linking: integer("vector.hnsw.ef_construction", 3_200)?.unwrap_or(100),
        })
    }

    pub fn analyser(&self) -> Result<Analyser> {
        let name = self.setting(ANALYSER, "a string", Value::as_str)?;
        Analyser::named(name.unwrap_or(Analyser::DEFAULT_NAME))
    }

    pub(crate) fn check_settings(&self) -> Result<()> {
        match self.kind {
            DefinitionKind::VectorIndex => self.vector_settings().map(drop),
            DefinitionKind::FullTextIndex => self.analyser().map(drop),
            _ if let Some(field) = self.required_field() => {
                let message = format!(
                    "`{field}` is a field of Engram, so no constraint can demand it or its type"
                );
                Err(Error::new(
                    ErrorKind::Argument,
                    "InvalidArgumentValue",
                    message,
                ))
            }
            _ => Ok(()),
        }
    }

    fn required_field(&self) -> Option<&str> {
        let keys = self.properties.iter().map(|it| &**it);
        let mut fields =
            keys.filter(|it| NODE_FIELDS.contains(it) || RELATIONSHIP_FIELDS.contains(it));
        fields.next().filter(|_| {
            self.constraint_kind()
                .is_some_and(|it| it != ConstraintKind::Unique)
        })
    }

    /// The options with the defaults that clients read.
    pub(crate) fn shown_options(&self) -> Map {
        let default = match self.kind {
            DefinitionKind::VectorIndex => Some((SIMILARITY.into(), "COSINE".into())),
            DefinitionKind::FullTextIndex => Some((ANALYSER.into(), Analyser::DEFAULT_NAME.into())),
            _ => None,
        };
        let given = self.options.get(CONFIG).and_then(Value::as_map);
        let config = Map::from_iter(
            default
                .into_iter()
                .chain(given.into_iter().flatten().cloned()),
        );
        self.given_options()
            .chain([(CONFIG.into(), config.into())])
            .collect()
    }

    fn setting<'a, T>(
        &'a self,
        key: &str,
        expected: &str,
        read: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>> {
        let invalid = |key: &str, expected: &str| {
            let message = format!("the option `{key}` of an index must be {expected}");
            Error::new(ErrorKind::Argument, "InvalidArgumentValue", message)
        };
        let config = self.options.get(CONFIG);
        let config = config.map(|it| it.as_map().ok_or_else(|| invalid(CONFIG, "a map")));
        let given = config.transpose()?.and_then(|it| it.get(key));
        (given.map(|it| read(it).ok_or_else(|| invalid(key, expected)))).transpose()
    }
}
