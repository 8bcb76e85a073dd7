//! The receiver's side of `engram.peer.v1.Forward`: serves here, or refuses.

use std::sync::Arc;
use std::time::Duration;

use engram_core::command::{PartitionCommand, Write};
use engram_core::types::{EdgeContext, GroupId, NodeId, PartitionId};
use engram_proto::peer::forward_server::Forward;
use engram_proto::peer::{
    AcceptLocalRequest, AcceptLocalResponse, ConfirmRequest, ConfirmResponse, ConfirmedGroup,
    Expiry, FollowedGroup, ProposeRequest, ProposeResponse, ReadLevel, ReadRequest, ReadResponse,
    Served, accept_local_response, confirmed_group, propose_response, read_response,
};
use futures::future::join_all;
use prost::Message as _;
use tonic::{Request, Response, Status};

use super::MESSAGE_BYTES_MAX;
use super::WAIT_MAX;
use super::follower::CONFIRM_GROUPS_MAX;
use super::here::Here;
use super::reads::ReadAt;
use super::refusal::{Reason, Refusal};
use super::wire::{Query, ReadQuery};
use crate::liveness::{Clocks, TOO_LATE, time_left};

/// Serves what other nodes forward.
pub struct ForwardService {
    here: Here,
    clocks: Arc<dyn Clocks>,
}

impl ForwardService {
    #[must_use]
    pub fn new(here: Here, clocks: Arc<dyn Clocks>) -> Self {
        Self { here, clocks }
    }

    fn in_time(&self, wait: Duration, expires: Option<&Expiry>) -> Result<Duration, Refusal> {
        let left = time_left(&*self.clocks, wait, expires);
        match left.is_zero() {
            true => Err(Refusal::Stopped(TOO_LATE.into())),
            false => Ok(left),
        }
    }

    async fn propose_here(
        &self,
        request: ProposeRequest,
    ) -> Result<engram_core::command::Applied, Refusal> {
        let command = request
            .command
            .ok_or_else(|| Refusal::invalid("the request has no command"))?;
        let command = PartitionCommand::try_from(command)?;
        let partition = PartitionId(request.partition);
        let wait = self.in_time(wait(request.wait_millis), request.expires.as_ref())?;
        self.here.propose(partition, command, wait).await
    }

    async fn read_here(&self, request: ReadRequest) -> Result<Served, Refusal> {
        let position = request.position.map(EdgeContext::try_from).transpose();
        let position = position.map_err(Refusal::invalid)?;
        let at = match ReadLevel::try_from(request.level) {
            Ok(ReadLevel::Leader) => ReadAt::Linearizable,
            Ok(ReadLevel::Covering) => ReadAt::Session(
                position.ok_or_else(|| Refusal::invalid("the request has no position"))?,
            ),
            Ok(ReadLevel::Any) => ReadAt::Stale,
            Ok(ReadLevel::Unspecified) | Err(_) => {
                return Err(Refusal::invalid("unknown read level"));
            }
        };
        let read = ReadQuery {
            query: Query::received(request.name, request.query),
            model: request.model,
            as_of: request.as_of,
        };
        let (partition, wait) = (PartitionId(request.partition), wait(request.wait_millis));
        let served = self.here.read(partition, &read, &at, wait).await?;
        Ok(Served {
            position: Some((&served.position).into()),
            answer: served.answer.encode(),
        })
    }

    async fn confirm_here(
        &self,
        follower: NodeId,
        followed: FollowedGroup,
        wait: Duration,
    ) -> Result<u64, Refusal> {
        let vote = followed.vote;
        let vote = vote.ok_or_else(|| Refusal::Invalid("the request has no vote".into()))?;
        let group = GroupId(followed.group);
        self.here.read_position(group, follower, vote, wait).await
    }

    async fn accept_here(&self, request: AcceptLocalRequest) -> Result<EdgeContext, Refusal> {
        let write = request
            .write
            .ok_or_else(|| Refusal::Invalid("the request has no write".into()))?;
        let write = Write::try_from(write)?;
        let wait = self.in_time(WAIT_MAX, request.expires.as_ref())?;
        let partition = PartitionId(request.partition);
        self.here.accept_local(partition, &write, wait).await
    }
}

/// A final refusal: a failed call would be taken for a lost link, and repeated until the deadline.
fn reply_too_large() -> ReadResponse {
    let refusal = Refusal::Invalid(Reason::ReplyTooLarge);
    ReadResponse {
        answer: Some(read_response::Answer::NotServed(refusal.into())),
    }
}

fn wait(millis: u64) -> Duration {
    Duration::from_millis(millis).min(WAIT_MAX)
}

#[tonic::async_trait]
impl Forward for ForwardService {
    async fn propose(
        &self,
        request: Request<ProposeRequest>,
    ) -> Result<Response<ProposeResponse>, Status> {
        use propose_response::Answer;
        let answer = match self.propose_here(request.into_inner()).await {
            Ok(applied) => Answer::Applied((&applied).into()),
            Err(refusal) => Answer::NotServed(refusal.into()),
        };
        Ok(Response::new(ProposeResponse {
            answer: Some(answer),
        }))
    }

    async fn read(&self, request: Request<ReadRequest>) -> Result<Response<ReadResponse>, Status> {
        use read_response::Answer;
        let answer = match self.read_here(request.into_inner()).await {
            Ok(served) => Answer::Served(served),
            Err(refusal) => Answer::NotServed(refusal.into()),
        };
        let response = ReadResponse {
            answer: Some(answer),
        };
        Ok(Response::new(
            match response.encoded_len() > MESSAGE_BYTES_MAX {
                true => reply_too_large(),
                false => response,
            },
        ))
    }

    async fn confirm(
        &self,
        request: Request<ConfirmRequest>,
    ) -> Result<Response<ConfirmResponse>, Status> {
        use confirmed_group::Answer;
        let request = request.into_inner();
        if request.groups.len().max(request.led.len()) > CONFIRM_GROUPS_MAX {
            return Err(Status::invalid_argument("too many groups"));
        }
        let (follower, wait) = (NodeId(request.node), wait(request.wait_millis));
        let confirmed = request.groups.into_iter().map(async |followed| {
            let answer = match self.confirm_here(follower, followed, wait).await {
                Ok(position) => Answer::Position(position),
                Err(refusal) => Answer::NotServed(refusal.into()),
            };
            ConfirmedGroup {
                answer: Some(answer),
            }
        });
        let votes = request.led.into_iter();
        let votes = votes.map(|group| self.here.followed(GroupId(group)));
        Ok(Response::new(ConfirmResponse {
            votes: votes.collect(),
            groups: join_all(confirmed).await,
        }))
    }

    async fn accept_local(
        &self,
        request: Request<AcceptLocalRequest>,
    ) -> Result<Response<AcceptLocalResponse>, Status> {
        use accept_local_response::Answer;
        let answer = match self.accept_here(request.into_inner()).await {
            Ok(position) => Answer::Position((&position).into()),
            Err(refusal) => Answer::NotServed(refusal.into()),
        };
        Ok(Response::new(AcceptLocalResponse {
            answer: Some(answer),
        }))
    }
}
