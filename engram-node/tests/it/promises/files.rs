//! Searches every file under a directory for byte strings, as someone who holds the disk could.
//!
//! RocksDB's files are decoded here instead of opened as a database, which would hide deleted and shadowed records.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use aho_corasick::AhoCorasick;
use engram_core::storage::{Batch, Durability, Family, RocksOptions, RocksStorage, Storage as _};

/// The last bytes of a table.
const TABLE_MAGIC: [u8; 8] = 0x88e2_41b7_85f4_cff7_u64.to_le_bytes();
const FOOTER_BYTES: usize = 53;
/// The compression type and the checksum after each block of a table.
const TRAILER_BYTES: usize = 5;
/// A write-ahead log or a manifest consists of blocks, and a header interrupts a record at the start of each.
const LOG_BLOCK_BYTES: usize = 32 << 10;
const LOG_HEADER_BYTES: usize = 7;
/// Listings of a directory whose files keep changing.
const PASSES_MAX: usize = 40;
/// How long a pass waits for the tables that are being written.
const PAUSE: Duration = Duration::from_millis(25);

/// A file that holds one of the byte strings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Found {
    /// Position of the byte string among those that were asked for.
    pub needle: usize,
    pub file: PathBuf,
}

/// Which files under `directory` hold which of `needles`, compressed or not. A node may be running on it.
pub fn search(directory: &Path, needles: &[impl AsRef<[u8]>]) -> Vec<Found> {
    let needles = AhoCorasick::new(needles).expect("few enough needles");
    let (mut found, mut done) = (BTreeSet::new(), BTreeSet::new());
    // A compaction may move records into a file that the last listing did not have.
    for _ in 0..PASSES_MAX {
        let mut files = files_under(directory);
        files.retain(|file| !done.contains(file));
        if files.is_empty() {
            break;
        }
        for file in files {
            let Some(bytes) = unless_gone(fs::read(&file)) else {
                continue;
            };
            let mut look = |bytes: &[u8]| {
                found.extend(needles.find_overlapping_iter(bytes).map(|it| Found {
                    needle: it.pattern().as_usize(),
                    file: file.clone(),
                }));
            };
            look(&bytes);
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            if bytes.ends_with(&TABLE_MAGIC) {
                visit_table(&bytes, &mut look);
            } else if name.ends_with(".sst") {
                std::thread::sleep(PAUSE);
                continue;
            } else if name.ends_with(".log") || name.starts_with("MANIFEST") {
                look(&without_log_headers(&bytes));
            }
            done.insert(file);
        }
    }
    Vec::from_iter(found)
}

fn unless_gone<T>(result: io::Result<T>) -> Option<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        other => Some(other.expect("readable")),
    }
}

fn files_under(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in unless_gone(fs::read_dir(directory)).into_iter().flatten() {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files.extend(files_under(&path));
        } else if path.is_file() {
            files.push(path);
        }
    }
    files
}

fn without_log_headers(log: &[u8]) -> Vec<u8> {
    let blocks = log.chunks(LOG_BLOCK_BYTES);
    Vec::from_iter(blocks.filter_map(|block| block.get(LOG_HEADER_BYTES..))).concat()
}

/// Visits the keys and values of a table's records, indexes and range deletions (`table/format.cc` of RocksDB).
fn visit_table(table: &[u8], visit: &mut dyn FnMut(&[u8])) {
    let footer = table.len() - FOOTER_BYTES;
    assert!(fixed32(&table[footer + 41..]) >= 6, "an older table format");
    let size = fixed32(&table[footer + 13..]);
    let meta = entries(&block_at(table, footer - TRAILER_BYTES - size, size));
    let named = |name: &str| {
        let entry = meta.iter().find(|(key, _)| key == name.as_bytes());
        entry.map(|(_, handle)| block(table, &mut handle.as_slice()))
    };
    let properties = entries(&named("rocksdb.properties").expect("properties"));
    let is_partitioned = properties
        .iter()
        .any(|(key, value)| key == b"rocksdb.block.based.table.index.type" && value[0] == 2);
    let mut blocks = vec![named("rocksdb.index").expect("an index")];
    for _ in 0..=usize::from(is_partitioned) {
        for index in std::mem::take(&mut blocks) {
            visit(&index);
            blocks.extend(children(table, &index));
        }
    }
    for block in blocks.into_iter().chain(named("rocksdb.range_del")) {
        for (key, value) in entries(&block) {
            visit(&key);
            visit(&value);
        }
    }
}

