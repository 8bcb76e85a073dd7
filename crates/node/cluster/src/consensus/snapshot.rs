//! Snapshot files: at most one per group, in `DATA_DIR/snapshots`, named `<group>-<random>.snap`.
//!
//! ```text
//! "ENGS" | version u8 | meta length u32 | meta | frames | 0u32 | BLAKE3 of all before (32 bytes)
//! frame: length u32 (1 to 1 MiB) | bytes
//! ```
//!
//! Integers are big-endian; the meta is the group's position (`codec`); the frames' bytes together
//! are what the machine wrote. A file appears under its name whole and durable, or not at all; a
//! received one lies in `DATA_DIR/staging` until it is installed. A file that fails its hash is
//! never installed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_core::planted;
use engram_core::types::{GroupId, NodeId};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::codec;
use super::keeping::Keeping;
use super::runtime::SnapshotMeta;
use super::{ConsensusConfig, MachineError};
use crate::seams::{Disk, FileWriter, Seams};
use crate::transport::Pace;

/// Within a data directory.
pub(crate) const SNAPSHOTS: &str = "snapshots";
const MAGIC: &[u8; 4] = b"ENGS";
const VERSION: u8 = 1;
const FRAME_BYTES_MAX: usize = 1 << 20;
const META_BYTES_MAX: usize = 1 << 20;
const HASH_BYTES: usize = 32;
/// Room that a snapshot leaves for the log and for what else grows meanwhile.
const RESERVE_BYTES: u64 = 64 << 20;
/// A log grows to so many times the last snapshot before the next is written: snapshots then are a fraction of
/// what is written, not as much again. It outgrows that snapshot by so many bytes at most, which the disk must hold.
const LOG_PER_SNAPSHOT: u64 = 4;
const LOG_EXCESS_BYTES_MAX: u64 = 256 << 20;

/// A transfer has the time that it needs when so many share the node's rate.
const SHARING_TRANSFERS: u32 = 8;

/// Bytes of log that are worth writing a snapshot of so many bytes.
fn log_worth(snapshot: u64) -> u64 {
    let most = snapshot.saturating_add(LOG_EXCESS_BYTES_MAX);
    snapshot.saturating_mul(LOG_PER_SNAPSHOT).min(most)
}

/// A whole snapshot, by its path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    pub path: PathBuf,
}

/// Where a node's snapshots are. Clones share it.
#[derive(Clone)]
pub struct SnapshotStore {
    seams: Seams,
    snapshots: PathBuf,
    staging: PathBuf,
    sending: Arc<Mutex<Sending>>,
    /// Told whenever a transfer has ended.
    ended: Arc<Notify>,
    pace: Pace,
    /// See [`ConsensusConfig::log_pin_max`].
    log_pin_max: Duration,
    /// Up to so many bytes a snapshot costs nothing worth sparing.
    small_bytes: u64,
}

/// What is being sent to other nodes.
#[derive(Default)]
struct Sending {
    sent: BTreeMap<(GroupId, NodeId), Arc<AtomicU64>>,
    /// The group and the file of each transfer under way, by its number.
    transfers: BTreeMap<u64, (GroupId, PathBuf)>,
    /// Files that are to go when they are no longer being sent.
    doomed: BTreeSet<PathBuf>,
    /// Snapshots that were written since the group was last without a transfer.
    built_meanwhile: BTreeMap<GroupId, u64>,
    /// Groups of which one is being written.
    building: BTreeSet<GroupId>,
    /// Groups whose snapshot turned out to be damaged when it was sent.
    damaged: BTreeSet<GroupId>,
    /// Groups of which somebody waits for a new one.
    wanted: BTreeSet<GroupId>,
    counts: TransferCounts,
    keeping: Keeping,
}

impl Sending {
    fn sends_group(&self, group: GroupId) -> bool {
        self.transfers.values().any(|(of, _)| *of == group)
    }

