//! The door of local mode: reads from this process run on the caller's task, and are never encoded.
//!
//! Each is authenticated, authorized, admitted and observed as at the client port. Together they count as one connection.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::admission::parse_timeout;
use engram_client::{AnyMessage, Direct};
use engram_cluster::config::Config;
use engram_cluster::telemetry::Observation;
use engram_proto::v1::contents_server::Contents;
use engram_proto::v1::conversations_server::Conversations;
use engram_proto::v1::cypher_server::Cypher;
use engram_proto::v1::lookup_server::Lookup;
use engram_proto::v1::memories_server::Memories;
use engram_proto::v1::text_server::Text;
use futures::future::BoxFuture;
use prost::Message;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use crate::services::Services;

pub(crate) struct DirectDoor {
    services: Arc<Services>,
    places: Semaphore,
    timeout: Duration,
    /// Cancelled when calls in flight are given up.
    serving: CancellationToken,
    /// Each call holds it, so that a stopping node waits.
    running: mpsc::WeakSender<()>,
}

type Handler<Q, R> =
    for<'a> fn(&'a Services, Request<Q>) -> BoxFuture<'a, Result<Response<R>, Status>>;

impl DirectDoor {
    pub fn new(
        services: &Arc<Services>,
        config: &Config,
        serving: CancellationToken,
        running: mpsc::WeakSender<()>,
    ) -> Self {
        Self {
            services: services.clone(),
            places: Semaphore::new(config.limits.requests_per_connection_max as usize),
            timeout: config.limits.request_timeout,
            serving,
            running,
        }
    }

    /// Gives the request its caller, and a deadline within the node's limit.
    async fn prepare(&self, path: &str, head: &mut Request<()>) -> Result<(), Status> {
        let given = head.metadata().get("grpc-timeout");
        if given.and_then(|it| parse_timeout(it.to_str().ok()?)) > Some(self.timeout) {
            head.set_timeout(self.timeout);
        }
        let headers = head.metadata().as_ref();
        let principal = self.services.base.authenticate(path, headers, None).await?;
        head.extensions_mut().insert(principal);
        Ok(())
    }

    async fn answer<Q: Message, R: Message + Any>(
        &self,
        (path, handler): (&'static str, Handler<Q, R>),
        mut head: Request<()>,
        message: Q,
    ) -> Result<AnyMessage, Status> {
        self.prepare(path, &mut head).await?;
        let mut observation = self
            .services
            .base
            .telemetry()
            .observe_client(&path[1..], None);
        if let Some(observation) = &observation {
            observation.call.request_bytes.add(message.encoded_len());
        }
        let answering = handler(&self.services, head.map(|()| message));
        let answer = Observation::scope(observation.as_ref(), answering).await;
        if let Some(observation) = &mut observation {
            let bytes = answer.as_ref().map_or(0, |it| it.get_ref().encoded_len());
            observation.call.reply_bytes.add(bytes);
            observation.status = answer
                .as_ref()
                .map_or_else(Status::code, |_| tonic::Code::Ok);
        }
        Ok(Box::new(answer?.into_inner()))
    }

    fn dispatch(
        &self,
        head: Request<()>,
        mut message: AnyMessage,
    ) -> BoxFuture<'_, Result<AnyMessage, Status>> {
        macro_rules! reads {
            ($($service:ident::$handler:ident: $method:ident($request:ident);)*) => {$(
                message = match message.downcast::<engram_proto::v1::$request>() {
                    Ok(message) => {
                        let path = concat!("/engram.v1.", stringify!($service), "/", stringify!($method));
                        return Box::pin(self.answer((path, |it, request| $service::$handler(it, request)), head, *message));
                    }
                    Err(other) => other,
                };
            )*};
        }
        reads! {
            Memories::recall: Recall(RecallRequest);
            Memories::get: Get(GetRequest);
            Memories::neighbors: Neighbors(NeighborsRequest);
            Memories::neighborhood: Neighborhood(NeighborhoodRequest);
            Memories::find_path: FindPath(FindPathRequest);
            Text::search: Search(SearchRequest);
            Text::context: Context(ContextRequest);
            Conversations::list_messages: ListMessages(ListMessagesRequest);
            Contents::list_scopes: ListScopes(ListScopesRequest);
            Contents::list_documents: ListDocuments(ListDocumentsRequest);
            Contents::list_sessions: ListSessions(ListSessionsRequest);
            Contents::read_session: ReadSession(ReadSessionRequest);
            Lookup::list: List(ListRequest);
            Lookup::count: Count(CountRequest);
            Lookup::reaches: Reaches(ReachesRequest);
            Cypher::query: Query(QueryRequest);
        }
        drop(message);
        Box::pin(async { Err(Status::unimplemented("this call needs a connection")) })
    }
}

impl Direct for DirectDoor {
    fn read(
        &self,
        head: Request<()>,
        message: AnyMessage,
    ) -> BoxFuture<'_, Result<AnyMessage, Status>> {
        Box::pin(async move {
            let stopping = || Status::unavailable("the node is shutting down");
            // This also makes a task yield now and then whose calls never wait.
            let _place = self.places.acquire().await;
            let running =
                (self.running.upgrade()).filter(|_| !self.services.base.stops().is_cancelled());
            let _running = running.ok_or_else(stopping)?;
            let answer = self
                .serving
                .run_until_cancelled(self.dispatch(head, message))
                .await;
            answer.ok_or_else(stopping)?
        })
    }
}