/// The blocks that an index block points to.
fn children(table: &[u8], index: &[u8]) -> Vec<Vec<u8>> {
    let (mut rest, mut children) = (without_restarts(index), Vec::new());
    while !rest.is_empty() {
        assert_eq!(varint(&mut rest), 0, "an index entry that is a delta");
        let key_bytes = varint(&mut rest);
        rest = &rest[key_bytes..];
        children.push(block(table, &mut rest));
    }
    children
}

/// A key is stored without the prefix that it shares with the one before.
fn entries(block: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (mut rest, mut key, mut entries) = (without_restarts(block), Vec::new(), Vec::new());
    while !rest.is_empty() {
        let [shared, own, value_bytes] = [(); 3].map(|()| varint(&mut rest));
        key.truncate(shared);
        key.extend_from_slice(&rest[..own]);
        entries.push((key.clone(), rest[own..][..value_bytes].to_vec()));
        rest = &rest[own + value_bytes..];
    }
    entries
}

fn without_restarts(block: &[u8]) -> &[u8] {
    let end = block.len() - 4;
    // The four highest bits are flags.
    &block[..end - 4 * (fixed32(&block[end..]) & 0x0fff_ffff)]
}

/// Takes a handle from the front of `handle`, and reads its block.
fn block(table: &[u8], handle: &mut &[u8]) -> Vec<u8> {
    let [offset, size] = [(); 2].map(|()| varint(handle));
    block_at(table, offset, size)
}

fn block_at(table: &[u8], offset: usize, size: usize) -> Vec<u8> {
    let (mut stored, compression) = (&table[offset..][..size], table[offset + size]);
    if compression == 0 {
        return stored.to_vec();
    }
    let size = varint(&mut stored);
    match compression {
        4 | 5 => lz4_flex::block::decompress(stored, size).expect("an LZ4 block"),
        7 => zstd::bulk::decompress(stored, size).expect("a zstd block"),
        other => panic!("the unknown compression {other}"),
    }
}

fn fixed32(bytes: &[u8]) -> usize {
    u32::from_le_bytes(*bytes.first_chunk().expect("four bytes")) as usize
}

fn varint(bytes: &mut &[u8]) -> usize {
    prost::encoding::decode_varint(bytes).expect("a varint") as usize
}

#[test]
fn the_search_finds_what_grep_cannot() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    // Each opening writes the log of the session before into tables.
    let session = |fill: &dyn Fn(&mut Batch)| {
        let store = RocksStorage::open(path, RocksOptions::default()).expect("it opens");
        let mut batch = Batch::new();
        fill(&mut batch);
        store.write(batch, Durability::Sync).expect("written");
    };
    let grep = |needle: &str| {
        let needle = AhoCorasick::new([needle]).expect("a needle");
        let mut files = files_under(path).into_iter();
        files.any(|file| needle.is_match(&fs::read(file).expect("readable")))
    };
    session(&|batch| {
        for number in 0..2_000 {
            let value = format!("the deleted secret number {number:04}").repeat(3);
            batch.put(Family::Memories, format!("shared-key-{number:04}"), value);
        }
    });
    let logged = Vec::from_iter((0..3_000).map(|number| format!("logged marker {number:010}")));
    session(&|batch| {
        batch.delete(Family::Memories, "shared-key-1235");
        batch.put(Family::Log, "long", logged.concat());
    });

    let cut = logged.iter().skip(1_300).find(|it| !grep(it));
    let hidden = [
        "the deleted secret number 1235",
        "shared-key-1237",
        cut.expect("a header of the log interrupts one"),
    ];
    for (needle, extension) in hidden.into_iter().zip(["sst", "sst", "log"]) {
        assert!(!grep(needle), "grep finds {needle:?}");
        let found = search(path, &["never written", needle]);
        assert_eq!(found.len(), 1, "{needle:?}: {found:?}");
        assert_eq!(found[0].needle, 1);
        assert_eq!(found[0].file.extension(), Some(extension.as_ref()));
    }
}
