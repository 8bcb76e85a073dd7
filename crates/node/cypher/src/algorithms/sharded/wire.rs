//! Packed arrays, as shards exchange them. Numbers are little-endian. The layouts are part of the peer protocol.

use super::Key;
use crate::{Error, ErrorKind, Result};

/// A key and a part.
pub const NODE_BYTES: usize = Key::BYTES + u16::BYTES;
/// So many sums share a width. The width and the count fill one byte.
const BLOCK_SUMS: usize = 64;
/// The most that a sum takes, with its share of that byte.
pub const SUM_BYTES_MAX: usize = 9;

#[cold]
pub fn malformed() -> Error {
    let message = "the nodes of an algorithm disagree about a message; run the statement again";
    Error::new(ErrorKind::Store, "MalformedMessage", message)
}

pub trait Packed: Copy + 'static {
    const BYTES: usize;

    fn put(self, out: &mut Vec<u8>);

    /// `bytes` has the right length.
    fn of(bytes: &[u8]) -> Self;
}

macro_rules! packed {
    ($($number:ty),*) => {$(
        impl Packed for $number {
            const BYTES: usize = size_of::<Self>();

            #[inline]
            fn put(self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_le_bytes());
            }

            #[inline]
            fn of(bytes: &[u8]) -> Self {
                Self::from_le_bytes(bytes.try_into().unwrap_or_default())
            }
        }
    )*};
}
packed!(u8, u16, u32, u64, u128, f64);

pub fn put_all<T: Packed>(items: &[T], out: &mut Vec<u8>) {
    out.reserve(items.len() * T::BYTES);
    items.iter().for_each(|it| it.put(out));
}

/// The items of a message that has nothing else.
pub fn items<T: Packed>(bytes: &[u8]) -> impl ExactSizeIterator<Item = T> + use<'_, T> {
    bytes.chunks_exact(T::BYTES).map(T::of)
}

pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    pub fn bytes(&mut self, len: usize) -> Result<&'a [u8]> {
        self.0.split_off(..len).ok_or_else(malformed)
    }

    #[inline]
    pub fn one<T: Packed>(&mut self) -> Result<T> {
        self.bytes(T::BYTES).map(T::of)
    }

    /// The bytes of an array that follows its length.
    pub fn array<T: Packed>(&mut self) -> Result<&'a [u8]> {
        let count = self.one::<u32>()? as usize;
        self.bytes(count.saturating_mul(T::BYTES))
    }
}

/// Writes what [`Reader::array`] reads.
pub fn put_array<T: Packed>(items: &[T], out: &mut Vec<u8>) {
    (items.len() as u32).put(out);
    put_all(items, out);
}

/// Writes each block of sums in the 0, 2, 4 or 8 bytes that its largest needs.
pub fn put_sums(sums: &[i64], out: &mut Vec<u8>) {
    fn put<const WIDTH: usize>(block: &[i64], out: &mut Vec<u8>) {
        let start = out.len();
        out.resize(start + WIDTH * block.len(), 0);
        for (bytes, sum) in out[start..]
            .as_chunks_mut::<WIDTH>()
            .0
            .iter_mut()
            .zip(block)
        {
            bytes.copy_from_slice(&sum.to_le_bytes()[..WIDTH]);
        }
    }
    out.reserve(2 * sums.len() + sums.len() / 2);
    for block in sums.chunks(BLOCK_SUMS) {
        // Moves the sign to the lowest bit.
        let bits = (block.iter()).fold(0, |all, it| all | ((it << 1) ^ (it >> 63)) as u64);
        let width: u8 = match bits {
            0 => 0,
            1..0x1_0000 => 1,
            0x1_0000..0x1_0000_0000 => 2,
            _ => 3,
        };
        out.push((width << 6) | (block.len() - 1) as u8);
        match width {
            0 => {}
            1 => put::<2>(block, out),
            2 => put::<4>(block, out),
            _ => put::<8>(block, out),
        }
    }
}

/// Adds each sum of a message to the slot at the same position in `slots`, if that exists.
pub fn add_sums(message: &[u8], mut slots: &[u32], sums: &mut [i64]) -> Result<()> {
    fn add<const WIDTH: usize>(
        from: &mut Reader<'_>,
        slots: &[u32],
        sums: &mut [i64],
    ) -> Result<()> {
        let block = from.bytes(WIDTH * slots.len())?;
        for (bytes, slot) in block.as_chunks::<WIDTH>().0.iter().zip(slots) {
            let mut word = [0; 8];
            word[8 - WIDTH..].copy_from_slice(bytes);
            if let Some(sum) = sums.get_mut(*slot as usize) {
                *sum = sum.wrapping_add(i64::from_le_bytes(word) >> (64 - 8 * WIDTH));
            }
        }
        Ok(())
    }
    let mut from = Reader(message);
    while !slots.is_empty() {
        let header = usize::from(from.one::<u8>()?);
        let count = header % BLOCK_SUMS + 1;
        let block = slots.split_off(..count).ok_or_else(malformed)?;
        match header / BLOCK_SUMS {
            0 => {}
            1 => add::<2>(&mut from, block, sums)?,
            2 => add::<4>(&mut from, block, sums)?,
            _ => add::<8>(&mut from, block, sums)?,
        }
    }
    from.0.is_empty().then_some(()).ok_or_else(malformed)
}
