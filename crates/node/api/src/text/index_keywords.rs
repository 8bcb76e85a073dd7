//! IndexKeywords, and the backfill that gives terms to the memories that were stored without them:
//! before the space had a keyword index, by a bulk load, or from an older backup.
//!
//! A space that has an index moves to the newest analyser, which needs no new terms (ADR 0038).
//!
//! The leader of each partition proposes the terms through the log. It keeps no state, so any later
//! leader finishes the work.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{ControlCommand, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{IndexText, Op};
use engram_core::partition::Partition;
use engram_core::planted;
use engram_core::text::{BatchAnalyser, NAME_LABEL};
use engram_core::transaction::is_in_every_partition;
use engram_core::types::{HashSlot, Memory, MemoryHash};
use engram_proto::v1;

use super::TextRoom;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::base::writes::{no_text, write_of};
use crate::jobs::Job;

const BACKFILL_PERIOD: Duration = Duration::from_millis(500);
const BACKFILL_WAIT: Duration = Duration::from_secs(10);
/// Memories that one step of the backfill indexes.
const BACKFILL_MEMORIES_MAX: planted::Limit = planted::limit(1_024, 3);
/// Bytes of content after which one step of the backfill takes no further memory.
const BACKFILL_BYTES_MAX: usize = 1 << 20;

impl TextRoom {
    pub(crate) async fn index_keywords(
        &self,
        request: v1::IndexKeywordsRequest,
        deadline: Deadline,
    ) -> Result<v1::IndexKeywordsResponse, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        if space.analyser() != Some(self.base.router().map().newest_analyser()) {
            let space = space.config.space;
            let command = ControlCommand::IndexKeywords { space };
            self.base.change_map(command, deadline).await?;
        }
        let reading = Reading::new(&space, &Freshness::Linearizable, deadline);
        let mut positions = Positions::default();
        let statistics = self.memories.term_statistics(&reading, &[], &mut positions);
        let pending = statistics.await.map(|statistics| statistics.pending);
        let pending = pending.map_err(|cause| Failure::Incomplete {
            what: "the space has a keyword index, but its progress is unknown",
            cause: cause.to_string(),
        })?;
        Ok(v1::IndexKeywordsResponse { pending })
    }

    pub fn start_keyword_backfill(&self) {
        let job = self.base.job("keyword-backfill");
        job.every(BACKFILL_PERIOD, self.clone(), |it, job| {
            Box::pin(it.backfill_partitions(job))
        });
    }

    async fn backfill_partitions(&self, job: &Job) {
        let (here, map) = (self.base.router().here(), self.base.router().map());
        for (group, partition) in here.open_partitions() {
            let Some((space, _)) = map.partition(partition.id()) else {
                continue;
            };
            let mut after = None;
            while space.text.is_some() && partition.has_unindexed() && here.leads(group) {
                match self.backfill(space, Arc::clone(&partition), after).await {
                    Ok(None) => break,
                    Ok(last) => after = last,
                    Err(error) => {
                        tracing::debug!(partition = %partition.id(), %error, "the keyword backfill failed");
                        job.record_failure();
                        break;
                    }
                }
            }
        }
    }

    /// Indexes the next memories behind `after`, and returns the last of them.
    async fn backfill(
        &self,
        space: &SpaceRecord,
        partition: Arc<Partition>,
        after: Option<MemoryHash>,
    ) -> Result<Option<MemoryHash>, Failure> {
        let place = space.partition_of(HashSlot(partition.slots().start));
        let analyse = move || {
            let found = partition.unindexed(after, BACKFILL_MEMORIES_MAX.get(), BACKFILL_BYTES_MAX);
            let found = found.map_err(|error| Failure::Disk(error.to_string()))?;
            let last = found.last().map(|memory| memory.id.hash());
            let mut analyser = BatchAnalyser::default();
            let ops = found.into_iter().map(|it| index_text(it, &mut analyser));
            Ok::<_, Failure>((Vec::from_iter(ops), last))
        };
        let (mut ops, last) = self.base.seams().blocking(analyse).await?;
        let (count, deadline) = (ops.len() as u64, self.base.router().deadline(BACKFILL_WAIT));
        // A copy of the schema is not in the partition that its id names.
        if let Some(at) = ops.iter().position(is_in_every_partition) {
            let write = write_of(self.base.requester(None)?, vec![(0, ops.remove(at))]);
            self.base.router().write(place, write, deadline).await?;
        }
        self.memories
            .write_all(space, ops, deadline, &mut Positions::default())
            .await?;
        metrics::counter!("engram_keyword_backfilled_total").increment(count);
        Ok(last)
    }
}

fn index_text(memory: Memory, analyser: &mut BatchAnalyser) -> Op {
    let text = match memory.labels.contains(NAME_LABEL) {
        true => no_text(),
        false => analyser.text(&memory.content),
    };
    Op::IndexText(IndexText::new(memory.id, memory.version, text))
}
