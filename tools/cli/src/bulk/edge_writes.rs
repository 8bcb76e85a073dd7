//! The associations of an import that the import stream cannot carry: those with properties, and
//! those that replace.

use engram_client::types as v1;
use engram_proto::convert::values_to_api;
use engram_types::model::Values;

use super::items::{Head, Keys};

/// Distinct associations in one `import --replace`. Each takes up to 40 bytes of memory.
const REPLACED_EDGES_MAX: usize = 50_000_000;

/// The associations that an import has replaced so far. Their later lines add evidence.
#[derive(Default)]
pub(super) struct Replaced(Keys);

/// The writes for a batch; with `replaced`, the first line of each association replaces it.
pub(super) fn writes(
    edges: Vec<v1::ImportEdge>,
    properties: &[Values],
    heads: &[Head],
    mut replaced: Option<&mut Replaced>,
) -> std::io::Result<Vec<v1::EdgeWrite>> {
    if (replaced.as_ref()).is_some_and(|it| it.0.len() + edges.len() > REPLACED_EDGES_MAX) {
        return Err(std::io::Error::other(format!(
            "one import replaces at most {REPLACED_EDGES_MAX} associations; split the file, and \
             keep the lines of each association together"
        )));
    }
    let write = |((edge, properties), head): ((v1::ImportEdge, &Values), &Head)| v1::EdgeWrite {
        replace: replaced.as_mut().is_some_and(|it| it.0.insert(head.key)),
        from: edge.from,
        to: edge.to,
        relation: edge.relation,
        weight: edge.weight,
        confidence: edge.confidence,
        properties: values_to_api(properties),
    };
    Ok(edges
        .into_iter()
        .zip(properties)
        .zip(heads)
        .map(write)
        .collect())
}
