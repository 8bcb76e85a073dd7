//! Tables as RocksDB's own files, in a directory beside the database's: `tables/NAME.sst`, where NAME
//! is the BLAKE3 of the file in hexadecimal digits. What is not finished is called otherwise, and is
//! deleted when the store is opened.
//!
//! The store takes in a link of the file, not a copy, and puts it on the lowest level that has nothing
//! in its range.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, DBCompressionType, IngestExternalFileOptions, Options,
    SstFileWriter,
};

use super::{RocksStorage, Shared, family_options};
use crate::storage::{
    Family, Fill, NO_ROOM, Scratch, StorageError, TableName, TableReceiver, TableRef, TableSink,
    TableUse, Tables,
};

pub const DIRECTORY: &str = "tables";
const FINISHED: &str = "sst";
const UNFINISHED: &str = "part";
/// The fastest level that codes literals, which shrinks texts.
const MEMORIES_ZSTD_LEVEL: i32 = 1;
/// The literals of edges are hashes. Trying to code them takes time and saves nothing.
const EDGES_ZSTD_LEVEL: i32 = -1;
/// A sample of a table, which its blocks refer to for the hashes of hubs and for what all records share.
const DICTIONARY_BYTES: i32 = 64 << 10;
/// Fewer records do not repay the size of a dictionary.
const DICTIONARY_RECORDS_MIN: u64 = 30_000;
/// Hashes order a table, so its start is a fair sample. The crate has no setter for this option.
const SAMPLE_THE_START: &str = "compression_opts={max_dict_buffer_bytes=262144}";
const SCAN_RESTART_INTERVAL: i32 = 64;
/// How much a table grows between two checks of the free disk space.
const ROOM_CHECK_BYTES: usize = 4 << 20;
/// RocksDB's default, which only zlib reads.
const WINDOW_BITS: i32 = -14;

/// Where the files are, and the names of those that are not finished.
pub struct TableFiles {
    directory: PathBuf,
    next: AtomicU64,
}

/// A file that goes when this is dropped.
struct Unfinished(PathBuf);

impl Drop for Unfinished {
    fn drop(&mut self) {
        // It is gone already when it was finished; one that stays goes with the next start.
        let _gone = fs::remove_file(&self.0);
    }
}

fn failed<E: ToString>(path: &Path) -> impl Fn(E) -> StorageError + '_ {
    move |error| StorageError::Table {
        what: path.display().to_string(),
        reason: error.to_string(),
    }
}

impl TableFiles {
    pub fn open(database: &Path) -> Result<Self, StorageError> {
        let directory = database.join(DIRECTORY);
        fs::create_dir_all(&directory).map_err(failed(&directory))?;
        for entry in fs::read_dir(&directory).map_err(failed(&directory))? {
            let path = entry.map_err(failed(&directory))?.path();
            if path.extension().is_some_and(|it| it == UNFINISHED) {
                fs::remove_file(&path).map_err(failed(&path))?;
            }
        }
        let next = AtomicU64::new(0);
        Ok(Self { directory, next })
    }

    fn path(&self, name: &TableName) -> PathBuf {
        self.directory.join(format!("{name}.{FINISHED}"))
    }

    fn unfinished(&self) -> Unfinished {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        Unfinished(self.directory.join(format!("{number}.{UNFINISHED}")))
    }

    /// Gives a file whose bytes are on disk its name.
    fn finish(&self, file: &Unfinished, name: &TableName) -> Result<(), StorageError> {
        fs::rename(&file.0, self.path(name)).map_err(failed(&file.0))?;
        self.sync()
    }

    fn sync(&self) -> Result<(), StorageError> {
        engram_platform::files::sync(&self.directory).map_err(failed(&self.directory))
    }
}

struct ScratchFile {
    /// First, so that it is closed before it is removed.
    file: Mutex<File>,
    name: Unfinished,
}

impl Scratch for ScratchFile {
    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        self.file.append(bytes)
    }

    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, bytes)
    }

    fn open_native(&self) -> io::Result<Option<File>> {
        File::open(&self.name.0).map(Some)
    }
}

