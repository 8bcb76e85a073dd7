//! The refractory period across spreads (ADR 0031).
//!
//! The primary of a space's first partition grants the firings. A spread in such a
//! space runs on its coordinator, which claims each hop's memories there before they send.

use std::collections::BTreeSet;

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::routing::Deadline;
use engram_core::spread::{Claim, QueryId, SpreadMode};
use engram_core::types::MemoryHash;
use engram_proto::v1;

use super::parameters::Query;
use crate::base::extensions::within;
use crate::base::failure::{Failure, InputError};
use crate::base::reads::Reading;
use crate::base::spaces::api_space_of;
use crate::base::token::Freshness;
use crate::graph::GraphRoom;

/// Longest refractory period, in milliseconds: 24 hours.
const REFRACTORY_MILLIS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// What a spread claims its memories with; `None` if the space has no period or the past is read.
pub(super) fn claim_of(
    space: &SpaceRecord,
    query: &Query,
    id: QueryId,
) -> Result<Option<Claim>, InputError> {
    let period = space.extensions.refractory_millis;
    if period == 0 || space.as_of.is_some() {
        return Ok(None);
    }
    match query.mode {
        SpreadMode::Exact => Ok(Some(Claim::new(space.config.space, period, id))),
        SpreadMode::Async { .. } => Err(InputError::RefractoryAsync),
    }
}

impl GraphRoom {
    pub(crate) fn check_refractory(millis: u64) -> Result<(), InputError> {
        let range = (0.0, REFRACTORY_MILLIS_MAX as f64);
        within(
            "the refractory period in milliseconds",
            millis as f64,
            range,
        )
    }

    pub(crate) async fn set_refractory_period(
        &self,
        request: v1::SetRefractoryPeriodRequest,
        deadline: Deadline,
    ) -> Result<v1::Space, Failure> {
        Self::check_refractory(request.refractory_millis)?;
        let space = self
            .base
            .space(&request.space, deadline)
            .await?
            .config
            .space;
        let change = ExtensionChange::SetRefractory(request.refractory_millis);
        let space = self.base.change_extensions(space, change, deadline).await?;
        Ok(api_space_of(&space))
    }

    /// Lets the memories fire, except those that it returns.
    pub(super) async fn refractory_among(
        &self,
        reading: &Reading<'_>,
        claim: &Claim,
        memories: Vec<MemoryHash>,
    ) -> Result<Vec<MemoryHash>, Failure> {
        if memories.is_empty() {
            return Ok(memories);
        }
        let mut claim = claim.clone();
        claim.memories = memories;
        // Also for a spread in a scope, since others reach the same memories.
        let space = self.base.space_with_id(claim.space)?;
        let at_primary = Reading::new(&space, &Freshness::Linearizable, reading.deadline);
        let first = space.partitions[0];
        let read = self.base.ask(&at_primary, first, claim.clone()).await?;
        let refractory = read.answer;
        let (router, denied) = (self.base.router(), BTreeSet::from_iter(&refractory));
        claim.memories.retain(|memory| !denied.contains(memory));
        let mut followers = router.map().replicas(first.group).to_vec();
        followers.retain(|node| *node != read.node);
        let volatile = router.here().volatile();
        volatile.replicate(&claim, &followers, router.local()).await;
        Ok(refractory)
    }
}
