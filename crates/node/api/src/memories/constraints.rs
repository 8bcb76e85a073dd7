//! Unique constraints and the writes that cannot check them one by one: merges, syncs and restores.

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::history::MergeSpec;
use engram_core::partition::{Duplicate, DuplicateAnswer, DuplicateQuestion, Partition};
use engram_cypher::{Error, ErrorKind};
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::MemoriesRoom;
use super::cypher_values::from_stored;
use super::duplicates::find_across;
use crate::base::failure::{Failure, QueryFailure};
use crate::base::partition_read::PartitionRead;
use crate::base::reads::linearizable;

/// Duplicates that an error names. Its message travels in a header.
const NAMED_MAX: usize = 3;

/// Characters of a value that a description shows.
const VALUE_CHARACTERS_MAX: usize = 100;

/// Asks whether a partition holds a schema.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct HasSchema;

impl PartitionRead for HasSchema {
    fn answer(&self, partition: &Partition) -> Result<bool, Refusal> {
        Ok(partition.has_schema())
    }
}

/// Asks what breaks a unique constraint within one partition, now or after a merge.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct LocalDuplicates(Option<MergeSpec>);

impl PartitionRead for LocalDuplicates {
    fn answer(&self, partition: &Partition) -> Result<Vec<Duplicate>, Refusal> {
        Ok(partition.duplicates(self.0.as_ref())?)
    }
}

pub fn describe(duplicate: &Duplicate) -> String {
    let values = duplicate.values.iter().map(|(key, value)| {
        let text = from_stored(value.clone()).to_string();
        let short = String::from_iter(text.chars().take(VALUE_CHARACTERS_MAX));
        let rest = if short.len() < text.len() { "…" } else { "" };
        format!("{key} = {short}{rest}")
    });
    let values = Vec::from_iter(values).join(" and ");
    let ([first, second], constraint) = (&duplicate.holders, &duplicate.constraint);
    let scope = (duplicate.scope.as_ref()).map(|name| format!(" in the scope {name:?}"));
    let scope = scope.unwrap_or_default();
    let holders = match first.is_empty() {
        true => format!("{second:?}{scope} has"),
        false => format!("{first:?} and {second:?}{scope} have"),
    };
    format!("{holders} {values}, which the constraint {constraint} forbids")
}

/// `None` if there are none.
fn describe_first(found: &[Duplicate]) -> Option<String> {
    let mut all = found.iter().map(describe);
    let mut named = Vec::from_iter(all.by_ref().take(NAMED_MAX));
    named.extend(all.next().map(|_| "and more".to_owned()));
    (!named.is_empty()).then(|| named.join("; "))
}

/// A question about a partition as it is, or as its part of a merge would leave it.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct DuplicatesQuery(DuplicateQuestion, Option<MergeSpec>);

impl PartitionRead for DuplicatesQuery {
    fn answer(&self, partition: &Partition) -> Result<DuplicateAnswer, Refusal> {
        Ok(partition.answer_duplicates(&self.0, self.1.as_ref())?)
    }
}

impl MemoriesRoom {
    /// The first duplicates of a space: after a merge whose `specs` are in slot order, or now if there are none.
    async fn find_duplicates(
        &self,
        space: &SpaceRecord,
        specs: &[MergeSpec],
        deadline: Deadline,
    ) -> Result<Vec<Duplicate>, Failure> {
        let (reading, places) = (&linearizable(space, deadline), &space.partitions);
        if places.len() > 1 {
            let ask_all = |question: DuplicateQuestion| {
                let query = |at: usize| DuplicatesQuery(question.clone(), specs.get(at).cloned());
                let reads = Vec::from_iter((0..places.len()).map(|at| (places[at], query(at))));
                async move {
                    self.base
                        .read_each(reading, reads, &mut Default::default())
                        .await
                }
            };
            return find_across(places.len(), ask_all).await;
        }
        let mut asked = Vec::new();
        for (at, place) in places.iter().enumerate() {
            asked.push(
                self.base
                    .ask(reading, *place, LocalDuplicates(specs.get(at).cloned())),
            );
        }
        let parts = try_join_all(asked).await?;
        Ok(parts.into_iter().flat_map(|part| part.answer).collect())
    }

    /// Whether a space has indexes or constraints, in any scope.
    pub async fn has_schema(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        let reading = linearizable(space, deadline);
        let asked = self.base.ask_all(&reading, HasSchema);
        Ok(asked.await?.contains(&true))
    }

    /// Refuses a merge after which a unique constraint would not hold. `specs` are in slot order.
    pub(crate) async fn check_merge_is_unique(
        &self,
        target: &SpaceRecord,
        specs: &[MergeSpec],
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let found = Box::pin(self.find_duplicates(target, specs, deadline)).await?;
        let Some(found) = describe_first(&found) else {
            return Ok(());
        };
        let message = format!(
            "after the merge, {found}; change or delete one of each pair on either side, then merge again"
        );
        let kind = ErrorKind::ConstraintVerificationFailed;
        Err(Error::new(kind, "UniquenessViolated", message).into())
    }

    /// Refuses a revert that would break a constraint in a way in which it is not broken now. `specs` are in slot order.
    pub(crate) async fn check_revert_is_unique(
        &self,
        target: &SpaceRecord,
        specs: &[MergeSpec],
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let mut found = Box::pin(self.find_duplicates(target, specs, deadline)).await?;
        if !found.is_empty() {
            let present = Box::pin(self.find_duplicates(target, &[], deadline)).await?;
            found.retain(|it| !present.contains(it));
        }
        describe_first(&found).map_or(Ok(()), |found| {
            let message = format!("after the revert, {found}; revert to another point");
            let kind = ErrorKind::ConstraintVerificationFailed;
            Err(Error::new(kind, "UniquenessViolated", message).into())
        })
    }

    /// Fails if a unique constraint does not hold after changes that have been applied.
    pub(crate) async fn check_stayed_unique(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let found = Box::pin(self.find_duplicates(space, &[], deadline)).await;
        let found = found.map_err(|cause| Failure::Incomplete {
            what: "the changes were applied, but the unique constraints were not checked",
            cause: cause.to_string(),
        })?;
        describe_first(&found).map_or(Ok(()), |it| Err(QueryFailure::ConstraintBroken(it).into()))
    }
}
