//! Purges the earlier versions that pass a filter, of memories that exist and no longer pass it.

use std::collections::BTreeSet;

use engram_cluster::routing::Refusal;
use engram_core::command::{InternalCommand, OpOutcome};
use engram_core::filter::Filter;
use engram_core::partition::{EarlierVersions, Partition};
use engram_core::types::{MemoryHash, MemoryId, Sequence};
use serde::{Deserialize, Serialize};

use super::{Spared, parsed};
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::base::writes::unfit;
use crate::memories::MemoriesRoom;

/// Asks for a page of such versions.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct VersionsQuery {
    filter: String,
    after: Option<(MemoryHash, Sequence)>,
}

impl PartitionRead for VersionsQuery {
    fn answer(&self, partition: &Partition) -> Result<EarlierVersions, Refusal> {
        let filter = Filter::parse_extended(&self.filter);
        let filter = filter.map_err(Refusal::invalid)?;
        let page = partition.earlier_versions(&filter, self.after);
        page.map_err(|error| Refusal::Storage(error.to_string()))
    }
}

impl MemoriesRoom {
    pub(crate) async fn purge_earlier_versions(
        &self,
        reading: &Reading<'_>,
        filter: &str,
    ) -> Result<(), Failure> {
        for place in &reading.space.partitions {
            let mut after = None;
            loop {
                let filter = filter.to_owned();
                let page = self
                    .base
                    .read_one(reading, *place, VersionsQuery { filter, after });
                let EarlierVersions { found, next } = page.await?.answer;
                if !found.is_empty() {
                    // First, because a repetition cannot find a version that is erased.
                    let ids = BTreeSet::from_iter(found.iter().map(|(id, _)| id.to_string()));
                    Box::pin(self.purge_made_from_versions(reading, &Vec::from_iter(ids))).await?;
                    let versions = found.iter().map(|(id, at)| (id.hash(), *at));
                    let command = InternalCommand::EraseVersions(versions.collect());
                    let erased = self
                        .base
                        .command_one(*place, command.into(), reading.deadline);
                    let (outcome, _) = erased.await?;
                    if outcome != OpOutcome::DONE {
                        return Err(unfit(&outcome));
                    }
                }
                after = next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Replaces the semantic memories of these memories, and purges the names that they once linked to.
    async fn purge_made_from_versions(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
    ) -> Result<(), Failure> {
        Box::pin(self.purge_semantics_of(reading, ids, &Spared::default())).await?;
        let hashes = Vec::from_iter(ids.iter().map(|id| MemoryHash::of(id)));
        let names = self.former_names(reading, &hashes).await?;
        let mut names = Vec::from_iter(names.iter().map(MemoryId::to_string));
        let positions = &mut Positions::default();
        let existing = self
            .base
            .existing(reading, names.clone(), positions)
            .await?;
        names.retain(|id| !existing.contains(id));
        let shared = Box::pin(self.keep_names_in_branches(reading, &names, &[])).await?;
        let names = parsed(&names)?;
        self.purge_absent(reading, &names).await?;
        let targets = BTreeSet::from_iter(names.iter().map(MemoryId::hash));
        self.graph
            .detach_for_purge(reading, &targets - &shared)
            .await
    }
}
