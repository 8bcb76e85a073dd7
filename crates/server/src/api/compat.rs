//! The released methods of [`Services`] that a room implements.

use std::time::Duration;

use engram_cluster::control::{ClusterMap, SpaceRecord};
use engram_cluster::routing::{Deadline, Router};
use engram_proto::v1;
use tokio_util::sync::CancellationToken;
use tonic::Request;

use super::Services;
use super::base::admission::Admitted;
use super::base::failure::Failure;
use super::base::input::Requester;
use super::base::token::Freshness;
use crate::embedding::Embedders;

impl Services {
    /// Requests to partitions, wherever their leaders are.
    #[must_use]
    pub fn router(&self) -> &Router {
        self.rooms().router()
    }

    /// The models and providers of this node.
    #[must_use]
    pub fn embedders(&self) -> &dyn Embedders {
        self.rooms().embedders()
    }

    /// Cancelled when the node takes no new calls: streams that live on have to end.
    #[must_use]
    pub fn stops(&self) -> &CancellationToken {
        self.rooms().stops()
    }

    /// # Errors
    /// When too many calls are under way.
    pub fn admit<T>(&self, request: &Request<T>) -> Result<Admitted, Failure> {
        self.rooms().admit(request)
    }

    /// Admits a call whose client waits so long, if it said so.
    ///
    /// # Errors
    /// When too many calls are under way.
    pub fn admit_for(&self, wait: Option<Duration>) -> Result<Admitted, Failure> {
        self.rooms().admit_for(wait)
    }

    /// Who asks: the client, or this server in the name of one that cannot repeat its call.
    ///
    /// # Errors
    /// When the client's request id cannot be used.
    pub fn requester(&self, id: Option<&v1::RequestId>) -> Result<Requester, Failure> {
        self.rooms().requester(id)
    }

    /// The space of that name, narrowed to the scope that it may name. One that was created a moment ago is waited for.
    ///
    /// # Errors
    /// When there is none.
    pub async fn space(&self, name: &str, deadline: Deadline) -> Result<SpaceRecord, Failure> {
        self.rooms().space(name, deadline).await
    }

    /// As [`Self::space`], for a read, which may name a point in the past. A session that has seen a partition which this node's map does
    /// not know yet is not shown what that map has under the name: it may have been dropped since.
    ///
    /// # Errors
    /// When there is none, or the map does not come to know the partition in time.
    pub async fn space_for(
        &self,
        name: &str,
        freshness: &Freshness,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        self.rooms().space_for(name, freshness, deadline).await
    }

    /// Waits until this node's map is as wanted; false when the deadline came first.
    pub async fn wait_for_map(
        &self,
        deadline: Deadline,
        wanted: impl Fn(&ClusterMap) -> bool + Send,
    ) -> bool {
        self.rooms().wait_for_map(deadline, wanted).await
    }
}