struct Sink<'a> {
    shared: &'a Shared,
    writer: SstFileWriter<'a>,
    path: &'a Path,
    /// Bytes until the next check of the free disk space.
    allowance: usize,
}

impl TableSink for Sink<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        if self.allowance == 0 {
            let spare = self.shared.reserve.room().spare_bytes;
            if spare == 0 {
                return Err(failed(self.path)(NO_ROOM));
            }
            self.allowance = spare.min(ROOM_CHECK_BYTES as u64) as usize;
        }
        self.allowance = self.allowance.saturating_sub(key.len() + value.len());
        self.writer.put(key, value).map_err(failed(self.path))
    }
}

struct Receiving {
    shared: Arc<Shared>,
    table: TableRef,
    unfinished: Unfinished,
    file: BufWriter<File>,
    hasher: blake3::Hasher,
    received: u64,
}

impl TableReceiver for Receiving {
    fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.received += bytes.len() as u64;
        if self.received > self.table.bytes {
            return Err(StorageError::Table {
                what: format!("table {}", self.table.name),
                reason: "received more bytes than its announced size".into(),
            });
        }
        self.hasher.update(bytes);
        self.file
            .write_all(bytes)
            .map_err(failed(&self.unfinished.0))
    }

    fn finish(mut self: Box<Self>) -> Result<(), StorageError> {
        let name = TableName(self.hasher.finalize().into());
        if self.received != self.table.bytes || name != self.table.name {
            return Err(StorageError::Corrupt {
                what: format!("table {}", self.table.name),
                reason: "its size or hash differs from the announced one".into(),
            });
        }
        let flushed = self.file.flush();
        let synced = flushed.and_then(|()| self.file.get_ref().sync_all());
        synced.map_err(failed(&self.unfinished.0))?;
        self.shared.tables.finish(&self.unfinished, &name)
    }
}

impl Shared {
    /// These tables are written once and kept long, unlike those of a flush.
    fn table_options(
        &self,
        family: Family,
        table_use: TableUse,
    ) -> Result<Options, rocksdb::Error> {
        let mut options = family_options(family, self.sizes, &self.cache);
        let level = match family {
            Family::Memories => MEMORIES_ZSTD_LEVEL,
            Family::Edges => EDGES_ZSTD_LEVEL,
            Family::Vectors | Family::Log | Family::Metadata => return Ok(options),
        };
        let mut dictionary_bytes = 0;
        match table_use {
            TableUse::Lookups { records } if records < DICTIONARY_RECORDS_MIN => {}
            TableUse::Lookups { .. } => {
                options = options.get_options_from_string(SAMPLE_THE_START)?;
                dictionary_bytes = DICTIONARY_BYTES;
            }
            // Scans use no filter.
            TableUse::ShortScans => {
                let mut table = BlockBasedOptions::default();
                table.set_block_cache(&self.cache);
                table.set_format_version(6);
                table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
                table.set_block_restart_interval(SCAN_RESTART_INTERVAL);
                options.set_block_based_table_factory(&table);
            }
        }
        options.set_compression_type(DBCompressionType::Zstd);
        options.set_compression_options(WINDOW_BITS, level, 0, dictionary_bytes);
        Ok(options)
    }

    fn ingest_family(&self, family: Family, tables: &[TableRef]) -> Result<(), StorageError> {
        let mut links = Vec::new();
        for table in tables.iter().filter(|table| table.family == family) {
            let (path, link) = (self.tables.path(&table.name), self.tables.unfinished());
            fs::hard_link(&path, &link.0).map_err(failed(&path))?;
            links.push(link);
            // Recalls need little of what such a load leaves in the cache. A graph's next writes do need its blocks.
            if family == Family::Vectors {
                self.tidiness.note_write(table.bytes);
            }
        }
        if links.is_empty() {
            return Ok(());
        }
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        let paths = links.iter().map(|link| &link.0).collect();
        let handle = self.family(family);
        let ingested = self
            .db
            .ingest_external_file_cf_opts(handle, &options, paths);
        ingested.map_err(|error| self.poison(&error))
    }
}

impl Tables for RocksStorage {
    fn create(&self, family: Family, fill: &mut Fill<'_>) -> Result<TableRef, StorageError> {
        self.create_for(family, TableUse::Lookups { records: 0 }, fill)
    }

