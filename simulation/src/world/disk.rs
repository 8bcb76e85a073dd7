//! A node's disk: it outlives the node's processes, and fails as it is told.
//!
//! The store is the in-memory engine, which loses unsynced batches in a crash; files are durable
//! from the moment a write returns, as the seam promises. A machine that dies at a write is dead from
//! that moment: its life ends inside the call.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Error, ErrorKind, Result, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_cluster::seams::{Disk, FileWriter};
use engram_core::keys;
use engram_core::storage::{
    Batch, BatchOp, Damage, Durability, Family, Fill, MemoryStorage, Order, Reader, Reclaimed,
    Records, Storage, StorageError, StoredRange, TableName, TableReceiver, TableRef, Tables,
    WritePosition,
};
use engram_core::types::{GroupId, PartitionId};
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::reads::{self, CountedView};
use super::seams::{Ledger, Life};
use super::trace::digest;
use crate::observe::DiskEntry;
use crate::wal;

/// Bytes of the key of a log entry: group, tag, index.
const LOG_RECORD_KEY_BYTES: usize = 17;
/// How often a damaged log is that of the cluster map.
const MAP_DAMAGED: f64 = 0.3;
/// The records of a log that are likely to be read again.
const LOG_END_RECORDS: usize = 4;

/// What is on the platters, and what is to go wrong.
#[derive(Default)]
struct Platters {
    store: MemoryStorage,
    files: BTreeMap<PathBuf, Arc<[u8]>>,
    full: bool,
    trap: Option<Trap>,
    /// A write has failed, or the next one will.
    spoiled: bool,
    /// A record was damaged, and no majority is to lose what it had.
    damaged: bool,
    /// Records have read wrong at some time.
    was_damaged: bool,
    /// It has held a record that no log wrote.
    was_corrupted: bool,
    /// What is damaged stays so when the process is started again.
    lasts: bool,
    /// Recovery from a power cut went wrong, so the store does not open.
    unrecoverable: Option<String>,
}

/// From when on the writes before a trap count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Begins {
    Now,
    /// When the next file of a snapshot or an index is whole.
    AtFile,
    /// When the next snapshot that came from another node is about to be installed.
    AtInstallation,
}

/// The machine dies at a write.
#[derive(Clone, Copy, Debug)]
pub struct Trap {
    pub begins: Begins,
    /// Writes before it.
    pub others: u32,
    /// Whether that write is done.
    pub after: bool,
}

/// A disk. Clones share it.
#[derive(Clone, Default)]
pub struct Platter(Arc<Mutex<Platters>>);

impl Platter {
    /// Puts a file on the disk as an operator does, untouched by faults.
    pub fn install_file(&self, path: &str, bytes: &[u8]) {
        self.0.lock().files.insert(path.into(), bytes.into());
    }

    /// The machine dies; unsynced pages are lost in any order, and production's recovery decides which batches
    /// are kept. Returns how many were lost.
    pub fn crash(&self, generator: &mut StdRng) -> usize {
        let mut platters = self.0.lock();
        let unsynced = platters.store.unsynced_batches();
        let kept = wal::power_cut(unsynced, generator).unwrap_or_else(|reason| {
            platters.unrecoverable = Some(reason);
            0
        });
        let store = platters.store.crash(kept);
        platters.open_again(store);
        unsynced - kept
    }

    /// The process ends in order: what it wrote stays.
    pub fn close(&self) {
        let mut platters = self.0.lock();
        let unsynced = platters.store.unsynced_batches();
        let store = platters.store.crash(unsynced);
        platters.open_again(store);
    }

    pub fn set_trap(&self, trap: Option<Trap>) {
        self.0.lock().trap = trap;
    }

    pub fn fill(&self) {
        let mut platters = self.0.lock();
        platters.full = true;
        platters.spoiled = true;
    }

    pub fn fail_next_sync(&self, visible: bool) {
        let mut platters = self.0.lock();
        platters.store.fail_next_sync(visible);
        platters.spoiled = true;
    }

