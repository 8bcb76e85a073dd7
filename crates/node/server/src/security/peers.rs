//! Only nodes of this cluster on the peer port: the layer in front of the peer services.
//!
//! The cluster's CA also signs the certificates of clients, so the handshake also asks for the name that only nodes
//! have ([`is_node`]). And two clusters may share a CA, or have none: so each request also names its cluster, but for
//! those of a node that is in none yet.

use std::sync::Arc;
use std::task::{Context, Poll};

use engram_cluster::transport::{CLUSTER_HEADER, cluster_text};
use futures::future::{Either, Ready, ready};
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

use super::tls::PEER_NAME;

/// The requests of a node that is in no cluster yet. The handler of `Join` looks at the cluster itself.
const STRANGERS_PATHS: [&str; 2] = [
    "/engram.peer.v1.Control/Join",
    "/engram.peer.v1.Bootstrap/Canvass",
];

/// Admits requests that name this cluster.
#[derive(Clone, Debug)]
pub struct PeerGuard {
    cluster: Arc<str>,
}

impl PeerGuard {
    #[must_use]
    pub fn new(cluster: [u8; 16]) -> Self {
        Self {
            cluster: cluster_text(cluster).into(),
        }
    }

    fn check<B>(&self, request: &http::Request<B>) -> Result<(), Status> {
        let named = request.headers().get(CLUSTER_HEADER);
        let ours = named.is_some_and(|cluster| cluster.as_bytes() == self.cluster.as_bytes());
        if ours || STRANGERS_PATHS.contains(&request.uri().path()) {
            return Ok(());
        }
        metrics::counter!("engram_peer_requests_of_other_clusters_total").increment(1);
        Err(Status::failed_precondition(format!(
            "this node belongs to cluster {}, the request to another one",
            self.cluster
        )))
    }
}

/// Whether a certificate, whose signature TLS has checked, is a node's.
pub(super) fn is_node(certificate: &CertificateDer<'_>) -> bool {
    let Ok(name) = ServerName::try_from(PEER_NAME) else {
        return false;
    };
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|parsed| verify_server_name(&parsed, &name).is_ok())
}

impl<S> Layer<S> for PeerGuard {
    type Service = Guarded<S>;

    fn layer(&self, inner: S) -> Guarded<S> {
        Guarded {
            guard: self.clone(),
            inner,
        }
    }
}

/// A service behind a [`PeerGuard`].
#[derive(Clone, Debug)]
pub struct Guarded<S> {
    guard: PeerGuard,
    inner: S,
}

impl<S, B> Service<http::Request<B>> for Guarded<S>
where
    S: Service<http::Request<B>, Response = http::Response<Body>>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        match self.guard.check(&request) {
            Ok(()) => Either::Left(self.inner.call(request)),
            Err(refusal) => Either::Right(ready(Ok(refusal.into_http()))),
        }
    }
}
