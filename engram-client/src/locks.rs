//! The locks of transactions across partitions.

use engram_proto::v1;
use engram_proto::v1::locks_client::LocksClient;

use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// The locks that recovery should have resolved by now.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn overdue_locks(&self) -> Result<Vec<v1::OverdueLock>, Error> {
        let request = v1::ListOverdueLocksRequest {};
        let call = Call::read("list overdue locks", Route::Any);
        let answer: v1::ListOverdueLocksResponse =
            send!(self, request, call, LocksClient::new.list_overdue_locks).await?;
        Ok(answer.locks)
    }
}
