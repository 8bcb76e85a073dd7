//! The associations of an import that the import stream cannot carry: those with properties, and
//! those that replace.

use std::collections::HashSet;

use engram_client::types as v1;
use engram_proto::convert::values_to_api;
use engram_types::model::Values;

use super::ends::IdKey;

/// Distinct associations in one `import --replace`. Each takes up to 40 bytes of memory.
const REPLACED_EDGES_MAX: usize = 50_000_000;

/// The associations that an import has replaced so far. Their later lines add evidence.
#[derive(Default)]
pub(super) struct Replaced(HashSet<IdKey>);

impl Replaced {
    fn is_first(&mut self, edge: &v1::ImportEdge) -> bool {
        self.0.insert(edge_key(edge))
    }
}

pub(super) fn edge_key(edge: &v1::ImportEdge) -> IdKey {
    let mut hasher = blake3::Hasher::new();
    for part in [&edge.from, &edge.to, &edge.relation] {
        hasher.update(&part.len().to_le_bytes());
        hasher.update(part.as_bytes());
    }
    let hash = hasher.finalize();
    std::array::from_fn(|at| hash.as_bytes()[at])
}

/// The writes for a batch; with `replaced`, the first line of each association replaces it.
pub(super) fn writes(
    edges: Vec<v1::ImportEdge>,
    properties: &[Values],
    mut replaced: Option<&mut Replaced>,
) -> std::io::Result<Vec<v1::EdgeWrite>> {
    if (replaced.as_ref()).is_some_and(|it| it.0.len() + edges.len() > REPLACED_EDGES_MAX) {
        return Err(std::io::Error::other(format!(
            "one import replaces at most {REPLACED_EDGES_MAX} associations; split the file, and \
             keep the lines of each association together"
        )));
    }
    let write = |(edge, properties): (v1::ImportEdge, &Values)| v1::EdgeWrite {
        replace: replaced.as_mut().is_some_and(|it| it.is_first(&edge)),
        from: edge.from,
        to: edge.to,
        relation: edge.relation,
        weight: edge.weight,
        confidence: edge.confidence,
        properties: values_to_api(properties),
    };
    Ok(edges.into_iter().zip(properties).map(write).collect())
}
