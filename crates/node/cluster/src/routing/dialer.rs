//! Forwarding over gRPC: the caller's side of `engram.peer.v1.Forward`.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use engram_core::types::NodeId;
use engram_proto::peer::forward_client::ForwardClient;
use engram_proto::peer::{
    AcceptLocalRequest, AcceptLocalResponse, BackUpPageQuery, CompareQuery, ConfirmRequest,
    ConfirmResponse, Expiry, ExportQuery, HistoryQuery, ProposeRequest, ProposeResponse,
    ReadRequest, ReadResponse, call, call_answer,
};
use tonic::{Code, Response, Status};

use super::MESSAGE_BYTES_MAX;
use super::ports::{LinkError, Links, Remote};
use super::wire::Ask as _;
use crate::liveness::{Clocks, expiry};
use crate::seams::Seams;
use crate::telemetry::{self, Step};
use crate::transport::PeerChannel;

/// How much longer than the receiver the caller waits, so that the receiver's own answer that
/// its time is up arrives.
const GRACE: Duration = Duration::from_millis(100);

/// Calls other nodes over the shared connections.
pub struct Dialer {
    seams: Seams,
    links: Arc<dyn Links>,
    clocks: Arc<dyn Clocks>,
}

impl Dialer {
    #[must_use]
    pub fn new(seams: Seams, links: Arc<dyn Links>, clocks: Arc<dyn Clocks>) -> Self {
        Self {
            seams,
            links,
            clocks,
        }
    }

    fn client(&self, node: NodeId) -> Result<ForwardClient<PeerChannel>, LinkError> {
        if self.links.is_unreachable(node) {
            let reason = "it answers no heartbeats".into();
            return Err(LinkError::NotSent { node, reason });
        }
        let channel = self.links.channel(node).ok_or_else(|| LinkError::NotSent {
            node,
            reason: "its address is not known".into(),
        })?;
        Ok(ForwardClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// `None` if the request needs a gRPC call of its own.
    async fn on_stream(
        &self,
        node: NodeId,
        request: call::Request,
    ) -> Option<Result<call_answer::Response, Status>> {
        self.links.calls(node)?.call(request).await
    }

    fn expiry(&self, node: NodeId, wait: Duration) -> Result<Option<Expiry>, LinkError> {
        expiry(&*self.clocks, node, wait).map_err(|error| LinkError::NotSent {
            node,
            reason: error.to_string(),
        })
    }

    async fn answer<T>(
        &self,
        node: NodeId,
        wait: Duration,
        call: impl Future<Output = Result<Response<T>, Status>> + Send,
    ) -> Result<T, LinkError> {
        metrics::counter!("engram_forwards_total").increment(1);
        let mut step = telemetry::step(Step::Forward(node));
        let call = Box::pin(step.scope(call));
        match self.seams.timeout(wait + GRACE, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => {
                step.fail(status.code());
                Err(link_error(node, &status))
            }
            Err(timed_out) => {
                step.fail(Code::DeadlineExceeded);
                let reason = timed_out.to_string();
                Err(LinkError::Lost { node, reason })
            }
        }
    }
}

/// Whether its answer may be a page of many megabytes, behind which other answers should not wait.
fn is_bulk(request: &ReadRequest) -> bool {
    matches!(
        request.name.as_str(),
        ExportQuery::NAME | BackUpPageQuery::NAME | HistoryQuery::NAME | CompareQuery::NAME
    )
}

fn unfit_answer() -> Status {
    Status::internal("its response is of another method")
}

/// A connection that was never made has carried nothing, and the peer port's guard lets nothing
/// through that it refuses; the services themselves refuse in their answers.
pub fn link_error(node: NodeId, status: &Status) -> LinkError {
    let reason = status.message().to_owned();
    if matches!(
        status.code(),
        Code::FailedPrecondition | Code::PermissionDenied
    ) {
        return LinkError::NotSent { node, reason };
    }
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return LinkError::NotSent { node, reason };
        }
        source = error.source();
    }
    LinkError::Lost { node, reason }
}

#[async_trait]
impl Remote for Dialer {
    fn is_unreachable(&self, node: NodeId) -> bool {
        self.links.is_unreachable(node)
    }

    async fn propose(
        &self,
        node: NodeId,
        mut request: ProposeRequest,
        wait: Duration,
    ) -> Result<ProposeResponse, LinkError> {
        request.expires = self.expiry(node, wait)?;
        let mut client = self.client(node)?;
        self.answer(node, wait, client.propose(request)).await
    }

    async fn read(
        &self,
        node: NodeId,
        request: ReadRequest,
        wait: Duration,
    ) -> Result<ReadResponse, LinkError> {
        let mut client = self.client(node)?;
        let asked = async {
            if !is_bulk(&request) {
                let streamed = call::Request::Read(Box::new(request.clone()));
                match self.on_stream(node, streamed).await.transpose()? {
                    Some(call_answer::Response::Read(it)) => return Ok(Response::new(*it)),
                    Some(_) => return Err(unfit_answer()),
                    None => {}
                }
            }
            client.read(request).await
        };
        self.answer(node, wait, asked).await
    }

    fn notify(&self, node: NodeId, request: ReadRequest) -> bool {
        let request = call::Request::Read(Box::new(request));
        let is_sent = (self.links.calls(node)).is_some_and(|it| it.notify(request));
        metrics::counter!("engram_forwards_total").increment(is_sent.into());
        is_sent
    }

    async fn confirm(
        &self,
        node: NodeId,
        request: ConfirmRequest,
        wait: Duration,
    ) -> Result<ConfirmResponse, LinkError> {
        let mut client = self.client(node)?;
        let asked = async {
            let streamed = call::Request::Confirm(request.clone());
            match self.on_stream(node, streamed).await.transpose()? {
                Some(call_answer::Response::Confirm(it)) => return Ok(Response::new(it)),
                Some(_) => return Err(unfit_answer()),
                None => {}
            }
            client.confirm(request).await
        };
        self.answer(node, wait, asked).await
    }

    async fn accept_local(
        &self,
        node: NodeId,
        mut request: AcceptLocalRequest,
        wait: Duration,
    ) -> Result<AcceptLocalResponse, LinkError> {
        request.expires = self.expiry(node, wait)?;
        let mut client = self.client(node)?;
        self.answer(node, wait, client.accept_local(request)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::liveness::TimeUnknown;
    use crate::routing::fakes::{NoClocks, NoLinks, system_seams};

    #[tokio::test]
    async fn no_change_is_sent_to_a_node_whose_time_is_unknown() {
        let dialer = Dialer::new(system_seams(), Arc::new(NoLinks), Arc::new(NoClocks));
        let (node, wait) = (NodeId(2), Duration::from_secs(1));
        let proposed = dialer.propose(node, ProposeRequest::default(), wait).await;
        let accepted = dialer.accept_local(node, AcceptLocalRequest::default(), wait);
        for error in [proposed.unwrap_err(), accepted.await.unwrap_err()] {
            let LinkError::NotSent { reason, .. } = error else {
                panic!("it may have been sent: {error}");
            };
            assert_eq!(reason, TimeUnknown.to_string());
        }
    }
}