    fn sends_file(&self, path: &Path) -> bool {
        self.transfers.values().any(|(_, file)| file == path)
    }
}

/// Transfers since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransferCounts {
    pub begun: u64,
    /// Bytes that did not have to be sent again after a stream broke.
    pub resumed_bytes: u64,
}

/// A transfer under way: while it lives the file stays, and the group's log is not cut behind it.
pub struct Transfer {
    store: SnapshotStore,
    number: u64,
    group: GroupId,
    pub file: SnapshotFile,
    /// Up to which byte the file is on its way.
    pub sent: Arc<AtomicU64>,
}

impl Transfer {
    /// A stream begins; what is before `offset` has arrived by earlier ones.
    pub(crate) fn go_on_at(&self, offset: u64) {
        self.sent.store(offset, Ordering::Relaxed);
        if offset > 0 {
            self.store.sending.lock().counts.resumed_bytes += offset;
            metrics::counter!("engram_snapshot_transfers_resumed_total").increment(1);
            metrics::counter!("engram_snapshot_bytes_resumed_total").increment(offset);
        }
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.store.note_need(self.group);
        let doomed = {
            let mut sending = self.store.sending.lock();
            // The next one to that node may have begun already.
            sending
                .sent
                .retain(|_, sent| !Arc::ptr_eq(sent, &self.sent));
            sending.transfers.remove(&self.number);
            if !sending.sends_group(self.group) {
                sending.built_meanwhile.remove(&self.group);
            }
            !sending.sends_file(&self.file.path) && sending.doomed.remove(&self.file.path)
        };
        self.store.ended.notify_waiters();
        if doomed {
            let (disk, path) = (Arc::clone(self.store.disk()), self.file.path.clone());
            let remove = move || {
                if let Err(error) = disk.remove_file(&path) {
                    tracing::warn!(path = %path.display(), %error, "an old snapshot stays");
                }
            };
            self.store.seams.tasks.spawn_blocking(Box::new(remove));
        }
    }
}

impl SnapshotStore {
    pub fn new(seams: &Seams, config: &ConsensusConfig) -> Self {
        Self {
            seams: seams.clone(),
            snapshots: config.data_dir.join(SNAPSHOTS),
            staging: config.data_dir.join("staging"),
            sending: Arc::default(),
            ended: Arc::default(),
            pace: Pace::new(seams, config.snapshot_bytes_per_second),
            log_pin_max: config.log_pin_max,
            small_bytes: config.small_snapshot_bytes,
        }
    }

    /// Bytes of a snapshot that were sent so far; 0 when none is under way.
    pub fn sent(&self, group: GroupId, node: NodeId) -> u64 {
        let sending = self.sending.lock();
        let sent = sending.sent.get(&(group, node));
        sent.map_or(0, |sent| sent.load(Ordering::Relaxed))
    }

    pub fn counts(&self) -> TransferCounts {
        self.sending.lock().counts
    }

    /// What the node's rate may make a transfer take. Limits of time come on top of it: a large snapshot on a slow
    /// link would never arrive otherwise.
    pub(crate) async fn time_to_send(&self, file: &SnapshotFile) -> Duration {
        let (disk, path) = (Arc::clone(self.disk()), file.path.clone());
        let bytes = self.seams.blocking(move || disk.file_bytes(&path)).await;
        // What cannot be read is not sent for long.
        self.pace.time_of(bytes.unwrap_or(0)) * SHARING_TRANSFERS
    }

    /// The group's snapshot cannot be sent: another one is wanted.
    pub(crate) fn note_damaged(&self, group: GroupId, error: &io::Error) {
        if self.sending.lock().damaged.insert(group) {
            tracing::error!(%group, %error, "the group's snapshot is damaged: another one is made");
        }
    }

    pub(crate) fn is_sending(&self, group: GroupId) -> bool {
        self.sending.lock().sends_group(group)
    }

