//! A hub's records of sync, as a backup saves and restores them.

use engram_proto::convert::{decode_record, encode_record};
use engram_types::device_sync::{DeviceRead, RecordsAfter, SyncCommand, SyncRecords};

use crate::error::{Error, ErrorKind};
use crate::memories::SpaceClient;

/// How far [`SpaceClient::hub_records`] has read. The default is the beginning.
#[derive(Clone, Debug, Default)]
pub struct HubRecordsAfter {
    next: RecordsAfter,
    has_ended: bool,
}

impl SpaceClient {
    /// The next page of what this space has recorded for its devices, or `None` after the last. A space
    /// without devices has none. Read them before the memories and associations.
    ///
    /// # Errors
    /// See [`Error`]. It needs the role `admin`.
    pub async fn hub_records(&self, after: &mut HubRecordsAfter) -> Result<Option<Vec<u8>>, Error> {
        if after.has_ended {
            return Ok(None);
        }
        let read = DeviceRead::Records(after.next.clone());
        let (page, next): (SyncRecords, RecordsAfter) = self.read_device(&read).await?;
        (after.has_ended, after.next) = (next.is_none() || !page.is_hub, next);
        Ok(page.is_hub.then(|| encode_record(&page).into()))
    }

    /// Stores a page of [`Self::hub_records`], and returns the number of devices in it. Restore the pages in
    /// their order, after the memories and associations. Safe to repeat.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn restore_hub_records(&self, page: &[u8]) -> Result<u64, Error> {
        let records: SyncRecords = decode_record(page).map_err(|error| {
            let message = format!("the records of sync are not of this release: {error}");
            Error::new(ErrorKind::Invalid, "INVALID_REQUEST", message)
        })?;
        let devices = records.devices.len() as u64;
        self.write_device(&SyncCommand::Restore(records)).await?;
        Ok(devices)
    }
}
