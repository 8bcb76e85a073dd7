//! Device sync (docs/guides/sync.md): a space that works offline tracks a space of a cluster, the
//! hub.
//!
//! Both sides decide everything in their logs. This module only carries pages between them, so a sync
//! can stop anywhere, and several can run at once.

mod calls;
mod conflicts;
mod daemon;
mod link;
mod records;
mod register;
mod rejoin;
mod round;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use self::conflicts::{ConflictSide, SyncConflict};
use self::link::Linked;
pub use self::records::HubRecordsAfter;
pub use self::register::{Registration, settings_of};
use self::round::Round;
use crate::client::Client;
use crate::error::Error;
use crate::memories::SpaceClient;

/// The sync of one space of a device. Cheap to clone.
#[derive(Clone)]
pub struct DeviceSync {
    space: SpaceClient,
    on_progress: Arc<dyn Fn(SyncProgress) + Send + Sync>,
}

impl std::fmt::Debug for DeviceSync {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("DeviceSync").field(&self.space.name).finish()
    }
}

/// How far a transfer is, in memories and associations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SyncProgress {
    Pushing { done: u64, total: u64 },
    Pulling { done: u64 },
}

/// What a sync did.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct SyncReport {
    /// Versions of memories that the hub accepted.
    pub pushed_memories: u64,
    /// Operations on associations that the hub has applied.
    pub pushed_edges: u64,
    /// Versions that the hub rejected, because it has a later one.
    pub stale: u64,
    /// Memories and associations that changed on the device.
    pub pulled_memories: u64,
    pub pulled_edges: u64,
    /// Concurrent versions whose changes combined.
    pub merged: u64,
    /// Conflicts that the device's rules decided.
    pub resolved: u64,
    /// Conflicts that are open now.
    pub conflicts: u64,
    /// The directory or the hub was copied or restored. The two were compared, and the directory now
    /// syncs as a new device.
    pub has_new_identity: bool,
    /// The pairs that break a unique constraint now, as [`SpaceClient::duplicates`] describes them.
    pub duplicates: Vec<String>,
}

/// A device's registration and its unsynced work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SyncStatus {
    /// The device's identity, as a UUID.
    pub device: String,
    pub name: String,
    pub remote_space: String,
    pub filter: String,
    /// See [`Registration::connection`].
    pub connection: BTreeMap<String, String>,
    pub pending_memories: u64,
    /// Operations, of which one association can have several.
    pub pending_edges: u64,
    pub conflicts: u64,
    /// When a push and a pull last finished, in milliseconds since the Unix epoch.
    pub pushed_millis: Option<u64>,
    pub pulled_millis: Option<u64>,
}

impl SpaceClient {
    /// The sync of this space, which is the device's. Sends nothing.
    #[must_use]
    pub fn sync(&self) -> DeviceSync {
        DeviceSync {
            space: self.clone(),
            on_progress: Arc::new(drop),
        }
    }
}

impl DeviceSync {
    /// Calls `on_progress` after each page.
    #[must_use]
    pub fn with_progress(
        mut self,
        on_progress: impl Fn(SyncProgress) + Send + Sync + 'static,
    ) -> Self {
        self.on_progress = Arc::new(on_progress);
        self
    }

    /// Needs no connection to the hub.
    ///
    /// # Errors
    /// See [`Error`]; among them `NOT_REGISTERED`.
    pub async fn status(&self) -> Result<SyncStatus, Error> {
        Ok(Linked::read(&self.space).await?.status())
    }

    /// Sends the device's changes to the hub.
    ///
    /// # Errors
    /// See [`Error`]; among them `NOT_REGISTERED`, `DEVICE_RETIRED` and `SYNC_MODEL_MISMATCH`. The pages
    /// that were transferred stay, and the next call goes on behind them.
    ///
    /// # Cancel safety
    /// Dropping the future is like a failure. The same holds for [`Self::pull`] and [`Self::all`].
    pub async fn push(&self, hub: &Client) -> Result<SyncReport, Error> {
        let mut round = Round::begin(self, hub).await?;
        round.push().await?;
        if Box::pin(round.settle_documents()).await? || round.has_pending_edges() {
            Box::pin(round.push()).await?;
        }
        round.finish().await
    }

    /// Brings the hub's changes to the device. Its unpushed changes stay.
    ///
    /// # Errors
    /// As [`Self::push`].
    pub async fn pull(&self, hub: &Client) -> Result<SyncReport, Error> {
        let mut round = Round::begin(self, hub).await?;
        round.pull().await?;
        Box::pin(round.settle_documents()).await?;
        round.finish().await
    }

    /// Pushes and pulls.
    ///
    /// # Errors
    /// As [`Self::push`].
    pub async fn all(&self, hub: &Client) -> Result<SyncReport, Error> {
        let mut round = Round::begin(self, hub).await?;
        round.push().await?;
        let has_merged = round.pull().await?;
        if Box::pin(round.settle_documents()).await? || has_merged || round.has_pending_edges() {
            round.push().await?;
        }
        round.finish().await
    }
}