    /// Snapshots that were written since the group was last without a transfer.
    pub fn built_while_sending(&self, group: GroupId) -> u64 {
        let sending = self.sending.lock();
        sending.built_meanwhile.get(&group).copied().unwrap_or(0)
    }

    pub fn is_building(&self, group: GroupId) -> bool {
        self.sending.lock().building.contains(&group)
    }

    /// Somebody waits for a new snapshot of the group: it is not put off for what it costs.
    pub fn want(&self, group: GroupId) {
        self.sending.lock().wanted.insert(group);
    }

    pub fn is_wanted(&self, group: GroupId) -> bool {
        self.sending.lock().wanted.contains(&group)
    }

    pub(crate) fn keep_below(&self, large_bytes: u64) {
        self.sending.lock().keeping.large_bytes = large_bytes;
    }

    /// Whether a group is too large to keep a file. The cluster map is not measured: that costs as much as writing it.
    pub fn is_large(&self, group: GroupId, stored_bytes: impl FnOnce() -> u64) -> bool {
        let large_bytes = self.sending.lock().keeping.large_bytes;
        group != GroupId::CONTROL && stored_bytes() >= large_bytes
    }

    pub(crate) fn note_size(&self, group: GroupId, is_large: bool) {
        self.sending.lock().keeping.note_size(group, is_large);
    }

    /// Another replica is about to be sent a snapshot.
    pub(crate) fn note_need(&self, group: GroupId) {
        let now = self.seams.clock.monotonic();
        self.sending.lock().keeping.note_need(group, now);
    }

    pub fn is_needed(&self, group: GroupId) -> bool {
        let now = self.seams.clock.monotonic();
        self.is_sending(group) || self.sending.lock().keeping.is_needed(group, now)
    }

    /// The group has another snapshot from now on.
    pub(crate) fn note_snapshot(&self, group: GroupId, has_file: bool, is_large: bool) {
        let mut sending = self.sending.lock();
        sending.keeping.note_snapshot(group, has_file, is_large);
        if !has_file {
            sending.damaged.remove(&group);
            sending.wanted.remove(&group);
        }
    }

    pub fn forget(&self, group: GroupId) {
        self.sending.lock().keeping.forget(group);
    }

    pub(crate) fn lacks_file(&self, group: GroupId) -> bool {
        self.sending.lock().keeping.lacks_file(group)
    }

    /// Whether the group's snapshot is to be replaced: it is damaged, or wrongly has or lacks a file.
    pub(crate) fn wants_another(&self, group: GroupId) -> bool {
        let now = self.seams.clock.monotonic();
        self.is_damaged(group)
            || !self.is_sending(group) && self.sending.lock().keeping.wants_another(group, now)
    }

    /// Blocks. The bytes of each group's snapshots.
    pub(crate) fn bytes_by_group(&self) -> BTreeMap<GroupId, u64> {
        let mut bytes = BTreeMap::new();
        for name in self.disk().list_files(&self.snapshots).unwrap_or_default() {
            let digits = name.split('-').next().unwrap_or_default();
            if let Ok(group) = u64::from_str_radix(digits, 16) {
                let size = self.disk().file_bytes(&self.snapshots.join(name));
                *bytes.entry(GroupId(group)).or_default() += size.unwrap_or(0);
            }
        }
        bytes
    }

    pub fn is_damaged(&self, group: GroupId) -> bool {
        self.sending.lock().damaged.contains(&group)
    }

    /// What all bulk transfers of the node keep to.
    pub fn pace(&self) -> &Pace {
        &self.pace
    }

    /// Notes that a snapshot is being sent, until the answer is dropped.
    pub(crate) fn begin_transfer(
        &self,
        group: GroupId,
        target: NodeId,
        file: &SnapshotFile,
    ) -> Transfer {
        let mut sending = self.sending.lock();
        let sent = Arc::default();
        sending.sent.insert((group, target), Arc::clone(&sent));
        sending.counts.begun += 1;
        let number = sending.counts.begun;
        sending.transfers.insert(number, (group, file.path.clone()));
        Transfer {
            store: self.clone(),
            number,
            group,
            file: file.clone(),
            sent,
        }
    }

