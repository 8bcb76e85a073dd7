//! The client itself: what it shares between calls, and the calls on spaces and the cluster.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use engram_proto::v1;
use tonic::metadata::{Ascii, MetadataValue};

use crate::builder::ClientBuilder;
use crate::call::{Call, Patience, Route, cluster, send, spaces};
use crate::contact::LatestContact;
use crate::error::{Error, Outcome};
use crate::machine::{self, Source};
use crate::memories::SpaceClient;
use crate::pipeline::Pipelines;
use crate::pool::Pool;
use crate::requests::{RequestIds, Ticket};
use crate::retry::Budget;
use crate::routing::Routes;
use crate::session::Session;

/// Least deadline for creating a space with an embedder, whose model may have to be downloaded.
const MODEL_DEADLINE: Duration = Duration::from_secs(30 * 60);

/// A connection to a cluster. Cheap to clone; clones share connections, request ids and map.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    pub(crate) settings: Settings,
    pub(crate) scope: Option<Arc<str>>,
}

/// What all clones share.
pub(crate) struct Inner {
    pub(crate) source: Source,
    pub(crate) pool: Pool,
    pub(crate) pipelines: Pipelines,
    pub(crate) authorization: Option<MetadataValue<Ascii>>,
    /// The run of the restore whose steps all calls are.
    pub(crate) restore_run: OnceLock<u64>,
    pub(crate) ids: Arc<RequestIds>,
    pub(crate) routes: Routes,
    pub(crate) budget: Budget,
    pub(crate) contact: LatestContact,
    pub(crate) session: Option<Session>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) deadline: Duration,
    /// Of Cypher statements. It has a longer default.
    pub(crate) query_deadline: Duration,
    pub(crate) attempt: Duration,
    pub(crate) routing: bool,
    pub(crate) pipelined: bool,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

impl Client {
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    pub(crate) fn new(inner: Arc<Inner>, settings: Settings) -> Self {
        Self {
            inner,
            settings,
            scope: None,
        }
    }

    /// The same client with another deadline per call.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        let settings = Settings {
            deadline,
            query_deadline: deadline,
            ..self.settings
        };
        Self {
            settings,
            ..self.clone()
        }
    }

    /// The memories of one space. Says nothing on the network.
    #[must_use]
    pub fn space(&self, name: impl Into<String>) -> SpaceClient {
        SpaceClient::new(self.clone(), self.scoped(name.into()))
    }

    /// Positions in the logs of all that this client has read and written; none when it was built
    /// without a session.
    #[must_use]
    pub fn session_token(&self) -> Option<v1::SessionToken> {
        self.inner.session.as_ref().map(Session::token)
    }

    /// Goes on with what another client has read and written, given its token: reads of session
    /// consistency then show that, too. Says nothing to a client that was built without a session.
    pub fn absorb(&self, token: Option<&v1::SessionToken>) {
        if let (Some(session), Some(token)) = (&self.inner.session, token) {
            session.merge(token);
        }
    }

    /// The id of the next request. Waits while too many are unanswered.
    pub(crate) async fn ticket(&self, what: &str) -> Result<Ticket, Error> {
        let limit = self.settings.deadline;
        let ticket = machine::within(limit, self.inner.ids.issue()).await;
        ticket.ok_or_else(|| Error {
            outcome: Outcome::NotApplied,
            ..Error::timed_out(what, limit)
        })
    }

    // ---- spaces ---------------------------------------------------------------------------

    /// Creates a space. Repeated after an unknown outcome only with `if_not_exists`. With an
    /// embedder, it waits up to 30 minutes for the first download of the model.
    ///
    /// # Errors
    /// See [`Error`]; among them `AlreadyExists` when the name is taken.
    pub async fn create_space(&self, request: v1::CreateSpaceRequest) -> Result<v1::Space, Error> {
        let mut call = match request.if_not_exists {
            true => Call::write("create space", Route::Any),
            false => Call::once("create space", Route::Any),
        };
        let mut deadline = self.settings.deadline;
        if !request.embedder.is_empty() {
            // A cluster that does not answer is still reported within the usual deadline.
            self.list_spaces().await?;
            deadline = deadline.max(MODEL_DEADLINE);
            call.patience = Patience::All;
        }
        let client = self.with_deadline(deadline);
        send!(client, request, call, spaces.create_space).await
    }

    /// # Errors
    /// See [`Error`].
    pub async fn list_spaces(&self) -> Result<Vec<v1::Space>, Error> {
        let call = Call::read("list spaces", Route::Any);
        let request = v1::ListSpacesRequest {};
        let answer = send!(self, request, call, spaces.list_spaces).await?;
        Ok(answer.spaces)
    }

    /// # Errors
    /// See [`Error`].
    pub async fn describe_space(&self, name: &str) -> Result<v1::DescribeSpaceResponse, Error> {
        let request = v1::DescribeSpaceRequest {
            name: self.scoped(name.to_owned()),
        };
        let call = Call::read("describe space", Route::Any);
        send!(self, request, call, spaces.describe_space).await
    }

    /// Drops a space with all that it holds. Not repeated after an unknown outcome, since a space
    /// of that name may have been made anew.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn drop_space(&self, name: &str) -> Result<(), Error> {
        let request = v1::DropSpaceRequest {
            name: self.scoped(name.to_owned()),
        };
        let call = Call::once("drop space", Route::Any);
        send!(self, request, call, spaces.drop_space).await?;
        self.inner.routes.forget(name);
        Ok(())
    }

    // ---- cluster --------------------------------------------------------------------------

    /// # Errors
    /// See [`Error`].
    pub async fn status(&self) -> Result<v1::StatusResponse, Error> {
        let call = Call::read("cluster status", Route::Any);
        let request = v1::StatusRequest {};
        send!(self, request, call, cluster.status).await
    }

    /// # Errors
    /// See [`Error`].
    pub async fn nodes(&self) -> Result<Vec<v1::Node>, Error> {
        let call = Call::read("list nodes", Route::Any);
        let request = v1::ListNodesRequest {};
        let answer = send!(self, request, call, cluster.list_nodes).await?;
        self.inner
            .pool
            .learn(answer.nodes.iter().map(|node| node.client_address.clone()));
        Ok(answer.nodes)
    }

    /// The partitions of a space, or of all spaces.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn partitions(&self, space: Option<&str>) -> Result<Vec<v1::Partition>, Error> {
        let request = v1::ListPartitionsRequest {
            space: space.unwrap_or_default().to_owned(),
        };
        let call = Call::read("list partitions", Route::Any);
        let answer = send!(self, request, call, cluster.list_partitions).await?;
        Ok(answer.partitions)
    }

    /// Changes of associations that came too late to be decided: the newest of each partition, up
    /// to `limit` (0: 100).
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn conflicts(
        &self,
        space: &str,
        limit: u32,
    ) -> Result<v1::ListConflictsResponse, Error> {
        let request = v1::ListConflictsRequest {
            space: space.to_owned(),
            limit,
        };
        let call = Call::read("list conflicts", Route::Any);
        send!(self, request, call, cluster.list_conflicts).await
    }

    /// Compares the digests of every replica, per partition at one sequence. `deep` also
    /// recomputes the digests of records from disk.
    ///
    /// # Errors
    /// See [`Error`]. Unequal replicas are an answer and not an error.
    pub async fn verify(&self, space: &str, deep: bool) -> Result<v1::VerifyResponse, Error> {
        let request = v1::VerifyRequest {
            space: space.to_owned(),
            deep,
        };
        let call = Call::waiting("verify", Route::Any);
        send!(self, request, call, cluster.verify).await
    }
}