    /// One record reads wrong: a bit of a log entry, which only the log's own checksums show, or any
    /// record altogether. A bit may stay wrong when the process is started again, and does where
    /// nobody looks before (`at_rest`). Whether there was one.
    pub fn damage(&self, generator: &mut StdRng, at_rest: bool) -> bool {
        let mut platters = self.0.lock();
        let flip = at_rest || generator.random_bool(0.6);
        let family = match flip {
            true => Family::Log,
            false => Family::ALL[generator.random_range(0..Family::ALL.len())],
        };
        let mut keys = platters.store.keys_on_disk(family);
        if flip {
            keys.retain(|key| key.len() == LOG_RECORD_KEY_BYTES);
            let chosen = draw_log(&keys, generator);
            keys.retain(|key| key.starts_with(&chosen));
        }
        if keys.is_empty() {
            return false;
        }
        let at = match flip && generator.random_bool(0.5) {
            true => {
                let back = generator.random_range(1..=LOG_END_RECORDS);
                keys.len().saturating_sub(back)
            }
            false => generator.random_range(0..keys.len()),
        };
        let key = &keys[at];
        let value = platters.store.get(family, key).ok().flatten();
        let bits = value.map_or(0, |value| value.len() * 8);
        let damage = match flip && bits > 0 {
            true => Damage::FlippedBit(generator.random_range(0..bits)),
            false => Damage::Unreadable,
        };
        // Nothing was written meanwhile: what starts on it has a store that works.
        platters.spoiled |= !at_rest;
        platters.damaged = true;
        platters.was_damaged = true;
        platters.lasts = flip && (at_rest || generator.random_bool(0.5));
        platters.store.damage(family, key, damage)
    }

    /// The last record of the cluster map's log reads wrong from now on: what a process finds when it
    /// starts. Whether there was one.
    pub fn damage_map(&self, generator: &mut StdRng) -> bool {
        let mut platters = self.0.lock();
        let map = GroupId::CONTROL.0.to_be_bytes();
        let mut keys = platters.store.keys_on_disk(Family::Log);
        keys.retain(|key| key.len() == LOG_RECORD_KEY_BYTES && key.starts_with(&map));
        let Some(last) = keys.last() else {
            return false;
        };
        platters.damaged = true;
        platters.was_damaged = true;
        platters.lasts = true;
        let bit = generator.random_range(0..usize::from(u16::MAX));
        platters
            .store
            .damage(Family::Log, last, Damage::FlippedBit(bit))
    }

    /// Whether records have ever read wrong.
    pub fn was_damaged(&self) -> bool {
        self.0.lock().was_damaged
    }

    pub fn note_corrupted(&self) {
        self.0.lock().was_corrupted = true;
    }

    /// Whether it has ever held a record that no log wrote.
    pub fn was_corrupted(&self) -> bool {
        self.0.lock().was_corrupted
    }

    /// Whether a record was damaged, though it may have been written again since.
    pub fn is_damaged(&self) -> bool {
        self.0.lock().damaged
    }

    /// Whether records read wrong.
    pub fn reads_wrong(&self) -> bool {
        self.0.lock().store.reads_wrong()
    }

    /// Whether no write has failed and all records read right.
    pub fn is_sound(&self) -> bool {
        let platters = self.0.lock();
        !platters.store.reads_wrong() && !platters.spoiled
    }

    /// Whether there is a log entry.
    pub fn has_log(&self) -> bool {
        let keys = self.0.lock().store.keys_on_disk(Family::Log);
        keys.iter().any(|key| key.len() == LOG_RECORD_KEY_BYTES)
    }

    /// What was unreadable reads as it was written, unless the damage lasts.
    pub fn repair(&self) {
        let mut platters = self.0.lock();
        if !platters.lasts {
            platters.heal();
        }
    }

    /// No fault waits to happen any more; whether the store may refuse writes until it is opened
    /// again.
    pub fn calm(&self) -> bool {
        let mut platters = self.0.lock();
        platters.full = false;
        platters.trap = None;
        platters.heal();
        platters.spoiled
    }

    /// Every record and every file.
    pub fn stored(&self) -> Vec<DiskEntry> {
        let platters = self.0.lock();
        let mut stored = Vec::new();
        for family in Family::ALL {
            let records = platters
                .store
                .scan(family, &[], &[u8::MAX; 64], Order::Ascending);
            stored.extend(records.flatten().map(|(key, value)| DiskEntry {
                place: family.name().to_owned(),
                partition: partition_of(family, &key),
                value: value.to_vec(),
            }));
        }
        let files = platters.files.iter().map(|(path, bytes)| DiskEntry {
            place: path.display().to_string(),
            partition: None,
            value: bytes.to_vec(),
        });
        stored.extend(files);
        stored
    }

