//! Forget: removes one memory and its out-edges.

use super::Services;
use super::failure::Failure;
use super::input;
use super::writes::unfit;
use crate::routing::Deadline;
use engram_core::command::{Op, OpOutcome};
use engram_core::planted;
use engram_proto::v1;

impl Services {
    pub(crate) async fn forget(
        &self,
        request: v1::ForgetRequest,
        deadline: Deadline,
    ) -> Result<v1::ForgetResponse, Failure> {
        let space = self.space(&request.space, deadline).await?;
        let requester = self.requester(request.request.as_ref())?;
        let op = Op::Forget(input::forget(
            &request.id,
            request.expected_version,
            request.purge && !(requester.retried && planted!("retried-purge-only-forgets")),
        )?);
        match self.write_one(&space, requester, op, deadline).await? {
            (OpOutcome::Forgotten { existed }, token) => Ok(v1::ForgetResponse {
                existed,
                token: Some(token),
            }),
            (other, _) => Err(unfit(&other)),
        }
    }
}
