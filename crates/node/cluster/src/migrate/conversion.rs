//! The steps that convert a directory of 0.1 to 0.4: the cluster map, in the store and in the control group's
//! snapshots, the node's record, and the partitions. All functions block.

use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_core::keys;
use engram_core::partition::Partition;
use engram_core::storage::{Batch, Durability, Family, Storage, StorageError};
use engram_core::types::GroupId;

use super::{MigrationError, map, read_identity, read_map};
use crate::consensus::runtime::SnapshotMeta;
use crate::consensus::{FrameReader, FrameWriter, SNAPSHOTS, snapshot_error};
use crate::control::identity::ClusterMember;
use crate::control::machine::{BEHIND_KEY, MAP_BYTES_MAX, MAP_KEY};
use crate::control::{ClusterMap, stored};
use crate::seams::Disk;

/// The extensions of a snapshot, and of its converted copy, which old releases do not look at.
const SNAPSHOT: &str = "snap";
pub(crate) const CONVERTED: &str = "converted";
/// The store writes a record to its log and to a table, and the new format is larger.
const COPIES: u64 = 4;
const MARGIN_BYTES: u64 = 1 << 20;
/// The store frees the replaced edges only when it compacts them, and compresses the new ones less.
const EDGE_COPIES: u64 = 2;
/// The name of a record that exists until the last partition is converted.
const UNFINISHED: &str = "converting-partitions";

type Step = fn(&Conversion) -> Result<(), MigrationError>;

const STEPS: [(&str, Step); 5] = [
    ("checking the free space", Conversion::check_room),
    ("converting the snapshots", Conversion::copy_snapshots),
    ("converting the cluster map", Conversion::commit),
    ("replacing the snapshots", Conversion::replace_snapshots),
    ("converting the partitions", Conversion::convert_partitions),
];
const STEPS_TO_COMMIT: usize = 3;

pub(super) struct Conversion {
    disk: Arc<dyn Disk>,
    storage: Arc<dyn Storage>,
    data_dir: PathBuf,
}

impl Conversion {
    pub fn new(disk: Arc<dyn Disk>, storage: Arc<dyn Storage>, data_dir: &Path) -> Self {
        let data_dir = data_dir.to_owned();
        Self {
            disk,
            storage,
            data_dir,
        }
    }

    /// The node and its cluster, if the directory is not converted yet.
    pub fn old_member(&self) -> Result<Option<(ClusterMember, ClusterMap)>, MigrationError> {
        if !self.is_old()? {
            return Ok(None);
        }
        let member = read_identity(&*self.storage)?.and_then(|it| it.member);
        Ok(member.zip(read_map(&*self.storage)?))
    }

    pub fn run(&self) -> Result<(), MigrationError> {
        let unfinished = (self.storage).get(Family::Metadata, &keys::program(UNFINISHED))?;
        let done = match self.is_old()? {
            true => 0,
            false if unfinished.is_some() => STEPS_TO_COMMIT,
            false => return Ok(()),
        };
        for (number, (name, step)) in (1..).zip(STEPS).skip(done) {
            let steps = STEPS.len();
            tracing::info!("upgrading the data directory, step {number} of {steps}: {name}");
            step(self)?;
        }
        tracing::info!("the data directory is upgraded; earlier releases no longer open it");
        Ok(())
    }

    fn is_old(&self) -> Result<bool, MigrationError> {
        Ok(super::is_old(&*self.storage)?)
    }

    /// The control group's files with this extension.
    fn files(&self, extension: &str) -> io::Result<Vec<PathBuf>> {
        let folder = self.data_dir.join(SNAPSHOTS);
        let prefix = format!("{:016x}-", GroupId::CONTROL.0);
        let names = self.disk.list_files(&folder)?.into_iter();
        let paths = names
            .filter(|it| it.starts_with(&prefix))
            .map(|it| folder.join(it));
        Ok(paths
            .filter(|it| it.extension().is_some_and(|it| it == extension))
            .collect())
    }

