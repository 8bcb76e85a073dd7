//! Forget: removes one memory, its associations in both directions, and its part in what was derived from it.

use std::collections::BTreeSet;

use engram_cluster::routing::Deadline;
use engram_core::command::{Expected, Forget, Op, OpOutcome, Rejection};
use engram_core::planted;
use engram_proto::v1;

use super::MemoriesRoom;
use super::consolidate::follow::Touched;
use super::documents::Forgotten;
use super::pipeline::{Chunks, Intent, Repair};
use super::purge::Spared;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::schemas::check_unreserved;
use crate::base::token::{Freshness, Positions};
use crate::base::writes::unfit;
use crate::graph::detach::Detaching;

impl MemoriesRoom {
    pub(crate) async fn forget(
        &self,
        request: v1::ForgetRequest,
        deadline: Deadline,
    ) -> Result<v1::ForgetResponse, Failure> {
        check_unreserved(&request.id, [])?;
        match request.replay {
            true => self.forget_record(&request, deadline).await,
            false => self.forget_one(request, deadline).await,
        }
    }

    /// The replayed changes include whatever followed from this one.
    async fn forget_record(
        &self,
        request: &v1::ForgetRequest,
        deadline: Deadline,
    ) -> Result<v1::ForgetResponse, Failure> {
        if request.purge {
            return Err(InputError::Invalid("a replayed forget cannot purge".into()).into());
        }
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        let op = Op::Forget(input::forget(&request.id, request.expected_version, false)?);
        let (outcome, token) = self.base.write_one(&space, requester, op, deadline).await?;
        Ok(v1::ForgetResponse {
            existed: outcome == OpOutcome::Forgotten { existed: true },
            detached: 0,
            token: Some(token),
        })
    }

    /// The memory goes first, so that a compare-and-set that fails changes nothing.
    pub(crate) async fn forget_one(
        &self,
        request: v1::ForgetRequest,
        deadline: Deadline,
    ) -> Result<v1::ForgetResponse, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        let purge = request.purge && !(requester.retried && planted!("retried-purge-only-forgets"));
        let forget = input::forget(&request.id, request.expected_version, purge)?;
        let detaching = Detaching {
            space: &space,
            requester,
            targets: [forget.id.hash()].into(),
            purge,
            deadline,
        };
        let reading = Reading::new(&space, &Freshness::Linearizable, deadline);
        let targets = Box::pin(self.targets_of(&reading, &[forget.id.hash()])).await?;
        if purge && forget.expected == Expected::Anything {
            // Also before: a repetition cannot find the names of a memory that is gone.
            let (leaving, mut positions) = ([forget.id.hash()], Positions::default());
            Box::pin(self.forget_unused_names(
                &reading,
                (&targets, &leaving),
                purge,
                &mut positions,
            ))
            .await?;
        }
        let (mut branches, mut former_names) = (BTreeSet::new(), Vec::new());
        let spared = Spared::default();
        if purge {
            former_names = Box::pin(self.former_names(&reading, &[forget.id.hash()])).await?;
        }
        if purge && forget.expected == Expected::Anything {
            Box::pin(self.purge_in_branches(&reading, &request.id, &mut branches)).await?;
            Box::pin(self.purge_former_names(&reading, (&former_names, &[]), &spared)).await?;
        }
        let may_have_marks = Box::pin(self.prepare_forget(&reading, &request)).await?;
        let newest_millis = match may_have_marks && !purge {
            true => self.newest_chunk_millis(&reading, &request.id).await?,
            false => None,
        };
        let repair = Repair::of_chunks(Chunks::Forgotten(Forgotten {
            id: request.id.clone(),
            targets,
            purge,
            newest_millis,
            ..Forgotten::default()
        }));
        let mut intent = match may_have_marks && !purge {
            true => self.intend(&space, &repair).await,
            false => Intent::default(),
        };
        let op = Op::Forget(forget.clone());
        let written = self.base.write_one(&space, requester, op, deadline).await;
        self.discard_if_refused(&mut intent, written.as_ref().err())
            .await;
        let (existed, token) = match written {
            Ok((OpOutcome::Forgotten { existed }, token)) => (existed, token),
            Ok((other, _)) => return Err(unfit(&other)),
            Err(mismatch @ Failure::Rejected(Rejection::VersionMismatch { .. })) => {
                return (self.resume_detaching(&detaching, forget).await?).ok_or(mismatch);
            }
            Err(cause) if !branches.is_empty() => {
                return Err(Failure::Incomplete {
                    what: "the memory was purged from the branches, but maybe not from the space",
                    cause: cause.to_string(),
                });
            }
            Err(failure) => return Err(failure),
        };
        let mut positions = Positions::from_token(Some(token))?;
        let repaired = self
            .fulfil(&reading, (repair, intent), &mut positions)
            .await;
        repaired.map_err(|cause| Failure::Incomplete {
            what: "the memory was forgotten, but not all of its chunks and names",
            cause: cause.to_string(),
        })?;
        if purge {
            let rest = async {
                self.purge_in_branches(&reading, &request.id, &mut branches)
                    .await?;
                let id = std::slice::from_ref(&request.id);
                Box::pin(self.purge_semantics_of(&reading, id, &spared)).await?;
                Box::pin(self.purge_former_names(&reading, (&former_names, &[]), &spared)).await
            };
            Box::pin(rest).await.map_err(|cause| Failure::Incomplete {
                what: "the memory was purged, but not from all branches, semantic memories and history",
                cause: cause.to_string(),
            })?;
        }
        let detached = self.graph.detach(&detaching, &mut positions).await;
        if !purge {
            let touched = Touched::removed([request.id]);
            self.follow(&reading, touched, &mut positions).await?;
        }
        let detached = detached?;
        Ok(v1::ForgetResponse {
            existed,
            detached,
            token: Some(positions.token()),
        })
    }

    /// A call with an expected version that is repeated after a failure finds its memory gone. It
    /// removes the associations that are left. `None`: the memory exists, or nothing was left.
    async fn resume_detaching(
        &self,
        detaching: &Detaching<'_>,
        forget: Forget,
    ) -> Result<Option<v1::ForgetResponse>, Failure> {
        let (space, deadline) = (detaching.space, detaching.deadline);
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let mut positions = Positions::default();
        let id = [forget.id.as_str().to_owned()];
        if !self
            .base
            .existing(&reading, id, &mut positions)
            .await?
            .is_empty()
        {
            return Ok(None);
        }
        let detached = self.graph.detach(detaching, &mut positions).await?;
        let repair = Repair::of_chunks(Chunks::Forgotten(Forgotten {
            purge: forget.purge,
            ..Forgotten::detached(forget.id.to_string())
        }));
        self.repair(&reading, repair, &mut positions).await?;
        if forget.purge {
            let id = [forget.id.to_string()];
            Box::pin(self.purge_semantics_of(&reading, &id, &Spared::default())).await?;
        }
        if detached == 0 {
            return Ok(None);
        }
        if forget.purge {
            Box::pin(self.purge_in_branches(&reading, forget.id.as_str(), &mut BTreeSet::new()))
                .await?;
            // Another call may have removed the memory without a purge.
            let expected = Expected::Absent;
            let op = Op::Forget(Forget { expected, ..forget });
            let purged = self
                .base
                .write_one(space, self.base.requester(None)?, op, deadline);
            purged.await.map_err(|cause| Failure::Incomplete {
                what: "the memory was detached, but its purge did not start",
                cause: cause.to_string(),
            })?;
        }
        Ok(Some(v1::ForgetResponse {
            existed: false,
            detached,
            token: Some(positions.token()),
        }))
    }
}
