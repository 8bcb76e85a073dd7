//! The configuration of a space in a log entry.

use engram_types::model::{Decay, IndexParameters, Metric, Quantization, SpaceConfig, SpaceId};

use super::{known, required};
use crate::convert::DecodeError;
use crate::log as wire;

impl From<&SpaceConfig> for wire::SpaceConfig {
    fn from(config: &SpaceConfig) -> Self {
        let metric = match config.metric {
            Metric::Cosine => wire::Metric::Cosine,
            Metric::Dot => wire::Metric::Dot,
            Metric::L2 => wire::Metric::L2,
        };
        Self {
            space: config.space.0,
            name: config.name.clone(),
            dimension: config.dimension,
            metric: metric.into(),
            index: Some(wire::IndexParameters {
                algorithm: config.index.algorithm,
                m: config.index.m,
                ef_construction: config.index.ef_construction,
                level_seed: config.index.level_seed,
                quantization: quantization_to_wire(config.index.quantization).into(),
            }),
            embedding_model: config.embedding_model.clone(),
            decay: decay_to_wire(config.decay),
        }
    }
}

impl TryFrom<wire::SpaceConfig> for SpaceConfig {
    type Error = DecodeError;

    fn try_from(message: wire::SpaceConfig) -> Result<Self, DecodeError> {
        let metric = match wire::Metric::try_from(message.metric) {
            Ok(wire::Metric::Cosine) => Metric::Cosine,
            Ok(wire::Metric::Dot) => Metric::Dot,
            Ok(wire::Metric::L2) => Metric::L2,
            Ok(wire::Metric::Unspecified) => return Err(DecodeError::Missing("metric")),
            Err(_) => return Err(DecodeError::NotUnderstood("a metric")),
        };
        let index = required("index parameters", message.index)?;
        Ok(Self {
            space: SpaceId(message.space),
            name: message.name,
            dimension: message.dimension,
            metric,
            index: IndexParameters {
                algorithm: index.algorithm,
                m: index.m,
                ef_construction: index.ef_construction,
                level_seed: index.level_seed,
                quantization: quantization_from_wire(index.quantization)?,
            },
            embedding_model: message.embedding_model,
            decay: decay_from_wire(message.decay)?,
        })
    }
}

fn quantization_to_wire(quantization: Quantization) -> wire::Quantization {
    match quantization {
        Quantization::None => wire::Quantization::Unspecified,
        Quantization::Int8 => wire::Quantization::Int8,
        Quantization::Int8OnDisk => wire::Quantization::Int8OnDisk,
    }
}

fn quantization_from_wire(quantization: i32) -> Result<Quantization, DecodeError> {
    match wire::Quantization::try_from(quantization) {
        Ok(wire::Quantization::Unspecified) => Ok(Quantization::None),
        Ok(wire::Quantization::Int8) => Ok(Quantization::Int8),
        Ok(wire::Quantization::Int8OnDisk) => Ok(Quantization::Int8OnDisk),
        Err(_) => Err(DecodeError::NotUnderstood("a quantization")),
    }
}

fn decay_to_wire(decay: Decay) -> Option<wire::Decay> {
    use wire::decay::{Exponential, Law, PowerLaw};
    let law = match decay {
        Decay::None => return None,
        Decay::Exponential { half_life_millis } => {
            Law::Exponential(Exponential { half_life_millis })
        }
        Decay::PowerLaw {
            scale_millis,
            exponent_thousandths,
        } => Law::PowerLaw(PowerLaw {
            scale_millis,
            exponent_thousandths,
        }),
    };
    Some(wire::Decay { law: Some(law) })
}

fn decay_from_wire(message: Option<wire::Decay>) -> Result<Decay, DecodeError> {
    use wire::decay::Law;
    let Some(message) = message else {
        return Ok(Decay::None);
    };
    Ok(match known("a decay law", message.law)? {
        Law::Exponential(law) => Decay::Exponential {
            half_life_millis: law.half_life_millis,
        },
        Law::PowerLaw(law) => Decay::PowerLaw {
            scale_millis: law.scale_millis,
            exponent_thousandths: law.exponent_thousandths,
        },
    })
}
