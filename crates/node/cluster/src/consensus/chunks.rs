//! A snapshot's file as the parts of a stream: checksummed chunks from an offset on, then the hash of all of it.
//!
//! Called by [`super::network`], off the async threads. What must hold: a file that is not as it was written
//! gets no end part, without which no receiver takes it.

use std::io::{self, Read};

use bytes::Bytes;
use engram_proto::peer::raft_snapshot_part::Part;
use engram_proto::peer::{RaftSnapshotChunk, RaftSnapshotEnd};

use super::snapshot::FileHash;

/// Reads one file from its beginning.
pub struct Chunks {
    file: Box<dyn Read + Send>,
    hash: FileHash,
    offset: u64,
    /// The receiver has what is before it: that is only hashed.
    begin: u64,
    chunk_bytes: u64,
}

impl Chunks {
    pub fn new(file: Box<dyn Read + Send>, begin: u64, chunk_bytes: u64) -> Self {
        Self {
            file,
            hash: FileHash::default(),
            offset: 0,
            begin,
            chunk_bytes,
        }
    }

    /// Blocks. The next chunk, or the end.
    ///
    /// # Errors
    /// When the file cannot be read, or is damaged.
    pub fn next_part(&mut self) -> io::Result<Part> {
        while self.offset < self.begin {
            if self
                .read(self.chunk_bytes.min(self.begin - self.offset))?
                .is_empty()
            {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let offset = self.offset;
        let data = self.read(self.chunk_bytes)?;
        if !data.is_empty() {
            let crc32c = crc32c::crc32c(&data);
            return Ok(Part::Chunk(RaftSnapshotChunk {
                offset,
                crc32c,
                data,
            }));
        }
        let (is_sound, hash) = std::mem::take(&mut self.hash).end();
        if !is_sound {
            return Err(io::Error::other("its hash is wrong"));
        }
        let hash = Bytes::copy_from_slice(hash.as_bytes());
        Ok(Part::End(RaftSnapshotEnd {
            bytes: offset,
            hash,
        }))
    }

    fn read(&mut self, bytes_max: u64) -> io::Result<Bytes> {
        let mut data = Vec::with_capacity(bytes_max as usize);
        self.file.by_ref().take(bytes_max).read_to_end(&mut data)?;
        self.hash.update(&data);
        self.offset += data.len() as u64;
        Ok(data.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> Vec<u8> {
        let content: Vec<u8> = (0..100).collect();
        [&content[..], blake3::hash(&content).as_bytes()].concat()
    }

    /// What a receiver has in the end that had the bytes before `begin`.
    fn received(file: &[u8], begin: usize) -> io::Result<Vec<u8>> {
        let mut chunks = Chunks::new(Box::new(io::Cursor::new(file.to_vec())), begin as u64, 16);
        let mut all = file[..begin].to_vec();
        loop {
            match chunks.next_part()? {
                Part::Chunk(chunk) => {
                    assert_eq!(chunk.offset, all.len() as u64);
                    all.extend_from_slice(&chunk.data);
                }
                Part::End(end) => {
                    assert_eq!(end.hash[..], blake3::hash(&all).as_bytes()[..]);
                    return Ok(all);
                }
                Part::Head(_) => panic!("a head in a file"),
            }
        }
    }

    #[test]
    fn a_stream_goes_on_at_any_byte() {
        let file = file();
        for begin in 0..=file.len() {
            assert_eq!(received(&file, begin).unwrap(), file);
        }
    }

    #[test]
    fn a_damaged_file_has_no_end_wherever_its_stream_begins() {
        let mut file = file();
        file[20] ^= 1;
        assert!(received(&file, 0).is_err());
        assert!(received(&file, 50).is_err());
    }
}
