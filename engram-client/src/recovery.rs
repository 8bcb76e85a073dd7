//! What a backup reads and a restore writes about keys, quotas and merges.

use engram_proto::v1;
use engram_proto::v1::recovery_client::RecoveryClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;
use crate::memories::SpaceClient;

/// Has the `run` of a [`v1::Restore`] in the calls of that restore.
pub const RESTORE_HEADER: &str = "engram-restore";

fn recovery(channel: Channel) -> RecoveryClient<Channel> {
    RecoveryClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Makes all later calls of this client and its clones steps of one restore, and returns its `run`. They then reach
    /// only the spaces that this restore is filling.
    #[must_use]
    pub fn start_restoring(&self) -> u64 {
        *(self.inner.restore_run).get_or_init(|| self.inner.source.random())
    }

    /// Begins the restore of a scope, or takes over an unfinished restore with the same source.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn begin_restore(&self, space: &str, restore: v1::Restore) -> Result<(), Error> {
        let (space, restore) = (space.to_owned(), Some(restore));
        let request = v1::RestoreRequest { space, restore };
        let call = Call::write("begin restore", Route::Any);
        (send!(self, request, call, recovery.begin_restore).await).map(drop)
    }

    /// Makes what a restore has filled usable.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn finish_restore(&self, space: &str, restore: v1::Restore) -> Result<(), Error> {
        let (space, restore) = (space.to_owned(), Some(restore));
        let request = v1::RestoreRequest { space, restore };
        let call = Call::write("finish restore", Route::Any);
        (send!(self, request, call, recovery.finish_restore).await).map(drop)
    }

    /// All keys with the hashes of their secrets, and all quotas.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn export_tenancy(&self) -> Result<v1::ExportTenancyResponse, Error> {
        let request = v1::ExportTenancyRequest {};
        let call = Call::read("export keys and quotas", Route::Any).large();
        send!(self, request, call, recovery.export_tenancy).await
    }

    /// Stores a key of [`Self::export_tenancy`], and returns it as the cluster has it now. A key that is
    /// revoked on either side is revoked afterwards.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn restore_key(&self, key: v1::StoredKey) -> Result<v1::ApiKey, Error> {
        let request = v1::RestoreKeyRequest { key: Some(key) };
        let call = Call::write("restore key", Route::Any);
        send!(self, request, call, recovery.restore_key).await
    }
}

impl SpaceClient {
    /// The latest state that this branch and its parent have both seen.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn merge_base(&self) -> Result<v1::MergeBase, Error> {
        let space = self.name.clone();
        let request = v1::GetMergeBaseRequest { space };
        let call = Call::read("get merge base", Route::Any).large();
        send!(self.client, request, call, recovery.get_merge_base).await
    }

    /// Tells later merges of this branch how far its restore has come.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn mark_restore(&self, mark: v1::RestoreMark) -> Result<(), Error> {
        let (space, mark) = (self.name.clone(), mark.into());
        let request = v1::MarkRestoreRequest { space, mark };
        let call = Call::write("mark restore", Route::Any);
        send!(self.client, request, call, recovery.mark_restore)
            .await
            .map(drop)
    }
}
