//! Both ends of a service on the peer port that has one unary method, and no generated code.

use std::convert::Infallible;
use std::task::{Context, Poll};

use engram_cluster::seams::BoxFuture;
use engram_cluster::transport::PeerChannel;
use futures::TryFutureExt as _;
use http::uri::PathAndQuery;
use tonic::body::Body;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

pub trait PeerMethod: Clone + Send + 'static {
    /// The name of the gRPC service.
    const SERVICE: &'static str;
    /// `/SERVICE/METHOD`
    const PATH: &'static str;
    type Request: prost::Message + Default + 'static;
    type Response: prost::Message + Default + 'static;

    fn answer(self, request: Self::Request) -> BoxFuture<Result<Self::Response, Status>>;
}

/// Returns `None` if the call fails. The caller sets the time limit.
pub async fn call_peer<M: PeerMethod>(
    channel: PeerChannel,
    request: M::Request,
) -> Option<M::Response> {
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.ok()?;
    let (path, codec) = (PathAndQuery::from_static(M::PATH), ProstCodec::default());
    let answer = client.unary(Request::new(request), path, codec).await;
    answer.ok().map(Response::into_inner)
}

#[derive(Clone)]
pub struct PeerService<M>(pub M);

impl<M: PeerMethod> tonic::server::NamedService for PeerService<M> {
    const NAME: &'static str = M::SERVICE;
}

impl<M: PeerMethod> tower::Service<http::Request<Body>> for PeerService<M> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let method = self.0.clone();
        Box::pin(async move {
            if request.uri().path() != M::PATH {
                return Ok(Status::unimplemented("").into_http());
            }
            let answer = tower::service_fn(move |request: Request<M::Request>| {
                let answer = method.clone().answer(request.into_inner());
                answer.map_ok(Response::new)
            });
            let mut server = tonic::server::Grpc::new(ProstCodec::default());
            Ok(server.unary(answer, request).await)
        })
    }
}
