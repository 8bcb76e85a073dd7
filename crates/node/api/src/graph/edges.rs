//! Changes of edges: through the log, or accepted by one replica, where the caller asks for that,
//! or where it leaves the choice to a space that allows it and no majority can be reached.

use engram_cluster::control::{LocalFallback, PartitionRecord};
use engram_cluster::routing::{Deadline, LocalWriteError, WriteError};
use engram_core::command::{Op, OpOutcome, Write};
use engram_core::planted;
use engram_core::types::EdgeContext;
use engram_proto::convert::DecodeError;
use engram_proto::v1::{self, Durability};

use super::GraphRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::token::Positions;
use crate::base::writes::{Written, home_of, only_outcome, unfit, write_of};

/// Share of a call's time that the attempt at a majority may take; the rest is for one replica.
const MAJORITY_SHARE: (u32, u32) = (4, 5);

impl GraphRoom {
    pub(crate) async fn associate(
        &self,
        request: v1::AssociateRequest,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, Failure> {
        let edge = request.edge.as_ref();
        let op = input::associate(edge, request.weight, request.confidence)?;
        let (id, durability) = (request.request, request.durability);
        self.change_edge(&request.space, id, Op::Associate(op), durability, deadline)
            .await
    }

    /// A contribution of weight 1.
    pub(crate) async fn strengthen(
        &self,
        request: v1::StrengthenRequest,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, Failure> {
        let op = input::associate(request.edge.as_ref(), None, request.confidence)?;
        let (id, durability) = (request.request, request.durability);
        self.change_edge(&request.space, id, Op::Associate(op), durability, deadline)
            .await
    }

    pub(crate) async fn dissociate(
        &self,
        request: v1::DissociateRequest,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, Failure> {
        let op = Op::Dissociate(input::dissociate(request.edge.as_ref())?);
        let (id, durability) = (request.request, request.durability);
        self.change_edge(&request.space, id, op, durability, deadline)
            .await
    }

    async fn change_edge(
        &self,
        space: &str,
        request: Option<v1::RequestId>,
        op: Op,
        durability: i32,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, Failure> {
        let durability = Durability::try_from(durability)
            .map_err(|_| InputError::Decode(DecodeError::NotUnderstood("the durability")))?;
        let space = self.base.space(space, deadline).await?;
        let requester = self.base.requester(request.as_ref())?;
        let place = home_of(&space, &op);
        let write = write_of(requester, vec![(0, op)]);
        let may_fall_back =
            space.local_fallback == LocalFallback::Allowed || planted!("refused-fallback-taken");
        match durability {
            Durability::Local => Ok(self.accept_locally(place, &write, deadline).await?),
            Durability::Unspecified if may_fall_back => {
                self.majority_else_local(place, write, deadline).await
            }
            Durability::Unspecified | Durability::Majority => {
                accepted_by_majority(place, self.base.write_to(place, write, deadline).await?)
            }
        }
    }

    /// The attempt at a majority may yet be applied. It is a twin of the local change, and counts once.
    async fn majority_else_local(
        &self,
        place: PartitionRecord,
        mut write: Write,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, Failure> {
        let (part, whole) = MAJORITY_SHARE;
        let wait = deadline.left(self.base.seams()) * part / whole;
        let majority = self.base.router().deadline(wait);
        let error = match self.base.write_to(place, write.clone(), majority).await {
            Ok(written) => return accepted_by_majority(place, written),
            Err(error) => error,
        };
        if !matches!(
            error,
            WriteError::NotApplied { .. } | WriteError::Unknown { .. }
        ) {
            return Err(error.into());
        }
        write.retried |= matches!(error, WriteError::Unknown { .. });
        if planted!("fallback-new-request") {
            write.counter += 1 << 32;
        }
        match self.accept_locally(place, &write, deadline).await {
            Ok(response) => {
                metrics::counter!("engram_edges_fell_back_total").increment(1);
                Ok(response)
            }
            Err(local) => Err(Failure::NowhereAccepted {
                majority: error,
                local,
            }),
        }
    }

    /// In the partition, or in the one that a split has put in its place.
    async fn accept_locally(
        &self,
        mut place: PartitionRecord,
        write: &Write,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, LocalWriteError> {
        let mut was_open = false;
        loop {
            let mut error = match self.base.router().write_local(place, write, deadline).await {
                Ok(position) => return Ok(accepted_locally(place, &position)),
                Err(error) => error,
            };
            if let LocalWriteError::NotAccepted { open, .. } = &mut error {
                was_open |= *open;
                *open = was_open;
            }
            let children = self.base.await_successors(place.id, deadline).await;
            let owns = |child: &&PartitionRecord| {
                write
                    .ops
                    .iter()
                    .all(|(_, op)| child.slots.contains(op.home()))
            };
            place = *children.iter().flatten().find(owns).ok_or(error)?;
        }
    }
}

fn accepted_by_majority(
    place: PartitionRecord,
    written: Written,
) -> Result<v1::EdgeChangeResponse, Failure> {
    let token = written.positions.token();
    match only_outcome(place.id, written.outcomes)? {
        OpOutcome::EdgeChanged => Ok(v1::EdgeChangeResponse {
            durability: Durability::Majority.into(),
            token: Some(token),
        }),
        other => Err(unfit(&other)),
    }
}

fn accepted_locally(place: PartitionRecord, position: &EdgeContext) -> v1::EdgeChangeResponse {
    let mut positions = Positions::default();
    positions.note(place.id, position);
    v1::EdgeChangeResponse {
        durability: Durability::Local.into(),
        token: Some(positions.token()),
    }
}
