//! The Rust client of release 0.3 takes a schema for a memory in two calls, which keep working for it (ADR 0055).
//!
//! It counts the schemas before it looks for duplicates, and its restore forgets a schema before it writes the one
//! of the next tag or branch.

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome};
use engram_core::filter::Filter;
use engram_core::transaction::{SCHEMA_LABEL, is_schema_id};
use engram_proto::v1;
use tonic::metadata::MetadataMap;

use super::MemoriesRoom;
use crate::api::base::failure::Failure;
use crate::api::base::input;
use crate::api::base::writes::{home_of, only_outcome, unfit, write_of};

/// The start of that client's user agent.
const RELEASE_0_3_AGENT: &[u8] = b"engram-client/0.3.";

pub(in crate::api) fn is_client_of_0_3(headers: &MetadataMap) -> bool {
    let agent = headers.get("user-agent");
    agent.is_some_and(|agent| agent.as_bytes().starts_with(RELEASE_0_3_AGENT))
}

impl MemoriesRoom {
    pub(in crate::api) fn serve_client_of_0_3(&mut self) {
        self.serves_client_of_0_3 = true;
    }

    /// Answers that client's count of schemas with 1 if the space has any. `None` for every other count.
    pub(super) async fn count_schemas_for_0_3(
        &self,
        space: &SpaceRecord,
        filter: &str,
        deadline: Deadline,
    ) -> Result<Option<u64>, Failure> {
        if !self.serves_client_of_0_3 || !selects_schemas(filter) {
            return Ok(None);
        }
        Ok(Some(self.has_schema(space, deadline).await?.into()))
    }

    /// Removes a schema that this client names by its id. `None` for every other forget.
    pub(super) async fn forget_schema_for_0_3(
        &self,
        request: &v1::ForgetRequest,
        deadline: Deadline,
    ) -> Result<Option<v1::ForgetResponse>, Failure> {
        if !self.serves_client_of_0_3 || !is_schema_id(&request.id) || request.purge {
            return Ok(None);
        }
        let space = self.space(&request.space, deadline).await?;
        let op = Op::Forget(input::forget(&request.id, request.expected_version, false)?);
        let place = home_of(&space, &op);
        let write = write_of(self.requester(request.request.as_ref())?, vec![(0, op)]);
        let written = self.propose_write(place, (write, false), deadline).await?;
        let token = Some(written.positions.token());
        match only_outcome(place.id, written.outcomes)? {
            OpOutcome::Forgotten { existed } => Ok(Some(v1::ForgetResponse { existed, token })),
            other => Err(unfit(&other)),
        }
    }
}

/// Whether a filter tests only the label of schemas, in the whole space or in one scope.
fn selects_schemas(text: &str) -> bool {
    let label = Filter::parse(&format!("label = '{SCHEMA_LABEL}'"));
    let (Ok(label), Ok(filter)) = (label, Filter::parse(text)) else {
        return false;
    };
    let wanted = match filter.scope() {
        Some(scope) => label.within(scope).ok(),
        None => Some(label),
    };
    wanted.is_some_and(|it| it.to_string() == filter.to_string())
}
