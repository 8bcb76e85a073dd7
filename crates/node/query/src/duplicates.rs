//! `engram.duplicates`: the pairs that break a unique constraint.

use engram_api::base::access::Tenant;
use engram_api::base::failure::Failure;
use engram_api::base::token::Freshness;
use engram_api::memories::constraints::describe;
use engram_api::memories::cypher_values::from_stored;
use engram_api::memories::duplicates::find_across;
use engram_cluster::routing::Deadline;
use engram_core::partition::{
    Duplicate, DuplicateAnswer, DuplicateQuestion, GraphAnswer, GraphQuestion,
};
use engram_core::types::Value as Stored;
use engram_cypher::procedures::{FieldType, Rows, Signature};
use engram_cypher::{Error, Outcome, Value};
use engram_proto::v1;
use futures::FutureExt as _;
use futures::future::ready;

use super::store::EngineStore;
use super::{Memory, QueryRoom, Reply};

pub const PROCEDURE: &str = "engram.duplicates";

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
    let partitions = store.snapshot().parts.len();
    if partitions > 1 {
        // Each question blocks until it has its answers, so the search never suspends.
        let found = find_across(partitions, |question| ready(ask_all(store, question)));
        let found = found.now_or_never().ok_or_else(|| store.unfit())??;
        return Ok(found.iter().map(row).collect());
    }
    let mut rows = Rows::new();
    for answer in store.ask_all(&GraphQuestion::Duplicates)? {
        let GraphAnswer::Duplicates(found) = answer else {
            return Err(store.unfit());
        };
        rows.extend(found.iter().map(row));
    }
    Ok(rows)
}

fn ask_all(
    store: &EngineStore,
    question: DuplicateQuestion,
) -> Result<Vec<DuplicateAnswer>, Error> {
    let answers = store.ask_all(&GraphQuestion::DuplicatesAcross(question))?;
    let unpack = |answer| match answer {
        GraphAnswer::DuplicatesAcross(answer) => Ok(*answer),
        _ => Err(store.unfit()),
    };
    answers.into_iter().map(unpack).collect()
}

fn row(pair: &Duplicate) -> Vec<Value> {
    let mut holders = pair
        .holders
        .iter()
        .map(String::as_str)
        .filter(|it| !it.is_empty());
    vec![
        Value::from(pair.constraint.as_str()),
        pair.scope.as_deref().into(),
        from_stored(Stored::Object(pair.values.clone())),
        holders.next().into(),
        holders.next().into(),
        describe(pair).as_str().into(),
    ]
}

impl QueryRoom {
    /// Answers the check that follows each sync and restore, if the space has no schema. Running it would pin each
    /// partition and have its arrays built.
    pub(super) async fn without_duplicates<R: Reply>(
        &self,
        request: &v1::QueryRequest,
        deadline: Deadline,
    ) -> Result<Option<R>, Failure> {
        if self.base.pack().is_some() {
            return Ok(None);
        }
        let has_schema = || {
            Box::pin(async {
                let space = self
                    .base
                    .space_for(&request.space, &Freshness::Linearizable, deadline);
                self.memories.has_schema(&space.await?, deadline).await
            })
        };
        if self.base.across_splits(has_schema).await? {
            return Ok(None);
        }
        let statement = self.prepared(request.text.clone()).await?;
        let mut outcome = Outcome::default();
        outcome.columns.push("description".to_owned());
        Ok(Some(R::of(
            outcome,
            &statement,
            Memory::new(self, Tenant::Anonymous),
        )?))
    }
}
