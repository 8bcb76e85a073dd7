//! The services of `engram.v1` as tonic calls them: authorize, admit, carry out, answer. They are made from the
//! table of operations. What is expanded for each operation is kept short, because it is compiled for each.

use engram_cluster::routing::MESSAGE_BYTES_MAX;
use engram_proto::v1::*;
use futures::future::BoxFuture;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::api::base::access::{Principal, rules};
use crate::api::base::replies;
use crate::api::{Answers, Services, operations};

type Reply<T> = Result<Response<T>, Status>;

/// The body of a method, by the mode of its operation.
macro_rules! serve {
    (once, $services:ident, $request:ident, $handler:ident) => {{
        let (head, mut message) = split($request);
        let call = $services.rooms().begin(&head, rules::$handler(&message)).await?.enter(&mut message)?;
        let result = Box::pin($services.rooms().$handler(message, call.deadline())).await;
        call.finish(result).map(Response::new)
    }};
    (repeatable, $services:ident, $request:ident, $handler:ident $(, $check:path)?) => {{
        let (head, mut message) = split($request);
        let call = $services.rooms().begin(&head, rules::$handler(&message)).await?.enter(&mut message)?;
        let deadline = call.deadline();
        let attempt = || Box::pin($services.rooms().$handler(message.clone(), deadline));
        let result = $services.across_splits(attempt).await;
        call.finish(result$(.and_then($check))?).map(Response::new)
    }};
    (large, $services:ident, $request:ident, $handler:ident) => {
        serve!(repeatable, $services, $request, $handler, replies::bounded)
            .map(replies::with_size_hint)
    };
    (listing, $services:ident, $request:ident, $handler:ident) => {{
        let (head, mut message) = split($request);
        let call = $services.rooms().begin(&head, rules::$handler(&message)).await?.enter(&mut message)?;
        let viewer = Principal::of(&head);
        let result = Box::pin($services.rooms().$handler(message, call.deadline(), &viewer)).await;
        let reply = call.finish(result.and_then(replies::bounded))?;
        Ok(replies::with_size_hint(Response::new(reply)))
    }};
    (custom, $services:ident, $request:ident, $handler:ident) => {
        custom::$handler($services, $request).await
    };
}

/// The first name in the brackets is that of the method in its service.
macro_rules! method {
    ([$name:ident $($_handler:ident)?] $mode:ident $handler:ident($request:ty) -> $response:ty) => {
        // Not `async_trait`: under its lifetime bounds, rustc cannot reuse its proofs that futures are `Send`.
        fn $name<'s: 'f, 'f>(
            &'s self,
            request: Request<$request>,
        ) -> BoxFuture<'f, Reply<$response>> {
            fn boxed(
                services: &Services,
                request: Request<$request>,
            ) -> BoxFuture<'_, Reply<$response>> {
                Box::pin(async move { serve!($mode, services, request, $handler) })
            }
            boxed(self, request)
        }
    };
}

