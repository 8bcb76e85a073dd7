//! Unique constraints and the writes that cannot check them one by one: merges, syncs, restores and bulk loads.

use engram_cluster::control::{ControlRefusal, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_cluster::routing::wire::{Duplicates, HasSchema};
use engram_core::history::MergeSpec;
use engram_core::partition::Duplicate;
use engram_core::transaction::{SCHEMA_ID, UNIQUE_PROPERTY};
use engram_core::types::Release;
use engram_cypher::{Error, ErrorKind};
use engram_proto::v1::value::Kind;
use futures::future::try_join_all;

use super::MemoriesRoom;
use super::cypher_values::from_stored;
use crate::api::base::failure::{Failure, QueryFailure};
use crate::api::base::reads::{Reading, linearizable};
use crate::api::base::token::Freshness;

/// Duplicates that an error names. Its message travels in a header.
const NAMED_MAX: usize = 3;

/// Characters of a value that a description shows.
const VALUE_CHARACTERS_MAX: usize = 100;

pub(in crate::api) fn describe(duplicate: &Duplicate) -> String {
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
    format!(
        "{first:?} and {second:?}{scope} have {values}, which the constraint {constraint} forbids"
    )
}

/// `None` if there are none.
fn describe_first(found: &[Vec<Duplicate>]) -> Option<String> {
    let mut all = found.iter().flatten().map(describe);
    let mut named = Vec::from_iter(all.by_ref().take(NAMED_MAX));
    named.extend(all.next().map(|_| "and more".to_owned()));
    (!named.is_empty()).then(|| named.join("; "))
}

impl MemoriesRoom {
    /// Whether a space has indexes or constraints, in any scope.
    pub(in crate::api) async fn has_schema(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        // Statements cannot write before the upgrade, and an older node does not know the question.
        if self.router().map().release < Release::THIRD {
            return Ok(false);
        }
        let reading = linearizable(space, deadline);
        let asked = self.ask_all(&reading, HasSchema);
        Ok(asked.await?.contains(&true))
    }

    /// Refuses a merge after which a unique constraint would not hold. `specs` are in slot order.
    pub(in crate::api) async fn check_merge_is_unique(
        &self,
        target: &SpaceRecord,
        specs: &[MergeSpec],
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let reading = &linearizable(target, deadline);
        let parts = target.partitions.iter().zip(specs);
        let asked = parts.map(|(place, spec)| async move {
            let asked = self.ask(reading, *place, Duplicates(Some(spec.clone())));
            asked.await.map(|part| part.answer)
        });
        let Some(found) = describe_first(&try_join_all(asked).await?) else {
            return Ok(());
        };
        let message = format!(
            "after the merge, {found}; change or delete one of each pair on either side, then merge again"
        );
        let kind = ErrorKind::ConstraintVerificationFailed;
        Err(Error::new(kind, "UniquenessViolated", message).into())
    }

    /// Fails if a unique constraint does not hold after changes that have been applied.
    pub(in crate::api) async fn check_stayed_unique(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let reading = linearizable(space, deadline);
        let found = match self.router().map().release < Release::THIRD {
            true => Ok(Vec::new()),
            false => self.ask_all(&reading, Duplicates(None)).await,
        };
        let found = found.map_err(|cause| Failure::Incomplete {
            what: "the changes were applied, but the unique constraints were not checked",
            cause: cause.to_string(),
        })?;
        describe_first(&found).map_or(Ok(()), |it| Err(QueryFailure::ConstraintBroken(it).into()))
    }

    /// No partition could check a constraint alone after a split. Those of a scope stay with the scope.
    pub(in crate::api) async fn check_no_constraint(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let ids = [SCHEMA_ID.to_owned()];
        let stored = self.stored_schemas(&reading, &ids).await?;
        let unique = stored
            .values()
            .filter_map(|it| it.values.get(UNIQUE_PROPERTY));
        let mut lists = unique.filter_map(|it| it.kind.as_ref());
        if !lists.any(|it| matches!(it, Kind::List(list) if !list.items.is_empty())) {
            return Ok(());
        }
        let name = &space.config.name;
        let reason = format!(
            "space {name:?} has unique constraints, which need one partition; drop them first (SHOW CONSTRAINTS)"
        );
        Err(ControlRefusal::NotPossible { reason }.into())
    }
}
