//! API keys and quotas.

use engram_proto::v1;
use engram_proto::v1::tenancy_client::TenancyClient;
use engram_proto::v1::usage_client::UsageClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;

fn tenancy(channel: Channel) -> TenancyClient<Channel> {
    TenancyClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Creates a key. Unless the request has a secret, the client generates one before the first attempt,
    /// so that a retry finds its own key.
    ///
    /// # Errors
    /// See [`Error`]. If the outcome is unknown, the key may exist: revoke it before using its name again.
    pub async fn create_key(
        &self,
        mut request: v1::CreateKeyRequest,
    ) -> Result<v1::CreateKeyResponse, Error> {
        if request.secret.is_empty() {
            let [a, b, c, d] = [(); 4].map(|()| self.inner.source.random());
            request.secret = format!("engram_key_{a:016x}{b:016x}{c:016x}{d:016x}");
        }
        let call = Call::write("create key", Route::Any);
        send!(self, request, call, tenancy.create_key).await
    }

    /// The keys by name, revoked and expired ones included.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list_keys(&self) -> Result<Vec<v1::ApiKey>, Error> {
        let request = v1::ListKeysRequest {};
        let call = Call::read("list keys", Route::Any);
        send!(self, request, call, tenancy.list_keys)
            .await
            .map(|response| response.keys)
    }

    /// Revokes a key. Within 2 seconds no node accepts it. Safe to repeat.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn revoke_key(&self, name: &str) -> Result<v1::ApiKey, Error> {
        let request = v1::RevokeKeyRequest {
            name: name.to_owned(),
        };
        let call = Call::write("revoke key", Route::Any);
        send!(self, request, call, tenancy.revoke_key).await
    }

    /// Changes the quota of a space. Safe to repeat.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_quota(&self, request: v1::SetQuotaRequest) -> Result<v1::Quota, Error> {
        let call = Call::write("set quota", Route::Any);
        send!(self, request, call, tenancy.set_quota).await
    }

    /// The quota of a space and what the space uses.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn quota(&self, space: &str) -> Result<v1::GetQuotaResponse, Error> {
        let request = v1::GetQuotaRequest {
            space: space.to_owned(),
        };
        let call = Call::read("get quota", Route::Any).large();
        send!(self, request, call, tenancy.get_quota).await
    }

    /// What the bytes of a space and its branches are made of.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn usage(&self, space: &str) -> Result<Vec<v1::UsagePart>, Error> {
        let request = v1::GetUsageRequest {
            space: space.to_owned(),
        };
        let call = Call::read("get usage", Route::Any).large();
        send!(self, request, call, UsageClient::new.get_usage)
            .await
            .map(|response| response.parts)
    }
}
