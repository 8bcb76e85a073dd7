//! The snapshot file of a Raft group.

use std::io::{self, Cursor, Read as _, Write};
use std::sync::mpsc::{Sender, channel};

use engram_cluster::consensus::runtime::{SnapshotMeta, StoredMembership};
use engram_cluster::consensus::{FrameReader, FrameWriter};
use engram_cluster::seams::FileWriter;

use crate::samples;

pub fn seed() -> Vec<u8> {
    let meta = SnapshotMeta {
        last_log_id: Some(samples::log_id(9)),
        last_membership: StoredMembership::new(Some(samples::log_id(4)), samples::membership()),
    };
    write(&meta, b"the state of a machine")
}

pub fn check(input: &[u8]) -> bool {
    let Some((meta, content)) = read(input).or_else(|| read(&with_hash(input))) else {
        return false;
    };
    assert_eq!(read(&write(&meta, &content)), Some((meta, content)));
    true
}

fn with_hash(input: &[u8]) -> Vec<u8> {
    let body = &input[..input.len().saturating_sub(blake3::OUT_LEN)];
    [body, blake3::hash(body).as_bytes()].concat()
}

fn read(bytes: &[u8]) -> Option<(SnapshotMeta, Vec<u8>)> {
    let mut reader = FrameReader::begin(Box::new(Cursor::new(bytes.to_vec()))).ok()?;
    let mut content = Vec::new();
    reader.read_to_end(&mut content).ok()?;
    Some((reader.meta, content))
}

fn write(meta: &SnapshotMeta, content: &[u8]) -> Vec<u8> {
    let (sender, written) = channel();
    let mut writer = FrameWriter::begin(Box::new(Pipe(sender)), meta).expect("a header");
    writer.write_all(content).expect("a frame");
    writer.finish().expect("a file");
    written.try_iter().flatten().collect()
}

/// A file whose bytes stay available after the writer has consumed it.
struct Pipe(Sender<Vec<u8>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl FileWriter for Pipe {
    fn finish(self: Box<Self>) -> io::Result<()> {
        Ok(())
    }
}