    /// Returns when no snapshot of the group is being sent, or the longest time for it has passed. A new snapshot
    /// would let go of the log between the one that is being sent and itself, and whoever receives
    /// that one would need another at once.
    pub(crate) async fn until_not_sent(&self, group: GroupId, last: Option<&SnapshotFile>) {
        let limit = match last.filter(|_| self.is_sending(group)) {
            Some(file) => self.log_pin_max + self.time_to_send(file).await,
            None => self.log_pin_max,
        };
        let idle = async {
            loop {
                let ended = self.ended.notified();
                tokio::pin!(ended);
                // Before looking, so that no end is missed.
                ended.as_mut().enable();
                if !self.is_sending(group) || planted!("log-pin-dropped") {
                    return;
                }
                ended.await;
            }
        };
        if self.seams.timeout(limit, idle).await.is_err() {
            metrics::counter!("engram_snapshot_pins_expired_total").increment(1);
            tracing::warn!(%group, "the log is not kept any longer for a snapshot that is being sent");
        }
    }

    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.seams.disk
    }

    /// Blocks. Removes what receiving and building snapshots left behind; to be called before either.
    pub(crate) fn clear_staging(&self) -> io::Result<()> {
        for name in self.disk().list_files(&self.staging)? {
            self.disk().remove_file(&self.staging.join(name))?;
        }
        // A build that was killed left its file under the name that it had before the rename.
        for name in self.disk().list_files(&self.snapshots)? {
            if name.ends_with(".staging") {
                self.disk().remove_file(&self.snapshots.join(name))?;
            }
        }
        Ok(())
    }

    /// A fresh path for a snapshot that is being received.
    pub(crate) fn staging_path(&self, group: GroupId) -> PathBuf {
        self.staging.join(self.fresh_name(group))
    }

    /// Blocks. Writes a snapshot whole and durable.
    pub fn build(
        &self,
        group: GroupId,
        meta: &SnapshotMeta,
        source: &mut dyn super::SnapshotSource,
    ) -> Result<SnapshotFile, MachineError> {
        self.sending.lock().building.insert(group);
        let built = self.write_whole(group, meta, source);
        let mut sending = self.sending.lock();
        sending.building.remove(&group);
        if built.is_ok() {
            sending.damaged.remove(&group);
            sending.wanted.remove(&group);
            if sending.sends_group(group) {
                *sending.built_meanwhile.entry(group).or_default() += 1;
            }
        }
        built
    }

    /// Blocks. Whether another one after `last` is worth what it costs, `logged` bytes of log later: writing a
    /// large state again and again would cost more than the writes themselves.
    pub fn is_due(&self, group: GroupId, last: Option<&SnapshotFile>, logged: u64) -> bool {
        let bytes = last.map(|last| self.disk().file_bytes(&last.path));
        let is_dear = bytes
            .and_then(Result::ok)
            .is_some_and(|bytes| logged < log_worth(bytes.saturating_sub(self.small_bytes)));
        !is_dear || self.sending.lock().wanted.contains(&group)
    }

    /// Blocks. Whether there is room for a snapshot beside `last`, the one before; where there is none, for
    /// about `bytes`.
    pub fn has_room(&self, last: Option<&SnapshotFile>, bytes: u64) -> io::Result<bool> {
        let needed = match last {
            Some(last) => self.disk().file_bytes(&last.path)? / 2 * 3,
            None => bytes,
        };
        // Its own directory comes with the first one.
        let directory = self.snapshots.parent().unwrap_or(&self.snapshots);
        let free = self.disk().free_bytes(directory)?;
        Ok(free > needed.saturating_add(RESERVE_BYTES))
    }

    fn write_whole(
        &self,
        group: GroupId,
        meta: &SnapshotMeta,
        source: &mut dyn super::SnapshotSource,
    ) -> Result<SnapshotFile, MachineError> {
        let path = self.snapshots.join(self.fresh_name(group));
        let file = self.disk().create_file(&path).map_err(snapshot_error)?;
        let mut sink = FrameWriter::begin(file, meta).map_err(snapshot_error)?;
        source.write_to(&mut sink)?;
        sink.finish().map_err(snapshot_error)?;
        Ok(SnapshotFile { path })
    }

    /// Blocks. Moves a received snapshot to its place.
    pub fn adopt(&self, file: SnapshotFile) -> io::Result<SnapshotFile> {
        if file.path.starts_with(&self.snapshots) {
            return Ok(file);
        }
        let name = file
            .path
            .file_name()
            .ok_or_else(|| io::Error::other("no file name"))?;
        let path = self.snapshots.join(name);
        self.disk().rename_file(&file.path, &path)?;
        Ok(SnapshotFile { path })
    }

    /// Blocks. The group's newest readable snapshot; damaged ones are reported and left alone.
    pub fn newest(&self, group: GroupId) -> io::Result<Option<(SnapshotMeta, SnapshotFile)>> {
        let mut newest: Option<(SnapshotMeta, SnapshotFile)> = None;
        for path in self.of_group(group)? {
            let opened = self.disk().open_file(&path);
            match opened.and_then(|file| FrameReader::begin(file).map(|reader| reader.meta)) {
                Ok(meta) => {
                    let newer = newest
                        .as_ref()
                        .is_none_or(|(other, _)| meta.last_log_id > other.last_log_id);
                    if newer {
                        newest = Some((meta, SnapshotFile { path }));
                    }
                }
                Err(error) => {
                    tracing::error!(%group, path = %path.display(), %error, "damaged snapshot");
                }
            }
        }
        Ok(newest)
    }

    /// Blocks. Removes all snapshots of the group but `kept`.
    pub fn remove_others(&self, group: GroupId, kept: Option<&SnapshotFile>) -> io::Result<()> {
        for path in self.of_group(group)? {
            if kept.is_none_or(|kept| kept.path != path) && !self.is_in_use(&path) {
                self.disk().remove_file(&path)?;
            }
        }
        Ok(())
    }

    /// Whether a file is being sent; it goes when that has ended.
    fn is_in_use(&self, path: &Path) -> bool {
        let mut sending = self.sending.lock();
        let is_in_use = sending.sends_file(path);
        if is_in_use {
            sending.doomed.insert(path.to_owned());
        }
        is_in_use
    }

    /// Blocks. Reads the whole file and compares its hash.
    pub fn verify(&self, file: &SnapshotFile) -> io::Result<SnapshotMeta> {
        let mut reader = self.open(file)?;
        io::copy(&mut reader, &mut io::sink())?;
        Ok(reader.meta)
    }

    /// Blocks. The machine's part of the file; reading it to its end verifies the hash.
    pub fn open(&self, file: &SnapshotFile) -> io::Result<FrameReader> {
        FrameReader::begin(self.disk().open_file(&file.path)?)
    }

    /// Blocks. How many snapshots of the group are here, whole or being received.
    pub fn files_of(&self, group: GroupId) -> io::Result<usize> {
        let prefix = format!("{:016x}-", group.0);
        let staged = self.disk().list_files(&self.staging)?;
        let staged = staged.iter().filter(|name| name.starts_with(&prefix));
        Ok(self.of_group(group)?.len() + staged.count())
    }

    fn of_group(&self, group: GroupId) -> io::Result<Vec<PathBuf>> {
        let prefix = format!("{:016x}-", group.0);
        let names = self.disk().list_files(&self.snapshots)?.into_iter();
        let ours = names.filter(|name| name.starts_with(&prefix) && name.ends_with(".snap"));
        Ok(ours.map(|name| self.snapshots.join(name)).collect())
    }

    fn fresh_name(&self, group: GroupId) -> String {
        let random = u128::from_be_bytes(self.seams.random_id());
        format!("{:016x}-{random:032x}.snap", group.0)
    }
}

