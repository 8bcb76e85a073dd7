//! Searches that know time and relevance, and versions of a fact.

use engram_proto::v1;
use engram_proto::v1::retrieval_client::RetrievalClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send, send_read};
use crate::error::Error;
use crate::memories::SpaceClient;

fn retrieval(channel: Channel) -> RetrievalClient<Channel> {
    RetrievalClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl SpaceClient {
    /// As [`Self::search`], with options and with the relevance of each hit.
    ///
    /// # Errors
    /// See [`Self::search`].
    pub async fn retrieve(
        &self,
        mut request: v1::RetrievalRequest,
    ) -> Result<v1::RetrievalResponse, Error> {
        let call = Call::read("search", Route::Space(&self.name)).large();
        send_read!(self, request, call, retrieval.search)
    }

    /// As [`Self::context`], with options.
    ///
    /// # Errors
    /// See [`Self::search`].
    pub async fn retrieve_context(
        &self,
        mut request: v1::RetrievalContextRequest,
    ) -> Result<v1::RetrievalContextResponse, Error> {
        let call = Call::read("context", Route::Space(&self.name)).large();
        send_read!(self, request, call, retrieval.context)
    }

    /// Makes two memories versions of one fact: the earlier is valid until the later begins. It is safe to repeat.
    ///
    /// # Errors
    /// See [`Error`]; among them `NotFound` when one of the memories does not exist.
    pub async fn supersede(
        &self,
        mut request: v1::SupersedeRequest,
    ) -> Result<v1::SupersedeResponse, Error> {
        request.space.clone_from(&self.name);
        let call = Call::write("supersede", Route::Space(&self.name)).large();
        let answer = send!(self.client, request, call, retrieval.supersede).await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }
}
