//! `engram.v1.Lookup`: which ids have no memory.
//!
//! A service of its own, because a method added to `Memories` would break every program that
//! implements the generated server trait.

use engram_proto::v1::lookup_server::Lookup;
use engram_proto::v1::{MissingRequest, MissingResponse};
use tonic::{Request, Response, Status};

use super::Services;
use super::failure::Failure;
use super::input;
use super::reads::Reading;
use super::token::{Freshness, Positions};
use crate::routing::Deadline;

/// Ids in one request.
const LOOKUP_IDS_MAX: usize = 4_096;

#[tonic::async_trait]
impl Lookup for Services {
    async fn missing(
        &self,
        request: Request<MissingRequest>,
    ) -> Result<Response<MissingResponse>, Status> {
        let admitted = self
            .admit(&request)
            .map_err(|failure| self.status(&failure))?;
        let result = Box::pin(self.missing_ids(request.into_inner(), admitted.deadline)).await;
        self.answer("missing", &admitted, result)
    }
}

impl Services {
    async fn missing_ids(
        &self,
        request: MissingRequest,
        deadline: Deadline,
    ) -> Result<MissingResponse, Failure> {
        input::at_most("the request", "ids", request.ids.len(), LOOKUP_IDS_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self.space_for(&request.space, &freshness, deadline).await?;
        let reading = Reading {
            space: &space,
            freshness: &freshness,
            deadline,
        };
        let mut positions = Positions::default();
        let existing = self
            .existing(&reading, request.ids.clone(), &mut positions)
            .await?;
        let mut missing = request.ids;
        missing.retain(|id| !existing.contains(id));
        Ok(MissingResponse {
            missing,
            token: Some(positions.token()),
        })
    }
}