pub fn snapshot_error(error: impl std::fmt::Display) -> MachineError {
    MachineError::Snapshot(error.to_string())
}

/// The hash of a snapshot's file, which ends with the hash of all before.
#[derive(Default)]
pub struct FileHash {
    /// Of all but the last bytes.
    before: blake3::Hasher,
    last: Vec<u8>,
}

impl FileHash {
    pub fn update(&mut self, data: &[u8]) {
        self.last.extend_from_slice(data);
        let before = self.last.len().saturating_sub(HASH_BYTES);
        self.before.update(&self.last[..before]);
        self.last.drain(..before);
    }

    /// Whether the file is as it was written, and the hash of all of it.
    pub fn end(mut self) -> (bool, blake3::Hash) {
        let is_sound = self.last == self.before.finalize().as_bytes();
        self.before.update(&self.last);
        (is_sound, self.before.finalize())
    }
}

/// Frames and hashes what the machine writes.
pub struct FrameWriter {
    file: Box<dyn FileWriter>,
    hash: blake3::Hasher,
    frame: Vec<u8>,
}

impl FrameWriter {
    pub fn begin(file: Box<dyn FileWriter>, meta: &SnapshotMeta) -> io::Result<Self> {
        let mut writer = Self {
            file,
            hash: blake3::Hasher::new(),
            frame: Vec::with_capacity(FRAME_BYTES_MAX),
        };
        let meta = codec::encode_meta(meta);
        writer.put(MAGIC)?;
        writer.put(&[VERSION])?;
        writer.put(&(meta.len() as u32).to_be_bytes())?;
        writer.put(&meta)?;
        Ok(writer)
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        self.file.write_all(bytes)
    }

