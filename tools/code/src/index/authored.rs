//! Tells what a person added from what the indexer wrote.

use engram_client::types::neighbors_request::Direction;
use engram_client::types::{self as v1, Edge, EdgeWrite, Memory, UpdateRequest};
use engram_client::{Error, SpaceClient};

use super::record::text_value;
use crate::schema::{self, edge_property, label, property};

/// The `source` that a derived association gets once a person has added to it.
const AUTHORED_SOURCE: &str = "authored";
/// As many as one call returns.
const NEIGHBORS_MAX: u32 = 10_000;
/// A write carries evidence of at most 1. This bounds the writes that copy one association.
const EVIDENCE_COPIED_MAX: f64 = 1_024.0;
const EVIDENCE_EPSILON: f64 = 1e-6;

/// The associations of a memory that a person wrote or added to, and whether there may be more.
pub(super) async fn edges(
    space: &SpaceClient,
    id: &str,
    direction: Direction,
) -> Result<(Vec<Edge>, bool), Error> {
    let (mut edges, is_truncated) = all_edges(space, id, direction).await?;
    edges.retain(|edge| !schema::is_derived(edge) || is_added_to(edge));
    Ok((edges, is_truncated))
}

/// As [`edges`], with those of the indexer.
pub(super) async fn all_edges(
    space: &SpaceClient,
    id: &str,
    direction: Direction,
) -> Result<(Vec<Edge>, bool), Error> {
    let request = v1::NeighborsRequest {
        id: id.to_owned(),
        direction: direction.into(),
        limit: NEIGHBORS_MAX,
        ..Default::default()
    };
    let answer = space.neighbors(request).await?;
    Ok((answer.edges, answer.truncated))
}

/// The indexer gives an association evidence of exactly 1, and only its own properties.
pub(crate) fn is_added_to(edge: &Edge) -> bool {
    edge.evidence > 1.0 + EVIDENCE_EPSILON
        || edge
            .properties
            .keys()
            .any(|key| !edge_property::DERIVED.contains(&key.as_str()))
}

/// The writes that put the authored part of `edge` between `from` and `to`. They can be repeated.
pub(super) fn copy(edge: &Edge, from: &str, to: &str) -> Vec<EdgeWrite> {
    let (mut properties, mut evidence) = (edge.properties.clone(), edge.evidence);
    if schema::is_derived(edge) {
        properties.retain(|key, _| !edge_property::DERIVED.contains(&key.as_str()));
        properties.insert(
            edge_property::SOURCE.to_owned(),
            text_value(AUTHORED_SOURCE),
        );
        evidence = if evidence > 1.0 + EVIDENCE_EPSILON {
            evidence - 1.0
        } else {
            evidence
        };
    }
    let evidence = evidence.min(EVIDENCE_COPIED_MAX);
    let write = |number: u32| EdgeWrite {
        from: from.to_owned(),
        to: to.to_owned(),
        relation: edge.relation.clone(),
        weight: Some(edge.weight),
        confidence: Some((evidence - f64::from(number)).min(1.0)),
        properties: if number == 0 {
            properties.clone()
        } else {
            Default::default()
        },
        replace: number == 0,
    };
    (0..((evidence - EVIDENCE_EPSILON).ceil() as u32).max(1))
        .map(write)
        .collect()
}

/// The update that gives the memory `to` what a person added to `memory`. `None`: nothing was added.
pub(super) fn fields(memory: &Memory, to: &str) -> Option<UpdateRequest> {
    let is_authored =
        |name: &&String| *name != label::REMOVED && !label::LIVE.contains(&name.as_str());
    let properties = memory
        .json_properties()
        .into_iter()
        .filter(|(key, _)| !property::is_derived(key));
    let nothing = UpdateRequest {
        id: to.to_owned(),
        ..Default::default()
    };
    let update = UpdateRequest {
        add_labels: memory.labels.iter().filter(is_authored).cloned().collect(),
        set_properties: properties.map(|(key, json)| (key, json.into())).collect(),
        confidence: memory.confidence.filter(|confidence| *confidence < 1.0),
        expires_at_millis: memory.expires_at_millis,
        ..nothing.clone()
    };
    (update != nothing).then_some(update)
}