    pub fn store(&self) -> MemoryStorage {
        self.0.lock().store.clone()
    }
}

/// The beginning of the keys of one log: each is as likely as another, however long it is, but for
/// that of the cluster map, which is short and matters to all.
fn draw_log(keys: &[Box<[u8]>], generator: &mut StdRng) -> Vec<u8> {
    let map = GroupId::CONTROL.0.to_be_bytes().to_vec();
    let group = |key: &[u8]| key[..size_of::<u64>()].to_vec();
    let groups: BTreeSet<Vec<u8>> = keys.iter().map(|key| group(key)).collect();
    if generator.random_bool(MAP_DAMAGED) && groups.contains(&map) {
        return map;
    }
    let chosen = generator.random_range(0..groups.len().max(1));
    groups.into_iter().nth(chosen).unwrap_or_default()
}

/// The partition that a record belongs to, if it is one's.
fn partition_of(family: Family, key: &[u8]) -> Option<PartitionId> {
    match family {
        Family::Log => None,
        Family::Metadata => keys::parse_partition(key),
        Family::Memories | Family::Vectors | Family::Edges => {
            let (id, _) = key.split_first_chunk::<8>()?;
            Some(PartitionId(u64::from_be_bytes(*id)))
        }
    }
}

impl Platters {
    fn heal(&mut self) {
        self.store.heal();
        self.damaged = false;
        self.lasts = false;
    }

    fn open_again(&mut self, store: MemoryStorage) {
        self.store = store;
        self.full = false;
        self.trap = None;
        self.spoiled = false;
    }
}

/// A disk as one process sees it.
#[derive(Clone)]
pub struct SimDisk {
    platter: Platter,
    life: Arc<Life>,
    ledger: Arc<Ledger>,
}

/// What is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Written {
    Records,
    /// Of a snapshot or an index.
    File,
    /// A snapshot that was received takes its place.
    Received,
    /// Any other file.
    Note,
}

impl Written {
    fn at(path: &Path) -> Self {
        let directory = path.parent().and_then(Path::file_name);
        match directory.and_then(|name| name.to_str()) {
            Some("snapshots" | "staging" | "index" | "cache") => Self::File,
            _ => Self::Note,
        }
    }

    fn begins(self, trap: Begins) -> bool {
        match trap {
            Begins::Now => true,
            Begins::AtFile => matches!(self, Self::File | Self::Received),
            Begins::AtInstallation => self == Self::Received,
        }
    }
}

/// What becomes of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Done,
    DoneAndDead,
    Lost,
    Full,
}

impl SimDisk {
    pub fn new(platter: Platter, life: Arc<Life>, ledger: Arc<Ledger>) -> Self {
        Self {
            platter,
            life,
            ledger,
        }
    }

    fn fate(&self, what: Written) -> Fate {
        if self.life.is_over() {
            return Fate::Lost;
        }
        let mut platters = self.platter.0.lock();
        if platters.full {
            return Fate::Full;
        }
        match platters.trap {
            None => Fate::Done,
            Some(trap) if trap.begins != Begins::Now => {
                if what.begins(trap.begins) {
                    let begins = Begins::Now;
                    platters.trap = Some(Trap { begins, ..trap });
                }
                Fate::Done
            }
            Some(Trap {
                others: 0, after, ..
            }) => {
                platters.trap = None;
                self.life.end();
                self.ledger.event(format_args!(
                    "died at a write {} {after}",
                    self.life.place.0
                ));
                if after { Fate::DoneAndDead } else { Fate::Lost }
            }
            Some(trap) => {
                let others = trap.others - 1;
                platters.trap = Some(Trap { others, ..trap });
                Fate::Done
            }
        }
    }

    /// Whether a write of a file is to happen.
    fn file_fate(&self, what: Written) -> Result<()> {
        match self.fate(what) {
            Fate::Done | Fate::DoneAndDead => Ok(()),
            Fate::Lost => Err(Error::other("the machine is off")),
            Fate::Full => Err(Error::from(ErrorKind::StorageFull)),
        }
    }

