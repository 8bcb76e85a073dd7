//! The calls of the `Sync` service.

use engram_proto::convert::{decode_record, encode_record};
use engram_proto::v1;
use engram_proto::v1::sync_client::SyncClient;
use engram_types::device_sync::{DeviceRead, SyncCommand, SyncOutcome};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send};
use crate::error::Error;
use crate::memories::SpaceClient;

fn service(channel: Channel) -> SyncClient<Channel> {
    SyncClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

#[derive(Clone, Copy)]
pub(super) enum Method {
    CheckIn,
    Push,
    Pull,
    ReadDevice,
    WriteDevice,
}

impl SpaceClient {
    /// The devices that sync with this space, the oldest first.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn devices(&self) -> Result<Vec<v1::Device>, Error> {
        let request = v1::ListDevicesRequest {
            space: self.name.clone(),
        };
        let call = Call::read("list devices", Route::Any);
        let answer = send!(self.client, request, call, service.list_devices);
        Ok(answer.await?.devices)
    }

    /// Refuses all further calls of a device. What it has pushed stays.
    ///
    /// # Errors
    /// See [`Error`]; among them `UNKNOWN_DEVICE`.
    pub async fn retire_device(&self, id: &str) -> Result<(), Error> {
        let request = v1::RetireDeviceRequest {
            space: self.name.clone(),
            device: id.to_owned(),
        };
        let call = Call::write("retire device", Route::Any);
        let answer = send!(self.client, request, call, service.retire_device);
        answer.await.map(drop)
    }

    pub(super) async fn exchange<T: DeserializeOwned>(
        &self,
        method: Method,
        record: &impl Serialize,
    ) -> Result<T, Error> {
        let record = self.exchange_bytes(method, encode_record(record)).await?;
        decode_record(&record).map_err(|error| {
            Error::protocol(format!(
                "the node's answer is not a record of this release: {error}"
            ))
        })
    }

    async fn exchange_bytes(
        &self,
        method: Method,
        record: bytes::Bytes,
    ) -> Result<bytes::Bytes, Error> {
        let call = match method {
            Method::CheckIn => Call::write("check in", Route::Any),
            Method::Push => Call::write("push", Route::Any).large(),
            Method::Pull => Call::read("pull", Route::Any).large(),
            Method::ReadDevice => Call::read("read the device", Route::Any).large(),
            Method::WriteDevice => Call::write("write the device", Route::Any).large(),
        };
        let space = self.name.clone();
        let request = v1::SyncRequest { space, record };
        let answer = self.client.call(
            call,
            |_| request.clone(),
            |channel, request| async move {
                let mut service = service(channel);
                match method {
                    Method::CheckIn => service.check_in(request).await,
                    Method::Push => service.push(request).await,
                    Method::Pull => service.pull(request).await,
                    Method::ReadDevice => service.read_device(request).await,
                    Method::WriteDevice => service.write_device(request).await,
                }
            },
        );
        Ok(Box::pin(answer).await?.record)
    }

    pub(super) async fn read_device<T: DeserializeOwned>(
        &self,
        read: &DeviceRead,
    ) -> Result<T, Error> {
        self.exchange(Method::ReadDevice, read).await
    }

    pub(super) async fn write_device(&self, command: &SyncCommand) -> Result<SyncOutcome, Error> {
        self.exchange(Method::WriteDevice, command).await
    }
}