    fn scratch(&self) -> Result<Arc<dyn Scratch>, StorageError> {
        self.shared.check_in_place()?;
        let name = self.shared.tables.unfinished();
        let file = Mutex::new(File::create_new(&name.0).map_err(failed(&name.0))?);
        Ok(Arc::new(ScratchFile { file, name }))
    }

    fn create_for(
        &self,
        family: Family,
        table_use: TableUse,
        fill: &mut Fill<'_>,
    ) -> Result<TableRef, StorageError> {
        self.shared.check_in_place()?;
        let unfinished = self.shared.tables.unfinished();
        let path = unfinished.0.as_path();
        let options = self
            .shared
            .table_options(family, table_use)
            .map_err(failed(path))?;
        let mut sink = Sink {
            shared: &self.shared,
            allowance: 0,
            writer: SstFileWriter::create(&options),
            path,
        };
        sink.writer.open(path).map_err(failed(path))?;
        fill(&mut sink)?;
        // Syncs the file, too.
        sink.writer.finish().map_err(failed(path))?;
        let mut hasher = blake3::Hasher::new();
        let mut file = File::open(path).map_err(failed(path))?;
        hasher.update_reader(&mut file).map_err(failed(path))?;
        let name = TableName(hasher.finalize().into());
        self.shared.tables.finish(&unfinished, &name)?;
        Ok(TableRef {
            name,
            family,
            bytes: hasher.count(),
        })
    }

    fn receive(&self, table: TableRef) -> Result<Box<dyn TableReceiver>, StorageError> {
        self.shared.check_in_place()?;
        if self.shared.reserve.room().spare_bytes < table.bytes {
            return Err(StorageError::Table {
                what: format!("table {}", table.name),
                reason: NO_ROOM.into(),
            });
        }
        let unfinished = self.shared.tables.unfinished();
        let file = File::create(&unfinished.0).map_err(failed(&unfinished.0))?;
        Ok(Box::new(Receiving {
            shared: Arc::clone(&self.shared),
            table,
            unfinished,
            file: BufWriter::new(file),
            hasher: blake3::Hasher::new(),
            received: 0,
        }))
    }

    fn has(&self, name: &TableName) -> bool {
        self.shared.tables.path(name).exists()
    }

