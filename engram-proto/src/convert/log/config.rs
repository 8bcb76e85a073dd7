//! The configuration of a space in a log entry.

use engram_types::model::{Decay, IndexParameters, Metric, Quantization, SpaceConfig};

use super::field::{Field, conversions, fields, message};
use super::{known, required};
use crate::convert::DecodeError;
use crate::log as wire;

conversions! { SpaceConfig as wire::SpaceConfig }

message! { SpaceConfig as SpaceConfig {
    space, name, dimension, metric, index = "index parameters", embedding_model, decay
} }
message! { IndexParameters as IndexParameters { algorithm, m, ef_construction, level_seed, quantization } }

fields! {
    IndexParameters as Option<wire::IndexParameters>:
        |it| Some(Field::encode(it)),
        |what, it| Field::decode(what, required(what, it)?);
    Quantization as i32: |it| quantization_to_wire(*it).into(), |_, it| quantization_from_wire(it);
    Decay as Option<wire::Decay>: |it| decay_to_wire(*it), |_, it| decay_from_wire(it);
}

impl Field<i32> for Metric {
    fn encode(metric: &Self) -> i32 {
        i32::from(match metric {
            Self::Cosine => wire::Metric::Cosine,
            Self::Dot => wire::Metric::Dot,
            Self::L2 => wire::Metric::L2,
        })
    }

    fn decode(what: &'static str, number: i32) -> Result<Self, DecodeError> {
        match wire::Metric::try_from(number) {
            Ok(wire::Metric::Cosine) => Ok(Self::Cosine),
            Ok(wire::Metric::Dot) => Ok(Self::Dot),
            Ok(wire::Metric::L2) => Ok(Self::L2),
            Ok(wire::Metric::Unspecified) => Err(DecodeError::Missing(what)),
            Err(_) => Err(DecodeError::NotUnderstood("a metric")),
        }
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
