//! The bytes of a pack. Numbers are little-endian, and structures are in postcard, so field order is the format.
//!
//! ```text
//! header     "ENGRPACK"  version(4)  salt(4)  directory bytes(4)  body bytes(8)  CRC-32C(4)
//! directory  one page. After the structure, since 0.4: whether Cypher's ids have 53 bits; since 0.5: the first expiry,
//!            and the moved ids
//! body       tables, each a run of blocks
//!
//! block      bytes  CRC-32C of the salt, the block's offset in the body, and the bytes(4)
//! page       a block of: unpacked length(4)  one Zstandard frame
//! ```
//!
//! A *row* is a memory's position in the order of ids, so what has similar ids is read together. The missing target of an
//! association has a row too. [`Directory`] lists the tables, [`pages`] has their contents, and [`keys`] those of the index.

pub mod keys;
pub mod pages;

use engram_core::index::detached::GraphHead;
use engram_core::scope::split_space;
use engram_core::text::AnalyserVersion;
use engram_core::types::SpaceConfig;
use serde::{Deserialize, Serialize};

use crate::{Error, Result};

pub const MAGIC: &[u8; 8] = b"ENGRPACK";
pub const VERSION: u32 = 1;
pub const HEADER_BYTES: usize = 32;
pub const CHECKSUM_BYTES: usize = 4;
/// Bytes of one page of a pack, packed or not. The associations of one memory are in one page.
pub const PACK_PAGE_BYTES_MAX: usize = 256 << 20;
/// The offset under which the directory's checksum is computed.
pub const DIRECTORY_OFFSET: u64 = u64::MAX;
/// Entries in a page of a column, or of the order of hashes.
pub const COLUMN_ROWS: u32 = 4_096;
/// Fills a list of links, and stands for "no vector".
pub const NO_SLOT: u32 = u32::MAX;

// The codes of vectors are stored as the engine holds them.
const _: () = assert!(cfg!(target_endian = "little"));

pub type Row = u32;

/// What a pack was made from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Origin {
    /// Its name has no branch, point or scope.
    pub config: SpaceConfig,
    /// The name as it was given, such as `notes@draft:v1{u1}`.
    pub revision: String,
    /// The time of the state.
    pub millis: u64,
    /// `None` without a keyword index.
    pub analyser: Option<AnalyserVersion>,
    pub embedder: Option<String>,
    /// Random, so that a block of another pack at the same address does not pass.
    pub salt: u32,
}

impl Origin {
    /// The time of a past state, which a search takes for "now".
    #[must_use]
    pub fn past_millis(&self) -> Option<u64> {
        split_space(&self.revision)
            .0
            .contains(':')
            .then_some(self.millis)
    }

    #[must_use]
    pub fn scope(&self) -> Option<&str> {
        split_space(&self.revision).1
    }
}

#[derive(Serialize, Deserialize)]
pub struct Directory {
    pub origin: Origin,
    pub totals: Totals,
    /// The first row of each page of `records` and `vertices`.
    pub first_rows: Vec<Row>,
    pub records: Table,
    /// By id.
    pub vertices: Table,
    /// By the hash of the id.
    pub hashes: Table,
    /// By [`keys`].
    pub attributes: Table,
    /// By term.
    pub postings: Table,
    /// Columns: the number of tokens, and the slot of the vector.
    pub lengths: Table,
    pub slots: Table,
    pub vectors: VectorTables,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Totals {
    pub rows: u32,
    pub memories: u32,
    pub edges: u64,
    /// Memories with terms, and the sum of their lengths.
    pub documents: u64,
    pub tokens: u64,
    pub has_messages: bool,
    pub has_validity: bool,
    /// A property is missing from the attribute index.
    pub has_unindexed: bool,
}

/// Pages, one behind the other.
#[derive(Default, Serialize, Deserialize)]
pub struct Table {
    pub offset: u64,
    pub sizes: Vec<u32>,
    /// In a sorted table: for each page a key that is at most its first, and above the last of the page before.
    pub keys: Vec<Box<[u8]>>,
}

/// The offsets of three tables whose blocks have one size and are not compressed, so that each can be read alone.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct VectorTables {
    pub head: GraphHead,
    /// By slot: its row, the number of its first upper list, 2m links, and what walks compare.
    pub nodes: u64,
    /// Lists of m links.
    pub upper: u64,
    /// By slot: the embedding. Empty if that is what walks compare.
    pub embeddings: u64,
}

pub struct Header {
    pub salt: u32,
    pub directory_bytes: u32,
    pub body_bytes: u64,
}

impl Header {
    pub fn encode(&self) -> Vec<u8> {
        let numbers = [VERSION, self.salt, self.directory_bytes].map(u32::to_le_bytes);
        let mut bytes = [
            MAGIC,
            numbers.as_flattened(),
            &self.body_bytes.to_le_bytes(),
        ]
        .concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Later versions keep the places of the magic number, the version and the checksum.
    pub fn decode(start: &[u8]) -> Result<Self> {
        let rest = start.strip_prefix(MAGIC).ok_or(Error::NotAPack)?;
        let numbers = rest
            .as_chunks()
            .0
            .first_chunk()
            .ok_or(Error::Cut(HEADER_BYTES as u64))?;
        let [version, salt, directory_bytes, low, high, checksum] = numbers.map(u32::from_le_bytes);
        if checksum != crc32c::crc32c(&start[..HEADER_BYTES - CHECKSUM_BYTES]) {
            return Err(Error::Damaged(0));
        }
        if version > VERSION {
            return Err(Error::Newer(version));
        }
        let body_bytes = u64::from(high) << 32 | u64::from(low);
        let header = Self {
            salt,
            directory_bytes,
            body_bytes,
        };
        let fits = directory_bytes as usize <= PACK_PAGE_BYTES_MAX && body_bytes <= u64::MAX / 2;
        ensure(fits && start.starts_with(&header.encode()))?;
        Ok(header)
    }

    pub fn body_start(&self) -> u64 {
        HEADER_BYTES as u64 + u64::from(self.directory_bytes)
    }
}

pub fn ensure(holds: bool) -> Result<()> {
    holds.then_some(()).ok_or(Error::Malformed)
}

pub fn checksum(salt: u32, offset: u64, bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let seed = crc32c::crc32c_append(salt, &offset.to_le_bytes());
    crc32c::crc32c_append(seed, bytes).to_le_bytes()
}

/// The bytes of a block, if they have their checksum.
pub fn verified(salt: u32, offset: u64, block: &[u8]) -> Option<&[u8]> {
    let (bytes, stored) = block.split_last_chunk()?;
    (*stored == checksum(salt, offset, bytes)).then_some(bytes)
}

pub fn unpack(page: &[u8]) -> Result<Vec<u8>> {
    let (length, frame) = page.split_first_chunk().ok_or(Error::Malformed)?;
    let length = u32::from_le_bytes(*length) as usize;
    ensure(length <= PACK_PAGE_BYTES_MAX)?;
    let mut bytes = vec![0; length];
    #[cfg(not(target_family = "wasm"))]
    let written = zstd::bulk::decompress_to_buffer(frame, &mut bytes[..]);
    #[cfg(target_family = "wasm")]
    let written = ruzstd::decoding::FrameDecoder::new().decode_all(frame, &mut bytes);
    ensure(written.ok() == Some(length))?;
    Ok(bytes)
}
