//! The services of `engram.v1` as tonic calls them: authorize, admit, carry out, answer. They are made from the
//! table of operations. What is expanded for each operation is kept short, because it is compiled for each.

use std::sync::Arc;

use engram_api::base::access::{Principal, rules};
use engram_api::base::replies;
use engram_api::operations::handlers;
use engram_api::{Answers, operations};
use engram_cluster::routing::MESSAGE_BYTES_MAX;
use engram_proto::v1::*;
use futures::future::BoxFuture;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::services::Services;

type Reply<T> = Result<Response<T>, Status>;

/// The future of a handler.
macro_rules! handle {
    ($services:ident.query.$handler:ident($($argument:expr),*)) => {
        Box::pin($services.query.$handler($($argument),*))
    };
    ($services:ident.$room:ident.$handler:ident($($argument:expr),*)) => {
        handlers::$handler(&$services.$room, $($argument),*)
    };
}

/// The body of a method, by the mode of its operation.
macro_rules! serve {
    (once, $services:ident, $request:ident, $room:ident.$handler:ident) => {{
        let (head, mut message) = split($request);
        let call = $services.base.begin(&head, rules::$handler(&message)).await?.enter(&mut message)?;
        let result = handle!($services.$room.$handler(message, call.deadline())).await;
        call.finish(result).map(Response::new)
    }};
    (repeatable, $services:ident, $request:ident, $room:ident.$handler:ident $(, $check:path)?) => {{
        let (head, mut message) = split($request);
        let call = $services.base.begin(&head, rules::$handler(&message)).await?.enter(&mut message)?;
        let deadline = call.deadline();
        let attempt = || handle!($services.$room.$handler(message.clone(), deadline));
        let result = $services.base.across_splits(attempt).await;
        call.finish(result$(.and_then($check))?).map(Response::new)
    }};
    (large, $services:ident, $request:ident, $room:ident.$handler:ident) => {
        serve!(repeatable, $services, $request, $room.$handler, replies::bounded)
            .map(replies::with_size_hint)
    };
    (listing, $services:ident, $request:ident, $room:ident.$handler:ident) => {{
        let (head, mut message) = split($request);
        let call = $services.base.begin(&head, rules::$handler(&message)).await?.enter(&mut message)?;
        let viewer = Principal::of(&head);
        let result = handle!($services.$room.$handler(message, call.deadline(), &viewer)).await;
        let reply = call.finish(result.and_then(replies::bounded))?;
        Ok(replies::with_size_hint(Response::new(reply)))
    }};
    (custom, $services:ident, $request:ident, $room:ident.$handler:ident) => {
        custom::$handler($services, $request).await
    };
}

/// The first name in the brackets is that of the method in its service.
macro_rules! method {
    ([$name:ident $($_handler:ident)?] $mode:ident $room:ident.$handler:ident($request:ty) -> $response:ty) => {
        // Not `async_trait`: under its lifetime bounds, rustc cannot reuse its proofs that futures are `Send`.
        fn $name<'s: 'f, 'f>(
            &'s self,
            request: Request<$request>,
        ) -> BoxFuture<'f, Reply<$response>> {
            fn boxed(
                services: &Services,
                request: Request<$request>,
            ) -> BoxFuture<'_, Reply<$response>> {
                Box::pin(async move { serve!($mode, services, request, $room.$handler) })
            }
            boxed(self, request)
        }
    };
}

macro_rules! services {
    ($(
        $module:ident::{$service:ident, $server:ident} $(with $($limit:ident),+)? {$(
            $method:ident: $role:ident, $mode:ident $room:ident.$handler:ident $(for $rpc:ident)? ($it:tt: $request:ty)
                -> $response:ty $(as $stream:ident)? $(= $rule:expr)?;
        )*}
    )*) => {
        $(
            impl $module::$service for Services {$(
                $(type $stream = $response;)?

                method!([$($rpc)? $handler] $mode $room.$handler($request) -> $response);
            )*}
        )*

        /// Services of the public API. Reflection lists them, and the health service reports on each.
        pub(crate) const API_SERVICES: &[&str] = &[$($module::SERVICE_NAME),*];

        /// Adds what clients call.
        #[must_use]
        pub fn client_services(routes: Routes, services: &Arc<Services>) -> Routes {
            routes$(
                .add_service($module::$server::from_arc(services.clone())$($(.$limit(MESSAGE_BYTES_MAX))+)?)
            )*
        }
    };
}

