//! The attribute index in a partition's cache file: its chunks as they are, so that loading sorts nothing.

use std::convert::identity;
use std::io;
use std::sync::Arc;

use super::column::{Column, Texts};
use super::properties::{Budget, Path, Properties};
use super::rows::{Row, RowSet};
use super::sorted::Sorted;
use super::{Attributes, BLOCK_ROWS, NO_VECTOR};
use crate::blocks::{BlockReader, BlockWriter};
use crate::index::VectorId;
use crate::types::MemoryHash;

/// An entry of the row table.
type SavedRow = (MemoryHash, Option<VectorId>);

impl Attributes {
    pub fn save(&self, blocks: &mut BlockWriter<'_>) -> io::Result<()> {
        blocks.list(self.table.iter().enumerate().map(|(number, block)| {
            let rows = (0..block.len()).map(|at| (number * BLOCK_ROWS + at) as Row);
            Vec::from_iter(rows.map(|row| self.saved_row(row)))
        }))?;
        blocks.array(&self.live.0, u64::to_le_bytes)?;
        self.free.save(blocks, identity)?;
        self.by_hash.save(blocks, identity)?;
        self.by_vector.save(blocks, identity)?;
        self.confidences.save(blocks, identity)?;
        self.expiries.save(blocks, identity)?;
        save_texts(&self.labels, blocks)?;
        self.properties.save(blocks)?;
        blocks.value(&self.bytes)
    }

    /// A free row still holds the hash of its last memory, which may have been purged.
    fn saved_row(&self, row: Row) -> SavedRow {
        match self.live.contains(row) {
            true => (self.hash(row), self.vector(row)),
            false => (MemoryHash([0; 16]), None),
        }
    }

    pub fn load(blocks: &mut BlockReader<'_>) -> io::Result<Self> {
        let entry = |(hash, vector): &SavedRow| (*hash, vector.unwrap_or(NO_VECTOR));
        let block = |rows: Vec<SavedRow>| Ok(Arc::new(rows.iter().map(entry).collect()));
        Ok(Self {
            table: blocks.list(block)?,
            live: RowSet(blocks.array(u64::from_le_bytes)?),
            free: Sorted::load(blocks, identity)?,
            by_hash: Sorted::load(blocks, identity)?,
            by_vector: Sorted::load(blocks, identity)?,
            confidences: Sorted::load(blocks, identity)?,
            expiries: Sorted::load(blocks, identity)?,
            labels: load_texts(blocks)?,
            properties: Properties::load(blocks)?,
            bytes: blocks.value()?,
        })
    }
}

impl Properties {
    fn save(&self, blocks: &mut BlockWriter<'_>) -> io::Result<()> {
        blocks.value(&self.paths.len())?;
        for (name, path) in &self.paths {
            blocks.value(&(&**name, path.is_nested))?;
            path.values.save(blocks)?;
            path.members.save(blocks)?;
        }
        save_texts(&self.unindexed, blocks)?;
        blocks.value(&self.bytes)
    }

    fn load(blocks: &mut BlockReader<'_>) -> io::Result<Self> {
        let count: usize = blocks.value()?;
        let paths = (0..count).map(|_| {
            let (name, is_nested): (String, bool) = blocks.value()?;
            let path = Path {
                values: Column::load(blocks)?,
                members: Column::load(blocks)?,
                is_nested,
            };
            Ok((Arc::from(name), Arc::new(path)))
        });
        Ok(Self {
            paths: paths.collect::<io::Result<_>>()?,
            unindexed: load_texts(blocks)?,
            bytes: blocks.value()?,
            budget: Budget::default(),
        })
    }
}

impl Column {
    fn save(&self, blocks: &mut BlockWriter<'_>) -> io::Result<()> {
        self.numbers.save(blocks, identity)?;
        save_texts(&self.texts, blocks)?;
        self.booleans.save(blocks, identity)?;
        self.nulls.save(blocks, identity)?;
        self.others.save(blocks, identity)
    }

    fn load(blocks: &mut BlockReader<'_>) -> io::Result<Self> {
        Ok(Self {
            numbers: Sorted::load(blocks, identity)?,
            texts: load_texts(blocks)?,
            booleans: Sorted::load(blocks, identity)?,
            nulls: Sorted::load(blocks, identity)?,
            others: Sorted::load(blocks, identity)?,
        })
    }
}

/// A text that repeats the one before it is written as `None`, and shares its characters when loaded.
fn save_texts(texts: &Texts, blocks: &mut BlockWriter<'_>) -> io::Result<()> {
    let mut last = None;
    texts.save(blocks, |text| {
        let text: &str = text;
        (last.replace(text) != Some(text)).then_some(text)
    })
}

fn load_texts(blocks: &mut BlockReader<'_>) -> io::Result<Texts> {
    let mut last: Arc<str> = Arc::from("");
    Sorted::load(blocks, |text: Option<String>| {
        if let Some(text) = text {
            last = text.into();
        }
        Arc::clone(&last)
    })
}
