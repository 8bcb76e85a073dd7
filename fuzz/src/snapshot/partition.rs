//! The snapshot stream of a partition.
//!
//! A record that grows invalidates two lengths and two checksums around it, which no mutation repairs
//! by chance. So a stream is also mutated as a list of [`Part`]s between separators, from which
//! [`stream_of`] builds a well-framed stream.

use std::sync::Arc;

use engram_core::partition::{InstallError, Partition};
use engram_core::storage::{Batch, Durability, MemoryStorage, Storage};
use engram_core::types::{Quantization, SlotRange};

use crate::samples::{self, PARTITION};

const PREFIX: &[u8] = b"ENGRAMPS\x01\x00";
const RECORDS: u8 = 3;
const END: u8 = 255;
const SEPARATOR: &[u8] = b"\xfe--\xfe";

/// One record, or one chunk of another kind.
#[derive(Clone, Debug)]
pub struct Part {
    pub kind: u8,
    /// A record's family, followed by its key. Empty for other kinds.
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

/// Valid streams: an empty partition, one with two generations, and a quantized one.
#[must_use]
pub fn streams() -> Vec<Vec<u8>> {
    let stream = |(quantization, commands)| {
        let mut config = samples::config();
        config.index.quantization = quantization;
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        let mut batch = Batch::new();
        let shared = Arc::clone(&storage);
        let partition = Partition::create(shared, PARTITION, config, SlotRange::ALL, &mut batch);
        storage.write(batch, Durability::Sync).expect("a partition");
        for (number, command) in samples::commands().iter().take(commands).enumerate() {
            let applied = partition.apply(command, b"command", Batch::new());
            applied.expect("a valid command");
            // Later jobs stay undone, so that the first generation is kept.
            while let Some(job) = partition.next_job().filter(|_| number == 0) {
                partition.commit(partition.run(&job)).expect("links");
            }
        }
        let stream = write(&partition);
        let installed = install(&stream).expect("a valid stream");
        assert_eq!(installed.summary(), partition.summary());
        stream
    };
    let kinds = [
        (Quantization::None, 0),
        (Quantization::None, usize::MAX),
        (Quantization::Int8, 2),
    ];
    kinds.map(stream).into()
}

/// Installs a stream into an empty store.
///
/// # Errors
/// When the stream is refused.
pub fn install(mut stream: &[u8]) -> Result<Arc<Partition>, InstallError> {
    let storage = Arc::new(MemoryStorage::new());
    Partition::install(storage, PARTITION, &mut stream, Batch::new())
}

pub(super) fn check(stream: &[u8]) -> bool {
    let Ok(partition) = install(stream) else {
        return false;
    };
    // Memories are decoded only when they are read; a damaged one is an error then.
    drop(partition.export_memories(None, 100, 1 << 20));
    // Opening deletes unused vectors, which can expose a contradiction in a mutated state.
    if let Ok(again) = install(&write(&partition)) {
        assert_eq!(again.summary(), partition.summary());
    }
    true
}

fn write(partition: &Partition) -> Vec<u8> {
    let mut stream = Vec::new();
    let snapshot = partition.snapshot().expect("a snapshot");
    snapshot.write_to(&mut stream).expect("a stream");
    stream
}

/// Takes a valid stream apart.
#[must_use]
pub fn parts_of(stream: &[u8]) -> Vec<Part> {
    let mut rest = stream.strip_prefix(PREFIX).expect("a stream");
    let mut parts = Vec::new();
    while let Some(&kind) = rest.split_off_first().filter(|kind| **kind != END) {
        let mut payload = take_sized(&mut rest);
        rest = &rest[size_of::<u32>()..];
        if kind != RECORDS {
            let (key, value) = (Vec::new(), payload.to_vec());
            parts.push(Part { kind, key, value });
            continue;
        }
        let family = payload.split_off(..1).expect("a family");
        while !payload.is_empty() {
            let key = [family, take_sized(&mut payload)].concat();
            let value = take_sized(&mut payload).to_vec();
            parts.push(Part { kind, key, value });
        }
    }
    parts
}

/// Frames the parts, one in each chunk, with correct lengths and checksums.
#[must_use]
pub fn stream_of(parts: &[Part]) -> Vec<u8> {
    let chunk = |kind: u8, payload: &[u8]| {
        let mut chunk = [&[kind][..], &sized(payload)].concat();
        chunk.extend(crc32c::crc32c(&chunk).to_le_bytes());
        chunk
    };
    let mut stream = PREFIX.to_vec();
    for Part { kind, key, value } in parts {
        stream.extend(match key.split_at_checked(1) {
            Some((family, key)) => chunk(*kind, &[family, &sized(key), &sized(value)].concat()),
            None => chunk(*kind, value),
        });
    }
    stream.extend(chunk(END, blake3::hash(&stream).as_bytes()));
    stream
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_le_bytes()[..], bytes].concat()
}

fn take_sized<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let (length, rest) = bytes.split_first_chunk().expect("a length");
    let (taken, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
    *bytes = rest;
    taken
}

pub(super) fn join(parts: &[Part]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Part { kind, key, value } in parts {
        bytes.extend([&[*kind][..], key, SEPARATOR, value, SEPARATOR].concat());
    }
    bytes
}

pub(super) fn split(mut bytes: &[u8]) -> Vec<Part> {
    let mut field = || {
        let mut windows = bytes.windows(SEPARATOR.len());
        let (field, rest) = bytes.split_at(windows.position(|window| window == SEPARATOR)?);
        bytes = &rest[SEPARATOR.len()..];
        Some(field)
    };
    let part = || {
        let (&kind, key) = field()?.split_first()?;
        let (key, value) = (key.to_vec(), field()?.to_vec());
        Some(Part { kind, key, value })
    };
    std::iter::from_fn(part).collect()
}
