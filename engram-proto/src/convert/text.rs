//! The messages of text search between nodes.

use bytes::Bytes;
use engram_types::model::{HashSlot, MemoryHash, Relation, Unit};
use engram_types::neighbors::{Heading, WalkEdge};
use engram_types::neighbors::{Surroundings, VertexKind};
use engram_types::text::{KeywordQuery, Statistics, Term};

use super::{DecodeError, fixed};
use crate::peer::{self, surroundings::Kind};

/// The hashes or keys that these bytes hold one after the other.
///
/// # Errors
/// When bytes are left over.
pub fn sixteens<'a>(
    what: &'static str,
    bytes: &'a [u8],
) -> Result<impl Iterator<Item = [u8; 16]> + 'a, DecodeError> {
    match bytes.as_chunks() {
        (whole, []) => Ok(whole.iter().copied()),
        _ => Err(DecodeError::NotUnderstood(what)),
    }
}

#[must_use]
pub fn hashes_to_peer(hashes: &[MemoryHash]) -> Bytes {
    hashes.iter().flat_map(|hash| hash.0).collect()
}

#[must_use]
pub fn question_to_peer(vector: Vec<f32>, keywords: &KeywordQuery) -> peer::Question {
    peer::Question {
        vector,
        terms: keywords.terms.iter().map(|(term, _)| term.0).collect(),
        weights: keywords.terms.iter().map(|(_, weight)| *weight).collect(),
        average_length: keywords.average_length,
    }
}

#[must_use]
pub fn keywords_from_peer(question: &peer::Question) -> KeywordQuery {
    let terms = question.terms.iter().copied().map(Term);
    let weighted = terms.zip(question.weights.iter().copied());
    KeywordQuery::new(weighted.collect(), question.average_length)
}

impl From<&Statistics> for peer::TermStatistics {
    fn from(statistics: &Statistics) -> Self {
        Self {
            documents: statistics.documents,
            length: statistics.length,
            frequencies: statistics.frequencies.clone(),
            pending: statistics.pending,
        }
    }
}

impl From<peer::TermStatistics> for Statistics {
    fn from(message: peer::TermStatistics) -> Self {
        Self {
            documents: message.documents,
            length: message.length,
            frequencies: message.frequencies,
            pending: message.pending,
        }
    }
}

impl From<&Surroundings> for peer::Surroundings {
    fn from(surroundings: &Surroundings) -> Self {
        let edge = |edge: &WalkEdge| peer::SurroundingEdge {
            other: Bytes::copy_from_slice(&edge.other.0),
            slot: match edge.heading {
                Heading::Out(slot) => Some(slot.0.into()),
                Heading::In => None,
            },
            relation: edge.relation.to_string(),
            weight: edge.weight.bits(),
        };
        let kind = match surroundings.kind {
            VertexKind::Absent => Kind::Absent,
            VertexKind::Hidden => Kind::Hidden,
            VertexKind::Name => Kind::Name,
            VertexKind::Memory => Kind::Memory,
        };
        Self {
            kind: kind.into(),
            edges: surroundings.edges.iter().map(edge).collect(),
            is_hub: surroundings.is_hub,
        }
    }
}

/// Adds one partition's answer about the vertex `at` to those of the others.
///
/// # Errors
/// When an edge is malformed.
pub fn join_surroundings(
    joined: &mut Surroundings,
    at: MemoryHash,
    message: peer::Surroundings,
) -> Result<(), DecodeError> {
    joined.kind = match message.kind() {
        Kind::Absent => joined.kind,
        Kind::Hidden => VertexKind::Hidden,
        Kind::Name => VertexKind::Name,
        Kind::Memory => VertexKind::Memory,
    };
    joined.is_hub |= message.is_hub;
    let malformed = || DecodeError::NotUnderstood("an edge of a search");
    for edge in message.edges {
        let slot = edge.slot.map(u16::try_from).transpose();
        let slot = slot.map_err(|_| malformed())?;
        let other = MemoryHash(fixed("the other end", &edge.other)?);
        joined.edges.push(WalkEdge {
            at,
            other,
            heading: slot.map_or(Heading::In, |slot| Heading::Out(HashSlot(slot))),
            relation: Relation::new(&edge.relation).ok_or_else(malformed)?,
            weight: Unit::from_bits(edge.weight).ok_or_else(malformed)?,
        });
    }
    Ok(())
}