    fn check_room(&self) -> Result<(), MigrationError> {
        let mut bytes = 0;
        for key in [MAP_KEY, BEHIND_KEY] {
            let record = self.storage.get(Family::Metadata, key)?;
            bytes += record.map_or(0, |it| it.len() as u64);
        }
        for path in self.files(SNAPSHOT)? {
            bytes += self.disk.file_bytes(&path)?;
        }
        let partitions = Partition::list(&*self.storage)?.into_iter();
        let edges = partitions.map(|id| Partition::bytes_to_convert(&*self.storage, id));
        let needed = COPIES * bytes + EDGE_COPIES * edges.sum::<u64>() + MARGIN_BYTES;
        match self.disk.free_bytes(&self.data_dir)? {
            free if free < needed => Err(MigrationError::NoRoom { needed, free }),
            _ => Ok(()),
        }
    }

    fn copy_snapshots(&self) -> Result<(), MigrationError> {
        // The old release may have run since a killed conversion, and replaced their originals.
        for path in self.files(CONVERTED)? {
            self.disk.remove_file(&path)?;
        }
        for path in self.files(SNAPSHOT)? {
            let (meta, old) = match self.read_snapshot(&path) {
                // It stays as it is: the group replaces a damaged snapshot when it needs one.
                Err(error) if is_damage(&error) => continue,
                read => read?,
            };
            let (copy, new) = (path.with_extension(CONVERTED), converted(&old)?);
            let mut writer = FrameWriter::begin(self.disk.create_file(&copy)?, &meta)?;
            writer.write_all(&new)?;
            writer.finish()?;
            if self.read_snapshot(&copy)? != (meta, new) {
                return Err(MigrationError::Differs("snapshot"));
            }
        }
        Ok(())
    }

    fn read_snapshot(&self, path: &Path) -> io::Result<(SnapshotMeta, Vec<u8>)> {
        let (mut reader, mut map) = (FrameReader::begin(self.disk.open_file(path)?)?, Vec::new());
        (&mut reader).take(MAP_BYTES_MAX).read_to_end(&mut map)?;
        Ok((reader.meta, map))
    }

    /// The commands that follow the map's record keep their format.
    fn commit(&self) -> Result<(), MigrationError> {
        let mut batch = Batch::new();
        if let Some(old) = self.storage.get(Family::Metadata, MAP_KEY)? {
            stored::put_record(converted(&old)?, &mut batch);
        }
        if let Some(old) = self.storage.get(Family::Metadata, BEHIND_KEY)? {
            batch.put(Family::Metadata, BEHIND_KEY, converted(&old)?);
        }
        if let Some(node) = read_identity(&*self.storage)? {
            node.put(&mut batch);
        }
        batch.put(
            Family::Metadata,
            keys::program(UNFINISHED),
            keys::encode(&()),
        );
        Ok(self.storage.write(batch, Durability::Sync)?)
    }

    fn replace_snapshots(&self) -> Result<(), MigrationError> {
        for copy in self.files(CONVERTED)? {
            self.disk
                .rename_file(&copy, &copy.with_extension(SNAPSHOT))?;
        }
        Ok(())
    }

    fn convert_partitions(&self) -> Result<(), MigrationError> {
        for id in Partition::list(&*self.storage)? {
            match Partition::convert(&*self.storage, id) {
                // Opening it reports the damage, and its group then replaces the replica.
                Ok(()) | Err(StorageError::Corrupt { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let mut batch = Batch::new();
        batch.delete(Family::Metadata, keys::program(UNFINISHED));
        Ok(self.storage.write(batch, Durability::Sync)?)
    }
}

/// An old map in the current format, verified by reading it back.
fn converted(old: &[u8]) -> Result<Vec<u8>, MigrationError> {
    let map = map::decode(old).map_err(snapshot_error)?;
    let new = map.encode();
    match ClusterMap::decode(&new) == Ok(map) {
        true => Ok(new),
        false => Err(MigrationError::Differs("cluster map")),
    }
}

fn is_damage(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, Other, UnexpectedEof};
    matches!(error.kind(), InvalidData | Other | UnexpectedEof)
}

#[cfg(test)]
#[cfg(feature = "rocksdb")]
mod tests;
