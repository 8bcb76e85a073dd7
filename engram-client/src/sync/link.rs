//! A device's registration. It is stored in the device's own space, so a copy of the directory has the
//! cursor that belongs to its data.

use std::collections::{BTreeMap, BTreeSet};

use engram_proto::convert::{DecodeError, decode_record, encode_record};
use engram_types::device_sync::{
    DeviceId, DeviceRead, DeviceStatus, Model, Places, SyncCommand, SyncOutcome,
};
use engram_types::history::Policy;
use engram_types::model::MemoryHash;
use serde::{Deserialize, Serialize};

use super::SyncStatus;
use crate::error::{Error, ErrorKind};
use crate::machine::Source;
use crate::memories::SpaceClient;

/// From this byte on, a new identity is like the one before. An older copy of the hub is recognised by that.
const INHERITED: usize = 11;

/// Field order is the stored format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Link {
    /// Random for each registration, and the same in a copy.
    pub lineage: u64,
    pub device: DeviceId,
    /// Every partition of the device has this identity, and has queued what it held before.
    pub is_ready: bool,
    /// What the hub had after the last check-in, or 0.
    pub token: u64,
    /// What the hub may have instead, or 0.
    pub next_token: u64,
    pub name: String,
    pub remote_space: String,
    pub filter: String,
    pub policy: Policy,
    pub connection: BTreeMap<String, String>,
    pub places: Places,
    /// Finished pushes that no pull has passed yet.
    pub own_pushes: Vec<u64>,
    pub pushed_millis: Option<u64>,
    pub pulled_millis: Option<u64>,
    /// Long documents that both sides have changed, until their chunks are settled. If there are any, they
    /// are stored behind the other fields.
    #[serde(skip)]
    pub contested: BTreeSet<MemoryHash>,
}

impl Link {
    fn encode(&self) -> Vec<u8> {
        match self.contested.is_empty() {
            true => encode_record(self).into(),
            false => encode_record(&(self, &self.contested)).into(),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode_record(bytes).or_else(|_| {
            let (link, contested): (Self, _) = decode_record(bytes)?;
            Ok(Self { contested, ..link })
        })
    }

    /// Whether the id is another identity of this registration.
    pub fn is_namesake(&self, id: DeviceId) -> bool {
        id != self.device && id.0[INHERITED..] == self.device.0[INHERITED..]
    }

    pub fn take_new_identity(&mut self, source: &Source) {
        let mut id = source.new_uuid().into_bytes();
        if self.device != DeviceId::default() {
            id[INHERITED..].copy_from_slice(&self.device.0[INHERITED..]);
        }
        self.device = DeviceId::new(id);
        (self.is_ready, self.token, self.next_token) = (false, 0, source.random());
    }
}

/// A link as it was read, and the state of its space.
pub(super) struct Linked {
    pub link: Link,
    pub model: Model,
    pub stored: DeviceStatus,
}

pub(super) fn not_registered(space: &SpaceClient) -> Error {
    let message = format!("space {:?} is not registered for sync", space.name);
    Error::new(ErrorKind::Conflict, "NOT_REGISTERED", message).with_hint("engram sync register")
}

impl Linked {
    /// Its lineage is 0 if the space is not registered.
    pub async fn read_any(space: &SpaceClient) -> Result<Self, Error> {
        let (stored, model): (DeviceStatus, Model) = space.read_device(&DeviceRead::Status).await?;
        let link = match stored.link.is_empty() {
            true => Link::default(),
            false => Link::decode(&stored.link).map_err(|error| {
                Error::protocol(format!("the registration is not of this release: {error}"))
            })?,
        };
        Ok(Self {
            link,
            model,
            stored,
        })
    }

    pub async fn read(space: &SpaceClient) -> Result<Self, Error> {
        let linked = Self::read_any(space).await?;
        match linked.link.lineage {
            0 => Err(not_registered(space)),
            _ => Ok(linked),
        }
    }

    /// Stores a change. If another process has changed the link meanwhile, it is made to the newer one.
    pub async fn change(
        &mut self,
        space: &SpaceClient,
        change: impl Fn(&mut Link),
    ) -> Result<(), Error> {
        loop {
            let mut link = self.link.clone();
            change(&mut link);
            if link == self.link {
                return Ok(());
            }
            let command = SyncCommand::SaveLink {
                revision: self.stored.revision,
                link: link.encode(),
            };
            if space.write_device(&command).await? == SyncOutcome::Done {
                (self.link, self.stored.revision) = (link, self.stored.revision + 1);
                return Ok(());
            }
            let newer = Self::read_any(space).await?;
            if newer.link.lineage != self.link.lineage {
                let message = "another process has changed the registration";
                let error = Error::new(ErrorKind::Conflict, "NOT_REGISTERED", message);
                return Err(error.with_hint("engram sync status"));
            }
            *self = newer;
        }
    }

    pub fn status(self) -> SyncStatus {
        let Self { link, stored, .. } = self;
        SyncStatus {
            device: link.device.to_string(),
            name: link.name,
            remote_space: link.remote_space,
            filter: link.filter,
            connection: link.connection,
            pending_memories: stored.pending_memories,
            pending_edges: stored.pending_edges,
            conflicts: stored.conflicts,
            pushed_millis: link.pushed_millis,
            pulled_millis: link.pulled_millis,
        }
    }
}
