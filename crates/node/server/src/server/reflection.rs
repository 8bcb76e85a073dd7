//! gRPC reflection. Its services decode every message type of the API, so they are made at their first call and not at
//! each start of a node or a local command.

use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};

use tonic::server::NamedService;
use tonic::service::Routes;
use tonic_reflection::pb::{v1, v1alpha};
use tonic_reflection::server::Builder;
use tower::Service;

use crate::doors::grpc::API_SERVICES;

/// The standard services that reflection lists as well.
const STANDARD_SERVICES: [&str; 3] = [
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
];

pub(super) fn routes() -> Routes {
    const VALID: &str = "the build writes valid descriptors";
    Routes::new(Lazy::new(|| builder().build_v1().expect(VALID)))
        .add_service(Lazy::new(|| builder().build_v1alpha().expect(VALID)))
}

fn builder() -> Builder<'static> {
    let builder = Builder::configure()
        .register_encoded_file_descriptor_set(engram_proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(v1alpha::FILE_DESCRIPTOR_SET);
    let services = API_SERVICES.iter().copied().chain(STANDARD_SERVICES);
    services.fold(builder, Builder::with_service_name)
}

/// A generated server, which is always ready.
#[derive(Clone)]
struct Lazy<S>(Arc<LazyLock<S>>);

impl<S> Lazy<S> {
    fn new(make: fn() -> S) -> Self {
        Self(Arc::new(LazyLock::new(make)))
    }
}

impl<S: NamedService> NamedService for Lazy<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Q> + Clone, Q> Service<Q> for Lazy<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Q) -> S::Future {
        S::clone(&self.0).call(request)
    }
}
