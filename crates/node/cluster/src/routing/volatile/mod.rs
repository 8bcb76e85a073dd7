//! What a node keeps only in memory, and other nodes ask for: firing times, and how busy its groups are.

mod calls;
mod firings;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use engram_core::spread::Firings;
use engram_core::types::{GroupId, NodeId, SpaceId};
use engram_proto::peer::volatile_client::VolatileClient;
use engram_proto::peer::{self, volatile_server};
use parking_lot::Mutex;
use tonic::{Request, Response, Status};

use self::calls::Calls;
use super::ports::Links;
use crate::seams::Seams;
use crate::transport::PeerChannel;

/// How long another node may take to answer. Whoever asks goes on without it.
const ANSWER_WAIT: Duration = Duration::from_millis(500);

pub struct Volatile {
    seams: Seams,
    links: OnceLock<Arc<dyn Links>>,
    calls: Mutex<Calls>,
    firings: Arc<Mutex<Firings>>,
    /// The group and the epoch in which this node last collected the firings of a space.
    inherited: Mutex<BTreeMap<SpaceId, (GroupId, u64)>>,
}

impl Volatile {
    pub(super) fn new(seams: Seams) -> Self {
        Self {
            seams,
            links: OnceLock::new(),
            calls: Mutex::default(),
            firings: Arc::default(),
            inherited: Mutex::default(),
        }
    }

    /// Until then no other node is asked.
    pub fn connect(&self, links: Arc<dyn Links>) {
        self.links.get_or_init(|| links);
    }

    /// `None` if the node does not answer.
    async fn ask<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        node: NodeId,
        call: impl FnOnce(VolatileClient<PeerChannel>) -> F,
    ) -> Option<T> {
        let client = VolatileClient::new(self.links.get()?.channel(node)?);
        let answer = self.seams.timeout(ANSWER_WAIT, call(client)).await;
        Some(answer.ok()?.ok()?.into_inner())
    }
}

#[async_trait]
impl volatile_server::Volatile for Volatile {
    async fn note_firings(
        &self,
        request: Request<peer::NoteFiringsRequest>,
    ) -> Result<Response<peer::NoteFiringsResponse>, Status> {
        let noted = self.note(request.into_inner()).await;
        noted.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Response::new(peer::NoteFiringsResponse {}))
    }

    async fn list_firings(
        &self,
        request: Request<peer::ListFiringsRequest>,
    ) -> Result<Response<peer::ListFiringsResponse>, Status> {
        Ok(Response::new(self.page(request.into_inner()).await))
    }

    async fn count_calls(
        &self,
        _: Request<peer::CountCallsRequest>,
    ) -> Result<Response<peer::CountCallsResponse>, Status> {
        let calls = self.calls.lock().recent(self.seams.clock.monotonic());
        Ok(Response::new(peer::CountCallsResponse { calls }))
    }
}
