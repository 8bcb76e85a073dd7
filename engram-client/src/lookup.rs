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

/// The pages of a listing. Each is requested when it is asked for.
#[derive(Debug)]
pub struct ListPages<'a> {
    space: &'a SpaceClient,
    /// `None` after the last page.
    request: Option<v1::ListRequest>,
}

impl ListPages<'_> {
    /// The next page, which may be empty; none at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<v1::Memory>>, Error> {
        let Some(request) = &mut self.request else {
            return Ok(None);
        };
        let page = Box::pin(self.space.list(request.clone())).await?;
        match page.next_page_token.is_empty() {
            true => self.request = None,
            false => request.page_token = page.next_page_token,
        }
        Ok(Some(page.memories))
    }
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

    /// All memories that pass a filter.
    #[must_use]
    pub fn list_pages(&self, filter: String, page_size: u32) -> ListPages<'_> {
        let request = v1::ListRequest {
            filter,
            limit: page_size,
            ..Default::default()
        };
        ListPages {
            space: self,
            request: Some(request),
        }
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