    fn end_frame(&mut self) -> io::Result<()> {
        if self.frame.is_empty() {
            return Ok(());
        }
        let frame = std::mem::take(&mut self.frame);
        self.put(&(frame.len() as u32).to_be_bytes())?;
        self.put(&frame)?;
        self.frame = frame;
        self.frame.clear();
        Ok(())
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.end_frame()?;
        self.put(&0u32.to_be_bytes())?;
        let hash = self.hash.finalize();
        self.file.write_all(hash.as_bytes())?;
        self.file.finish()
    }
}

impl Write for FrameWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(FRAME_BYTES_MAX - self.frame.len());
        self.frame.extend_from_slice(&bytes[..taken]);
        if self.frame.len() == FRAME_BYTES_MAX {
            self.end_frame()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads the frames of a snapshot file. Its end is reported only after the hash was right.
pub struct FrameReader {
    pub meta: SnapshotMeta,
    file: Box<dyn Read + Send>,
    hash: blake3::Hasher,
    /// The current frame, and how much of it was read. It is hashed whole: in small pieces that takes
    /// several times as long.
    frame: Vec<u8>,
    read: usize,
    ended: bool,
}

impl FrameReader {
    pub fn begin(mut file: Box<dyn Read + Send>) -> io::Result<Self> {
        let mut hash = blake3::Hasher::new();
        let mut head = [0; 9];
        take(&mut file, &mut hash, &mut head)?;
        if &head[..4] != MAGIC || head[4] != VERSION {
            return Err(damaged("not a snapshot of a known version"));
        }
        let length = u32::from_be_bytes([head[5], head[6], head[7], head[8]]) as usize;
        if length > META_BYTES_MAX {
            return Err(damaged("its meta is too long"));
        }
        let mut meta = vec![0; length];
        take(&mut file, &mut hash, &mut meta)?;
        let meta = codec::decode_meta(&meta).map_err(io::Error::other)?;
        Ok(Self {
            meta,
            file,
            hash,
            frame: Vec::new(),
            read: 0,
            ended: false,
        })
    }

    fn next_frame(&mut self) -> io::Result<()> {
        let mut length = [0; 4];
        take(&mut self.file, &mut self.hash, &mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(damaged("a frame is too long"));
        }
        self.frame.resize(length, 0);
        // Nothing of it is handed out if it cannot be read.
        self.read = length;
        take(&mut self.file, &mut self.hash, &mut self.frame)?;
        self.read = 0;
        if length == 0 {
            let mut stored = [0; HASH_BYTES];
            self.file.read_exact(&mut stored)?;
            if self.hash.finalize() != blake3::Hash::from_bytes(stored) {
                return Err(damaged("its hash is wrong"));
            }
            self.ended = true;
        }
        Ok(())
    }
}

impl Read for FrameReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.read == self.frame.len() && !self.ended {
            self.next_frame()?;
        }
        let taken = (&self.frame[self.read..]).read(buffer)?;
        self.read += taken;
        Ok(taken)
    }
}

