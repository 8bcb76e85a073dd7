//! Flat arrays in memory or in a checkpoint. Only the pieces that are read get verified, and a damaged one reads as empty.

use std::io;
use std::ops::Range;

use bytemuck::Pod;

use crate::checkpoint::{Block, Reader, Writer};

/// One of the two holds the items.
#[derive(Default)]
pub struct Items<T> {
    pub resident: Vec<T>,
    stored: Option<Block>,
}

impl<T: Pod> Items<T> {
    pub fn len(&self) -> usize {
        self.stored
            .as_ref()
            .map_or(self.resident.len(), |it| it.len() / size_of::<T>())
    }

    #[inline]
    pub fn slice(&self, range: Range<usize>) -> &[T] {
        match &self.stored {
            Some(block) => block.items(range),
            None => self.resident.get(range).unwrap_or_default(),
        }
    }

    #[inline]
    pub fn get(&self, at: usize) -> T {
        self.slice(at..at + 1)
            .first()
            .copied()
            .unwrap_or_else(T::zeroed)
    }

    /// Frees the spare room, and returns the size in bytes.
    pub fn finish(&mut self) -> usize {
        self.resident.shrink_to_fit();
        self.len() * size_of::<T>()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        match &self.stored {
            Some(block) => writer.reuse(block),
            None => writer.block(&self.resident),
        }
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        Ok(Self {
            resident: Vec::new(),
            stored: Some(reader.block()?),
        })
    }
}

#[derive(Default)]
pub struct Lists<T> {
    ends: Items<u32>,
    items: Items<T>,
}

impl<T: Pod> Lists<T> {
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn push(&mut self, list: &[T]) {
        self.items.resident.extend_from_slice(list);
        self.ends.resident.push(self.items.len() as u32);
    }

    #[inline]
    pub fn get(&self, at: usize) -> &[T] {
        let start = at.checked_sub(1).map_or(0, |it| self.ends.get(it));
        self.items.slice(start as usize..self.ends.get(at) as usize)
    }

    /// See [`Items::finish`].
    pub fn finish(&mut self) -> usize {
        self.ends.finish() + self.items.finish()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        self.ends.save(writer)?;
        self.items.save(writer)
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        Ok(Self {
            ends: Items::load(reader)?,
            items: Items::load(reader)?,
        })
    }
}

/// The first of `len` positions that is not below what is sought.
pub fn lower_bound(len: usize, is_below: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, len);
    while low < high {
        let middle = low.midpoint(high);
        match is_below(middle) {
            true => low = middle + 1,
            false => high = middle,
        }
    }
    low
}
