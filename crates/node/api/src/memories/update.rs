//! Update: changes the named fields of one memory, or of each in a batch.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, Rejection, Update};
use engram_core::limits::{LABELS_MAX, PROPERTIES_BYTES_MAX, PROPERTIES_MAX};
use engram_core::types::{SpaceConfig, check_parts};
use engram_proto::convert::values_from_api;
use engram_proto::v1;

use super::MemoriesRoom;
use super::pipeline::Door;
use crate::base::failure::{Failure, InputError};
use crate::base::input::require_model;
use crate::base::schemas::check_unreserved;
use crate::base::token::Positions;
use crate::base::writes::unfit;
use crate::base::{input, status};

/// Items of one batch.
const UPDATES_MAX: usize = 4_096;

impl MemoriesRoom {
    pub(crate) async fn update(
        &self,
        mut request: v1::UpdateRequest,
        deadline: Deadline,
    ) -> Result<v1::UpdateResponse, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.take().as_ref())?;
        let id = request.id.clone();
        let op = Op::Update(update_of(&space.config, request)?);
        match self.write_memory(&space, requester, op, deadline).await? {
            (OpOutcome::Remembered { version, .. }, token, truncated) => Ok(v1::UpdateResponse {
                version: version.0,
                token: Some(token),
                truncated,
            }),
            (other, ..) => Err(refusal(other, id)),
        }
    }

    pub(crate) async fn update_many(
        &self,
        request: v1::UpdateManyRequest,
        deadline: Deadline,
    ) -> Result<v1::ImportAck, Failure> {
        input::at_most("the batch", "items", request.updates.len(), UPDATES_MAX)?;
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        let ids = Vec::from_iter(request.updates.iter().map(|it| it.id.clone()));
        let (mut updates, mut refused) = (Vec::new(), BTreeMap::new());
        for (index, item) in (0_u32..).zip(request.updates) {
            if !item.space.is_empty() || item.request.is_some() {
                let why = "an item of the batch names a space or a request id; give these only for the batch";
                return Err(InputError::Invalid(why.into()).into());
            }
            let checked = update_of(&space.config, item).and_then(|update| {
                if sets_embedding(&update) {
                    require_model(&space, &update.embedding_model)?;
                }
                Ok(update)
            });
            match checked {
                Ok(update) => updates.push((index, update)),
                Err(error) => drop(refused.insert(index, Failure::from(error))),
            }
        }
        let grows_index = |(_, update): &(u32, Update)| {
            sets_embedding(update) || update.content.is_some() && space.embedder().is_some()
        };
        // A repeated batch may have been applied, so a refusal could not say that it was not.
        if updates.iter().any(grows_index) && !requester.retried {
            self.base.inner.room.admit_embeddings().await?;
        }
        let ops = Vec::from_iter(updates.into_iter().map(|(at, it)| (at, Op::Update(it))));
        let mut staged = self.stage(&space, ops, Door::Batch, deadline).await?;
        refused.append(&mut staged.refused);
        let mut positions = Positions::default();
        let intent = self.intend(&space, &staged.repair).await;
        let writing =
            self.write_numbered(&space, staged.ops, (requester, deadline), &mut positions);
        let outcomes = writing.await.map_err(|cause| Failure::Incomplete {
            what: "the batch may have been stored in part",
            cause: cause.to_string(),
        })?;
        let token = self.finish_staged(&space, (staged.repair, intent), positions, deadline);
        let mut ack = v1::ImportAck {
            counter: requester.counter,
            token: Some(token.await?),
            truncated: staged.truncated,
            ..Default::default()
        };
        for (index, outcome) in outcomes {
            match outcome {
                OpOutcome::Remembered { .. } => ack.memories += 1,
                // Its outcome is unknown, so it must not be listed as refused.
                OpOutcome::Rejected(it @ Rejection::RequestTooOld) => return Err(it.into()),
                other => drop(refused.insert(index, refusal(other, ids[index as usize].clone()))),
            }
        }
        let reject = |(position, failure): (u32, Failure)| v1::ImportReject {
            edge: false,
            position,
            code: status::code(&failure).to_owned(),
            reason: failure.to_string(),
        };
        ack.rejected = refused.into_iter().map(reject).collect();
        Ok(ack)
    }
}

fn sets_embedding(update: &Update) -> bool {
    matches!(update.embedding, Some(Some(_)))
}

fn refusal(outcome: OpOutcome, id: String) -> Failure {
    match outcome {
        OpOutcome::NoSuchMemory => Failure::UnknownMemory { id },
        OpOutcome::OverLimit => over_limit().into(),
        OpOutcome::Rejected(rejection) => rejection.into(),
        other => unfit(&other),
    }
}

fn update_of(config: &SpaceConfig, request: v1::UpdateRequest) -> Result<Update, InputError> {
    check_unreserved(&request.id, &request.add_labels)?;
    let nothing = Update::new(input::memory_id("id", &request.id)?);
    let mut update = nothing.clone();
    update.content = request.content;
    let embedding = (!request.embedding.is_empty())
        .then(|| input::embedding(config, request.embedding, &request.embedding_model))
        .transpose()?;
    if embedding.is_some() {
        update.embedding_model = request.embedding_model;
    }
    update.embedding = set_or_unset("embedding", embedding, request.unset_embedding)?;
    update.clear_labels = request.clear_labels;
    update.remove_labels = names("remove_labels", request.remove_labels, LABELS_MAX)?;
    update.add_labels = names("add_labels", request.add_labels, LABELS_MAX)?;
    update.clear_properties = request.clear_properties;
    update.unset_properties = names("unset_properties", request.unset_properties, PROPERTIES_MAX)?;
    update.set_properties = values_from_api(request.set_properties)?;
    input::check_values(&update.set_properties)?;
    let confidence = request
        .confidence
        .map(|given| input::unit("confidence", Some(given)));
    update.confidence = confidence.transpose()?;
    let expiry = input::expiry(request.expires_at_millis)?;
    update.expires_at_millis = set_or_unset("expiry", expiry, request.unset_expiry)?;
    if update == nothing {
        return Err(InputError::Missing("a field to change"));
    }
    let content = update.content.as_deref().unwrap_or_default();
    check_parts(
        content,
        &update.add_labels,
        &Default::default(),
        &update.set_properties,
    )?;
    update.expected = input::expected(request.expected_version);
    Ok(update)
}

fn set_or_unset<T>(
    field: &'static str,
    set: Option<T>,
    unset: bool,
) -> Result<Option<Option<T>>, InputError> {
    match (set, unset) {
        (Some(_), true) => Err(set_and_unset(field)),
        (None, false) => Ok(None),
        (set, _) => Ok(Some(set)),
    }
}

fn names(
    field: &'static str,
    names: Vec<String>,
    max: usize,
) -> Result<BTreeSet<String>, InputError> {
    input::at_most(field, "items", names.len(), max)?;
    Ok(names.into_iter().collect())
}

pub(crate) fn set_and_unset(field: &str) -> InputError {
    InputError::Invalid(format!("the update both sets and unsets the {field}"))
}

pub fn over_limit() -> InputError {
    InputError::OverLimit(format!(
        "the update would leave more than {LABELS_MAX} labels, {PROPERTIES_MAX} properties or {PROPERTIES_BYTES_MAX} bytes of properties"
    ))
}
