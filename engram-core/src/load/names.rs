//! Ids by handle: each distinct id once, with its hash.
//!
//! A handle is the place of the id's entry, which lies in one or two cache lines: the hash (16 bytes),
//! the length (2, little-endian), the id. A table of open addressing finds the entry of an id. Its
//! cells hold the handle and some bits of a quick hash, so that almost only the right entry is read.

use crate::limits::MEMORY_ID_BYTES_MAX;
use crate::types::MemoryHash;

/// Where an entry is, in multiples of [`UNIT_BYTES`].
pub type Handle = u32;

const UNIT_BYTES: usize = 8;
/// Entries lie in chunks of this size, and in one chunk each.
const CHUNK_BYTES: usize = 4 << 20;
const CHUNK_UNITS: usize = CHUNK_BYTES / UNIT_BYTES;
const HEAD_BYTES: usize = 18;
/// An empty cell. No entry has this handle.
const EMPTY: u64 = u64::MAX;
const CELLS_MIN: usize = 64;
/// A cell's upper half: bits of the quick hash.
const TAG: u64 = 0xffff_ffff_0000_0000;

const _: () = assert!(HEAD_BYTES + MEMORY_ID_BYTES_MAX <= CHUNK_BYTES);

#[derive(Default)]
pub struct Names {
    /// Each but the last is as full as whole entries make it.
    chunks: Vec<Vec<u8>>,
    /// A power of two of them.
    cells: Vec<u64>,
    len: usize,
}

/// An id and its hash.
#[derive(Clone, Copy)]
pub struct Name<'a> {
    pub hash: MemoryHash,
    pub id: &'a [u8],
}

/// The first bits of the hash are the same for all ids of a partition: it is mixed once more.
fn quick_hash(id: &[u8]) -> u64 {
    seahash::hash(id).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Names {
    /// The entry of an id, a new one if need be. `None` when there is no handle left.
    pub fn intern(&mut self, id: &str) -> Option<(Handle, MemoryHash)> {
        if self.len * 2 >= self.cells.len() {
            self.grow();
        }
        let (id, hash) = (id.as_bytes(), quick_hash(id.as_bytes()));
        let mask = self.cells.len() - 1;
        let mut at = hash as usize & mask;
        while self.cells[at] != EMPTY {
            let cell = self.cells[at];
            if (cell ^ hash) & TAG == 0 {
                let name = self.get(cell as Handle);
                if name.id == id {
                    return Some((cell as Handle, name.hash));
                }
            }
            at = (at + 1) & mask;
        }
        let (handle, name_hash) = self.push(id)?;
        self.cells[at] = (hash & TAG) | u64::from(handle);
        Some((handle, name_hash))
    }

    fn push(&mut self, id: &[u8]) -> Option<(Handle, MemoryHash)> {
        let bytes = (HEAD_BYTES + id.len()).next_multiple_of(UNIT_BYTES);
        let has_room = |chunk: &Vec<u8>| chunk.len() + bytes <= CHUNK_BYTES;
        if !self.chunks.last().is_some_and(has_room) {
            self.chunks.push(Vec::with_capacity(CHUNK_BYTES));
        }
        let index = self.chunks.len() - 1;
        let chunk = self.chunks.last_mut()?;
        let unit = index * CHUNK_UNITS + chunk.len() / UNIT_BYTES;
        let handle = Handle::try_from(unit).ok().filter(|it| *it < Handle::MAX)?;
        let hash = MemoryHash::of_bytes(id);
        let end = chunk.len() + bytes;
        chunk.extend_from_slice(&hash.0);
        chunk.extend_from_slice(&(id.len() as u16).to_le_bytes());
        chunk.extend_from_slice(id);
        chunk.resize(end, 0);
        self.len += 1;
        Some((handle, hash))
    }

    pub fn get(&self, handle: Handle) -> Name<'_> {
        let unit = handle as usize;
        let entry = &self.chunks[unit / CHUNK_UNITS][unit % CHUNK_UNITS * UNIT_BYTES..];
        let mut hash = [0; 16];
        hash.copy_from_slice(&entry[..16]);
        let length = usize::from(u16::from_le_bytes([entry[16], entry[17]]));
        Name {
            hash: MemoryHash(hash),
            id: &entry[HEAD_BYTES..HEAD_BYTES + length],
        }
    }

    fn grow(&mut self) {
        let before = std::mem::take(&mut self.cells);
        let size = (before.len() * 2).max(CELLS_MIN);
        let mask = size - 1;
        self.cells = vec![EMPTY; size];
        for cell in before.into_iter().filter(|cell| *cell != EMPTY) {
            let hash = quick_hash(self.get(cell as Handle).id);
            let mut at = hash as usize & mask;
            while self.cells[at] != EMPTY {
                at = (at + 1) & mask;
            }
            self.cells[at] = cell;
        }
    }

    pub fn bytes(&self) -> usize {
        // The unused part of the last chunk is not resident.
        let entries = self.chunks.len().saturating_sub(1) * CHUNK_BYTES;
        let entries = entries + self.chunks.last().map_or(0, Vec::len);
        entries + self.cells.len() * size_of::<u64>()
    }

    /// Lets go of what finds ids; their entries stay.
    pub fn seal(&mut self) {
        self.cells = Vec::new();
        self.len = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_id_has_one_entry() {
        let mut names = Names::default();
        let ids: Vec<String> = (0..200_000)
            .map(|n| format!("{}{n}", "x".repeat(n % 90)))
            .collect();
        let handles: Vec<Handle> = ids
            .iter()
            .map(|id| names.intern(id).expect("room").0)
            .collect();
        for (id, handle) in ids.iter().zip(&handles) {
            let again = names.intern(id).expect("room");
            assert_eq!(again, (*handle, MemoryHash::of(id)));
            assert_eq!(names.get(*handle).id, id.as_bytes());
        }
        assert!(names.chunks.len() > 1);
        assert_eq!(names.len, ids.len());
    }
}
