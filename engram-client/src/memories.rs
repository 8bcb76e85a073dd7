//! The calls on the memories of one space.

use engram_proto::v1;
use engram_proto::v1::call::Request as Asked;
use engram_proto::v1::call_answer::Answer as Answered;
use engram_types::planted;

use crate::call::{Call, Route, memories, send_read};
use crate::client::Client;
use crate::error::Error;

/// The memories of one space. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SpaceClient {
    pub(crate) client: Client,
    pub(crate) name: String,
}

/// A mutation: the request with the request id of each attempt filled in.
macro_rules! mutate {
    ($self:ident, $what:literal $(.$patience:ident())?, $id:expr, $request:ident, $asked:ident => $answered:ident) => {{
        let ticket = $self.client.ticket($what).await?;
        $request.space = $self.name.clone();
        let id = $id.clone();
        let route = Route::Memory {
            space: &$self.name,
            id: &id,
        };
        let answer = $self
            .client
            .short_call(Call::write($what, route)$(.$patience())?, |retried| {
                let mut request = $request.clone();
                request.request = Some(ticket.id(retried));
                Asked::$asked(request)
            })
            .await?;
        let Answered::$answered(answer) = answer else {
            return Err(Error::unfit($what));
        };
        if !planted!("session-forgets-own-writes") {
            $self.client.absorb(answer.token.as_ref());
        }
        Ok(answer)
    }};
}

impl SpaceClient {
    pub(crate) fn new(client: Client, name: String) -> Self {
        Self { client, name }
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    // ---- writes ---------------------------------------------------------------------------

    /// Stores a memory. One without an id gets a UUIDv7.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn remember(&self, memory: v1::Memory) -> Result<v1::RememberResponse, Error> {
        let memory = Some(memory);
        self.remember_with(v1::RememberRequest {
            memory,
            ..Default::default()
        })
        .await
    }

    /// Stores a memory with its out-edges, all or nothing, or under a version condition.
    ///
    /// # Errors
    /// See [`Error`]; among them `Conflict` when `expected_version` does not hold.
    pub async fn remember_with(
        &self,
        mut request: v1::RememberRequest,
    ) -> Result<v1::RememberResponse, Error> {
        let memory = request.memory.get_or_insert_default();
        if memory.id.is_empty() {
            memory.id = self.client.inner.source.new_uuid().to_string();
        }
        let id = memory.id.clone();
        mutate!(self, "remember", id, request, Remember => Remembered)
    }

    /// Removes a memory and its associations in both directions.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn forget(&self, id: &str) -> Result<v1::ForgetResponse, Error> {
        self.forget_with(v1::ForgetRequest {
            id: id.to_owned(),
            ..Default::default()
        })
        .await
    }

    /// Removes a memory under a version condition, or purges it.
    ///
    /// # Errors
    /// See [`Error`]. After an unknown outcome, call it again: that removes what is left.
    pub async fn forget_with(
        &self,
        mut request: v1::ForgetRequest,
    ) -> Result<v1::ForgetResponse, Error> {
        mutate!(self, "forget".large(), request.id, request, Forget => Forgotten)
    }

    /// Adds a contribution to an association.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn associate(
        &self,
        mut request: v1::AssociateRequest,
    ) -> Result<v1::EdgeChangeResponse, Error> {
        mutate!(
            self,
            "associate",
            source(&request.edge),
            request,
            Associate => Changed
        )
    }

    /// Adds a contribution of weight 1 and the given confidence.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn strengthen(
        &self,
        mut request: v1::StrengthenRequest,
    ) -> Result<v1::EdgeChangeResponse, Error> {
        mutate!(
            self,
            "strengthen",
            source(&request.edge),
            request,
            Strengthen => Changed
        )
    }

    /// Removes an association as it is known to the node that answers.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn dissociate(
        &self,
        mut request: v1::DissociateRequest,
    ) -> Result<v1::EdgeChangeResponse, Error> {
        mutate!(
            self,
            "dissociate",
            source(&request.edge),
            request,
            Dissociate => Changed
        )
    }

    // ---- reads ----------------------------------------------------------------------------

    /// The memory, or none.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get(&self, id: &str) -> Result<Option<v1::Memory>, Error> {
        let ids = vec![id.to_owned()];
        let answer = self
            .get_with(v1::GetRequest {
                ids,
                ..Default::default()
            })
            .await?;
        Ok(answer.memories.into_iter().next())
    }

    /// Several memories, at a chosen consistency.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_with(&self, mut request: v1::GetRequest) -> Result<v1::GetResponse, Error> {
        if self.client.inner.source.direct().is_some() {
            return send_read!(
                self,
                request,
                Call::read("get", Route::Space(&self.name)),
                memories.get
            );
        }
        request.space.clone_from(&self.name);
        request.token = self.session_for(request.token, request.consistency);
        let route = match request.ids.as_slice() {
            [id] => Route::Memory {
                space: &self.name,
                id,
            },
            _ => Route::Space(&self.name),
        };
        let answer = self
            .client
            .short_call(Call::read("get", route), |_| Asked::Get(request.clone()))
            .await?;
        let Answered::Got(answer) = answer else {
            return Err(Error::protocol("the response to get has the wrong type"));
        };
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }

    /// The associations of a memory, strongest first.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn neighbors(
        &self,
        mut request: v1::NeighborsRequest,
    ) -> Result<v1::NeighborsResponse, Error> {
        use v1::neighbors_request::Direction;
        // Out-edges live with the memory; in-edges with their sources, anywhere.
        let route = match request.direction() {
            Direction::Unspecified | Direction::Out => Route::Memory {
                space: &self.name,
                id: &request.id,
            },
            Direction::In | Direction::Both => Route::Space(&self.name),
        };
        let call = Call::read("neighbors", route);
        send_read!(self, request, call, memories.neighbors)
    }

    /// The memories within some hops of others; without a number of hops, their component.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn neighborhood(
        &self,
        mut request: v1::NeighborhoodRequest,
    ) -> Result<v1::NeighborhoodResponse, Error> {
        let call = Call::read("neighborhood", Route::Space(&self.name)).large();
        send_read!(self, request, call, memories.neighborhood)
    }

    /// The shortest or the strongest path between two memories.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn find_path(
        &self,
        mut request: v1::FindPathRequest,
    ) -> Result<v1::FindPathResponse, Error> {
        let call = Call::read("find_path", Route::Space(&self.name)).large();
        send_read!(self, request, call, memories.find_path)
    }

    /// The memories nearest to a vector or to another memory.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn recall(
        &self,
        mut request: v1::RecallRequest,
    ) -> Result<v1::RecallResponse, Error> {
        let call = Call::read("recall", Route::Space(&self.name)).large();
        send_read!(self, request, call, memories.recall)
    }

    /// The token to send: the caller's own, else the session's with reads of session consistency.
    pub(crate) fn session_for(
        &self,
        own: Option<v1::SessionToken>,
        consistency: i32,
    ) -> Option<v1::SessionToken> {
        let session = consistency == i32::from(v1::Consistency::Session);
        own.or_else(|| session.then(|| self.client.session_token()).flatten())
    }
}

/// Edges live in the partition of their source.
fn source(edge: &Option<v1::EdgeRef>) -> String {
    edge.as_ref()
        .map(|edge| edge.from.clone())
        .unwrap_or_default()
}
