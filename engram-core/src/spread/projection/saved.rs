//! A projection in a partition's cache file: every array as it is, little-endian.

use std::io;

use parking_lot::Mutex;

use super::{Bits, Edge, Projection, Reciprocal, Source};
use crate::blocks::{BlockReader, BlockWriter, ensure};
use crate::types::MemoryHash;

impl Source {
    fn to_bytes(self) -> [u8; 12] {
        let both = u128::from(self.reciprocal.0) << 32 | u128::from(self.first);
        let [bytes @ .., _, _, _, _] = both.to_le_bytes();
        bytes
    }

    fn from_bytes([a, b, c, d, reciprocal @ ..]: [u8; 12]) -> Self {
        Self {
            first: u32::from_le_bytes([a, b, c, d]),
            reciprocal: Reciprocal(u64::from_le_bytes(reciprocal)),
        }
    }
}

impl Edge {
    fn to_bytes(self) -> [u8; 8] {
        (u64::from(self.weight_less_one) << 32 | u64::from(self.to)).to_le_bytes()
    }

    fn from_bytes(bytes: [u8; 8]) -> Self {
        let both = u64::from_le_bytes(bytes);
        Self {
            to: both as u32,
            weight_less_one: (both >> 32) as u32,
        }
    }
}

impl Projection {
    pub(crate) fn save(&self, blocks: &mut BlockWriter<'_>) -> io::Result<()> {
        blocks.array(&self.names, |name| name.0)?;
        blocks.array(&self.buckets, u32::to_le_bytes)?;
        blocks.value(&self.bucket_shift)?;
        blocks.array(&self.slots, u16::to_le_bytes)?;
        blocks.array(&self.here.0, u64::to_le_bytes)?;
        blocks.array(&self.sources, Source::to_bytes)?;
        blocks.array(&self.edges, Edge::to_bytes)?;
        blocks.array(&self.relations, u32::to_le_bytes)?;
        blocks.list(self.relation_names.iter())?;
        blocks.array(&self.stamps, |stamp| stamp)?;
        blocks.array(&self.reverse_starts, u32::to_le_bytes)?;
        blocks.array(&self.reverse, u32::to_le_bytes)
    }

    pub(crate) fn load(blocks: &mut BlockReader<'_>) -> io::Result<Self> {
        let loaded = Self {
            names: blocks.array(MemoryHash)?,
            buckets: blocks.array(u32::from_le_bytes)?,
            bucket_shift: blocks.value()?,
            slots: blocks.array(u16::from_le_bytes)?,
            here: Bits(blocks.array(u64::from_le_bytes)?),
            sources: blocks.array(Source::from_bytes)?,
            edges: blocks.array(Edge::from_bytes)?,
            relations: blocks.array(u32::from_le_bytes)?,
            relation_names: blocks.list(Ok)?,
            stamps: blocks.array(|stamp: [u8; 6]| stamp)?,
            reverse_starts: blocks.array(u32::from_le_bytes)?,
            reverse: blocks.array(u32::from_le_bytes)?,
            scratch: Mutex::default(),
        };
        let (vertices, edges) = (loaded.names.len(), loaded.edges.len());
        let fits = loaded.slots.len() == vertices
            && [loaded.sources.len(), loaded.reverse_starts.len()] == [vertices + 1; 2]
            && [loaded.relations.len(), loaded.reverse.len()] == [edges; 2]
            && [0, edges].contains(&loaded.stamps.len());
        ensure(fits, "the lengths of the arrays do not match")?;
        Ok(loaded)
    }
}