    fn event(&self, what: &str, path: &Path, bytes: &[u8]) {
        let place = self.life.place.0;
        self.ledger.event(format_args!(
            "{what} {place} {} {} {:016x}",
            path.display(),
            bytes.len(),
            digest(bytes)
        ));
    }
}

impl Disk for SimDisk {
    fn open_store(&self, _directory: &Path) -> std::result::Result<Arc<dyn Storage>, StorageError> {
        if let Some(reason) = self.platter.0.lock().unrecoverable.clone() {
            let what = "the write-ahead log".into();
            return Err(StorageError::Corrupt { what, reason });
        }
        Ok(Arc::new(SimStore {
            writes: Mutex::default(),
            store: self.platter.store(),
            disk: self.clone(),
        }))
    }

    fn read_file(&self, path: &Path) -> Result<Vec<u8>> {
        let platters = self.platter.0.lock();
        let file = platters.files.get(path);
        file.map(|bytes| bytes.to_vec())
            .ok_or_else(|| Error::from(ErrorKind::NotFound))
    }

    fn write_file(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.file_fate(Written::at(path))?;
        self.event("file", path, bytes);
        let mut platters = self.platter.0.lock();
        platters.files.insert(path.to_owned(), bytes.into());
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> Result<()> {
        if self.life.is_over() {
            return Err(Error::other("the machine is off"));
        }
        self.platter.0.lock().files.remove(path);
        Ok(())
    }

    fn create_file(&self, path: &Path) -> Result<Box<dyn FileWriter>> {
        Ok(Box::new(Writer {
            disk: self.clone(),
            path: path.to_owned(),
            bytes: Vec::new(),
        }))
    }

    fn open_file(&self, path: &Path) -> Result<Box<dyn std::io::Read + Send>> {
        let platters = self.platter.0.lock();
        let file = platters.files.get(path).cloned();
        let file = file.ok_or_else(|| Error::from(ErrorKind::NotFound))?;
        Ok(Box::new(Cursor::new(file)))
    }

    fn rename_file(&self, from: &Path, to: &Path) -> Result<()> {
        self.file_fate(Written::Received)?;
        let mut platters = self.platter.0.lock();
        let file = platters.files.remove(from);
        let file = file.ok_or_else(|| Error::from(ErrorKind::NotFound))?;
        self.event("rename", to, &file);
        platters.files.insert(to.to_owned(), file);
        Ok(())
    }

    fn free_bytes(&self, _directory: &Path) -> Result<u64> {
        Ok(u64::MAX)
    }

    fn file_bytes(&self, path: &Path) -> Result<u64> {
        Ok(self.read_file(path)?.len() as u64)
    }

    fn list_files(&self, directory: &Path) -> Result<Vec<String>> {
        let platters = self.platter.0.lock();
        let here = platters
            .files
            .keys()
            .filter(|path| path.parent() == Some(directory));
        let names = here.filter_map(|path| path.file_name()?.to_str().map(str::to_owned));
        Ok(names.collect())
    }
}

/// A file in the making: nowhere before it is finished.
struct Writer {
    disk: SimDisk,
    path: PathBuf,
    bytes: Vec<u8>,
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}

impl FileWriter for Writer {
    fn finish(self: Box<Self>) -> Result<()> {
        self.disk.write_file(&self.path, &self.bytes)
    }
}

/// The store as one process sees it.
struct SimStore {
    /// By this count, long readers tell whether a purge waits for their views.
    writes: Mutex<u64>,
    store: MemoryStorage,
    disk: SimDisk,
}

fn batch_digest(batch: &Batch) -> u64 {
    let mut hash = blake3::Hasher::new();
    for op in batch.ops() {
        let (family, parts) = match op {
            BatchOp::Put { family, key, value } => (family, [&key[..], &value[..]]),
            BatchOp::Delete { family, key } => (family, [&key[..], &[]]),
            BatchOp::DeleteRange { family, start, end } => (family, [&start[..], &end[..]]),
        };
        hash.update(family.name().as_bytes());
        for part in parts {
            hash.update(&(part.len() as u64).to_le_bytes());
            hash.update(part);
        }
    }
    let mut first = [0; 8];
    first.copy_from_slice(&hash.finalize().as_bytes()[..8]);
    u64::from_le_bytes(first)
}

impl Reader for SimStore {
    fn get(
        &self,
        family: Family,
        key: &[u8],
    ) -> std::result::Result<Option<Vec<u8>>, StorageError> {
        reads::count(&self.disk.ledger);
        self.store.get(family, key)
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        reads::counted(
            &self.disk.ledger,
            self.store.scan(family, start, end, order),
        )
    }
}

impl SimStore {
    /// What becomes of records that are about to be written.
    fn admit_write(&self) -> Stored<()> {
        match self.disk.fate(Written::Records) {
            Fate::Lost => {
                return Err(StorageError::Write {
                    reason: "the machine is off".into(),
                });
            }
            Fate::Full => {
                // Poisons the store, as any failed write does.
                self.store.fail_next_write();
            }
            Fate::Done | Fate::DoneAndDead => {}
        }
        Ok(())
    }
}

impl Storage for SimStore {
    fn view(&self) -> Arc<dyn Reader> {
        Arc::new(CountedView {
            view: self.store.view(),
            ledger: Arc::clone(&self.disk.ledger),
        })
    }

