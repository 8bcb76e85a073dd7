//! Large in-memory structures as a sequence of blocks, so that neither side holds a second copy.
//!
//! The caller frames and checksums the blocks (`partition/cache.rs`). Values must be read in the
//! order and with the types in which they were written.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::keys;

/// Size of an array's blocks.
const ARRAY_BLOCK_BYTES: usize = 256 << 10;
/// Items in one block of a list.
const LIST_BLOCK_ITEMS: usize = 64;

pub struct BlockWriter<'a>(pub &'a mut dyn FnMut(&[u8]) -> io::Result<()>);

pub struct BlockReader<'a>(pub &'a mut dyn FnMut() -> io::Result<Vec<u8>>);

/// Fails unless what was read fits together.
pub fn ensure(holds: bool, reason: &'static str) -> io::Result<()> {
    holds.then_some(()).ok_or_else(|| io::Error::other(reason))
}

impl BlockWriter<'_> {
    /// One small value.
    pub fn value<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        (self.0)(&keys::encode(value))
    }

    /// Items of any size. An empty block ends them.
    pub fn list<T: Serialize>(&mut self, mut items: impl Iterator<Item = T>) -> io::Result<()> {
        loop {
            let block = Vec::from_iter(items.by_ref().take(LIST_BLOCK_ITEMS));
            self.value(&block)?;
            if block.is_empty() {
                return Ok(());
            }
        }
    }

    /// Items of `N` bytes each, at the speed of a copy.
    pub fn array<T: Copy, const N: usize>(
        &mut self,
        items: &[T],
        encode: impl Fn(T) -> [u8; N],
    ) -> io::Result<()> {
        self.value(&items.len())?;
        let mut block = Vec::new();
        for items in items.chunks(ARRAY_BLOCK_BYTES / N) {
            block.clear();
            block.extend(items.iter().map(|item| encode(*item)));
            (self.0)(block.as_flattened())?;
        }
        Ok(())
    }
}

impl BlockReader<'_> {
    pub fn value<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        keys::decode(&(self.0)()?).map_err(io::Error::other)
    }

    pub fn list<T: DeserializeOwned, U>(
        &mut self,
        mut convert: impl FnMut(T) -> io::Result<U>,
    ) -> io::Result<Vec<U>> {
        let mut items = Vec::new();
        loop {
            let block: Vec<T> = self.value()?;
            if block.is_empty() {
                return Ok(items);
            }
            for item in block {
                items.push(convert(item)?);
            }
        }
    }

    pub fn array<T, const N: usize>(
        &mut self,
        decode: impl Fn([u8; N]) -> T,
    ) -> io::Result<Vec<T>> {
        // Every array here is indexed by 32 bits.
        let len = self.value::<u32>()? as usize;
        let mut items = Vec::new();
        items.try_reserve_exact(len).map_err(io::Error::other)?;
        while items.len() < len {
            let block = (self.0)()?;
            let (whole, rest) = block.as_chunks::<N>();
            let fits = rest.is_empty() && whole.len() <= len - items.len();
            ensure(fits, "a block does not fit its array")?;
            items.extend(whole.iter().map(|bytes| decode(*bytes)));
        }
        Ok(items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_and_lists_of_several_blocks_read_back() {
        for len in [0, 1, LIST_BLOCK_ITEMS, ARRAY_BLOCK_BYTES / 4, 150_001] {
            let (items, mut blocks) = (Vec::from_iter(0..len as u32), Vec::new());
            let mut write = |block: &[u8]| {
                blocks.push(block.to_vec());
                Ok(())
            };
            let mut writer = BlockWriter(&mut write);
            writer.array(&items, u32::to_le_bytes).unwrap();
            writer.list(items.iter()).unwrap();

            let mut blocks = blocks.into_iter();
            let mut read = || Ok(blocks.next().unwrap());
            let mut reader = BlockReader(&mut read);
            assert_eq!(reader.array(u32::from_le_bytes).unwrap(), items);
            assert_eq!(reader.list::<u32, _>(Ok).unwrap(), items);
            assert_eq!(blocks.next(), None);
        }
    }
}
