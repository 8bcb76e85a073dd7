//! Overlay deltas, and the dots and contexts that order them.

use engram_types::command::{EdgeChange, OverlayDelta};
use engram_types::model::{
    ActorId, EdgeContext, EdgeKey, Hlc, OverlayContext, OverlayDot, RequestId, Sequence,
};

use super::field::{Field, conversions, message};
use super::{all, client, known, memory_id, relation, required, unit};
use crate::convert::{DecodeError, fixed};
use crate::log as wire;

conversions! { EdgeKey as wire::EdgeName, EdgeContext as wire::EdgeContext }

message! { EdgeKey as EdgeName { from, to, relation } }

impl From<OverlayDot> for wire::OverlayDot {
    fn from(dot: OverlayDot) -> Self {
        Self {
            actor: dot.actor.0.to_vec().into(),
            n: dot.n,
        }
    }
}

impl TryFrom<wire::OverlayDot> for OverlayDot {
    type Error = DecodeError;

    fn try_from(message: wire::OverlayDot) -> Result<Self, DecodeError> {
        if message.n == 0 {
            return Err(DecodeError::OutOfRange {
                what: "overlay dot",
                actual: 0,
            });
        }
        Ok(Self {
            actor: ActorId(fixed("actor", &message.actor)?),
            n: message.n,
        })
    }
}

impl From<&OverlayContext> for wire::OverlayContext {
    fn from(context: &OverlayContext) -> Self {
        let (floors, above) = context.parts();
        Self {
            floors: floors
                .map(|(actor, n)| OverlayDot { actor, n }.into())
                .collect(),
            above: above.map(Into::into).collect(),
        }
    }
}

impl TryFrom<wire::OverlayContext> for OverlayContext {
    type Error = DecodeError;

    fn try_from(message: wire::OverlayContext) -> Result<Self, DecodeError> {
        let floors: Vec<OverlayDot> = all(message.floors)?;
        let above: Vec<OverlayDot> = all(message.above)?;
        Ok(Self::from_parts(
            floors.into_iter().map(|dot| (dot.actor, dot.n)),
            above,
        ))
    }
}

impl Field<wire::EdgeContext> for EdgeContext {
    fn encode(context: &Self) -> wire::EdgeContext {
        let overlay = (!context.overlay.is_empty()).then(|| (&context.overlay).into());
        wire::EdgeContext {
            sequence: context.sequence.0,
            overlay,
        }
    }

    fn decode(_: &'static str, message: wire::EdgeContext) -> Result<Self, DecodeError> {
        let overlay = message.overlay.map(OverlayContext::try_from).transpose()?;
        Ok(Self {
            sequence: Sequence(message.sequence),
            overlay: overlay.unwrap_or_default(),
        })
    }
}

impl From<&OverlayDelta> for wire::OverlayDelta {
    fn from(delta: &OverlayDelta) -> Self {
        use wire::overlay_delta::Change;
        let change = match &delta.change {
            EdgeChange::Contribute { weight, confidence } => {
                Change::Contribute(wire::Contribution {
                    weight: weight.bits(),
                    confidence: confidence.bits(),
                })
            }
            EdgeChange::Remove { context } => Change::Remove(context.into()),
        };
        Self {
            dot: Some(delta.dot.into()),
            client: delta.request.client.0.to_vec().into(),
            counter: delta.request.counter,
            index: delta.request.index,
            from: delta.from.as_str().to_owned(),
            to: delta.to.as_str().to_owned(),
            relation: delta.relation.as_str().to_owned(),
            stamp: delta.stamp.0,
            retried: delta.retried,
            change: Some(change),
        }
    }
}

impl TryFrom<wire::OverlayDelta> for OverlayDelta {
    type Error = DecodeError;

    fn try_from(message: wire::OverlayDelta) -> Result<Self, DecodeError> {
        use wire::overlay_delta::Change;
        let change = match known("an edge change", message.change)? {
            Change::Contribute(contribution) => EdgeChange::Contribute {
                weight: unit("weight", contribution.weight)?,
                confidence: unit("confidence", contribution.confidence)?,
            },
            Change::Remove(context) => EdgeChange::Remove {
                context: context.try_into()?,
            },
        };
        Ok(Self {
            dot: required("dot", message.dot)?.try_into()?,
            request: RequestId {
                client: client(&message.client)?,
                counter: message.counter,
                index: message.index,
            },
            from: memory_id("from", message.from)?,
            to: memory_id("to", message.to)?,
            relation: relation(message.relation)?,
            stamp: Hlc(message.stamp),
            retried: message.retried,
            change,
        })
    }
}