operations!(services);

fn split<T>(request: Request<T>) -> (Request<()>, T) {
    let (metadata, extensions, message) = request.into_parts();
    (Request::from_parts(metadata, extensions, ()), message)
}

/// The operations that no mode fits. Each authorizes its request, or every message of its stream.
mod custom {
    use engram_cluster::transport::connections::Connection;

    use super::*;
    use crate::doors::grpc::pipeline::Pipeline;
    use crate::doors::grpc::results;
    use engram_query::QueryReply;

    pub async fn pipeline(
        services: &Services,
        request: Request<Streaming<Calls>>,
    ) -> Reply<Answers<CallAnswers>> {
        let principal = Principal::of(&request);
        let connection = request.extensions().get::<Connection>().cloned();
        let answers = Pipeline::stream(services, request.into_inner(), principal, connection);
        Ok(Response::new(answers))
    }

    pub async fn spread(
        services: &Services,
        request: Request<SpreadRequest>,
    ) -> Reply<Answers<SpreadEvent>> {
        let response = serve!(repeatable, services, request, graph.spread)?;
        Ok(response.map(|events| services.base.bounded_spread(events)))
    }

    pub async fn import(
        services: &Services,
        request: Request<Streaming<ImportBatch>>,
    ) -> Reply<Answers<ImportAck>> {
        let batches = services
            .base
            .authorized_batches(Principal::of(&request), request.into_inner());
        let acks = services.memories.import_stream(batches);
        Ok(Response::new(replies::bounded_import(acks)))
    }

    pub async fn export(
        services: &Services,
        request: Request<ExportRequest>,
    ) -> Reply<Answers<ExportBatch>> {
        let (head, mut message) = split(request);
        let call = services
            .base
            .begin(&head, rules::export(&message))
            .await?
            .enter(&mut message)?;
        let header = head.metadata().get(engram_client::DANGLING_EDGES_HEADER);
        let with_dangling_edges = header.is_some_and(|value| value == "true");
        let pages = services
            .memories
            .export(message, with_dangling_edges, call.deadline())
            .await;
        Ok(Response::new(replies::bounded_export(call.finish(pages)?)))
    }

    /// As `listing`, and the response carries the memory of its reply.
    pub async fn query(
        services: &Services,
        request: Request<QueryRequest>,
    ) -> Reply<QueryResponse> {
        let (head, mut message) = split(request);
        let call = services
            .base
            .begin(&head, rules::query(&message))
            .await?
            .enter(&mut message)?;
        let caller = Principal::of(&head);
        let result = Box::pin(
            services
                .query
                .query(message, None, call.deadlines(), &caller),
        )
        .await;
        let reply: QueryReply = call.end(result)?;
        let mut response = replies::with_size_hint(Response::new(reply.message));
        if let Some(memory) = reply.memory {
            response.extensions_mut().insert(memory);
        }
        Ok(response)
    }

    pub async fn stream_query(
        services: &Services,
        request: Request<QueryRequest>,
    ) -> Reply<Answers<QueryResponse>> {
        let (head, message) = split(request);
        let messages = results::stream_query(services, head, message).await?;
        Ok(Response::new(messages))
    }

    pub async fn list_spaces(
        services: &Services,
        request: Request<ListSpacesRequest>,
    ) -> Reply<ListSpacesResponse> {
        let viewer = Principal::of(&request);
        let need = rules::list_spaces(request.get_ref());
        services.base.authorize(&viewer, need).await?;
        Ok(Response::new(services.admin.list_spaces(&viewer)))
    }

    pub async fn status(
        services: &Services,
        request: Request<StatusRequest>,
    ) -> Reply<StatusResponse> {
        serve!(listing, services, request, admin.cluster_status)
    }
}
