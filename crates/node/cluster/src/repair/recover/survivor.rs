//! The data directory of one stopped survivor.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use engram_core::keys;
use engram_core::storage::{
    Batch, Durability, Family, Reader as _, RocksOptions, RocksStorage, Storage as _, StorageError,
};
use engram_core::types::{GroupId, NodeId};

use super::RecoveryFailure;
use crate::consensus::MachineError;
use crate::consensus::log::takeover::{self, LogEnd};
use crate::consensus::log::{Mark, salvage};
use crate::control::apply::apply;
use crate::control::identity::{ClusterMember, NodeIdentity};
use crate::control::machine::BEHIND_KEY;
use crate::control::{ClusterId, ClusterMap, stored, wire};
use crate::migrate;
use crate::repair::groups::{delete_state, snapshots_of};
use crate::repair::{SNAPSHOTS, STORE};
use crate::replica::note_loss;
use crate::seams::{Disk, Seams};

/// The program's record of the cluster that this directory was recovered from.
const PREDECESSOR: &str = "recovered-from";

pub struct Survivor {
    pub data_dir: PathBuf,
    pub storage: RocksStorage,
    /// With all commands in its log, committed or not.
    pub map: ClusterMap,
    pub control: Option<LogEnd>,
    pub predecessor: Option<ClusterId>,
    identity: NodeIdentity,
    member: ClusterMember,
    marks: BTreeMap<GroupId, Mark>,
    fenced: BTreeSet<GroupId>,
}

impl Survivor {
    pub fn open(
        seams: &Seams,
        data_dir: &Path,
        settings: RocksOptions,
    ) -> Result<Self, RecoveryFailure> {
        let (disk, path) = (&*seams.disk, || data_dir.to_owned());
        let unreadable = |source| RecoveryFailure::Io {
            path: path(),
            source,
        };
        let damaged = |source| RecoveryFailure::Storage {
            path: path(),
            source,
        };
        if disk
            .list_files(&data_dir.join(STORE))
            .map_err(unreadable)?
            .is_empty()
        {
            return Err(RecoveryFailure::NoMember(path()));
        }
        let storage = RocksStorage::open(&data_dir.join(STORE), settings).map_err(damaged)?;
        let get = |key: &[u8]| storage.get(Family::Metadata, key).map_err(damaged);
        let identity = migrate::read_identity(&storage).map_err(damaged)?;
        let member = identity.and_then(|it| Some((it.member?, it)));
        let map = migrate::read_map(&storage).map_err(|error| damaged(as_damage(error)))?;
        let (Some((member, identity)), Some(map)) = (member, map) else {
            return Err(RecoveryFailure::NoMember(path()));
        };
        // Decoding drops the directory, which `apply` does not maintain.
        let mut map = ClusterMap::decode(&map.encode()).unwrap_or(map);
        // The log of a replica that began anew is behind its map.
        let (is_behind, mut is_understood) = (get(BEHIND_KEY)?.is_some(), true);
        let control = takeover::read(GroupId::CONTROL, &storage, &mut |entry, is_applied| {
            if !is_applied && !is_behind {
                let command = wire::decode_command(entry);
                is_understood &= command.map(|it| apply(&mut map, &it)).is_ok();
            }
        });
        if !is_understood || map.release > seams.release() {
            return Err(RecoveryFailure::LaterRelease);
        }
        let predecessor = get(&keys::program(PREDECESSOR))?;
        Ok(Self {
            data_dir: path(),
            map,
            control: control.map_err(damaged)?,
            predecessor: predecessor.and_then(|it| Some(ClusterId(it[..].try_into().ok()?))),
            identity,
            member,
            marks: salvage::read_marks(disk, data_dir),
            fenced: salvage::read_fences(disk, data_dir).map_err(unreadable)?,
            storage,
        })
    }

    pub fn node(&self) -> NodeId {
        self.member.node
    }

    pub fn cluster(&self) -> ClusterId {
        self.member.cluster
    }

