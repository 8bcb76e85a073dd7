//! The calls of a backup that follows the cluster.

use bytes::Bytes;
use engram_proto::v1;
use engram_proto::v1::following_client::FollowingClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::SpaceClient;
use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;

impl SpaceClient {
    /// A page of the records that were written since a cursor. The token of the first page is empty.
    pub async fn read_changes(
        &self,
        since: &str,
        page_token: Bytes,
    ) -> Result<v1::ReadChangesResponse, Error> {
        let request = v1::ReadChangesRequest {
            space: self.name.clone(),
            since: since.to_owned(),
            page_token,
        };
        let call = Call::read("read changes", Route::Any);
        send!(self.client, request, call, following.read_changes).await
    }
}

impl Client {
    pub async fn report_backup(
        &self,
        current_millis: u64,
    ) -> Result<v1::ReportBackupResponse, Error> {
        let request = v1::ReportBackupRequest { current_millis };
        let call = Call::read("report a backup", Route::Any);
        send!(self, request, call, following.report_backup).await
    }
}

fn following(channel: Channel) -> FollowingClient<Channel> {
    FollowingClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}
