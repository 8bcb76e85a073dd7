//! Remember: stores one memory with its out-edges.

use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome};
use engram_proto::v1;

use super::MemoriesRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::writes::unfit;

impl MemoriesRoom {
    pub(crate) async fn remember(
        &self,
        request: v1::RememberRequest,
        deadline: Deadline,
    ) -> Result<v1::RememberResponse, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        let mut memory = request.memory.ok_or(InputError::Missing("the memory"))?;
        let expected = input::expected(request.expected_version);
        let (id, config) = (requester.request_id(0), &space.config);
        input::name_in_scope(space.scope(), id, &mut memory);
        let op = input::remember(config, id, memory, &request.edges, expected)?;
        let id = op.id.as_str().to_owned();
        let written = self.write_memory(&space, requester, Op::Remember(op), deadline);
        let (outcome, token, truncated) = written.await?;
        match outcome {
            OpOutcome::Remembered { version, created } => Ok(v1::RememberResponse {
                id,
                version: version.0,
                created,
                token: Some(token),
                truncated,
            }),
            other => Err(unfit(&other)),
        }
    }
}