    fn write(&self, batch: Batch, durability: Durability) -> std::result::Result<(), StorageError> {
        self.admit_write()?;
        let ledger = &self.disk.ledger;
        ledger.event(format_args!(
            "write {} {} {durability:?} {:016x}",
            self.disk.life.place.0,
            batch.bytes(),
            batch_digest(&batch)
        ));
        ledger.count("disk writes", 1);
        ledger.count("store bytes written", batch.bytes() as u64);
        if durability == Durability::Sync {
            ledger.count("disk syncs", 1);
        }
        *self.writes.lock() += 1;
        self.store.write(batch, durability)
    }

    fn tables(&self) -> &dyn Tables {
        self
    }

    fn bytes_on_disk(&self) -> u64 {
        self.store.bytes_on_disk()
    }

    fn write_position(&self) -> WritePosition {
        WritePosition(*self.writes.lock())
    }

    fn reclaim(&self, ranges: &[StoredRange], upto: WritePosition) -> Stored<Reclaimed> {
        self.store.reclaim(ranges, upto)
    }
}

type Stored<T> = std::result::Result<T, StorageError>;

impl SimDisk {
    /// Whether a table is to come into being.
    fn table_fate(&self) -> Stored<()> {
        let fate = self.file_fate(Written::File);
        fate.map_err(|error| StorageError::Table {
            what: "a table".into(),
            reason: error.to_string(),
        })
    }
}

impl Tables for SimStore {
    fn create(&self, family: Family, fill: &mut Fill<'_>) -> Stored<TableRef> {
        self.disk.table_fate()?;
        self.store.create(family, fill)
    }

    fn receive(&self, table: TableRef) -> Stored<Box<dyn TableReceiver>> {
        Ok(Box::new(Receiver {
            disk: self.disk.clone(),
            table: self.store.receive(table)?,
        }))
    }

    fn has(&self, name: &TableName) -> bool {
        self.store.has(name)
    }

    fn read(&self, name: &TableName, offset: u64, bytes_max: usize) -> Stored<Vec<u8>> {
        Tables::read(&self.store, name, offset, bytes_max)
    }

    fn list(&self) -> Stored<Vec<TableName>> {
        self.store.list()
    }

    fn remove(&self, name: &TableName) -> Stored<()> {
        self.store.remove(name)
    }

    fn ingest(&self, tables: &[TableRef]) -> Stored<()> {
        self.admit_write()?;
        self.store.ingest(tables)
    }
}

/// A table that comes from another node: nowhere before it is finished.
struct Receiver {
    disk: SimDisk,
    table: Box<dyn TableReceiver>,
}

impl TableReceiver for Receiver {
    fn write(&mut self, bytes: &[u8]) -> Stored<()> {
        self.table.write(bytes)
    }

    fn finish(self: Box<Self>) -> Stored<()> {
        self.disk.table_fate()?;
        self.table.finish()
    }
}
