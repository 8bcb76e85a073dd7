//! Unique constraints and the writes that cannot check them one by one: merges, syncs, restores and bulk loads.

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::MergeSpec;
use engram_core::partition::{Duplicate, GraphAnswer, GraphQuestion};
use engram_core::transaction::DUPLICATES_STATEMENT;
use engram_core::types::{Release, Value as Stored};
use engram_cypher::procedures::{FieldType, Rows, Signature};
use engram_cypher::{Error, ErrorKind, Outcome, Store as _, Value};
use engram_proto::v1;
use futures::future::try_join_all;

use super::store::EngineStore;
use super::values::from_stored;
use super::{QueryFailure, Reply};
use crate::api::Services;
use crate::api::base::failure::Failure;
use crate::api::base::token::Freshness;
use crate::api::history::linearizable;

pub const PROCEDURE: &str = "engram.duplicates";
/// Duplicates that an error names. Its message travels in a header.
const NAMED_MAX: usize = 3;
/// Characters of a value that a description shows.
const VALUE_CHARACTERS_MAX: usize = 100;

pub fn signature() -> Signature {
    let description = "The pairs of nodes or relationships that break a unique constraint, up to 100 in a partition.";
    Signature::new(PROCEDURE, description)
        .output("constraint", FieldType::String)
        .output("scope", FieldType::String)
        .output("properties", FieldType::Map)
        .output("first", FieldType::String)
        .output("second", FieldType::String)
        .output("description", FieldType::String)
}

pub fn rows(store: &EngineStore) -> Result<Rows, Error> {
    store.observe_everything();
    let mut rows = unenforced(store)?;
    for answer in store.ask_all(&GraphQuestion::Duplicates)? {
        let GraphAnswer::Duplicates(found) = answer else {
            return Err(store.unfit());
        };
        rows.extend(found.iter().map(|it| {
            vec![
                Value::from(it.constraint.as_str()),
                it.scope.as_deref().into(),
                from_stored(Stored::Object(it.values.clone())),
                it.holders[0].as_str().into(),
                it.holders[1].as_str().into(),
                describe(it).as_str().into(),
            ]
        }));
    }
    Ok(rows)
}

/// An import, a restore or a sync can bring a constraint into a space of several partitions. Only the partition with the
/// schema knows of it, so finding no pair there does not show that it holds.
fn unenforced(store: &EngineStore) -> Result<Rows, Error> {
    let partitions = store.snapshot().parts.len();
    if partitions == 1 {
        return Ok(Rows::new());
    }
    let schema = store.schema()?;
    let constraints = schema.definitions.iter().filter(|it| it.is_constraint());
    Ok(Rows::from_iter(constraints.map(|it| {
        let description = format!(
            "the constraint {} is neither enforced nor checked, because the space has {partitions} partitions; drop it, or use a space of one",
            it.name
        );
        let mut row = vec![Value::from(&*it.name)];
        row.extend([const { Value::Null }; 4]);
        row.push(description.as_str().into());
        row
    })))
}

fn describe(duplicate: &Duplicate) -> String {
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

impl Services {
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
        let asked = self.ask_all_history::<bool>(&reading, &HistoryQuestion::HasSchema);
        Ok(asked.await?.contains(&true))
    }

    /// Answers the check that follows each sync and restore, if the space has no schema. Running it would pin each
    /// partition and have its arrays built.
    pub(super) async fn without_duplicates<R: Reply>(
        &self,
        request: &v1::QueryRequest,
        deadline: Deadline,
    ) -> Result<Option<R>, Failure> {
        if request.text != DUPLICATES_STATEMENT || self.pack().is_some() {
            return Ok(None);
        }
        let has_schema = || {
            Box::pin(async {
                let space = self.space_for(&request.space, &Freshness::Linearizable, deadline);
                self.has_schema(&space.await?, deadline).await
            })
        };
        if self.across_splits(has_schema).await? {
            return Ok(None);
        }
        let statement = self.prepared(request.text.clone()).await?;
        let mut outcome = Outcome::default();
        outcome.columns.push("description".to_owned());
        Ok(Some(R::of(outcome, &statement, self)?))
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
            let question = HistoryQuestion::Duplicates(Some(spec.clone()));
            let answer = self.ask_history(reading, *place, (&question, None)).await;
            answer.map(|(found, _)| found)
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
        let (reading, question) = (
            linearizable(space, deadline),
            HistoryQuestion::Duplicates(None),
        );
        let found = match self.router().map().release < Release::THIRD {
            true => Ok(Vec::new()),
            false => self.ask_all_history(&reading, &question).await,
        };
        let found = found.map_err(|cause| Failure::Incomplete {
            what: "the changes were applied, but the unique constraints were not checked",
            cause: cause.to_string(),
        })?;
        describe_first(&found).map_or(Ok(()), |it| Err(QueryFailure::ConstraintBroken(it).into()))
    }
}