fn take(file: &mut dyn Read, hash: &mut blake3::Hasher, buffer: &mut [u8]) -> io::Result<()> {
    file.read_exact(buffer)?;
    hash.update(buffer);
    Ok(())
}

fn damaged(reason: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("snapshot is damaged: {reason}"),
    )
}

#[cfg(test)]
mod tests {
    use engram_core::storage::RocksOptions;
    use futures::FutureExt as _;

    use super::*;
    use crate::os;

    #[test]
    fn a_log_outgrows_its_snapshot_by_a_factor_and_a_large_one_by_a_margin() {
        assert_eq!(log_worth(10 << 20), 40 << 20);
        assert_eq!(log_worth(1_000 << 20), 1_256 << 20);
        assert_eq!(log_worth(u64::MAX), u64::MAX);
    }

    #[test]
    fn progress_is_that_of_the_newest_transfer_and_ends_with_it() {
        let config = ConsensusConfig::new(NodeId(1), [0; 16], "unused".into(), Default::default());
        let store = SnapshotStore::new(&os::seams(RocksOptions::default()), &config);
        let (group, target) = (GroupId(1), NodeId(2));
        let file = SnapshotFile { path: "any".into() };
        let [old, new] = [5, 7].map(|offset| {
            let transfer = store.begin_transfer(group, target, &file);
            transfer.go_on_at(offset);
            transfer
        });
        drop(old);
        assert_eq!(store.sent(group, target), 7);
        drop(new);
        assert_eq!(store.sent(group, target), 0);
    }

    #[tokio::test]
    async fn a_transfer_that_never_ends_pins_the_log_for_a_limited_time() {
        let pinned_for = |log_pin_max| {
            let mut config =
                ConsensusConfig::new(NodeId(1), [0; 16], "unused".into(), Default::default());
            config.log_pin_max = log_pin_max;
            let store = SnapshotStore::new(&os::seams(RocksOptions::default()), &config);
            let file = SnapshotFile { path: "any".into() };
            let transfer = store.begin_transfer(GroupId(1), NodeId(2), &file);
            let over = async move { store.until_not_sent(GroupId(1), None).await };
            (transfer, Box::pin(over))
        };
        let (transfer, mut over) = pinned_for(Duration::from_secs(3_600));
        assert!((&mut over).now_or_never().is_none());
        drop(transfer);
        over.await;
        let (_transfer, over) = pinned_for(Duration::from_millis(1));
        over.await;
    }

    #[test]
    fn the_first_snapshot_needs_room_too() {
        let directory = tempfile::tempdir().unwrap();
        let seams = os::seams(RocksOptions::default());
        let config = ConsensusConfig::new(
            NodeId(1),
            [0; 16],
            directory.path().to_owned(),
            Default::default(),
        );
        let store = SnapshotStore::new(&seams, &config);
        assert!(!store.has_room(None, u64::MAX).unwrap());
        assert!(store.has_room(None, 0).unwrap());
    }
}
