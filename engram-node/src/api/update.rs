//! Update: changes the named fields of one memory.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Op, OpOutcome, Update};
use engram_core::limits::{LABELS_MAX, PROPERTIES_MAX};
use engram_core::types::{SpaceConfig, check_parts_with_values};
use engram_proto::convert::values_from_api;
use engram_proto::v1;

use super::Services;
use super::failure::{Failure, InputError};
use super::input;
use super::writes::unfit;
use crate::routing::Deadline;

impl Services {
    pub(crate) async fn update(
        &self,
        mut request: v1::UpdateRequest,
        deadline: Deadline,
    ) -> Result<v1::UpdateResponse, Failure> {
        let space = self.space(&request.space, deadline).await?;
        let requester = self.requester(request.request.take().as_ref())?;
        let id = request.id.clone();
        let update = update_of(&space.config, request)?;
        self.refuse_partial_write(&space, (&id, update.content.is_some()), deadline)
            .await?;
        let op = Op::Update(update);
        let (op, truncated) = self.prepare_one(&space, op, deadline).await?;
        match self.write_one(&space, requester, op, deadline).await? {
            (OpOutcome::Remembered { version, .. }, token) => Ok(v1::UpdateResponse {
                version: version.0,
                token: Some(token),
                truncated,
            }),
            (OpOutcome::NoSuchMemory, _) => Err(Failure::UnknownMemory { id }),
            (OpOutcome::OverLimit, _) => Err(InputError::UpdateOverLimit.into()),
            (other, _) => Err(unfit(&other)),
        }
    }
}

fn update_of(config: &SpaceConfig, request: v1::UpdateRequest) -> Result<Update, InputError> {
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
    check_parts_with_values(
        content,
        &update.add_labels,
        &BTreeMap::new(),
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
        (Some(_), true) => Err(InputError::SetAndUnset(field)),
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
