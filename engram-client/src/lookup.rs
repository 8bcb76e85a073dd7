//! Finding memories by filter: listing and counting.

use engram_proto::v1;
use engram_proto::v1::lookup_client::LookupClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send_read};
use crate::error::Error;
use crate::memories::SpaceClient;

pub(crate) fn lookup(channel: Channel) -> LookupClient<Channel> {
    LookupClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl SpaceClient {
    /// One page of the memories that pass a filter. For the next page, pass the answer's
    /// `next_page_token` as `page_token`, until it is empty.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list(&self, mut request: v1::ListRequest) -> Result<v1::ListResponse, Error> {
        let call = Call::read("list", Route::Space(&self.name)).large();
        send_read!(self, request, call, lookup.list)
    }

    /// Whether any path of associations leads from one memory to another.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn reaches(
        &self,
        mut request: v1::ReachesRequest,
    ) -> Result<v1::ReachesResponse, Error> {
        let call = Call::read("reaches", Route::Space(&self.name)).large();
        send_read!(self, request, call, lookup.reaches)
    }

    /// How many memories pass a filter.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn count(&self, mut request: v1::CountRequest) -> Result<v1::CountResponse, Error> {
        let call = Call::read("count", Route::Space(&self.name)).large();
        send_read!(self, request, call, lookup.count)
    }
}
