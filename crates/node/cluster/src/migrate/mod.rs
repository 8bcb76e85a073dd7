//! The data directories of earlier releases (ADR 0015). A node converts one when it opens it, and tools that must not
//! change it read it here. The rules by which old log entries replay are in [`engram_core::migrate`].
//!
//! What must hold: one synced write gives the directory its new format. Before it, the old release can open the
//! directory, and a killed conversion begins again. After it, that release refuses the directory, and a killed
//! conversion is finished at the next start.

mod conversion;
mod entries;
mod map;
mod old_peers;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_core::storage::{Family, Reader, Storage, StorageError};
use engram_core::types::{NodeId, PartitionId};

pub(crate) use self::conversion::CONVERTED;
use self::conversion::Conversion;
pub(crate) use self::entries::decode_entry;
use crate::consensus::{MachineError, snapshot_error};
use crate::control::identity::{self, NodeIdentity};
use crate::control::machine::MAP_KEY;
use crate::control::{ClusterMap, stored};
use crate::seams::Seams;

/// The format of the directories of 0.1 to 0.4. Their node record has the fields that it has now.
const OLD_FORMAT: u8 = 1;
/// The folder of [`links_file`].
pub(crate) const INDEXES: &str = "index";

/// Why a data directory was not converted.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    #[error(
        "node {node} at {address} runs 0.4 or earlier, and this release does not run beside it; stop all nodes before you start any with this binary. The data directory was not converted, so the old binary can start on it again"
    )]
    OldPeer { node: NodeId, address: String },
    #[error(
        "converting the data directory of an earlier release needs {needed} bytes, and its disk has {free} free; free some space and start again. Nothing was converted"
    )]
    NoRoom { needed: u64, free: u64 },
    #[error(
        "the converted {0} differs from the original. Nothing was converted; start the old binary, and report this as a bug"
    )]
    Differs(&'static str),
    #[error("cannot read the cluster map: {0}")]
    Map(#[from] MachineError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(
        "cannot convert the data directory of an earlier release: {0}; remove the cause and start again"
    )]
    Io(#[from] io::Error),
}

/// Gives a data directory the current format, unless it has it. `seams` reach the node's peers.
///
/// # Errors
/// See [`MigrationError`].
pub async fn convert(
    seams: &Seams,
    storage: &Arc<dyn Storage>,
    data_dir: &Path,
) -> Result<(), MigrationError> {
    let (disk, storage) = (Arc::clone(&seams.disk), Arc::clone(storage));
    let conversion = Conversion::new(disk, storage, data_dir);
    let prepared = seams.blocking(move || {
        let old = conversion.old_member()?;
        Ok::<_, MigrationError>((conversion, old))
    });
    let (conversion, old) = prepared.await?;
    if let Some((member, map)) = old {
        old_peers::refuse(seams, &map, member).await?;
    }
    seams.blocking(move || conversion.run()).await
}

/// Whether the directory has the format of an earlier release.
///
/// # Errors
/// When storage fails.
pub fn is_old(reader: &dyn Reader) -> Result<bool, StorageError> {
    let record = reader.get(Family::Metadata, identity::KEY)?;
    Ok(record.is_some_and(|it| it.first() == Some(&OLD_FORMAT)))
}

/// The node's record in a directory of any release.
///
/// # Errors
/// When storage fails or the record is damaged.
pub fn read_identity(reader: &dyn Reader) -> Result<Option<NodeIdentity>, StorageError> {
    let record = reader.get(Family::Metadata, identity::KEY)?;
    let decoded = record.map(|bytes| match &bytes[..] {
        [OLD_FORMAT, fields @ ..] => identity::decode(&[&[identity::FORMAT], fields].concat()),
        current => identity::decode(current),
    });
    decoded.transpose()
}

/// The cluster map in a directory of any release.
///
/// # Errors
/// When storage fails or the map is damaged.
pub fn read_map(reader: &dyn Reader) -> Result<Option<ClusterMap>, MachineError> {
    let Some(bytes) = reader.get(Family::Metadata, MAP_KEY)? else {
        return Ok(None);
    };
    let record = map::decode(&bytes).map_err(snapshot_error)?;
    Ok(Some(stored::follow(record, reader)?.0))
}

/// Where 0.1 and 0.2 saved the links of a vector index. Linking again could take hours, so the file is read until the
/// partition has a checkpoint.
pub(crate) fn links_file(data_dir: &Path, partition: PartitionId) -> PathBuf {
    (data_dir.join(INDEXES)).join(format!("{:016x}.snap", partition.0))
}