    pub fn checked<T>(&self, result: Result<T, StorageError>) -> Result<T, RecoveryFailure> {
        let path = || self.data_dir.clone();
        result.map_err(|source| RecoveryFailure::Storage {
            path: path(),
            source,
        })
    }

    pub fn log_end(&self, group: GroupId) -> Result<Option<LogEnd>, RecoveryFailure> {
        self.checked(takeover::read(group, &self.storage, &mut |_, _| {}))
    }

    /// Whether its replica holds every entry that it has acknowledged.
    pub fn is_intact(&self, group: GroupId) -> bool {
        let end = self.log_end(group).ok().flatten().map(|it| it.last);
        !self.fenced.contains(&group) && end.is_some() && end >= self.marks.get(&group).copied()
    }

    /// Makes this a node of the cluster of `map`. `lossy` are the groups that may have lost entries.
    pub fn join(
        &self,
        disk: &dyn Disk,
        (map, leads): (&ClusterMap, bool),
        lossy: &BTreeSet<GroupId>,
    ) -> Result<(), RecoveryFailure> {
        let (mut batch, mut replaced) = (Batch::new(), vec![GroupId::CONTROL]);
        let local = self.node();
        for group in map.groups.values() {
            let is_holder = group.replicas.contains(&local);
            if let Some(end) = self.log_end(group.id)?.filter(|_| is_holder) {
                self.checked(end.take_over((group.id, local), &self.storage, &mut batch))?;
            } else {
                self.checked(delete_state(group.id, &self.storage, &mut batch))?;
                delete_log_and_vote(group.id, &mut batch);
                replaced.push(group.id);
            }
            if is_holder && lossy.contains(&group.id) {
                note_loss(group.id, &mut batch);
            }
        }
        stored::replace(map, usize::MAX, &mut batch);
        if let Some(end) = self.control.filter(|_| leads) {
            batch.delete(Family::Metadata, BEHIND_KEY);
            self.checked(end.take_over_without_log(
                (GroupId::CONTROL, local),
                &self.storage,
                &mut batch,
            ))?;
        } else {
            batch.put(Family::Metadata, BEHIND_KEY, ClusterMap::default().encode());
            salvage::forget_position(GroupId::CONTROL, &mut batch);
            delete_log_and_vote(GroupId::CONTROL, &mut batch);
        }
        let member = Some(ClusterMember {
            cluster: map.cluster,
            node: local,
            founder: false,
        });
        NodeIdentity {
            member,
            ..self.identity.clone()
        }
        .put(&mut batch);
        batch.put(
            Family::Metadata,
            keys::program(PREDECESSOR),
            self.cluster().0,
        );
        // First, because the new cluster must never see these files, while the old state can do without them.
        let path = self.data_dir.clone();
        (self.remove_files(disk, &replaced))
            .map_err(|source| RecoveryFailure::Io { path, source })?;
        self.checked(self.storage.write(batch, Durability::Sync))
    }

    fn remove_files(&self, disk: &dyn Disk, groups: &[GroupId]) -> io::Result<()> {
        let names = disk.list_files(&self.data_dir.join(SNAPSHOTS))?;
        // The next start would put the copies of a killed conversion in place.
        let copies = names.iter().filter(|it| it.ends_with(migrate::CONVERTED));
        let copies = copies.map(|it| Path::new(SNAPSHOTS).join(it));
        for file in groups
            .iter()
            .flat_map(|it| snapshots_of(*it, &names))
            .chain(copies)
        {
            disk.remove_file(&self.data_dir.join(file))?;
        }
        salvage::write_files(disk, &self.data_dir, &BTreeMap::new(), &BTreeSet::new())
    }
}

fn delete_log_and_vote(group: GroupId, batch: &mut Batch) {
    salvage::delete_log(group, batch);
    salvage::delete_vote(group, batch);
}

fn as_damage(error: MachineError) -> StorageError {
    match error {
        MachineError::Storage(error) => error,
        error => StorageError::Corrupt {
            what: "the cluster map".into(),
            reason: error.to_string(),
        },
    }
}
