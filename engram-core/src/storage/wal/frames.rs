//! The framing of RocksDB's write-ahead logs and manifests.
//!
//! ```text
//! file     = blocks of 32 KiB; a block ends in up to 6 bytes of padding
//! fragment = masked crc32c u32 | length u16 | type u8 | payload       (little-endian, within one block)
//! record   = one Full fragment, or First, Middle..., Last
//! ```
//!
//! Unlike RocksDB's reader, this one reports every gap, zeroed pages included, and searches byte by byte for
//! the next valid fragment.

use std::io::{self, Read};

/// Size of a block.
pub const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
const FULL: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;
const CHECKSUM_MASK: u32 = 0xa282_ead8;

/// A piece of a file.
pub(crate) enum Item<'a> {
    /// A valid record, and the offset at which it ends.
    Record { bytes: &'a [u8], end: u64 },
    /// Bytes that belong to no valid record.
    Invalid,
    /// The file ends inside a record.
    Truncated,
}

fn checksum(kind: u8, payload: &[u8]) -> u32 {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&[kind]), payload);
    crc.rotate_right(15).wrapping_add(CHECKSUM_MASK)
}

/// The type and payload of the fragment that `rest` starts with. `is_last` says that the file ends with `rest`.
fn fragment(rest: &[u8], is_last: bool) -> Result<(u8, &[u8]), Item<'static>> {
    let Some((header, body)) = rest.split_first_chunk::<HEADER_BYTES>() else {
        return Err(Item::Truncated);
    };
    let [a, b, c, d, low, high, kind] = *header;
    if !(FULL..=LAST).contains(&kind) {
        return Err(Item::Invalid);
    }
    match body.get(..usize::from(u16::from_le_bytes([low, high]))) {
        Some(payload) if checksum(kind, payload) == u32::from_le_bytes([a, b, c, d]) => {
            Ok((kind, payload))
        }
        None if is_last => Err(Item::Truncated),
        Some(_) | None => Err(Item::Invalid),
    }
}

/// Visits the pieces of a file in order.
pub(crate) fn read(source: &mut dyn Read, visit: &mut dyn FnMut(Item<'_>)) -> io::Result<()> {
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    let mut partial: Option<Vec<u8>> = None;
    let (mut base, mut searching) = (0, false);
    loop {
        block.clear();
        (&mut *source)
            .take(BLOCK_BYTES as u64)
            .read_to_end(&mut block)?;
        let is_last = block.len() < BLOCK_BYTES;
        let mut at = 0;
        while at < block.len() && BLOCK_BYTES - at >= HEADER_BYTES {
            let (kind, bytes) = match fragment(&block[at..], is_last) {
                Ok(found) => found,
                Err(gap) => {
                    if !searching {
                        visit(gap);
                    }
                    (partial, searching) = (None, true);
                    at += 1;
                    continue;
                }
            };
            searching = false;
            at += HEADER_BYTES + bytes.len();
            let end = base + at as u64;
            let begun = partial.take();
            if begun.is_some() != matches!(kind, MIDDLE | LAST) {
                visit(Item::Invalid);
            }
            match (kind, begun) {
                (FULL, _) => visit(Item::Record { bytes, end }),
                (FIRST, _) => partial = Some(bytes.to_vec()),
                (_, Some(mut record)) => {
                    record.extend_from_slice(bytes);
                    if kind == LAST {
                        let bytes = &record;
                        visit(Item::Record { bytes, end });
                    } else {
                        partial = Some(record);
                    }
                }
                (_, None) => {}
            }
        }
        if is_last {
            if partial.is_some() {
                visit(Item::Truncated);
            }
            return Ok(());
        }
        base += BLOCK_BYTES as u64;
    }
}

/// Appends a record to a file's bytes as RocksDB would. For simulated disks and tests.
pub fn append_record(file: &mut Vec<u8>, mut record: &[u8]) {
    let mut is_first = true;
    while is_first || !record.is_empty() {
        let room = BLOCK_BYTES - file.len() % BLOCK_BYTES;
        if room < HEADER_BYTES {
            file.resize(file.len() + room, 0);
            continue;
        }
        let (payload, rest) = record.split_at(record.len().min(room - HEADER_BYTES));
        let kind = match (is_first, rest.is_empty()) {
            (true, true) => FULL,
            (true, false) => FIRST,
            (false, false) => MIDDLE,
            (false, true) => LAST,
        };
        file.extend(checksum(kind, payload).to_le_bytes());
        file.extend((payload.len() as u16).to_le_bytes());
        file.push(kind);
        file.extend_from_slice(payload);
        (record, is_first) = (rest, false);
    }
}