macro_rules! services {
    ($(
        $module:ident::{$service:ident, $server:ident} $(with $($limit:ident),+)? {$(
            $method:ident: $role:ident, $mode:ident $handler:ident $(for $rpc:ident)? ($it:tt: $request:ty)
                -> $response:ty $(as $stream:ident)? $(= $rule:expr)?;
        )*}
    )*) => {
        $(
            impl $module::$service for Services {$(
                $(type $stream = $response;)?

                method!([$($rpc)? $handler] $mode $handler($request) -> $response);
            )*}
        )*

        /// Services of the public API. Reflection lists them, and the health service reports on each.
        pub(crate) const API_SERVICES: &[&str] = &[$($module::SERVICE_NAME),*];

        /// Adds what clients call.
        #[must_use]
        pub fn client_services(routes: Routes, services: &Services) -> Routes {
            routes$(
                .add_service($module::$server::new(services.clone())$($(.$limit(MESSAGE_BYTES_MAX))+)?)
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
    use engram_client::{BACKUP_SNAPSHOT_HEADER, NEW_BACKUP_SNAPSHOT};
    use engram_cluster::transport::connections::Connection;

    use super::*;
    use crate::api::query::QueryReply;
    use crate::doors::grpc::results;

    pub async fn pipeline(
        services: &Services,
        request: Request<Streaming<Calls>>,
    ) -> Reply<Answers<CallAnswers>> {
        let principal = Principal::of(&request);
        let connection = request.extensions().get::<Connection>().cloned();
        let answers = services.pipeline_stream(request.into_inner(), principal, connection);
        Ok(Response::new(answers))
    }

    pub async fn spread(
        services: &Services,
        request: Request<SpreadRequest>,
    ) -> Reply<Answers<SpreadEvent>> {
        let response = serve!(repeatable, services, request, spread)?;
        Ok(response.map(|events| services.bounded_spread(events)))
    }

    pub async fn import(
        services: &Services,
        request: Request<Streaming<ImportBatch>>,
    ) -> Reply<Answers<ImportAck>> {
        let batches = services.authorized_batches(Principal::of(&request), request.into_inner());
        let acks = services.import_stream(batches);
        Ok(Response::new(replies::bounded_import(acks)))
    }

    pub async fn bulk_load(
        services: &Services,
        request: Request<Streaming<BulkLoadPart>>,
    ) -> Reply<Answers<BulkLoadProgress>> {
        let parts = services.authorized_parts(Principal::of(&request), request.into_inner());
        Ok(Response::new(services.bulk_load_stream(parts)))
    }

    pub async fn export(
        services: &Services,
        request: Request<ExportRequest>,
    ) -> Reply<Answers<ExportBatch>> {
        let (head, mut message) = split(request);
        let call = services
            .begin(&head, rules::export(&message))
            .await?
            .enter(&mut message)?;
        let header = head.metadata().get(engram_client::DANGLING_EDGES_HEADER);
        let with_dangling_edges = header.is_some_and(|value| value == "true");
        let pages = Box::pin(services.export(message, with_dangling_edges, call.deadline())).await;
        Ok(Response::new(replies::bounded_export(call.finish(pages)?)))
    }

    pub async fn back_up(
        services: &Services,
        request: Request<BackUpRequest>,
    ) -> Reply<Answers<BackUpEvent>> {
        let (head, mut message) = split(request);
        let call = services
            .begin(&head, rules::back_up(&message))
            .await?
            .enter(&mut message)?;
        let (rooms, deadline) = (services.rooms(), call.deadline());
        let header = head.metadata().get(BACKUP_SNAPSHOT_HEADER);
        let cut = header.map(|value| value.to_str().unwrap_or_default());
        if cut != Some(NEW_BACKUP_SNAPSHOT) {
            let events = Box::pin(rooms.back_up(message, cut, deadline)).await;
            return call.finish(events).map(Response::new);
        }
        let taken = Box::pin(rooms.cut_for_backup(&message.space, deadline)).await;
        let token = taken.clone().ok().flatten();
        let no_events: Answers<BackUpEvent> = Box::pin(futures::stream::empty());
        let mut response = Response::new(call.finish(taken.map(|_| no_events))?);
        if let Some(token) = token.and_then(|it| it.parse().ok()) {
            (response.metadata_mut()).insert(BACKUP_SNAPSHOT_HEADER, token);
        }
        Ok(response)
    }

    /// As `listing`, and the response carries the memory of its reply.
    pub async fn query(
        services: &Services,
        request: Request<QueryRequest>,
    ) -> Reply<QueryResponse> {
        let (head, mut message) = split(request);
        let call = services
            .begin(&head, rules::query(&message))
            .await?
            .enter(&mut message)?;
        let caller = Principal::of(&head);
        let result = Box::pin(services.query(message, None, call.deadlines(), &caller)).await;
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
        services.authorize(&viewer, need).await?;
        Ok(Response::new(services.list_spaces(&viewer)))
    }

    pub async fn status(
        services: &Services,
        request: Request<StatusRequest>,
    ) -> Reply<StatusResponse> {
        serve!(listing, services, request, cluster_status)
    }
}
