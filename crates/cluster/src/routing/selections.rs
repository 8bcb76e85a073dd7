//! Listing and counting in one partition. Blocking.

use engram_core::partition::Partition;
use engram_core::types::MemoryHash;
use engram_proto::convert::{fixed, memory_to_api};
use engram_proto::peer;

use super::answer::{filter, refuse};
use super::refusal::Refusal;

pub(super) fn list(
    partition: &Partition,
    query: &peer::ListQuery,
) -> Result<peer::ListAnswer, Refusal> {
    let after = (!query.after.is_empty()).then(|| fixed("after", &query.after).map(MemoryHash));
    let after = after
        .transpose()
        .map_err(|error| Refusal::Invalid(error.to_string()))?;
    let (limit, bytes_max) = (query.limit as usize, query.bytes_max as usize);
    let selection = partition.select(filter(&query.filter)?);
    let listed = selection.list(after, limit, bytes_max, query.with_embedding);
    let listed = listed.map_err(refuse)?;
    let memories = listed.memories.into_iter();
    Ok(peer::ListAnswer {
        memories: memories
            .map(|found| memory_to_api(&found.memory, found.embedding))
            .collect(),
        has_more: listed.has_more,
        sequence: listed.sequence.0,
    })
}

pub(super) fn count(
    partition: &Partition,
    query: &peer::CountQuery,
) -> Result<peer::CountAnswer, Refusal> {
    let selection = partition.select(filter(&query.filter)?);
    let counted = selection.count().map_err(refuse)?;
    Ok(peer::CountAnswer {
        count: counted.matches,
        scanned: counted.scanned,
    })
}
