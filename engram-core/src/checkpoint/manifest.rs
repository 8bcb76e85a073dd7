//! The one file that makes a checkpoint count: `"EGCP"`, the BLAKE3 of the rest, the format, a head and the parts.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::segment::name_of;
use super::{Block, Files, Health, Part, Segment, ensure, scaled};
use crate::planted::Limit;

pub(crate) const MANIFEST: &str = "manifest";
const MAGIC: &[u8; 4] = b"EGC2";
/// Raise it when the layout of anything in the files changes. Builds with small pieces have a format of their own.
const FORMAT: Limit<u32> = scaled(2, 1_002);

/// `H` says of which state the checkpoint is. The caller knows what each part is by its position.
#[derive(Serialize, Deserialize)]
pub(crate) struct Manifest<H> {
    pub head: H,
    parts: Vec<Option<PartRecord>>,
}

#[derive(Serialize, Deserialize)]
struct PartRecord {
    values: Vec<u8>,
    segments: Vec<SegmentRecord>,
    /// The position of the segment above, the offset and the length.
    blocks: Vec<(usize, usize, usize)>,
}

#[derive(Serialize, Deserialize)]
struct SegmentRecord {
    number: u64,
    len: usize,
    /// They are here and not in the segment, so that a file of another checkpoint does not pass.
    checksums: Vec<u32>,
}

impl PartRecord {
    fn of(part: &Part) -> Self {
        let segment = |it: &Arc<Segment>| SegmentRecord {
            number: it.number,
            len: it.len(),
            checksums: it.checksums.clone(),
        };
        let block = |it: &Block| {
            let before = |other: &Arc<Segment>| other.number < it.segment.number;
            (part.segments.partition_point(before), it.offset, it.len)
        };
        Self {
            values: part.values.clone(),
            segments: part.segments.iter().map(segment).collect(),
            blocks: part.blocks.iter().map(block).collect(),
        }
    }

    fn open(self, files: &dyn Files, health: &Health) -> io::Result<Part> {
        let segment = |record: SegmentRecord| {
            let mapping = files.open(&name_of(record.number))?;
            let segment = Segment::new(record.number, mapping, record.checksums, health);
            ensure(segment.len() == record.len, "a file has the wrong size")?;
            Ok(Arc::new(segment))
        };
        let segments: io::Result<Vec<_>> = self.segments.into_iter().map(segment).collect();
        let segments = segments?;
        let block = |(place, offset, len): (usize, usize, usize)| match segments.get(place) {
            _ if len == 0 => Ok(Block::default()),
            Some(segment) if offset.saturating_add(len) <= segment.len() => Ok(Block {
                segment: Arc::clone(segment),
                offset,
                len,
            }),
            _ => Err(io::Error::other("a block lies outside its file")),
        };
        Ok(Part {
            values: self.values,
            blocks: self
                .blocks
                .into_iter()
                .map(block)
                .collect::<io::Result<_>>()?,
            segments,
        })
    }
}

impl<H: Serialize + DeserializeOwned> Manifest<H> {
    pub fn new(head: H, parts: &[Option<&Part>]) -> Self {
        let parts = parts.iter().map(|part| part.map(PartRecord::of)).collect();
        Self { head, parts }
    }

    /// The files that the checkpoint consists of.
    pub fn names(&self) -> BTreeSet<String> {
        let segments = self.parts.iter().flatten().flat_map(|it| &it.segments);
        let segments = segments.map(|it| name_of(it.number));
        segments.chain([MANIFEST.to_owned()]).collect()
    }

    /// Durable on return.
    pub fn write(&self, files: &dyn Files) -> io::Result<()> {
        let body = postcard::serialize_with_flavor(&(FORMAT.get(), self), Vec::new())
            .map_err(io::Error::other)?;
        let checksum = blake3::hash(&body);
        files.write(MANIFEST, &[&MAGIC[..], checksum.as_bytes(), &body].concat())
    }

    pub fn read(files: &dyn Files) -> io::Result<Self> {
        let file = files.open(MANIFEST)?;
        let bytes = file.bytes();
        ensure(file.load(0..bytes.len()), "the manifest cannot be read")?;
        let framed = bytes
            .strip_prefix(MAGIC)
            .and_then(<[u8]>::split_first_chunk);
        let intact = framed.filter(|(checksum, body)| blake3::hash(body) == **checksum);
        let (_, body): (&[u8; blake3::OUT_LEN], _) =
            intact.ok_or_else(|| io::Error::other("the manifest is damaged"))?;
        let (format, rest) = postcard::take_from_bytes::<u32>(body).map_err(io::Error::other)?;
        ensure(format == FORMAT.get(), "the manifest has another format")?;
        postcard::from_bytes(rest).map_err(io::Error::other)
    }

    /// Maps the segments of a part, and reads none of them. Each part can be taken once.
    pub fn take_part(
        &mut self,
        place: usize,
        files: &dyn Files,
        health: &Health,
    ) -> Option<io::Result<Part>> {
        Some(self.parts.get_mut(place)?.take()?.open(files, health))
    }
}
