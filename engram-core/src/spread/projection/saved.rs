//! A projection in a checkpoint: every array as it is. Spreads read slices, so all are verified before the first.

use std::io;

use parking_lot::Mutex;

use super::Projection;
use crate::checkpoint::{Array, Block, Reader, Writer};
use crate::spread::dictionary::{Dictionaries, Numbering};
use crate::types::Relation;

/// A projection that has not been read.
pub(crate) struct StoredProjection {
    relation_names: Vec<Relation>,
    /// In the order of [`Projection::save`].
    blocks: [Block; 10],
}

impl Projection {
    pub(crate) fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&self.relation_names);
        writer.block(&self.names)?;
        writer.block(&self.buckets)?;
        writer.block(&self.slots)?;
        writer.block(&self.here)?;
        writer.block(&self.sources)?;
        writer.block(&self.edges)?;
        writer.block(&self.relations)?;
        writer.block(&self.stamps)?;
        writer.block(&self.reverse_starts)?;
        writer.block(&self.reverse)
    }
}

impl StoredProjection {
    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&self.relation_names);
        self.blocks.iter().try_for_each(|block| writer.reuse(block))
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let relation_names = reader.value()?;
        let mut blocks = <[Block; 10]>::default();
        for block in &mut blocks {
            *block = reader.block()?;
        }
        Ok(Self {
            relation_names,
            blocks,
        })
    }

    pub fn vertices(&self) -> usize {
        self.blocks[0].len() / size_of::<[u8; 16]>()
    }

    /// Reads all arrays. `None` if one is damaged.
    pub fn open(&self) -> Option<Projection> {
        let mut blocks = self.blocks.iter();
        let names: Array<[u8; 16]> = Array::of_block(blocks.next()?)?;
        Some(Projection {
            numbering: Numbering::of(&names),
            dictionaries: Dictionaries::default(),
            names,
            buckets: Array::of_block(blocks.next()?)?,
            slots: Array::of_block(blocks.next()?)?,
            here: Array::of_block(blocks.next()?)?,
            sources: Array::of_block(blocks.next()?)?,
            edges: Array::of_block(blocks.next()?)?,
            relations: Array::of_block(blocks.next()?)?,
            stamps: Array::of_block(blocks.next()?)?,
            reverse_starts: Array::of_block(blocks.next()?)?,
            reverse: Array::of_block(blocks.next()?)?,
            relation_names: self.relation_names.clone(),
            scratch: Mutex::default(),
        })
    }
}
