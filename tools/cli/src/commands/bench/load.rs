//! Fills the scratch space, and waits until every replica has indexed it.

use std::time::Duration;

use engram_bench::data::Dataset;
use engram_client::{BatchReport, Client, Records, SpaceClient, batches, types as v1};
use engram_seams::Seams;
use engram_types::limits::WINDOW_SLOTS_MAX;
use futures::stream;

use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::Progress;

const BATCH_ITEMS: usize = 1_000;
const BATCH_BYTES: usize = 1 << 20;
const POLL: Duration = Duration::from_millis(100);
/// Time without progress after which the wait for the index fails.
const STALL_LIMIT: Duration = Duration::from_secs(120);

pub async fn fill(space: &SpaceClient, data: &Dataset) -> Result<(), Failure> {
    let shape = data.shape;
    let total = shape.memories * (1 + shape.associations);
    let bar = Progress::Shown.bar("loading", Some(total));
    let accept = |report: BatchReport| {
        if let Some(reject) = report.rejected.first() {
            let message = format!("the load was refused: {} ({})", reject.reason, reject.code);
            return Err(Failure {
                code: reject.code.clone(),
                ..Failure::new(Exit::Refused, message, "a smaller --memories")
            });
        }
        bar.inc(report.memories + report.edges);
        Ok(())
    };
    let mut importer = space.importer();
    let memory_bytes = 1 + shape.content_bytes + 4 * shape.dimension;
    let per_batch = (BATCH_BYTES / memory_bytes).clamp(1, BATCH_ITEMS);
    let memories = (0..shape.memories).map(|number| data.memory(number));
    let source = batches(memories, per_batch as u64, |_| 1).map(Records::Memories);
    importer
        .load(stream::iter(source.map(Ok)), accept, Failure::from)
        .await?;
    if shape.associations == 0 {
        return Ok(());
    }
    let associations = (0..shape.memories).flat_map(|number| data.associations(number));
    let source = batches(associations, BATCH_ITEMS as u64, |_| 1).map(Records::Edges);
    importer
        .load(stream::iter(source.map(Ok)), accept, Failure::from)
        .await
}

/// Returns the description of the indexed space.
pub async fn await_index(
    client: &Client,
    name: &str,
    seams: &Seams,
) -> Result<v1::DescribeSpaceResponse, Failure> {
    let spinner = Progress::Shown.spinner("indexing");
    let (mut before, mut changed) = (None, seams.clock.monotonic());
    loop {
        let description = client.describe_space(name).await?;
        let left = outstanding(&description.partitions);
        if left == Some(0) {
            return Ok(description);
        }
        if left.is_some() && left != before {
            (before, changed) = (left, seams.clock.monotonic());
        } else if seams.clock.monotonic() - changed > STALL_LIMIT {
            let message = format!("the replicas made no progress in indexing for {STALL_LIMIT:?}");
            let next = "engram cluster health";
            return Err(Failure::new(Exit::Unavailable, message, next));
        }
        spinner.set_message(match left {
            Some(left) => format!("{left} items left"),
            None => "waiting for a replica".to_owned(),
        });
        seams.clock.sleep(POLL).await;
    }
}

/// Items that replicas have yet to apply or link. None while one of them does not answer.
fn outstanding(partitions: &[v1::Partition]) -> Option<u64> {
    let items = |replica: &v1::Replica| replica.memories + replica.edges;
    let mut left = 0;
    for partition in partitions {
        let most = partition.replicas.iter().map(items).max()?;
        for replica in &partition.replicas {
            if !replica.reachable {
                return None;
            }
            // The last window is linked only once it is full.
            let unlinked = replica
                .index_tail
                .saturating_sub(u64::from(WINDOW_SLOTS_MAX));
            left += most - items(replica) + unlinked;
        }
    }
    Some(left)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_covers_every_replica() {
        let left = |reachable, memories, index_tail| {
            let replica = |reachable, memories, index_tail| v1::Replica {
                reachable,
                memories,
                index_tail,
                ..Default::default()
            };
            let other = replica(reachable, memories, index_tail);
            outstanding(&[v1::Partition {
                replicas: vec![replica(true, 900, 10), other],
                ..Default::default()
            }])
        };
        assert_eq!(left(true, 900, 10), Some(0));
        assert_eq!(left(true, 800, 10), Some(100));
        assert_eq!(left(true, 900, u64::from(WINDOW_SLOTS_MAX) + 7), Some(7));
        assert_eq!(left(false, 900, 10), None);
    }
}