    fn read(
        &self,
        name: &TableName,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<u8>, StorageError> {
        let path = self.shared.tables.path(name);
        let mut file = File::open(&path).map_err(failed(&path))?;
        file.seek(SeekFrom::Start(offset)).map_err(failed(&path))?;
        let mut page = Vec::new();
        let read = file.take(bytes_max as u64).read_to_end(&mut page);
        read.map_err(failed(&path))?;
        Ok(page)
    }

    fn list(&self) -> Result<Vec<TableName>, StorageError> {
        let directory = &self.shared.tables.directory;
        let fail = failed(directory);
        let mut names = Vec::new();
        for entry in fs::read_dir(directory).map_err(&fail)? {
            names.extend(name_of(&entry.map_err(&fail)?.path()));
        }
        names.sort_unstable();
        Ok(names)
    }

    fn remove(&self, name: &TableName) -> Result<(), StorageError> {
        self.shared.check_in_place()?;
        let path = self.shared.tables.path(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&path)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn ingest(&self, tables: &[TableRef]) -> Result<(), StorageError> {
        self.shared.check_in_place()?;
        // Ingestion uses sequence numbers without a WAL record. An empty record explains the gap, and no
        // other write or sync may come before it.
        let _writes = self.shared.ingestion.write();
        let _syncing = self.shared.synced.lock();
        self.shared.check()?;
        self.shared.sync_wal()?;
        // While a snapshot exists every ingestion takes a sequence number, so recovery notices a lost one.
        let _snapshot = self.shared.db.snapshot();
        let ingested = Family::ALL
            .into_iter()
            .try_for_each(|family| self.shared.ingest_family(family, tables));
        if self.shared.check().is_err() {
            return ingested;
        }
        let written = self.shared.db.write(self.shared.stamped_batch(0));
        written.map_err(|error| self.shared.poison(&error))?;
        self.shared.sync_wal()?;
        ingested
    }
}

/// The table of a finished file; `None` for anything else that lies there.
fn name_of(path: &Path) -> Option<TableName> {
    let digits = path.file_name()?.to_str()?.strip_suffix(".sst")?;
    let hash = blake3::Hash::from_hex(digits).ok()?;
    Some(TableName(hash.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::{Batch, Durability, Order, Reader as _, RocksOptions, Storage as _};

    #[test]
    fn every_layout_is_read_back_and_a_dictionary_shrinks_edges_to_hubs() {
        let directory = tempfile::tempdir().unwrap();
        let store = RocksStorage::open(directory.path(), RocksOptions::default()).unwrap();
        let records = DICTIONARY_RECORDS_MIN;
        let hub = |n: u64| {
            blake3::hash(&(n * n % 997).to_le_bytes())
                .as_bytes()
                .to_vec()
        };
        let uses = [
            TableUse::Lookups { records: 0 },
            TableUse::Lookups { records },
            TableUse::ShortScans,
        ];
        let mut sizes = Vec::new();
        for (number, table_use) in (0_u64..).zip(uses) {
            let key = |n: u64| (number * records + n).to_be_bytes();
            let table = store.create_for(Family::Edges, table_use, &mut |sink| {
                (0..records).try_for_each(|n| sink.put(&key(n), &hub(n)))
            });
            let table = table.unwrap();
            store.ingest(&[table]).unwrap();
            for n in [0, records - 1] {
                assert_eq!(store.get(Family::Edges, &key(n)).unwrap(), Some(hub(n)));
            }
            sizes.push(table.bytes);
        }
        assert!(sizes[1] < sizes[0] / 4 * 3, "{sizes:?}");
        let pinned = store.shared.cache.get_pinned_usage();
        assert!(pinned >= DICTIONARY_BYTES as usize, "{pinned}");
    }

    #[test]
    fn loaded_vectors_are_on_disk_once_and_leave_the_cache_empty() {
        let directory = tempfile::tempdir().unwrap();
        let sizes = RocksOptions {
            block_cache_bytes: 256 << 10,
            ..RocksOptions::default()
        };
        let (store, family) = (
            RocksStorage::open(directory.path(), sizes).unwrap(),
            Family::Vectors,
        );
        let table = store.create(family, &mut |sink| {
            (0..200_u8).try_for_each(|n| sink.put(&[n], &[n; 1_536]))
        });
        store.ingest(&[table.unwrap()]).unwrap();
        let db = &store.shared.db;
        let files = || Vec::from_iter(db.live_files().unwrap().into_iter().map(|it| it.name));
        let (ingested, mut batch) = (files(), Batch::new());
        // RocksDB looks for tables to rewrite when a later view ends.
        batch.put(Family::Metadata, vec![1_u8], vec![1_u8]);
        store.write(batch, Durability::Buffered).unwrap();
        // Ingesting a table caches its first and last blocks.
        let is_cached = || store.view().get_cached(family, &[100]).is_some();
        assert_eq!(
            store.scan(family, &[0], &[200], Order::Ascending).count(),
            200
        );
        assert!(!is_cached());
        db.wait_for_compact(&rocksdb::WaitForCompactOptions::default())
            .unwrap();
        assert_eq!(files(), ingested);
        assert!(store.get(family, &[100]).unwrap().is_some() && is_cached());
        (0..2).for_each(|_| store.tidy().unwrap());
        assert!(!is_cached());
    }

    #[test]
    fn scratch_is_removed_when_it_is_dropped_and_after_a_crash() {
        let directory = tempfile::tempdir().unwrap();
        let open = || RocksStorage::open(directory.path(), RocksOptions::default()).unwrap();
        let files = || {
            fs::read_dir(directory.path().join(DIRECTORY))
                .unwrap()
                .count()
        };
        let store = open();
        drop(store.scratch().unwrap());
        std::mem::forget(store.scratch().unwrap());
        drop(store);
        assert_eq!(files(), 1);
        drop(open());
        assert_eq!(files(), 0);
    }
}
