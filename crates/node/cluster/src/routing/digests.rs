//! A replica's answer to verification: its digests, and what scrubs have found.

use std::sync::Arc;
use std::time::Duration;

use engram_core::partition::{Partition, Scrubbed};
use engram_core::types::MarkId;
use engram_proto::peer::{MarkAnswer, MarkDigests, MarkQuery};

use super::refusal::Refusal;
use crate::replica::Findings;

pub(super) fn answer(partition: &Partition, query: MarkQuery) -> Result<MarkAnswer, Refusal> {
    let marked = match query.newest {
        true => Some(partition.newest_digests()),
        false => partition.marked(MarkId(query.mark))?,
    };
    let digests = marked.and_then(|marked| {
        Some(MarkDigests {
            topology_digest: marked.topology?.0.to_vec().into(),
            sequence: marked.sequence.0,
            log_hash: marked.log_hash.to_vec().into(),
            memory_digest: marked.memory.to_le_bytes().to_vec().into(),
            edge_digest: marked.edge.to_le_bytes().to_vec().into(),
            generation: marked.position.generation,
            index_jobs: marked.position.jobs,
            damage: match query.deep {
                true => damage(partition),
                false => String::new(),
            },
            is_scrubbed: false,
        })
    });
    Ok(MarkAnswer { digests })
}

/// What a scrub at full speed finds; empty when it finds nothing.
fn damage(partition: &Partition) -> String {
    match partition.scrub().step(u64::MAX) {
        Ok(Scrubbed::Damaged(damage)) => damage,
        Ok(_) => String::new(),
        Err(error) => format!("records cannot be read: {error}"),
    }
}

/// Adds the last background scrub to an answer, and requests the scrub that the query needs.
pub(super) fn add_scrub(
    answer: &mut MarkAnswer,
    query: MarkQuery,
    (findings, partition): (&Findings, &Arc<Partition>),
    now: Duration,
) {
    let last = findings.last_scrub(partition);
    let within = query.scrubbed_within_millis.map(Duration::from_millis);
    let age = last.as_ref().map(|last| now.saturating_sub(last.began));
    let is_scrubbed = age.zip(within).is_some_and(|(age, within)| age <= within);
    let known = last.and_then(|last| last.damage);
    let found = (answer.digests.as_ref()).is_some_and(|digests| !digests.damage.is_empty());
    // What a deep check has found is repaired once the background scrub has found it too.
    if (within.is_some() && !is_scrubbed) || (query.deep && found != known.is_some()) {
        findings.request_scrub(partition.id());
    }
    if let Some(digests) = &mut answer.digests {
        digests.is_scrubbed = is_scrubbed;
        if !query.deep {
            digests.damage = known.unwrap_or_default();
        }
    }
}
